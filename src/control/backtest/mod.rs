//! Replays past traffic to show what a policy would have done and what it would have cost. The
//! decisions come from the same code as those of `auto`. How droplets behave is a model: see
//! [`replay`]. Pure functions without I/O or clock.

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
