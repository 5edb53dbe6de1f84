//! Judges the droplets of a new version.

use std::time::Duration;

use super::Rollout;
use super::baseline::Baseline;
use super::suspicion::Suspicion;
use crate::model::cluster::{
    Health, Member, Metric, Observation, Problem, ReleaseFailure, Responses, Role, Unchecked,
    Verdict, elapsed, last,
};

/// A new droplet must pass this many health checks in a row.
pub const CHECKS: usize = 3;

/// How many of the last samples are read during a release.
pub(crate) const JUDGED_STEPS: u32 = 60;

/// A value that is higher by this factor is worth a remark.
const WORSE: f64 = 1.25;

/// This long after its boot, a droplet has failed if only the health of others is reported.
const LONGEST_TRIAL_S: u64 = 3600;

/// Describes in what the new droplets are clearly worse than the others. That alone does not reject
/// their version.
pub fn differences(observation: &Observation) -> Vec<String> {
    let mean = |metric: Metric, is_new: bool| {
        let members = observation
            .serving()
            .filter(|member| member.role != Role::Guest && member.replaces.is_some() == is_new);
        let values: Vec<f64> =
            members.filter_map(|member| Some(member.readings.get(&metric)?.value)).collect();
        (!values.is_empty()).then(|| values.iter().sum::<f64>() / values.len() as f64)
    };
    let compare = |(metric, least): (Metric, f64)| {
        let (new, old) = (mean(metric, true)?, mean(metric, false)?);
        let is_worse = new > old * WORSE && new - old > least;
        is_worse.then(|| {
            format!("{} {} instead of {}", metric.title(), metric.format(new), metric.format(old))
        })
    };
    let mut found: Vec<String> = [(Metric::Cpu, 10.0), (Metric::Load, 0.2), (Metric::Memory, 10.0)]
        .into_iter()
        .filter_map(compare)
        .collect();
    let trial = observation.trial.as_ref();
    if let Some((before, since)) =
        trial.and_then(|trial| trial.response_time_before.zip(trial.response_time_since))
        && since > before * WORSE
    {
        let metric = Metric::ResponseTime;
        found.push(format!(
            "{} {} instead of {}",
            metric.title(),
            metric.format(since),
            metric.format(before)
        ));
    }
    found
}

/// Returns how many health checks in a row a new droplet has passed.
pub(super) fn passed_checks(new: &Member, observation: &Observation) -> usize {
    observation
        .trial
        .as_ref()
        .and_then(|trial| trial.passed_checks.get(&new.droplet.id))
        .copied()
        .unwrap_or_default()
}

/// Returns the problem that was found while the trial was read. That comes after all other metrics.
fn trial_problem(observation: &Observation) -> Option<&Problem> {
    observation.problems.last().filter(|problem| matches!(problem, Problem::MetricsUnread { .. }))
}

/// Says that the trial has no response times, and why, as further sentences. Empty if it has them.
pub(crate) fn remark_on_times(observation: &Observation) -> String {
    times_error(observation)
        .map(|error| format!(". Response times are not checked: {error}"))
        .unwrap_or_default()
}

fn times_error(observation: &Observation) -> Option<&String> {
    let trial = observation.trial.as_ref()?;
    let samples = || trial.before.iter().chain(&trial.between).chain(&trial.since);
    let lacks_times = samples().next().is_some() && samples().all(|sample| sample.p95_ms.is_none());
    match trial_problem(observation) {
        Some(Problem::MetricsUnread { error, .. }) if lacks_times => Some(error),
        _ => None,
    }
}

/// What the responses say about a version so far.
pub(super) enum Evidence {
    Fine,
    Doubt(ReleaseFailure),
    Against(ReleaseFailure),
}

impl Rollout<'_> {
    /// Fails if health or error counts cannot be read. That neither speaks for a version nor
    /// against it.
    pub(super) fn require_metrics(&self) -> Result<(), Problem> {
        let Observation { trial, problems, members, .. } = self.observation;
        let problem = if !self.spec.has_load_balancer() {
            problems
                .iter()
                .find(|problem| matches!(problem, Problem::CheckCannotRun { .. }))
                .cloned()
        } else if trial.is_none() {
            trial_problem(self.observation).cloned()
        } else {
            members.iter().all(|member| member.health == Health::Unknown).then(|| {
                Problem::MetricsUnread {
                    sources: vec!["the load balancer".to_owned()],
                    error: "it reports the health of no droplet".to_owned(),
                }
            })
        };
        problem.map_or(Ok(()), Err)
    }

    /// Returns whether a new droplet is healthy, or `None` as long as that is unknown.
    pub(super) fn check_health(
        &self,
        new: &Member,
        is_proven: bool,
    ) -> Option<Result<(), ReleaseFailure>> {
        let name = || new.droplet.name.clone();
        let age = elapsed(self.observation.booted_at(new), self.observation.at);
        let is_late =
            age.saturating_sub(self.observation.preparation_time()).as_secs() > LONGEST_TRIAL_S;
        let has_no_check = !self.spec.has_load_balancer() && self.spec.clone.check.is_empty();
        let was_reported =
            self.spec.has_load_balancer() && passed_checks(new, self.observation) > 0;
        let failure = match new.health {
            _ if !new.is_in_rotation() => ReleaseFailure::Stopped { name: name() },
            Health::Unhealthy => ReleaseFailure::Unhealthy { name: name() },
            Health::Healthy if is_proven => return Some(Ok(())),
            Health::Unknown if is_proven && has_no_check => return Some(Ok(())),
            Health::Unknown if is_late && !was_reported && self.require_metrics().is_ok() => {
                ReleaseFailure::HealthUnknown { name: name() }
            }
            _ => return None,
        };
        Some(Err(if self.spec.has_load_balancer() {
            failure
        } else {
            ReleaseFailure::Worker { name: name() }
        }))
    }

    /// Three bad samples in a row speak against a version. If they are only worse together, it is
    /// in doubt, but not for ever.
    pub(super) fn evidence(&self) -> Evidence {
        let Some(trial) = self.observation.trial.as_ref().filter(|_| self.is_judged()) else {
            return Evidence::Fine;
        };
        let (baseline, step) = (Baseline::new(trial, self), self.spec.timing.metrics_step);
        let recent = last(&trial.since, CHECKS);
        let limits = &self.policy.release;
        let suspicion =
            Suspicion::find(&trial.since, &baseline, limits.min_requests.unwrap_or(1.0));
        let Some(Suspicion { since, failure, .. }) = suspicion else { return Evidence::Fine };
        if recent.len() == CHECKS && recent.iter().all(|sample| baseline.is_clearly_worse(sample)) {
            return Evidence::Against(failure);
        }
        let Some(minutes) = limits.doubt_minutes else { return Evidence::Fine };
        let patience = Duration::from_secs_f64(minutes * 60.0).min(step * (JUDGED_STEPS - 10));
        if elapsed(since, self.observation.at) >= patience && self.require_metrics().is_ok() {
            Evidence::Against(failure)
        } else {
            Evidence::Doubt(failure)
        }
    }

    /// Returns the verdict about new droplets against which the responses say nothing, or `None` as
    /// long as there is none.
    pub(super) fn judge(&self, new: &[&Member]) -> Option<Verdict> {
        let observation = self.observation;
        // Checks that could not be read say nothing about the droplet.
        let is_proven =
            |new: &Member| observation.trial.is_none() || passed_checks(new, observation) >= CHECKS;
        let health: Vec<_> = new.iter().map(|new| self.check_health(new, is_proven(new))).collect();
        if let Some(failure) = health.iter().find_map(|health| health.clone()?.err()) {
            return Some(Verdict::Fails(failure));
        }
        let trial = observation.trial.as_ref().filter(|_| !health.contains(&None))?;
        let samples =
            &trial.since[trial.since.partition_point(|sample| Some(sample.at) < trial.joined_at)..];
        // The first sample is only partly theirs, so it cannot show a clear failure. Responses can
        // also arrive later than checks.
        let needed = CHECKS + usize::from(self.policy.release.doubt_minutes.is_none());
        let may_come = !(trial.before.is_empty() && samples.is_empty())
            && new.iter().any(|new| passed_checks(new, observation) < needed + 2);
        if samples.len() < needed && may_come {
            return None;
        }
        let (baseline, sum) = (Baseline::new(trial, self), Responses::sum(last(samples, CHECKS)));
        let requests = sum.map_or(0.0, |sum| sum.all * baseline.share);
        let is_strict = self.record.is_strict && self.is_trial();
        let lacks_times =
            self.policy.release.slowdown.is_some() && times_error(observation).is_some();
        Some(match self.unchecked(requests) {
            why if is_strict && (why.is_some() || lacks_times) => {
                Verdict::Fails(ReleaseFailure::Strict)
            }
            Some(why) => Verdict::NotChecked(why),
            None => Verdict::Works {
                requests,
                before: baseline.errors_before(),
                since: sum?.error_share(),
            },
        })
    }

    /// Says why a trial that starts now will not be able to judge the responses.
    pub fn expected_unchecked(&self) -> Option<Unchecked> {
        let recent = self.observation.recent_responses(&self.spec.timing);
        let all =
            recent.map_or(f64::INFINITY, |recent| recent.iter().map(|sample| sample.all).sum());
        self.unchecked(all / (self.observation.serving().count() + 1) as f64)
            .filter(|_| self.is_trial())
    }

    fn unchecked(&self, requests: f64) -> Option<Unchecked> {
        let limits = &self.policy.release;
        if !self.spec.has_load_balancer() {
            Some(Unchecked::NoLoadBalancer)
        } else if self
            .observation
            .load_balancer
            .as_ref()
            .is_some_and(|balancer| !balancer.forwards_http)
        {
            Some(Unchecked::NoHttp)
        } else if limits.error_rise.is_none() {
            Some(Unchecked::Off)
        } else {
            (requests < limits.min_requests.unwrap_or(1.0)).then_some(Unchecked::FewRequests)
        }
    }
}
