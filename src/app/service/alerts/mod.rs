//! Finds out what users are notified of. Each event is reported once, and a state that comes and
//! goes at most once an hour.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::config::AlertEvent;
use crate::control::next::{BlockReason, Next};
use crate::control::worker::{ClusterState, ConnectionState};
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{
    DropletId, Member, Metric, Problem, ReleaseKind, ReleaseState, Verdict, elapsed, short_list,
};
use crate::model::findings::{CertificateProblem, FindingKind, GONE, Level, RESOLVED};
use crate::model::policy::{Reason, Refusal};
use crate::model::release::remark_on_times;
use crate::util::text::clean;

/// An event is over if it has not occurred for this long.
const CALM: Duration = Duration::from_secs(300);

/// The shortest time between two notifications of the same event.
const MIN_INTERVAL: Duration = Duration::from_secs(3600);

const DAY: Duration = Duration::from_secs(86_400);

const CERTIFICATES: AlertKey = (AlertEvent::CertificateExpiring, None);

/// A message to a user.
#[derive(Debug, Clone, PartialEq)]
pub struct Notification {
    /// Identifies it, because a receiver can get it twice if its response was lost.
    pub id: String,
    /// The time, by the server's clock.
    pub at: Timestamp,
    pub cluster: String,
    pub event: AlertEvent,
    /// The event that is over, if this is [`AlertEvent::Recovered`].
    pub resolved: Option<AlertEvent>,
    /// What happened and what to do.
    pub text: String,
    /// When the first problem was noticed, if this notification reports the end of the last one.
    pub ends_incident: Option<Timestamp>,
}

impl Notification {
    pub fn new(
        cluster: &str,
        event: AlertEvent,
        resolved: Option<AlertEvent>,
        text: &str,
        at: Timestamp,
    ) -> Self {
        let id = format!(
            "{cluster}-{}-{}-{}",
            event.key(),
            resolved.unwrap_or(event).key(),
            at.as_second()
        );
        Self {
            id,
            at,
            cluster: cluster.to_owned(),
            event,
            resolved,
            text: clean(text).into_owned(),
            ends_incident: None,
        }
    }

    /// Returns the body for a webhook.
    pub fn to_json(&self) -> Value {
        json!({
            "id": self.id, "time": format!("{:.0}", self.at), "cluster": self.cluster, "event": self.event.key(),
            "resolved": self.resolved.map(AlertEvent::key), "message": self.text,
        })
    }
}

/// An event, and the id of the droplet or the number of the release that it is about.
type AlertKey = (AlertEvent, Option<u64>);

struct Alert {
    since: Timestamp,
    last_seen: Timestamp,
    text: String,
    notified_at: Option<Timestamp>,
    /// Whether its end has to be reported.
    is_open: bool,
}

/// The events of a cluster that are going on or were reported recently.
#[derive(Default)]
pub struct Alerts {
    known: BTreeMap<AlertKey, Alert>,
    updated_at: Timestamp,
    /// Since when some problem of an incident has been open.
    incident_since: Option<Timestamp>,
    certificates: Vec<CertificateProblem>,
}

impl Alerts {
    pub fn set_certificates(&mut self, problems: Vec<CertificateProblem>) {
        self.certificates = problems;
    }

    /// A certificate is a problem for weeks, and one message is easily forgotten. So it is repeated
    /// each week, and in the end each day.
    fn reopen_for_reminder(&mut self, now: Timestamp) {
        let is_urgent = self.certificates.iter().any(|problem| problem.level == Level::Error);
        let interval = if is_urgent { DAY } else { DAY * 7 };
        let is_due =
            |alert: &&mut Alert| alert.notified_at.is_some_and(|at| elapsed(at, now) >= interval);
        if let Some(alert) = self
            .known
            .get_mut(&CERTIFICATES)
            .filter(is_due)
            .filter(|_| !self.certificates.is_empty())
        {
            alert.is_open = false;
        }
    }

    /// Returns what is new. Call it every few seconds.
    pub fn update(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Notification> {
        let updated_at = std::mem::replace(&mut self.updated_at, now);
        for (key, alert) in &mut self.known {
            if alert.last_seen == updated_at && may_continue(*key, cluster) {
                alert.last_seen = now;
            }
        }
        self.reopen_for_reminder(now);
        let certificates = self
            .certificates
            .iter()
            .map(CertificateProblem::text)
            .reduce(|all, next| format!("{all}; {next}"));
        for (key, text) in
            current(cluster).into_iter().chain(certificates.map(|text| (CERTIFICATES, text)))
        {
            let new = Alert {
                since: now,
                last_seen: now,
                text: String::new(),
                notified_at: None,
                is_open: false,
            };
            let alert = self.known.entry(key).or_insert(new);
            if elapsed(alert.last_seen, now) >= CALM {
                alert.since = now;
            }
            (alert.last_seen, alert.text) = (now, text);
        }
        let (mut started, mut ended) =
            (BTreeMap::<_, Vec<String>>::new(), BTreeMap::<_, Vec<(&str, String)>>::new());
        for ((event, droplet), alert) in &mut self.known {
            if alert.is_new(*event, now) {
                (alert.notified_at, alert.is_open) = (Some(now), true);
                started.entry(*event).or_default().push(alert.text.clone());
            } else if alert.is_open && elapsed(alert.last_seen, now) >= CALM {
                alert.is_open = false;
                if !event.is_lasting() {
                    continue;
                }
                let is_gone = droplet
                    .zip(cluster.observation.as_ref())
                    .is_some_and(|(id, seen)| seen.member(DropletId(id)).is_none());
                let how = if is_gone { GONE } else { RESOLVED };
                ended.entry(*event).or_default().push((how, alert.text.clone()));
            }
        }
        self.known.retain(|_, alert| alert.is_open || elapsed(alert.last_seen, now) < MIN_INTERVAL);
        let notification = |event, resolved, text: String| {
            Notification::new(&cluster.spec.name, event, resolved, &text, now)
        };
        let started = started
            .iter()
            .map(|(event, texts)| notification(*event, None, short_list(texts, String::clone)));
        let ended = ended.iter().map(|(event, ends)| {
            notification(AlertEvent::Recovered, Some(*event), describe_ends(ends))
        });
        let mut all: Vec<Notification> = started.chain(ended).collect();
        self.mark_end_of_incident(&mut all, now);
        all
    }

    fn mark_end_of_incident(&mut self, notifications: &mut [Notification], now: Timestamp) {
        let is_of_incident = |event| {
            matches!(
                event,
                AlertEvent::ServerErrors | AlertEvent::DropletFailing | AlertEvent::AtMaximum
            )
        };
        if self.known.iter().any(|((event, _), alert)| alert.is_open && is_of_incident(*event)) {
            self.incident_since.get_or_insert(now);
        } else if let Some(last) =
            notifications.iter_mut().rfind(|it| it.resolved.is_some_and(is_of_incident))
        {
            last.ends_incident = self.incident_since.take();
        }
    }
}

/// Lists the problems that have ended, after the words for how they did.
fn describe_ends(ends: &[(&str, String)]) -> String {
    let describe = |how| {
        let texts: Vec<&String> =
            ends.iter().filter(|(other, _)| *other == how).map(|(_, text)| text).collect();
        (!texts.is_empty()).then(|| format!("{how}: {}", short_list(&texts, |text| *text)))
    };
    [RESOLVED, GONE].into_iter().filter_map(describe).collect::<Vec<_>>().join(". ")
}

impl Alert {
    fn is_new(&self, event: AlertEvent, now: Timestamp) -> bool {
        // The API is unavailable for a moment now and then, and new droplets have no metrics yet.
        let delay = if matches!(event, AlertEvent::CannotScale | AlertEvent::ReleaseProblem) {
            CALM
        } else {
            Duration::ZERO
        };
        let is_recent = self.notified_at.is_some_and(|at| elapsed(at, now) < MIN_INTERVAL);
        !self.is_open && !is_recent && self.last_seen == now && elapsed(self.since, now) >= delay
    }
}

/// Returns true if it is not known yet whether an event is over.
fn may_continue((event, droplet): AlertKey, cluster: &ClusterState) -> bool {
    // A droplet that leaves is no longer checked.
    let member = droplet.and_then(|id| cluster.observation.as_ref()?.member(DropletId(id)));
    let is_checked = matches!(event, AlertEvent::DiskFull | AlertEvent::DropletFailing);
    let errors =
        cluster.observation.as_ref().and_then(|seen| seen.cluster_readings.get(&Metric::Errors));
    let may_fail = cluster
        .policy
        .warn_errors
        .is_some_and(|limit| errors.is_none_or(|errors| errors.value > limit));
    cluster.connection != ConnectionState::Live
        || cluster.is_operating()
        || (is_checked && member.is_some_and(Member::is_draining))
        || (event == AlertEvent::ServerErrors && may_fail)
}

/// Returns the events that are going on.
fn current(cluster: &ClusterState) -> BTreeMap<AlertKey, String> {
    let mut found = BTreeMap::new();
    let mut add = |event, droplet, text: String| {
        found.entry((event, droplet)).or_insert(text);
    };
    match &cluster.connection {
        ConnectionState::Starting => return found,
        ConnectionState::Failing { error, kind, .. } => {
            let is_refused =
                matches!(kind, CloudErrorKind::InvalidToken | CloudErrorKind::MissingScope { .. });
            let event = if is_refused { AlertEvent::TokenRefused } else { AlertEvent::CannotScale };
            add(event, None, error.clone());
            return found;
        }
        ConnectionState::Live => {}
    }
    for finding in cluster.findings.iter() {
        match &finding.kind {
            FindingKind::Problem(problem)
                if problem.is_misconfiguration()
                    || matches!(
                        problem,
                        Problem::SnapshotDeleted { .. } | Problem::CheckCannotRun { .. }
                    ) =>
            {
                add(AlertEvent::CannotScale, None, finding.text());
            }
            FindingKind::ServerErrors { .. } => add(AlertEvent::ServerErrors, None, finding.text()),
            FindingKind::DiskFull { .. } => {
                add(AlertEvent::DiskFull, finding.droplet.map(|id| id.0), finding.text())
            }
            FindingKind::NotDrained(_) => {
                add(AlertEvent::CannotScale, finding.droplet.map(|id| id.0), finding.text())
            }
            FindingKind::Release(_) => add(AlertEvent::ReleaseProblem, None, finding.text()),
            FindingKind::DetachedTogether
            | FindingKind::MassFailure(_)
            | FindingKind::Off
            | FindingKind::NeverActive
            | FindingKind::FailsCheck
            | FindingKind::Unhealthy => {
                add(AlertEvent::DropletFailing, finding.droplet.map(|id| id.0), finding.text());
            }
            _ => {}
        }
    }
    if let Some(observation) =
        cluster.observation.as_deref().filter(|observation| observation.releasing.is_some())
        && let Some(release) = &observation.release
        && let Some(record) =
            observation.release_record().filter(|record| record.kind != ReleaseKind::Repair)
    {
        let (number, in_use) =
            (Some(record.id.into()), observation.image_name(release.in_use.image));
        let result = if matches!(record.verdict, Some(Verdict::NotChecked(_))) {
            "is not checked"
        } else {
            "works"
        };
        let why =
            record.verdict.map(|verdict| format!(" ({})", verdict.reason())).unwrap_or_default();
        match release.state {
            ReleaseState::Trial => {}
            ReleaseState::Accepted => {
                add(
                    AlertEvent::ReleaseAccepted,
                    number,
                    format!(
                        "{in_use} {result} and replaces the other clones{why}{}",
                        remark_on_times(observation)
                    ),
                );
            }
            ReleaseState::Rejected if observation.renewal().is_some() => {
                add(
                    AlertEvent::ReleaseRejected,
                    number,
                    format!("the renewal has stopped, and {in_use} stays in use{why}"),
                );
            }
            ReleaseState::Rejected => {
                let other = observation.version_name(&release.other);
                add(
                    AlertEvent::ReleaseRejected,
                    number,
                    format!("{other} was rolled back, and {in_use} is in use again{why}"),
                );
            }
        }
    }
    let Some(decision) = &cluster.decision else { return found };
    if matches!(decision.reason, Reason::Unknown { .. } | Reason::NoneServing) {
        add(AlertEvent::CannotScale, None, decision.why());
    }
    for refusal in &decision.blocked_by {
        match refusal {
            Refusal::AtMaximum { .. } | Refusal::SpendingLimit { .. } => {
                let leavers =
                    cluster.observation.as_ref().and_then(|seen| refusal.describe_leavers(seen));
                let leavers = leavers.map(|text| format!("; {text}")).unwrap_or_default();
                add(
                    AlertEvent::AtMaximum,
                    None,
                    format!("{refusal}: {}{leavers}", cluster.why(decision)),
                );
            }
            Refusal::BackingOff { .. } => add(AlertEvent::CannotScale, None, refusal.to_string()),
            _ if refusal.needs_attention() => {
                add(AlertEvent::CannotScale, None, cluster.explain(refusal))
            }
            _ => {}
        }
    }
    // Only the plan of an operation knows these.
    if let Some(Next::Blocked(BlockReason::Refused(Some(_), refusal))) = cluster.outlook()
        && refusal.needs_attention()
    {
        add(AlertEvent::CannotScale, None, cluster.explain(&refusal));
    }
    found
}

#[cfg(test)]
mod tests;
