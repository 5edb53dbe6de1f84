//! Ages. A metric is never used or shown without its age, so values from the cloud travel as a
//! [`Reading`].

use std::time::Duration;

use jiff::Timestamp;

/// Returns the time from `from` to `to`, or zero if `from` is later.
pub fn elapsed(from: Timestamp, to: Timestamp) -> Duration {
    let difference = to.duration_since(from);
    if difference.is_negative() { Duration::ZERO } else { difference.unsigned_abs() }
}

/// A value and the time of its newest sample.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Reading {
    /// The value, in the unit of its metric.
    pub value: f64,
    /// The time of the newest sample.
    pub at: Timestamp,
}

impl Reading {
    /// Returns the age of the newest sample.
    pub(crate) fn age(&self, now: Timestamp) -> Duration {
        elapsed(self.at, now)
    }
}
