//! A person has taken a droplet out, or removed it. Errors from before that describe another cluster,
//! and if they end with it, the droplets that were added meanwhile have proved nothing.

use jiff::Timestamp;

use super::step::TrafficStep;
use super::trouble::Trouble;
use super::{Evidence, Timeline};
use crate::model::cluster::ScalingReason;

/// The most errors that one droplet can explain, as a multiple of its share of the requests.
const MOST_SHARES: f64 = 1.5;

/// Returns when a person has taken a droplet out or removed it.
pub(super) fn find_changes(evidence: Evidence<'_>) -> Vec<Timestamp> {
    let detaches = evidence.observation.detach_records(evidence.spec).into_iter();
    let mut changes: Vec<Timestamp> = detaches.map(|detach| detach.at).collect();
    for record in evidence.past.records {
        if record.to < record.from && record.scaling_reason() == ScalingReason::Manual {
            changes.push(record.at);
        }
    }
    changes
}

/// Returns the time after which a sample shows nothing from before a change. The load balancer needs
/// a moment to follow.
fn shows_at(change: Timestamp, evidence: Evidence<'_>) -> Timestamp {
    let step = evidence.spec.timing.metrics_step;
    change + step + step / 4
}

/// Returns true if one of these changes came during the trouble, and no sample from after it was bad.
pub(super) fn has_ended(
    trouble: &Trouble,
    steps: &[TrafficStep],
    changes: &[Timestamp],
    evidence: Evidence<'_>,
) -> bool {
    let Some(first_good) = steps.get(trouble.last + 1) else { return false };
    let period = steps[trouble.first].at..first_good.at;
    let last_bad_at = steps[trouble.last].at;
    changes
        .iter()
        .any(|change| period.contains(change) && last_bad_at <= shows_at(*change, evidence))
}

/// Returns true until a sample shows what the first change during the trouble has done. Later ones
/// don't count, or a script that takes out one droplet after another would block growth.
pub(super) fn awaits_sample(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let Timeline { steps, evidence, .. } = timeline;
    let changes = find_changes(*evidence).into_iter();
    let Some(first) = changes.filter(|change| *change >= steps[trouble.first].at).min() else {
        return false;
    };
    let Some(newest) = steps.last() else { return false };

    let may_be_one_droplet =
        newest.serving.is_none_or(|serving| newest.error_share() <= MOST_SHARES / serving);
    may_be_one_droplet && newest.at <= shows_at(first, *evidence)
}

/// Returns true if a change may explain the difference between two steps.
pub(super) fn is_between([before, after]: [&TrafficStep; 2], evidence: Evidence<'_>) -> bool {
    let is_between =
        |change: Timestamp| before.at <= shows_at(change, evidence) && change < after.at;
    find_changes(evidence).into_iter().any(is_between)
}
