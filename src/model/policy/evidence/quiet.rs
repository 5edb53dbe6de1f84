//! Estimates when autoscaling removes a droplet if the load stays as low as it is.

use jiff::Timestamp;

use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::policy::rule::decide::refusals_down;
use crate::model::policy::rule::forecast::SETTLED_AFTER;
use crate::model::policy::rule::stepwise;
use crate::model::policy::rule::stepwise::NO_SAY;
use crate::model::policy::{
    Decision, ForecastMode, Need, Policy, Reason, Refusal, ScalingAction, target,
};

impl Decision {
    /// Returns the time of the last sample that needed all droplets. `None` if no rule has seen
    /// one, or if a rule still needs them.
    fn last_busy_sample(&self, observation: &Observation, policy: &Policy) -> Option<Timestamp> {
        let mut last = None;
        for need in self.rules.iter().filter_map(|rule| rule.need) {
            let has_needed_all = need.recent != NO_SAY && need.recent >= self.current;
            if has_needed_all {
                last = last.max(Some(self.last_busy_sample_of(&need, observation, policy)?));
            }
        }
        last
    }

    /// Returns the time from which a droplet can be removed, if only time is missing for that. The
    /// sample that allows it arrives a little later, so the time can be in the past.
    pub(crate) fn removal_if_quiet(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<Timestamp> {
        let is_by_targets = matches!(self.reason, Reason::Target { .. });
        let is_kept_by_forecast = policy.forecast == ForecastMode::On
            && self.forecast.is_some_and(|forecast| forecast.droplets >= self.current);
        if self.wanted != ScalingAction::NoChange || !is_by_targets || is_kept_by_forecast {
            return None;
        }

        // The end of a series is unknown.
        if observation.reservation(spec).is_some() {
            return None;
        }

        // The last busy sample has to leave the period that decisions are based on.
        let period = policy.stabilization_down + policy.metrics_step;
        let mut at = self.last_busy_sample(observation, policy)?.checked_add(period).ok()?;
        for refusal in refusals_down(&self.rules, &self.reason, observation, spec, policy) {
            match refusal {
                Refusal::Cooldown { remaining } | Refusal::BackingOff { remaining, .. } => {
                    at = at.max(self.at.checked_add(remaining).ok()?);
                }
                _ => return None,
            }
        }
        Some(at)
    }

    /// Returns the last sample that needed all droplets, or `None` if they are still needed.
    fn last_busy_sample_of(
        &self,
        need: &Need,
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Timestamp> {
        // The forecast keeps droplets for what may come, so a quiet time promises nothing.
        if need.forecast.is_some() {
            return None;
        }
        let busy_at = if need.is_shared() {
            target::last_needed_at(observation, need, self.current, policy)?
        } else {
            stepwise::last_restless_at(&observation.history, need)?
        };
        (busy_at < need.at).then_some(busy_at)
    }
}

/// Returns until when a full forecast removes nothing, because a clone is new.
pub(crate) fn new_clones_stay_until(observation: &Observation) -> Option<Timestamp> {
    let clones =
        observation.members.iter().filter(|member| Some(member.droplet.id) != observation.base);
    let newest = clones.map(|clone| clone.droplet.created_at).max()?;
    newest.checked_add(SETTLED_AFTER).ok().filter(|until| *until > observation.at)
}
