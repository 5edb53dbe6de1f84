//! Writes this machine's heartbeat: a tag on the base droplet that tells other machines whether
//! this one scales the cluster.

use std::time::Duration;

use super::upkeep;
use crate::control::observe::UnwrittenTags;
use crate::control::scaling::delete_each_tag;
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    ClusterSpec, Observation, Problem, ScalerHeartbeat, SingleRun, elapsed,
};
use crate::model::policy::Policy;

/// A run of `auto` without `--watch` records its time in a tag. It keeps the previous run's tag if
/// that is newer than this, because the time is only shown in minutes.
const RUN_PRECISION: Duration = Duration::from_secs(60);

/// What a machine announces about its autoscaling.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Autoscaling {
    On,
    /// Autoscaling decides once and exits, but a timer may run it again.
    Once,
    Off,
}

/// Writes this machine's heartbeat if it has changed or is due for renewal, and deletes the
/// previous ones. After an error, further attempts are made with a growing delay.
pub async fn announce(
    cloud: &dyn Cloud,
    host: &str,
    unwritten: &UnwrittenTags,
    spec: &ClusterSpec,
    policy: &Policy,
    observation: &Observation,
    autoscaling: Autoscaling,
) {
    if autoscaling != Autoscaling::Off && upkeep::must_wait(observation, spec) {
        return;
    }
    match write(cloud, host, spec, policy, observation, autoscaling).await {
        Ok(false) => {}
        Ok(true) => upkeep::record(Ok(()), unwritten, observation, spec),
        Err(error) => {
            tracing::debug!(
                cluster = spec.name,
                "Cannot tell other machines whether this one scales: {error}"
            );
            upkeep::record(Err(&error), unwritten, observation, spec);
        }
    }
}

/// Writes this machine's heartbeat. For `Autoscaling::Once`, also writes the tag that records the
/// time of this run. Returns false if the heartbeat was up to date and no tag had to be deleted.
async fn write(
    cloud: &dyn Cloud,
    host: &str,
    spec: &ClusterSpec,
    policy: &Policy,
    observation: &Observation,
    autoscaling: Autoscaling,
) -> Result<bool, CloudError> {
    if observation.problems.iter().any(Problem::is_misconfiguration) {
        return Ok(false);
    }
    let Some(base) = observation.base else { return Ok(false) };

    let is_on = autoscaling != Autoscaling::Off;
    let current = ScalerHeartbeat::new(cloud.clock().now(), is_on, (policy.min, policy.max), host);
    let earlier: Vec<&ScalerHeartbeat> = observation
        .scaler_heartbeats
        .iter()
        .filter(|heartbeat| heartbeat.host == current.host)
        .collect();
    let prefix = &spec.clone_prefix;

    let mut outdated_runs: Vec<SingleRun> =
        observation.single_runs(spec).filter(|run| run.host == current.host).collect();
    // Write the tag that marks a one-off run before the heartbeat. Without that tag, other machines
    // would take the heartbeat for that of a running service.
    if autoscaling == Autoscaling::Once {
        let is_recent =
            |run: &SingleRun| run.at <= current.at && elapsed(run.at, current.at) < RUN_PRECISION;
        if let Some(recent) = outdated_runs.iter().position(is_recent) {
            outdated_runs.remove(recent);
        } else {
            let run = SingleRun { at: current.at, host: current.host.clone() };
            cloud.add_tag(&run.tag(prefix), base).await?;
        }
    }
    let mut outdated_tags: Vec<String> = outdated_runs.iter().map(|run| run.tag(prefix)).collect();

    let is_announced = earlier.last().is_some_and(|latest| current.is_covered_by(latest));
    if !is_announced {
        cloud.add_tag(&current.tag(prefix), base).await?;
        let replaced = earlier.into_iter().filter(|heartbeat| **heartbeat != current);
        outdated_tags.extend(replaced.map(|heartbeat| heartbeat.tag(prefix)));
    } else if upkeep::has_failed(observation, spec) {
        // The last attempt may have written the new heartbeat but failed to delete the earlier
        // ones, so delete them now.
        outdated_tags.extend(earlier.iter().rev().skip(1).map(|heartbeat| heartbeat.tag(prefix)));
    }
    delete_each_tag(cloud, &outdated_tags).await?;
    Ok(!is_announced || !outdated_tags.is_empty())
}
