//! How `reboot`, `run --rolling` and `replace` wait for the operations of others.
//!
//! - Before they plan, these commands wait only for autoscaling, because any other work may change
//!   what the user wants to do. They write no lock request for that wait, so a scale-up that is due
//!   goes first.
//! - Once a series has started, it waits for any lock. Otherwise, someone's short command could
//!   abort the series and leave the cluster half patched.
//! - All waits before one step are together limited to [`LONGEST_WAIT`].

use std::sync::Arc;
use std::time::Duration;

use tokio::time::Instant;

use super::{Driver, DriverError, unless_stopped};
use crate::control::next::{Goal, Situation};
use crate::control::worker::controller::evaluation::Evaluation;
use crate::model::cluster::{advise, format_time_left};
use crate::model::policy::Refusal;

pub(crate) const LONGEST_WAIT: Duration = Duration::from_mins(30);

/// The point at which a wait for autoscaling ends.
#[derive(Clone, Copy)]
enum Until {
    Unlocked,
    /// Autoscaling has released the lock, and its new clones have finished starting.
    Finished,
}

impl Until {
    fn is_reached(self, situation: Situation<'_>) -> bool {
        match self {
            Self::Unlocked => !situation.is_locked_by_autoscaling(),
            Self::Finished => !situation.is_autoscaling_busy(),
        }
    }
}

impl Driver<'_> {
    /// Waits until autoscaling is not busy, and then evaluates the cluster.
    pub async fn evaluate_after_autoscaling(&mut self) -> Result<Evaluation, DriverError> {
        let started_at = Instant::now();
        let deadline = started_at + self.wait_left();
        loop {
            self.wait_for_autoscaling(deadline, Until::Finished).await?;
            match unless_stopped(&self.wait_token(), self.controller.evaluate()).await? {
                Ok(evaluation) => {
                    let situation = evaluation.situation(&self.controller.spec);
                    if !situation.is_locked_by_autoscaling() {
                        self.controller.time_waited += started_at.elapsed();
                        return Ok(evaluation);
                    }
                    self.sleep(self.controller.spec.timing.step_poll).await?;
                }
                Err(error) if Instant::now() >= deadline => {
                    return Err(DriverError::GaveUp(error.explain().into()));
                }
                Err(error) => self.wait_after_error(error).await?,
            }
        }
    }

    /// Runs a confirmed operation, and tries again if autoscaling has taken the lock first.
    pub(super) async fn follow_after_autoscaling(
        &mut self,
        goal: &Goal,
    ) -> Result<(), DriverError> {
        if !self.ask(goal, |it| it.observation.scaled_by().is_some()).await? {
            return self.follow(goal).await;
        }

        let deadline = Instant::now() + self.wait_left();
        loop {
            self.is_current = false;
            self.wait_for_autoscaling(deadline, Until::Unlocked).await?;
            let is_locked_by_others =
                self.observation.as_ref().is_some_and(|it| it.lock().is_some());

            self.follow(goal).await?;
            if is_locked_by_others || !self.was_locked_out() || Instant::now() >= deadline {
                return Ok(());
            }
            self.attempts.operations.clear();
            // The API needs a moment to show who has taken the lock.
            self.sleep(self.controller.spec.timing.poll).await?;
        }
    }

    /// Waits until the lock is free. Polls often, because autoscaling may soon take it again.
    pub(super) async fn wait_for_lock(&mut self) -> Result<(), DriverError> {
        while let Some(observation) = self.observation.clone()
            && let Some(lock) = observation.lock()
        {
            let refusal = Refusal::of_lock(lock, observation.at);
            if self.is_series && self.wait_left().is_zero() {
                return Err(DriverError::StillLocked(refusal));
            }
            self.report_once("lock", advise!("Waiting: {}", refusal));

            let started_at = Instant::now();
            let interval = observation.refresh_interval(self.controller.spec.timing.step_poll * 2);
            self.sleep(interval).await?;
            self.read_droplets().await?;
            self.controller.time_waited += started_at.elapsed();
        }
        Ok(())
    }

    fn wait_left(&self) -> Duration {
        LONGEST_WAIT.saturating_sub(self.controller.time_waited)
    }

    /// Waits for autoscaling. At the deadline, this fails only if the cluster is still locked.
    async fn wait_for_autoscaling(
        &mut self,
        deadline: Instant,
        until: Until,
    ) -> Result<(), DriverError> {
        let spec = Arc::clone(&self.controller.spec);
        let mut was_busy = false;
        loop {
            let Some(observation) = self.read_droplets().await? else { continue };
            let policy = self.controller.policy.in_force(&observation);
            if until.is_reached(Situation {
                observation: &observation,
                spec: &spec,
                policy: &policy,
            }) {
                if !was_busy {
                    return Ok(());
                }
                was_busy = false;
                self.yield_to_autoscaling().await?;
                continue;
            }

            let lock = observation.lock();
            if Instant::now() >= deadline {
                let Some(lock) = lock else { return Ok(()) };
                return Err(DriverError::StillLocked(Refusal::of_lock(lock, observation.at)));
            }

            let holder = lock.and_then(|lock| lock.host.as_ref());
            if let Some(host) = holder.or(observation.scaled_by().map(|scaler| &scaler.host)) {
                let left = format_time_left(deadline - Instant::now());
                let text = format!("Waiting for autoscaling on {host}, for at most {left}");
                self.report_once("autoscaling", text);
            }
            was_busy = true;
            self.sleep(observation.refresh_interval(spec.timing.step_poll * 2)).await?;
        }
    }
}
