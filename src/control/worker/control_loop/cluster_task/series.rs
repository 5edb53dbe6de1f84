//! Runs a series for the interface. A driver does that beside this task, like a command on another
//! machine, so that autoscaling goes on between its steps.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

use super::ClusterTask;
use crate::control::scaling::{Kind, OperationState, Reporter};
use crate::control::worker::command::ConfirmedSeries;
use crate::control::worker::control_loop::event::EventKind;
use crate::control::worker::control_loop::series_state::{SeriesEnd, SeriesState};
use crate::control::worker::controller::Controller;
use crate::control::worker::driver::{Driver, DriverError};
use crate::control::worker::series::{
    ExtraClones, RollingSeries, SeriesDroplet, SeriesNews, find_unreachable, series_duration,
};
use crate::model::cluster::{Advice, Droplet, DropletId, Observation, ToAdvice, advise};
use crate::model::findings::Level;

/// A series that was confirmed here, and has not ended.
pub struct RunningSeries {
    /// The driver's progress and messages. The channel closes when the driver has ended.
    pub(super) news: mpsc::UnboundedReceiver<News>,
    /// Ends the series before its next step.
    halt: CancellationToken,
}

pub(super) enum News {
    Started,
    Progress(OperationState),
    Message(Advice),
    Advanced(Box<RollingSeries>),
    Ended(Box<RollingSeries>, SeriesEnd),
}

/// What the driver of a series needs from the control loop.
struct SeriesRun {
    controller: Controller,
    observation: Arc<Observation>,
    stop: CancellationToken,
    halt: CancellationToken,
    news: mpsc::UnboundedSender<News>,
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

        let shared = Arc::clone(&self.shared);
        let controller = shared
            .controller(&self.state.spec, &self.inbox.policy, Duration::ZERO)
            .with_writes_of(Arc::clone(self.runner.observer.cloud()));
        let (sender, news) = mpsc::unbounded_channel();
        let stop = shared.stopped.clone();
        let halt = stop.child_token();
        let run = SeriesRun { controller, observation, stop, halt: halt.clone(), news: sender };
        tokio::spawn(async move {
            Box::pin(run.finish(series)).await;
            // This has kept the state's publisher alive, so that a stop waits for the series.
            drop(shared);
        });
        self.inbox.series = Some(RunningSeries { news, halt });
    }

    fn observation_for_series(&self) -> Result<Arc<Observation>, Advice> {
        if let Some(refusal) = &self.shared.refusal {
            return Err(refusal.to_advice());
        }
        if self.inbox.series.is_some() {
            return Err("another one is still running".into());
        }
        let evaluation = self.state.evaluation.as_ref().ok_or("the cluster has not been read")?;
        Ok(Arc::clone(&evaluation.observation))
    }

    pub(super) fn halt_series(&mut self) {
        let Some(running) = &self.inbox.series else { return };
        running.halt.cancel();
        self.change_series(|state| state.is_halting = true);
    }

    /// Shows the progress or a message of the series. `None` means that its driver is gone.
    pub(super) fn handle_series_news(&mut self, news: Option<News>) {
        let now = self.shared.cloud.clock().now();
        match news {
            Some(News::Started) => self.change_series(|state| state.started_at = Some(now)),
            Some(News::Progress(operation)) => self.show_series_step(operation),
            Some(News::Message(text)) => self.change_series(|state| state.message = Some(text)),
            Some(News::Advanced(series)) => self.change_series(|state| {
                state.series = *series;
                state.advanced_at = Some(now);
                state.message = None;
            }),
            Some(News::Ended(series, end)) => {
                self.change_series(|state| state.series = *series);
                self.end_series(end);
            }
            None => {
                let problem = "an internal error. Check the cluster after the next refresh";
                self.end_series(SeriesEnd { problem: Some(problem.into()), ..Default::default() });
            }
        }
    }

    fn end_series(&mut self, end: SeriesEnd) {
        self.inbox.series = None;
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

    /// Returns the droplet of the running step. Its operation only names that once it has the lock.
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

impl SeriesRun {
    async fn finish(mut self, mut series: RollingSeries) {
        let mut end = SeriesEnd::default();
        if let Some(command) = series.work.command() {
            let find = |droplet: &SeriesDroplet| self.observation.droplet(droplet.id);
            let droplets: Vec<&Droplet> = series.waiting.iter().filter_map(find).collect();
            let say = |text: &str| drop(self.news.send(News::Message(text.into())));
            say("Trying the logins first");
            let shell = &*self.controller.shell;
            end.unreachable =
                find_unreachable(shell, &droplets, command.limit, &self.halt, &say).await;
        }

        if self.halt.is_cancelled() {
            end.unreachable.clear();
        } else if end.unreachable.is_empty() {
            end = self.drive(&mut series).await;
        } else {
            end.problem = Some("nothing was run, because a login failed".into());
        }
        // Sending fails if the control loop has ended.
        let _ = self.news.send(News::Ended(Box::new(series), end));
    }

    async fn drive(&mut self, series: &mut RollingSeries) -> SeriesEnd {
        let Self { controller, stop, halt, news, .. } = self;
        let say = |text: &Advice| drop(news.send(News::Message(text.clone())));
        let progress = news.clone();
        let report: Reporter =
            Arc::new(move |state| drop(progress.send(News::Progress(state.clone()))));
        let tell = |told: SeriesNews<'_>| match told {
            SeriesNews::Started => drop(news.send(News::Started)),
            SeriesNews::Advanced(now) => drop(news.send(News::Advanced(Box::new(now.clone())))),
            // The interface adds no temporary clone.
            SeriesNews::StepsDone | SeriesNews::Removing(_) | SeriesNews::RemovalEnded(_) => {}
        };

        let mut driver = Driver::new(controller, &say, report, stop.clone());
        driver.announces_operations = false;
        driver.halt = halt.clone();
        let problem = match driver.run_series(series, &tell).await {
            Ok(()) => series.describe_failed_reboot().map(|message| message.to_advice()),
            Err(DriverError::Stopped) if halt.is_cancelled() => None,
            Err(error) => {
                let failure = series.describe_failed_command(&error, driver.last_end.as_ref());
                // After a stop, the process exits too soon for another operation.
                if failure.is_some() && !stop.is_cancelled() {
                    // Its operation is an event, and a droplet that stays out is a problem of the cluster.
                    let _ = driver.put_back_after_command().await;
                }
                Some(failure.unwrap_or_else(|| error.describe()))
            }
        };

        let errors = driver.server_errors.take().unwrap_or_default();
        let remarks = std::mem::take(&mut controller.remarks);
        SeriesEnd { problem, errors, remarks, unreachable: Vec::new() }
    }
}
