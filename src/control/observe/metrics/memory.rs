//! The total memory that droplets report. It is a few percent less than their size has, and the
//! same for all droplets of a size, so one of them is asked once.

use std::collections::{BTreeMap, BTreeSet};

use crate::control::observe::fetch::job::{Fetched, Job};
use crate::model::cluster::{DropletId, DropletSeries, Observation, Size};

const MIB: f64 = 1_048_576.0;

/// The reported memory in MiB by size.
#[derive(Debug, Default)]
pub struct MemoryTotals {
    by_size: BTreeMap<String, u64>,
    /// The droplets that were asked. Some have no agent and never answer.
    asked: BTreeSet<DropletId>,
}

impl MemoryTotals {
    /// Lets one job for each unknown size read the total memory, too.
    pub fn request<'a>(
        &mut self,
        jobs: impl IntoIterator<Item = &'a mut Job>,
        observation: &Observation,
    ) {
        let mut requested_sizes = BTreeSet::new();
        for job in jobs {
            let Job::Droplet { id, series, .. } = job else { continue };
            if *series != [DropletSeries::MemoryAvailable] || self.asked.contains(id) {
                continue;
            }
            let Some(droplet) = observation.droplet(*id) else { continue };
            let size = &droplet.size.slug;
            if self.by_size.contains_key(size) || requested_sizes.contains(size) {
                continue;
            }

            requested_sizes.insert(size);
            self.asked.insert(*id);
            *series = &[DropletSeries::MemoryAvailable, DropletSeries::MemoryTotal];
        }
    }

    /// Remembers the total memory in a droplet's response for all droplets of this size.
    pub fn add(&mut self, size: &Size, response: &Fetched) {
        if let Some(series) = response.droplet(DropletSeries::MemoryTotal).first()
            && let Some(total) = series.samples.last()
            && total.value > 0.0
        {
            #[expect(
                clippy::cast_possible_truncation,
                clippy::cast_sign_loss,
                reason = "a positive number of MiB"
            )]
            self.by_size.insert(size.slug.clone(), (total.value / MIB) as u64);
        }
    }

    /// Returns a size with the memory that its droplets report.
    pub fn reported(&self, size: &Size) -> Size {
        let memory_mib = self.by_size.get(&size.slug).copied().unwrap_or(size.memory_mib);
        Size { memory_mib, ..size.clone() }
    }
}
