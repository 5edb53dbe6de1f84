//! Lets a running scale-up add the further clones that a person asks for. They share its lock, so
//! they need not wait until its first clones serve.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesOrdered;
use tokio::time::sleep;

use super::up::{self, Batch};
use crate::control::scaling::Resize;
use crate::control::scaling::resize::plan_resize;
use crate::control::scaling::result::{DropletResult, OperationError};
use crate::control::scaling::run::{Run, lock, records};
use crate::model::cluster::{DropletId, Observation, TemporaryLimits};

/// How often the operation's own progress is checked. The check needs no API request.
const PROGRESS_CHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Adds the first batch of clones, and any further clones that a person confirms meanwhile.
pub(super) async fn add_batches(run: &Run, first: Batch<'_>) -> Vec<DropletResult> {
    let mut results = Vec::new();
    let mut running = FuturesOrdered::new();
    running.push_back(up::add_batch(run, first));
    let mut next = Box::pin(next_batch(run));

    loop {
        tokio::select! {
            biased;
            ended = running.next() => match ended {
                Some(batch_results) => results.extend(batch_results),
                None => return results,
            },
            batch = &mut next => {
                running.push_back(up::add_batch(run, batch));
                next.set(next_batch(run));
            }
        }
    }
}

/// Waits until a person confirms more clones and they can be added. If they cannot be added during
/// this operation, the request stays queued, and a later operation runs it or says why it cannot.
async fn next_batch(run: &Run) -> Batch<'_> {
    loop {
        let resize = run.handle.resize.next_addition().await;
        let Some(created) = created_clones(run) else {
            sleep(PROGRESS_CHECK_INTERVAL).await;
            continue;
        };

        match take_batch(run, &resize, &created).await {
            Ok(Some(batch)) => return batch,
            Ok(None) => sleep(run.spec.timing.step_poll).await,
            Err(_) => sleep(run.spec.timing.poll).await,
        }
    }
}

/// Returns the clones of this operation that exist. Returns `None` while there may be one
/// without a known ID, because the maximum cannot be checked then.
fn created_clones(run: &Run) -> Option<Vec<DropletId>> {
    let mut ids = Vec::new();
    for (index, clone) in run.progress.clones().iter().enumerate() {
        let has_left_nothing = clone.outcome.is_some() && run.checkpoint.leftover(index).is_none();
        if !has_left_nothing {
            let id = clone.droplet?;
            ids.push(id);
        }
    }
    Some(ids)
}

/// Plans the further clones. Returns `None` if the droplet list still lacks a clone that this
/// operation has created, if the operation is ending early for an urgent change, or if the person
/// has changed the number meanwhile.
async fn take_batch<'a>(
    run: &'a Run,
    resize: &Resize,
    created: &[DropletId],
) -> Result<Option<Batch<'a>>, OperationError> {
    let start = run.start();
    let _closed = start.close_lock().await?;
    let observation = read_with_current_limits(run).await?;
    if created.iter().any(|id| observation.member(*id).is_none()) {
        return Ok(None);
    }

    let plan = plan_resize(run, resize, &observation)?;
    let record_tag = records::scaling_tag(run, &observation, &plan);
    let first_index = run.progress.clone_count();
    let additions = up::describe_additions(run, &plan, &observation, first_index, &record_tag)?;
    if run.lock.is_preempted() || !run.handle.resize.take(resize) {
        return Ok(None);
    }

    let work = run.work_on_more(plan.new_names());
    Ok(Some(Batch { work, additions, observation, limit: plan.limit }))
}

/// Reads the cluster with the limits from the base droplet itself, because lists may be stale.
async fn read_with_current_limits(run: &Run) -> Result<Arc<Observation>, OperationError> {
    let mut observation = lock::read_with_lock(run).await?;
    if let Some(id) = run.lock.base()
        && let Some(base) = run.start().read_droplet(id).await?
    {
        let limits = TemporaryLimits::parse_all(&run.spec.clone_prefix, &base.tags);
        Arc::make_mut(&mut observation).limits = limits;
    }
    Ok(observation)
}
