//! Runs a series of reboots or commands for the terminal interface. The series runs in a separate
//! task, which `workflow` connects to the cluster task.

use std::sync::Arc;

use super::ClusterTask;
use super::workflow::{Workflow, WorkflowContext, WorkflowEvent};
use crate::control::scaling::{Kind, OperationState};
use crate::control::worker::command::ConfirmedSeries;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::control_loop::expected::ExpectedCluster;
use crate::control::worker::control_loop::series_state::{SeriesEnd, SeriesState};
use crate::control::worker::driver::DriverError;
use crate::control::worker::series::{
    ExtraClones, RollingSeries, SeriesDroplet, SeriesNews, find_unreachable, series_duration,
};
use crate::model::cluster::{Advice, Droplet, DropletId, Observation, ToAdvice, advise};
use crate::model::findings::Level;

/// A series that was confirmed here, and has not ended.
pub struct RunningSeries {
    pub(super) workflow: Workflow<SeriesEvent>,
    is_stopped_by_release: bool,
}

pub(super) enum SeriesEvent {
    Started,
    Advanced(Box<RollingSeries>),
    Ended(Box<RollingSeries>, SeriesEnd),
}

impl ClusterTask<'_> {
    pub(super) fn start_series(&mut self, confirmed: &ConfirmedSeries) {
        let observation = match self.observation_for_series() {
            Ok(observation) => observation,
            Err(why) => {
                let text = advise!("The series has not started: {}", why);
                self.log(EventKind::Finding { level: Level::Warning, droplet: None, text });
                return;
            }
        };

        let ConfirmedSeries { work, droplets, extra_clones } = confirmed;
        let mut series = RollingSeries::line_up(work.clone(), droplets, &observation);
        series.extra_clones = (*extra_clones > 0).then_some(ExtraClones::Lasting(*extra_clones));
        let step_count = series.count_steps();
        let duration = series_duration(step_count, &observation, &self.state.spec);
        self.state.series = Some(Arc::new(SeriesState {
            number: self.state.series.as_ref().map_or(1, |last| last.number + 1),
            series: series.clone(),
            step_count,
            usual_step: duration / u32::try_from(step_count.max(1)).unwrap_or(u32::MAX),
            started_at: None,
            advanced_at: None,
            step: None,
            message: None,
            is_halting: false,
            ended_at: None,
            end: None,
        }));
        self.needs_publish = true;

        let staying = self.find_staying(droplets);
        let workflow = self.spawn_workflow(|context| run(series, staying, context));
        self.persistent.series = Some(RunningSeries { workflow, is_stopped_by_release: false });
    }

    /// Returns the chosen droplets that are not being removed. Only these get a test login, because
    /// a login to a droplet that is shutting down may fail.
    fn find_staying(&self, chosen: &[SeriesDroplet]) -> Vec<Droplet> {
        let Some(expected) = ExpectedCluster::after_running_work(&self.state) else {
            return Vec::new();
        };
        chosen
            .iter()
            .filter_map(|droplet| expected.observation.droplet(droplet.id))
            .cloned()
            .collect()
    }

    fn observation_for_series(&self) -> Result<Arc<Observation>, Advice> {
        if let Some(refusal) = &self.shared.refusal {
            return Err(refusal.to_advice());
        }
        if self.persistent.series.is_some() {
            return Err("another one is still running".into());
        }
        let evaluation = self.state.evaluation.as_ref().ok_or("the cluster has not been read")?;
        Ok(Arc::clone(&evaluation.observation))
    }

    pub(super) fn halt_series(&mut self) {
        let Some(running) = &self.persistent.series else { return };
        running.workflow.stop.after_step.cancel();
        self.change_series(|state| state.is_halting = true);
    }

    /// Stops the series after its current step, because a release is about to replace the droplets
    /// that the series has not reached yet.
    pub(super) fn halt_series_for_release(&mut self) {
        if let Some(running) = &mut self.persistent.series {
            running.is_stopped_by_release = true;
        }
        self.halt_series();
    }

    /// Waits for a stopped series to end and publishes its result, so that the program can tell the
    /// user how to continue.
    pub(super) async fn follow_series_to_end(&mut self) {
        while let Some(running) = &mut self.persistent.series {
            let event = running.workflow.events.recv().await;
            self.handle_series_event(event);
            self.shared.update(self.index, |published| published.clone_from(&self.state));
        }
    }

    /// Shows the progress or a message of the series. `None` means that its driver is gone.
    pub(super) fn handle_series_event(&mut self, event: Option<WorkflowEvent<SeriesEvent>>) {
        let now = self.shared.cloud.clock().now();
        match event {
            Some(WorkflowEvent::Progress(operation)) => self.show_series_step(operation),
            Some(WorkflowEvent::Message(_, text)) => {
                self.change_series(|state| state.message = Some(text));
            }
            Some(WorkflowEvent::Own(SeriesEvent::Started)) => {
                self.change_series(|state| state.started_at = Some(now));
            }
            Some(WorkflowEvent::Own(SeriesEvent::Advanced(series))) => {
                self.change_series(|state| {
                    state.series = *series;
                    state.advanced_at = Some(now);
                    state.message = None;
                });
            }
            Some(WorkflowEvent::Own(SeriesEvent::Ended(series, end))) => {
                self.change_series(|state| state.series = *series);
                self.end_series(end);
            }
            None => {
                self.change_series(|state| state.series.sort_out_started(None));
                let problem = "an internal error. Check the cluster after the next refresh";
                self.end_series(SeriesEnd { problem: Some(problem.into()), ..Default::default() });
            }
        }
    }

    fn end_series(&mut self, mut end: SeriesEnd) {
        end.is_for_release =
            self.persistent.series.take().is_some_and(|it| it.is_stopped_by_release);
        let now = self.shared.cloud.clock().now();
        self.change_series(|state| {
            state.ended_at = Some(now);
            state.end = Some(end);
        });
        self.refresh_soon();
    }

    fn show_series_step(&mut self, operation: OperationState) {
        let shown = self.state.series.as_ref().and_then(|state| state.step.as_ref());
        if shown.is_none_or(|shown| shown.nonce != operation.nonce) {
            let reason = match operation.kind {
                Kind::Up => "a series needs it",
                _ => "requested by hand",
            };
            self.log_start(&operation.nonce, operation.kind, self.droplet_of_step(), reason.into());
        }
        for droplet in operation.droplets() {
            self.changes.ignore(droplet);
        }
        if operation.outcome.is_some() {
            self.record_end(&operation, false);
            self.refresh_soon();
        }
        self.change_series(|state| {
            state.step = Some(Arc::new(operation));
            state.message = None;
        });
    }

    /// Returns the droplet of the running step, if there is exactly one. The operation itself only
    /// reports its droplet once it has the lock.
    fn droplet_of_step(&self) -> Option<DropletId> {
        let state = self.state.series.as_ref().filter(|state| state.started_at.is_some())?;
        let mut batch = state.series.next_batch();
        let first = batch.next()?;
        if batch.next().is_none() { Some(first.id) } else { None }
    }

    fn change_series(&mut self, change: impl FnOnce(&mut SeriesState)) {
        if let Some(state) = &mut self.state.series {
            change(Arc::make_mut(state));
            self.needs_publish = true;
        }
    }
}

/// Runs a series. If the series has a command, the logins to `droplets` are tested first.
async fn run(
    mut series: RollingSeries,
    droplets: Vec<Droplet>,
    mut context: WorkflowContext<SeriesEvent>,
) {
    let events = Arc::clone(&context.events);
    let stop = context.stop.after_step.clone();
    let mut end = SeriesEnd::default();
    if let Some(command) = series.work.command() {
        let say = |text: &str| events.send(WorkflowEvent::Message(Level::Info, text.into()));
        say("Trying the logins first");
        let droplets: Vec<&Droplet> = droplets.iter().collect();
        let shell = Arc::clone(&context.controller.shell);
        end.unreachable = find_unreachable(&*shell, &droplets, command.limit, &stop, &say).await;
    }

    if stop.is_cancelled() {
        end.unreachable.clear();
    } else if end.unreachable.is_empty() {
        end = drive(&mut series, &mut context).await;
    } else {
        end.problem = Some("nothing was run, because a login failed".into());
    }
    events.send(WorkflowEvent::Own(SeriesEvent::Ended(Box::new(series), end)));
}

async fn drive(
    series: &mut RollingSeries,
    context: &mut WorkflowContext<SeriesEvent>,
) -> SeriesEnd {
    let events = Arc::clone(&context.events);
    let tell = |news: SeriesNews<'_>| match news {
        SeriesNews::Started => events.send(WorkflowEvent::Own(SeriesEvent::Started)),
        SeriesNews::Advanced(now) => {
            events.send(WorkflowEvent::Own(SeriesEvent::Advanced(Box::new(now.clone()))));
        }
        // The interface adds no temporary clone.
        SeriesNews::StepsDone | SeriesNews::Removing(_) | SeriesNews::RemovalEnded(_) => {}
    };

    let mut driver = context.driver();
    let problem = match driver.run_series(series, &tell).await {
        Ok(()) => series.describe_failed_reboot().map(|message| message.to_advice()),
        Err(DriverError::Stopped) if driver.stop.after_step.is_cancelled() => None,
        Err(error) => {
            let failure = series.describe_failed_command(&error, driver.last_end.as_ref());
            // Put the droplets of a failed command back into service. Skip that after an immediate
            // stop, because the process exits before another operation could finish.
            if failure.is_some() && !driver.stop.now.is_cancelled() {
                // Ignore the result. The recovery logs its own event, and a droplet that stays out
                // of the load balancer is reported as a problem of the cluster.
                let _ = driver.put_back_after_command().await;
            }
            Some(failure.unwrap_or_else(|| error.describe()))
        }
    };

    let errors = driver.server_errors.take().unwrap_or_default();
    let remarks = driver.controller.take_remarks();
    SeriesEnd { problem, errors, remarks, ..SeriesEnd::default() }
}
