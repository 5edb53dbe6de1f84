//! How queue workers join and leave a cluster: they pass `clone.check`, and finish their jobs
//! before they are removed. `cluster::finishing` explains the tags.

use std::time::Duration;

use jiff::Timestamp;

use super::check::{IfUnrunnable, run_check};
use super::leave::{FINISHING, Removal};
use super::{TaggedClone, final_logs};
use crate::config::ReloadedSettings;
use crate::control::scaling::Phase;
use crate::control::scaling::result::{Done, OperationError};
use crate::control::scaling::run::{DropletWork, Leftover};
use crate::io::cloud::{ActionStatus, Cloud, CloudError, DropletAction};
use crate::io::hook::{CloneCall, HookError, Hooks};
use crate::model::cluster::{
    CloneSpec, ClusterSpec, DRAIN_FAILED_TAG, Droplet, DropletStatus, FailureClass, Member,
    Observation, OperationTag, UNPREPARED_TAG, elapsed,
};
use crate::model::policy::Refusal;

/// The exit code by which the drain command says that jobs are still running: `EX_TEMPFAIL`.
const BUSY: i32 = 75;

/// The drain command may run this long, even if `clone.drain_timeout` is shorter.
const SHORTEST_LIMIT: Duration = Duration::from_secs(60);

/// The highest allowed `clone.prepare_timeout`. A machine without `clone.prepare` does not know the
/// real timeout, and assumes this one.
const LONGEST_PREPARATION: Duration = Duration::from_secs(3600);

pub async fn join(
    work: &DropletWork<'_>,
    droplet: &Droplet,
) -> Result<Option<String>, OperationError> {
    work.enter(Phase::Health);
    // A check that cannot run leaves the health unknown. That blocks a release, but must not stop
    // scaling.
    run_check(work, droplet, IfUnrunnable::Pass).await
}

/// Returns true if deleting this droplet could interrupt a job.
fn may_have_jobs(work: &DropletWork<'_>, droplet: &Droplet) -> bool {
    let has_run = droplet.status != DropletStatus::New && !droplet.is_off();
    has_run && !droplet.is_reported_idle(work.run.cloud.clock().now())
}

/// Returns true if `clone.drain` has to report this droplet idle before its removal. Without that
/// hook, only a person can have asked for the removal, which then need not wait.
fn must_drain(work: &DropletWork<'_>, droplet: &Droplet) -> bool {
    may_have_jobs(work, droplet) && (!work.run.spec.lacks_drain() || droplet.finishing().is_some())
}

/// Fails if stopping this droplet could interrupt a job. Without `clone.drain`, nothing can tell
/// whether it has one. A removal that a person has requested then goes ahead anyway, but a failed
/// addition does not remove its clone.
pub async fn require_idle(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    droplet: &Droplet,
) -> Result<(), OperationError> {
    // A booting droplet could take a job between this check and the request. A boot that is overdue
    // is not waited for.
    let age = elapsed(clone.since.min(droplet.created_at), work.run.cloud.clock().now());
    let is_booting = droplet.status == DropletStatus::New && age < work.run.spec.timing.boot;
    if is_booting {
        let text = format!("{} is still booting, and can take jobs at any moment", droplet.name);
        return Err(OperationError::failed(FailureClass::Changed, text));
    }

    let is_undone_addition = droplet.pending().is_some() && droplet.draining().is_none();
    let is_undrained =
        must_drain(work, droplet) || (is_undone_addition && may_have_jobs(work, droplet));
    let may_be_working = is_undrained
        || was_restarted(work, droplet).await?
        || has_booted_meanwhile(work, clone, droplet).await?;
    if may_be_working {
        let text = format!("{} may have jobs by now", droplet.name);
        return Err(OperationError::failed(FailureClass::Changed, text));
    }
    Ok(())
}

/// Reads a finishing clone again, and returns true if it was powered on in the meantime. Reading
/// its actions just before can take long. Refuses if a person has protected the clone by now.
async fn has_booted_meanwhile(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    droplet: &Droplet,
) -> Result<bool, OperationError> {
    if droplet.finishing().is_none() {
        return Ok(false);
    }
    let Some(current) = clone.check_removable(work).await? else { return Ok(false) };
    Ok(droplet.is_off() && !current.is_off())
}

/// Returns true if a droplet is booting, or may have booted since it was reported idle. Its workers
/// then run again.
async fn was_restarted(work: &DropletWork<'_>, droplet: &Droplet) -> Result<bool, OperationError> {
    if droplet.finishing().is_none() {
        return Ok(false);
    }
    let Some(idle_report) = droplet.draining() else { return Ok(false) };

    let actions = work.read(|| work.run.cloud.actions(droplet.id)).await?.unwrap_or_default();
    Ok(actions.iter().any(|action| may_restart(action, droplet, idle_report.at)))
}

fn may_restart(action: &DropletAction, droplet: &Droplet, idle_since: Timestamp) -> bool {
    // Use the action's end, because a droplet can still answer in the first seconds of a reboot.
    let ended_at = action.completed_at.unwrap_or(action.started_at);
    match action.kind.as_str() {
        "shutdown" => false,
        "power_on" | "power_cycle" | "reboot" if action.status == ActionStatus::InProgress => true,
        _ => !droplet.is_off() && ended_at >= idle_since,
    }
}

/// Marks a clone as finishing instead of removing it. Returns `None` if the removal can go on now.
pub async fn postpone(removal: &Removal<'_>) -> Result<Option<Done>, OperationError> {
    let Removal { work, clone, options, .. } = *removal;
    let Some(droplet) = work.read_droplet(clone.id).await? else { return Ok(None) };
    if !must_postpone(work, &droplet).await? {
        return Ok(None);
    }

    let is_marked = droplet.finishing().is_some();
    if !is_marked && let Err(refusal) = clone.require_removable(work.run, &droplet) {
        if options.is_resumed {
            // Let the removal continue, because its next step also refuses, and then removes the
            // draining tag.
            return Ok(None);
        }
        return Err(refusal.into());
    }

    let mut has_failed = false;
    if !options.is_resumed {
        let observation = removal.read_if_spare().await?;
        if let Some(member) = observation.member(clone.id) {
            has_failed = final_logs::has_failed(member, &observation, &work.run.spec);
        }
    }

    mark_finishing(work, &droplet).await?;
    if has_failed {
        final_logs::keep(work, &droplet).await;
    }
    Ok(Some(Done::new(&clone.name, FINISHING)))
}

async fn must_postpone(work: &DropletWork<'_>, droplet: &Droplet) -> Result<bool, OperationError> {
    // If the undoing of an addition was interrupted, the clone can have the finishing tag without
    // the draining tag that reports it idle.
    let awaits_idle_report = droplet.finishing().is_some() && droplet.draining().is_none();
    if must_drain(work, droplet) || awaits_idle_report {
        return Ok(true);
    }
    was_restarted(work, droplet).await
}

/// Marks a new clone as finishing instead of deleting it. It takes jobs as soon as it has booted,
/// even if it fails its check.
pub async fn postpone_undoing(
    work: &DropletWork<'_>,
    droplet: &Droplet,
) -> Result<bool, OperationError> {
    if !may_have_jobs(work, droplet) {
        return Ok(false);
    }
    if work.run.spec.lacks_drain() {
        return Err(Refusal::NoDrainCommand.into());
    }
    mark_finishing(work, droplet).await?;
    final_logs::keep(work, droplet).await;
    Ok(true)
}

/// Gives a clone the finishing tag, and removes its other tags of unfinished operations. Waits
/// until lists show the change, because the next removal must not count this clone as serving.
async fn mark_finishing(work: &DropletWork<'_>, droplet: &Droplet) -> Result<(), OperationError> {
    work.enter(Phase::Mark);
    if droplet.finishing().is_none() {
        // This tag is left over from an earlier removal that a person has cancelled.
        if droplet.has_tag(DRAIN_FAILED_TAG) {
            work.untag(DRAIN_FAILED_TAG, droplet.id).await?;
        }
        work.tag(&work.run.operation_tag(work.index).finishing(), droplet.id).await?;
    }
    work.set_leftover(Some(Leftover::Visible));

    for tag in &droplet.tags {
        if OperationTag::is_unfinished(tag) && OperationTag::parse_finishing(tag).is_none() {
            work.untag(tag, droplet.id).await?;
        }
    }

    work.read_cluster_until(|seen| is_listed_as_leaving(droplet, seen)).await?;
    Ok(())
}

fn is_listed_as_leaving(droplet: &Droplet, seen: &Observation) -> bool {
    let is_finishing_or_gone = seen.member(droplet.id).is_none_or(Member::is_finishing);
    let is_idle = seen.droplet(droplet.id).is_some_and(|listed| listed.is_reported_idle(seen.at));
    is_finishing_or_gone || is_idle
}

/// What the drain command says about a clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainAnswer {
    /// The clone has no jobs left, and can be removed.
    Idle,
    /// The clone may still have jobs, so the command has to run again.
    Busy,
    /// The command gave no answer, and has to run again. An earlier failure still stands.
    Unknown,
    Failed(HookError),
}

/// Runs the drain command for a finishing clone once, and stores its answer as a tag. This needs no
/// lock: the removal checks everything again.
pub async fn ask_if_idle(
    cloud: &dyn Cloud,
    hooks: &dyn Hooks,
    reloaded: &ReloadedSettings,
    spec: &ClusterSpec,
    droplet: &Droplet,
) -> Result<DrainAnswer, CloudError> {
    // Powering a droplet off is how a person gives its jobs up.
    let answer = if droplet.is_off() {
        Ok(())
    } else {
        drain_despite_one_fault(hooks, reloaded, spec, droplet, cloud.clock().now()).await
    };

    let is_tagged_as_failed = droplet.has_tag(DRAIN_FAILED_TAG);
    match answer {
        Ok(()) => report_idle(cloud, spec, droplet).await,
        Err(HookError::Failed { code: Some(BUSY), .. }) => {
            if is_tagged_as_failed {
                cloud.untag_droplet(DRAIN_FAILED_TAG, droplet.id).await?;
            }
            Ok(DrainAnswer::Busy)
        }
        // A timeout needs no tag of its own, because the age of the finishing tag shows that
        // `clone.drain_timeout` has passed.
        Err(HookError::TimedOut) => Ok(DrainAnswer::Unknown),
        Err(HookError::LoginPaused(_)) if !is_tagged_as_failed => Ok(DrainAnswer::Unknown),
        Err(error) => {
            if !is_tagged_as_failed {
                cloud.add_tag(DRAIN_FAILED_TAG, droplet.id).await?;
            }
            Ok(DrainAnswer::Failed(error))
        }
    }
}

async fn drain_despite_one_fault(
    hooks: &dyn Hooks,
    reloaded: &ReloadedSettings,
    spec: &ClusterSpec,
    droplet: &Droplet,
    now: Timestamp,
) -> Result<(), HookError> {
    let connection_fault = match drain(hooks, reloaded, spec, droplet, now).await {
        Err(error) if error.is_of_connection() => error,
        answer => return answer,
    };
    match drain(hooks, reloaded, spec, droplet, now).await {
        // Logins are only paused because of the first fault, so report that fault.
        Err(HookError::LoginPaused(_)) => Err(connection_fault),
        answer => answer,
    }
}

/// Runs `clone.drain`. Reports the droplet as busy while `clone.prepare` may be running, because
/// that hook can still start its workers.
async fn drain(
    hooks: &dyn Hooks,
    reloaded: &ReloadedSettings,
    spec: &ClusterSpec,
    droplet: &Droplet,
    now: Timestamp,
) -> Result<(), HookError> {
    let CloneSpec { prepare, drain, drain_timeout, .. } = reloaded.clone_spec(spec);
    let Some(command) = drain else {
        return Err(HookError::CannotRun("`clone.drain` is not set".to_owned()));
    };
    let prepare_timeout = prepare.map_or(LONGEST_PREPARATION, |hook| hook.timeout);
    if may_be_preparing(hooks, prepare_timeout, spec, droplet, now).await? {
        return Err(HookError::Failed {
            code: Some(BUSY),
            text: "`clone.prepare` is still running".to_owned(),
            is_silent: false,
        });
    }

    let limit = drain_timeout.max(SHORTEST_LIMIT);
    hooks.run_for(CloneCall::drain(command, droplet, limit)).await.result
}

/// Asks the droplet whether `clone.prepare` is running. If this machine cannot ask, that is an
/// error, unless the hook's timeout has long passed.
async fn may_be_preparing(
    hooks: &dyn Hooks,
    timeout: Duration,
    spec: &ClusterSpec,
    droplet: &Droplet,
    now: Timestamp,
) -> Result<bool, HookError> {
    for addition in droplet.preparations() {
        let is_long_past = has_timeout_long_passed(droplet, &addition, timeout, spec, now);
        match hooks.is_running(droplet, &addition.nonce).await {
            Ok(false) => {}
            Err(HookError::CannotRun(_)) if is_long_past => {}
            answer => return answer,
        }
    }
    Ok(false)
}

/// Returns true if the last run of `clone.prepare` has had twice its timeout.
fn has_timeout_long_passed(
    droplet: &Droplet,
    addition: &OperationTag,
    timeout: Duration,
    spec: &ClusterSpec,
    now: Timestamp,
) -> bool {
    let allowed = timeout * 2;
    // `clone.prepare` never starts once the removal has started, so count from that time.
    if droplet.finishing().is_some_and(|removal| elapsed(removal.at, now) > allowed) {
        return true;
    }
    // While the clone is unprepared, a recovery may have just run the hook again, however old the
    // addition is.
    if droplet.has_tag(UNPREPARED_TAG) {
        return false;
    }

    // Before the hook starts, the addition waits for the boot, for a login and for cloud-init.
    let login_limit = timeout;
    let cloud_init_limit = timeout.max(spec.timing.boot);
    let latest_start = spec.timing.boot + login_limit + cloud_init_limit;
    elapsed(addition.at, now) > latest_start + allowed
}

async fn report_idle(
    cloud: &dyn Cloud,
    spec: &ClusterSpec,
    asked: &Droplet,
) -> Result<DrainAnswer, CloudError> {
    // Take the time now, so that a restart during the following requests counts as later than the
    // report.
    let answered_at = cloud.clock().now();

    // Read the droplet again, because the drain command may have run for hours.
    let droplet = cloud.droplet(asked.id).await?;
    let has_same_operations =
        droplet.finishing() == asked.finishing() && droplet.preparations().eq(asked.preparations());
    let was_powered_on = asked.is_off() && !droplet.is_off();
    if !has_same_operations || was_powered_on || droplet.is_kept(spec) {
        return Ok(DrainAnswer::Busy);
    }
    let Some(operation) = droplet.finishing() else { return Ok(DrainAnswer::Busy) };

    if droplet.draining().is_none() {
        // A droplet that is off takes jobs again if it is powered on. Give its idle report a date
        // that has already expired, so that the report does not count once the droplet runs.
        let at = if droplet.is_off() { Timestamp::UNIX_EPOCH } else { answered_at };
        cloud.add_tag(&OperationTag { at, ..operation }.draining(), droplet.id).await?;
    }
    Ok(DrainAnswer::Idle)
}
