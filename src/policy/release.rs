//! Decides about the next step of a release: new droplets first, then a verdict about them, and then the old ones leave.

use std::time::Duration;

use serde::Serialize;

use crate::cluster::{
    ClusterSpec, DropletId, Health, Member, Metric, Observation, Release, ReleaseState, Role, Timing, Version, elapsed,
};

/// A new droplet must pass this many health checks in a row.
pub const CHECKS: usize = 3;

/// A value that is higher by this factor is worth a remark.
const WORSE: f64 = 1.25;

/// After this time, a droplet whose health is still unknown has failed. Restoring a large snapshot takes up to half an hour.
const LONGEST_TRIAL_S: u64 = 3600;

/// The next step of a release.
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseStep {
    /// Create droplets of this version that take the place of these ones.
    Add {
        /// The version.
        version: Version,
        /// The droplets to replace.
        replaced: Vec<DropletId>,
    },
    /// The new droplets have not served long enough.
    Wait,
    /// The new version works.
    Accept,
    /// The new version does not work.
    Reject(ReleaseFailure),
    /// These droplets have been replaced, or are not needed.
    Remove(Vec<DropletId>),
    /// Nothing is left to do.
    Finish,
}

/// The reason why a new version does not work.
#[derive(Debug, Clone, PartialEq, Serialize, thiserror::Error)]
#[serde(rename_all = "snake_case", tag = "failure")]
pub enum ReleaseFailure {
    /// A droplet fails its health check.
    #[error("{name} fails the load balancer's health check")]
    Unhealthy {
        /// The droplet's name.
        name: String,
    },
    /// A droplet is off or has left the load balancer.
    #[error("{name} no longer gets requests")]
    Stopped {
        /// The droplet's name.
        name: String,
    },
    /// The health of a droplet is still unknown.
    #[error("the load balancer does not report the health of {name}")]
    HealthUnknown {
        /// The droplet's name.
        name: String,
    },
    /// The load balancer answers more requests with an error.
    #[error("{:.1}% of all responses are server errors, {:.1}% before", since * 100.0, before * 100.0)]
    Errors {
        /// The share of server errors before, from 0 to 1.
        before: f64,
        /// The share since the new droplets serve.
        since: f64,
    },
}

/// Returns the next step of the running release, or `None` if none is running.
#[must_use]
pub fn next_release_step(observation: &Observation, spec: &ClusterSpec) -> Option<ReleaseStep> {
    let started = observation.releasing?;
    // A start can be interrupted before the release is written.
    let Some(release) = observation.release.as_ref().filter(|release| release.number >= started) else {
        return Some(ReleaseStep::Finish);
    };
    if release.state == ReleaseState::Rejected && release.in_use == release.other {
        return Some(ReleaseStep::Finish);
    }
    let new: Vec<&Member> = observation.replacements().collect();
    if new.iter().any(|member| member.is_unfinished()) {
        return Some(ReleaseStep::Wait);
    }
    let is_rejected = |member: &&&Member| release.other.is_of(&member.droplet, spec) == Some(true);
    let needless: Vec<DropletId> = match release.state {
        ReleaseState::Rejected => new.iter().filter(is_rejected).map(|member| member.droplet.id).collect(),
        ReleaseState::Trial | ReleaseState::Accepted => Vec::new(),
    };
    if !needless.is_empty() {
        return Some(ReleaseStep::Remove(needless));
    }
    if new.is_empty() {
        return Some(replace(release, observation, spec));
    }
    Some(match (judge(&new, observation), release.state) {
        (None, _) => ReleaseStep::Wait,
        (Some(Ok(())), ReleaseState::Trial) => ReleaseStep::Accept,
        (Some(Ok(())), _) => {
            ReleaseStep::Remove(new.iter().map(|member| replaced(member, observation, spec)).collect())
        }
        (Some(Err(_)), ReleaseState::Rejected) => {
            ReleaseStep::Remove(new.iter().map(|member| member.droplet.id).collect())
        }
        (Some(Err(failure)), _) => ReleaseStep::Reject(failure),
    })
}

/// Returns the droplet that leaves: the old one, unless it has to stay.
fn replaced(new: &Member, observation: &Observation, spec: &ClusterSpec) -> DropletId {
    let old = new.replaces.and_then(|id| observation.member(id)).filter(|old| is_replaceable(old, spec));
    old.unwrap_or(new).droplet.id
}

/// Returns true for clones that a release replaces. Those that a person has protected, powered off or detached stay.
#[must_use]
pub fn is_replaceable(member: &Member, spec: &ClusterSpec) -> bool {
    member.role == Role::Clone && member.is_in_rotation() && !member.droplet.is_protected(spec)
}

/// Chooses the droplets to replace next: one for the trial, then a twentieth, and then a fifth of all clones at a time.
fn replace(release: &Release, observation: &Observation, spec: &ClusterSpec) -> ReleaseStep {
    let clones: Vec<&Member> = observation.members.iter().filter(|member| is_replaceable(member, spec)).collect();
    if release.state == ReleaseState::Trial {
        let replaced = clones.first().map(|clone| clone.droplet.id).or(observation.base);
        return ReleaseStep::Add { version: release.other.clone(), replaced: replaced.into_iter().collect() };
    }
    let is_old = |member: &&&Member| match release.state {
        ReleaseState::Rejected => release.other.is_of(&member.droplet, spec) == Some(true),
        _ => release.in_use.is_of(&member.droplet, spec) == Some(false),
    };
    let old: Vec<DropletId> = clones.iter().filter(is_old).map(|member| member.droplet.id).collect();
    if old.is_empty() {
        return ReleaseStep::Finish;
    }
    let count = next_batch(clones.len(), clones.len() - old.len());
    ReleaseStep::Add { version: release.in_use.clone(), replaced: old.into_iter().take(count).collect() }
}

/// Returns how many of this many clones each step of a release replaces, beginning with the trial.
#[must_use]
pub fn release_batches(clones: usize) -> Vec<usize> {
    let (mut batches, mut replaced) = (vec![1], 1);
    while replaced < clones {
        let batch = next_batch(clones, replaced);
        batches.push(batch);
        replaced += batch;
    }
    batches
}

/// Returns about how long a step of a release takes.
#[must_use]
pub fn release_step_duration(timing: &Timing) -> Duration {
    timing.boot / 6 + timing.metrics_step * 5 + timing.drain + timing.shutdown
}

/// Returns how many clones to replace next, if there are this many and some have been replaced already.
fn next_batch(clones: usize, replaced: usize) -> usize {
    let part = if replaced * 20 < clones { 20 } else { 5 };
    clones.div_ceil(part).min(clones - replaced)
}

/// Describes in what the new droplets are clearly worse than the others. That alone does not reject their version.
#[must_use]
pub fn differences(observation: &Observation) -> Vec<String> {
    let mean = |metric: Metric, is_new: bool| {
        let members =
            observation.serving().filter(|member| member.role != Role::Guest && member.replaces.is_some() == is_new);
        let values: Vec<f64> = members.filter_map(|member| Some(member.readings.get(&metric)?.value)).collect();
        (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
    };
    let compare = |(metric, least): (Metric, f64)| {
        let (new, old) = (mean(metric, true)?, mean(metric, false)?);
        let is_worse = new > old * WORSE && new - old > least;
        is_worse.then(|| format!("{} {} instead of {}", metric.title(), metric.format(new), metric.format(old)))
    };
    let mut found: Vec<String> =
        [(Metric::Cpu, 10.0), (Metric::Load, 0.2), (Metric::Memory, 10.0)].into_iter().filter_map(compare).collect();
    let trial = observation.trial.as_ref();
    if let Some((before, since)) = trial.and_then(|trial| trial.response_time_before.zip(trial.response_time_since))
        && since > before * WORSE
    {
        let metric = Metric::ResponseTime;
        found.push(format!("{} {} instead of {}", metric.title(), metric.format(since), metric.format(before)));
    }
    found
}

/// Returns whether new droplets work, or `None` as long as that is unknown.
fn judge(new: &[&Member], observation: &Observation) -> Option<Result<(), ReleaseFailure>> {
    let name = |member: &&&Member| member.droplet.name.clone();
    if let Some(stopped) = new.iter().find(|member| !member.is_in_rotation()) {
        return Some(Err(ReleaseFailure::Stopped { name: name(&stopped) }));
    }
    if let Some(failing) = new.iter().find(|member| member.health == Health::Unhealthy) {
        return Some(Err(ReleaseFailure::Unhealthy { name: name(&failing) }));
    }
    let trial = observation.trial.as_ref()?;
    let passed = |member: &Member| trial.passed_checks.get(&member.droplet.id).copied().unwrap_or_default();
    if let Some(unknown) = new.iter().find(|member| passed(member) < CHECKS) {
        let is_late = elapsed(unknown.droplet.created_at, observation.at).as_secs() > LONGEST_TRIAL_S;
        return is_late.then(|| Err(ReleaseFailure::HealthUnknown { name: name(&unknown) }));
    }
    // Without earlier requests, every error counts.
    let (before, since) = (trial.errors_before.unwrap_or_default(), trial.errors_since.unwrap_or_default());
    let share = new.len() as f64 / observation.serving().count().max(1) as f64;
    let is_worse = since - before > share / 2.0;
    Some(if is_worse { Err(ReleaseFailure::Errors { before, since }) } else { Ok(()) })
}
