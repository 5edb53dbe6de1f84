//! The load balancer's errors do not say which droplet fails. But an error takes less work than a page, so
//! a clone that fails its requests uses clearly less CPU than the droplets that serve theirs. Such a clone
//! is *idle*. A clone that the load needs is never removed for errors without this sign.

use jiff::Timestamp;

use super::Timeline;
use super::step::CLEARLY_MORE;
use crate::model::cluster::{Member, Metric, last};

/// How many of the newest steps are searched for CPU samples, which can arrive later than the responses.
const RECENT_STEPS: usize = 3;

/// A smaller difference, in percentage points, can be the background work of a quiet droplet.
const LEAST_DIFFERENCE_PERCENT: f64 = 2.0;

#[derive(Clone, Copy)]
struct Usage {
    percent: f64,
    processors: f64,
}

impl Usage {
    /// Compares both the share and the amount, because the same work is a smaller share of a larger droplet,
    /// and a smaller droplet can be full with less work.
    fn is_clearly_below(self, other: Self) -> bool {
        other.percent > self.percent * CLEARLY_MORE
            && other.percent - self.percent >= LEAST_DIFFERENCE_PERCENT
            && other.percent * other.processors > self.percent * self.processors * CLEARLY_MORE
    }
}

impl Timeline<'_> {
    /// Returns true if a clone uses clearly less CPU than each other serving droplet that `is_compared`
    /// accepts. Without a fresh sample of all these droplets, it does not.
    pub(super) fn is_idle(&self, clone: &Member, is_compared: impl Fn(&Member) -> bool) -> bool {
        let mut others: Vec<&Member> = self.evidence.observation.serving().collect();
        others.retain(|it| it.droplet.id != clone.droplet.id && it.is_sampled && is_compared(it));
        if others.is_empty() {
            return false;
        }

        for at in self.comparable_times() {
            let of_others: Option<Vec<Usage>> =
                others.iter().map(|it| self.usage(it, at)).collect();
            if let (Some(own), Some(of_others)) = (self.usage(clone, at), of_others) {
                return of_others.into_iter().all(|other| own.is_clearly_below(other));
            }
        }
        false
    }

    /// Returns the times of the fresh samples that show the cluster as it is now, the newest first. A clone
    /// that has joined during a sample looks idle in it, so all droplets must have served in the previous one.
    fn comparable_times(&self) -> impl Iterator<Item = Timestamp> {
        let scaled_at = self.evidence.observation.last_scaled_at().unwrap_or(Timestamp::MIN);
        let pairs = last(&self.steps, RECENT_STEPS + 1).array_windows().rev();
        pairs
            .filter(|[previous, step]| self.shows_all(previous) && self.shows_all(step))
            .map(|[_, step]| step.at)
            .filter(move |at| *at > scaled_at && self.evidence.is_fresh(*at))
    }

    fn usage(&self, member: &Member, at: Timestamp) -> Option<Usage> {
        let percent = self.evidence.value_in_service(member, Metric::Cpu, at)?;
        Some(Usage { percent, processors: f64::from(member.droplet.size.vcpus) })
    }
}
