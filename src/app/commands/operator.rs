//! Connects the driver to the terminal: its progress is printed, and signals stop it.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::scale::{exit_code, outcome, reporter};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::app::program::signals::{ABANDONED, Signals};
use crate::control::next::{BlockReason, Goal, allows_next};
use crate::control::scaling::{
    Change, CloneProgress, Operation, OperationKind, OperationState, Outcome, Phase, Reporter,
};
use crate::control::worker::{ClusterController, Driver, DriverError, Evaluation};
use crate::model::cluster::{DropletId, Observation};

const STOPPED_CREATION: &str = "exited while DigitalOcean was still creating the clone";
const STOPPED_REMOVAL: &str =
    "exited before the removal was complete. `dropscale doctor --fix` continues it";

/// Pursues the goals of a command.
pub struct Operator<'a> {
    pub controller: ClusterController,
    pub signals: Signals,
    /// The first clone that was created, with its name.
    pub created: watch::Sender<Option<(DropletId, String)>>,
    /// The cluster as it was last known.
    observation: Option<Arc<Observation>>,
    prints_phases: bool,
    session: &'a Session,
    console: Console,
}

impl<'a> Operator<'a> {
    /// From now on, signals interrupt operations instead of ending the program.
    pub fn new(
        controller: ClusterController,
        session: &'a Session,
        console: Console,
    ) -> Result<Self, Failure> {
        let (signals, created) = (Signals::listen()?, watch::Sender::new(None));
        Ok(Self {
            controller,
            signals,
            created,
            observation: None,
            prints_phases: true,
            session,
            console,
        })
    }

    /// For an operation that has only one step.
    pub fn without_progress(self) -> Self {
        Self { prints_phases: false, ..self }
    }

    /// Runs a confirmed operation, and waits for what outlasts it. Expired tags and unfinished
    /// operations come first.
    pub async fn scale(
        &mut self,
        operation: Operation,
        evaluation: &Evaluation,
    ) -> Result<OperationState, Failure> {
        self.controller.clean_up(&evaluation.observation).await;
        let mut state = self.run(operation, &evaluation.observation).await?;
        if self.signals.was_received {
            return Ok(state);
        }
        let created: Vec<DropletId> = state.left_to_cloud().collect();
        if !created.is_empty() {
            let advice = "You can press Ctrl-C: autoscaling or the next command will continue";
            if exit_code(&state) == Exit::Done
                && !self.finish(&mut state, created, advice, STOPPED_CREATION).await?
            {
                state.outcome =
                    Some(Outcome::Done("another dropscale has finished the addition".to_owned()));
            }
        } else if state.left_finishing().next().is_some() {
            let (workers, first) = (state.droplets().collect(), state.outcome.clone());
            let advice = "After Ctrl-C, autoscaling or `dropscale doctor --fix` continues";
            let has_continued = self.finish(&mut state, workers, advice, STOPPED_REMOVAL).await?;
            if let Some(observation) = &self.observation
                && !(has_continued && exit_code(&state) == Exit::Failed)
            {
                if self.signals.was_received
                    && state.clones.iter().any(|clone| exists(clone, observation))
                {
                    return Err(Failure::new(Exit::Failed, STOPPED_REMOVAL));
                }
                state.outcome = Some(sum_up_removal(first, &state, observation));
            }
        }
        Ok(state)
    }

    /// Runs a confirmed operation on a cluster that has just been read.
    pub async fn run(
        &mut self,
        operation: Operation,
        observation: &Arc<Observation>,
    ) -> Result<OperationState, Failure> {
        let stopped = "exited before the operation started";
        match self.pursue(&Goal::Request(operation), Some(observation), stopped).await?.pop() {
            Some(state) if !state.kind.is_recovery() => Ok(state),
            Some(recovery) if !allows_next(&recovery) => {
                let text = outcome(&recovery);
                let text = format!(
                    "cannot finish an earlier operation, so nothing else was started: {text}"
                );
                Err(Failure::new(exit_code(&recovery), text))
            }
            _ => Err(Failure::new(Exit::Failed, stopped)),
        }
    }

    /// Makes one attempt to finish what the last operation has left, and says its result.
    pub async fn recover_once(&mut self) -> Result<(), Failure> {
        let (goal, known) =
            (Goal::Request(Operation::requested(Change::Recover)), self.observation.clone());
        let recovery = self.pursue(&goal, known.as_ref(), ABANDONED).await?.pop();
        if let Some(recovery) = recovery.filter(|it| !it.was_refused_at_start()) {
            self.say(outcome(&recovery));
        }
        Ok(())
    }

    /// Waits for droplets that an operation has left to later ones, and adds those to it. Returns
    /// false if there were none here.
    async fn finish(
        &mut self,
        state: &mut OperationState,
        droplets: Vec<DropletId>,
        advice: &str,
        stopped: &str,
    ) -> Result<bool, Failure> {
        self.say(&format!("{}. {advice}", outcome(state)));
        let mut later = self.pursue(&Goal::Finish(droplets), None, stopped).await?;
        later.retain(|operation| !operation.was_refused_at_start());
        let has_continued = !later.is_empty();
        for operation in later {
            append(state, operation);
        }
        Ok(has_continued)
    }

    /// Works towards a goal, and returns the operations that this took. If a signal interrupts one,
    /// that is the last. A signal at any other time is a failure with the text `stopped`.
    pub async fn pursue(
        &mut self,
        goal: &Goal,
        known: Option<&Arc<Observation>>,
        stopped: &str,
    ) -> Result<Vec<OperationState>, Failure> {
        self.drive(known, stopped, async |driver| match driver.pursue(goal).await {
            (Ok(()) | Err(DriverError::Interrupted), operations) => Ok(operations),
            (Err(error), _) => Err(error),
        })
        .await
    }

    /// Gives `work` a driver that signals stop. That is a failure with the text `stopped`.
    pub async fn drive<T>(
        &mut self,
        known: Option<&Arc<Observation>>,
        stopped: &str,
        work: impl AsyncFnOnce(&mut Driver<'_>) -> Result<T, DriverError>,
    ) -> Result<T, Failure> {
        let (stop, report, session, console) =
            (CancellationToken::new(), self.reporter(), self.session, self.console);
        let flags = &session.command_flags;
        let say = |text: &str| console.note(&safe(&flags.complete(text), console.style));
        let mut driver = Driver::new(&mut self.controller, &say, report, stop.clone())
            .with_observation(known.cloned());
        let ended = self.signals.guard(Box::pin(work(&mut driver)), &stop, console).await;
        self.observation = driver.observation.take();
        drop(driver);
        session.flush_journal(console);
        // Other machines only see that they have failed.
        self.controller.drain_errors().for_each(|error| console.warn(&safe(error, console.style)));
        match ended? {
            Ok(result) => Ok(result),
            Err(DriverError::Stopped | DriverError::Interrupted) => {
                Err(Failure::new(Exit::Failed, stopped))
            }
            Err(DriverError::Abandoned) => Err(Failure::new(Exit::Failed, ABANDONED)),
            Err(DriverError::Blocked(reason)) => Err(match *reason {
                BlockReason::Refused(_, refusal) => refusal.into(),
                other => Failure::new(Exit::Failed, other.to_string()),
            }),
            Err(DriverError::GaveUp(why)) => Err(Failure::new(
                Exit::Failed,
                format!("giving up: {why}. Later, run `dropscale doctor --fix`"),
            )),
            Err(DriverError::Unauthorized(error)) => Err(Failure::new(
                Exit::Unauthorized,
                format!("{}. Then run `dropscale doctor --fix`", error.explain()),
            )),
        }
    }

    /// Returns the cluster as the last goal has left it.
    pub fn observation(&self) -> Option<Arc<Observation>> {
        self.observation.clone()
    }

    /// Prints a message to standard error.
    pub fn say(&self, text: &str) {
        self.console.note(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    fn reporter(&self) -> Reporter {
        let (print, created) = (reporter(self.console), self.created.clone());
        let prints_phases = self.prints_phases;
        Arc::new(move |state| {
            // A note says why it waits.
            if prints_phases || state.current().is_some_and(|phase| phase.note.is_some()) {
                print(state);
            }
            let clone =
                state.clones.iter().find_map(|clone| Some((clone.droplet?, clone.name.clone()?)));
            created.send_if_modified(|created| {
                let is_new =
                    created.is_none() && state.kind == OperationKind::UP && clone.is_some();
                if is_new {
                    *created = clone;
                }
                is_new
            });
        })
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

/// Returns false for a deleted clone. After a signal, the observation can be older than the
/// deletion.
fn exists(clone: &CloneProgress, observation: &Observation) -> bool {
    let is_done = clone.outcome.as_ref().is_some_and(Outcome::is_done);
    let was_deleted = is_done && clone.phases.iter().any(|phase| phase.phase == Phase::Delete);
    !was_deleted && clone.droplet.and_then(|id| observation.member(id)).is_some()
}

/// Sums up a removal that several operations have shared, also those of other machines.
fn sum_up_removal(
    first: Option<Outcome>,
    state: &OperationState,
    observation: &Observation,
) -> Outcome {
    let describe = |is_there: bool, verb: &str| {
        let clones = state.clones.iter().filter(|clone| exists(clone, observation) == is_there);
        let names: Vec<&str> = clones.filter_map(|clone| clone.name.as_deref()).collect();
        (!names.is_empty()).then(|| {
            format!("{} {} {verb}", names.join(", "), if names.len() == 1 { "was" } else { "were" })
        })
    };
    let (removed, kept) = (describe(false, "removed"), describe(true, "kept"));
    let is_complete = kept.is_none() && first.is_some_and(|first| first.is_done());
    let text = removed.into_iter().chain(kept).collect::<Vec<_>>().join("; ");
    if is_complete {
        Outcome::Done(text)
    } else {
        Outcome::Refused(format!("{text}. That is less than requested"))
    }
}
