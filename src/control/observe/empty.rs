//! Finds metrics of the load balancer that are empty although it has traffic. An idle load balancer
//! has no samples either, so one metric has to prove the traffic that another one lacks.

use std::collections::BTreeSet;
use std::time::Duration;

use super::ClusterObserver;
use crate::model::cluster::{Member, Metric, Observation, Problem, Sample, elapsed};

/// The period that is compared, in steps of the metrics.
const RECENT_STEPS: u32 = 4;

/// Traffic is proven by this many samples with at least this rate. A single request can be counted
/// in different steps by two metrics.
const BUSY_SAMPLES: usize = 2;
const BUSY_PER_SECOND: f64 = 0.1;

impl ClusterObserver {
    pub(super) fn empty_source(&self, observation: &Observation) -> Option<Problem> {
        if !observation.load_balancer.as_ref()?.forwards_http {
            return None;
        }
        let requests = self.recent_samples(Metric::Requests, observation);
        let responses = self.recent_samples(Metric::Errors, observation);
        let has_traffic = [&requests, &responses].into_iter().flatten().any(|it| shows_traffic(it));
        if !has_traffic {
            return None;
        }

        let name = if self.lacks_health(observation) {
            "health checks"
        } else if requests.is_some_and(|samples| samples.is_empty()) {
            "requests"
        } else if responses.is_some_and(|samples| samples.is_empty()) {
            "responses"
        } else {
            return None;
        };
        Some(Problem::MetricsUnread {
            sources: vec![format!("the load balancer ({name})")],
            error: "DigitalOcean returns no samples, although there is traffic".to_owned(),
        })
    }

    fn lacks_health(&self, observation: &Observation) -> bool {
        // Health checks that fail or name other droplets are reported as that.
        if !self.schedule.has_health() || self.failing.has_health() || self.is_health_unknown {
            return false;
        }

        let period = self.spec.timing.metrics_step * RECENT_STEPS;
        let should_have_results = |member: &Member| {
            member.is_in_rotation()
                && elapsed(observation.booted_at(member), observation.at) > period
        };
        self.health.is_empty() && observation.members.iter().any(should_have_results)
    }

    /// Returns what the API has answered for the last steps, or `None` if it was not asked.
    fn recent_samples(&self, metric: Metric, observation: &Observation) -> Option<Vec<Sample>> {
        let step = self.spec.timing.metrics_step;
        let is_within = |at, age: Duration| elapsed(at, observation.at) <= age;

        let response = self.responses.iter().find(|response| response.metric == metric)?;
        if !is_within(response.fetched_at, step * 2) {
            return None;
        }
        let samples = response.series.iter().flat_map(|series| &series.samples);
        Some(samples.filter(|sample| is_within(sample.at, step * RECENT_STEPS)).copied().collect())
    }
}

fn shows_traffic(samples: &[Sample]) -> bool {
    let busy = samples.iter().filter(|sample| sample.value >= BUSY_PER_SECOND);
    // Responses have a series for each class of status codes.
    let times: BTreeSet<_> = busy.map(|sample| sample.at).collect();
    times.len() >= BUSY_SAMPLES
}
