//! Autoscale Pools, which DigitalOcean scales itself.

use std::collections::BTreeMap;
use std::fmt;

use jiff::Timestamp;

use crate::model::cluster::{DropletId, Health, Metric};
use crate::util::amount::plural;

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
    /// The number of droplets before it.
    pub from: usize,
    /// The number that the pool wanted.
    pub to: usize,
    /// Whether it is known to have failed.
    pub has_failed: bool,
}

impl fmt::Display for PoolEvent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let verb = if self.has_failed { "failed to scale" } else { "scaled" };
        write!(f, "The pool {verb} from {} to {}", self.from, plural(self.to, "droplet"))
    }
}
