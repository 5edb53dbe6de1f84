//! Reads the cluster for an operation, and keeps the last result. Only one read of the cluster runs
//! at a time, and clones share the responses, so that many clones need hardly more requests than
//! one.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::Mutex as AsyncMutex;
use tokio::time::error::Elapsed;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::{DropletWork, Reads, RetryPause, batch, locked};
use crate::control::observe::health::HealthChecks;
use crate::control::observe::{Observer, ReadError};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::{OperationState, Reading, ResponseWatch};
use crate::io::cloud::CloudError;
use crate::model::cluster::{
    Droplet, DropletId, FailureClass, Firewall, LoadBalancer, Observation, Responses, Timing,
};

pub struct ClusterReader {
    cluster: AsyncMutex<Cluster>,
    health_checks: AsyncMutex<Option<SharedHealth>>,
    droplet_list: AsyncMutex<Option<SharedList>>,
    /// The droplets that were deleted while the operation waited for them.
    deleted: Mutex<BTreeSet<DropletId>>,
}

struct Cluster {
    observer: Observer,
    last: Option<LastRead>,
}

struct LastRead {
    started_at: Instant,
    observation: Arc<Observation>,
}

impl ClusterReader {
    pub fn new(observer: Observer) -> Self {
        Self {
            cluster: AsyncMutex::new(Cluster { observer, last: None }),
            health_checks: AsyncMutex::default(),
            droplet_list: AsyncMutex::default(),
            deleted: Mutex::default(),
        }
    }

    /// Returns the last result of [`DropletWork::read_cluster`].
    pub async fn last(&self) -> Option<Arc<Observation>> {
        let cluster = self.cluster.lock().await;
        cluster.last.as_ref().map(|last| Arc::clone(&last.observation))
    }

    /// Returns the base droplet, if any read has found it, even one before this operation.
    pub async fn known_base(&self) -> Option<DropletId> {
        self.cluster.lock().await.observer.base()
    }

    /// Reads the cluster without retries, also if the lock is lost. [`Self::last`] does not change.
    pub async fn read_once(&self) -> Result<Observation, CloudError> {
        self.cluster.lock().await.observer.read().await
    }

    /// Like [`Self::read_once`], with the health checks.
    pub async fn read_once_with_health(&self) -> Result<Observation, CloudError> {
        self.cluster.lock().await.observer.read_with_health().await
    }

    pub async fn read_firewalls(&self) -> Option<Vec<Firewall>> {
        self.cluster.lock().await.observer.read_firewalls().await
    }

    /// Reads the load balancer's responses. The wait for another read does not count for `limit`.
    pub async fn read_responses(
        &self,
        observation: &Observation,
        steps: u32,
        limit: Duration,
    ) -> Result<Result<Vec<Responses>, CloudError>, Elapsed> {
        let cluster = self.cluster.lock().await;
        timeout(limit, cluster.observer.read_responses(observation, steps)).await
    }

    pub async fn update_watch(
        &self,
        watch: &mut ResponseWatch,
        observation: &Observation,
        timing: &Timing,
    ) -> Reading {
        let cluster = self.cluster.lock().await;
        watch.read(&cluster.observer, observation, timing).await
    }

    pub async fn doubted_release_responses(&self) -> Option<Responses> {
        self.cluster.lock().await.observer.doubted_release_responses()
    }

    pub async fn are_release_errors_unanswered(&self) -> bool {
        self.cluster.lock().await.observer.are_release_errors_unanswered()
    }

    /// Returns true if a wait has found that this droplet is deleted.
    pub fn is_deleted(&self, droplet: DropletId) -> bool {
        locked(&self.deleted).contains(&droplet)
    }

    pub(super) fn note_deleted(&self, droplet: DropletId) {
        locked(&self.deleted).insert(droplet);
    }
}

impl DropletWork<'_> {
    /// Reads the cluster again, with what `RunOptions::reads` selects. Retries temporary errors.
    /// Clones that need it at the same moment share one observation.
    pub async fn read_cluster(&self) -> Result<Arc<Observation>, OperationError> {
        let called_at = Instant::now();
        let mut reader = self.run.reader.cluster.lock().await;
        if let Some(last) = &reader.last
            && last.started_at + batch::shared_age(self.run) > called_at
        {
            return Ok(Arc::clone(&last.observation));
        }

        let deadline = called_at + self.run.spec.timing.attach;
        let mut retry = RetryPause::new(&self.run.spec.timing);
        loop {
            self.run.lock.check_if_held().await?;
            let started_at = Instant::now();
            match self.noting_delay(self.observe(&mut reader.observer)).await {
                Ok(observation) => {
                    let observation = Arc::new(observation);
                    reader.last =
                        Some(LastRead { started_at, observation: Arc::clone(&observation) });
                    return Ok(observation);
                }
                Err(error) => {
                    if !error.cause().is_transient() || Instant::now() >= deadline {
                        return Err(error.into());
                    }
                    self.note(error.cause().to_string());
                    sleep_until(deadline.min(Instant::now() + retry.after_failure())).await;
                }
            }
        }
    }

    /// Reads the cluster once, with as much detail as the operation needs.
    async fn observe(&self, observer: &mut Observer) -> Result<Observation, ReadError> {
        let is_planning = self.run.progress.inspect(OperationState::droplet).is_none();
        Ok(match self.run.options.reads {
            Reads::Release if is_planning => observer.read_for_release().await?,
            Reads::Droplets | Reads::Release => observer.read().await?,
            Reads::Health => observer.read_with_health_or_cause().await?,
            Reads::HealthIfPossible => observer.read_with_health_if_possible().await?,
            Reads::Verdict => {
                observer.wait_for_new_droplets();
                observer.read_with_health().await?
            }
        })
    }

    /// Reads the cluster until `is_current` accepts the observation, because the list of droplets
    /// is updated late. Fails after `timing.attach`.
    pub async fn read_cluster_until(
        &self,
        is_current: impl Fn(&Observation) -> bool,
    ) -> Result<Arc<Observation>, OperationError> {
        let deadline = Instant::now() + self.run.spec.timing.attach;
        loop {
            let is_last = Instant::now() >= deadline;
            let observation = self.read_cluster().await?;
            if is_current(&observation) {
                return Ok(observation);
            }
            if is_last {
                return Err(OperationError::failed(
                    FailureClass::Api,
                    "the list of droplets does not show their current tags",
                ));
            }
            sleep(self.run.spec.timing.step_poll).await;
        }
    }
}

/// A response with health checks that the clones of a batch share.
struct SharedHealth {
    requested_at: Instant,
    checks: Arc<HealthChecks>,
}

/// Returns the results of the health checks. The clones of a batch share a response that is younger
/// than `max_age`.
pub async fn read_health(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    known: &[&Droplet],
    max_age: Duration,
) -> Result<Arc<HealthChecks>, CloudError> {
    let request = work.run.cloud.health_checks(balancer, known, &work.run.spec.timing);
    if !batch::is_in_batch(work.run) {
        return Ok(Arc::new(request.await?));
    }

    let mut cache = work.run.reader.health_checks.lock().await;
    let shared = match cache.take() {
        Some(cached) if cached.requested_at.elapsed() < max_age => cached,
        _ => SharedHealth { requested_at: Instant::now(), checks: Arc::new(request.await?) },
    };
    Ok(Arc::clone(&cache.insert(shared).checks))
}

/// A list of the cluster's clones that the clones of a batch share.
struct SharedList {
    requested_at: Instant,
    /// `None` if the request has failed.
    ids: Option<Vec<DropletId>>,
}

/// Returns true if a clone needs no request of its own to check that it still exists. In an
/// operation on many clones, that is so if their shared list, which is at most `max_age` old, has
/// the clone. Also returns true if that list cannot be read, because further requests would not
/// help.
pub(super) async fn is_listed(work: &DropletWork<'_>, id: DropletId, max_age: Duration) -> bool {
    if !batch::is_in_batch(work.run) {
        return false;
    }

    let mut cache = work.run.reader.droplet_list.lock().await;
    if cache.as_ref().is_none_or(|list| list.requested_at.elapsed() >= max_age) {
        let requested_at = Instant::now();
        let clones = work.run.cloud.droplets_once(&work.run.spec.ownership_tag()).await;
        let ids = clones.ok().map(|clones| clones.iter().map(|clone| clone.id).collect());
        *cache = Some(SharedList { requested_at, ids });
    }
    cache.as_ref().and_then(|list| list.ids.as_ref()).is_none_or(|ids| ids.contains(&id))
}
