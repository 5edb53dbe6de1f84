//! The one loop of the commands: read the cluster, ask `next`, run an operation or wait, and again.
//! The service has an event loop instead, which asks the same function.
//!
//! The rules are the same for every goal:
//! - A stop ends a wait at once. An operation gets [`STOP_TIMEOUT`] to release its lock.
//! - A rejected token ends it. After any other error of the API, it reads again.
//! - It gives up after [`PATIENCE`] of errors or obstacles. What ends without help is waited for:
//!   it says what it waits for, and repeats that every few minutes.

pub(super) mod reboots;
mod turn;

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

use super::ClusterController;
use crate::control::next::{
    Attempts, BlockReason, Delay, Goal, Next, NextOperation, Situation, next,
};
use crate::control::scaling::{OperationState, Outcome, Reporter};
use crate::io::cloud::CloudError;
use crate::model::cluster::{Nonce, Observation};
use crate::model::policy::Refusal;
use crate::model::release::{StepAction, Waiting};

/// How long errors or obstacles may keep a goal from making progress.
const PATIENCE: Duration = Duration::from_secs(600);

/// How long an interrupted operation may take to release its lock.
const STOP_TIMEOUT: Duration = Duration::from_secs(4);

/// How long a single run waits for drain commands.
const DRAIN_PATIENCE: Duration = Duration::from_secs(30);

const REMINDER_INTERVAL: Duration = Duration::from_secs(300);

/// Receives what the driver does and waits for.
pub(crate) type MessageSink<'a> = &'a (dyn Fn(&str) + Sync);

/// Why a goal was not reached.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum DriverError {
    /// Waiting would not help.
    Blocked(Box<BlockReason>),
    /// There was no progress for too long, for this reason.
    GaveUp(String),
    Unauthorized(CloudError),
    /// It was stopped while no operation ran.
    Stopped,
    /// It was stopped, and the last operation has ended early.
    Interrupted,
    /// It was stopped, and an operation did not end in time.
    Abandoned,
}

/// Pursues goals on one cluster, one after another.
pub(crate) struct Driver<'a> {
    pub(super) controller: &'a mut ClusterController,
    pub(super) say: MessageSink<'a>,
    report: Reporter,
    stop: CancellationToken,
    /// The cluster as it was last known.
    pub observation: Option<Arc<Observation>>,
    /// Whether nothing has happened since the cluster was read.
    is_current: bool,
    attempts: Attempts,
    /// The lock of the last operation, which lists may still show.
    own_lock: Option<Nonce>,
    /// What the last message was about, and its time.
    last_message: Option<(String, Instant)>,
    stalled_since: Option<Instant>,
    /// The start of the current outage.
    unread_since: Option<Instant>,
    /// Why the last operation was refused, until the next response shows whether another machine
    /// was only faster.
    refusal: Option<String>,
    /// Why the last step of a release was refused. It is only reported if that step stays due.
    refused_step: Option<String>,
    /// The highest number of a release so far, and when it was first read.
    newest_release: (Option<u32>, Instant),
}

impl<'a> Driver<'a> {
    pub fn new(
        controller: &'a mut ClusterController,
        say: MessageSink<'a>,
        report: Reporter,
        stop: CancellationToken,
    ) -> Self {
        Self {
            controller,
            say,
            report,
            stop,
            observation: None,
            is_current: false,
            attempts: Attempts::default(),
            own_lock: None,
            last_message: None,
            stalled_since: None,
            unread_since: None,
            refusal: None,
            refused_step: None,
            newest_release: (None, Instant::now()),
        }
    }

    /// Starts from what the caller has just read.
    pub fn with_observation(self, observation: Option<Arc<Observation>>) -> Self {
        Self { is_current: observation.is_some(), observation, ..self }
    }

    /// Works towards a goal until nothing more is to be done. Also returns the operations that this
    /// took, whatever their results.
    pub async fn pursue(&mut self, goal: &Goal) -> (Result<(), DriverError>, Vec<OperationState>) {
        let end = self.follow(goal).await;
        self.is_current = false;
        (end, std::mem::take(&mut self.attempts).operations)
    }

    fn follow<'b>(&'b mut self, goal: &'b Goal) -> BoxFuture<'b, Result<(), DriverError>> {
        Box::pin(async move {
            let (spec, mut last) = (Arc::clone(&self.controller.spec), None);
            loop {
                let Some(observation) = self.read(goal).await? else { continue };
                let policy = self.controller.policy.in_force(&observation);
                let situation =
                    Situation { observation: &observation, spec: &spec, policy: &policy };
                if goal.asks_workers(situation, &self.attempts) {
                    self.controller.start_drains(&observation);
                }
                let answer = next(goal, situation, &self.attempts);
                let due = match (answer.clone(), last.take()) {
                    (answer, _) if goal.is_ended_at(&answer) => return Ok(()),
                    // An operation that has not changed anything is repeated only after a while.
                    (Next::Do(due), last) if last.as_ref() != Some(&due) => due,
                    // It plans again with the lock, and the journal gets its refusal.
                    (Next::Blocked(BlockReason::Refused(Some(operation), _)), _)
                        if matches!(goal, Goal::Autoscale(_)) =>
                    {
                        operation.into()
                    }
                    _ => {
                        let since = Instant::now();
                        self.wait(answer.clone(), situation).await?;
                        self.attempts.record_wait(&answer, since.elapsed());
                        continue;
                    }
                };
                if self.run(goal, &due, &observation).await? {
                    return Ok(());
                }
                last = Some(due);
            }
        })
    }

    /// Reads what the goal needs. Returns `None` after an outdated response or an error, once it is
    /// time for the next attempt.
    async fn read(&mut self, goal: &Goal) -> Result<Option<Arc<Observation>>, DriverError> {
        if std::mem::take(&mut self.is_current) {
            return Ok(self.observation.clone());
        }
        let controller = &mut *self.controller;
        let read = async {
            match goal {
                Goal::Deploy(_) => controller.read_for_release().await,
                Goal::Autoscale(_) | Goal::Roll(_) | Goal::Release(_) => {
                    controller.observer.read_with_health().await
                }
                Goal::Request(_)
                | Goal::Finish(_)
                | Goal::Repair
                | Goal::Discard(..)
                | Goal::Idle => controller.observer.read().await,
            }
        };
        let read = unless_stopped(&self.stop, Box::pin(read)).await?;
        self.accept(read).await
    }

    /// Like [`Self::read`], for only the droplets and their tags.
    pub(super) async fn read_droplets(&mut self) -> Result<Option<Arc<Observation>>, DriverError> {
        let read = unless_stopped(&self.stop, self.controller.observer.read()).await?;
        self.accept(read).await
    }

    async fn accept(
        &mut self,
        read: Result<Observation, CloudError>,
    ) -> Result<Option<Arc<Observation>>, DriverError> {
        let timing = &self.controller.spec.timing;
        let (step_poll, poll) = (timing.step_poll, timing.poll);
        self.unread_since.take_if(|_| read.is_ok());
        match read {
            Ok(observation) if self.is_outdated(&observation) => {
                self.sleep(step_poll).await.map(|()| None)
            }
            Ok(observation) => {
                let refusal = self.refusal.take().filter(|_| observation.lock().is_none());
                self.observation = Some(Arc::new(observation));
                refusal
                    .map_or(Ok(()), |why| self.check_patience(why))
                    .map(|()| self.observation.clone())
            }
            Err(error) if error.is_unauthorized() => Err(DriverError::Unauthorized(error)),
            Err(error) => {
                self.report_once("unread", &format!("{}. Retrying", error.explain()));
                check_patience(&mut self.unread_since, error.explain())?;
                self.sleep(poll).await.map(|()| None)
            }
        }
    }

    /// Returns true for a response that is older than an earlier one. In it, a release could seem
    /// to have ended.
    fn is_outdated(&mut self, observation: &Observation) -> bool {
        let number = observation.release.as_ref().map(|release| release.number);
        if number > self.newest_release.0 {
            self.newest_release = (number, Instant::now());
        }
        let (newest, read_at) = self.newest_release;
        number < newest && read_at.elapsed() < self.controller.spec.timing.longest_lag()
    }

    /// Runs an operation. Returns true if that ends the goal.
    async fn run(
        &mut self,
        goal: &Goal,
        due: &NextOperation,
        observation: &Observation,
    ) -> Result<bool, DriverError> {
        if let Some(text) = &due.announcement {
            self.report_once(text, text);
        }
        unless_stopped(&self.stop.clone(), Box::pin(self.prepare(goal, due, observation))).await?;
        let running = self.controller.runner().run(
            due.operation.clone(),
            Arc::clone(&self.report),
            self.stop.clone(),
        );
        let state = tokio::select! {
            biased;
            state = running => state,
            () = self.stop.cancelled().then(|()| sleep(STOP_TIMEOUT)) => return Err(DriverError::Abandoned),
        };
        let (is_end, outcome) = (goal.is_ended_by(&due.operation, &state), state.outcome.clone());
        self.own_lock = Some(state.nonce.clone());
        self.attempts.operations.push(state);
        let Some(outcome) = outcome.filter(|_| !self.stop.is_cancelled()) else {
            return Err(DriverError::Interrupted);
        };
        // The caller reports the end, and all results of the other goals.
        let is_reported =
            matches!(goal, Goal::Roll(_) | Goal::Deploy(_) | Goal::Release(_) | Goal::Discard(..));
        let is_last = if outcome.is_done() { due.step == Some(StepAction::Finish) } else { is_end };
        // Autoscaling makes the same steps, and is often faster.
        let is_refused_step = matches!((goal, &outcome), (Goal::Release(_), Outcome::Refused(_)));
        self.refused_step = is_refused_step.then(|| outcome.text().to_owned());
        if is_reported && !is_last && !is_refused_step {
            self.report_once(outcome.text(), outcome.text());
        }
        match outcome {
            Outcome::Done(_) => self.stalled_since = None,
            _ if is_end => {}
            Outcome::Refused(text) => self.refusal = Some(text),
            Outcome::Failed(text) => self.check_patience(text)?,
        }
        Ok(is_end)
    }

    async fn prepare(&mut self, goal: &Goal, due: &NextOperation, observation: &Observation) {
        if due.accepts_version() {
            self.compare_versions(observation).await;
        } else if matches!(goal, Goal::Deploy(_)) {
            self.controller.clean_up(observation).await;
        }
    }

    /// Says why no operation runs, and waits until it is time to look again.
    async fn wait(&mut self, answer: Next, situation: Situation<'_>) -> Result<(), DriverError> {
        let (observation, timing) = (situation.observation, &situation.spec.timing);
        let has_own_lock =
            observation.lock().is_some_and(|lock| Some(&lock.nonce) == self.own_lock.as_ref());
        if has_own_lock
            && self.last_message.as_ref().is_some_and(|(_, at)| at.elapsed() < timing.poll)
        {
            return self.sleep(observation.refresh_interval(timing.step_poll)).await;
        }
        let text = answer.describe(situation);
        match answer {
            Next::Blocked(BlockReason::Release(blockage)) => {
                self.report_once(&blockage.way_out(), &text);
                self.check_patience(blockage.to_string())?;
            }
            Next::Blocked(reason) => return Err(DriverError::Blocked(Box::new(reason))),
            Next::Wait(delay) => {
                self.stalled_since.take_if(|_| is_progress(&delay, observation));
                self.report_once(topic(&delay).unwrap_or(&text), &text);
                match delay {
                    Delay::Lock(_) => return self.wait_for_lock().await,
                    Delay::DrainCommand(_) => {
                        self.controller.start_drains(observation);
                        self.attempts.has_asked_workers = true;
                        self.is_current = !self.wait_for_drains(DRAIN_PATIENCE).await?;
                        return Ok(());
                    }
                    // If another machine has reported it idle, late lists do not show that yet.
                    Delay::Jobs(_) if self.wait_for_drains(timing.poll).await? => {
                        return self.sleep(timing.step_poll).await;
                    }
                    Delay::Jobs(_) => return self.sleep(timing.poll / 3).await,
                    Delay::Continuation(_) => {
                        return self
                            .sleep(observation.refresh_interval(timing.step_poll * 2))
                            .await;
                    }
                    Delay::Autoscaling(_)
                    | Delay::Creation(_)
                    | Delay::HealthChecks(_)
                    | Delay::Release(_) => {}
                }
            }
            Next::Do(_) | Next::Done => {
                self.refused_step.take().iter().for_each(|why| self.report_once(why, why))
            }
        }
        self.sleep(observation.refresh_interval(timing.poll)).await
    }

    /// Looks often, because autoscaling may soon take the lock again.
    async fn wait_for_lock(&mut self) -> Result<(), DriverError> {
        while let Some(observation) = self.observation.clone()
            && let Some(lock) = observation.lock()
        {
            self.report_once(
                "lock",
                &format!("Waiting: {}", Refusal::in_flight(lock, observation.at)),
            );
            self.sleep(observation.refresh_interval(self.controller.spec.timing.step_poll * 2))
                .await?;
            self.read_droplets().await?;
        }
        Ok(())
    }

    async fn wait_for_drains(&mut self, longest: Duration) -> Result<bool, DriverError> {
        unless_stopped(&self.stop, self.controller.wait_for_drains(longest)).await
    }

    async fn sleep(&mut self, duration: Duration) -> Result<(), DriverError> {
        timeout(duration, self.stop.cancelled())
            .await
            .map_or(Ok(()), |()| Err(DriverError::Stopped))
    }

    fn check_patience(&mut self, why: String) -> Result<(), DriverError> {
        check_patience(&mut self.stalled_since, why)
    }

    /// Says something, unless the last message was recent and had the same topic.
    fn report_once(&mut self, topic: &str, text: &str) {
        if self
            .last_message
            .as_ref()
            .is_none_or(|(last, at)| last != topic || at.elapsed() >= REMINDER_INTERVAL)
        {
            (self.say)(text);
            self.last_message = Some((topic.to_owned(), Instant::now()));
        }
    }
}

/// Gives up if an obstacle has lasted too long.
fn check_patience(since: &mut Option<Instant>, why: String) -> Result<(), DriverError> {
    if since.get_or_insert_with(Instant::now).elapsed() >= PATIENCE {
        Err(DriverError::GaveUp(why))
    } else {
        Ok(())
    }
}

/// Runs `work` to its end, with a token that is cancelled when `stop` resolves.
pub(crate) async fn cancelled_by<W: Future>(
    stop: impl Future<Output = ()>,
    work: impl FnOnce(CancellationToken) -> W,
) -> W::Output {
    let token = CancellationToken::new();
    let mut work = pin!(work(token.clone()));
    tokio::select! {
        biased;
        () = stop => token.cancel(),
        result = &mut work => return result,
    }
    work.await
}

async fn unless_stopped<T>(
    stop: &CancellationToken,
    work: impl Future<Output = T>,
) -> Result<T, DriverError> {
    tokio::select! {
        biased;
        () = stop.cancelled() => Err(DriverError::Stopped),
        result = work => Ok(result),
    }
}

/// Returns false for what others do meanwhile, such as scaling during a release.
fn is_progress(delay: &Delay, observation: &Observation) -> bool {
    match delay {
        Delay::Lock(_)
        | Delay::Autoscaling(_)
        | Delay::HealthChecks(_)
        | Delay::Release(Waiting::Lock(_)) => false,
        Delay::Release(Waiting::Start(_) | Waiting::Removal(_) | Waiting::Verdict) => {
            observation.replacements().next().is_some()
        }
        Delay::Release(Waiting::Pause(_) | Waiting::Doubt(_) | Waiting::Jobs(_))
        | Delay::Creation(_)
        | Delay::Continuation(_)
        | Delay::DrainCommand(_)
        | Delay::Jobs(_) => true,
    }
}

/// Names the messages that count down, so that they are not repeated for each new number.
fn topic(delay: &Delay) -> Option<&'static str> {
    match delay {
        Delay::Lock(_) | Delay::Release(Waiting::Lock(_)) => Some("lock"),
        Delay::Release(Waiting::Pause(_)) => Some("pause"),
        _ => None,
    }
}
