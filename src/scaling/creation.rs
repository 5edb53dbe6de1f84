//! Waits until DigitalOcean has created a clone. Restoring a large snapshot can take longer than others should wait for the lock.
//! Then the operation hands the clone over to a later one.

use super::result::Stop;
use super::work::{DropletWork, TaggedClone};
use crate::cloud::{ActionStatus, Cloud, CloudError};
use crate::cluster::{
    Droplet, DropletId, DropletStatus, FailureClass, OperationTag, PROTECT_TAG, elapsed, format_duration,
};

impl<C: Cloud> DropletWork<'_, C> {
    /// Waits until DigitalOcean has created the droplet, and then until it is active, unlocked and has an address. Returns `None` if
    /// the creation takes longer than `timing.boot`.
    pub async fn boot(&self, clone: &TaggedClone) -> Result<Option<Droplet>, Stop> {
        let (timeout, mut was_seen) = (self.run.spec.timing.boot, false);
        let age = elapsed(clone.since, self.run.cloud.clock().now());
        let request = || self.run.cloud.droplet(clone.id);
        let is_created = |response: Result<Droplet, CloudError>| match response {
            Ok(droplet) => {
                was_seen = true;
                Ok((droplet.status != DropletStatus::New).then_some(Some(droplet)))
            }
            // A new droplet can be missing for minutes. One that was seen before has been deleted.
            Err(error) if error.is_not_found() => Ok(was_seen.then_some(None)),
            Err(error) => Err(error),
        };
        let is_ready = |d: &Droplet| d.status == DropletStatus::Active && !d.locked && !d.addresses.is_empty();
        let is_booted = |response: Result<Droplet, CloudError>| match response {
            Ok(d) if is_ready(&d) => Ok(Some(Some(d))),
            Ok(_) => Ok(None),
            Err(error) if error.is_not_found() => Ok(Some(None)),
            Err(error) => Err(error),
        };
        let limit = format_duration(timeout);
        let booted = match self.poll(timeout.saturating_sub(age), request, is_created).await? {
            Some(Some(droplet)) if !is_ready(&droplet) => self.poll(timeout, request, is_booted).await?,
            Some(created) => Some(created),
            None if was_seen && !self.has_creation_failed(clone.id).await => return Ok(None),
            None if was_seen => None,
            // It may still appear, so its pending tag must stay.
            None => {
                let text = format!("{} was requested, but could not be found within {limit}", clone.name);
                return Err(Stop::failed(FailureClass::Api, text));
            }
        };
        let text = match booted {
            Some(Some(droplet)) => return Ok(Some(droplet)),
            Some(None) => "disappeared: its creation failed, or it was deleted manually".to_owned(),
            None => format!("was not active within {limit}"),
        };
        Err(Stop::failed(FailureClass::Boot, format!("{} {text}", clone.name)))
    }

    async fn has_creation_failed(&self, id: DropletId) -> bool {
        let actions = self.run.cloud.actions(id).await.unwrap_or_default();
        actions.iter().any(|action| action.kind == "create" && action.status == ActionStatus::Errored)
    }

    /// Marks a clone that is still being created, so that no release removes it or adds another one instead. If this fails, its pending
    /// tag has the same effect for this release. The clone is protected last, so that its protection is always known to be ours.
    pub async fn hand_over(&self, clone: &TaggedClone) {
        let adding = OperationTag { at: clone.since, nonce: self.run.nonce.for_clone(self.index) }.adding();
        for tag in [&adding, PROTECT_TAG] {
            if self.tag(tag, clone.id).await.is_err() {
                return;
            }
        }
        self.delete_pending_tag(clone).await;
    }

    /// Continues with a clone that was handed over. From now on, `dropscale:protect` is a person's wish again.
    pub async fn take_over(&self, clone: TaggedClone) -> Result<TaggedClone, Stop> {
        // Lists are updated late, so that another controller may have finished it already.
        self.require_ours(&clone).await?;
        let operation = self.run.operation_tag(self.index);
        self.tag(&operation.pending(), clone.id).await?;
        self.change(|| self.run.cloud.untag_droplet(PROTECT_TAG, clone.id)).await?;
        self.delete_pending_tag(&clone).await;
        Ok(TaggedClone { tag: operation.pending(), since: operation.at, ..clone })
    }
}
