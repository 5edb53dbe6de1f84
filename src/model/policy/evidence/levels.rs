//! How busy a droplet's processors are, in percent and in ascending order. Whatever asks whether
//! they are busy, overloaded or full takes its level from here, so that one word means one number.
//! A value that only tunes one rule, such as the usage that it aims for, stays with that rule.

/// Below this, the usage is mostly not that of the requests.
pub(crate) const IDLE_PERCENT: f64 = 15.0;

/// The most that the forecast plans for. From here on, requests start to wait for each other.
pub(crate) const BUSY_PERCENT: f64 = 80.0;

/// From this mean on, the busiest droplet can be full for moments, which hides some of the work.
pub(crate) const CROWDED_PERCENT: f64 = 85.0;

/// Responses get slow, and a small rise makes requests fail.
pub(crate) const OVERLOADED_PERCENT: f64 = 90.0;

/// The usage no longer grows with the requests, so it cannot tell the work of one request.
pub(crate) const NEARLY_FULL_PERCENT: f64 = 93.0;

/// A mean over minutes that hides an unknown amount of waiting work.
pub(crate) const FULL_PERCENT: f64 = 95.0;

/// What a processor reads that is never idle. It is a little less than 100%.
pub(crate) const NEVER_IDLE_PERCENT: f64 = 98.0;

/// The levels as shares of the processors, so that a load average can be compared with them too.
pub(crate) const BUSY_SHARE: f64 = BUSY_PERCENT / 100.0;
pub(crate) const CROWDED_SHARE: f64 = CROWDED_PERCENT / 100.0;
pub(crate) const OVERLOADED_SHARE: f64 = OVERLOADED_PERCENT / 100.0;
pub(crate) const FULL_SHARE: f64 = FULL_PERCENT / 100.0;

/// A droplet stands out if it is this much busier than the others.
pub(crate) const NOTABLE_EXCESS_PERCENT: f64 = 15.0;

/// The host takes a notable share of the processors. Shared ones always lose a few percent.
pub(crate) const HIGH_STEAL_PERCENT: f64 = 20.0;
