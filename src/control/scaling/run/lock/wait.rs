//! Every wait for a boot, a hook or a health check goes through [`DropletWork::wait_on`]. That
//! function watches the droplet, because a person can delete the droplet at any moment. Its caller
//! has to choose what happens to the lock during the wait.

use std::pin::pin;
use std::time::Duration;

use tokio::time::Instant;

use super::{give_up, open};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Leftover, reader};
use crate::model::cluster::{DropletId, FailureClass};

/// How often to check that the droplet still exists, in multiples of `timing.step_poll`.
const POLLS_APART: u32 = 3;

/// Keeps a short `timing.step_poll` from using up the minute's requests during a long wait.
const SHORTEST_CHECK_INTERVAL: Duration = Duration::from_secs(2);

/// What an operation does with its lock while it waits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockMode {
    KeepLock,
    /// `detach` and autoscaling's additions may run meanwhile.
    OpenLock,
    /// The operation keeps the lock until more urgent work needs it. The wait then ends with
    /// `Outdated::Preempted`, and its caller leaves the droplet to a later operation. In a person's
    /// addition and in a release, this mode also acts like `OpenLock`.
    HandOver,
    /// The operation releases the lock first, and may only read from then on.
    Unlock,
}

impl DropletWork<'_> {
    /// Runs a wait, and returns its result if the droplet still exists afterwards. Abandons the wait
    /// if the droplet is deleted, or if the lock is lost, because another machine may then take over.
    pub async fn wait_on<T>(
        &self,
        droplet: DropletId,
        lock_mode: LockMode,
        wait: impl Future<Output = Result<T, OperationError>>,
    ) -> Result<T, OperationError> {
        let watch = Watch { work: self, droplet, missing_since: None };
        let watched = Box::pin(watch.during(wait));
        let is_successor = open::continues_successor(self.run, droplet).await;
        match lock_mode {
            LockMode::KeepLock => watched.await,
            LockMode::OpenLock => self.wait_with_open_lock(droplet, watched).await,
            LockMode::HandOver if is_successor || open::opens_for_new_clones(self.run) => {
                self.wait_with_open_lock(droplet, self.unless_preempted(droplet, watched)).await
            }
            LockMode::HandOver => self.unless_preempted(droplet, watched).await,
            LockMode::Unlock => {
                Box::pin(give_up(self.run)).await;
                watched.await
            }
        }
    }

    /// Runs a wait during which urgent work may run, and then locks the cluster again. With stale
    /// reads, locking takes a minute, and so does confirming that the droplet was deleted. To save
    /// time, the droplet is therefore also watched while the cluster is being locked.
    async fn wait_with_open_lock<T>(
        &self,
        droplet: DropletId,
        wait: impl Future<Output = Result<T, OperationError>>,
    ) -> Result<T, OperationError> {
        let result = self.letting_lock_open(wait).await;
        let close = Box::pin(async { self.close_lock().await.map(drop) });
        if result.is_ok() && self.run.lock.is_open() {
            let watch = Watch { work: self, droplet, missing_since: None };
            Box::pin(watch.beside(close)).await?;
        } else {
            close.await?;
        }
        result
    }
}

struct Watch<'a> {
    work: &'a DropletWork<'a>,
    droplet: DropletId,
    /// Since when the API has answered with 404, unless it has shown the droplet again.
    missing_since: Option<Instant>,
}

impl Watch<'_> {
    async fn during<T>(
        mut self,
        wait: impl Future<Output = Result<T, OperationError>>,
    ) -> Result<T, OperationError> {
        // A droplet that was only just requested can be missing for minutes. The wait for its
        // creation reads it anyway, and notices if it disappears after that.
        let leftover = self.work.run.checkpoint.leftover(self.work.index);
        if leftover == Some(Leftover::Created(self.droplet)) {
            return wait.await;
        }

        let result = tokio::select! {
            biased;
            result = wait => result,
            stop = self.wait_for_loss() => return Err(stop),
        };
        // Health results arrive late, so a deleted droplet can still pass or fail its check.
        self.require_existing().await?;
        result
    }

    /// Like [`Self::during`], for a change that must not be abandoned.
    async fn beside(
        mut self,
        change: impl Future<Output = Result<(), OperationError>>,
    ) -> Result<(), OperationError> {
        let mut change = pin!(change);
        tokio::select! {
            biased;
            result = &mut change => result?,
            stop = self.wait_for_loss() => return change.await.and(Err(stop)),
        }
        self.wait_until_certain().await
    }

    /// Returns as soon as the droplet or the lock is gone.
    async fn wait_for_loss(&mut self) -> OperationError {
        loop {
            if let Err(stop) = self.check_later().await {
                return stop;
            }
        }
    }

    async fn require_existing(&mut self) -> Result<(), OperationError> {
        self.check().await?;
        self.wait_until_certain().await
    }

    /// If the API has answered with 404 for the droplet, waits until it shows the droplet again.
    /// Fails if the droplet turns out to be deleted.
    async fn wait_until_certain(&mut self) -> Result<(), OperationError> {
        while let Some(since) = self.missing_since {
            if since.elapsed() > self.work.run.spec.timing.attach {
                let text = format!("{} may have been deleted, but the API fails", self.name());
                return Err(OperationError::failed(FailureClass::Api, text));
            }
            self.check_later().await?;
        }
        Ok(())
    }

    async fn check_later(&mut self) -> Result<(), OperationError> {
        let interval = self.work.run.spec.timing.step_poll * POLLS_APART;
        if self.missing_since.is_some() {
            self.work.wait(interval.max(self.work.min_interval())).await?;
            return self.check().await;
        }

        let interval = interval.max(SHORTEST_CHECK_INTERVAL);
        self.work.wait(interval).await?;
        if reader::is_listed(self.work, self.droplet, interval).await {
            return Ok(());
        }
        self.check().await
    }

    /// Fails if the droplet has been missing for longer than a response can be late. Other errors say
    /// nothing about the droplet, so the wait goes on while the API fails.
    async fn check(&mut self) -> Result<(), OperationError> {
        let Self { work, droplet, .. } = *self;
        match work.run.cloud.droplet_once(droplet).await {
            Err(error) if error.is_not_found() => {}
            Err(_) => return Ok(()),
            Ok(_) => {
                self.missing_since = None;
                return Ok(());
            }
        }

        let missing_since = *self.missing_since.get_or_insert_with(Instant::now);
        if missing_since.elapsed() < work.run.spec.timing.longest_lag() {
            work.note("DigitalOcean cannot find it; checking whether it was deleted");
            return Ok(());
        }
        work.run.reader.note_deleted(droplet);
        let text = format!("{} was deleted while dropscale waited for it", self.name());
        Err(OperationError::failed(FailureClass::Changed, text))
    }

    fn name(&self) -> String {
        let index = self.work.index;
        let name = self.work.run.progress.inspect(|state| state.clones.get(index)?.name.clone());
        name.unwrap_or_else(|| format!("droplet {}", self.droplet))
    }
}
