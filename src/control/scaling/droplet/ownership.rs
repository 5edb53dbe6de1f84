//! A clone with the tag of an operation, and the checks that it is still ours to add or remove:
//! people can change its tags at any moment.

use jiff::Timestamp;

use crate::control::scaling::plan::PlannedDroplet;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Run};
use crate::model::cluster::{
    Droplet, DropletId, FailureClass, Observation, OperationTag, Role, format_duration,
};
use crate::model::policy::{NotRemovable, Refusal};

/// A clone that is being added or removed.
#[derive(Debug, Clone)]
pub struct TaggedClone {
    pub id: DropletId,
    pub name: String,
    /// The clone's pending or draining tag, possibly from another operation.
    pub tag: String,
    /// The time in the tag.
    pub since: Timestamp,
    /// True if the clone is still ours without the cluster's tag. If the load balancer selects
    /// droplets by that tag, detaching the clone removes the tag.
    pub may_lack_cluster_tag: bool,
}

impl TaggedClone {
    /// Describes a clone whose removal starts now, with a new draining tag.
    pub fn leaving(
        work: &DropletWork<'_>,
        clone: &PlannedDroplet,
        observation: &Observation,
    ) -> Self {
        let spec = &work.run.spec;
        let lacks_tag =
            observation.droplet(clone.droplet).is_some_and(|droplet| !droplet.has_tag(&spec.tag));
        let operation = work.run.operation_tag(work.index);
        Self {
            id: clone.droplet,
            name: clone.name.clone(),
            tag: operation.draining(),
            since: operation.at,
            may_lack_cluster_tag: lacks_tag || observation.leaves_by_tag(spec),
        }
    }

    /// Returns true if an earlier operation has ended while DigitalOcean was still creating the
    /// clone.
    pub fn was_left_to_cloud(&self) -> bool {
        OperationTag::parse_adding(&self.tag).is_some()
    }

    /// Reads a clone that is being added. Refuses if a person has removed its ownership tag, or if
    /// it has lost the tag of this addition. A stale list can show an addition that has already
    /// ended.
    pub async fn require_ours(
        &self,
        work: &DropletWork<'_>,
    ) -> Result<Option<Droplet>, OperationError> {
        let Some(droplet) = work.read_droplet(self.id).await? else { return Ok(None) };
        let why = match droplet.role(&work.run.spec, work.run.lock.base()) {
            Role::Clone if droplet.has_tag(&self.tag) => return Ok(Some(droplet)),
            Role::Clone => NotRemovable::Untagged,
            _ => NotRemovable::Disowned,
        };
        Err(Refusal::NotRemovable { name: droplet.name, why }.into())
    }

    /// Reads a clone that is about to be removed, and refuses unless it is still ours to remove: it
    /// has the tags of the operation and of the cluster, and is neither protected nor the base
    /// droplet of another machine. Returns `None` if it is gone.
    pub async fn check_removable(
        &self,
        work: &DropletWork<'_>,
    ) -> Result<Option<Droplet>, OperationError> {
        let Some(droplet) = work.read_droplet(self.id).await? else { return Ok(None) };
        self.require_removable(work.run, &droplet)?;
        self.require_shown(work)?;
        if !droplet.has_tag(&self.tag) {
            return Err(
                Refusal::NotRemovable { name: droplet.name, why: NotRemovable::Untagged }.into()
            );
        }
        Ok(Some(droplet))
    }

    /// Fails if the API does not show a tag that this removal has written. Its responses are then
    /// too old to show whether a person has just protected the clone.
    fn require_shown(&self, work: &DropletWork<'_>) -> Result<(), OperationError> {
        let is_of_removal =
            |tag: &String| *tag == self.tag || OperationTag::parse_last_check(tag).is_some();
        let Some(tag) = work.run.cloud.missing_tags(self.id).into_iter().find(is_of_removal) else {
            return Ok(());
        };

        let time = format_duration(work.run.spec.timing.longest_lag());
        let text =
            format!("{} got the tag {tag}, but the API did not show it within {time}", self.name);
        Err(OperationError::failed(FailureClass::Api, text))
    }

    /// Like [`Self::check_removable`], for a clone that has no tag of the operation yet.
    pub fn require_removable(&self, run: &Run, droplet: &Droplet) -> Result<(), Refusal> {
        let why = if droplet.role(&run.spec, run.lock.base()) != Role::Clone {
            NotRemovable::Disowned
        } else if droplet.tags.iter().any(|tag| run.spec.is_base_tag(tag)) {
            NotRemovable::BaseElsewhere
        } else if droplet.is_protected(&run.spec) {
            NotRemovable::Protected
        } else if !droplet.has_tag(&run.spec.tag) && !self.may_lack_cluster_tag {
            NotRemovable::LeftCluster
        } else {
            return Ok(());
        };
        Err(Refusal::NotRemovable { name: droplet.name.clone(), why })
    }

    /// Deletes the pending tag. If one request has created two droplets, only this clone is
    /// untagged, because a recovery needs the tag to find the other droplet.
    pub async fn delete_pending_tag(&self, work: &DropletWork<'_>) {
        let tagged = work.run.cloud.droplets(&self.tag).await;
        if tagged.is_ok_and(|droplets| droplets.iter().all(|droplet| droplet.id == self.id)) {
            work.run.attempt(|permit| permit.delete_tag(&self.tag)).await;
        } else {
            work.run.attempt(|permit| permit.untag_droplet(&self.tag, self.id)).await;
        }
    }
}
