//! The words for a confirmed change that waits for its turn.

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::scaling::Change;
use crate::control::worker::WaitingChange;
use crate::model::cluster::{Activity, Addition, Urgency};
use crate::tui::view::Context;
use crate::tui::widgets::RunningOperation;

/// Says what a change would wait for if it were confirmed now. `None` if it would start at once.
pub fn describe_wait(urgency: Urgency, context: &Context) -> Option<String> {
    let cluster = context.cluster;
    let observation = cluster.observation.as_ref()?;
    let own_nonce = cluster.operation.as_ref().map(|operation| &operation.nonce);
    let is_locked_by_others = observation.lock().is_some_and(|lock| Some(&lock.nonce) != own_nonce);
    if !cluster.is_operating() && !is_locked_by_others {
        return None;
    }

    let time = RunningOperation::find(context).map(|it| it.time(context));
    let time =
        time.filter(|time| !time.is_empty()).map(|time| format!(" ({time})")).unwrap_or_default();
    let Some(activity) = observation.activity() else {
        return Some(format!("It waits for the running operation{time}."));
    };
    let waits = format!("It waits for the operation that is {}{time}.", activity.describe());
    if urgency == Urgency::Next || activity.addition.is_none() {
        return Some(waits);
    }
    let is_of_release = matches!(activity.addition, Some(Addition::Release));
    if urgency == Urgency::Rollback && is_of_release && observation.is_trying_version() {
        return Some("This goes first, as soon as the release can step aside.".to_owned());
    }
    Some(match why_lock_is_kept(&activity, context) {
        Some(why) => format!("{waits} That cannot step aside, because {why}."),
        None => "This goes first, and autoscaling adds its droplets afterwards.".to_owned(),
    })
}

/// Returns `None` if an addition only waits, and a later operation can continue that.
fn why_lock_is_kept(activity: &Activity, context: &Context) -> Option<&'static str> {
    let spec = &context.cluster.spec;
    let is_joining = activity.has_joining_clone();
    match activity.addition? {
        Addition::Release => Some("it is a step of a release"),
        Addition::Requested => Some("a person has asked for it"),
        Addition::HealthTrial if is_joining => Some("it tries the health check"),
        Addition::Automatic if is_joining && !spec.has_load_balancer() => {
            Some("only that operation checks the new queue worker")
        }
        Addition::Automatic if activity.has_unattached_clone() => {
            Some("its hooks and attaching have to finish first")
        }
        Addition::Automatic | Addition::HealthTrial => None,
    }
}

/// Names a waiting change in a few words, such as `take web001 out`.
pub fn name_change(change: &WaitingChange, context: &Context) -> String {
    let (verb, object) = change.action(context.cluster.observation.as_deref());
    verb.imperative(&object)
}

/// Returns a key of the page that opens the dialog in which a change can be withdrawn.
pub fn key_of_change(change: &WaitingChange, context: &Context) -> String {
    let action = match change {
        WaitingChange::Replacement(_) => KeyAction::Replace,
        WaitingChange::Operation(operation) => match operation.change {
            Change::Attach(_) | Change::AttachAll => KeyAction::Operate(KeyOperation::Attach),
            Change::PowerOn(_) => KeyAction::Operate(KeyOperation::PowerOn),
            Change::Reboot(..) => KeyAction::Operate(KeyOperation::Reboot),
            _ => KeyAction::Operate(KeyOperation::Detach),
        },
    };
    context.first_key(KeyContext::Page, action)
}
