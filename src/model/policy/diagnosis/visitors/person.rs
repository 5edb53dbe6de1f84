//! A person has taken a droplet out, or removed it. Errors from before that describe another cluster,
//! and if they end with it, the droplets that were added meanwhile have proved nothing.

use jiff::Timestamp;

use super::step::TrafficStep;
use super::trouble::Trouble;
use super::{Evidence, Timeline};
use crate::model::cluster::RecordedReason;

/// So many samples have to follow a change before trouble from before it gets a droplet.
const SAMPLES_AFTER_CHANGE: usize = 3;

/// The errors of a droplet show in the step during which it leaves, and perhaps in the next one.
const TRAILING_STEPS: u32 = 2;

/// Returns when a person has taken a droplet out or removed it.
pub(super) fn find_changes(evidence: Evidence<'_>) -> Vec<Timestamp> {
    let take_outs = evidence.observation.take_outs(evidence.spec).into_iter();
    let mut changes: Vec<Timestamp> = take_outs.map(|take_out| take_out.at).collect();
    for record in evidence.past.records {
        if record.to < record.from && record.reason == RecordedReason::word("manual") {
            changes.push(record.at);
        }
    }
    changes
}

/// Returns true if one of these changes came right before the good step that follows the trouble.
pub(super) fn has_ended(
    trouble: &Trouble,
    steps: &[TrafficStep],
    changes: &[Timestamp],
    evidence: Evidence<'_>,
) -> bool {
    let Some(first_good) = steps.get(trouble.last + 1) else { return false };
    let step = evidence.spec.timing.metrics_step;
    let earliest = (steps[trouble.last].at - step * TRAILING_STEPS).max(steps[trouble.first].at);
    changes.iter().any(|change| (earliest..first_good.at).contains(change))
}

/// Returns true until samples can show what a change during the trouble has done.
pub(super) fn awaits_samples(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let steps = &timeline.steps;
    let Some(change) = find_changes(timeline.evidence).into_iter().max() else { return false };
    let later_steps = steps.iter().rev().take_while(|step| step.at > change).count();
    change >= steps[trouble.first].at && later_steps < SAMPLES_AFTER_CHANGE
}
