//! What the confirmations of a series and of a command say.

use std::num::NonZeroUsize;

use super::question::{Dialog, Ticks};
use super::text::{STILL_READING, box_for_jobs, explain_waiting, warnings};
use super::{Confirm, Question};
use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::Change;
use crate::control::worker::series::{Offer, RollingSeries, RollingWork, SeriesDroplet};
use crate::control::worker::{Command, ConfirmedSeries, SeriesPreview, SeriesState};
use crate::io::cloud::RebootMethod;
use crate::io::ssh::RemoteCommand;
use crate::model::cluster::{Advice, Droplet, DropletId, Observation, format_duration};
use crate::model::policy::Refusal;
use crate::tui::job::{Job, JobKind, STILL_RUNNING};
use crate::tui::marks::DropletChoice;
use crate::tui::overlays::dialog::{BoxKind, Checkbox};
use crate::tui::view::{Context, Effect, Task};
use crate::util::amount::plural;
use crate::util::text::{capitalize, escape};

/// With more droplets, a dialog leaves out those in the middle.
const MAX_NAMES: usize = 24;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeriesRequest {
    pub work: RollingWork,
    pub droplets: DropletChoice,
}

/// A command for some droplets at once.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RunRequest {
    pub command: RemoteCommand,
    pub droplets: DropletChoice,
}

impl SeriesRequest {
    fn of_one(droplet: &Droplet, method: RebootMethod) -> Self {
        let droplets = DropletChoice::Named(vec![droplet.into()]);
        Self { work: RollingWork::Reboot(method), droplets }
    }

    fn line_up(&self, observation: &Observation) -> RollingSeries {
        let chosen = self.droplets.in_order(&self.work, observation);
        let mut series = RollingSeries::line_up(self.work.clone(), &chosen, observation);
        if self.droplets == DropletChoice::All {
            series.name_others(&chosen, observation);
        }
        series
    }
}

/// Asks whether to reboot one droplet. If the load cannot spare it, a clone is offered first.
pub fn confirm_reboot(id: DropletId, context: &Context) -> Effect {
    let method = RebootMethod::Graceful;
    let mut question = Question::Operate(Change::Reboot(id, method));
    if let Some(observation) = context.cluster.observation()
        && let Some(member) = observation.member(id).filter(|member| member.serves())
    {
        let request = SeriesRequest::of_one(&member.droplet, method);
        let preview = context.cluster.plan_series(&request.line_up(observation));
        if matches!(preview, Some(Ok(SeriesPreview { offer: Some(_), .. }))) {
            question = Question::Series(request);
        }
    }
    Effect::overlay(Confirm::new(question))
}

/// Returns the series that takes the place of a reboot which the minimum refuses.
pub(super) fn series_in_place_of(change: &Change, context: &Context) -> Option<SeriesRequest> {
    let Change::Reboot(id, method) = *change else { return None };
    let plan = context.cluster.at_start_of(change)?.plan(change);
    if !matches!(plan, Err(Refusal::AtMinimum { .. } | Refusal::NoneToSpare { .. })) {
        return None;
    }
    Some(SeriesRequest::of_one(context.current_droplet(id)?, method))
}

pub(super) fn explain_series(context: &Context, request: &SeriesRequest) -> Dialog {
    let cluster = context.cluster;
    if let Some(running) = cluster.running_series() {
        return explain_running_series(running, context);
    }
    let title = match request.work {
        RollingWork::Reboot(_) => {
            format!("{}?", capitalize(request.work.verb().imperative("").trim_end()))
        }
        RollingWork::Command { .. } => "Run a command in turn?".to_owned(),
    };
    let refuse = |why: &str| Dialog::explaining(&title, context.sentence(why));
    let Some(observation) = cluster.observation() else { return refuse(STILL_READING) };
    if let Some(why) = refuse_choice(&request.droplets, observation, context) {
        return refuse(&why);
    }
    if let Some(clone) = cluster.being_replaced.and_then(|id| observation.droplet(id)) {
        return refuse(&format!("{} is being replaced. Try again after that.", clone.name));
    }

    let series = request.line_up(observation);
    if let Some(why) = refuse_new_clone(&series, observation) {
        return refuse(&why);
    }
    match cluster.plan_series(&series) {
        Some(Ok(preview)) => describe_series(request, &series, preview, context),
        Some(Err(why)) => {
            let mut paragraphs = vec![context.advise(&why)];
            paragraphs.extend(describe_way_around(&series, context));
            refuse(&paragraphs.join("\n\n"))
        }
        None => refuse(STILL_READING),
    }
}

fn describe_series(
    request: &SeriesRequest,
    series: &RollingSeries,
    SeriesPreview { offer, plan }: SeriesPreview,
    context: &Context,
) -> Dialog {
    let droplets = Vec::from(series.waiting.clone());
    let mut paragraphs = Vec::from_iter(offer.as_ref().map(|it| describe_offer(it, context)));
    paragraphs.push(describe_order(series, &droplets, context));
    let beside = if series.work.command().is_some() { ", plus the command" } else { "" };
    let after = if offer.is_some() { "After the addition, this" } else { "This" };
    let time = format_duration(plan.duration);
    let mut sentences = plan.remarks(&series.work);
    sentences.push(format!("{after} takes about {time}{beside}. Quitting stops the series."));
    paragraphs.push(sentences.join(".\n"));
    if offer.is_some() {
        paragraphs.extend(describe_way_around(series, context));
    }

    let mut cautions = offer.as_ref().map_or_default(|offer| offer.addition.warnings.texts());
    let mut requests = offer.as_ref().map_or_default(|offer| offer.addition.requests.clone());
    let mut boxes = Vec::new();
    if let Some(mut reboots) = plan.reboots {
        if context.review().is_some_and(|review| review.has_sticky_sessions) {
            reboots.warn_of_sticky_sessions();
        }
        let leaving: Vec<DropletId> = droplets.iter().map(|droplet| droplet.id).collect();
        cautions.extend(context.cluster.warnings_in_turn(&reboots.warnings, &leaving));
        boxes.extend(box_for_jobs(&reboots.change, context));
        requests.extend(reboots.requests);
    } else {
        cautions.extend(series.skipped.iter().map(|skipped| Advice::from(skipped.describe())));
    }
    cautions.extend(plan.leaving);
    cautions.extend(plan.load_warning);

    let object = name_droplets(&request.droplets, &droplets);
    let (title, button) = match (&series.work, &offer) {
        (RollingWork::Command { .. }, None) => (format!("Run in turn on {object}?"), "run"),
        (RollingWork::Command { .. }, _) => (format!("Run in turn on {object}?"), "add and run"),
        (work, offer) => {
            let title = format!("{}?", capitalize(&work.verb().imperative(&object)));
            (title, if offer.is_some() { "add and reboot" } else { "reboot" })
        }
    };
    let extra_clones = offer.map_or(0, |offer| offer.addition.droplet_count());
    let confirmed = ConfirmedSeries { work: series.work.clone(), droplets, extra_clones };
    let start = Command::Series { cluster: context.settings.cluster, confirmed };
    Dialog {
        title,
        command: series.work.command().map(|command| command.line.clone()),
        text: paragraphs.join("\n\n"),
        warnings: warnings(context, cautions),
        requests,
        button: Some(button),
        needs_reading: true,
        boxes,
        effect: Task::Send(start).into(),
        ..Dialog::default()
    }
}

fn describe_offer(offer: &Offer, context: &Context) -> String {
    let reason = context.sentence(&context.advise(&offer.reason));
    let addition = context.advise(&offer.addition.text.effect());
    format!("{reason}. So first:\n{addition}\n{}", offer.describe_afterwards())
}

fn describe_order(series: &RollingSeries, droplets: &[SeriesDroplet], context: &Context) -> String {
    let spec = &context.cluster.spec;
    if let [only] = droplets {
        let work = if series.work.command().is_some() { "runs it" } else { "restarts" };
        return format!("{} {work}{}.", only.name, describe_place(context));
    }

    let is_checked = spec.has_load_balancer() || spec.has_own_checks();
    let promise = if is_checked { ", each healthy before the next" } else { "" };
    format!("{}{promise}:\n{}", describe_pace(&series.work, context), list_names(droplets))
}

/// Returns words such as "One at a time outside the load balancer".
fn describe_pace(work: &RollingWork, context: &Context) -> String {
    let count = match work.batch_size() {
        1 => "One".to_owned(),
        count => count.to_string(),
    };
    format!("{count} at a time{}", describe_place(context))
}

fn describe_place(context: &Context) -> &'static str {
    if context.cluster.spec.has_load_balancer() { " outside the load balancer" } else { "" }
}

/// Says how to reboot one droplet without waiting for a clone, if only the load asks for that.
fn describe_way_around(series: &RollingSeries, context: &Context) -> Option<String> {
    if series.work != RollingWork::Reboot(RebootMethod::Graceful) || series.waiting.len() != 1 {
        return None;
    }
    let droplet = series.waiting.front()?;
    let change = Change::Reboot(droplet.id, RebootMethod::Graceful);
    context.cluster.at_start_of(&change)?.plan(&change).ok()?;
    let key = context.first_key(KeyContext::Page, KeyAction::Palette);
    Some(format!("To reboot it at once instead, type `{key}reboot {}`.", droplet.name))
}

pub(super) fn explain_stop(context: &Context) -> Dialog {
    const TITLE: &str = "Stop the series?";
    let Some(running) = context.cluster.running_series() else {
        return Dialog::explaining(TITLE, "The series has ended.");
    };
    let mut dialog = describe_running_series(TITLE, running, context);
    if !running.is_halting {
        dialog.button = Some("stop");
        dialog.is_about_series = true;
        // Otherwise, the word "by" would stop a series.
        dialog.needs_reading = true;
        dialog.effect =
            Task::Send(Command::StopSeries { cluster: context.settings.cluster }).into();
    }
    dialog
}

/// Refuses another series. Here, `y` was meant to start something, so it stops nothing.
fn explain_running_series(running: &SeriesState, context: &Context) -> Dialog {
    let mut dialog = describe_running_series("Start another series?", running, context);
    dialog.text.insert_str(0, "A series is running, and only one can run at a time.\n\n");
    if !running.is_halting {
        let stop = Command::StopSeries { cluster: context.settings.cluster };
        dialog.withdrawal = Some(("stop it", stop));
    }
    dialog
}

fn describe_running_series(title: &str, running: &SeriesState, context: &Context) -> Dialog {
    let series = &running.series;
    let (current, left) = split_at_step(running);
    let mut lines = Vec::new();
    for (label, droplets) in [("Done:", &series.done), ("Now: ", &current), ("Left:", &left)] {
        if !droplets.is_empty() {
            lines.push(format!("{label} {}", list_names(droplets)));
        }
    }

    let stops = if running.is_halting { "It is already stopping" } else { "A stop takes effect" };
    let mut text = format!("{}\n\n{stops} {}.", lines.join("\n"), describe_rest(running));
    if !left.is_empty() {
        text += " What is left is then marked";
        if series.work == RollingWork::Reboot(RebootMethod::Graceful) {
            let key = context.first_key(KeyContext::Page, KeyAction::Operate(KeyOperation::Reboot));
            text = format!("{text}, so that `{key}` goes on");
        }
        text.push('.');
    }
    let command = series.work.command().map(|command| command.line.clone());
    Dialog { command, ..Dialog::explaining(title, text) }
}

/// Returns the droplets of the running step, and those that a stop would leave.
fn split_at_step(running: &SeriesState) -> (Vec<SeriesDroplet>, Vec<SeriesDroplet>) {
    let has_step = running.running_step().is_some();
    running.series.waiting.iter().cloned().partition(|it| has_step && running.is_at(it.id))
}

/// Completes a sentence such as "The series stops".
pub(super) fn describe_rest(running: &SeriesState) -> String {
    let (current, left) = split_at_step(running);
    let left = plural(left.len(), "droplet");
    if current.is_empty() {
        return format!("before its next droplet, with {left} left");
    }
    format!("after {}, with {left} left", list_names(&current))
}

/// Explains a command, which runs at once or in turn. `batch_size` is given with `--rolling`.
pub(super) fn explain_command(
    context: &Context,
    request: &RunRequest,
    batch_size: Option<NonZeroUsize>,
    ticks: &Ticks,
) -> Dialog {
    let is_in_turn = ticks.get(&BoxKind::InTurn).copied().unwrap_or(batch_size.is_some());
    let batch_size = batch_size.unwrap_or(NonZeroUsize::MIN);
    let work = RollingWork::Command { command: request.command.clone(), batch_size };
    let label = describe_pace(&work, context);

    let mut dialog = if !is_in_turn {
        explain_run(context, request)
    } else if let Some(change) = context.cluster.waiting_change() {
        explain_waiting(change, context)
    } else {
        explain_series(context, &SeriesRequest { work, droplets: request.droplets.clone() })
    };

    let is_on_all = is_in_turn && request.droplets == DropletChoice::All;
    if is_on_all && dialog.button.is_some() && has_just_lost_marks(request, context) {
        let label = "it also runs where it has run already";
        dialog.boxes.insert(0, Checkbox::required(BoxKind::RunOnAll, label));
    }

    // A refusal only has the box if that has led to it.
    if dialog.button.is_some() || ticks.contains_key(&BoxKind::InTurn) {
        let consequence = if is_in_turn {
            "A failure stops the series."
        } else {
            "That is slower, but a failure then stops before it spreads."
        };
        let checkbox = Checkbox::option(BoxKind::InTurn, label, is_in_turn);
        dialog.boxes.push(checkbox.with_consequence(consequence));
    }
    dialog
}

/// Returns true if the last series had this command, and failed on its last droplet. Nothing is marked
/// then, so the line that usually goes on means all droplets.
fn has_just_lost_marks(request: &RunRequest, context: &Context) -> bool {
    let Some(last) = context.cluster.series.as_ref().map(|state| &state.series) else {
        return false;
    };
    let is_same = last.work.command().is_some_and(|command| command.line == request.command.line);
    is_same && last.waiting.is_empty() && !last.doubtful.is_empty()
}

fn explain_run(context: &Context, request: &RunRequest) -> Dialog {
    let refuse = |why: &str| Dialog::explaining("Run a command at once?", context.sentence(why));
    let Some(observation) = context.cluster.observation() else { return refuse(STILL_READING) };
    if context.runs_command() {
        return refuse(STILL_RUNNING);
    }
    if let Some(why) = refuse_choice(&request.droplets, observation, context) {
        return refuse(&why);
    }

    let command = request.command.clone();
    let work = RollingWork::Command { command: command.clone(), batch_size: NonZeroUsize::MIN };
    let series = SeriesRequest { work, droplets: request.droplets.clone() }.line_up(observation);
    if let Some(why) = refuse_new_clone(&series, observation) {
        return refuse(&why);
    }
    let mut chosen = Vec::from(series.waiting);
    // A series ends with the base droplet, but the table starts with it.
    chosen.reverse();
    let droplets = chosen.iter().filter_map(|it| observation.droplet(it.id)).cloned().collect();

    let mut boxes = Vec::new();
    if request.droplets == DropletChoice::All {
        boxes.push(Checkbox::required(BoxKind::RunOnAll, "a mistake may hit the whole cluster"));
    }
    let time = format_duration(command.limit);
    let (while_serving, text) = match &chosen[..] {
        [only] => ("while it serves", format!("{} runs it for at most {time}.", only.name)),
        _ => (
            "while they serve",
            format!("These droplets run it together, for at most {time}:\n{}", list_names(&chosen)),
        ),
    };
    let object = name_droplets(&request.droplets, &chosen);
    let skipped = series.skipped.iter().map(|skipped| Advice::from(skipped.describe()));
    let title = format!("run {}", escape(&command.line));
    Dialog {
        title: format!("Run on {object} at once, {while_serving}?"),
        command: Some(command.line.clone()),
        text,
        warnings: warnings(context, skipped.collect()),
        boxes,
        button: Some("run at once"),
        needs_reading: true,
        effect: Task::StartJob(Job::new(title, JobKind::Run { droplets, command })).into(),
        ..Dialog::default()
    }
}

/// Refuses a command for a clone that is being added. Skipping it would leave it without an update.
fn refuse_new_clone(series: &RollingSeries, observation: &Observation) -> Option<String> {
    let mut members = series.waiting.iter().filter_map(|droplet| observation.member(droplet.id));
    let clone = members.find(|member| member.is_pending())?;
    Some(format!("{} is still being added. Wait for it, or mark the others.", clone.droplet.name))
}

/// Refuses a choice of which no droplet is left.
fn refuse_choice(
    choice: &DropletChoice,
    observation: &Observation,
    context: &Context,
) -> Option<String> {
    let are_gone = |droplets: &[SeriesDroplet]| {
        droplets.iter().all(|droplet| observation.member(droplet.id).is_none())
    };
    match choice {
        DropletChoice::Marked(droplets) if are_gone(droplets) => {
            let key = context.first_key(KeyContext::Page, KeyAction::Back);
            Some(format!(
                "The marked droplets are gone: {}. On the overview, `{key}` clears the marks.",
                list_names(droplets)
            ))
        }
        DropletChoice::Named(droplets) if are_gone(droplets) => {
            Some(format!("These droplets are gone: {}.", list_names(droplets)))
        }
        _ => None,
    }
}

fn name_droplets(choice: &DropletChoice, droplets: &[SeriesDroplet]) -> String {
    match (choice, droplets) {
        (DropletChoice::Marked(_), [only]) => format!("the marked droplet {}", only.name),
        (_, [only]) => only.name.clone(),
        (DropletChoice::All, _) => format!("all {}", droplets.len()),
        (DropletChoice::Marked(_), _) => plural(droplets.len(), "marked droplet"),
        (DropletChoice::Named(_), _) => plural(droplets.len(), "droplet"),
    }
}

fn list_names(droplets: &[SeriesDroplet]) -> String {
    let join = |droplets: &[SeriesDroplet]| {
        droplets.iter().map(|droplet| droplet.name.as_str()).collect::<Vec<_>>().join(", ")
    };
    if droplets.len() <= MAX_NAMES {
        return join(droplets);
    }
    let (first, rest) = droplets.split_at(MAX_NAMES - 2);
    let (middle, last) = rest.split_at(rest.len() - 1);
    format!("{}, {} more, and {}", join(first), middle.len(), join(last))
}
