//! The waits that hooks on a new droplet share. `sshd` answers before the key is there, cloud-init
//! holds the lock of apt, and connections drop. None of that is the fault of a hook.

use std::time::Duration;

use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::DropletWork;
use crate::io::cloud::DynCloud;
use crate::io::hook::{CloneCall, Contact, HookError};
use crate::model::cluster::{Droplet, FailureClass, format_duration};

/// The time that cloud-init gets to answer, even if its limit has passed during a fault of the
/// connection.
const SHORTEST_LIMIT: Duration = Duration::from_secs(10);

/// A wait asks whether its droplet exists at this multiple of `timing.step_poll`.
const POLLS_APART: u32 = 3;

/// Why a droplet is not ready for a hook.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    #[error("no contact for {} ({error})", format_duration(*.time))]
    Unreachable { error: HookError, time: Duration },
    #[error("cloud-init was still running after {}", format_duration(*.0))]
    CloudInit(Duration),
}

/// Waits until a login works and cloud-init has finished. Each gets at least `limit`. Other errors
/// are left to the hook, which names them better: an image may lack cloud-init, it fails for mere
/// warnings, and an older dispatcher does not allow the wait.
pub async fn wait_until_ready(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    limit: Duration,
) -> Result<(), NotReady> {
    let (hooks, longest) = (&*work.run.hooks, limit.max(work.run.spec.timing.boot));
    let (mut contact, mut deadline) = (Contact::default(), None::<Instant>);
    work.note("waiting for SSH and cloud-init");
    loop {
        let started_at = Instant::now();
        let left = deadline
            .map_or(longest, |at| at.saturating_duration_since(started_at).max(SHORTEST_LIMIT));
        let call = hooks.run_for(CloneCall::wait_for_cloud_init(droplet, left));
        match contact.attempt(async { call.await.result }).await {
            Err(HookError::TimedOut) => return Err(NotReady::CloudInit(longest)),
            // The login has worked, so this fault is a new one.
            Err(HookError::ConnectionLost)
                if Instant::now() < *deadline.get_or_insert(started_at + longest) =>
            {
                contact = Contact::default();
                sleep(Contact::PAUSE).await;
            }
            Err(error) if error.is_of_connection() => {
                pause_or_give_up(work, &contact, error, limit).await?
            }
            _ => return Ok(()),
        }
    }
}

/// Waits until the next attempt after a fault of the connection, unless that is lasting and older
/// than `limit`.
pub async fn pause_or_give_up(
    work: &DropletWork<'_>,
    contact: &Contact,
    error: HookError,
    limit: Duration,
) -> Result<(), NotReady> {
    if let Some(time) = contact.lasting_fault().filter(|time| *time >= limit) {
        return Err(NotReady::Unreachable { error, time: Duration::from_secs(time.as_secs()) });
    }
    work.note(format!("{error}; trying again"));
    sleep(Contact::PAUSE).await;
    Ok(())
}

/// Awaits hooks on a droplet. Gives them up if the droplet is gone, or the lock: then another
/// machine may continue at any moment.
pub async fn supervise<T>(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    hooks: BoxFuture<'_, Result<T, OperationError>>,
) -> Result<T, OperationError> {
    let watch = async {
        loop {
            work.wait((work.run.spec.timing.step_poll * POLLS_APART).max(work.min_interval()))
                .await?;
            // While the API fails, the hooks go on.
            if work.run.cloud.droplet(droplet.id).await.is_err_and(|error| error.is_not_found()) {
                let text = format!("{} was deleted while dropscale waited for it", droplet.name);
                return Err(OperationError::failed(FailureClass::Changed, text));
            }
        }
    };
    tokio::select! {
        biased;
        result = hooks => result,
        stop = Box::pin(watch) => stop,
    }
}
