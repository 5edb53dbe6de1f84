//! A droplet is not blamed for a fault of the connection that passes. This follows the attempts to
//! reach one.

use std::time::Duration;

use tokio::time::Instant;

use super::HookError;

/// A fault has lasted if an attempt fails that starts this long after the first one has failed.
const PASSING_FAULT: Duration = Duration::from_secs(120);

/// Two separate faults can meet two checks that are minutes apart. The first of those makes two
/// attempts.
const MIN_ATTEMPTS: u32 = 4;

/// It has also lasted after this time, in which other hooks may have made all attempts. No pause
/// between logins is that long.
const LONGEST_DOUBT: Duration = Duration::from_secs(900);

/// Whether a droplet can be reached, and since when it cannot.
#[derive(Debug, Clone, Copy, Default)]
pub struct Contact {
    lost_at: Option<Instant>,
    failed_attempts: u32,
    has_lasted: bool,
}

impl Contact {
    /// The pause before another attempt. The pauses that firewalls need are kept by `ssh`, which
    /// then attempts nothing.
    pub const PAUSE: Duration = Duration::from_secs(2);

    /// Awaits one attempt, and records its result.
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

    /// Returns for how long the droplet could not be reached, once that is known to be no passing
    /// fault.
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
