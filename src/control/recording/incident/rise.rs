//! Whether requests rose in the hour before an incident, or during it.

use super::{RELEASE_STEPS, RecordedFacts, usual_value};
use crate::model::cluster::Metric;

/// The factor by which the request rate must grow to count as a rise in traffic.
const RISE: f64 = 1.5;
/// The most growth that counts as steady. Between this and `RISE`, a headline omits the traffic.
const STEADY: f64 = 1.2;
/// How many samples form the median before a rise, so that one low sample does not fake a rise.
const LEVEL_SAMPLES: usize = 3;

pub struct Rise {
    /// When the rise started, or `None` if samples are missing around that time.
    pub start: Option<i64>,
    pub from_per_s: f64,
    pub to_per_s: f64,
}

fn with_hour_before(facts: &RecordedFacts, [start, end]: [i64; 2]) -> [i64; 2] {
    [start - RELEASE_STEPS * facts.step_s, end]
}

/// Returns a clear rise to the peak of a period.
pub fn find(facts: &RecordedFacts, period: [i64; 2]) -> Option<Rise> {
    let coverage = facts.coverage;
    let during = coverage.samples_within(Metric::Requests, period);
    let peak = during.iter().max_by(|left, right| left.value.total_cmp(&right.value))?;

    let [period_start, _] = period;
    let until_peak = with_hour_before(facts, [period_start, peak.at.as_second()]);
    let samples = coverage.samples_within(Metric::Requests, until_peak);
    let lowest_level = samples.windows(LEVEL_SAMPLES).filter_map(usual_value).reduce(f64::min)?;
    if peak.value < lowest_level.max(1.0) * RISE {
        return None;
    }

    // The rise starts after the last sample that is still at the lowest level.
    let last_low = samples.iter().rposition(|sample| sample.value <= lowest_level * STEADY)?;
    let last_low_at = samples[last_low].at.as_second();
    let first_higher = samples.get(last_low + 1)?;
    let start = first_higher.at.as_second();
    let is_seen = coverage.unmeasured_s(Metric::Requests, [last_low_at, start]) == 0;
    Some(Rise { start: is_seen.then_some(start), from_per_s: lowest_level, to_per_s: peak.value })
}

pub fn is_ruled_out(facts: &RecordedFacts, period: [i64; 2]) -> bool {
    let period = with_hour_before(facts, period);
    let mut low = f64::INFINITY;
    for sample in facts.coverage.samples_within(Metric::Requests, period) {
        low = low.min(sample.value);
        if sample.value > low * STEADY {
            return false;
        }
    }
    facts.coverage.unmeasured_s(Metric::Requests, period) == 0
}
