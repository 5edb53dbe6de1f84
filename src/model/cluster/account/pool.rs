//! Autoscale Pools, which DigitalOcean scales itself.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;

use crate::model::cluster::{DropletId, Health, Metric};
use crate::util::amount::plural;
use crate::util::text::fit;

const MAX_QUOTED_COLUMNS: usize = 160;

#[derive(Debug, Clone, PartialEq)]
pub struct Pool {
    /// Its UUID.
    pub id: String,
    pub name: String,
    /// Its minimum and maximum, if they are known. They are equal if its size is fixed.
    pub limits: Option<(usize, usize)>,
    /// Its targets in percent.
    pub targets: BTreeMap<Metric, f64>,
    /// Its droplets, with their health as the pool sees it.
    pub members: BTreeMap<DropletId, Health>,
}

impl fmt::Display for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Autoscale Pool")?;
        match self.limits {
            Some((min, max)) if min == max => write!(f, ", fixed at {}", plural(max, "droplet"))?,
            Some((min, max)) => write!(f, ", {min} to {max} droplets")?,
            None => {}
        }
        for (metric, target) in &self.targets {
            let name = if *metric == Metric::Cpu { "CPU" } else { "memory" };
            write!(f, ", {name} target {}", metric.format(*target))?;
        }
        Ok(())
    }
}

/// A change of a pool's size.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolEvent {
    pub at: Timestamp,
    /// The number of droplets before the change.
    pub from: usize,
    /// The number that the pool wanted.
    pub to: usize,
    /// Whether the change is known to have failed.
    pub has_failed: bool,
}

impl fmt::Display for PoolEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_failed { "failed to scale" } else { "scaled" };
        write!(f, "The pool {verb} from {} to {}", self.from, plural(self.to, "droplet"))
    }
}

/// A [`PoolEvent`] with the reason of its failure, which the released type lacks.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolChange {
    pub(crate) event: PoolEvent,
    /// DigitalOcean's own words. Empty if it gives none.
    pub(crate) error_reason: String,
}

impl fmt::Display for PoolChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.event, quote_reason(&self.error_reason))
    }
}

/// The status and the errors that a pool reports. The released [`Pool`] has no fields for them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct PoolCondition {
    pub status: PoolStatus,
    /// DigitalOcean's own words about each member. Empty if it gives none.
    pub unhealthy_reasons: BTreeMap<DropletId, String>,
    /// The changes of its size, in any order. They are only read if the status is an error.
    pub history: Vec<PoolChange>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) enum PoolStatus {
    /// The pool is `active`, or reports no status.
    #[default]
    Normal,
    Error,
    /// Any other status, such as `deleting`.
    Other(String),
}

impl PoolCondition {
    pub fn last_failure(&self) -> Option<&PoolChange> {
        self.history.iter().filter(|change| change.event.has_failed).max()
    }
}

/// Puts a text of the API in quotes. It cannot drive the terminal, fill the screen, or look like a
/// command that dropscale suggests.
pub(crate) fn quote_untrusted(text: &str) -> String {
    format!("\"{}\"", fit(text.trim(), MAX_QUOTED_COLUMNS).replace(['`', '"'], "'"))
}

/// Returns a reason in parentheses after a space, or nothing if there is none.
pub(crate) fn quote_reason(reason: &str) -> String {
    if reason.trim().is_empty() { String::new() } else { format!(" ({})", quote_untrusted(reason)) }
}
