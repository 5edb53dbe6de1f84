//! The forecast: earlier moments that were like this one show how the traffic usually goes on.
//!
//! Earlier moments are this minute of every hour of the last week, and this time of each of the
//! last 14 days. They are compared by how far the requests were above the mean of the hour before.
//! From the half that is most like now follows how much more will be needed. CPU usage only tells
//! how much work there is now, because it is unknown for droplets that no longer exist.

use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::request_cost::{self, LEAST_RATE, RequestCost, Work};
use super::stepwise;
use super::target::round_up;
use crate::model::cluster::{Estimate, LoadSample, Metric, Observation, Series, Timing, elapsed};
use crate::model::policy::evidence::levels::{BUSY_PERCENT, CROWDED_PERCENT, NEARLY_FULL_PERCENT};
use crate::model::policy::{Decision, Policy, Reason};

/// How far back the forecast looks.
pub const FORECAST_RANGE: Duration = Duration::from_hours(14 * 24);

const HOUR_S: i64 = 3600;
/// How many hours and how many days the forecast looks back.
const HOURS: i64 = 7 * 24;
const DAYS: i64 = 14;
/// The weight of a moment at the same time of day. Most traffic follows the day more than the hour,
/// so the 14 days count about as much as all other hours.
const DAY_WEIGHT: f64 = 12.0;

/// How far back the droplets' metrics are used.
const LOOKBACK: Duration = Duration::from_mins(90);
/// The period whose mean a moment is compared with. An hour contains every hourly job once.
const HOUR_BEFORE: Duration = Duration::from_hours(1);
/// The shortest time that the forecast assumes until a new droplet serves.
const UNTIL_SERVING: Duration = Duration::from_mins(6);
/// The time that scaling up takes besides creating the droplet. An addition is planned for the
/// highest work in a period of this length, which ends when the droplet serves.
const REACTION_TIME: Duration = Duration::from_mins(4);
/// A droplet that is needed again within this time is not removed: keeping it costs less than a new
/// one.
pub(crate) const BEFORE_REMOVAL: Duration = Duration::from_mins(16);
/// How long the last samples must agree before a droplet is removed, and how long if the past is
/// hardly known.
const AGREEMENT: Duration = Duration::from_mins(6);
const AGREEMENT_IF_UNKNOWN: Duration = Duration::from_mins(8);
/// The interval between the samples that must agree on a change. With short steps, a forecast from
/// every sample would take too long.
const SAMPLE_SPACING: Duration = Duration::from_mins(2);

/// The share of similar past moments that must fit after an addition, and after a removal.
const COVERED: f64 = 0.9;
const COVERED_AFTER_REMOVAL: f64 = 0.95;
/// How often a change must have occurred to count as usual. This rules out one-off events.
pub(crate) const MIN_OCCURRENCES: usize = 3;
/// How many earlier moments the forecast needs to be fully trusted over the plain target.
const ENOUGH_MOMENTS: f64 = 24.0;

/// The factor by which predictable load may exceed the target. CPU usage is planned for
/// [`BUSY_PERCENT`] at most, which leaves room for what the forecast misses.
const PEAK_ALLOWANCE: f64 = 1.5;
/// The measurement error that is assumed for a metric, as a share of its target.
const NOISE: f64 = 0.05;
/// The multiple of their usual work that requests can explain. The rest counts as a job.
const REQUEST_ALLOWANCE: f64 = 1.05;

/// The smallest rise over the previous hour's mean that can count as a spike.
const MIN_SPIKE_RISE: f64 = 0.2;
/// Droplets are added only if they are needed by this margin, so that noise changes little. A plan
/// for 80% CPU tolerates 85%.
pub(crate) const TOLERANCE: f64 = 0.06;
/// The age that the newest clone must reach before a full forecast removes a droplet.
pub(crate) const SETTLED_AFTER: Duration = Duration::from_mins(16);

/// The number of droplets that past traffic suggests will be needed soon.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Forecast {
    /// When a droplet that is added now will serve.
    pub at: Timestamp,
    /// How long it takes until a droplet that is added now serves.
    #[serde(skip)]
    pub within: Duration,
    /// The number of droplets needed at `at`. It only exceeds the current count for a confirmed rise.
    pub droplets: usize,
    /// The current work, as the number of droplets that it would fill to the planned load.
    pub work: f64,
    /// The share by which the work may grow until `at`.
    pub growth: f64,
    /// False if too little is known about moments like this one, so that the plain target counts.
    pub is_usual: bool,
    /// The most droplets that are needed until a removal has paid off. `None` if nothing may be
    /// removed now.
    pub later: Option<usize>,
}

/// Returns true for the metrics that grow with the requests.
pub(crate) fn can_be_forecast(metric: Metric) -> bool {
    !stepwise::applies_to(metric) && metric.own_kind().is_none()
}

/// Returns the mean that droplets are planned for while the load is predictable.
pub(crate) fn planned_limit(metric: Metric, target: f64) -> f64 {
    if metric == Metric::Cpu {
        (target * PEAK_ALLOWANCE).min(BUSY_PERCENT).max(target)
    } else {
        target * PEAK_ALLOWANCE
    }
}

/// Returns the CPU targets for which the forecast plans alike, because they all reach its cap.
pub(crate) fn capped_cpu_targets() -> RangeInclusive<f64> {
    (BUSY_PERCENT / PEAK_ALLOWANCE).ceil()..=BUSY_PERCENT
}

/// Forecasts what a metric with a target will need, given the number of droplets that serve or soon
/// will. `None` if no recent sample tells how much work a request is.
pub fn forecast(
    observation: &Observation,
    metric: Metric,
    target: f64,
    current: usize,
    policy: &Policy,
) -> Option<Forecast> {
    let past = PastRequests::new(&observation.requests, policy)?;
    let work = RecentLoad::new(&observation.history, metric, target, &past, observation.at)?;
    let last = work.levels.last()?;

    let window = forecast_window(observation, &past);
    let expected = past.expect(last, work.per_request, &window, COVERED);
    let needed = last.needed(last.low, expected);
    let is_rise_confirmed = work.confirms_more_than(current, &window, &past, policy);
    let droplets = if is_rise_confirmed { round_up(needed) } else { round_up(needed).min(current) };

    let seconds_until_serving = window.end() * past.step_s;
    let within = Duration::from_secs(seconds_until_serving.unsigned_abs());
    let may_remove = droplets <= current && past.may_remove(last, observation);
    Some(Forecast {
        at: observation.at.checked_add(within).unwrap_or(observation.at),
        within,
        droplets,
        work: last.value,
        growth: (needed / last.value.max(0.1) - 1.0).max(0.0),
        is_usual: expected.trust >= 1.0,
        later: may_remove.then(|| work.needed_later(&past, expected.trust, policy).max(droplets)),
    })
}

impl Decision {
    /// Returns true if the droplets can carry the present load, and the forecast only asks for more
    /// because it has guessed what a request costs.
    pub(crate) fn rests_on_guess(&self, observation: &Observation, policy: &Policy) -> bool {
        let forecast = match self.reason {
            Reason::Target { need } => need.forecast,
            Reason::Forecast { forecast } => Some(forecast),
            _ => None,
        };
        if forecast.is_none_or(|forecast| round_up(forecast.work) > self.current) {
            return false;
        }

        let Some(past) = PastRequests::new(&observation.requests, policy) else { return false };
        let mut targets = policy.targets.iter().filter(|(metric, _)| can_be_forecast(**metric));
        targets.any(|(&metric, &target)| {
            let load = RecentLoad::new(&observation.history, metric, target, &past, observation.at);
            load.is_some_and(|load| load.is_cost_guessed)
        })
    }
}

/// Returns the last steps before a droplet that is added now can serve, counted from now.
fn forecast_window(observation: &Observation, past: &PastRequests) -> RangeInclusive<i64> {
    let creation_time =
        observation.creation_time.unwrap_or_default() + observation.preparation_time();
    let reaction_steps = past.steps(REACTION_TIME);
    let steps_until_serving =
        past.steps(UNTIL_SERVING).max(past.whole_steps(creation_time) + reaction_steps);
    steps_until_serving - reaction_steps..=steps_until_serving
}

/// The work during one step, as the number of droplets that it would fill to the planned load.
struct WorkLevel {
    step: i64,
    value: f64,
    /// The value minus and plus its margin of error.
    low: f64,
    high: f64,
    /// What the requests do not explain, such as an hourly job.
    unexplained: f64,
    /// The factor by which the work is multiplied during an unexpected spike.
    reserve: f64,
}

impl WorkLevel {
    /// Returns the droplets that are needed: by the forecast as far as it is trusted, and otherwise
    /// by the plain target.
    fn needed(&self, work: f64, expected: Expectation) -> f64 {
        work.max(expected.work) * expected.trust + work * self.reserve * (1.0 - expected.trust)
    }
}

/// What the past says about a window of later steps.
#[derive(Clone, Copy)]
struct Expectation {
    work: f64,
    /// How far the expected work can be trusted, from 0 (not at all) to 1 (completely).
    trust: f64,
}

/// A metric and the requests during one step.
struct WorkSample {
    step: i64,
    metric: Metric,
    mean: Estimate,
    serving: f64,
    /// The requests per second, if known.
    rate: Option<f64>,
    previous_rate: Option<f64>,
}

impl WorkSample {
    fn is_saturated(&self) -> bool {
        self.metric == Metric::Cpu && self.mean.value >= NEARLY_FULL_PERCENT
    }

    fn processor_percent(&self) -> Option<f64> {
        match self.metric {
            Metric::Cpu => Some(self.mean.value),
            Metric::Load => Some(self.mean.value * 100.0),
            _ => None,
        }
    }

    /// Returns the work and the request rate, if this sample can show what a request costs.
    fn work(&self, target: f64) -> Option<Work> {
        let rate = self.rate?;
        if self.is_saturated() || rate <= 0.0 {
            return None;
        }
        Some(Work {
            total: self.mean.value * self.serving / planned_limit(self.metric, target),
            rate,
            serving: self.serving,
            processor_percent: self.processor_percent(),
        })
    }

    /// Returns the work that a crowded CPU hides, as a share of the measured work. At 100%, half as
    /// much again is assumed. It starts above what is planned for, or noise would add droplets.
    fn hidden_share(&self, to_work: f64, per_request: f64) -> f64 {
        // If a few requests explain little, a job fills the CPU, and nothing waits behind it.
        let is_job = self.rate.is_some_and(|rate| {
            rate < LEAST_RATE && rate * per_request < self.mean.value * to_work / 2.0
        });
        if self.metric != Metric::Cpu || is_job {
            return 0.0;
        }
        0.5 * (self.mean.value - CROWDED_PERCENT).max(0.0) / (100.0 - CROWDED_PERCENT)
    }

    fn level(&self, target: f64, per_request: f64) -> WorkLevel {
        let limit = planned_limit(self.metric, target);
        // This factor turns a value of the metric into work.
        let to_work = self.serving / limit;
        let hidden = self.hidden_share(to_work, per_request);
        let measured = self.mean.value * (1.0 + hidden) * to_work;
        let noise = target * NOISE * to_work;

        let value = match self.rate {
            // Requests are measured more exactly than CPU usage.
            Some(rate) if !self.is_saturated() => {
                (rate * per_request).clamp(measured - noise, measured + noise)
            }
            _ => measured,
        };
        let margin = self.mean.margin * to_work;
        // The hidden work and the reserve both allow for an unknown rise. To avoid counting it
        // twice, the reserve shrinks by the hidden share.
        let reserve = (limit / target / (1.0 + hidden)).max(1.0);
        WorkLevel {
            step: self.step,
            value,
            low: value - margin,
            high: value + margin,
            unexplained: self.unexplained_work(to_work, per_request, noise),
            reserve,
        }
    }

    /// Returns the work beyond what requests and noise explain, such as that of a job.
    fn unexplained_work(&self, to_work: f64, per_request: f64, noise: f64) -> f64 {
        let Some(rate) = self.rate else { return 0.0 };
        // If the requests fell during the step, a part of its work was for the earlier ones.
        let rate = rate.max(self.previous_rate.unwrap_or(0.0));
        let visible = self.mean.value * to_work;
        let by_requests = rate * per_request * REQUEST_ALLOWANCE;
        (visible - by_requests - noise).max(0.0)
    }
}

struct RecentLoad {
    /// Oldest first. Never empty.
    levels: Vec<WorkLevel>,
    /// The work that one request per second causes.
    per_request: f64,
    is_cost_guessed: bool,
}

impl RecentLoad {
    fn new(
        history: &[LoadSample],
        metric: Metric,
        target: f64,
        past: &PastRequests,
        now: Timestamp,
    ) -> Option<Self> {
        let mut samples = Vec::new();
        for sample in history.iter().filter(|sample| elapsed(sample.at, now) <= LOOKBACK) {
            let Some(&mean) = sample.values.get(&metric) else { continue };
            let step = past.step_of(sample.at);
            samples.push(WorkSample {
                step,
                metric,
                mean,
                serving: sample.serving,
                rate: past.rate(step),
                previous_rate: past.rate(step - 1),
            });
        }

        let works: Vec<Work> = samples.iter().filter_map(|sample| sample.work(target)).collect();
        let cost = request_cost::estimate(&works)?;
        let (RequestCost::Measured(per_request) | RequestCost::Guessed(per_request)) = cost;
        let is_cost_guessed = matches!(cost, RequestCost::Guessed(_));

        let levels = samples.iter().map(|sample| sample.level(target, per_request)).collect();
        Some(Self { levels, per_request, is_cost_guessed })
    }

    /// Returns true if all samples within `scale_up_after` show a need for more droplets.
    fn confirms_more_than(
        &self,
        current: usize,
        window: &RangeInclusive<i64>,
        past: &PastRequests,
        policy: &Policy,
    ) -> bool {
        let samples = count(past.whole_steps(policy.stabilization_up) + 1);
        if self.levels.len() < samples {
            return false;
        }
        self.latest(samples, past).all(|level| {
            let expected = past.expect(level, self.per_request, window, COVERED);
            round_up(level.needed(level.low, expected) * (1.0 - TOLERANCE)) > current
        })
    }

    /// Returns the levels that stand for this many of the last samples, newest first.
    fn latest(&self, samples: usize, past: &PastRequests) -> impl Iterator<Item = &WorkLevel> {
        self.levels.iter().rev().take(samples).step_by(count(past.steps(SAMPLE_SPACING)))
    }

    /// Returns the most droplets that are needed until a removal has paid off.
    fn needed_later(&self, past: &PastRequests, trust: f64, policy: &Policy) -> usize {
        let expected = self.highest_forecast(past, trust);

        // The work within `scale_down_after` counts as it was.
        let recent = self.levels_within(past.whole_steps(policy.stabilization_down) + 1);
        round_up(recent.map(|level| level.high).fold(expected, f64::max))
    }

    /// Returns the most work that one of the last samples expects until a removal has paid off.
    fn highest_forecast(&self, past: &PastRequests, trust: f64) -> f64 {
        // A job of the last hour may run again.
        let last_hour = self.levels_within(past.steps(HOUR_BEFORE));
        let largest_job = last_hour.map(|level| level.unexplained).fold(0.0, f64::max);

        let agreement = if trust >= 1.0 { AGREEMENT } else { AGREEMENT_IF_UNKNOWN };
        let mut highest = 0.0_f64;
        for level in self.latest(count(past.steps(agreement)), past) {
            // Each sample makes a forecast for the same period, which starts now.
            let steps_ago = self.steps_since(level);
            let window = steps_ago + 1..=steps_ago + past.steps(BEFORE_REMOVAL);
            let expected = past.expect(level, self.per_request, &window, COVERED_AFTER_REMOVAL);
            highest = highest.max(level.needed(level.high, expected) + largest_job);
        }
        highest
    }

    /// Returns the levels of the last steps, newest first.
    fn levels_within(&self, steps: i64) -> impl Iterator<Item = &WorkLevel> {
        self.levels.iter().rev().take_while(move |level| self.steps_since(level) < steps)
    }

    fn steps_since(&self, level: &WorkLevel) -> i64 {
        let last_step = self.levels.last().map_or(0, |last| last.step);
        last_step - level.step
    }
}

/// The requests of the past, one value for each step of the API's metrics.
struct PastRequests {
    step_s: i64,
    first: i64,
    /// The requests per second of each step, or `NaN` if unknown.
    rates: Vec<f64>,
    /// The total of the known rates before each step, and after the last one.
    totals: Vec<RunningTotal>,
    moments: Vec<Moment>,
}

#[derive(Clone, Copy, Default)]
struct RunningTotal {
    sum: f64,
    count: f64,
}

/// An earlier moment that the present is compared with.
#[derive(Clone, Copy)]
pub(crate) struct Moment {
    pub steps_back: i64,
    pub is_same_time_of_day: bool,
}

impl Moment {
    fn weight(self) -> f64 {
        if self.is_same_time_of_day { DAY_WEIGHT } else { 1.0 }
    }
}

/// How the work went on after an earlier moment.
struct Case {
    /// How much more the work had jumped at that moment than now. Near 0, the two are alike.
    extra_jump: f64,
    rise: f64,
    weight: f64,
}

impl PastRequests {
    fn new(requests: &Series, policy: &Policy) -> Option<Self> {
        let step_s = policy.metrics_step.as_secs().cast_signed().max(1);
        let step = |at: Timestamp| at.as_second().div_euclid(step_s);
        let oldest = requests.samples().first()?;
        let newest = requests.last()?;
        let first = step(oldest.at);

        // There is one rate for each step. It stays NaN where a sample is missing.
        let mut rates = vec![f64::NAN; count(step(newest.at) - first + 1)];
        for sample in requests.samples() {
            if let Some(rate) = rates.get_mut(count(step(sample.at) - first)) {
                *rate = sample.value;
            }
        }

        let totals = running_totals(&rates);
        Some(Self { step_s, first, rates, totals, moments: moments(newest.at, step_s, policy) })
    }

    /// Returns how many steps it takes to cover a duration.
    fn steps(&self, duration: Duration) -> i64 {
        duration.as_secs().div_ceil(self.step_s.unsigned_abs()).cast_signed()
    }

    /// Returns how many steps fit into a duration.
    fn whole_steps(&self, duration: Duration) -> i64 {
        duration.as_secs().cast_signed() / self.step_s
    }

    fn step_of(&self, at: Timestamp) -> i64 {
        at.as_second().div_euclid(self.step_s)
    }

    fn rate(&self, step: i64) -> Option<f64> {
        let index = usize::try_from(step - self.first).ok()?;
        self.rates.get(index).copied().filter(|rate| !rate.is_nan())
    }

    /// Returns true if the request count of a step is missing, but may still arrive.
    fn is_awaited(&self, step: i64) -> bool {
        let end = self.rates.len();
        (end..end + Timing::LONGEST_DELAY_STEPS as usize - 1).contains(&count(step - self.first))
    }

    /// Until the requests of a step arrive, its work stands in for them.
    fn rate_of(&self, level: &WorkLevel, per_request: f64) -> Option<f64> {
        if self.is_awaited(level.step) && per_request > 0.0 {
            return Some(level.value / per_request);
        }
        self.rate(level.step)
    }

    /// Returns the mean of the hour that ends with a step.
    fn hourly_mean(&self, step: i64) -> f64 {
        let index =
            |step: i64| usize::try_from(step - self.first).unwrap_or(0).min(self.rates.len());
        let start = self.totals[index(step + 1 - self.steps(HOUR_BEFORE))];
        let end = self.totals[index(step + 1)];
        if end.count > start.count {
            (end.sum - start.sum) / (end.count - start.count)
        } else {
            0.0
        }
    }

    /// Returns how far the work was above the mean of the hour before.
    fn jump(&self, step: i64, rate: f64, per_request: f64) -> f64 {
        let mean = self.hourly_mean(step) * per_request;
        (rate * per_request - mean) / spread(mean)
    }

    /// Returns the work that is expected in a window of later steps.
    fn expect(
        &self,
        level: &WorkLevel,
        per_request: f64,
        window: &RangeInclusive<i64>,
        covered: f64,
    ) -> Expectation {
        let Some(rate_now) = self.rate_of(level, per_request) else {
            return Expectation { work: level.value, trust: 0.0 };
        };
        let mut cases = self.cases(level.step, rate_now, per_request, window);

        // The past says nothing about a jump that has hardly ever happened.
        let jumps_as_high = cases.iter().filter(|case| case.extra_jump >= 0.0).count();
        let is_spike = jumps_as_high < MIN_OCCURRENCES
            && rate_now > self.hourly_mean(level.step) * (1.0 + MIN_SPIKE_RISE);
        let trust = if is_spike { 0.0 } else { (cases.len() as f64 / ENOUGH_MOMENTS).min(1.0) };

        // A job does not grow with the traffic.
        let added_work = rise(&mut cases, covered) * spread(level.value - level.unexplained);
        Expectation { work: level.value + added_work, trust }
    }

    /// Returns how the work went on within the window after each earlier moment that has data.
    fn cases(
        &self,
        step_now: i64,
        rate_now: f64,
        per_request: f64,
        window: &RangeInclusive<i64>,
    ) -> Vec<Case> {
        let jump_now = self.jump(step_now, rate_now, per_request);

        let mut cases = Vec::with_capacity(self.moments.len());
        for moment in &self.moments {
            let step_then = step_now - moment.steps_back;
            let Some(rate_then) = self.rate(step_then) else { continue };
            let later_rates = window.clone().filter_map(|steps| self.rate(step_then + steps));
            let Some(highest_rate) = later_rates.reduce(f64::max) else { continue };

            let added_work = (highest_rate - rate_then) * per_request;
            let extra_jump = self.jump(step_then, rate_then, per_request) - jump_now;
            cases.push(Case {
                // In flat traffic, errors of rounding would decide which moments are alike.
                extra_jump: (extra_jump * 1e6).round() / 1e6,
                // Dividing by the spread makes rises from different levels of work comparable.
                rise: added_work / spread(rate_then * per_request),
                weight: moment.weight(),
            });
        }
        cases
    }

    /// Returns false while a clone is new, or if the request count of the last step is overdue.
    fn may_remove(&self, last: &WorkLevel, observation: &Observation) -> bool {
        let is_new = |created_at: Timestamp| elapsed(created_at, observation.at) < SETTLED_AFTER;
        let mut members =
            observation.members.iter().filter(|member| Some(member.droplet.id) != observation.base);
        (self.rate(last.step).is_some() || self.is_awaited(last.step))
            && !members.any(|member| is_new(member.droplet.created_at))
    }
}

/// Returns the total of the known rates before each step, and after the last one.
fn running_totals(rates: &[f64]) -> Vec<RunningTotal> {
    let mut total = RunningTotal::default();
    let mut totals = Vec::with_capacity(rates.len() + 1);
    totals.push(total);
    for rate in rates {
        if !rate.is_nan() {
            total.sum += rate;
            total.count += 1.0;
        }
        totals.push(total);
    }
    totals
}

/// Returns the steps back to each earlier moment. The time of day follows the
/// clocks of the time zone.
pub(crate) fn moments(now: Timestamp, step_s: i64, policy: &Policy) -> Vec<Moment> {
    let offset = |at: Timestamp| i64::from(policy.schedule.time_zone.to_offset(at).seconds());

    let mut moments = Vec::new();
    for hours in 1..=DAYS * 24 {
        let seconds = hours * HOUR_S;
        let is_same_time_of_day = hours % 24 == 0;
        if is_same_time_of_day {
            let Ok(then) = Timestamp::from_second(now.as_second() - seconds) else { continue };
            let clock_change = offset(then) - offset(now);
            moments.push(Moment {
                steps_back: (seconds + clock_change) / step_s,
                is_same_time_of_day,
            });
        } else if hours <= HOURS {
            moments.push(Moment { steps_back: seconds / step_s, is_same_time_of_day });
        }
    }
    moments
}

/// Takes the half of the cases that are most like now, and returns a rise that the share `covered`
/// of them did not exceed.
fn rise(cases: &mut [Case], covered: f64) -> f64 {
    cases.sort_by(|left, right| left.extra_jump.abs().total_cmp(&right.extra_jump.abs()));
    let half = (cases.len() / 2 + 1).min(cases.len());
    let similar = &mut cases[..half];

    // The highest rises are skipped until the weight that may stay uncovered is used up.
    similar.sort_by(|left, right| right.rise.total_cmp(&left.rise));
    let total_weight: f64 = similar.iter().map(|case| case.weight).sum();
    let mut uncovered_weight = (1.0 - covered) * total_weight;
    for (index, case) in similar.iter().enumerate() {
        uncovered_weight -= case.weight;
        let cases_as_high = index + 1;
        if uncovered_weight < 0.0 && cases_as_high >= MIN_OCCURRENCES {
            return case.rise;
        }
    }
    similar.last().map_or(0.0, |lowest| lowest.rise)
}

fn count(steps: i64) -> usize {
    usize::try_from(steps).unwrap_or(0)
}

/// Returns the scale of random changes in the work, which grows with its square root.
fn spread(work: f64) -> f64 {
    (work.max(0.0) + 0.1).sqrt()
}
