//! Finds droplets that take several times as long as the others, if the log has durations.

use super::counted::{Counted, DropletLog};
use super::outliers::find_outliers;
use super::{Outcome, RequestFacts};
use crate::model::cluster::DropletId;

const TIMES_THE_USUAL: f32 = 3.0;

/// A droplet that responds faster than this is never slow, even if the others are much faster.
const MIN_SLOW_MS: f32 = 100.0;

/// The figure by which droplets are compared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Percentile {
    /// The median shows a delay in all requests, which slow paths can hide in the p95.
    Median = 50,
    P95 = 95,
}

impl Percentile {
    pub(super) fn of(self, durations_ms: &mut [f32]) -> Option<f32> {
        let rank = (durations_ms.len() * self as usize).div_ceil(100).checked_sub(1)?;
        Some(*durations_ms.select_nth_unstable_by(rank, f32::total_cmp).1)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct SlowDroplets {
    pub names: Vec<String>,
    pub percentile: Percentile,
    /// The response time of the quickest of the slow droplets, at `percentile`.
    pub own_ms: f32,
    pub usual_ms: f32,
}

/// Finds the slow droplets, except the `failing` ones, which the summary names anyway.
pub(super) fn find_slow_droplets(counted: &Counted, failing: &[DropletId]) -> Option<SlowDroplets> {
    find_by(Percentile::P95, counted, failing)
        .or_else(|| find_by(Percentile::Median, counted, failing))
}

fn find_by(
    percentile: Percentile,
    counted: &Counted,
    failing: &[DropletId],
) -> Option<SlowDroplets> {
    let figure_ms = |droplet: &DropletLog| {
        let requests = droplet.requests();
        percentile.of(&mut requests.filter_map(|(_, it)| answered_in_ms(it)).collect::<Vec<_>>())
    };
    let mut all_ms: Vec<f32> = counted.droplets.iter().filter_map(figure_ms).collect();
    all_ms.sort_by(f32::total_cmp);
    // Most droplets can be slow at once, so the comparison is with the quicker ones.
    let usual_ms = all_ms[all_ms.len().checked_sub(1)? / 4];
    let slow_ms = MIN_SLOW_MS.max(usual_ms * TIMES_THE_USUAL);
    if *all_ms.last()? <= slow_ms {
        return None;
    }

    let mut names = Vec::new();
    let mut own_ms = f32::MAX;
    for droplet in find_outliers(counted, &|request| Some(answered_in_ms(request)? > slow_ms)) {
        if let Some(ms) = figure_ms(droplet)
            && ms > slow_ms
            && !failing.contains(&droplet.id)
        {
            names.push(droplet.name.to_owned());
            own_ms = own_ms.min(ms);
        }
    }
    if names.is_empty() { None } else { Some(SlowDroplets { names, percentile, own_ms, usual_ms }) }
}

/// Returns the duration of a successful request. Failures are often much quicker or slower.
fn answered_in_ms(request: RequestFacts) -> Option<f32> {
    if request.outcome == Outcome::Answered { request.duration_ms } else { None }
}
