//! What really happened in a night, read from the simulator and never from the recording.

use std::collections::{BTreeMap, BTreeSet};

use dropscale::simulator::{Droplet, World};

use crate::random::monitor::Violation;

/// The truth is noted this often.
pub const TICK_S: i64 = 20;
/// The load balancer takes a sample this often.
pub const STEP_S: i64 = 120;

/// The simulated droplets only answer this slowly if requests queue up.
const OVERLOADED_P95_S: f64 = 0.4;

pub type Period = [i64; 2];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Fact {
    Exists(u64),
    Serves(u64),
    /// It fails the health check for any reason, also while it boots.
    Unhealthy(u64),
    /// It is in the load balancer, no operation works on it, and it cannot answer.
    Broken(u64),
    Off(u64),
    /// It answers requests with errors, although it passes its health check.
    AnswersErrors(u64),
    /// A reboot has taken it out, or waits for its health check.
    Rebooting(u64),
    AtMaximum,
    /// The droplets in the load balancer have more requests than they can answer in time.
    Overloaded,
    /// Something that all droplets share fails or is slow.
    DatabaseTrouble,
    /// The service is stopped, or cannot reach the API.
    Unrecorded,
    /// The service gets no metrics, for that reason or another.
    Unmeasured,
}

#[derive(Debug, Clone, Copy)]
pub struct TrafficSample {
    pub at: i64,
    pub requests_per_s: f64,
    pub error_percent: f64,
    /// Zero without responses.
    pub response_ms: f64,
}

#[derive(Debug, Default)]
pub struct Truth {
    pub night: Period,
    pub max: usize,
    pub names: BTreeMap<u64, String>,
    pub facts: BTreeMap<Fact, Vec<Period>>,
    pub traffic: Vec<TrafficSample>,
    /// The snapshot of each droplet.
    pub versions: BTreeMap<u64, String>,
    /// When a person asked for which release.
    pub release: Option<(i64, &'static str)>,
    /// When which kind of operation failed. Only the worker knows that.
    pub failed_operations: BTreeSet<(i64, String)>,
    pub violations: Vec<Violation>,
}

impl Truth {
    pub fn note(&mut self, at: i64, fact: Fact) {
        let periods = self.facts.entry(fact).or_default();
        match periods.last_mut() {
            Some([_, end]) if *end >= at => *end = at + TICK_S,
            _ => periods.push([at, at + TICK_S]),
        }
    }

    pub fn note_droplets(&mut self, at: i64, world: &World) {
        if world.droplets().count() >= self.max {
            self.note(at, Fact::AtMaximum);
        }
        if world.balancers()[0].traffic.p95_s >= OVERLOADED_P95_S {
            self.note(at, Fact::Overloaded);
        }
        for droplet in world.droplets() {
            let id = droplet.id;
            self.note_identity(droplet, world);
            self.note(at, Fact::Exists(id));
            if droplet.answers_errors {
                self.note(at, Fact::AnswersErrors(id));
            }
            if droplet.status() == "off" {
                self.note(at, Fact::Off(id));
            }
            let is_rebooting = droplet.tags.iter().any(|tag| tag == "dropscale-rebooting");
            if is_rebooting {
                self.note(at, Fact::Rebooting(id));
            }
            let Some(member) = world.balancers()[0].members.get(&id) else { continue };
            self.note(at, if member.healthy { Fact::Serves(id) } else { Fact::Unhealthy(id) });
            let is_worked_on = is_rebooting || droplet.tags.iter().any(|tag| is_operation_tag(tag));
            if !member.healthy && !is_worked_on {
                self.note(at, Fact::Broken(id));
            }
        }
    }

    fn note_identity(&mut self, droplet: &Droplet, world: &World) {
        self.names.entry(droplet.id).or_insert_with(|| droplet.name.clone());
        if let Some(image) = world.images().iter().find(|it| it.id == droplet.image) {
            self.versions.entry(droplet.id).or_insert_with(|| image.name.clone());
        }
    }

    pub fn delete_by_hand(&mut self, at: i64, id: u64, world: &mut World) {
        // The droplet may have been created since the last tick.
        if let Ok(droplet) = world.droplet(id) {
            self.note_identity(droplet, world);
            self.facts.entry(Fact::Exists(id)).or_insert_with(|| vec![[at, at]]);
        }
        world.delete_by_hand(id);
    }

    pub fn periods(&self, fact: Fact) -> &[Period] {
        self.facts.get(&fact).map_or(&[], Vec::as_slice)
    }

    /// Returns the whole periods of a fact that touch a period.
    pub fn touching(&self, fact: Fact, [from, to]: Period) -> Vec<Period> {
        self.periods(fact)
            .iter()
            .copied()
            .filter(|[start, end]| *start <= to && *end >= from)
            .collect()
    }

    /// Like [`Self::touching`], without the periods that only last as long as a reboot.
    pub fn unplanned(&self, fact: fn(u64) -> Fact, id: u64, period: Period) -> Vec<Period> {
        let mut periods = self.touching(fact(id), period);
        if fact(id) == Fact::Unhealthy(id) {
            periods.retain(|it| self.seconds(Fact::Rebooting(id), *it) < it[1] - it[0]);
        }
        periods
    }

    pub fn seconds(&self, fact: Fact, [from, to]: Period) -> i64 {
        self.touching(fact, [from, to])
            .iter()
            .map(|[start, end]| to.min(*end) - from.max(*start))
            .sum()
    }

    pub fn samples(&self, [from, to]: Period) -> Vec<TrafficSample> {
        self.traffic.iter().copied().filter(|it| (from..=to).contains(&it.at)).collect()
    }

    pub fn ids(&self) -> impl Iterator<Item = u64> {
        self.names.keys().copied()
    }

    pub fn created_at(&self, id: u64) -> Option<i64> {
        Some(self.periods(Fact::Exists(id))[0][0]).filter(|at| *at > self.night[0])
    }

    pub fn deleted_at(&self, id: u64) -> Option<i64> {
        Some(self.periods(Fact::Exists(id))[0][1]).filter(|at| *at <= self.night[1])
    }
}

fn is_operation_tag(tag: &str) -> bool {
    ["dropscale:pending:", "dropscale:adding:", "dropscale:draining:"]
        .iter()
        .any(|start| tag.starts_with(start))
}
