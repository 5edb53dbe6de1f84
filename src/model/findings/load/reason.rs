//! The reason for a decision, on one line. If the diagnosis has changed the count, it is the reason.

use super::LoadText;
use super::droplets::compare;
use super::visitors::{compare_with_limit, describe_probe};
use crate::model::cluster::Observation;
use crate::model::policy::evidence::diagnosis::{Adjustment, Basis, MetricTrial, TrialStep};
use crate::model::policy::{Decision, Explanation, NAME_WIDTH, Reason, ScalingAction};
use crate::util::amount::plural;
use crate::util::text::fit_name;

impl LoadText<'_> {
    pub fn explain(&self, observation: Option<&Observation>) -> Explanation {
        let Self { diagnosis, decision, .. } = *self;
        let scaling_reason = diagnosis.scaling_reason(decision, observation);
        let mut explanation = Explanation { scaling_reason, ..decision.explain(observation) };

        if let Some(Adjustment { basis, .. }) = diagnosis.deciding(decision) {
            explanation.cause = self.describe_reason(basis).into();
            if decision.wanted == ScalingAction::NoChange {
                explanation.keeps = Some(decision.current);
            }
        } else if let Some(hold) = diagnosis.deciding_hold(decision) {
            explanation.cause = hold.describe(diagnosis.at).into();
            explanation.keeps = Some(decision.current);
        } else if let Some(limit) = diagnosis.probed_limit(decision) {
            explanation.cause = describe_probe(limit).into();
        } else if let Some(cause) = self.describe_step_of_health_trial() {
            explanation.cause = cause.into();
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

    /// Returns a shorter reason if the full evidence would not fit on the line of the decision.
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

    fn describe_step_of_health_trial(&self) -> Option<String> {
        self.diagnosis.reason_of_health_trial(self.decision)?;
        Some(match &self.diagnosis.health_trial.as_ref()?.step {
            TrialStep::Failed { name, .. } => {
                format!("{} fails the health check too", fit_name(name, NAME_WIDTH))
            }
            _ => "most droplets fail the health check, so one more is tried".to_owned(),
        })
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
