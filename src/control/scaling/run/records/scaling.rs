//! The work records of additions and removals, from which other machines learn their droplets and their
//! results. A recovery writes them with the ID of the operation that it continues, and a step of a
//! release with that of the release.

use std::collections::BTreeMap;

use super::{OperationRecords, URGENT_TIMEOUT, WRITE_TIMEOUT, try_recording};
use crate::control::scaling::droplet::leave::{KEPT, REMOVED};
use crate::control::scaling::plan::PlannedDroplet;
use crate::control::scaling::result::DropletResult;
use crate::control::scaling::run::{Run, locked};
use crate::control::scaling::{CloneProgress, Outcome, Phase, Plan};
use crate::model::cluster::{DropletId, Nonce, Observation, Task, WorkEnd, WorkRecord, WorkResult};

/// What an operation needs to know for these records.
#[derive(Default)]
pub(super) struct ScalingWork {
    /// For each droplet of a recovery, the ID of the interrupted operation, of whatever kind.
    continued: BTreeMap<DropletId, Nonce>,
    /// The additions and removals that a recovery continues, by droplet.
    resumed: BTreeMap<DropletId, WorkRecord>,
    /// The record with which a scale-down has started.
    removal: Option<WorkRecord>,
    /// Which clones were removed or kept, by their position in the operation.
    fates: BTreeMap<usize, Fate>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Removed,
    Kept,
}

impl OperationRecords {
    /// Returns the earlier operation that a recovery continues on this droplet.
    pub fn continued_operation(&self, droplet: DropletId) -> Option<Nonce> {
        locked(&self.scaling_work).continued.get(&droplet).cloned()
    }

    /// Notes whether the clone at this position was removed or kept.
    pub fn note_fate(&self, index: usize, result: &DropletResult) {
        let fate = match result {
            Ok(done) if done.is(REMOVED) => Fate::Removed,
            Ok(done) if done.is(KEPT) => Fate::Kept,
            _ => return,
        };
        locked(&self.scaling_work).fates.insert(index, fate);
    }
}

/// Notes which release or which earlier operations the planned work is a part of.
pub(super) fn find_continued(run: &Run, plan: &Plan, observation: &Observation) {
    let kind = run.operation.kind();
    if kind.is_release_step()
        && let Some(release) = observation.release_record()
    {
        run.progress.join_release(&release);
    }
    if !kind.is_recovery() {
        return;
    }

    let mut work = locked(&run.records.scaling_work);
    for member in plan.existing().iter().filter_map(|it| observation.member(it.droplet)) {
        let id = member.droplet.id;
        if let Some(operation) = observation.unfinished_operation(member) {
            work.continued.insert(id, operation);
        }
        if let Some(record) = WorkRecord::in_progress(&member.droplet) {
            work.resumed.insert(id, record);
        }
    }
}

/// Records the start of a scale-down. The tag of its scaling record is not attached to any droplet,
/// so only this work record tells other machines, or a later recovery, which clones are removed.
pub async fn write_removal(run: &Run, clones: &[PlannedDroplet]) {
    let (Some(scaling), Some(first)) = (run.records.scaling_record.get(), clones.first()) else {
        return;
    };
    let record = WorkRecord {
        droplets: clones.iter().map(|clone| clone.droplet).collect(),
        name: first.name.clone(),
        ..WorkRecord::of_scaling(scaling, run.nonce.clone())
    };
    let tags = record.tags(&run.spec.clone_prefix);
    locked(&run.records.scaling_work).removal = Some(record);

    try_recording(run, URGENT_TIMEOUT, async {
        for tag in &tags {
            run.records.cloud.create_tag(tag).await?;
        }
        Ok(())
    })
    .await;
}

/// Returns the work records of the clones that this operation has created, finished or given up. A
/// clone whose work has failed in another way gets no result, because a recovery can still finish
/// that work.
pub fn scaling_results(run: &Run, outcome: &Outcome) -> Vec<WorkRecord> {
    let has_changed_nothing = run.checkpoint.has_changed_nothing();
    let is_scale_down = locked(&run.records.scaling_work).removal.is_some();
    if has_changed_nothing && (is_scale_down || matches!(outcome, Outcome::Refused(_))) {
        return Vec::new();
    }

    let at = run.cloud.clock().now();
    let clones = run.progress.clones();
    let mut records = Vec::new();
    for (index, clone) in clones.iter().enumerate() {
        let (Some(start), Some(name)) = (start_of(run, clone), clone.name.clone()) else {
            continue;
        };
        let end = result_of(run, index, clone, start.task).map(|result| WorkEnd { at, result });
        // Also record a new clone whose addition is unfinished. A scale-down can remove the clone
        // before a recovery runs and records it.
        let is_left_behind = clone.droplet.is_some() && clone.has_entered(Phase::Create);
        if end.is_some() || is_left_behind {
            let droplets = Vec::from_iter(clone.droplet);
            records.push(WorkRecord { droplets, name, end, ..start });
        }
    }
    WorkRecord::merge(records)
}

/// Returns the record of the addition or removal that the work on a clone belongs to.
fn start_of(run: &Run, clone: &CloneProgress) -> Option<WorkRecord> {
    let kind = run.operation.kind();
    if kind.is_recovery() {
        return locked(&run.records.scaling_work).resumed.get(&clone.droplet?).cloned();
    }
    if !kind.is_release_step() {
        return Some(WorkRecord::of_scaling(run.records.scaling_record.get()?, run.nonce.clone()));
    }

    // The release's own record has its result, so this record only names a droplet of the release.
    clone.droplet?;
    let task = if clone.has_entered(Phase::Create) { Task::Add } else { Task::Remove };
    let started_at = run.progress.started_at();
    Some(WorkRecord::new(started_at, clone.part_of.clone()?, task, &run.host))
}

fn result_of(run: &Run, index: usize, clone: &CloneProgress, task: Task) -> Option<WorkResult> {
    let fate = locked(&run.records.scaling_work).fates.get(&index).copied();
    let has_left_nothing = run.checkpoint.leftover(index).is_none();
    if task == Task::Add {
        let is_done = clone.outcome.as_ref()?.is_done();
        if has_left_nothing || fate.is_some() {
            return Some(WorkResult::Failed);
        }
        let is_in_service = is_done && clone.has_entered(Phase::Cleanup);
        return if is_in_service { Some(WorkResult::Done) } else { None };
    }

    // If a resumed removal fails before any change, it has no result yet, because the clone keeps
    // its draining tag.
    let is_own = locked(&run.records.scaling_work).removal.is_some();
    let is_refused = matches!(clone.outcome, Some(Outcome::Refused(_)));
    match fate {
        Some(Fate::Removed) => Some(WorkResult::Done),
        Some(Fate::Kept) => Some(WorkResult::Refused),
        None if has_left_nothing && (is_own || is_refused) => Some(WorkResult::Refused),
        None => None,
    }
}

/// Writes the records in `results`. If they cover all clones of a scale-down, deletes the record of
/// its start. It is safe to call this twice.
pub async fn write_scaling_results(run: &Run, results: &[WorkRecord]) {
    let prefix = &run.spec.clone_prefix;
    let has_changed_nothing = run.checkpoint.has_changed_nothing();
    let has_result = |id: &DropletId| results.iter().any(|it| it.droplets.contains(id));
    let mut obsolete = Vec::new();
    if let Some(start) = &locked(&run.records.scaling_work).removal
        && (has_changed_nothing || start.droplets.iter().all(has_result))
    {
        obsolete = start.tags(prefix);
    }

    let cloud = &run.records.cloud;
    try_recording(run, WRITE_TIMEOUT, async {
        for tag in results.iter().flat_map(|record| record.tags(prefix)) {
            cloud.create_tag(&tag).await?;
        }
        for tag in &obsolete {
            cloud.delete_tag(tag).await?;
        }
        Ok(())
    })
    .await;
}
