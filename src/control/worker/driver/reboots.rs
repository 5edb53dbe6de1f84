//! Reboots one droplet after another. Each reboot is a separate operation, which checks the minimum
//! and needs proof that its droplet works again.

use std::collections::VecDeque;

use super::temporary_clone::TemporaryClone;
use super::{Driver, DriverError};
use crate::control::next::Purpose;
use crate::control::scaling::{
    Change, Kind, Occasion, Operation, OperationEnd, OperationState, Outcome, ResponseWatch,
};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{Droplet, Member};

/// The progress of a series of reboots.
#[derive(Debug, Default)]
pub struct RebootSeries {
    /// The droplets that are still to be rebooted. One whose reboot fails stays at the front.
    pub waiting: VecDeque<Droplet>,
    pub rebooted: Vec<String>,
    pub(crate) skipped: Vec<SkippedDroplet>,
    pub(crate) operations: Vec<OperationState>,
    /// The reboot, or the recovery before it, that has ended the series.
    pub failed: Option<OperationState>,
    pub(crate) damage: Option<Damage>,
    pub(crate) temporary_clone: Option<TemporaryClone>,
}

/// What suggests that a reboot has broken its droplet, so that going on could break the next one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Damage {
    RisenErrors,
    FailedCheck,
}

#[derive(Debug)]
pub(crate) struct SkippedDroplet {
    pub name: String,
    /// The end of a sentence that starts with the name.
    pub reason: &'static str,
}

impl RebootSeries {
    /// Adds a droplet at the end, or skips it.
    pub fn add(&mut self, member: &Member) {
        match reason_to_skip(Some(member)) {
            Some(reason) => self.skip(&member.droplet, reason),
            None => self.waiting.push_back(member.droplet.clone()),
        }
    }

    pub(crate) fn skip(&mut self, droplet: &Droplet, reason: &'static str) {
        self.skipped.push(SkippedDroplet { name: droplet.name.clone(), reason });
    }
}

fn reason_to_skip(member: Option<&Member>) -> Option<&'static str> {
    match member {
        None => Some("is gone"),
        Some(member) if member.is_draining() => Some("is being removed"),
        Some(member) if member.is_pending() => Some("was not in service yet"),
        // After an interrupted reboot, recovery powers it on first.
        Some(member) if member.is_off() && !member.is_rolling() => Some("is off"),
        Some(_) => None,
    }
}

impl Driver<'_> {
    /// Reboots the waiting droplets, until an operation fails or server errors rise.
    pub async fn reboot_series(
        &mut self,
        series: &mut RebootSeries,
        method: RebootMethod,
    ) -> Result<(), DriverError> {
        let reservation = self.prepare_reservation().await?;
        self.start_counting(series.waiting.len(), &reservation.nonce);
        let end = reservation.during(self.reboot_each(series, method)).await;
        self.position = None;
        if matches!(end, Err(DriverError::ErrorsRose(_))) {
            series.damage = Some(Damage::RisenErrors);
        } else if self.last_end.as_ref().is_some_and(OperationEnd::has_failed_check) {
            series.damage = Some(Damage::FailedCheck);
        }
        end.inspect_err(|error| self.record_failure(Kind::Reboot, None, error))
    }

    async fn reboot_each(
        &mut self,
        series: &mut RebootSeries,
        method: RebootMethod,
    ) -> Result<(), DriverError> {
        let mut watch = ResponseWatch::new(Occasion::Series);
        while let Some(droplet) = series.waiting.front().cloned() {
            let step = self.reboot_or_skip(&droplet, method, series).await?;
            self.count_step();
            let Some(state) = step else {
                series.waiting.pop_front();
                continue;
            };
            // A recovery only arrives here if it has failed. It ends the series, but is no reboot.
            if !state.kind.is_recovery() {
                series.operations.push(state.clone());
            }
            let Some(Outcome::Done(text)) = &state.outcome else {
                series.failed = Some(state);
                break;
            };

            (self.say)(&text.into());
            self.last_step_at = state.ended_at;
            series.rebooted.push(droplet.name);
            series.waiting.pop_front();

            self.watch_responses(&mut watch, &state).await?;
            if !series.waiting.is_empty() {
                self.yield_to_autoscaling().await?;
            }
        }
        Ok(())
    }

    /// Returns the reboot, or a recovery that has failed before it. `None` for a skipped droplet.
    async fn reboot_or_skip(
        &mut self,
        droplet: &Droplet,
        method: RebootMethod,
        series: &mut RebootSeries,
    ) -> Result<Option<OperationState>, DriverError> {
        let operation = Operation::requested(Change::RebootInSeries(droplet.id, method));
        let mut attempts = 0;
        loop {
            let observation = self.wait_for_turn(&[droplet.id], Purpose::Work).await?;
            if let Some(reason) = reason_to_skip(observation.member(droplet.id)) {
                series.skip(droplet, reason);
                return Ok(None);
            }
            if let Some(state) = self.try_step(&operation, &observation, &mut attempts).await? {
                return Ok(Some(state));
            }
        }
    }
}
