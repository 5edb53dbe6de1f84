//! The records of an operation, from which other processes learn what it does.
//!
//! The requests for a [`WorkRecord`] bypass the check for stale reads and have a short timeout, so that a
//! failing API delays the operation as little as possible.

use std::time::Duration;

use tokio::time::timeout;

use super::{Run, lock};
use crate::control::scaling::{Kind, Outcome, Plan};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    DropletId, LargerChange, Member, Motive, Observation, ScalingRecord, SettingTerms, Task,
    WorkEnd, WorkRecord, WorkResult,
};

pub(super) const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a record may delay a change that ends an outage, or the end of a pause.
pub(super) const URGENT_TIMEOUT: Duration = Duration::from_secs(3);

/// The record of a running operation.
pub struct StartedWork {
    record: WorkRecord,
    base: DropletId,
    /// The tags of earlier operations on the base droplet, which leave it when this one ends.
    earlier_tags: Vec<String>,
}

impl Run {
    /// Returns the tag of the scaling record for a plan. A second plan extends the first one.
    pub fn scaling_tag(&self, observation: &Observation, plan: &Plan) -> String {
        let first = self.scaling_record.get();
        let motive = match self.operation.explanation() {
            Some(explanation) if first.is_none() => explanation.motive,
            _ => Motive::Manual,
        };
        let part_of = match first {
            Some(first) => Some(LargerChange::Addition(first.at)),
            None => self.steering.replaced.clone().map(LargerChange::Replacement),
        };
        let removed = plan.existing().iter().map(|clone| &clone.name);
        let names: Vec<&str> = plan.new_names().iter().chain(removed).map(String::as_str).collect();

        let count_before =
            observation.members.iter().filter(|member| !member.is_draining()).count();
        let counts = (count_before, plan.count_after);
        let record =
            ScalingRecord::new(self.cloud.clock().now(), counts, motive.into(), &self.host);
        let record = ScalingRecord { part_of, ..record }.with_droplets(&names);
        self.scaling_record.get_or_init(|| record.clone());
        record.tag(&self.spec.clone_prefix)
    }

    /// Records the start of the planned work, if this kind of operation has a record.
    pub(super) async fn record_start(&self, plan: &Plan, observation: &Observation) {
        self.find_continued(plan, observation);
        let Some(base) = observation.base_member() else { return };
        let droplets: Vec<DropletId> = plan.existing().iter().map(|it| it.droplet).collect();
        let Some(task) = self.task(&droplets, observation) else { return };
        let Some(first) = droplets.iter().min().and_then(|id| observation.member(*id)) else {
            return;
        };

        // A recovery can precede a step of a series, but is not that step.
        let position = if task == Task::Recover { None } else { self.steering.position.clone() };
        let record = WorkRecord {
            droplets,
            name: first.droplet.name.clone(),
            position,
            ..WorkRecord::new(self.cloud.clock().now(), self.nonce.clone(), task, &self.host)
        };
        let started = self.started_work.get_or_init(|| StartedWork {
            record,
            base: base.droplet.id,
            earlier_tags: self.ended_work_tags(base, observation),
        });
        let limit = if self.operation.change.is_urgent() { URGENT_TIMEOUT } else { WRITE_TIMEOUT };
        self.try_recording(limit, self.add_record(&started.record, started.base)).await;
    }

    fn ended_work_tags(&self, base: &Member, observation: &Observation) -> Vec<String> {
        let is_over = |tag: &&String| {
            WorkRecord::parse(&self.spec.clone_prefix, tag)
                .is_some_and(|record| !observation.is_running(&record))
        };
        base.droplet.tags.iter().filter(is_over).cloned().collect()
    }

    /// A recovery only has a record if it puts droplets back. Otherwise it is a part of a scaling, or
    /// removes the tags of work that is done.
    fn task(&self, droplets: &[DropletId], observation: &Observation) -> Option<Task> {
        if self.operation.kind() != Kind::Recover {
            return self.operation.kind().task().filter(|task| !task.is_scaling());
        }
        let is_left_out = |member: &Member| {
            let end = observation.last_work_on(member).and_then(|record| record.end);
            member.is_rolling()
                && !member.is_back_from_command()
                && end.is_none_or(|end| end.result != WorkResult::Unchecked)
        };
        let puts_back = droplets.iter().all(|id| observation.member(*id).is_some_and(is_left_out));
        puts_back.then_some(Task::Recover)
    }

    /// Returns the record with the result, if the start was recorded.
    pub fn ended_record(&self, outcome: &Outcome, is_stopped: bool) -> Option<WorkRecord> {
        let result = match outcome {
            Outcome::Done(_) if is_stopped && lock(&self.state).awaits_checks() => {
                WorkResult::Unchecked
            }
            Outcome::Done(_) => WorkResult::Done,
            Outcome::Refused(_) => WorkResult::Refused,
            Outcome::Failed(_) if is_stopped => WorkResult::Interrupted,
            Outcome::Failed(_) => WorkResult::Failed,
        };
        let end = Some(WorkEnd { at: self.cloud.clock().now(), result });
        Some(WorkRecord { end, ..self.started_work.get()?.record.clone() })
    }

    /// Replaces the record of the start with this one. Repeating that does no harm.
    pub async fn record_end(&self, ended: Option<&WorkRecord>) {
        let Some((ended, started)) = ended.zip(self.started_work.get()) else { return };
        let cloud = self.cloud.client();
        self.try_recording(WRITE_TIMEOUT, async {
            self.add_record(ended, started.base).await?;
            for tag in started.record.tags(&self.spec.clone_prefix) {
                cloud.delete_tag(&tag).await?;
            }
            for tag in &started.earlier_tags {
                cloud.untag_droplet(tag, started.base).await?;
            }
            Ok(())
        })
        .await;
    }

    /// Notes that a pause or limits have been changed. That takes a moment, so only the end has a record.
    pub fn note_setting(&self, task: Task, terms: Option<SettingTerms>) {
        let end = WorkEnd { at: self.cloud.clock().now(), result: WorkResult::Done };
        let started_at = lock(&self.state).started_at;
        let start = WorkRecord::new(started_at, self.nonce.clone(), task, &self.host);
        self.changed_setting.get_or_init(|| WorkRecord { terms, end: Some(end), ..start });
    }

    /// Makes a changed setting the only record of ended work on the base droplet.
    pub async fn record_setting(&self) {
        let Some(record) = self.changed_setting.get() else { return };
        let Some(observation) = self.last_observation().await else { return };
        let Some(base) = observation.base_member() else { return };
        self.try_recording(URGENT_TIMEOUT, async {
            self.add_record(record, base.droplet.id).await?;
            for tag in self.ended_work_tags(base, &observation) {
                self.cloud.client().untag_droplet(&tag, base.droplet.id).await?;
            }
            Ok(())
        })
        .await;
    }

    async fn add_record(&self, record: &WorkRecord, base: DropletId) -> Result<(), CloudError> {
        for tag in record.tags(&self.spec.clone_prefix) {
            self.cloud.client().add_tag(&tag, base).await?;
        }
        Ok(())
    }

    pub(super) async fn try_recording(
        &self,
        limit: Duration,
        requests: impl Future<Output = Result<(), CloudError>>,
    ) {
        let problem = match timeout(limit, Box::pin(requests)).await {
            Ok(Ok(())) => return,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "timed out".to_owned(),
        };
        tracing::warn!(
            cluster = self.spec.name,
            "Cannot record this operation for other machines: {problem}"
        );
    }
}
