//! How busy a droplet's processors are, in percent and in ascending order. Whatever asks whether
//! they are busy, overloaded or full takes its level from here, so that one word means one number.
//! A value that only tunes one rule, such as the usage that it aims for, stays with that rule.

/// The CPU usage below which background work outweighs the work for requests.
pub(crate) const IDLE_PERCENT: f64 = 15.0;

/// The CPU usage at which requests start to queue, and the most that the forecast plans for.
pub(crate) const BUSY_PERCENT: f64 = 80.0;

/// The mean CPU usage at which the busiest droplet can briefly be full, which hides some work.
pub(crate) const CROWDED_PERCENT: f64 = 85.0;

/// The CPU usage at which responses get slow, and a small rise in traffic makes requests fail.
pub(crate) const OVERLOADED_PERCENT: f64 = 90.0;

/// The CPU usage above which more requests hardly raise it, so their cost cannot be measured.
pub(crate) const NEARLY_FULL_PERCENT: f64 = 93.0;

/// The CPU usage, averaged over minutes, that hides an unknown amount of queued work.
pub(crate) const FULL_PERCENT: f64 = 95.0;

/// The CPU usage reported for a processor that is never idle, which is a little below 100%.
pub(crate) const NEVER_IDLE_PERCENT: f64 = 98.0;

/// The levels as shares of the processors, so that a load average can be compared with them too.
pub(crate) const BUSY_SHARE: f64 = BUSY_PERCENT / 100.0;
pub(crate) const CROWDED_SHARE: f64 = CROWDED_PERCENT / 100.0;
pub(crate) const OVERLOADED_SHARE: f64 = OVERLOADED_PERCENT / 100.0;
pub(crate) const FULL_SHARE: f64 = FULL_PERCENT / 100.0;

/// How much busier than the others a droplet has to be to stand out.
pub(crate) const NOTABLE_EXCESS_PERCENT: f64 = 15.0;

/// The CPU steal time that counts as high. Shared processors always lose a few percent.
pub(crate) const HIGH_STEAL_PERCENT: f64 = 20.0;
