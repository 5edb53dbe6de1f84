//! Replaces a clone for the interface. A driver does that beside this task, like a command on
//! another machine, so that autoscaling can still add droplets between its steps.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::time::Instant;

use super::ClusterTask;
use super::operations::mark_crashed;
use crate::control::scaling::{OperationState, Plan, Reporter};
use crate::control::worker::command::{ConfirmedReplacement, WaitingChange};
use crate::control::worker::control_loop::event::{EventKind, NewEvent};
use crate::control::worker::driver::Driver;
use crate::control::worker::driver::replacement::Replacement;
use crate::model::cluster::{Advice, Droplet, DropletId, Nonce, ToAdvice, advise};
use crate::model::findings::Level;

/// A replacement that was confirmed here, and has not ended.
pub struct RunningReplacement {
    pub(super) droplet: Droplet,
    /// The reason that the events give for the replacement's operations.
    reason: String,
    /// The driver's progress and messages. The channel closes when the driver has ended.
    pub(super) news: mpsc::UnboundedReceiver<News>,
    /// The operation whose start was logged last.
    announced: Option<Nonce>,
    /// The clone that its scale-down removes, which is the new one if errors have risen with it.
    leaving: DropletId,
}

impl RunningReplacement {
    /// Returns true until the first step has been reported.
    pub(super) fn is_starting(&self) -> bool {
        self.announced.is_none()
    }
}

pub(super) enum News {
    Progress(OperationState),
    Message(Level, Advice),
    /// The next step removes this clone.
    Removal(DropletId),
}

impl ClusterTask<'_> {
    pub(super) fn request_replacement(&mut self, confirmed: ConfirmedReplacement) {
        if self.find_replaceable(confirmed.droplet).is_ok() {
            self.request_change(WaitingChange::Replacement(confirmed));
        } else {
            // The replacement is impossible, and starting it logs the reason.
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

        let (sender, news) = mpsc::unbounded_channel();
        let mut replacement = Replacement::new(droplet.clone(), confirmed.may_remove_first);
        replacement.may_end_protection = confirmed.may_end_protection;
        replacement.only_deletes = confirmed.only_deletes;
        let reason = confirmed.verb().ongoing(&droplet.name);
        tokio::spawn(self.run_replacement(replacement, sender));
        self.inbox.replacement =
            Some(RunningReplacement { droplet, reason, news, announced: None, leaving: id });
        self.publish_queue();
    }

    fn find_replaceable(&self, id: DropletId) -> Result<Droplet, Advice> {
        if let Some(refusal) = &self.shared.refusal {
            return Err(refusal.to_advice());
        }
        if let Some(running) = &self.inbox.replacement {
            return Err(advise!("the replacement of {} is still running", running.droplet.name));
        }
        let droplet = self.state.observation().and_then(|cluster| cluster.droplet(id));
        droplet.cloned().ok_or_else(|| advise!("droplet {id} is not in the cluster"))
    }

    /// Returns a future that runs a replacement. The future keeps the state's publisher alive, so
    /// that stopping the control loop waits for the replacement.
    fn run_replacement(
        &self,
        mut replacement: Replacement,
        sender: mpsc::UnboundedSender<News>,
    ) -> impl Future<Output = ()> + Send + use<> {
        let shared = Arc::clone(&self.shared);
        let mut controller = shared
            .controller(&self.state.spec, &self.inbox.policy, Duration::ZERO)
            .with_writes_of(Arc::clone(self.runner.observer.cloud()));

        async move {
            // Sending fails if the control loop has ended.
            let tell = |level, text: Advice| drop(sender.send(News::Message(level, text)));
            let say = |text: &Advice| tell(Level::Info, text.clone());
            let progress = sender.clone();
            let report: Reporter =
                Arc::new(move |state| drop(progress.send(News::Progress(state.clone()))));

            let begin = |step: &Plan| {
                if let Some(clone) = step.existing().first() {
                    drop(sender.send(News::Removal(clone.droplet)));
                }
            };

            let mut driver = Driver::new(&mut controller, &say, report, shared.stopped.clone());
            driver.announces_operations = false;
            let end = driver.replace_clone(&mut replacement, &begin).await;

            let observation = driver.observation.as_deref();
            let result = replacement.describe(observation).to_advice();
            match end {
                // The event of its only operation says the same.
                Ok(()) if replacement.only_deletes && replacement.is_removed() => {}
                Ok(()) => tell(Level::Info, result),
                Err(error) => {
                    let why = error.describe().into_sentence(observation);
                    tell(Level::Warning, advise!("{}. {}", why, result));
                }
            }
        }
    }

    /// Shows the progress or a message of the replacement. `None` means that it has ended.
    pub(super) fn handle_replacement_news(&mut self, news: Option<News>) {
        let Some(running) = &mut self.inbox.replacement else { return };
        let droplet = Some(running.droplet.id);

        match news {
            Some(News::Progress(operation)) => {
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
            Some(News::Removal(clone)) => running.leaving = clone,
            Some(News::Message(level, text)) => {
                // Other machines only have the rows of the steps, so a remark is a detail of the last one.
                let operation = running.announced.clone();
                let message = EventKind::Finding { level, droplet, text };
                self.log(NewEvent { operation, ..message.into() });
            }
            None => {
                self.inbox.replacement = None;
                // A step that has not reported its end would hold up every later change.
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
