//! The work on one droplet: its progress, its requests, and how they are retried. `start`, `creation` and `traffic` have steps that
//! several kinds of operations share, and the files of `operations` those of one kind.

use std::future::Future;
use std::time::Duration;

use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::result::{DropletResult, Stop, summarize};
use super::run::{Remains, Run, lock};
use super::{CloneProgress, Phase};
use crate::cloud::{Cloud, CloudError};
use crate::cluster::{Droplet, DropletId, FailureClass, LoadBalancer, OperationTag, Role, format_duration};
use crate::policy::{NotRemovable, Refusal};

/// The more clones are in progress, the less often each of them is checked, so that requests are left for others.
const INTERVAL_PER_CLONE: Duration = Duration::from_millis(500);

/// The work on one droplet of an operation.
pub(super) struct DropletWork<'a, C> {
    pub run: &'a Run<C>,
    /// The position of the droplet in the operation.
    pub index: usize,
}

/// A clone that is being added or removed.
#[derive(Debug, Clone)]
pub(super) struct TaggedClone {
    pub id: DropletId,
    pub name: String,
    /// Its pending or draining tag, possibly from another operation.
    pub tag: String,
    /// The time in the tag.
    pub since: Timestamp,
    /// True if it may lack the cluster's tag: clones leave some load balancers by losing it.
    pub may_lack_cluster_tag: bool,
}

impl<C: Cloud> DropletWork<'_, C> {
    fn change_progress(&self, change: impl FnOnce(&mut CloneProgress)) {
        self.run.update(|state| {
            if let Some(clone) = state.clones.get_mut(self.index) {
                change(clone);
            }
        });
    }

    /// Ends the current phase and starts the next one.
    pub fn enter(&self, phase: Phase) {
        let now = self.run.cloud.clock().now();
        self.change_progress(|clone| {
            tracing::debug!(nonce = %self.run.nonce, ?phase, clone = ?clone.name, "phase starts");
            clone.enter(phase, now);
        });
    }

    /// Adds a note to the current phase.
    pub fn note(&self, text: impl Into<String>) {
        let text = Some(text.into());
        let is_new = |clone: &CloneProgress| clone.phases.last().is_some_and(|phase| phase.note != text);
        if lock(&self.run.state).clones.get(self.index).is_some_and(is_new) {
            self.change_progress(|clone| {
                if let Some(phase) = clone.phases.last_mut() {
                    phase.note = text;
                }
            });
        }
    }

    /// Awaits a read, and adds a note if that waits for a late API.
    pub async fn noting_delay<T>(&self, read: impl Future<Output = T>) -> T {
        let mut read = Box::pin(read);
        tokio::select! {
            biased;
            () = self.run.cloud.delayed() => self.note("waiting for DigitalOcean to show a change"),
            response = &mut read => return response,
        }
        read.await
    }

    /// Reports the id of the clone.
    pub fn set_droplet(&self, id: DropletId) {
        self.change_progress(|clone| clone.droplet = Some(id));
    }

    /// Reports the result of the work on the clone.
    pub fn end(&self, result: DropletResult) -> DropletResult {
        let (now, outcome) = (self.run.cloud.clock().now(), summarize([&result]));
        self.change_progress(|clone| {
            clone.end_phase(now);
            clone.outcome = Some(outcome);
        });
        result
    }

    /// Sets what would remain of the work on this clone if the operation ended now.
    pub fn set_remains(&self, remains: Option<Remains>) {
        let mut all = lock(&self.run.remains);
        match remains {
            Some(remains) => all.insert(self.index, remains),
            None => all.remove(&self.index),
        };
    }

    /// Call this right before each change. Fails if the lock is lost or may be lost before the change has taken effect.
    pub async fn check_lock(&self) -> Result<(), Stop> {
        match self.run.lease.get() {
            Some(lease) => lease.check().await,
            None => Ok(()),
        }
    }

    /// Repeats a request until `check` accepts the response. The last one starts at the deadline or later, because an earlier one
    /// may have been held back. Then returns `None`, or its error. Retries temporary errors only.
    pub async fn poll<T, R, A: Future<Output = Result<T, CloudError>>>(
        &self,
        timeout: Duration,
        request: impl FnMut() -> A,
        check: impl FnMut(Result<T, CloudError>) -> Result<Option<R>, CloudError>,
    ) -> Result<Option<R>, Stop> {
        self.poll_every(self.run.spec.timing.step_poll, timeout, request, check).await
    }

    /// Like [`Self::poll`], but less and less often, until this interval is reached.
    pub async fn poll_every<T, R, A: Future<Output = Result<T, CloudError>>>(
        &self,
        interval: Duration,
        timeout: Duration,
        mut request: impl FnMut() -> A,
        mut check: impl FnMut(Result<T, CloudError>) -> Result<Option<R>, CloudError>,
    ) -> Result<Option<R>, Stop> {
        let deadline = Instant::now() + timeout;
        let mut pause = self.run.spec.timing.step_poll;
        loop {
            self.check_lock().await?;
            let is_last = Instant::now() >= deadline;
            let last_error = match check(self.noting_delay(request()).await) {
                Ok(Some(accepted)) => return Ok(Some(accepted)),
                Ok(None) => None,
                Err(error) if error.is_transient() => {
                    self.note(error.to_string());
                    Some(error)
                }
                Err(error) => return Err(error.into()),
            };
            if is_last {
                return last_error.map_or(Ok(None), |error| Err(error.into()));
            }
            let left = deadline.saturating_duration_since(Instant::now());
            sleep(left.min(pause.max(self.min_interval()))).await;
            pause = (pause * 2).min(interval);
        }
    }

    fn min_interval(&self) -> Duration {
        let active = lock(&self.run.state).clones.iter().filter(|clone| clone.current().is_some()).count();
        INTERVAL_PER_CLONE.saturating_mul(u32::try_from(active).unwrap_or(u32::MAX)).max(self.shared_age() * 2 / 3)
    }

    /// Reads something, and retries temporary errors. Returns `None` if it does not exist.
    pub async fn read<T, A>(&self, request: impl FnMut() -> A) -> Result<Option<T>, Stop>
    where
        A: Future<Output = Result<T, CloudError>>,
    {
        let check = |response| match response {
            Ok(thing) => Ok(Some(Some(thing))),
            Err(error) if CloudError::is_not_found(&error) => Ok(Some(None)),
            Err(error) => Err(error),
        };
        Ok(self.poll(self.run.spec.timing.attach, request, check).await?.flatten())
    }

    /// Makes a change that may be repeated, and retries temporary errors.
    pub async fn change<A: Future<Output = Result<(), CloudError>>>(
        &self,
        request: impl FnMut() -> A,
    ) -> Result<(), Stop> {
        self.poll(self.run.spec.timing.attach, request, |response| response.map(Some)).await.map(|_| ())
    }

    /// Puts a tag on a droplet, and creates the tag if necessary.
    pub async fn tag(&self, tag: &str, id: DropletId) -> Result<(), Stop> {
        self.change(|| self.run.cloud.add_tag(tag, id)).await
    }

    /// Reads a clone that is about to be removed, and refuses unless it is still ours to remove: it has the tags of the
    /// operation and of the cluster, and is neither protected nor the base droplet of another machine. Returns `None` if it is gone.
    pub async fn check_removable(&self, clone: &TaggedClone) -> Result<Option<Droplet>, Stop> {
        let Some(droplet) = self.read(|| self.run.cloud.droplet(clone.id)).await? else { return Ok(None) };
        self.require_removable(&droplet, clone)?;
        self.require_shown(clone)?;
        if !droplet.has_tag(&clone.tag) {
            return Err(Refusal::NotRemovable { name: droplet.name, why: NotRemovable::Untagged }.into());
        }
        Ok(Some(droplet))
    }

    /// Fails if no response has shown a tag of this removal. Then they are too old to tell what a person wants.
    fn require_shown(&self, clone: &TaggedClone) -> Result<(), Stop> {
        let is_of_removal = |tag: &String| *tag == clone.tag || OperationTag::parse_last_check(tag).is_some();
        let Some(tag) = self.run.cloud.missing_tags(clone.id).into_iter().find(is_of_removal) else { return Ok(()) };
        let time = format_duration(self.run.spec.timing.longest_lag());
        let text = format!("{} got the tag {tag}, but the API did not show it within {time}", clone.name);
        Err(Stop::failed(FailureClass::Api, text))
    }

    /// Runs the last steps of a removal, whose reads must not be older than this call. A late one could lack a person's protection.
    /// So the clone gets a new tag, which they have to show.
    pub async fn with_fresh_reads(
        &self,
        clone: &TaggedClone,
        steps: impl Future<Output = Result<(), Stop>>,
    ) -> Result<(), Stop> {
        // A droplet that is no longer ours must not be tagged.
        if self.check_removable(clone).await?.is_none() {
            return Ok(());
        }
        let tag = self.run.operation_tag(self.index).last_check();
        let result = match self.tag(&tag, clone.id).await {
            Ok(()) => Box::pin(steps).await,
            Err(_) if matches!(self.check_removable(clone).await, Ok(None)) => Ok(()),
            Err(stop) => Err(stop),
        };
        self.run.attempt(self.run.cloud.delete_tag(&tag)).await;
        result
    }

    /// Like [`Self::check_removable`], for a clone that has no tag of the operation yet.
    pub fn require_removable(&self, droplet: &Droplet, clone: &TaggedClone) -> Result<(), Refusal> {
        let why = if droplet.role(&self.run.spec, self.run.base()) != Role::Clone {
            NotRemovable::Disowned
        } else if droplet.tags.iter().any(|tag| self.run.spec.is_base_tag(tag)) {
            NotRemovable::BaseElsewhere
        } else if droplet.is_protected(&self.run.spec) {
            NotRemovable::Protected
        } else if !droplet.has_tag(&self.run.spec.tag) && !clone.may_lack_cluster_tag {
            NotRemovable::LeftCluster
        } else {
            return Ok(());
        };
        Err(Refusal::NotRemovable { name: droplet.name.clone(), why })
    }

    /// Deletes a clone that has left this load balancer, and waits until it is gone. Load balancer and droplet are read
    /// again right before each attempt.
    pub async fn delete(&self, clone: &TaggedClone, balancer: Option<&LoadBalancer>) -> Result<(), Stop> {
        self.enter(Phase::Delete);
        let timeout = self.run.spec.timing.delete;
        let deadline = Instant::now() + timeout;
        loop {
            if let Some(balancer) = self.find_reattached(balancer, clone).await? {
                self.detach(&balancer, clone.id).await?;
            }
            let Some(droplet) = self.check_removable(clone).await? else { break };
            // A new clone can boot and take jobs between two attempts.
            self.require_idle(clone, &droplet)?;
            self.check_lock().await?;
            match self.run.cloud.delete_droplet(clone.id).await {
                Ok(()) => break,
                Err(error) if error.is_transient() && Instant::now() < deadline => self.note(error.to_string()),
                Err(error) => return Err(error.into()),
            }
            sleep(self.run.spec.timing.step_poll).await;
        }
        let is_gone = |response: Result<_, CloudError>| match response {
            Ok(_) => Ok(None),
            Err(error) if error.is_not_found() => Ok(Some(())),
            Err(error) => Err(error),
        };
        self.poll(timeout, || self.run.cloud.droplet(clone.id), is_gone).await?.ok_or_else(|| {
            let text = format!("{} still exists {} after its deletion", clone.name, format_duration(timeout));
            Stop::failed(FailureClass::Api, text)
        })
    }
}
