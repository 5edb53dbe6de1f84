//! Tracks the attempts to reach a droplet, so that a temporary connection failure is not blamed on
//! the droplet.

use std::time::Duration;

use tokio::time::Instant;

use super::HookError;

/// A connection failure is lasting if an attempt that starts this long after it also fails.
const PASSING_FAULT: Duration = Duration::from_secs(120);

/// How many attempts must fail before a failure is lasting. With fewer, two brief outages could hit
/// two checks that are minutes apart, since the first check makes two attempts.
const MIN_ATTEMPTS: u32 = 4;

/// A failure also counts as lasting if logins are still paused after this time. No single pause is
/// that long, but other hooks may have made all the attempts.
const LONGEST_DOUBT: Duration = Duration::from_mins(15);

/// Whether a droplet can be reached, and since when it cannot.
#[derive(Debug, Clone, Copy, Default)]
pub struct Contact {
    lost_at: Option<Instant>,
    failed_attempts: u32,
    has_lasted: bool,
}

impl Contact {
    /// The pause before another attempt. The `ssh` module enforces the longer pauses that firewalls
    /// need, and skips the login during those.
    pub const PAUSE: Duration = Duration::from_secs(2);

    /// Runs one attempt, and records its result.
    pub async fn attempt<T>(
        &mut self,
        attempt: impl Future<Output = Result<T, HookError>>,
    ) -> Result<T, HookError> {
        let started_at = Instant::now();
        let result = attempt.await;
        match &result {
            Err(error) if error.is_of_connection() => self.record_failure(error, started_at),
            _ => *self = Self::default(),
        }
        result
    }

    fn record_failure(&mut self, error: &HookError, started_at: Instant) {
        let lost_at = self.lost_at.unwrap_or_else(Instant::now);
        self.lost_at = Some(lost_at);
        let lost_for = started_at.saturating_duration_since(lost_at);

        let was_attempted = !matches!(error, HookError::LoginPaused(_));
        if was_attempted {
            self.failed_attempts += 1;
            if lost_for >= PASSING_FAULT && self.failed_attempts >= MIN_ATTEMPTS {
                self.has_lasted = true;
            }
        } else if lost_for >= LONGEST_DOUBT {
            self.has_lasted = true;
        }
    }

    /// Returns how many attempts in a row were really made, and have failed.
    pub fn failed_attempts(&self) -> u32 {
        self.failed_attempts
    }

    /// Returns how long the droplet has been unreachable, or `None` if that may be temporary.
    pub fn lasting_fault(&self) -> Option<Duration> {
        if !self.has_lasted {
            return None;
        }
        self.lost_at.map(|at| at.elapsed())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn two_checks_that_are_minutes_apart_prove_no_lasting_fault() {
        let mut contact = Contact::default();
        for (pause_s, has_lasted) in [(0, false), (0, false), (280, false), (30, true)] {
            tokio::time::sleep(Duration::from_secs(pause_s)).await;
            let _ = contact.attempt(async { Err::<(), _>(HookError::ConnectionLost) }).await;
            assert_eq!(contact.lasting_fault().is_some(), has_lasted);
        }
    }
}
