//! What the tags say about one operation.

use std::time::Duration;

use jiff::Timestamp;

use super::OperationRecords;
use crate::model::cluster::{
    DropletId, Nonce, ScalingRecord, Task, WorkEnd, WorkRecord, WorkResult,
};
use crate::model::release::PastRelease;

#[derive(Debug, Clone, PartialEq)]
pub struct Entry {
    pub(crate) id: Nonce,
    pub(crate) started_at: Timestamp,
    /// The newest time that the records of the operation have.
    last_step_at: Timestamp,
    pub(crate) subject: Subject,
    pub(crate) progress: Progress,
    /// The droplets that the operation is known to have worked on.
    pub(crate) droplets: Vec<DropletId>,
    /// The machine that has started the operation. Empty if it is unknown.
    pub(crate) host: String,
    /// The droplets that had been taken out when a scaling started.
    pub(super) taken_out: Vec<DropletId>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Subject {
    Work {
        /// The record that decides the result. Of a scaling, it has the droplets with that result.
        record: Box<WorkRecord>,
        scaling: Option<ScalingRecord>,
        /// Whether other droplets of the scaling have had another result.
        is_partial: bool,
    },
    Release(Box<PastRelease>),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Progress {
    Running,
    /// The operation was killed, could not write its result, or is from a version that wrote none.
    Unknown,
    Ended(WorkEnd),
}

impl Entry {
    pub(super) fn of_release(release: PastRelease, steps: &OperationRecords) -> Self {
        let record = &release.record;
        let result = if record.has_failed() { WorkResult::Failed } else { WorkResult::Done };
        let progress = match record.ended_at() {
            Some(at) => Progress::Ended(WorkEnd { at, result }),
            None if release.is_running => Progress::Running,
            None => Progress::Unknown,
        };
        // The record has its minutes rounded up, so the release has lasted until this time at least.
        let lasted_until = record.ended_at().map_or(record.at, |at| at - Duration::from_secs(60));
        Self {
            id: record.operation(),
            started_at: record.at,
            last_step_at: steps.newest_time(record.at.max(lasted_until)),
            progress,
            droplets: steps.droplets(),
            host: record.host.clone(),
            taken_out: Vec::new(),
            subject: Subject::Release(Box::new(release)),
        }
    }

    /// Returns `None` if the records say too little about the operation.
    pub(super) fn of_work(id: Nonce, records: OperationRecords, has_lock: bool) -> Option<Self> {
        let start = match &records.scaling {
            Some(scaling) => WorkRecord::of_scaling(scaling, id.clone()),
            None => records.stored.first()?.clone(),
        };
        let droplets = records.droplets();
        let (record, is_partial) = if start.task.is_scaling() {
            records.result_of_scaling(&start)
        } else {
            (start.clone(), false)
        };

        // A scale-up that has created nothing keeps no scaling record. Any other addition or removal
        // without one was a step of a release whose record is gone, or has expired itself.
        let has_failed = record.end.is_some_and(|end| end.result == WorkResult::Failed);
        if start.task.is_scaling() && records.scaling.is_none() && !has_failed {
            return None;
        }

        let progress = match record.end {
            Some(end) => Progress::Ended(end),
            None if has_lock || !records.in_progress.is_empty() => Progress::Running,
            None => Progress::Unknown,
        };
        let last_step_at = record.end.map_or(start.at, |end| end.at.max(start.at));
        let subject =
            Subject::Work { record: Box::new(record), scaling: records.scaling, is_partial };
        Some(Self {
            id,
            started_at: start.at,
            last_step_at,
            subject,
            progress,
            droplets,
            host: start.host,
            taken_out: Vec::new(),
        })
    }

    /// Returns a key that sorts entries by their start. A scaling keeps the lock for some time, so
    /// other work of its second came before it.
    pub(super) fn order(&self) -> (Timestamp, i32) {
        match &self.subject {
            Subject::Work { record, .. } if !record.task.is_scaling() => {
                (self.started_at, record.millisecond)
            }
            Subject::Work { .. } | Subject::Release(_) => (self.started_at, i32::MAX),
        }
    }

    /// Returns the place of the entry in a list of events. A failure stands at its end, after whatever
    /// has caused it. Other entries stand at their start, because their reasons quote that moment.
    pub(crate) fn listed_at(&self) -> Timestamp {
        if self.has_failed() { self.last_step_at } else { self.started_at }
    }

    /// Returns `None` for a release.
    pub(crate) fn task(&self) -> Option<Task> {
        if let Subject::Work { record, .. } = &self.subject { Some(record.task) } else { None }
    }

    pub(crate) fn scaling(&self) -> Option<&ScalingRecord> {
        if let Subject::Work { scaling, .. } = &self.subject { scaling.as_ref() } else { None }
    }

    /// Returns the droplets before and after a scaling. Its record also counts those that were taken
    /// out, but the chart, the headline and the decisions don't. So there are no counts for the
    /// removal of such a droplet.
    pub(super) fn counts(&self, scaling: &ScalingRecord) -> Option<[usize; 2]> {
        if self.taken_out.iter().any(|id| self.droplets.contains(id)) {
            return None;
        }
        let out = self.taken_out.len();
        Some([scaling.from.checked_sub(out)?, scaling.to.checked_sub(out)?])
    }

    pub(crate) fn end(&self) -> Option<WorkEnd> {
        if let Progress::Ended(end) = self.progress { Some(end) } else { None }
    }

    pub(crate) fn result(&self) -> Option<WorkResult> {
        Some(self.end()?.result)
    }

    /// A release has already failed while it is rolled back.
    pub(crate) fn has_failed(&self) -> bool {
        match &self.subject {
            Subject::Release(release) => release.record.has_failed(),
            Subject::Work { .. } => self.result() == Some(WorkResult::Failed),
        }
    }
}

impl OperationRecords {
    /// Returns the last start or end of any work, unless that is before `earliest`.
    fn newest_time(&self, earliest: Timestamp) -> Timestamp {
        let all = self.stored.iter().chain(&self.in_progress);
        all.map(|work| work.end.map_or(work.at, |end| end.at)).fold(earliest, Timestamp::max)
    }

    fn droplets(&self) -> Vec<DropletId> {
        let all = self.stored.iter().chain(&self.in_progress);
        let mut droplets: Vec<DropletId> = all.flat_map(|it| it.droplets.iter().copied()).collect();
        droplets.sort();
        droplets.dedup();
        droplets
    }

    /// Returns the record that stands for a scaling, and whether it only covers a part of the droplets.
    /// Several operations can each finish some of them, and one failed clone fails an addition.
    fn result_of_scaling(&self, start: &WorkRecord) -> (WorkRecord, bool) {
        let with_result = |result| self.with_result(start.task, result);
        if let Some(failed) = with_result(WorkResult::Failed) {
            let planned = self.scaling.as_ref().map_or(0, |it| it.to.abs_diff(it.from));
            let is_partial = planned > failed.droplets.len().max(1);
            return (failed, is_partial);
        }
        if !self.in_progress.is_empty() {
            return (WorkRecord { end: None, ..start.clone() }, false);
        }

        match (with_result(WorkResult::Done), with_result(WorkResult::Refused)) {
            (Some(done), Some(kept)) => {
                let is_partial = kept.droplets.iter().any(|id| !done.droplets.contains(id));
                (done, is_partial)
            }
            (Some(only), None) | (None, Some(only)) => (only, false),
            (None, None) => (start.clone(), false),
        }
    }

    /// Joins the stored records of this task that have this result.
    fn with_result(&self, task: Task, result: WorkResult) -> Option<WorkRecord> {
        let has_result = |it: &&WorkRecord| it.end.is_some_and(|end| end.result == result);
        let mut records = self.stored.iter().filter(|it| it.task == task).filter(has_result);
        let mut joined = records.next()?.clone();
        for record in records {
            joined.droplets.extend(&record.droplets);
            if record.end.map(|end| end.at) > joined.end.map(|end| end.at) {
                joined.end = record.end;
            }
        }
        joined.droplets.sort();
        joined.droplets.dedup();
        Some(joined)
    }
}
