//! Lets single droplets of a story work less than the others.

use super::story::Story;
use crate::model::cluster::{Metric, Sample, Series};

impl Story {
    /// Lowers a droplet's CPU samples so far to those of a droplet that fails its requests.
    pub(super) fn with_idle(mut self, index: usize) -> Self {
        let id = self.observation.members[index].droplet.id;
        let series = self.usages.get_mut(&id).unwrap().get_mut(&Metric::Cpu).unwrap();
        let mut lowered = Series::default();
        lowered.merge(series.samples().iter().map(|it| Sample { value: it.value * 0.4, ..*it }));
        *series = lowered;
        self
    }
}
