//! Drives a release. `release::next_step` decides, and `change_for` turns its answer into an operation. The worker asks at each refresh,
//! between scaling; [`Controller::release`] asks until the release has ended.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{Instant, sleep};

use super::{Controller, Evaluation};
use crate::cloud::{Cloud, CloudError};
use crate::cluster::{ClusterSpec, Metric, Nonce, Observation, Verdict};
use crate::policy::{Refusal, ScalingAction};
use crate::release::{Deployment, NextStep, ReleaseStart, Rollout, StepAction, Waiting, differences, next_step};
use crate::scaling::{Change, Operation, Outcome, Plan, PlanOptions, Reporter};

/// How long a caller waits for a release that cannot go on.
const PATIENCE: Duration = Duration::from_secs(600);

/// How long an interrupted step may take to release its lock.
const STOP_TIMEOUT: Duration = Duration::from_secs(3);

/// How often it is repeated what a release waits for.
const REMINDER_INTERVAL: Duration = Duration::from_secs(300);

/// With how many old droplets the load of a new one is compared.
const COMPARED_DROPLETS: usize = 4;

const CONFIRMED: PlanOptions<'static> = PlanOptions { own: None, force: true };

/// Returns the operation that makes a step.
fn change_for(step: &NextStep) -> Option<Change> {
    match step {
        NextStep::Do(StepAction::Recover) => Some(Change::Recover),
        NextStep::Do(_) => Some(Change::Replace),
        NextStep::Wait(_) | NextStep::Blocked(_) | NextStep::Ended => None,
    }
}

impl Evaluation {
    /// Returns the next step of the running release for autoscaling. Old droplets stay while more are about to be added.
    #[must_use]
    pub fn release_step(&self, spec: &ClusterSpec) -> Option<Change> {
        let Self { observation, decision, policy, .. } = self;
        let step = next_step(observation, spec, policy, None);
        let is_short = || {
            let is_cooldown = decision.blocked_by.iter().all(|refusal| matches!(refusal, Refusal::Cooldown { .. }));
            let are_good = Rollout::running(observation, spec, policy).is_some_and(|rollout| rollout.is_judged());
            decision.wanted == ScalingAction::Up && is_cooldown && are_good && self.can_scale_up(spec)
        };
        let is_delayed =
            observation.pause().is_some() || (matches!(step, NextStep::Do(StepAction::Remove(_))) && is_short());
        change_for(&step).filter(|_| !is_delayed)
    }

    /// Plans the next step of the running release for the one who requested it, without autoscaling.
    #[must_use]
    pub fn plan_requested_release(&self, spec: &ClusterSpec) -> Option<Plan> {
        let Self { observation, policy, .. } = self;
        change_for(&next_step(observation, spec, policy, None))?.plan(observation, spec, policy, CONFIRMED).ok()
    }

    pub(super) fn can_scale_up(&self, spec: &ClusterSpec) -> bool {
        Change::Up(1).plan(&self.observation, spec, &self.policy, CONFIRMED).is_ok()
    }
}

/// Why a caller did not get the version that it asked for.
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseError {
    /// The release was not started.
    Refused(Refusal),
    /// It has ended with another version, or another release has replaced it.
    NotInUse,
    /// It could not go on for this reason.
    Blocked(String),
    /// The token is not accepted.
    Unauthorized(CloudError),
    /// The caller has stopped it.
    Stopped,
}

/// The end of a release for its caller.
#[derive(Debug)]
pub struct ReleaseEnd {
    /// Whether users get the version that was asked for.
    pub result: Result<(), ReleaseError>,
    /// The cluster as it was last known.
    pub observation: Option<Observation>,
}

impl<C: Cloud> Controller<C> {
    /// Starts a release, or continues it, and makes its steps until it has ended or `stop` resolves. `say` gets what happens.
    pub async fn release(
        &mut self,
        deployment: &Deployment,
        say: &(dyn Fn(&str) + Sync),
        report: Reporter,
        stop: impl Future<Output = ()>,
    ) -> ReleaseEnd {
        let stop = stop.shared();
        let mut driver = ReleaseDriver {
            controller: self,
            deployment,
            say,
            report,
            stop: stop.clone(),
            observation: None,
            own_lock: None,
            said: None,
            blocked_since: None,
            refusal: None,
            newest_release: (None, Instant::now()),
        };
        let result = tokio::select! {
            biased;
            result = Box::pin(async { driver.start().await?; driver.follow().await }) => result,
            () = stop.then(|()| sleep(STOP_TIMEOUT)) => Err(ReleaseError::Stopped),
        };
        ReleaseEnd { result, observation: driver.observation }
    }
}

struct ReleaseDriver<'a, C, S> {
    controller: &'a mut Controller<C>,
    deployment: &'a Deployment,
    say: &'a (dyn Fn(&str) + Sync),
    report: Reporter,
    stop: S,
    observation: Option<Observation>,
    /// The lock of the last step, which lists may still show.
    own_lock: Option<Nonce>,
    /// What the last message was about, and its time.
    said: Option<(String, Instant)>,
    blocked_since: Option<Instant>,
    /// Why the last step was refused, until the next response shows whether another machine was only faster.
    refusal: Option<String>,
    /// The highest number of a release so far, and when it was first read.
    newest_release: (Option<u32>, Instant),
}

impl<C: Cloud, S: Future<Output = ()> + Clone> ReleaseDriver<'_, C, S> {
    /// Writes the release as soon as no other operation runs, unless it is there.
    async fn start(&mut self) -> Result<(), ReleaseError> {
        let spec = Arc::clone(&self.controller.spec);
        loop {
            let read = self.controller.read_for_release().await;
            let Some(observation) = self.accept(read).await? else { continue };
            let start = self.deployment.check(&observation, &spec, &self.controller.policy.in_force(&observation));
            let ReleaseStart::Write(after) = start.map_err(ReleaseError::Refused)? else { return Ok(()) };
            if observation.lock().is_some() {
                self.wait_for_lock(observation).await?;
                continue;
            }
            self.controller.clean_up(&observation).await;
            // An interrupted start may have taken effect.
            self.observation = Some(*after);
            match self.run(Change::Deploy(self.deployment.clone())).await? {
                Outcome::Done(text) => {
                    self.blocked_since = None;
                    self.say_once(&text, &text);
                    return Ok(());
                }
                Outcome::Refused(text) => self.handle_refusal(text),
                Outcome::Failed(text) => {
                    let read = self.controller.observer.read().await;
                    self.accept(read).await?;
                    return Err(ReleaseError::Blocked(text));
                }
            }
            self.wait(spec.timing.step_poll).await?;
        }
    }

    async fn wait_for_lock(&mut self, mut observation: Observation) -> Result<(), ReleaseError> {
        while let Some(lock) = observation.lock() {
            let waiting = NextStep::Wait(Waiting::Lock(Refusal::in_flight(lock, observation.at)));
            self.say_once("lock", &waiting.describe(&observation, &self.controller.spec));
            self.wait(observation.refresh_interval(self.controller.spec.timing.step_poll * 2)).await?;
            let read = self.controller.observer.read().await;
            observation = self.accept(read).await?.unwrap_or(observation);
        }
        Ok(())
    }

    async fn follow(&mut self) -> Result<(), ReleaseError> {
        let (spec, mut last_step) = (Arc::clone(&self.controller.spec), None);
        loop {
            let read = self.controller.observer.read_with_health().await;
            let Some(observation) = self.accept(read).await? else { continue };
            self.controller.start_drains(&observation);
            let policy = self.controller.policy.in_force(&observation);
            let step = next_step(&observation, &spec, &policy, None);
            let is_replaced =
                Rollout::running(&observation, &spec, &policy).is_some_and(|r| !self.deployment.is_part_of(&r));
            if step == NextStep::Ended || is_replaced {
                return self.deployment.is_fulfilled(&observation, &spec).then_some(()).ok_or(ReleaseError::NotInUse);
            }
            // A step that has not changed anything is repeated only after a while.
            let is_repeated = last_step.take().as_ref() == Some(&step);
            if let Some(change) = change_for(&step).filter(|_| !is_repeated) {
                self.make(&step, change, &observation).await?;
                last_step = Some(step);
            } else {
                let interval = self.explain(&step, &observation)?;
                self.wait(observation.refresh_interval(interval)).await?;
            }
        }
    }

    /// Returns true for a response that is older than an earlier one. In it, the release could seem to have ended.
    fn is_outdated(&mut self, observation: &Observation) -> bool {
        let number = observation.release.as_ref().map(|release| release.number);
        if number > self.newest_release.0 {
            self.newest_release = (number, Instant::now());
        }
        let (newest, read_at) = self.newest_release;
        number < newest && read_at.elapsed() < self.controller.spec.timing.longest_lag()
    }

    /// Returns what was read. After an outdated response or an error that may pass, waits for the next attempt.
    async fn accept(&mut self, read: Result<Observation, CloudError>) -> Result<Option<Observation>, ReleaseError> {
        match read {
            Ok(observation) if self.is_outdated(&observation) => {
                self.wait(self.controller.spec.timing.step_poll).await.map(|()| None)
            }
            Ok(observation) => {
                let observation = self.observation.insert(observation).clone();
                let refusal = self.refusal.take().filter(|_| observation.lock().is_none());
                refusal.map_or(Ok(()), |why| self.check_patience(why)).map(|()| Some(observation))
            }
            Err(error) if error.is_unauthorized() => Err(ReleaseError::Unauthorized(error)),
            Err(error) => {
                self.say_once("unread", &format!("{}. Retrying", error.explain()));
                self.check_patience(error.explain())?;
                self.wait(self.controller.spec.timing.poll).await.map(|()| None)
            }
        }
    }

    async fn make(&mut self, step: &NextStep, change: Change, observation: &Observation) -> Result<(), ReleaseError> {
        match step {
            NextStep::Do(
                StepAction::Judge(Verdict::Fails(_)) | StepAction::Keep(_) | StepAction::Restore | StepAction::Finish,
            ) => {}
            NextStep::Do(StepAction::Judge(_)) => self.compare_versions(observation).await,
            _ => {
                let text = step.describe(observation, &self.controller.spec);
                self.say_once(&text, &text);
            }
        }
        match self.run(change).await? {
            Outcome::Done(text) => {
                self.blocked_since = None;
                // The caller reports the end.
                if *step != NextStep::Do(StepAction::Finish) {
                    self.say_once(&text, &text);
                }
                Ok(())
            }
            Outcome::Refused(text) => {
                self.handle_refusal(text);
                Ok(())
            }
            Outcome::Failed(text) => {
                self.say_once(&text, &text);
                self.check_patience(text)
            }
        }
    }

    /// Says in what the new droplet is clearly worse than the others.
    async fn compare_versions(&mut self, observation: &Observation) {
        let old = observation.serving().filter(|member| member.replaces.is_none()).take(COMPARED_DROPLETS);
        let few =
            Observation { members: old.chain(observation.replacements()).cloned().collect(), ..observation.clone() };
        let measured = self.controller.observer.measure_once(few, vec![Metric::Cpu, Metric::Load, Metric::Memory]);
        match Box::pin(measured).await.map(|observation| differences(&observation)) {
            Ok(found) if found.is_empty() => {}
            Ok(found) => (self.say)(&format!("The new version differs: {}", found.join(", "))),
            Err(error) => (self.say)(&format!("Cannot compare the load of both versions: {error}")),
        }
    }

    /// Says why there is no step to make, and returns how long to wait.
    fn explain(&mut self, step: &NextStep, observation: &Observation) -> Result<Duration, ReleaseError> {
        let spec = Arc::clone(&self.controller.spec);
        let text = step.describe(observation, &spec);
        let has_own_lock = observation.lock().is_some_and(|lock| Some(&lock.nonce) == self.own_lock.as_ref());
        if has_own_lock && self.said.as_ref().is_some_and(|(_, at)| at.elapsed() < spec.timing.poll) {
            return Ok(spec.timing.step_poll);
        }
        match step {
            NextStep::Blocked(blockage) => {
                self.say_once(&blockage.way_out(), &text);
                self.check_patience(blockage.to_string())?;
            }
            NextStep::Wait(Waiting::Lock(_)) => self.say_once("lock", &text),
            NextStep::Wait(waiting) => {
                let is_pause = matches!(waiting, Waiting::Pause(_));
                // What scaling does meanwhile is no progress of the release.
                self.blocked_since.take_if(|_| {
                    is_pause
                        || matches!(waiting, Waiting::Doubt(_) | Waiting::Jobs(_))
                        || observation.replacements().next().is_some()
                });
                self.say_once(if is_pause { "pause" } else { &text }, &text);
            }
            NextStep::Do(_) | NextStep::Ended => {}
        }
        Ok(spec.timing.poll)
    }

    async fn run(&mut self, change: Change) -> Result<Outcome, ReleaseError> {
        self.wait(Duration::ZERO).await?;
        let state =
            self.controller.run(Operation::requested(change), Arc::clone(&self.report), self.stop.clone()).await;
        self.own_lock = Some(state.nonce);
        self.wait(Duration::ZERO).await?;
        state.outcome.ok_or(ReleaseError::Stopped)
    }

    async fn wait(&mut self, duration: Duration) -> Result<(), ReleaseError> {
        tokio::time::timeout(duration, self.stop.clone()).await.map_or(Ok(()), |()| Err(ReleaseError::Stopped))
    }

    fn handle_refusal(&mut self, why: String) {
        self.say_once(&why, &why);
        self.refusal = Some(why);
    }

    fn check_patience(&mut self, why: String) -> Result<(), ReleaseError> {
        let since = self.blocked_since.get_or_insert_with(Instant::now);
        if since.elapsed() >= PATIENCE { Err(ReleaseError::Blocked(why)) } else { Ok(()) }
    }

    /// Says something, unless the last message was recent and had the same topic.
    fn say_once(&mut self, topic: &str, text: &str) {
        if self.said.as_ref().is_none_or(|(last, at)| last != topic || at.elapsed() >= REMINDER_INTERVAL) {
            (self.say)(text);
            self.said = Some((topic.to_owned(), Instant::now()));
        }
    }
}
