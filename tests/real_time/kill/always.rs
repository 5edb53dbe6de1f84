//! What must hold at every request, whatever failed before. The cluster is compared right before
//! and right after each request, so that what time or a person changes is never blamed on the
//! program.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};

use dropscale::cluster::{Backoff, CooldownTag, Lock, Nonce, OperationTag};
use dropscale::simulator::{Call, World};

pub const BASE: &str = "web-base";
pub const TAG: &str = "web";
pub const OWNERSHIP: &str = "dropscale:clone:web:web";
pub const REBOOT_TAGS: [&str; 2] = ["dropscale-rebooting", "dropscale-rolling"];

/// Checks every request from now on.
pub fn watch(world: &mut World, bounds: (usize, usize)) -> Arc<Mutex<Checks>> {
    let checks = Arc::new(Mutex::new(Checks::new(world, bounds)));
    let (before, after) = (Arc::clone(&checks), Arc::clone(&checks));
    world.before_each_call(move |call, world| before.lock().unwrap().handle_request(call, world));
    world.after_each_call(move |call, world| after.lock().unwrap().handle_change(call, world));
    checks
}

/// A droplet at one moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Seen {
    pub name: String,
    tags: BTreeSet<String>,
    /// Whether the cluster's load balancer sends it requests.
    is_attached: bool,
    /// Whether it is attached and responds.
    is_serving: bool,
}

impl Seen {
    fn is_in_operation(&self) -> bool {
        self.tags.iter().any(|tag| operation(tag).is_some())
    }

    fn is_rebooting(&self) -> bool {
        self.tags.contains(REBOOT_TAGS[0])
    }
}

fn operation(tag: &str) -> Option<OperationTag> {
    OperationTag::parse_pending(tag).or_else(|| OperationTag::parse_draining(tag))
}

/// The id of the operation: the nonce in the tag of a clone starts with it.
fn id(nonce: &Nonce) -> String {
    nonce.to_string()[..16].to_owned()
}

fn is_base_tag(tag: &str) -> bool {
    Lock::parse("web", tag).is_some()
        || CooldownTag::parse("web", tag).is_some()
        || Backoff::parse("web", tag).is_some()
        || tag.starts_with("dropscale-failed:web:")
        || is_reservation(tag)
}

/// Whether an operation writes such a tag depends on how long it waits on the real clock.
fn is_reservation(tag: &str) -> bool {
    tag.starts_with("dropscale-series:web:")
}

/// All droplets of the account.
pub fn droplets(world: &World) -> BTreeMap<u64, Seen> {
    let members = &world.balancers().last().unwrap().members;
    let seen = |droplet: &dropscale::simulator::Droplet| Seen {
        name: droplet.name.clone(),
        tags: droplet
            .tags
            .iter()
            .filter(|tag| {
                let records = ["dropscale-seen:", "dropscale-log:", "dropscale-work:"];
                !records.iter().any(|start| tag.starts_with(start))
            })
            .cloned()
            .collect(),
        is_attached: members.contains_key(&droplet.id),
        is_serving: members.contains_key(&droplet.id) && droplet.is_ready(world.now_ms()),
    };
    world.droplets().map(|droplet| (droplet.id, seen(droplet))).collect()
}

/// The checks of one cluster.
pub struct Checks {
    min: usize,
    max: usize,
    /// The droplets that dropscale created: the scenario's clones, and those that it has requested
    /// since.
    clones: BTreeSet<u64>,
    /// All droplets after the last request.
    droplets: BTreeMap<u64, Seen>,
    /// Whether no run is killed, so that every operation holds the lock.
    pub has_no_crashes: bool,
    /// Whether a clone is stuck. Its operation then goes on beside others, and changes its tags.
    pub has_stuck_clone: bool,
    /// What did not hold, each once.
    violations: BTreeSet<String>,
}

impl Checks {
    fn new(world: &World, (min, max): (usize, usize)) -> Self {
        let droplets = droplets(world);
        let clones = droplets
            .iter()
            .filter(|(_, seen)| seen.tags.contains(OWNERSHIP))
            .map(|(id, _)| *id)
            .collect();
        Self {
            min,
            max,
            clones,
            droplets,
            has_no_crashes: false,
            has_stuck_clone: false,
            violations: BTreeSet::new(),
        }
    }

    pub fn clones(&self) -> BTreeSet<u64> {
        self.clones.clone()
    }

    pub fn violations(&self) -> Vec<String> {
        self.violations.iter().cloned().collect()
    }

    fn report(&mut self, call: &Call, violation: &str) {
        self.violations
            .insert(format!("at {} {} {}: {violation}", call.number, call.method, call.path));
    }

    /// Checks a request that may never be carried out.
    fn handle_request(&mut self, call: &Call, world: &World) {
        self.droplets = droplets(world);
        let target = call
            .path
            .strip_prefix("/v2/droplets/")
            .and_then(|rest| rest.split('/').next()?.parse().ok());
        let target: Option<u64> = target.filter(|_| call.method != "GET");
        if let Some((id, seen)) = target.and_then(|id| self.droplets.get_key_value(&id))
            && !(self.clones.contains(id) && seen.is_in_operation())
            && !(call.method == "POST" && seen.is_rebooting() && !seen.is_attached)
        {
            let violation = format!("no operation works on {}", seen.name);
            self.report(call, &violation);
        }
        if self.has_no_crashes {
            self.check_lock(call);
        }
    }

    /// Checks that there is at most one operation, and that it holds the lock.
    fn check_lock(&mut self, call: &Call) {
        let tags = || self.droplets.values().flat_map(|droplet| &droplet.tags);
        let operations: BTreeSet<String> =
            tags().filter_map(|tag| operation(tag)).map(|o| id(&o.nonce)).collect();
        let locks: BTreeSet<String> =
            tags().filter_map(|tag| Lock::parse("web", tag)).map(|lock| id(&lock.nonce)).collect();
        if operations.len() > 1 || !operations.is_subset(&locks) {
            self.report(
                call,
                &format!("the operations {operations:?} run with the locks {locks:?}"),
            );
        }
    }

    /// Checks what a request has changed.
    fn handle_change(&mut self, call: &Call, world: &World) {
        let before = std::mem::replace(&mut self.droplets, droplets(world));
        let mut found = Vec::new();
        if call.method == "POST" && call.path == "/v2/droplets" {
            let new = self.droplets.iter().filter(|(id, _)| !before.contains_key(id));
            for (id, seen) in new {
                self.clones.insert(*id);
                if !(seen.tags.contains(TAG)
                    && seen.tags.contains(OWNERSHIP)
                    && seen.is_in_operation())
                {
                    found.push(format!("{} was created with the tags {:?}", seen.name, seen.tags));
                }
            }
            let count = self
                .droplets
                .iter()
                .filter(|(id, d)| self.clones.contains(id) || d.tags.contains(TAG))
                .count();
            if count > self.max {
                found.push(format!("{count} droplets are more than the maximum"));
            }
        }
        let problem = |(id, old): (&u64, &Seen)| {
            let what = self.problem(*id, old, self.droplets.get(id))?;
            Some(format!("{} {what}: {old:?} became {:?}", old.name, self.droplets.get(id)))
        };
        found.extend(before.iter().filter_map(problem));
        let serving = |droplets: &BTreeMap<u64, Seen>| {
            droplets.values().filter(|droplet| droplet.is_serving).count()
        };
        let left = serving(&self.droplets);
        if left < serving(&before) && left < self.min.max(1) {
            found.push(format!("{left} serving droplets are fewer than the minimum"));
        }
        let pending = self
            .droplets
            .values()
            .flat_map(|d| &d.tags)
            .filter_map(|tag| OperationTag::parse_pending(tag));
        let pending: BTreeSet<String> = pending.map(|operation| id(&operation.nonce)).collect();
        if pending.len() > 1 && !self.has_stuck_clone {
            found.push(format!("two operations create droplets: {pending:?}"));
        }
        for violation in found {
            self.report(call, &violation);
        }
    }

    /// What a request must not do to a droplet.
    fn problem(&self, id: u64, old: &Seen, new: Option<&Seen>) -> Option<&'static str> {
        let is_clone = self.clones.contains(&id);
        let Some(new) = new else {
            return match (is_clone, old.is_in_operation()) {
                (false, _) => Some("is not ours and was deleted"),
                (true, false) => Some("was deleted without an operation"),
                (true, true) => old.is_attached.then_some("was deleted while it was attached"),
            };
        };
        let is_of_reboot =
            |tag: &&String| (is_clone || old.name == BASE) && REBOOT_TAGS.contains(&tag.as_str());
        let mut changed_tags =
            old.tags.symmetric_difference(&new.tags).filter(|tag| !is_of_reboot(tag));
        let was_moved = old.is_attached != new.is_attached && !old.is_rebooting();
        if old.is_rebooting() && !new.is_rebooting() && !new.is_attached {
            return Some("was left detached by a reboot");
        }
        if !is_clone {
            let may_change = |tag: &String| old.name == BASE && is_base_tag(tag);
            let is_changed = was_moved || !changed_tags.all(may_change);
            return is_changed.then_some("is not ours and was changed");
        }
        let is_in_operation = old.is_in_operation();
        if was_moved && !is_in_operation {
            return Some("was attached or detached without an operation");
        }
        if self.has_stuck_clone {
            return None;
        }
        let is_check = |tag: &String| {
            tag.starts_with("dropscale-check:") && (is_in_operation || old.tags.contains(tag))
        };
        let may_change = |tag: &String| {
            operation(tag).is_some()
                || is_check(tag)
                || is_reservation(tag)
                || tag.starts_with("dropscale-rehearsal-fill:")
                || (tag == TAG && is_in_operation)
        };
        if !changed_tags.all(may_change) {
            return Some("lost or got a tag");
        }
        let is_abandoned = is_in_operation && !new.is_in_operation() && !new.is_attached;
        is_abandoned.then_some("was left detached")
    }
}
