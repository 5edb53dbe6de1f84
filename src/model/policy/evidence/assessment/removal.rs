//! What it would mean if some droplets left, for every dialog and plan that takes one out.

use super::{Assessment, CapacityEstimate, CapacitySource};
use crate::model::cluster::DropletId;

impl Assessment {
    /// Returns the capacity for a plan in which these droplets leave. A busy droplet takes its
    /// work with it, so the processors of the others are a question for `RemainingLoad`.
    pub fn capacity_without(&self, leaving: &[DropletId]) -> Option<CapacityEstimate> {
        let capacity = self.capacity?;
        let is_busiest_leaving = capacity.busiest.is_some_and(|id| leaving.contains(&id));
        if is_busiest_leaving && capacity.source(capacity.serving) == CapacitySource::Cpu {
            return None;
        }
        Some(capacity)
    }
}
