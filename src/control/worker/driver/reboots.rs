//! Reboots one droplet after another. Each reboot is a separate operation, which checks the minimum
//! and needs proof that its droplet works again.

use std::collections::VecDeque;

use super::{Driver, DriverError};
use crate::control::next::{Goal, Situation, allows_next};
use crate::control::scaling::{Change, Operation, OperationState, Outcome};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{Droplet, Member, Observation};

/// How often a reboot is tried if other operations keep taking the lock first.
const MAX_ATTEMPTS: u32 = 5;

/// The progress of a series of reboots.
#[derive(Debug, Default)]
pub struct RebootSeries {
    /// A droplet whose reboot fails stays the first of these.
    pub waiting: VecDeque<Droplet>,
    pub rebooted: Vec<String>,
    pub(crate) skipped: Vec<SkippedDroplet>,
    pub(crate) operations: Vec<OperationState>,
    /// The reboot, or the recovery before it, that has ended the series.
    pub failed: Option<OperationState>,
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
        Some(member) if member.is_pending() => Some("is still being added"),
        // After an interrupted reboot, recovery powers it on first.
        Some(member) if member.is_off() && !member.is_rolling() => Some("is off"),
        Some(_) => None,
    }
}

impl Driver<'_> {
    /// Reboots the waiting droplets, until an operation fails.
    pub async fn reboot_series(
        &mut self,
        series: &mut RebootSeries,
        method: RebootMethod,
    ) -> Result<(), DriverError> {
        while let Some(droplet) = series.waiting.front().cloned() {
            let Some(state) = self.reboot_or_skip(&droplet, method, series).await? else {
                series.waiting.pop_front();
                continue;
            };
            // A recovery only arrives here if it has failed. It ends the series, but is no reboot.
            if !state.kind.id().is_recovery() {
                series.operations.push(state.clone());
            }
            let Some(Outcome::Done(text)) = &state.outcome else {
                series.failed = Some(state);
                break;
            };

            (self.say)(text);
            series.rebooted.push(droplet.name);
            series.waiting.pop_front();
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
            let observation = self.wait_for_turn(&[droplet.id]).await?;
            if let Some(reason) = reason_to_skip(observation.member(droplet.id)) {
                series.skip(droplet, reason);
                return Ok(None);
            }

            let was_possible = self.is_possible(&operation, &observation);
            let state = self.run_reboot(&operation).await?;
            attempts += 1;

            // If a possible reboot was refused, another operation has taken the lock first.
            let was_overtaken = was_possible && state.was_refused_at_start();
            if !was_overtaken || attempts == MAX_ATTEMPTS {
                return Ok(Some(state));
            }
            self.yield_to_autoscaling().await?;
        }
    }

    fn is_possible(&self, operation: &Operation, observation: &Observation) -> bool {
        let policy = self.controller.policy.in_force(observation);
        let situation = Situation { observation, spec: &self.controller.spec, policy: &policy };
        situation.plan(operation).is_ok()
    }

    /// Runs a reboot on the cluster as it was just read. Returns the last operation that this took.
    async fn run_reboot(&mut self, reboot: &Operation) -> Result<OperationState, DriverError> {
        self.is_current = true;
        let (end, mut operations) = self.pursue(&Goal::Request(reboot.clone())).await;
        match end {
            // The state of an interrupted operation says what it has left behind.
            Ok(()) | Err(DriverError::Interrupted) => {}
            Err(error) => return Err(error),
        }

        let last = operations.pop().ok_or(DriverError::Stopped)?;
        let was_stopped_after_recovery = last.kind.id().is_recovery() && allows_next(&last);
        if was_stopped_after_recovery {
            return Err(DriverError::Stopped);
        }
        Ok(last)
    }
}
