//! Guards the lock on the cluster, and with it the right to change anything.
//!
//! | file | has |
//! |---|---|
//! | `lease` | one lock as a tag: how it is acquired, renewed and released |
//! | `start` | how an operation takes its lock, and plans again |
//! | `permit` | the check before each write |
//! | `wait` | the waits for a droplet, and what happens to the lock meanwhile |
//! | `open` | an open lock, beside which urgent work may run |
//! | `preemption` | an operation that ends early because others need the lock |
//! | `reservation` | the tag that opens a lock, or takes the place of a released one |

mod lease;
mod open;
mod permit;
mod preemption;
mod reservation;
mod start;
mod wait;

use std::sync::{Arc, Mutex, OnceLock};

use futures::future::join_all;
use tokio::sync::{OnceCell, oneshot};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use self::lease::RETRY_AFTER;
pub(crate) use self::lease::{Lease, USABLE_FOR};
use self::open::OpenLock;
pub use self::open::opening_in_waits;
pub use self::permit::Permit;
use self::preemption::Preemption;
pub(crate) use self::preemption::UrgentChange;
pub use self::preemption::giving_way;
pub(super) use self::start::check_pause;
pub use self::start::{acquire, read_with_lock};
pub use self::wait::LockMode;
use super::Run;
use crate::control::scaling::result::OperationError;
use crate::io::cloud::ConsistentCloud;
use crate::model::cluster::{DropletId, FailureClass, Reservation};

pub struct ClusterLock {
    /// The client that can write. This module uses it for locks and reservations, and lends it to
    /// steps as a [`Permit`].
    cloud: Arc<ConsistentCloud>,
    /// Set once the operation has something to change.
    first: OnceLock<Lease>,
    /// The lock that permits changes after the first one has been opened to other operations. Set
    /// when the operation first tries to take it.
    second: OnceLock<Lease>,
    open: OpenLock,
    preemption: Preemption,
    /// Set once the operation has tried to give up the lock. It only tries once, and the work on
    /// all of its droplets waits for that attempt.
    giving_up: OnceCell<()>,
    /// Cancelled when the operation has made its last change, and goes on without the lock.
    given_up: CancellationToken,
    /// The tags of the operation's reservation that may exist, with the newest one last.
    reservation_tags: Mutex<Vec<String>>,
}

impl ClusterLock {
    pub fn new(cloud: Arc<ConsistentCloud>) -> Self {
        Self {
            cloud,
            first: OnceLock::new(),
            second: OnceLock::new(),
            open: OpenLock::default(),
            preemption: Preemption::default(),
            giving_up: OnceCell::new(),
            given_up: CancellationToken::new(),
            reservation_tags: Mutex::default(),
        }
    }

    /// Returns the base droplet, once the operation has started to lock the cluster.
    pub fn base(&self) -> Option<DropletId> {
        self.first.get().map(|lease| lease.base)
    }

    /// Returns true once the operation has given up the lock for good, and only reads and waits.
    pub fn is_given_up(&self) -> bool {
        self.given_up.is_cancelled()
    }

    /// Fails if the lock is open, given up or lost, or may expire before a change has taken effect.
    pub async fn check(&self) -> Result<(), OperationError> {
        self.require_closed()?;
        self.check_if_held().await
    }

    /// Fails if the lock is lost. Unlike changes, reads and waits go on while it is open or given up.
    pub async fn check_if_held(&self) -> Result<(), OperationError> {
        if self.is_given_up() {
            return Ok(());
        }
        if let Some(first) = self.first.get() {
            first.check().await?;
        }
        match self.second.get() {
            Some(second) if self.is_closed_again() => second.check().await,
            _ => Ok(()),
        }
    }

    /// Fails while the lock is open or given up, because another operation may be running then.
    fn require_closed(&self) -> Result<(), OperationError> {
        if self.is_given_up() {
            let text = "internal error: a change was stopped, because the cluster is not locked";
            return Err(OperationError::failed(FailureClass::Changed, text));
        }
        if self.is_open() {
            let text = "the cluster could not be locked again after a wait";
            return Err(OperationError::failed(FailureClass::Api, text));
        }
        Ok(())
    }

    /// Returns the locks that the operation may have written, in the order in which to release them.
    fn leases(&self) -> impl Iterator<Item = &Lease> {
        self.second.get().into_iter().chain(self.first.get())
    }

    /// Renews the operation's locks. If reads are stale, each renewal delays the next read until
    /// the API shows the new tag. Two locks that were renewed at different times would delay nearly
    /// every read, so they are then renewed together.
    async fn renew(&self) {
        if self.cloud.lag().is_zero() {
            join_all(self.leases().map(Lease::renew)).await;
        } else {
            join_all(self.leases().map(Lease::renew_early)).await;
        }
    }

    async fn release(&self) {
        for lease in self.leases() {
            lease.release().await;
        }
    }
}

/// Renews the lock whenever that is due, until `ended` resolves. A lock that is given up is released
/// here too, so that no renewal can bring it back. From then on, this renews the reservation instead.
pub async fn keep(run: &Run, mut ended: oneshot::Receiver<()>) {
    let lock = &run.lock;
    loop {
        let wait = lock.leases().map(Lease::time_to_renewal).min().unwrap_or(RETRY_AFTER);
        tokio::select! {
            biased;
            _ = &mut ended => return,
            () = lock.given_up.cancelled() => break,
            () = sleep(wait) => {}
        }
        if lock.leases().any(Lease::is_renewal_due) {
            lock.renew().await;
        }
    }

    lock.release().await;
    run.handle.unlocked.cancel();

    while timeout(Reservation::LIFETIME / 2, &mut ended).await.is_err() {
        reservation::renew(run).await;
    }
}

/// Gives up the lock, and leaves a reservation tag that keeps scale-downs away from the operation's
/// droplets. The operation may only read afterwards. If the reservation cannot be written, the lock
/// stays, unless new clones need the lock to join.
async fn give_up(run: &Run) {
    let give_up = || async {
        let has_new_clones = run.reader.last().await.is_some_and(|it| it.is_trying_clone());
        // A reservation on the base droplet lets other operations start. So first wait until no
        // response can show the load balancer's previous members.
        run.start().noting_delay(run.cloud.settle_load_balancer()).await;
        let is_reserved = reservation::renew(run).await;
        if is_reserved || has_new_clones {
            run.lock.given_up.cancel();
        }
    };
    run.lock.giving_up.get_or_init(give_up).await;
}

/// Ends the operation's reservation and its lock.
pub async fn end(run: &Run) {
    reservation::delete(run, None).await;

    // Keep the lock until it expires if a new droplet is not visible yet. Otherwise another
    // machine would miss that droplet, and create a second one.
    if are_new_droplets_visible(run).await {
        run.lock.release().await;
    }
}

/// Returns true if other controllers can see all droplets that this operation has requested.
async fn are_new_droplets_visible(run: &Run) -> bool {
    let Some(created) = run.checkpoint.unlisted_droplets() else { return false };
    if created.is_empty() {
        return true;
    }

    let request = run.cloud.droplets_once(&run.spec.tag);
    let Ok(Ok(listed)) = timeout(run.spec.timing.attach, request).await else { return false };
    created.iter().all(|id| listed.iter().any(|droplet| droplet.id == *id))
}
