//! Judges the droplets of a new version.
//!
//! `evidence` compares the responses with a `baseline` from before the release. `overload` and
//! `overrun` exclude the samples that are explained by full processors or by busy application
//! workers. `suspicion` tracks responses that may be worse until enough good ones follow, `broken`
//! rejects a canary early if it fails every request, and `quiet` adds up the errors of a site with
//! little traffic. `missing_pages` distinguishes a version with missing pages from a scanner's
//! client errors, and `blame` says who may be at fault for server errors.

pub(super) mod baseline;
pub(super) mod blame;
mod broken;
pub(super) mod evidence;
mod missing_pages;
pub(super) mod overload;
mod overrun;
mod quiet;
mod suspicion;

use super::Rollout;
use crate::model::cluster::{
    FEW_RESPONSES, Health, Member, Metric, Observation, Problem, ReleaseFailure, Responses, Role,
    Timing, Trial, Unchecked, Verdict, elapsed, last,
};
use baseline::Baseline;
use overload::SortedSamples;

/// A new droplet must pass this many health checks in a row.
pub const CHECKS: usize = 3;

/// How many of the last samples are read during a release.
pub(crate) const JUDGED_STEPS: u32 = 60;

/// A value that is higher by this factor is worth a remark.
const WORSE: f64 = 1.25;

/// The metrics that are compared, and the smallest difference that is worth a remark.
const COMPARED: [(Metric, f64); 3] =
    [(Metric::Cpu, 10.0), (Metric::Load, 0.2), (Metric::Memory, 10.0)];

/// On a quiet site, responses may arrive this many samples later than health checks.
const QUIET_RESPONSE_LAG: usize = 2;

/// This long after its boot, a droplet has failed if its health is still unknown or unsteady.
const LONGEST_CANARY_S: u64 = 3600;

/// Lists the metrics in which the new droplets are clearly worse than the others. That alone does
/// not reject their version. Response times are only compared if the load is similar to before.
pub fn differences(observation: &Observation, is_load_similar: bool) -> Vec<String> {
    let (new_droplets, old_droplets): (Vec<&Member>, Vec<&Member>) = observation
        .serving()
        .filter(|member| member.role != Role::Guest)
        .partition(|member| member.replaces.is_some());

    let mut found = Vec::new();
    for (metric, least_difference) in COMPARED {
        if let Some(new_mean) = mean(&new_droplets, metric)
            && let Some(old_mean) = mean(&old_droplets, metric)
            && new_mean > old_mean * WORSE
            && new_mean - old_mean > least_difference
        {
            found.push(describe_difference(metric, new_mean, old_mean));
        }
    }

    if is_load_similar
        && let Some(trial) = &observation.trial
        && let Some(before) = trial.response_time_before
        && let Some(since) = trial.response_time_since
        && since > before * WORSE
    {
        found.push(describe_difference(Metric::ResponseTime, since, before));
    }
    found
}

fn mean(members: &[&Member], metric: Metric) -> Option<f64> {
    let values: Vec<f64> =
        members.iter().filter_map(|member| Some(member.readings.get(&metric)?.value)).collect();
    if values.is_empty() {
        return None;
    }
    Some(values.iter().sum::<f64>() / values.len() as f64)
}

fn describe_difference(metric: Metric, value: f64, usual: f64) -> String {
    format!("{} {} instead of {}", metric.title(), metric.format(value), metric.format(usual))
}

/// Returns how many health checks in a row a droplet has passed during the release.
pub(super) fn passed_checks(member: &Member, observation: &Observation) -> usize {
    observation
        .trial
        .as_ref()
        .and_then(|trial| trial.passed_checks.get(&member.droplet.id))
        .copied()
        .unwrap_or_default()
}

/// Returns the problem that was found while the trial was read. That comes after all other metrics.
fn canary_problem(observation: &Observation) -> Option<&Problem> {
    observation.problems.last().filter(|problem| matches!(problem, Problem::MetricsUnread { .. }))
}

/// Says that the trial has no response times, and why, as further sentences. Empty if it has them.
pub(crate) fn remark_on_times(observation: &Observation) -> String {
    times_error(observation)
        .map_or_default(|error| format!(". Response times are not checked: {error}"))
}

fn times_error(observation: &Observation) -> Option<&String> {
    let trial = observation.trial.as_ref()?;
    let samples = || trial.before.iter().chain(&trial.between).chain(&trial.since);
    let lacks_times = samples().next().is_some() && samples().all(|sample| sample.p95_ms.is_none());
    match canary_problem(observation) {
        Some(Problem::MetricsUnread { error, .. }) if lacks_times => Some(error),
        _ => None,
    }
}

/// What the health check says about a new droplet so far.
pub(super) enum CheckResult {
    Passed,
    Pending,
    Failed(ReleaseFailure),
}

impl Rollout<'_> {
    /// Fails if health or error counts cannot be read. That neither speaks for a version nor
    /// against it.
    pub(super) fn require_metrics(&self) -> Result<(), Problem> {
        let Observation { trial, problems, members, .. } = self.observation;
        if !self.spec.has_load_balancer() {
            let broken_check =
                problems.iter().find(|problem| matches!(problem, Problem::CheckCannotRun { .. }));
            return match broken_check {
                Some(problem) => Err(problem.clone()),
                None => Ok(()),
            };
        }

        if trial.is_none() {
            return match canary_problem(self.observation) {
                Some(problem) => Err(problem.clone()),
                None => Ok(()),
            };
        }

        if members.iter().all(|member| member.health == Health::Unknown) {
            return Err(Problem::MetricsUnread {
                sources: vec!["the load balancer".to_owned()],
                error: "it reports the health of no droplet".to_owned(),
            });
        }
        Ok(())
    }

    /// Returns whether a new droplet is healthy. To pass, it must also be proven, which means that
    /// it has served for long enough.
    pub(super) fn check_health(&self, clone: &Member, is_proven: bool) -> CheckResult {
        if is_proven && clone.is_in_rotation() && self.counts_as_healthy(clone) {
            return CheckResult::Passed;
        }
        match self.health_failure(clone) {
            Some(failure) => CheckResult::Failed(failure),
            None => CheckResult::Pending,
        }
    }

    fn counts_as_healthy(&self, clone: &Member) -> bool {
        let has_no_check = !self.spec.has_load_balancer() && self.spec.clone.check.is_none();
        clone.health == Health::Healthy || (clone.health == Health::Unknown && has_no_check)
    }

    fn health_failure(&self, clone: &Member) -> Option<ReleaseFailure> {
        let name = || clone.droplet.name.clone();
        let failure = if !clone.is_in_rotation() {
            ReleaseFailure::Stopped { name: name() }
        } else if (clone.health == Health::Unhealthy || self.stays_unsteady(clone))
            && !self.is_overrun(clone)
        {
            ReleaseFailure::Unhealthy { name: name() }
        } else if self.is_health_overdue(clone) {
            ReleaseFailure::HealthUnknown { name: name() }
        } else {
            return None;
        };

        if self.spec.has_load_balancer() {
            Some(failure)
        } else {
            Some(ReleaseFailure::Worker { name: name() })
        }
    }

    fn is_canary_time_over(&self, clone: &Member) -> bool {
        let observation = self.observation;
        let age = elapsed(observation.booted_at(clone), observation.at);
        age.saturating_sub(observation.preparation_time()).as_secs() > LONGEST_CANARY_S
    }

    /// Returns true if a droplet still misses too many checks to be proven, and no overload explains it.
    fn stays_unsteady(&self, clone: &Member) -> bool {
        clone.health == Health::Healthy
            && passed_checks(clone, self.observation) == 0
            && self.is_canary_time_over(clone)
            && self.sorted_samples().overloaded.is_empty()
    }

    /// Returns true if a droplet's health should have been reported by now, and never was.
    fn is_health_overdue(&self, clone: &Member) -> bool {
        let observation = self.observation;
        let was_reported = self.spec.has_load_balancer() && passed_checks(clone, observation) > 0;
        clone.health == Health::Unknown
            && self.is_canary_time_over(clone)
            && !was_reported
            && self.require_metrics().is_ok()
    }

    /// Judges new droplets whose responses have raised no suspicion. `None` if it is too early.
    pub(super) fn judge(&self, successors: &[&Member]) -> Option<Verdict> {
        let observation = self.observation;
        let samples = self.sorted_samples();
        // During an overload, a droplet may never pass several checks in a row.
        let needed_checks = if samples.is_overload_lasting() { 1 } else { CHECKS };

        let mut is_health_pending = false;
        for clone in successors {
            // Checks that could not be read say nothing about the droplet.
            let is_proven =
                observation.trial.is_none() || passed_checks(clone, observation) >= needed_checks;
            match self.check_health(clone, is_proven) {
                CheckResult::Failed(failure) => return Some(Verdict::Fails(failure)),
                CheckResult::Pending => is_health_pending = true,
                CheckResult::Passed => {}
            }
        }
        if is_health_pending {
            return None;
        }

        let trial = observation.trial.as_ref()?;
        if samples.is_overload_lasting() {
            return self.judge_responses(trial, &[]);
        }
        if self.awaits_responses(trial, since_joining(&trial.since, trial), successors) {
            return None;
        }
        if self.awaits_end_of_overload(&samples, trial) {
            return None;
        }
        self.judge_responses(trial, since_joining(&samples.counted, trial))
    }

    /// Returns true if there are too few samples, and more can be expected.
    fn awaits_responses(
        &self,
        trial: &Trial,
        samples: &[Responses],
        successors: &[&Member],
    ) -> bool {
        let needed = self.samples_needed();
        let has_traffic = !trial.before.is_empty() || !samples.is_empty();
        let is_early = successors
            .iter()
            .any(|clone| passed_checks(clone, self.observation) < needed + response_lag(trial));
        samples.len() < needed && has_traffic && is_early
    }

    /// Returns how many samples a verdict needs. Without `doubt_minutes`, only a clear failure
    /// counts, and the first sample is too incomplete to show one, so one more is needed.
    pub(super) fn samples_needed(&self) -> usize {
        if self.policy.release.doubt_minutes.is_none() { CHECKS + 1 } else { CHECKS }
    }

    /// Returns true if an overload has left the canary with too few samples that count. A later
    /// batch goes on without them, because its version has passed once.
    fn awaits_end_of_overload(&self, samples: &SortedSamples, trial: &Trial) -> bool {
        let longest_silence = self.duration_of_steps(CHECKS + response_lag(trial));
        let is_recent =
            |sample: &Responses| elapsed(sample.at, self.observation.at) < longest_silence;
        self.is_at_canary()
            && !samples.overloaded.is_empty()
            && samples.counted.len() < self.samples_needed()
            && trial.since.last().is_some_and(is_recent)
    }

    fn judge_responses(&self, trial: &Trial, samples: &[Responses]) -> Option<Verdict> {
        let baseline = Baseline::new(trial, self);
        let sum = Responses::sum(last(samples, CHECKS));
        let requests = sum.map_or(0.0, |sum| sum.all * baseline.share);
        let unchecked = self.unchecked(requests);

        let is_strict = self.record.is_strict && self.is_at_canary();
        let lacks_times =
            self.policy.release.slowdown.is_some() && times_error(self.observation).is_some();
        if is_strict && (unchecked.is_some() || lacks_times) {
            return Some(Verdict::Fails(ReleaseFailure::Strict));
        }
        if let Some(why) = unchecked {
            return Some(Verdict::NotChecked(why));
        }

        // Without any response, there is no verdict yet.
        let responses = sum?;
        Some(Verdict::Works {
            requests,
            before: baseline.errors_before(),
            since: responses.error_share(),
        })
    }

    /// Returns true unless the droplets have lately had more requests than before the release.
    pub fn is_load_similar(&self) -> bool {
        let Some(trial) = &self.observation.trial else { return true };
        let baseline = Baseline::new(trial, self);
        !last(&trial.since, CHECKS).iter().any(|sample| baseline.has_load_risen(sample))
    }

    /// Says why a trial that starts now will not be able to judge the responses.
    pub fn expected_unchecked(&self) -> Option<Unchecked> {
        if !self.is_at_canary() {
            return None;
        }
        let requests = match self.observation.recent_responses(&self.spec.timing) {
            Some(recent) => recent.iter().map(|sample| sample.all).sum(),
            None => f64::INFINITY,
        };
        let serving_with_canary = self.observation.serving().count() + 1;
        self.unchecked(requests / serving_with_canary as f64)
    }

    fn unchecked(&self, requests: f64) -> Option<Unchecked> {
        let limits = &self.policy.release;
        if !self.spec.has_load_balancer() {
            Some(Unchecked::NoLoadBalancer)
        } else if let Some(balancer) = &self.observation.load_balancer
            && !balancer.forwards_http
        {
            Some(Unchecked::NoHttp)
        } else if limits.error_rise.is_none() {
            Some(Unchecked::Off)
        } else if requests < limits.min_requests.unwrap_or(1.0) {
            Some(Unchecked::FewRequests)
        } else {
            None
        }
    }
}

/// Returns how many samples later than the health checks the responses may arrive. On a busy site, a
/// missing sample can only be late.
pub(super) fn response_lag(trial: &Trial) -> usize {
    let newest = trial.since.last().or(trial.between.last()).or(trial.before.last());
    if newest.is_some_and(|sample| sample.all >= FEW_RESPONSES) {
        Timing::LONGEST_DELAY_STEPS as usize
    } else {
        QUIET_RESPONSE_LAG
    }
}

/// Returns the samples since the newest droplets joined, or all of them if that is unknown.
pub(super) fn since_joining<'a>(samples: &'a [Responses], trial: &Trial) -> &'a [Responses] {
    let Some(joined_at) = trial.joined_at else { return samples };
    let first = samples.partition_point(|sample| sample.at < joined_at);
    &samples[first..]
}
