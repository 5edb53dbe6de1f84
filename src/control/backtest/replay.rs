//! Lets a policy scale a modelled cluster through past traffic.
//!
//! All droplets are alike and share the requests evenly. CPU usage grows with the requests until a
//! droplet is fully busy, and the requests beyond that are lost. Nothing fails. The constants below
//! are the rest of the model.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::traffic::{TICK, Traffic, duration};
use super::{ReplayOutcome, cluster};
use crate::model::cluster::{
    CloneSpec, ClusterSpec, Estimate, LoadSample, Marker, Member, Metric, Observation, Price,
    Reading, Sample, Scope, Series,
};
use crate::model::policy::{ForecastMode, Policy, ScalingAction, ScalingMode, Thresholds, decide};

/// The time from the request for a droplet until it serves. Several start at the same time.
pub const START_TIME: Duration = Duration::from_secs(90);

/// The time from when a droplet leaves the load balancer until it is deleted. Several are removed
/// one after another.
pub const REMOVAL_TIME: Duration = Duration::from_secs(60);

/// The time between two samples of the metrics.
pub const METRICS_STEP: Duration = Duration::from_secs(120);

/// The time until a sample can be read.
pub const METRICS_DELAY: Duration = Duration::from_secs(90);

/// The time between two decisions, as with `auto --watch`.
pub const DECISION_INTERVAL: Duration = Duration::from_secs(60);

/// The metrics that the model has.
pub const METRICS: [Metric; 3] = [Metric::Cpu, Metric::Load, Metric::Requests];

/// Each replay starts with this much constant traffic, so that the number of droplets at the start
/// fits the policy.
const WARM_UP_TICKS: usize = 240;

const TICKS_PER_STEP: usize = 4;

/// The droplets of the modelled cluster.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Droplets {
    /// The requests per second that keep one droplet fully busy.
    pub capacity: f64,
    /// The price of a droplet, if it is known.
    pub price: Option<Price>,
}

/// Returns the part of a policy that can be replayed, or `None` if there is none. It acts where the
/// configured one only advises.
pub fn replayable(policy: &Policy) -> Option<Policy> {
    let has_targets = !policy.targets.is_empty();
    let known = |thresholds: &Thresholds| -> Thresholds {
        thresholds
            .iter()
            .filter(|(metric, _)| METRICS.contains(metric))
            .map(|(metric, value)| (*metric, *value))
            .collect()
    };
    let policy = Policy {
        scale_up: if has_targets { Thresholds::new() } else { known(&policy.scale_up) },
        scale_down: if has_targets { Thresholds::new() } else { known(&policy.scale_down) },
        targets: known(&policy.targets),
        own_metrics: [].into(),
        fast_path: false,
        mode: if policy.mode == ScalingMode::Advise { ScalingMode::Auto } else { policy.mode },
        forecast: if policy.forecast == ForecastMode::Advise {
            ForecastMode::Off
        } else {
            policy.forecast
        },
        // The configured cluster may be a simulation with a faster clock.
        metrics_step: METRICS_STEP,
        stale_after: policy.stale_after.max(METRICS_STEP * 5),
        ..policy.clone()
    };
    let has_metrics = policy.metrics().next().is_some();
    has_metrics.then_some(policy)
}

/// Lets a policy scale a cluster through this traffic. Forecasts also use the `earlier` requests
/// per second.
pub fn replay(
    traffic: &Traffic,
    earlier: &[Sample],
    droplets: Droplets,
    spec: &ClusterSpec,
    policy: &Policy,
) -> ReplayOutcome {
    let first = traffic.rates.iter().flatten().next().copied();
    let warm_up = std::iter::repeat_n(first, WARM_UP_TICKS);
    let mut replay = Replay::new(traffic, droplets, spec, policy);
    if policy.forecast != ForecastMode::Off {
        let start = replay.observation.at;
        let earlier = earlier.iter().take_while(|sample| sample.at <= start);
        replay.observation.requests = Arc::new(Series::new(earlier.copied()));
    }
    let mut ticks = Vec::with_capacity(traffic.rates.len());
    let mut changes = 0;
    for (tick, rate) in warm_up.chain(traffic.rates.iter().copied()).enumerate() {
        let is_changed = replay.advance(rate);
        if tick >= WARM_UP_TICKS {
            changes += usize::from(is_changed);
            ticks.push(replay.count());
        }
    }
    ReplayOutcome::new(traffic, droplets, &ticks, Some(changes))
}

/// How many droplets there are during a tick.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Count {
    /// Droplets that handle requests.
    pub serving: usize,
    /// All droplets, including those that start or are being removed.
    pub billed: usize,
    /// Whether no more may be added.
    pub is_at_maximum: bool,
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
    spec: ClusterSpec,
    policy: &'a Policy,
    observation: Observation,
    operation: Option<ReplayedOperation>,
    next_decision: Timestamp,
    is_at_maximum: bool,
    step: ReplayStep,
    /// Samples that cannot be read yet.
    delayed: VecDeque<LoadSample>,
    /// The samples that can be read, for thresholds.
    series: [Series; METRICS.len()],
}

impl<'a> Replay<'a> {
    fn new(traffic: &Traffic, droplets: Droplets, spec: &ClusterSpec, policy: &'a Policy) -> Self {
        // All droplets are alike.
        // The model has a load balancer, whatever the cluster has.
        let spec = ClusterSpec {
            clone: CloneSpec::default(),
            load_balancer: "model".to_owned(),
            ..spec.clone()
        };
        let start = traffic.start.checked_sub(duration(WARM_UP_TICKS)).unwrap_or(traffic.start);
        let first = traffic.rates.iter().flatten().next().copied().unwrap_or_default();
        let count = busy_droplets(first, droplets).clamp(policy.min, policy.max.max(policy.min));
        Self {
            droplets,
            policy,
            observation: cluster::observe(&spec, start, count, droplets.price),
            operation: None,
            next_decision: start,
            spec,
            is_at_maximum: false,
            step: ReplayStep::default(),
            delayed: VecDeque::new(),
            series: Default::default(),
        }
    }

    /// Lets a tick pass. Returns true if scaling started.
    fn advance(&mut self, rate: Option<f64>) -> bool {
        let now = self.observation.at;
        self.continue_operation(now);
        while self.delayed.front().is_some_and(|sample| sample.at + METRICS_DELAY <= now) {
            self.observation.history.extend(self.delayed.pop_front());
            self.record_readings();
        }
        let is_due = self.operation.is_none() && self.next_decision <= now;
        let is_changed = is_due && self.decide(now);
        let end = now + TICK;
        self.step.add(rate, self.observation.members.len(), self.droplets.capacity);
        if self.step.ticks == TICKS_PER_STEP {
            self.delayed.extend(std::mem::take(&mut self.step).sample(end));
        }
        self.observation.at = end;
        is_changed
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
                let first = self.observation.members.len() as u64;
                let new = (first..)
                    .take(count)
                    .map(|id| cluster::member(&self.spec, id, now, self.droplets.price));
                self.observation.members.extend(new);
                self.operation = None;
            }
            Some(ReplayedOperation::Remove { left, until }) if until <= now => {
                self.remove(left, now)
            }
            _ => {}
        }
    }

    /// Starts to remove the newest droplet, if any are left to remove.
    fn remove(&mut self, count: usize, now: Timestamp) {
        self.operation = count.checked_sub(1).map(|left| {
            self.observation.members.pop();
            ReplayedOperation::Remove { left, until: now + REMOVAL_TIME }
        });
    }

    fn decide(&mut self, now: Timestamp) -> bool {
        self.next_decision = now + DECISION_INTERVAL;
        let policy = self.policy.in_force(&self.observation);
        self.is_at_maximum = policy.room(&self.observation, &self.spec).0 == 0;
        if policy.targets.is_empty() {
            self.update_readings(&policy);
        }
        let decision = decide(&self.observation, &self.spec, &policy);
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
        self.observation.markers = vec![Marker { at: now }];
        true
    }

    fn record_readings(&mut self) {
        let Some(sample) = self.observation.history.last() else { return };
        if let Some(requests) = sample
            .values
            .get(&Metric::Requests)
            .filter(|_| self.policy.forecast != ForecastMode::Off)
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
        let readings = METRICS
            .iter()
            .zip(&self.series)
            .filter(|(metric, _)| policy.metrics().any(|m| m == **metric));
        let readings: Vec<(Metric, Reading)> = readings
            .filter_map(|(metric, series)| Some((*metric, series.recent_mean(since, window)?)))
            .collect();
        let (of_balancer, of_droplets): (Vec<_>, Vec<_>) =
            readings.into_iter().partition(|(metric, _)| metric.scope() == Scope::LoadBalancer);
        self.observation.cluster_readings = of_balancer.into_iter().collect();
        let set = |member: &mut Member| member.readings = of_droplets.iter().copied().collect();
        self.observation.members.iter_mut().for_each(set);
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
    load: f64,
    requests: f64,
}

impl ReplayStep {
    fn add(&mut self, rate: Option<f64>, serving: usize, capacity: f64) {
        self.ticks += 1;
        let Some(rate) = rate else { return };
        let serving = serving as f64;
        let load = rate / (capacity * serving);
        self.known += 1;
        self.serving += serving;
        self.cpu += load.min(1.0);
        self.load += load;
        self.requests += load.min(1.0) * capacity;
    }

    /// Returns the sample, unless some of the traffic is unknown.
    fn sample(self, at: Timestamp) -> Option<LoadSample> {
        let mean = |sum: f64| sum / self.ticks as f64;
        let means = [self.cpu, self.load, self.requests].map(mean);
        (self.known == self.ticks).then(|| load_sample(at, mean(self.serving), means))
    }
}
