//! Responses that may be worse than before. With fewer requests the same failures prove nothing, so
//! only enough good responses end a suspicion.

use jiff::Timestamp;

use super::baseline::Baseline;
use super::verdict::CHECKS;
use crate::model::cluster::{ReleaseFailure, Responses, last};

pub(super) struct Suspicion {
    pub since: Timestamp,
    pub failure: ReleaseFailure,
    /// The index of the first of the last samples that were worse together, and the number of their
    /// requests.
    start: usize,
    requests: f64,
}

impl Suspicion {
    /// Returns the one that is left after all samples. `enough` requests of the new droplets can
    /// end it.
    pub fn find(samples: &[Responses], baseline: &Baseline<'_>, enough: f64) -> Option<Self> {
        (1..=samples.len()).fold(None, |earlier: Option<Self>, end| {
            let recent = last(&samples[..end], CHECKS);
            let Some(failure) = baseline.compare(recent) else {
                return earlier
                    .filter(|it| !it.is_cleared_by(&samples[it.start + 1..end], baseline, enough));
            };
            let since = earlier.map_or(samples[end - 1].at, |earlier| earlier.since);
            Some(Self { since, failure, start: end - recent.len(), requests: count(recent) })
        })
    }

    /// Returns true if there are enough later responses, and they would not be suspicious among as
    /// many requests as before.
    fn is_cleared_by(&self, later: &[Responses], baseline: &Baseline<'_>, enough: f64) -> bool {
        let needed = (enough / baseline.share).min(self.requests / 2.0);
        let Some(start) = (0..=later.len().saturating_sub(CHECKS))
            .rfind(|start| count(&later[*start..]) >= needed)
        else {
            return false;
        };
        let factor = (self.requests / count(&later[start..])).max(1.0);
        let scale = |sample: &Responses| Responses {
            all: sample.all * factor,
            server_errors: sample.server_errors * factor,
            client_errors: sample.client_errors * factor,
            ..*sample
        };
        baseline.compare(&later[start..].iter().map(scale).collect::<Vec<_>>()).is_none()
    }
}

fn count(samples: &[Responses]) -> f64 {
    samples.iter().map(|sample| sample.all).sum()
}
