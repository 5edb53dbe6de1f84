//! Autoscale Pools, which DigitalOcean scales itself.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;

use crate::model::cluster::{DropletId, Health, Metric};
use crate::util::amount::plural;
use crate::util::text::fit;

const MAX_QUOTED_COLUMNS: usize = 160;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Pool {
    /// Its UUID.
    pub id: String,
    pub name: String,
    /// Its minimum and maximum, if they are known. They are equal if its size is fixed.
    pub limits: Option<(usize, usize)>,
    /// Its targets in percent.
    pub targets: BTreeMap<Metric, f64>,
    pub status: PoolStatus,
    pub members: BTreeMap<DropletId, PoolMember>,
    /// The changes of its size, in any order. A listing of the account only reads them if the status
    /// is an error.
    pub history: Option<Vec<PoolEvent>>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub enum PoolStatus {
    /// The pool is `active`, or reports no status.
    #[default]
    Normal,
    Error,
    /// Any other status, such as `deleting`.
    Other(String),
}

/// What a pool says about one of its droplets.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PoolMember {
    pub health: Health,
    /// DigitalOcean's own words. Empty if it gives none.
    pub(crate) unhealthy_reason: String,
}

impl Pool {
    pub(crate) fn last_failure(&self) -> Option<&PoolEvent> {
        self.history.iter().flatten().filter(|event| event.has_failed).max()
    }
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
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct PoolEvent {
    pub at: Timestamp,
    /// The number of droplets before the change.
    pub from: usize,
    /// The number that the pool wanted.
    pub to: usize,
    /// Whether the change is known to have failed.
    pub(crate) has_failed: bool,
    /// DigitalOcean's own words. Empty if it gives none.
    pub(crate) error_reason: String,
}

impl fmt::Display for PoolEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_failed { "failed to scale" } else { "scaled" };
        let reason = quote_reason(&self.error_reason);
        write!(f, "The pool {verb} from {} to {}{reason}", self.from, plural(self.to, "droplet"))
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
