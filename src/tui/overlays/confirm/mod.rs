//! Confirmations. Each one says exactly what happens, and only that can be confirmed: keys that
//! were typed before it was drawn do not confirm it, and neither do keys that follow a change of
//! the plan too quickly. "Cancel" is preselected.

mod series;
mod text;

use std::mem;
use std::time::{Duration, Instant};

use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::Line;

pub use series::{RunRequest, SeriesRequest, confirm_reboot};
use series::{
    explain_run, explain_series, explain_stop, interrupt_series_jobs, run_on_all,
    series_in_place_of,
};
use text::{
    advise_protection, end_protection, explain_operation, explain_put_back, explain_replacement,
    explain_waiting, interrupt_jobs, quit, remove_workers,
};
pub(super) use text::{opposite_advice, warnings};

use super::ResizeDialog;
use super::dialog::{
    WIDTH, WIDTH_WITH_REQUESTS, draw_buttons, draw_frame, list_requests, size_for, usual_buttons,
    warning,
};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Kind, PlannedDroplets, Resize};
use crate::control::worker::{Command, WaitingChange};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{DropletId, ToAdvice};
use crate::model::findings::Level;
use crate::model::policy::Refusal;
use crate::tui::status::removal::OwnRemoval;
use crate::tui::view::{Context, Effect, Hint, Task, View};
use crate::tui::widgets::{PAGE_ROWS, boxed_panel, scrolled, scrolled_text};
use crate::util::text::{capitalize, escape};

/// After the plan has changed, it cannot be confirmed for this long.
pub(super) const TIME_TO_READ: Duration = Duration::from_secs(1);

/// Why a confirmation does not count.
#[derive(Clone, Copy)]
pub(super) enum NotConfirmed {
    NotShown,
    Changed,
    Impossible,
    SecondQuestion,
    TooSoon,
}

impl NotConfirmed {
    pub(super) fn report(self) -> Vec<Effect> {
        let why = match self {
            Self::NotShown => "the question was not on the screen yet",
            Self::Changed => "the plan has just changed",
            Self::Impossible => "there is nothing to confirm",
            Self::SecondQuestion => "this is a second question",
            Self::TooSoon => "the question has only just opened. Read it, and confirm again",
        };
        vec![Effect::Toast(Level::Warning, format!("Not confirmed: {why}"))]
    }
}

/// What the user is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Question {
    /// Run this operation?
    Operate(Change),
    /// Run it although it interrupts jobs? This follows the first question.
    InterruptJobs(Change),
    /// Remove queue workers with their jobs? This follows the dialog for the number of droplets.
    RemoveWorkers(Resize),
    /// Replace this clone?
    Replace(DropletId),
    /// Replace this clone, although `detach` has protected it? This follows [`Self::Replace`].
    EndProtection(DropletId),
    /// Take back the removal of these clones?
    PutBack(Vec<DropletId>),
    /// Reboot these droplets, or run a command on them, in turn?
    Series(SeriesRequest),
    /// Reboot them although that interrupts jobs? This follows [`Self::Series`].
    SeriesJobs(SeriesRequest),
    /// Stop the series that is running?
    StopSeries,
    /// Run a command on these droplets at once?
    Run(RunRequest),
    /// Run it although no droplet was chosen? This follows [`Self::Run`].
    RunOnAll(RunRequest),
    /// Withdraw the change that is waiting?
    Withdraw,
    /// Quit, although something stops with the program?
    Quit,
}

impl Question {
    /// Returns true for a follow-up question, which opens as soon as the first one is confirmed.
    fn is_second(&self) -> bool {
        matches!(
            self,
            Self::InterruptJobs(_)
                | Self::RemoveWorkers(_)
                | Self::EndProtection(_)
                | Self::SeriesJobs(_)
                | Self::RunOnAll(_)
        )
    }

    /// Returns the waiting change that blocks this question. A rollback replaces such a change, and
    /// every droplet has room for one take-out.
    fn blocked_by<'a>(&self, context: &Context<'a>) -> Option<&'a WaitingChange> {
        let cluster = context.cluster;
        match self {
            Self::Operate(Change::Detach(id)) => cluster.waiting_take_out(*id),
            Self::Operate(change) | Self::InterruptJobs(change)
                if change.kind().needs_no_lock() || change.is_rollback() =>
            {
                None
            }
            Self::Operate(_)
            | Self::InterruptJobs(_)
            | Self::Replace(_)
            | Self::EndProtection(_)
            | Self::Series(_)
            | Self::SeriesJobs(_)
            | Self::Withdraw => cluster.waiting_change(),
            Self::RemoveWorkers(_)
            | Self::PutBack(_)
            | Self::StopSeries
            | Self::Run(_)
            | Self::RunOnAll(_)
            | Self::Quit => None,
        }
    }
}

impl From<&WaitingChange> for Question {
    fn from(change: &WaitingChange) -> Self {
        match change {
            WaitingChange::Operation(operation) => Self::Operate(operation.change.clone()),
            WaitingChange::Replacement(confirmed) => Self::Replace(confirmed.droplet),
        }
    }
}

/// What confirming does. Without a button, the dialog only explains why it is impossible.
#[derive(Default)]
struct Dialog {
    title: String,
    /// A line for the droplets, which is shown exactly as it is.
    command: Option<String>,
    /// What happens, for the user.
    text: String,
    warnings: Vec<String>,
    /// The API requests, in a dry run.
    requests: Vec<ApiRequest>,
    button: Option<&'static str>,
    /// Whether it can only be confirmed after a moment, so that no text that was typed does that.
    needs_reading: bool,
    /// Whether the key that withdraws a change stops the running series here.
    stops_series: bool,
    effect: ConfirmedEffect,
}

impl Dialog {
    /// Returns a dialog without a button.
    fn explaining(title: impl Into<String>, text: String) -> Self {
        Self { title: title.into(), text, ..Self::default() }
    }

    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let mut lines = Vec::new();
        if let Some(command) = &self.command {
            let line = Line::styled(format!("  {}", escape(command)), context.theme().capacity);
            lines.extend([line.bold(), Line::default()]);
        }
        lines.extend(self.text.lines().map(|text| context.highlight(text.to_owned())));
        if !self.warnings.is_empty() {
            lines.push(Line::default());
            lines.extend(self.warnings.iter().map(|text| warning(text.clone(), context)));
        }
        if !self.requests.is_empty() {
            lines.push(Line::default());
            lines.extend(list_requests(&self.requests));
        }
        lines
    }
}

/// What happens when the user confirms. If it changes, it has to be read again.
#[derive(Debug, Clone, PartialEq, Default)]
struct ConfirmedEffect {
    tasks: Vec<Task>,
    /// The question that has to be answered before anything happens.
    next: Option<Question>,
    droplets: Option<PlannedDroplets>,
}

impl KeyOperation {
    /// Returns what the key asks for while this droplet is selected.
    pub(in crate::tui) fn change(self, droplet: Option<DropletId>) -> Option<Change> {
        let kind = match self {
            Self::Up => Kind::Up,
            Self::Down => Kind::Down,
            Self::Detach => Kind::Detach,
            Self::Attach => Kind::Attach,
            Self::PowerOn => Kind::PowerOn,
            Self::Reboot => Kind::Reboot,
            Self::PowerCycle => Kind::PowerCycle,
        };
        Change::of_key(kind, droplet)
    }
}

/// Asks whether to run an operation, on this droplet if it is about one.
pub fn confirm(operation: KeyOperation, droplet: Option<DropletId>) -> Vec<Effect> {
    vec![match operation.change(droplet) {
        Some(change) => confirm_change(change),
        None => Effect::info("Select a droplet first"),
    }]
}

/// Asks whether to replace the selected clone.
pub fn confirm_replacement(droplet: Option<DropletId>) -> Effect {
    match droplet {
        Some(id) => Effect::overlay(Confirm::new(Question::Replace(id))),
        None => Effect::info("Select a clone first"),
    }
}

/// Asks whether to take back the removal of the selected clone, or else of all clones. Returns
/// `None` if none is being removed, or if the selected droplet is another one that needs attaching.
pub fn confirm_put_back(selected: Option<DropletId>, context: &Context) -> Option<Effect> {
    if let Some(id) = selected
        && advise_protection(id, context).is_some()
    {
        return Some(Effect::overlay(Confirm::new(Question::PutBack(vec![id]))));
    }
    let removal = OwnRemoval::find(context)?;
    let ids = match selected {
        Some(id) if removal.removes(id) => removal.returning_with(id),
        Some(id) if context.member(id).is_some_and(|member| !member.attached) => return None,
        _ => removal.droplets(),
    };
    Some(Effect::overlay(Confirm::new(Question::PutBack(ids))))
}

/// Opens the dialog that asks about this change.
pub(super) fn confirm_change(change: Change) -> Effect {
    match ResizeDialog::of_change(&change) {
        Some(dialog) => Effect::overlay(dialog),
        None => Effect::overlay(Confirm::new(Question::Operate(change))),
    }
}

pub struct Confirm {
    question: Question,
    is_accept_selected: bool,
    /// The waiting change that the last frame showed instead of the question.
    shown_change: Option<WaitingChange>,
    scroll: u16,
    /// The dialog as it was last drawn.
    drawn: Option<Dialog>,
    /// The state for which it was last drawn.
    drawn_generation: u64,
    changed_at: Option<Instant>,
    /// When the dialog was first drawn, or last refused a repeated confirmation.
    shown_at: Option<Instant>,
}

impl Confirm {
    pub fn new(question: Question) -> Self {
        Self {
            question,
            is_accept_selected: false,
            shown_change: None,
            scroll: 0,
            drawn: None,
            drawn_generation: 0,
            changed_at: None,
            shown_at: None,
        }
    }

    /// Like [`Self::new`], for a question that no key has opened. A `y` may be meant for another.
    pub fn unexpected(question: Question, now: Instant) -> Self {
        Self { changed_at: Some(now), ..Self::new(question) }
    }

    fn describe_effect(&self, context: &Context) -> Dialog {
        if let Some(change) = self.question.blocked_by(context) {
            return explain_waiting(change, context);
        }

        let mut dialog = match &self.question {
            Question::Withdraw => {
                Dialog::explaining("Withdraw", "No change is waiting any more.".to_owned())
            }
            Question::Operate(change) => match series_in_place_of(change, context) {
                Some(request) => explain_series(context, &request),
                None => explain_operation(context, change),
            },
            Question::Series(request) => explain_series(context, request),
            Question::SeriesJobs(request) => interrupt_series_jobs(context, request),
            Question::StopSeries => explain_stop(context),
            Question::Run(request) => explain_run(context, request),
            Question::RunOnAll(request) => run_on_all(context, request),
            Question::InterruptJobs(change) => interrupt_jobs(context, change),
            Question::RemoveWorkers(resize) => remove_workers(context, resize),
            Question::Replace(id) => explain_replacement(context, *id),
            Question::EndProtection(id) => end_protection(context, *id),
            Question::PutBack(ids) => explain_put_back(context, ids),
            Question::Quit => return quit(context),
        };

        // A dialog without a button does nothing that could be refused.
        let refusal = if dialog.button.is_some() { context.state.refusal() } else { None };
        if let Some(refusal) = &refusal {
            dialog.button = None;
            dialog.warnings.insert(0, capitalize(&refusal.to_advice().plain()));
        }
        // Only a dry run lists the API requests.
        if refusal != Some(Refusal::DryRun) {
            dialog.requests.clear();
        }
        dialog
    }

    /// Does what the button says, unless the user cannot have read what it does.
    fn accept(&self, context: &Context) -> Vec<Effect> {
        let dialog = self.describe_effect(context);
        if dialog.button.is_none() {
            return NotConfirmed::Impossible.report();
        }
        let Some(drawn) = &self.drawn else { return NotConfirmed::NotShown.report() };
        let had_time_to_read =
            self.changed_at.is_none_or(|at| context.time_since(at) > TIME_TO_READ);
        if drawn.effect != dialog.effect || !had_time_to_read {
            return NotConfirmed::Changed.report();
        }
        if dialog.needs_reading && self.has_just_opened(context) {
            return NotConfirmed::TooSoon.report();
        }

        let ConfirmedEffect { tasks, next, .. } = dialog.effect;
        if let Some(question) = next {
            return vec![Effect::overlay(Self::new(question))];
        }
        std::iter::once(Effect::Close).chain(tasks.into_iter().map(Effect::from)).collect()
    }

    /// Returns true while the key or the click that has answered the first question could also
    /// answer this one.
    fn is_repeated(&self, context: &Context) -> bool {
        self.question.is_second() && self.has_just_opened(context)
    }

    fn has_just_opened(&self, context: &Context) -> bool {
        self.shown_at.is_none_or(|at| context.time_since(at) < TIME_TO_READ)
    }

    fn stops_series(&self) -> bool {
        self.drawn.as_ref().is_some_and(|drawn| drawn.stops_series)
    }

    /// Returns the dialog for this frame. Planning a series of many droplets takes too long for each
    /// key, and only a new state changes it.
    fn next_dialog(&mut self, context: &Context) -> Dialog {
        let is_series = matches!(self.question, Question::Series(_) | Question::SeriesJobs(_));
        let generation = mem::replace(&mut self.drawn_generation, context.state.generation);
        if is_series
            && generation == context.state.generation
            && let Some(drawn) = self.drawn.take()
        {
            return drawn;
        }
        self.describe_effect(context)
    }

    /// Returns the label of the button that confirms.
    fn button(&self) -> Option<&'static str> {
        self.drawn.as_ref()?.button
    }

    fn cancel(&self) -> Vec<Effect> {
        let is_change = self.question != Question::Quit && self.button().is_some();
        let mut effects = vec![Effect::Close];
        if is_change {
            effects.push(Effect::info("Cancelled. Nothing was changed"));
        }
        effects
    }
}

impl View for Confirm {
    fn key_context(&self) -> KeyContext {
        KeyContext::Dialog
    }

    /// Lets the dialog accept keys such as the one that opened it, so a double press is not text.
    fn borrowed_keys(&self) -> &'static [KeyAction] {
        match self.question {
            Question::StopSeries => &[KeyAction::Withdraw],
            _ if self.shown_change.is_some() || self.stops_series() => &[KeyAction::Withdraw],
            Question::PutBack(_) | Question::Operate(Change::Attach(_)) => {
                &[KeyAction::Operate(KeyOperation::Attach)]
            }
            _ => &[],
        }
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        let mut hints = usual_buttons(self.button());
        if self.stops_series() {
            hints.insert(0, (KeyAction::Withdraw, "stop the series"));
        }
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        Some(match action {
            KeyAction::Accept if self.is_repeated(context) => {
                self.shown_at = Some(context.instant);
                NotConfirmed::SecondQuestion.report()
            }
            // Enter may belong to the `y` that has answered the first question.
            KeyAction::Open if self.is_repeated(context) && self.drawn.is_none() => Vec::new(),
            KeyAction::Accept => self.accept(context),
            KeyAction::Open if self.is_accept_selected => self.accept(context),
            KeyAction::Open | KeyAction::Back => self.cancel(),
            KeyAction::Withdraw if self.question == Question::StopSeries || self.stops_series() => {
                vec![
                    Effect::Close,
                    Command::StopSeries { cluster: context.settings.cluster }.into(),
                ]
            }
            KeyAction::Withdraw => {
                let cluster = context.settings.cluster;
                let withdraw = match self.shown_change.as_ref().and_then(WaitingChange::taken_out) {
                    Some(droplet) => Command::WithdrawTakeOut { cluster, droplet },
                    None => Command::Withdraw { cluster },
                };
                vec![Effect::Close, withdraw.into()]
            }
            KeyAction::SwitchButton => {
                self.is_accept_selected = !self.is_accept_selected && self.drawn.is_some();
                Vec::new()
            }
            _ => {
                self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?;
                Vec::new()
            }
        })
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let dialog = self.next_dialog(context);
        self.shown_at.get_or_insert(context.instant);
        if self.drawn.as_ref().is_some_and(|drawn| drawn.effect != dialog.effect) {
            self.changed_at = Some(context.instant);
            self.is_accept_selected = false;
        }

        self.shown_change = self.question.blocked_by(context).cloned();

        let lines = dialog.lines(context);
        let full_width = if dialog.requests.is_empty() { WIDTH } else { WIDTH_WITH_REQUESTS };
        let size = size_for(&lines, full_width.min(area.width.saturating_sub(2)));
        let border = boxed_panel(context.theme(), dialog.title.clone().bold());
        let [text, buttons] = draw_frame(frame, area, context, border, size);
        scrolled_text(frame, text, context, &lines, &mut self.scroll);

        self.drawn = Some(dialog);
        let selected = if self.is_accept_selected { KeyAction::Accept } else { KeyAction::Back };
        draw_buttons(frame, buttons, context, &usual_buttons(self.button()), Some(selected));
    }
}
