//! Adds the metrics to an observation, and fetches those that are due.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future;
use futures::stream::{self, StreamExt};
use jiff::Timestamp;

use super::health::HealthChecks;
use super::job::{Fetched, Job, Span};
use super::{
    ClusterObserver, MetricSelection, PARALLEL_REQUESTS, convert, creation, job, load, schedule,
};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{
    Droplet, Health, LoadSample, Member, Metric, Observation, Problem, Reading, Responses, Scope,
    elapsed,
};
use crate::model::policy::FORECAST_RANGE;
use crate::model::policy::target::LOOKBACK_STEPS;
use crate::util::sort::Sort;

impl ClusterObserver {
    /// Reads these metrics once, for the droplets of an observation.
    pub(crate) async fn measure_once(
        &self,
        observation: Observation,
        essential: Vec<Metric>,
    ) -> Result<Observation, CloudError> {
        Self {
            selection: MetricSelection { essential, ..MetricSelection::default() },
            ..self.fork()
        }
        .measure(observation)
        .await
    }

    pub(super) async fn measure(
        &mut self,
        mut observation: Observation,
    ) -> Result<Observation, CloudError> {
        self.restore_cached_series(observation.at);
        let mut jobs = self.schedule.due(
            &mut observation,
            &self.selection,
            &self.spec.timing,
            self.cloud.usage(),
        );
        self.memory.request(&mut jobs, &observation);
        let now = observation.at;
        let cloud = &*self.cloud;
        let mut responses: Vec<_> = stream::iter(jobs.into_iter().enumerate())
            .map(|(turn, job)| async move {
                // Waiting for the next minute would delay the decision. The job stays due.
                let is_postponed = cloud.usage().is_minute_full_for_metrics(job.requests());
                if is_postponed { None } else { Some((turn, job::fetch(cloud, &job).await, job)) }
            })
            .buffer_unordered(PARALLEL_REQUESTS)
            .filter_map(future::ready)
            .collect()
            .await;
        // The reported error must not depend on which request finished first.
        responses.stable_sort_by_key(|(turn, ..)| *turn);
        let mut failures = Vec::new();
        for (_, response, job) in responses {
            match response {
                Ok(series) => self.store(&job, &series, &observation, now),
                Err(error) => failures.push((job, error)),
            }
        }
        if let Some((_, error)) = failures.iter().find(|(_, error)| error.is_unauthorized()) {
            return Err(error.clone());
        }
        observation.problems.extend(metrics_unread(&failures, &observation));
        observation.problems.extend(no_http_metrics(&self.selection.essential, &observation));
        // Right after all droplets were replaced, only the results of the old ones are known.
        let is_old = |member: &Member| elapsed(member.droplet.created_at, now) > schedule::HOUR;
        if self.is_health_unknown && observation.serving().any(is_old) {
            let error = "its health checks name no droplet of the cluster, so their health is \
                         unknown"
                .to_owned();
            observation.problems.push(Problem::MetricsUnread {
                sources: vec!["the load balancer".to_owned()],
                error,
            });
        }
        let needed = schedule::decision_range(&self.spec.timing);
        let kept = needed.max(self.selection.range).max(self.selection.health_range);
        self.samples.forget_before(now.checked_sub(kept).unwrap_or(now));
        if let Some(until) = self.schedule.requests_known_until(&self.spec.timing) {
            self.samples.fill_in_idle_times(until);
        }
        self.fill_in(&mut observation);
        let is_shown = self.selection.has_forecast || observation.being_created().next().is_some();
        if is_shown || creation::matters(&observation, &self.spec) {
            observation.creation_time = self.creation_time.read(&*self.cloud, &observation).await;
        }
        if let Err(unread) =
            Box::pin(self.trial.fill_in(&*self.cloud, &mut observation, &self.spec)).await
        {
            observation.problems.push(unread.problem());
        }
        Ok(observation)
    }

    fn store(&mut self, job: &Job, series: &Fetched, observation: &Observation, now: Timestamp) {
        self.schedule.done(job, now);
        let samples = &mut self.samples;
        match job {
            Job::Droplet { id, metrics, .. } => {
                let Some(member) = observation.member(*id) else { return };
                self.memory.add(&member.droplet.size, series);
                let size = self.memory.reported(&member.droplet.size);
                for metric in metrics {
                    samples.add_droplet(
                        *id,
                        *metric,
                        convert::droplet(*metric, series, &size),
                        now,
                    );
                }
            }
            Job::LoadBalancer { metric, span: Span::Window(_), .. } => {
                Arc::make_mut(&mut self.requests).merge(convert::load_balancer(*metric, series));
            }
            Job::LoadBalancer { metric: Metric::Errors, .. } => {
                samples.add_responses(Responses::read(
                    series.balancer(),
                    &[],
                    self.spec.timing.metrics_step,
                ));
            }
            Job::LoadBalancer { metric, .. } => {
                samples.add_balancer(*metric, convert::load_balancer(*metric, series));
            }
            Job::Health { span, .. } => {
                let droplets: Vec<&Droplet> =
                    observation.members.iter().map(|m| &m.droplet).collect();
                if *span == Span::Past {
                    // Coarse results can miss a recovery. They only tell how many droplets there
                    // were.
                    let mut past = HealthChecks::default();
                    past.add(series.balancer(), &droplets);
                    samples.add_past_serving_counts(past.count_healthy());
                    return;
                }
                let is_known = samples.checks.add(series.balancer(), &droplets);
                self.is_health_unknown = !is_known;
                samples.add_past_serving_counts(samples.checks.count_healthy());
                self.health = samples.checks.latest(&droplets, now, self.spec.timing.metrics_step);
            }
        }
    }

    /// Adds metrics and health to an observation. Samples from before the last scaling say nothing
    /// about the cluster as it is now, so they are left out.
    fn fill_in(&mut self, observation: &mut Observation) {
        let now = observation.at;
        let timing = &self.spec.timing;
        let window = timing.metrics_window;
        let recent = now.checked_sub(window * 2).unwrap_or(now);
        let since = recent.max(observation.last_scaled_at().unwrap_or_default());
        self.fill_in_health(observation);
        for member in &mut observation.members {
            let id = member.droplet.id;
            // A failing droplet is in no mean, and its load tells whether overload is the cause.
            let since = if member.health == Health::Unhealthy { recent } else { since };
            member.readings = self.samples.droplet_means(id, since, window);
            member.last_sample = self.samples.last_agent_sample(id);
            member.metrics_fetched_at = self.samples.fetched_at(id);
        }
        let serving = observation.serving().count();
        self.samples.record_serving_count(now, serving);
        if !self.spec.has_load_balancer() {
            self.samples.checks.record(observation, timing.metrics_step);
        }
        observation.cluster_readings = self.samples.cluster_means(since, window, serving);
        observation.responses.clone_from(&self.samples.responses);
        // Errors matter right after scaling, too.
        if let Some(newest) = observation.recent_responses(timing).and_then(<[_]>::last).copied() {
            observation.cluster_readings.insert(
                Metric::Errors,
                Reading { value: newest.error_share() * 100.0, at: newest.at },
            );
        }
        observation.history = self.calculate_load(observation);
        self.fill_in_custom_metrics(observation);
        // Without a forecast, they only tell the cause of a scaling.
        if self.selection.has_forecast || observation.requests.is_empty() {
            self.update_requests(now);
            observation.requests = Arc::clone(&self.requests);
        }
    }

    /// Adds the latest requests to the earlier ones, which a forecast keeps for two weeks.
    fn update_requests(&mut self, now: Timestamp) {
        let needed = schedule::decision_range(&self.spec.timing);
        let before = |time: Duration| now.checked_sub(time).unwrap_or(now);
        let latest =
            self.samples.balancer(Metric::Requests).map(|series| series.after(before(needed)));
        // Like in the history, later samples may not have reached another observer.
        let until = before(self.spec.timing.metrics_step / 2);
        let latest = latest.into_iter().flatten().filter(|sample| sample.at <= until);
        let requests = Arc::make_mut(&mut self.requests);
        requests.merge(latest.copied());
        requests.forget_before(before(if self.selection.has_forecast {
            FORECAST_RANGE + needed
        } else {
            needed
        }));
    }

    fn calculate_load(&self, observation: &Observation) -> Vec<LoadSample> {
        let (now, step) = (observation.at, self.spec.timing.metrics_step);
        let before = |duration| now.checked_sub(duration).unwrap_or(now);
        // Later samples may not have reached an observer that runs already.
        let range = (before(step * LOOKBACK_STEPS), before(step / 2));
        load::calculate(observation, &self.samples, &self.selection.essential, step, range)
    }
}

/// Reports the droplets whose metrics could not be read.
fn metrics_unread(failures: &[(Job, CloudError)], observation: &Observation) -> Option<Problem> {
    let (_, error) = failures.first()?;
    let mut sources: Vec<String> =
        failures.iter().map(|(job, _)| job.source(observation)).collect();
    let mut known = BTreeSet::new();
    sources.retain(|source| known.insert(source.clone()));
    Some(Problem::MetricsUnread { sources, error: error.to_string() })
}

/// Reports the metrics that the load balancer cannot measure.
fn no_http_metrics(essential: &[Metric], observation: &Observation) -> Option<Problem> {
    let balancer = observation.load_balancer.as_ref().filter(|balancer| !balancer.forwards_http)?;
    let metrics: Vec<Metric> =
        essential.iter().copied().filter(|metric| metric.scope() == Scope::LoadBalancer).collect();
    (!metrics.is_empty()).then(|| Problem::NoHttpMetrics { name: balancer.name.clone(), metrics })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::cloud::{CloudErrorKind, Window};
    use crate::model::cluster::{DropletId, LoadBalancerId};

    #[test]
    fn failed_metrics_are_reported_by_droplet_with_the_first_error() {
        let now = Timestamp::UNIX_EPOCH;
        let window = Window { start: now, end: now };
        let job = |id| Job::Droplet {
            id: DropletId(id),
            metrics: vec![Metric::Load],
            series: &[],
            window,
            span: Span::Recent,
        };
        let error = CloudError {
            kind: CloudErrorKind::Temporary,
            request: "GET /v2/monitoring".to_owned(),
            status: Some(503),
            message: "busy".to_owned(),
        };
        let health = Job::Health {
            id: LoadBalancerId("lb".to_owned()),
            window,
            span: Span::Recent,
            serving: Vec::new(),
        };
        let jobs = [job(7), job(7), health, job(8), job(9), job(10)];
        let failures: Vec<_> = jobs.into_iter().map(|job| (job, error.clone())).collect();
        let report = |failures| {
            metrics_unread(failures, &Observation::empty(now)).map(|problem| problem.to_string())
        };
        assert_eq!(report(&[]), None);
        let text = report(&failures).unwrap();
        assert!(
            text.starts_with("cannot read metrics of droplet 7, droplet 8 … the load balancer: "),
            "{text}"
        );
        assert!(text.contains("busy"), "{text}");
    }
}
