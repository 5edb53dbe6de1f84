//! The share of the API's request limits that metrics may use, and the jobs that fit into it.

use jiff::Timestamp;

use super::{DueJob, FetchSchedule, HOUR};
use crate::control::observe::fetch::job::Job;
use crate::io::cloud::Usage;
use crate::model::cluster::{Observation, Timing, elapsed};

/// The share of the hourly requests that metrics may use. The rest is for droplets and operations.
/// Requests of other users of the token are subtracted before.
pub(crate) const SHARE_OF_HOUR: f64 = 0.6;

/// The share of this minute's remaining requests that one refresh may use for metrics.
pub(crate) const SHARE_OF_MINUTE: f64 = 0.6;

/// The most requests for metrics of the load balancer.
pub(super) const BALANCER_REQUESTS: f64 = 5.0;

#[derive(Debug, Clone, Copy)]
pub(super) struct RequestCount {
    pub at: Timestamp,
    requests: f64,
}

/// The requests that the metrics of droplets may use.
#[derive(Clone, Copy)]
pub(super) struct Budget {
    pub per_step: f64,
    pub per_refresh: f64,
}

impl FetchSchedule {
    pub(super) fn budget(
        &mut self,
        observation: &Observation,
        usage: Usage,
        timing: &Timing,
    ) -> Budget {
        // A release needs requests, too.
        let share = if observation.releasing.is_some() { 0.5 } else { 1.0 };
        Budget {
            per_step: self.requests_per_step(observation.at, usage, timing) * share,
            per_refresh: f64::from(usage.minute_left) * SHARE_OF_MINUTE * share - BALANCER_REQUESTS,
        }
    }

    /// Returns the most overdue jobs, as many as may be sent in this minute.
    pub(super) fn select_affordable(
        &mut self,
        mut jobs: Vec<DueJob>,
        now: Timestamp,
        budget: f64,
    ) -> Vec<Job> {
        // Recent samples, which decisions depend on, come before the history.
        jobs.sort_by_key(|due| (due.job.span(), due.fetched_at));

        let mut affordable = Vec::new();
        let mut requests = 0.0;
        for DueJob { job, .. } in jobs {
            if requests + job.requests() > budget {
                break;
            }
            requests += job.requests();
            affordable.push(job);
        }

        self.sent.push_back(RequestCount { at: now, requests });
        affordable
    }

    /// Returns how many requests metrics may use in each step. Requests that others made in the
    /// last hour are subtracted.
    fn requests_per_step(&mut self, now: Timestamp, usage: Usage, timing: &Timing) -> f64 {
        self.sent.retain(|sent| elapsed(sent.at, now) < HOUR);
        let sent_by_us: f64 = self.sent.iter().map(|sent| sent.requests).sum();
        let available = f64::from(usage.hour_left) + sent_by_us;

        let left_by_others =
            f64::from(usage.hour_limit) - self.hourly_requests_of_others(now, available);

        let per_hour = available.min(left_by_others).max(1.0) * SHARE_OF_HOUR;
        per_hour * timing.metrics_step.div_duration_f64(HOUR)
    }

    /// Estimates what others send in a whole hour, from how far the available requests have fallen
    /// since the first call. Another program may have started only recently.
    fn hourly_requests_of_others(&mut self, now: Timestamp, available: f64) -> f64 {
        let first = self.first_available.unwrap_or(RequestCount { at: now, requests: available });
        self.first_available = Some(first);

        let sent_by_others = (first.requests - available).max(0.0);

        // A short time says little about the hour, so the count is at most doubled.
        let observed_time = elapsed(first.at, now).max(HOUR / 2);
        sent_by_others * HOUR.div_duration_f64(observed_time)
    }
}
