//! Lets the logs of a failed clone be kept. That comes before the last checks of its removal, and
//! nothing depends on it. A worker is also read when it is marked, since nothing shows after its
//! last job that it has failed.

use std::time::Duration;

use tokio::time::timeout;

use crate::control::scaling::run::DropletWork;
use crate::io::cloud::DynCloud;
use crate::io::hook::FailedClone;
use crate::model::cluster::{ClusterSpec, Droplet, Health, Member, Observation, ReleaseState};

const LONGEST_DELAY: Duration = Duration::from_secs(10);

/// Returns true if a clone never served, is unhealthy, or has the version that is being rolled
/// back.
pub fn has_failed(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    let release = observation
        .release
        .as_ref()
        .filter(|it| it.state == ReleaseState::Rejected && observation.releasing.is_some());
    member.is_pending()
        || member.health == Health::Unhealthy
        || release.is_some_and(|it| it.other.is_of(&member.droplet, spec) == Some(true))
}

pub async fn keep(work: &DropletWork<'_>, droplet: &Droplet) {
    let (hooks, spec) = (&*work.run.hooks, &work.run.spec);
    if hooks.of_cluster(&spec.name).records {
        work.note("reading its final logs");
        let seen = work
            .run
            .reader
            .lock()
            .await
            .last
            .as_ref()
            .map(|(_, seen)| (seen.account_id.clone(), seen.base));
        let (account, base) = seen.unwrap_or_default();
        let clone = FailedClone {
            droplet: droplet.clone(),
            account,
            base,
            at: work.run.cloud.clock().now(),
        };
        let _ = timeout(LONGEST_DELAY, hooks.keep_final_logs(spec, clone)).await;
    }
}
