//! The options that every command accepts, and parsers for the arguments that commands share.

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};

use crate::config::{Flags, parse_duration};
use crate::model::cluster::format_duration;

/// The options that every command accepts.
#[derive(Debug, Clone, Default, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// The options that affect the configuration.
    #[command(flatten)]
    pub flags: Flags,
    /// Show the API requests that would change something, without sending them
    #[arg(long, global = true)]
    pub(crate) dry_run: bool,
    /// Output format: text, wide, json or yaml [default: text on a terminal, otherwise json]
    #[arg(short, long, global = true, value_name = "FORMAT", hide_possible_values = true)]
    pub output: Option<Output>,
    /// Use colours: auto, always or never
    #[arg(
        long,
        global = true,
        value_name = "WHEN",
        default_value = "auto",
        hide_possible_values = true
    )]
    #[arg(hide_short_help = true)]
    pub(crate) color: ColorChoice,
    /// Only print ASCII characters
    #[arg(long, global = true, hide_short_help = true)]
    pub ascii: bool,
    /// Print only results and errors
    #[arg(short, long, global = true, conflicts_with = "verbose")]
    pub(crate) quiet: bool,
    /// Log to standard error. Repeat for more details
    #[arg(short, long, global = true, action = clap::ArgAction::Count)]
    pub verbose: u8,
    /// Append the log to this file. The terminal interface has no other log
    #[arg(long, global = true, value_name = "FILE", hide_short_help = true)]
    pub(crate) log_file: Option<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Output {
    /// Human-readable text.
    Text,
    /// Text with more columns.
    Wide,
    /// JSON documents.
    Json,
    /// YAML documents.
    Yaml,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutputFormat {
    /// Human-readable text.
    Text,
    /// Documents, as JSON or YAML.
    Json,
}

/// The use of colours.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, ValueEnum)]
pub enum ColorChoice {
    /// On a terminal, unless `NO_COLOR` is set.
    #[default]
    Auto,
    /// Always.
    Always,
    /// Never.
    Never,
}

/// Parses a duration from a second to a day.
pub fn interval(text: &str) -> Result<Duration, String> {
    duration_within(text, Duration::from_secs(1), Duration::from_hours(24))
}

pub fn duration_within(text: &str, min: Duration, max: Duration) -> Result<Duration, String> {
    let duration = parse_duration(text)?;
    let advice =
        || format!("choose a duration from {} to {}", format_duration(min), format_duration(max));
    if (min..=max).contains(&duration) { Ok(duration) } else { Err(advice()) }
}
