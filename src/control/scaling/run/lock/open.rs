//! Opens the lock while all droplets of an operation only wait. An *open* lock stays on the base
//! droplet, but lets `detach` and autoscaling's additions run (see `cluster::open_lock`).
//!
//! A lock that was open never permits a change again, because others may still see it as open. After
//! each wait, the operation competes for a second lock like any other, and releases that one for its
//! next wait. So only one operation changes the cluster at a time.
//!
//! With the second lock, the operation checks again what others may have changed. A removal puts
//! its clone back if the minimum needs it by now. `detach` removes the rolling tag of its droplet,
//! so a reboot or a command then leaves that droplet out. A rolling droplet does not count for the
//! minimum until its health check has a result, because its last result may be from before it left.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::{Mutex as AsyncMutex, MutexGuard as AsyncMutexGuard};
use tokio::time::{Instant, sleep, timeout};

use super::lease::{Lease, Rivals};
use super::{ClusterLock, are_new_droplets_visible, reservation, start};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Run, locked};
use crate::control::scaling::{Kind, Origin};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    DropletId, FailureClass, Lock, LockRequest, Member, Membership, REBOOTING_TAG, ROLLING_TAG,
    Reservation, Stage, Tag, TagValue, Urgency, format_duration,
};

/// How often the operation's own progress is checked. A shorter wait does not open the lock.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A wait only opens the lock once it has lasted this many times the delay with which the API shows
/// a write. Opening is not worthwhile for a shorter wait: others need one such delay to see the
/// open lock, and closing it takes another.
const LAGS_BEFORE_OPENING: u32 = 2;

/// Which lock permits the changes of an operation.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
enum Access {
    /// The lock has never been open.
    #[default]
    FirstLock,
    /// The lock is open, so the operation may only read.
    None,
    SecondLock,
}

#[derive(Default)]
pub(super) struct OpenLock {
    /// Since when each droplet has only waited, by its position.
    waiting: Mutex<BTreeMap<usize, Instant>>,
    access: Mutex<Access>,
    /// Held while the lock is opened or closed.
    switching: AsyncMutex<()>,
}

impl ClusterLock {
    fn access(&self) -> Access {
        *locked(&self.open.access)
    }

    /// Returns true if others may be changing the cluster now.
    pub fn is_open(&self) -> bool {
        self.access() == Access::None
    }

    /// Returns true if the lock was open and is closed again. Others may then have changed the
    /// cluster since the operation was planned, and the last observation shows their changes.
    pub fn is_closed_again(&self) -> bool {
        self.access() == Access::SecondLock
    }
}

impl DropletWork<'_> {
    /// Runs a wait that changes nothing, lets the lock open meanwhile, and closes it again. Others
    /// may have changed the cluster by then, so read again what the next change depends on.
    pub async fn with_open_lock<T>(
        &self,
        wait: impl Future<Output = T>,
    ) -> Result<T, OperationError> {
        let result = self.letting_lock_open(wait).await;
        drop(Box::pin(self.close_lock()).await?);
        Ok(result)
    }

    /// Like [`Self::with_open_lock`], but the caller closes the lock.
    pub(super) async fn letting_lock_open<T>(&self, wait: impl Future<Output = T>) -> T {
        let waiting = &self.run.lock.open.waiting;
        locked(waiting).insert(self.index, Instant::now());
        let result = Box::pin(wait).await;
        locked(waiting).remove(&self.index);
        result
    }

    /// Ends the time in which others may change the cluster, by taking the second lock if the first
    /// one is open. The lock cannot open again while the returned guard lives.
    pub async fn close_lock(&self) -> Result<AsyncMutexGuard<'_, ()>, OperationError> {
        let run = self.run;
        let guard = run.lock.open.switching.lock().await;
        if !run.lock.is_open() {
            return Ok(guard);
        }
        let Some(base) = run.lock.base() else { return Ok(guard) };
        let second = run.lock.second.get_or_init(|| new_second_lock(run, base));

        let mut requests = Vec::new();
        let acquired = self.acquire_in_turn(second, &mut requests).await;
        for tag in requests {
            run.attempt_without_lock(run.lock.cloud.delete_tag(&tag)).await;
        }
        if shows_detach(run, &acquired?) {
            forget_undone_writes(run, second).await;
        }

        let locked_at = Instant::now();
        self.read_cluster_until(|seen| start::is_current(run, seen, second, locked_at)).await?;
        *locked(&run.lock.open.access) = Access::SecondLock;
        Ok(guard)
    }

    /// Acquires the second lock once no other operation is running, and returns the tags of the
    /// base droplet. While it waits, it writes the same request for the lock as a person's command,
    /// so that autoscaling's addition ends early. The caller has to delete these tags, which are
    /// added to `requests`.
    async fn acquire_in_turn(
        &self,
        second: &Lease,
        requests: &mut Vec<String>,
    ) -> Result<Vec<String>, OperationError> {
        let run = self.run;
        let deadline = Instant::now() + Lock::LONGEST_WAIT;
        let mut next_request = Instant::now();
        let report =
            |error: &CloudError| self.note(format!("cannot lock the cluster again: {error}"));

        while Instant::now() < deadline {
            // This read only saves futile attempts, so it need not wait for our own writes to show.
            let base = self.read(|| run.cloud.droplet_once(second.base)).await?;
            let tags = base.map_or_default(|base| base.tags);
            if let Some(rival) = second.find_rival(&tags) {
                let place = rival.host.map_or_default(|host| format!(" on {host}"));
                self.note(format!("waiting for another operation{place}"));
                if Instant::now() >= next_request {
                    requests.push(ask_for_turn(run, second).await);
                    next_request = Instant::now() + LockRequest::LIFETIME / 3;
                }
            } else {
                // Renew now, because a renewal during the acquisition would make its reads wait
                // until the API shows that write too.
                run.lock.renew().await;
                let error = match self.noting_delay(second.acquire_again(&report)).await {
                    Ok(tags) => return Ok(tags),
                    Err(error) => error,
                };
                second.release().await;
                if !matches!(&error, OperationError::Refused(why) if why.yields_to_other_work()) {
                    return Err(error);
                }
            }
            self.wait(run.spec.timing.step_poll.max(PROGRESS_CHECK_INTERVAL)).await?;
        }

        let time = format_duration(Lock::LONGEST_WAIT);
        let text = format!("another operation has kept the cluster locked for {time}");
        Err(OperationError::failed(FailureClass::Api, text))
    }
}

fn new_second_lock(run: &Run, base: DropletId) -> Lease {
    let cloud = Arc::clone(&run.lock.cloud);
    let spec = Arc::clone(&run.spec);
    Lease::new(cloud, spec, base, run.nonce.for_second_lock(), &run.host)
        .with_rivals(Rivals::AllBut(run.nonce.clone()))
}

/// Writes the tag with which a person asks for the lock, and returns it. If that fails, the wait
/// only takes longer.
async fn ask_for_turn(run: &Run, lease: &Lease) -> String {
    let now = run.cloud.clock().now();
    let request = LockRequest::new(now, Urgency::Now, run.nonce.clone(), &run.host);
    let tag = request.tag(&run.spec.clone_prefix);
    run.attempt_without_lock(run.lock.cloud.add_tag(&tag, lease.base)).await;
    tag
}

/// Returns true if a droplet was detached during this operation.
fn shows_detach(run: &Run, base_tags: &[String]) -> bool {
    let started_at = run.progress.started_at();
    let mut tags = base_tags.iter().filter_map(|tag| Tag::of(&run.spec.clone_prefix, tag));
    tags.any(|tag| matches!(tag.value, TagValue::DetachRecord(it) if it.at >= started_at))
}

/// Stops expecting this operation's tags on a droplet that `detach` has taken over. `detach`
/// removes them, so reads would look stale, and their repetition would keep the cluster locked for
/// up to a minute.
async fn forget_undone_writes(run: &Run, second: &Lease) {
    let Ok(listed) = run.cloud.droplets_once(&run.spec.tag).await else { return };
    let tags = listed.iter().flat_map(|droplet| &droplet.tags);
    let mut locks = tags.filter_map(|tag| Lock::parse(&run.spec.clone_prefix, tag));
    if !locks.any(|shown| second.is_shown_by(&shown)) {
        return;
    }

    let observation = run.reader.last().await;
    let balancer = observation.as_ref().and_then(|seen| seen.load_balancer.as_ref());
    let mut undone = vec![ROLLING_TAG, REBOOTING_TAG];
    if let Some(Membership::ByTag(tag)) = balancer.map(|it| &it.membership) {
        undone.push(tag);
    }
    let own = run.progress.droplets();
    for droplet in listed.iter().filter(|droplet| own.contains(&droplet.id)) {
        if !droplet.is_rolling() && Stage::of_operation(droplet).is_none() {
            run.lock.cloud.forget_return(droplet.id, &undone);
        }
    }
}

/// Returns true if the lock may open while the operation waits for its new clones. Autoscaling's
/// additions and recoveries end early instead, and leave their clones to a later operation, because
/// no tag says which clones are theirs.
pub(super) fn opens_for_new_clones(run: &Run) -> bool {
    matches!(run.operation.kind(), Kind::Up | Kind::ReleaseStep)
        && !run.operation.passes_open_lock()
}

/// Returns true if this operation is a recovery, and the clone was added by a release. Such a
/// recovery may open its lock: it does not end early for `detach`, and no other operation continues
/// the clone meanwhile.
pub(super) async fn continues_successor(run: &Run, id: DropletId) -> bool {
    if run.operation.kind() != Kind::Recover {
        return false;
    }
    let Some(seen) = run.reader.last().await else { return false };
    seen.member(id).is_some_and(Member::is_added_by_release)
}

/// Runs the work of an operation, and opens the lock whenever all its droplets wait.
pub async fn opening_in_waits<T>(run: &Run, work: impl Future<Output = T>) -> T {
    // Queue workers cannot be detached, and a rehearsal has to judge an undisturbed cluster.
    if !run.spec.has_load_balancer() || run.operation.origin == Origin::Rehearsal {
        return work.await;
    }
    let open = async {
        open_whenever_all_wait(run).await;
        pending().await
    };
    tokio::select! {
        biased;
        result = work => result,
        result = Box::pin(open) => result,
    }
}

/// Opens the lock whenever all droplets have waited for a while. Only returns if the lock must stay
/// closed until the end of the operation.
async fn open_whenever_all_wait(run: &Run) {
    let mut next_reservation = Instant::now();
    loop {
        sleep(PROGRESS_CHECK_INTERVAL).await;
        let Some(first) = run.lock.first.get() else { continue };
        let Some(since) = all_wait_since(run) else { continue };
        if !run.lock.is_open() {
            let delay = PROGRESS_CHECK_INTERVAL + run.cloud.lag() * LAGS_BEFORE_OPENING;
            if since.elapsed() < delay {
                continue;
            }
            if first.is_beside_open_lock() || do_locks_stay(run).await {
                return;
            }
            // Before others may work, they must be able to see our new clones and the load
            // balancer's current members.
            if !are_new_droplets_visible(run).await {
                sleep(run.spec.timing.step_poll).await;
                continue;
            }
            run.cloud.settle_load_balancer().await;
        }

        let _switching = run.lock.open.switching.lock().await;
        if all_wait_since(run) != Some(since) {
            continue;
        }
        // Count the lock as open before writing the reservation, because even a request that fails
        // can take effect.
        let access = std::mem::replace(&mut *locked(&run.lock.open.access), Access::None);
        if Instant::now() >= next_reservation {
            let is_written = reservation::write(run, &[first.base]).await;
            let pause = if is_written { Reservation::LIFETIME / 2 } else { run.spec.timing.poll };
            next_reservation = Instant::now() + pause;
        }
        if access == Access::SecondLock
            && let Some(second) = run.lock.second.get()
        {
            second.release().await;
        }
        if frees_its_caller(run) {
            run.handle.unlocked.cancel();
        }
    }
}

/// Returns the time since which all droplets without a result have only waited.
fn all_wait_since(run: &Run) -> Option<Instant> {
    let waiting = locked(&run.lock.open.waiting);
    run.progress.inspect(|state| {
        let mut latest = None;
        for (index, clone) in state.clones.iter().enumerate() {
            if clone.outcome.is_none() {
                latest = latest.max(Some(*waiting.get(&index)?));
            }
        }
        latest
    })
}

/// Tests whether locks can be deleted, by deleting the expired ones, such as that of a killed
/// command. Returns true if that fails. The lock must then stay closed, because each further lock
/// could not be deleted either, and would block everyone for five minutes.
async fn do_locks_stay(run: &Run) -> bool {
    let Some(seen) = run.reader.last().await else { return false };
    for expired in seen.locks.iter().filter(|lock| lock.is_expired(seen.at)) {
        let tag = expired.tag(&run.spec.clone_prefix);
        let deletion = timeout(run.spec.timing.attach, run.lock.cloud.delete_tag(&tag));
        if !matches!(deletion.await, Ok(Ok(()))) {
            return true;
        }
    }
    false
}

/// Returns true if the control loop may start other work while this operation's lock is open. It
/// may not while a person can still extend or cancel this operation, or if another change follows
/// it.
fn frees_its_caller(run: &Run) -> bool {
    match run.operation.kind() {
        Kind::Reboot | Kind::PowerCycle => true,
        Kind::Recover => !run.operation.is_requested(),
        _ => false,
    }
}
