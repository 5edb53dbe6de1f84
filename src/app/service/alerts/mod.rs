//! Finds out what users are notified of. Each event is reported once, and a state that comes and
//! goes at most once an hour. Only errors that return are reported at once.

mod current;
mod ending;
mod outage;

use std::collections::{BTreeMap, HashSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::{Value, json};

use self::current::{CurrentAlert, CurrentAlerts, Known, mistakes};
use self::ending::{EndedProblems, Opening, may_continue};
use self::outage::{Fall, Suffering};
use crate::config::AlertEvent;
use crate::control::worker::{ClusterState, ConnectionState};
use crate::model::cluster::{DropletId, Member, Problem, elapsed, short_list};
use crate::model::findings::{CauseKind, FindingKey, Level, LikelyCause, Notice, NoticeKind};
use crate::util::text::clean;

/// An event is over if it has not occurred for this long.
const CALM: Duration = Duration::from_secs(300);

/// Errors that have returned once are over after this time, so that nobody gets a message every few
/// minutes.
const CALM_AFTER_RELAPSE: Duration = Duration::from_secs(1800);

/// Longer than [`CALM`], because the end of an outage only shows at the next attempt.
const UNREAD_DELAY: Duration = Duration::from_secs(600);

/// The shortest time between two notifications of the same event.
const MIN_INTERVAL: Duration = Duration::from_secs(3600);

/// An overloaded droplet passes its check again within this many steps of the metrics.
const LONGEST_TURN_STEPS: u32 = 3;

const DAY: Duration = Duration::from_secs(86_400);

const CERTIFICATES: AlertKey = AlertKey::of(AlertEvent::CertificateExpiring);
const CANNOT_SCALE: AlertKey = AlertKey::of(AlertEvent::CannotScale);
const SERVER_ERRORS: AlertKey = AlertKey::of(AlertEvent::ServerErrors);
const FAILING_CHECKS: AlertKey = AlertKey::of(AlertEvent::DropletFailing);
/// More droplets do not help. That can last for a day, and must hide no other cause meanwhile.
const NO_HELP: AlertKey = AlertKey { notice: Some(NoticeKind::Trial), ..CANNOT_SCALE };
const MISSING_METRICS: AlertKey = AlertKey { is_of_metrics: true, ..CANNOT_SCALE };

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
    /// Whether its event also means that the cluster cannot be scaled.
    pub prevents_scaling: bool,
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
            prevents_scaling: resolved.unwrap_or(event) == AlertEvent::TokenRefused,
        }
    }

    /// Returns the body for a webhook.
    pub fn to_json(&self) -> Value {
        json!({
            "id": self.id,
            "time": format!("{:.0}", self.at),
            "cluster": self.cluster,
            "event": self.event.key(),
            "resolved": self.resolved.map(AlertEvent::key),
            "message": self.text,
        })
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct AlertKey {
    event: AlertEvent,
    /// The ID of the droplet or the number of the release that the event is about.
    subject: Option<u64>,
    /// Set for a failure, which another cause of the same event must not hide.
    notice: Option<NoticeKind>,
    /// Whether it is about missing metrics, which can last for ever and must hide nothing either.
    is_of_metrics: bool,
}

impl AlertKey {
    const fn of(event: AlertEvent) -> Self {
        Self { event, subject: None, notice: None, is_of_metrics: false }
    }
}

#[expect(clippy::struct_excessive_bools, reason = "independent states")]
struct Alert {
    since: Timestamp,
    last_seen: Timestamp,
    /// When it was last seen without being assumed.
    last_confirmed: Timestamp,
    /// Whether it is only assumed to go on, for example while an operation runs.
    is_assumed: bool,
    text: String,
    cause: Option<LikelyCause>,
    /// The causes that it has named since it was last over.
    named_causes: Vec<CauseKind>,
    /// Whether its cause is known to have lasted, however long it has been seen here.
    has_lasted: bool,
    notified_at: Option<Timestamp>,
    /// Whether it was reported, and has not been over since.
    is_open: bool,
    /// Whether its end has to be reported. That can wait for the end of other alerts.
    owes_recovery: bool,
    course: Course,
    /// What an alert about failing droplets has said, until its end is reported.
    opening: Option<Opening>,
}

/// What has been said about the end of an alert.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Course {
    First,
    Resolved,
    /// Server errors have returned after they were called resolved.
    Relapsed,
}

/// The events of a cluster that are going on or were reported recently.
#[derive(Default)]
pub struct Alerts {
    known: BTreeMap<AlertKey, Alert>,
    updated_at: Timestamp,
    /// Since when some problem of an incident has been open.
    incident_since: Option<Timestamp>,
    certificates: Vec<Notice>,
    /// The mistakes in the setup that the open `cannot_scale` has named.
    reported_mistakes: HashSet<FindingKey>,
    /// The highest number of a release so far, or 0. `None` until the cluster has been read.
    known_release: Option<u32>,
    /// Why metrics that decisions depend on are missing.
    metrics_outage: Option<Problem>,
    /// Since when every refresh has had such an outage.
    unread_since: Option<Timestamp>,
    /// Whether an error of the load balancer is behind the current `traffic_lost`.
    has_balancer_failed: bool,
    /// The fall of the requests that `traffic_lost` is about.
    fall: Option<Fall>,
    suffering: Option<Suffering>,
}

impl Alerts {
    pub fn set_certificates(&mut self, problems: Vec<Notice>) {
        self.certificates = problems;
    }

    /// A certificate is a problem for weeks, and one message is easily forgotten. So it is repeated
    /// each week, and in the end each day.
    fn reopen_for_reminder(&mut self, now: Timestamp) {
        if self.certificates.is_empty() {
            return;
        }

        let is_urgent = self.certificates.iter().any(|problem| problem.level == Level::Error);
        let interval = if is_urgent { DAY } else { DAY * 7 };
        if let Some(alert) = self.known.get_mut(&CERTIFICATES)
            && alert.notified_at.is_some_and(|at| elapsed(at, now) >= interval)
        {
            alert.is_open = false;
        }
    }

    /// Reports `cannot_scale` again for another mistake, which the first one would hide.
    fn reopen_for_new_mistake(&mut self, current: HashSet<FindingKey>) {
        let Some(alert) = self.known.get_mut(&CANNOT_SCALE).filter(|alert| alert.is_open) else {
            self.reported_mistakes = current;
            return;
        };

        if !current.is_subset(&self.reported_mistakes) {
            alert.is_open = false;
            alert.notified_at = None;
        }
        self.reported_mistakes.extend(current);
    }

    /// Reports `traffic_lost` again if the load balancer turns out to be behind a suspected outage.
    fn follow_balancer(&mut self, is_errored: bool) {
        let Some(alert) = self.known.get_mut(&AlertKey::of(AlertEvent::TrafficLost)) else {
            self.has_balancer_failed = is_errored;
            return;
        };
        if is_errored && !self.has_balancer_failed {
            self.has_balancer_failed = true;
            alert.is_open = false;
            alert.notified_at = None;
        }
    }

    /// Once one alert has explained the failing checks, it stands for all droplets until the trouble
    /// ends. Otherwise each would be reported and resolved as they fail in turns.
    fn merge_failing_checks(
        &mut self,
        current: &mut BTreeMap<AlertKey, CurrentAlert>,
        cluster: &ClusterState,
    ) {
        let Some(observation) = &cluster.observation else { return };
        let Some(shared) = self.known.get(&FAILING_CHECKS).filter(|alert| alert.is_open) else {
            return;
        };
        let is_explained = !shared.named_causes.is_empty();
        let has_mass_failure_ended = elapsed(shared.last_confirmed, self.updated_at) >= CALM;
        if !is_explained && !has_mass_failure_ended {
            return;
        }

        let checked = |key: &AlertKey| {
            let member = observation.member(DropletId(key.subject?))?;
            (key.event == AlertEvent::DropletFailing && member.is_in_rotation()).then_some(member)
        };
        // One that fails for longer has a problem of its own, and an alert that only its recovery ends.
        let longest_turn = cluster.spec.timing.metrics_step * LONGEST_TURN_STEPS;
        let is_turn = |member: &Member| {
            member.failing_since.is_none_or(|since| elapsed(since, observation.at) < longest_turn)
        };
        if is_explained && self.suffering.is_some() {
            current.retain(|key, _| !checked(key).is_some_and(is_turn));
            // One that passes its check for a turn has not recovered.
            for (key, alert) in &mut self.known {
                if checked(key).is_some() && alert.is_open {
                    alert.last_seen = self.updated_at;
                    alert.is_assumed = true;
                }
            }
        } else if !current.contains_key(&FAILING_CHECKS)
            && current.keys().any(|key| checked(key).is_some())
            && let Some(alert) = self.known.get_mut(&FAILING_CHECKS)
        {
            // The droplets that still fail get their own alerts, so this one is free for the next time.
            alert.is_open = false;
            alert.notified_at = None;
        }
    }

    /// Returns what is new. Call it every few seconds.
    pub fn update(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Notification> {
        self.metrics_outage.clone_from(&cluster.metrics_outage);
        self.prolong_undecided(cluster, now);
        self.reopen_for_reminder(now);
        self.follow_balancer(current::is_balancer_errored(cluster));

        let has_unread_lasted = self.follow_unread_metrics(now);
        let evaluation = cluster.evaluation.as_ref();
        let known = Known {
            release: self.known_release,
            metrics_outage: self.metrics_outage.as_ref(),
            has_unread_lasted,
            had_errors: self
                .known
                .get(&SERVER_ERRORS)
                .is_some_and(|it| it.is_open || it.course != Course::First),
        };
        let problems = cluster.problems(&self.certificates);
        let mut current = CurrentAlerts::find(cluster, &problems, known);
        self.merge_failing_checks(&mut current, cluster);
        let current_mistakes = mistakes(&problems);
        self.reopen_for_new_mistake(current_mistakes);
        for (key, alert) in current {
            self.mark_seen(key, alert, now);
        }
        if cluster.connection == ConnectionState::Live
            && let Some(evaluation) = evaluation
        {
            self.follow_lost_traffic(evaluation, now);
            self.follow_suffering(evaluation, now);
        }
        if cluster.connection == ConnectionState::Live
            && let Some(observation) = &cluster.observation
        {
            let number = observation.release.as_ref().map_or(0, |release| release.number);
            self.known_release = self.known_release.max(Some(number));
        }

        let mut notifications = self.open_due(cluster, now);
        notifications.extend(self.close_ended(cluster, now));
        self.known
            .retain(|_, alert| alert.owes_recovery || elapsed(alert.last_seen, now) < MIN_INTERVAL);

        self.mark_end_of_incident(&mut notifications, now);
        for notification in &mut notifications {
            notification.prevents_scaling = self.stands_for_cannot_scale(notification);
        }
        notifications
    }

    /// Returns true if a receiver that only asks for `cannot_scale` gets this under that name.
    fn stands_for_cannot_scale(&self, notification: &Notification) -> bool {
        let Some(resolved) = notification.resolved else {
            return self.implies_cannot_scale(notification.event);
        };
        let has_other_cause = self
            .known
            .iter()
            .any(|(key, alert)| key.event == AlertEvent::CannotScale && alert.owes_recovery);
        self.implies_cannot_scale(resolved) && !has_other_cause
    }

    fn implies_cannot_scale(&self, event: AlertEvent) -> bool {
        event == AlertEvent::TokenRefused
            || (event == AlertEvent::TrafficLost && self.has_balancer_failed)
    }

    /// Returns true while any cause of `cannot_scale` goes on, even one that is not reported yet.
    fn is_scaling_prevented(&self, now: Timestamp) -> bool {
        if self.metrics_outage.is_some() {
            return true;
        }
        self.known.iter().any(|(key, alert)| {
            let is_cause =
                key.event == AlertEvent::CannotScale || self.implies_cannot_scale(key.event);
            let may_return = alert.owes_recovery && !alert.is_over(now);
            is_cause && (alert.last_seen == now || may_return)
        })
    }

    /// Returns true once metrics have been missing for long enough to report that.
    fn follow_unread_metrics(&mut self, now: Timestamp) -> bool {
        if self.metrics_outage.is_none() {
            self.unread_since = None;
            return false;
        }
        elapsed(*self.unread_since.get_or_insert(now), now) >= UNREAD_DELAY
    }

    /// Keeps the events of the last update going, as long as it is not known whether they are over.
    fn prolong_undecided(&mut self, cluster: &ClusterState, now: Timestamp) {
        for (key, alert) in &mut self.known {
            // An operation that follows a short outage must not make that look like a long one.
            let needs_proof =
                [CANNOT_SCALE, NO_HELP, MISSING_METRICS].contains(key) && !alert.is_open;
            let is_undecided =
                alert.last_seen == self.updated_at && !needs_proof && may_continue(*key, cluster);
            let has_failing_droplet = alert.opening.as_ref().is_some_and(|it| it.goes_on(cluster));
            if is_undecided || (has_failing_droplet && alert.owes_recovery) {
                alert.last_seen = now;
                alert.is_assumed = true;
            }
        }
        self.updated_at = now;
    }

    fn mark_seen(&mut self, key: AlertKey, current: CurrentAlert, now: Timestamp) {
        let alert = self.known.entry(key).or_insert_with(|| Alert::new(now));
        if alert.is_over(now) {
            alert.since = now;
            alert.named_causes.clear();
        }
        alert.last_seen = now;
        alert.last_confirmed = now;
        alert.is_assumed = false;
        alert.text = current.text;
        alert.cause = current.cause;
        alert.has_lasted = current.has_lasted;

        // A new cause is worth another notification, because it says where to look.
        if key == SERVER_ERRORS && alert.is_open && alert.has_new_cause() {
            alert.is_open = false;
            alert.notified_at = None;
        }
    }

    /// Opens the alerts that are due. Returns one notification for each kind of event.
    fn open_due(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Notification> {
        let mut started = BTreeMap::<AlertEvent, Vec<String>>::new();
        for (key, alert) in &mut self.known {
            if alert.is_due(key.event, now) {
                alert.is_open = true;
                alert.owes_recovery = key.event.is_lasting();
                alert.notified_at = Some(now);
                if key.event == AlertEvent::DropletFailing {
                    alert.opening = Some(Opening::new(*key, &alert.text, cluster));
                }
                if *key == SERVER_ERRORS && alert.course == Course::Resolved {
                    alert.course = Course::Relapsed;
                }
                alert.named_causes.extend(alert.cause.as_ref().map(|cause| cause.kind));
                started.entry(key.event).or_default().push(alert.message());
            }
        }

        let mut notifications = Vec::new();
        for (event, texts) in started {
            let text = short_list(&texts, String::clone);
            notifications.push(Notification::new(&cluster.spec.name, event, None, &text, now));
        }
        notifications
    }

    /// Closes the alerts that are over. Returns one notification for each kind of lasting event.
    fn close_ended(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Notification> {
        let mut ended = BTreeMap::<AlertEvent, EndedProblems>::new();
        let is_scaling_prevented = self.is_scaling_prevented(now);
        for (key, alert) in &mut self.known {
            if !alert.is_over(now) {
                continue;
            }
            alert.is_open = false;

            // A pager has one incident for all causes, which only the end of the last may close.
            let must_wait = key.event == AlertEvent::CannotScale && is_scaling_prevented;
            if !alert.owes_recovery || must_wait {
                continue;
            }
            alert.owes_recovery = false;
            alert.course = Course::Resolved;
            if *key == SERVER_ERRORS {
                // "Resolved" must not stay the last word if they return.
                alert.notified_at = None;
            }

            let text =
                alert.opening.take().map_or_else(|| alert.text.clone(), |opening| opening.text);
            ended.entry(key.event).or_default().add(*key, text, cluster);
        }

        ended
            .into_iter()
            .map(|(event, problems)| {
                let text = problems.describe();
                Notification::new(
                    &cluster.spec.name,
                    AlertEvent::Recovered,
                    Some(event),
                    &text,
                    now,
                )
            })
            .collect()
    }

    fn mark_end_of_incident(&mut self, notifications: &mut [Notification], now: Timestamp) {
        let is_ongoing =
            self.known.iter().any(|(key, alert)| alert.is_open && is_of_incident(key.event));
        if is_ongoing {
            if self.incident_since.is_none() {
                self.incident_since = Some(now);
            }
            return;
        }

        let last_recovery = notifications
            .iter_mut()
            .rfind(|notification| notification.resolved.is_some_and(is_of_incident));
        if let Some(notification) = last_recovery {
            notification.ends_incident = self.incident_since.take();
        }
    }
}

fn is_of_incident(event: AlertEvent) -> bool {
    matches!(event, AlertEvent::ServerErrors | AlertEvent::DropletFailing | AlertEvent::AtMaximum)
}

impl Alert {
    fn new(now: Timestamp) -> Self {
        Self {
            since: now,
            last_seen: now,
            last_confirmed: now,
            is_assumed: false,
            text: String::new(),
            cause: None,
            named_causes: Vec::new(),
            has_lasted: false,
            notified_at: None,
            is_open: false,
            owes_recovery: false,
            course: Course::First,
            opening: None,
        }
    }

    fn message(&self) -> String {
        match &self.cause {
            Some(cause) => format!("{}. {}", self.text, cause.text()),
            None => self.text.clone(),
        }
    }

    /// Returns true if the cause points to another place than those that were named.
    fn has_new_cause(&self) -> bool {
        let Some(place) = self.cause.as_ref().and_then(|cause| cause.kind.place()) else {
            return false;
        };
        self.named_causes.iter().all(|named| named.place() != Some(place))
    }

    fn is_over(&self, now: Timestamp) -> bool {
        let calm = if self.course == Course::Relapsed { CALM_AFTER_RELAPSE } else { CALM };
        elapsed(self.last_seen, now) >= calm
    }

    fn is_due(&self, event: AlertEvent, now: Timestamp) -> bool {
        let is_going_on = self.last_seen == now;
        let was_just_reported = self.notified_at.is_some_and(|at| elapsed(at, now) < MIN_INTERVAL);
        if !is_going_on || self.is_open || was_just_reported {
            return false;
        }

        match event {
            // These often pass: the API is unavailable for a moment now and then, and new droplets
            // have no metrics yet.
            AlertEvent::CannotScale | AlertEvent::ReleaseProblem => {
                self.has_lasted || (elapsed(self.since, now) >= CALM && !self.is_assumed)
            }
            AlertEvent::DropletFailing => !(self.is_assumed && self.owes_recovery),
            _ => true,
        }
    }
}

#[cfg(test)]
mod tests;
