//! Tells other machines that this one scales a cluster.

use crate::control::scaling::{delete_each_tag, host_name};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{ClusterSpec, Observation, Presence, Problem};
use crate::model::policy::Policy;

/// What a machine announces about its autoscaling.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Autoscaling {
    On,
    Off,
}

/// Writes this machine's tag if it has changed or has to be renewed, and deletes the ones before
/// it. After an error, the next evaluation tries again.
pub(super) async fn announce(
    cloud: &dyn DynCloud,
    spec: &ClusterSpec,
    policy: &Policy,
    observation: &Observation,
    autoscaling: Autoscaling,
) {
    if let Err(error) = write(cloud, spec, policy, observation, autoscaling).await {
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
    autoscaling: Autoscaling,
) -> Result<(), CloudError> {
    if observation.problems.iter().any(Problem::is_misconfiguration) {
        return Ok(());
    }
    let Some(base) = observation.base else { return Ok(()) };

    let is_on = autoscaling == Autoscaling::On;
    let current = Presence::new(cloud.clock().now(), is_on, (policy.min, policy.max), &host_name());
    let earlier: Vec<&Presence> =
        observation.presences.iter().filter(|presence| presence.host == current.host).collect();
    if earlier.last().is_some_and(|latest| current.is_covered_by(latest)) {
        return Ok(());
    }

    cloud.add_tag(&current.tag(&spec.clone_prefix), base).await?;
    let outdated_tags: Vec<String> = earlier
        .into_iter()
        .filter(|presence| **presence != current)
        .map(|presence| presence.tag(&spec.clone_prefix))
        .collect();
    delete_each_tag(cloud, &outdated_tags).await
}
