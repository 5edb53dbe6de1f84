//! Finds out what users are notified of. Each event is reported once, and a state that comes and goes at most once an hour.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use crate::config::NotifyEvent;
use crate::control::next::{BlockReason, Next};
use crate::control::worker::{ClusterState, ConnectionState};
use crate::io::cloud::CloudErrorKind;
use crate::model::cluster::{
    DropletId, Member, Metric, Problem, ReleaseKind, ReleaseState, Verdict, elapsed, short_list,
};
use crate::model::findings::{FindingKind, GONE, RESOLVED};
use crate::model::policy::{Reason, Refusal};
use crate::model::release::remark_on_times;
use crate::util::text::clean;

/// An event is over if it has not occurred for this long.
const CALM: Duration = Duration::from_secs(300);

/// The shortest time between two notifications of the same event.
const MIN_INTERVAL: Duration = Duration::from_secs(3600);

/// A message to a user.
#[derive(Debug, Clone, PartialEq)]
pub struct Notification {
    /// Identifies it, because a receiver can get it twice if its response was lost.
    pub id: String,
    /// The time, by the server's clock.
    pub at: Timestamp,
    pub cluster: String,
    pub event: NotifyEvent,
    /// The event that is over, if this is [`NotifyEvent::Recovered`].
    pub resolved: Option<NotifyEvent>,
    /// What happened and what to do.
    pub text: String,
    /// When the first problem was noticed, if this notification reports the end of the last one.
    pub ends_incident: Option<Timestamp>,
}

impl Notification {
    pub fn new(cluster: &str, event: NotifyEvent, resolved: Option<NotifyEvent>, text: &str, at: Timestamp) -> Self {
        let id = format!("{cluster}-{}-{}-{}", event.key(), resolved.unwrap_or(event).key(), at.as_second());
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
            "resolved": self.resolved.map(NotifyEvent::key), "message": self.text,
        })
    }
}

/// An event, and the id of the droplet or the number of the release that it is about.
type AlertKey = (NotifyEvent, Option<u64>);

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
}

impl Alerts {
    /// Returns what is new. Call it every few seconds.
    pub fn update(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Notification> {
        let updated_at = std::mem::replace(&mut self.updated_at, now);
        for (key, alert) in &mut self.known {
            if alert.last_seen == updated_at && may_continue(*key, cluster) {
                alert.last_seen = now;
            }
        }
        for (key, text) in current(cluster) {
            let new = Alert { since: now, last_seen: now, text: String::new(), notified_at: None, is_open: false };
            let alert = self.known.entry(key).or_insert(new);
            if elapsed(alert.last_seen, now) >= CALM {
                alert.since = now;
            }
            (alert.last_seen, alert.text) = (now, text);
        }
        let (mut started, mut ended) = (BTreeMap::<_, Vec<String>>::new(), BTreeMap::<_, Vec<(&str, String)>>::new());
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
        let notification =
            |event, resolved, text: String| Notification::new(&cluster.spec.name, event, resolved, &text, now);
        let started = started.iter().map(|(event, texts)| notification(*event, None, short_list(texts, String::clone)));
        let ended =
            ended.iter().map(|(event, ends)| notification(NotifyEvent::Recovered, Some(*event), describe_ends(ends)));
        let mut all: Vec<Notification> = started.chain(ended).collect();
        self.mark_end_of_incident(&mut all, now);
        all
    }

    fn mark_end_of_incident(&mut self, notifications: &mut [Notification], now: Timestamp) {
        let is_of_incident =
            |event| matches!(event, NotifyEvent::ServerErrors | NotifyEvent::DropletFailing | NotifyEvent::AtMaximum);
        if self.known.iter().any(|((event, _), alert)| alert.is_open && is_of_incident(*event)) {
            self.incident_since.get_or_insert(now);
        } else if let Some(last) = notifications.iter_mut().rfind(|it| it.resolved.is_some_and(is_of_incident)) {
            last.ends_incident = self.incident_since.take();
        }
    }
}

/// Lists the problems that have ended, after the words for how they did.
fn describe_ends(ends: &[(&str, String)]) -> String {
    let describe = |how| {
        let texts: Vec<&String> = ends.iter().filter(|(other, _)| *other == how).map(|(_, text)| text).collect();
        (!texts.is_empty()).then(|| format!("{how}: {}", short_list(&texts, |text| *text)))
    };
    [RESOLVED, GONE].into_iter().filter_map(describe).collect::<Vec<_>>().join(". ")
}

impl Alert {
    fn is_new(&self, event: NotifyEvent, now: Timestamp) -> bool {
        // The API is unavailable for a moment now and then, and new droplets have no metrics yet.
        let delay =
            if matches!(event, NotifyEvent::CannotScale | NotifyEvent::ReleaseProblem) { CALM } else { Duration::ZERO };
        let is_recent = self.notified_at.is_some_and(|at| elapsed(at, now) < MIN_INTERVAL);
        !self.is_open && !is_recent && self.last_seen == now && elapsed(self.since, now) >= delay
    }
}

/// Returns true if it is not known yet whether an event is over.
fn may_continue((event, droplet): AlertKey, cluster: &ClusterState) -> bool {
    // A droplet that leaves is no longer checked.
    let member = droplet.and_then(|id| cluster.observation.as_ref()?.member(DropletId(id)));
    let is_checked = matches!(event, NotifyEvent::DiskFull | NotifyEvent::DropletFailing);
    let errors = cluster.observation.as_ref().and_then(|seen| seen.cluster_readings.get(&Metric::Errors));
    let may_fail = cluster.policy.warn_errors.is_some_and(|limit| errors.is_none_or(|errors| errors.value > limit));
    cluster.connection != ConnectionState::Live
        || cluster.is_operating()
        || (is_checked && member.is_some_and(Member::is_draining))
        || (event == NotifyEvent::ServerErrors && may_fail)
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
            let is_refused = matches!(kind, CloudErrorKind::InvalidToken | CloudErrorKind::MissingScope { .. });
            let event = if is_refused { NotifyEvent::TokenRefused } else { NotifyEvent::CannotScale };
            add(event, None, error.clone());
            return found;
        }
        ConnectionState::Live => {}
    }
    for finding in cluster.findings.iter() {
        match &finding.kind {
            FindingKind::Problem(problem)
                if problem.is_misconfiguration()
                    || matches!(problem, Problem::SnapshotDeleted { .. } | Problem::CheckCannotRun { .. }) =>
            {
                add(NotifyEvent::CannotScale, None, finding.text());
            }
            FindingKind::ServerErrors { .. } => add(NotifyEvent::ServerErrors, None, finding.text()),
            FindingKind::DiskFull { .. } => add(NotifyEvent::DiskFull, finding.droplet.map(|id| id.0), finding.text()),
            FindingKind::NotDrained(_) => add(NotifyEvent::CannotScale, finding.droplet.map(|id| id.0), finding.text()),
            FindingKind::Release(_) => add(NotifyEvent::ReleaseProblem, None, finding.text()),
            FindingKind::DetachedTogether
            | FindingKind::MassFailure(_)
            | FindingKind::Off
            | FindingKind::NeverActive
            | FindingKind::FailsCheck
            | FindingKind::Unhealthy => {
                add(NotifyEvent::DropletFailing, finding.droplet.map(|id| id.0), finding.text());
            }
            _ => {}
        }
    }
    if let Some(observation) = cluster.observation.as_deref().filter(|observation| observation.releasing.is_some())
        && let Some(release) = &observation.release
        && let Some(record) = observation.release_record().filter(|record| record.kind != ReleaseKind::Repair)
    {
        let (number, in_use) = (Some(record.id.into()), observation.image_name(release.in_use.image));
        let result = if matches!(record.verdict, Some(Verdict::NotChecked(_))) { "is not checked" } else { "works" };
        let why = record.verdict.map(|verdict| format!(" ({})", verdict.reason())).unwrap_or_default();
        match release.state {
            ReleaseState::Trial => {}
            ReleaseState::Accepted => {
                add(
                    NotifyEvent::ReleaseAccepted,
                    number,
                    format!("{in_use} {result} and replaces the other clones{why}{}", remark_on_times(observation)),
                );
            }
            ReleaseState::Rejected if observation.renewal().is_some() => {
                add(
                    NotifyEvent::ReleaseRejected,
                    number,
                    format!("the renewal has stopped, and {in_use} stays in use{why}"),
                );
            }
            ReleaseState::Rejected => {
                let other = observation.version_name(&release.other);
                add(
                    NotifyEvent::ReleaseRejected,
                    number,
                    format!("{other} was taken back, and {in_use} is in use again{why}"),
                );
            }
        }
    }
    let Some(decision) = &cluster.decision else { return found };
    if matches!(decision.reason, Reason::Unknown { .. } | Reason::NoneServing) {
        add(NotifyEvent::CannotScale, None, decision.why());
    }
    for refusal in &decision.blocked_by {
        match refusal {
            Refusal::AtMaximum { .. } | Refusal::SpendingLimit { .. } => {
                let leavers = cluster.observation.as_ref().and_then(|seen| refusal.describe_leavers(seen));
                let leavers = leavers.map(|text| format!("; {text}")).unwrap_or_default();
                add(NotifyEvent::AtMaximum, None, format!("{refusal}: {}{leavers}", cluster.why(decision)));
            }
            Refusal::BackingOff { .. } => add(NotifyEvent::CannotScale, None, refusal.to_string()),
            _ if refusal.needs_attention() => add(NotifyEvent::CannotScale, None, cluster.explain(refusal)),
            _ => {}
        }
    }
    // Only the plan of an operation knows these.
    if let Some(Next::Blocked(BlockReason::Refused(Some(_), refusal))) = cluster.outlook()
        && refusal.needs_attention()
    {
        add(NotifyEvent::CannotScale, None, cluster.explain(&refusal));
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::Droplet;
    use crate::model::findings::Finding;
    use crate::tui::fixtures::{Fixture, now};

    /// Reports what is sent over an hour, in minutes.
    fn sent(states: impl Fn(u64) -> ClusterState) -> Vec<(u64, &'static str)> {
        let mut alerts = Alerts::default();
        let at = |minute: u64| now() + Duration::from_secs(minute * 60);
        let mut update = |minute| alerts.update(&states(minute), at(minute));
        (0..60).flat_map(|minute| update(minute).into_iter().map(move |new| (minute, new.event.key()))).collect()
    }

    fn cluster(fixture: Fixture) -> ClusterState {
        fixture.build().clusters.remove(0)
    }

    fn failing(kind: CloudErrorKind) -> ClusterState {
        let error = "DigitalOcean is not available".to_owned();
        let connection = ConnectionState::Failing { since: now(), error, kind, retry_at: now() };
        ClusterState { connection, ..cluster(Fixture::new(3)) }
    }

    #[test]
    fn the_problem_of_a_deleted_droplet_is_gone_and_not_resolved() {
        let (mut alerts, mut state) = (Alerts::default(), cluster(Fixture::new(3)));
        let full = Finding::for_droplet(FindingKind::DiskFull { percent: 95.0 }, &Droplet::example(7, "web007"), true);
        state.findings = vec![full].into();
        alerts.update(&state, now());
        let ended = alerts.update(&cluster(Fixture::new(3)), now() + CALM);
        assert_eq!(ended[0].text, "Gone with the droplet: the disk of web007 is 95% full: free some space");
    }

    #[test]
    fn an_event_is_reported_once_and_once_when_it_is_over() {
        let busy = || cluster(Fixture::new(3).max(3).load(0.95));
        let calm = || cluster(Fixture::new(3));
        assert_eq!(sent(|minute| if minute < 20 { busy() } else { calm() }), [(0, "at_maximum"), (24, "recovered")]);
        assert_eq!(sent(|_| calm()), []);
    }

    #[test]
    fn the_droplet_limit_of_the_account_is_reported_until_there_is_room() {
        let state = |minute| {
            let mut state = cluster(Fixture::new(3).load(0.95));
            let observation = std::sync::Arc::make_mut(state.observation.as_mut().unwrap());
            (observation.droplet_limit, observation.other_droplets) = (Some(5), Some(if minute < 20 { 2 } else { 1 }));
            state.decision = Some(crate::model::policy::decide(observation, &state.spec, &state.policy).into());
            state
        };
        assert_eq!(sent(state), [(5, "cannot_scale"), (24, "recovered")]);
    }

    #[test]
    fn what_only_the_plan_refuses_is_reported_too() {
        let mut state = cluster(Fixture::new(3).load(0.95));
        let observation = std::sync::Arc::make_mut(state.observation.as_mut().unwrap());
        observation.snapshot.as_mut().unwrap().regions = vec!["elsewhere".to_owned()];
        assert_eq!(sent(|_| state.clone()), [(5, "cannot_scale")]);
    }

    #[test]
    fn the_notification_of_the_maximum_names_the_workers_that_fill_it() {
        let mut state = cluster(Fixture::new(3).max(3).load(0.95));
        let clone = std::sync::Arc::make_mut(state.observation.as_mut().unwrap()).members.last_mut().unwrap();
        clone.droplet.tags.push(
            crate::model::cluster::OperationTag { at: now(), nonce: crate::model::cluster::Nonce::new(1) }.finishing(),
        );
        let ending = format!("; {} takes up room until it has finished its jobs", clone.droplet.name);
        let text = &Alerts::default().update(&state, now())[0].text;
        assert!(text.ends_with(&ending), "{text}");
    }

    #[test]
    fn a_state_that_comes_and_goes_is_reported_once_an_hour() {
        let state = |minute| cluster(Fixture::new(3).max(3).load(if minute % 16 < 8 { 0.95 } else { 0.46 }));
        assert_eq!(sent(state), [(0, "at_maximum"), (12, "recovered")]);
        let state = |minute| cluster(Fixture::new(3).max(3).load(if minute % 2 == 0 { 0.95 } else { 0.46 }));
        assert_eq!(sent(state), [(0, "at_maximum")]);
    }

    #[test]
    fn the_verdict_about_a_release_is_reported_once_and_has_no_end() {
        use crate::model::cluster::{Release, ReleaseState, Version};
        let state = |minute| {
            let mut state = cluster(Fixture::new(3));
            let version = |image| Version { image, size: "s-1vcpu-1gb".to_owned() };
            let verdict = match minute {
                0..5 => ReleaseState::Trial,
                5..20 => ReleaseState::Accepted,
                _ => ReleaseState::Rejected,
            };
            let observation = std::sync::Arc::make_mut(state.observation.as_mut().unwrap());
            let (in_use, other) = (version(1), version(2));
            let number = if minute < 20 { 1 } else { 2 };
            observation.release = Some(Release { number, state: verdict, in_use, other, has_extra: false });
            observation.releasing = (minute < 40).then_some(1);
            state
        };
        assert_eq!(sent(state), [(5, "release_accepted"), (20, "release_rejected")]);
    }

    #[test]
    fn errors_and_full_disks_are_reported_until_they_are_known_to_be_over() {
        let state = |minute| {
            let mut state = cluster(Fixture::new(3));
            let kinds =
                [FindingKind::ServerErrors { percent: 66.0, released: None }, FindingKind::DiskFull { percent: 95.0 }];
            state.findings = kinds
                .into_iter()
                .filter(|_| minute < 10)
                .map(crate::model::findings::Finding::for_cluster)
                .collect::<Vec<_>>()
                .into();
            let known =
                (minute >= 30).then(|| (Metric::Errors, crate::model::cluster::Reading { value: 0.1, at: now() }));
            std::sync::Arc::make_mut(state.observation.as_mut().unwrap()).cluster_readings =
                known.into_iter().collect();
            state
        };
        assert_eq!(sent(state), [(0, "server_errors"), (0, "disk_full"), (14, "recovered"), (34, "recovered")]);
    }

    #[test]
    fn only_the_end_of_the_last_problem_ends_an_incident() {
        let (mut alerts, at) = (Alerts::default(), |minute: u64| now() + Duration::from_secs(minute * 60));
        let state = |minute| {
            let mut state = cluster(Fixture::new(3).max(3).load(if minute < 20 { 0.95 } else { 0.46 }));
            let off = Finding::for_droplet(FindingKind::Off, &Droplet::example(7, "web007"), true);
            state.findings = Vec::from_iter((3..10).contains(&minute).then_some(off)).into();
            state
        };
        let sent = (0..40).flat_map(|minute| alerts.update(&state(minute), at(minute)));
        let ends: Vec<_> = sent.filter_map(|it| Some((it.resolved?, it.ends_incident))).collect();
        assert_eq!(ends, [(NotifyEvent::DropletFailing, None), (NotifyEvent::AtMaximum, Some(at(0)))]);
    }

    #[test]
    fn text_has_no_control_characters() {
        let mut state = failing(CloudErrorKind::InvalidToken);
        let ConnectionState::Failing { error, .. } = &mut state.connection else { unreachable!() };
        *error = "web\u{1b}[2J\u{202e}\nis off".to_owned();
        assert_eq!(Alerts::default().update(&state, now())[0].text, "web[2J is off");
    }

    #[test]
    fn a_rejected_token_is_reported_at_once_and_an_outage_after_five_minutes() {
        assert_eq!(sent(|_| failing(CloudErrorKind::InvalidToken)), [(0, "token_refused")]);
        assert_eq!(sent(|_| failing(CloudErrorKind::Temporary)), [(5, "cannot_scale")]);
        let short = |minute| if minute < 4 { failing(CloudErrorKind::Temporary) } else { cluster(Fixture::new(3)) };
        assert_eq!(sent(short), []);
        let then_busy = |minute| match minute {
            0 => failing(CloudErrorKind::Temporary),
            1 => cluster(Fixture::new(3)),
            _ => cluster(Fixture::new(3).scaling_up()),
        };
        assert_eq!(sent(then_busy), [], "it was over before the operation started");
    }
}
