//! Lets a policy scale a modelled cluster through past traffic.
//!
//! The droplets share the requests evenly, and are alike unless the first one was measured to be
//! busier. CPU usage grows with the requests until a droplet is fully busy, and the requests beyond
//! that are lost. Nothing fails. The constants below are the rest of the model.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::traffic::{TICK, Traffic, duration};
use super::{Bottlenecks, ReplayOutcome, cluster};
use crate::model::cluster::{
    CloneSpec, ClusterSpec, CooldownTag, DropletId, Estimate, LoadSample, Metric, Observation,
    Price, Role, Sample, Scope, Series,
};
use crate::model::policy::{
    FORECAST_RANGE, ForecastMode, Past, Policy, ScalingAction, ScalingMode, Thresholds,
    UnusedForecast, decide_after, diagnose,
};

/// The time from the request for a droplet until it serves. Several start at the same time.
pub(crate) const START_TIME: Duration = Duration::from_secs(90);

/// The time from when a droplet leaves the load balancer until it is deleted. Several are removed
/// one after another.
pub(crate) const REMOVAL_TIME: Duration = Duration::from_secs(60);

/// The time between two samples of the metrics.
pub(crate) const METRICS_STEP: Duration = Duration::from_secs(120);

/// The time until a sample can be read.
pub(crate) const METRICS_DELAY: Duration = Duration::from_secs(90);

/// The time between two decisions, as with `auto --watch`.
pub(crate) const DECISION_INTERVAL: Duration = Duration::from_secs(60);

/// The metrics that the model has.
pub(crate) const METRICS: [Metric; 3] = [Metric::Cpu, Metric::Load, Metric::Requests];

/// Each replay starts with this much constant traffic, so that the number of droplets at the start
/// fits the policy.
const WARM_UP_TICKS: usize = 240;

/// How much of the past is kept beyond `scale_down_after` for the load, and beyond the forecast's
/// range for the requests. A running service keeps less of both.
const KEPT_MARGIN: Duration = Duration::from_hours(3);

const TICKS_PER_STEP: usize = 4;

/// The droplets of the modelled cluster.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Droplets {
    /// The requests per second that keep one droplet fully busy.
    pub capacity: f64,
    /// The price of a droplet, if it is known.
    pub price: Option<Price>,
}

/// Returns the part of a policy that can be replayed, or `None` if there is none. A policy that
/// only advises is replayed as if it scaled.
pub fn replayable(policy: &Policy) -> Option<Policy> {
    // Targets take precedence over thresholds.
    let thresholds = |configured| {
        if policy.targets.is_empty() { only_modelled(configured) } else { BTreeMap::new() }
    };
    let mode = match policy.mode {
        ScalingMode::Advise => ScalingMode::Auto,
        other => other,
    };
    let forecast = match policy.forecast {
        ForecastMode::Advise => ForecastMode::Off,
        other => other,
    };

    let replayed = Policy {
        mode,
        forecast,
        scale_up: thresholds(&policy.scale_up),
        scale_down: thresholds(&policy.scale_down),
        targets: only_modelled(&policy.targets),
        own_metrics: [].into(),
        fast_path: false,
        // The configured cluster may be a simulation with a faster clock.
        metrics_step: METRICS_STEP,
        stale_after: policy.stale_after.max(METRICS_STEP * 5),
        ..policy.clone()
    };

    let has_metrics = replayed.metrics().next().is_some();
    has_metrics.then_some(replayed)
}

fn only_modelled(thresholds: &Thresholds) -> Thresholds {
    let mut modelled = thresholds.clone();
    modelled.retain(|metric, _| METRICS.contains(metric));
    modelled
}

pub struct Replayed {
    pub outcome: ReplayOutcome,
    pub(crate) forecast_gap: Option<ForecastGap>,
}

/// The time in which a policy had to do without its forecast.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ForecastGap {
    pub time: Duration,
    /// The reason at the end of that time.
    pub why: UnusedForecast,
}

/// Lets a policy scale a cluster through this traffic. Forecasts also use the `earlier` requests
/// per second.
pub fn replay(
    traffic: &Traffic,
    earlier: &[Sample],
    droplets: Droplets,
    bottlenecks: &Bottlenecks,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Replayed {
    let mut replay = Replay::new(traffic, droplets, bottlenecks, spec, policy);
    if policy.forecast != ForecastMode::Off {
        let start = replay.observation.at;
        let earlier = earlier.iter().take_while(|sample| sample.at <= start);
        replay.observation.requests = Arc::new(Series::new(earlier.copied()));
    }

    let first_rate = traffic.rates.iter().flatten().next().copied();
    for _ in 0..WARM_UP_TICKS {
        replay.advance(first_rate);
    }

    let mut ticks = Vec::with_capacity(traffic.rates.len());
    let mut changes = 0;
    let mut forecast_gap: Option<ForecastGap> = None;
    for rate in &traffic.rates {
        let has_scaled = replay.advance(*rate);
        if has_scaled {
            changes += 1;
        }
        if rate.is_some()
            && let Some(why) = replay.unused_forecast
        {
            let time = forecast_gap.map_or(TICK, |gap| gap.time + TICK);
            forecast_gap = Some(ForecastGap { time, why });
        }
        ticks.push(replay.count());
    }
    let outcome = ReplayOutcome::new(traffic, droplets, bottlenecks, &ticks, Some(changes));
    Replayed { outcome, forecast_gap }
}

/// How many droplets there are during a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    /// Droplets that handle requests.
    pub serving: usize,
    /// All droplets, including those that start or are being removed.
    pub(crate) billed: usize,
    /// Whether the cluster has no room for another droplet.
    pub(crate) is_at_maximum: bool,
}

/// What is being changed. No decisions are made meanwhile.
#[derive(Clone, Copy)]
enum ReplayedOperation {
    Start {
        count: usize,
        until: Timestamp,
    },
    /// A droplet is being removed, and `left` others will follow.
    Remove {
        left: usize,
        until: Timestamp,
    },
}

struct Replay<'a> {
    droplets: Droplets,
    bottlenecks: &'a Bottlenecks,
    /// The CPU usage of each droplet, if they differ.
    usages: BTreeMap<DropletId, BTreeMap<Metric, Series>>,
    spec: ClusterSpec,
    policy: &'a Policy,
    observation: Observation,
    operation: Option<ReplayedOperation>,
    next_decision: Timestamp,
    is_at_maximum: bool,
    /// Why the last decision had no forecast.
    unused_forecast: Option<UnusedForecast>,
    step: ReplayStep,
    /// Samples that cannot be read yet.
    delayed: VecDeque<LoadSample>,
    /// The samples that can be read, for thresholds.
    series: [Series; METRICS.len()],
}

impl<'a> Replay<'a> {
    fn new(
        traffic: &Traffic,
        droplets: Droplets,
        bottlenecks: &'a Bottlenecks,
        spec: &ClusterSpec,
        policy: &'a Policy,
    ) -> Self {
        // The model has a load balancer, whatever the cluster has.
        let spec = ClusterSpec {
            clone: CloneSpec::default(),
            load_balancer: "model".to_owned(),
            ..spec.clone()
        };
        let start = traffic.start.checked_sub(duration(WARM_UP_TICKS)).unwrap_or(traffic.start);
        let first_rate = traffic.rates.iter().flatten().next().copied().unwrap_or_default();
        let count =
            busy_droplets(first_rate, droplets).clamp(policy.min, policy.max.max(policy.min));

        Self {
            droplets,
            bottlenecks,
            usages: BTreeMap::new(),
            policy,
            observation: cluster::observe(&spec, start, count, droplets.price),
            operation: None,
            next_decision: start,
            spec,
            is_at_maximum: false,
            unused_forecast: None,
            step: ReplayStep::default(),
            delayed: VecDeque::new(),
            series: Default::default(),
        }
    }

    /// Lets a tick pass. Returns true if scaling started.
    fn advance(&mut self, rate: Option<f64>) -> bool {
        let now = self.observation.at;
        self.continue_operation(now);
        self.reveal_samples(now);

        let is_due = self.operation.is_none() && self.next_decision <= now;
        let has_scaled = if is_due { self.decide(now) } else { false };

        let tick_end = now + TICK;
        self.measure_tick(rate, tick_end);
        self.observation.at = tick_end;
        has_scaled
    }

    /// As at DigitalOcean, a sample only becomes visible after a delay.
    fn reveal_samples(&mut self, now: Timestamp) {
        while self.delayed.front().is_some_and(|sample| sample.at + METRICS_DELAY <= now) {
            self.observation.history.extend(self.delayed.pop_front());
            self.record_readings();
            self.forget_old_samples();
        }
    }

    /// Trims the observation to the recent past, like a real one. The policy may read all of it for
    /// each decision, so otherwise a replay of twice as many days would take four times as long.
    fn forget_old_samples(&mut self) {
        // Some rules count samples, and so reach back across a gap in the traffic.
        let kept_time = self.policy.stabilization_down.saturating_add(KEPT_MARGIN);
        let kept_steps = kept_time.as_secs() / METRICS_STEP.as_secs();
        let kept_samples = usize::try_from(kept_steps).unwrap_or(usize::MAX);
        let history = &mut self.observation.history;
        history.drain(..history.len().saturating_sub(kept_samples));

        if let Some(newest) = self.observation.requests.last()
            && let Ok(oldest_at) = newest.at.checked_sub(FORECAST_RANGE + KEPT_MARGIN)
        {
            Arc::make_mut(&mut self.observation.requests).forget_before(oldest_at);
        }
    }

    /// Adds a tick to the current step. A complete step becomes a sample.
    fn measure_tick(&mut self, rate: Option<f64>, tick_end: Timestamp) {
        self.step.add(
            rate,
            self.observation.members.len(),
            self.droplets.capacity,
            self.bottlenecks,
        );
        if self.step.ticks == TICKS_PER_STEP {
            let completed = std::mem::take(&mut self.step);
            self.record_usages(&completed, tick_end);
            self.delayed.extend(completed.sample(tick_end));
        }
    }

    fn record_usages(&mut self, step: &ReplayStep, at: Timestamp) {
        if self.bottlenecks.imbalance.droplet.is_none() {
            return;
        }
        for member in &self.observation.members {
            let sum = if member.role == Role::Base { step.busiest_cpu } else { step.usual_cpu };
            let series = self.usages.entry(member.droplet.id).or_default().entry(Metric::Cpu);
            series.or_default().merge([Sample { at, value: sum / step.ticks as f64 * 100.0 }]);
        }
    }

    fn count(&self) -> Count {
        let serving = self.observation.members.len();
        let changing = match self.operation {
            Some(ReplayedOperation::Start { count, .. }) => count,
            Some(ReplayedOperation::Remove { .. }) => 1,
            None => 0,
        };
        Count { serving, billed: serving + changing, is_at_maximum: self.is_at_maximum }
    }

    fn continue_operation(&mut self, now: Timestamp) {
        match self.operation {
            Some(ReplayedOperation::Start { count, until }) if until <= now => {
                for _ in 0..count {
                    let id = self.observation.members.len() as u64;
                    let clone = cluster::member(&self.spec, id, now, self.droplets.price);
                    self.observation.members.push(clone);
                }
                self.operation = None;
            }
            Some(ReplayedOperation::Remove { left, until }) if until <= now => {
                self.remove(left, now);
            }
            _ => {}
        }
    }

    /// Starts to remove the newest droplet, if any are left to remove.
    fn remove(&mut self, count: usize, now: Timestamp) {
        if count == 0 {
            self.operation = None;
            return;
        }
        self.observation.members.pop();
        self.operation =
            Some(ReplayedOperation::Remove { left: count - 1, until: now + REMOVAL_TIME });
    }

    /// Makes a scaling decision and applies it. Returns true if scaling started.
    fn decide(&mut self, now: Timestamp) -> bool {
        self.next_decision = now + DECISION_INTERVAL;
        let policy = self.policy.in_force(&self.observation);
        let (room, _) = policy.room(&self.observation, &self.spec);
        self.is_at_maximum = room == 0;
        if policy.targets.is_empty() {
            self.update_readings(&policy);
        }

        let past = Past { droplets: &self.usages, ..Past::UNKNOWN };
        let mut diagnosis = diagnose(&self.observation, &self.spec, &policy, past);
        if let Some(limit) = &self.bottlenecks.limit
            && !policy.targets.is_empty()
        {
            diagnosis.assume_limit(limit, &self.observation, &policy);
        }
        let decision = decide_after(&diagnosis, &self.observation, &self.spec, &policy);
        self.unused_forecast = UnusedForecast::find(&decision, &self.observation, &policy);
        match decision.action {
            ScalingAction::NoChange => return false,
            ScalingAction::Up => {
                self.operation = Some(ReplayedOperation::Start {
                    count: decision.change(),
                    until: now + START_TIME,
                });
            }
            ScalingAction::Down => self.remove(decision.change(), now),
        }
        self.observation.cooldown_tags = vec![CooldownTag { at: now }];
        true
    }

    fn record_readings(&mut self) {
        let Some(sample) = self.observation.history.last() else { return };
        if self.policy.forecast != ForecastMode::Off
            && let Some(requests) = sample.values.get(&Metric::Requests)
        {
            let total = Sample { at: sample.at, value: requests.value * sample.serving };
            Arc::make_mut(&mut self.observation.requests).merge([total]);
        }

        for (metric, series) in METRICS.iter().zip(&mut self.series) {
            let value = sample.values.get(metric).map(|estimate| estimate.value);
            series.merge(value.map(|value| Sample { at: sample.at, value }));
        }
    }

    /// Calculates the means that thresholds are compared with, like the observer: from samples
    /// since the last scaling.
    fn update_readings(&mut self, policy: &Policy) {
        let window = self.spec.timing.metrics_window.max(METRICS_STEP * 2);
        let since = self.observation.last_scaled_at().unwrap_or_default();

        let mut of_balancer = BTreeMap::new();
        let mut of_droplets = BTreeMap::new();
        for (metric, series) in METRICS.into_iter().zip(&self.series) {
            if !policy.metrics().any(|used| used == metric) {
                continue;
            }
            let Some(reading) = series.recent_mean(since, window) else { continue };
            if metric.scope() == Scope::LoadBalancer {
                of_balancer.insert(metric, reading);
            } else {
                of_droplets.insert(metric, reading);
            }
        }

        self.observation.cluster_readings = of_balancer;
        for member in &mut self.observation.members {
            member.readings.clone_from(&of_droplets);
        }
    }
}

/// Returns how many droplets this rate keeps fully busy, rounded up.
#[expect(
    clippy::cast_possible_truncation,
    clippy::cast_sign_loss,
    reason = "limited by the caller"
)]
fn busy_droplets(rate: f64, droplets: Droplets) -> usize {
    (rate / droplets.capacity).ceil() as usize
}

/// Returns a sample with the means of CPU usage (from 0 to 1), load and requests.
#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a count of droplets")]
fn load_sample(at: Timestamp, serving: f64, [cpu, load, requests]: [f64; 3]) -> LoadSample {
    let values = [(Metric::Cpu, cpu * 100.0), (Metric::Load, load), (Metric::Requests, requests)];
    let values = values.map(|(metric, value)| (metric, Estimate::exact(value))).into();
    LoadSample { at, serving, reporting: serving as usize, missing: 0, values }
}

/// Sums over the ticks of a metrics step.
#[derive(Default)]
struct ReplayStep {
    ticks: usize,
    known: usize,
    serving: f64,
    cpu: f64,
    busiest_cpu: f64,
    usual_cpu: f64,
    load: f64,
    requests: f64,
}

impl ReplayStep {
    fn add(&mut self, rate: Option<f64>, serving: usize, capacity: f64, bottlenecks: &Bottlenecks) {
        self.ticks += 1;
        let Some(rate) = rate else { return };
        let serving = serving as f64;
        let load = rate / (capacity * serving);
        self.known += 1;
        self.serving += serving;
        let busiest = bottlenecks.imbalance.busiest_share(load);
        self.cpu += load.min(1.0) + (busiest.min(1.0) - load.min(1.0)) / serving;
        self.busiest_cpu += busiest.min(1.0);
        self.usual_cpu += load.min(1.0);
        self.load += load + (busiest - load) / serving;
        self.requests += load.min(1.0) * capacity;
    }

    /// Returns the sample, unless some of the traffic is unknown.
    fn sample(self, at: Timestamp) -> Option<LoadSample> {
        let mean = |sum: f64| sum / self.ticks as f64;
        let means = [self.cpu, self.load, self.requests].map(mean);
        (self.known == self.ticks).then(|| load_sample(at, mean(self.serving), means))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::Timing;

    const TICKS_PER_DAY: usize = 2880;

    #[test]
    fn the_past_that_each_decision_reads_stops_growing() {
        let sample =
            |step: i64| Sample { at: Timestamp::from_second(step * 120).unwrap(), value: 100.0 };
        let traffic = Traffic::new(&(0..720).map(sample).collect::<Vec<_>>()).unwrap();
        let droplets = Droplets { capacity: 100.0, price: None };
        let bottlenecks = Bottlenecks::default();
        let spec = ClusterSpec::watched("", Timing::default());
        let policy = Policy { forecast: ForecastMode::Full, ..Policy::default() };
        let mut replay = Replay::new(&traffic, droplets, &bottlenecks, &spec, &policy);
        // Decisions would only make the test slow.
        replay.next_decision = Timestamp::MAX;

        let mut samples_after = |days: usize| {
            for _ in 0..days * TICKS_PER_DAY {
                replay.advance(Some(100.0));
            }
            (replay.observation.history.len(), replay.observation.requests.samples().len())
        };
        let (loads, requests) = samples_after(15);
        assert!((45..=100).contains(&loads), "{loads}");
        assert!(requests > 14 * TICKS_PER_DAY / TICKS_PER_STEP, "{requests}");
        assert_eq!(samples_after(1), (loads, requests));
    }
}
