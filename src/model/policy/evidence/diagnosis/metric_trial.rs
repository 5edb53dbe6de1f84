//! Memory is above its target. More droplets may not improve it, so each added clone is a trial. Its
//! scaling record tells every machine the value before it. Response times only get such a trial if
//! the load balancer does not count all requests, because `visitors` knows more.

use jiff::Timestamp;

use super::retry::{JUDGED_STEPS, TrialStep, has_fallen};
use super::{Evidence, mean};
use crate::model::cluster::{LoadSample, Member, Metric, Role, ScalingReason, ScalingRecord};
use crate::model::policy::rule::stepwise;

/// The growth in requests at which a trial is inconclusive, so that another clone may be tried.
const GROWN_TRAFFIC: f64 = 1.1;

#[derive(Debug, Clone)]
pub struct MetricTrial {
    pub metric: Metric,
    pub value: f64,
    pub step: TrialStep,
    /// Whether a removal would take the tried clone, which a person may have protected.
    is_next_to_remove: bool,
}

impl MetricTrial {
    /// Returns the trials that hold back an addition. Custom metrics are left to the rule.
    pub(super) fn find_all(evidence: Evidence<'_>) -> Vec<Self> {
        let targets = evidence.policy.targets.iter();
        targets
            .filter(|(metric, _)| stepwise::applies_to(**metric) && metric.own_kind().is_none())
            .filter(|(metric, _)| **metric == Metric::Memory || !evidence.counts_requests())
            .filter_map(|(metric, target)| Self::find(*metric, *target, evidence))
            .collect()
    }

    /// Returns true if the tried clone did not help, and is the one that a removal would take.
    pub(super) fn can_end(&self) -> bool {
        self.is_next_to_remove
    }

    fn find(metric: Metric, target: f64, evidence: Evidence<'_>) -> Option<Self> {
        let value_of = |sample: &LoadSample| Some(sample.values.get(&metric)?.value);
        let history = &evidence.observation.history;
        let newest = history.iter().rfind(|sample| value_of(sample).is_some())?;
        let value = value_of(newest).filter(|value| *value > target)?;
        if !evidence.is_fresh(newest.at) {
            return None;
        }

        let met_target = history.iter().rfind(|it| value_of(it).is_some_and(|old| old <= target));
        let trouble_since = met_target.map(|sample| sample.at);
        let step = match TriedClone::find(metric, trouble_since, evidence) {
            Some(trial) => trial.judge(metric, evidence),
            None => TrialStep::next(trouble_since, evidence),
        };
        let is_requested = false;
        let next = evidence.observation.next_to_remove(evidence.spec, is_requested);
        let is_next_to_remove = matches!(&step, TrialStep::Failed { id, .. }
            if next.is_some_and(|clone| clone.droplet.id == *id));
        (step != TrialStep::Due).then_some(Self { metric, value, step, is_next_to_remove })
    }
}

/// The newest clone, if it was added for the present trouble.
struct TriedClone<'a> {
    clone: &'a Member,
    record: ScalingRecord,
    value_before: f64,
}

impl<'a> TriedClone<'a> {
    fn find(metric: Metric, since: Option<Timestamp>, evidence: Evidence<'a>) -> Option<Self> {
        let Evidence { observation, spec, .. } = evidence;
        let clones = observation.members.iter().filter(|member| member.role == Role::Clone);
        let clone = clones.max_by_key(|clone| (clone.droplet.created_at, clone.droplet.id))?;
        let record = clone.scaling_record(spec)?;
        let ScalingReason::Target { metric: recorded, value: value_before, .. } =
            record.scaling_reason()
        else {
            return None;
        };

        // The clone can only be judged while its first samples are still among those that are read.
        let oldest = observation.at - evidence.policy.metrics_step * 40;
        let is_current = record.at >= since.unwrap_or(oldest).max(oldest);
        let is_working = clone.serves() || clone.is_pending();
        (recorded == metric && is_current && is_working).then_some(Self {
            clone,
            record,
            value_before,
        })
    }

    fn judge(&self, metric: Metric, evidence: Evidence<'_>) -> TrialStep {
        let Evidence { observation, .. } = evidence;
        let name = self.clone.droplet.name.clone();
        let serving = observation.serving().count() as f64;

        // The clone may have joined during the first sample that counts it.
        let samples: Vec<&LoadSample> = observation
            .history
            .iter()
            .filter(|sample| sample.at > self.clone.droplet.created_at)
            .filter(|sample| sample.serving > serving - 0.01 && sample.values.contains_key(&metric))
            .skip(1)
            .take(JUDGED_STEPS)
            .collect();
        if self.clone.is_pending() || samples.len() < JUDGED_STEPS {
            return TrialStep::Running { name };
        }

        let values: Vec<f64> =
            samples.iter().filter_map(|sample| Some(sample.values.get(&metric)?.value)).collect();
        // Memory does not follow the requests, so any clear fall counts.
        let share = if metric == Metric::Memory { 0.0 } else { 1.0 / serving };
        let has_helped = has_fallen(self.value_before, mean(&values), share);
        if has_helped || self.has_traffic_grown(&samples, evidence) {
            return TrialStep::Due;
        }
        TrialStep::Failed { id: self.clone.droplet.id, name }
    }

    fn has_traffic_grown(&self, samples: &[&LoadSample], evidence: Evidence<'_>) -> bool {
        let requests = &evidence.observation.requests;
        let earlier = requests.samples().iter().rev().filter(|sample| sample.at <= self.record.at);
        let before = earlier.take(3).map(|sample| sample.value).reduce(f64::max);
        let after = samples.iter().filter_map(|sample| requests.at(sample.at)).reduce(f64::min);
        before.zip(after).is_some_and(|(before, after)| after >= before * GROWN_TRAFFIC)
    }
}
