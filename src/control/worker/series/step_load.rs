//! The CPU usage while a step has its droplets out, as the plan of a series shows it.

use std::collections::BTreeSet;
use std::fmt;

use super::Offer;
use crate::control::worker::Evaluation;
use crate::model::cluster::{DropletId, Metric};
use crate::model::policy::ServingLoad;
use crate::util::amount::plural;

const FULL_PERCENT: f64 = 100.0;

#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum StepLoad {
    Unknown,
    /// The estimate for the busiest step, which takes out `leaving` droplets.
    Estimate {
        now_percent: f64,
        during_percent: f64,
        leaving: usize,
        has_extra_clones: bool,
    },
}

impl StepLoad {
    /// Returns `None` without a load balancer, and if no step takes out a droplet that serves.
    pub(super) fn estimate(
        batches: &[Vec<DropletId>],
        offer: Option<&Offer>,
        evaluation: &Evaluation,
    ) -> Option<Self> {
        let Evaluation { observation, policy, .. } = evaluation;
        observation.load_balancer.as_ref()?;
        let serving: BTreeSet<DropletId> = observation.serving().map(|it| it.droplet.id).collect();
        let count_leaving =
            |batch: &Vec<DropletId>| batch.iter().filter(|id| serving.contains(id)).count();
        let leaving = batches.iter().map(count_leaving).max().filter(|most| *most > 0)?;
        let Some(load) = ServingLoad::measure(observation, policy) else {
            return Some(Self::Unknown);
        };

        let during_percent = if let Some(offer) = offer {
            load.mean_with((serving.len() + offer.addition.droplet_count() - leaving).max(1))
        } else {
            let steps = batches.iter().filter_map(|batch| load.without(batch));
            steps.map(|step| step.after_percent).reduce(f64::max)?
        };
        let now_percent = load.mean_with(serving.len()).min(FULL_PERCENT);
        Some(Self::Estimate {
            now_percent,
            during_percent,
            leaving,
            has_extra_clones: offer.is_some(),
        })
    }
}

impl fmt::Display for StepLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self::Estimate { now_percent, during_percent, leaving, has_extra_clones } = *self
        else {
            return f.write_str("The CPU usage is not known at the moment");
        };
        let now = Metric::Cpu.format(now_percent);
        let during = Metric::Cpu.format(during_percent.min(FULL_PERCENT));
        let droplets = if leaving == 1 { "one droplet".into() } else { plural(leaving, "droplet") };
        let when = if has_extra_clones { " after the addition" } else { "" };
        write!(f, "CPU is {now} now, and would be {during} with {droplets} out{when}")
    }
}
