//! Tests whether a learned limit still holds, by letting the load exceed it a little. Good samples
//! then erase it. If it does hold, visitors pay for the test, so that happens in the quietest hours,
//! takes one droplet at a time, and ends with the first bad sample.

use std::time::Duration;

use jiff::Timestamp;

use super::limit::{ADDING_SHARE, PLANNED_SHARE, WEEK, highest_rate, recent_rate};
use super::step::{CLEARLY_MORE, TrafficStep};
use super::trouble::Trouble;
use super::{DAY, Evidence, MEMORY, Timeline};
use crate::model::cluster::{LearnedLimit, ScalingReason, elapsed, quantile};
use crate::model::policy::rule::target::round_up;

/// A probe lets the load go to this multiple of the limit.
pub(super) const PROBED_SHARE: f64 = 1.1;

/// The period whose highest request rate a removal has to allow for, because dips do not last.
const STEADY_TIME: Duration = Duration::from_mins(30);

/// The percentile of request rates that counts as quiet. It is lower if only the last hours are
/// known, as without a forecast, because most of them may have been busy.
const QUIET_PERCENT_OF_DAY: usize = 25;
const QUIET_PERCENT_OF_HOURS: usize = 10;

/// How many steps pass after scaling until a whole sample shows the effect on visitors.
const SETTLING_STEPS: u32 = 2;

#[derive(Debug, Clone, Copy)]
pub struct Probe {
    /// The fewest droplets that the probe's next removal may leave.
    pub fewest_droplets: usize,
}

impl Probe {
    pub(super) fn find(limit: &LearnedLimit, timeline: &Timeline<'_>) -> Option<Self> {
        if !is_due(limit, timeline) || recent_rate(timeline)? > quiet_rate(timeline)? * CLEARLY_MORE
        {
            return None;
        }

        let Evidence { policy, past, .. } = timeline.evidence;
        let present = timeline.present_droplets();
        if let Some(record) = past.records.last()
            && elapsed(record.at, timeline.newest()?.at) < timeline.step_length() * SETTLING_STEPS
        {
            return Some(Self { fewest_droplets: present });
        }

        let rate =
            highest_rate(policy.paced(STEADY_TIME).max(policy.stabilization_down), timeline)?;
        let for_rate = round_up(rate / (limit.load * PROBED_SHARE));
        Some(Self { fewest_droplets: for_rate.max(present.saturating_sub(1)) })
    }
}

/// Returns true once a limit is a week old or a release may have changed it, unless visitors have
/// suffered lately. Near the limit, one slow sample is enough for that.
fn is_due(limit: &LearnedLimit, timeline: &Timeline<'_>) -> bool {
    let Evidence { observation, policy, .. } = timeline.evidence;
    let is_old = elapsed(limit.at, observation.at) >= policy.paced(WEEK);
    let is_outdated =
        observation.release_record().is_some_and(|it| it.at > limit.at && !it.has_failed());
    if !(is_old || is_outdated) || observation.releasing.is_some() {
        return false;
    }

    let is_slow_near_limit = |step: &TrafficStep| {
        step.is_briefly_slow && step.load().is_some_and(|load| load > limit.load * ADDING_SHARE)
    };
    timeline.troubles.is_empty() && !timeline.steps.iter().any(is_slow_near_limit)
}

fn quiet_rate(timeline: &Timeline<'_>) -> Option<f64> {
    let Evidence { observation, policy, .. } = timeline.evidence;
    let last_day = observation.requests.after(observation.at - policy.paced(DAY));
    let is_whole_day = last_day.len() < observation.requests.samples().len();
    if is_whole_day {
        return quantile(last_day.iter().map(|sample| sample.value), QUIET_PERCENT_OF_DAY);
    }
    quantile(timeline.steps.iter().map(|step| step.rate), QUIET_PERCENT_OF_HOURS)
}

/// Returns true if the last change before this time was a recent removal for a probe.
pub(super) fn has_removed_before(at: Timestamp, evidence: Evidence<'_>) -> bool {
    let Evidence { policy, past, .. } = evidence;
    past.records.iter().rfind(|record| record.at < at).is_some_and(|record| {
        record.scaling_reason() == ScalingReason::Probe
            && elapsed(record.at, at) < policy.paced(MEMORY)
    })
}

/// Returns true if the trouble began at a load that only a probe allows.
pub(super) fn may_have_caused(
    trouble: &Trouble,
    limit: &LearnedLimit,
    timeline: &Timeline<'_>,
) -> bool {
    let first = &timeline.steps[trouble.first];
    let load = trouble.droplets_at_start().map(|droplets| first.rate / droplets);
    has_removed_before(first.at, timeline.evidence)
        && load.is_some_and(|load| load > limit.load * PLANNED_SHARE)
}
