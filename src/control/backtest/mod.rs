//! Replays past traffic to show what a policy would have done and what it would have cost. The
//! decisions come from the same code as those of `auto`. The droplets are simulated by a model,
//! which [`replay`] describes. This module has no I/O and no clock.

mod bottlenecks;
pub(crate) mod chart;
pub mod cluster;
mod outcome;
pub mod replay;
pub mod report;
pub(crate) mod savings;
mod traffic;

pub use bottlenecks::Bottlenecks;
pub use outcome::ReplayOutcome;
pub use traffic::Traffic;
