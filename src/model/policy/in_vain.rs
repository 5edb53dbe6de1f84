//! Recognises when more clones would be added in vain: all of them fail the health check, or the
//! work only reaches the base droplet. Both follow from the observation alone, so every machine
//! comes to the same result, also after a restart.

use std::time::Duration;

use super::evaluate::fresh_reading;
use super::{Decision, Policy, Reason, Refusal, Rule, ScalingAction, Vote};
use crate::model::cluster::{
    ClusterSpec, Health, MassFailure, Member, Metric, Observation, Role, elapsed,
};

/// Shares of a droplet's processors.
const IDLE_SHARE: f64 = 0.15;
const LOW_SHARE: f64 = 0.5;
const BUSY_SHARE: f64 = 0.7;

/// The start of a longer failure soon leaves the samples that are read.
const LONG_FAILURE: Duration = Duration::from_secs(60 * 60);

/// A younger clone may be idle only because it has just joined.
const SETTLING_TIME: Duration = Duration::from_secs(8 * 60);

/// A base droplet that is busy for less time may be running a backup or an update.
const LASTING_TIME: Duration = Duration::from_secs(15 * 60);

impl Policy {
    /// Returns the metrics of this policy that show how busy a droplet's processors are.
    pub(crate) fn processor_metrics(&self) -> Vec<Metric> {
        self.metrics().filter(|metric| matches!(metric, Metric::Cpu | Metric::Load)).collect()
    }
}

impl Decision {
    /// Returns true if no clone is added because the last one fails the health check, too.
    pub(crate) fn is_held_by_health_check(&self) -> bool {
        let is_mass_failure =
            self.blocked_by.iter().any(|refusal| matches!(refusal, Refusal::MassFailure(_)));
        self.wanted == ScalingAction::Up && is_mass_failure
    }
}

fn processor_share(metric: Metric, value: f64) -> f64 {
    if metric == Metric::Cpu { value / 100.0 } else { value }
}

/// Returns a mass failure that overload does not explain, and that a new clone has not helped.
pub(super) fn failure_without_load(
    rules: &[Rule],
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Option<MassFailure> {
    // Without a load balancer, `Observation::is_check_suspect` decides instead.
    observation.load_balancer.as_ref()?;
    let failure = observation.mass_failure()?;

    let is_rest_busy =
        observation.serving().next().is_some() && rules.iter().any(|rule| rule.vote == Vote::Up);
    if is_rest_busy || !has_new_clone_failed(observation, spec, policy) {
        return None;
    }

    let mut metrics = policy.processor_metrics();
    if metrics.is_empty() {
        metrics.push(Metric::Cpu);
    }
    let is_load_low =
        metrics.into_iter().all(|metric| is_low_everywhere(metric, observation, spec, policy));
    is_load_low.then_some(failure)
}

/// Returns true if the newest clone was created during the failure, and has failed from its start.
fn has_new_clone_failed(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> bool {
    let checked = || observation.members.iter().filter(|member| member.is_in_rotation());
    let clones = checked().filter(|member| member.role == Role::Clone);
    let Some(newest) = clones.max_by_key(|clone| (clone.droplet.created_at, clone.droplet.id))
    else {
        return false;
    };
    let Some(failing_since) = newest.failing_since else { return false };
    if elapsed(failing_since, observation.at) >= policy.paced(LONG_FAILURE) {
        return true;
    }

    let is_created_during_failure = checked()
        .filter_map(|member| member.failing_since)
        .any(|at| at <= newest.droplet.created_at);
    let time_to_join =
        spec.timing.boot + observation.preparation_time() + spec.timing.health_known();
    let fails_from_start = elapsed(observation.booted_at(newest), failing_since) <= time_to_join;
    is_created_during_failure && fails_from_start
}

/// Returns true if every droplet is known to have little load. A silent one may be overloaded.
fn is_low_everywhere(
    metric: Metric,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> bool {
    let configured = if policy.targets.is_empty() { &policy.scale_up } else { &policy.targets };
    let limit = configured
        .get(&metric)
        .map_or(LOW_SHARE, |value| processor_share(metric, *value).min(LOW_SHARE));

    let mut is_measured = false;
    for member in
        observation.members.iter().filter(|member| member.is_in_rotation() && member.is_sampled)
    {
        let awaits_first_sample =
            elapsed(observation.booted_at(member), observation.at) <= spec.timing.metrics_silent;
        match last_value(member, metric, observation, policy) {
            Some(value) if processor_share(metric, value) < limit => is_measured = true,
            None if awaits_first_sample => {}
            Some(_) | None => return false,
        }
    }
    is_measured
}

/// Returns a droplet's reading. Serving droplets have none just after scaling, so their last
/// complete mean stands in.
fn last_value(
    member: &Member,
    metric: Metric,
    observation: &Observation,
    policy: &Policy,
) -> Option<f64> {
    if let Some(reading) = fresh_reading(member, metric, observation.at, policy) {
        return Some(reading.value);
    }

    let sample = observation.history.last()?;
    let is_stale = elapsed(sample.at, observation.at) > policy.stale_after;
    if !member.serves() || sample.missing > 0 || is_stale {
        return None;
    }
    Some(sample.values.get(&metric)?.value)
}

/// A base droplet that is busy beside idle clones. The load balancer would spread its requests
/// evenly, so this work does not come through it.
pub(crate) struct BusyBase<'a> {
    pub base: &'a Member,
    pub metric: Metric,
    pub value: f64,
    /// The healthy clones that have had time to get requests. Never empty.
    clones: Vec<&'a Member>,
    /// The sum of their values.
    clones_total: f64,
}

impl<'a> BusyBase<'a> {
    pub fn find(observation: &'a Observation, policy: &Policy) -> Option<Self> {
        policy
            .processor_metrics()
            .into_iter()
            .find_map(|metric| Self::find_by(metric, observation, policy))
    }

    fn find_by(metric: Metric, observation: &'a Observation, policy: &Policy) -> Option<Self> {
        // This needs a load balancer, because one long job keeps a single queue worker busy.
        observation.load_balancer.as_ref()?;
        let base = observation.base_member().filter(|base| base.serves())?;
        let value = fresh_reading(base, metric, observation.at, policy)?.value;
        if processor_share(metric, value) < BUSY_SHARE {
            return None;
        }

        let clones = settled_clones(observation, policy);
        if clones.is_empty() {
            return None;
        }
        let mut clones_total = 0.0;
        for clone in &clones {
            let reading = fresh_reading(clone, metric, observation.at, policy)?;
            if !is_idle(clone, base, processor_share(metric, reading.value)) {
                return None;
            }
            clones_total += reading.value;
        }
        Some(Self { base, metric, value, clones, clones_total })
    }

    /// Returns true if measurements show that the base droplet is no longer busy alone.
    pub fn has_ended(observation: &Observation, policy: &Policy) -> bool {
        let Some(base) = observation.base_member() else { return false };
        let clones = settled_clones(observation, policy);
        policy.processor_metrics().into_iter().all(|metric| {
            let share_of = |member: &Member| {
                let reading = fresh_reading(member, metric, observation.at, policy)?;
                Some(processor_share(metric, reading.value))
            };
            // Both limits are stricter than those that find the problem: a clone must not be idle
            // even at half its load. Otherwise, a value near a limit would be reported again and
            // again.
            let is_base_calm = share_of(base).is_some_and(|share| share < LOW_SHARE);
            let has_clone_work = clones.iter().any(|clone| {
                share_of(clone).is_some_and(|share| !is_idle(clone, base, share / 2.0))
            });
            is_base_calm || has_clone_work
        })
    }

    /// Returns true if it is no short spike. The past is only known for the whole cluster, so the
    /// part of the idle clones is subtracted.
    pub fn is_lasting(&self, observation: &Observation, policy: &Policy) -> bool {
        let Some(newest) = observation.history.last() else { return false };
        for sample in observation.history.iter().rev() {
            let Some(mean) = sample.values.get(&self.metric) else { return false };
            let base_value = mean.value * sample.serving - self.clones_total;
            if processor_share(self.metric, base_value) < LOW_SHARE {
                return false;
            }
            if elapsed(sample.at, newest.at) >= policy.paced(LASTING_TIME) {
                return true;
            }
        }
        false
    }

    /// Returns true if only the base droplet's values make this decision ask for more clones.
    pub fn is_only_cause(&self, decision: &Decision) -> bool {
        if decision.wanted != ScalingAction::Up
            || !matches!(decision.reason, Reason::Busy { .. } | Reason::Target { .. })
        {
            return false;
        }
        decision
            .rules
            .iter()
            .filter(|rule| rule.vote == Vote::Up)
            .all(|rule| self.have_clones_room(rule))
    }

    fn have_clones_room(&self, rule: &Rule) -> bool {
        // A forecast is about requests that do come through the load balancer.
        if rule.need.is_some_and(|need| need.forecast.is_some()) {
            return false;
        }
        let Some(limit) = rule.target.or(rule.up) else { return false };
        self.clones.iter().all(|clone| {
            clone
                .readings
                .get(&rule.metric)
                .is_some_and(|reading| rule.metric.is_calmer(reading.value, limit))
        })
    }
}

fn settled_clones<'a>(observation: &'a Observation, policy: &Policy) -> Vec<&'a Member> {
    let settling_time = policy.paced(SETTLING_TIME) + observation.preparation_time();
    observation
        .serving()
        .filter(|member| {
            member.role == Role::Clone && member.health == Health::Healthy && member.is_sampled
        })
        .filter(|clone| elapsed(observation.booted_at(clone), observation.at) >= settling_time)
        .collect()
}

/// A clone with more processors than the base droplet does the same work with a smaller share.
fn is_idle(clone: &Member, base: &Member, share: f64) -> bool {
    let size_ratio =
        f64::from(clone.droplet.size.vcpus) / f64::from(base.droplet.size.vcpus.max(1));
    share * size_ratio.max(1.0) <= IDLE_SHARE
}
