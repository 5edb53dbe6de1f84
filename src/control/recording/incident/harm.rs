//! The episodes that users notice: errors and slow responses.

use super::coverage::OUTAGE_PERCENT;
use super::episode::{Ending, Episode, EpisodeKind};
use super::{Evidence, RELEASE_STEPS, median};
use crate::model::cluster::{Metric, Sample};

/// As for the warning, mild harm is only an incident if it lasts for this many samples.
const LASTING_SAMPLES: usize = 3;
/// Harm to fewer requests is no incident.
const FEW_REQUESTS: f64 = 10.0;
/// A single sample with this share of errors is an incident.
const SEVERE_PERCENT: f64 = 20.0;

/// Responses are slow if they take this many times as long as before, and at least this long.
const SLOWDOWN: f64 = 3.0;
const SLOW_MS: f64 = 500.0;
/// Slow responses that last are an incident from here.
pub const NOTICED_MS: f64 = 1000.0;
/// These are slow whatever came before, and two samples are an incident.
const SEVERE_MS: f64 = 5000.0;
/// The response time is the 95th percentile.
const SLOWER_SHARE: f64 = 0.05;

/// Samples that are more steps apart have a gap between them.
const MAX_STEPS_APART: i64 = 3;

pub fn errors(evidence: &Evidence, warnings: &[&Episode]) -> Vec<Episode> {
    let samples = evidence.coverage.samples(Metric::Errors);
    let are_bad: Vec<bool> =
        samples.iter().map(|it| it.value > evidence.coverage.error_limit).collect();
    episodes(evidence, Metric::Errors, &are_bad, |run, [start, end]| {
        // The warning comes some samples late.
        let warning = warnings.get(warnings.partition_point(|it| it.end < start));
        let is_lasting = run.len() >= LASTING_SAMPLES;
        if is_lasting && warning.is_some_and(|it| it.start <= end + evidence.join_s()) {
            return true;
        }
        if are_few(evidence, run, |it| it.value / 100.0) {
            return false;
        }
        if evidence.warn_errors.is_none() {
            return run.iter().any(|it| it.value >= OUTAGE_PERCENT);
        }
        is_lasting || run.iter().any(|it| it.value >= SEVERE_PERCENT)
    })
}

pub fn slowness(evidence: &Evidence) -> Vec<Episode> {
    let window = usize::try_from(RELEASE_STEPS).unwrap_or_default();
    let mut are_bad = Vec::new();
    let mut usual = Vec::<Sample>::new();
    for sample in evidence.coverage.samples(Metric::ResponseTime) {
        let recent = &usual[usual.len().saturating_sub(window)..];
        let is_slower = sample.value >= SLOW_MS
            && median(recent).is_some_and(|ms| sample.value >= ms * SLOWDOWN);
        let is_slow = is_slower || sample.value >= SEVERE_MS;
        are_bad.push(is_slow);
        // Zero stands for a time without requests.
        if !is_slow && sample.value > 0.0 {
            usual.push(*sample);
        }
    }
    episodes(evidence, Metric::ResponseTime, &are_bad, |run, _| {
        let count_from = |ms: f64| run.iter().filter(|it| it.value >= ms).count();
        let is_serious = count_from(NOTICED_MS) >= LASTING_SAMPLES || count_from(SEVERE_MS) > 1;
        is_serious && !are_few(evidence, run, |_| SLOWER_SHARE)
    })
}

/// Returns true if it is known that only a few requests were harmed.
fn are_few(evidence: &Evidence, run: &[Sample], share: impl Fn(&Sample) -> f64) -> bool {
    let Some(requests) = evidence.playback.traffic.get(&Metric::Requests) else { return false };
    let counts =
        run.iter().map(|it| Some(requests.at(it.at)? * evidence.step_s as f64 * share(it)));
    counts.sum::<Option<f64>>().is_some_and(|count| count < FEW_REQUESTS)
}

/// Returns an episode for each run of bad samples.
fn episodes(
    evidence: &Evidence,
    metric: Metric,
    are_bad: &[bool],
    is_serious: impl Fn(&[Sample], [i64; 2]) -> bool,
) -> Vec<Episode> {
    let samples = evidence.coverage.samples(metric);
    let step_s = evidence.step_s;
    let at = |index: usize| samples[index].at.as_second();
    let follows_within = |index: usize, seconds| {
        (1..samples.len()).contains(&index) && at(index) - at(index - 1) <= seconds
    };
    let follows_directly = |index| follows_within(index, step_s * 3 / 2);

    let mut all = Vec::new();
    let mut next = 0;
    while let Some(first) = (next..samples.len()).find(|index| are_bad[*index]) {
        next = first + 1;
        while follows_within(next, MAX_STEPS_APART * step_s) && are_bad[next] {
            next += 1;
        }
        let run = &samples[first..next];
        let peak = *run.iter().max_by(|a, b| a.value.total_cmp(&b.value)).unwrap_or(&run[0]);

        let start = at(first);
        let end = at(next - 1) + step_s;
        let ending = if follows_directly(next) {
            Ending::Seen
        } else if next == samples.len() && evidence.coverage.awaits_samples(metric, end) {
            Ending::Ongoing
        } else {
            Ending::Unknown
        };
        let kind = EpisodeKind::Harm { metric, peak, is_serious: is_serious(run, [start, end]) };
        all.push(Episode {
            start,
            is_start_seen: follows_directly(first),
            end,
            ending,
            droplet: None,
            kind,
        });
    }
    all
}
