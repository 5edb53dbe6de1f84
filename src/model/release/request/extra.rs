//! Requests may be failing during a rollback, and near `max` it has to replace its clones in several
//! rounds. One droplet more can save a round, but only a person may allow that. It also lets a
//! release go on after autoscaling has taken its last free place.

use std::time::Duration;

use super::Deployment;
use crate::model::cluster::{ClusterSpec, Observation, Release, format_duration};
use crate::model::policy::{Policy, Refusal};
use crate::model::release::{Effort, NextStep, Rollout};

/// A rollback with `--extra` that is faster than without.
pub(crate) struct FasterRollback {
    pub deployment: Deployment,
    /// `None` if there is no estimate without `--extra`, because each clone would have to be gone
    /// before its successor starts.
    time_saved: Option<Duration>,
}

impl FasterRollback {
    /// Returns words such as "about 6m faster".
    pub fn describe_gain(&self) -> String {
        match self.time_saved {
            Some(time) => format!("about {} faster", format_duration(time)),
            None => "faster".to_owned(),
        }
    }
}

impl Deployment {
    /// Returns this rollback with `--extra`, if that saves it a round.
    pub(crate) fn faster_with_extra(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<FasterRollback> {
        if !self.is_rollback() || self.release.has_extra {
            return None;
        }

        let allows_extra = true;
        let deployment = self.clone().with_options(allows_extra, self.retires_base);
        // The spending limit is never exceeded for speed, and a refusal explains what `--extra` costs.
        let after = deployment.after_start(observation, spec, policy)?;
        if Rollout::running(&after, spec, policy)?.exceedable_limit().is_some() {
            return None;
        }

        let faster = deployment.effort(observation, spec, policy)?;
        let time_saved = match self.effort(observation, spec, policy) {
            Some(usual) if usual.rounds <= faster.rounds => return None,
            Some(usual) => Some(usual.duration.saturating_sub(faster.duration)),
            None => None,
        };
        Some(FasterRollback { deployment, time_saved })
    }

    /// Returns true if this request would only join a running release that `max` blocks, and that
    /// `--extra` would let go on.
    pub(crate) fn needs_extra_to_continue(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> bool {
        let Some(running) = Rollout::running(observation, spec, policy) else { return false };
        let NextStep::Blocked(blockage) = running.step() else { return false };
        let is_at_maximum = matches!(blockage.refusal, Refusal::AtMaximum { .. });
        if !is_at_maximum || self.release.has_extra || running.target() != self.version() {
            return false;
        }

        let release = Release { has_extra: true, ..running.release.clone() };
        !matches!(Rollout { release: &release, ..running }.step(), NextStep::Blocked(_))
    }

    fn effort(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<Effort> {
        let after = self.after_start(observation, spec, policy)?;
        Rollout::running(&after, spec, policy)?.effort()
    }
}
