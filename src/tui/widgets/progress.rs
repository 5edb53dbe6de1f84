//! The running operation, of this process or of another machine, with its steps and the expected
//! time.

use std::borrow::Cow;
use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use crate::control::scaling::{CloneProgress, OperationKind, OperationState, Phase, PhaseState};
use crate::control::worker::ConnectionState;
use crate::model::cluster::{
    DropletStatus, Lock, Member, Observation, OperationTag, ReleaseState, Stage, elapsed,
    format_duration,
};
use crate::model::policy::ScalingAction;
use crate::tui::Theme;
use crate::tui::format::clock;
use crate::tui::view::Context;

pub struct RunningOperation<'a> {
    pub state: Cow<'a, OperationState>,
    /// Who does what.
    pub title: String,
}

impl<'a> RunningOperation<'a> {
    /// Returns the operation that is running, if there is one.
    pub fn find(context: &Context<'a>) -> Option<Self> {
        if let Some(operation) = context.cluster.running() {
            let release = context
                .cluster
                .observation
                .as_deref()
                .filter(|_| operation.kind == OperationKind::REPLACE);
            let title = release
                .and_then(describe_release)
                .unwrap_or_else(|| operation.kind.activity.to_owned());
            return Some(Self { state: Cow::Borrowed(operation), title });
        }
        let observation = context.cluster.observation.as_deref()?;
        // Data from before the end of our own operation may still show its lock.
        let is_ours = |lock: &Lock| {
            context.cluster.operation.as_ref().is_some_and(|ours| ours.nonce == lock.nonce)
        };
        let lock = observation.live_locks().find(|lock| !is_ours(lock))?;
        let machine = lock.host.clone().unwrap_or_else(|| "Another machine".to_owned());
        let state = reconstruct(lock, &observation.members);
        let title = match state.kind.direction {
            ScalingAction::NoChange => format!("{machine} is working on this cluster"),
            _ => format!("{machine} is {}", state.kind.activity.to_lowercase()),
        };
        Some(Self { state: Cow::Owned(state), title })
    }

    /// Returns why it was started. The values in that are older than those on the screen, so this
    /// says when.
    pub fn reason(&self, context: &Context) -> String {
        match self.state.reason.as_str() {
            "" => String::new(),
            // The title says it all.
            _ if self.state.kind.is_of_release() => String::new(),
            reason => {
                format!("{reason} (at {})", clock(self.state.started_at, &context.options.zone))
            }
        }
    }

    /// Returns a line for each droplet with its steps. The last one ends with what the operation is
    /// waiting for.
    pub fn steps(&self, context: &Context) -> Vec<Line<'static>> {
        let (theme, operation) = (context.theme(), &*self.state);
        let steps = |clone: &CloneProgress| clone_steps(theme, operation, clone);
        let mut lines: Vec<Line> = operation.clones.iter().map(steps).collect();
        // An outage of the API is a problem of its own.
        let is_live = matches!(context.cluster.connection, ConnectionState::Live);
        let note = operation.current().and_then(|phase| phase.note.as_deref()).filter(|_| is_live);
        if let (Some(line), Some(note)) = (lines.last_mut(), note) {
            line.push_span(Span::styled(format!("  {}", context.sentence(note)), theme.label));
        }
        lines
    }

    /// Returns how long it has taken, and how long it usually takes: `8s of about 14s`.
    pub fn time(&self, context: &Context) -> String {
        let (kind, timing) = (self.state.kind, &context.cluster.spec.timing);
        let expected: Duration = kind.phases.iter().map(|phase| phase.expected(timing)).sum();
        let passed = Duration::from_secs(elapsed(self.state.started_at, context.now).as_secs());
        let of_expected = if expected.is_zero() {
            String::new()
        } else {
            format!(" of about {}", format_duration(expected))
        };
        format!("{}{of_expected}", format_duration(passed))
    }
}

/// Says which version a running release brings into service.
pub fn describe_release(observation: &Observation) -> Option<String> {
    let release = observation.release.as_ref().filter(|_| observation.releasing.is_some())?;
    let verb = match (release.state == ReleaseState::Rejected, observation.renewal().is_some()) {
        (true, true) => "Stopping the renewal of",
        (true, false) => "Rolling back to",
        (false, true) => "Renewing",
        (false, false) => "Releasing",
    };
    Some(format!("{verb} {}", observation.version_name(release.target())))
}

/// Reconstructs an operation of another machine from its lock and the state of its droplets.
fn reconstruct(lock: &Lock, members: &[Member]) -> OperationState {
    // Nobody works on a clone that was left to DigitalOcean.
    let is_left = |member: &Member| {
        member.droplet.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
    };
    let (mut added, mut removed) = (Vec::new(), Vec::new());
    for member in members {
        match member.stage() {
            Stage::Creating | Stage::Joining | Stage::Abandoned if !is_left(member) => {
                added.push(member)
            }
            Stage::Leaving | Stage::Abandoned => removed.push(member),
            Stage::Creating
            | Stage::Joining
            | Stage::InService
            | Stage::Out(_)
            | Stage::Off
            | Stage::Finishing => {}
        }
    }
    let (kind, affected) = match (added.is_empty(), removed.is_empty()) {
        (false, _) => (OperationKind::UP, added),
        (true, false) => (OperationKind::DOWN, removed),
        (true, true) => (OperationKind::RECOVER, Vec::new()),
    };
    let tags = affected
        .iter()
        .filter_map(|member| member.droplet.pending().or_else(|| member.droplet.draining()));
    let started_at = tags.map(|tag| tag.at).min().unwrap_or(lock.at);
    let mut clones: Vec<CloneProgress> =
        affected.iter().map(|member| clone_progress(kind, member, started_at)).collect();
    if clones.is_empty() {
        clones.push(CloneProgress::default());
    }
    let (nonce, reason) = (lock.nonce.clone(), String::new());
    OperationState { nonce, kind, reason, started_at, clones, outcome: None, ended_at: None }
}

fn clone_progress(kind: &OperationKind, member: &Member, started_at: Timestamp) -> CloneProgress {
    let current = match (kind.direction, member.droplet.status) {
        (ScalingAction::Down, _) if member.attached => Phase::Detach,
        (ScalingAction::Down, DropletStatus::Active) => Phase::Drain,
        (ScalingAction::Down, _) => Phase::Delete,
        (_, DropletStatus::New) => Phase::Boot,
        _ if !member.attached => Phase::Attach,
        _ => Phase::Health,
    };
    let state = |phase, ended_at| PhaseState { phase, started_at, ended_at, note: None };
    let completed = kind.phases.iter().take_while(|phase| **phase != current);
    let phases = completed
        .map(|phase| state(*phase, Some(started_at)))
        .chain([state(current, None)])
        .collect();
    let (droplet, name) = (Some(member.droplet.id), Some(member.droplet.name.clone()));
    CloneProgress { droplet, name, phases, outcome: None }
}

fn clone_steps(theme: &Theme, operation: &OperationState, clone: &CloneProgress) -> Line<'static> {
    let kind = operation.kind;
    let mut spans = vec![clone.name.clone().unwrap_or_else(|| "Preparing".to_owned()).bold()];
    let current = clone.current().map(|phase| phase.phase);
    let steps = kind.phases.iter().filter_map(|phase| Some((phase, phase.words()?)));
    for (phase, (completed, running)) in steps {
        let is_completed =
            clone.phases.iter().any(|state| state.phase == *phase && state.ended_at.is_some());
        spans.push(if current == Some(*phase) {
            format!("  ● {running}").bold()
        } else if is_completed {
            Span::styled(format!("  ✓ {completed}"), theme.ok)
        } else {
            Span::styled(format!("  ○ {completed}"), theme.label)
        });
    }
    // Undoing a failed step, or a recovery.
    let other = current.filter(|phase| *phase != Phase::Lock && !kind.phases.contains(phase));
    spans.extend(other.map(|phase| format!("  ● {}", operation.describe(phase)).bold()));
    Line::from(spans)
}
