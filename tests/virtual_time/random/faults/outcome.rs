//! What really happened in a run.

use std::fmt;

use dropscale::simulator::World;

use super::plan::ClusterKind;
use crate::random::monitor::{has_operation, has_tag, serves};
use crate::support::promises::{self, RemainingDroplet};

/// A sample of the metrics ends at this time.
pub const EPOCH_S: i64 = 1_780_000_080;

/// The truth at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tick {
    pub second: u64,
    pub droplets: usize,
    pub serving: usize,
    /// The names of the droplets that have the tag of an operation, or do not serve.
    pub unfinished: Vec<String>,
    /// The names of the droplets whose creation or shutdown hangs.
    pub hanging: Vec<String>,
    /// How many of those a release has requested.
    pub hanging_successors: usize,
    pub is_releasing: bool,
}

impl Tick {
    pub fn of(world: &World, cluster_kind: ClusterKind) -> Self {
        let mut tick = Self {
            second: second_of(world),
            droplets: world.droplets().count(),
            serving: count_serving(world, cluster_kind),
            unfinished: Vec::new(),
            hanging: Vec::new(),
            hanging_successors: 0,
            is_releasing: false,
        };
        for droplet in world.droplets() {
            let remaining = RemainingDroplet {
                has_operation: has_operation(droplet),
                is_accounted_for: serves(droplet, world, cluster_kind == ClusterKind::QueueWorkers),
            };
            if promises::check_remaining_droplet(&remaining).is_err() {
                tick.unfinished.push(droplet.name.clone());
            }
            if world.hanging_droplets().contains(&droplet.id) {
                tick.hanging.push(droplet.name.clone());
                tick.hanging_successors += usize::from(has_tag(droplet, &["dropscale-replaces:"]));
            }
            tick.is_releasing |= has_tag(droplet, &["dropscale:deploying:"]);
        }
        tick
    }
}

pub fn second_of(world: &World) -> u64 {
    u64::try_from(world.now_ms() / 1000 - EPOCH_S).unwrap()
}

pub fn count_serving(world: &World, cluster_kind: ClusterKind) -> usize {
    world
        .droplets()
        .filter(|droplet| serves(droplet, world, cluster_kind == ClusterKind::QueueWorkers))
        .count()
}

#[derive(Debug, Clone)]
pub struct Notification {
    pub second: u64,
    pub event: String,
    /// The event that is over.
    pub resolved: Option<String>,
    pub message: String,
}

/// The start of a droplet's creation or removal.
#[derive(Debug, Clone)]
pub struct Start {
    pub second: u64,
    pub name: String,
    pub is_locked: bool,
}

#[derive(Debug, Clone, Default)]
pub struct Outcome {
    pub ticks: Vec<Tick>,
    pub notifications: Vec<Notification>,
    pub creations: Vec<Start>,
    pub removals: Vec<Start>,
    /// The second of each request that autoscaling has sent.
    pub requests: Vec<u64>,
    /// The seconds at which autoscaling has met the fault.
    pub encounters: Vec<u64>,
    /// The seconds at which an operation of autoscaling has failed.
    pub failures: Vec<u64>,
    /// The requests that have broken a promise of safety.
    pub breaches: Vec<String>,
    /// What autoscaling and the person's command have reported, by the second.
    pub said: Vec<(u64, String)>,
}

impl Outcome {
    pub fn most_droplets(&self) -> usize {
        self.ticks.iter().map(|tick| tick.droplets).max().unwrap()
    }

    pub fn most_hanging(&self) -> usize {
        self.ticks.iter().map(|tick| tick.hanging.len()).max().unwrap()
    }

    pub fn at(&self, second: u64) -> &Tick {
        &self.ticks[self.ticks.partition_point(|tick| tick.second <= second) - 1]
    }

    pub fn between(&self, from_s: u64, until_s: u64) -> impl Iterator<Item = &Tick> {
        self.ticks.iter().filter(move |tick| (from_s..until_s).contains(&tick.second))
    }

    pub fn most_requests_in_an_hour(&self) -> usize {
        let in_hour_from = |(index, start_s): (usize, &u64)| {
            self.requests.partition_point(|second| *second < start_s + 3600) - index
        };
        self.requests.iter().enumerate().map(in_hour_from).max().unwrap_or(0)
    }
}

pub fn clock_time(second: u64) -> String {
    format!("{}m {:02}s", second / 60, second % 60)
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut lines = self.said.clone();
        lines.dedup_by(|later, earlier| later.1 == earlier.1);

        let mut ticks = self.ticks.clone();
        ticks.dedup_by_key(|tick| (tick.droplets, tick.serving, tick.unfinished.clone()));
        for Tick { second, droplets, serving, unfinished, .. } in ticks {
            lines.push((
                second,
                format!("[{serving} of {droplets} serve] {}", unfinished.join(" ")),
            ));
        }
        if let (Some(first), Some(last)) = (self.encounters.first(), self.encounters.last()) {
            lines.push((*first, "[meets the fault]".to_owned()));
            lines.push((*last, format!("[has met the fault {} times]", self.encounters.len())));
        }
        for Notification { second, event, resolved, message } in &self.notifications {
            let resolved = resolved.as_deref().unwrap_or_default();
            lines.push((*second, format!("NOTIFY {event} {resolved}: {message}")));
        }

        lines.sort_by_key(|(second, _)| *second);
        for (second, text) in lines {
            writeln!(f, "{:>8} {text}", clock_time(second))?;
        }
        Ok(())
    }
}
