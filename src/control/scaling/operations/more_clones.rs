//! Lets a running scale-up add the further clones that a person asks for. They share its lock, so
//! they need not wait until its first clones serve.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::time::sleep;

use super::up::Batch;
use crate::control::scaling::Resize;
use crate::control::scaling::result::{DropletResult, OperationError};
use crate::control::scaling::run::{Run, lock};
use crate::model::cluster::{DropletId, Observation, TemporaryLimits};

/// How often the operation's own progress is checked. That takes no request.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_millis(200);

impl Run {
    /// Adds these clones, and all that are confirmed meanwhile.
    pub(super) async fn add_batches(&self, first: Batch<'_>) -> Vec<DropletResult> {
        let mut results = Vec::new();
        let mut running = FuturesOrdered::new();
        running.push_back(self.add_batch(first));
        let mut next = Box::pin(self.next_batch());

        loop {
            tokio::select! {
                biased;
                ended = running.next() => match ended {
                    Some(batch_results) => results.extend(batch_results),
                    None => return results,
                },
                batch = &mut next => {
                    running.push_back(self.add_batch(batch));
                    next.set(self.next_batch());
                }
            }
        }
    }

    /// Waits until a person confirms more clones and they can be added. An addition that stays
    /// impossible keeps waiting, and its own operation reports the reason later.
    async fn next_batch(&self) -> Batch<'_> {
        loop {
            let resize = self.steering.resize.next_addition().await;
            let Some(created) = self.created_clones() else {
                sleep(PROGRESS_CHECK_INTERVAL).await;
                continue;
            };

            match self.take_batch(&resize, &created).await {
                Ok(Some(batch)) => return batch,
                Ok(None) => sleep(self.spec.timing.step_poll).await,
                Err(_) => sleep(self.spec.timing.poll).await,
            }
        }
    }

    /// Returns the clones of this operation that exist. Returns `None` while there may be one
    /// without a known ID, because the maximum cannot be checked then.
    fn created_clones(&self) -> Option<Vec<DropletId>> {
        let leftovers = lock(&self.leftovers).clone();
        let mut ids = Vec::new();
        for (index, clone) in lock(&self.state).clones.iter().enumerate() {
            let has_left_nothing = clone.outcome.is_some() && !leftovers.contains_key(&index);
            if !has_left_nothing {
                let id = clone.droplet?;
                ids.push(id);
            }
        }
        Some(ids)
    }

    /// Takes an addition, unless the list still lacks a created clone or the person has changed it.
    async fn take_batch(
        &self,
        resize: &Resize,
        created: &[DropletId],
    ) -> Result<Option<Batch<'_>>, OperationError> {
        let start = self.start();
        let _closed = start.close_lock().await?;
        let observation = self.read_with_current_limits().await?;
        if created.iter().any(|id| observation.member(*id).is_none()) {
            return Ok(None);
        }

        let plan = self.plan_resize(resize, &observation)?;
        let record_tag = self.scaling_tag(&observation, &plan);
        let first_index = lock(&self.state).clones.len();
        let additions = self.additions(&plan, &observation, first_index, &record_tag)?;
        if self.preemption.has_begun() || !self.steering.resize.take(resize) {
            return Ok(None);
        }

        let work = self.work_on_more(plan.new_names());
        Ok(Some(Batch { work, additions, observation, limit: plan.limit }))
    }

    /// Reads the cluster with the limits from the base droplet itself, because lists may be stale.
    async fn read_with_current_limits(&self) -> Result<Arc<Observation>, OperationError> {
        let mut observation = self.read_with_lock().await?;
        if let Some(id) = self.base()
            && let Some(base) = self.start().read_droplet(id).await?
        {
            let limits = TemporaryLimits::parse_all(&self.spec.clone_prefix, &base.tags);
            Arc::make_mut(&mut observation).limits = limits;
        }
        Ok(observation)
    }
}
