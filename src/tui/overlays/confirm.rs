//! Confirmations. Each one says exactly what happens, and only that can be confirmed: keys that
//! were typed before it was drawn do not confirm it, and neither do keys that follow a change of
//! the plan too quickly. "Cancel" is preselected.

use std::time::{Duration, Instant};

use ratatui::Frame;
use ratatui::layout::{Constraint, Layout, Rect};
use ratatui::style::Stylize;
use ratatui::text::{Line, Span};
use ratatui::widgets::Padding;

use super::ResizeDialog;
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{
    Change, Kind, Operation, OperationKind, Plan, PlannedDroplets, ReplacementPlan, Selection,
};
use crate::control::worker::{
    ClusterState, Command, ConfirmedReplacement, ConnectionState, WaitingChange,
};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{Advice, DropletId, PROTECT_TAG, Urgency};
use crate::model::findings::{Level, Place};
use crate::model::policy::{Refusal, ScalingAction, Warning};
use crate::model::release::{UnneededSnapshot, droplet_names};
use crate::tui::status::removal::{OwnRemoval, RemovalStage};
use crate::tui::status::waiting::{describe_wait, name_change};
use crate::tui::view::{Context, Effect, Hint, Target, Task, View};
use crate::tui::widgets::{
    PAGE_ROWS, boxed_panel, overlay_area, scrollbar, scrolled, scrolled_text, wrap,
};
use crate::util::amount::plural;
use crate::util::text::capitalize;

/// After the plan has changed, it cannot be confirmed for this long.
pub(super) const TIME_TO_READ: Duration = Duration::from_secs(1);

pub(super) const WIDTH: u16 = 76;
pub(super) const WIDTH_WITH_REQUESTS: u16 = 100;

/// The columns of the border and the padding.
pub(super) const FRAME_COLUMNS: u16 = 4;

/// The rows of the border, the padding and the buttons.
pub(super) const FRAME_ROWS: usize = 5;

const STILL_READING: &str = "The cluster is still being read. Try again in a moment";

/// Why a confirmation does not count.
#[derive(Clone, Copy)]
pub(super) enum NotConfirmed {
    NotShown,
    Changed,
    Impossible,
    SecondQuestion,
}

impl NotConfirmed {
    pub(super) fn report(self) -> Vec<Effect> {
        let why = match self {
            Self::NotShown => "the question was not on the screen yet",
            Self::Changed => "the plan has just changed",
            Self::Impossible => "there is nothing to confirm",
            Self::SecondQuestion => "this is a second question",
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
    /// Replace this clone?
    Replace(DropletId),
    /// Replace this clone, although `detach` has protected it? This follows [`Self::Replace`].
    EndProtection(DropletId),
    /// Take back the removal of these clones?
    PutBack(Vec<DropletId>),
    /// Withdraw the change that is waiting?
    Withdraw,
    /// Quit, although something stops with the program?
    Quit,
}

impl Question {
    /// Returns true if it opens as soon as another question has been answered.
    fn is_second(&self) -> bool {
        matches!(self, Self::InterruptJobs(_) | Self::EndProtection(_))
    }

    /// Returns true if a change that is waiting stands in its way. A rollback takes its place.
    fn needs_queue(&self) -> bool {
        match self {
            Self::Operate(change) | Self::InterruptJobs(change) => {
                let is_rollback = change.kind().id() == Kind::Deploy && change.is_urgent();
                !change.kind().id().needs_no_lock() && !is_rollback
            }
            Self::Replace(_) | Self::EndProtection(_) | Self::Withdraw => true,
            Self::PutBack(_) | Self::Quit => false,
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
    /// What happens, for the user.
    text: String,
    warnings: Vec<String>,
    /// What is good to know, after the warnings.
    remarks: String,
    /// The API requests, in a dry run.
    requests: Vec<String>,
    button: Option<&'static str>,
    effect: ConfirmedEffect,
}

impl Dialog {
    fn lines(&self, context: &Context) -> Vec<Line<'static>> {
        let theme = context.theme();
        let plain = |text: &str| Line::from(text.to_owned());
        let mut lines: Vec<Line> = self.text.lines().map(plain).collect();

        if !self.warnings.is_empty() {
            lines.push(Line::default());
        }
        for warning in &self.warnings {
            lines.push(Line::from(vec![Span::styled("! ", theme.warning), warning.clone().into()]));
        }
        if !self.remarks.is_empty() {
            lines.extend([Line::default(), Line::styled(self.remarks.clone(), theme.label)]);
        }
        lines = lines.into_iter().map(|line| context.highlight(line)).collect();
        if !self.requests.is_empty() {
            lines.extend([Line::default(), "These API requests would be sent:".bold().into()]);
            lines.extend(self.requests.iter().flat_map(|request| request.lines()).map(plain));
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
        None => Effect::Toast(Level::Info, "Select a droplet first".to_owned()),
    }]
}

/// Asks whether to replace the selected clone.
pub fn confirm_replacement(droplet: Option<DropletId>) -> Effect {
    match droplet {
        Some(id) => Effect::overlay(Confirm::new(Question::Replace(id))),
        None => Effect::Toast(Level::Info, "Select a clone first".to_owned()),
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
    /// Whether it was last drawn with the waiting change in place of its question.
    shows_waiting_change: bool,
    scroll: u16,
    /// The dialog as it was last drawn.
    drawn: Option<Dialog>,
    changed_at: Option<Instant>,
    /// When it was first drawn, or last refused a repeated answer.
    shown_at: Option<Instant>,
}

impl Confirm {
    pub fn new(question: Question) -> Self {
        Self {
            question,
            is_accept_selected: false,
            shows_waiting_change: false,
            scroll: 0,
            drawn: None,
            changed_at: None,
            shown_at: None,
        }
    }

    /// Like [`Self::new`], for a question that no key has opened. A `y` may be meant for another.
    pub fn unexpected(question: Question, now: Instant) -> Self {
        Self { changed_at: Some(now), ..Self::new(question) }
    }

    fn describe_effect(&self, context: &Context) -> Dialog {
        if self.question.needs_queue()
            && let Some(dialog) = explain_waiting(context)
        {
            return dialog;
        }

        let mut dialog = match &self.question {
            Question::Withdraw => {
                let text = "No change is waiting any more.".to_owned();
                Dialog { title: "Withdraw".to_owned(), text, ..Dialog::default() }
            }
            Question::Operate(change) => explain_operation(context, change),
            Question::InterruptJobs(change) => interrupt_jobs(context, change),
            Question::Replace(id) => explain_replacement(context, *id),
            Question::EndProtection(id) => end_protection(context, *id),
            Question::PutBack(ids) => explain_put_back(context, ids),
            Question::Quit => return quit(context),
        };

        // A dialog without a button does nothing that could be refused.
        let refusal = if dialog.button.is_some() { context.state.refusal() } else { None };
        if let Some(refusal) = &refusal {
            dialog.button = None;
            dialog.warnings.insert(0, capitalize(&refusal.to_string()));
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

        let ConfirmedEffect { tasks, next, .. } = dialog.effect;
        if let Some(question) = next {
            return vec![Effect::overlay(Self::new(question))];
        }
        std::iter::once(Effect::Close).chain(tasks.into_iter().map(Effect::from)).collect()
    }

    /// Returns true while the key or the click that has answered the first question could also
    /// answer this one.
    fn is_repeated(&self, context: &Context) -> bool {
        self.question.is_second()
            && self.shown_at.is_none_or(|at| context.time_since(at) < TIME_TO_READ)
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

    /// A hurried user presses the key twice, which must not close the dialog as text would.
    fn borrowed_keys(&self) -> &'static [KeyAction] {
        match self.question {
            _ if self.shows_waiting_change => &[KeyAction::Withdraw],
            Question::PutBack(_) | Question::Operate(Change::Attach(_)) => {
                &[KeyAction::Operate(KeyOperation::Attach)]
            }
            _ => &[],
        }
    }

    fn hints(&self, _context: &Context) -> Vec<Hint> {
        match self.button() {
            Some(label) => vec![(KeyAction::Accept, label), (KeyAction::Back, "cancel")],
            None => vec![(KeyAction::Back, "close")],
        }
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
            KeyAction::Withdraw => {
                let cluster = context.settings.cluster;
                vec![Effect::Close, Command::Withdraw { cluster }.into()]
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
        let theme = context.theme();
        let dialog = self.describe_effect(context);
        self.shown_at.get_or_insert(context.instant);
        if self.drawn.as_ref().is_some_and(|drawn| drawn.effect != dialog.effect) {
            self.changed_at = Some(context.instant);
            self.is_accept_selected = false;
        }

        self.shows_waiting_change =
            self.question.needs_queue() && context.cluster.waiting.is_some();

        let lines = dialog.lines(context);
        let full_width = if dialog.requests.is_empty() { WIDTH } else { WIDTH_WITH_REQUESTS };
        let width = full_width.min(area.width.saturating_sub(2));
        let text_width = width.saturating_sub(FRAME_COLUMNS);
        let rows: usize = lines.iter().map(|line| wrap(line, text_width).len()).sum();
        let height = u16::try_from(rows + FRAME_ROWS).unwrap_or(u16::MAX).min(area.height);

        let area = overlay_area(frame, context, area, (width, height));
        let block =
            boxed_panel(theme, dialog.title.clone().bold()).padding(Padding::new(1, 1, 1, 0));
        let inner = block.inner(area);
        frame.render_widget(block, area);

        let [text, _, buttons] =
            Layout::vertical([Constraint::Fill(1), Constraint::Length(1), Constraint::Length(1)])
                .areas(inner);
        let total = scrolled_text(frame, text, &lines, &mut self.scroll);
        scrollbar(frame, theme, text, self.scroll.into(), text.height.into(), total);
        self.drawn = Some(dialog);
        let selected = if self.is_accept_selected { Button::Accept } else { Button::Cancel };
        draw_buttons(frame, buttons, context, self.button(), Some(selected));
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Button {
    Accept,
    Cancel,
}

impl Button {
    fn action(self) -> KeyAction {
        match self {
            Self::Accept => KeyAction::Accept,
            Self::Cancel => KeyAction::Back,
        }
    }
}

/// Draws "Cancel" and the button that confirms, or only "Close" if there is none.
pub(super) fn draw_buttons(
    frame: &mut Frame,
    area: Rect,
    context: &Context,
    button: Option<&str>,
    selected: Option<Button>,
) {
    let theme = context.theme();
    let buttons_from_right = match button {
        Some(label) => {
            let key = context.first_key(KeyContext::Dialog, KeyAction::Accept);
            let label = capitalize(label);
            let accept = if key.is_empty() { label } else { format!("{label} ({key})") };
            vec![(KeyAction::Accept, accept), (KeyAction::Back, "Cancel".to_owned())]
        }
        None => vec![(KeyAction::Back, "Close".to_owned())],
    };

    let mut right = area.right();
    for (action, label) in buttons_from_right {
        let is_selected = selected.map(Button::action) == Some(action);
        // Brackets show the selected button where colours cannot.
        let text = if is_selected { format!("[ {label} ]") } else { format!("  {label}  ") };
        let width = u16::try_from(text.len()).unwrap_or(0);
        let place = Rect {
            x: right.saturating_sub(width).max(area.x),
            width: width.min(area.width),
            ..area
        };
        let span =
            if is_selected { Span::styled(text, theme.selected).bold() } else { text.bold() };
        frame.render_widget(span, place);
        context.target(place, Target::Press(action));
        right = place.x.saturating_sub(1);
    }
}

/// Plans an operation, or explains why that is impossible at the moment.
fn plan(context: &Context, change: &Change) -> Result<Plan, String> {
    let situation = context.cluster.situation().ok_or(STILL_READING)?;
    // Pauses and limits do not have to wait.
    let plan = if change.kind().id().needs_no_lock() {
        context.cluster.plan_change(change).ok_or(STILL_READING)?
    } else {
        situation.plan_in_turn(change)
    };
    plan.map_err(|refusal| context.advise(&context.cluster.explain(&refusal)))
}

fn plan_replacement(context: &Context, id: DropletId) -> Result<ReplacementPlan, String> {
    let situation = context.cluster.situation().ok_or(STILL_READING)?;
    let plan = situation.plan_replacement_in_turn(id);
    plan.map_err(|why| context.advise(&why.explanation(situation.observation)))
}

/// Adds to the effect of a change what it would wait for.
fn with_wait(effect: &Advice, urgency: Urgency, context: &Context) -> String {
    let effect = context.advise(effect);
    match describe_wait(urgency, context) {
        Some(wait) => format!("{effect}\n\n{wait}"),
        None => effect,
    }
}

/// Names the new clones without which the minimum refuses a change. Such a change never goes first.
fn name_needed_clones(change: &Change, context: &Context) -> Option<String> {
    let situation = context.cluster.situation()?;
    let clones = situation.needed_clones(change);
    if clones.is_empty() { None } else { Some(droplet_names(&clones, situation.observation)) }
}

/// Shows the change that is waiting, because there is only room for one.
fn explain_waiting(context: &Context) -> Option<Dialog> {
    let change = context.cluster.waiting.as_ref()?;
    let mut lines =
        vec![format!("You have confirmed this already: {}.", name_change(change, context))];
    if let WaitingChange::Operation(operation) = change
        && let Some(clones) = name_needed_clones(&operation.change, context)
    {
        lines.push(format!("It waits for {clones}, because the minimum needs the droplet."));
    } else {
        lines.extend(describe_wait(change.urgency(), context));
    }

    let key = context.first_key(KeyContext::Number, KeyAction::Withdraw);
    if !key.is_empty() {
        lines.push(format!("Press `{key}` to withdraw it."));
    }
    Some(Dialog {
        title: "A change is waiting".to_owned(),
        text: lines.join("\n\n"),
        ..Dialog::default()
    })
}

fn explain_replacement(context: &Context, id: DropletId) -> Dialog {
    let plan = match plan_replacement(context, id) {
        Ok(plan) => plan,
        Err(why) => {
            let text = context.sentence(&why);
            return Dialog { title: "Replace".to_owned(), text, ..Dialog::default() };
        }
    };

    let mut summary = plan.summary();
    if plan.removes_first() {
        summary.warnings.extend(limit_warning(context, id));
    }
    let confirmed = ConfirmedReplacement {
        droplet: id,
        may_remove_first: plan.removes_first(),
        may_end_protection: plan.ends_protection,
        only_deletes: plan.only_deletes(),
    };
    let replace = Command::Replace { cluster: context.settings.cluster, confirmed };
    let verb = if plan.only_deletes() { "delete" } else { "replace" };
    Dialog {
        title: format!("{}?", capitalize(verb)),
        text: with_wait(&summary.text.effect(), Urgency::Next, context),
        remarks: String::new(),
        warnings: warnings(context, summary.warnings.texts()),
        requests: summary.requests.iter().map(describe_request).collect(),
        button: Some(verb),
        effect: ConfirmedEffect {
            tasks: vec![Task::Send(replace)],
            next: plan.ends_protection.then_some(Question::EndProtection(id)),
            droplets: plan.addition.map(|addition| addition.droplets),
        },
    }
}

fn end_protection(context: &Context, id: DropletId) -> Dialog {
    let dialog = explain_replacement(context, id);
    let Some(plan) = plan_replacement(context, id).ok().filter(|plan| plan.ends_protection) else {
        return dialog;
    };
    Dialog {
        title: "Delete the clone that is out?".to_owned(),
        text: plan.describe_protection(),
        button: Some("delete it"),
        effect: ConfirmedEffect { next: None, ..dialog.effect },
        ..dialog
    }
}

/// Says how to keep a clone that autoscaling or another terminal removes. Waiting would lose it.
fn advise_protection(id: DropletId, context: &Context) -> Option<String> {
    let is_own = OwnRemoval::find(context).is_some_and(|own| own.droplets().contains(&id));
    let observation = context.cluster.observation.as_ref()?;
    let member = observation.member(id)?;
    let is_leaving = match context.cluster.running() {
        Some(operation) => {
            operation.kind.direction == ScalingAction::Down
                && operation.droplets().any(|it| it == id)
        }
        None => member.is_draining() && observation.lock().is_some(),
    };
    if is_own || !is_leaving || !context.cluster.spec.has_load_balancer() {
        return None;
    }
    Some(format!(
        "{} is about to be deleted, and only a removal that you have started here can be \
         taken back.\nTo keep it, run `doctl compute droplet tag {id} --tag-name {PROTECT_TAG}` \
         now, and attach it afterwards.",
        member.droplet.name
    ))
}

fn explain_put_back(context: &Context, ids: &[DropletId]) -> Dialog {
    let refuse = |text| Dialog { title: "Put back".to_owned(), text, ..Dialog::default() };
    if let [id] = ids
        && let Some(advice) = advise_protection(*id, context)
    {
        return refuse(advice);
    }
    let Some(removal) = OwnRemoval::find(context) else {
        return refuse("The scale-down has ended.".to_owned());
    };

    let mut droplets = Vec::new();
    let mut names = Vec::new();
    let mut obstacles = Vec::new();
    for clone in removal.clones().filter(|clone| ids.contains(&clone.id)) {
        let name = clone.name;
        match clone.stage {
            RemovalStage::Waiting | RemovalStage::Reversible => {
                droplets.push(clone.id);
                names.push(name);
            }
            RemovalStage::TooLate => {
                obstacles.push(format!("It is too late for {name}: its shutdown has begun."));
            }
            RemovalStage::Stopped => obstacles.push(format!("The removal of {name} has stopped.")),
        }
    }
    if droplets.is_empty() {
        return refuse(obstacles.join("\n"));
    }

    let place = if names.len() == 1 { "it back where it was" } else { "them back where they were" };
    let put_back = Command::PutBack { cluster: context.settings.cluster, droplets };
    Dialog {
        title: "Put back?".to_owned(),
        text: format!("Stop the removal of {}, and put {place}.", names.join(", ")),
        warnings: obstacles,
        button: Some("put back"),
        effect: ConfirmedEffect { tasks: vec![Task::Send(put_back)], ..ConfirmedEffect::default() },
        ..Dialog::default()
    }
}

/// Returns the warning for a change that the metrics speak against.
pub(super) fn opposite_advice(context: &Context, kind: &OperationKind) -> Option<String> {
    let decision = context.cluster.decision.as_ref()?;
    // A failing droplet makes autoscaling try more, but taking it out is the cure.
    let has_suspect = context.cause().is_some_and(|it| it.kind.place() == Some(Place::Application));
    if has_suspect || !are_opposite(decision.wanted, kind.direction) {
        return None;
    }
    Some(format!("the metrics recommend the opposite: {}", context.cluster.why(decision)))
}

/// Returns the warnings of a plan as sentences, and one more if the API is failing.
pub(super) fn warnings(context: &Context, mut warnings: Vec<String>) -> Vec<String> {
    let cluster = context.cluster;
    if matches!(cluster.connection, ConnectionState::Failing { .. }) {
        warnings.push("the API is failing, so this may be outdated and may not work".to_owned());
    }

    warnings.iter().map(|warning| context.complete(&context.sentence(warning))).collect()
}

fn limit_warning(context: &Context, absent: DropletId) -> Option<Warning> {
    context.cluster.assessment()?.limit_warning(&[absent], context.cluster.observation.as_ref()?)
}

fn are_opposite(wanted: ScalingAction, planned: ScalingAction) -> bool {
    wanted != planned && wanted != ScalingAction::NoChange && planned != ScalingAction::NoChange
}

pub(super) fn describe_request(request: &ApiRequest) -> String {
    let body = request.body.as_ref().map_or_else(String::new, |body| format!("\n{body:#}"));
    format!("{request}{body}")
}

/// Adds the snapshots that a release would delete to its plan, and returns them.
fn add_deleted_snapshots(plan: &mut Plan, context: &Context) -> Vec<UnneededSnapshot> {
    let cluster = context.cluster;
    let snapshots = context.review().and_then(|review| review.snapshots.as_ref());
    let (Some(seen), Some((retention, uses))) = (&cluster.observation, snapshots) else {
        return Vec::new();
    };
    plan.add_deleted_snapshots(uses, retention, seen, (&cluster.spec, &cluster.policy))
}

fn explain_operation(context: &Context, change: &Change) -> Dialog {
    let kind = change.kind();
    let mut plan = match plan(context, change) {
        Ok(plan) => plan,
        Err(why) => {
            return Dialog {
                title: change.title(),
                text: context.sentence(&why),
                ..Dialog::default()
            };
        }
    };

    if let Some(id) = change.absent_droplet() {
        plan.warnings.extend(limit_warning(context, id));
    }
    if context.review().is_some_and(|review| review.has_sticky_sessions) {
        plan.warn_of_sticky_sessions();
    }
    let approved_snapshots = UnneededSnapshot::proofs(&add_deleted_snapshots(&mut plan, context));
    let operation = Operation { approved_snapshots, ..Operation::requested(plan.change.clone()) };

    let remarks = plan.text.remarks.clone().unwrap_or_default();
    let run = Command::Run { cluster: context.settings.cluster, operation };
    let interrupts_jobs = change.question_about_jobs(&context.cluster.spec).is_some();
    let next = interrupts_jobs.then(|| Question::InterruptJobs(change.clone()));

    Dialog {
        title: format!("{}?", change.title()),
        // A plan that needs new clones says itself that it waits for them.
        text: if kind.id().needs_no_lock() || name_needed_clones(change, context).is_some() {
            context.advise(&plan.text.effect())
        } else {
            with_wait(&plan.text.effect(), change.urgency(), context)
        },
        remarks: context.advise(&remarks),
        warnings: warnings(
            context,
            [Vec::from_iter(opposite_advice(context, kind)), plan.warnings.texts()].concat(),
        ),
        requests: plan.requests.iter().map(describe_request).collect(),
        button: Some(kind.button),
        effect: ConfirmedEffect {
            tasks: vec![Task::Send(run)],
            next,
            droplets: Some(plan.droplets),
        },
    }
}

fn interrupt_jobs(context: &Context, change: &Change) -> Dialog {
    let dialog = explain_operation(context, change);
    if dialog.button.is_none() {
        return dialog;
    }
    let Some(title) = change.question_about_jobs(&context.cluster.spec) else { return dialog };

    let effect = ConfirmedEffect { next: None, ..dialog.effect };
    Dialog { title: title.to_owned(), button: Some("interrupt jobs"), effect, ..dialog }
}

/// Says which confirmed change quitting would drop.
fn describe_waiting(cluster: &ClusterState) -> Option<String> {
    let name = &cluster.spec.name;
    if let Some(WaitingChange::Replacement(confirmed)) = cluster.waiting {
        let what = if confirmed.only_deletes { "deletion" } else { "replacement" };
        return Some(format!("A {what} in {name} has not started, and is cancelled."));
    }
    let what = match Change::from(cluster.queued.as_ref()?.change.clone()) {
        Change::Up(clones) => format!("Adding {} to {name}", plural(clones, "droplet")),
        Change::Down(Selection::Droplets(ids)) => {
            format!("Removing {} from {name}", plural(ids.len(), "droplet"))
        }
        _ if cluster.awaited_snapshot().is_some() => return None,
        other => format!("{} of {name}", other.kind().name),
    };
    Some(format!("{what} has not started, and is cancelled."))
}

fn quit(context: &Context) -> Dialog {
    let mut lines = Vec::new();
    for cluster in &context.state.clusters {
        if let Some(name) = cluster.awaited_snapshot() {
            lines.push(format!("Snapshot {name} is still taken, but not released."));
        }
        lines.extend(describe_waiting(cluster));
        let Some(operation) = cluster.running() else { continue };
        let names = if operation.names().is_empty() {
            cluster.spec.name.clone()
        } else {
            operation.names().join(", ")
        };
        let next = if context.state.demo {
            ""
        } else {
            " The next scaling operation, on any machine, finishes it."
        };
        lines.push(format!("{} of {names} stops halfway.{next}", operation.kind.activity));
    }

    if context.state.clusters.iter().any(|cluster| cluster.auto) {
        let elsewhere = if context.state.demo {
            ""
        } else {
            ", unless `dropscale auto --watch` runs elsewhere"
        };
        lines.push(format!("Autoscaling stops{elsewhere}."));
    }
    if lines.is_empty() {
        lines.push("Nothing is running any more.".to_owned());
    }

    let effect = ConfirmedEffect { tasks: vec![Task::Quit], ..ConfirmedEffect::default() };
    let title = "Quit?".to_owned();
    let text = lines.join("\n\n");
    Dialog { title, text, button: Some("quit"), effect, ..Dialog::default() }
}
