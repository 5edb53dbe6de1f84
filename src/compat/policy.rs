//! The scaling rule: an observation and a [`Policy`] give a [`Decision`] with all its reasons. It
//! does no I/O and has no clock.

#[doc(hidden)]
pub use crate::model::cluster::ReleaseFailure;
use crate::model::cluster::{ClusterSpec, DropletId, Member, Observation, Verdict, Version};
pub use crate::model::policy::{
    Decision, FORECAST_RANGE, Forecast, ForecastMode, Limits, Need, NotChanged, NotReleased,
    NotRemovable, Policy, Projected, Reason, Refusal, ReleasePolicy, Rule, ScalingAction,
    ScalingMode, Schedule, ScheduleEntry, SchedulePeriod, Surge, Thresholds, Vote, decide,
    forecast, target,
};
pub use crate::model::release::rollout::is_replaceable;
#[doc(hidden)]
pub use crate::model::release::step::batches::{release_batches, release_step_duration};
pub use crate::model::release::verdict::{CHECKS as RELEASE_CHECKS, differences};
use crate::model::release::{NextStep, Rollout, StepAction};

#[doc(hidden)]
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseStep {
    /// Create droplets of this version that take the place of these ones.
    Add { version: Version, replaced: Vec<DropletId> },
    /// The new droplets have not served long enough.
    Wait,
    /// The new version works.
    Accept,
    /// The new version does not work.
    Reject(ReleaseFailure),
    /// These droplets have been replaced, or are not needed.
    Remove(Vec<DropletId>),
    /// Nothing is left to do.
    Finish,
}

/// Returns the next step of the running release without regard to limits, or `None` if none is
/// running.
#[doc(hidden)]
pub fn next_release_step(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseStep> {
    observation.releasing?;
    let unlimited = Policy { max: usize::MAX / 2, ..Policy::default() };
    let Some(rollout) = Rollout::running(observation, spec, &unlimited) else {
        return Some(ReleaseStep::Finish);
    };
    if observation.replacements().any(Member::is_unfinished) {
        return Some(ReleaseStep::Wait);
    }
    Some(match rollout.step() {
        NextStep::Do(StepAction::Add { version, replaced, .. }) => {
            ReleaseStep::Add { version, replaced }
        }
        NextStep::Do(StepAction::Judge(Verdict::Fails(why))) => ReleaseStep::Reject(why),
        NextStep::Do(StepAction::Judge(_)) => ReleaseStep::Accept,
        NextStep::Do(StepAction::Remove(ids) | StepAction::Discard(ids)) => {
            ReleaseStep::Remove(ids)
        }
        NextStep::Do(StepAction::Finish) => ReleaseStep::Finish,
        NextStep::Do(_) => ReleaseStep::Remove(Vec::new()),
        _ => ReleaseStep::Wait,
    })
}
