//! What each confirmation says, and what its button does.

use super::question::{ConfirmedEffect, Dialog};
use crate::control::next::Situation;
use crate::control::scaling::{Change, ConfirmedRelease, Kind, Operation, Plan};
use crate::control::worker::{Command, ConfirmedReplacement, ConnectionState, WaitingChange};
use crate::model::cluster::{Advice, DropletId, PROTECT_TAG};
use crate::model::findings::Place;
use crate::model::policy::ScalingAction;
use crate::model::release::UnneededSnapshot;
use crate::tui::overlays::dialog::{BoxKind, Checkbox};
use crate::tui::status::removal::{OwnRemoval, RemovalStage};
use crate::tui::status::waiting::{describe_displaced, describe_start, name_change};
use crate::tui::view::{Context, Task};
use crate::util::advice;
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
    let text = format!(
        "A change is waiting in its place.\nYou have confirmed this already: {name}.\n\n{}",
        start_line(change, context)
    );
    let cluster = context.settings.cluster;
    let withdraw = match change.taken_out() {
        Some(droplet) => Command::WithdrawDetach { cluster, droplet },
        None => Command::Withdraw { cluster },
    };
    let withdrawal = Some(("withdraw it", withdraw));
    Dialog { withdrawal, ..Dialog::explaining("Make another change?", text) }
}

pub(super) fn explain_replacement(context: &Context, id: DropletId) -> Dialog {
    let name = context.current_droplet(id).map_or("the clone", |droplet| &droplet.name);
    let refuse = |why: &str| Dialog::explaining(format!("Replace {name}?"), context.sentence(why));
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
    let mut boxes = Vec::new();
    if plan.ends_protection {
        let checkbox = Checkbox::required(BoxKind::EndProtection, "its files and logs may be lost");
        let why = format!("{name} has been protected from deletion since it was taken out.");
        boxes.push(checkbox.with_consequence(why));
    }
    Dialog {
        title: format!("{} {name}?", capitalize(verb)),
        boxes,
        text: with_start(&outline, &WaitingChange::Replacement(confirmed), context),
        warnings: warnings(context, context.cluster.warnings_in_turn(&summary.warnings, &leaving)),
        requests: summary.requests,
        button: Some(verb),
        effect: ConfirmedEffect {
            tasks: vec![Task::Send(replace)],
            droplets: plan.addition.map(|addition| addition.droplets),
        },
        ..Dialog::default()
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
    let refuse = |text: String| Dialog::explaining("Put back?", text);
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
        effect: Task::Send(put_back).into(),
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
    let title = format!("{}?", change.title());
    let mut plan = match plan(context, change) {
        Ok(plan) => plan,
        Err(why) => return Dialog::explaining(title, context.sentence(&why)),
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
    Dialog {
        title,
        text,
        warnings: warnings(context, cautions),
        requests: plan.requests,
        boxes: Vec::from_iter(box_for_jobs(change, context)),
        button: Some(kind.words().button),
        effect: ConfirmedEffect { tasks: vec![Task::Send(run)], droplets: Some(plan.droplets) },
        ..Dialog::default()
    }
}

/// Returns the box that has to be ticked if a change can interrupt a running job.
pub(super) fn box_for_jobs(change: &Change, context: &Context) -> Option<Checkbox> {
    change.question_about_jobs(&context.cluster.spec).map(|_| Checkbox::for_jobs())
}
