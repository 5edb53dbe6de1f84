//! Which droplets differ from the others. Behind a load balancer all get the same share of the
//! requests, so even two can be compared.

use crate::model::cluster::{Member, Metric, Observation, OutlierKind, Outliers, elapsed};
use crate::model::policy::Policy;
use crate::model::policy::evidence::diagnosis::LoadDiagnosis;
use crate::model::policy::evidence::uneven::UnevenLoad;

/// For how many steps after a boot or other work a droplet's mean can still include time without requests.
const IDLE_TRACE_STEPS: u32 = 8;

impl Outliers {
    /// Compares the droplets by their readings.
    pub(crate) fn of(observation: &Observation, policy: &Policy) -> Self {
        let Observation { members, at, .. } = observation;
        let booted_at = |member: &Member| observation.booted_at(member);
        let idle_trace = policy.metrics_step * IDLE_TRACE_STEPS + observation.preparation_time();
        let is_settled = |member: &Member| {
            let back_at = observation.back_from_work_at(member);
            let serves_since = booted_at(member).max(back_at.unwrap_or_default());
            elapsed(serves_since, *at) >= idle_trace
        };
        let mut outliers =
            Self::find_all(members, *at, policy.stale_after, &booted_at, &is_settled);

        if observation.load_balancer.is_some()
            && let Some(uneven) = UnevenLoad::find(observation, policy)
            && uneven.others.iter().any(|other| is_settled(other))
            && let Some(busiest) = uneven.with_jobs.last()
        {
            outliers.add_busiest(
                busiest.id,
                OutlierKind::Far(Metric::Cpu, busiest.percent, uneven.others_percent),
            );
        }
        outliers
    }

    /// Adds the droplet that a diagnosis names, which also knows samples from before a scaling.
    pub(super) fn with_busiest(mut self, diagnosis: &LoadDiagnosis) -> Self {
        if let Some(busiest) = diagnosis.busiest()
            && busiest.is_notable()
        {
            self.add_busiest(
                busiest.id,
                OutlierKind::Far(busiest.metric, busiest.value, busiest.others_value),
            );
        }
        self
    }
}
