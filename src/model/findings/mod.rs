//! What is wrong with a cluster, and what to do about it. Pure functions of an observation.
//!
//! `kind` lists the problems, `check` finds them, and `text` has their words. `release` has all three for releases.

mod check;
mod finding;
mod kind;
mod release;
mod text;

pub(crate) use check::{attach_command, firewall_gaps, power_on_command, watched_findings};
pub use check::{findings, other_limits};
pub use finding::{Finding, FindingKey, Level};
pub use kind::FindingKind;
pub use release::ReleaseFinding;
pub use text::{FindingGroup, group_findings};
pub(crate) use text::{GONE, RESOLVED};
