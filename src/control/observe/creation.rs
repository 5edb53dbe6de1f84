//! How long DigitalOcean takes to create a clone. That depends on the size of the snapshot: from
//! one minute to half an hour.

use std::time::Duration;

use crate::io::cloud::DynCloud;
use crate::model::cluster::{
    ClusterSpec, DropletId, DropletStatus, Health, Member, Observation, Role, elapsed,
};

/// Returns true if a clone would be judged too early without it: a slow creation makes a clone look
/// older than it is.
pub(super) fn matters(observation: &Observation, spec: &ClusterSpec) -> bool {
    let is_suspect = |clone: &Member| {
        let is_silent = clone.metrics_fetched_at.is_some() && clone.last_sample.is_none();
        let is_due = elapsed(clone.droplet.created_at, observation.at)
            > spec.timing.boot.min(spec.timing.metrics_silent);
        clone.role == Role::Clone && is_due && (is_silent || clone.health == Health::Unhealthy)
    };
    has_new_workers(observation, spec) || observation.members.iter().any(is_suspect)
}

/// Returns true if a release has workers on trial, which lasts for a time after their boot.
pub(super) fn has_new_workers(observation: &Observation, spec: &ClusterSpec) -> bool {
    !spec.has_load_balancer() && observation.replacements().next().is_some()
}

/// The last known duration, and the clone that it was read from.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct CreationTime {
    clone: Option<DropletId>,
    duration: Option<Duration>,
}

impl CreationTime {
    /// Returns how long the creation of the newest clone took. Reads the actions of each clone at
    /// most once.
    pub async fn read(
        &mut self,
        cloud: &dyn DynCloud,
        observation: &Observation,
    ) -> Option<Duration> {
        let is_created = |member: &&Member| {
            member.role == Role::Clone && member.droplet.status != DropletStatus::New
        };
        let clones = observation.members.iter().filter(is_created).map(|member| &member.droplet);
        let newest = clones.max_by_key(|droplet| (droplet.created_at, droplet.id))?.id;
        if self.clone != Some(newest)
            && let Ok(actions) = cloud.actions(newest).await
        {
            let creation = actions.iter().find(|action| action.kind == "create");
            let duration =
                creation.and_then(|action| Some(elapsed(action.started_at, action.completed_at?)));
            *self = Self { clone: Some(newest), duration: duration.or(self.duration) };
        }
        self.duration
    }
}
