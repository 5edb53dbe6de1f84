//! Decides when a cluster is refreshed next.

use std::time::Duration;

use tokio::time::Instant;

use super::ClusterTask;
use crate::model::cluster::{Timing, elapsed};

/// Clusters in the background are refreshed at this multiple of the normal interval.
const BACKGROUND_INTERVAL_FACTOR: u32 = 5;

/// The shortest interval between refreshes during an operation.
const MIN_OPERATION_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

impl ClusterTask<'_> {
    pub(super) fn refresh_soon(&mut self) {
        self.must_refresh = true;
        self.schedule();
    }

    /// Returns the time between two refreshes of a small cluster.
    fn refresh_interval(&self) -> Duration {
        let timing = &self.state.spec.timing;
        let interval = if self.operation.is_some() {
            // An operation on many clones needs the requests itself, and so does a release, whose
            // steps follow each other for an hour.
            let is_releasing =
                self.state.observation.as_ref().is_some_and(|seen| seen.releasing.is_some());
            let clones = if is_releasing {
                usize::MAX
            } else {
                self.state.running().map_or(1, |operation| operation.clones.len())
            };
            timing
                .step_poll
                .saturating_mul(u32::try_from(clones).unwrap_or(u32::MAX))
                .min(timing.poll)
                .max(MIN_OPERATION_REFRESH_INTERVAL)
        } else if self.inbox.is_focused || self.state.auto {
            timing.poll
        } else {
            timing.poll * BACKGROUND_INTERVAL_FACTOR
        };
        if self.shared.cloud.usage().is_running_short() {
            interval.max(Timing::default().poll)
        } else {
            interval
        }
    }

    /// Sets the time of the next refresh.
    pub(super) fn schedule(&mut self) {
        let interval = self.refresh_interval();
        // Refreshing a large cluster takes a good part of its interval.
        let stretched = self
            .state
            .observation
            .as_ref()
            .map_or(interval, |seen| seen.refresh_interval(interval));
        let regular = (self.last_refresh + interval).max(self.refresh_started + stretched);
        let now = Instant::now();
        let due = if self.must_refresh { now } else { self.retry_at.unwrap_or(regular) };
        self.next_refresh = due.max(now);
        let next = self.shared.cloud.clock().now().checked_add(self.next_refresh - now).ok();
        // Ignore differences of a few milliseconds between the two clocks.
        let is_same = matches!((next, self.state.next_refresh), (Some(new), Some(old))
            if elapsed(old, new).max(elapsed(new, old)) < Duration::from_millis(500));
        if !is_same {
            self.state.next_refresh = next;
            self.needs_publish = true;
        }
    }
}
