//! Errors or response times far above the usual ones. Droplets that wait for a stalled database use
//! little CPU, so the rule would remove those that the recovery needs.

use std::time::Duration;

use jiff::Timestamp;

use super::{Evidence, mean, processor_share};
use crate::model::cluster::{
    FEW_ERRORS, LoadSample, Metric, RecordedReason, Responses, elapsed, last, quantile,
};
use crate::model::policy::levels::{BUSY_SHARE, CROWDED_SHARE};
use crate::model::policy::stepwise;
use crate::model::policy::target::round_up;

/// The longest hold, and the time before it that tells what is usual.
const LONGEST_HOLD: Duration = Duration::from_secs(6 * 3600);

/// How many steps of the API's metrics have to be fetched for both.
pub(crate) const RESPONSE_STEPS: u32 = 360;

/// Trouble that returns within this many samples is the same trouble.
const MAX_GAP_SAMPLES: usize = 4;
const MIN_USUAL_SAMPLES: usize = 3;

/// The response time of fewer responses is chance.
const FEW_RESPONSES: f64 = 60.0;

/// Visitors are fine with up to this share of errors.
pub(crate) const HARMLESS_ERROR_SHARE: f64 = 0.01;

/// Droplets are idle below this share of their processors, or this share of their work before.
const IDLE_SHARE: f64 = 0.3;
const FALLEN_WORK: f64 = 0.75;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum HarmKind {
    Errors,
    SlowResponses,
}

impl HarmKind {
    /// Returns the share of errors, or the response time in milliseconds.
    fn measure(self, step: &Responses) -> f64 {
        match self {
            Self::Errors if step.server_errors >= FEW_ERRORS => step.error_share(),
            Self::SlowResponses if step.all >= FEW_RESPONSES => step.p95_ms.unwrap_or(0.0),
            _ => 0.0,
        }
    }

    fn is_far_above(self, value: f64, usual: f64) -> bool {
        match self {
            Self::Errors => value >= usual * 1.5 + 0.05,
            Self::SlowResponses => value >= (usual * 3.0).max(usual + 500.0),
        }
    }

    /// Returns the median, or another percentile, of steps that say anything about it.
    fn usual(self, steps: &[Responses], percent: usize) -> Option<f64> {
        let values: Vec<f64> = match self {
            Self::Errors => steps.iter().map(Responses::error_share).collect(),
            Self::SlowResponses => steps.iter().filter_map(|step| step.p95_ms).collect(),
        };
        if values.len() < MIN_USUAL_SAMPLES { None } else { quantile(values, percent) }
    }
}

#[derive(Debug, Clone)]
pub struct Harm {
    pub kind: HarmKind,
    /// What the last bad sample measured.
    pub value: f64,
    /// Whether the newest sample is good again. The droplets' samples may not show that yet.
    pub has_ended: bool,
    /// Whether it has lasted for two samples, while the droplets had CPU to spare.
    pub is_stall: bool,
    pub is_idle: bool,
    /// The droplets that today's requests needed before it began.
    pub needed: usize,
    pub hold_ends_at: Timestamp,
}

impl Harm {
    /// `are_alike` is false if one droplet needs more room than the mean shows.
    pub(super) fn find(evidence: Evidence<'_>, are_alike: bool) -> Option<Self> {
        if !evidence.counts_requests() || evidence.observation.serving().next().is_none() {
            return None;
        }
        Self::find_kind(HarmKind::Errors, are_alike, evidence)
            .or_else(|| Self::find_kind(HarmKind::SlowResponses, are_alike, evidence))
    }

    fn find_kind(kind: HarmKind, are_alike: bool, evidence: Evidence<'_>) -> Option<Self> {
        let Evidence { observation, spec, policy, .. } = evidence;
        let steps = observation.responses.as_deref()?;
        let recent = observation.recent_responses(&spec.timing)?;
        let worst = recent.iter().map(|step| kind.measure(step)).reduce(f64::max)?;
        if !kind.is_far_above(worst, 0.0) {
            return None;
        }

        // What is usual depends on the start, and the start on what is usual. So a first guess
        // takes the steps that are about as bad as the worst one.
        let longest_hold = policy.paced(LONGEST_HOLD);
        let guessed_start = start_of_run(steps, |step| kind.measure(step) >= worst / 2.0)?;
        let usual = kind.usual(period_before(steps, guessed_start, longest_hold), 50)?;
        let is_bad = |step: &Responses| kind.is_far_above(kind.measure(step), usual);
        let last_bad = recent.iter().rfind(|step| is_bad(step))?;
        let start = start_of_run(steps, is_bad)?;

        let hold_ends_at = steps[start].at.checked_add(longest_hold).ok()?;
        if hold_ends_at <= observation.at {
            return None;
        }

        let onset = Onset::new(steps, start, evidence)?;
        let responses_now = mean_responses(recent);
        let is_idle = onset.has_work_fallen(responses_now, evidence);
        if kind == HarmKind::SlowResponses && !is_idle && has_crowded_droplet(evidence) {
            return None;
        }

        // The droplets' samples have to be from the same steps.
        let was_bad_at = |at| recent.iter().any(|step| step.at == at && is_bad(step));
        let has_ended = !recent.last().is_some_and(is_bad);
        let is_lasting = !has_ended
            && last(&observation.history, 2)
                .iter()
                .all(|it| was_bad_at(it.at) && it.serving >= 1.0);
        // The canary of a release is the likelier cause.
        let is_unexplained = observation.releasing.is_none() && has_processors_to_spare(evidence);
        let is_waiting = kind == HarmKind::SlowResponses
            || (is_idle && onset.has_usual_work_fallen(responses_now, evidence));
        Some(Self {
            kind,
            value: kind.measure(last_bad),
            has_ended,
            is_stall: is_lasting && is_unexplained && is_waiting,
            is_idle,
            needed: round_up(
                onset.droplets_per_response(steps, are_alike, evidence) * responses_now,
            ),
            hold_ends_at,
        })
    }
}

/// Returns whether the newest responses are as good as on good days, if they were read.
pub(super) fn are_visitors_fine(evidence: Evidence<'_>) -> Option<bool> {
    let Evidence { observation, spec, .. } = evidence;
    let steps = observation.responses.as_deref()?;
    let Some(newest) = observation.recent_responses(&spec.timing)?.last() else {
        // There were no responses, so none has failed.
        return Some(true);
    };

    let slow = HarmKind::SlowResponses;
    let is_slow =
        slow.usual(steps, 10).is_some_and(|usual| slow.is_far_above(slow.measure(newest), usual));
    Some(!is_slow && HarmKind::Errors.measure(newest) <= HARMLESS_ERROR_SHARE)
}

/// Returns the index of the first bad step that leads up to the last bad one.
fn start_of_run(steps: &[Responses], is_bad: impl Fn(&Responses) -> bool) -> Option<usize> {
    let mut start = steps.iter().rposition(&is_bad)?;
    loop {
        let mut earlier = start.saturating_sub(MAX_GAP_SAMPLES + 1)..start;
        match earlier.find(|index| is_bad(&steps[*index])) {
            Some(index) => start = index,
            None => return Some(start),
        }
    }
}

fn period_before(steps: &[Responses], index: usize, period: Duration) -> &[Responses] {
    let end = steps[index].at;
    &steps[steps.partition_point(|step| elapsed(step.at, end) > period)..index]
}

fn mean_responses(steps: &[Responses]) -> f64 {
    mean(&steps.iter().map(|step| step.all).collect::<Vec<_>>())
}

/// Returns the mean share of the processors in the last samples, if the policy reads it.
fn recent_shares(evidence: Evidence<'_>) -> Vec<f64> {
    let Some(&metric) = evidence.policy.processor_metrics().first() else { return Vec::new() };
    let share =
        |sample: &LoadSample| Some(processor_share(metric, sample.values.get(&metric)?.value));
    last(&evidence.observation.history, 2)
        .iter()
        .map(share)
        .collect::<Option<_>>()
        .unwrap_or_default()
}

/// Returns the median share of the droplets. Of two in the middle, the higher one counts.
fn usual_share(evidence: Evidence<'_>) -> Option<f64> {
    let metric = *evidence.policy.processor_metrics().first()?;
    let at = evidence.observation.history.last()?.at;
    let serving = evidence.observation.serving();
    let negated =
        serving.filter_map(|it| Some(-evidence.past.series(it.droplet.id, metric)?.at(at)?));
    Some(processor_share(metric, -quantile(negated, 50)?))
}

fn has_processors_to_spare(evidence: Evidence<'_>) -> bool {
    let shares = recent_shares(evidence);
    !shares.is_empty() && shares.iter().all(|share| *share < CROWDED_SHARE)
}

/// Returns true if a busy processor explains slow responses.
fn has_crowded_droplet(evidence: Evidence<'_>) -> bool {
    let Some(&metric) = evidence.policy.processor_metrics().first() else { return false };
    let serving = evidence.observation.serving();
    let all_series = serving.filter_map(|member| evidence.past.series(member.droplet.id, metric));
    let mut samples = all_series.flat_map(|series| last(series.samples(), 3));
    samples.any(|sample| processor_share(metric, sample.value) >= BUSY_SHARE)
}

/// The cluster right before the harm.
struct Onset {
    at: Timestamp,
    /// The responses in each step.
    responses: f64,
    /// The load of all droplets together, while its samples are still read.
    work: Option<(Metric, f64)>,
}

impl Onset {
    fn new(steps: &[Responses], start: usize, evidence: Evidence<'_>) -> Option<Self> {
        // The last good step may already be affected, so several steps are used.
        let before = last(&steps[..start], MIN_USUAL_SAMPLES);
        let period = before.first()?.at..=before.last()?.at;

        let work = evidence.policy.processor_metrics().first().and_then(|&metric| {
            let history = evidence.observation.history.iter();
            let totals = history
                .filter(|sample| period.contains(&sample.at))
                .filter_map(|sample| Some(sample.values.get(&metric)?.value * sample.serving));
            Some((metric, totals.reduce(f64::max)?))
        });
        Some(Self { at: *period.end(), responses: mean_responses(before), work })
    }

    fn has_work_fallen(&self, responses_now: f64, evidence: Evidence<'_>) -> bool {
        let Some(&share) = recent_shares(evidence).last() else { return false };
        self.is_below_expected(share, responses_now, evidence)
    }

    /// One droplet that answers with errors lowers the mean too, but the others work as before.
    fn has_usual_work_fallen(&self, responses_now: f64, evidence: Evidence<'_>) -> bool {
        usual_share(evidence).is_none_or(|it| self.is_below_expected(it, responses_now, evidence))
    }

    fn is_below_expected(&self, share: f64, responses_now: f64, evidence: Evidence<'_>) -> bool {
        let Some((metric, work)) = self.work else { return share < IDLE_SHARE };

        let serving = evidence.observation.history.last().map_or(0.0, |sample| sample.serving);
        let expected = processor_share(metric, work) * responses_now / self.responses;
        share * serving < expected * FALLEN_WORK
    }

    /// Returns the droplets that each response has needed. The CPU samples only go back for an hour
    /// and a half, but a scaling for the load since then keeps their result.
    fn droplets_per_response(
        &self,
        steps: &[Responses],
        are_alike: bool,
        evidence: Evidence<'_>,
    ) -> f64 {
        let Evidence { observation, policy, past, .. } = evidence;
        let since = &past.records[past.records.partition_point(|record| record.at <= self.at)..];
        if let Some(scaling) = since.iter().rfind(|record| is_for_load(&record.reason)) {
            let until_then = &steps[..steps.partition_point(|step| step.at <= scaling.at)];
            return scaling.to as f64 / mean_responses(last(until_then, MIN_USUAL_SAMPLES));
        }

        let count = since.first().map_or_else(|| observation.count(), |first| first.from) as f64;
        // A cluster that was too large keeps only what its work needed.
        if are_alike
            && let Some((metric, work)) = self.work
            && let Some(limit) = policy.targets.get(&metric).or(policy.scale_down.get(&metric))
        {
            return count.min(work / limit) / self.responses;
        }
        count / self.responses
    }
}

fn is_for_load(reason: &RecordedReason) -> bool {
    match reason {
        RecordedReason::Target(metric, ..) => !stepwise::applies_to(*metric),
        RecordedReason::Threshold(..) => true,
        RecordedReason::Word(_) => {
            *reason == RecordedReason::busiest() || *reason == RecordedReason::word("calm")
        }
    }
}
