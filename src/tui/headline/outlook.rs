//! Says what happens next while no operation runs: what autoscaling will do and when, or what the
//! cluster needs from a person.

use std::time::Duration;

use jiff::Timestamp;
use ratatui::style::Style;

use crate::config::keymap::{KeyAction, KeyContext, KeyOperation};
use crate::control::next::Next;
use crate::model::cluster::{elapsed, format_duration, format_time_left, plural};
use crate::model::policy::{Decision, Reason, Refusal, ScalingAction};
use crate::tui::status::autoscaling::Autoscaling;
use crate::tui::status::health::is_need_met_by_release;
use crate::tui::view::Context;

pub struct Outlook {
    pub title: String,
    pub style: Style,
    pub reason: String,
    /// What the metrics say, if the reason is an obstacle.
    pub cause: Option<String>,
    /// Whether the number of droplets is expected to stay.
    pub is_steady: bool,
    /// Whether the cluster needs another number of droplets than autoscaling may give it.
    pub is_held: bool,
}

impl Outlook {
    pub fn new(decision: &Decision, context: &Context) -> Self {
        if decision.wanted == ScalingAction::NoChange {
            return Self::without_change(decision, context);
        }
        if let Some(obstacle) = describe_obstacle(decision, context) {
            return Self::blocked(&obstacle, decision, context);
        }

        let theme = context.theme();
        let cause = context.sentence(&context.cluster.why(decision));
        let state = Autoscaling::of(context.cluster);
        if !state.is_on() && is_need_met_by_release(decision, context) {
            let reason = "The new droplets of the release carry the load for now".to_owned();
            let steady = Self::changing("No change".to_owned(), theme.label, reason);
            return Self { is_steady: true, ..steady };
        }
        if !state.is_on() && is_misleading(decision, context) {
            let steady = Self::changing("No change".to_owned(), theme.label, cause);
            return Self { is_steady: true, ..steady };
        }
        if !state.is_on() {
            let style =
                if decision.wanted == ScalingAction::Up { theme.warning } else { theme.label };
            return Self::changing(ask_person(decision, context), style, cause);
        }

        let title = if let Some(at) = end_of_waiting(decision) {
            announce(decision, at, context)
        } else if let Autoscaling::Elsewhere(scaler) = state {
            format!("{}: waiting for {}", describe_need(decision), scaler.host)
        } else if matches!(context.cluster.outlook(), Some(Next::Wait(_) | Next::Blocked(_))) {
            describe_need(decision)
        } else {
            activity(decision).to_owned()
        };
        Self::changing(title, theme.capacity, cause)
    }

    fn changing(title: String, style: Style, reason: String) -> Self {
        Self { title, style, reason, cause: None, is_steady: false, is_held: false }
    }

    fn without_change(decision: &Decision, context: &Context) -> Self {
        let cluster = context.cluster;
        let explanation = cluster.explanation(decision);
        let reason = context.sentence(&explanation.cause);
        if let Some(droplets) = explanation.keeps {
            let title = format!("Keeping {droplets}");
            return Self {
                is_held: true,
                ..Self::changing(title, context.theme().capacity, reason)
            };
        }

        if Autoscaling::of(cluster).is_on()
            && context.harm().is_none()
            && let Some(observation) = &cluster.observation
            && let Some(at) = decision.removal_if_quiet(observation, &cluster.spec, &cluster.policy)
        {
            let title = format!("Scaling down {} if it stays quiet", when(at, context));
            return Self::changing(title, context.theme().label, decision.quote_load());
        }

        let steady = Self::changing("No change".to_owned(), context.theme().label, reason);
        Self { is_steady: true, ..steady }
    }

    fn blocked(obstacle: &str, decision: &Decision, context: &Context) -> Self {
        let theme = context.theme();
        let is_held = match decision.wanted {
            ScalingAction::Up => !is_misleading(decision, context),
            // A quiet night at the minimum needs no attention.
            _ => decision.target().is_some(),
        };
        let (title, style) = if is_held {
            (describe_need(decision), theme.warning)
        } else {
            ("No change".to_owned(), theme.label)
        };
        let cause = context.sentence(&context.cluster.why(decision));
        let outlook = Self::changing(title, style, context.sentence(obstacle));
        Self { cause: Some(cause), is_steady: !is_held, is_held, ..outlook }
    }
}

/// Returns true if the likely cause says that another number of droplets would not help.
fn is_misleading(decision: &Decision, context: &Context) -> bool {
    let Some(cause) = context.cause() else { return false };
    if cause.kind.is_of_broken_droplets() {
        return decision.wanted == ScalingAction::Up
            && !matches!(decision.reason, Reason::BelowMinimum { .. });
    }
    cause.kind.is_beyond_scaling()
}

/// Returns what prevents the change, unless the header or a countdown says that.
fn describe_obstacle(decision: &Decision, context: &Context) -> Option<String> {
    let cluster = context.cluster;
    let obstacles = decision.blocked_by.iter().filter(|refusal| !refusal.holds_only_autoscaling());
    let texts: Vec<String> = obstacles.map(|it| context.advise(&cluster.explain(it))).collect();
    if texts.is_empty() { None } else { Some(texts.join("; ")) }
}

/// Returns the end of the cooldown and the backoff, if there is one.
fn end_of_waiting(decision: &Decision) -> Option<Timestamp> {
    let waits = decision.blocked_by.iter().filter_map(|refusal| match refusal {
        Refusal::Cooldown { remaining } | Refusal::BackingOff { remaining, .. } => Some(*remaining),
        _ => None,
    });
    decision.at.checked_add(waits.max()?).ok()
}

fn activity(decision: &Decision) -> &'static str {
    if decision.wanted == ScalingAction::Up { "Scaling up" } else { "Scaling down" }
}

fn announce(decision: &Decision, at: Timestamp, context: &Context) -> String {
    let depends_on_load = decision.wanted == ScalingAction::Down
        && context.harm().is_none()
        && matches!(decision.reason, Reason::Calm | Reason::Target { .. });
    let condition = if depends_on_load { " if it stays quiet" } else { "" };
    format!("{} {}{condition}", activity(decision), when(at, context))
}

/// Returns `in 8s`. Longer waits are given in whole minutes, so that the screen rarely changes.
fn when(at: Timestamp, context: &Context) -> String {
    let left = elapsed(context.now, at);
    if left.is_zero() {
        return "soon".to_owned();
    }
    if left.as_secs() < 60 {
        return format!("in {}", format_time_left(left));
    }
    format!("in {}", format_duration(Duration::from_secs(left.as_secs().div_ceil(60) * 60)))
}

fn describe_need(decision: &Decision) -> String {
    let change = decision.desired.abs_diff(decision.current);
    if decision.target().is_some() {
        return "Needs a replacement".to_owned();
    }
    match (decision.wanted, change) {
        // At a limit, the decision does not tell how many are missing.
        (ScalingAction::Up, 0) => "Needs more droplets".to_owned(),
        (ScalingAction::Up, 1) => "Needs another droplet".to_owned(),
        (ScalingAction::Up, _) => format!("Needs {change} more droplets"),
        _ => format!("Can spare {}", plural(change.max(1), "droplet")),
    }
}

/// Says what is needed, and which key does it.
fn ask_person(decision: &Decision, context: &Context) -> String {
    let need = describe_need(decision);
    let is_up = decision.wanted == ScalingAction::Up;
    let operation = if is_up { KeyOperation::Up } else { KeyOperation::Down };
    let key = context.first_key(KeyContext::Page, KeyAction::Operate(operation));

    // The key removes the selected clone, which need not be the failing one.
    let is_other_droplet = decision.target().is_some();
    if key.is_empty() || is_other_droplet || context.state.refusal().is_some() {
        return need;
    }
    format!("{need}: press `{key}`")
}
