//! The jobs that are due for the load balancer: its metrics, its health checks, and the past
//! requests for the forecast.

use std::cmp::Reverse;
use std::time::Duration;

use jiff::Timestamp;

use super::due::{Due, decision_range};
use super::{DueJob, EVERY_STEP, FetchKey, FetchSchedule, HttpCoverage, wanted_metrics};
use crate::control::observe::MetricSelection;
use crate::control::observe::fetch::job::{Job, Span};
use crate::io::cloud::Window;
use crate::model::cluster::{
    DropletId, LoadBalancer, LoadBalancerSeries, Metric, Observation, Source, Timing,
};

const RESPONSE_METRICS: [Metric; 2] = [Metric::Errors, Metric::ResponseTime];

impl FetchSchedule {
    pub(super) fn balancer_jobs(
        &self,
        observation: &Observation,
        selection: &MetricSelection,
        coverage: HttpCoverage,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let Some(balancer) = &observation.load_balancer else { return Vec::new() };

        let mut jobs = Vec::new();
        // Without HTTP, the load balancer's metrics say nothing about the visitors.
        if coverage != HttpCoverage::None {
            let metrics = wanted_metrics(selection, coverage, self.has_targets);
            jobs.extend(self.balancer_metric_jobs(balancer, metrics, due));
            if selection.has_forecast {
                jobs.extend(self.forecast_jobs(balancer, due));
            }
        }
        let health_due = Due { range: selection.health_range, ..*due };
        jobs.extend(self.health_jobs(balancer, observation, &health_due));
        jobs
    }

    fn balancer_metric_jobs(
        &self,
        balancer: &LoadBalancer,
        metrics: Vec<Metric>,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let mut jobs: Vec<DueJob> = Vec::new();
        for metric in metrics {
            let Source::LoadBalancer(&[series, ..]) = metric.source() else { continue };
            for span in Span::ALL {
                let fetched_at =
                    self.fetched_at.get(&FetchKey::LoadBalancer(metric, span)).copied();
                let Some(window) = due.of_balancer(span).window(span, fetched_at, EVERY_STEP)
                else {
                    continue;
                };

                let job =
                    Job::LoadBalancer { id: balancer.id.clone(), metric, series, window, span };
                if !jobs.iter().any(|known| known.job == job) {
                    jobs.push(DueJob { fetched_at, job });
                }
            }
        }
        jobs
    }

    /// Returns the jobs for errors and response times, as far as they are due.
    pub fn response_jobs(
        &self,
        balancer: &LoadBalancer,
        now: Timestamp,
        timing: &Timing,
    ) -> Vec<Job> {
        let due = Due { now, range: Duration::ZERO, timing };
        let jobs = self.balancer_metric_jobs(balancer, RESPONSE_METRICS.to_vec(), &due);
        jobs.into_iter().map(|due| due.job).collect()
    }

    fn forecast_jobs(&self, balancer: &LoadBalancer, due: &Due<'_>) -> Vec<DueJob> {
        let mut jobs = Vec::new();
        for (span, window) in self.missing_forecast_windows(due) {
            let job = Job::LoadBalancer {
                id: balancer.id.clone(),
                metric: Metric::Requests,
                series: LoadBalancerSeries::RequestsPerSecond,
                window,
                span,
            };
            jobs.push(DueJob { fetched_at: None, job });
        }
        jobs
    }

    pub(super) fn missing_forecast_windows(&self, due: &Due<'_>) -> Vec<(Span, Window)> {
        // Every refresh reads the samples after this time, so a window need not be known beyond it.
        let latest = due.before(decision_range(due.timing));

        let mut missing = Vec::new();
        for (index, window) in due.forecast_windows() {
            let span = Span::Window(Reverse(index));
            let is_fetched =
                self.fetched_at.contains_key(&FetchKey::LoadBalancer(Metric::Requests, span));
            let is_known = self.known_requests.is_some_and(|known| {
                known.start < window.end && known.end >= window.end.min(latest)
            });
            if !is_fetched && !is_known {
                missing.push((span, window));
            }
        }
        missing
    }

    fn health_jobs(
        &self,
        balancer: &LoadBalancer,
        observation: &Observation,
        due: &Due<'_>,
    ) -> Vec<DueJob> {
        let serving: Vec<DropletId> = observation
            .members
            .iter()
            .filter(|member| member.is_in_rotation() && !member.is_rolling())
            .map(|member| member.droplet.id)
            .collect();

        let mut jobs = Vec::new();
        for span in Span::ALL {
            let fetched_at = self.fetched_at.get(&FetchKey::Health(span)).copied();
            let reaches_back = self.has_targets && balancer.forwards_http && span == Span::Recent;
            let due = if reaches_back { due.as_far_as_responses() } else { *due };
            // A droplet that has just joined or rebooted has newer results than the last response.
            let window = if span == Span::Recent && serving != self.checked {
                Some(due.recent(fetched_at))
            } else {
                due.window(span, fetched_at, EVERY_STEP)
            };

            if let Some(window) = window {
                let job =
                    Job::Health { id: balancer.id.clone(), window, span, serving: serving.clone() };
                jobs.push(DueJob { fetched_at, job });
            }
        }
        jobs
    }
}
