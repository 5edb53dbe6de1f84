//! Watches the server errors at two points of a release: while its snapshot is being taken, and
//! after a rollback.

use tokio::time::{Instant, sleep};

use crate::control::worker::controller::Controller;
use crate::model::cluster::{Observation, ReleaseFailure};
use crate::model::release::{RejectingErrors, ResponsesAfterRollback, find_rise};

/// The number of past metric samples that a rise in errors is compared with.
const COMPARED_STEPS: u32 = 60;

/// How many metric steps to wait for a sample that was taken after the rollback. After that time,
/// no sample is expected any more.
const STEPS_AFTER_ROLLBACK: u32 = 3;

impl Controller {
    /// Waits until server errors have clearly risen. If they never do, this never returns.
    pub(crate) async fn wait_for_errors(&self, observation: &Observation) -> ReleaseFailure {
        let started_at = self.cloud.clock().now();
        loop {
            // Ignore read errors here, because the canary's check reports them.
            if let Ok(samples) = self.observer.read_responses(observation, COMPARED_STEPS).await
                && let Some(rise) = find_rise(&samples, started_at)
            {
                return rise;
            }
            sleep(self.spec.timing.poll).await;
        }
    }

    /// Finds out whether the errors that rejected a version have ended with its rollback.
    pub(crate) async fn read_responses_after_rollback(
        &self,
        errors: RejectingErrors,
        observation: &Observation,
    ) -> ResponsesAfterRollback {
        let timing = &self.spec.timing;
        let left_at = self.cloud.clock().now();
        let deadline = Instant::now() + timing.metrics_step * STEPS_AFTER_ROLLBACK;
        loop {
            let read = self.observer.read_responses(observation, STEPS_AFTER_ROLLBACK).await;
            let responses =
                errors.after_rollback(&read.unwrap_or_default(), left_at, timing.metrics_step);
            if responses != ResponsesAfterRollback::Unknown || Instant::now() >= deadline {
                return responses;
            }
            sleep(timing.poll / 2).await;
        }
    }
}
