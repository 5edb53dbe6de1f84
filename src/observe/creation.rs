//! How long DigitalOcean takes to create a clone. That depends on the size of the snapshot: from one minute to half an hour.

use std::time::Duration;

use crate::cloud::DynCloud;
use crate::cluster::{DropletId, DropletStatus, Member, Observation, Role, elapsed};

/// The last known duration, and the clone that it was read from.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CreationTime {
    clone: Option<DropletId>,
    duration: Option<Duration>,
}

impl CreationTime {
    /// Returns how long the creation of the newest clone took. Reads the actions of each clone at most once.
    pub async fn read(&mut self, cloud: &dyn DynCloud, observation: &Observation) -> Option<Duration> {
        let is_created = |member: &&Member| member.role == Role::Clone && member.droplet.status != DropletStatus::New;
        let clones = observation.members.iter().filter(is_created).map(|member| &member.droplet);
        let newest = clones.max_by_key(|droplet| (droplet.created_at, droplet.id))?.id;
        if self.clone != Some(newest)
            && let Ok(actions) = cloud.actions(newest).await
        {
            let creation = actions.iter().find(|action| action.kind == "create");
            let duration = creation.and_then(|action| Some(elapsed(action.started_at, action.completed_at?)));
            *self = Self { clone: Some(newest), duration: duration.or(self.duration) };
        }
        self.duration
    }
}
