//! Answers an everyday word in the palette that no entry stands for, such as `schedule`. Most of
//! them mean a setting, or a command that needs a shell.

use jiff::SignedDuration;

use crate::config::keymap::{KeyAction, KeyContext};
use crate::tui::format::local_time;
use crate::tui::view::Context;
use crate::tui::widgets::waiting_change;
use crate::util::advice::dropscale;

/// How many letters of a word must be typed before it is answered.
const MIN_LETTERS: usize = 4;

type Answer = fn(&Context) -> String;

const HINTS: [(&[&str], Answer); 7] = [
    (&["resize", "size"], explain_sizes),
    (&["schedule", "sale"], explain_schedule),
    (&["alerts", "notify", "notifications", "slack", "webhook"], explain_alerts),
    (&["budget", "price"], explain_budget),
    (&["cancel", "withdraw", "abort", "stop"], explain_withdrawal),
    (&["maintenance"], explain_maintenance),
    (&["block"], explain_blocking),
];

pub fn find_hint(line: &str, context: &Context) -> Option<String> {
    let typed = line.trim().to_lowercase();
    if typed.len() < MIN_LETTERS || context.cluster.group.is_some() {
        return None;
    }
    let is_meant = |words: &[&str]| words.iter().any(|word| word.starts_with(&typed));
    let (_, answer) = HINTS.into_iter().find(|(words, _)| is_meant(words))?;
    Some(answer(context))
}

/// Returns a line for the palette, after the key that opens it.
fn typed(line: &str, context: &Context) -> String {
    format!("`{}{line}`", context.first_key(KeyContext::Page, KeyAction::Palette))
}

fn explain_sizes(context: &Context) -> String {
    let line = context.complete(dropscale("deploy --size SLUG"));
    format!("To give the clones another size, run this in a shell:\n\n  {line}")
}

fn explain_schedule(context: &Context) -> String {
    let policy = &context.cluster.policy;
    let day = |days: i64| {
        let at = context.now.checked_add(SignedDuration::from_hours(days * 24));
        local_time(at.unwrap_or(context.now), "%Y-%m-%d", &policy.schedule.time_zone)
    };
    format!(
        "For limits that start later, such as for a sale, add an entry for a date to `schedule` \
         with {}:\n\n  schedule = [{{ at = \"{} 08:00\", until = \"{}\", min = {} }}]\n\nAn entry \
         such as `at = \"Mon-Fri 08:00\"` returns every week.",
        typed("config", context),
        day(7),
        day(8),
        policy.max
    )
}

fn explain_alerts(context: &Context) -> String {
    let service = context.complete(dropscale("auto --watch"));
    format!(
        "{service} sends alerts to the receivers under `[[notify]]`. Add one with {}.",
        typed("config", context)
    )
}

fn explain_budget(context: &Context) -> String {
    format!("To limit the bill, set `max_monthly_cost` with {}.", typed("config", context))
}

fn explain_withdrawal(context: &Context) -> String {
    let pause = format!("To hold autoscaling back, type {}.", typed("pause 2h", context));
    if waiting_change(context).is_some() {
        return format!(
            "To withdraw the waiting change, press the key beside it in the headline. {pause}"
        );
    }
    if context.cluster.running_series().is_some() {
        return pause;
    }
    format!("No change is waiting, and no series runs here. {pause}")
}

fn explain_maintenance(context: &Context) -> String {
    format!("To pause autoscaling on every machine, type {}.", typed("pause 2h", context))
}

fn explain_blocking(_context: &Context) -> String {
    "dropscale blocks nothing. Find the client in the logs, and then limit it in your web server."
        .to_owned()
}
