//! The rows of the table that `history` prints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::HistoryEntry;
use super::authors::Requester;
use super::queue_workers::is_phase;
use crate::app::commands::text::{Cell, colored, plain};
use crate::app::program::console::{Ink, Style, safe};
use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::{Kind, Phase};
use crate::control::worker::name_setting;
use crate::io::cloud::{ActionStatus, DropletAction, SentRequest};
use crate::model::cluster::{
    DropletId, Lock, ReleaseState, ScalingRecord, Tag, TagValue, Task, Version, WorkRecord,
    WorkResult, elapsed, format_duration,
};
use crate::model::release::PastRelease;
use crate::util::text::fit_name;

/// The widest list of names in a row. It needs a limit, as one scale-up can add dozens of droplets.
const MAX_NAMES_WIDTH: usize = 24;

/// A recovery completes a scaling within this time.
const LONGEST_SCALING: Duration = Duration::from_secs(3600);

const UNCHECKED: &str = "its check was not awaited";

const RESULT_COLUMN: usize = 3;
const REASON_COLUMN: usize = 4;
const BY_COLUMN: usize = 5;

struct RecordedOperation<'a> {
    first: &'a Record,
    last: &'a Record,
    /// The last phase of each droplet.
    phases: BTreeMap<u64, &'a str>,
    /// The droplets whose deletion the operation has requested, with their names.
    deleted: BTreeMap<u64, Option<&'a String>>,
    /// The version that the operation has rejected, if it is a step of a release.
    rejected: Option<Version>,
    /// When the operation ended, including a later deletion of its queue workers.
    ended_at: Timestamp,
    /// How many of the operation's queue workers may still be finishing their jobs.
    draining: usize,
    /// The end of the recovery that has failed on the operation's new clones, or has removed them.
    undoing: Option<&'a Record>,
}

impl<'a> RecordedOperation<'a> {
    /// Returns the droplets that a scale-down has left to finish their jobs.
    fn left_to_drain(&self) -> Vec<u64> {
        let is_removal =
            self.last.operation_kind() == Some(Kind::Down) && self.last.event == RecordKind::Ended;
        if !is_removal {
            return Vec::new();
        }
        self.phases.keys().copied().filter(|id| json!(Phase::Mark) == self.phases[id]).collect()
    }

    fn new(first: &'a Record) -> Self {
        Self {
            first,
            last: first,
            phases: BTreeMap::new(),
            deleted: BTreeMap::new(),
            rejected: None,
            ended_at: first.at,
            draining: 0,
            undoing: None,
        }
    }

    fn add(&mut self, record: &'a Record) {
        self.last = record;
        self.ended_at = record.at;
        if let Some(version) = rejected_version(record) {
            self.rejected = Some(version);
        }

        let Some(droplet) = record.droplet else { return };
        if let Some(phase) = &record.phase {
            self.phases.insert(droplet, phase);
        }
        if is_phase(record, Phase::Delete) {
            self.deleted.insert(droplet, record.droplet_name.as_ref());
        }
    }

    /// Returns true if the action started on one of the operation's droplets while it ran.
    fn includes(&self, action: &DropletAction) -> bool {
        let has_droplet = action.droplet.is_some_and(|id| self.phases.contains_key(&id.0));
        has_droplet && (self.first.at..=self.ended_at).contains(&action.started_at)
    }

    fn is_done(&self) -> bool {
        self.last.outcome.as_deref() == Some("done")
    }

    fn is_kind(&self, kind: Kind) -> bool {
        self.last.operation_kind() == Some(kind)
    }

    /// Returns true for a recovery that has found nothing to do, or has only completed what
    /// another row reports.
    fn is_bookkeeping(&self, entries: &[HistoryEntry]) -> bool {
        if !self.is_kind(Kind::Recover) {
            return false;
        }
        if self.phases.is_empty() {
            return self.last.outcome.as_deref() == Some("refused");
        }
        if failed_additions(entries).any(|failure| self.has_given_up(failure)) {
            return true;
        }
        if !self.is_done() {
            return false;
        }
        if self.deleted.is_empty() {
            return entries.iter().any(|it| self.completes(it, entries));
        }
        entries.iter().any(|it| self.completes_removal(it))
    }

    /// Returns true for the scale-up whose failure this record reports.
    fn has_started(&self, failure: &WorkRecord) -> bool {
        let period = self.first.at.as_second()..=self.last.at.as_second();
        self.is_kind(Kind::Up) && period.contains(&failure.at.as_second())
    }

    /// Returns true for a recovery that has only deleted the clones of this failed addition.
    fn has_given_up(&self, failure: &WorkRecord) -> bool {
        let is_given_up =
            |id: &u64| self.deleted.contains_key(id) && failure.droplets.contains(&DropletId(*id));
        self.is_kind(Kind::Recover)
            && !self.phases.is_empty()
            && self.phases.keys().all(is_given_up)
    }

    /// Returns true for another machine's removal of the clones that this recovery has deleted.
    fn completes_removal(&self, entry: &HistoryEntry) -> bool {
        let HistoryEntry::Scaling(removal) = entry else { return false };
        let is_deleted = |name: &String| self.deleted.values().any(|it| *it == Some(name));
        removal.droplets.iter().any(is_deleted)
            && self.phases.len() <= removal.from.saturating_sub(removal.to)
            && removal.at <= self.first.at
            && elapsed(removal.at, self.first.at) <= LONGEST_SCALING
    }

    /// Returns true for an entry whose row already stands for what this recovery has done.
    fn completes(&self, entry: &HistoryEntry, entries: &[HistoryEntry]) -> bool {
        let is_within = |at, time| at <= self.first.at && elapsed(at, self.first.at) <= time;
        match entry {
            HistoryEntry::Scaling(scaling) => {
                let is_later_work = |it: &HistoryEntry| {
                    (scaling.at..=self.first.at).contains(&it.at()) && self.may_follow(it)
                };
                scaling.is_addition()
                    && is_within(scaling.at, LONGEST_SCALING)
                    && !entries.iter().any(is_later_work)
            }
            // Work that was only interrupted during its check is done, but leaves its tags.
            HistoryEntry::Work(work) => {
                let has_droplets =
                    self.phases.keys().all(|id| work.droplets.contains(&DropletId(*id)));
                let done = work.end.filter(|end| end.result == WorkResult::Unchecked);
                has_droplets && done.is_some_and(|end| is_within(end.at, Lock::LEASE))
            }
            HistoryEntry::Step(record) => {
                let has_droplets = self.phases.keys().all(|id| record.droplet == Some(*id));
                has_droplets && record.unchecked && is_within(record.at, Lock::LEASE)
            }
            _ => false,
        }
    }

    /// Returns true for work other than an addition that this recovery may have had to finish.
    fn may_follow(&self, entry: &HistoryEntry) -> bool {
        let is_ours = |id: DropletId| self.phases.contains_key(&id.0);
        match entry {
            HistoryEntry::Work(work) => work.droplets.iter().copied().any(is_ours),
            HistoryEntry::Action(action, ..) => {
                action.kind != "create" && action.droplet.is_some_and(is_ours)
            }
            HistoryEntry::Step(record) => {
                let is_work = record.operation_kind().and_then(Kind::task).is_some();
                is_work && record.droplet.map(DropletId).is_some_and(is_ours)
            }
            _ => false,
        }
    }

    /// Returns true if a release's row stands for this operation. It does for the steps that went
    /// well, and for the one that only gave the verdict.
    fn is_covered_by(&self, releases: &[&PastRelease]) -> bool {
        if !self.last.operation_kind().is_some_and(Kind::is_of_release) {
            return false;
        }
        let mut earlier = releases.iter().take_while(|release| release.record.at <= self.last.at);
        // Machines compete for the steps, and the one that loses has done nothing.
        let has_lost_step = self.is_kind(Kind::Replace)
            && self.phases.is_empty()
            && self.last.outcome.as_deref() == Some("refused");
        earlier
            .any(|release| self.is_done() || has_lost_step || self.only_gives_verdict_on(release))
    }

    fn only_gives_verdict_on(&self, release: &PastRelease) -> bool {
        let has_rejected_it = self.rejected.as_ref() == Some(&release.record.version);
        self.phases.is_empty() && release.record.has_failed() && has_rejected_it
    }
}

/// Returns the version whose rejection a step has written to the base droplet.
fn rejected_version(record: &Record) -> Option<Version> {
    if record.operation_kind() != Some(Kind::Replace) {
        return None;
    }

    for tag in record.requests.iter().filter_map(SentRequest::attached_tag).filter_map(Tag::parse) {
        if let TagValue::Release(release) = tag.value
            && release.state == ReleaseState::Rejected
        {
            return Some(release.other);
        }
    }
    None
}

/// Returns the operations of the journal, oldest first.
fn operations(entries: &[HistoryEntry]) -> Vec<RecordedOperation<'_>> {
    let mut by_id = BTreeMap::new();
    for entry in entries {
        let HistoryEntry::Step(record) = entry else { continue };
        let Some(id) = &record.operation else { continue };
        by_id.entry(id).or_insert_with(|| RecordedOperation::new(record)).add(record);
    }

    let mut operations: Vec<RecordedOperation> = by_id.into_values().collect();
    operations.sort_by_key(|operation| operation.first.at);
    operations
}

/// Joins the recoveries that finish new clones to the scale-up that has handed them over.
fn join_additions(operations: Vec<RecordedOperation<'_>>) -> Vec<RecordedOperation<'_>> {
    let mut joined: Vec<RecordedOperation> = Vec::new();
    for operation in operations {
        let has_handed_over = |earlier: &&mut RecordedOperation| {
            let is_open =
                |id| earlier.phases.get(id).is_some_and(|it| json!(Phase::Cleanup) != *it);
            // An addition that a limit has cut short is refused, and still hands its clones over.
            let has_failed = earlier.last.outcome.as_deref().is_none_or(|it| it == "failed");
            earlier.is_kind(Kind::Up) && !has_failed && operation.phases.keys().any(is_open)
        };
        let is_recovery =
            operation.is_kind(Kind::Recover) && operation.last.event == RecordKind::Ended;
        if is_recovery && let Some(addition) = joined.iter_mut().rfind(has_handed_over) {
            addition.ended_at = operation.ended_at;
            let has_failed = !operation.is_done() || !operation.deleted.is_empty();
            addition.undoing = has_failed.then_some(operation.last);
            addition.phases.extend(operation.phases);
        } else {
            joined.push(operation);
        }
    }
    joined
}

/// Joins the deletion of queue workers after their last jobs to the scale-down that started it.
/// Another machine may have deleted them.
fn join_removals<'a>(
    operations: Vec<RecordedOperation<'a>>,
    existing: Option<&BTreeSet<u64>>,
) -> Vec<RecordedOperation<'a>> {
    let mut joined: Vec<RecordedOperation> = Vec::new();
    // For each draining droplet, the index in `joined` of the scale-down that marked it.
    let mut draining: BTreeMap<u64, usize> = BTreeMap::new();
    for operation in operations {
        let finished_scale_downs = remove_deleted(&mut draining, &operation);

        // The deletion is recorded as a recovery. It prolongs the scale-downs that it finishes, and
        // only gets its own row if it also worked on other droplets.
        let is_recovery = operation.last.operation_kind() == Some(Kind::Recover);
        if is_recovery && !finished_scale_downs.is_empty() {
            for &scale_down in &finished_scale_downs {
                joined[scale_down].ended_at = operation.ended_at;
            }
            let droplet_count = operation.phases.len();
            let did_nothing_else = finished_scale_downs.len() >= droplet_count;
            if did_nothing_else {
                continue;
            }
        }

        let index = joined.len();
        for id in operation.left_to_drain() {
            draining.insert(id, index);
        }
        joined.push(operation);
    }

    // The journal has no deletion of the remaining droplets.
    for (id, scale_down) in draining {
        let may_exist = existing.is_none_or(|existing| existing.contains(&id));
        if may_exist {
            joined[scale_down].draining += 1;
        }
    }
    joined
}

/// Removes the droplets that an operation has deleted from `draining`. Returns the index of the
/// scale-down of each.
fn remove_deleted(
    draining: &mut BTreeMap<u64, usize>,
    operation: &RecordedOperation,
) -> Vec<usize> {
    let mut finished_scale_downs = Vec::new();
    if operation.is_done() {
        for id in operation.deleted.keys() {
            if let Some(scale_down) = draining.remove(id) {
                finished_scale_downs.push(scale_down);
            }
        }
    }
    finished_scale_downs
}

/// One row per operation, and per action that does not belong to one. `existing` are the cluster's
/// droplets, if they are known.
pub fn summary(
    entries: &[HistoryEntry],
    existing: Option<&BTreeSet<u64>>,
    style: Style,
) -> Vec<Vec<Cell>> {
    let operations = join_removals(join_additions(operations(entries)), existing);
    let releases: Vec<&PastRelease> = entries.iter().filter_map(HistoryEntry::release).collect();

    let mut rows = Vec::new();
    for operation in &operations {
        if !operation.is_covered_by(&releases) && !operation.is_bookkeeping(entries) {
            rows.push((operation.first.at, operation_row(operation, entries, style)));
        }
    }
    for entry in entries {
        let row = match entry {
            HistoryEntry::Action(action, name, None) => {
                if operations.iter().any(|operation| operation.includes(action)) {
                    continue;
                }
                action_row(action, name, None, style)
            }
            HistoryEntry::Scaling(scaling) => {
                if failed_additions(entries).any(|failure| failure.is_failure_of(scaling)) {
                    continue;
                }
                scaling_row(scaling, entries, style)
            }
            HistoryEntry::Work(failure) if failure.task == Task::Add => {
                if operations.iter().any(|operation| operation.has_started(failure)) {
                    continue;
                }
                let mut row = work_row(failure, entries, style);
                if let Some(recovery) = operations.iter().find(|it| it.has_given_up(failure))
                    && let Some(problem) = &recovery.last.text
                {
                    row[REASON_COLUMN] = plain(safe(problem, style));
                }
                row
            }
            HistoryEntry::Work(work) => work_row(work, entries, style),
            HistoryEntry::Release(release) => release_row(release, style),
            _ => continue,
        };
        rows.push((entry.at(), row));
    }

    rows.sort_by_key(|(at, _)| *at);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// One row per step and action. The end of a phase is the start of the next one.
pub fn steps(entries: &[HistoryEntry], style: Style) -> Vec<Vec<Cell>> {
    let mut rows = Vec::new();
    for entry in entries {
        match entry {
            HistoryEntry::Step(record) => rows.extend(step_rows(record, style)),
            HistoryEntry::Action(action, name, requester) => {
                rows.push(action_row(action, name, requester.as_ref(), style));
            }
            HistoryEntry::Work(work) => rows.push(work_row(work, entries, style)),
            HistoryEntry::Scaling(scaling) => rows.push(scaling_row(scaling, entries, style)),
            HistoryEntry::Release(release) => rows.push(release_row(release, style)),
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

fn operation_row(
    operation: &RecordedOperation,
    entries: &[HistoryEntry],
    style: Style,
) -> Vec<Cell> {
    let RecordedOperation { first, last, ended_at, draining, .. } = *operation;
    // A scaling lasts until a later operation has finished its clones, or deleted its queue workers.
    let later_seconds = elapsed(last.at, ended_at).as_secs_f64();
    let seconds = last.seconds.map(|seconds| seconds + later_seconds);
    let mut end = Record { at: first.at, seconds, ..last.clone() };
    if let Some(undoing) = operation.undoing {
        end.outcome = Some("failed".to_owned());
        end.text.clone_from(&undoing.text);
    } else if last.outcome.as_deref() != Some("failed")
        && let Some(failure) = failed_additions(entries).find(|it| operation.has_started(it))
    {
        end.outcome = Some("failed".to_owned());
        end.text = Some(format!("a recovery has given up {}", failure.names()));
    }
    let mut row = step(&end, style);
    // The ID of the process only helps to tell steps apart.
    row[BY_COLUMN] = plain(safe(&last.who.without_process(), style));

    if last.event != RecordKind::Ended {
        let phase = last.phase.as_deref().unwrap_or("unknown phase");
        row[RESULT_COLUMN] = colored(safe(&format!("unfinished: {phase}"), style), Ink::Warning);
        row[REASON_COLUMN] = plain(safe(last.reason.as_deref().unwrap_or_default(), style));
    } else if draining > 0 && operation.is_done() {
        row[RESULT_COLUMN] = plain("left to drain");
    }
    row
}

/// Returns the row of one record. Its result is a word or two, and any explanation goes into the
/// column of the reason, which can take several lines.
fn step(record: &Record, style: Style) -> Vec<Cell> {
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

fn failed_additions(entries: &[HistoryEntry]) -> impl Iterator<Item = &WorkRecord> {
    entries.iter().filter_map(|entry| match entry {
        HistoryEntry::Work(work) if work.task == Task::Add => Some(work),
        _ => None,
    })
}

/// Names the droplets of a scaling. For a record without names, those are known from its actions.
fn name_scaled_droplets(scaling: &ScalingRecord, entries: &[HistoryEntry]) -> String {
    if !scaling.droplets.is_empty() {
        return fit_names(&scaling.names());
    }

    let mut names = BTreeSet::new();
    for entry in entries {
        if let HistoryEntry::Action(_, name, Some(requester)) = entry
            && requester.started_at == scaling.at
        {
            names.insert(name.as_str());
        }
    }
    let unnamed = scaling.to.abs_diff(scaling.from).saturating_sub(names.len());
    let mut names = fit_names(&Vec::from_iter(names).join(", "));
    if !names.is_empty() && unnamed > 0 {
        names = format!("{names} and {unnamed} more");
    }
    names
}

fn scaling_row(scaling: &ScalingRecord, entries: &[HistoryEntry], style: Style) -> Vec<Cell> {
    let names = name_scaled_droplets(scaling, entries);
    let kind = if scaling.is_addition() { "up" } else { "down" };
    let counts = format!("{} → {} droplets", scaling.from, scaling.to);
    let reason = scaling.describe_reason();
    plain_row(scaling.at, [kind, &names, &counts, &reason, &scaling.host], style)
}

/// Returns why the work was started, or what it has set, as far as the records say that.
fn cause_of(work: &WorkRecord, entries: &[HistoryEntry]) -> String {
    if work.task == Task::Recover {
        return "an earlier operation is unfinished".to_owned();
    }
    if let Some(setting) = name_setting(work) {
        return work.task.verb().perfect(&setting);
    }
    if work.task != Task::Add {
        return "requested by hand".to_owned();
    }
    for entry in entries {
        if let HistoryEntry::Scaling(addition) = entry
            && work.is_failure_of(addition)
        {
            let ScalingRecord { from, to, .. } = addition;
            return format!("{from} → {to} was planned: {}", addition.describe_reason());
        }
    }
    "no droplet was added".to_owned()
}

fn work_row(work: &WorkRecord, entries: &[HistoryEntry], style: Style) -> Vec<Cell> {
    // These are the words that the history file has for the same results.
    let (result, remark) = match work.end {
        None => (colored("unfinished", Ink::Warning), None),
        Some(end) => {
            let (outcome, remark) = match end.result {
                WorkResult::Done => ("done", None),
                WorkResult::Unchecked => ("done", Some(UNCHECKED)),
                WorkResult::Interrupted => ("failed", Some("interrupted")),
                WorkResult::Refused => ("refused", None),
                WorkResult::Failed => ("failed", None),
            };
            (end_result(Some(outcome), Some(elapsed(work.at, end.at).as_secs_f64())), remark)
        }
    };
    let cause = cause_of(work, entries);
    let reason = match remark {
        Some(remark) => format!("{remark} ({cause})"),
        None => cause,
    };

    let kind = Kind::from(work.task).key();
    let mut row = plain_row(work.at, [kind, &work.names(), "", &reason, &work.host], style);
    row[RESULT_COLUMN] = result;
    row
}

fn release_row(release: &PastRelease, style: Style) -> Vec<Cell> {
    let PastRelease { record, snapshot, .. } = release;
    let reason = format!("{snapshot}: {}", release.reason());
    plain_row(record.at, [record.kind.word(), "", release.outcome(), &reason, &record.host], style)
}

fn action_row(
    action: &DropletAction,
    name: &str,
    requester: Option<&Requester>,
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
