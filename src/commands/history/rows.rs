//! The rows of the table that `history` prints.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::HistoryEntry;
use crate::cloud::{ActionStatus, DropletAction};
use crate::cluster::{ScalingRecord, elapsed, format_duration};
use crate::commands::text::{Cell, plain};
use crate::journal::{Record, RecordKind};
use crate::program::console::{Ink, Style, safe};
use crate::release::PastRelease;
use crate::scaling::OperationKind;

/// One row per operation, and per action that does not belong to one.
pub fn summary(entries: &[HistoryEntry], style: Style) -> Vec<Vec<Cell>> {
    let mut operations: BTreeMap<&str, (&Record, &Record)> = BTreeMap::new();
    for entry in entries {
        if let HistoryEntry::Step(record) = entry
            && let Some(operation) = &record.operation
        {
            operations.entry(operation).or_insert((record, record)).1 = record;
        }
    }
    let is_part = |action: &DropletAction| {
        let is_part = |(first, last): &(&Record, &Record)| {
            last.droplet == action.droplet.map(|droplet| droplet.0) && (first.at..=last.at).contains(&action.started_at)
        };
        operations.values().any(is_part)
    };
    // A release has one row for all of its steps that went well.
    let recorded_since = entries.iter().find(|entry| matches!(entry, HistoryEntry::Release(_))).map(HistoryEntry::at);
    let is_shown = |(_, last): &&(&Record, &Record)| {
        let is_step = last.kind.as_deref().and_then(OperationKind::find).is_some_and(OperationKind::is_of_release);
        !is_step || last.outcome.as_deref() != Some("done") || recorded_since.is_none_or(|since| last.at < since)
    };
    let mut rows: Vec<(Timestamp, Vec<Cell>)> =
        operations.values().filter(is_shown).map(|(first, last)| (first.at, operation(first, last, style))).collect();
    for entry in entries {
        match entry {
            HistoryEntry::Action(action, name) if !is_part(action) => {
                rows.push((action.started_at, action_row(action, name, style)));
            }
            HistoryEntry::Scaling(entry) => rows.push((entry.at, scaling_row(entry, style))),
            HistoryEntry::Release(release) => rows.push((release.record.at, release_row(release, style))),
            _ => {}
        }
    }
    rows.sort_by_key(|(at, _)| *at);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// One row per step and action. The end of a phase is the start of the next one.
pub fn steps(entries: &[HistoryEntry], style: Style) -> Vec<Vec<Cell>> {
    let row = |entry: &HistoryEntry| match entry {
        HistoryEntry::Step(record) if record.event == RecordKind::PhaseEnded => None,
        HistoryEntry::Step(record) => Some(step(record, style)),
        HistoryEntry::Action(action, name) => Some(action_row(action, name, style)),
        HistoryEntry::Scaling(entry) => Some(scaling_row(entry, style)),
        HistoryEntry::Release(release) => Some(release_row(release, style)),
    };
    entries.iter().filter_map(row).collect()
}

fn time(at: Timestamp) -> Cell {
    plain(at.strftime("%Y-%m-%d %H:%M:%SZ").to_string())
}

/// The row of an operation.
fn operation(first: &Record, last: &Record, style: Style) -> Vec<Cell> {
    let mut row = step(last, style);
    row[0] = time(first.at);
    if last.event != RecordKind::Ended {
        let phase = last.phase.as_deref().unwrap_or("unknown phase");
        row[3] = (safe(&format!("unfinished: {phase}"), style), Some(Ink::Warning));
    }
    row
}

/// The row of a record.
fn step(record: &Record, style: Style) -> Vec<Cell> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let (result, ink) = match record.event {
        RecordKind::Evaluation => (text(&record.text), Some(Ink::Strong)),
        RecordKind::PhaseBegun | RecordKind::PhaseEnded => (text(&record.phase), None),
        RecordKind::Note => (format!("{}: {}", text(&record.phase), text(&record.text)), Some(Ink::Warning)),
        RecordKind::Ended => {
            let time = record.seconds.map_or_else(String::new, |seconds| {
                format!(
                    " after {}",
                    format_duration(Duration::from_secs_f64(seconds.max(0.0)).max(Duration::from_secs(1)))
                )
            });
            match record.outcome.as_deref() {
                Some("done") => (format!("done{time}"), Some(Ink::Good)),
                Some("refused") => (format!("refused: {}", text(&record.text)), Some(Ink::Warning)),
                _ => (format!("failed{time}: {}", text(&record.text)), Some(Ink::Bad)),
            }
        }
        RecordKind::Unknown => ("written by a newer version".to_owned(), Some(Ink::Faint)),
    };
    let cell = |text: String| plain(safe(&text, style));
    let who = record.who.to_string();
    let (kind, name, reason) = (text(&record.kind), text(&record.droplet_name), text(&record.reason));
    vec![time(record.at), cell(kind), cell(name), (safe(&result, style), ink), cell(reason), cell(who)]
}

fn scaling_row(entry: &ScalingRecord, style: Style) -> Vec<Cell> {
    let kind = if entry.to > entry.from { "up" } else { "down" };
    let (counts, reason) = (format!("{} → {}", entry.from, entry.to), entry.reason.to_string());
    let cells = [kind, "", &counts, &reason, &entry.host].map(|text| plain(safe(text, style)));
    [time(entry.at)].into_iter().chain(cells).collect()
}

fn release_row(release: &PastRelease, style: Style) -> Vec<Cell> {
    let PastRelease { record, snapshot, result } = release;
    let cells = [record.kind.word(), "", &format!("{snapshot}: {result}"), &release.reason(), &record.host];
    [time(record.at)].into_iter().chain(cells.map(|text| plain(safe(text, style)))).collect()
}

fn action_row(action: &DropletAction, name: &str, style: Style) -> Vec<Cell> {
    let result = match (action.status, action.completed_at) {
        (ActionStatus::Errored, _) => "failed".to_owned(),
        (ActionStatus::InProgress, _) => "running".to_owned(),
        (ActionStatus::Completed, None) => "done".to_owned(),
        (ActionStatus::Completed, Some(end)) => {
            format!("done after {}", format_duration(elapsed(action.started_at, end)))
        }
    };
    let cells = [&action.kind, name, &result, "", "DigitalOcean"].map(|text| plain(safe(text, style)));
    [time(action.started_at)].into_iter().chain(cells).collect()
}
