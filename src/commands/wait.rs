//! Waits for what outlasts an operation: DigitalOcean creates a clone, or a clone finishes its jobs.

use std::time::Duration;

use tokio::time::sleep;

use super::scale::{Operator, exit_code, outcome};
use crate::cluster::{DropletId, Member, Observation, format_duration, plural};
use crate::findings::{Finding, FindingKind};
use crate::policy::Refusal;
use crate::program::console::{Console, safe};
use crate::program::exit::{Exit, Failure};
use crate::program::session::ApiController;
use crate::program::signals::Signals;
use crate::scaling::{Change, Operation, OperationState, Outcome, has_unfinished, unfinished_clones};
use crate::worker::{DRAIN_PATIENCE, Evaluation};

const STOPPED_CREATION: &str = "exited while DigitalOcean was still creating the clone";
const STOPPED_REMOVAL: &str = "exited before the removal was complete. `dropscale doctor --fix` continues it";

impl Operator<'_> {
    /// Finishes the additions that this operation has left to DigitalOcean.
    pub(super) async fn wait_for_additions(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        if state.left_to_cloud().next().is_none() {
            return Ok(());
        }
        self.announce_wait(state, "You can press Ctrl-C: autoscaling or the next command will continue");
        while exit_code(state) == Exit::Done && state.left_to_cloud().next().is_some() {
            let left: Vec<DropletId> = state.left_to_cloud().collect();
            let Some(recovery) = self.finish_created(&left).await? else {
                state.outcome = Some(Outcome::Done("another dropscale has finished the addition".to_owned()));
                break;
            };
            append(state, recovery);
        }
        Ok(())
    }

    /// Finishes the additions that earlier operations have left to DigitalOcean. Returns the operations that this took.
    pub(super) async fn wait_for_creations(
        &mut self,
        observation: &Observation,
    ) -> Result<Vec<OperationState>, Failure> {
        let being_created = observation.members.iter().filter(|member| member.is_being_created(observation.at));
        let mut clones: Vec<DropletId> = being_created.map(|member| member.droplet.id).collect();
        let mut recoveries = Vec::new();
        while !clones.is_empty() && !self.signals.was_received {
            self.console.note(&format!("Waiting for DigitalOcean to create {}", plural(clones.len(), "clone")));
            let Some(recovery) = self.finish_created(&clones).await? else { break };
            let is_done = exit_code(&recovery) == Exit::Done;
            clones.retain(|id| is_done && !recovery.droplets().any(|finished| finished == *id));
            recoveries.push(recovery);
        }
        Ok(recoveries)
    }

    /// Waits until DigitalOcean has created at least one of these clones, and finishes its addition. Returns `None` if none is left.
    async fn finish_created(&mut self, clones: &[DropletId]) -> Result<Option<OperationState>, Failure> {
        loop {
            until_signal(&mut self.signals, sleep(self.session.spec().timing.poll), STOPPED_CREATION).await?;
            let Some(Evaluation { observation, .. }) = self.refresh(STOPPED_CREATION).await? else { continue };
            if unfinished_clones(&observation).iter().any(|id| clones.contains(id)) {
                return self.run(Operation::requested(Change::Recover)).await.map(Some);
            } else if !clones.iter().any(|id| observation.member(*id).is_some_and(Member::is_pending)) {
                return Ok(None);
            }
        }
    }

    fn announce_wait(&self, state: &OperationState, advice: &str) {
        self.console.note(&safe(outcome(state), self.console.style));
        self.console.note(&self.session.command_flags.complete(&format!("Waiting for that. {advice}")));
    }

    /// Waits until the next refresh is due. Returns false after a signal.
    pub(super) async fn wait(&mut self) -> bool {
        tokio::select! {
            () = self.signals.receive() => false,
            () = sleep(self.session.spec().timing.poll) => true,
        }
    }

    /// Reads the cluster. Returns `None` after an error that may pass, and reports the first of each outage.
    async fn refresh(&mut self, stopped: &str) -> Result<Option<Evaluation>, Failure> {
        let result = until_signal(&mut self.signals, Box::pin(self.controller.evaluate()), stopped).await?;
        let was_failing = std::mem::replace(&mut self.is_api_failing, result.is_err());
        match result {
            Ok(evaluation) => {
                // Such a tag blocks every operation, so the wait would never end.
                evaluation.observation.require_known_tags().map_err(Refusal::from)?;
                Ok(Some(evaluation))
            }
            Err(error) if error.is_unauthorized() => {
                Err(Failure::new(Exit::Unauthorized, format!("{}. Then run `dropscale doctor --fix`", error.explain())))
            }
            Err(error) => {
                if !was_failing {
                    self.console.warn(&safe(&format!("{error}. Still waiting"), self.console.style));
                }
                Ok(None)
            }
        }
    }

    /// Runs the drain command once for all clones that finish their jobs, and removes the idle ones.
    pub(super) async fn remove_idle(&mut self, observation: &Observation) -> Result<Option<OperationState>, Failure> {
        if observation.finishing().next().is_none() {
            return Ok(None);
        }
        self.console.note(&format!("Waiting for `clone.drain`, for {} at most", format_duration(DRAIN_PATIENCE)));
        self.controller.start_drains(observation);
        let is_any_idle = self.wait_for_drains(DRAIN_PATIENCE).await?;
        warn_of_drain_errors(&mut self.controller, self.console);
        if !is_any_idle {
            return Ok(None);
        }
        self.run(Operation::requested(Change::Recover)).await.map(Some)
    }

    /// Returns true if a clone can be removed now.
    async fn wait_for_drains(&mut self, longest: Duration) -> Result<bool, Failure> {
        until_signal(&mut self.signals, Box::pin(self.controller.wait_for_drains(longest)), STOPPED_REMOVAL).await
    }

    /// Runs the drain command until the clones of this operation are idle, and removes them.
    pub(super) async fn wait_for_jobs(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        let (ids, timing): (Vec<DropletId>, _) = (state.droplets().collect(), &self.session.spec().timing);
        let (first, mut has_waited) = (state.outcome.clone(), false);
        loop {
            if let Some(evaluation) = self.refresh(STOPPED_REMOVAL).await? {
                let observation = &evaluation.observation;
                if !ids.iter().any(|id| observation.member(*id).is_some_and(Member::is_draining)) {
                    if has_waited {
                        state.outcome = Some(final_outcome(first, state, observation));
                    }
                    return Ok(());
                }
                check_drains(&evaluation, &ids)
                    .inspect_err(|_| warn_of_drain_errors(&mut self.controller, self.console))?;
                if !std::mem::replace(&mut has_waited, true) {
                    self.announce_wait(state, "After Ctrl-C, autoscaling or `dropscale doctor --fix` continues");
                }
                self.controller.start_drains(observation);
                if has_unfinished(observation) || self.wait_for_drains(timing.poll).await? {
                    append(state, self.run(Operation::requested(Change::Recover)).await?);
                    if exit_code(state) == Exit::Failed {
                        return Ok(());
                    }
                }
            }
            until_signal(&mut self.signals, sleep(timing.poll / 3), STOPPED_REMOVAL).await?;
        }
    }
}

/// Prints why drain commands have failed. Other machines only see that they have.
pub(super) fn warn_of_drain_errors(controller: &mut ApiController, console: Console) {
    controller.drain_errors().for_each(|error| console.warn(&safe(error, console.style)));
}

/// Abandons the work at a signal, and then fails with the text `stopped`.
async fn until_signal<T>(signals: &mut Signals, work: impl Future<Output = T>, stopped: &str) -> Result<T, Failure> {
    tokio::select! {
        result = work => Ok(result),
        () = signals.receive() => Err(Failure::new(Exit::Failed, stopped)),
    }
}

/// Adds the phases and the result of a later operation that has continued this one.
fn append(state: &mut OperationState, rest: OperationState) {
    for clone in &mut state.clones {
        if let Some(continued) = rest.clones.iter().find(|other| other.droplet == clone.droplet) {
            clone.phases.extend_from_slice(&continued.phases);
            clone.outcome.clone_from(&continued.outcome);
        }
    }
    (state.outcome, state.ended_at) = (rest.outcome, rest.ended_at);
}

/// Fails if the removal of one of these clones is stuck.
fn check_drains(evaluation: &Evaluation, ids: &[DropletId]) -> Result<(), Failure> {
    let is_stuck = |finding: &&Finding| {
        matches!(finding.kind, FindingKind::NotDrained(_)) && finding.droplet.is_some_and(|id| ids.contains(&id))
    };
    evaluation.findings.iter().find(is_stuck).map_or(Ok(()), |finding| Err(Failure::new(Exit::Failed, finding.text())))
}

/// Sums up a removal that several operations have shared, also those of other machines.
fn final_outcome(first: Option<Outcome>, state: &OperationState, observation: &Observation) -> Outcome {
    let describe = |is_there: bool, verb: &str| {
        let clones =
            state.clones.iter().filter(|it| it.droplet.and_then(|id| observation.member(id)).is_some() == is_there);
        let names: Vec<&str> = clones.filter_map(|clone| clone.name.as_deref()).collect();
        (!names.is_empty())
            .then(|| format!("{} {} {verb}", names.join(", "), if names.len() == 1 { "was" } else { "were" }))
    };
    let (removed, kept) = (describe(false, "removed"), describe(true, "kept"));
    let is_complete = kept.is_none() && first.is_some_and(|first| first.is_done());
    let text = removed.into_iter().chain(kept).collect::<Vec<_>>().join("; ");
    if is_complete { Outcome::Done(text) } else { Outcome::Refused(format!("{text}. That is less than requested")) }
}
