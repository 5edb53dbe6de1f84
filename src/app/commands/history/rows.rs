//! The rows of the table that `history` prints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::HistoryEntry;
use super::workers::is_phase;
use crate::app::commands::text::{Cell, plain};
use crate::app::program::console::{Ink, Style, safe};
use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::{OperationKind, Phase};
use crate::io::cloud::{ActionStatus, DropletAction};
use crate::model::cluster::{DropletId, ScalingRecord, elapsed, format_duration};
use crate::model::release::PastRelease;
use crate::util::sort::Sort;
use crate::util::text::fit_name;

/// One scale-up can add dozens of droplets.
const MAX_NAMES_WIDTH: usize = 24;

struct RecordedOperation<'a> {
    first: &'a Record,
    last: &'a Record,
    /// The last phase of each droplet.
    phases: BTreeMap<u64, &'a str>,
    /// The droplets whose deletion it has requested.
    deleted: BTreeSet<u64>,
    /// The end of its last part.
    ended_at: Timestamp,
    /// How many workers it has left to finish their jobs, as far as the journal knows.
    draining: usize,
}

impl RecordedOperation<'_> {
    /// Returns the droplets that a scale-down has left to finish their jobs.
    fn left_to_drain(&self) -> Vec<u64> {
        let kind = self.last.kind.as_deref().and_then(OperationKind::find);
        let is_removal = kind == Some(OperationKind::DOWN) && self.last.event == RecordKind::Ended;
        self.phases
            .keys()
            .copied()
            .filter(|id| is_removal && json!(Phase::Mark) == self.phases[id])
            .collect()
    }

    fn is_done(&self) -> bool {
        self.last.outcome.as_deref() == Some("done")
    }

    /// The row of a release stands for all of its steps that went well, and for the one that only
    /// gave its verdict.
    fn is_covered_by(&self, releases: &[&PastRelease]) -> bool {
        let is_step = self
            .last
            .kind
            .as_deref()
            .and_then(OperationKind::find)
            .is_some_and(OperationKind::is_of_release);
        let mut earlier = releases.iter().take_while(|release| release.record.at <= self.last.at);
        let text = self.last.text.as_deref().unwrap_or_default();
        let gives_verdict = |release: &PastRelease| {
            self.phases.is_empty()
                && release.record.has_failed()
                && text.contains(&release.reason())
        };
        is_step && earlier.any(|release| self.is_done() || gives_verdict(release))
    }
}

/// Returns the operations of the journal, oldest first.
fn operations(entries: &[HistoryEntry]) -> Vec<RecordedOperation<'_>> {
    let mut operations = BTreeMap::new();
    for entry in entries {
        let HistoryEntry::Step(record) = entry else { continue };
        let Some(id) = &record.operation else { continue };
        let new = RecordedOperation {
            first: record,
            last: record,
            phases: BTreeMap::new(),
            deleted: BTreeSet::new(),
            ended_at: record.at,
            draining: 0,
        };
        let operation = operations.entry(id).or_insert(new);
        (operation.last, operation.ended_at) = (record, record.at);
        operation.phases.extend(record.droplet.zip(record.phase.as_deref()));
        operation.deleted.extend(record.droplet.filter(|_| is_phase(record, Phase::Delete)));
    }
    let mut operations: Vec<RecordedOperation> = operations.into_values().collect();
    operations.stable_sort_by_key(|operation| operation.first.at);
    operations
}

/// Joins the deletion of workers after their last jobs to the scale-down that started it. Another
/// machine may have deleted them.
fn join_removals<'a>(
    operations: Vec<RecordedOperation<'a>>,
    existing: Option<&BTreeSet<u64>>,
) -> Vec<RecordedOperation<'a>> {
    let (mut joined, mut started_by) =
        (Vec::<RecordedOperation>::new(), BTreeMap::<u64, usize>::new());
    for operation in operations {
        let is_recovery = operation.last.kind.as_deref() == Some(OperationKind::RECOVER.key);
        let deleted = operation.deleted.iter().filter(|_| operation.is_done());
        let starts: Vec<usize> = deleted.filter_map(|id| started_by.remove(id)).collect();
        for start in starts.iter().filter(|_| is_recovery) {
            joined[*start].ended_at = operation.ended_at;
        }
        if !is_recovery || starts.is_empty() || starts.len() < operation.phases.len() {
            started_by.extend(operation.left_to_drain().into_iter().map(|id| (id, joined.len())));
            joined.push(operation);
        }
    }
    for (_, start) in
        started_by.iter().filter(|(id, _)| existing.is_none_or(|existing| existing.contains(id)))
    {
        joined[*start].draining += 1;
    }
    joined
}

/// One row per operation, and per action that does not belong to one. `existing` are the cluster's
/// droplets, if they are known.
pub fn summary(
    entries: &[HistoryEntry],
    existing: Option<&BTreeSet<u64>>,
    style: Style,
) -> Vec<Vec<Cell>> {
    let operations = join_removals(operations(entries), existing);
    let is_part = |action: &DropletAction| {
        let is_part = |operation: &RecordedOperation| {
            let is_about = |droplet: DropletId| operation.phases.contains_key(&droplet.0);
            action.droplet.is_some_and(is_about)
                && (operation.first.at..=operation.ended_at).contains(&action.started_at)
        };
        operations.iter().any(is_part)
    };
    let releases: Vec<&PastRelease> = entries.iter().filter_map(HistoryEntry::release).collect();
    let is_shown = |operation: &&RecordedOperation| !operation.is_covered_by(&releases);
    let mut rows: Vec<(Timestamp, Vec<Cell>)> = operations
        .iter()
        .filter(is_shown)
        .map(|it| (it.first.at, operation_row(it, style)))
        .collect();
    for entry in entries {
        match entry {
            HistoryEntry::Action(action, name) if !is_part(action) => {
                rows.push((action.started_at, action_row(action, name, style)));
            }
            HistoryEntry::Scaling(entry) => rows.push((entry.at, scaling_row(entry, style))),
            HistoryEntry::Release(release) => {
                rows.push((release.record.at, release_row(release, style)))
            }
            _ => {}
        }
    }
    rows.stable_sort_by_key(|(at, _)| *at);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// One row per step and action. The end of a phase is the start of the next one.
pub fn steps(entries: &[HistoryEntry], style: Style) -> Vec<Vec<Cell>> {
    let rows = |entry: &HistoryEntry| match entry {
        HistoryEntry::Step(record) if record.event == RecordKind::PhaseEnded => Vec::new(),
        // The output of a hook has many lines.
        HistoryEntry::Step(record) if record.event == RecordKind::Note && record.text.is_some() => {
            let lines = record
                .text
                .iter()
                .flat_map(|text| text.lines())
                .filter(|line| !line.trim().is_empty());
            lines
                .map(|line| {
                    step(&Record { text: Some(line.to_owned()), ..Record::clone(record) }, style)
                })
                .collect()
        }
        HistoryEntry::Step(record) => vec![step(record, style)],
        HistoryEntry::Action(action, name) => vec![action_row(action, name, style)],
        HistoryEntry::Scaling(entry) => vec![scaling_row(entry, style)],
        HistoryEntry::Release(release) => vec![release_row(release, style)],
        HistoryEntry::Problem(event, name) => {
            vec![recorded_row(entry.at(), ["problem", name, &event.text], style)]
        }
        HistoryEntry::Incident(_) | HistoryEntry::LastWords(_) => Vec::new(),
    };
    entries.iter().flat_map(rows).collect()
}

pub fn format_time(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M:%SZ").to_string()
}

fn time(at: Timestamp) -> Cell {
    plain(format_time(at))
}

fn operation_row(operation: &RecordedOperation, style: Style) -> Vec<Cell> {
    let RecordedOperation { first, last, ended_at, draining, .. } = *operation;
    let seconds = last.seconds.map(|seconds| seconds + elapsed(last.at, ended_at).as_secs_f64());
    let mut row = step(&Record { at: first.at, seconds, ..last.clone() }, style);
    if last.event != RecordKind::Ended {
        let phase = last.phase.as_deref().unwrap_or("unknown phase");
        row[3] = (safe(&format!("unfinished: {phase}"), style), Some(Ink::Warning));
        row[4] = plain(safe(last.reason.as_deref().unwrap_or_default(), style));
    } else if draining > 0 && operation.is_done() {
        row[3] = plain("left to drain");
    }
    row
}

/// The result is a word or two. Whatever explains it goes into the column of the reason, which can
/// take several lines.
fn step(record: &Record, style: Style) -> Vec<Cell> {
    let text = |text: &Option<String>| text.clone().unwrap_or_default();
    let (own, reason) = (text(&record.text), text(&record.reason));
    let (result, ink, reason) = match record.event {
        RecordKind::Evaluation => ("decided".to_owned(), Some(Ink::Strong), own),
        RecordKind::PhaseBegun | RecordKind::PhaseEnded => {
            (text(&record.phase), None, String::new())
        }
        RecordKind::Note => (text(&record.phase), Some(Ink::Warning), own),
        RecordKind::Ended => {
            let length = |seconds: f64| {
                Duration::try_from_secs_f64(seconds.max(1.0)).ok().map(format_duration)
            };
            let time = record
                .seconds
                .and_then(length)
                .map(|time| format!(" after {time}"))
                .unwrap_or_default();
            let both = if reason.is_empty() { own } else { format!("{own} ({reason})") };
            match record.outcome.as_deref() {
                Some("done") => (format!("done{time}"), Some(Ink::Good), reason),
                Some("refused") => ("refused".to_owned(), Some(Ink::Warning), both),
                _ => (format!("failed{time}"), Some(Ink::Bad), both),
            }
        }
        RecordKind::Unknown => {
            (String::new(), Some(Ink::Faint), "written by a newer version".to_owned())
        }
    };
    let cell = |text: &str| plain(safe(text, style));
    let names = text(&record.droplet_name);
    let names =
        if names.len() > MAX_NAMES_WIDTH { fit_name(&names, MAX_NAMES_WIDTH) } else { names };
    vec![
        time(record.at),
        cell(&text(&record.kind)),
        cell(&names),
        (safe(&result, style), ink),
        cell(&reason),
        cell(&record.who.to_string()),
    ]
}

fn recorded_row(at: Timestamp, [what, droplet, text]: [&str; 3], style: Style) -> Vec<Cell> {
    [time(at)]
        .into_iter()
        .chain([what, droplet, "", text, ""].map(|text| plain(safe(text, style))))
        .collect()
}

fn scaling_row(entry: &ScalingRecord, style: Style) -> Vec<Cell> {
    let kind = if entry.to > entry.from { "up" } else { "down" };
    let (counts, reason) = (format!("{} → {}", entry.from, entry.to), entry.reason.to_string());
    let cells = [kind, "", &counts, &reason, &entry.host].map(|text| plain(safe(text, style)));
    [time(entry.at)].into_iter().chain(cells).collect()
}

fn release_row(release: &PastRelease, style: Style) -> Vec<Cell> {
    let (PastRelease { record, snapshot, .. }, result) = (release, release.outcome());
    let cells = [
        record.kind.word(),
        "",
        result,
        &format!("{snapshot}: {}", release.reason()),
        &record.host,
    ];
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
    let cells =
        [&action.kind, name, &result, "", "DigitalOcean"].map(|text| plain(safe(text, style)));
    [time(action.started_at)].into_iter().chain(cells).collect()
}
