//! Responses that may be worse than before. With fewer requests the same failures prove nothing, so
//! only enough good responses end a suspicion.

use jiff::Timestamp;

use super::CHECKS;
use super::baseline::Baseline;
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
    /// Goes through the samples, and returns the suspicion that remains at the end. It takes
    /// `enough` requests to the new droplets to clear one.
    pub fn find(samples: &[Responses], baseline: &Baseline<'_>, enough: f64) -> Option<Self> {
        let mut suspicion: Option<Self> = None;
        for (index, sample) in samples.iter().enumerate() {
            let so_far = &samples[..=index];
            let recent = last(so_far, CHECKS);
            if let Some(failure) = baseline.compare(recent) {
                // A repeated failure renews the evidence, but keeps the time of the first one.
                let since = suspicion.map_or(sample.at, |earlier| earlier.since);
                let start = so_far.len() - recent.len();
                suspicion = Some(Self { since, failure, start, requests: count(recent) });
            } else if let Some(earlier) = &suspicion {
                let after_first_suspect = &so_far[earlier.start + 1..];
                if earlier.is_cleared_by(after_first_suspect, baseline, enough) {
                    suspicion = None;
                }
            }
        }
        suspicion
    }

    /// Returns true if there are enough later responses, and they would not be suspicious among as
    /// many requests as before.
    fn is_cleared_by(&self, later: &[Responses], baseline: &Baseline<'_>, enough: f64) -> bool {
        let needed = (enough / baseline.share).min(self.requests / 2.0);
        let Some(samples) = last_with_requests(later, needed) else { return false };

        let factor = (self.requests / count(samples)).max(1.0);
        let mut scaled = samples.to_vec();
        for sample in &mut scaled {
            sample.all *= factor;
            sample.server_errors *= factor;
            sample.client_errors *= factor;
        }
        baseline.compare(&scaled).is_none()
    }
}

/// Returns the last [`CHECKS`] samples, or as many more as it takes to have this many requests.
fn last_with_requests(samples: &[Responses], requests: f64) -> Option<&[Responses]> {
    let latest_start = samples.len().saturating_sub(CHECKS);
    (0..=latest_start).rev().map(|start| &samples[start..]).find(|tail| count(tail) >= requests)
}

fn count(samples: &[Responses]) -> f64 {
    samples.iter().map(|sample| sample.all).sum()
}
