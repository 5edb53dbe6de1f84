//! The help of the program. `-h` shows the common commands by task, and `--help` all of them.

use std::fmt::Write;

use clap::builder::styling::{AnsiColor, Styles};
use clap::{Command, Subcommand};

use crate::app::commands::CliCommand;

pub const STYLES: Styles = Styles::styled()
    .header(AnsiColor::Green.on_default().bold())
    .usage(AnsiColor::Green.on_default().bold())
    .literal(AnsiColor::Cyan.on_default().bold())
    .placeholder(AnsiColor::Cyan.on_default());

/// The examples at the end of the help.
pub const EXAMPLES: &str = "
  dropscale demo                      try it on a simulated cloud, without an account
  dropscale init                      set up a cluster, starting from one droplet
  dropscale doctor                    find problems and their solutions
  dropscale                           monitor and scale your clusters
  dropscale status                    show metrics and the recommended action
  dropscale up --dry-run              show the API requests that would add a clone
  dropscale scale 4                   add or remove clones until 4 droplets are serving
  dropscale logs -f --grep timeout    follow the logs of all droplets
  dropscale backtest                  show what autoscaling would have cost last week
  dropscale auto --watch --every 60s  scale automatically until stopped";

/// The exit codes at the end of the help.
pub const EXIT_CODES: &str = "
  0  success
  1  failure
  2  invalid usage or configuration, such as an unknown load balancer
  3  refused: a limit, the cooldown, --read-only, not confirmed, or another operation is running
  4  the API token is invalid or lacks a scope, or the account is blocked";

/// clap cannot group commands, so they take the place of `before-help`.
pub const TEMPLATE: &str = "\
{about-with-newline}
{usage-heading} {usage}

{before-help}\x1b[1;32mOptions:\x1b[0m
{options}{after-help}";

pub const SHORT_END: &str = "\
Without a command, dropscale opens the terminal interface.
Run `dropscale --help` for all commands and options.";

struct HelpSection {
    title: &'static str,
    common: &'static [&'static str],
    rare: &'static [&'static str],
}

const SECTIONS: [HelpSection; 6] = [
    HelpSection { title: "Start", common: &["demo", "init", "doctor"], rare: &["adopt"] },
    HelpSection { title: "Watch", common: &["status", "top", "history", "cost"], rare: &["info"] },
    HelpSection {
        title: "Scale",
        common: &["up", "down", "scale", "auto", "pause", "resume"],
        rare: &["limits", "backtest"],
    },
    HelpSection { title: "Release", common: &["deploy", "rollback"], rare: &["hosts"] },
    HelpSection {
        title: "Debug",
        common: &["logs", "ssh", "run"],
        rare: &["detach", "attach", "power-on", "reboot", "replace", "unlock"],
    },
    HelpSection {
        title: "More",
        common: &[],
        rare: &["simulate", "completions", "man", "version", "help"],
    },
];

pub fn common_commands() -> String {
    list(|section| section.common.to_vec())
}

/// Lists the commands of the long help.
pub fn all_commands() -> String {
    list(|section| [section.common, section.rare].concat())
}

/// The names of all commands, in the order of the help.
pub fn command_names() -> impl Iterator<Item = &'static str> {
    SECTIONS.iter().flat_map(|section| section.common.iter().chain(section.rare)).copied()
}

pub fn long_end() -> String {
    let header = STYLES.get_header();
    format!(
        "Without a command, dropscale opens the terminal \
         interface.\n\n{header}Examples:{header:#}{EXAMPLES}\n\n{header}Exit \
         codes:{header:#}{EXIT_CODES}"
    )
}

fn list(select: fn(&HelpSection) -> Vec<&'static str>) -> String {
    let program = CliCommand::augment_subcommands(Command::new("dropscale"));
    let header = STYLES.get_header();
    let literal = STYLES.get_literal();
    let width = SECTIONS.iter().flat_map(select).map(str::len).max().unwrap_or_default();

    let mut text = String::new();
    for section in SECTIONS.iter().filter(|section| !select(section).is_empty()) {
        let _ = writeln!(text, "\n{header}{}:{header:#}", section.title);
        for name in select(section) {
            let about = match program.find_subcommand(name).and_then(Command::get_about) {
                Some(about) => about.to_string(),
                // Only `help` is missing, because clap adds it later.
                None => "Print the help of a command".to_owned(),
            };
            let _ = writeln!(text, "  {literal}{name:width$}{literal:#}  {about}");
        }
    }
    text.trim().to_owned()
}
