//! The rows of the table that `history` prints.

use std::time::Duration;

use jiff::Timestamp;

use super::HistoryEntry;
use crate::app::commands::text::{Cell, colored, plain};
use crate::app::program::console::{Style, safe};
use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::Kind;
use crate::io::cloud::{ActionStatus, DropletAction};
use crate::model::cluster::{
    ScalingRecord, Task, WorkRecord, WorkResult, elapsed, format_duration,
};
use crate::model::ledger::{Entry, Subject, name_setting};
use crate::model::release::PastRelease;
use crate::util::ink::Ink;
use crate::util::text::fit_name;

/// The widest list of names in a row. It needs a limit, as one scale-up can add dozens of droplets.
const MAX_NAMES_WIDTH: usize = 24;

const UNCHECKED: &str = "its check was not awaited";

pub const RESULT_COLUMN: usize = 3;
pub const REASON_COLUMN: usize = 4;
pub const BY_COLUMN: usize = 5;

/// One row per step and action. The end of a phase is the start of the next one.
pub fn steps(entries: &[HistoryEntry], style: Style) -> Vec<Vec<Cell>> {
    let mut rows = Vec::new();
    for entry in entries {
        match entry {
            HistoryEntry::Step(record) => rows.extend(step_rows(record, style)),
            HistoryEntry::Action(action, name, requester) => {
                rows.push(action_row(action, name, requester.as_deref(), style));
            }
            HistoryEntry::Recorded(entry) => rows.push(recorded_row(entry, style)),
            HistoryEntry::Problem(event, name) => {
                rows.push(plain_row(entry.at(), ["problem", name, "", &event.text, ""], style));
            }
            HistoryEntry::Incident(_) | HistoryEntry::FinalLogs(_) => {}
        }
    }
    rows
}

fn step_rows(record: &Record, style: Style) -> Vec<Vec<Cell>> {
    match (&record.event, &record.text) {
        (RecordKind::PhaseEnded, _) => Vec::new(),
        // The output of a hook has many lines.
        (RecordKind::Note, Some(text)) => text
            .lines()
            .filter(|line| !line.trim().is_empty())
            .map(|line| step(&Record { text: Some(line.to_owned()), ..record.clone() }, style))
            .collect(),
        _ => vec![step(record, style)],
    }
}

pub fn format_time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%SZ").to_string()
}

fn time(at: Timestamp) -> Cell {
    plain(format_time(at))
}

/// Returns the row of one record. Its result is a word or two, and any explanation goes into the
/// column of the reason, which can take several lines.
pub fn step(record: &Record, style: Style) -> Vec<Cell> {
    let text = record.text.clone().unwrap_or_default();
    let phase = safe(record.phase.as_deref().unwrap_or_default(), style);
    let (result, reason) = match record.event {
        RecordKind::Evaluation => (colored("decided", Ink::Strong), text),
        RecordKind::PhaseBegun | RecordKind::PhaseEnded => (plain(phase), String::new()),
        RecordKind::Note => (colored(phase, Ink::Warning), text),
        RecordKind::Ended => {
            (end_result(record.outcome.as_deref(), record.seconds), end_reason(record))
        }
        RecordKind::Unknown => (colored("", Ink::Faint), "written by a newer version".to_owned()),
    };

    let names = fit_names(record.droplet_name.as_deref().unwrap_or_default());
    let cell = |text: &str| plain(safe(text, style));
    vec![
        time(record.at),
        cell(record.kind.as_deref().unwrap_or_default()),
        cell(&names),
        result,
        cell(&reason),
        cell(&record.who.to_string()),
    ]
}

fn fit_names(names: &str) -> String {
    if names.len() > MAX_NAMES_WIDTH { fit_name(names, MAX_NAMES_WIDTH) } else { names.to_owned() }
}

fn end_result(outcome: Option<&str>, seconds: Option<f64>) -> Cell {
    let after = if let Some(seconds) = seconds
        && let Ok(duration) = Duration::try_from_secs_f64(seconds.max(1.0))
    {
        format!(" after {}", format_duration(duration))
    } else {
        String::new()
    };
    match outcome {
        Some("done") => colored(format!("done{after}"), Ink::Good),
        Some("refused") => colored("refused", Ink::Warning),
        _ => colored(format!("failed{after}"), Ink::Bad),
    }
}

/// Says why an operation was started. If it did not succeed, the problem comes first.
fn end_reason(record: &Record) -> String {
    let reason = record.reason.clone().unwrap_or_default();
    if record.unchecked {
        return format!("{UNCHECKED} ({reason})");
    }
    if record.outcome.as_deref() == Some("done") {
        // Only the result says which pause or limits were set, or that they were ended.
        if record.operation_kind().is_some_and(Kind::needs_no_lock) {
            return record.text.clone().unwrap_or(reason);
        }
        return reason;
    }
    let problem = record.text.clone().unwrap_or_default();
    if reason.is_empty() { problem } else { format!("{problem} ({reason})") }
}

/// Returns a row without colours. `texts` are the columns WHAT, DROPLET, RESULT, REASON and BY.
fn plain_row(at: Timestamp, texts: [&str; 5], style: Style) -> Vec<Cell> {
    let mut row = vec![time(at)];
    row.extend(texts.map(|text| plain(safe(text, style))));
    row
}

/// Returns the row of an operation as the tags record it.
pub fn recorded_row(entry: &Entry, style: Style) -> Vec<Cell> {
    let (record, scaling, is_partial) = match &entry.subject {
        Subject::Release(release) => return release_row(release, style),
        Subject::Work { record, scaling: None, .. } => {
            return work_row(entry, record, cause_of(record), style);
        }
        Subject::Work { record, scaling: Some(scaling), is_partial } => {
            (record, scaling, *is_partial)
        }
    };

    let ScalingRecord { from, to, .. } = scaling;
    let reason = scaling.describe_reason();
    if is_partial || matches!(entry.result(), Some(WorkResult::Failed | WorkResult::Refused)) {
        return work_row(entry, record, format!("{from} → {to} was planned: {reason}"), style);
    }
    let kind = Kind::from(record.task).key();
    let counts = format!("{from} → {to} droplets");
    let names = fit_names(&entry.names());
    plain_row(entry.started_at, [kind, &names, &counts, &reason, &entry.host], style)
}

/// Returns why the work was started, or what it has set, as far as its record says that.
fn cause_of(work: &WorkRecord) -> String {
    if let Some(setting) = name_setting(work) {
        return work.task.verb().past(&setting);
    }
    let cause = match work.task {
        Task::Recover => "an earlier operation is unfinished",
        Task::Add => "no droplet was added",
        _ => "requested by hand",
    };
    cause.to_owned()
}

fn work_row(entry: &Entry, work: &WorkRecord, cause: String, style: Style) -> Vec<Cell> {
    // These are the words that the history file has for the same results.
    let (result, remark) = match entry.end() {
        None => (colored("unfinished", Ink::Warning), None),
        Some(end) => {
            let (outcome, remark) = match end.result {
                WorkResult::Done => ("done", None),
                WorkResult::Unchecked => ("done", Some(UNCHECKED)),
                WorkResult::Interrupted => ("failed", Some("interrupted")),
                WorkResult::Refused => ("refused", None),
                WorkResult::Failed => ("failed", None),
            };
            (
                end_result(Some(outcome), Some(elapsed(entry.started_at, end.at).as_secs_f64())),
                remark,
            )
        }
    };
    let reason = match remark {
        Some(remark) => format!("{remark} ({cause})"),
        None => cause,
    };

    let kind = Kind::from(work.task).key();
    let names = if work.task.is_scaling() { fit_names(&entry.names()) } else { entry.names() };
    let mut row = plain_row(entry.started_at, [kind, &names, "", &reason, &entry.host], style);
    row[RESULT_COLUMN] = result;
    row
}

fn release_row(release: &PastRelease, style: Style) -> Vec<Cell> {
    let PastRelease { record, snapshot, .. } = release;
    let reason = format!("{snapshot}: {}", release.reason());
    plain_row(record.at, [record.kind.word(), "", release.outcome(), &reason, &record.host], style)
}

pub fn action_row(
    action: &DropletAction,
    name: &str,
    requester: Option<&Entry>,
    style: Style,
) -> Vec<Cell> {
    let result = match (action.status, action.completed_at) {
        (ActionStatus::Errored, _) => "failed".to_owned(),
        (ActionStatus::InProgress, _) => "running".to_owned(),
        (ActionStatus::Completed, None) => "done".to_owned(),
        (ActionStatus::Completed, Some(end)) => {
            format!("done after {}", format_duration(elapsed(action.started_at, end)))
        }
    };
    let (reason, by) = match requester {
        Some(requester) => ("a step at DigitalOcean", requester.host.as_str()),
        None => ("", "DigitalOcean"),
    };
    plain_row(action.started_at, [&action.kind, name, &result, reason, by], style)
}
