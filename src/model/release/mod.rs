//! Releases a version to all clones. Pure functions without I/O or clock: `scaling` carries the
//! steps out, and the control loop drives them.
//!
//! `request` checks what a person asks for, before anything is written. `step` is the state
//! machine, `rollout` knows which droplets it has to replace, and `verdict` judges the new ones.
//! For that, `evidence` compares their responses with a `baseline`: it leaves out what an `overload`
//! explains, holds a `suspicion`, rejects a `broken` canary early, and adds up the errors of a
//! `quiet` site. `pace` holds steps back that the load does not allow, `base_return` puts the base
//! droplet back, `rollback` hurries after a failure, and `effort` estimates the time. `blockage`
//! finds the way out where it cannot go on, and `progress` has the words.
//! `withdrawal` ends a release that an overload has kept from being judged.
//! `named_rollback` decides what `rollback --from` does, and `advice` which commands to suggest.
//! `outline` and `time_left` are the steps and the clock that every screen shows.

mod advice;
mod base_problem;
mod base_return;
mod baseline;
pub(crate) mod batches;
mod blame;
mod blockage;
mod broken;
mod effort;
mod evidence;
mod named_rollback;
mod outline;
mod overload;
mod overrun;
mod pace;
mod progress;
mod quiet;
mod renewal;
mod request;
mod rollback;
pub(crate) mod rollout;
mod snapshots;
mod step;
mod suspicion;
mod time_left;
mod unreleased;
pub(crate) mod verdict;
mod waiting_base;
mod withdrawal;

pub(crate) use advice::{
    command_to_retire_base, deploy_command, lasting_command_to_retire_base,
    lasting_rollback_command, rollback_command,
};
pub(crate) use base_problem::BaseProblem;
pub(crate) use blame::{Aftermath, RejectingErrors, find_rise, remark_on_share};
pub use blockage::Blockage;
pub(crate) use effort::Effort;
#[doc(hidden)]
pub use named_rollback::{NamedRollback, NoRollback};
pub(crate) use outline::{
    OutlineStep, ReplacedCount, StepKind, StepStatus, final_outline, outline,
    outline_during_snapshot,
};
pub(crate) use pace::{LoadHold, PacedStep, next_paced_step};
pub use progress::ReleaseProgress;
pub(crate) use progress::{
    PastRelease, describe_end, describe_end_briefly, describe_rejection, describe_verdict,
    droplet_names,
};
pub use request::Deployment;
pub(crate) use request::{NOT_TAKEN, ReleaseStart};
pub(crate) use rollout::{Rollout, is_replaceable};
#[doc(hidden)]
pub use snapshots::SnapshotRetention;
pub(crate) use snapshots::{SnapshotUses, UnneededSnapshot, has_ended_well, unused_snapshots};
pub(crate) use step::next_step;
pub use step::{NextStep, StepAction, Waiting};
pub(crate) use time_left::TimeLeft;
pub(crate) use verdict::{JUDGED_STEPS, differences, remark_on_times};
pub(crate) use waiting_base::WaitingBase;
