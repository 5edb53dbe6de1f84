//! Finds the times in which visitors suffered: errors or response times far above the usual ones, or
//! a missed target.

use jiff::Timestamp;

use super::burst::Bursts;
use super::step::{MAX_GOOD_ERROR_SHARE, TrafficStep, telling_p95_ms, whole_droplets};
use super::{Evidence, MEMORY, RESPONSE_STEPS, collapse, person, probe};
use crate::model::cluster::{
    FEW_ERRORS, Metric, Responses, ScalingReason, ScalingRecord, elapsed, last, quantile,
};

/// Trouble that returns after at most this many good steps is the same trouble.
pub(super) const MAX_GAP_STEPS: u32 = 3;

/// Visitors are fine with up to this share of errors, beyond those that the site always has.
pub(crate) const HARMLESS_ERROR_SHARE: f64 = 0.01;

/// Errors are far above the usual ones from this factor on, both as a share and as a number.
pub(super) const ERROR_FACTOR: f64 = 1.5;

/// By how many standard deviations the number of errors has to exceed what chance gives.
const ERROR_DEVIATIONS: f64 = 4.0;

/// The error share above which even brief or usual errors may be an overload.
pub(super) const MILD_ERROR_SHARE: f64 = 0.05;

/// Responses are slow if they take this many times as long as usual, and this much longer.
const SLOW_FACTOR: f64 = 3.0;
const SLOW_MARGIN_MS: f64 = 500.0;

/// On a quiet site, a few slow pages make the 95th percentile jump by chance. So slowness has to last
/// for this many steps in a row, and then counts from the first.
const SLOW_STEPS: usize = 3;

const MIN_USUAL_STEPS: usize = 3;
const MAX_USUAL_STEPS: usize = RESPONSE_STEPS as usize / 2;

/// How many steps pass between two calculations of the usual values, which change slowly.
const USUAL_REFRESH_STEPS: u32 = 15;

/// Trouble that shows within this many steps after a removal may be its result.
const REMOVAL_STEPS: u32 = 3;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TroubleSign {
    Errors,
    SlowResponses,
}

#[derive(Debug, Clone)]
pub(super) struct Trouble {
    /// The indexes of the first and the last bad step of the trouble.
    pub first: usize,
    pub last: usize,
    /// When the trouble started. For a collapse, this can be before the oldest step.
    pub started_at: Timestamp,
    /// What was wrong in the last bad step.
    pub symptom: TroubleSign,
    pub usual: Option<Usual>,
    /// Whether enough good steps have followed that the next bad one starts another period of trouble.
    pub is_over: bool,
    /// Whether a good step has followed at once when a person took a droplet out or removed it.
    pub is_ended_by_person: bool,
    /// The droplets that served before the trouble, including any that were being removed.
    pub droplets_before: Option<f64>,
    pub removal: Option<Removal>,
}

/// What autoscaling has removed right before the trouble.
#[derive(Debug, Clone, Copy)]
pub(super) struct Removal {
    /// The index of the last step before the removal.
    pub step_before: usize,
    pub droplets: usize,
}

impl Trouble {
    /// Returns the number of droplets that served when the trouble started.
    pub fn droplets_at_start(&self) -> Option<f64> {
        let removed = self.removal.map_or(0, |removal| removal.droplets);
        Some((self.droplets_before? - removed as f64).max(1.0))
    }

    pub fn usual_error_share(&self) -> f64 {
        self.usual.map_or(0.0, |usual| usual.error_share)
    }

    pub fn is_slow(&self, step: &TrafficStep, target_ms: Option<f64>) -> bool {
        step.misses(target_ms) || self.usual.is_some_and(|usual| usual.is_slow(&step.responses))
    }
}

/// The medians of the good steps of six hours.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usual {
    pub error_share: f64,
    errors: f64,
    p95_ms: Option<f64>,
}

impl Usual {
    fn of(responses: &[Responses], percent: usize) -> Option<Self> {
        if responses.len() < MIN_USUAL_STEPS {
            return None;
        }
        let times: Vec<f64> = responses.iter().filter_map(|it| it.p95_ms).collect();
        Some(Self {
            error_share: quantile(responses.iter().map(Responses::error_share), percent)?,
            errors: quantile(responses.iter().map(|it| it.server_errors), percent)?,
            p95_ms: if times.len() < MIN_USUAL_STEPS { None } else { quantile(times, percent) },
        })
    }

    fn has_high_error_share(&self, responses: &Responses) -> bool {
        let expected = self.error_share * responses.all;
        responses.server_errors >= FEW_ERRORS
            && responses.server_errors >= expected + ERROR_DEVIATIONS * expected.sqrt()
            && responses.error_share() > self.error_share * ERROR_FACTOR + HARMLESS_ERROR_SHARE
    }

    /// Returns true if both the share and the number of errors are unusual. The share alone is not
    /// enough, because a scanner's constant errors are a larger share at night.
    pub fn has_errors(&self, responses: &Responses) -> bool {
        self.has_high_error_share(responses)
            && responses.server_errors >= self.errors * ERROR_FACTOR
    }

    pub fn is_slow(&self, responses: &Responses) -> bool {
        let times = telling_p95_ms(responses).zip(self.p95_ms);
        times.is_some_and(|(p95_ms, usual_ms)| is_far_slower(p95_ms, usual_ms))
    }
}

pub(crate) fn is_far_slower(p95_ms: f64, usual_ms: f64) -> bool {
    p95_ms >= (usual_ms * SLOW_FACTOR).max(usual_ms + SLOW_MARGIN_MS)
}

/// Returns the 10th percentile of all samples. A median would treat a long overload as normal.
fn good_days(all: &[Responses]) -> Usual {
    let unknown = Usual { error_share: 0.0, errors: 0.0, p95_ms: None };
    let mut good = Usual::of(all, 10).unwrap_or(unknown);
    if good.error_share > MILD_ERROR_SHARE {
        good.error_share = 0.0;
    }
    good
}

pub(crate) fn fails_more_than_on_good_days(newest: &Responses, all: &[Responses]) -> bool {
    good_days(all).has_high_error_share(newest)
}

pub(super) fn is_as_on_good_days(newest: &Responses, all: &[Responses]) -> bool {
    let good = good_days(all);
    !good.has_high_error_share(newest) && !good.is_slow(newest)
}

/// The good steps so far, which tell what is usual.
#[derive(Default)]
struct Calm {
    responses: Vec<Responses>,
    usual: Option<Usual>,
    /// The period of [`USUAL_REFRESH_STEPS`] in which `usual` was calculated.
    period: i64,
}

impl Calm {
    fn add(&mut self, responses: Responses, evidence: Evidence<'_>) {
        self.responses.push(responses);

        // The periods follow the clock, so that every machine calculates at the same steps.
        let period_s = (evidence.spec.timing.metrics_step * USUAL_REFRESH_STEPS).as_secs().max(1);
        let period = responses.at.as_second().div_euclid(period_s.cast_signed());
        if period != self.period || self.responses.len() <= USUAL_REFRESH_STEPS as usize {
            self.period = period;
            self.usual = Usual::of(last(&self.responses, MAX_USUAL_STEPS), 50).or(self.usual);
        }
    }

    /// Returns a lenient baseline for a collapse whose preceding good steps are no longer read.
    fn before_collapse() -> Self {
        let usual = Usual { error_share: MAX_GOOD_ERROR_SHARE, errors: 0.0, p95_ms: None };
        Self { usual: Some(usual), ..Self::default() }
    }

    /// Returns a baseline that treats long-lasting trouble as the new normal.
    fn of_lasting(steps: &[TrafficStep]) -> Self {
        let responses: Vec<Responses> = steps.iter().map(|step| step.responses).collect();
        Self { usual: Usual::of(&responses, 50), responses, period: 0 }
    }
}

/// Returns the periods of trouble, the oldest first, and marks their steps.
pub(super) fn find_all(steps: &mut [TrafficStep], evidence: Evidence<'_>) -> Vec<Trouble> {
    let Evidence { spec, policy, .. } = evidence;
    let max_gap = spec.timing.metrics_step * (MAX_GAP_STEPS + 1);
    let longest = policy.paced(MEMORY);
    let target_ms = policy.targets.get(&Metric::ResponseTime).copied();

    let mut troubles: Vec<Trouble> = Vec::new();
    let earlier_start = collapse::earlier_start(steps, evidence);
    let mut calm = if earlier_start.is_some() { Calm::before_collapse() } else { Calm::default() };
    let mut bursts = Bursts::default();
    let changes = person::find_changes(evidence);
    for index in 0..steps.len() {
        let at = steps[index].at;
        if let Some(open) = troubles.last_mut().filter(|trouble| !trouble.is_over) {
            let is_too_long = |step: &TrafficStep| elapsed(steps[open.first].at, step.at) > longest;
            if is_too_long(&steps[index])
                && !is_too_long(&steps[index - 1])
                && !collapse::is_collapse(&steps[open.first..index])
            {
                calm = Calm::of_lasting(&steps[open.first..index]);
            }
            open.is_over = elapsed(steps[open.last].at, at) > max_gap;
        }

        let follows_errors = steps[..index]
            .last()
            .is_none_or(|it| it.symptom == Some(TroubleSign::Errors) || it.is_in_burst);
        if !follows_errors && let Some(usual) = calm.usual {
            if steps[index - 1].symptom.is_none() {
                bursts.note_good(&steps[index - 1]);
            }
            bursts.mark(&mut steps[index..], usual);
        }

        let follows_bad_step = steps[..index].last().is_some_and(|it| it.symptom.is_some());
        // A release teaches no limit, and would blame its version before any droplet was added.
        if !follows_bad_step
            && !steps[index].is_in_release
            && let Some(usual) = calm.usual
        {
            // A probe has to teach its limit again, or it would be repeated every night.
            steps[index].is_briefly_slow = is_briefly_slow(&steps[index..], usual, target_ms)
                && !probe::has_removed_before(at, evidence);
        }

        let symptom = find_symptom(&steps[index], calm.usual, target_ms);
        steps[index].symptom = symptom;

        if let Some(last) = troubles.last_mut() {
            if symptom.is_none() && last.last + 1 == index {
                last.is_ended_by_person = person::has_ended(last, steps, &changes, evidence);
            }
            // Errors that return have another cause.
            last.is_over |= last.is_ended_by_person && symptom.is_some();
        }

        match (symptom, troubles.last_mut().filter(|trouble| !trouble.is_over)) {
            (Some(symptom), Some(open)) => {
                open.last = index;
                open.symptom = symptom;
            }
            (Some(symptom), None) => {
                troubles.push(begin(&steps[..=index], symptom, calm.usual, evidence));
            }
            (None, Some(open)) => open.is_over = elapsed(steps[open.last].at, at) >= max_gap,
            (None, None) => {}
        }
        // A site that always misses its target still has usual errors.
        if !steps[index].is_in_burst && find_symptom(&steps[index], calm.usual, None).is_none() {
            calm.add(steps[index].responses, evidence);
        }
    }

    if let Some(record) = earlier_start
        && let Some(oldest) = troubles.first_mut()
        && record.at < oldest.started_at
    {
        oldest.started_at = record.at;
        oldest.droplets_before = Some(record.from.max(1) as f64);
    }
    for trouble in &troubles {
        for step in &mut steps[trouble.first..=trouble.last] {
            step.is_in_trouble = true;
        }
    }
    troubles
}

/// Returns true if these steps begin with slow ones that have neither lasted nor led to worse.
fn is_briefly_slow(steps: &[TrafficStep], usual: Usual, target_ms: Option<f64>) -> bool {
    let slow_steps =
        steps.iter().take(SLOW_STEPS).take_while(|step| usual.is_slow(&step.responses)).count();
    let is_worse = |step: &TrafficStep| usual.has_errors(&step.responses) || step.misses(target_ms);
    (1..SLOW_STEPS).contains(&slow_steps) && !steps.iter().take(slow_steps + 1).any(is_worse)
}

fn find_symptom(
    step: &TrafficStep,
    usual: Option<Usual>,
    target_ms: Option<f64>,
) -> Option<TroubleSign> {
    if !step.is_in_burst && usual.is_some_and(|usual| usual.has_errors(&step.responses)) {
        return Some(TroubleSign::Errors);
    }
    let is_slow = usual.is_some_and(|usual| usual.is_slow(&step.responses));
    if step.misses(target_ms) || (is_slow && !step.is_briefly_slow) {
        return Some(TroubleSign::SlowResponses);
    }
    None
}

/// Starts a period of trouble at the last of these steps.
fn begin(
    steps: &[TrafficStep],
    symptom: TroubleSign,
    usual: Option<Usual>,
    evidence: Evidence<'_>,
) -> Trouble {
    let first = steps.len() - 1;
    let removal = find_removal(steps, evidence);

    let last_good = removal.map_or(first.saturating_sub(1), |removal| removal.step_before);
    let serving = steps[last_good].serving.or(steps[first].serving).map(whole_droplets);

    // The last good step may still count droplets that had just been removed.
    let mut records = evidence.past.records.iter();
    let last_scaling = records.rfind(|record| record.at < steps[first].at);
    let most = match last_scaling.filter(|record| is_recent_removal(record, steps, evidence)) {
        Some(record) if removal.is_some() => record.from as f64,
        Some(record) => record.to as f64,
        None => f64::MAX,
    };

    let droplets_before = serving.map(|it| it.min(most)).filter(|droplets| *droplets >= 1.0);
    Trouble {
        first,
        last: first,
        started_at: steps[first].at,
        symptom,
        usual,
        is_over: false,
        is_ended_by_person: false,
        droplets_before,
        removal,
    }
}

fn is_recent_removal(
    record: &ScalingRecord,
    steps: &[TrafficStep],
    evidence: Evidence<'_>,
) -> bool {
    let window = evidence.spec.timing.metrics_step * REMOVAL_STEPS;
    record.to < record.from
        && steps.last().is_some_and(|step| elapsed(record.at, step.at) <= window)
}

/// Returns what autoscaling has removed for a low load shortly before the last of these steps.
fn find_removal(steps: &[TrafficStep], evidence: Evidence<'_>) -> Option<Removal> {
    let start = steps.last()?.at;
    let record = evidence.past.records.iter().rfind(|record| record.at < start)?;
    if !is_removal_for_load(record) || !is_recent_removal(record, steps, evidence) {
        return None;
    }
    let step_before = steps.iter().rposition(|step| step.at <= record.at)?;
    Some(Removal { step_before, droplets: record.from - record.to })
}

pub(super) fn is_removal_for_load(record: &ScalingRecord) -> bool {
    let is_for_load = matches!(
        record.scaling_reason(),
        ScalingReason::Target { .. }
            | ScalingReason::Threshold { .. }
            | ScalingReason::Forecast
            | ScalingReason::Probe
    );
    record.to < record.from && is_for_load
}
