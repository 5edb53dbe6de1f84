//! Target tracking: how many droplets keep the metrics at their targets.
//!
//! The mean of a metric × the droplets that served is the load of the whole cluster. It stays the
//! same when droplets are added or removed, so samples from before a change remain valid.
//! Everything is calculated from the samples, so a single run decides exactly like a program that
//! runs for weeks.
//!
//! A saturated CPU hides how much work is waiting. If the request counts are missing too, the rule may
//! add more droplets than it needs.

use std::cmp::Reverse;
use std::time::Duration;

use jiff::Timestamp;

use super::stepwise::NO_SAY;
use super::{common_step, stepwise};
use crate::model::cluster::{LoadSample, Metric, Observation, OwnKind, Scope, elapsed};
use crate::model::policy::evidence::levels::FULL_PERCENT;
use crate::model::policy::{CLEARLY_MORE, ForecastMode, Need, Policy, forecast};

/// The period that decisions are based on.
const LOOKBACK: Duration = Duration::from_mins(90);

/// How many steps of the API's metrics cover the 90 minutes that decisions are based on.
pub const LOOKBACK_STEPS: u32 = 45;

/// The period over which changes are compared. It always contains a job that runs every hour.
const CHANGE_WINDOW: Duration = Duration::from_mins(64);

/// The time from the middle of a sample until a droplet that was added because of it can serve.
const REACTION_TIME: Duration = Duration::from_mins(4);

/// A peak exceeds the load by this many times its usual change within the reaction time.
const PEAK_CHANGES: f64 = 3.0;

/// Peaks may exceed the target by half. With a target of 60% CPU, they reach 90%.
pub(crate) const PEAK_ALLOWANCE: f64 = 1.5;

/// The estimated load of a saturated cluster, as a multiple of the measured load.
const HIDDEN_LOAD: f64 = 1.5;

#[derive(Debug, Clone, PartialEq)]
pub struct TargetRecommendation {
    /// The desired number of serving droplets, regardless of limits.
    pub desired: usize,
    /// What each metric needs, the most demanding first.
    pub(crate) needs: Vec<Need>,
    /// The metrics without enough data. They prevent scaling down.
    pub unknown: Vec<Metric>,
}

/// Recommends a number of droplets, given the past load and the number of droplets that serve or
/// soon will.
pub(crate) fn recommend(
    observation: &Observation,
    current: usize,
    policy: &Policy,
) -> TargetRecommendation {
    let mut needs = Vec::new();
    let mut unknown = Vec::new();
    for (&metric, &target) in &policy.targets {
        let need = fresh_need(observation, metric, target, current, policy);
        let is_known =
            need.is_some_and(|need| has_enough_data(&need, observation, current, policy));
        // Memory only adds droplets, so scaling down does not need its data.
        if !is_known && metric != Metric::Memory {
            unknown.push(metric);
        }
        if let Some(need) = need {
            needs.push(need);
        }
    }

    let mut recommendation = TargetRecommendation { desired: current, needs, unknown };
    recommendation.choose(current);
    recommendation
}

impl TargetRecommendation {
    /// Sets the desired number from the needs, and sorts them.
    pub(crate) fn choose(&mut self, current: usize) {
        let needed_now = self.needs.iter().map(|need| need.droplets).max().unwrap_or(NO_SAY);
        if needed_now > current {
            self.desired = needed_now;
            self.needs.sort_by_key(|need| Reverse(need.droplets));
            return;
        }

        let needed_recently = self.needs.iter().map(|need| need.recent).max().unwrap_or(NO_SAY);
        let can_shrink = self.unknown.is_empty() && needed_recently != NO_SAY;
        self.desired = if can_shrink { needed_recently.min(current) } else { current };
        self.needs.sort_by_key(|need| Reverse((need.recent, need.droplets)));
    }
}

/// Returns the samples that decisions are based on.
fn recent_history<'a>(observation: &'a Observation, policy: &Policy) -> &'a [LoadSample] {
    let history = &observation.history;
    let lookback = policy.paced(LOOKBACK);
    let start = history.partition_point(|sample| elapsed(sample.at, observation.at) > lookback);
    &history[start..]
}

/// Calculates what a metric needs, unless its newest sample is too old.
fn fresh_need(
    observation: &Observation,
    metric: Metric,
    target: f64,
    current: usize,
    policy: &Policy,
) -> Option<Need> {
    let history = recent_history(observation, policy);
    let mut need = if stepwise::applies_to(metric) {
        stepwise::need(history, metric, target, current, policy)?
    } else if policy.forecast == ForecastMode::Full && metric.own_kind().is_none() {
        let forecast = forecast(observation, metric, target, current, policy);
        let measured = shared_need(history, metric, target, policy)?;
        measured.with_forecast(forecast, current)
    } else {
        shared_need(history, metric, target, policy)?
    };

    // The load that one droplet had beside removed ones may have been its own.
    let may_be_own_load = history
        .last()
        .is_some_and(|last| is_guess(last, metric) && !have_requests_jumped(observation, last.at));
    if current == 1 && need.is_shared() && may_be_own_load {
        need.droplets = need.droplets.min(current);
    }

    if let Some(kept) = common_step::droplets_to_keep(&need, observation, policy) {
        need.recent = need.recent.max(kept.min(current));
    }

    let is_fresh = elapsed(need.at, observation.at) <= policy.stale_after;
    is_fresh.then_some(need)
}

fn have_requests_jumped(observation: &Observation, at: Timestamp) -> bool {
    let samples = observation.requests.samples();
    match &samples[..samples.partition_point(|sample| sample.at <= at)] {
        [.., before, now] => now.at == at && now.value > before.value * CLEARLY_MORE,
        _ => false,
    }
}

/// Returns true if a sample describes several droplets by the only one that still exists.
fn is_guess(sample: &LoadSample, metric: Metric) -> bool {
    let is_full = sample.values.get(&metric).is_some_and(|mean| is_saturated(metric, mean.value));
    metric.scope() == Scope::Droplet
        && sample.reporting + sample.missing == 1
        && sample.serving > 1.01
        && !is_full
}

fn has_enough_data(
    need: &Need,
    observation: &Observation,
    current: usize,
    policy: &Policy,
) -> bool {
    let history = recent_history(observation, policy);
    let would_shrink_too_early = need.recent < current
        && enough_history_at(history, need.metric, policy).is_some_and(|at| at > need.at);
    need.is_complete && !would_shrink_too_early
}

/// Returns when the samples of a user's metric cover `scale_down_after`. Unlike the API, its source
/// may not know the past.
pub(super) fn enough_history_at(
    history: &[LoadSample],
    metric: Metric,
    policy: &Policy,
) -> Option<Timestamp> {
    metric.own_kind()?;
    let first = history.iter().find(|sample| sample.values.contains_key(&metric))?;
    // Older samples are not kept.
    first.at.checked_add(policy.stabilization_down.min(policy.paced(CHANGE_WINDOW))).ok()
}

/// Returns how many droplets would have kept a metric at its target. `None` without a target, or if
/// more droplets may not help.
pub(crate) fn droplets_at_target(
    policy: &Policy,
    metric: Metric,
    value: f64,
    serving: f64,
) -> Option<f64> {
    if stepwise::applies_to(metric) {
        return None;
    }
    let target = policy.targets.get(&metric)?;
    Some(value * serving * hidden_load(metric, value) / target)
}

/// Returns the factor for the load that full CPUs hide, which is 1 if they are not full.
pub(crate) fn hidden_load(metric: Metric, value: f64) -> f64 {
    if is_saturated(metric, value) { HIDDEN_LOAD } else { 1.0 }
}

pub(crate) fn is_saturated(metric: Metric, value: f64) -> bool {
    metric == Metric::Cpu && value >= FULL_PERCENT
}

/// The load of the whole cluster during one step.
struct Load {
    at: Timestamp,
    /// The metric's mean × the number of serving droplets.
    total: f64,
    /// The total minus and plus its margin of error.
    low: f64,
    high: f64,
    is_guess: bool,
}

fn load(sample: &LoadSample, metric: Metric) -> Option<Load> {
    let estimate = sample.values.get(&metric)?;
    let scale = sample.serving * hidden_load(metric, estimate.value);
    let value = estimate.value;
    let margin = estimate.margin;
    Some(Load {
        at: sample.at,
        total: value * scale,
        low: (value - margin) * scale,
        high: (value + margin) * scale,
        is_guess: is_guess(sample, metric),
    })
}

/// Returns how much a load differs from the one that is a reaction time older.
fn change_within(reaction_time: Duration, load: &Load, loads: &[Load]) -> Option<f64> {
    let old_enough = loads.partition_point(|other| elapsed(other.at, load.at) >= reaction_time);
    let before = loads[..old_enough].last()?;
    // After a gap, nothing is known about the change within the reaction time.
    let is_after_gap = elapsed(before.at, load.at) >= reaction_time * 2;
    if is_after_gap || before.is_guess != load.is_guess {
        None
    } else {
        Some(load.total - before.total)
    }
}

/// The loads of a metric, oldest first, and how to turn them into droplets.
struct PastLoad {
    loads: Vec<Load>,
    /// How much each load differs from the load one reaction time earlier, if that is known.
    changes: Vec<Option<f64>>,
    target: f64,
    change_window: Duration,
}

impl PastLoad {
    fn new(history: &[LoadSample], metric: Metric, target: f64, policy: &Policy) -> Self {
        let loads: Vec<Load> = history.iter().filter_map(|sample| load(sample, metric)).collect();
        let reaction_time = policy.paced(REACTION_TIME);
        // A queue absorbs peaks by itself, so it needs no spare droplets for them.
        let is_queue = metric.own_kind() == Some(OwnKind::Total);
        let changes = if is_queue {
            vec![None; loads.len()]
        } else {
            loads.iter().map(|load| change_within(reaction_time, load, &loads)).collect()
        };
        Self { loads, changes, target, change_window: policy.paced(CHANGE_WINDOW) }
    }

    /// Returns the expected peak of the newest load, if it needs more droplets than that load.
    fn deciding_peak(&self) -> Option<f64> {
        let newest = self.loads.len().checked_sub(1)?;
        let total = self.loads[newest].total;
        let peak = total + PEAK_CHANGES * self.usual_change(newest);
        (peak > total * PEAK_ALLOWANCE).then_some(peak)
    }

    /// Returns the droplets needed in each step since `start`, with the time of the step.
    fn counts(
        &self,
        start: Timestamp,
        bound: fn(&Load) -> f64,
    ) -> impl Iterator<Item = (usize, Timestamp)> {
        let first = self.loads.partition_point(|load| load.at < start);
        self.loads.iter().enumerate().skip(first).map(move |(index, step)| {
            let load = bound(step);
            // A peak at most doubles the load, so that old peaks do not grow an idle cluster.
            let peak = load + (PEAK_CHANGES * self.usual_change(index)).min(load);
            // The load has to stay within the target, and its peak within the allowance.
            let with_peaks = load.max(peak / PEAK_ALLOWANCE);
            (round_up(with_peaks / self.target), step.at)
        })
    }

    /// Returns the root mean square of the recent changes, up to the load at index `last`.
    fn usual_change(&self, last: usize) -> f64 {
        let at = self.loads[last].at;
        let first = self.loads.partition_point(|load| elapsed(load.at, at) >= self.change_window);

        let mut sum = 0.0;
        let mut count = 0.0;
        for change in self.changes[first..=last].iter().flatten() {
            sum += change * change;
            count += 1.0;
        }
        f64::sqrt(sum / f64::max(count, 1.0))
    }
}

/// Calculates what a metric needs whose load is shared by the droplets.
fn shared_need(
    history: &[LoadSample],
    metric: Metric,
    target: f64,
    policy: &Policy,
) -> Option<Need> {
    let sample = history.iter().rfind(|sample| sample.values.contains_key(&metric))?;
    let past = PastLoad::new(history, metric, target, policy);

    // Adding follows the lowest need of its period, and removing follows the highest.
    let since = |period: Duration| sample.at.checked_sub(period).unwrap_or(sample.at);
    let (droplets, _) = past.counts(since(policy.stabilization_up), |load| load.low).min()?;
    let (recent, recent_at) =
        past.counts(since(policy.stabilization_down), |load| load.high).max()?;

    let share_known = sample.share_known(metric);
    let mean = sample.values.get(&metric)?;
    Some(Need {
        metric,
        target,
        value: mean.value,
        forecast: None,
        peak: past.deciding_peak().map(|peak| peak / sample.serving),
        serving: sample.serving,
        at: sample.at,
        // Data from a minority of the droplets is no reason to add any.
        droplets: if share_known < 0.5 { NO_SAY } else { droplets },
        recent: recent.max(droplets),
        recent_at,
        is_complete: share_known >= 1.0,
    })
}

/// Returns the last sample in which a shared metric needed at least this many droplets.
pub(crate) fn last_needed_at(
    observation: &Observation,
    need: &Need,
    droplets: usize,
    policy: &Policy,
) -> Option<Timestamp> {
    let past = PastLoad::new(recent_history(observation, policy), need.metric, need.target, policy);
    let counts = past.counts(Timestamp::MIN, |load| load.high);
    counts.filter(|(count, _)| *count >= droplets).map(|(_, at)| at).last()
}

/// Rounds up to at least one droplet. The tolerance only absorbs rounding errors.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "positive and far below the limit"
)]
pub(crate) fn round_up(droplets: f64) -> usize {
    (droplets - 1e-6).ceil().max(1.0) as usize
}
