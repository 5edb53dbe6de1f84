//! The ledger: one entry for each operation, whichever machines have worked on it.
//!
//! Everything that belongs to an operation carries the operation's ID, and droplets are identified
//! by their IDs, so records are never matched by name or by approximate time. [`Ledger::new`] makes
//! the entries from the records in the tags, which are the same on all machines. `Ledger::fold`
//! adds what only one machine knows, such as its events or the lines of its history file.
//!
//! Two kinds of records contain no operation ID. A scaling record is linked by its exact time,
//! which a work record stores. The ID of a release is derived from its start.

mod entry;
mod fold;
#[cfg(test)]
mod tests;
mod words;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

pub use entry::Entry;
pub(crate) use entry::{Progress, Subject};
pub(crate) use fold::{Detail, Group};
pub(crate) use words::{Length, name_setting};

use super::cluster::{
    DETACHED_TAG, Droplet, DropletId, Lock, Nonce, Observation, RETIRED_TAG, ReleaseKind,
    ReleaseRecord, ScalingRecord, Task, WorkRecord, WorkResult,
};
use super::release::PastRelease;

/// What the tags say about operations.
#[derive(Default)]
pub struct Records<'a> {
    pub(crate) scalings: Vec<ScalingRecord>,
    /// The work records of all tasks, oldest first.
    pub(crate) work: Vec<WorkRecord>,
    pub(crate) releases: Vec<PastRelease>,
    /// The cluster's droplets, whose tags name the additions and removals that have not ended.
    pub(crate) droplets: Vec<&'a Droplet>,
    pub(crate) base: Option<DropletId>,
    /// The operations that have a lock or a reservation.
    pub(crate) running: BTreeSet<Nonce>,
}

impl<'a> Records<'a> {
    pub fn of(observation: &'a Observation, scalings: &[ScalingRecord]) -> Self {
        let work = observation.work_records.iter().chain(observation.scaling_work.iter());
        Self {
            scalings: scalings.to_vec(),
            work: work.cloned().collect(),
            releases: PastRelease::all(observation),
            droplets: observation.members.iter().map(|member| &member.droplet).collect(),
            base: observation.base,
            running: observation.running_operations().collect(),
        }
    }
}

#[derive(Debug, Default)]
pub struct Ledger {
    /// The oldest comes first.
    entries: Vec<Arc<Entry>>,
    /// The position of each entry, by its ID and by that of its scaling record.
    positions: HashMap<Nonce, usize>,
    /// What was done to each droplet.
    work_on: HashMap<DropletId, Vec<WorkOnDroplet>>,
}

#[derive(Debug)]
struct WorkOnDroplet {
    operation: Nonce,
    task: Task,
    result: Option<WorkResult>,
    started_at: Timestamp,
    ended_at: Option<Timestamp>,
}

impl Ledger {
    pub fn new(records: Records<'_>) -> Self {
        let Records { mut scalings, work, releases, droplets, base, running } = records;
        let mut ledger = Self::default();

        let mut operations = BTreeMap::<Nonce, OperationRecords>::new();
        for record in work {
            ledger.add_work(&record);
            operations.entry(record.nonce.clone()).or_default().stored.push(record);
        }
        for droplet in &droplets {
            if let Some(record) = WorkRecord::in_progress(droplet) {
                ledger.add_work(&record);
                operations.entry(record.nonce.clone()).or_default().in_progress.push(record);
            }
            // A new clone shows its record before the account's tags are read again.
            if let Some(addition) = droplet.addition() {
                let creation = WorkRecord::of_scaling(&addition, addition.id());
                ledger.add_work(&WorkRecord { droplets: vec![droplet.id], ..creation });
                if !scalings.contains(&addition) {
                    scalings.push(addition);
                }
            }
        }

        if let Some(base) = base {
            for release in &releases {
                ledger.add_move_of_base(base, &release.record);
            }
        }

        let mut entries = Vec::new();
        for release in releases {
            let steps = operations.remove(&release.record.operation()).unwrap_or_default();
            entries.push(Entry::of_release(release, &steps));
        }
        scalings.sort_by_key(|scaling| scaling.at);
        add_scalings(&mut operations, ScalingRecord::join_extensions(&scalings));
        for (id, records) in operations {
            let has_lock = running.contains(&id);
            entries.extend(Entry::of_work(id, records, has_lock));
        }

        entries.sort_by_key(Entry::order);
        let detached = ledger.detached_droplets();
        for mut entry in entries {
            if entry.scaling().is_some() {
                let was_out = |id: &&DropletId| ledger.was_out(**id, entry.started_at, &droplets);
                entry.taken_out = detached.iter().filter(was_out).copied().collect();
            }
            ledger.add_entry(entry);
        }
        ledger
    }

    fn add_work(&mut self, record: &WorkRecord) {
        for droplet in &record.droplets {
            self.work_on.entry(*droplet).or_default().push(WorkOnDroplet {
                operation: record.nonce.clone(),
                task: record.task,
                result: record.end.map(|end| end.result),
                started_at: record.at,
                ended_at: record.end.map(|end| end.at),
            });
        }
    }

    /// Notes that a release has retired the base droplet, or put it back. Neither has a work record, so
    /// it follows from what the release was to do, and gets the time of the release's end.
    fn add_move_of_base(&mut self, base: DropletId, release: &ReleaseRecord) {
        let Some(ended_at) = release.ended_at() else { return };
        if release.has_failed() {
            return;
        }

        let work = self.work_on.entry(base).or_default();
        let is_move = |it: &&WorkOnDroplet| it.takes_out() || it.ends_detach();
        let later_moves = work.iter().filter(|it| it.started_at > ended_at).filter(is_move);
        // A retirement that was only preferred may not have happened.
        let has_stayed =
            later_moves.min_by_key(|it| it.started_at).is_some_and(WorkOnDroplet::takes_out);
        let is_due = release.retires_base || (release.prefers_retirement && !has_stayed);

        let task = if release.returns_base && release.kind == ReleaseKind::Release {
            Task::Attach
        } else if is_due && release.base_image != Some(release.version.image) {
            Task::Detach
        } else {
            return;
        };
        work.push(WorkOnDroplet {
            operation: release.operation(),
            task,
            result: Some(WorkResult::Done),
            started_at: ended_at,
            ended_at: Some(ended_at),
        });
    }

    /// Returns the droplets that have ever been taken out.
    fn detached_droplets(&self) -> Vec<DropletId> {
        let mut ids = Vec::new();
        for (id, work) in &self.work_on {
            if work.iter().any(WorkOnDroplet::takes_out) {
                ids.push(*id);
            }
        }
        ids.sort();
        ids
    }

    /// Returns true if a droplet is known to have been taken out at a moment. One that has returned
    /// or gone without a record is not, because nothing tells when that happened.
    fn was_out(&self, id: DropletId, at: Timestamp, present: &[&Droplet]) -> bool {
        let work = self.work_on.get(&id).map_or_default(Vec::as_slice);
        let detaches = work.iter().filter(|it| it.takes_out() && it.started_at <= at);
        let Some(since) = detaches.map(|it| it.started_at).max() else { return false };

        let ends = work.iter().filter(|it| it.ends_detach() && it.started_at >= since);
        if let Some(until) = ends.map(|it| it.started_at).min() {
            return at <= until;
        }
        let droplet = present.iter().find(|droplet| droplet.id == id);
        droplet.is_some_and(|it| it.has_tag(DETACHED_TAG) || it.has_tag(RETIRED_TAG))
    }

    fn add_entry(&mut self, entry: Entry) {
        let position = self.entries.len();
        self.positions.insert(entry.id.clone(), position);
        if let Some(scaling) = entry.scaling() {
            self.positions.entry(scaling.id()).or_insert(position);
        }
        self.entries.push(Arc::new(entry));
    }

    /// Returns all entries, the oldest first.
    pub fn entries(&self) -> &[Arc<Entry>] {
        &self.entries
    }

    fn entry(&self, id: &Nonce) -> Option<&Arc<Entry>> {
        self.entries.get(*self.positions.get(id)?)
    }

    /// Returns the operation that has requested an action of DigitalOcean, such as `shutdown`.
    pub(crate) fn requester(
        &self,
        droplet: DropletId,
        action: &str,
        at: Timestamp,
    ) -> Option<&Arc<Entry>> {
        self.work_on.get(&droplet)?.iter().rev().find_map(|work| {
            let entry = self.entry(&work.operation)?;
            work.has_requested(action, at, entry).then_some(entry)
        })
    }

    /// Returns the operation that has deleted a droplet, or is deleting it.
    pub(crate) fn remover(&self, droplet: DropletId) -> Option<&Arc<Entry>> {
        let removal = self.work_on.get(&droplet)?.iter().rfind(|work| work.deletes())?;
        self.entry(&removal.operation)
    }
}

impl WorkOnDroplet {
    fn takes_out(&self) -> bool {
        self.task == Task::Detach && self.result == Some(WorkResult::Done)
    }

    fn ends_detach(&self) -> bool {
        let has_failed = matches!(self.result, Some(WorkResult::Failed | WorkResult::Refused));
        self.deletes() || (self.task == Task::Attach && !has_failed)
    }

    fn deletes(&self) -> bool {
        match self.task {
            Task::Add => self.result == Some(WorkResult::Failed),
            Task::Remove => self.result != Some(WorkResult::Refused),
            _ => false,
        }
    }

    /// Returns true if this work causes such an action, and was running at its time.
    fn has_requested(&self, action: &str, at: Timestamp, entry: &Entry) -> bool {
        let is_caused = match action {
            // A droplet is only created once, so the time does not matter.
            "create" => return self.task == Task::Add,
            "shutdown" | "power_off" | "destroy" => self.deletes(),
            "reboot" => self.task == Task::Reboot,
            "power_cycle" => self.task == Task::PowerCycle,
            // A reboot powers its droplet on if it finds it off.
            "power_on" => {
                matches!(self.task, Task::PowerOn | Task::Reboot | Task::PowerCycle | Task::Recover)
            }
            _ => false,
        };
        let mut ended_at = self.ended_at.or(entry.end().map(|end| end.at));
        // Work that was killed has ended with its lock, of which only the first lease is known. A
        // scaling outlasts its lock, because any machine continues it.
        if entry.progress == Progress::Unknown && !self.task.is_scaling() {
            ended_at = Some(self.started_at + Lock::LEASE);
        }
        // The times in a tag are rounded down to seconds.
        let is_running = self.started_at <= at + Duration::from_secs(1)
            && ended_at.is_none_or(|end| at <= end + Duration::from_secs(1));
        is_caused && is_running
    }
}

/// The records that have one ID.
#[derive(Default)]
struct OperationRecords {
    scaling: Option<ScalingRecord>,
    stored: Vec<WorkRecord>,
    /// What the tags of its droplets say, while it has not ended.
    in_progress: Vec<WorkRecord>,
}

/// Gives each scaling record to the operation that names it. Any other one stands for itself.
fn add_scalings(operations: &mut BTreeMap<Nonce, OperationRecords>, scalings: Vec<ScalingRecord>) {
    let mut named_by = HashMap::<Nonce, Vec<Nonce>>::new();
    for (id, records) in operations.iter() {
        let all = records.stored.iter().chain(&records.in_progress);
        let named: BTreeSet<Nonce> = all.filter_map(WorkRecord::scaling_id).collect();
        for scaling in named {
            named_by.entry(scaling).or_default().push(id.clone());
        }
    }

    for scaling in scalings {
        let writer = named_by.get_mut(&scaling.id()).and_then(Vec::pop);
        let id = writer.unwrap_or_else(|| scaling.id());
        operations.entry(id).or_default().scaling = Some(scaling);
    }
}
