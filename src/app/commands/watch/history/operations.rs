//! The table without `--details`: one row for each operation of the ledger, and for each action of
//! DigitalOcean that none has requested.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use jiff::Timestamp;

use super::HistoryEntry;
use super::rows::{BY_COLUMN, REASON_COLUMN, RESULT_COLUMN, action_row, recorded_row, step};
use crate::app::commands::text::{Cell, colored, plain};
use crate::app::program::console::{Style, safe};
use crate::control::journal::{Record, RecordKind};
use crate::control::scaling::{Kind, Phase};
use crate::model::cluster::{Nonce, Task, WorkResult, elapsed};
use crate::model::ledger::{Entry, Group, Ledger, Progress};
use crate::util::ink::Ink;

/// `existing` are the cluster's droplets, if they are known.
pub fn rows(
    entries: &[HistoryEntry],
    ledger: &Ledger,
    existing: Option<&BTreeSet<u64>>,
    style: Style,
) -> Vec<Vec<Cell>> {
    let mut steps = Vec::<&Record>::new();
    let mut of_others = HashSet::<&Nonce>::new();
    for entry in entries {
        match entry {
            HistoryEntry::Step(record) if record.operation.is_some() => steps.push(record),
            HistoryEntry::Recorded(entry) => {
                of_others.insert(&entry.id);
            }
            _ => {}
        }
    }
    let droplets = Droplets::new(&steps, existing);

    let mut rows = Vec::new();
    let mut single_operations = BTreeSet::new();
    for Group { entry, details } in ledger.fold(&steps) {
        if let Some(entry) = &entry
            && of_others.contains(&entry.id)
        {
            rows.push((entry.started_at, row_of_other(entry, &details, style)));
        } else if let Some(first) = details.first()
            && is_one_row(entry.as_deref(), first)
        {
            let operation = OwnOperation { first, steps: &details, entry: entry.as_deref() };
            rows.push((first.at, operation.row(&droplets, style)));
        } else {
            single_operations.extend(details.iter().map(|step| &step.operation));
        }
    }
    for steps in steps_of(&single_operations, &steps) {
        if let Some(first) = steps.first()
            && !has_found_nothing(&steps)
        {
            let operation = OwnOperation { first, steps: &steps, entry: None };
            rows.push((first.at, operation.row(&droplets, style)));
        }
    }
    for entry in entries {
        if let HistoryEntry::Action(action, name, None) = entry
            && !action.droplet.is_some_and(|id| droplets.was_worked_on(id.0, action.started_at))
        {
            rows.push((action.started_at, action_row(action, name, None, style)));
        }
    }

    rows.sort_by_key(|(at, _)| *at);
    rows.into_iter().map(|(_, row)| row).collect()
}

/// Returns true if later operations are a part of the row that starts with this step. A recovery finishes a
/// scaling, but the result of a reboot or a release only follows from its record.
fn is_one_row(entry: Option<&Entry>, first: &Record) -> bool {
    let is_scaling = matches!(first.operation_kind(), Some(Kind::Up | Kind::Down));
    is_scaling || entry.is_some_and(|entry| first.operation.as_ref() == Some(&entry.id))
}

/// Returns the steps of each of these operations.
fn steps_of<'a>(
    operations: &BTreeSet<&Option<Nonce>>,
    all: &[&'a Record],
) -> impl Iterator<Item = Vec<&'a Record>> {
    let mut by_operation = BTreeMap::<_, Vec<&Record>>::new();
    for step in all.iter().copied().filter(|step| operations.contains(&step.operation)) {
        by_operation.entry(&step.operation).or_default().push(step);
    }
    by_operation.into_values()
}

/// Returns the row of a record. The steps that this machine has contributed can say what went wrong.
fn row_of_other(entry: &Entry, steps: &[&Record], style: Style) -> Vec<Cell> {
    let mut row = recorded_row(entry, style);
    let Some(last) = last_result(steps) else { return row };
    let is_given_up = entry.task() == Some(Task::Add) && entry.has_failed();
    let is_stuck = entry.end().is_none() && !entry.has_failed() && !last.has_outcome("done");
    if (is_given_up || is_stuck)
        && let Some(problem) = &last.text
    {
        row[REASON_COLUMN] = plain(safe(problem, style));
    }
    row
}

/// Returns the last end of an operation that has not been refused.
fn last_result<'a>(steps: &[&'a Record]) -> Option<&'a Record> {
    steps.iter().copied().rfind(|it| it.event == RecordKind::Ended && !it.has_outcome("refused"))
}

/// Machines compete for recoveries and for the steps of a release, and the one that loses has done nothing.
fn has_found_nothing(steps: &[&Record]) -> bool {
    let Some(last) = steps.last() else { return true };
    let is_shared =
        last.operation_kind().is_some_and(|it| it.is_recovery() || it.is_release_step());
    is_shared && last.has_outcome("refused") && steps.iter().all(|step| step.droplet.is_none())
}

/// An operation that this machine has run.
struct OwnOperation<'a> {
    first: &'a Record,
    /// These include the steps of later operations that have continued it.
    steps: &'a [&'a Record],
    entry: Option<&'a Entry>,
}

impl OwnOperation<'_> {
    fn row(&self, droplets: &Droplets<'_>, style: Style) -> Vec<Cell> {
        let mut steps = self.steps.iter().copied();
        let last = steps.rfind(|step| step.operation == self.first.operation).unwrap_or(self.first);
        let end = self.end(last);
        let mut row = step(&end, style);
        // The ID of the process only helps to tell steps apart.
        row[BY_COLUMN] = plain(safe(&last.who.without_process(), style));

        if end.event != RecordKind::Ended {
            let phase = last.phase.as_deref().unwrap_or("unknown phase");
            row[RESULT_COLUMN] =
                colored(safe(&format!("unfinished: {phase}"), style), Ink::Warning);
            row[REASON_COLUMN] = plain(safe(last.reason.as_deref().unwrap_or_default(), style));
        } else if end.has_outcome("done") && self.is_left_to_drain(droplets) {
            row[RESULT_COLUMN] = plain("left to drain");
        } else if end.has_outcome("done") && self.awaits_clones() {
            row[RESULT_COLUMN] = plain("waiting");
        }
        row
    }

    /// Returns true for an addition that has stepped aside, and whose clones do not serve yet.
    fn awaits_clones(&self) -> bool {
        self.first.operation_kind() == Some(Kind::Up)
            && self.entry.is_some_and(|entry| entry.progress == Progress::Running)
    }

    /// Returns the operation's last record, with the result that it has had in the end. A scaling lasts
    /// until a later operation has finished its clones, or has deleted its queue workers.
    fn end(&self, last: &Record) -> Record {
        let mut end = Record { at: self.first.at, ..last.clone() };
        let kind = last.operation_kind();
        if !matches!(kind, Some(Kind::Up | Kind::Down)) {
            return end;
        }

        let later = last_result(self.steps).filter(|it| it.operation != last.operation);
        let recorded = self.entry.and_then(Entry::end);
        let (ended_at, result) = match (recorded, later) {
            (Some(recorded), _) => (recorded.at, recorded.result),
            (None, Some(later)) => {
                let has_deleted = self.steps.iter().any(|step| step.is_in(Phase::Delete));
                let is_undone = kind == Some(Kind::Up) && has_deleted;
                let is_done = later.has_outcome("done") && !is_undone;
                (later.at, if is_done { WorkResult::Done } else { WorkResult::Failed })
            }
            (None, None) => return end,
        };
        // The operation's own refusal or failure knows more than the record, such as a limit.
        let is_final = last.has_outcome("refused") && result != WorkResult::Failed;
        if is_final || (last.event == RecordKind::Ended && ended_at <= last.at) {
            return end;
        }

        let (outcome, problem) = match result {
            WorkResult::Refused => ("refused", "a recovery has kept its clones"),
            WorkResult::Failed | WorkResult::Interrupted => ("failed", "a recovery has given up"),
            WorkResult::Done | WorkResult::Unchecked => ("done", ""),
        };
        end.event = RecordKind::Ended;
        end.outcome = Some(outcome.to_owned());
        end.seconds = Some(elapsed(self.first.at, ended_at).as_secs_f64());
        end.text = Some(later.and_then(|it| it.text.clone()).unwrap_or_else(|| problem.to_owned()));
        if let Some(entry) = self.entry
            && last.event != RecordKind::Ended
        {
            end.droplet_name = Some(entry.names());
        }
        end
    }

    /// Returns true for a scale-down whose queue workers may still be finishing their jobs.
    fn is_left_to_drain(&self, droplets: &Droplets<'_>) -> bool {
        if self.first.operation_kind() != Some(Kind::Down) {
            return false;
        }
        let mut marked = self.steps.iter().filter(|step| step.is_in(Phase::Mark));
        self.entry.is_none_or(|entry| entry.end().is_none())
            && marked.any(|step| step.droplet.is_some_and(|id| droplets.may_exist(id)))
    }
}

/// What the history file says about each droplet.
struct Droplets<'a> {
    /// The first and the last time at which each operation has worked on a droplet.
    periods: HashMap<u64, HashMap<&'a Option<Nonce>, [Timestamp; 2]>>,
    deleted: HashSet<u64>,
    existing: Option<&'a BTreeSet<u64>>,
}

impl<'a> Droplets<'a> {
    fn new(steps: &[&'a Record], existing: Option<&'a BTreeSet<u64>>) -> Self {
        let mut droplets = Self { periods: HashMap::new(), deleted: HashSet::new(), existing };
        let mut starts = HashMap::new();
        for step in steps {
            // A clone only has an ID after its creation, so its period starts with the operation.
            let started_at = *starts.entry(&step.operation).or_insert(step.at);
            let Some(id) = step.droplet else { continue };
            droplets.periods.entry(id).or_default().insert(&step.operation, [started_at, step.at]);
            if step.is_in(Phase::Delete) {
                droplets.deleted.insert(id);
            }
        }
        droplets
    }

    fn was_worked_on(&self, id: u64, at: Timestamp) -> bool {
        // The time of an action is rounded down to seconds.
        let has_time =
            |[start, end]: &[Timestamp; 2]| start.as_second() <= at.as_second() && at <= *end;
        self.periods.get(&id).is_some_and(|periods| periods.values().any(has_time))
    }

    fn may_exist(&self, id: u64) -> bool {
        !self.deleted.contains(&id) && self.existing.is_none_or(|existing| existing.contains(&id))
    }
}
