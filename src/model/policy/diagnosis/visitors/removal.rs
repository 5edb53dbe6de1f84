//! Keeps each removal near the load that is known to be fine. An application can be full long
//! before its processors are, and a small step beyond its limit costs only a few requests.

use super::Timeline;
use super::step::LEAST_LOAD;
use super::trouble::is_removal_for_load;
use crate::model::policy::target::round_up;

/// One removal may take the load to this multiple of the known-good one.
const MAX_STEP: f64 = 1.25;

/// Returns the fewest droplets that the next removal may leave.
pub(super) fn fewest_droplets(known_good: Option<f64>, timeline: &Timeline<'_>) -> Option<usize> {
    let newest = timeline.newest()?;
    let within_step = round_up(newest.rate / (known_good? * MAX_STEP).max(LEAST_LOAD));

    // A single droplet may always go, once a sample has shown how visitors took the last removal.
    let present = timeline.present_droplets();
    let last_scaling = timeline.evidence.past.records.last();
    let is_unseen = last_scaling.is_some_and(|record| {
        is_removal_for_load(record) && newest.at < record.at + timeline.step_length()
    });
    Some(within_step.min(if is_unseen { present } else { present.saturating_sub(1) }))
}
