//! Adds and removes clones, and finishes operations that were interrupted. Each step has a deadline and can be undone. It is
//! recorded as a tag before it starts, so that dropscale can finish it from any machine.
//!
//! An [`Operation`] is what is wanted, by whom and why. `operations` has a file for each kind, with everything that is special about
//! it. `scaler` runs an operation, `run` is what the work on its droplets shares, and `work` the work on one of them, with common steps
//! in `start`, `creation` and `traffic`. `lease` is the lock on the cluster, `progress` what is reported meanwhile, and `result` sums up
//! the results. `removal` takes a clone away, `jobs` lets it finish its work first, and `minimum` checks that it can be spared. `adopt` takes over droplets that dropscale did not create.

mod adopt;
mod batch;
mod check;
mod creation;
mod housekeeping;
mod jobs;
mod lease;
mod minimum;
mod operation;
mod operations;
mod order;
mod plan;
mod progress;
mod release_tags;
mod removal;
mod result;
mod run;
mod scaler;
mod start;
mod traffic;
mod work;

pub use adopt::{AdoptError, adopt, check_adoptable, operation_tags};
pub use housekeeping::{delete_tags, expired_tags, has_recent_unused_tags, unused_tags};
pub(crate) use jobs::{DrainAnswer, ask_if_idle};
pub(crate) use lease::Lease;
pub use lease::{USABLE_FOR as LOCK_USABLE_FOR, host_name};
pub use operation::{Operation, OperationKind};
pub use operations::{
    Change, RollingTask, Selection, change_to_count, has_unfinished, new_droplet, removal_requests, unfinished_clones,
};
pub(crate) use order::{Intent, Order};
pub use plan::{Plan, PlanOptions, PlannedDroplet, PlannedDroplets};
pub use progress::{CloneProgress, OperationState, Outcome, Phase, PhaseState};
pub(crate) use result::Stop;
pub use run::Reporter;
pub use scaler::{Nonces, Scaler};

#[doc(hidden)]
pub use crate::findings::{
    Finding, FindingGroup, FindingKey, FindingKind, Level, ReleaseFinding, findings, group_findings, other_limits,
};
pub use crate::policy::{NotRemovable, Refusal};
pub use crate::release::Deployment;

#[cfg(test)]
pub(crate) mod tests;
