//! The entries of the palette that only fill its text field: the commands that have no key, the lines
//! that were run before, and the names of droplets and snapshots.

use super::ListEntry;
use crate::tui::view::Context;

/// The commands that no key stands for: what they do, the start of their line, and their synonyms.
const COMMANDS: [(&str, &str, &[&str]); 10] = [
    ("Run a command on the marked droplets", "run ", &["execute"]),
    (
        "Run a command on one droplet after another, to update them",
        "run --rolling ",
        &["upgrade", "patch", "apt"],
    ),
    ("Reboot all droplets in turn", "reboot --all", &["restart"]),
    ("Check the cluster and its setup", "doctor", &["health", "diagnose", "troubleshoot"]),
    ("Compare CPU targets on past traffic, with their costs", "backtest", &["simulate", "savings"]),
    ("Try another target", "target ", &["threshold"]),
    (
        "Edit the configuration",
        "config",
        &["settings", "schedule", "alerts", "notify", "notifications", "budget"],
    ),
    ("Show this month's bill", "cost", &["price", "budget", "invoice", "spending", "money"]),
    ("Show the settings in use", "info", &[]),
    ("List the addresses of the droplets", "hosts", &["inventory"]),
];

/// The commands whose arguments are droplets, and those whose arguments are snapshots.
const TAKE_DROPLETS: [&str; 9] =
    ["down", "detach", "attach", "power-on", "reboot", "replace", "ssh", "logs", "hosts"];
const TAKE_SNAPSHOTS: [&str; 2] = ["deploy", "rollback"];

/// The most lines and names that are listed.
const MAX_LINES: usize = 5;
const MAX_NAMES: usize = 100;

pub fn describe_command(name: &str) -> Option<&'static str> {
    COMMANDS.into_iter().find(|(_, line, _)| *line == name).map(|(label, ..)| label)
}

pub fn listed_commands(context: &Context) -> Vec<ListEntry> {
    let is_watched = context.cluster.group.is_some();
    let works_here = |line: &str| !is_watched || matches!(line, "backtest" | "cost" | "hosts");
    let commands = COMMANDS.into_iter().filter(|(_, line, _)| works_here(line));
    let mut entries = Vec::new();
    for (label, line, synonyms) in commands {
        entries.push(ListEntry { synonyms, ..ListEntry::filling(label, line.trim_end(), line) });
    }
    if context.last_output.is_some() {
        entries.push(ListEntry::filling("Show the last output again", "output", "output"));
    }
    entries
}

/// Returns the earlier lines that start with this text, the newest first, and then its completions.
pub fn suggest(text: &str, context: &Context) -> Vec<ListEntry> {
    let text = text.trim_start();
    let earlier = context.palette_lines.iter().rev();
    let earlier = earlier.filter(|line| line.starts_with(text) && *line != text).take(MAX_LINES);
    let mut entries: Vec<ListEntry> =
        earlier.map(|line| ListEntry::filling(line, "earlier", line)).collect();
    entries.extend(complete(text, context).unwrap_or_default());
    entries
}

/// Returns true if the line has reached the arguments of a command that takes a snapshot.
pub fn names_snapshot(line: &str) -> bool {
    let line = line.trim_start().trim_start_matches("dropscale ");
    line.split_once(' ').is_some_and(|(command, _)| TAKE_SNAPSHOTS.contains(&command))
}

fn complete(text: &str, context: &Context) -> Option<Vec<ListEntry>> {
    let observation = context.cluster.observation()?;
    let (start, partial) = text.split_at(text.rfind([' ', ','])? + 1);
    let command = text.split(' ').next()?;
    // In `run`, any other word belongs to the command for the droplets.
    let mut words = start.split(' ').rev().skip(1);
    let follows_on = words.next() == Some("--on");

    let (kind, mut names): (&str, Vec<&str>) = if follows_on || TAKE_DROPLETS.contains(&command) {
        ("droplet", observation.members.iter().map(|it| it.droplet.name.as_str()).collect())
    } else if TAKE_SNAPSHOTS.contains(&command) {
        ("snapshot", observation.snapshots.iter().map(|image| image.name.as_str()).collect())
    } else {
        return None;
    };

    let is_named = |name: &str| start.split([' ', ',']).any(|word| word == name);
    names.retain(|name| name.starts_with(partial) && *name != partial && !is_named(name));
    names.dedup();
    let entry = |name: &str| {
        let line = format!("{start}{}", shell_words::quote(name));
        ListEntry::filling(&line, kind, &line)
    };
    Some(names.into_iter().take(MAX_NAMES).map(entry).collect())
}
