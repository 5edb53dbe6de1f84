//! The running operation, of this process or of another machine, with its steps and the expected
//! time.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::time::Duration;

use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use super::{is_attaching, reason_to_stop, release_clock};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{DropletStep, Kind, OperationState, Phase, StepState, reconstruct};
use crate::control::worker::ConnectionState;
use crate::model::cluster::{
    CurrentWork, DropletId, Member, Observation, ReleaseState, Stage, Task, WorkKind, elapsed,
    format_duration, format_time_left, short_list,
};
use crate::model::policy::ScalingAction;
use crate::tui::Theme;
use crate::tui::format::{clock, fit_name};
use crate::tui::status::removal::OwnRemoval;
use crate::tui::status::waiting::{key_of_change, name_change};
use crate::tui::view::Context;
use crate::util::amount::plural;
use crate::util::text::capitalize;

const MAX_NAME_WIDTH: usize = 24;

pub struct RunningOperation<'a> {
    pub state: Cow<'a, OperationState>,
    /// The activity, preceded by the machine's name if another machine runs the operation.
    pub title: String,
    pub is_release_step: bool,
    /// The kind of change that the operation makes to its droplets.
    kind: Kind,
    /// What the tags say about the operation, if another process runs it.
    elsewhere: Option<CurrentWork<'a>>,
}

impl<'a> RunningOperation<'a> {
    /// Returns the operation that is running, if there is one.
    pub fn find(context: &Context<'a>) -> Option<Self> {
        let step = || context.cluster.running_series()?.running_step();
        match context.cluster.running().or_else(step) {
            Some(operation) => Some(Self::of_own(operation, context)),
            None => Self::find_elsewhere(context),
        }
    }

    pub fn of_own(operation: &'a OperationState, context: &Context<'a>) -> Self {
        let is_release_step = operation.kind.is_release_step();
        let kind = apparent_kind(operation, context);
        let mut title = kind.words().activity.to_owned();
        if is_release_step && let Some(release) = describe_release(context) {
            title = release;
        }
        let state = Cow::Borrowed(operation);
        Self { state, title, is_release_step, kind, elsewhere: None }
    }

    /// Returns the operation that a new change has to wait for. That is never one of ours that only waits
    /// for a health result.
    pub fn find_with_lock(context: &Context<'a>) -> Option<Self> {
        if context.cluster.unfinished_change().is_some() {
            return Self::find(context);
        }
        context.cluster.observation()?.lock()?;
        Self::find_elsewhere(context)
    }

    /// Like [`Self::find_with_lock`], but prefers the operation with an open lock to the one beside it. A
    /// change that cannot pass that lock has to wait for its end.
    pub fn find_obstacle(context: &Context<'a>) -> Option<Self> {
        if let Some(observation) = context.cluster.observation()
            && let Some(open) = observation.open_lock()
            && observation.lock().is_some_and(|lock| lock.nonce != open.nonce)
        {
            let work = observation.current_work().into_iter().find(|it| it.nonce == open.nonce)?;
            return Some(Self::of_work(work, observation, context));
        }
        Self::find_with_lock(context)
    }

    /// Returns the work of another process, or what ours only waits for.
    fn find_elsewhere(context: &Context<'a>) -> Option<Self> {
        let observation = context.cluster.observation()?;
        // Data from before the end of our own operation may still show it.
        let our_nonce = context.cluster.operation.as_ref().map(|operation| &operation.nonce);
        let mut all_work = observation.current_work().into_iter();
        let work = all_work.find(|it| {
            Some(&it.nonce) != our_nonce && !context.cluster.is_of_ended_series(it, observation)
        })?;
        Some(Self::of_work(work, observation, context))
    }

    fn of_work(work: CurrentWork<'a>, observation: &Observation, context: &Context<'a>) -> Self {
        let state = reconstruct(&work);
        let of_release = release_activity(&work, observation, context);
        let is_release_step = of_release.is_some();
        let predicate = match (of_release, work.kind) {
            (Some(activity), _) => format!("is {activity}"),
            (None, WorkKind::Task(Task::Add | Task::Remove)) => {
                format!("is {}", state.kind.words().activity.to_lowercase())
            }
            (None, WorkKind::Unknown) => work.predicate("this cluster"),
            (None, _) => work.predicate(&plural(work.droplets.len(), "droplet")),
        };
        Self {
            kind: state.kind,
            state: Cow::Owned(state),
            title: format!("{} {predicate}", work.machine()),
            is_release_step,
            elsewhere: Some(work),
        }
    }

    /// Describes the work that goes on beside this operation, such as the check of a droplet that was
    /// put back. Without it, each process would only show a different one of the two.
    pub fn describe_other_work(&self, context: &Context) -> Vec<String> {
        let Some(observation) = context.cluster.observation() else { return Vec::new() };
        let our_nonce = context.cluster.operation.as_ref().map(|operation| &operation.nonce);
        let mut others = observation.current_work();
        let taken_out = context.cluster.being_taken_out();
        others.retain(|work| {
            let is_known = work.nonce == self.state.nonce || Some(&work.nonce) == our_nonce;
            let is_our_detach = work.kind == WorkKind::Task(Task::Detach)
                && work.droplets.iter().any(|member| taken_out.contains(&member.droplet.id));
            !is_known && !is_our_detach && work.kind != WorkKind::Unknown
        });
        others.iter().map(|work| work.describe(observation)).collect()
    }

    /// Returns true if another process has the lock, and nothing says what it does.
    pub fn is_unexplained(&self) -> bool {
        self.elsewhere.as_ref().is_some_and(|work| work.kind == WorkKind::Unknown)
    }

    /// Returns how many droplets serve now, and how many will afterwards, if that differs.
    pub fn counts(&self, context: &Context) -> Option<[usize; 2]> {
        let observation = context.cluster.observation()?;
        let serving = observation.serving().count();
        let moved: BTreeSet<DropletId> = self.state.droplets().collect();
        let others =
            observation.serving().filter(|member| !moved.contains(&member.droplet.id)).count();
        let expected = match self.state.kind.direction() {
            ScalingAction::Up => others + self.state.clones.len(),
            ScalingAction::Down => others,
            ScalingAction::NoChange => serving,
        };
        (expected != serving).then_some([serving, expected])
    }

    /// Returns why and when the operation started. The time explains why the reason quotes older
    /// values than the rest of the screen.
    pub fn reason(&self, context: &Context) -> String {
        match self.state.reason.as_str() {
            "" => String::new(),
            // The title of a release step already gives the reason.
            _ if self.state.kind.is_of_release() => String::new(),
            cause => {
                format!("{cause} (at {})", clock(self.state.started_at, &context.options.zone))
            }
        }
    }

    /// Describes the operation and its droplets, in a short and a long form.
    pub fn describe(&self) -> [String; 2] {
        let names: Vec<&str> =
            self.state.clones.iter().filter_map(|it| it.name.as_deref()).collect();
        let count = self.state.clones.len();
        // The start of a release only writes tags to the base droplet.
        if names.is_empty() || self.kind == Kind::Deploy {
            return [self.title.clone(), self.title.clone()];
        }

        let all = short_list(&names, |name| fit_name(name, MAX_NAME_WIDTH));
        let counted = if count == 1 { all.clone() } else { plural(count, "droplet") };
        let with_droplets = |droplets: &str| match (&self.elsewhere, self.kind.verb()) {
            _ if self.is_release_step => format!("{}: {droplets}", self.title),
            (Some(work), _) => format!("{} {}", work.machine(), work.predicate(droplets)),
            (None, Some(verb)) => capitalize(&verb.ongoing(droplets)),
            (None, None) => format!("{}: {droplets}", self.title),
        };
        [with_droplets(&counted), with_droplets(if names.len() == count { &all } else { &counted })]
    }

    /// Describes the end of the operation as a point in time, such as `web003 has been added`.
    pub fn describe_end(&self) -> String {
        let names = self.state.names();
        if self.is_release_step {
            return "the running step of the release".to_owned();
        }
        if let Some(verb) = self.kind.verb()
            && !names.is_empty()
        {
            let subject = match names[..] {
                [name] => fit_name(name, MAX_NAME_WIDTH),
                _ => plural(names.len(), "droplet"),
            };
            return verb.completed(&subject, names.len());
        }
        match &self.elsewhere {
            Some(_) => "the operation of another machine".to_owned(),
            None => "the running operation".to_owned(),
        }
    }

    /// Returns the current step of the droplet that is furthest behind, and all of its steps.
    pub fn steps(&self, context: &Context) -> Option<[Line<'static>; 2]> {
        let operation = &*self.state;
        if self.elsewhere.is_some() && operation.clones.iter().all(|it| it.phases.is_empty()) {
            return None;
        }

        let is_done = |step: &DropletStep| step.state == StepState::Done;
        let of_each = operation.clones.iter().map(|clone| operation.steps_of(clone));
        let steps =
            of_each.min_by_key(|steps| steps.iter().filter(|step| is_done(step)).count())?;
        let current =
            steps.iter().position(|step| !is_done(step)).unwrap_or(steps.len().checked_sub(1)?);

        let spans: Vec<Span> =
            steps.into_iter().map(|step| step_span(context.theme(), step)).collect();
        let mut all = Line::default();
        for span in &spans {
            if !all.spans.is_empty() {
                all.push_span("  ");
            }
            all.push_span(span.clone());
        }
        Some([spans[current].clone().into(), all])
    }

    /// Returns what the operation is waiting for, except during an API outage.
    pub fn note(&self, context: &Context) -> Option<String> {
        if context.cluster.connection != ConnectionState::Live {
            return None;
        }
        Some(context.sentence(self.state.current()?.note.as_deref()?))
    }

    /// Returns `about 8s left`, or the elapsed time once the operation takes longer than usual.
    pub fn time_left(&self, context: &Context) -> String {
        if let Some(work) = &self.elsewhere {
            if let Some(series) = work.series {
                return series.describe();
            }
            if work.kind == WorkKind::Replace {
                return String::new();
            }
        }

        let time = self.time(context);
        if self.is_release_step || time.is_empty() {
            return time;
        }

        let passed = self.passed(context);
        let expected = self.expected_duration(context);
        if passed >= expected {
            return format!("{} so far", format_duration(passed));
        }
        format!("about {} left", format_time_left(expected.saturating_sub(passed)))
    }

    fn expected_duration(&self, context: &Context) -> Duration {
        let usual = self.state.kind.expected_duration(&context.cluster.spec);
        match context.cluster.observation() {
            Some(observation) if self.state.kind == Kind::Up => {
                usual + observation.preparation_time()
            }
            _ => usual,
        }
    }

    pub fn passed(&self, context: &Context) -> Duration {
        Duration::from_secs(elapsed(self.state.started_at, context.now).as_secs())
    }

    /// Returns the operation's elapsed and usual time: `8s of about 14s`. For a step of a release,
    /// returns the time that the whole release has left.
    pub fn time(&self, context: &Context) -> String {
        if self.is_release_step {
            return release_clock(context).unwrap_or_default();
        }

        // Another machine that moves no droplet during a release is probably judging it.
        if context.is_releasing() && self.is_unexplained() {
            return String::new();
        }

        let expected = self.expected_duration(context);
        let passed = self.passed(context);
        let of_expected = if expected.is_zero() {
            String::new()
        } else {
            format!(" of about {}", format_duration(expected))
        };
        format!("{}{of_expected}", format_duration(passed))
    }
}

/// Returns the kind of an operation, but for a recovery what that does to its droplets.
fn apparent_kind(operation: &OperationState, context: &Context) -> Kind {
    if operation.kind != Kind::Recover {
        return operation.kind;
    }
    if resumes_addition(operation, context) {
        return Kind::Up;
    }
    let all_work = context.cluster.observation().map_or_default(Observation::current_work);
    let own = all_work.iter().find(|work| work.nonce == operation.nonce);
    // A recovery can do different things to its droplets.
    match own.filter(|work| work.droplets.len() == operation.clones.len()) {
        Some(work) if work.kind == WorkKind::Task(Task::Recover) => Kind::Attach,
        Some(work) => work.kind.into(),
        None => Kind::Recover,
    }
}

/// Returns true if a recovery only brings new clones into service, such as after an addition has
/// stepped aside for a person.
fn resumes_addition(operation: &OperationState, context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let mut phases = operation.clones.iter().flat_map(|clone| &clone.phases);
    let removes =
        phases.any(|it| matches!(it.phase, Phase::Detach | Phase::Shutdown | Phase::Delete));
    let mut members: Vec<&Member> =
        operation.droplets().filter_map(|id| observation.member(id)).collect();
    if members.is_empty() {
        members.extend(observation.unfinished());
    }
    let arrives = |member: &&Member| {
        let is_arriving =
            matches!(member.stage(), Stage::Creating | Stage::Joining | Stage::InService);
        is_arriving && !member.is_rolling()
    };
    !removes && !members.is_empty() && members.iter().all(arrives)
}

/// Returns the key that cancels a removal, and its label.
pub fn put_back_hint(context: &Context) -> Option<(String, String)> {
    let key = context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Attach));
    let count = OwnRemoval::find(context)?.count_reversible();
    if key.is_empty() || count == 0 {
        return None;
    }
    let clones = if count == 1 { "it" } else { "them" };
    Some((key, format!("puts {clones} back")))
}

/// Describes the confirmed changes that are waiting to start, without and with the key of the last.
pub fn waiting_change(context: &Context) -> Option<[Line<'static>; 2]> {
    let changes = context.cluster.waiting_changes();
    let last = changes.last()?;
    let names: Vec<String> = changes.iter().map(|change| name_change(change, context)).collect();
    let text = names.join(", then ");
    let (key, effect) = if context.cluster.waiting_change() == Some(last) {
        (key_of_change(last, context), "shows")
    } else if context.cluster.waiting_resize().is_some() {
        (key_of_change(last, context), "changes")
    } else {
        // A change whose recovery is running can no longer be withdrawn.
        (String::new(), "")
    };

    let theme = context.theme();
    let short = Line::from(vec![Span::styled("Next: ", theme.warning).bold(), text.into()]);
    let mut long = short.clone();
    if !key.is_empty() {
        // On any other droplet, the key would offer another detach.
        let place = match last.taken_out().and_then(|id| context.current_droplet(id)) {
            Some(droplet) => format!(" on {}", droplet.name),
            None => String::new(),
        };
        long.push_span(Span::styled(
            format!("  {key}{place} {effect} or withdraws it"),
            theme.label,
        ));
    }
    Some([short, long])
}

/// Says which version a running release brings into service.
pub fn describe_release(context: &Context) -> Option<String> {
    let observation = context.cluster.observation()?;
    let (Some(release), Some(_)) = (&observation.release, &observation.releasing) else {
        return None;
    };
    let is_renewal = observation.renewal().is_some();
    let is_stopping = reason_to_stop(context).is_some();
    let verb = match release.state {
        ReleaseState::Rejected if is_renewal => "Stopping the renewal of",
        ReleaseState::Rejected => "Rolling back to",
        _ if is_stopping && is_renewal => "Stopping the renewal of",
        _ if is_stopping => "Stopping the release of",
        _ if is_renewal => "Renewing",
        _ => "Releasing",
    };
    Some(format!("{verb} {}", observation.version_name(release.target())))
}

/// Describes an operation of another machine that is a step of a release, and not scaling.
fn release_activity(
    work: &CurrentWork,
    observation: &Observation,
    context: &Context,
) -> Option<String> {
    observation.releasing?;
    let release = observation.release.as_ref()?;
    // No tag marks the base droplet while it returns.
    let moves_base = work.droplets.is_empty() && is_attaching(context);
    if !work.is_release_step(observation) && !moves_base {
        return None;
    }

    let version = observation.version_name(release.target());
    Some(match release.state {
        ReleaseState::Rejected => format!("rolling back to {version}"),
        ReleaseState::Trial | ReleaseState::Accepted => format!("releasing {version}"),
    })
}

fn step_span(theme: &Theme, DropletStep { state, word }: DropletStep) -> Span<'static> {
    match state {
        StepState::Running => format!("● {word}").bold(),
        StepState::Done => Span::styled(format!("✓ {word}"), theme.ok),
        StepState::Unfinished => Span::styled(format!("! {word}"), theme.warning),
        StepState::Failed => Span::styled(format!("✗ {word}"), theme.error),
        StepState::Pending => Span::styled(format!("○ {word}"), theme.label),
    }
}
