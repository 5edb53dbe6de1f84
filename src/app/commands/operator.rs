//! Connects the driver to the terminal: its progress is printed, and signals stop it.

use std::sync::Arc;

use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::scaling::scale::is_done;
use super::steps::{REPAIR, end_of, repeat_remarks, reporter};
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::screen::StepEnd;
use crate::app::program::session::Session;
use crate::app::program::signals::{Signals, abandoned};
use crate::control::next::{BlockReason, Goal, allows_next};
use crate::control::scaling::{
    CloneProgress, Kind, Operation, OperationState, Outcome, Phase, Reporter, ServerErrors,
};
use crate::control::worker::{Controller, Driver, DriverError, Evaluation};
use crate::model::cluster::{Advice, DropletId, Observation, advise};
use crate::util::advice::dropscale;
use crate::util::text::capitalize;

const STOPPED_CREATION: &str = "exited while DigitalOcean was still creating the clone";

fn stopped_before(work: &str) -> Advice {
    advise!("exited before the {work} was complete. {} continues it", dropscale("doctor --fix"))
}

pub struct CreatedClone {
    pub id: DropletId,
    pub name: String,
}

/// Runs the operations of a command, prints their progress, and stops them on a signal.
pub struct Operator<'a> {
    pub controller: Controller,
    pub signals: Signals,
    /// The first clone that was created.
    pub created: watch::Sender<Option<CreatedClone>>,
    /// What the responses have shown since the command's droplets got requests.
    pub server_errors: ServerErrors,
    /// The cluster as it was last known.
    observation: Option<Arc<Observation>>,
    /// Whether the last operation has failed because of the token.
    was_denied: bool,
    /// Whether the last operation has kept a clone that it would usually have removed.
    has_kept_clone: bool,

    prints_phases: bool,
    session: &'a Session,
    console: Console,
}

impl<'a> Operator<'a> {
    /// Creates an operator. From now on, signals interrupt operations instead of the program.
    pub fn new(
        controller: Controller,
        session: &'a Session,
        console: Console,
    ) -> Result<Self, Failure> {
        console.stop_blocking();
        Ok(Self {
            controller,
            signals: Signals::listen()?,
            created: watch::Sender::new(None),
            server_errors: ServerErrors::default(),
            observation: None,
            was_denied: false,
            has_kept_clone: false,

            prints_phases: true,
            session,
            console,
        })
    }

    /// Turns off the printing of phases, for an operation that has only one step.
    pub fn without_progress(self) -> Self {
        Self { prints_phases: false, ..self }
    }

    /// Runs a confirmed operation, and waits for the additions or removals that it leaves pending.
    /// Expired tags and unfinished operations are dealt with first.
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

        if !state.on_their_way().is_empty() {
            self.finish_addition(&mut state).await?;
        } else if state.left_finishing().next().is_some() {
            self.finish_removal(&mut state).await?;
        }

        // Such a clone fails its check. The operation itself is done, so that no backoff delays
        // autoscaling in an overload, but a script must not count on the clone.
        if self.has_kept_clone && is_done(&state) && state.kind == Kind::Up {
            self.console.board(|board| board.end_step(StepEnd::Incomplete));
            state.outcome = Some(Outcome::Failed(state.result()));
        }
        Ok(state)
    }

    /// Waits for the clones that an operation has left on their way.
    async fn finish_addition(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        let advice = "You can press Ctrl-C: autoscaling or the next command will continue";
        self.say(advise!("{}. {advice}", state.result()));
        let stopped = if state.has_unconfirmed() {
            stopped_before("addition")
        } else {
            STOPPED_CREATION.into()
        };
        self.drive(None, stopped, async |driver| driver.finish_addition(state).await).await
    }

    /// Adds to the outcome of a successful addition that server errors have risen, if they have.
    pub async fn note_rise_in_errors(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        let known = self.observation.clone();
        let find = async |driver: &mut Driver<'_>| Ok(driver.find_rise_with_addition(state).await);
        if let Some(rise) = self.drive(known.as_ref(), abandoned(), find).await? {
            state.outcome = Some(Outcome::Done(state.result().and_clause(rise)));
        }
        Ok(())
    }

    /// Returns a sentence for the result if the responses were missing.
    pub fn describe_unknown_errors(&self) -> Option<String> {
        self.server_errors.remark().map(capitalize)
    }

    /// Waits for the outcome of clones that other operations have requested.
    pub async fn finish_earlier_additions(
        &mut self,
        clones: Vec<DropletId>,
    ) -> Result<(), Failure> {
        let finish = async |driver: &mut Driver<'_>| driver.finish_earlier_additions(clones).await;
        self.drive(None, stopped_before("addition"), finish).await
    }

    /// Waits until queue workers have finished their jobs and are deleted.
    async fn finish_removal(&mut self, state: &mut OperationState) -> Result<(), Failure> {
        let has_started_well = is_done(state);
        let queue_workers = state.droplets().collect();
        let advice =
            advise!("After Ctrl-C, autoscaling or {} continues", dropscale("doctor --fix"));
        let has_continued_here =
            self.finish(state, queue_workers, &advice, stopped_before("removal")).await?;
        if has_continued_here && matches!(state.outcome, Some(Outcome::Failed(_)) | None) {
            // The outcome already describes that failure.
            return Ok(());
        }

        let Some(observation) = &self.observation else { return Ok(()) };
        let is_any_left = state.clones.iter().any(|clone| exists(clone, observation));
        if self.signals.was_received && is_any_left {
            return Err(Failure::new(Exit::Failed, stopped_before("removal")));
        }
        state.outcome = Some(sum_up_removal(has_started_well, state, observation));
        Ok(())
    }

    /// Runs a confirmed operation on a cluster that has just been read.
    pub async fn run(
        &mut self,
        operation: Operation,
        observation: &Arc<Observation>,
    ) -> Result<OperationState, Failure> {
        let stopped = "exited before the operation started";
        let mut operations =
            self.pursue(&Goal::Request(operation), Some(observation), stopped).await?;

        if let [recovery, _requested] = &operations[..] {
            self.warn_of_leftovers(recovery);
        }

        // The requested operation is the last one, unless the driver only got as far as a recovery.
        match operations.pop() {
            Some(state) if !state.kind.is_recovery() => Ok(state),
            Some(recovery) if !allows_next(&recovery) => {
                let why = recovery.result();
                let text = advise!(
                    "cannot finish an earlier operation, so nothing else was started: {}",
                    why
                );
                Err(Failure::new(self.exit_code(&recovery), text))
            }
            _ => Err(Failure::new(Exit::Failed, stopped)),
        }
    }

    /// Warns about what a recovery before the operation could not finish, as that is still billed.
    fn warn_of_leftovers(&self, recovery: &OperationState) {
        let text = if recovery.has_unconfirmed() {
            advise!("{}. {} waits for that", recovery.result(), dropscale("doctor --fix"))
        } else if let Some(Outcome::Failed(why)) = &recovery.outcome {
            advise!("an earlier operation has failed: {}", why)
        } else {
            return;
        };
        self.console.warn(&safe(&self.session.command_flags.complete(&text), self.console.style));
    }

    /// Tries once more to finish the droplets that are set aside. The command's own work is done by
    /// now, so a failure is only a warning.
    pub async fn retry_set_aside(&mut self, required_count: Option<usize>) {
        let console = self.console;
        console.board(|board| board.begin(REPAIR, "an earlier operation".to_owned(), None));
        let goal = Goal::Request(Operation::retry(required_count));
        let ended = match self.pursue(&goal, None, abandoned()).await {
            Ok(mut operations) => operations.pop().and_then(|retry| retry.outcome),
            Err(failure) => failure.message.map(Outcome::Failed),
        };
        console.close_board(end_of(ended.as_ref()));

        let Some(outcome) = ended else { return };
        let text = safe(&self.session.command_flags.complete(outcome.text()), console.style);
        if outcome.is_done() {
            console.note(&format!("Finished an earlier operation: {text}"));
        } else {
            console.warn(&format!("did not finish an earlier operation: {text}"));
        }
    }

    /// Waits for the droplets that an operation has left unfinished, and adds the later operations
    /// to its state. Returns false if this process has run none.
    async fn finish(
        &mut self,
        state: &mut OperationState,
        droplets: Vec<DropletId>,
        advice: &Advice,
        stopped: impl Into<Advice>,
    ) -> Result<bool, Failure> {
        self.say(advise!("{}. {}", state.result(), advice));
        let mut later = self.pursue(&Goal::Finish(droplets), None, stopped).await?;
        later.retain(|operation| !operation.was_refused_at_start());

        let has_continued = !later.is_empty();
        for operation in later {
            state.append(operation);
        }
        Ok(has_continued)
    }

    /// Works towards a goal, and returns the operations that this took. If a signal interrupts one,
    /// that is the last. A signal at any other time is a failure with the text `stopped`.
    pub async fn pursue(
        &mut self,
        goal: &Goal,
        known: Option<&Arc<Observation>>,
        stopped: impl Into<Advice>,
    ) -> Result<Vec<OperationState>, Failure> {
        self.drive(known, stopped, async |driver| match driver.pursue(goal).await {
            (Ok(()) | Err(DriverError::Interrupted), operations) => Ok(operations),
            (Err(error), _) => Err(error),
        })
        .await
    }

    /// Runs `work` with a driver. If a signal stops the driver, fails with the text `stopped`.
    pub async fn drive<T>(
        &mut self,
        known: Option<&Arc<Observation>>,
        stopped: impl Into<Advice>,
        work: impl AsyncFnOnce(&mut Driver<'_>) -> Result<T, DriverError>,
    ) -> Result<T, Failure> {
        let stop = CancellationToken::new();
        let report = self.reporter();
        let session = self.session;
        let console = self.console;
        let flags = &session.command_flags;
        let say = |text: &Advice| console.status(&safe(&flags.complete(text), console.style));

        let mut driver = Driver::new(&mut self.controller, &say, report, stop.clone())
            .with_observation(known.cloned());
        let ended = self.signals.guard(Box::pin(work(&mut driver)), &stop, console).await;
        self.observation = driver.observation.take();
        if let Some(errors) = driver.server_errors.take() {
            self.server_errors = errors;
        }
        let end = driver.last_end.take();
        self.was_denied = end.as_ref().is_some_and(|end| end.denial.is_some());
        self.has_kept_clone = end.as_ref().is_some_and(|end| end.has_kept_clone);

        drop(driver);

        session.flush_journal(console);
        repeat_remarks(&mut self.controller, &session.command_flags, console);
        // Other machines only see that a drain has failed, so its error is shown here.
        for error in self.controller.drain_errors() {
            console.warn(&safe(error, console.style));
        }

        // `ended` is only an error if the work was abandoned, and so has no result.
        ended?.map_err(|error| driver_failure(error, stopped.into(), self.failure_code()))
    }

    /// Returns the exit code for the operation that has run last.
    pub fn exit_code(&self, last: &OperationState) -> Exit {
        match last.outcome {
            Some(Outcome::Done(_)) => Exit::Done,
            Some(Outcome::Refused(_)) => Exit::Refused,
            Some(Outcome::Failed(_)) | None => self.failure_code(),
        }
    }

    /// Returns the exit code of a command that fails because of its last operation.
    pub fn failure_code(&self) -> Exit {
        if self.was_denied { Exit::Unauthorized } else { Exit::Failed }
    }

    /// Returns the cluster as the last goal has left it.
    pub fn observation(&self) -> Option<Arc<Observation>> {
        self.observation.clone()
    }

    pub fn say(&self, text: impl Into<Advice>) {
        self.console.status(&safe(&self.session.command_flags.complete(text), self.console.style));
    }

    fn reporter(&self) -> Reporter {
        let print = reporter(self.console);
        let created = self.created.clone();
        let prints_phases = self.prints_phases;
        Arc::new(move |state| {
            // A phase with a note is always shown, because the note says why it waits.
            if prints_phases || state.current().is_some_and(|phase| phase.note.is_some()) {
                print(state);
            }

            if state.kind == Kind::Up
                && let Some(clone) = first_created_clone(state)
            {
                created.send_if_modified(|created| {
                    let is_first = created.is_none();
                    if is_first {
                        *created = Some(clone);
                    }
                    is_first
                });
            }
        })
    }
}

fn first_created_clone(state: &OperationState) -> Option<CreatedClone> {
    state
        .clones
        .iter()
        .find_map(|clone| Some(CreatedClone { id: clone.droplet?, name: clone.name.clone()? }))
}

pub(super) fn driver_failure(error: DriverError, stopped: Advice, failure_code: Exit) -> Failure {
    match error {
        DriverError::Stopped | DriverError::Interrupted => Failure::new(Exit::Failed, stopped),
        DriverError::Abandoned => Failure::new(Exit::Failed, abandoned()),
        DriverError::Blocked(reason) => match *reason {
            BlockReason::Refused(_, refusal) => refusal.into(),
            other => Failure::new(Exit::Failed, &other),
        },
        DriverError::StillLocked(_) => Failure::new(Exit::Refused, error.describe()),
        DriverError::StepFailed(Outcome::Refused(text)) => Failure::new(Exit::Refused, text),
        DriverError::StepFailed(outcome) => Failure::new(failure_code, outcome.message().clone()),
        DriverError::ErrorsRose(message) => Failure::new(Exit::Failed, message),
        DriverError::GaveUp(why) => Failure::new(
            failure_code,
            advise!("giving up: {}. Later, run {}", why, dropscale("doctor --fix")),
        ),
        DriverError::Unauthorized(error) => Failure::new(
            Exit::Unauthorized,
            advise!("{}. Then run {}", error.explain(), dropscale("doctor --fix")),
        ),
    }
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
    has_started_well: bool,
    state: &OperationState,
    observation: &Observation,
) -> Outcome {
    let mut removed = Vec::new();
    let mut kept = Vec::new();
    for clone in &state.clones {
        let Some(name) = clone.name.as_deref() else { continue };
        if exists(clone, observation) {
            kept.push(name);
        } else {
            removed.push(name);
        }
    }

    let text = describe_removal(&removed, &kept);
    if has_started_well && kept.is_empty() {
        Outcome::Done(text.into())
    } else {
        Outcome::Refused(advise!("{}. That is less than requested", text).into())
    }
}

fn describe_removal(removed: &[&str], kept: &[&str]) -> Advice {
    let mut clauses = Vec::new();
    for (names, verb) in [(removed, "removed"), (kept, "kept")] {
        match names {
            [] => {}
            [name] => clauses.push(advise!("{name} was {verb}")),
            names => clauses.push(advise!("{} were {verb}", Advice::names(names))),
        }
    }
    Advice::join(clauses, "; ")
}
