//! Random runs in virtual time. A seed determines each run, and each suite is named after what its
//! seeds vary. All of them check the README's promises in `support::promises`, besides their own
//! subject.

mod actors;
pub mod advice;
mod agreement;
mod broken_promises;
mod excuses;
mod faults;
mod incidents;
mod known_limits;
mod monitor;
mod rollouts;
mod seeds;
mod series;
pub mod traffic;
mod waits;
