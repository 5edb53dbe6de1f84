//! Errors during a release, or soon after it. The version is the first suspect, unless the load explains
//! the errors. A rollback would then only take droplets away.

use std::time::Duration;

use super::signs::Signs;
use super::{CauseKind, Circumstances, LikelyCause, shared};
use crate::model::cluster::{Advice, Remedy, elapsed};
use crate::model::findings::check::suspect_version;
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::release::{Rollout, lasting_rollback_command};

/// How long after a release one sample with errors is enough to suspect the new version.
const JUST_RELEASED: Duration = Duration::from_secs(600);

/// Returns the cause of errors, if a release has to do with them.
pub(super) fn find(
    diagnosis: &LoadDiagnosis,
    evidence: Evidence<'_>,
    circumstances: Circumstances<'_>,
) -> Option<LikelyCause> {
    let Evidence { observation, spec, policy, .. } = evidence;
    let running = Rollout::running(observation, spec, policy);
    if running.is_some_and(|rollout| rollout.is_overload_to_blame()) {
        let step = shared::overload(&Signs::read(diagnosis, evidence)).step;
        let summary = "The cluster has too few droplets";
        let kind = CauseKind::OverloadInRelease;
        let cause = LikelyCause::of_cluster(kind, summary, String::new(), step);
        return Some(cause.with_past("the cluster had too few droplets"));
    }

    let version = suspect_version(observation, policy)?;
    let ended_at = observation.release_record()?.ended_at();
    let is_new = observation.releasing.is_some()
        || ended_at.is_some_and(|at| elapsed(at, observation.at) <= JUST_RELEASED);
    let summary = if is_new {
        "The new version may be the cause"
    } else if circumstances.is_release_suspect {
        "The last release may be the cause"
    } else {
        return None;
    };

    // Notifications quote the step, so its command has to be harmless an hour later.
    let step = match lasting_rollback_command(observation) {
        Some(line) => Advice::new("to roll back, ").run(Remedy::RollBackFrom { line }),
        None => Advice::default(),
    };
    let cause = LikelyCause::of_cluster(CauseKind::Release, summary, String::new(), step);
    Some(cause.with_past(format!("the release of {version} may have been the cause")))
}
