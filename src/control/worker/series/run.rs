//! The loop of a series. Each step is a separate operation, which checks the minimum and needs
//! proof that its droplets work again.

use std::sync::Arc;

use super::{
    Damage, ExtraClones, GONE, RollingSeries, RollingWork, TemporaryClone, reason_not_to_reboot,
};
use crate::control::next::{Goal, Purpose};
use crate::control::scaling::{
    Change, Kind, Occasion, Operation, OperationEnd, OperationState, Outcome, Plan, ResponseWatch,
};
use crate::control::worker::driver::steps::require_done;
use crate::control::worker::driver::{Driver, DriverError};
use crate::io::cloud::RebootMethod;
use crate::io::ssh::RemoteCommand;
use crate::model::cluster::{DropletId, Observation, ReleaseKind, Urgency};
use crate::model::policy::{NotReleased, Refusal};

/// What a series reports, besides the progress of its operations.
#[derive(Clone, Copy)]
pub enum SeriesNews<'a> {
    /// The extra clones serve, and the first step follows.
    Started,
    /// Further droplets have been finished or skipped.
    Advanced(&'a RollingSeries),
    /// All steps are done, and only the temporary clone still has to be removed.
    StepsDone,
    Removing(&'a Plan),
    RemovalEnded(&'a TemporaryClone),
}

type NewsSink<'a> = &'a (dyn Fn(SeriesNews<'_>) + Sync);

/// How a step has ended. If the driver gives up, it returns a `DriverError` instead.
enum StepEnd {
    Done(Box<OperationState>),
    Skipped,
    Failed,
}

impl Driver<'_> {
    /// Works through the waiting droplets, until a step fails or server errors rise.
    pub async fn run_series(
        &mut self,
        series: &mut RollingSeries,
        tell: NewsSink<'_>,
    ) -> Result<(), DriverError> {
        let Some(extra) = series.extra_clones else {
            return Box::pin(self.run_steps(series, tell)).await;
        };
        // Without this reservation, autoscaling could remove the new clones before the first step.
        let hold = self.prepare_reservation().await?;
        hold.during(Box::pin(self.run_with_clones(extra, series, tell))).await
    }

    async fn run_with_clones(
        &mut self,
        extra: ExtraClones,
        series: &mut RollingSeries,
        tell: NewsSink<'_>,
    ) -> Result<(), DriverError> {
        match extra {
            ExtraClones::Lasting(count) => drop(self.add_clones(count, &mut Vec::new()).await?),
            ExtraClones::Temporary => self.add_temporary_clone(&mut series.temporary_clone).await?,
        }
        Box::pin(self.run_steps(series, tell)).await?;

        if series.failed.is_none()
            && let Some(clone) = &mut series.temporary_clone
        {
            tell(SeriesNews::StepsDone);
            self.remove_temporary_clone(clone, &|plan| tell(SeriesNews::Removing(plan))).await;
            tell(SeriesNews::RemovalEnded(clone));
        }
        Ok(())
    }

    async fn run_steps(
        &mut self,
        series: &mut RollingSeries,
        tell: NewsSink<'_>,
    ) -> Result<(), DriverError> {
        series.has_started = true;
        tell(SeriesNews::Started);
        if series.waiting.is_empty() {
            return Ok(());
        }

        let reservation = self.prepare_reservation().await?;
        self.start_counting(series.count_steps(), &reservation.nonce);
        let end = reservation.during(self.run_each_step(series, tell)).await;
        self.position = None;

        if matches!(end, Err(DriverError::ErrorsRose(_))) {
            series.damage = Some(Damage::RisenErrors);
        } else if self.last_end.as_ref().is_some_and(OperationEnd::has_failed_check) {
            series.damage = Some(Damage::FailedCheck);
        }
        let kind = if series.work.command().is_some() { Kind::Roll } else { Kind::Reboot };
        end.inspect_err(|error| self.record_failure(kind, None, error))
    }

    async fn run_each_step(
        &mut self,
        series: &mut RollingSeries,
        tell: NewsSink<'_>,
    ) -> Result<(), DriverError> {
        let needs_turn = !series.is_single_command();
        let mut watch = ResponseWatch::new(Occasion::Series);
        while !series.waiting.is_empty() {
            let end = match series.work.clone() {
                RollingWork::Reboot(method) => self.reboot_next(series, method).await?,
                RollingWork::Command { command, .. } => {
                    self.run_on_next(series, command, needs_turn).await?
                }
            };
            self.count_step();
            tell(SeriesNews::Advanced(series));

            let step = match end {
                StepEnd::Done(step) => step,
                StepEnd::Skipped => continue,
                StepEnd::Failed => break,
            };
            self.last_step_at = step.ended_at;
            self.is_ending_step = true;
            let responses = self.watch_responses(&mut watch, &step).await;
            self.is_ending_step = false;
            responses?;
            if !series.waiting.is_empty() {
                self.yield_to_autoscaling().await?;
            }
        }
        Ok(())
    }

    async fn reboot_next(
        &mut self,
        series: &mut RollingSeries,
        method: RebootMethod,
    ) -> Result<StepEnd, DriverError> {
        let Some(droplet) = series.waiting.front().cloned() else { return Ok(StepEnd::Skipped) };
        let operation = Operation::requested(Change::RebootInSeries(droplet.id, method));
        let mut attempts = 0;
        let state = loop {
            let observation = self.wait_before_step(&[droplet.id]).await?;
            if let Some(reason) = reason_not_to_reboot(observation.member(droplet.id)) {
                series.waiting.pop_front();
                series.skip(droplet, reason);
                return Ok(StepEnd::Skipped);
            }
            if let Some(state) = self.try_step(&operation, &observation, &mut attempts).await? {
                break state;
            }
        };

        // `state` belongs to a recovery if one had to run first and has failed. That failure ends
        // the series, but is not listed among its reboots.
        if !state.kind.is_recovery() {
            series.operations.push(state.clone());
        }
        let Some(Outcome::Done(text)) = &state.outcome else {
            series.failed = Some(state);
            return Ok(StepEnd::Failed);
        };

        (self.say)(&text.into());
        series.waiting.pop_front();
        series.done.push(droplet);
        Ok(StepEnd::Done(Box::new(state)))
    }

    async fn run_on_next(
        &mut self,
        series: &mut RollingSeries,
        command: RemoteCommand,
        needs_turn: bool,
    ) -> Result<StepEnd, DriverError> {
        let batch: Vec<DropletId> = series.next_batch().map(|droplet| droplet.id).collect();
        if needs_turn && is_rolling_back(&*self.wait_before_step(&batch).await?) {
            return Err(Refusal::NotReleased(NotReleased::Running).into());
        }

        let task = series.results.task(batch.clone(), command, Arc::clone(&self.controller.shell));
        let (end, mut operations) = self.pursue(&Goal::Roll(task)).await;
        // There is no step if a scale-down has already removed all droplets of the batch.
        let step = operations.pop().filter(|last| !last.was_refused_at_start());
        series.sort_out_started(step.as_ref());
        end?;
        if let Some(step) = &step {
            require_done(step)?;
        }

        while let Some(droplet) = series.waiting.pop_front_if(|it| batch.contains(&it.id)) {
            series.skip(droplet, GONE);
        }
        Ok(step.map_or(StepEnd::Skipped, |step| StepEnd::Done(Box::new(step))))
    }

    /// Waits until the cluster can spare these droplets. A rollback that is waiting for the lock
    /// goes first.
    async fn wait_before_step(
        &mut self,
        droplets: &[DropletId],
    ) -> Result<Arc<Observation>, DriverError> {
        loop {
            let observation = self.wait_for_turn(droplets, Purpose::Work).await?;
            let request = observation.lock_request(&self.controller.spec);
            if request.is_none_or(|request| request.urgency < Urgency::Rollback) {
                return Ok(observation);
            }
            self.report_once("rollback", "Waiting for a rollback to go first");
            self.sleep(observation.refresh_interval(self.controller.spec.timing.poll)).await?;
        }
    }

    /// Makes one attempt to put back the droplets that a failed or interrupted command has
    /// needlessly left out of the load balancer, and reports the result.
    pub(crate) async fn put_back_after_command(&mut self) -> Result<(), DriverError> {
        let goal = Goal::Request(Operation::requested(Change::Recover));
        self.is_ending_step = true;
        let (end, mut operations) = self.pursue(&goal).await;
        self.is_ending_step = false;
        if end != Err(DriverError::Interrupted) {
            end?;
        }
        if let Some(recovery) = operations.pop()
            && !recovery.was_refused_at_start()
        {
            (self.say)(&(&recovery.result()).into());
        }
        Ok(())
    }
}

/// Returns true during a rollback that makes progress. A series must not continue then, because each
/// of its steps would delay the rollback.
fn is_rolling_back(observation: &Observation) -> bool {
    observation.releasing.is_some()
        && !observation.is_release_stuck()
        && !observation.is_trying_version()
        && observation.release_record().is_some_and(|record| record.kind != ReleaseKind::Repair)
}
