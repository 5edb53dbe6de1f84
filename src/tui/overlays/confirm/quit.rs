//! What the dialog says that asks whether to quit.

use super::question::{ConfirmedEffect, Dialog, Ticks};
use super::series::describe_rest;
use crate::config::keymap::{KeyAction, KeyContext};
use crate::control::scaling::{Kind, Phase, Verb};
use crate::control::worker::{ClusterState, Command};
use crate::tui::overlays::dialog::{BoxKind, Checkbox};
use crate::tui::view::{Context, Task};
use crate::util::amount::plural;

pub(super) fn explain_quit(context: &Context, ticks: &Ticks) -> Dialog {
    let mut stops = Vec::new();
    for (cluster, state) in context.state.clusters.iter().enumerate() {
        if state.running_series().is_some() {
            stops.push(Task::Send(Command::StopSeries { cluster }));
        }
    }
    let needs_step = context.state.clusters.iter().any(needs_end_of_step);
    let awaits_step = ticks.get(&BoxKind::AwaitStep).copied().unwrap_or(needs_step);

    let mut dialog = Dialog {
        title: "Quit?".to_owned(),
        text: describe_consequences(awaits_step, context).join("\n\n"),
        button: Some("quit"),
        effect: Task::Quit.into(),
        ..Dialog::default()
    };
    if stops.is_empty() {
        return dialog;
    }

    let consequence = if awaits_step {
        stops.push(Task::QuitAfterSeries);
        dialog.effect = ConfirmedEffect { tasks: stops, droplets: None };
        let key = context.first_key(KeyContext::Dialog, KeyAction::QuitNow);
        format!("`{key}` quits at once, and may leave a droplet out of service.")
    } else if needs_step {
        "A droplet may stay out of service.".to_owned()
    } else {
        "The droplet is back in the load balancer, and only its check is left.".to_owned()
    };
    let checkbox =
        Checkbox::option(BoxKind::AwaitStep, "Wait for the end of this step", awaits_step);
    Dialog {
        title: "Quit, and stop the series?".to_owned(),
        boxes: vec![checkbox.with_consequence(consequence)],
        is_about_series: true,
        ..dialog
    }
}

/// Returns true if quitting at once could leave a droplet of a series out of service.
fn needs_end_of_step(cluster: &ClusterState) -> bool {
    let Some(running) = cluster.running_series() else { return false };
    let Some(step) = running.running_step() else { return true };
    let is_only_checked = running.series.work.batch_size() == 1
        && step.kind != Kind::Up
        && step.current().is_some_and(|current| current.phase == Phase::Health);
    !is_only_checked || !cluster.spec.has_load_balancer()
}

fn describe_consequences(awaits_step: bool, context: &Context) -> Vec<String> {
    let state = context.state;
    let mut lines = Vec::new();
    for cluster in &state.clusters {
        for sentence in describe_interruptions(cluster, awaits_step, state.demo) {
            if state.clusters.len() > 1 {
                lines.push(format!("{}: {sentence}", cluster.spec.name));
            } else {
                lines.push(sentence);
            }
        }
    }

    if context.runs_command() {
        lines.push("The command on the droplets is interrupted, and may keep running.".to_owned());
    }
    if state.clusters.iter().any(|cluster| cluster.auto) {
        let elsewhere =
            if state.demo { "" } else { ", unless `dropscale auto --watch` runs elsewhere" };
        lines.push(format!("Autoscaling stops{elsewhere}."));
    }
    if lines.is_empty() {
        lines.push("Nothing is running any more.".to_owned());
    }
    lines
}

/// Says what quitting does to the work on one cluster.
fn describe_interruptions(cluster: &ClusterState, awaits_step: bool, is_demo: bool) -> Vec<String> {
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

    match cluster.running_series() {
        Some(running) if awaits_step => {
            sentences.push(format!("The series stops {}.", describe_rest(running)));
        }
        Some(running) => {
            let left = plural(running.series.waiting.len(), "droplet");
            sentences.push(format!("This stops the series at once, with {left} left."));
            if let Some(step) = running.running_step() {
                sentences.push(halfway(step.describe_work()) + next);
            }
        }
        None => {}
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
