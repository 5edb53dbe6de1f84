//! The metrics whose requests fail. Each is tried again with one request after a growing delay, so
//! that an outage of the monitoring leaves the token's requests to scaling.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use super::job::{Job, Span};
use crate::io::cloud::CloudError;
use crate::model::cluster::{DropletId, Metric, Observation, Problem, Timing, elapsed};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Source {
    Droplet(DropletId, Option<Metric>),
    LoadBalancer(Metric),
    Health,
}

/// All requests for the past of a source wait together, but do not hold up its recent samples.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    is_past: bool,
    source: Source,
}

impl Key {
    fn of(job: &Job) -> Self {
        let source = match job {
            Job::Droplet { id, metrics, .. } => Source::Droplet(*id, metrics.first().copied()),
            Job::LoadBalancer { metric, .. } => Source::LoadBalancer(*metric),
            Job::Health { .. } => Source::Health,
        };
        Self { is_past: job.span() != Span::Recent, source }
    }
}

#[derive(Debug)]
struct Failure {
    job: Job,
    error: CloudError,
    count: u32,
    retry_at: Timestamp,
    /// Whether decisions depend on the failing metric.
    is_needed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct FailingSources {
    failures: BTreeMap<Key, Failure>,
    /// Whether other metrics could be read at the last refusal, which rules out a missing scope.
    pub can_read_others: bool,
}

impl FailingSources {
    /// Leaves out the jobs that have to wait.
    pub fn select(&self, mut jobs: Vec<Job>, now: Timestamp) -> Vec<Job> {
        let mut retried = BTreeSet::new();
        jobs.retain(|job| {
            let key = Key::of(job);
            match self.failures.get(&key) {
                Some(failure) => failure.retry_at <= now && retried.insert(key),
                None => true,
            }
        });
        jobs
    }

    pub fn note_success(&mut self, job: &Job) {
        self.failures.remove(&Key::of(job));
    }

    /// `essential` are the metrics of the policy.
    pub fn note_failure(
        &mut self,
        job: Job,
        error: CloudError,
        essential: &[Metric],
        now: Timestamp,
        timing: &Timing,
    ) {
        let key = Key::of(&job);
        let is_needed = match &job {
            _ if key.is_past => false,
            Job::Droplet { metrics, .. } => metrics.iter().any(|it| essential.contains(it)),
            Job::LoadBalancer { .. } | Job::Health { .. } => true,
        };

        // The first failure is tried again at the next refresh.
        let count = self.failures.get(&key).map_or(0, |failure| failure.count).saturating_add(1);
        let doubled = timing.poll.saturating_mul(2_u32.saturating_pow(count - 1) - 1);
        let longest = if is_needed { timing.metrics_step } else { timing.metrics_step * 2 };
        let retry_at = now.checked_add(doubled.min(longest)).unwrap_or(now);
        self.failures.insert(key, Failure { job, error, count, retry_at, is_needed });
    }

    /// Forgets the sources that are no longer requested.
    pub fn forget_unused(&mut self, observation: &Observation, timing: &Timing) {
        self.failures.retain(|key, failure| {
            let is_gone =
                matches!(key.source, Source::Droplet(id, _) if observation.member(id).is_none());
            !is_gone && elapsed(failure.retry_at, observation.at) <= timing.metrics_step
        });
    }

    pub fn has_health(&self) -> bool {
        self.failures.contains_key(&Key { is_past: false, source: Source::Health })
    }

    pub fn has_past_requests(&self) -> bool {
        let source = Source::LoadBalancer(Metric::Requests);
        self.failures.contains_key(&Key { is_past: true, source })
    }

    /// Reports all failing sources, with the first error.
    pub fn problem(&self, observation: &Observation) -> Option<Problem> {
        self.describe(self.failures.values(), observation)
    }

    /// Reports the failing sources that decisions depend on.
    pub fn problem_for_decisions(&self, observation: &Observation) -> Option<Problem> {
        self.describe(self.failures.values().filter(|failure| failure.is_needed), observation)
    }

    /// Reports the failing sources that block removals. Only temporary errors count: a metric that
    /// is always refused must not prevent scaling down for ever.
    pub fn problem_for_removals(&self, observation: &Observation) -> Option<Problem> {
        let failures = self.failures.values().filter(|it| it.is_needed && it.error.is_transient());
        self.describe(failures, observation)
    }

    fn describe<'a>(
        &self,
        failures: impl Iterator<Item = &'a Failure>,
        observation: &Observation,
    ) -> Option<Problem> {
        let mut failures = failures.peekable();
        let first = &failures.peek()?.error;
        let error = if first.is_unauthorized() && self.can_read_others {
            "DigitalOcean refuses them (403), although the token can read other metrics".to_owned()
        } else {
            first.to_string()
        };

        let mut sources: Vec<String> = failures.map(|it| it.job.source(observation)).collect();
        let mut known = BTreeSet::new();
        sources.retain(|source| known.insert(source.clone()));
        Some(Problem::MetricsUnread { sources, error })
    }
}

#[cfg(test)]
mod tests {
    use crate::model::cluster::ToAdvice;
    use std::cmp::Reverse;
    use std::time::Duration;

    use super::*;
    use crate::io::cloud::{CloudErrorKind, Window};
    use crate::model::cluster::{LoadBalancerId, LoadBalancerSeries};

    const START: Timestamp = Timestamp::UNIX_EPOCH;
    const WINDOW: Window = Window { start: START, end: START };

    fn of_droplet(id: u64, metric: Metric) -> Job {
        let id = DropletId(id);
        Job::Droplet { id, metrics: vec![metric], series: &[], window: WINDOW, span: Span::Recent }
    }

    fn of_requests(span: Span) -> Job {
        let id = LoadBalancerId("lb".to_owned());
        let series = LoadBalancerSeries::RequestsPerSecond;
        Job::LoadBalancer { id, metric: Metric::Requests, series, window: WINDOW, span }
    }

    fn fail(sources: &mut FailingSources, job: Job, kind: CloudErrorKind, now: Timestamp) {
        let request = "GET /v2/monitoring".to_owned();
        let error = CloudError { kind, request, status: Some(503), message: "busy".to_owned() };
        sources.note_failure(job, error, &[Metric::Load], now, &Timing::default());
    }

    #[test]
    fn failed_metrics_are_reported_by_droplet_with_the_first_error() {
        let mut sources = FailingSources::default();
        let observation = Observation::empty(START);
        assert_eq!(sources.problem(&observation), None);

        let of_droplets = [7, 7, 8, 9, 10].map(|id| of_droplet(id, Metric::Load));
        for job in of_droplets.into_iter().chain([of_requests(Span::Recent)]) {
            fail(&mut sources, job, CloudErrorKind::Temporary, START);
        }
        let text = sources.problem(&observation).unwrap().to_advice().plain();
        let names = "cannot read metrics of droplet 7, droplet 8 … the load balancer (requests): ";
        assert!(text.starts_with(names) && text.contains("busy"), "{text}");
    }

    #[test]
    fn the_windows_of_the_forecast_are_tried_one_at_a_time_and_ever_more_rarely() {
        let windows: Vec<Job> = (0..26).map(|it| of_requests(Span::Window(Reverse(it)))).collect();
        let mut sources = FailingSources::default();
        fail(&mut sources, windows[0].clone(), CloudErrorKind::Temporary, START);

        let mut tried_at_s = Vec::new();
        for second in (30..=900).step_by(30) {
            let now = START + Duration::from_secs(second);
            for job in sources.select(windows.clone(), now) {
                tried_at_s.push(second);
                fail(&mut sources, job, CloudErrorKind::Temporary, now);
            }
        }
        assert_eq!(tried_at_s, [30, 60, 150, 360, 600, 840]);

        sources.note_success(&windows[0]);
        assert_eq!(sources.select(windows, START).len(), 26);
    }

    #[test]
    fn only_an_outage_of_what_decisions_need_prevents_removals() {
        let prevents = |job, kind| {
            let mut sources = FailingSources::default();
            fail(&mut sources, job, kind, START);
            sources.problem_for_removals(&Observation::empty(START)).is_some()
        };
        assert!(prevents(of_droplet(7, Metric::Load), CloudErrorKind::Temporary));
        assert!(prevents(of_requests(Span::Recent), CloudErrorKind::Temporary));

        assert!(!prevents(of_droplet(7, Metric::Disk), CloudErrorKind::Temporary));
        assert!(!prevents(of_requests(Span::Past), CloudErrorKind::Temporary));
        assert!(!prevents(of_requests(Span::Recent), CloudErrorKind::NotFound));
    }
}
