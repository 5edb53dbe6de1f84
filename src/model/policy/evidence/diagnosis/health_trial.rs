//! Most droplets fail the health check, and overload does not explain that. The check, or something
//! that it needs, may be broken, so one clone at a time finds out whether new ones pass it.

use std::time::Duration;

use jiff::Timestamp;

use super::retry::{FIRST_WAIT, TrialStep};
use super::{Evidence, processor_share};
use crate::model::cluster::{Health, MassFailure, Member, Metric, Role, elapsed, last, quantile};
use crate::model::policy::evidence::levels::CROWDED_SHARE;
use crate::model::policy::rule::evaluate::fresh_reading;
use crate::model::policy::{Reason, Refusal, Rule, Vote};

/// Below this share of the processors, a clone that fails as well shows that more would not help.
const LOW_SHARE: f64 = 0.5;

/// The longest failure whose start is known. Older health results may not have been read.
const KNOWN_FAILURE: Duration = Duration::from_mins(80);

#[derive(Debug, Clone)]
pub struct HealthTrial {
    pub failure: MassFailure,
    pub step: TrialStep,
}

impl HealthTrial {
    pub(super) fn find(evidence: Evidence<'_>) -> Option<Self> {
        let observation = evidence.observation;
        // Without a load balancer, `Observation::is_check_suspect` decides instead.
        observation.load_balancer.as_ref()?;
        let failure = observation.mass_failure()?;
        let load = classify_load(evidence)?;

        if let Some(clone) = observation.members.iter().find(|member| member.is_pending()) {
            let step = TrialStep::Running { name: clone.droplet.name.clone() };
            return Some(Self { failure, step });
        }

        let step = match newest_clone_of_failure(evidence) {
            // A healthy new clone proves that the health check works.
            Some(clone) if clone.health == Health::Healthy => return None,
            Some(clone) if clone.health == Health::Unknown => {
                TrialStep::Running { name: clone.droplet.name.clone() }
            }
            _ if load == Load::Moderate => TrialStep::Due,
            Some(clone) => after_failure_of(clone, evidence),
            None => TrialStep::next(failure_start(evidence), evidence),
        };
        Some(Self { failure, step })
    }

    /// Returns false if an addition for this reason is about load after all.
    pub fn limits(&self, reason: &Reason, rules: &[Rule]) -> bool {
        let is_any_serving = self.failure.failing < self.failure.checked;
        let is_rest_busy = is_any_serving && rules.iter().any(|rule| rule.vote == Vote::Up);
        // Live samples are newer than those that show a low load.
        !is_rest_busy && !matches!(reason, Reason::Surge { .. })
    }

    /// Returns why no clone is added now.
    pub fn refusal(&self) -> Option<Refusal> {
        match &self.step {
            TrialStep::Due => None,
            TrialStep::Running { name } => {
                Some(Refusal::BeingCreated { droplets: vec![name.clone()] })
            }
            TrialStep::Failed { .. } | TrialStep::Waiting { .. } => {
                Some(Refusal::MassFailure(self.failure))
            }
        }
    }
}

fn after_failure_of(clone: &Member, evidence: Evidence<'_>) -> TrialStep {
    let Evidence { observation, spec, .. } = evidence;
    // A clone that has passed before may be the only one to recover, so the trial keeps it.
    if clone.has_passed_check() {
        return TrialStep::Due;
    }

    let is_requested = false;
    let mut removable = observation.removable(spec, is_requested);
    if clone.is_failing_trial(spec) && removable.any(|other| other.droplet.id == clone.droplet.id) {
        return TrialStep::Failed { id: clone.droplet.id, name: clone.droplet.name.clone() };
    }

    // A person or another rule has added the clone, so it stays.
    match TrialStep::next(failure_start(evidence), evidence) {
        TrialStep::Due => {
            let judged_at = clone.droplet.created_at + spec.timing.health_known();
            TrialStep::after(judged_at, FIRST_WAIT, evidence)
        }
        waiting => waiting,
    }
}

/// Returns the newest clone, if most older droplets were already failing when it was created.
fn newest_clone_of_failure(evidence: Evidence<'_>) -> Option<&Member> {
    let checked = || evidence.observation.members.iter().filter(|member| member.is_in_rotation());
    let clones = checked().filter(|member| member.role == Role::Clone);
    let newest = clones.max_by_key(|clone| (clone.droplet.created_at, clone.droplet.id))?;

    let created_at = newest.droplet.created_at;
    let older = || checked().filter(|member| member.droplet.created_at < created_at);
    let failing = older().filter(|member| member.failing_since.is_some_and(|at| at <= created_at));
    (failing.count() * 2 > older().count()).then_some(newest)
}

/// Returns when the failure began, unless that is too long ago to be known.
fn failure_start(evidence: Evidence<'_>) -> Option<Timestamp> {
    let Evidence { observation, policy, .. } = evidence;
    let starts = observation.members.iter().filter_map(|member| member.failing_since);
    let ages_s = starts.map(|start| elapsed(start, observation.at).as_secs_f64());
    let age = Duration::from_secs_f64(quantile(ages_s, 50)?);
    if age >= policy.paced(KNOWN_FAILURE) { None } else { observation.at.checked_sub(age).ok() }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Load {
    Low,
    Moderate,
}

/// Classifies the load. `None` if the droplets may be overloaded, or if one has no recent data.
fn classify_load(evidence: Evidence<'_>) -> Option<Load> {
    let policy = evidence.policy;
    let mut metrics = policy.processor_metrics();
    if metrics.is_empty() {
        metrics.push(Metric::Cpu);
    }

    let configured = if policy.targets.is_empty() { &policy.scale_up } else { &policy.targets };
    let mut load = Load::Low;
    for metric in metrics {
        let shares = shares(metric, evidence)?;
        let highest = shares.iter().copied().reduce(f64::max)?;
        let crowded = shares.iter().filter(|share| **share >= CROWDED_SHARE).count();
        if crowded * 2 >= shares.len() {
            return None;
        }
        let limit = configured.get(&metric).map_or(1.0, |value| processor_share(metric, *value));
        if highest >= limit.min(LOW_SHARE) {
            load = Load::Moderate;
        }
    }
    Some(load)
}

fn shares(metric: Metric, evidence: Evidence<'_>) -> Option<Vec<f64>> {
    let Evidence { observation, spec, .. } = evidence;
    let read = observation.members.iter().filter(|it| it.is_in_rotation() && it.is_sampled);

    let mut values = Vec::new();
    for member in read {
        let awaits_first_sample =
            elapsed(observation.booted_at(member), observation.at) <= spec.timing.metrics_silent;
        match highest_value(member, metric, evidence) {
            Some(value) => values.push(processor_share(metric, value)),
            None if awaits_first_sample => {}
            None => return None,
        }
    }
    Some(values)
}

/// Returns the highest of a droplet's last samples, because an application that overload has killed
/// is idle. Without them, its reading or the cluster's last complete mean stands in.
fn highest_value(member: &Member, metric: Metric, evidence: Evidence<'_>) -> Option<f64> {
    let Evidence { observation, policy, past, .. } = evidence;
    if let Some(series) = past.series(member.droplet.id, metric) {
        let fresh = last(series.samples(), 2).iter().filter(|sample| evidence.is_fresh(sample.at));
        return fresh.map(|sample| sample.value).reduce(f64::max);
    }
    if let Some(reading) = fresh_reading(member, metric, observation.at, policy) {
        return Some(reading.value);
    }

    let sample = observation.history.last()?;
    if !member.serves() || sample.missing > 0 || !evidence.is_fresh(sample.at) {
        return None;
    }
    Some(sample.values.get(&metric)?.value)
}
