//! Decides when a cluster is refreshed next.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{ClusterJob, ClusterTask};
use crate::model::cluster::{Observation, Timing, elapsed};

/// Clusters in the background are refreshed at this multiple of the normal interval.
const BACKGROUND_INTERVAL_FACTOR: u32 = 5;

/// The shortest interval between refreshes during an operation.
const MIN_OPERATION_REFRESH_INTERVAL: Duration = Duration::from_secs(1);

/// The shortest interval between two reads of the lock, however quickly the user opens dialogs.
const MIN_LOCK_READ_INTERVAL: Duration = Duration::from_secs(1);

/// An operation counts as merely waiting once a phase has lasted this many poll intervals, and at
/// least `MIN_LONG_PHASE`.
const LONG_PHASE_POLLS: u32 = 2;
const MIN_LONG_PHASE: Duration = Duration::from_secs(60);

/// The time of the next refresh is only published again if it moves by at least this much. Smaller
/// differences come from drift between the server's clock and the local one.
const CLOCK_TOLERANCE: Duration = Duration::from_millis(500);

/// How often a slow refresh is checked for a wait for the API's request limit.
pub(super) const PAUSE_CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl ClusterTask<'_> {
    /// Publishes the end of a wait for the request limit, which would otherwise look like a refresh
    /// that hangs.
    pub(super) fn check_pause(&mut self) {
        self.next_pause_check = Some(Instant::now() + PAUSE_CHECK_INTERVAL);
        let Some(until) = self.shared.cloud.usage().paused_until else { return };
        if self.state.paused_until.is_none_or(|known| elapsed(known, until) >= CLOCK_TOLERANCE) {
            self.state.paused_until = Some(until);
            self.needs_publish = true;
        }
    }

    pub(super) fn refresh_soon(&mut self) {
        self.must_refresh = true;
        self.schedule();
    }

    /// Reads only the base droplet, whose tags hold the lock and the operation records of all
    /// machines. Refreshes the cluster if those tags have changed. A failed read also causes a
    /// refresh, which then reports the error.
    pub(super) fn read_lock(&mut self) {
        let Some(base) = self.state.observation().and_then(Observation::base_member) else {
            return;
        };
        if self.retry_at.is_some() || Instant::now() < self.next_lock_read {
            return;
        }
        self.next_lock_read = Instant::now() + MIN_LOCK_READ_INTERVAL;

        let id = base.droplet.id;
        let known_tags: BTreeSet<String> = base.droplet.tags.iter().cloned().collect();
        let cloud = Arc::clone(&self.shared.cloud);
        self.jobs.spawn(async move {
            let tags = cloud.droplet(id).await.map(|base| BTreeSet::from_iter(base.tags));
            ClusterJob::ReadLock { needs_refresh: tags.ok() != Some(known_tags) }
        });
    }

    /// Returns the time between two refreshes. For a large cluster, `next_regular_refresh`
    /// lengthens it.
    fn refresh_interval(&self) -> Duration {
        let timing = &self.state.spec.timing;
        let awaits_lock = self.persistent.queue.needs_lock();
        // Poll often while a person's change has requested the lock, so that autoscaling resumes as
        // soon as that change is done.
        let observation = self.state.observation();
        let awaits_person = self.state.auto
            && observation.is_some_and(|seen| seen.lock_request(&self.state.spec).is_some());
        let interval = if self.operation.is_some() || awaits_lock || awaits_person {
            self.interval_during_operation()
        } else if self.persistent.is_focused || self.state.auto {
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

    /// Returns the refresh interval during an operation. It is longer for many clones and during a
    /// release, because such operations need the API requests themselves. It is also longer during
    /// a long wait, when nothing changes.
    fn interval_during_operation(&self) -> Duration {
        let is_releasing =
            self.state.observation().is_some_and(|observation| observation.releasing.is_some());
        let timing = &self.state.spec.timing;

        let is_urgent = self.persistent.queue.others().any(|entry| entry.change.is_urgent());
        let interval = if !is_urgent && (is_releasing || self.is_operation_waiting()) {
            timing.poll
        } else {
            let clones = self.state.running().map_or(1, |operation| operation.clones.len());
            let slowdown = u32::try_from(clones).unwrap_or(u32::MAX);
            timing.step_poll.saturating_mul(slowdown).min(timing.poll)
        };
        interval.max(MIN_OPERATION_REFRESH_INTERVAL)
    }

    fn is_operation_waiting(&self) -> bool {
        let Some(operation) = self.state.running() else { return false };
        let phases = operation.clones.iter().filter_map(|clone| clone.phases.last());
        let Some(last_change) = phases.map(|phase| phase.started_at).max() else { return false };
        let limit = (self.state.spec.timing.poll * LONG_PHASE_POLLS).max(MIN_LONG_PHASE);
        elapsed(last_change, self.shared.cloud.clock().now()) > limit
    }

    pub(super) fn schedule(&mut self) {
        let regular = self.next_regular_refresh();
        let now = Instant::now();
        let due = if self.must_refresh { now } else { self.retry_at.unwrap_or(regular) };
        self.next_refresh = due.max(now);

        // Do not move the published time during a refresh. A time in the past is how the screen
        // notices that a refresh hangs.
        let is_refreshing = self.refresh_started > self.last_refresh;
        if !is_refreshing {
            self.publish_next_refresh(self.next_refresh - now);
        }
    }

    fn next_regular_refresh(&self) -> Instant {
        let interval = self.refresh_interval();
        // A large cluster has a longer interval. Count the longer interval from the start of the
        // last refresh, because refreshing a large cluster takes up much of that time.
        let stretched = match self.state.observation() {
            Some(observation) => observation.refresh_interval(interval),
            None => interval,
        };
        (self.last_refresh + interval).max(self.refresh_started + stretched)
    }

    /// Publishes the time of the next refresh by the server's clock, if it has changed.
    fn publish_next_refresh(&mut self, delay: Duration) {
        let next = self.shared.cloud.clock().now().checked_add(delay).ok();
        if let Some(next) = next
            && let Some(published) = self.state.next_refresh
            && next.duration_since(published).unsigned_abs() < CLOCK_TOLERANCE
        {
            return;
        }

        self.state.next_refresh = next;
        self.needs_publish = true;
    }
}
