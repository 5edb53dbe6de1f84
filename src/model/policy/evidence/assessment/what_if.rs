//! Asks the real rule what it would do if the traffic moved to another rate and stayed there. A
//! formula would have to repeat the forecast, the room for peaks and every hold.

use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::Timestamp;

use super::CapacityEstimate;
use super::processors::is_settled;
use super::ruler::Condition;
use super::traffic::rate_at;
use crate::model::cluster::{
    DropletId, Estimate, LoadSample, Metric, Observation, Projection, Reading, Responses, Sample,
    Series, last, quantile,
};
use crate::model::policy::evidence::diagnosis::{Evidence, Past};
use crate::model::policy::rule::stepwise;
use crate::model::policy::{Decision, decide_after};

/// How many recent samples a simulation starts from. Their median evens out noise.
const REFERENCE_SAMPLES: usize = 5;

/// Returns true if more requests raise a metric in proportion.
pub(super) fn follows_requests(metric: Metric) -> bool {
    metric.projection() == Projection::Shared
        && !stepwise::applies_to(metric)
        && metric.own_kind().is_none()
}

pub(super) struct WhatIf<'a> {
    pub evidence: Evidence<'a>,
    pub capacity: &'a CapacityEstimate,
    /// For how many steps of the metrics the traffic stays.
    pub steps: u32,
    /// The conditions on other metrics that are taken to be met.
    pub assumed: &'a [Condition],
}

impl WhatIf<'_> {
    pub fn decide(&self, rate: f64) -> Option<Decision> {
        let Evidence { spec, policy, past, .. } = self.evidence;
        let mut future = self.evidence.observation.clone();
        let mut sample = future.history.last()?.clone();
        let times: Vec<Timestamp> =
            (1..=self.steps).map(|step| sample.at + policy.metrics_step * step).collect();
        future.at += policy.metrics_step * self.steps;
        future.live = None;
        sample.serving = self.capacity.serving as f64;
        // The newest sample may still lack the droplets, whose source can be slower.
        sample.reporting += std::mem::take(&mut sample.missing);

        let mut droplets = BTreeMap::<DropletId, BTreeMap<Metric, Series>>::new();
        for metric in policy.metrics() {
            let shifts = self.shifts(metric, rate);
            let mean_in = |sample: &LoadSample| Some(sample.values.get(&metric)?.value);
            let Some(mean) = self.project(metric, &shifts, mean_in) else { continue };
            sample.values.entry(metric).or_insert(Estimate::exact(mean)).value = mean;
            future.cluster_readings.insert(metric, Reading { value: mean, at: future.at });

            for member in &mut future.members {
                let Some(known) = past.series(member.droplet.id, metric) else { continue };
                let value_in = |sample: &LoadSample| {
                    if is_settled(member, sample.at, self.evidence) {
                        known.at(sample.at)
                    } else {
                        None
                    }
                };
                let value = self.project(metric, &shifts, value_in).unwrap_or(mean);

                let mut series = known.clone();
                series.merge(times.iter().map(|&at| Sample { at, value }));
                droplets.entry(member.droplet.id).or_default().insert(metric, series);
                member.readings.insert(metric, Reading { value: mean, at: future.at });
            }
        }
        future.history.extend(times.iter().map(|&at| LoadSample { at, ..sample.clone() }));
        self.add_traffic(&mut future, rate, &times);

        let past = Past { droplets: &droplets, ..past };
        let diagnosis = Evidence { observation: &future, past, ..self.evidence }.diagnose();
        Some(decide_after(&diagnosis, &future, spec, policy))
    }

    /// Returns recent samples, each with what the rate would add to a droplet's value in it.
    fn shifts(&self, metric: Metric, rate: f64) -> Vec<(&LoadSample, f64)> {
        let history = self.evidence.observation.history.iter().rev();
        let known = history.filter(|sample| sample.values.contains_key(&metric));
        if !follows_requests(metric) {
            return known.take(1).map(|sample| (sample, 0.0)).collect();
        }
        let shifts = known.filter_map(|sample| Some((sample, self.shift(metric, sample, rate)?)));
        shifts.take(REFERENCE_SAMPLES).collect()
    }

    /// Returns what `rate` would add to a droplet's value. Jobs and idle usage do not grow.
    fn shift(&self, metric: Metric, sample: &LoadSample, rate: f64) -> Option<f64> {
        let Evidence { observation, past, .. } = self.evidence;
        let rate_then = rate_at(sample.at, self.evidence).filter(|rate| *rate > 0.0)?;
        let growth = rate / rate_then * sample.serving / self.capacity.serving as f64;

        let settled =
            observation.serving().filter(|member| is_settled(member, sample.at, self.evidence));
        let values =
            settled.filter_map(|member| past.series(member.droplet.id, metric)?.at(sample.at));
        let usual = quantile(values, 50).unwrap_or(sample.values.get(&metric)?.value);
        let idle = if metric == Metric::Cpu { self.capacity.idle_percent } else { 0.0 };
        Some((usual - idle).max(0.0) * (growth - 1.0))
    }

    fn project(
        &self,
        metric: Metric,
        shifts: &[(&LoadSample, f64)],
        value_in: impl Fn(&LoadSample) -> Option<f64>,
    ) -> Option<f64> {
        if let Some(condition) = self.assumed.iter().find(|condition| condition.metric == metric) {
            return Some(condition.calm_value());
        }

        let values = shifts.iter().filter_map(|(sample, shift)| Some(value_in(sample)? + shift));
        let value = quantile(values, 50)?.max(0.0);
        Some(if metric == Metric::Cpu { value.min(100.0) } else { value })
    }

    /// Adds the requests, and responses that are as good as the last ones.
    fn add_traffic(&self, future: &mut Observation, rate: f64, times: &[Timestamp]) {
        Arc::make_mut(&mut future.requests)
            .merge(times.iter().map(|&at| Sample { at, value: rate }));

        let Some(responses) = &mut future.responses else { return };
        let recent = last(responses, REFERENCE_SAMPLES);
        let Some(error_share) = quantile(recent.iter().map(Responses::error_share), 0) else {
            return;
        };
        let p95_ms = quantile(recent.iter().filter_map(|step| step.p95_ms), 0);
        let all = rate * self.evidence.policy.metrics_step.as_secs_f64();

        responses.retain(|step| times.first().is_some_and(|first| step.at < *first));
        for &at in times {
            responses.push(Responses {
                at,
                all,
                server_errors: all * error_share,
                client_errors: 0.0,
                p95_ms,
            });
        }
    }
}
