//! The lock on a cluster. It is a tag on the base droplet that expires by itself, so that a
//! controller that died holds up the others for at most five minutes.
//!
//! Two controllers may write their locks at the same moment. Each waits a little and reads the tags
//! back: the later one sees the earlier one and withdraws. A controller continues only when its
//! lock is the only one. Even a stale response that shows a controller's lock also shows all
//! earlier locks, as long as tags appear in the order in which they were written.
//!
//! Machines can disagree about the base droplet, so locks, cooldown tags and pauses count on every
//! droplet, and a clone that has one is not removed.
//!
//! Nothing in a load balancer's response proves that it is current. So an operation that has
//! changed the load balancer keeps the lock until no response can show the previous members.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::RetryPause;
use crate::control::scaling::{Phase, Refusal};
use crate::io::cloud::{Cloud, CloudError, ConsistentCloud};
use crate::model::cluster::{
    ClusterSpec, DropletId, FailureClass, Lock, Nonce, Problem, elapsed, is_unknown_tag,
};

/// A lock of this age is renewed.
const RENEW_AFTER: Duration = Duration::from_secs(Lock::LEASE.as_secs() / 4);
/// The age up to which a lock permits changes. The rest of its lifetime lets the slowest request
/// take effect everywhere.
pub const USABLE_FOR: Duration = Duration::from_secs(Lock::LEASE.as_secs() / 2);
/// The shortest delay between two renewals.
pub(super) const RETRY_AFTER: Duration = Duration::from_secs(15);

/// Receives each temporary error after which a request is repeated.
type RetryReporter<'a> = &'a (dyn Fn(&CloudError) + Sync);

/// The locks of others that keep a lock from being acquired.
pub(super) enum Rivals {
    All,
    /// All locks except open ones, whose operations only wait and let urgent work run.
    Closed,
    /// All locks except the one with this nonce. An operation's second lock uses this to ignore the
    /// operation's first lock.
    AllBut(Nonce),
}

/// The lock that an operation holds.
pub(crate) struct Lease {
    cloud: Arc<ConsistentCloud>,
    spec: Arc<ClusterSpec>,
    /// The base droplet, which has the lock as a tag.
    pub base: DropletId,
    rivals: Rivals,
    written: Mutex<Written>,
    /// Held during a renewal or a release, so that no renewal brings a released lock back.
    replacing: AsyncMutex<()>,
}

struct Written {
    lock: Lock,
    /// The time in the lock before any renewal.
    first_at: Timestamp,
    /// When the lock was last written, by the monotonic clock. `None` until it is acquired.
    at: Option<Instant>,
    /// The tags that may be on the base droplet: the lock, and those that it replaced.
    tags: Vec<String>,
    /// The nonces of the locks that this one tolerated when it was acquired, such as an open lock.
    neighbours: Vec<Nonce>,
}

impl Lease {
    /// Returns a lock that is not acquired yet, and that tolerates no other.
    pub fn new(
        cloud: Arc<ConsistentCloud>,
        spec: Arc<ClusterSpec>,
        base: DropletId,
        nonce: Nonce,
        host: &str,
    ) -> Self {
        let lock = Lock::new(whole_seconds(cloud.clock().now()), nonce).with_host(host);
        let first_at = lock.at;
        let written =
            Written { lock, first_at, at: None, tags: Vec::new(), neighbours: Vec::new() };
        Self {
            cloud,
            spec,
            base,
            rivals: Rivals::All,
            written: Mutex::new(written),
            replacing: AsyncMutex::new(()),
        }
    }

    pub(super) fn with_rivals(self, rivals: Rivals) -> Self {
        Self { rivals, ..self }
    }

    fn written(&self) -> MutexGuard<'_, Written> {
        self.written.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Writes the lock and waits until it is the only one. Returns the current tags of the base
    /// droplet.
    pub async fn acquire(&self) -> Result<Vec<String>, OperationError> {
        self.acquire_reporting(&|_| {}).await
    }

    async fn acquire_reporting(
        &self,
        report: RetryReporter<'_>,
    ) -> Result<Vec<String>, OperationError> {
        let our_lock = self.written().lock.clone();
        self.written().tags.push(our_lock.tag(&self.spec.clone_prefix));
        let written_at = Instant::now();
        // Use the exact time. Our tag's time is rounded down, and would make a lock that has only
        // just expired look valid.
        let since = self.cloud.clock().now();
        self.write_with_retries(&our_lock, written_at + self.spec.timing.attach, report).await?;
        let tags = self.wait_until_alone(&our_lock, since, report).await?;

        let others = self.live_locks(&tags, since).into_iter().map(|lock| lock.nonce);
        self.written().neighbours = others.filter(|nonce| *nonce != our_lock.nonce).collect();
        self.written().at = Some(written_at);
        self.renew().await;
        Ok(tags)
    }

    /// Like [`Self::acquire`], with a tag that differs from all earlier ones. Otherwise a stale
    /// response that still shows an earlier tag would seem to confirm this one.
    pub(super) async fn acquire_again(
        &self,
        report: RetryReporter<'_>,
    ) -> Result<Vec<String>, OperationError> {
        let replacing = self.replacing.lock().await;
        let old = self.written().lock.clone();
        let at = whole_seconds(self.cloud.clock().now()).max(old.at + Duration::from_secs(1));
        self.written().lock = old.renewed(at);
        self.written().first_at = at;
        self.written().at = None;
        drop(replacing);
        self.acquire_reporting(report).await
    }

    /// Returns true if `lock` is this one or a renewal of it, but not for a tag from before it was
    /// last acquired.
    pub(super) fn is_shown_by(&self, lock: &Lock) -> bool {
        let written = self.written();
        lock.nonce == written.lock.nonce && lock.at >= written.first_at
    }

    /// Returns true for this lock, and for the locks that it tolerated when it was acquired, such
    /// as that of an operation that only waits. Any other lock has lost against this one, and is
    /// about to be withdrawn.
    pub(super) fn coexists_with(&self, lock: &Lock) -> bool {
        let written = self.written();
        lock.nonce == written.lock.nonce || written.neighbours.contains(&lock.nonce)
    }

    pub(super) fn is_beside_open_lock(&self) -> bool {
        !self.written().neighbours.is_empty()
    }

    /// Returns a lock that would keep this one from being acquired now.
    pub(super) fn find_rival(&self, tags: &[String]) -> Option<Lock> {
        self.find_rival_since(tags, self.cloud.clock().now())
    }

    fn find_rival_since(&self, tags: &[String], since: Timestamp) -> Option<Lock> {
        let own = self.written().lock.nonce.clone();
        let mut others = self.live_locks(tags, since).into_iter().filter(|lock| lock.nonce != own);
        others.find(|lock| match &self.rivals {
            Rivals::All => true,
            Rivals::Closed => !lock.is_open(tags, self.cloud.clock().now()),
            Rivals::AllBut(first) => lock.nonce != *first,
        })
    }

    async fn write_with_retries(
        &self,
        lock: &Lock,
        deadline: Instant,
        report: RetryReporter<'_>,
    ) -> Result<(), CloudError> {
        let mut retry = RetryPause::new(&self.spec.timing);
        while let Err(error) = self.write(lock).await {
            if !error.is_transient() || Instant::now() >= deadline {
                return Err(error);
            }
            report(&error);
            sleep_until(deadline.min(Instant::now() + retry.after_failure())).await;
        }
        Ok(())
    }

    /// Reads the tags of the base droplet until our lock is the only one, and returns them.
    async fn wait_until_alone(
        &self,
        our_lock: &Lock,
        since: Timestamp,
        report: RetryReporter<'_>,
    ) -> Result<Vec<String>, OperationError> {
        let our_tag = our_lock.tag(&self.spec.clone_prefix);
        let started_at = Instant::now();
        let mut deadline = started_at + Phase::Lock.deadline(&self.spec.timing);
        let mut has_seen_our_lock = false;

        loop {
            // After this wait we see every lock that was written before ours, and later ones see
            // ours.
            sleep(self.spec.timing.lock_settle).await;
            let base = match self.cloud.droplet(self.base).await {
                Ok(base) => base,
                Err(error) if error.is_transient() && Instant::now() < deadline => {
                    report(&error);
                    continue;
                }
                Err(error) => return Err(error.into()),
            };

            if !has_seen_our_lock && base.has_tag(&our_tag) {
                has_seen_our_lock = true;
                // Allow for the API's lag twice: once until another controller sees our lock, and
                // once until we see that it has withdrawn its own.
                let lag = started_at.elapsed();
                deadline += lag * 2;
            }
            if self.is_alone(our_lock, since, &base.tags, deadline)? {
                return Ok(base.tags);
            }
        }
    }

    /// Returns true if our lock is the only one, and false if that may still happen in time.
    fn is_alone(
        &self,
        our_lock: &Lock,
        since: Timestamp,
        tags: &[String],
        deadline: Instant,
    ) -> Result<bool, OperationError> {
        let may_wait = Instant::now() < deadline;
        if let Some(tag) = tags.iter().find(|tag| is_unknown_tag(tag)).cloned() {
            return Err(Refusal::from(Problem::UnknownTag { tag }).into());
        }

        if let Some(rival) = &self.find_rival_since(tags, since) {
            // The earlier of two locks waits for the later one to be withdrawn.
            if may_wait && our_lock < rival {
                return Ok(false);
            }
            return Err(Refusal::of_lock(rival, self.cloud.clock().now()).into());
        }

        let is_visible = self.live_locks(tags, our_lock.at).contains(our_lock);
        if !is_visible && !may_wait {
            let text = "the lock was written but cannot be read back";
            return Err(OperationError::failed(FailureClass::Api, text));
        }
        Ok(is_visible)
    }

    /// Returns the locks that are valid now or were at `since`, as stale tags can hide a renewal.
    fn live_locks(&self, tags: &[String], since: Timestamp) -> Vec<Lock> {
        let now = self.cloud.clock().now();
        let locks = tags.iter().filter_map(|tag| Lock::parse(&self.spec.clone_prefix, tag));
        locks.filter(|lock| !lock.is_expired(now) || !lock.is_expired(since)).collect()
    }

    async fn write(&self, lock: &Lock) -> Result<(), CloudError> {
        self.cloud.add_tag(&lock.tag(&self.spec.clone_prefix), self.base).await
    }

    /// Fails if the lock may expire before the change has taken effect.
    pub async fn check(&self) -> Result<(), OperationError> {
        let is_recent_by_our_clock = self.written().at.is_some_and(|at| at.elapsed() < USABLE_FOR);
        let clocks_disagree = is_recent_by_our_clock && self.age() >= USABLE_FOR;
        if clocks_disagree {
            // This machine was suspended, or its clock was changed. Any response brings the
            // server's time, and so corrects the age of the lock.
            drop(self.cloud.droplet(self.base).await);
        }

        if self.age() < USABLE_FOR {
            return Ok(());
        }
        Err(OperationError::failed(
            FailureClass::Api,
            "the lock on the cluster could not be renewed in time",
        ))
    }

    /// Returns the lock's age by the server's clock or by this machine's, whichever is greater. A
    /// lock that is dated in the future was written with a wrong clock, and counts as expired.
    fn age(&self) -> Duration {
        let now = self.cloud.clock().now();
        let written = self.written();
        match written.at {
            Some(at) if !written.lock.is_expired(now) => {
                elapsed(written.lock.at, now).max(at.elapsed())
            }
            _ => Lock::LEASE,
        }
    }

    /// The time until the lock needs a renewal.
    pub fn time_to_renewal(&self) -> Duration {
        RENEW_AFTER.saturating_sub(self.age()).max(RETRY_AFTER)
    }

    pub(super) fn is_renewal_due(&self) -> bool {
        self.is_held_for(RENEW_AFTER)
    }

    fn is_held_for(&self, time: Duration) -> bool {
        let is_held = self.written().at.is_some();
        is_held && self.age() >= time
    }

    /// Renews the lock if that is due.
    pub async fn renew(&self) {
        self.renew_after(RENEW_AFTER).await;
    }

    /// Renews the lock before that is due, unless it has only just been written.
    pub(super) async fn renew_early(&self) {
        self.renew_after(RETRY_AFTER).await;
    }

    /// Writes the new lock before it deletes the old one, so that there is one at any moment.
    async fn renew_after(&self, age: Duration) {
        let _replacing = self.replacing.lock().await;
        if !self.is_held_for(age) {
            return;
        }

        let old = self.written().lock.clone();
        let renewed = old.clone().renewed(whole_seconds(self.cloud.clock().now()));
        self.written().tags.push(renewed.tag(&self.spec.clone_prefix));
        let written_at = Instant::now();
        let is_written =
            matches!(timeout(self.spec.timing.attach, self.write(&renewed)).await, Ok(Ok(())));

        let is_valid = !renewed.is_expired(self.cloud.clock().now()) && renewed != old;
        // If the old lock has expired, another controller may have acquired one.
        let has_old_expired = self.age() >= Lock::LEASE;
        if !is_written || !is_valid || has_old_expired {
            return;
        }
        self.set_current(renewed, written_at);

        let old_tag = old.tag(&self.spec.clone_prefix);
        if self.delete(&old_tag).await {
            self.written().tags.retain(|tag| *tag != old_tag);
        }
    }

    fn set_current(&self, lock: Lock, written_at: Instant) {
        let mut written = self.written();
        written.lock = lock;
        written.at = Some(written_at);
    }

    /// Lets others operate on the cluster. A lock that cannot be deleted expires.
    pub async fn release(&self) {
        let _replacing = self.replacing.lock().await;
        self.written().at = None;
        let tags = self.written().tags.clone();
        for tag in tags {
            if self.delete(&tag).await {
                self.written().tags.retain(|other| *other != tag);
            }
        }
    }

    async fn delete(&self, tag: &str) -> bool {
        matches!(timeout(self.spec.timing.attach, self.cloud.delete_tag(tag)).await, Ok(Ok(())))
    }
}

/// Tags hold whole seconds, and a lock that is read back must equal the one that was written.
fn whole_seconds(at: Timestamp) -> Timestamp {
    Timestamp::from_second(at.as_second()).unwrap_or(at)
}
