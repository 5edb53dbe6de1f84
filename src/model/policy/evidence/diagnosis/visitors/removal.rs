//! Keeps each removal near the load that is known to be fine. An application can be full long
//! before its processors are, and a small step beyond its limit costs only a few requests.

use std::time::Duration;

use super::Timeline;
use super::step::LEAST_LOAD;
use super::trouble::is_removal_for_load;
use crate::model::policy::rule::target::round_up;

/// One removal may take the load to this multiple of the known-good one.
const MAX_STEP: f64 = 1.25;

/// After a period of trouble, the application may take less than is known. One removal then raises the present
/// load by at most this factor, so that a failure shows where the limit is.
const MAX_LEAP: f64 = 1.5;

/// How long trouble counts as recent. By then, the droplets that were added for it are gone.
const RECENT_TROUBLE: Duration = Duration::from_hours(2);

pub(super) fn fewest_droplets(known_good: Option<f64>, timeline: &Timeline<'_>) -> Option<usize> {
    let newest = timeline.newest()?;
    let present = timeline.present_droplets();
    // Remove nothing until further samples show whether the slowness lasts.
    if newest.is_briefly_slow {
        return Some(present);
    }

    let mut most_load = known_good? * MAX_STEP;
    let is_seen = is_last_removal_seen(timeline);
    if has_recent_trouble(timeline) {
        let load = newest.rate / present.max(1) as f64;
        most_load = most_load.min(if is_seen { load * MAX_LEAP } else { load });
    }
    let within_step = round_up(newest.rate / most_load.max(LEAST_LOAD));

    // A single droplet may always go, once a sample has shown how visitors took the last removal.
    let after_single = if is_seen { present.saturating_sub(1) } else { present };
    Some(within_step.min(after_single))
}

pub(super) fn has_recent_trouble(timeline: &Timeline<'_>) -> bool {
    let Some(trouble) = timeline.troubles.last() else { return false };
    timeline.age(&timeline.steps[trouble.last]) <= timeline.evidence.policy.paced(RECENT_TROUBLE)
}

/// Returns false until a sample shows the cluster without the droplets that were last removed for the load.
pub(super) fn is_last_removal_seen(timeline: &Timeline<'_>) -> bool {
    let Some(record) = timeline.evidence.past.records.last() else { return true };
    let shows_at = record.at + timeline.step_length();
    !is_removal_for_load(record) || timeline.newest().is_some_and(|newest| newest.at >= shows_at)
}
