//! Since when a scale-up has been due. The samples tell that, so a single `status` knows it, too.
//! In doubt the answer is a later time, because it is used to blame another machine.

use jiff::Timestamp;

use crate::model::cluster::{LoadSample, Observation, Timing, elapsed};
use crate::model::policy::rule::target::hidden_load;
use crate::model::policy::{Decision, Policy, Rule, ScalingAction, Vote};

/// The factor by which a load must exceed its target before an addition is certainly due.
const TOLERANCE: f64 = 1.06;

/// Means and metrics that add one droplet at a time need up to this many samples to react.
const SAMPLES_TO_REACT: usize = 3;

impl Decision {
    /// Returns the time from which autoscaling could have added a droplet. `min` is a minimum that
    /// has applied all the time.
    pub(crate) fn scale_up_due_since(
        &self,
        observation: &Observation,
        policy: &Policy,
        timing: &Timing,
        min: usize,
    ) -> Option<Timestamp> {
        if self.action != ScalingAction::Up {
            return None;
        }

        let mut starts = Vec::new();
        for rule in self.rules.iter().filter(|rule| rule.vote == Vote::Up) {
            starts.extend(self.first_busy_sample(rule, observation, policy));
        }
        if self.current < min {
            let is_too_few = |sample: &LoadSample| Some(sample.serving.ceil() < min as f64);
            starts.extend(unbroken_run(observation, policy, is_too_few).first());
        }

        // A sample arrives up to one step after its time.
        let known_at = starts.into_iter().min()?.checked_add(policy.metrics_step).ok()?;
        Some(known_at.max(last_hold_ended_at(observation, policy, timing)))
    }

    fn first_busy_sample(
        &self,
        rule: &Rule,
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Timestamp> {
        let metric = rule.metric;
        let value_of = |sample: &LoadSample| Some(sample.values.get(&metric)?.value);

        if let Some(need) = rule.need.filter(crate::model::policy::Need::is_shared) {
            let needs_more = |sample: &LoadSample| {
                let value = value_of(sample)?;
                let load = value * hidden_load(metric, value) * sample.serving;
                let droplets = sample.serving.max(self.current as f64);
                Some(load > droplets * need.limit() * TOLERANCE)
            };
            return unbroken_run(observation, policy, needs_more).first().copied();
        }

        let limit = rule.target.or(rule.up)?;
        let is_busy = |sample: &LoadSample| Some(metric.is_busier(value_of(sample)?, limit));
        unbroken_run(observation, policy, is_busy).get(SAMPLES_TO_REACT - 1).copied()
    }
}

/// Returns the times of the newest samples that all pass a test, oldest first. The test returns
/// `None` for a sample of other metrics.
fn unbroken_run(
    observation: &Observation,
    policy: &Policy,
    test: impl Fn(&LoadSample) -> Option<bool>,
) -> Vec<Timestamp> {
    let mut times = Vec::new();
    let mut next_at = observation.at;
    for sample in observation.history.iter().rev() {
        let Some(passes) = test(sample) else { continue };
        if !passes || elapsed(sample.at, next_at) > policy.stale_after {
            break;
        }
        times.push(sample.at);
        next_at = sample.at;
    }
    times.reverse();
    times
}

/// Returns when the last thing ended that may have kept autoscaling from adding a droplet.
fn last_hold_ended_at(observation: &Observation, policy: &Policy, timing: &Timing) -> Timestamp {
    let mut ends = Vec::new();
    // A cooldown tag is deleted soon, but a new droplet shows that the cluster was scaled, too.
    let created_at = observation.members.iter().map(|member| observation.booted_at(member)).max();
    if let Some(scaled_at) = observation.last_scaled_at().max(created_at) {
        ends.extend(scaled_at.checked_add(policy.scaling_interval).ok());
    }
    // A new clone counts as capacity until it is late, and its addition holds the lock that long.
    for clone in observation.members.iter().filter(|member| member.lacks_confirmation()) {
        let late_at = clone.droplet.expected_healthy_at(timing);
        ends.extend(late_at.map(|at| at.min(observation.at)));
    }
    ends.extend(observation.pauses.iter().map(|pause| pause.until));
    ends.extend(observation.backoffs.iter().map(|backoff| backoff.until));
    for limits in &observation.limits {
        ends.extend([limits.at, limits.until]);
    }
    ends.into_iter().filter(|end| *end <= observation.at).max().unwrap_or_default()
}
