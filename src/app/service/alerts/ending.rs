//! Whether an alert is really over, and the words for its end. A problem also disappears while nothing
//! checks it, so its end needs evidence.

use super::{AlertKey, CANNOT_SCALE, NO_HELP};
use crate::config::AlertEvent;
use crate::control::worker::{ClusterState, ConnectionState};
use crate::model::cluster::{DropletId, Health, Member, Work, short_list};
use crate::model::findings::{Finding, FindingKind, GONE, NoticeKind, RESOLVED};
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
            let is_diluted = cluster.assessment().is_some_and(|it| it.are_errors_diluted);
            level != ErrorLevel::Tolerated || is_diluted
        }
        _ => false,
    }
}

/// What an alert about failing droplets said when it was sent. Its text changes as they fail in turns.
pub(super) struct Opening {
    pub text: String,
    findings: Vec<Finding>,
}

impl Opening {
    pub fn new(key: AlertKey, text: &str, cluster: &ClusterState) -> Self {
        let is_named = |finding: &&Finding| {
            let fails_check =
                matches!(finding.kind, FindingKind::Unhealthy | FindingKind::FailsCheck);
            let Some(id) = key.subject else { return fails_check };
            let is_down = matches!(finding.kind, FindingKind::Off | FindingKind::NeverActive);
            finding.droplet == Some(DropletId(id)) && (fails_check || is_down)
        };
        let findings = cluster.findings.iter().filter(is_named).cloned().collect();
        Self { text: text.to_owned(), findings }
    }

    /// Returns true until each of its droplets is well, gone or taken out.
    pub fn goes_on(&self, cluster: &ClusterState) -> bool {
        let Some(observation) = &cluster.observation else { return false };
        self.findings.iter().any(|finding| {
            let member = finding.droplet.and_then(|id| observation.member(id));
            member.is_some_and(|member| !is_taken_out(member))
                && !finding.has_ended(observation, &cluster.spec, &cluster.policy)
        })
    }
}

/// A droplet can also have been detached in DigitalOcean's control panel.
fn is_taken_out(member: &Member) -> bool {
    member.stage().is_detached()
}

/// The texts of the problems that have ended.
#[derive(Default)]
pub(super) struct EndedProblems {
    resolved: Vec<String>,
    /// Those whose droplet no longer exists.
    gone: Vec<String>,
    /// Those whose droplet is no longer checked.
    taken_out: Vec<String>,
}

impl EndedProblems {
    pub fn add(&mut self, key: AlertKey, text: String, cluster: &ClusterState) {
        let (Some(id), Some(observation)) = (key.subject, &cluster.observation) else {
            return self.resolved.push(text);
        };
        match observation.member(DropletId(id)) {
            None => self.gone.push(text),
            Some(member) if key.event == AlertEvent::DropletFailing && is_taken_out(member) => {
                self.taken_out.push(text);
            }
            Some(_) => self.resolved.push(text),
        }
    }

    pub fn describe(&self) -> String {
        let groups = [
            (RESOLVED, &self.resolved),
            (GONE, &self.gone),
            ("Taken out of service", &self.taken_out),
        ];
        let mut sentences = Vec::new();
        for (how, texts) in groups {
            if !texts.is_empty() {
                sentences.push(format!("{how}: {}", short_list(texts, String::clone)));
            }
        }
        sentences.join(". ")
    }
}
