//! Watches each request. It counts them, notes which ones meet the fault, and checks the lock and
//! the promises.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use dropscale::cluster::{Lock, Nonce};
use dropscale::simulator::{Call, RequestKind, World};
use jiff::Timestamp;

use super::fault::{Fault, newest};
use super::outcome::{Outcome, Start, clock_time, second_of};
use super::plan::Plan;
use crate::random::monitor::{Monitor, is_leaving};

pub const AUTOSCALING: u32 = 1;
pub const PERSON: u32 = 2;

/// How often the real client sends a request that fails temporarily. The one in memory never
/// retries.
const ATTEMPTS: usize = 4;

pub struct Guard {
    plan: Plan,
    /// The caller that has drawn each nonce.
    owners: BTreeMap<Nonce, u32>,
    /// The droplet that was locked before its removal.
    pub locked: Option<u64>,
    /// These two describe the cluster right before the current change.
    droplets: usize,
    leaving: BTreeSet<u64>,
    pub monitor: Monitor,
    pub outcome: Outcome,
}

impl Guard {
    pub fn new(plan: &Plan, world: &World) -> Self {
        Self {
            plan: plan.clone(),
            owners: BTreeMap::new(),
            locked: None,
            droplets: 0,
            leaving: BTreeSet::new(),
            // Droplets stay healthy in this suite, so the monitor need not allow for late checks.
            monitor: Monitor::new(world, &plan.setup(), Duration::ZERO),
            outcome: Outcome::default(),
        }
    }

    pub fn draw_nonce(&mut self, caller: u32) -> Nonce {
        let nonce = Nonce::new(self.owners.len() as u64 + 1);
        self.owners.insert(nonce.clone(), caller);
        nonce
    }

    pub fn before_call(&mut self, call: &Call, world: &World) {
        self.monitor.before_call(call, world);
        if call.caller == AUTOSCALING {
            self.count(call, world);
        }
        if call.method != "GET" {
            self.droplets = world.droplets().count();
            self.leaving = world.droplets().filter(|it| is_leaving(it)).map(|it| it.id).collect();
        }
    }

    fn count(&mut self, call: &Call, world: &World) {
        let second = second_of(world);
        let kind = RequestKind::of(call);
        let error = world.lasting_error(call);

        let is_empty = kind.is_some_and(|kind| self.plan.fault == Fault::Empty(kind))
            && self.plan.has_fault_at(second);
        if error.is_some() || is_empty {
            self.outcome.encounters.push(second);
        }

        let is_temporary =
            error.is_some_and(|error| error.status >= 500 || error.message.contains("event"));
        let can_repeat =
            !matches!(kind, Some(RequestKind::CreateDroplet | RequestKind::StartAction));
        let attempts = if is_temporary && can_repeat { ATTEMPTS } else { 1 };
        self.outcome.requests.extend(std::iter::repeat_n(second, attempts));
    }

    /// Checks a request that was executed.
    pub fn after_call(&mut self, call: &Call, world: &World) {
        self.monitor.after_call(call, world);
        if call.method == "GET" {
            return;
        }

        let second = second_of(world);
        let droplets = world.droplets().count();
        if droplets > self.droplets {
            let name = newest(world).unwrap().name.clone();
            self.outcome.creations.push(Start { second, name, is_locked: false });
        }

        let mut starts_removal = false;
        for droplet in world.droplets().filter(|it| is_leaving(it)) {
            if !self.leaving.contains(&droplet.id) {
                let is_locked = self.locked == Some(droplet.id);
                self.outcome.removals.push(Start { second, name: droplet.name.clone(), is_locked });
                starts_removal = true;
            }
        }

        let is_bookkeeping = call.path.starts_with("/v2/tags")
            && call.path != "/v2/tags/web/resources"
            && !starts_removal;
        if !is_bookkeeping && !self.has_lock(call.caller, world) {
            self.breach(call, world, "is sent without the lock");
        }
    }

    fn has_lock(&self, caller: u32, world: &World) -> bool {
        let now = Timestamp::from_millisecond(world.now_ms()).unwrap();
        let base = world.droplets().find(|droplet| droplet.name == "web-base").unwrap();
        let mut locks = base.tags.iter().filter_map(|tag| Lock::parse("web", tag));
        locks.any(|lock| !lock.is_expired(now) && self.owners.get(&lock.nonce) == Some(&caller))
    }

    fn breach(&mut self, call: &Call, world: &World, what: &str) {
        let time = clock_time(second_of(world));
        self.outcome.breaches.push(format!("at {time}, {} {} {what}", call.method, call.path));
    }
}
