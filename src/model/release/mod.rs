//! Releases a version to all clones. Pure functions without I/O or clock: `scaling` carries the
//! steps out, and the control loop drives them.
//!
//! `request` checks what a person asks for, before anything is written. `step` is the state
//! machine, `rollout` knows which droplets it has to replace, and `verdict` judges the new ones.
//! `progress` says where a release stands, and `advice` which commands to suggest. `snapshots`
//! finds those that are no longer needed.

mod advice;
mod progress;
mod request;
pub(crate) mod rollout;
mod snapshots;
pub(crate) mod step;
pub(crate) mod verdict;

pub(crate) use advice::{
    command_to_retire_base, deploy_command, lasting_command_to_retire_base,
    lasting_rollback_command, rollback_command,
};
pub use progress::ReleaseProgress;
pub(crate) use progress::effort::Effort;
pub(crate) use progress::outcome::describe_outcome;
pub(crate) use progress::outline::{
    OutlineStep, ReplacedCount, StepKind, StepStatus, final_outline, outline,
    outline_during_snapshot,
};
pub(crate) use progress::time_left::TimeLeft;
pub(crate) use progress::waiting_base::WaitingBase;
pub(crate) use progress::{
    PastRelease, describe_end, describe_end_briefly, describe_rejection, describe_verdict,
    droplet_names,
};
pub use request::Deployment;
pub use request::named_rollback::{NamedRollback, NoRollback};
pub(crate) use request::{NOT_TAKEN, ReleaseStart};
pub(crate) use rollout::{Rollout, is_replaceable};
pub(crate) use snapshots::{SnapshotUses, UnneededSnapshot, has_ended_well, unused_snapshots};
pub use step::NextStep;
pub(crate) use step::base_problem::BaseProblem;
pub(crate) use step::base_retirement::RetirementObstacle;
pub use step::blockage::Blockage;
pub(crate) use step::pace::{LoadWait, PacedStep, next_paced_step};
pub(crate) use step::{StepAction, Waiting, next_step};
pub(crate) use verdict::baseline::usual_errors_below;
pub(crate) use verdict::blame::{
    RejectingErrors, ResponsesAfterRollback, find_rise, remark_on_share,
};
pub(crate) use verdict::{JUDGED_STEPS, differences, remark_on_times};
