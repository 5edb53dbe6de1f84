//! The events of a cluster.

use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::ser::{Serialize, SerializeStruct, Serializer};

use super::records::{describe_scaling, describe_work};
use super::state::{ClusterState, ConnectionState};
use crate::control::scaling::{Kind, Outcome};
use crate::io::cloud::{CloudError, Usage, WrongClock};
use crate::model::cluster::{
    Advice, ClusterSpec, DropletId, Member, Observation, Role, ScalingRecord, Stage, ToAdvice,
    Work, WorkRecord, WorkResult, advise, format_duration,
};
use crate::model::findings::{CauseKind, Finding, FindingKind, Level, Notice, NoticeKind};
use crate::model::policy::{Decision, Refusal};
use crate::util::advice::dropscale;
use crate::util::amount::plural;

/// How many events are kept for each cluster.
const MAX_EVENTS: usize = 1000;

/// The API may show the effect of an operation this long after its end.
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
    /// The time of the scaling record of the new clones that the event is about.
    pub(crate) scaled_at: Option<Timestamp>,
}

/// An event that is about to be recorded.
#[derive(Debug)]
pub(super) struct NewEvent {
    pub kind: EventKind,
    pub logged_text: Advice,
    pub topic: Option<Topic>,
    pub scaled_at: Option<Timestamp>,
}

impl NewEvent {
    /// Creates the event for a problem. Only the logged text includes the advice.
    pub fn of_problem(problem: &Notice) -> Self {
        let Notice { level, droplet, .. } = *problem;
        let topic = match problem.kind {
            NoticeKind::LikelyCause(CauseKind::Waiting) => Some(Topic::Stall),
            NoticeKind::Unconfirmed => Some(Topic::Addition),
            NoticeKind::Failure(Work::Recovery) => Some(Topic::FailedRecovery),
            _ => problem.findings.first().and_then(Topic::of),
        };
        Self {
            kind: EventKind::Finding { level, droplet, text: problem.text_without_advice() },
            logged_text: problem.lasting_text(),
            topic,
            scaled_at: None,
        }
    }

    /// Ties an event about an addition to the scale-up that has created this clone.
    pub fn tie_to(&mut self, clone: Option<&Member>) {
        if self.topic == Some(Topic::Addition)
            && let Some(added_at) = clone.and_then(Member::added_at)
        {
            self.scaled_at = Some(added_at);
        }
    }
}

impl From<EventKind> for NewEvent {
    fn from(kind: EventKind) -> Self {
        Self { logged_text: kind.text(), topic: kind.topic(), scaled_at: None, kind }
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
        /// The droplet to remove, if it was named.
        droplet: Option<DropletId>,
        reason: Advice,
    },
    OperationEnded {
        kind: Kind,
        /// The droplet that the operation worked on, if there was exactly one.
        droplet: Option<DropletId>,
        outcome: Outcome,
    },
    /// Other work has got the lock first. The operation has changed nothing, and starts again later.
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
        /// The droplet to remove, if it was named.
        droplet: Option<DropletId>,
        refusal: Refusal,
    },
    /// A confirmed operation was not started, because the previous one did not succeed.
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
    /// Any process has scaled the cluster.
    Scaled(ScalingRecord),
    /// Any process works on droplets, or has done so.
    Worked {
        record: WorkRecord,
        is_running: bool,
        /// The numbers of droplets before and after a failed addition, if it has added some.
        planned: Option<(usize, usize)>,
    },
    /// Any process has started a release. The text says what has become of it.
    Released {
        ended_at: Option<Timestamp>,
        level: Level,
        text: String,
    },
    /// The number of serving droplets changed before this program started.
    ServingChanged {
        from: usize,
        to: usize,
    },
    /// Something is wrong with the cluster.
    Finding {
        /// How important the problem is.
        level: Level,
        /// The droplet, if the problem is about only one.
        droplet: Option<DropletId>,
        /// The problem and what to do.
        text: Advice,
    },
    /// A problem no longer exists.
    FindingResolved {
        /// The droplet, if the problem was about only one.
        droplet: Option<DropletId>,
        /// What is true now.
        text: Advice,
    },
    ClockOff(WrongClock),
    /// Most API requests of this hour are used up.
    FewRequestsLeft(Usage),
}

/// How a process knows of a step of a release.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Witness {
    /// The process has made the step itself.
    Actor,
    /// The process has seen a change that such a step would explain.
    Observer,
}

/// What an event is about, if an operation or a step of a recorded incident can state the same fact.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Topic {
    /// The start or the end of server errors.
    Errors,
    ReleaseStart,
    /// Any later step of a release, or its effect.
    ReleaseStep,
    /// A step of a release has failed, which is how a rejection is reported.
    ReleaseFailure,
    /// New clones are on their way, or have arrived.
    Addition,
    /// Clones are leaving, or are gone.
    Removal,
    /// A droplet is outside the load balancer, or behind it again.
    TakeOut,
    /// A reboot or a command has left a droplet outside, or a recovery has returned it.
    Return,
    /// A recovery has failed, and autoscaling backs off.
    FailedRecovery,
    /// A droplet is off, or on again.
    Power,
    /// Autoscaling is paused.
    Pause,
    PauseEnd,
    /// Temporary limits apply.
    Limits,
    /// The end of an attempt that has not got the lock, and is repeated.
    Postponement,
    /// All droplets wait for something, such as a database.
    Stall,
    /// A topic that a later version of dropscale has recorded.
    #[serde(other)]
    Unknown,
}

impl Topic {
    pub(super) fn of(finding: &Finding) -> Option<Self> {
        match finding.kind {
            FindingKind::ServerErrors { .. } => Some(Self::Errors),
            FindingKind::Releasing { .. } => Some(Self::ReleaseStart),
            FindingKind::PartlyCreated => Some(Self::Addition),
            FindingKind::PartlyRemoved | FindingKind::Drained | FindingKind::Finishing { .. } => {
                Some(Self::Removal)
            }
            FindingKind::TakenOut | FindingKind::Detached => Some(Self::TakeOut),
            FindingKind::LeftOut => Some(Self::Return),
            FindingKind::Off => Some(Self::Power),
            FindingKind::Paused { .. } => Some(Self::Pause),
            FindingKind::TemporaryLimits { .. } => Some(Self::Limits),
            _ => None,
        }
    }

    /// Returns what a recovery of this droplet continues.
    pub(super) fn of_recovery(
        member: &Member,
        observation: &Observation,
        spec: &ClusterSpec,
    ) -> Self {
        match member.stage() {
            Stage::InService | Stage::Out(_) | Stage::Off => Self::Return,
            Stage::Creating | Stage::Joining | Stage::Abandoned
                if member.scaling_record(spec).is_some() =>
            {
                Self::Addition
            }
            _ if observation.releasing.is_some() => Self::ReleaseStep,
            Stage::Creating | Stage::Joining | Stage::Abandoned => Self::Addition,
            Stage::Leaving | Stage::Finishing => Self::Removal,
        }
    }

    pub(crate) fn is_of_scaling(self) -> bool {
        matches!(self, Self::Addition | Self::Removal)
    }
}

impl EventKind {
    /// Adds a topic that does not follow from the kind.
    pub(super) fn about(self, topic: Option<Topic>) -> NewEvent {
        NewEvent { topic: topic.or(self.topic()), ..self.into() }
    }

    /// Reports what another dropscale has done. No other finding has this level.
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

    /// Returns how important the event is.
    pub fn level(&self) -> Level {
        match self {
            Self::Finding { level, .. } | Self::Released { level, .. } => *level,
            Self::OperationEnded { kind, droplet, outcome } => match outcome {
                Outcome::Done(_) => success_level(*kind, *droplet),
                Outcome::Refused(_) => refusal_level(*kind),
                Outcome::Failed(_) => Level::Error,
            },
            Self::OperationRefused { kind, .. } => refusal_level(*kind),
            Self::Worked { record, is_running, .. } => match record.end.map(|end| end.result) {
                Some(WorkResult::Done | WorkResult::Unchecked) => Level::Done,
                Some(WorkResult::Failed) => Level::Error,
                None if *is_running => Level::Info,
                Some(WorkResult::Refused | WorkResult::Interrupted) | None => Level::Warning,
            },
            Self::Reconnected { .. } | Self::FindingResolved { .. } => Level::Done,
            Self::Autoscaling { .. }
            | Self::Recommendation { .. }
            | Self::OperationStarted { .. }
            | Self::OperationPostponed { .. }
            | Self::DropletsAdded { .. }
            | Self::Configured
            | Self::Scaled(_)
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

    /// Returns the topic of an operation's end. That of a problem depends on its findings.
    fn topic(&self) -> Option<Topic> {
        let Self::OperationEnded { kind, outcome, .. } = self else { return None };
        match outcome {
            Outcome::Done(_) if *kind == Kind::Deploy => Some(Topic::ReleaseStart),
            Outcome::Done(_) if *kind == Kind::Pause => Some(Topic::Pause),
            Outcome::Done(_) if *kind == Kind::Resume => Some(Topic::PauseEnd),
            Outcome::Failed(_) if kind.is_release_step() => Some(Topic::ReleaseFailure),
            _ if kind.is_release_step() => Some(Topic::ReleaseStep),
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
            // A step that stays impossible becomes a finding.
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
            Self::Worked { record, .. } => only_droplet(&record.droplets),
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
            Self::Scaled(record) => describe_scaling(record).into(),
            Self::Worked { record, is_running, planned } => {
                describe_work(record, *is_running, *planned).into()
            }
            Self::Released { text, .. } => text.clone().into(),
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
    // The steps of a rollback succeed, but the release has failed.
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

/// Says what autoscaling would do. Its cooldown or pause does not hold a person back.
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
        // The step that rejects a version has done its job, and its text says what has failed.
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

/// Returns the name of a droplet, or the number of several with the names of the first and last
/// ones.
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
        Self { id, at, topic: kind.topic(), scaled_at: None, kind, count: 1 }
    }

    /// Returns how important the event is.
    pub fn level(&self) -> Level {
        self.kind.level()
    }

    /// Describes the event in one line.
    pub fn text(&self) -> Advice {
        self.kind.text()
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
                // Texts cannot be compared, because they contain times. An event without a droplet
                // is about several, or about none.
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

    /// Returns how this process knows of a release step, or `None` if the event cannot be one.
    pub(crate) fn witness(&self, event: &Event) -> Option<Witness> {
        let is_unmanaged = |id: &DropletId| {
            let member = self.observation().and_then(|seen| seen.member(*id));
            member.is_some_and(|member| member.role == Role::Guest)
        };
        match &event.kind {
            EventKind::OperationEnded { kind, outcome: Outcome::Done(_), .. }
                if kind.is_of_release() =>
            {
                Some(Witness::Actor)
            }
            EventKind::DropletsAdded { droplets, .. } if droplets.iter().any(is_unmanaged) => None,
            EventKind::DropletsAdded { .. }
            | EventKind::ServingChanged { .. }
            | EventKind::Finding { level: Level::Done, .. } => Some(Witness::Observer),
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
    let NewEvent { kind, topic, scaled_at, .. } = event;
    let events = Arc::make_mut(events);
    if let Some(last) = events.last_mut()
        && last.kind == kind
    {
        last.count = last.count.saturating_add(1);
        last.at = at;
        last.topic = topic.or(last.topic);
    } else {
        let id = events.last().map_or(0, |last| last.id + 1);
        events.push(Event { id, at, kind, count: 1, topic, scaled_at });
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
