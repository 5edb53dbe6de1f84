//! Adds and removes clones, and finishes operations that were interrupted. A [`Scaler`] runs an
//! [`Operation`].

mod operation;
mod scaler;

pub use operation::{Change, Operation, Plan, change_to_count};
#[doc(hidden)]
pub use operation::{Intent, Order};
pub use scaler::{Scaler, delete_tags};

pub use crate::control::scaling::{
    AdoptError, CloneProgress, Deployment, LOCK_USABLE_FOR, Nonces, NotRemovable, OperationKind,
    OperationState, Outcome, Phase, PhaseState, PlanOptions, PlannedDroplet, PlannedDroplets,
    Refusal, Reporter, RollingTask, Selection, adopt, check_adoptable, expired_tags,
    has_recent_unused_tags, has_unfinished, host_name, new_droplet, operation_tags,
    removal_requests, unfinished_clones, unused_tags,
};
#[doc(hidden)]
pub use crate::model::findings::{
    Finding, FindingGroup, FindingKey, FindingKind, Level, ReleaseFinding, findings,
    group_findings, other_limits,
};
