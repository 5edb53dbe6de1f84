//! Lets a command fail if server errors rise with the droplets that it has put back. A key does not
//! wait for that, because the interface shows the errors anyway.

use tokio::time::timeout;

use crate::control::scaling::response_watch::{Occasion, Reading, ResponseWatch};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Meanwhile, lock};
use crate::control::scaling::{Origin, Phase};
use crate::io::cloud::DynCloud;
use crate::model::cluster::{DropletId, FailureClass, Observation};

/// Watches the responses for all droplets of the operation, and shows that as the progress of this
/// one. Returns a remark if the errors are unknown.
pub async fn watch_responses(
    work: &DropletWork<'_>,
    droplet: DropletId,
    observation: &Observation,
    occasion: Occasion,
) -> Result<Option<String>, OperationError> {
    let run = work.run;
    let mut watch = ResponseWatch::new(occasion);
    let is_command = matches!(run.operation.origin, Origin::Command { .. });
    if !is_command || !watch.start(&lock(&run.state), observation, run.cloud.clock().now()) {
        return Ok(None);
    }

    // A reboot still has its lock, and only gives it up if there is something to wait for.
    let first_read = timeout(run.spec.timing.step_poll, read(&mut watch, work, observation));
    match Box::pin(first_read).await {
        Ok(Reading::Fine) => return Ok(None),
        Ok(Reading::Unknown(remark)) => return Ok(Some(remark)),
        Ok(Reading::Waiting(_) | Reading::Failed(_)) | Err(_) => {}
    }

    if lock(&run.state).current().is_none_or(|current| current.phase != Phase::Health) {
        work.enter(Phase::Health);
    }
    let wait = Box::pin(wait_for_result(&mut watch, work, observation));
    work.wait_on(droplet, Meanwhile::Unlock, wait).await
}

async fn wait_for_result(
    watch: &mut ResponseWatch,
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<Option<String>, OperationError> {
    let result = loop {
        match read(watch, work, observation).await {
            Reading::Waiting(text) => {
                work.note(text);
                *lock(&work.run.interruption) =
                    watch.describe_early_end("interrupted", observation);
            }
            Reading::Fine => break Ok(None),
            Reading::Unknown(remark) => break Ok(Some(remark)),
            Reading::Failed(text) => break Err(OperationError::failed(FailureClass::Health, text)),
        }
        work.wait(ResponseWatch::interval(&work.run.spec.timing)).await?;
    };

    // If the cluster cannot be read, the errors are still the more important news.
    let current = match work.read_cluster().await {
        Ok(current) => current,
        Err(error) => return result.and(Err(error)),
    };
    match watch.describe_departure(&current) {
        Some(text) => Err(OperationError::failed(FailureClass::Changed, text)),
        None => result,
    }
}

async fn read(
    watch: &mut ResponseWatch,
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Reading {
    let reader = work.run.reader.lock().await;
    watch.read(&reader.observer, observation, &work.run.spec.timing).await
}
