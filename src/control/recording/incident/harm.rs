//! The episodes that users notice: errors and slow responses.

use std::ops::Range;

use super::RecordedFacts;
use super::coverage::OUTAGE_PERCENT;
use super::episode::{Ending, Episode, EpisodeKind};
use crate::model::cluster::{FEW_ERRORS, Metric, Sample, median};
use crate::model::policy::{LASTING_SAMPLES, is_far_slower};

/// A single sample with this share of errors is an incident.
const SEVERE_PERCENT: f64 = 20.0;

/// The response time from which lasting slowness counts as an incident.
pub const NOTICED_MS: f64 = 1000.0;
/// A response time that is slow even on a usually slow site. Two such samples start an incident.
const SEVERE_MS: f64 = 5000.0;
/// The share of requests that take longer than the reported response time, a 95th percentile.
const SLOWER_SHARE: f64 = 0.05;

/// How many earlier samples give the usual response time.
const USUAL_SAMPLES: usize = 30;

/// The most steps between two samples that do not count as a gap.
const MAX_STEPS_APART: i64 = 3;

pub fn errors(facts: &RecordedFacts, warnings: &[&Episode]) -> Vec<Episode> {
    let samples = facts.coverage.samples(Metric::Errors);
    let are_bad: Vec<bool> =
        samples.iter().map(|sample| sample.value > facts.coverage.error_limit).collect();
    episodes(facts, Metric::Errors, &are_bad, |run, period| {
        let has_warning = was_warned_of(facts, warnings, period);
        are_errors_serious(facts, run, has_warning)
    })
}

fn was_warned_of(facts: &RecordedFacts, warnings: &[&Episode], [start, end]: [i64; 2]) -> bool {
    let next_warning = warnings.get(warnings.partition_point(|warning| warning.end < start));
    // The warning comes some samples late.
    next_warning.is_some_and(|warning| warning.start <= end + facts.join_s())
}

fn are_errors_serious(facts: &RecordedFacts, run: &[Sample], has_warning: bool) -> bool {
    let is_lasting = run.len() >= LASTING_SAMPLES;
    if is_lasting && has_warning {
        return true;
    }
    if are_few(facts, run, |sample| sample.value / 100.0) {
        return false;
    }

    let reaches = |percent| run.iter().any(|sample| sample.value >= percent);
    if facts.warn_errors.is_none() {
        return reaches(OUTAGE_PERCENT);
    }
    is_lasting || reaches(SEVERE_PERCENT)
}

pub fn slowness(facts: &RecordedFacts) -> Vec<Episode> {
    let are_slow = mark_slow(facts.coverage.samples(Metric::ResponseTime));
    episodes(facts, Metric::ResponseTime, &are_slow, |run, _| is_slowness_serious(facts, run))
}

/// Returns for each response time whether it is slow, compared with the usual ones before it.
fn mark_slow(samples: &[Sample]) -> Vec<bool> {
    let mut are_slow = Vec::new();
    let mut usual = Vec::<Sample>::new();

    for sample in samples {
        let recent = &usual[usual.len().saturating_sub(USUAL_SAMPLES)..];
        let usual_ms = median(recent.iter().map(|sample| sample.value));
        let is_slower = usual_ms.is_some_and(|usual_ms| is_far_slower(sample.value, usual_ms));
        let is_slow = is_slower || sample.value >= SEVERE_MS;
        are_slow.push(is_slow);

        // Zero stands for a time without requests.
        if !is_slow && sample.value > 0.0 {
            usual.push(*sample);
        }
    }
    are_slow
}

fn is_slowness_serious(facts: &RecordedFacts, run: &[Sample]) -> bool {
    let count_from = |ms: f64| run.iter().filter(|sample| sample.value >= ms).count();
    let is_serious = count_from(NOTICED_MS) >= LASTING_SAMPLES || count_from(SEVERE_MS) > 1;
    is_serious && !are_few(facts, run, |_| SLOWER_SHARE)
}

/// Returns true if it is known that only a few requests were harmed.
fn are_few(facts: &RecordedFacts, run: &[Sample], share: impl Fn(&Sample) -> f64) -> bool {
    let Some(requests) = facts.playback.traffic.get(&Metric::Requests) else { return false };
    let mut harmed = 0.0;
    for sample in run {
        let Some(per_second) = requests.at(sample.at) else { return false };
        harmed += per_second * facts.step_s as f64 * share(sample);
    }
    harmed < FEW_ERRORS
}

/// Returns an episode for each run of bad samples.
fn episodes(
    facts: &RecordedFacts,
    metric: Metric,
    are_bad: &[bool],
    is_serious: impl Fn(&[Sample], [i64; 2]) -> bool,
) -> Vec<Episode> {
    let samples = facts.coverage.samples(metric);
    let step_s = facts.step_s;
    let follows_directly = |index| follows_within(samples, index, step_s * 3 / 2);

    let mut episodes = Vec::new();
    for indexes in bad_runs(samples, are_bad, step_s) {
        let run = &samples[indexes.clone()];
        let Some(&peak) = run.iter().max_by(|left, right| left.value.total_cmp(&right.value))
        else {
            continue;
        };
        let start = run[0].at.as_second();
        let end = run[run.len() - 1].at.as_second() + step_s;

        let is_newest = indexes.end == samples.len();
        // The start and the end were only seen if a good sample lies right next to them.
        let has_sample_before = follows_directly(indexes.start);
        let has_sample_after = follows_directly(indexes.end);
        let ending = if has_sample_after {
            Ending::Seen
        } else if is_newest && facts.coverage.awaits_samples(metric, end) {
            Ending::Ongoing
        } else {
            Ending::Unknown
        };

        let unmeasured_s = (indexes.start + 1..indexes.end)
            .filter(|index| !follows_directly(*index))
            .map(|index| samples[index].at.as_second() - samples[index - 1].at.as_second() - step_s)
            .sum();

        episodes.push(Episode {
            start,
            is_start_seen: has_sample_before,
            end,
            ending,
            droplet: None,
            kind: EpisodeKind::Harm {
                metric,
                peak,
                is_serious: is_serious(run, [start, end]),
                unmeasured_s,
            },
        });
    }
    episodes
}

/// Returns the indexes of each run of bad samples. A good sample or a gap ends a run.
fn bad_runs(samples: &[Sample], are_bad: &[bool], step_s: i64) -> Vec<Range<usize>> {
    let mut runs = Vec::<Range<usize>>::new();
    for index in (0..samples.len()).filter(|index| are_bad[*index]) {
        if let Some(run) = runs.last_mut()
            && run.end == index
            && follows_within(samples, index, MAX_STEPS_APART * step_s)
        {
            run.end += 1;
        } else {
            runs.push(index..index + 1);
        }
    }
    runs
}

/// Returns true if the sample exists, and comes at most this long after another one.
fn follows_within(samples: &[Sample], index: usize, seconds: i64) -> bool {
    if index == 0 || index >= samples.len() {
        return false;
    }
    samples[index].at.as_second() - samples[index - 1].at.as_second() <= seconds
}
