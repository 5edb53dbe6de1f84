//! The reason for a decision, on one line. If the diagnosis has changed the count, it is the reason.

use super::LoadText;
use super::droplets::compare;
use super::visitors::compare_with_limit;
use crate::model::cluster::{Observation, RecordedReason};
use crate::model::policy::diagnosis::{Adjustment, Basis, HealthTrial, MetricTrial, TrialStep};
use crate::model::policy::{Decision, Explanation, NAME_WIDTH, Reason, ScalingAction};
use crate::util::amount::plural;
use crate::util::text::fit_name;

impl LoadText<'_> {
    pub fn explain(&self, observation: Option<&Observation>) -> Explanation {
        let Self { diagnosis, decision, .. } = *self;
        let mut explanation = decision.explain(observation);
        if let Some(trial) = &diagnosis.health_trial {
            explain_health_trial(trial, decision, &mut explanation);
        }
        let Some(Adjustment { basis, .. }) = diagnosis.deciding(decision) else {
            if let Some(hold) = diagnosis.deciding_hold(decision) {
                explanation.cause = hold.describe(diagnosis.at);
                explanation.keeps = Some(decision.current);
            } else if let Some(cause) = self.describe_probe() {
                explanation.cause = cause;
                explanation.recorded = RecordedReason::probe();
            }
            return explanation;
        };

        explanation.cause = self.describe_reason(basis);
        match decision.wanted {
            ScalingAction::NoChange => explanation.keeps = Some(decision.current),
            ScalingAction::Up => explanation.recorded = self.recorded_addition(basis),
            ScalingAction::Down if basis == Basis::Bottleneck => {
                explanation.recorded = RecordedReason::addition_taken_back();
            }
            ScalingAction::Down => explanation.recorded = RecordedReason::did_not_help(),
        }
        explanation
    }

    /// Returns true if the reason for the decision is the evidence of this concern.
    pub(crate) fn is_reason(&self, basis: Basis) -> bool {
        let deciding = self.diagnosis.deciding(self.decision);
        deciding.is_some_and(|it| it.basis == basis) && self.shorter_reason(basis).is_none()
    }

    fn describe_reason(&self, basis: Basis) -> String {
        if let Some(reason) = self.shorter_reason(basis) {
            return reason;
        }
        if let Some(balancer) = &self.diagnosis.errored_balancer
            && basis == Basis::ErroredBalancer
        {
            return balancer.describe_error();
        }
        if basis == Basis::SmallSteps {
            return self.describe_small_steps();
        }
        match self.describe(basis) {
            Some(description) => description.evidence,
            None => describe_noise(self.decision),
        }
    }

    /// Returns other words where the evidence would not fit the line of a change.
    fn shorter_reason(&self, basis: Basis) -> Option<String> {
        let Self { diagnosis, decision, .. } = *self;
        match (basis, decision.wanted) {
            (Basis::Spread, ScalingAction::Up) => {
                let busiest = diagnosis.busiest()?;
                if self.only_compares(busiest) { None } else { Some(compare(busiest)) }
            }
            (Basis::Limit, _) => {
                Some(compare_with_limit(diagnosis.visitors.limit.as_ref()?, decision.current))
            }
            (Basis::Trial(index), ScalingAction::Down) => {
                let MetricTrial { metric, value, .. } = diagnosis.metric_trials.get(index)?;
                Some(format!(
                    "another droplet did not help: {} {}",
                    metric.title(),
                    metric.format(*value)
                ))
            }
            _ => None,
        }
    }

    fn recorded_addition(&self, basis: Basis) -> RecordedReason {
        let is_taken_back = self.diagnosis.visitors.overload.is_some_and(|it| it.is_taken_back);
        match basis {
            Basis::Overload if is_taken_back => RecordedReason::word("removal-taken-back"),
            Basis::Overload => RecordedReason::too_many_requests(),
            Basis::VisitorTrial => RecordedReason::trial_for_visitors(),
            Basis::Limit => RecordedReason::word("learned-limit"),
            _ => RecordedReason::busiest(),
        }
    }
}

fn explain_health_trial(trial: &HealthTrial, decision: &Decision, explanation: &mut Explanation) {
    let is_addition = decision.wanted == ScalingAction::Up;
    match &trial.step {
        TrialStep::Due if is_addition && trial.limits(&decision.reason, &decision.rules) => {
            "most droplets fail the health check, so one more is tried"
                .clone_into(&mut explanation.cause);
            explanation.recorded = RecordedReason::trial();
        }
        TrialStep::Failed { id, name } if decision.target() == Some(*id) => {
            explanation.cause =
                format!("{} fails the health check too", fit_name(name, NAME_WIDTH));
            explanation.recorded = RecordedReason::did_not_help();
        }
        _ => {}
    }
}

fn quote_load(decision: &Decision) -> String {
    if matches!(decision.reason, Reason::Target { .. }) {
        decision.quote_load()
    } else {
        decision.why()
    }
}

pub(super) fn describe_recent_load(decision: &Decision) -> String {
    let fewer = plural(decision.current.saturating_sub(1), "droplet");
    format!("{}, but the recent load was too high for {fewer}", quote_load(decision))
}

fn describe_noise(decision: &Decision) -> String {
    let load = quote_load(decision);
    format!("{load}, but the load goes up and down")
}
