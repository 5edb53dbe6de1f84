//! The words for when a change starts, and for one that waits for its turn. The control loop decides
//! who waits for whom.

use std::time::Duration;

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::{Change, Kind, Phase, Verb};
use crate::control::worker::{StartTime, WaitingChange};
use crate::model::cluster::{DropletId, format_time_left};
use crate::model::release::droplet_names;
use crate::tui::view::Context;
use crate::tui::widgets::RunningOperation;

/// Completes a sentence that begins with "Starts".
pub fn describe_start(start: &StartTime, context: &Context) -> String {
    let spec = &context.cluster.spec;
    let running = RunningOperation::find_with_lock(context);
    let names = |ids: &[DropletId]| match context.cluster.observation() {
        Some(observation) => droplet_names(ids, observation),
        None => String::new(),
    };
    let have = |ids: &[DropletId]| if ids.len() == 1 { "has" } else { "have" };

    match start {
        StartTime::Now | StartTime::WithAddition => "now".to_owned(),
        StartTime::BeforeAddition => {
            "before autoscaling's addition, which goes on afterwards".to_owned()
        }
        StartTime::BeforeRelease => "before the rest of the release".to_owned(),
        StartTime::AfterRecovery(_) => "after an earlier operation has been finished".to_owned(),
        StartTime::AfterOperation => {
            let Some(running) = RunningOperation::find_obstacle(context) else {
                return "after the running operation".to_owned();
            };
            let time = describe_time(&running, running.state.kind.expected_lock(spec), context);
            format!("after {}{time}", running.describe_end())
        }
        StartTime::AtNextWait => {
            let end = running.map_or("the running operation".to_owned(), |it| it.describe_end());
            format!("soon, usually within 30s, and at the latest after {end}")
        }
        StartTime::AfterJoining(ids) => {
            let usual = Kind::Up.expected_before(Phase::Health, spec);
            let time = running.map_or_default(|it| describe_time(&it, usual, context));
            format!("after {} {} joined{time}", names(ids), have(ids))
        }
        StartTime::AfterAddition(ids) => {
            format!(
                "after {}, which the minimum needs",
                Verb::ADD.completed(&names(ids), ids.len())
            )
        }
        StartTime::AfterCreation(ids) => format!("after {} {} been created", names(ids), have(ids)),
        StartTime::AfterSnapshot => {
            let end = running.map_or_default(|it| format!(", after {}", it.describe_end()));
            format!("now with the snapshot. The release follows it{end}")
        }
        StartTime::AfterChange(earlier) => {
            format!("after the change that is waiting: {}", name_change(earlier, context))
        }
    }
}

/// Says when an operation will have run for its usual time, unless that is unknown or over.
fn describe_time(running: &RunningOperation, usual: Duration, context: &Context) -> String {
    let left = usual.saturating_sub(running.passed(context));
    if left.is_zero() || running.is_release_step {
        return String::new();
    }
    format!(", in about {}", format_time_left(left))
}

/// Returns a sentence for each waiting change that a new one would overtake or supersede.
pub fn describe_displaced(change: &WaitingChange, context: &Context) -> Vec<String> {
    let displaced = context.cluster.displaced_by(change);
    let mut sentences = Vec::new();
    for earlier in &displaced.superseded {
        let name = name_change(earlier, context);
        sentences.push(format!("This cancels the change that is waiting: {name}."));
    }
    for earlier in &displaced.overtaken {
        let name = name_change(earlier, context);
        sentences.push(format!("This starts before the change that is waiting: {name}."));
    }
    sentences
}

/// Names a waiting change in a few words, such as `take web001 out`.
pub fn name_change(change: &WaitingChange, context: &Context) -> String {
    let (verb, object) = change.action(context.cluster.observation());
    verb.imperative(&object)
}

/// Returns a key of the page that opens the dialog in which a change can be withdrawn.
pub fn key_of_change(change: &WaitingChange, context: &Context) -> String {
    let action = match change {
        WaitingChange::Replacement(_) => KeyAction::Replace,
        WaitingChange::Operation(operation) => match operation.change {
            Change::Up(_) => KeyAction::Operate(KeyOperation::Up),
            Change::Down(_) => KeyAction::Operate(KeyOperation::Down),
            Change::Deploy(_) if operation.change.is_rollback() => KeyAction::RollBack,
            Change::Deploy(_) => KeyAction::NewRelease,
            Change::Attach(_) | Change::AttachAll => KeyAction::Operate(KeyOperation::Attach),
            Change::PowerOn(_) => KeyAction::Operate(KeyOperation::PowerOn),
            Change::Reboot(..) => KeyAction::Operate(KeyOperation::Reboot),
            _ => KeyAction::Operate(KeyOperation::Detach),
        },
    };
    context.first_key(KeyContext::Page, action)
}
