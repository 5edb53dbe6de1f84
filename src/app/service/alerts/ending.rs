//! Decides whether an alert is really over, and words its end. A problem also disappears while
//! nothing checks it, so its end needs evidence.

use std::time::Duration;

use jiff::Timestamp;

use super::current::Fact;
use super::machine::Reading;
use super::{Alert, AlertKey, CANNOT_SCALE, MISSING_METRICS, NO_HELP, SERVER_ERRORS, Subject};
use crate::config::AlertEvent;
use crate::control::worker::{ClusterState, ConnectionState};
use crate::model::cluster::{
    Advice, Health, HookTrial, Work, elapsed, format_duration, round_estimate,
};
use crate::model::findings::{
    Finding, NoticeKind, RESOLVED, describe_droplets_now, remind_of_clones,
};
use crate::model::policy::{ErrorLevel, Harm, ScalingMode};

/// A problem that is found this soon after the start of the service may be much older.
const FIRST_REFRESH: Duration = Duration::from_secs(60);

/// Returns the reading of an alert whose event is not found at the moment.
pub(super) fn read_absence(key: AlertKey, alert: &Alert, cluster: &ClusterState) -> Reading {
    if key == SERVER_ERRORS {
        return read_errors(cluster);
    }

    let is_firing = alert.machine.is_firing();
    // A pending alert must not linger during an operation, or a short outage would look long.
    let needs_proof = !is_firing && [CANNOT_SCALE, NO_HELP, MISSING_METRICS].contains(&key);
    let is_undecided = alert.machine.was_seen() && !needs_proof && may_continue(key, cluster);
    let has_failing_droplet = is_firing
        && key.event == AlertEvent::DropletFailing
        && alert.sent.findings.iter().any(|finding| still_fails(finding, cluster));
    if is_undecided || has_failing_droplet { Reading::Lingers } else { Reading::Gone }
}

fn read_errors(cluster: &ClusterState) -> Reading {
    let Some(observation) = cluster.observation() else { return Reading::Unknown };
    if cluster.connection != ConnectionState::Live {
        return Reading::Unknown;
    }

    let is_diluted = cluster.assessment().is_some_and(|it| it.are_errors_diluted);
    match ErrorLevel::of(observation, &cluster.spec.timing, &cluster.policy) {
        ErrorLevel::Tolerated if is_diluted => Reading::Lingers,
        ErrorLevel::Tolerated => Reading::Gone,
        _ if newest_error_percent(cluster).is_some() => Reading::Blip,
        _ => Reading::Unknown,
    }
}

fn newest_error_percent(cluster: &ClusterState) -> Option<f64> {
    let recent = cluster.observation()?.recent_responses(&cluster.spec.timing)?;
    Some(recent.last()?.error_share() * 100.0)
}

/// Returns true if it is not known yet whether an event is over.
fn may_continue(key: AlertKey, cluster: &ClusterState) -> bool {
    if cluster.connection != ConnectionState::Live || cluster.is_operating() {
        return true;
    }

    let Some(observation) = cluster.observation() else { return false };
    match (key.event, key.subject) {
        // A draining droplet is no longer checked, and an unhealthy one may be in a shared alert.
        (AlertEvent::DiskFull | AlertEvent::DropletFailing, Subject::Droplet(id)) => {
            let Some(member) = observation.member(id) else { return false };
            let fails_check = key.event == AlertEvent::DropletFailing
                && member.is_in_rotation()
                && member.health == Health::Unhealthy;
            member.is_draining() || fails_check
        }
        // After a reload, the hook is tried again.
        (_, Subject::Hook) => {
            let tries_hook = cluster.auto && cluster.policy.mode != ScalingMode::Advise;
            tries_hook && cluster.spec.clone.check.is_some() && !has_hook_passed(cluster)
        }
        // Only the outcome of the next clone shows that additions work again.
        (_, Subject::Notice(NoticeKind::Failure(Work::Addition))) => {
            !observation.backoffs.is_empty() && observation.is_trying_clone()
        }
        // Trying a clone changes the reason, but resolves nothing.
        _ if [CANNOT_SCALE, NO_HELP].contains(&key) => {
            observation.mass_failure().is_some() && observation.serving().next().is_none()
        }
        _ => false,
    }
}

fn has_hook_passed(cluster: &ClusterState) -> bool {
    cluster.observation().is_some_and(|seen| seen.hook_results.trial == HookTrial::Passed)
}

/// Returns true until the droplet of a finding is healthy, deleted or out of the load balancer.
fn still_fails(finding: &Finding, cluster: &ClusterState) -> bool {
    let Some(observation) = cluster.observation() else { return false };
    let member = finding.droplet.and_then(|id| observation.member(id));
    member.is_some_and(|member| !member.stage().is_detached())
        && !finding.has_ended(observation, &cluster.spec, &cluster.policy)
}

/// Says what is true now that some alerts of one event have ended, and what is left to do.
pub(super) fn describe_present(alerts: &[(AlertKey, &Alert)], cluster: &ClusterState) -> String {
    let mut facts = Vec::new();
    let mut findings = Vec::new();
    for (key, alert) in alerts {
        findings.extend(&alert.sent.findings);
        let fact = describe_end(*key, alert, cluster);
        if alert.sent.findings.is_empty() && !facts.contains(&fact) {
            facts.push(fact);
        }
    }
    if let Some(observation) = cluster.observation() {
        let now = describe_droplets_now(findings, observation, &cluster.spec, &cluster.policy);
        facts.extend(now.iter().map(Advice::plain));
    }

    let mut sentences = vec![format!("{RESOLVED}: {}", facts.join("; "))];
    if alerts.iter().any(|(key, _)| super::is_of_incident(key.event)) {
        sentences.extend(remind_of_clones(cluster.findings()).iter().map(Advice::plain));
    }
    sentences.join(". ")
}

fn describe_end(key: AlertKey, alert: &Alert, cluster: &ClusterState) -> String {
    let words = match key.event {
        AlertEvent::ServerErrors => match newest_error_percent(cluster) {
            Some(percent) if percent > 0.0 => {
                &format!("requests succeed again, apart from {}", Harm::format_error_share(percent))
            }
            _ => "requests succeed again",
        },
        _ if key == NO_HELP => "the trouble that more droplets did not help with is over",
        // The clones may have been deleted without ever passing the hook.
        _ if alert.sent.facts.contains(&Fact::UncheckedClones) => "no clone is marked as unchecked",
        _ if key.subject == Subject::Hook && has_hook_passed(cluster) => {
            "`clone.check` passes, and no clone is marked as unchecked"
        }
        _ if key.subject == Subject::Hook && cluster.spec.clone.check.is_none() => {
            "`clone.check` is no longer set"
        }
        _ if key.subject == Subject::Hook => "no clone is marked as unchecked",
        _ if key.subject == Subject::KeptOut => "no clone stays out after an interrupted update",
        _ if key == MISSING_METRICS => "the metrics can be read again",
        _ if alert.sent.facts.contains(&Fact::ErroredBalancer) => "the load balancer works again",
        AlertEvent::CannotScale => "the cluster can be scaled again",
        AlertEvent::AtMaximum => "the cluster's limits allow the droplets that it needs",
        AlertEvent::DropletFailing => "the droplets no longer fail the health check",
        AlertEvent::TokenRefused => "DigitalOcean no longer refuses the token",
        AlertEvent::ClonesUnprotected => "no firewall leaves the clones out any more",
        AlertEvent::TrafficLost => "the requests are back",
        AlertEvent::CertificateExpiring => "no certificate needs your attention",
        AlertEvent::ReleaseProblem => "the problem with the release is over",
        _ => "the problem is over",
    };
    words.to_owned()
}

pub(super) fn describe_length(alerts: &[(AlertKey, &Alert)], service_start: Timestamp) -> String {
    let began_at = alerts.iter().map(|(_, alert)| alert.began_at).min().unwrap_or_default();
    let seen_at = alerts.iter().map(|(_, alert)| alert.seen_at).max().unwrap_or_default();
    let roughly =
        if elapsed(service_start, began_at) < FIRST_REFRESH { "at least" } else { "about" };
    let length = format_duration(round_estimate(elapsed(began_at, seen_at)));
    format!("The problem lasted {roughly} {length}")
}
