//! Keeps a tag alive while work is in progress. The tag is either the reservation of a series,
//! which keeps autoscaling from scaling down, or the lock request of a waiting change, which asks
//! autoscaling to let that change go first. It is renewed in the background, and expires if this
//! process dies.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use super::{Driver, DriverError, unless_overdue};
use crate::control::worker::controller::runner::OperationRunner;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{ClusterSpec, DropletId, LockRequest, Nonce, Reservation, Urgency};
use crate::model::policy::Refusal;

const RETRY_AFTER: Duration = Duration::from_secs(15);

const WRITE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Clone, Copy)]
pub enum TagKind {
    Reservation,
    LockRequest(Urgency),
}

impl TagKind {
    /// Returns when to renew the tag: early enough to allow for retries and for stale reads.
    fn time_to_renewal(self) -> Duration {
        match self {
            Self::Reservation => Reservation::LIFETIME / 3,
            Self::LockRequest(_) => LockRequest::LIFETIME / 3,
        }
    }

    fn purpose(self) -> &'static str {
        match self {
            Self::Reservation => "keep autoscaling from scaling down during the series",
            Self::LockRequest(_) => "ask autoscaling to let this change go first",
        }
    }
}

/// A reservation or a lock request that this process writes and renews.
pub(crate) struct RenewedTag {
    kind: TagKind,
    cloud: Arc<dyn Cloud>,
    spec: Arc<ClusterSpec>,
    base: DropletId,
    /// The clone that is being replaced. It gets the tag too.
    clone: Option<DropletId>,
    pub nonce: Nonce,
    host: Arc<str>,
    stop: CancellationToken,
    /// Cancelling this deletes the tag, even if the work is still running.
    pub ended: CancellationToken,
    /// The versions of the tag that may still exist in the account, oldest first. Each renewal
    /// writes a new one.
    tags: Vec<String>,
    is_failing: bool,
}

impl Driver<'_> {
    /// Marks the start of a series or a replacement, and returns its reservation, the tag that
    /// keeps autoscaling from scaling down meanwhile. The tag is not written yet.
    pub(crate) async fn prepare_reservation(&mut self) -> Result<RenewedTag, DriverError> {
        self.is_series = true;
        let observation = loop {
            if let Some(observation) = self.read_droplets().await? {
                break observation;
            }
        };
        observation.require_known_tags().map_err(Refusal::from)?;
        let base = observation.require_base(&self.controller.spec).map_err(Refusal::from)?;
        let runner = self.controller.runner();
        Ok(RenewedTag::new(TagKind::Reservation, &runner, base.droplet.id, self.stop.now.clone()))
    }
}

impl RenewedTag {
    /// Returns a tag that is not written yet.
    pub fn new(
        kind: TagKind,
        runner: &OperationRunner,
        base: DropletId,
        stop: CancellationToken,
    ) -> Self {
        Self {
            kind,
            cloud: Arc::clone(&runner.cloud),
            spec: Arc::clone(&runner.spec),
            base,
            clone: None,
            nonce: (runner.nonces)(),
            host: Arc::clone(&runner.host),
            ended: stop.child_token(),
            stop,
            tags: Vec::new(),
            is_failing: false,
        }
    }

    pub fn on_clone(self, clone: DropletId) -> Self {
        Self { clone: Some(clone), ..self }
    }

    /// Keeps the tag while `work` runs. The work continues if the tag cannot be written, because
    /// each of its steps takes the lock and checks the minimum anyway.
    pub async fn during<T>(mut self, work: impl Future<Output = T>) -> T {
        let stop = self.stop.clone();
        unless_overdue(&stop, self.renew()).await;

        let ended = self.ended.clone();
        let work = async {
            let result = work.await;
            ended.cancel();
            result
        };
        let keep = unless_overdue(&stop, self.keep_until(&ended));
        let (result, _) = tokio::join!(Box::pin(work), Box::pin(keep));
        result
    }

    async fn keep_until(&mut self, ended: &CancellationToken) {
        loop {
            let wait = if self.is_failing { RETRY_AFTER } else { self.kind.time_to_renewal() };
            if timeout(wait, ended.cancelled()).await.is_ok() {
                break;
            }
            self.renew().await;
        }
        self.delete_oldest(self.tags.len()).await;
    }

    /// Writes the new tag before it deletes the old one, so that there is one at any moment.
    async fn renew(&mut self) {
        let new_tag = self.new_tag();
        self.tags.retain(|tag| *tag != new_tag);
        self.tags.push(new_tag.clone());

        let problem = match timeout(WRITE_TIMEOUT, self.write(&new_tag)).await {
            Ok(Ok(())) => {
                self.is_failing = false;
                self.delete_oldest(self.tags.len() - 1).await;
                return;
            }
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        if !self.is_failing {
            tracing::warn!(
                cluster = self.spec.name,
                "Cannot {}: {problem}. Retrying",
                self.kind.purpose()
            );
        }
        self.is_failing = true;
    }

    fn new_tag(&self) -> String {
        let now = self.cloud.clock().now();
        let nonce = self.nonce.clone();
        let prefix = &self.spec.clone_prefix;
        match self.kind {
            TagKind::Reservation => Reservation::new(now, nonce, &self.host).tag(prefix),
            TagKind::LockRequest(urgency) => {
                LockRequest::new(now, urgency, nonce, &self.host).tag(prefix)
            }
        }
    }

    async fn write(&self, tag: &str) -> Result<(), CloudError> {
        self.cloud.add_tag(tag, self.base).await?;
        if let Some(clone) = self.clone {
            // Ignore errors, because tagging fails once the replacement has deleted the clone.
            let _ = self.cloud.tag_droplet(tag, clone).await;
        }
        Ok(())
    }

    /// Deletes the `count` oldest tags, and stops at the first error. Any tags that remain expire,
    /// or are deleted by a later call.
    async fn delete_oldest(&mut self, count: usize) {
        for _ in 0..count {
            let deletion = timeout(WRITE_TIMEOUT, self.cloud.delete_tag(&self.tags[0])).await;
            if !matches!(deletion, Ok(Ok(()))) {
                return;
            }
            self.tags.remove(0);
        }
    }
}
