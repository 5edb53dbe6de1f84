//! What each confirmation says, and what its button does.

use super::{ConfirmedEffect, Dialog, Question};
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::next::Situation;
use crate::control::scaling::{
    Change, ConfirmedRelease, Kind, Operation, Plan, Resize, Selection, Verb,
};
use crate::control::worker::{
    ClusterState, Command, ConfirmedReplacement, ConnectionState, WaitingChange,
};
use crate::model::cluster::{Advice, DropletId, PROTECT_TAG};
use crate::model::findings::Place;
use crate::model::policy::ScalingAction;
use crate::model::release::UnneededSnapshot;
use crate::tui::status::removal::{OwnRemoval, RemovalStage};
use crate::tui::status::waiting::{describe_displaced, describe_start, name_change};
use crate::tui::view::{Context, Task};
use crate::util::advice;
use crate::util::amount::plural;
use crate::util::text::capitalize;

pub(super) const STILL_READING: &str = "The cluster is still being read. Try again in a moment";

/// Plans an operation, or explains why that is impossible at the moment.
fn plan(context: &Context, change: &Change) -> Result<Plan, String> {
    let cluster = context.cluster;
    let at_start = cluster.at_start_of(change).ok_or(STILL_READING)?;
    // Pauses and limits do not have to wait.
    let plan = if change.kind().needs_no_lock() {
        cluster.plan_change(change).ok_or(STILL_READING)?
    } else {
        at_start.plan(change)
    };
    let mut plan = plan.map_err(|refusal| context.advise(&cluster.explain(&refusal)))?;

    if !at_start.has_other_droplets
        && let Some(advice) = opposite_advice(context, change.kind())
    {
        plan.warnings.0.insert(0, advice.into());
    }
    Ok(plan)
}

/// Adds to a text when its change starts, and what that does to the changes that are waiting.
fn with_start(text: &str, change: &WaitingChange, context: &Context) -> String {
    let mut lines = vec![start_line(change, context)];
    lines.extend(describe_displaced(change, context));
    format!("{text}\n\n{}", lines.join("\n"))
}

fn start_line(change: &WaitingChange, context: &Context) -> String {
    format!("Starts {}.", describe_start(&context.cluster.start_time(change), context))
}

/// Shows the waiting change that leaves no room for another.
pub(super) fn explain_waiting(change: &WaitingChange, context: &Context) -> Dialog {
    let name = name_change(change, context);
    let mut lines =
        vec![format!("You have confirmed this already: {name}."), start_line(change, context)];

    let key = context.first_key(KeyContext::Number, KeyAction::Withdraw);
    if !key.is_empty() {
        lines.push(format!("Press `{key}` to withdraw it."));
    }
    Dialog::explaining("A change is waiting", lines.join("\n\n"))
}

pub(super) fn explain_replacement(context: &Context, id: DropletId) -> Dialog {
    let refuse = |why: &str| Dialog::explaining("Replace", context.sentence(why));
    let Some(at_start) = context.cluster.at_replacement_of(id) else {
        return refuse(STILL_READING);
    };
    let Situation { observation, spec, .. } = at_start.situation();
    let plan = match at_start.plan_replacement(id) {
        Ok(plan) => plan,
        Err(why) => {
            let present = context.cluster.observation().unwrap_or(observation);
            return refuse(&context.advise(&why.explanation(present)));
        }
    };

    let outline = plan.outline(observation, spec).to_string();
    let mut summary = plan.summary();
    at_start.drop_present_figures(&mut summary.warnings);
    let mut leaving = Vec::new();
    if plan.removes_first() {
        leaving.push(id);
        summary.warnings.extend(at_start.limit_warning(id));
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
        text: with_start(&outline, &WaitingChange::Replacement(confirmed), context),
        warnings: warnings(context, context.cluster.warnings_in_turn(&summary.warnings, &leaving)),
        requests: summary.requests,
        button: Some(verb),
        effect: ConfirmedEffect {
            tasks: vec![Task::Send(replace)],
            next: plan.ends_protection.then_some(Question::EndProtection(id)),
            droplets: plan.addition.map(|addition| addition.droplets),
        },
        ..Dialog::default()
    }
}

pub(super) fn end_protection(context: &Context, id: DropletId) -> Dialog {
    let dialog = explain_replacement(context, id);
    let plan = context.cluster.at_replacement_of(id).and_then(|it| it.plan_replacement(id).ok());
    let Some(plan) = plan.filter(|plan| plan.ends_protection) else { return dialog };
    Dialog {
        title: "Delete the clone that is out?".to_owned(),
        text: plan.describe_protection(),
        button: Some("delete it"),
        effect: ConfirmedEffect { next: None, ..dialog.effect },
        ..dialog
    }
}

/// Says how to keep a clone that autoscaling or another terminal removes. Waiting would lose it.
pub(super) fn advise_protection(id: DropletId, context: &Context) -> Option<String> {
    let is_own = OwnRemoval::find(context).is_some_and(|own| own.droplets().contains(&id));
    let observation = context.cluster.observation()?;
    let member = observation.member(id)?;
    let is_leaving = match context.cluster.running() {
        Some(operation) => {
            operation.kind.direction() == ScalingAction::Down
                && operation.droplets().any(|it| it == id)
        }
        None => member.is_draining() && observation.lock().is_some(),
    };
    if is_own || !is_leaving || !context.cluster.spec.has_load_balancer() {
        return None;
    }
    Some(format!(
        "{} is about to be deleted, and only a removal that you have started here can be \
         taken back.\nTo keep it, run `{}` now, and attach it afterwards.",
        member.droplet.name,
        advice::tag_droplet(id, PROTECT_TAG)
    ))
}

pub(super) fn explain_put_back(context: &Context, ids: &[DropletId]) -> Dialog {
    let refuse = |text| Dialog::explaining("Put back", text);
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
pub(in crate::tui::overlays) fn opposite_advice(context: &Context, kind: Kind) -> Option<String> {
    let decision = context.cluster.decision()?;
    // A failing droplet makes autoscaling try more, but taking it out is the cure.
    let has_suspect = context.cause().is_some_and(|it| it.kind.place() == Some(Place::Application));
    if has_suspect || !are_opposite(decision.wanted, kind.direction()) {
        return None;
    }
    Some(format!("the metrics recommend the opposite: {}", context.cluster.why(decision)))
}

/// Returns the warnings of a plan as sentences, and one more if the API is failing.
pub(in crate::tui::overlays) fn warnings(
    context: &Context,
    mut warnings: Vec<Advice>,
) -> Vec<String> {
    let cluster = context.cluster;
    if matches!(cluster.connection, ConnectionState::Failing { .. }) {
        warnings.push("the API is failing, so this may be outdated and may not work".into());
    }

    warnings.iter().map(|warning| context.sentence(&context.complete(warning))).collect()
}

fn are_opposite(wanted: ScalingAction, planned: ScalingAction) -> bool {
    wanted != planned && wanted != ScalingAction::NoChange && planned != ScalingAction::NoChange
}

/// Adds the snapshots that a release would delete to its plan, and returns them.
fn add_deleted_snapshots(plan: &mut Plan, context: &Context) -> Vec<UnneededSnapshot> {
    let cluster = context.cluster;
    let snapshots = context.review().and_then(|review| review.snapshots.as_ref());
    let (Some(seen), Some(uses)) = (cluster.observation(), snapshots) else {
        return Vec::new();
    };
    plan.add_deleted_snapshots(uses, seen, &cluster.spec, &cluster.policy)
}

pub(super) fn explain_operation(context: &Context, change: &Change) -> Dialog {
    let kind = change.kind();
    let mut plan = match plan(context, change) {
        Ok(plan) => plan,
        Err(why) => return Dialog::explaining(change.title(), context.sentence(&why)),
    };

    if context.review().is_some_and(|review| review.has_sticky_sessions) {
        plan.warn_of_sticky_sessions();
    }
    let deleted = add_deleted_snapshots(&mut plan, context);
    let approved_snapshots = UnneededSnapshot::proofs(&deleted);
    let operation = match plan.change.clone() {
        Change::Deploy(deployment) => ConfirmedRelease { deployment, approved_snapshots }.into(),
        change => Operation::requested(change),
    };

    let leaving = change.absent_droplet();
    let mut cautions = context.cluster.warnings_in_turn(&plan.warnings, leaving.as_slice());
    let effect = if let Some(outline) = &plan.text.outline {
        cautions.extend(outline.warnings.iter().map(|warning| context.advise(warning).into()));
        cautions.extend(UnneededSnapshot::describe_deletion(&deleted).map(Advice::from));
        outline.to_string()
    } else {
        context.advise(&plan.text.effect())
    };

    let text = with_start(&effect, &operation.clone().into(), context);
    let run = Command::Run { cluster: context.settings.cluster, operation };
    let interrupts_jobs = change.question_about_jobs(&context.cluster.spec).is_some();
    let next = interrupts_jobs.then(|| Question::InterruptJobs(change.clone()));

    Dialog {
        title: format!("{}?", change.title()),
        text,
        warnings: warnings(context, cautions),
        requests: plan.requests,
        button: Some(kind.words().button),
        effect: ConfirmedEffect {
            tasks: vec![Task::Send(run)],
            next,
            droplets: Some(plan.droplets),
        },
        ..Dialog::default()
    }
}

pub(super) fn interrupt_jobs(context: &Context, change: &Change) -> Dialog {
    let dialog = explain_operation(context, change);
    if dialog.button.is_none() {
        return dialog;
    }
    let Some(title) = change.question_about_jobs(&context.cluster.spec) else { return dialog };

    let effect = ConfirmedEffect { next: None, ..dialog.effect };
    Dialog { title: title.to_owned(), button: Some("interrupt jobs"), effect, ..dialog }
}

pub(super) fn remove_workers(context: &Context, resize: &Resize) -> Dialog {
    let mut names = Vec::new();
    if let Change::Down(Selection::Droplets(ids)) = &resize.change {
        let workers = ids.iter().filter_map(|id| context.current_droplet(*id));
        names.extend(workers.map(|worker| worker.name.as_str()));
    }
    if names.is_empty() {
        return Dialog::explaining("Scale down", "The queue workers are gone already.".to_owned());
    }

    let title = if names.len() == 1 { "Interrupt its jobs?" } else { "Interrupt their jobs?" };
    let remove =
        Command::Resize { cluster: context.settings.cluster, resize: Some(resize.clone()) };
    Dialog {
        title: title.to_owned(),
        text: format!(
            "This deletes {} without waiting for running jobs, because `clone.drain` is not set.",
            names.join(", ")
        ),
        button: Some("interrupt jobs"),
        effect: ConfirmedEffect { tasks: vec![Task::Send(remove)], ..ConfirmedEffect::default() },
        ..Dialog::default()
    }
}

/// Says what quitting does to the work on one cluster.
fn describe_interruptions(cluster: &ClusterState, is_demo: bool) -> Vec<String> {
    let observation = cluster.observation();
    let mut sentences = Vec::new();
    let halfway = |work: String| format!("dropscale is still {work}, and would stop halfway.");
    let next =
        if is_demo { "" } else { " The next scaling operation, on any machine, finishes it." };
    if let Some(operation) = cluster.unfinished_change() {
        sentences.push(halfway(operation.describe_work()) + next);
    } else if let Some(clone) = cluster.being_replaced.and_then(|id| observation?.droplet(id)) {
        sentences.push(halfway(Verb::REPLACE.ongoing(&clone.name)));
    }

    if let Some(running) = cluster.running_series() {
        let left = plural(running.series.waiting.len(), "droplet");
        sentences.push(format!("This stops the series at once, with {left} left."));
        if let Some(step) = running.running_step() {
            sentences.push(halfway(step.describe_work()) + next);
        }
    }
    if let Some(name) = cluster.awaited_snapshot() {
        sentences.push(format!("Snapshot {name} is still taken, but not released."));
    }
    for change in cluster.waiting_changes() {
        let (verb, object) = change.action(observation);
        let name = verb.imperative(&object);
        sentences.push(format!("This cancels the change that is waiting: {name}."));
    }
    sentences
}

pub(super) fn quit(context: &Context) -> Dialog {
    let mut lines = Vec::new();
    for cluster in &context.state.clusters {
        for sentence in describe_interruptions(cluster, context.state.demo) {
            if context.state.clusters.len() > 1 {
                lines.push(format!("{}: {sentence}", cluster.spec.name));
            } else {
                lines.push(sentence);
            }
        }
    }

    if context.runs_command() {
        lines.push("The command on the droplets is interrupted, and may keep running.".to_owned());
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
