//! The words for a clone that is tried for a metric, or against a failing health check.

use super::{Description, LoadText};
use crate::model::cluster::{Advice, Metric, Remedy};
use crate::model::findings::CauseKind;
use crate::model::policy::evidence::diagnosis::{HealthTrial, MetricTrial, TrialStep};

impl LoadText<'_> {
    pub(super) fn describe_metric_trial(&self, trial: &MetricTrial) -> Description {
        let measured = format!("{} {}", trial.metric.title(), trial.metric.format(trial.value));
        let effect = self.describe_step(&trial.step);
        if let TrialStep::Running { name } = &trial.step {
            return Description::new(format!("{measured}, and {name} is on trial"), effect);
        }

        let failed = |guess: &str| {
            Description::new(
                format!("{guess}: {measured}, and another droplet did not help"),
                &effect,
            )
            .with_brief(format!("{measured}, and another droplet did not help"))
        };
        if trial.metric == Metric::Memory {
            return failed("a program may be leaking")
                .with_advice(Advice::new("find it with ").name(Remedy::ShowPrograms));
        }
        failed("the cause may be elsewhere").with_advice("check what the droplets share")
    }

    pub(super) fn describe_health_trial(&self, trial: &HealthTrial) -> Description {
        let evidence = "a new clone has failed the health check too, and the load is low";
        let description = Description::new(evidence, self.describe_step(&trial.step));
        if self.cause.is_some_and(CauseKind::is_beyond_scaling) {
            return description;
        }
        description.with_advice(
            Advice::new("correct the check or the application, or try another clone with ")
                .name(Remedy::AddDroplet),
        )
    }

    fn describe_step(&self, step: &TrialStep) -> String {
        match step {
            TrialStep::Due => "Autoscaling tries one clone.".to_owned(),
            TrialStep::Running { name } => {
                format!("{name} leaves again if its first samples show no effect.")
            }
            TrialStep::Failed { name, .. } => {
                format!("Autoscaling removes {name} again, unless the load needs it.")
            }
            TrialStep::Waiting { until } => {
                format!("Autoscaling tries another clone in {}.", self.time_until(*until))
            }
        }
    }
}
