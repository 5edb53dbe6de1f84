//! The events of a cluster: their kinds, levels and texts, and the list that keeps them.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::ser::{Serialize, SerializeStruct, Serializer};

use super::state::{ClusterState, ConnectionState};
use crate::control::scaling::{Kind, Outcome};
use crate::io::cloud::{CloudError, Usage, WrongClock};
use crate::model::cluster::{Advice, DropletId, Nonce, Role, ToAdvice, advise, format_duration};
use crate::model::findings::{CauseKind, Finding, FindingKind, Level, Notice, NoticeKind};
use crate::model::ledger::{Detail, Entry, Length};
use crate::model::policy::{Decision, Refusal};
use crate::util::advice::dropscale;
use crate::util::amount::plural;

/// How many events are kept for each cluster.
const MAX_EVENTS: usize = 1000;

/// The longest time that the API may take to show the effect of an operation that has ended.
pub(super) const MAX_LAG: Duration = Duration::from_secs(120);

/// Something that happened to a cluster.
#[derive(Debug, Clone, PartialEq)]
pub struct Event {
    /// Identifies the event within its cluster. Rises with each event.
    pub id: u64,
    /// The time, by the server's clock; the last time if it happened repeatedly.
    pub at: Timestamp,
    pub kind: EventKind,
    /// How many times in a row the event happened.
    pub count: u32,
    pub(crate) topic: Option<Topic>,
    /// The ID of the operation that has reported this event, such as its own start or end.
    pub(crate) operation: Option<Nonce>,
    /// The IDs of the operations under which this event is listed, because they have caused it or
    /// because it continues their work.
    pub(crate) part_of: Vec<Nonce>,
}

/// An event that is about to be recorded.
#[derive(Debug)]
pub(super) struct NewEvent {
    pub kind: EventKind,
    pub logged_text: Advice,
    pub topic: Option<Topic>,
    pub operation: Option<Nonce>,
    pub part_of: Vec<Nonce>,
}

impl NewEvent {
    /// Creates the event for a problem. Only the logged text includes the advice.
    pub fn of_problem(problem: &Notice) -> Self {
        let Notice { level, droplet, .. } = *problem;
        let topic = match problem.kind {
            NoticeKind::LikelyCause(CauseKind::Waiting) => Some(Topic::Stall),
            _ => problem.findings.first().and_then(Topic::of),
        };
        let kind = EventKind::Finding { level, droplet, text: problem.text_without_advice() };
        Self { logged_text: problem.lasting_text(), ..kind.about(topic) }
    }

    /// Lists the event under these operations.
    pub fn part_of(self, operations: impl IntoIterator<Item = Nonce>) -> Self {
        Self { part_of: operations.into_iter().collect(), ..self }
    }
}

impl From<EventKind> for NewEvent {
    fn from(kind: EventKind) -> Self {
        let topic = kind.topic();
        Self { logged_text: kind.text(), kind, topic, operation: None, part_of: Vec::new() }
    }
}

#[derive(Debug, Clone, PartialEq)]
pub enum EventKind {
    /// Autoscaling was turned on or off.
    Autoscaling {
        on: bool,
    },
    /// Autoscaling could not be turned on.
    AutoscalingRefused(Refusal),
    /// The policy recommends scaling, and nothing acts on it.
    Recommendation {
        decision: Arc<Decision>,
        is_autoscaling: bool,
    },
    OperationStarted {
        kind: Kind,
        /// The droplet that the operation is for, if one was named.
        droplet: Option<DropletId>,
        reason: Advice,
    },
    OperationEnded {
        kind: Kind,
        /// The droplet that the operation worked on, if there was exactly one.
        droplet: Option<DropletId>,
        outcome: Outcome,
    },
    /// Other work has got the lock first. The operation has changed nothing, and starts again
    /// later.
    OperationPostponed {
        kind: Kind,
        droplet: Option<DropletId>,
    },
    /// A changed configuration is used from now on.
    Configured,
    /// A changed configuration is not used, or only a part of it.
    ConfigurationProblem(Advice),
    /// An operation was not started.
    OperationRefused {
        kind: Kind,
        /// The droplet that the operation was for, if one was named.
        droplet: Option<DropletId>,
        refusal: Refusal,
    },
    /// A confirmed operation was not started, for example because the previous one failed or
    /// another change superseded it.
    OperationDropped(Kind),
    /// An operation ended because of a bug.
    OperationCrashed(String),
    /// The task that watches the cluster ended because of a bug. It restarts.
    TaskCrashed(String),
    /// The cluster cannot be read.
    Disconnected(CloudError),
    /// The cluster can be read again.
    Reconnected {
        after: Duration,
    },
    /// Droplets were added by others.
    DropletsAdded {
        droplets: Vec<DropletId>,
        /// The names of the droplets. A long list is shortened to the first and last ones.
        names: String,
    },
    /// Droplets were removed, and not by dropscale.
    DropletsRemoved {
        droplets: Vec<DropletId>,
        /// The names of the droplets. A long list is shortened to the first and last ones.
        names: String,
    },
    /// An operation of any process, as the tags record it.
    Recorded(Arc<Entry>),
    /// The number of serving droplets changed before this program started.
    ServingChanged {
        from: usize,
        to: usize,
    },
    /// A problem with the cluster, or any other message that has no variant of its own.
    Finding {
        /// How important the message is.
        level: Level,
        /// The droplet, if the message is about only one.
        droplet: Option<DropletId>,
        /// The message, with any advice.
        text: Advice,
    },
    /// A problem no longer exists.
    FindingResolved {
        /// The droplet, if the problem was about only one.
        droplet: Option<DropletId>,
        /// A description of the recovered state, such as "web002 is healthy again".
        text: Advice,
    },
    ClockOff(WrongClock),
    /// Most API requests of this hour are used up.
    FewRequestsLeft(Usage),
}

/// How a process knows about a step of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum EventSource {
    /// The process has run the step itself.
    Actor,
    /// The process has seen a change that such a step would explain.
    Observer,
}

/// The subject of an event. It is used to recognise events that repeat a step of a recorded
/// incident.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Topic {
    /// The start or the end of server errors.
    Errors,
    ReleaseStart,
    /// A step of a release has failed. This includes a step that has rejected the new version.
    ReleaseFailure,
    /// Other work came first, so an operation has changed nothing. It is tried again if it is still needed.
    Postponement,
    /// All droplets are stalled, because they wait for something such as a database.
    Stall,
    /// A topic that another version of dropscale has recorded.
    #[serde(other)]
    Unknown,
}

impl Topic {
    pub(super) fn of(finding: &Finding) -> Option<Self> {
        match finding.kind {
            FindingKind::ServerErrors { .. } => Some(Self::Errors),
            FindingKind::Releasing { .. } => Some(Self::ReleaseStart),
            _ => None,
        }
    }
}

impl EventKind {
    /// Creates the event with a topic that cannot be derived from its kind. With `None`, the kind's
    /// own topic applies.
    pub(super) fn about(self, topic: Option<Topic>) -> NewEvent {
        NewEvent { topic: topic.or(self.topic()), ..self.into() }
    }

    /// Marks the event as reported by this operation, such as its start or end.
    pub(super) fn of_operation(self, operation: &Nonce) -> NewEvent {
        NewEvent { operation: Some(operation.clone()), ..self.into() }
    }

    /// Reports what another dropscale process has done, as a finding with `Level::Done`.
    pub(super) fn done_elsewhere(droplet: Option<DropletId>, text: impl Into<Advice>) -> Self {
        Self::Finding { level: Level::Done, droplet, text: text.into() }
    }

    /// Reports a routine removal by another dropscale. Unlike other removals, it is no warning.
    pub(super) fn removed_elsewhere(droplets: &[DropletId], names: &str) -> Self {
        let droplet = only_droplet(droplets);
        let was = if droplet.is_some() { "was" } else { "were" };
        let text = format!("{} {was} removed by another dropscale", describe(droplets, names));
        Self::done_elsewhere(droplet, text)
    }

    pub fn level(&self) -> Level {
        match self {
            Self::Finding { level, .. } => *level,
            Self::Recorded(entry) => entry.level(),
            Self::OperationEnded { kind, droplet, outcome } => match outcome {
                Outcome::Done(_) => success_level(*kind, *droplet),
                Outcome::Refused(_) => refusal_level(*kind),
                Outcome::Failed(_) => Level::Error,
            },
            Self::OperationRefused { kind, .. } => refusal_level(*kind),
            Self::Reconnected { .. } | Self::FindingResolved { .. } => Level::Done,
            Self::Autoscaling { .. }
            | Self::Recommendation { .. }
            | Self::OperationStarted { .. }
            | Self::OperationPostponed { .. }
            | Self::DropletsAdded { .. }
            | Self::Configured
            | Self::ServingChanged { .. } => Level::Info,
            Self::AutoscalingRefused(_)
            | Self::ConfigurationProblem(_)
            | Self::OperationDropped(_)
            | Self::DropletsRemoved { .. }
            | Self::ClockOff(_)
            | Self::FewRequestsLeft(_) => Level::Warning,
            Self::OperationCrashed(_) | Self::TaskCrashed(_) | Self::Disconnected(_) => {
                Level::Error
            }
        }
    }

    /// Returns the topic that follows from the kind alone. The topic of a problem depends on its
    /// findings, and is set with `about`.
    fn topic(&self) -> Option<Topic> {
        match self {
            Self::OperationEnded { kind: Kind::Deploy, outcome: Outcome::Done(_), .. } => {
                Some(Topic::ReleaseStart)
            }
            Self::OperationEnded { kind, outcome: Outcome::Failed(_), .. }
                if kind.is_release_step() =>
            {
                Some(Topic::ReleaseFailure)
            }
            Self::OperationPostponed { .. } => Some(Topic::Postponement),
            _ => None,
        }
    }

    /// Returns true if the event only says what autoscaling would do, or what it is waiting for.
    /// The headline shows that for as long as it applies, so lists of events leave it out.
    pub(crate) fn is_outlook(&self) -> bool {
        let Self::Recommendation { decision, is_autoscaling } = self else { return false };
        !is_autoscaling || !decision.blocked_by.iter().any(is_worth_logging)
    }

    /// Returns true if the event is only logged with `-v`, because it requires no action.
    fn is_detail(&self) -> bool {
        match self {
            Self::Finding { level, .. } => *level == Level::Info,
            Self::OperationPostponed { .. } => true,
            // A refused release step is routine. If the step stays impossible, a finding reports
            // that.
            Self::OperationEnded { kind, outcome: Outcome::Refused(_), .. } => {
                kind.is_release_step()
            }
            Self::Recommendation { decision, is_autoscaling } => {
                *is_autoscaling && !decision.blocked_by.iter().any(is_worth_logging)
            }
            _ => false,
        }
    }

    fn log(&self, cluster: &str, text: &Advice) {
        let message = text.for_log();
        if self.is_detail() {
            tracing::debug!(cluster, message);
            return;
        }
        match self.level() {
            Level::Info | Level::Done => tracing::info!(cluster, message),
            Level::Warning => tracing::warn!(cluster, message),
            Level::Error => tracing::error!(cluster, message),
        }
    }

    /// Returns the droplet, if the event is about exactly one.
    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::OperationStarted { droplet, .. }
            | Self::OperationEnded { droplet, .. }
            | Self::OperationPostponed { droplet, .. }
            | Self::OperationRefused { droplet, .. }
            | Self::Finding { droplet, .. }
            | Self::FindingResolved { droplet, .. } => *droplet,
            Self::DropletsAdded { droplets, .. } | Self::DropletsRemoved { droplets, .. } => {
                only_droplet(droplets)
            }
            Self::Recorded(entry) if entry.task().is_some() => only_droplet(&entry.droplets),
            Self::Recommendation { decision, .. } => decision.target(),
            _ => None,
        }
    }

    /// Describes the event in one line.
    pub fn text(&self) -> Advice {
        let text = match self {
            Self::Autoscaling { on } => {
                advise!("Autoscaling is {}", if *on { "on" } else { "off" })
            }
            Self::AutoscalingRefused(refusal) => advise!("Autoscaling stays off: {}", refusal),
            Self::Recommendation { decision, is_autoscaling: true } => decision.to_advice(),
            Self::Recommendation { decision, .. } => {
                advise!("Autoscaling is off here. {}", describe_advice(decision))
            }
            Self::OperationStarted { kind, reason, .. } if !kind.is_named_by_noun() => {
                advise!("{}: {}", kind.words().activity, reason)
            }
            Self::OperationStarted { kind, reason, .. } => {
                let verb = if *kind == Kind::RemoveIdle { "continues" } else { "started" };
                advise!("{} {verb}: {}", kind.words().name, reason)
            }
            Self::OperationEnded { kind, outcome, .. } => describe_outcome(*kind, outcome),
            Self::OperationPostponed { kind, .. } if kind.is_recovery() => {
                advise!("{} had nothing to do, because other work came first", kind.words().name)
            }
            Self::OperationPostponed { kind, .. } => {
                advise!("{} waits, because other work has started first", kind.words().name)
            }
            Self::OperationRefused { kind, refusal, .. } => {
                advise!("{}: {}", kind.describe_fate("refused"), refusal)
            }
            Self::OperationDropped(kind) => {
                advise!(
                    "{} was not started. Confirm it again if you still want it",
                    kind.words().name
                )
            }
            Self::OperationCrashed(error) => {
                advise!(
                    "Internal error during an operation. Run {} to finish or undo it ({error})",
                    dropscale("doctor --fix")
                )
            }
            Self::TaskCrashed(error) => {
                advise!("Internal error. This cluster is refreshed again in 10s ({error})")
            }
            Self::Disconnected(error) => error.explain().into(),
            Self::Reconnected { after } => {
                advise!("The cluster can be read again after {}", format_duration(*after))
            }
            Self::DropletsAdded { droplets, names } => {
                advise!("{} joined the cluster", describe(droplets, names))
            }
            Self::DropletsRemoved { droplets, names } => {
                advise!("{} left the cluster", describe(droplets, names))
            }
            Self::Configured => "The changed configuration applies now".into(),
            Self::ConfigurationProblem(problem) => problem.clone(),
            Self::Recorded(entry) => {
                advise!("{} (by {})", entry.describe(Length::Full), entry.author())
            }
            Self::ServingChanged { from, to } => advise!("{from} → {to} droplets serving"),
            Self::Finding { text, .. } | Self::FindingResolved { text, .. } => text.clone(),
            Self::ClockOff(clock) => {
                advise!("The local clock is {clock} the server's. dropscale uses the server's time")
            }
            Self::FewRequestsLeft(usage) => format!(
                "{} of {} API requests are left this hour. Some metrics are updated less often",
                usage.hour_left, usage.hour_limit
            )
            .into(),
        };
        text.cleaned()
    }
}

fn success_level(kind: Kind, droplet: Option<DropletId>) -> Level {
    if matches!(kind, Kind::Preempted | Kind::StartDraining) {
        return Level::Info;
    }
    // A successful rollback step is not shown as a success, because it means that the release has
    // failed.
    if kind == Kind::RollBack {
        return if droplet.is_some() { Level::Info } else { Level::Warning };
    }
    Level::Done
}

fn refusal_level(kind: Kind) -> Level {
    // Recoveries and release steps are routinely refused when another controller is faster.
    if kind.is_recovery() || kind.is_release_step() { Level::Info } else { Level::Warning }
}

fn is_worth_logging(refusal: &Refusal) -> bool {
    match refusal {
        // A finding already reports this refusal.
        Refusal::Incomplete { .. } => false,
        Refusal::AdviseOnly => true,
        _ => refusal.needs_attention(),
    }
}

/// Describes what autoscaling would do if it were on. A cooldown or a pause is not mentioned,
/// because neither keeps the user from scaling by hand.
fn describe_advice(decision: &Decision) -> Advice {
    if decision.action == decision.wanted {
        return advise!("Recommended: {}", decision);
    }
    if decision.blocked_by.iter().all(Refusal::holds_only_autoscaling) {
        return advise!("It would {}: {}", decision.wanted.to_string(), decision.why());
    }
    decision.to_advice().capitalized()
}

fn describe_outcome(kind: Kind, outcome: &Outcome) -> Advice {
    let result = match outcome {
        Outcome::Done(text) if kind.is_of_release() || kind.is_of_pause() => {
            return text.to_advice();
        }
        Outcome::Done(text) if !kind.is_named_by_noun() => return text.to_advice(),
        // A step that rejects a version has worked as intended, so do not label it as failed. Its
        // text says what is wrong with the version.
        Outcome::Failed(text) if kind.is_release_step() => return text.to_advice(),
        Outcome::Done(_) if matches!(kind, Kind::Preempted | Kind::StartDraining) => "is waiting",
        Outcome::Done(_) => "finished",
        Outcome::Refused(why) => return advise!("{}: {}", kind.describe_fate("refused"), why),
        Outcome::Failed(_) => "failed",
    };
    advise!("{} {result}: {}", kind.words().name, outcome.text())
}

fn only_droplet(droplets: &[DropletId]) -> Option<DropletId> {
    match droplets {
        [only] => Some(*only),
        _ => None,
    }
}

/// Returns the name of a single droplet. For several droplets, returns their number followed by
/// `names`.
fn describe(droplets: &[DropletId], names: &str) -> String {
    if droplets.len() == 1 {
        names.to_owned()
    } else {
        format!("{} ({names})", plural(droplets.len(), "droplet"))
    }
}

impl Event {
    /// Creates an event that has happened once.
    pub fn new(id: u64, at: Timestamp, kind: EventKind) -> Self {
        Self { id, at, topic: kind.topic(), kind, count: 1, operation: None, part_of: Vec::new() }
    }

    pub fn level(&self) -> Level {
        self.kind.level()
    }

    /// Describes the event in one line.
    pub fn text(&self) -> Advice {
        self.kind.text()
    }
}

impl Detail for Event {
    fn operation(&self) -> Option<&Nonce> {
        self.operation.as_ref()
    }

    fn part_of(&self) -> &[Nonce] {
        &self.part_of
    }
}

impl Serialize for Event {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut fields = serializer.serialize_struct("Event", 4)?;
        fields.serialize_field("at", &self.at)?;
        fields.serialize_field("level", &self.level())?;
        fields.serialize_field("text", &self.text())?;
        fields.serialize_field("count", &self.count)?;
        fields.end()
    }
}

impl ClusterState {
    /// Returns true if an event is about a problem that still exists, or about the running
    /// operation.
    pub(crate) fn is_ongoing(&self, event: &Event) -> bool {
        match &event.kind {
            EventKind::Finding { droplet, level, .. } => {
                // Match by droplet and level, because the texts contain times that change. An event
                // without a droplet is about several droplets or the whole cluster, so it matches
                // any.
                self.findings().iter().any(|finding| {
                    let is_same_droplet = droplet.is_none() || finding.droplet == *droplet;
                    is_same_droplet && finding.level() == *level
                })
            }
            EventKind::Disconnected(_) => {
                matches!(self.connection, ConnectionState::Failing { .. })
            }
            EventKind::OperationStarted { .. } => self.running().is_some_and(|operation| {
                operation.started_at.as_second() <= event.at.as_second() + 1
            }),
            _ => false,
        }
    }

    /// Returns whether this process has run the release step that an event reports, or has only
    /// observed it. Returns `None` if the event cannot be such a step.
    pub(crate) fn event_source(&self, event: &Event) -> Option<EventSource> {
        let is_unmanaged = |id: &DropletId| {
            let member = self.observation().and_then(|seen| seen.member(*id));
            member.is_some_and(|member| member.role == Role::Guest)
        };
        match &event.kind {
            EventKind::OperationEnded { kind, outcome: Outcome::Done(_), .. }
                if kind.is_of_release() =>
            {
                Some(EventSource::Actor)
            }
            EventKind::DropletsAdded { droplets, .. } if droplets.iter().any(is_unmanaged) => None,
            EventKind::DropletsAdded { .. }
            | EventKind::ServingChanged { .. }
            | EventKind::Finding { level: Level::Done, .. } => Some(EventSource::Observer),
            _ => None,
        }
    }
}

/// Adds an event to a cluster, and logs it. If it repeats the last one, only the count rises.
pub(super) fn record(cluster: &mut ClusterState, at: Timestamp, event: impl Into<NewEvent>) {
    let event = event.into();
    if cluster.events.last().is_none_or(|last| last.kind != event.kind) {
        event.kind.log(&cluster.spec.name, &event.logged_text);
    }
    add(&mut cluster.events, at, event);
}

fn add(events: &mut Arc<Vec<Event>>, at: Timestamp, event: NewEvent) {
    let NewEvent { kind, topic, operation, part_of, .. } = event;
    let events = Arc::make_mut(events);
    if let Some(last) = events.last_mut()
        && last.kind == kind
    {
        last.count = last.count.saturating_add(1);
        last.at = at;
        last.topic = topic.or(last.topic);
        last.operation = operation;
        last.part_of = part_of;
    } else {
        let id = events.last().map_or(0, |last| last.id + 1);
        events.push(Event { id, at, kind, count: 1, topic, operation, part_of });
    }

    let surplus = events.len().saturating_sub(MAX_EVENTS);
    events.drain(..surplus);
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    #[test]
    fn repeated_events_are_counted_with_the_time_of_the_last_one() {
        let mut events = Arc::default();
        for (second, on) in [(1, true), (2, true), (3, false), (4, true)] {
            add(&mut events, at(second), EventKind::Autoscaling { on }.into());
        }
        let counts: Vec<_> = events.iter().map(|event| (event.at, event.count)).collect();
        assert_eq!(counts, [(at(2), 2), (at(3), 1), (at(4), 1)]);
    }

    #[test]
    fn only_the_newest_events_are_kept() {
        let mut events = Arc::default();
        for second in 0..1500 {
            add(&mut events, at(second), EventKind::OperationCrashed(second.to_string()).into());
        }
        assert_eq!((events.len(), events[0].at), (MAX_EVENTS, at(500)));
    }

    #[test]
    fn names_from_the_api_cannot_control_the_terminal() {
        let event = EventKind::DropletsAdded {
            droplets: vec![DropletId(1)],
            names: "a\u{1b}[2J\nb".to_owned(),
        };
        assert_eq!(event.text(), "a[2J b joined the cluster");
    }
}
