//! The forecast: earlier moments that were like this one show how the traffic usually goes on.
//!
//! Earlier moments are this minute of every hour of the last week, and this time of each of the
//! last 14 days. They are compared by how far the requests were above the mean of the hour before.
//! From the half that is most like now follows how much more will be needed. CPU usage only tells
//! how much work there is now, because it is unknown for droplets that no longer exist.

use std::fmt;
use std::ops::RangeInclusive;
use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::Policy;
use super::target::round_up;
use crate::model::cluster::{
    LoadSample, Metric, Observation, Series, elapsed, format_duration, plural,
};

/// How far back the forecast looks.
pub const FORECAST_RANGE: Duration = Duration::from_secs(14 * 86_400);

const HOUR_S: i64 = 3600;
/// How many hours and how many days the forecast looks back.
const HOURS: i64 = 7 * 24;
const DAYS: i64 = 14;
/// The weight of this time of day. Most traffic follows the day more than the hour, so 14 days
/// count as much as all other hours.
const DAY_WEIGHT: f64 = 12.0;

/// How far back the droplets' metrics are used.
const LOOKBACK: Duration = Duration::from_secs(90 * 60);
/// A moment is compared with this time before it, which contains every hourly job once.
const HOUR_BEFORE: Duration = Duration::from_secs(60 * 60);
/// A droplet that is added now serves within this time. If droplets are created slowly, it takes
/// longer.
const UNTIL_SERVING: Duration = Duration::from_secs(6 * 60);
/// What a reaction takes besides the creation. An addition covers the highest work of that long, up
/// to when the droplet serves.
const REACTION_TIME: Duration = Duration::from_secs(4 * 60);
/// A droplet that is needed again within this time is not removed: keeping it costs less than a new
/// one.
const BEFORE_REMOVAL: Duration = Duration::from_secs(16 * 60);
/// How long the last samples must agree before a droplet is removed, and how long if the past is
/// hardly known.
const AGREEMENT: Duration = Duration::from_secs(6 * 60);
const AGREEMENT_IF_UNKNOWN: Duration = Duration::from_secs(8 * 60);
/// Samples that must agree are this far apart. With short steps, a forecast from each of them would
/// take too long.
const SAMPLE_SPACING: Duration = Duration::from_secs(2 * 60);

/// The share of similar moments that an addition covers, and a removal.
const COVERED: f64 = 0.9;
const COVERED_AFTER_REMOVAL: f64 = 0.95;
/// Keeps one-off events out of the forecast.
const MIN_OCCURRENCES: usize = 3;
/// With fewer earlier moments, the plain target counts as well.
const ENOUGH_MOMENTS: f64 = 24.0;

/// Known moments may exceed the target by half, but are planned for at most this CPU usage.
/// Responses get slow from about 90% on, and the rest is room for what the forecast misses.
const PEAK_ALLOWANCE: f64 = 1.5;
const MAX_CPU: f64 = 80.0;
/// From this CPU usage on, a part of the work is hidden: at 100%, half as much again is assumed. It
/// is above `MAX_CPU`, or noise would add droplets.
const CROWDED_CPU: f64 = 85.0;
/// From this CPU usage on, the load balancer's requests are only a lower bound.
const SATURATED_CPU: f64 = 93.0;

/// The smallest rise over the previous hour's mean that can count as a spike.
const MIN_SPIKE_RISE: f64 = 0.2;
/// A fall below this share of the hour before may be an outage, after which everyone returns at
/// once. A fall to a third is ordinary when an event ends.
const OUTAGE: f64 = 0.25;
/// Droplets are added only if they are needed by this margin, so that noise changes little. A plan
/// for 80% CPU tolerates 85%.
const TOLERANCE: f64 = 0.06;
/// Nothing is removed until the newest clone is this old.
const SETTLED_AFTER: Duration = Duration::from_secs(16 * 60);

/// What is expected to be needed.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Forecast {
    /// When a droplet that is added now will serve.
    pub at: Timestamp,
    /// How long that takes.
    #[serde(skip)]
    pub within: Duration,
    /// The number of droplets needed then. More than there are only if that is certain enough.
    pub droplets: usize,
    /// The work now, in droplets that are as busy as they may be.
    pub work: f64,
    /// How much the work may grow until then, as a share.
    pub growth: f64,
    /// False if too little is known about moments like this one, so that the plain target counts.
    pub is_usual: bool,
    /// The most droplets that are needed until a removal has paid off. `None` if nothing may be
    /// removed now.
    pub later: Option<usize>,
}

impl fmt::Display for Forecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "needs {}", plural(self.droplets, "droplet"))?;
        self.explain_growth().map_or(Ok(()), |growth| write!(f, ", since {growth}"))
    }
}

impl Forecast {
    /// Explains why droplets are removed.
    pub fn explain_removal(&self) -> String {
        let later = plural(self.later.unwrap_or(self.droplets), "droplet");
        format!(
            "the load usually needs at most {later} in the next {}",
            format_duration(BEFORE_REMOVAL)
        )
    }

    pub(super) fn explain_growth(&self) -> Option<String> {
        let verb = if self.is_usual { "usually rises" } else { "is unusual and may rise" };
        let (percent, within) = (self.growth * 100.0, format_duration(self.within));
        (percent >= 0.5).then(|| format!("the load {verb} by up to {percent:.0}% within {within}"))
    }
}

/// Returns the mean that known moments are planned for.
pub(super) fn planned_limit(metric: Metric, target: f64) -> f64 {
    if metric == Metric::Cpu {
        (target * PEAK_ALLOWANCE).min(MAX_CPU).max(target)
    } else {
        target * PEAK_ALLOWANCE
    }
}

/// Returns the CPU targets for which the forecast plans alike, because they all reach its cap.
pub(crate) fn capped_cpu_targets() -> RangeInclusive<f64> {
    (MAX_CPU / PEAK_ALLOWANCE).ceil()..=MAX_CPU
}

/// Forecasts what a metric with a target will need, given the number of droplets that serve or soon
/// will. `None` if the requests are unknown.
pub fn forecast(
    observation: &Observation,
    metric: Metric,
    target: f64,
    current: usize,
    policy: &Policy,
) -> Option<Forecast> {
    let past = PastRequests::new(&observation.requests, policy)?;
    let work = Work::new(&observation.history, metric, target, &past, observation.at)?;
    let last = work.levels.last()?;
    let creation = past.whole_steps(
        observation.creation_time.unwrap_or_default() + observation.preparation_time(),
    );
    let until = past.steps(UNTIL_SERVING).max(creation + past.steps(REACTION_TIME));
    let window = (until - past.steps(REACTION_TIME), until);
    let soon = |level: &WorkLevel| {
        let (expected, trust) = past.expect(level, work.per_request, window, COVERED);
        (level.needed(level.low, expected, trust), trust)
    };
    let (needed, trust) = soon(last);
    // With `scale_up_after`, the samples since then must all show the need.
    let confirming = count(past.whole_steps(policy.stabilization_up) + 1);
    let exceeds = |level: &WorkLevel| round_up(soon(level).0 * (1.0 - TOLERANCE)) > current;
    let is_certain = work.levels.len() >= confirming && work.latest(confirming, &past).all(exceeds);
    let droplets = round_up(needed);
    let droplets = if is_certain { droplets } else { droplets.min(current) };
    let within = Duration::from_secs((until * past.step_s).unsigned_abs());
    let may_remove = droplets <= current && past.may_remove(last, observation);
    Some(Forecast {
        at: observation.at.checked_add(within).unwrap_or(observation.at),
        within,
        droplets,
        work: last.value,
        growth: (needed / last.value.max(0.1) - 1.0).max(0.0),
        is_usual: trust >= 1.0,
        later: may_remove.then(|| work.needed_later(&past, trust, policy).max(droplets)),
    })
}

/// The work during one step, in droplets that are as busy as they may be.
struct WorkLevel {
    /// The number of the step.
    step: i64,
    value: f64,
    /// The same without and with the margin of error.
    low: f64,
    high: f64,
    /// What the requests do not explain, such as an hourly job.
    unexplained: f64,
    /// The factor by which a surprise gets more droplets than the work.
    reserve: f64,
}

impl WorkLevel {
    /// Returns the droplets that are needed, as far as the past can be trusted. Surprises get the
    /// target.
    fn needed(&self, work: f64, expected: f64, trust: f64) -> f64 {
        work.max(expected) * trust + work * self.reserve * (1.0 - trust)
    }
}

/// The recent work of the cluster.
struct Work {
    /// Oldest first. Never empty.
    levels: Vec<WorkLevel>,
    /// How much work a request per second is.
    per_request: f64,
}

impl Work {
    fn new(
        history: &[LoadSample],
        metric: Metric,
        target: f64,
        past: &PastRequests,
        now: Timestamp,
    ) -> Option<Self> {
        let is_cpu = metric == Metric::Cpu;
        let limit = planned_limit(metric, target);
        let recent = history.iter().filter(|sample| elapsed(sample.at, now) <= LOOKBACK);
        let samples: Vec<_> = recent
            .filter_map(|sample| {
                let step = past.step_of(sample.at);
                Some((sample, *sample.values.get(&metric)?, step, past.rate(step)))
            })
            .collect();
        let is_saturated = |value: f64| is_cpu && value >= SATURATED_CPU;
        let mut ratios: Vec<f64> = samples
            .iter()
            .filter(|(_, estimate, ..)| !is_saturated(estimate.value))
            .filter_map(|(sample, estimate, _, rate)| {
                Some(estimate.value * sample.serving / limit / rate.filter(|rate| *rate > 0.0)?)
            })
            .collect();
        ratios.sort_by(f64::total_cmp);
        let per_request = *ratios.get(ratios.len() / 2)?;
        let levels = samples.into_iter().map(|(sample, estimate, step, rate)| {
            let droplets = sample.serving / limit;
            let hidden = if is_cpu {
                0.5 * (estimate.value - CROWDED_CPU).max(0.0) / (100.0 - CROWDED_CPU)
            } else {
                0.0
            };
            let measured = estimate.value * (1.0 + hidden) * droplets;
            let noise = target * 0.05 * droplets;
            let explained = rate.map(|rate| rate * per_request);
            let by_requests = explained.filter(|_| !is_saturated(estimate.value));
            // Requests are measured more exactly than CPU usage.
            let value =
                by_requests.map_or(measured, |work| work.clamp(measured - noise, measured + noise));
            let unexplained = explained
                .map_or(0.0, |work| estimate.value * droplets - work * 1.05 - noise)
                .max(0.0);
            let margin = estimate.margin * droplets;
            // The hidden work is a guess for the same unknown rise as the reserve, so only the
            // larger one counts.
            let reserve = (limit / target / (1.0 + hidden)).max(1.0);
            WorkLevel {
                step,
                value,
                low: value - margin,
                high: value + margin,
                unexplained,
                reserve,
            }
        });
        let levels: Vec<WorkLevel> = levels.collect();
        (!levels.is_empty()).then_some(Self { levels, per_request })
    }

    /// Returns the levels that stand for this many of the last samples, newest first.
    fn latest(&self, samples: usize, past: &PastRequests) -> impl Iterator<Item = &WorkLevel> {
        self.levels.iter().rev().take(samples).step_by(count(past.steps(SAMPLE_SPACING)))
    }

    /// Returns the most droplets that are needed until a removal has paid off.
    fn needed_later(&self, past: &PastRequests, trust: f64, policy: &Policy) -> usize {
        let agreement = if trust >= 1.0 { AGREEMENT } else { AGREEMENT_IF_UNKNOWN };
        let last = self.levels.last().map_or(0, |level| level.step);
        let within = |steps: i64| {
            self.levels.iter().rev().take_while(move |level| last - level.step < steps)
        };
        let jobs =
            within(past.steps(HOUR_BEFORE)).map(|level| level.unexplained).fold(0.0, f64::max);
        let by_past = self.latest(count(past.steps(agreement)), past).map(|level| {
            let ago = last - level.step;
            let window = (ago + 1, ago + past.steps(BEFORE_REMOVAL));
            let (expected, trust) =
                past.expect(level, self.per_request, window, COVERED_AFTER_REMOVAL);
            level.needed(level.high, expected, trust) + jobs
        });
        let recent =
            within(past.whole_steps(policy.stabilization_down) + 1).map(|level| level.high);
        round_up(by_past.chain(recent).fold(0.0, f64::max))
    }
}

/// The requests of the past, one value for each step of the API's metrics.
struct PastRequests {
    step_s: i64,
    first: i64,
    /// `NaN` if unknown.
    rates: Vec<f64>,
    /// The sum of the known rates before each step, and their number.
    sums: Vec<(f64, f64)>,
    /// The steps back to each earlier moment, with its weight.
    moments: Vec<(i64, f64)>,
}

impl PastRequests {
    fn new(requests: &Series, policy: &Policy) -> Option<Self> {
        let step_s = policy.metrics_step.as_secs().cast_signed().max(1);
        let step = |at: Timestamp| at.as_second().div_euclid(step_s);
        let (first, last) = (step(requests.samples().first()?.at), requests.last()?.at);
        let count = usize::try_from(step(last) - first + 1).ok()?;
        let mut rates = vec![f64::NAN; count];
        for sample in requests.samples() {
            if let Some(rate) =
                usize::try_from(step(sample.at) - first).ok().and_then(|index| rates.get_mut(index))
            {
                *rate = sample.value;
            }
        }
        let add = |sum: &mut (f64, f64), rate: &f64| {
            let before = *sum;
            if !rate.is_nan() {
                *sum = (sum.0 + rate, sum.1 + 1.0);
            }
            Some(before)
        };
        let mut sums: Vec<(f64, f64)> = rates.iter().scan((0.0, 0.0), add).collect();
        let all = rates.iter().filter(|rate| !rate.is_nan());
        sums.push(all.fold((0.0, 0.0), |(sum, count), rate| (sum + rate, count + 1.0)));
        let moments = moments(last, step_s, policy);
        Some(Self { step_s, first, rates, sums, moments })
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

    /// Returns the mean of the hour that ends with a step.
    fn hour(&self, step: i64) -> f64 {
        let index =
            |step: i64| usize::try_from(step - self.first).unwrap_or(0).min(self.rates.len());
        let (from, before) = self.sums[index(step + 1 - self.steps(HOUR_BEFORE))];
        let (to, after) = self.sums[index(step + 1)];
        if after > before { (to - from) / (after - before) } else { 0.0 }
    }

    /// Returns how far the work was above the mean of the hour before.
    fn jump(&self, step: i64, rate: f64, per_request: f64) -> f64 {
        let mean = self.hour(step) * per_request;
        (rate * per_request - mean) / spread(mean)
    }

    /// Returns the work that is expected in a window of later steps, and how far the past can be
    /// trusted about it: 1 if completely.
    fn expect(
        &self,
        level: &WorkLevel,
        per_request: f64,
        (first, last): (i64, i64),
        covered: f64,
    ) -> (f64, f64) {
        let Some(now) = self.rate(level.step) else { return (level.value, 0.0) };
        let jump = self.jump(level.step, now, per_request);
        let mut cases: Vec<(f64, f64, f64)> = Vec::with_capacity(self.moments.len());
        let mut as_high = 0;
        for (back, weight) in &self.moments {
            let then = level.step - back;
            let Some(rate) = self.rate(then) else { continue };
            let highest =
                (then + first..=then + last).filter_map(|step| self.rate(step)).reduce(f64::max);
            let Some(highest) = highest else { continue };
            let difference = self.jump(then, rate, per_request) - jump;
            as_high += usize::from(difference >= 0.0);
            let rise = (highest - rate) * per_request / spread(rate * per_request);
            cases.push((difference.abs(), rise, *weight));
        }
        let is_spike =
            as_high < MIN_OCCURRENCES && now > self.hour(level.step) * (1.0 + MIN_SPIKE_RISE);
        let trust = if is_spike { 0.0 } else { (cases.len() as f64 / ENOUGH_MOMENTS).min(1.0) };
        (level.value + rise(&mut cases, covered) * spread(level.value), trust)
    }

    /// Returns false right after a change, and after what may be an outage.
    fn may_remove(&self, last: &WorkLevel, observation: &Observation) -> bool {
        let is_new = |created_at: Timestamp| elapsed(created_at, observation.at) < SETTLED_AFTER;
        let mut members =
            observation.members.iter().filter(|member| Some(member.droplet.id) != observation.base);
        self.rate(last.step).is_some()
            && !members.any(|member| is_new(member.droplet.created_at))
            && !(last.step - self.steps(HOUR_BEFORE)..=last.step).any(|step| self.is_outage(step))
    }

    /// Returns true if the requests fell very far, and hardly ever did at earlier moments.
    fn is_outage(&self, step: i64) -> bool {
        let fall = |step: i64| Some(self.rate(step)? / self.hour(step).max(f64::MIN_POSITIVE));
        let Some(now) = fall(step).filter(|share| *share < OUTAGE) else { return false };
        self.moments
            .iter()
            .filter(|(back, _)| fall(step - back).is_some_and(|share| share <= now))
            .count()
            < MIN_OCCURRENCES
    }
}

/// Returns the steps back to each earlier moment, with its weight. The time of day follows the
/// clocks of the time zone.
fn moments(now: Timestamp, step_s: i64, policy: &Policy) -> Vec<(i64, f64)> {
    let offset = |at: Timestamp| i64::from(policy.schedule.time_zone.to_offset(at).seconds());
    let moment = |hours: i64| {
        if hours % 24 != 0 {
            return (hours <= HOURS).then_some((hours * HOUR_S / step_s, 1.0));
        }
        let then = Timestamp::from_second(now.as_second() - hours * HOUR_S).ok()?;
        Some(((hours * HOUR_S + offset(then) - offset(now)) / step_s, DAY_WEIGHT))
    };
    (1..=DAYS * 24).filter_map(moment).collect()
}

/// Returns the rise that was not exceeded in this share of the half of all cases that are most like
/// now.
fn rise(cases: &mut [(f64, f64, f64)], covered: f64) -> f64 {
    cases.sort_by(|(a, ..), (b, ..)| a.total_cmp(b));
    let half = (cases.len() / 2 + 1).min(cases.len());
    let alike = &mut cases[..half];
    alike.sort_by(|(_, a, _), (_, b, _)| b.total_cmp(a));
    let mut left = (1.0 - covered) * alike.iter().map(|(.., weight)| weight).sum::<f64>();
    let mut found = 0.0;
    for (count, (_, rise, weight)) in (1..).zip(alike) {
        found = *rise;
        left -= *weight;
        if left < 0.0 && count >= MIN_OCCURRENCES {
            break;
        }
    }
    found
}

fn count(steps: i64) -> usize {
    usize::try_from(steps).unwrap_or(0)
}

/// Traffic varies with the square root of its size. An idle cluster stays calm.
fn spread(work: f64) -> f64 {
    (work.max(0.0) + 0.1).sqrt()
}
