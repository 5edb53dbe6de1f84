//! The dialog about autoscaling. It says who scales the cluster, turns autoscaling on or off here,
//! and pauses or resumes it on every machine. Like any confirmation, it only does what was drawn.

use std::time::Duration;

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};

use super::dialog::{DialogFrame, Guard, Ignored, WIDTH};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Change, Operation};
use crate::control::worker::{ClusterState, Command, ConnectionState};
use crate::model::cluster::{Advice, Pause, ScalerHeartbeat, advise, elapsed, format_duration};
use crate::model::policy::{ScalingAction, ScalingMode};
use crate::tui::format::age;
use crate::tui::status::autoscaling::{Autoscaling, format_end, other_scaler};
use crate::tui::view::{Context, Effect, Hint, View};
use crate::tui::widgets::{boxed_panel, scrolled};
use crate::util::amount::plural;
use crate::util::text::capitalize;

const PAUSES: [Duration; 4] = [
    Duration::from_mins(30),
    Duration::from_secs(3600),
    Duration::from_hours(4),
    Duration::from_hours(24),
];
const USUAL_PAUSE: usize = 1;

/// Returns what the key for autoscaling does.
pub fn toggle_auto(context: &Context) -> Vec<Effect> {
    if !stops_without_asking(context.cluster) {
        return vec![Effect::overlay(AutoDialog::new(!context.cluster.auto))];
    }

    let mut effects = vec![Command::Auto { cluster: context.settings.cluster, on: false }.into()];
    if is_paused(context.cluster) {
        effects.push(Effect::overlay(AutoDialog::after_stop()));
    }
    effects
}

/// Returns the footer hint for the key that toggles autoscaling.
pub fn auto_hint(cluster: &ClusterState) -> Hint {
    let label = match Autoscaling::of(cluster) {
        _ if stops_without_asking(cluster) => "stop autoscaling",
        Autoscaling::Paused { .. } => "resume autoscaling",
        _ if other_scaler(cluster).is_some() => "pause autoscaling",
        _ => "start autoscaling",
    };
    (KeyAction::ToggleAuto, label)
}

/// Returns true if the key turns autoscaling off here at once. While another machine is scaling,
/// the user more likely wants to pause that one.
pub fn stops_without_asking(cluster: &ClusterState) -> bool {
    cluster.auto && (is_paused(cluster) || other_scaler(cluster).is_none())
}

fn is_paused(cluster: &ClusterState) -> bool {
    matches!(Autoscaling::of(cluster), Autoscaling::Paused { .. })
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Choice {
    Pause,
    Resume,
    TurnOn,
    TurnOff,
}

impl Choice {
    fn action(self) -> KeyAction {
        match self {
            Self::Pause | Self::Resume => KeyAction::PauseAuto,
            Self::TurnOn | Self::TurnOff => KeyAction::Accept,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Pause => "pause",
            Self::Resume => "resume",
            Self::TurnOn => "start here",
            Self::TurnOff => "stop here",
        }
    }
}

pub struct AutoDialog {
    /// Whether confirming turns autoscaling on here, or off. It never becomes the opposite.
    turns_on: bool,
    /// Whether the key that opened the dialog has turned autoscaling off here.
    has_stopped: bool,
    /// An index into [`PAUSES`].
    pause: usize,
    /// The selected button, unless that is "Cancel".
    selected: Option<Choice>,
    scroll: u16,
    /// What was offered at the last frame or key.
    offered: Vec<Choice>,
    guard: Guard<Vec<Choice>>,
}

impl AutoDialog {
    pub fn new(turns_on: bool) -> Self {
        Self {
            turns_on,
            has_stopped: false,
            pause: USUAL_PAUSE,
            selected: None,
            scroll: 0,
            offered: Vec::new(),
            guard: Guard::new(),
        }
    }

    fn after_stop() -> Self {
        let turns_on = false;
        Self { has_stopped: true, ..Self::new(turns_on) }
    }

    /// Returns what is offered, in the order of the buttons.
    fn choices(&self, context: &Context) -> Vec<Choice> {
        let mut choices = Vec::new();
        if context.state.refusal().is_some() {
            return choices;
        }
        if context.cluster.auto != self.turns_on && !self.has_stopped {
            choices.push(if self.turns_on { Choice::TurnOn } else { Choice::TurnOff });
        }

        let state = Autoscaling::of(context.cluster);
        if matches!(state, Autoscaling::Paused { .. }) {
            choices.push(Choice::Resume);
        } else if state.is_on() || other_scaler(context.cluster).is_some() {
            choices.push(Choice::Pause);
        }
        choices
    }

    /// Follows the present state. A button that disappears cannot be pressed by mistake, but a new
    /// one can.
    fn update_choices(&mut self, context: &Context) {
        let choices = self.choices(context);
        if choices != self.offered {
            self.selected = None;
            if choices.iter().all(|choice| self.offered.contains(choice)) {
                self.guard.expect_change();
            }
        }
        self.guard.follow(choices.clone(), context);
        self.offered = choices;
    }

    /// Returns the question that `y` answers, unless only the pause can be changed.
    fn title(&self, context: &Context) -> String {
        let subject = format!("{} of {}", KeyAction::ToggleAuto.title(), context.cluster.spec.name);
        match self.offered.first() {
            Some(Choice::Pause | Choice::Resume) => subject,
            _ if self.turns_on => format!("{subject}: start it here?"),
            _ => format!("{subject}: stop it here?"),
        }
    }

    fn pause(&self, context: &Context) -> Pause {
        Pause { until: context.now.checked_add(PAUSES[self.pause]).unwrap_or(context.now) }
    }

    /// Does what the button of this key says, unless the user cannot have read it.
    fn press(&mut self, action: KeyAction, context: &Context) -> Vec<Effect> {
        self.update_choices(context);
        let choice = self.offered.iter().copied().find(|choice| choice.action() == action);
        let obstacle = match choice {
            Some(_) => None,
            None if self.offered.is_empty() => Some(Ignored::Impossible),
            None => Some(Ignored::NoSuchButton),
        };
        let is_admitted = self.guard.admits(obstacle, context);
        let Some(choice) = choice.filter(|_| is_admitted) else { return Vec::new() };

        let cluster = context.settings.cluster;
        let run =
            |pause| Command::Run { cluster, operation: Operation::requested(Change::Pause(pause)) };
        let command = match choice {
            Choice::Pause => run(Some(self.pause(context))),
            Choice::Resume => run(None),
            Choice::TurnOn | Choice::TurnOff => Command::Auto { cluster, on: self.turns_on },
        };
        vec![Effect::Close, command.into()]
    }

    fn select_next_button(&mut self) {
        let choices = &self.offered;
        let current = choices.iter().position(|choice| Some(*choice) == self.selected);
        self.selected = choices.get(current.map_or(0, |index| index + 1)).copied();
    }

    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let mut lines = describe_state(context);
        if self.has_stopped && !context.cluster.auto {
            let text = "This terminal no longer scales, also after the pause.";
            lines.push(Line::from(vec![heading("off here"), text.into()]));
        }
        if let Some(refusal) = context.state.refusal() {
            lines.extend([Line::default(), warning(&refusal, context)]);
        }
        if matches!(context.cluster.connection, ConnectionState::Failing { .. }) {
            lines.push(warning("the API is failing, so this may be outdated", context));
        }

        // What changes the whole cluster comes first.
        for choice in self.offered.iter().rev() {
            lines.push(Line::default());
            match choice {
                Choice::Pause => lines.extend(self.explain_pause(context)),
                Choice::Resume => lines.push(explain(*choice, "Ends the pause on every machine.")),
                Choice::TurnOn => lines.extend(explain_start(context)),
                Choice::TurnOff => {
                    lines.push(explain(*choice, "Turns autoscaling off only in this terminal."));
                }
            }
        }
        lines
    }

    fn explain_pause(&self, context: &Context) -> Vec<Line<'static>> {
        let theme = context.theme();
        let mut durations = Line::from(heading("pause for"));
        for (index, duration) in PAUSES.into_iter().enumerate() {
            let text = format_duration(duration);
            if index == self.pause {
                durations.push_span(Span::styled(format!("[{text}]"), theme.selected).bold());
            } else {
                durations.push_span(format!(" {text} "));
            }
        }
        let pause = self.pause(context);
        durations
            .push_span(format!("  until {}, on every machine", format_end(pause.until, context)));

        let mut lines = vec![durations];
        match context.cluster.plan_change(&Change::Pause(Some(pause))) {
            Some(Ok(plan)) => {
                lines.extend(plan.warnings.texts().iter().map(|text| warning(text, context)));
            }
            Some(Err(refusal)) => {
                lines.push(warning(context.advise(&context.cluster.explain(&refusal)), context));
            }
            None => {}
        }
        let remark = "You can still scale by hand. A running operation finishes.";
        lines.push(Line::from(vec![heading(""), Span::styled(remark, theme.label)]));
        lines
    }

    fn way_out(&self) -> &'static str {
        if self.offered.is_empty() || self.has_stopped { "close" } else { "cancel" }
    }
}

impl View for AutoDialog {
    fn key_context(&self) -> KeyContext {
        KeyContext::Dialog
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        let mut hints = Vec::new();
        for choice in self.offered.iter().rev() {
            hints.push((choice.action(), choice.label()));
            if *choice == Choice::Pause {
                hints.extend([(KeyAction::Up, "longer"), (KeyAction::Down, "shorter")]);
            }
        }
        hints.push((KeyAction::Back, self.way_out()));
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let offers_pause = self.offered.contains(&Choice::Pause);
        match action {
            KeyAction::Accept | KeyAction::PauseAuto => return Some(self.press(action, context)),
            KeyAction::Open => {
                let button = self.selected.map_or(KeyAction::Back, Choice::action);
                return Some(vec![Effect::Press(button)]);
            }
            KeyAction::SwitchButton => self.select_next_button(),
            KeyAction::Up if offers_pause => self.pause = (self.pause + 1).min(PAUSES.len() - 1),
            KeyAction::Down if offers_pause => self.pause = self.pause.saturating_sub(1),
            // This dialog only scrolls if a few of its rows fit.
            _ => self.scroll = scrolled(self.scroll, action, 1)?,
        }
        Some(Vec::new())
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        self.update_choices(context);
        let lines: Vec<Line> =
            self.lines(context).into_iter().map(|line| context.highlight(line)).collect();
        let choices = self.offered.iter().rev();
        let mut buttons: Vec<Hint> = choices.map(|it| (it.action(), it.label())).collect();
        buttons.push((KeyAction::Back, self.way_out()));

        let shown = DialogFrame {
            border: boxed_panel(context.theme(), self.title(context).bold()),
            width: WIDTH,
            min_height: 0,
            lines: &lines,
            boxes: &[],
            selected_box: 0,
            ignored: self.guard.ignored(),
            buttons: &buttons,
            selected_button: Some(self.selected.map_or(KeyAction::Back, Choice::action)),
        };
        shown.draw(frame, area, context, &mut self.scroll);
        self.guard.record_frame();
    }
}

fn describe_state(context: &Context) -> Vec<Line<'static>> {
    let theme = context.theme();
    let state = Autoscaling::of(context.cluster);
    let text = match state {
        Autoscaling::Here | Autoscaling::Elsewhere(_) => {
            format!("This cluster is scaled by {}.", scalers(context.cluster))
        }
        Autoscaling::Paused { until } => format!(
            "Until {}. Then it is scaled by {}.",
            format_end(until, context),
            scalers(context.cluster)
        ),
        Autoscaling::Ran { scaler, .. } => format!(
            "{} ran `dropscale auto`{}. Only a timer would run it again.",
            scaler.host,
            state.detail(context)
        ),
        Autoscaling::Overdue(scaler) => {
            format!("A scale-up is due, but {} has not acted.", scaler.host)
        }
        Autoscaling::Advising => "This terminal only recommends changes.".to_owned(),
        Autoscaling::Off => "No machine scales this cluster.".to_owned(),
        Autoscaling::Unknown => "The cluster has not been read yet.".to_owned(),
    };
    let symbol = if state.is_on() { "●" } else { "○" };
    let title = heading(&format!("{symbol} {}", capitalize(state.word())));
    let mut lines = vec![Line::from(vec![title.patch_style(state.style(theme)), text.into()])];

    if let Some(scaler) = other_scaler(context.cluster)
        && !matches!(state, Autoscaling::Ran { .. })
    {
        let seen = format!(
            "{} was last seen {} ago, and reports every {}.",
            scaler.host,
            age(elapsed(scaler.at, context.now)),
            format_duration(ScalerHeartbeat::INTERVAL)
        );
        lines.push(Line::from(vec![heading(""), Span::styled(seen, theme.label)]));
    }
    lines
}

/// Names the machines that scale the cluster when autoscaling is not paused.
fn scalers(cluster: &ClusterState) -> String {
    let scales_here = cluster.auto && cluster.policy.mode != ScalingMode::Advise;
    match other_scaler(cluster) {
        Some(other) if scales_here => format!("{} and this terminal", other.host),
        Some(other) => other.host.clone(),
        None if scales_here => "this terminal".to_owned(),
        None => "hand only".to_owned(),
    }
}

fn explain_start(context: &Context) -> Vec<Line<'static>> {
    let cluster = context.cluster;
    let policy = &cluster.policy;
    if policy.mode == ScalingMode::Advise {
        let text = "Only recommends changes, because the configured mode is \"advise\".";
        return vec![explain(Choice::TurnOn, text)];
    }

    let verbs = if policy.mode == ScalingMode::UpOnly { "Adds" } else { "Adds and removes" };
    let text = format!(
        "{verbs} droplets without asking, between {} and {}, until you turn it off or quit \
         dropscale.",
        policy.min,
        plural(policy.max, "droplet"),
    );
    let mut lines = vec![explain(Choice::TurnOn, &text)];
    if is_paused(cluster) {
        lines.push(warning("it waits for the end of the pause", context));
    } else if let Some(decision) = cluster.decision()
        && decision.action != ScalingAction::NoChange
    {
        let change = decision.sentence(&context.cluster.explanation(decision));
        lines.push(warning(&advise!("it starts immediately: {}", change), context));
    }
    lines
}

/// Returns the left column of a line.
fn heading(text: &str) -> Span<'static> {
    format!("{:12}", capitalize(text)).bold()
}

fn explain(choice: Choice, text: &str) -> Line<'static> {
    Line::from(vec![heading(choice.label()), text.to_owned().into()])
}

fn warning(text: impl Into<Advice>, context: &Context) -> Line<'static> {
    let symbol = Span::styled(format!("{:>12}", "!  "), context.theme().warning);
    Line::from(vec![symbol, context.sentence(&context.complete(text)).into()])
}
