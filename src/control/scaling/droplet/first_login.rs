//! Waits until a hook can run on a new droplet. At first, `sshd` answers before the SSH key is
//! installed, cloud-init holds the lock of apt, and connections drop. None of these should count as
//! a failure of the hook.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::control::scaling::run::DropletWork;
use crate::io::hook::{CloneCall, Contact, HookError};
use crate::model::cluster::{Droplet, format_duration};

/// The shortest wait for cloud-init. It applies even if the time limit has passed while the
/// connection was down.
const SHORTEST_LIMIT: Duration = Duration::from_secs(10);

/// Why a droplet is not ready for a hook.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    #[error("no contact for {} ({error})", format_duration(*.time))]
    Unreachable { error: HookError, time: Duration },
    #[error("cloud-init was still running after {}", format_duration(*.0))]
    CloudInit(Duration),
}

/// Waits until a login works and cloud-init has finished. Each gets at least `limit`.
///
/// Only timeouts and faults of the connection count. Other errors can be harmless: an image may
/// lack cloud-init, and cloud-init fails for mere warnings.
pub async fn wait_until_ready(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    limit: Duration,
) -> Result<(), NotReady> {
    let cloud_init_limit = limit.max(work.run.spec.timing.boot);
    let mut contact = Contact::default();
    // The time for cloud-init counts from the first login that has worked.
    let mut first_login_at: Option<Instant> = None;

    work.note("waiting for SSH and cloud-init");
    loop {
        let started_at = Instant::now();
        let time_left = match first_login_at {
            Some(login_at) => {
                cloud_init_limit.saturating_sub(started_at - login_at).max(SHORTEST_LIMIT)
            }
            None => cloud_init_limit,
        };
        let call = work.run.hooks.run_for(CloneCall::wait_for_cloud_init(droplet, time_left));
        let fault = match contact.attempt(async { call.await.result }).await {
            Err(HookError::TimedOut) => return Err(NotReady::CloudInit(cloud_init_limit)),
            Err(error) if error.is_of_connection() => error,
            // If another error matters, the hook that runs next reports it better.
            Ok(()) | Err(_) => return Ok(()),
        };

        // A lost connection means that the login has worked, so earlier faults no longer count.
        if fault == HookError::ConnectionLost {
            let login_at = first_login_at.unwrap_or(started_at);
            first_login_at = Some(login_at);
            if login_at.elapsed() < cloud_init_limit {
                contact = Contact::default();
                sleep(Contact::PAUSE).await;
                continue;
            }
        }
        pause_or_give_up(work, &contact, fault, limit).await?;
    }
}

/// Pauses before the next attempt after a connection error. Fails instead if such errors have
/// lasted for `limit`.
pub async fn pause_or_give_up(
    work: &DropletWork<'_>,
    contact: &Contact,
    error: HookError,
    limit: Duration,
) -> Result<(), NotReady> {
    if let Some(time) = contact.lasting_fault()
        && time >= limit
    {
        return Err(NotReady::Unreachable { error, time: Duration::from_secs(time.as_secs()) });
    }
    work.note(format!("{error}; trying again"));
    sleep(Contact::PAUSE).await;
    Ok(())
}
