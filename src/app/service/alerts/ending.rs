//! Whether an alert is really over, and the words for its end. A problem also disappears while nothing
//! checks it, so its end needs evidence.

use super::{AlertKey, CANNOT_SCALE, NO_HELP};
use crate::config::AlertEvent;
use crate::control::worker::{ClusterState, ConnectionState};
use crate::model::cluster::{DropletId, Health, Work, short_list};
use crate::model::findings::{GONE, NoticeKind, RESOLVED};
use crate::model::policy::ErrorLevel;

/// Returns true if it is not known yet whether an event is over.
pub(super) fn may_continue(key: AlertKey, cluster: &ClusterState) -> bool {
    if cluster.connection != ConnectionState::Live || cluster.is_operating() {
        return true;
    }

    let observation = cluster.observation.as_deref();
    match key.event {
        // A droplet that leaves is no longer checked, and a likely cause takes over failing checks.
        AlertEvent::DiskFull | AlertEvent::DropletFailing => {
            let Some(observation) = observation else { return false };
            let Some(id) = key.subject else { return false };
            let Some(member) = observation.member(DropletId(id)) else { return false };
            let still_fails = key.event == AlertEvent::DropletFailing
                && member.is_in_rotation()
                && member.health == Health::Unhealthy;
            member.is_draining() || still_fails
        }
        // Only the outcome of the next clone shows that additions work again.
        AlertEvent::CannotScale if key.notice == Some(NoticeKind::Failure(Work::Addition)) => {
            let Some(observation) = observation else { return false };
            !observation.backoffs.is_empty() && observation.is_trying_clone()
        }
        // Trying a clone changes the reason, but resolves nothing.
        AlertEvent::CannotScale => {
            observation.is_some_and(|seen| {
                seen.mass_failure().is_some() && seen.serving().next().is_none()
            }) && [CANNOT_SCALE, NO_HELP].contains(&key)
        }
        // Only a reading within the limit shows that the errors are over.
        AlertEvent::ServerErrors => {
            let Some(observation) = observation else { return true };
            let level = ErrorLevel::of(observation, &cluster.spec.timing, &cluster.policy);
            let is_diluted = cluster.assessment.as_ref().is_some_and(|it| it.are_errors_diluted);
            level != ErrorLevel::Tolerated || is_diluted
        }
        _ => false,
    }
}

pub(super) fn is_droplet_gone(key: AlertKey, cluster: &ClusterState) -> bool {
    let Some(id) = key.subject else { return false };
    let Some(observation) = &cluster.observation else { return false };
    observation.member(DropletId(id)).is_none()
}

/// The texts of the problems that have ended.
#[derive(Default)]
pub(super) struct EndedProblems {
    pub(super) resolved: Vec<String>,
    /// Those whose droplet no longer exists.
    pub(super) gone: Vec<String>,
}

impl EndedProblems {
    pub(super) fn describe(&self) -> String {
        let mut sentences = Vec::new();
        for (how, texts) in [(RESOLVED, &self.resolved), (GONE, &self.gone)] {
            if !texts.is_empty() {
                sentences.push(format!("{how}: {}", short_list(texts, String::clone)));
            }
        }
        sentences.join(". ")
    }
}
