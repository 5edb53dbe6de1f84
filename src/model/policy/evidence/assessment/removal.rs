//! What it would mean if some droplets left, for every dialog and plan that takes one out.

use super::{Assessment, CapacityEstimate, CapacitySource, Fit};
use crate::model::cluster::{DropletId, Observation};
use crate::model::policy::{LoadEstimate, Policy, RemainingLoad};

impl Assessment {
    /// Returns the capacity for a plan in which these droplets leave. A busy droplet takes its
    /// work with it, so the processors of the others are a question for [`RemainingLoad`].
    pub fn capacity_without(&self, leaving: &[DropletId]) -> Option<CapacityEstimate> {
        let capacity = self.capacity?;
        let is_busiest_leaving = capacity.busiest.is_some_and(|id| leaving.contains(&id));
        if is_busiest_leaving && capacity.source(capacity.serving) == CapacitySource::Cpu {
            return None;
        }
        Some(capacity)
    }

    /// Warns if the learned limit hardly allows for these droplets to be out of service. Such plans
    /// judge the processors themselves, with [`RemainingLoad`].
    pub fn limit_warning(&self, absent: &[DropletId], observation: &Observation) -> Option<String> {
        let capacity = self.capacity?;
        let staying = count_staying(absent, observation)?;
        if capacity.source(staying) != CapacitySource::LearnedLimit {
            return None;
        }
        capacity.warning(staying)
    }

    /// Warns if the droplets that remain can hardly handle the current load.
    pub fn removal_warning(
        &self,
        leaving: &[DropletId],
        observation: &Observation,
        policy: &Policy,
    ) -> Option<String> {
        let staying = count_staying(leaving, observation)?;

        let capacity = self.capacity_without(leaving);
        if let Some(capacity) = capacity
            && capacity.fit(capacity.traffic.rate, staying) == Fit::Overloaded
        {
            return capacity.warning(staying);
        }
        if let Some(load) = LoadEstimate::without(leaving, observation, policy)
            && load.is_overloaded()
        {
            return load.overload_warning();
        }
        if let Some(warning) = capacity.and_then(|capacity| capacity.warning(staying)) {
            return Some(warning);
        }
        RemainingLoad::without(leaving, observation, policy)?.warning()
    }
}

/// Returns how many droplets would still serve, or `None` if that is all of them.
fn count_staying(leaving: &[DropletId], observation: &Observation) -> Option<usize> {
    let staying =
        observation.serving().filter(|member| !leaving.contains(&member.droplet.id)).count();
    if staying < observation.serving().count() { Some(staying) } else { None }
}
