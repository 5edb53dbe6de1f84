//! An overload in which most requests fail. Droplets then show no effect until there are nearly enough,
//! and the site must not get used to it. Bots can look the same, so both exceptions have an end.

use super::step::{LEAST_LOAD, TrafficStep};
use super::trial::is_trial;
use super::trouble::{Trouble, is_removal_for_load};
use super::{DAY, Evidence, HOUR, MEMORY, Timeline};
use crate::model::cluster::{ScalingReason, ScalingRecord, elapsed, last};

const HALF_HOUR_STEPS: usize = 15;

/// The error share above which a site has collapsed, and the one at which it counts as down.
const COLLAPSED_SHARE: f64 = 0.5;
const TOTAL_SHARE: f64 = 0.9;

/// Returns true if most requests of these steps have failed, and they were more than a scanner's.
fn have_most_failed(steps: &[TrafficStep]) -> bool {
    let rates: f64 = steps.iter().map(|step| step.rate).sum();
    let successes: f64 = steps.iter().map(|step| step.successes).sum();
    rates >= LEAST_LOAD * steps.len() as f64 && rates - successes > rates * COLLAPSED_SHARE
}

/// Returns true if the steps of the trouble are a collapse, or have turned into one.
pub(super) fn is_collapse(steps: &[TrafficStep]) -> bool {
    have_most_failed(steps) || have_most_failed(last(steps, HALF_HOUR_STEPS))
}

/// Returns true if nearly all requests of half an hour have waited and failed. Bots fail quickly.
pub(super) fn has_timed_out(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let timed_out = timeline.steps_of(trouble).iter().filter(|step| {
        step.error_share() >= TOTAL_SHARE && trouble.is_slow(step, timeline.target_ms())
    });
    timed_out.count() >= HALF_HOUR_STEPS
}

/// Returns the first addition for a collapse that began before these steps, but within a day. The
/// responses are only read for twelve hours, so nothing else tells it from a site that always fails.
pub(super) fn earlier_start<'a>(
    steps: &[TrafficStep],
    evidence: Evidence<'a>,
) -> Option<&'a ScalingRecord> {
    let Evidence { observation, policy, past, .. } = evidence;
    if !have_most_failed(steps.get(..HALF_HOUR_STEPS)?) {
        return None;
    }

    // Additions can go on for a day, and none of them must pass for the first on the next.
    let age = |record: &ScalingRecord| elapsed(record.at, observation.at);
    let since_last_removal =
        past.records.iter().rev().take_while(|record| {
            !is_removal_for_load(record) && age(record) < policy.paced(DAY) * 2
        });
    let first = since_last_removal.filter(|record| is_for_visitors(record)).last()?;

    let is_of_first_steps = elapsed(steps.first()?.at, first.at) < policy.paced(HOUR);
    let is_of_today = (policy.paced(MEMORY)..policy.paced(DAY)).contains(&age(first));
    (is_of_first_steps && is_of_today).then_some(first)
}

fn is_for_visitors(record: &ScalingRecord) -> bool {
    record.to > record.from
        && (is_trial(record) || record.scaling_reason() == ScalingReason::TooManyRequests)
}
