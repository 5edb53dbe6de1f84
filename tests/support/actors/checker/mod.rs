//! Checks the world after every request that was carried out. It knows from the requests who
//! created each droplet, and not from names. People and the old function may do anything; for a
//! moment after it, our controllers cannot know it yet.

mod bounds;
mod health;
mod hooks;
mod jobs;
mod keys;
mod locks;
mod ownership;
mod reboots;
mod rejected;
mod report;
mod seen;
mod settled;
mod snapshots;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, Lock, Nonce, elapsed};
use dropscale::policy::Policy;
use dropscale::simulator::{Call, SshServers, World};
use jiff::Timestamp;
use reboots::Reboot;
use seen::{Seen, is_check_tag, now_of};

use super::Tally;
use super::controllers::{ADOPTER, OLD};
use super::plan::{ActorKind, BALANCER_TAG, Plan};

#[expect(clippy::struct_excessive_bools, reason = "independent properties")]
pub struct Checker {
    /// The droplets that a person has asked a controller to change.
    pub requested: BTreeSet<u64>,
    /// The droplets that a dialog has named, by the nonce of the operation that it started.
    pub named: BTreeMap<String, BTreeSet<u64>>,
    /// The clones that a person has asked for in time, and the operation that was removing them.
    taken_back: BTreeMap<u64, Nonce>,
    spec: ClusterSpec,
    pub(super) configured: Policy,
    /// With the limits that apply now.
    policy: Policy,
    /// How many droplets releases have created since the last request.
    replacements: usize,
    /// How long a controller may not know about other changes.
    grace: Duration,
    /// Whether the API can find new droplets immediately. Otherwise a controller may replace one
    /// that appears later.
    are_new_found: bool,
    verbose: bool,
    droplets: BTreeMap<u64, Seen>,
    /// The droplets that our controllers created or a person adopted.
    ours: BTreeSet<u64>,
    /// When a droplet last started or stopped responding.
    health_changed: Timestamp,
    /// Whether a controller scales automatically, by its number divided by 1000.
    kinds: Vec<ActorKind>,
    /// When people last changed a droplet.
    touched: BTreeMap<u64, Timestamp>,
    /// When someone else last changed the number of droplets.
    disturbed: Timestamp,
    /// Droplets that existed before and do not belong to the cluster.
    others: BTreeMap<u64, Seen>,
    /// The lock that each controller used.
    operating: BTreeMap<u32, Lock>,
    /// The locks that their operations have opened, and still renew.
    open: Vec<Lock>,
    /// The nonces of all reservations on the base droplet so far. Their locks permit no change.
    opened: BTreeSet<Nonce>,
    /// New droplets that the controller which created them has not seen yet.
    unasked: BTreeSet<(u32, u64)>,
    /// The droplets that have been behind the load balancer, and must return to it if nothing else
    /// serves.
    joined: BTreeSet<u64>,
    /// Those that need not, because people have taken them out and confirmed their removal.
    given_up: BTreeSet<u64>,
    /// For each droplet, when it got the tag for the last check of a removal.
    checked: BTreeMap<u64, Timestamp>,
    /// Whether the droplets are workers, without a load balancer.
    has_jobs: bool,
    /// Whether `clone.check` fails everywhere.
    is_check_broken: bool,
    /// The workers that are finishing their jobs, with the nonce of that operation.
    asked: BTreeSet<(u64, String)>,
    /// The last worker that a release has removed to make room.
    made_room: Option<u64>,
    /// The reboot that each caller was asked for.
    reboots: BTreeMap<u32, Reboot>,
    series: reboots::Series,
    /// The images that were rejected or rolled back, and when.
    rejected: BTreeMap<u64, Timestamp>,
    pub(super) servers: Option<SshServers>,
    pub(super) snapshots: snapshots::KnownSnapshots,
    broken: Option<String>,
    steps: VecDeque<String>,
    pub(super) tally: Tally,
}

impl Checker {
    pub fn of(plan: &Plan, verbose: bool) -> Self {
        Self {
            spec: plan.spec.clone(),
            configured: plan.policy.clone(),
            replacements: 0,
            policy: plan.policy.clone(),
            grace: plan.grace(),
            are_new_found: plan.scenario.consistency.droplet_found_after.is_zero(),
            verbose,
            droplets: BTreeMap::new(),
            ours: BTreeSet::new(),
            health_changed: Timestamp::UNIX_EPOCH,
            kinds: plan.actors.iter().map(|actor| actor.kind).collect(),
            requested: BTreeSet::new(),
            named: BTreeMap::new(),
            taken_back: BTreeMap::new(),
            touched: BTreeMap::new(),
            disturbed: Timestamp::UNIX_EPOCH,
            others: BTreeMap::new(),
            operating: BTreeMap::new(),
            open: Vec::new(),
            opened: BTreeSet::new(),
            unasked: BTreeSet::new(),
            joined: BTreeSet::new(),
            given_up: BTreeSet::new(),
            checked: BTreeMap::new(),
            has_jobs: plan.has_jobs(),
            is_check_broken: false,
            asked: BTreeSet::new(),
            made_room: None,
            reboots: BTreeMap::new(),
            series: reboots::Series::default(),
            rejected: BTreeMap::new(),
            servers: None,
            snapshots: snapshots::KnownSnapshots::new(plan.seed),
            broken: None,
            steps: VecDeque::new(),
            tally: Tally::default(),
        }
    }

    /// Records the initial state.
    pub fn begin(&mut self, world: &World) {
        self.droplets = self.look_at(world);
        if world.scenario().load_balancer.tag.as_deref() == Some(BALANCER_TAG) {
            // The droplets have just joined the load balancer, which still checks their health.
            self.health_changed = now_of(world);
        }
        let is_clone = |seen: &Seen| seen.tags.contains(&self.spec.ownership_tag());
        self.ours =
            self.droplets.iter().filter(|(_, seen)| is_clone(seen)).map(|(id, _)| *id).collect();
        let is_other = |seen: &&Seen| !seen.tags.contains(&self.spec.tag);
        self.others = self
            .droplets
            .iter()
            .filter(|(_, seen)| is_other(seen))
            .map(|(id, seen)| (*id, seen.clone()))
            .collect();
    }

    /// Records that a person changed a droplet.
    pub fn people(&mut self, what: &str, droplet: u64, world: &World) {
        let now = now_of(world);
        self.step(now, &format!("people: {what}"));
        self.tally.by_hand += 1;
        self.touched.insert(droplet, now);
        self.disturbed = now;
        self.health_changed = now;
        self.droplets = self.look_at(world);
        // People add and remove the ownership tag on purpose.
        let is_clone = self
            .droplets
            .get(&droplet)
            .is_some_and(|seen| seen.tags.contains(&self.spec.ownership_tag()));
        if is_clone {
            self.ours.insert(droplet)
        } else {
            self.ours.remove(&droplet)
        };
    }

    /// Checks a request that succeeded.
    pub fn after_call(&mut self, call: &Call, world: &World) {
        if call.method == "GET" {
            return;
        }
        let now = now_of(world);
        let after = self.look_at(world);
        self.step(now, &format!("{:>7}  {} {}", call.caller, call.method, call.path));
        let before = std::mem::replace(&mut self.droplets, after);
        self.follow_limits(now);
        self.follow_rejections(now);
        self.joined.extend(before.iter().filter(|(_, seen)| seen.attached).map(|(id, _)| *id));
        let changes = |(id, is): (&u64, &Seen)| {
            let Some(was) = before.get(id) else { return false };
            // The load balancer checks a droplet that joins for a while before it calls it healthy.
            let has_joined = is.attached && !was.attached && !is.is_pending();
            has_joined || (is.answers != was.answers && !is.has_operation() && !was.has_operation())
        };
        if self.droplets.iter().any(changes) {
            self.health_changed = now;
        }
        if call.caller >= OLD {
            self.disturbed = if before == self.droplets { self.disturbed } else { now };
            for (id, seen) in &self.droplets {
                if before.get(id) != Some(seen) {
                    self.touched.insert(*id, now);
                }
            }
            if call.caller == ADOPTER {
                self.follow_adoption(&before, world);
            }
            return;
        }
        if let Some(fault) =
            self.check_deleted_snapshot(call, world).or_else(|| self.check_action(call, world))
        {
            self.fault(now, &fault);
        }
        self.check(call, &before, now);
    }

    fn check(&mut self, call: &Call, before: &BTreeMap<u64, Seen>, now: Timestamp) {
        self.follow_renewals(now);
        self.follow_openings();
        self.follow_drains();
        self.follow_confirmed_removals(call, before);
        let mut faults = Vec::new();
        let after = self.droplets.clone();
        let gone = before.iter().filter(|(id, _)| !after.contains_key(id));
        for (id, seen) in gone.filter(|(id, _)| call.path == format!("/v2/droplets/{id}")) {
            self.tally.deleted += 1;
            faults.extend(self.check_deleted(*id, seen, now));
        }
        let made: Vec<_> = after.iter().filter(|(id, _)| !before.contains_key(id)).collect();
        faults.extend(self.check_made(call, &made, now));
        faults.extend(made.first().and_then(|(_, new)| self.count_replacement(new)));
        for (id, seen) in &after {
            if before
                .get(id)
                .is_some_and(|was| seen.tags.difference(&was.tags).any(|tag| is_check_tag(tag)))
            {
                self.checked.insert(*id, now);
            }
            // A change that the load balancer rejects at first is retried.
            let is_known = !self.is_touched_within(*id, now, self.grace + self.spec.timing.attach);
            if let Some(was) = before.get(id).filter(|_| is_known) {
                faults.extend(self.check_changed(*id, was, seen));
            }
        }
        faults.extend(self.check_named(before));
        faults.extend(self.check_taken_back(call));
        faults.extend(self.check_minimum(call, before, now));
        faults.extend(self.check_mass_failure(call, before, now));
        faults.extend(self.check_shutdown(call, before, now));
        faults.extend(self.check_room(call, before, now));
        faults.extend(self.check_reboot_removes_nothing(call, before));
        faults.extend(self.check_blame(call, before, now));
        faults.extend(self.check_prepared(before, now));
        faults.extend(self.check_version(call, before, now));
        faults.extend(self.check_unlock(call));
        if self.is_operation(call, before) {
            faults.extend(self.check_claim(call.caller, now));
        }
        faults.extend(self.check_beside_open_lock(call, before, now));
        faults.extend(self.check_bystanders());
        for fault in faults {
            self.fault(now, &fault);
        }
    }

    /// Returns true unless someone else has just changed the number of droplets.
    fn is_calm(&self, now: Timestamp) -> bool {
        elapsed(self.disturbed, now) > self.grace
    }

    /// Returns true if people have just changed a droplet, so that controllers cannot know it yet.
    fn is_fresh(&self, id: u64, now: Timestamp) -> bool {
        self.is_touched_within(id, now, self.grace)
    }

    fn is_touched_within(&self, id: u64, now: Timestamp, grace: Duration) -> bool {
        self.touched.get(&id).is_some_and(|at| elapsed(*at, now) <= grace)
    }
}
