//! Makes a command fail if server errors rise after it has put droplets back into service. An
//! operation that was started in the interface does not wait for the error counts, because the
//! screen shows them anyway.

use tokio::time::timeout;

use crate::control::scaling::response_watch::{Occasion, Reading, ResponseWatch, ServerErrors};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, LockMode};
use crate::control::scaling::{Origin, Phase};
use crate::model::cluster::{DropletId, FailureClass, Observation};

/// Watches the responses for all droplets of the operation, and shows the wait in the progress of
/// this droplet. Returns a remark if the errors are unknown.
pub async fn watch_responses(
    work: &DropletWork<'_>,
    droplet: DropletId,
    observation: &Observation,
    occasion: Occasion,
) -> Result<Option<String>, OperationError> {
    let run = work.run;
    let mut watch = ResponseWatch::new(occasion);
    let is_command = matches!(run.operation.origin, Origin::Command { .. });
    let now = run.cloud.clock().now();
    if !is_command || !run.progress.inspect(|state| watch.start(state, observation, now)) {
        return Ok(None);
    }

    // A reboot still has its lock here, and the wait below releases it. Read once first, so that
    // the lock stays if there is nothing to wait for.
    let first_read = timeout(run.spec.timing.step_poll, read(&mut watch, work, observation));
    if let Ok(Reading::Fine | Reading::Unknown) = Box::pin(first_read).await {
        return Ok(remark(&watch));
    }

    if run.progress.inspect(|state| Some(state.current()?.phase)) != Some(Phase::Health) {
        work.enter(Phase::Health);
    }
    let wait = Box::pin(wait_for_result(&mut watch, work, observation));
    work.wait_on(droplet, LockMode::Unlock, wait).await
}

async fn wait_for_result(
    watch: &mut ResponseWatch,
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Result<Option<String>, OperationError> {
    let mut is_wait_noted = false;
    let has_failed = loop {
        match read(watch, work, observation).await {
            Reading::AwaitsSample | Reading::AwaitsEndOfRise => {}
            Reading::Fine | Reading::Unknown => break false,
            Reading::Failed | Reading::Untested => break true,
        }
        // The share of errors changes with each sample, which is no reason to repeat the note.
        if !is_wait_noted {
            work.note(watch.describe_wait(observation));
            is_wait_noted = true;
        }
        let interruption = watch.describe_early_end("interrupted", observation, None);
        work.run.checkpoint.set_interruption(interruption);
        work.wait(ResponseWatch::interval(&work.run.spec.timing)).await?;
    };

    let current = work.read_cluster().await;
    // Report the server errors even if this read has failed, because they matter more.
    if has_failed {
        let text = watch.describe_failure(observation, current.as_deref().ok());
        return Err(OperationError::failed(FailureClass::Health, text));
    }
    match watch.describe_departure(&*current?) {
        Some(text) => {
            // The newest sample may only be fine because the droplet that caused the errors no
            // longer serves.
            if watch.has_seen_rise() {
                work.run.checkpoint.set_server_errors(ServerErrors::Risen);
            }
            Err(OperationError::failed(FailureClass::Changed, text))
        }
        None => Ok(remark(watch)),
    }
}

fn remark(watch: &ResponseWatch) -> Option<String> {
    watch.server_errors().remark().map(str::to_owned)
}

async fn read(
    watch: &mut ResponseWatch,
    work: &DropletWork<'_>,
    observation: &Observation,
) -> Reading {
    let reading = work.run.reader.update_watch(watch, observation, &work.run.spec.timing).await;
    work.run.checkpoint.set_server_errors(watch.server_errors());
    reading
}
