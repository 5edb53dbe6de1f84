//! The dialog that confirms a change. Its title is a question, and `y` does what it asks, or says
//! why it cannot. Options are checkboxes, and so is anything that the user has to accept first.
//! "Cancel" is preselected.

mod question;
mod quit;
mod release;
mod series;
mod text;

use std::time::Instant;

pub use question::Question;
use question::{ConfirmedEffect, Dialog, Ticks};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
pub use series::{RunRequest, SeriesRequest, confirm_reboot};
use text::advise_protection;
pub(super) use text::{opposite_advice, warnings};

use super::ResizeDialog;
use super::dialog::{
    BoxKind, Checkbox, DialogFrame, Guard, Ignored, WIDTH, WIDTH_WITH_REQUESTS, tick_action,
};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Kind};
use crate::control::worker::Command;
use crate::model::cluster::DropletId;
use crate::tui::status::removal::OwnRemoval;
use crate::tui::view::{Context, Effect, Hint, Target, Task, View};
use crate::tui::widgets::{PAGE_ROWS, boxed_panel, scrolled};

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
    /// Whether a warning has arisen while the change was waiting, so that it is asked about again.
    has_new_warning: bool,
    ticks: Ticks,
    /// The selected box, unless that is the first one.
    selected_box: Option<BoxKind>,
    selected_button: KeyAction,
    scroll: u16,
    guard: Guard<ConfirmedEffect>,
    /// The dialog as it was last drawn.
    drawn: Option<Dialog>,
    /// The state for which it was last drawn, unless a box has changed since.
    drawn_generation: Option<u64>,
    has_more_text: bool,
}

impl Confirm {
    pub fn new(question: Question) -> Self {
        Self {
            question,
            has_new_warning: false,
            ticks: Ticks::new(),
            selected_box: None,
            selected_button: KeyAction::Back,
            scroll: 0,
            guard: Guard::new(),
            drawn: None,
            drawn_generation: None,
            has_more_text: false,
        }
    }

    /// Asks again because of a new warning. No key has opened it, so a `y` may be meant for another.
    pub fn again(question: Question, now: Instant) -> Self {
        let mut confirm = Self { has_new_warning: true, ..Self::new(question) };
        confirm.guard.delay(Ignored::Changed, now);
        confirm
    }

    /// Lets a box start ticked, if the dialog has it.
    #[must_use]
    pub(super) fn with_tick(mut self, kind: BoxKind) -> Self {
        self.ticks.insert(kind, true);
        self
    }

    /// Plans on the present state, and notices if that has changed the plan.
    fn plan(&mut self, context: &Context) -> Dialog {
        let mut dialog = self.question.explain(&self.ticks, context);
        if self.has_new_warning && dialog.button.is_some() {
            let label = "accept the warning that arose during the wait";
            dialog.boxes.insert(0, Checkbox::required(BoxKind::NewWarning, label));
        }
        for checkbox in dialog.boxes.iter_mut().filter(|checkbox| checkbox.is_required) {
            checkbox.is_ticked = self.ticks.get(&checkbox.kind) == Some(&true);
        }

        if self.guard.follow(dialog.effect.clone(), context) {
            self.selected_button = KeyAction::Back;
        }
        dialog
    }

    /// Returns the dialog for this frame. Planning a series of many droplets takes too long for each
    /// key, and only a new state or a box changes it.
    fn next_dialog(&mut self, context: &Context) -> Dialog {
        let generation = self.drawn_generation.replace(context.state.generation);
        if matches!(self.question, Question::Series(_) | Question::Run(_))
            && generation == self.drawn_generation
            && let Some(drawn) = self.drawn.take()
        {
            return drawn;
        }

        let dialog = self.plan(context);
        if dialog.needs_reading && self.drawn.is_none() {
            self.guard.delay(Ignored::JustOpened, context.instant);
        }
        dialog
    }

    /// Does what the button says, unless the user cannot have read what it does.
    fn accept(&mut self, context: &Context) -> Vec<Effect> {
        let dialog = self.plan(context);
        // The next frame has to show this plan.
        self.drawn_generation = None;

        let mut obstacle = None;
        if dialog.button.is_none() {
            obstacle = Some(Ignored::Impossible);
        } else if let Some(missing) = dialog.boxes.iter().find(|checkbox| checkbox.is_missing()) {
            self.selected_box = Some(missing.kind);
            obstacle = Some(Ignored::NotTicked);
        }
        if !self.guard.admits(obstacle, context) {
            return Vec::new();
        }

        let mut effects = vec![Effect::Close];
        effects.extend(dialog.effect.tasks.into_iter().map(Effect::from));
        effects
    }

    fn withdraw(&self, context: &Context) -> Vec<Effect> {
        let command = match self.drawn.as_ref().and_then(|drawn| drawn.withdrawal.as_ref()) {
            Some((_, command)) => command.clone(),
            None if self.question == Question::StopSeries => {
                Command::StopSeries { cluster: context.settings.cluster }
            }
            None => return Vec::new(),
        };
        vec![Effect::Close, command.into()]
    }

    fn cancel(&self) -> Vec<Effect> {
        let is_change = self.question != Question::Quit
            && self.drawn.as_ref().is_some_and(|drawn| drawn.button.is_some());
        let mut effects = vec![Effect::Close];
        if is_change {
            effects.push(Effect::info("Cancelled. Nothing was changed"));
        }
        effects
    }

    fn boxes(&self) -> &[Checkbox] {
        self.drawn.as_ref().map_or(&[], |drawn| &drawn.boxes)
    }

    fn selected_index(&self) -> usize {
        self.boxes().iter().position(|it| Some(it.kind) == self.selected_box).unwrap_or(0)
    }

    fn select_box(&mut self, index: usize) {
        if let Some(checkbox) = self.boxes().get(index) {
            self.selected_box = Some(checkbox.kind);
        }
    }

    fn toggle(&mut self, index: usize, context: &Context) {
        let Some(checkbox) = self.drawn.as_mut().and_then(|it| it.boxes.get_mut(index)) else {
            return;
        };
        checkbox.is_ticked = !checkbox.is_ticked;
        self.ticks.insert(checkbox.kind, checkbox.is_ticked);
        self.selected_box = Some(checkbox.kind);
        self.selected_button = KeyAction::Back;
        self.drawn_generation = None;
        self.guard.expect_change();
        self.guard.delay(Ignored::JustTicked, context.instant);
    }

    fn select_other_button(&mut self) {
        let buttons = self.drawn.as_ref().map_or_default(Dialog::buttons);
        let mut actions = buttons.into_iter().map(|(action, _)| action);
        self.selected_button =
            actions.find(|action| *action != self.selected_button).unwrap_or(KeyAction::Back);
    }
}

impl View for Confirm {
    fn key_context(&self) -> KeyContext {
        KeyContext::Dialog
    }

    /// A key that the dialog has no use for shows that text is typed. The key that has opened it may
    /// be pressed twice, however.
    fn borrowed_keys(&self) -> Vec<KeyAction> {
        let mut keys = match self.question {
            Question::StopSeries => vec![KeyAction::Withdraw],
            Question::Replace(_) => vec![KeyAction::Replace],
            Question::PutBack(_) | Question::Operate(Change::Attach(_)) => {
                vec![KeyAction::Operate(KeyOperation::Attach)]
            }
            _ => Vec::new(),
        };
        if self.drawn.as_ref().is_some_and(|drawn| drawn.withdrawal.is_some()) {
            keys.push(KeyAction::Withdraw);
        }
        if !self.boxes().is_empty() {
            keys.push(KeyAction::Tick);
        }
        keys
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = self.drawn.as_ref().map_or_default(Dialog::buttons);
        if !self.boxes().is_empty() {
            hints.push((tick_action(context), KeyAction::Tick.label()));
        }
        if self.boxes().len() > 1 {
            hints.extend([(KeyAction::Up, "other box"), (KeyAction::Down, "other box")]);
        }
        if self.has_more_text {
            hints.push((KeyAction::PageDown, "scroll"));
        }
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let index = self.selected_index();
        let box_count = self.boxes().len();
        match action {
            KeyAction::Open if self.selected_button != KeyAction::Back => {
                return self.handle_key(self.selected_button, context);
            }
            _ if box_count > 0 && action == tick_action(context) => self.toggle(index, context),
            KeyAction::Accept => return Some(self.accept(context)),
            KeyAction::Open if self.guard.expects_enter(context) => {}
            KeyAction::Open | KeyAction::Back => return Some(self.cancel()),
            KeyAction::Withdraw => return Some(self.withdraw(context)),
            KeyAction::QuitNow if self.question == Question::Quit => {
                return Some(vec![Task::Quit.into()]);
            }
            KeyAction::SwitchButton => self.select_other_button(),
            KeyAction::Up if box_count > 1 => self.select_box(index.saturating_sub(1)),
            KeyAction::Down if box_count > 1 => self.select_box(index + 1),
            _ => self.scroll = scrolled(self.scroll, action, PAGE_ROWS)?,
        }
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        if let Target::Row(index) = target
            && let Ok(index) = usize::try_from(index)
        {
            self.toggle(index, context);
        }
        Vec::new()
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let dialog = self.next_dialog(context);
        let buttons = dialog.buttons();
        if buttons.iter().all(|(action, _)| *action != self.selected_button) {
            self.selected_button = KeyAction::Back;
        }
        let selected_box = dialog.boxes.iter().position(|it| Some(it.kind) == self.selected_box);

        let shown = DialogFrame {
            border: boxed_panel(context.theme(), dialog.title.clone().bold()),
            width: if dialog.requests.is_empty() { WIDTH } else { WIDTH_WITH_REQUESTS },
            min_height: 0,
            lines: &dialog.lines(context),
            boxes: &dialog.boxes,
            selected_box: selected_box.unwrap_or(0),
            ignored: self.guard.ignored(),
            buttons: &buttons,
            selected_button: Some(self.selected_button),
        };
        self.has_more_text = shown.draw(frame, area, context, &mut self.scroll).has_more_text;
        self.guard.record_frame();
        self.drawn = Some(dialog);
    }
}
