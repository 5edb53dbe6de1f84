//! Tells other machines that this one scales a cluster.

use crate::control::scaling::{delete_each_tag, host_name};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{ClusterSpec, Observation, Presence, Problem};
use crate::model::policy::Policy;

/// Writes this machine's tag if it has changed or has to be renewed, and deletes the ones before
/// it. After an error, the next evaluation tries again.
pub async fn announce(
    cloud: &dyn DynCloud,
    spec: &ClusterSpec,
    policy: &Policy,
    observation: &Observation,
    is_on: bool,
) {
    if let Err(error) = write(cloud, spec, policy, observation, is_on).await {
        tracing::debug!(
            cluster = spec.name,
            "Cannot tell other machines whether this one scales: {error}"
        );
    }
}

async fn write(
    cloud: &dyn DynCloud,
    spec: &ClusterSpec,
    policy: &Policy,
    observation: &Observation,
    is_on: bool,
) -> Result<(), CloudError> {
    let is_scalable = !observation.problems.iter().any(Problem::is_misconfiguration);
    let Some(base) = observation.base.filter(|_| is_scalable) else { return Ok(()) };
    let new = Presence::new(cloud.clock().now(), is_on, (policy.min, policy.max), &host_name());
    let own: Vec<&Presence> =
        observation.presences.iter().filter(|presence| presence.host == new.host).collect();
    if own.last().is_some_and(|last| new.is_covered_by(last)) {
        return Ok(());
    }
    cloud.add_tag(&new.tag(&spec.clone_prefix), base).await?;
    let old: Vec<String> =
        own.into_iter().filter(|old| **old != new).map(|old| old.tag(&spec.clone_prefix)).collect();
    delete_each_tag(cloud, &old).await
}
