//! Judges the droplets of a new version.

use crate::cluster::{Health, Member, Metric, Observation, ReleaseFailure, Role, Verdict, elapsed};

/// A new droplet must pass this many health checks in a row.
pub const CHECKS: usize = 3;

/// A value that is higher by this factor is worth a remark.
const WORSE: f64 = 1.25;

/// After this time, a droplet whose health is still unknown has failed. Restoring a large snapshot takes up to half an hour.
const LONGEST_TRIAL_S: u64 = 3600;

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

/// Returns whether a new droplet is healthy, or `None` as long as that is unknown.
pub(super) fn check_health(
    new: &Member,
    is_proven: bool,
    observation: &Observation,
) -> Option<Result<(), ReleaseFailure>> {
    let name = new.droplet.name.clone();
    let is_late = elapsed(new.droplet.created_at, observation.at).as_secs() > LONGEST_TRIAL_S;
    match new.health {
        _ if !new.is_in_rotation() => Some(Err(ReleaseFailure::Stopped { name })),
        Health::Unhealthy => Some(Err(ReleaseFailure::Unhealthy { name })),
        Health::Healthy if is_proven => Some(Ok(())),
        _ => is_late.then_some(Err(ReleaseFailure::HealthUnknown { name })),
    }
}

/// Returns how many health checks in a row a new droplet has passed.
pub(super) fn passed_checks(new: &Member, observation: &Observation) -> usize {
    observation.trial.as_ref().and_then(|trial| trial.passed_checks.get(&new.droplet.id)).copied().unwrap_or_default()
}

/// Returns the verdict about new droplets, or `None` as long as there is none.
pub(super) fn judge(new: &[&Member], observation: &Observation) -> Option<Verdict> {
    // Checks that could not be read say nothing about the droplet.
    let is_proven = |new: &Member| observation.trial.is_none() || passed_checks(new, observation) >= CHECKS;
    let health: Vec<_> = new.iter().map(|new| check_health(new, is_proven(new), observation)).collect();
    if let Some(failure) = health.iter().find_map(|health| health.clone()?.err()) {
        return Some(Verdict::Fails(failure));
    }
    let trial = observation.trial.as_ref().filter(|_| !health.contains(&None))?;
    // Without earlier requests, every error counts.
    let (before, since) = (trial.errors_before.unwrap_or_default(), trial.errors_since.unwrap_or_default());
    let share = new.len() as f64 / observation.serving().count().max(1) as f64;
    let is_worse = since - before > share / 2.0;
    Some(if is_worse { Verdict::Fails(ReleaseFailure::Errors { before, since }) } else { Verdict::Works })
}
