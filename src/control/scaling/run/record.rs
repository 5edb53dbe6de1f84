//! Writes the [`WorkRecord`] of an operation, from which other processes learn what it does.
//!
//! The requests bypass the check for stale reads and have a short timeout, so that a failing API delays
//! the operation as little as possible.

use std::time::Duration;

use tokio::time::timeout;

use super::{Run, lock};
use crate::control::scaling::{Kind, Outcome, Plan};
use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    DropletId, Member, Observation, Task, WorkEnd, WorkRecord, WorkResult,
};

const WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long the record of its start may delay a change that ends an outage.
const URGENT_TIMEOUT: Duration = Duration::from_secs(3);

/// The record of a running operation.
pub struct StartedWork {
    record: WorkRecord,
    base: DropletId,
    /// The tags of earlier operations on the base droplet, which leave it when this one ends.
    earlier_tags: Vec<String>,
}

impl Run {
    /// Records the start of the planned work, if this kind of operation has a record.
    pub(super) async fn record_start(&self, plan: &Plan, observation: &Observation) {
        let Some(base) = observation.base_member() else { return };
        let droplets: Vec<DropletId> = plan.existing().iter().map(|it| it.droplet).collect();
        let Some(task) = self.task(&droplets, observation) else { return };
        let Some(first) = droplets.iter().min().and_then(|id| observation.member(*id)) else {
            return;
        };

        let prefix = &self.spec.clone_prefix;
        let is_over = |tag: &&String| {
            WorkRecord::parse(prefix, tag).is_some_and(|record| !observation.is_running(&record))
        };
        let record = WorkRecord {
            at: self.cloud.clock().now(),
            nonce: self.nonce.clone(),
            task,
            droplets,
            name: first.droplet.name.clone(),
            position: self.steering.position.clone(),
            end: None,
            host: self.host.to_string(),
        };
        let started = self.started_work.get_or_init(|| StartedWork {
            record,
            base: base.droplet.id,
            earlier_tags: base.droplet.tags.iter().filter(is_over).cloned().collect(),
        });
        let limit = if self.operation.change.is_urgent() { URGENT_TIMEOUT } else { WRITE_TIMEOUT };
        self.try_recording(limit, self.add_record(&started.record, started.base)).await;
    }

    /// A recovery only has a record if it puts droplets back. Otherwise it is a part of a scaling, or
    /// removes the tags of work that is done.
    fn task(&self, droplets: &[DropletId], observation: &Observation) -> Option<Task> {
        if self.operation.kind() != Kind::Recover {
            return self.operation.kind().task();
        }
        let is_left_out = |member: &Member| {
            let end = observation.last_work_on(member).and_then(|record| record.end);
            member.is_rolling() && end.is_none_or(|end| end.result != WorkResult::Unchecked)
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

    async fn add_record(&self, record: &WorkRecord, base: DropletId) -> Result<(), CloudError> {
        for tag in record.tags(&self.spec.clone_prefix) {
            self.cloud.client().add_tag(&tag, base).await?;
        }
        Ok(())
    }

    async fn try_recording(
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
