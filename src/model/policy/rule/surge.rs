//! The fast path: adds droplets as soon as live samples show that the CPUs are full. It never
//! removes any.
//!
//! With the fast path on, low usage removes nothing until the newest clone is ten minutes old.

use serde::Serialize;

use super::target::round_up;
use crate::model::cluster::{LiveCpu, LiveLoad};
use crate::model::policy::evidence::levels::{NEVER_IDLE_PERCENT, OVERLOADED_PERCENT};

/// The mean CPU usage that both live periods must exceed to trigger the fast path.
const TRIGGER_PERCENT: f64 = OVERLOADED_PERCENT;

/// The CPU usage that the added droplets lead to.
const GOAL_PERCENT: f64 = 75.0;

/// The indexes of the two periods in [`LiveCpu::percent`].
const PREVIOUS: usize = 0;
const LATEST: usize = 1;

/// What live samples ask for.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Surge {
    /// The mean CPU usage in the last period.
    pub cpu: f64,
    /// Whether most droplets are at their limit, so that the cluster is doubled.
    pub is_saturated: bool,
    /// The number of droplets needed, including those that are starting.
    pub droplets: usize,
}

impl Surge {
    /// Returns the surge that this many serving droplets have, if any.
    pub(crate) fn find(live: &LiveLoad, serving: usize) -> Option<Self> {
        let measured = &live.measured;
        let are_most_measured = measured.len() * 2 > live.sampled;
        if !are_most_measured || !is_busy(measured) {
            return None;
        }

        // Until the new droplets are busy, too, the last addition may be enough.
        let awaits_new = live.awaits_new || serving > live.serving;
        let new_droplets: Vec<LiveCpu> =
            measured.iter().copied().filter(|droplet| droplet.is_new).collect();
        let have_new_ones_room = !new_droplets.is_empty() && !is_busy(&new_droplets);
        if awaits_new || have_new_ones_room {
            return None;
        }

        let cpu = mean(measured, LATEST);
        let saturated =
            measured.iter().filter(|droplet| droplet.percent[LATEST] >= NEVER_IDLE_PERCENT);
        let is_saturated = saturated.count() * 2 > measured.len();
        let droplets =
            if is_saturated { serving * 2 } else { round_up(serving as f64 * cpu / GOAL_PERCENT) };
        Some(Self { cpu, is_saturated, droplets })
    }
}

fn is_busy(droplets: &[LiveCpu]) -> bool {
    mean(droplets, PREVIOUS) > TRIGGER_PERCENT && mean(droplets, LATEST) > TRIGGER_PERCENT
}

fn mean(droplets: &[LiveCpu], period: usize) -> f64 {
    let sum: f64 = droplets.iter().map(|droplet| droplet.percent[period]).sum();
    sum / droplets.len() as f64
}

#[cfg(test)]
mod tests {
    use super::*;

    fn needed(
        old: &[[f64; 2]],
        new: &[[f64; 2]],
        change: impl FnOnce(&mut LiveLoad),
    ) -> Option<usize> {
        let cpu = |is_new| move |percent: &[f64; 2]| LiveCpu { percent: *percent, is_new };
        let measured: Vec<LiveCpu> =
            old.iter().map(cpu(false)).chain(new.iter().map(cpu(true))).collect();
        let mut live = LiveLoad {
            serving: measured.len(),
            sampled: measured.len(),
            measured,
            ..LiveLoad::default()
        };
        change(&mut live);
        Surge::find(&live, live.sampled).map(|surge| surge.droplets)
    }

    #[test]
    fn two_busy_periods_add_what_reaches_the_goal_and_saturation_doubles() {
        assert_eq!(needed(&[[92.0, 93.0]; 8], &[], |_| {}), Some(10));
        assert_eq!(needed(&[[92.0, 99.0]; 8], &[], |_| {}), Some(16));
        assert_eq!(
            needed(&[[99.0; 2], [99.0; 2], [90.0; 2], [90.0; 2]], &[], |_| {}),
            Some(6),
            "half is not most"
        );
        assert_eq!(needed(&[[80.0, 100.0]; 8], &[], |_| {}), None);
        assert_eq!(needed(&[[100.0, 90.0]; 8], &[], |_| {}), None);
    }

    #[test]
    fn a_runaway_droplet_or_a_minority_is_no_reason() {
        assert_eq!(needed(&[[100.0; 2], [40.0; 2], [40.0; 2]], &[], |_| {}), None);
        assert_eq!(needed(&[[100.0; 2]], &[], |live| (live.serving, live.sampled) = (2, 2)), None);
        assert_eq!(needed(&[], &[], |_| {}), None);
    }

    #[test]
    fn it_acts_again_only_if_the_new_droplets_are_busy_too() {
        assert_eq!(needed(&[[100.0; 2]; 9], &[], |live| live.awaits_new = true), None);
        assert_eq!(
            needed(&[[100.0; 2]; 9], &[], |live| live.sampled = 10),
            None,
            "one has just started to serve"
        );
        assert_eq!(needed(&[[100.0; 2]; 9], &[[60.0; 2]], |_| {}), None);
        assert_eq!(needed(&[[100.0; 2]; 9], &[[99.0; 2]], |_| {}), Some(20));
    }
}
