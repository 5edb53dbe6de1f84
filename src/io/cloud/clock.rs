//! The local clock and DigitalOcean's. Locks and ages are measured by DigitalOcean's clock, which
//! is known from the `Date` header of its responses, so a wrong local clock does no harm.

use std::fmt;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use jiff::{SignedDuration, Timestamp};
use tokio::time::Instant;

use crate::model::cluster::format_duration;

/// A source of the local time.
pub trait Clock: Send + Sync + 'static {
    /// Returns the local time.
    fn now(&self) -> Timestamp;
}

#[derive(Debug, Clone, Copy, Default)]
pub struct SystemClock;

impl Clock for SystemClock {
    fn now(&self) -> Timestamp {
        Timestamp::now()
    }
}

/// A local clock that is wrong by more than 30 seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WrongClock(SignedDuration);

impl WrongClock {
    /// Checks the result of `ServerClock::offset`.
    pub fn check(offset: Option<SignedDuration>) -> Option<Self> {
        offset.filter(|offset| offset.abs() > SignedDuration::from_secs(30)).map(Self)
    }
}

impl fmt::Display for WrongClock {
    /// Compares the local clock with another one that follows in the text: `5m behind`,
    /// `2h ahead of`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let side = if self.0.is_positive() { "behind" } else { "ahead of" };
        write!(f, "{} {side}", format_duration(self.0.unsigned_abs()))
    }
}

const UNKNOWN: i64 = i64::MIN;

/// A jump of the server's time by this much is ignored until a second response confirms it.
const PLAUSIBLE_JUMP: SignedDuration = SignedDuration::from_hours(1);

/// The largest clock difference that is ignored, because the `Date` header only has whole seconds.
const JITTER: SignedDuration = SignedDuration::from_millis(1500);

struct ResponseDate {
    date: Timestamp,
    arrived_at: Instant,
}

impl ResponseDate {
    /// Returns true if a date that arrives now fits the time that has passed since this one.
    fn agrees_with(&self, date: Timestamp) -> bool {
        let Ok(expected) = self.date.checked_add(self.arrived_at.elapsed()) else { return false };
        date.duration_since(expected).abs() < PLAUSIBLE_JUMP
    }
}

/// DigitalOcean's clock: the local one, corrected by the latest response.
#[derive(Clone)]
pub struct ServerClock {
    local: Arc<dyn Clock>,
    /// How far the server is ahead of the local clock.
    offset_ms: Arc<AtomicI64>,
    /// The date of the last response, and when that arrived.
    last_date: Arc<Mutex<Option<ResponseDate>>>,
}

impl Clock for ServerClock {
    fn now(&self) -> Timestamp {
        self.now()
    }
}

impl ServerClock {
    /// Returns a clock that equals `local` until the first response.
    pub fn new(local: Arc<dyn Clock>) -> Self {
        Self { local, offset_ms: Arc::new(AtomicI64::new(UNKNOWN)), last_date: Arc::default() }
    }

    /// Returns the server's time, or the local time before the first response.
    pub fn now(&self) -> Timestamp {
        let local = self.local.now();
        local.checked_add(self.offset().unwrap_or_default()).unwrap_or(local)
    }

    /// Returns how far the server is ahead of the local clock; `None` before the first response.
    pub fn offset(&self) -> Option<SignedDuration> {
        match self.offset_ms.load(Ordering::Relaxed) {
            UNKNOWN => None,
            ms => Some(SignedDuration::from_millis(ms)),
        }
    }

    /// Corrects the clock by the `Date` header of a response. Small differences are ignored,
    /// because the header only has whole seconds. A single date that is far off is ignored too,
    /// because it would make tags and files seem to have expired.
    pub fn sync(&self, date: Timestamp) {
        let measured = date.duration_since(self.local.now());
        let known = self.offset().unwrap_or_default();
        let jump = (measured - known).abs();

        let previous = self.replace_last_date(date);
        let is_confirmed = previous.is_none_or(|previous| previous.agrees_with(date));
        if jump >= PLAUSIBLE_JUMP && !is_confirmed {
            return;
        }

        let offset = if jump > JITTER { measured } else { known };
        self.offset_ms.store(i64::try_from(offset.as_millis()).unwrap_or(0), Ordering::Relaxed);
    }

    fn replace_last_date(&self, date: Timestamp) -> Option<ResponseDate> {
        let mut last_date = self.last_date.lock().unwrap_or_else(PoisonError::into_inner);
        last_date.replace(ResponseDate { date, arrived_at: Instant::now() })
    }
}

impl fmt::Debug for ServerClock {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServerClock").field("offset", &self.offset()).finish_non_exhaustive()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::simulator::TokioClock;

    #[tokio::test(start_paused = true)]
    async fn the_first_response_corrects_a_wrong_local_clock() {
        let local = Timestamp::from_second(1_000).unwrap();
        let server = Timestamp::from_second(5_000).unwrap();
        let clock = ServerClock::new(Arc::new(TokioClock::starting_at(local)));
        assert_eq!((clock.now(), clock.offset()), (local, None));
        clock.sync(server);
        assert_eq!(clock.now(), server);
        clock.sync(Timestamp::from_second(5_001).unwrap());
        assert_eq!(clock.now(), server, "one second is within the header's precision");
    }

    #[tokio::test(start_paused = true)]
    async fn a_date_that_is_far_off_needs_a_second_response() {
        let [right, wrong] =
            [1_000, 3_000_000].map(|second| Timestamp::from_second(second).unwrap());
        let clock = ServerClock::new(Arc::new(TokioClock::starting_at(right)));
        for (date, now) in
            [(right, right), (wrong, right), (right, right), (wrong, right), (wrong, wrong)]
        {
            clock.sync(date);
            assert_eq!(clock.now(), now);
        }
    }
}
