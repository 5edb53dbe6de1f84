//! Pauses between logins. The whole process shares them, because firewalls count the attempts of
//! all its hooks and streams together.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::process::{StartError, after_ready};
use super::{RemoteProcess, Ssh, SshError};
use crate::model::cluster::{Droplet, DropletId};

/// The pause after a failed connection. Hooks and streams each make one attempt after it, which
/// stays below `ufw limit`: that refuses the sixth connection in 30 seconds.
const PAUSE_AFTER_FAILURE: Duration = Duration::from_secs(16);
/// The most refused logins that are safe. fail2ban bans a machine after five in ten minutes.
const MAX_REFUSALS: usize = 4;
const REFUSALS_COUNT_FOR: Duration = Duration::from_secs(610);
/// The pauses after refused logins. A new droplet may get its key late, so hooks spread their few
/// attempts over that time, and streams wait longer to leave those attempts to the hooks.
const HOOK_PAUSES_AFTER_REFUSAL_S: [u64; MAX_REFUSALS - 1] = [15, 45, 90];
const STREAM_PAUSE_AFTER_REFUSAL: Duration = Duration::from_secs(300);
/// The first delay before a stream starts again. It doubles up to the longest one.
const FIRST_RETRY: Duration = Duration::from_secs(3);
const LONGEST_RETRY: Duration = Duration::from_secs(30);

static PAUSES: LoginPauses = LoginPauses::new();
static RETRY_NOW: Notify = Notify::const_new();

/// Ends all pauses, for a user who has just added a key.
pub fn retry_logins() {
    PAUSES.accounts().clear();
    RETRY_NOW.notify_waiters();
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Purpose {
    /// A login for a hook, which scaling depends on.
    Hook,
    /// A login for logs or live metrics.
    Stream,
}

/// The failed logins of each user on each droplet. An entry is locked during a login, so that the
/// next login waits and can share the connection.
#[derive(Debug, Default)]
pub struct LoginPauses(Mutex<Accounts>);

type Accounts = BTreeMap<(DropletId, String), Arc<tokio::sync::Mutex<Failures>>>;

#[derive(Debug, Default)]
struct Failures {
    /// The last login, if it has failed.
    last: Option<FailedLogin>,
    hook_streak: Option<FailureStreak>,
    /// The refusals that fail2ban still counts.
    refusals: Vec<Instant>,
}

#[derive(Debug)]
struct FailedLogin {
    error: StartError,
    at: Instant,
}

/// The consecutive failures of hooks to connect.
#[derive(Debug, Clone, Copy)]
struct FailureStreak {
    count: u32,
    last_at: Instant,
}

impl LoginPauses {
    const fn new() -> Self {
        Self(Mutex::new(BTreeMap::new()))
    }

    fn accounts(&self) -> MutexGuard<'_, Accounts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Attempts a login. During the pause after a failure, returns that failure instead.
    pub async fn attempt<T>(
        &self,
        (droplet, user): (DropletId, &str),
        purpose: Purpose,
        login: impl Future<Output = Result<T, StartError>>,
    ) -> Result<T, StartError> {
        let account = Arc::clone(self.accounts().entry((droplet, user.to_owned())).or_default());
        let mut failures = account.lock().await;

        let is_paused = failures.pause_end(purpose).is_some_and(|end| Instant::now() < end);
        if is_paused && let Some(last) = &failures.last {
            return Err(StartError::Paused(last.error.clone().into()));
        }

        let result = login.await;
        failures.record(&result, purpose);
        result
    }
}

impl Failures {
    fn pause_end(&self, purpose: Purpose) -> Option<Instant> {
        let last = self.last.as_ref()?;
        if matches!(last.error, StartError::Failed(SshError::Refused(_))) {
            return Some(self.pause_end_after_refusal(last.at, purpose));
        }

        match (purpose, self.hook_streak) {
            (Purpose::Stream, _) => Some(last.at + PAUSE_AFTER_FAILURE),
            (Purpose::Hook, Some(streak)) if streak.count > 1 => {
                Some(streak.last_at + PAUSE_AFTER_FAILURE)
            }
            // One dropped connection is no reason to wait, and neither is a failure that only
            // streams have had.
            (Purpose::Hook, _) => None,
        }
    }

    fn pause_end_after_refusal(&self, refused_at: Instant, purpose: Purpose) -> Instant {
        let earlier_refusals = self.refusals.len().saturating_sub(1);
        let pause = match purpose {
            Purpose::Stream => STREAM_PAUSE_AFTER_REFUSAL,
            Purpose::Hook => match HOOK_PAUSES_AFTER_REFUSAL_S.get(earlier_refusals) {
                Some(seconds) => Duration::from_secs(*seconds),
                None => PAUSE_AFTER_FAILURE,
            },
        };
        let end = refused_at + pause;
        if self.refusals.len() < MAX_REFUSALS {
            return end;
        }

        // One more refusal would get this machine banned, until fail2ban forgets the oldest one.
        let oldest = self.refusals[self.refusals.len() - MAX_REFUSALS];
        end.max(oldest + REFUSALS_COUNT_FOR)
    }

    fn record_success(&mut self) {
        self.last = None;
        self.hook_streak = None;
    }

    fn record<T>(&mut self, login: &Result<T, StartError>, purpose: Purpose) {
        let now = Instant::now();
        self.refusals.retain(|at| now < *at + REFUSALS_COUNT_FOR);

        let Err(error) = login else {
            self.record_success();
            return;
        };
        // The login itself has worked, and the dispatcher may allow the other hooks.
        if purpose == Purpose::Hook && matches!(error, StartError::NotAllowed(_)) {
            self.record_success();
            return;
        }

        self.last = Some(FailedLogin { error: error.clone(), at: now });
        if matches!(error, StartError::Failed(SshError::Refused(_))) {
            self.refusals.push(now);
        } else if purpose == Purpose::Hook {
            let earlier_failures = self.hook_streak.map_or(0, |streak| streak.count);
            self.hook_streak = Some(FailureStreak { count: earlier_failures + 1, last_at: now });
        }
    }
}

impl Ssh {
    /// Like [`Self::start`], but with pauses after failures.
    pub(crate) async fn start_stream(
        &self,
        droplet: &Droplet,
        command: &str,
    ) -> Result<RemoteProcess, SshError> {
        Ok(self.log_in_unless_paused(droplet, Purpose::Stream, after_ready(command)).await?)
    }

    pub(super) async fn log_in_unless_paused(
        &self,
        droplet: &Droplet,
        purpose: Purpose,
        request: String,
    ) -> Result<RemoteProcess, StartError> {
        PAUSES.attempt((droplet.id, &self.user), purpose, self.log_in(droplet, request)).await
    }
}

/// The delays between the attempts of one stream.
#[derive(Default)]
pub struct Reconnect {
    delay: Duration,
    last_attempt: Option<Instant>,
}

impl Reconnect {
    pub async fn wait(&mut self) {
        let has_lasted = self.last_attempt.is_none_or(|at| at.elapsed() > LONGEST_RETRY);
        self.delay = if has_lasted { FIRST_RETRY } else { (self.delay * 2).min(LONGEST_RETRY) };
        let _ = timeout(self.delay, RETRY_NOW.notified()).await;
        self.last_attempt = Some(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    /// Asks for a login every second for an hour, and returns the seconds in which one was
    /// attempted.
    async fn attempts(purposes: &[Purpose], error: SshError) -> Vec<u64> {
        let pauses = LoginPauses::default();
        let mut made = Vec::new();
        for second in 0..3600 {
            for purpose in purposes {
                let login = async { Err::<(), _>(error.clone().into()) };
                if let Err(StartError::Failed(_)) =
                    pauses.attempt((DropletId(1), "root"), *purpose, login).await
                {
                    made.push(second);
                }
            }
            sleep(Duration::from_secs(1)).await;
        }
        made
    }

    const MIXES: [&[Purpose]; 4] = [
        &[Purpose::Hook],
        &[Purpose::Stream, Purpose::Hook],
        &[Purpose::Hook, Purpose::Stream],
        &[Purpose::Stream],
    ];

    #[tokio::test(start_paused = true)]
    async fn refused_logins_stay_below_the_limit_of_fail2ban() {
        for purposes in MIXES {
            let made = attempts(purposes, SshError::Refused(String::new())).await;
            assert!(made.windows(5).all(|five| five[4] - five[0] > 600), "{purposes:?}: {made:?}");
            assert!(
                purposes == [Purpose::Stream] || made.starts_with(&[0, 15, 60, 150]),
                "{purposes:?}: {made:?}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn failed_logins_stay_below_the_limit_of_ufw() {
        for purposes in MIXES {
            let made = attempts(purposes, SshError::Connection(String::new())).await;
            assert!(made.windows(6).all(|six| six[5] - six[0] > 30), "{purposes:?}: {made:?}");
            assert!(made.windows(2).all(|two| two[1] - two[0] <= 16), "{purposes:?}: {made:?}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn another_user_and_a_stream_that_cannot_start_do_not_pause_hooks() {
        let refused = StartError::Failed(SshError::Refused(String::new()));
        for (user, error) in [("old", refused), ("root", StartError::NotAllowed(String::new()))] {
            let pauses = LoginPauses::default();
            pauses
                .attempt((DropletId(1), user), Purpose::Stream, async { Err::<(), _>(error) })
                .await
                .unwrap_err();
            pauses.attempt((DropletId(1), "root"), Purpose::Hook, async { Ok(()) }).await.unwrap();
        }
    }
}
