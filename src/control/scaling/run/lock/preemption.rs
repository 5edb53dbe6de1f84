//! Lets a person preempt autoscaling's addition, which messages call "stepping aside". Nearly all
//! of an addition's time goes into two waits, for DigitalOcean's creation and for the health check.
//! Once every clone is in one of these waits, the operation can end early and leave its clones to a
//! later operation. A clone of an earlier addition that is ready to join also preempts an addition,
//! and a rollback preempts a release.
//!
//! `Change::urgency` says which changes go first. A command asks for the lock with a `LockRequest`
//! tag, in `worker::driver::urgent`. The interface asks for it in
//! `worker::control_loop::cluster_task::waiting`. Afterwards, a recovery continues each clone from
//! its `Handover`. That recovery needs the lock, and so does a new addition. So `attach` and
//! `power-on` give up the lock before they wait for their droplet, and only leave a `Reservation`
//! on the droplet.
//!
//! While a person's request for the lock lasts, autoscaling starts no operation, except beside an
//! open lock that the person has to wait for anyway. While a rollback's request lasts, neither a
//! step nor a recovery of its release starts. The steps of a rollback are never preempted.
//!
//! If the reservation cannot be written, the operation keeps the lock unless new clones need it.
//! `attach` always keeps the lock until the load balancer lists its droplet, because the tags of a
//! `detach` may only be removed afterwards.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Mutex, OnceLock};
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::ClusterLock;
use super::lease::Lease;
use crate::control::scaling::result::{OperationError, Outdated};
use crate::control::scaling::run::{DropletWork, Run, locked};
use crate::control::scaling::{Kind, Origin};
use crate::model::cluster::{
    DropletId, LockRequest, Observation, Urgency, elapsed, parse_replaces,
};
use crate::model::policy::{Holder, Refusal};

/// How often to check the base droplet for a waiting person, in multiples of `step_poll`.
const READ_POLLS: u32 = 2;

/// How often the operation's own progress is checked while a person's change waits in this process.
/// That check needs no API request.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// The urgency of the most urgent change that waits in this process. The control loop shares it
/// with its operation.
#[derive(Clone, Default)]
pub(crate) struct UrgentChange(watch::Sender<Urgency>);

impl UrgentChange {
    pub fn set(&self, urgency: Urgency) {
        self.0.send_replace(urgency);
    }

    /// Returns true as soon as a change with at least this urgency waits, and false after this time.
    async fn waits_within(&self, needed: Urgency, time: Duration) -> bool {
        let mut urgency = self.0.subscribe();
        timeout(time, urgency.wait_for(|urgency| *urgency >= needed)).await.is_ok()
    }
}

/// Who preempts an operation.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Waiter {
    Person,
    /// A clone of an earlier addition, which is ready to join.
    EarlierClone,
}

#[derive(Default)]
pub(super) struct Preemption {
    /// The droplets that are in a wait that a later operation can continue, by their position.
    waiting: Mutex<BTreeMap<usize, DropletId>>,
    /// Set once the operation is preempted.
    waiter: watch::Sender<Option<Waiter>>,
    /// The urgency that preempts the operation. Unset if nothing does.
    needed_urgency: OnceLock<Urgency>,
}

impl ClusterLock {
    pub fn is_preempted(&self) -> bool {
        self.preemption.waiter.borrow().is_some()
    }

    pub fn is_preempted_by_person(&self) -> bool {
        *self.preemption.waiter.borrow() == Some(Waiter::Person)
    }
}

impl DropletWork<'_> {
    /// Runs a wait that changes nothing, until the operation is preempted.
    pub(super) async fn unless_preempted<T>(
        &self,
        droplet: DropletId,
        wait: impl Future<Output = Result<T, OperationError>>,
    ) -> Result<T, OperationError> {
        let Preemption { waiting, waiter, .. } = &self.run.lock.preemption;
        let mut waiter = waiter.subscribe();

        locked(waiting).insert(self.index, droplet);
        let result = tokio::select! {
            biased;
            _ = waiter.wait_for(Option::is_some) => {
                Err(OperationError::Outdated(Outdated::Preempted))
            }
            result = wait => result,
        };
        locked(waiting).remove(&self.index);
        result
    }
}

/// Refuses autoscaling's operation while a person waits for the lock. Lists may not show the
/// person's tag yet, so this needs the tags from a request for the base droplet itself.
pub(super) fn check_lock_request(run: &Run, base_tags: &[String]) -> Result<(), Refusal> {
    if run.operation.gives_way() {
        let is_beside = run.lock.first.get().is_some_and(Lease::is_beside_open_lock);
        return give_turn(run, Urgency::before_autoscaling(is_beside), base_tags);
    }
    Ok(())
}

/// Decides who may preempt the operation, once it has the lock. A step of a release, or the
/// recovery of one, is refused if a rollback already waits.
pub(super) fn choose_precedence(
    run: &Run,
    base_tags: &[String],
    observation: &Observation,
) -> Result<(), Refusal> {
    let kind = run.operation.kind();
    let mut tags = observation.next_to_recover().into_iter().flat_map(|it| &it.droplet.tags);
    let has_successor = tags.any(|tag| parse_replaces(tag).is_some());
    let is_of_release = kind == Kind::ReleaseStep || (kind == Kind::Recover && has_successor);

    if is_of_release {
        // The steps of a rollback are never preempted.
        if observation.is_trying_version() && run.operation.origin != Origin::Rehearsal {
            give_turn(run, Urgency::Rollback, base_tags)?;
            let _ = run.lock.preemption.needed_urgency.set(Urgency::Rollback);
        }
    } else if matches!(kind, Kind::Up | Kind::Recover) && run.operation.gives_way() {
        let _ = run.lock.preemption.needed_urgency.set(Urgency::Now);
    }
    Ok(())
}

/// Refuses if a person waits with at least this urgency.
fn give_turn(run: &Run, needed: Urgency, base_tags: &[String]) -> Result<(), Refusal> {
    let now = run.cloud.clock().now();
    match find_lock_request(run, base_tags) {
        Some(request) if request.urgency >= needed => Err(Refusal::PersonWaiting(Holder {
            expires_in: elapsed(now, request.until),
            host: Some(request.host),
        })),
        _ => Ok(()),
    }
}

/// Runs the work of an operation, and preempts it when others need the lock.
pub async fn giving_way<T>(run: &Run, work: impl Future<Output = T>) -> T {
    if !matches!(run.operation.kind(), Kind::Up | Kind::Recover | Kind::ReleaseStep) {
        return work.await;
    }

    let preempt = async {
        let waiter = wait_until_lock_is_needed(run).await;
        run.lock.preemption.waiter.send_replace(Some(waiter));
        pending().await
    };
    tokio::select! {
        biased;
        result = work => result,
        result = Box::pin(preempt) => result,
    }
}

/// Waits until this operation should end early: a person or an earlier addition's clone needs the
/// lock, and all of this operation's clones are in a wait that a later operation can continue.
async fn wait_until_lock_is_needed(run: &Run) -> Waiter {
    let step_poll = run.spec.timing.step_poll;
    loop {
        // Until the operation has the lock, it is not known who may preempt it.
        let needed = run.lock.preemption.needed_urgency.get().copied().unwrap_or(Urgency::Rollback);
        let waits_here = run.handle.urgent.waits_within(needed, step_poll * READ_POLLS).await;
        let (Some(&needed), Some(clones)) =
            (run.lock.preemption.needed_urgency.get(), clones_in_waits(run))
        else {
            sleep(PROGRESS_CHECK_INTERVAL).await;
            continue;
        };
        let waiter = if waits_here || waits_elsewhere(run, needed).await {
            Waiter::Person
        } else if holds_up_earlier_clone(run).await {
            Waiter::EarlierClone
        } else {
            continue;
        };

        // Others who cannot see a new clone yet would create another one.
        let are_listed = matches!(are_listed(run, &clones).await, Ok(true));
        if are_listed && clones_in_waits(run) == Some(clones) {
            return waiter;
        }
        sleep(step_poll).await;
    }
}

/// Returns the clones that have no result yet, if all of them are in a wait that a later operation
/// can continue.
fn clones_in_waits(run: &Run) -> Option<Vec<DropletId>> {
    let open =
        run.progress.inspect(|state| state.clones.iter().filter(|it| it.outcome.is_none()).count());
    let waiting: Vec<DropletId> = locked(&run.lock.preemption.waiting).values().copied().collect();
    let do_all_wait = open > 0 && open == waiting.len();
    do_all_wait.then_some(waiting)
}

/// Returns true if another process waits for the lock. Skips the check when requests run short.
async fn waits_elsewhere(run: &Run, needed: Urgency) -> bool {
    let Some(base) = run.lock.base() else { return false };
    if run.cloud.usage().is_running_short() {
        return false;
    }
    let Ok(base) = run.cloud.droplet_once(base).await else { return false };
    find_lock_request(run, &base.tags).is_some_and(|request| request.urgency >= needed)
}

/// Returns true if a clone has booted that an earlier addition left while DigitalOcean was still
/// creating it. Only a recovery can attach that clone, and the recovery needs the lock, so the
/// clone would be idle until this addition has ended.
async fn holds_up_earlier_clone(run: &Run) -> bool {
    let Some(last) = run.reader.last().await else { return false };
    let is_addition = run.operation.kind() == Kind::Up;
    if !is_addition || last.left_to_attach().next().is_none() {
        return false;
    }
    if run.cloud.usage().is_running_short() {
        return false;
    }

    let Ok(current) = run.start().read_cluster().await else { return false };
    current.ready_to_attach().next().is_some()
}

/// Returns a person's request for the lock. Its tag can expire before a stale response shows it, so
/// this extends the tag's lifetime by the delay with which the API shows writes.
fn find_lock_request(run: &Run, base_tags: &[String]) -> Option<LockRequest> {
    let now = run.cloud.clock().now();
    let find = |at| LockRequest::find(&run.spec, base_tags, at);
    find(now).or_else(|| find(now - run.cloud.lag()))
}

async fn are_listed(run: &Run, clones: &[DropletId]) -> Result<bool, OperationError> {
    let observation = run.start().read_cluster().await?;
    Ok(clones.iter().all(|id| observation.member(*id).is_some()))
}
