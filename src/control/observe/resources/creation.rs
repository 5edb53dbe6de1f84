//! How long DigitalOcean takes to create a clone. That depends on the size of the snapshot: from
//! one minute to half an hour.

use std::time::Duration;

use crate::io::cloud::Cloud;
use crate::model::cluster::{
    ClusterSpec, DropletId, DropletStatus, Health, Member, Observation, Role, elapsed,
};

/// Returns true if a clone would be judged too early without the creation time: a slow creation
/// makes a clone look older than it is.
pub(crate) fn matters(observation: &Observation, spec: &ClusterSpec) -> bool {
    has_new_queue_workers(observation, spec)
        || observation.members.iter().any(|member| seems_broken(member, observation, spec))
}

fn seems_broken(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    let age = elapsed(member.droplet.created_at, observation.at);
    let should_work = age > spec.timing.boot.min(spec.timing.metrics_silent);
    let is_silent = member.metrics_fetched_at.is_some() && member.last_sample.is_none();
    member.role == Role::Clone && should_work && (is_silent || member.health == Health::Unhealthy)
}

/// Returns true if a release has queue workers as canaries, which are judged for a time after their
/// boot.
pub(super) fn has_new_queue_workers(observation: &Observation, spec: &ClusterSpec) -> bool {
    !spec.has_load_balancer() && observation.replacements().next().is_some()
}

/// The last known duration, and the clone that it was read from.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct CreationTime {
    pub clone: Option<DropletId>,
    pub duration: Option<Duration>,
}

impl CreationTime {
    /// Returns how long the creation of the newest clone took. Reads the actions of each clone at
    /// most once.
    pub async fn read(&mut self, cloud: &dyn Cloud, observation: &Observation) -> Option<Duration> {
        let newest = observation
            .members
            .iter()
            .filter(|member| member.role == Role::Clone)
            .map(|clone| &clone.droplet)
            .filter(|droplet| droplet.status != DropletStatus::New)
            .max_by_key(|droplet| (droplet.created_at, droplet.id));
        let Some(newest) = newest else { return self.duration };
        if self.clone == Some(newest.id) {
            return self.duration;
        }

        let Ok(actions) = cloud.actions(newest.id).await else { return self.duration };
        self.clone = Some(newest.id);
        if let Some(creation) = actions.iter().find(|action| action.kind == "create")
            && let Some(completed_at) = creation.completed_at
        {
            self.duration = Some(elapsed(creation.started_at, completed_at));
        }
        self.duration
    }
}
