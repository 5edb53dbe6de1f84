//! Random runs in virtual time. A seed determines each run, and each suite is named after what its
//! seeds vary.

pub mod actors;
mod faults;
mod incidents;
mod rollouts;
mod seeds;
pub mod traffic;
