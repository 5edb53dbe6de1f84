//! Saves the final logs of a failed clone, before the last checks of its removal. The removal
//! continues even if this fails. A queue worker's logs are also read when it is marked as
//! finishing, because after its last job nothing shows that it had failed.

use std::time::Duration;

use tokio::time::timeout;

use crate::control::scaling::run::DropletWork;
use crate::io::hook::FailedClone;
use crate::model::cluster::{ClusterSpec, Droplet, Health, Member, Observation, ReleaseState};

const LONGEST_DELAY: Duration = Duration::from_secs(10);

/// Returns true if a clone never served, is unhealthy, has never passed `clone.check`, or has the version
/// that is being rolled back.
pub fn has_failed(member: &Member, observation: &Observation, spec: &ClusterSpec) -> bool {
    if member.is_pending() || member.health == Health::Unhealthy || member.is_unchecked() {
        return true;
    }

    let Some(release) = &observation.release else { return false };
    let is_rolling_back =
        release.state == ReleaseState::Rejected && observation.releasing.is_some();
    is_rolling_back && release.other.is_of(&member.droplet, spec) == Some(true)
}

pub async fn keep(work: &DropletWork<'_>, droplet: &Droplet) {
    let run = work.run;
    let records = run.reloaded.policy(&run.spec, &run.policy).records;
    if !run.hooks.wants_final_logs(records) {
        return;
    }

    work.note("reading its final logs");
    let observation = run.reader.last().await;
    let clone = FailedClone {
        droplet: droplet.clone(),
        account: observation.as_ref().and_then(|seen| seen.account_id.clone()),
        base: observation.and_then(|seen| seen.base),
        at: run.cloud.clock().now(),
    };
    let _ = timeout(LONGEST_DELAY, run.hooks.keep_final_logs(&run.spec, clone)).await;
}
