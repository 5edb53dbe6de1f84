//! Records how an operation has ended, so that the next attempt after a failure waits and can say
//! why. Additions, removals, recoveries and the steps of a release each have their own backoff,
//! which a success ends.

mod tags;

use tags::BaseTags;

use super::droplet::leave::FINISHING;
use super::result::{Done, DropletResult, OperationError, how_to_finish};
use super::run::{BackoffScope, FailedTask, FailedWork, Run, StepResult};
use super::{Change, Phase};
use crate::model::cluster::{DropletId, FailedAttempt, FailedStep, FailureClass, Work};
use crate::model::policy::Refusal;

/// Starts, extends or ends the backoffs after an operation. If a recovery has only successful
/// results, but an ignored error has left a droplet unfinished, that error is added to `results`.
pub(super) async fn update(run: &Run, results: &mut Vec<DropletResult>) {
    let Some(base) = find_base(run).await else { return };
    let failures = failed_work(run, results);
    let stuck = find_stuck(run, results, &failures).await;

    let is_recovery = run.operation.kind().is_recovery();
    if is_recovery
        && stuck.is_some()
        && results.iter().all(Result::is_ok)
        && let Some(error) = run.failures.ignored_error()
    {
        results.push(Err(error.and(how_to_finish())));
    }

    let ending = Ending::of(run, results, &failures, stuck).await;
    if ending.changes_nothing() {
        return;
    }
    BaseTags::read(run, base).await.apply(ending).await;
}

/// Returns the base droplet, whose tags store the backoff. Usually returns `None` if the operation
/// failed before it started to lock the cluster, so that no backoff is stored. An automatic removal
/// is the exception: it fails that early when the health checks cannot be read, and without a
/// backoff it would be retried at once.
async fn find_base(run: &Run) -> Option<DropletId> {
    let is_automatic_removal =
        matches!(run.operation.change, Change::Down(_)) && !run.options.is_confirmed;
    if run.lock.base().is_none() && is_automatic_removal {
        return run.reader.known_base().await;
    }
    run.lock.base()
}

/// Returns the failures that were noted during the work on the droplets. If there are none, the
/// failures in `results` are treated as failures at the start of the operation.
fn failed_work(run: &Run, results: &[DropletResult]) -> Vec<FailedWork> {
    let failures = run.failures.all();
    if !failures.is_empty() {
        return failures;
    }

    let task = FailedTask::of(&run.operation.change);
    let errors = results.iter().filter_map(|result| result.as_ref().err());
    let attempts = errors.filter_map(|error| error.attempt(FailedStep::Start, None));
    attempts.map(|attempt| FailedWork { index: 0, attempt, task }).collect()
}

/// Returns the failed attempt, with the droplets that it has left unfinished. Later recoveries of
/// those droplets wait for a backoff. The clone of a failed addition is only included if this
/// operation is a recovery: the clone may be about to serve, so it gets one recovery without that
/// wait.
async fn find_stuck(
    run: &Run,
    results: &[DropletResult],
    failures: &[FailedWork],
) -> Option<FailedAttempt> {
    let is_recovery = run.operation.kind().is_recovery();
    let worked_on = run.progress.droplets();
    if worked_on.is_empty() {
        let failure = failures.first()?;
        return is_recovery.then(|| failure.attempt.clone());
    }

    let ignored_error = run.failures.ignored_error();
    if results.iter().all(Result::is_ok) && ignored_error.is_none() {
        return None;
    }

    let mut stuck: Vec<FailedAttempt> = Vec::new();
    let mut untried = Vec::new();
    for id in still_unfinished(run, worked_on).await {
        let own_failure = failures.iter().rfind(|it| it.attempt.droplets.contains(&id));
        match (own_failure, &ignored_error) {
            (Some(failure), _) if failure.task == FailedTask::Addition && !is_recovery => {}
            (Some(failure), _) => stuck.push(failure.attempt.clone()),
            (None, Some(error)) => stuck.extend(error.attempt(FailedStep::Tag, Some(id))),
            // This droplet was never tried, because it was queued behind one that failed.
            (None, None) => untried.push(id),
        }
    }

    let mut droplets: Vec<DropletId> = stuck.iter().flat_map(|it| it.droplets.clone()).collect();
    droplets.extend(untried);
    Some(FailedAttempt { droplets, ..stuck.into_iter().next()? })
}

/// Returns the droplets that are still unfinished, or all of them if the cluster cannot be read.
async fn still_unfinished(run: &Run, mut droplets: Vec<DropletId>) -> Vec<DropletId> {
    if let Ok(observation) = run.reader.read_once().await {
        droplets.retain(|id| observation.unfinished().any(|member| member.droplet.id == *id));
    }
    droplets
}

/// What the end of an operation does to one backoff.
enum Effect<T> {
    Unchanged,
    Ends,
    Grows(T),
}

impl<T> Effect<T> {
    fn of(failure: Option<T>, has_succeeded: bool) -> Self {
        match failure {
            _ if has_succeeded => Self::Ends,
            Some(failure) => Self::Grows(failure),
            None => Self::Unchanged,
        }
    }

    fn is_unchanged(&self) -> bool {
        matches!(self, Self::Unchanged)
    }
}

struct Ending {
    release: Effect<FailureClass>,
    /// The attempt whose API request has failed a step of the release. `None` if its droplet is
    /// left unfinished, because the recovery's failure record then explains the failure.
    release_cause: Option<FailedAttempt>,
    addition: Effect<FailedAttempt>,
    removal: Effect<FailedAttempt>,
    recovery: Effect<FailedAttempt>,
}

impl Ending {
    async fn of(
        run: &Run,
        results: &[DropletResult],
        failures: &[FailedWork],
        stuck: Option<FailedAttempt>,
    ) -> Self {
        let waits_for_jobs = results.iter().flatten().any(|done| done.is(FINISHING));
        let is_resolved = stuck.is_none() && !waits_for_jobs && has_tried_stuck_droplets(run).await;
        let recovery = Effect::of(stuck.clone(), is_resolved);
        let is_set_aside = |failure: &FailedWork| {
            let Some(stuck) = &stuck else { return false };
            failure.attempt.droplets.iter().all(|id| stuck.droplets.contains(id))
        };

        if let Some(release) = effect_on_release(run, results) {
            let cause = failures.iter().find(|it| it.attempt.reply.is_some() && !is_set_aside(it));
            return Self {
                release,
                release_cause: cause.map(|it| it.attempt.clone()),
                addition: Effect::Unchanged,
                removal: Effect::Unchanged,
                recovery,
            };
        }

        let is_recovery = run.operation.kind().is_recovery();
        let of_task = |task: FailedTask| failures.iter().filter(move |it| it.task == task);
        let failed_addition =
            of_task(FailedTask::Addition).find(|it| !(is_recovery && is_set_aside(it)));
        let failed_removal = of_task(FailedTask::Removal).find(|it| !is_set_aside(it));

        let has_succeeded = results.iter().any(|it| it.as_ref().is_ok_and(Done::is_complete));
        let has_removed = has_succeeded && matches!(run.operation.change, Change::Down(_));
        Self {
            release: Effect::Unchanged,
            release_cause: None,
            addition: Effect::of(failed_addition.map(|it| it.attempt.clone()), has_succeeded),
            removal: Effect::of(failed_removal.map(|it| it.attempt.clone()), has_removed),
            recovery,
        }
    }

    fn changes_nothing(&self) -> bool {
        self.release.is_unchanged()
            && self.addition.is_unchanged()
            && self.removal.is_unchanged()
            && self.recovery.is_unchanged()
    }
}

/// Returns true if this operation is a recovery that follows a failed one, and has worked on every
/// droplet that is still stuck.
async fn has_tried_stuck_droplets(run: &Run) -> bool {
    let Some(observation) = run.reader.last().await else { return false };
    let worked_on = run.progress.droplets();
    let has_recovered = run.operation.kind().is_recovery() && !worked_on.is_empty();
    has_recovered
        && observation.last_failure(Work::Recovery).is_some()
        && observation.still_stuck().iter().all(|member| worked_on.contains(&member.droplet.id))
}

/// Returns what the operation does to the release's backoff, or `None` if the operation has done no
/// work for a release.
fn effect_on_release(run: &Run, results: &[DropletResult]) -> Option<Effect<FailureClass>> {
    match run.failures.release_result() {
        Some(StepResult::LostDroplet(class)) => return Some(Effect::Grows(class)),
        Some(StepResult::MadeProgress) => return Some(Effect::Ends),
        None if run.options.backoff == BackoffScope::Scaling => return None,
        None => {}
    }

    let class = results.iter().find_map(|result| match result {
        Err(OperationError::Failed { class, .. }) => Some(*class),
        // Count this refusal as a failure, or the release would choose the same step forever
        // without saying why.
        Err(OperationError::Refused(Refusal::NotRemovable { .. })) => Some(FailureClass::Changed),
        _ => None,
    });
    // Without an error, the backoff stays as it is, because a new droplet that has started can
    // still fail.
    Some(class.map_or(Effect::Unchanged, Effect::Grows))
}

impl Phase {
    pub(super) fn failed_step(self) -> FailedStep {
        match self {
            Self::Lock => FailedStep::Start,
            Self::Create => FailedStep::Create,
            Self::Boot => FailedStep::Boot,
            Self::Attach => FailedStep::Attach,
            Self::Health => FailedStep::Health,
            Self::Mark | Self::Cleanup => FailedStep::Tag,
            Self::Detach | Self::Drain => FailedStep::Detach,
            Self::Shutdown | Self::Delete => FailedStep::Delete,
            Self::Command => FailedStep::Restart,
        }
    }
}
