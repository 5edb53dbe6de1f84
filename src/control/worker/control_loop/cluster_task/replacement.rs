//! Replaces a clone for the terminal interface. The replacement runs in a separate task, which
//! `workflow` connects to the cluster task.

use std::sync::Arc;

use tokio::time::Instant;

use super::ClusterTask;
use super::operations::mark_crashed;
use super::workflow::{Workflow, WorkflowContext, WorkflowEvent};
use crate::control::scaling::{OperationState, Plan};
use crate::control::worker::command::{ConfirmedReplacement, WaitingChange};
use crate::control::worker::control_loop::event::{EventKind, NewEvent};
use crate::control::worker::driver::replacement::Replacement;
use crate::model::cluster::{Advice, Droplet, DropletId, Nonce, ToAdvice, advise};
use crate::model::findings::Level;

/// A replacement that was confirmed here, and has not ended.
pub struct RunningReplacement {
    pub(super) droplet: Droplet,
    /// The reason that the events give for the replacement's operations.
    reason: String,
    pub(super) workflow: Workflow<Removal>,
    /// The operation whose start was logged last.
    announced: Option<Nonce>,
    /// The clone that the replacement's scale-down removes. It is normally the old clone, but it is
    /// the new one if server errors have risen since the new one was added.
    leaving: DropletId,
}

impl RunningReplacement {
    /// Returns true until the first step has been reported.
    pub(super) fn is_starting(&self) -> bool {
        self.announced.is_none()
    }
}

/// Announces the clone that the replacement's next step removes.
pub(super) struct Removal(DropletId);

impl ClusterTask<'_> {
    pub(super) fn request_replacement(&mut self, confirmed: ConfirmedReplacement) {
        if self.find_replaceable(confirmed.droplet).is_ok() {
            self.request_change(WaitingChange::Replacement(confirmed));
        } else {
            // The replacement is impossible. Do not queue it, but call `start_replacement`, which
            // only logs the reason.
            self.start_replacement(confirmed);
        }
    }

    pub(super) fn start_replacement(&mut self, confirmed: ConfirmedReplacement) {
        let id = confirmed.droplet;
        let droplet = match self.find_replaceable(id) {
            Ok(droplet) => droplet,
            Err(why) => {
                let text = advise!("Nothing was replaced: {}", why);
                self.log(EventKind::Finding { level: Level::Warning, droplet: Some(id), text });
                return;
            }
        };

        let mut replacement = Replacement::new(droplet.clone(), confirmed.may_remove_first);
        replacement.may_end_protection = confirmed.may_end_protection;
        replacement.only_deletes = confirmed.only_deletes;
        let reason = confirmed.verb().ongoing(&droplet.name);
        let workflow = self.spawn_workflow(|context| replace(replacement, context));
        self.persistent.replacement =
            Some(RunningReplacement { droplet, reason, workflow, announced: None, leaving: id });
        self.publish_queue();
    }

    fn find_replaceable(&self, id: DropletId) -> Result<Droplet, Advice> {
        if let Some(refusal) = &self.shared.refusal {
            return Err(refusal.to_advice());
        }
        if let Some(running) = &self.persistent.replacement {
            return Err(advise!("the replacement of {} is still running", running.droplet.name));
        }
        let droplet = self.state.observation().and_then(|cluster| cluster.droplet(id));
        droplet.cloned().ok_or_else(|| advise!("droplet {id} is not in the cluster"))
    }

    /// Shows the progress or a message of the replacement. `None` means that it has ended.
    pub(super) fn handle_replacement_event(&mut self, event: Option<WorkflowEvent<Removal>>) {
        let Some(running) = &mut self.persistent.replacement else { return };
        let droplet = Some(running.droplet.id);

        match event {
            Some(WorkflowEvent::Progress(operation)) => {
                let is_new = running.announced.as_ref() != Some(&operation.nonce);
                running.announced = Some(operation.nonce.clone());
                let is_removal = operation.kind.is_scale_down();
                let reason = running.reason.clone();

                if is_new {
                    let droplet = is_removal.then_some(running.leaving);
                    self.log_start(&operation.nonce, operation.kind, droplet, reason.into());
                }
                self.show_step(operation);
            }
            Some(WorkflowEvent::Own(Removal(clone))) => running.leaving = clone,
            Some(WorkflowEvent::Message(level, text)) => {
                // List the message under the replacement's last operation. Other machines only see
                // the operations, so a separate row would make this machine's list differ from
                // theirs.
                let operation = running.announced.clone();
                let message = EventKind::Finding { level, droplet, text };
                self.log(NewEvent { operation, ..message.into() });
            }
            None => {
                self.persistent.replacement = None;
                // If the replacement has ended without reporting the end of its operation, mark the
                // operation as failed. It would otherwise seem to run forever, and hold up every
                // later change.
                if self.operation.is_none() && self.state.running_change().is_some() {
                    mark_crashed(&mut self.state, self.shared.cloud.clock().now());
                }
                self.publish_queue();
                self.refresh_soon();
            }
        }
    }

    fn show_step(&mut self, operation: OperationState) {
        if operation.outcome.is_some() {
            self.record_end(&operation, false);
            self.operation_ended_at = Instant::now();
            self.refresh_soon();
        }
        self.handle_progress(operation);
    }
}

async fn replace(mut replacement: Replacement, mut context: WorkflowContext<Removal>) {
    let events = Arc::clone(&context.events);
    let begin = |step: &Plan| {
        if let Some(clone) = step.existing().first() {
            events.send(WorkflowEvent::Own(Removal(clone.droplet)));
        }
    };
    let mut driver = context.driver();
    let end = driver.replace_clone(&mut replacement, &begin).await;

    let observation = driver.observation.as_deref();
    let result = replacement.describe(observation).to_advice();
    match end {
        // A plain deletion needs no summary, because the event of its scale-down says the same.
        Ok(()) if replacement.only_deletes && replacement.is_removed() => {}
        Ok(()) => events.send(WorkflowEvent::Message(Level::Info, result)),
        Err(error) => {
            let why = error.describe().into_sentence(observation);
            events.send(WorkflowEvent::Message(Level::Warning, advise!("{}. {}", why, result)));
        }
    }
}
