//! Chooses the [`ScalingReason`] of a decision. A tag stores it and later decisions read it back,
//! so it must not depend on any wording.

use super::target::round_up;
use crate::model::cluster::{Absence, Loss, Member, Observation, Role, ScalingReason, Stage};
use crate::model::policy::evidence::diagnosis::{Basis, Limit, LoadDiagnosis, TrialStep};
use crate::model::policy::{Decision, Need, Reason, Rule, ScalingAction};

impl LoadDiagnosis {
    /// Returns the scaling reason of a decision that this diagnosis may have corrected.
    pub(crate) fn scaling_reason(
        &self,
        decision: &Decision,
        observation: Option<&Observation>,
    ) -> ScalingReason {
        match (self.deciding(decision), decision.wanted) {
            (Some(adjustment), ScalingAction::Up) => {
                return self.reason_of_addition(adjustment.basis);
            }
            (Some(adjustment), ScalingAction::Down) if adjustment.basis == Basis::Bottleneck => {
                return ScalingReason::AdditionTakenBack;
            }
            (Some(_), ScalingAction::Down) => return ScalingReason::DidNotHelp,
            (None, _) if self.probed_limit(decision).is_some() => return ScalingReason::Probe,
            _ => {}
        }
        self.reason_of_health_trial(decision)
            .unwrap_or_else(|| decision.scaling_reason(observation))
    }

    fn reason_of_addition(&self, basis: Basis) -> ScalingReason {
        let is_taken_back = self.visitors.overload.is_some_and(|it| it.is_taken_back);
        match basis {
            Basis::Overload if is_taken_back => ScalingReason::RemovalTakenBack,
            Basis::Overload => ScalingReason::TooManyRequests,
            Basis::VisitorTrial => ScalingReason::TrialForVisitors,
            Basis::Limit => ScalingReason::LearnedLimit,
            _ => ScalingReason::Busiest,
        }
    }

    /// Returns a scaling reason if the decision adds or removes the clone that tries a failing
    /// health check.
    pub(crate) fn reason_of_health_trial(&self, decision: &Decision) -> Option<ScalingReason> {
        let trial = self.health_trial.as_ref()?;
        let is_addition = decision.wanted == ScalingAction::Up;
        match trial.step {
            TrialStep::Due if is_addition && trial.limits(&decision.reason, &decision.rules) => {
                Some(ScalingReason::HealthTrial)
            }
            TrialStep::Failed { id, .. } if decision.target() == Some(id) => {
                Some(ScalingReason::DidNotHelp)
            }
            _ => None,
        }
    }

    /// Returns the learned limit if the decision is a removal that only a probe of that limit allows.
    pub(crate) fn probed_limit(&self, decision: &Decision) -> Option<&Limit> {
        let limit = self.binding_limit().filter(|limit| limit.probe.is_some())?;
        let is_removal = decision.desired < decision.current && decision.reason.can_be_low_load();
        let is_below_plan = decision.desired < limit.planned_droplets(decision.current);
        if is_removal && is_below_plan { Some(limit) } else { None }
    }
}

impl Decision {
    /// Returns the scaling reason as far as the metrics and limits tell. With the observation, it
    /// can be a droplet that has stopped serving.
    pub(crate) fn scaling_reason(&self, observation: Option<&Observation>) -> ScalingReason {
        if let Some(loss) = observation.and_then(|it| self.loss_to_make_up_for(it)) {
            return loss;
        }
        match &self.reason {
            Reason::Target { need } => self.reason_of_need(&self.deciding_need(need)),
            Reason::Busy { metrics } => {
                match self.rules.iter().find(|rule| metrics.contains(&rule.metric)) {
                    Some(&Rule { metric, value: Some(value), up: Some(limit), .. }) => {
                        ScalingReason::Threshold { metric, value, limit }
                    }
                    _ => ScalingReason::Other,
                }
            }
            Reason::Calm => ScalingReason::Calm,
            Reason::Surge { .. } => ScalingReason::Surge,
            Reason::Forecast { .. } => ScalingReason::Forecast,
            Reason::BelowMinimum { .. } => ScalingReason::Minimum,
            Reason::AboveMaximum { .. } => ScalingReason::Maximum,
            Reason::FailsHook { .. } => ScalingReason::FailedHook,
            Reason::HarmfulDroplet { .. } => ScalingReason::HarmfulDroplet,
            Reason::Unhealthy { name, .. } => ScalingReason::loss(&[name], Loss::Unhealthy),
            _ => ScalingReason::Other,
        }
    }

    /// Returns the need behind a change. A short response time only permits a removal, and the load causes it.
    pub(crate) fn deciding_need(&self, most_demanding: &Need) -> Need {
        if self.wanted != ScalingAction::Down {
            return *most_demanding;
        }
        let shared = self.rules.iter().filter_map(|rule| rule.need).filter(Need::is_shared);
        shared.max_by_key(|need| need.recent).unwrap_or(*most_demanding)
    }

    fn reason_of_need(&self, need: &Need) -> ScalingReason {
        // A value below its target would read like a reason against adding droplets.
        if self.wanted == ScalingAction::Up && need.looks_low(self) {
            return if need.forecast.is_some() {
                ScalingReason::Forecast
            } else {
                ScalingReason::MoreReserve
            };
        }
        let value = need.expected(self).unwrap_or(need.value);
        ScalingReason::Target { metric: need.metric, value, target: need.target }
    }

    /// Names the droplets that an addition makes up for, if the load would not need it otherwise.
    pub(crate) fn loss_to_make_up_for(&self, observation: &Observation) -> Option<ScalingReason> {
        if self.wanted != ScalingAction::Up {
            return None;
        }

        let mut lost = lost_droplets(observation);
        match self.reason {
            Reason::Target { need } if need.is_shared() => {
                let has_load_risen = need.droplets > round_up(need.serving);
                if has_load_risen {
                    // A droplet that has been off for long does not explain a higher load.
                    lost.retain(|droplet| droplet.loss == Loss::Failed);
                }
                self.blame(&lost, need.droplets)
            }
            Reason::BelowMinimum { min } => self.blame(&lost, min),
            _ => None,
        }
    }

    /// Names the lost droplets as the reason, if the cluster would be large enough with them.
    fn blame(&self, lost: &[LostDroplet<'_>], needed: usize) -> Option<ScalingReason> {
        let first = lost.first()?;
        if needed > self.current + lost.len() {
            return None;
        }

        let is_same_loss = lost.iter().all(|droplet| droplet.loss == first.loss);
        let kind = if is_same_loss { first.loss } else { Loss::Various };
        let names: Vec<&str> = lost.iter().map(|droplet| droplet.name).collect();
        Some(ScalingReason::loss(&names, kind))
    }
}

/// A droplet that has stopped serving.
struct LostDroplet<'a> {
    name: &'a str,
    loss: Loss,
}

fn lost_droplets(observation: &Observation) -> Vec<LostDroplet<'_>> {
    observation
        .members
        .iter()
        .filter_map(|member| Some(LostDroplet { name: &member.droplet.name, loss: loss(member)? }))
        .collect()
}

fn loss(member: &Member) -> Option<Loss> {
    match member.stage() {
        Stage::InService if member.fails_check() => Some(Loss::Failed),
        Stage::Off => Some(Loss::Off),
        // A release may have retired the base droplet long ago.
        Stage::Out(Absence::TakenOut) if member.role == Role::Base => None,
        stage => stage.is_detached().then_some(Loss::Detached),
    }
}
