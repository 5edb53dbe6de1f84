//! Adds and removes clones, and finishes operations that were interrupted. Each step has a
//! deadline, and is recorded as a tag before it starts, so that dropscale can finish it from any
//! machine. An addition can also end early because a person needs the lock, which
//! `run::lock::preemption` explains.
//!
//! To follow an operation, start at `execute` in its file, such as `operations::down`.
//!
//! | module | has |
//! |---|---|
//! | `operation` | an [`Operation`]: what is wanted, by whom and why |
//! | `operations` | a file for each kind, with its `plan` and its `execute` |
//! | `droplet` | the steps on one droplet, of which operations are composed |
//! | `scaler` | what happens before and after every operation |
//! | `run` | the state of a running operation: its lock, its reads and its records |
//! | `progress`, `result` | what is reported during an operation, and at its end |
//! | `backoff` | the delay before the next attempt after a failure |
//! | `response_watch` | the test for a droplet that passes its health check but fails requests |
//! | `adopt` | how a droplet that dropscale did not create becomes a clone |
//! | `firewalls` | how the base droplet's firewalls are extended to clones |

mod adopt;
mod backoff;
mod continuation;
mod droplet;
mod firewalls;
mod handle;
mod housekeeping;
mod kind;
mod old_snapshots;
mod operation;
mod operations;
mod plan;
mod plan_text;
mod progress;
mod release_tags;
mod replacement;
mod resize;
mod response_watch;
mod result;
mod reversible;
mod run;
mod scaler;
mod steps;
mod verb;

pub(crate) use crate::model::cluster::Verb;
pub use adopt::adopt;
pub(crate) use adopt::{AdoptError, check_adoptable, operation_tags};
pub(crate) use droplet::jobs::{DrainAnswer, ask_if_idle};
pub use handle::OperationHandle;
pub(crate) use housekeeping::has_recent_unused_tags;
pub use housekeeping::{delete_each_tag, expired_tags, unused_tags};
pub use kind::Kind;
pub use operation::{ConfirmedRelease, Operation, Origin};
pub(crate) use operations::deploy::SNAPSHOT_TIME;
pub(crate) use operations::detach::{Shortage, advise_addition};
pub use operations::{Change, RollingTask, Selection, has_unfinished, new_droplet};
pub(crate) use operations::{
    CountedDroplets, Retry, Wish, change_to_count, first_tags, removal_requests,
};
pub use plan::{Plan, PlanOptions};
pub(crate) use plan::{PlannedDroplet, PlannedDroplets};
pub(crate) use plan_text::{PlanLine, PlanText};
pub use progress::{CloneProgress, OperationState, Outcome, Phase, PhaseState};
pub(crate) use replacement::{
    NotReplaced, ReplacementOrder, ReplacementPlan, after_addition, is_out_and_unneeded, is_spare,
};
pub use resize::Resize;
pub(crate) use resize::WaitingResize;
pub(crate) use response_watch::{Occasion, Reading, ResponseWatch, ServerErrors};
pub(crate) use result::{OperationEnd, OperationError, Outdated, how_to_check};
pub(crate) use reversible::{Reversal, ReversibleRemovals};
pub(crate) use run::OutputRecorder;
pub use run::Reporter;
pub(crate) use run::lock::{Lease, USABLE_FOR as LOCK_USABLE_FOR};
pub(crate) use scaler::host_name;
pub use scaler::{Nonces, Scaler};
pub(crate) use steps::{DropletStep, StepState, reconstruct};

pub use crate::model::policy::{NotRemovable, Refusal};
pub use crate::model::release::Deployment;

#[cfg(test)]
pub(crate) mod tests;
