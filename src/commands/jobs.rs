//! Waits for clones that finish their jobs, after a command has started their removal.

use tokio::time::sleep;

use super::scale::{Operator, append, exit_code, outcome};
use crate::cluster::{DropletId, Member, Observation};
use crate::findings::{Finding, FindingKind};
use crate::program::exit::{Exit, Failure};
use crate::scaling::{Change, Operation, OperationState, Outcome, has_unfinished};
use crate::worker::Evaluation;

impl Operator<'_> {
    /// Runs the drain command until the clones of this operation are idle, and removes them.
    pub(super) async fn wait_for_jobs(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        let (ids, timing): (Vec<DropletId>, _) = (state.droplets().collect(), &self.session.spec().timing);
        let (first, mut has_waited) = (state.outcome.clone(), false);
        let stopped = || {
            Failure::new(Exit::Failed, "exited before the removal was complete. `dropscale doctor --fix` continues it")
        };
        loop {
            // A failing API may recover.
            if let Ok(evaluation) = self.controller.evaluate().await {
                let observation = &evaluation.observation;
                if !ids.iter().any(|id| observation.member(*id).is_some_and(Member::is_draining)) {
                    if has_waited {
                        state.outcome = Some(final_outcome(first, state, observation));
                    }
                    return Ok(());
                }
                check_drains(&evaluation, &ids)?;
                if !std::mem::replace(&mut has_waited, true) {
                    self.console.note(outcome(state));
                    self.console
                        .note("Waiting for that. After Ctrl-C, autoscaling or `dropscale doctor --fix` continues");
                }
                self.controller.start_drains(observation);
                let is_ready = has_unfinished(observation)
                    || tokio::select! {
                        is_ready = self.controller.wait_for_drains(timing.poll) => is_ready,
                        () = self.signals.receive() => return Err(stopped()),
                    };
                if is_ready {
                    append(state, self.run(Operation::requested(Change::Recover)).await?);
                    if exit_code(state) == Exit::Failed {
                        return Ok(());
                    }
                }
            }
            tokio::select! {
                () = sleep(timing.poll / 3) => {}
                () = self.signals.receive() => return Err(stopped()),
            }
        }
    }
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
