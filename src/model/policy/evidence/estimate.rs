//! Estimates what another number of droplets would mean for the current traffic.

use crate::model::cluster::{
    DropletId, Estimate, LoadSample, Metric, Observation, Projection, elapsed,
};
use crate::model::policy::rule::evaluate::compare_with_thresholds;
use crate::model::policy::rule::forecast::planned_limit;
use crate::model::policy::rule::stepwise;
use crate::model::policy::rule::target::{
    PEAK_ALLOWANCE, droplets_at_target, hidden_load, is_saturated, round_up,
};
use crate::model::policy::{Decision, ForecastMode, Policy, RemainingLoad};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LoadLevel {
    Fine,
    /// Above the target, or above the threshold for scaling up.
    AboveTarget,
    Overloaded,
}

/// The busiest metric if the current traffic were shared by another number of droplets.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct LoadEstimate {
    pub metric: Metric,
    /// The mean over the droplets that serve now.
    pub now: f64,
    /// The mean afterwards. For overloaded CPUs it can exceed 100%, so it is not worth showing.
    pub after: f64,
    /// The target, or the threshold for scaling up.
    pub target: Option<f64>,
    /// How `after` compares with the target and with an overload.
    pub level: LoadLevel,
    /// How many droplets keep the metrics at their targets. `None` without a target, or if full
    /// CPUs hide a part of the load.
    pub needed: Option<usize>,
}

impl LoadEstimate {
    /// Estimates the load of this many serving droplets. Returns `None` without enough fresh data.
    /// Full CPUs only give a lower bound, so they can only prove overload.
    pub fn of(observation: &Observation, policy: &Policy, serving: usize) -> Option<Self> {
        let serving_now = observation.serving().count();
        if serving == 0 || serving_now == 0 {
            return None;
        }

        let loads: Vec<SharedLoad> = shared_metrics(observation, policy)
            .filter_map(|metric| SharedLoad::measure(metric, observation, policy))
            .collect();
        let busiest = loads.iter().max_by(|left, right| {
            let by_level = left.level(serving).cmp(&right.level(serving));
            by_level.then(left.needed().cmp(&right.needed()))
        })?;

        let level = busiest.level(serving);
        let is_lower_bound = loads.iter().any(|load| is_saturated(load.metric, load.mean));
        if is_lower_bound && level != LoadLevel::Overloaded {
            return None;
        }

        let metric = busiest.metric;
        let now = busiest.mean_with(serving_now);
        Some(Self {
            metric,
            now: if metric == Metric::Cpu { now.min(100.0) } else { now },
            after: busiest.mean_with(serving),
            target: busiest.target,
            level,
            needed: if is_lower_bound { None } else { busiest.needed_with(&loads) },
        })
    }

    /// Estimates the load once these droplets have left. Behind a load balancer, [`RemainingLoad`]
    /// decides about the processors.
    pub fn without(
        leaving: &[DropletId],
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Self> {
        let staying = observation.serving().filter(|member| !leaving.contains(&member.droplet.id));
        let by_count = Self::of(observation, policy, staying.count());
        let Some(cpu) = RemainingLoad::without(leaving, observation, policy) else {
            return by_count;
        };

        let target = target_of(Metric::Cpu, policy);
        let level = if cpu.is_overloaded() {
            LoadLevel::Overloaded
        } else if cpu.is_tight() || target.is_some_and(|target| cpu.after_percent > target) {
            LoadLevel::AboveTarget
        } else {
            LoadLevel::Fine
        };
        if let Some(other) = by_count
            && other.metric != Metric::Cpu
            && other.level >= level
        {
            return by_count;
        }
        Some(Self {
            metric: Metric::Cpu,
            now: cpu.now_percent,
            after: cpu.after_percent,
            target,
            level,
            needed: by_count
                .and_then(|estimate| estimate.needed)
                .filter(|needed| level != LoadLevel::Overloaded || *needed > cpu.remaining),
        })
    }

    /// Takes the needed droplets from a full forecast, which plans for more load than the target.
    pub fn following(mut self, decision: &Decision) -> Self {
        if self.needed.is_some() && decision.has_full_forecast() {
            self.needed = decision.any_forecast().map(|forecast| forecast.droplets);
        }
        self
    }

    /// Updates the estimate with the live CPU usage, which is newer. The level never falls.
    pub fn with_live_cpu(self, percent: f64) -> Self {
        if self.metric != Metric::Cpu || self.now <= 0.0 {
            return self;
        }
        let after = self.after * percent / self.now;
        let live =
            SharedLoad { metric: self.metric, mean: after, serving: 1.0, target: self.target };
        let level = live.level(1).max(self.level);
        let needed = if level == self.level { self.needed } else { None };
        Self { now: percent, after, level, needed, ..self }
    }

    pub fn is_fine(&self) -> bool {
        self.level == LoadLevel::Fine
    }

    pub fn is_overloaded(&self) -> bool {
        self.level == LoadLevel::Overloaded
    }
}

impl Observation {
    /// Returns samples for the metrics that only have readings. A sample names how many droplets have
    /// shared the load, so it also serves for estimates about another set of droplets.
    pub(crate) fn readings_as_samples(&self, policy: &Policy) -> Vec<LoadSample> {
        let mut samples = Vec::new();
        for metric in shared_metrics(self, policy) {
            if SharedLoad::of_samples(metric, self, policy).is_none()
                && let Some(load) = SharedLoad::of_readings(metric, self, policy)
            {
                samples.push(LoadSample {
                    at: self.at,
                    serving: load.serving,
                    reporting: self.serving().count(),
                    missing: 0,
                    values: [(metric, Estimate::exact(load.mean))].into(),
                });
            }
        }
        samples
    }
}

/// Like [`droplets_at_target`], for the mean that a full forecast really plans for.
pub(crate) fn droplets_as_planned(
    policy: &Policy,
    metric: Metric,
    value: f64,
    serving: f64,
) -> Option<f64> {
    let droplets = droplets_at_target(policy, metric, value, serving)?;
    if policy.forecast != ForecastMode::Full || metric.own_kind().is_some() {
        return Some(droplets);
    }

    let target = *policy.targets.get(&metric)?;
    Some(droplets * target / planned_limit(metric, target))
}

/// Returns the target of a metric, or its threshold for scaling up.
fn target_of(metric: Metric, policy: &Policy) -> Option<f64> {
    let targets = if policy.targets.is_empty() { &policy.scale_up } else { &policy.targets };
    targets.get(&metric).copied()
}

/// Returns the metrics that fall in proportion when droplets are added.
fn shared_metrics(observation: &Observation, policy: &Policy) -> impl Iterator<Item = Metric> {
    let mut metrics: Vec<Metric> = policy.metrics().collect();
    // Full CPUs delay requests whatever the policy is. For queue workers they can be normal.
    if observation.load_balancer.is_some() && !metrics.contains(&Metric::Cpu) {
        metrics.push(Metric::Cpu);
    }
    metrics.retain(|metric| metric.projection() == Projection::Shared);
    metrics.into_iter().filter(|metric| !stepwise::applies_to(*metric))
}

/// The mean of a metric, and the number of droplets that shared the load when it was measured.
pub(super) struct SharedLoad {
    metric: Metric,
    pub mean: f64,
    pub serving: f64,
    pub target: Option<f64>,
}

impl SharedLoad {
    pub fn measure(metric: Metric, observation: &Observation, policy: &Policy) -> Option<Self> {
        // Unlike readings, samples stay valid when droplets come and go.
        Self::of_samples(metric, observation, policy)
            .or_else(|| Self::of_readings(metric, observation, policy))
    }

    fn of_samples(metric: Metric, observation: &Observation, policy: &Policy) -> Option<Self> {
        let target = target_of(metric, policy);
        let newest = observation.history.iter().rfind(|sample| sample.values.contains_key(&metric));
        if let Some(sample) = newest
            && elapsed(sample.at, observation.at) <= policy.stale_after
            && sample.share_known(metric) >= 0.5
            && sample.serving > 0.0
        {
            let mean = sample.values.get(&metric)?.value;
            return Some(Self { metric, mean, serving: sample.serving, target });
        }
        None
    }

    fn of_readings(metric: Metric, observation: &Observation, policy: &Policy) -> Option<Self> {
        let target = target_of(metric, policy);
        let readings = compare_with_thresholds(metric, observation, policy);
        if readings.known * 2 < readings.serving {
            return None;
        }
        let serving = observation.serving().count() as f64;
        Some(Self { metric, mean: readings.value?, serving, target })
    }

    pub fn mean_with(&self, droplets: usize) -> f64 {
        self.mean * self.serving / droplets as f64
    }

    /// Like [`Self::mean_with`], with the load that full processors hide, as a decision quotes it.
    pub fn expected_with(&self, droplets: usize) -> f64 {
        if (self.serving - droplets as f64).abs() <= 0.01 {
            return self.mean;
        }

        let mean = self.mean_with(droplets) * hidden_load(self.metric, self.mean);
        if self.metric == Metric::Cpu { mean.min(100.0) } else { mean }
    }

    fn needed(&self) -> Option<usize> {
        Some(round_up(self.mean * self.serving / self.target?))
    }

    /// Returns what the most demanding target needs, unless this metric would still be overloaded.
    fn needed_with(&self, all: &[Self]) -> Option<usize> {
        let needed = all.iter().filter_map(Self::needed).max()?;
        (self.level(needed) != LoadLevel::Overloaded).then_some(needed)
    }

    fn level(&self, droplets: usize) -> LoadLevel {
        let mean = self.mean_with(droplets);
        let target = self.target.unwrap_or(f64::INFINITY);
        let is_overloaded = match self.metric {
            Metric::Cpu => is_saturated(Metric::Cpu, mean),
            // Up to a load of 1, no process waits for a processor.
            Metric::Load => mean > target.max(1.0),
            _ => mean > target * PEAK_ALLOWANCE,
        };

        if is_overloaded {
            LoadLevel::Overloaded
        } else if mean > target {
            LoadLevel::AboveTarget
        } else {
            LoadLevel::Fine
        }
    }
}
