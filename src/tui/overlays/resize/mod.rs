//! The dialog for the number of droplets. Like every confirmation, it only confirms the plan that
//! it has drawn. If the plan changes without the user's input, the dialog briefly ignores answers
//! so that the new plan can be read.

mod choice;
mod keep;
mod proposal;
mod text;

use std::cmp::Ordering;
use std::mem;

use choice::{Choice, Start, Wanted};
use keep::Keep;
use proposal::{Consent, Proposal, ProposedAction};
use ratatui::Frame;
use ratatui::layout::Rect;
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Block;
use text::Text;

use super::dialog::{
    BoxKind, Checkbox, DialogArea, DialogFrame, Guard, Ignored, WIDTH, WIDTH_WITH_REQUESTS,
    count_rows, tick_action, usual_buttons, warning,
};
use super::{LimitsDialog, confirm_replacement};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Plan, Resize, Selection};
use crate::control::worker::Command;
use crate::model::cluster::DropletId;
use crate::model::policy::Refusal;
use crate::tui::view::{Context, Effect, Hint, Target, View};
use crate::tui::widgets::{boxed_panel, note, scrolled};
use crate::util::amount::plural;

const MORE: KeyAction = KeyAction::Operate(KeyOperation::Up);
const FEWER: KeyAction = KeyAction::Operate(KeyOperation::Down);

pub struct ResizeDialog {
    choice: Choice,
    /// Why the dialog has opened by itself, until the user changes the number.
    reason: Option<String>,
    /// The button that Enter presses. There is none after the user has changed the number, because
    /// Enter then ends the typing, and must neither confirm nor discard it.
    selected: Option<KeyAction>,
    scroll: u16,
    guard: Guard<Consent>,
    /// The plan whose jobs the user has allowed to be interrupted.
    interruptible: Option<Consent>,
    drawn: Option<Drawn>,
    needs_frame: bool,
    /// The clone that the drawn refusal advises to delete with the key for a replacement.
    taken_out: Option<DropletId>,
}

/// What the last frame showed.
struct Drawn {
    consent: Consent,
    /// Whether names of droplets to delete are further down than the user has scrolled.
    hides_names: bool,
    /// Whether the text is longer than the dialog.
    has_more_text: bool,
    height: u16,
    text_height: u16,
}

impl ResizeDialog {
    fn new(wanted: Wanted, chosen: Vec<DropletId>) -> Self {
        let choice = Choice::new(wanted, chosen);
        Self {
            // A slow link delivers `u` and `y` together.
            needs_frame: !choice.may_delete,
            taken_out: None,
            choice,
            reason: None,
            selected: Some(KeyAction::Back),
            scroll: 0,
            guard: Guard::new(),
            interruptible: None,
            drawn: None,
        }
    }

    /// Returns `None` for a change that is not about the number of droplets.
    pub fn of_change(change: &Change) -> Option<Self> {
        Some(match change {
            Change::Up(clones) => Self::new(Wanted::More(*clones), Vec::new()),
            Change::Down(Selection::Count(clones)) => Self::new(Wanted::Fewer(*clones), Vec::new()),
            Change::Down(Selection::Droplets(ids)) => Self::new(Wanted::WithoutChosen, ids.clone()),
            _ => return None,
        })
    }

    /// Starts with the selected clone, unless that one is leaving already.
    pub fn one_fewer(selected: Option<DropletId>, context: &Context) -> Self {
        let mut chosen = Vec::from_iter(selected);
        if let Some(start) = Start::of(context.cluster) {
            chosen.retain(|id| start.has(*id));
        }
        Self::new(Wanted::Fewer(1), chosen)
    }

    /// Returns why the dialog would refuse another droplet, if it would.
    pub fn refusal_of_addition(context: &Context) -> Option<Refusal> {
        Start::of(context.cluster)?.expected.plan_addition(1).err()
    }

    pub fn serving(count: usize) -> Self {
        Self::new(Wanted::Serving(count), Vec::new())
    }

    /// Asks again for a change that was not started, unless the cluster has passed its number.
    pub fn again(dropped: &Resize, context: &Context) -> Option<Self> {
        let start = Start::of(context.cluster)?;
        if start.waiting.is_some() {
            return None;
        }

        let mut dialog = Self::new(Wanted::Exactly(dropped.count), Vec::new());
        let has_changed = match &dropped.change {
            Change::Up(clones) if start.count < dropped.count => {
                dialog.choice.may_delete = false;
                dialog.choice.keeps = dropped.keep.is_some();
                start.count + clones != dropped.count
            }
            Change::Down(Selection::Droplets(ids)) if start.count > dropped.count => {
                dialog.choice.chosen = ids.iter().copied().filter(|id| start.has(*id)).collect();
                dialog.choice.chosen.len() < ids.len() || start.count != dropped.count + ids.len()
            }
            _ => return None,
        };

        let activity = dropped.change.kind().words().activity;
        let droplets = plural(dropped.count, "droplet");
        let cause = if has_changed { ": the cluster has changed" } else { "" };
        dialog.reason = Some(format!("{activity} to {droplets} was not started{cause}"));
        // The first plan counts as a change, since the user does not expect a question.
        dialog.guard.follow(Consent::Nothing, context);
        Some(dialog)
    }

    /// Plans on the current state, and notices if that has changed the plan.
    fn propose<'a>(&mut self, context: &Context<'a>) -> Option<Proposal<'a>> {
        let proposal = Proposal::new(&self.choice, context);
        if let Some(proposal) = &proposal
            && let Some(plan) = proposal.plan()
            && !proposal.start.expected.lacks_id(plan)
        {
            self.choice.fix(plan.existing().iter().map(|clone| clone.droplet), &proposal.start);
        }

        let consent = proposal.as_ref().map_or_default(Proposal::consent);
        if self.guard.follow(consent, context) {
            self.deselect_accept();
        }
        proposal
    }

    fn deselect_accept(&mut self) {
        if self.selected == Some(KeyAction::Accept) {
            self.selected = Some(KeyAction::Back);
        }
    }

    /// Returns the box of a plan. Only an addition can be kept, and only a removal interrupts jobs.
    fn checkbox(&self, proposal: &Proposal) -> Option<Checkbox> {
        if let Keep::Possible(limits) = proposal.keep {
            let label = format!("Keep at least {} for an hour", limits.min);
            return Some(Checkbox::option(BoxKind::KeepDroplets, label, proposal.kept.is_some()));
        }
        if proposal.button().is_none() || !proposal.plan().is_some_and(Plan::interrupts_jobs) {
            return None;
        }
        let mut checkbox = Checkbox::for_jobs();
        checkbox.is_ticked = self.interruptible == Some(proposal.consent());
        Some(checkbox)
    }

    fn present_checkbox(&self, context: &Context) -> Option<Checkbox> {
        self.checkbox(&Proposal::new(&self.choice, context)?)
    }

    fn toggle(&mut self, context: &Context) {
        let Some(checkbox) = self.present_checkbox(context) else { return };
        // Keeping an addition does no harm, so it needs no time to be read.
        if checkbox.kind == BoxKind::KeepDroplets {
            return self.adjust(KeyAction::Tick, context);
        }
        let Some(drawn) = &self.drawn else { return };
        self.interruptible = checkbox.is_missing().then(|| drawn.consent.clone());
        self.deselect_accept();
        self.guard.expect_change();
        self.guard.delay(Ignored::JustTicked, context.instant);
    }

    /// Handles a key that changes the plan.
    fn adjust(&mut self, action: KeyAction, context: &Context) {
        let Some(proposal) = self.propose(context) else { return };
        let Proposal { start, number, .. } = &proposal;
        // The number goes one step beyond a limit, so that the dialog can name that limit.
        let is_too_high = proposal.limit().is_some() && *number > start.count;
        let is_too_low = proposal.limit().is_some() && *number < start.count;
        let lowest = if self.choice.may_delete { 1 } else { start.count };
        let is_unexpected = self.reason.is_some() && self.guard.running_delay(context).is_some();

        match action {
            // The user may not have noticed the question, and expects to add a droplet.
            MORE if self.reason.is_some() => self.choice = Choice::new(Wanted::More(1), Vec::new()),
            // The user may still be moving through the list behind the question.
            KeyAction::Increase | KeyAction::Decrease if is_unexpected => return,
            MORE | KeyAction::Increase if !is_too_high => self.choice.step_to(number + 1, start),
            FEWER | KeyAction::Decrease if is_too_high => {
                self.choice.step_to(proposal.count_after(), start);
            }
            FEWER | KeyAction::Decrease if !is_too_low && *number > lowest => {
                self.choice.step_to(number - 1, start);
            }
            KeyAction::Digit(digit) => self.choice.type_digit(digit),
            KeyAction::EraseDigit => {
                self.choice.wanted = Wanted::Typed(proposal.shown_number() / 10);
            }
            KeyAction::Tick => self.choice.keeps = !self.choice.keeps,
            _ => return,
        }
        self.choice.chosen.retain(|id| start.has(*id));
        self.reason = None;
        self.selected = None;

        self.guard.expect_change();
        self.propose(context);
        // Keys that arrive all at once, such as pasted text, must not delete a droplet.
        self.needs_frame = self.drawn.is_some() || !self.choice.may_delete;
    }

    /// Does what the button says, unless the user cannot have read what it does.
    fn accept(&mut self, context: &Context) -> Vec<Effect> {
        let proposal = self.propose(context).filter(|proposal| proposal.button().is_some());
        let obstacle = match &proposal {
            None => Some(Ignored::Impossible),
            Some(it) if self.checkbox(it).is_some_and(|checkbox| checkbox.is_missing()) => {
                Some(Ignored::NotTicked)
            }
            Some(_) => None,
        };
        if !self.guard.admits(obstacle, context) {
            return Vec::new();
        }

        if let Some(drawn) = &self.drawn
            && drawn.hides_names
        {
            self.scroll = self.scroll.saturating_add(drawn.text_height);
            return vec![Effect::info("It also deletes these")];
        }
        send(proposal.and_then(|proposal| proposal.resize()), context)
    }

    fn press_selected(&mut self, context: &Context) -> Vec<Effect> {
        let button = Proposal::new(&self.choice, context).and_then(|proposal| proposal.button());
        match (self.selected, button) {
            (Some(KeyAction::Accept), _) => self.accept(context),
            _ if self.guard.expects_enter(context) => Vec::new(),
            (None, Some(label)) => vec![Effect::info(explain_confirmation(label, context))],
            (Some(_), _) | (None, None) => self.cancel(context),
        }
    }

    fn cancel(&self, context: &Context) -> Vec<Effect> {
        let mut effects = vec![Effect::Close];
        if context.cluster.waiting_resize().is_some() {
            effects.push(Effect::info("The earlier change is still waiting"));
        } else if self.drawn.as_ref().is_some_and(|drawn| drawn.consent != Consent::Nothing) {
            effects.push(Effect::info("Cancelled. Nothing was changed"));
        }
        effects
    }

    fn open_limits(&self, context: &Context) -> Effect {
        Effect::overlay(match Proposal::new(&self.choice, context) {
            Some(proposal) if proposal.exceeds_limits() => {
                LimitsDialog::allowing(proposal.number, context)
            }
            _ => LimitsDialog::new(context),
        })
    }

    /// Returns the lines that the user has to see before a droplet is deleted.
    fn first_lines(&self, text: Option<&Text>, context: &Context) -> Vec<Line<'static>> {
        let Some(text) = text else { return vec!["The cluster is still being read.".into()] };
        let mut lines = Vec::new();
        if let Some(reason) = &self.reason {
            lines.extend([warning(reason.clone(), context), Line::default()]);
        }
        lines.extend(text.consequences());
        lines
    }
}

impl View for ResizeDialog {
    fn key_context(&self) -> KeyContext {
        KeyContext::Number
    }

    fn borrowed_keys(&self) -> Vec<KeyAction> {
        if self.taken_out.is_some() { vec![KeyAction::Replace] } else { Vec::new() }
    }

    fn take_frame_request(&mut self) -> bool {
        mem::take(&mut self.needs_frame)
    }

    fn hints(&self, context: &Context) -> Vec<Hint> {
        let mut hints = vec![(KeyAction::Back, "close")];
        let Some(proposal) = Proposal::new(&self.choice, context) else { return hints };
        if let Some(label) = proposal.button() {
            hints = vec![(KeyAction::Accept, label), (KeyAction::Back, "cancel")];
        }

        if self.drawn.as_ref().is_some_and(|drawn| drawn.has_more_text) {
            hints.push((KeyAction::PageDown, "scroll"));
        }
        hints.extend([MORE, FEWER, KeyAction::AnyDigit].map(KeyAction::hint));
        if proposal.start.waiting.is_some() && proposal.consent() != Consent::Withdrawal {
            hints.push(KeyAction::Withdraw.hint());
        }
        if self.checkbox(&proposal).is_some() {
            hints.push((tick_action(context), KeyAction::Tick.label()));
        }
        hints.push(KeyAction::Limits.hint());
        hints
    }

    fn handle_key(&mut self, action: KeyAction, context: &Context) -> Option<Vec<Effect>> {
        let page = self.drawn.as_ref().map_or(0, |drawn| drawn.text_height);
        match action {
            _ if action == tick_action(context)
                && (action == KeyAction::Tick || self.selected != Some(KeyAction::Accept))
                && self.present_checkbox(context).is_some() =>
            {
                self.toggle(context);
            }
            KeyAction::Accept => return Some(self.accept(context)),
            KeyAction::Open => return Some(self.press_selected(context)),
            KeyAction::Back => return Some(self.cancel(context)),
            KeyAction::Limits => return Some(vec![self.open_limits(context)]),
            KeyAction::Replace => return Some(vec![confirm_replacement(self.taken_out)]),
            KeyAction::Withdraw if context.cluster.waiting_resize().is_some() => {
                return Some(send(None, context));
            }
            KeyAction::Withdraw => return Some(vec![Effect::info("No change is waiting")]),

            MORE
            | FEWER
            | KeyAction::Increase
            | KeyAction::Decrease
            | KeyAction::Digit(_)
            | KeyAction::EraseDigit => self.adjust(action, context),
            KeyAction::SwitchButton => {
                let selects_accept =
                    self.selected != Some(KeyAction::Accept) && self.drawn.is_some();
                self.selected =
                    Some(if selects_accept { KeyAction::Accept } else { KeyAction::Back });
            }
            _ => self.scroll = scrolled(self.scroll, action, page)?,
        }
        Some(Vec::new())
    }

    fn click(&mut self, target: Target, context: &Context) -> Vec<Effect> {
        if matches!(target, Target::Row(_)) {
            self.toggle(context);
        }
        Vec::new()
    }

    fn draw(&mut self, frame: &mut Frame, area: Rect, context: &Context) {
        let proposal = self.propose(context);
        let proposal = proposal.as_ref();
        self.taken_out = proposal.and_then(Proposal::refused_taken_out);
        let text = proposal.map(|proposal| Text::new(proposal, context));
        let text = text.as_ref();
        let consent = proposal.map_or_default(Proposal::consent);

        // The dialog never shrinks, so that the number stays in its place.
        let min_height = self.drawn.as_ref().map_or(0, |drawn| drawn.height);
        let unchanged = self.drawn.take().filter(|drawn| drawn.consent == consent);
        if unchanged.is_none() {
            self.scroll = 0;
            self.deselect_accept();
        }

        let first_lines = self.first_lines(text, context);
        let lines = [first_lines.clone(), text.map_or_default(Text::details)].concat();
        let button = proposal.and_then(Proposal::button);
        if button.is_none() {
            self.selected = Some(KeyAction::Back);
        }
        let mut buttons = usual_buttons(button);
        if proposal.is_some_and(|it| it.start.waiting.is_some()) && consent != Consent::Withdrawal {
            buttons.push(KeyAction::Withdraw.hint());
        }

        let checkbox = proposal.and_then(|proposal| self.checkbox(proposal));
        let shown = DialogFrame {
            border: border(proposal, text, context),
            width: if text.is_some_and(Text::lists_requests) { WIDTH_WITH_REQUESTS } else { WIDTH },
            min_height,
            lines: &lines,
            boxes: checkbox.as_slice(),
            selected_box: 0,
            ignored: self.guard.ignored(),
            buttons: &buttons,
            selected_button: self.selected,
        };
        let DialogArea { height, text: body, has_more_text } =
            shown.draw(frame, area, context, &mut self.scroll);
        self.guard.record_frame();

        let last_row = usize::from(self.scroll) + usize::from(body.height);
        let hides_names = proposal.is_some_and(|proposal| proposal.removed() > 0)
            && count_rows(&first_lines, body.width) > last_row
            && unchanged.is_none_or(|drawn| drawn.hides_names);
        self.drawn =
            Some(Drawn { consent, hides_names, has_more_text, height, text_height: body.height });
    }
}

fn send(resize: Option<Resize>, context: &Context) -> Vec<Effect> {
    vec![Effect::Close, Command::Resize { cluster: context.settings.cluster, resize }.into()]
}

fn explain_confirmation(label: &str, context: &Context) -> String {
    let key = |action| context.first_key(KeyContext::Number, action);
    match key(KeyAction::Accept).as_str() {
        "" => format!(
            "Press {} and {} to {label}",
            key(KeyAction::SwitchButton),
            key(KeyAction::Open)
        ),
        accept => format!("Press {accept} to {label}"),
    }
}

fn border(proposal: Option<&Proposal>, text: Option<&Text>, context: &Context) -> Block<'static> {
    let theme = context.theme();
    let cluster = context.cluster;
    let limits = format!("{} to {} allowed", cluster.policy.min, cluster.policy.max);
    let style = if text.is_some_and(Text::is_dangerous) { theme.error } else { theme.label };
    let action = match proposal.map(|proposal| proposal.number.cmp(&proposal.start.count)) {
        Some(Ordering::Greater) => MORE.title(),
        Some(Ordering::Less) => FEWER.title(),
        Some(Ordering::Equal) | None => "Scale".to_owned(),
    };
    let title = if proposal.is_some_and(|it| matches!(it.step, ProposedAction::Withdraw)) {
        "Withdraw the waiting change?".to_owned()
    } else {
        format!("{action} {}?", cluster.spec.name)
    };
    boxed_panel(theme, title.bold())
        .title(note(Span::styled(limits, theme.label)))
        .border_style(style)
}
