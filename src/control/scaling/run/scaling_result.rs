//! The work records of additions and removals, from which other machines learn their droplets and their
//! results. A recovery writes them with the ID of the operation that it continues, and a step of a
//! release with that of the release.

use std::collections::BTreeMap;

use super::record::{URGENT_TIMEOUT, WRITE_TIMEOUT};
use super::{Run, lock};
use crate::control::scaling::droplet::leave::{KEPT, REMOVED};
use crate::control::scaling::plan::PlannedDroplet;
use crate::control::scaling::result::DropletResult;
use crate::control::scaling::{CloneProgress, Outcome, Phase, Plan};
use crate::io::cloud::Cloud;
use crate::model::cluster::{
    DropletId, Nonce, Observation, ReleaseRecord, Task, WorkEnd, WorkRecord, WorkResult,
};

/// What an operation needs to know for these records.
#[derive(Default)]
pub struct ScalingWork {
    /// The operations that a recovery continues, by droplet.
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

impl Run {
    /// Notes which release or which earlier operations the planned work is a part of.
    pub(super) fn find_continued(&self, plan: &Plan, observation: &Observation) {
        let kind = self.operation.kind();
        if kind.is_release_step()
            && let Some(release) = observation.release_record()
        {
            self.join_release(&release);
        }
        if !kind.is_recovery() {
            return;
        }

        let mut work = lock(&self.scaling_work);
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

    pub fn join_release(&self, release: &ReleaseRecord) {
        for clone in &mut lock(&self.state).clones {
            clone.part_of = Some(release.operation());
        }
    }

    pub(super) fn continued_operation(&self, droplet: DropletId) -> Option<Nonce> {
        lock(&self.scaling_work).continued.get(&droplet).cloned()
    }

    pub(super) fn note_fate(&self, index: usize, result: &DropletResult) {
        let fate = match result {
            Ok(done) if done.is(REMOVED) => Fate::Removed,
            Ok(done) if done.is(KEPT) => Fate::Kept,
            _ => return,
        };
        lock(&self.scaling_work).fates.insert(index, fate);
    }

    /// Records the start of a scale-down. Its scaling record is on no droplet, so nothing else would tie
    /// that to its clones, for an observer or after a crash.
    pub async fn record_removal(&self, clones: &[PlannedDroplet]) {
        let (Some(scaling), Some(first)) = (self.scaling_record.get(), clones.first()) else {
            return;
        };
        let record = WorkRecord {
            droplets: clones.iter().map(|clone| clone.droplet).collect(),
            name: first.name.clone(),
            ..WorkRecord::of_scaling(scaling, self.nonce.clone())
        };
        let tags = record.tags(&self.spec.clone_prefix);
        lock(&self.scaling_work).removal = Some(record);

        self.try_recording(URGENT_TIMEOUT, async {
            for tag in &tags {
                self.cloud.client().create_tag(tag).await?;
            }
            Ok(())
        })
        .await;
    }

    /// Returns the records of the clones that this operation has created, finished or given up. Any other
    /// failure is not final, because a recovery can still finish the work.
    pub fn scaling_results(&self, outcome: &Outcome) -> Vec<WorkRecord> {
        let has_changed_nothing = lock(&self.leftovers).is_empty();
        let is_scale_down = lock(&self.scaling_work).removal.is_some();
        if has_changed_nothing && (is_scale_down || matches!(outcome, Outcome::Refused(_))) {
            return Vec::new();
        }

        let at = self.cloud.clock().now();
        let clones = lock(&self.state).clones.clone();
        let mut records = Vec::new();
        for (index, clone) in clones.iter().enumerate() {
            let (Some(start), Some(name)) = (self.start_of(clone), clone.name.clone()) else {
                continue;
            };
            let end = self.result_of(index, clone, start.task).map(|result| WorkEnd { at, result });
            // Record a clone that is left to a recovery, because a scale-down can remove it before that runs.
            let is_left_behind = clone.droplet.is_some() && clone.has_entered(Phase::Create);
            if end.is_some() || is_left_behind {
                let droplets = Vec::from_iter(clone.droplet);
                records.push(WorkRecord { droplets, name, end, ..start });
            }
        }
        WorkRecord::merge(records)
    }

    /// Returns the record of the addition or removal that the work on a clone belongs to.
    fn start_of(&self, clone: &CloneProgress) -> Option<WorkRecord> {
        let kind = self.operation.kind();
        if kind.is_recovery() {
            return lock(&self.scaling_work).resumed.get(&clone.droplet?).cloned();
        }
        if !kind.is_release_step() {
            return Some(WorkRecord::of_scaling(self.scaling_record.get()?, self.nonce.clone()));
        }

        // The record of a release has its result, so these only name its droplets.
        clone.droplet?;
        let task = if clone.has_entered(Phase::Create) { Task::Add } else { Task::Remove };
        let started_at = lock(&self.state).started_at;
        Some(WorkRecord::new(started_at, clone.part_of.clone()?, task, &self.host))
    }

    fn result_of(&self, index: usize, clone: &CloneProgress, task: Task) -> Option<WorkResult> {
        let fate = lock(&self.scaling_work).fates.get(&index).copied();
        let has_left_nothing = !lock(&self.leftovers).contains_key(&index);
        if task == Task::Add {
            let is_done = clone.outcome.as_ref()?.is_done();
            if has_left_nothing || fate.is_some() {
                return Some(WorkResult::Failed);
            }
            let is_in_service = is_done && clone.has_entered(Phase::Cleanup);
            return if is_in_service { Some(WorkResult::Done) } else { None };
        }

        // A clone whose removal an earlier operation has started keeps its tag if this one fails early.
        let is_own = lock(&self.scaling_work).removal.is_some();
        let is_refused = matches!(clone.outcome, Some(Outcome::Refused(_)));
        match fate {
            Some(Fate::Removed) => Some(WorkResult::Done),
            Some(Fate::Kept) => Some(WorkResult::Refused),
            None if has_left_nothing && (is_own || is_refused) => Some(WorkResult::Refused),
            None => None,
        }
    }

    /// Writes the results, which replace the start of a scale-down if they cover all of its clones.
    /// Repeating that does no harm.
    pub async fn record_scaling(&self, results: &[WorkRecord]) {
        let prefix = &self.spec.clone_prefix;
        let has_changed_nothing = lock(&self.leftovers).is_empty();
        let has_result = |id: &DropletId| results.iter().any(|it| it.droplets.contains(id));
        let mut obsolete = Vec::new();
        if let Some(start) = &lock(&self.scaling_work).removal
            && (has_changed_nothing || start.droplets.iter().all(has_result))
        {
            obsolete = start.tags(prefix);
        }

        let cloud = self.cloud.client();
        self.try_recording(WRITE_TIMEOUT, async {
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
}
