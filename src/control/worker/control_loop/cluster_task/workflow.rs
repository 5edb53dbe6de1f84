//! Connects the cluster task to a workflow, which is a series or a replacement. A driver runs the
//! workflow in a separate task, like a command on another machine, so that autoscaling goes on
//! between its steps.
//!
//! The cluster task sends reloaded configurations and stop requests to the workflow, and receives
//! its events.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::ClusterTask;
use crate::control::scaling::{OperationState, Reporter};
use crate::control::worker::control_loop::start::ClusterSetup;
use crate::control::worker::controller::Controller;
use crate::control::worker::driver::Driver;
use crate::control::worker::driver::stop::StopRequest;
use crate::model::cluster::Advice;
use crate::model::findings::Level;

/// The cluster task's side of the connection to a running series or replacement.
pub(super) struct Workflow<E> {
    /// This channel closes when the workflow has ended.
    pub events: mpsc::UnboundedReceiver<WorkflowEvent<E>>,
    pub stop: StopRequest,
}

pub(super) enum WorkflowEvent<E> {
    Progress(OperationState),
    Message(Level, Advice),
    /// An event that is specific to this kind of workflow.
    Own(E),
}

pub(super) struct EventSender<E>(mpsc::UnboundedSender<WorkflowEvent<E>>);

impl<E> EventSender<E> {
    pub fn send(&self, event: WorkflowEvent<E>) {
        // Sending fails if the control loop has ended.
        let _ = self.0.send(event);
    }
}

/// The workflow's side of the connection to the cluster task.
pub(super) struct WorkflowContext<E> {
    pub controller: Controller,
    pub stop: StopRequest,
    pub events: Arc<EventSender<E>>,
    reloads: watch::Receiver<ClusterSetup>,
    say: Box<dyn Fn(&Advice) + Send + Sync>,
}

impl<E: Send + 'static> WorkflowContext<E> {
    pub fn driver(&mut self) -> Driver<'_> {
        let events = Arc::clone(&self.events);
        let report: Reporter =
            Arc::new(move |state| events.send(WorkflowEvent::Progress(state.clone())));

        let mut driver =
            Driver::new(&mut self.controller, &*self.say, report, self.stop.now.clone());
        driver.announces_operations = false;
        driver.stop = self.stop.clone();
        driver.reloads = Some(self.reloads.clone());
        driver
    }
}

impl ClusterTask<'_> {
    pub(super) fn spawn_workflow<E, F>(
        &self,
        work: impl FnOnce(WorkflowContext<E>) -> F,
    ) -> Workflow<E>
    where
        E: Send + 'static,
        F: Future<Output = ()> + Send + 'static,
    {
        let shared = Arc::clone(&self.shared);
        let reloads = self.persistent.newest_setup.subscribe();
        let setup = reloads.borrow().clone();
        let controller = shared
            .controller(&setup.spec, &setup.policy, Duration::ZERO)
            .with_writes_of(Arc::clone(self.runner.observer.cloud()));

        let (sender, receiver) = mpsc::unbounded_channel();
        let events = Arc::new(EventSender(sender));
        let messages = Arc::clone(&events);
        let say = Box::new(move |text: &Advice| {
            messages.send(WorkflowEvent::Message(Level::Info, text.clone()));
        });

        let stop = StopRequest::new(shared.stopped.clone());
        let context = WorkflowContext { controller, stop: stop.clone(), events, reloads, say };
        let running = Box::pin(work(context));
        tokio::spawn(async move {
            running.await;
            // Holding `shared` until here keeps the state's publisher alive, so that a stop waits
            // for the workflow.
            drop(shared);
        });
        Workflow { events: receiver, stop }
    }
}
