//! Checks the world after every request that was carried out. It knows from the requests who created each droplet, and not
//! from names. People and the old function may do anything; for a moment after it, our controllers cannot know it yet.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use dropscale::cloud::Clock;
use dropscale::cluster::{
    Backoff, ClusterSpec, DETACHED_TAG, Lock, OperationTag, PROTECT_TAG, Release, ReleaseRecord, ReleaseState, elapsed,
    parse_replaces,
};
use dropscale::policy::Policy;
use dropscale::simulator::{Call, World};
use jiff::Timestamp;

use super::controllers::{OLD, caller_of};
use super::plan::{ActorKind, BALANCER_TAG, Plan};
use super::{EPOCH, Tally};

/// How many steps are kept for the report.
const KEPT: usize = 80;

/// A droplet after the last step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Seen {
    pub name: String,
    pub tags: BTreeSet<String>,
    pub status: &'static str,
    pub attached: bool,
    /// Whether it responds to requests. The load balancer notices this later.
    pub answers: bool,
    /// Its price in dollars.
    pub monthly: u32,
    pub image: u64,
}

impl Seen {
    pub fn has_operation(&self) -> bool {
        self.tags.iter().any(|tag| is_operation_tag(tag))
    }

    pub fn is_pending(&self) -> bool {
        self.tags.iter().any(|tag| OperationTag::parse_pending(tag).is_some())
    }

    fn is_left_to_cloud(&self) -> bool {
        self.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
    }

    /// Returns true if it should get requests. An operation tag means nothing on a droplet that is not ours.
    pub fn is_in_rotation(&self, is_ours: bool) -> bool {
        self.attached && self.status == "active" && !(is_ours && self.has_operation())
    }
}

pub(super) fn is_operation_tag(tag: &str) -> bool {
    OperationTag::parse_pending(tag).is_some() || OperationTag::parse_draining(tag).is_some()
}

pub(super) fn is_check_tag(tag: &str) -> bool {
    tag.starts_with("dropscale-check:")
}

pub struct Checker {
    /// The droplets that a person has asked a controller to change.
    pub requested: BTreeSet<u64>,
    pub(super) spec: ClusterSpec,
    pub(super) configured: Policy,
    /// With the limits that apply now.
    pub(super) policy: Policy,
    /// How many droplets releases have created since the last request.
    pub(super) replacements: usize,
    /// How long a controller may not know about other changes.
    grace: Duration,
    /// Whether the API can find new droplets immediately. Otherwise a controller may replace one that appears later.
    are_new_found: bool,
    verbose: bool,
    pub(super) droplets: BTreeMap<u64, Seen>,
    /// The droplets that our controllers created or a person adopted.
    pub(super) ours: BTreeSet<u64>,
    /// When a droplet last started or stopped responding.
    health_changed: Timestamp,
    /// Whether a controller scales automatically, by its number divided by 1000.
    kinds: Vec<ActorKind>,
    /// When people last changed a droplet.
    pub(super) touched: BTreeMap<u64, Timestamp>,
    /// When someone else last changed the number of droplets.
    pub(super) disturbed: Timestamp,
    /// Droplets that existed before and do not belong to the cluster.
    others: BTreeMap<u64, Seen>,
    /// The lock that each controller used.
    operating: BTreeMap<u32, Lock>,
    /// New droplets that the controller which created them has not seen yet.
    unasked: BTreeSet<(u32, u64)>,
    /// The droplets that have ever been behind the load balancer.
    joined: BTreeSet<u64>,
    /// For each droplet, when it got the tag for the last check of a removal.
    checked: BTreeMap<u64, Timestamp>,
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
            grace: plan.scenario.consistency.list_lag + plan.scenario.consistency.lag + Duration::from_secs(15),
            are_new_found: plan.scenario.consistency.droplet_found_after.is_zero(),
            verbose,
            droplets: BTreeMap::new(),
            ours: BTreeSet::new(),
            health_changed: Timestamp::UNIX_EPOCH,
            kinds: plan.actors.iter().map(|actor| actor.kind).collect(),
            requested: BTreeSet::new(),
            touched: BTreeMap::new(),
            disturbed: Timestamp::UNIX_EPOCH,
            others: BTreeMap::new(),
            operating: BTreeMap::new(),
            unasked: BTreeSet::new(),
            joined: BTreeSet::new(),
            checked: BTreeMap::new(),
            broken: None,
            steps: VecDeque::new(),
            tally: Tally::default(),
        }
    }

    pub fn broken(&self) -> Option<&str> {
        self.broken.as_deref()
    }

    pub fn steps(&self) -> Vec<String> {
        self.steps.iter().cloned().collect()
    }

    pub fn tally(&self) -> Tally {
        self.tally
    }

    /// Records the initial state.
    pub fn begin(&mut self, world: &World) {
        self.droplets = look_at(world);
        if world.scenario().load_balancer.tag.as_deref() == Some(BALANCER_TAG) {
            // The droplets have just joined the load balancer, which still checks their health.
            self.health_changed = now_of(world);
        }
        let is_clone = |seen: &Seen| seen.tags.contains(&self.spec.ownership_tag());
        self.ours = self.droplets.iter().filter(|(_, seen)| is_clone(seen)).map(|(id, _)| *id).collect();
        let is_other = |seen: &&Seen| !seen.tags.contains(&self.spec.tag);
        self.others =
            self.droplets.iter().filter(|(_, seen)| is_other(seen)).map(|(id, seen)| (*id, seen.clone())).collect();
    }

    /// Adds a step to the report.
    pub fn note(&mut self, clock: &impl Clock, what: &str) {
        self.step(clock.now(), what);
    }

    /// Records that a controller was stopped, so that others may finish its operation.
    pub fn stops(&mut self, clock: &impl Clock, caller: u32) {
        self.note(clock, &format!("{caller} stops in order"));
        self.unasked.retain(|(other, _)| *other != caller);
    }

    pub(super) fn step(&mut self, at: Timestamp, what: &str) {
        let since = at.as_millisecond() - EPOCH * 1000;
        let line = format!("{:>6}.{:03}  {what}", since / 1000, since % 1000);
        for byte in line.bytes() {
            self.tally.fingerprint = (self.tally.fingerprint ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3);
        }
        if self.verbose {
            println!("{line}");
        }
        self.steps.push_back(line);
        if self.steps.len() > KEPT {
            self.steps.pop_front();
        }
    }

    fn fault(&mut self, at: Timestamp, what: &str) {
        self.step(at, &format!("BROKEN: {what}"));
        self.broken.get_or_insert_with(|| what.to_owned());
    }

    /// Records that a person changed a droplet.
    pub fn people(&mut self, what: &str, droplet: u64, world: &World) {
        let now = now_of(world);
        self.step(now, &format!("people: {what}"));
        self.tally.by_hand += 1;
        self.touched.insert(droplet, now);
        self.disturbed = now;
        self.health_changed = now;
        self.droplets = look_at(world);
        // People add and remove the ownership tag on purpose.
        let is_clone = self.droplets.get(&droplet).is_some_and(|seen| seen.tags.contains(&self.spec.ownership_tag()));
        if is_clone {
            self.ours.insert(droplet)
        } else {
            self.ours.remove(&droplet)
        };
    }

    /// Handles a request before its result is known.
    pub fn before_call(&mut self, call: &Call) {
        if call.method != "GET" {
            return;
        }
        let has_tag = |id: &u64, tag: &str| self.droplets.get(id).is_some_and(|droplet| droplet.tags.contains(tag));
        let asks = |id: &u64| match call.path.strip_prefix("/v2/droplets?tag_name=dropscale:pending:") {
            Some(rest) => {
                let tag = rest.split('&').next().unwrap_or(rest);
                has_tag(id, &format!("dropscale:pending:{tag}"))
            }
            None => call.path == format!("/v2/droplets/{id}"),
        };
        let asked = |(caller, id): &(u32, u64)| *caller == call.caller && asks(id);
        let unasked: BTreeSet<_> = self.unasked.iter().filter(|droplet| !asked(droplet)).copied().collect();
        self.unasked = unasked;
    }

    /// Checks a request that succeeded.
    pub fn after_call(&mut self, call: &Call, world: &World) {
        if call.method == "GET" {
            return;
        }
        let now = now_of(world);
        let after = look_at(world);
        self.step(now, &format!("{:>7}  {} {}", call.caller, call.method, call.path));
        let before = std::mem::replace(&mut self.droplets, after);
        self.follow_limits(now);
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
            return;
        }
        self.check(call, &before, now);
    }

    fn check(&mut self, call: &Call, before: &BTreeMap<u64, Seen>, now: Timestamp) {
        self.follow_renewals(now);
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
            if before.get(id).is_some_and(|was| seen.tags.difference(&was.tags).any(|tag| is_check_tag(tag))) {
                self.checked.insert(*id, now);
            }
            // A change that the load balancer rejects at first is retried.
            let is_known = !self.is_touched_within(*id, now, self.grace + self.spec.timing.attach);
            if let Some(was) = before.get(id).filter(|_| is_known) {
                faults.extend(self.check_changed(*id, was, seen));
            }
        }
        // A draining clone serves until it leaves the load balancer.
        let serves = |(id, d): &(&u64, &Seen)| d.attached && d.answers && !(d.is_pending() && self.ours.contains(id));
        let serving = |droplets: &BTreeMap<u64, Seen>| droplets.iter().filter(serves).count();
        let (had, has) = (serving(before), serving(&after));
        // A change that the load balancer rejects at first is retried.
        let is_calm = elapsed(self.disturbed, now) > self.grace + self.spec.timing.attach && self.is_health_known(now);
        if has < had && has < self.policy.min && is_calm {
            faults.push(format!("{has} serve after {} {}, fewer than the minimum", call.method, call.path));
        }
        faults.extend(self.check_mass_failure(call, before, now));
        faults.extend(self.check_shutdown(call, before, now));
        let deleted_tag = call.path.strip_prefix("/v2/tags/").filter(|_| call.method == "DELETE");
        if let Some(lock) = deleted_tag.and_then(|tag| Lock::parse(&self.spec.clone_prefix, tag)) {
            let is_own = caller_of(&lock.nonce) == call.caller;
            let is_renewed = self.claims().iter().any(|claim| caller_of(&claim.nonce) == call.caller);
            let is_unasked = |(caller, id): &&(u32, u64)| *caller == call.caller && after.contains_key(id);
            let unasked = self.unasked.iter().find(is_unasked);
            if let Some((_, id)) = unasked.filter(|_| is_own && !is_renewed) {
                faults.push(format!("{} gave up its claim and never asked after droplet {id}", call.caller));
            }
        }
        if is_operation(call, before, &after) {
            faults.extend(self.check_claim(call.caller, now));
        }
        if !after.values().any(|d| d.name == self.spec.base_droplet) {
            faults.push("the base droplet is gone".to_owned());
        }
        for (id, other) in &self.others {
            if after.get(id) != Some(other) {
                faults.push(format!("{} (droplet {id}) is not of the cluster, and was touched", other.name));
            }
        }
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

    /// Returns true if controllers can know which droplets respond. The API reports health checks with a delay.
    fn is_health_known(&self, now: Timestamp) -> bool {
        elapsed(self.health_changed, now) > self.spec.timing.metrics_step * 3 + self.spec.timing.health + self.grace
    }

    /// A clone that left the load balancer must serve again if the others fail before it is shut down.
    fn check_shutdown(&self, call: &Call, before: &BTreeMap<u64, Seen>, now: Timestamp) -> Option<String> {
        let id: u64 = call.path.strip_prefix("/v2/droplets/")?.strip_suffix("/actions")?.parse().ok()?;
        let is_working = before.get(&id).is_some_and(|d| d.answers && d.status == "active");
        let is_alone = !self.in_rotation(before).any(|d| d.answers);
        (is_working && is_alone && self.joined.contains(&id) && self.is_health_known(now))
            .then(|| format!("droplet {id} is shut down although no other droplet is healthy"))
    }

    /// Nothing is removed automatically while most droplets fail, unless a version that is being taken back explains that.
    fn check_mass_failure(&self, call: &Call, before: &BTreeMap<u64, Seen>, now: Timestamp) -> Option<String> {
        let kind = self.kinds.get(usize::try_from(call.caller / 1000).ok()?);
        let is_automatic = matches!(kind, Some(ActorKind::Watch | ActorKind::Timer | ActorKind::Earlier));
        let is_removal = call.method == "POST" && call.path.starts_with("/v2/tags/dropscale:draining:");
        if !is_automatic || !is_removal {
            return None;
        }
        let checked: Vec<&Seen> = self.in_rotation(before).collect();
        let failing = checked.iter().filter(|d| !d.answers).count();
        let tags = || before.values().flat_map(|d| &d.tags);
        let release =
            tags().filter_map(|tag| Release::parse(&self.spec.clone_prefix, tag)).max_by_key(|release| release.number);
        let is_running = tags().any(|tag| tag.starts_with("dropscale:deploying:"));
        let bad = release
            .filter(|release| is_running && release.state == ReleaseState::Rejected)
            .map(|release| release.other.image);
        let is_bad = |d: &Seen| Some(d.image) == bad && d.tags.contains(&self.spec.ownership_tag());
        // A rejected droplet that has replaced none yet may always leave again.
        let is_additional = |d: &Seen| is_bad(d) && d.tags.iter().any(|tag| parse_replaces(tag).is_some());
        let others = || checked.iter().filter(|d| !is_bad(d));
        let is_explained =
            before.values().any(is_additional) || others().filter(|d| !d.answers).count() * 2 <= others().count();
        (failing * 2 > checked.len() && !is_explained && self.is_health_known(now))
            .then(|| format!("a removal starts while {failing} of {} droplets fail", checked.len()))
    }

    fn check_deleted(&self, id: u64, seen: &Seen, now: Timestamp) -> Option<String> {
        let timing = &self.spec.timing;
        let why = if !self.ours.contains(&id) {
            "we did not create it"
        } else if seen.name == self.spec.base_droplet {
            "it is the base droplet"
        } else if seen.tags.contains(PROTECT_TAG) {
            "it is protected"
        } else if !seen.has_operation() {
            "no operation works on it"
        } else if seen.attached && !self.is_touched_within(id, now, self.grace + timing.drain + timing.shutdown) {
            "it has not left the load balancer"
        } else {
            return None;
        };
        // However late the API is, a change before the last check is known.
        let is_unknown = self.is_fresh(id, now) && self.touched.get(&id) >= self.checked.get(&id);
        (!is_unknown).then(|| format!("{} (droplet {id}) was deleted although {why}: {seen:?}", seen.name))
    }

    fn check_made(&mut self, call: &Call, made: &[(&u64, &Seen)], now: Timestamp) -> Option<String> {
        let (id, seen) = made.first()?;
        self.tally.created += 1;
        self.ours.extend(made.iter().map(|(id, _)| **id));
        if !seen.tags.contains(&self.spec.ownership_tag()) {
            return Some(format!("{} (droplet {id}) was created without the ownership tag", seen.name));
        }
        if made.len() == 1 {
            self.unasked.insert((call.caller, **id));
        }
        let pending = seen.tags.iter().find_map(|tag| OperationTag::parse_pending(tag));
        if pending.is_none_or(|operation| caller_of(&operation.nonce) != call.caller) {
            return Some(format!("{} (droplet {id}) was made without a trace of why", seen.name));
        }
        let count = self.members().count();
        if made.len() > 1 {
            // One request created two droplets. No controller can prevent that.
            self.disturbed = now;
        }
        let max = self.policy.max + usize::from(self.has_extra());
        let (cost, limit) = (self.monthly_cost(), self.configured.max_monthly_cost.unwrap_or(u32::MAX));
        ((count > max || cost > limit) && self.is_calm(now) && self.are_new_found)
            .then(|| format!("{count} droplets for ${cost}, more than the maximum of {max} for ${limit}"))
    }

    /// The droplets that should get requests.
    pub(super) fn in_rotation<'a>(&'a self, droplets: &'a BTreeMap<u64, Seen>) -> impl Iterator<Item = &'a Seen> {
        let is_in_rotation = |(id, seen): &(&u64, &Seen)| seen.is_in_rotation(self.ours.contains(id));
        droplets.iter().filter(is_in_rotation).map(|(_, seen)| seen)
    }

    /// The droplets that count towards the maximum.
    pub(super) fn members(&self) -> impl Iterator<Item = &Seen> {
        let is_member = |(id, seen): &(&u64, &Seen)| seen.tags.contains(&self.spec.tag) || self.ours.contains(id);
        self.droplets.iter().filter(is_member).map(|(_, seen)| seen)
    }

    /// Only clones of a running operation may be changed, and the tags of the base droplet that are meant for it.
    fn check_changed(&self, id: u64, was: &Seen, is: &Seen) -> Option<String> {
        let prefix = &self.spec.clone_prefix;
        let is_for_base = |tag: &str| {
            self.spec.is_base_tag(tag)
                || ReleaseRecord::parse(prefix, tag).is_some()
                || Backoff::parse(&format!("{prefix}_release"), tag).is_some()
        };
        let is_base = is.name == self.spec.base_droplet;
        let is_clone = self.ours.contains(&id) && !is_base;
        let is_requested = self.requested.contains(&id);
        let is_allowed = |tag: &str| match (is_base, is_clone) {
            // Deleted everywhere when the release needs it no longer.
            _ if parse_replaces(tag).is_some() => was.tags.contains(tag),
            _ if is_check_tag(tag) => was.tags.contains(tag) || (is_clone && is.has_operation()),
            _ if is_requested && [PROTECT_TAG, DETACHED_TAG, BALANCER_TAG, "dropscale-retired"].contains(&tag) => true,
            (true, _) => is_for_base(tag),
            // A clone is protected while it is left to DigitalOcean.
            (_, true) if tag == PROTECT_TAG && is.tags.contains(tag) => is.is_pending(),
            (_, true) if tag == PROTECT_TAG => was.is_left_to_cloud(),
            (_, true) => is_operation_tag(tag) || *tag == self.spec.tag || tag == BALANCER_TAG,
            // A person may remove the ownership tag during an operation.
            _ => is_operation_tag(tag) && self.touched.contains_key(&id),
        };
        let mut changed = was.tags.symmetric_difference(&is.tags);
        if let Some(tag) = changed.find(|tag| !is_allowed(tag)) {
            return Some(format!("{} (droplet {id}) got or lost the tag {tag}", is.name));
        }
        let is_in_operation = is_requested || (is_clone && (was.has_operation() || is.has_operation()));
        // A load balancer that selects by a tag gains and loses members when they boot and stop.
        (was.attached != is.attached && was.status == is.status && !is_in_operation)
            .then(|| format!("{} (droplet {id}) joined or left the load balancer outside an operation", is.name))
    }

    /// The locks on the base droplet.
    fn claims(&self) -> Vec<Lock> {
        let base = self.droplets.values().find(|d| d.name == self.spec.base_droplet);
        let tags = base.map(|base| &base.tags).into_iter().flatten();
        tags.filter_map(|tag| Lock::parse(&self.spec.clone_prefix, tag)).collect()
    }

    /// Follows the renewals of a lock.
    fn follow_renewals(&mut self, now: Timestamp) {
        let locks = self.claims();
        self.operating.retain(|_, held| locks.contains(held));
        for held in self.operating.values_mut().filter(|held| !held.is_expired(now)) {
            if let Some(renewed) = locks.iter().filter(|claim| claim.nonce == held.nonce).max() {
                *held = renewed.clone();
            }
        }
    }

    /// A controller that changes something must hold the only valid lock.
    fn check_claim(&mut self, caller: u32, now: Timestamp) -> Option<String> {
        let locks = self.claims();
        let holds = |claim: &Lock| locks.contains(claim) && !claim.is_expired(now);
        self.operating.retain(|_, claim| holds(claim));
        if let Some((other, claim)) = self.operating.iter().find(|(other, _)| **other != caller) {
            return Some(format!("{caller} operates although {other} does under its claim of {}", claim.at));
        }
        match locks.iter().find(|claim| caller_of(&claim.nonce) == caller && holds(claim)) {
            Some(own) => self.operating.insert(caller, own.clone()),
            None => return Some(format!("{caller} operates without a claim that holds")),
        };
        None
    }
}

/// Returns true if a request is part of an operation, and not of locking or cleaning up.
fn is_operation(call: &Call, before: &BTreeMap<u64, Seen>, after: &BTreeMap<u64, Seen>) -> bool {
    let is_tag = call.path.starts_with("/v2/tags");
    let gained = |(id, is): (&u64, &Seen)| {
        before.get(id).is_some_and(|was| is.tags.difference(&was.tags).any(|tag| is_operation_tag(tag)))
    };
    if is_tag { joins_by_tag(call) || after.iter().any(gained) } else { before != after }
}

/// Returns true if a request adds a droplet to a load balancer by its tag.
fn joins_by_tag(call: &Call) -> bool {
    call.method == "POST" && call.path == format!("/v2/tags/{BALANCER_TAG}/resources")
}

pub(super) fn now_of(world: &World) -> Timestamp {
    Timestamp::from_millisecond(world.now_ms()).unwrap()
}

/// Returns the current droplets.
pub(super) fn look_at(world: &World) -> BTreeMap<u64, Seen> {
    let balancer = world.balancers().iter().find(|balancer| balancer.name == world.scenario().load_balancer.name);
    let is_member = |id: &u64| balancer.is_some_and(|balancer| balancer.members.contains_key(id));
    world
        .droplets()
        .map(|d| {
            let (attached, answers) = (is_member(&d.id), d.is_ready(world.now_ms()));
            // Each machine that scales has one on the base droplet.
            let tags = d
                .tags
                .iter()
                .filter(|tag| !tag.starts_with("dropscale-seen:") && !tag.starts_with("dropscale-log:"))
                .cloned()
                .collect();
            #[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "whole dollars")]
            let monthly = d.size.price_monthly as u32;
            let seen =
                Seen { name: d.name.clone(), tags, status: d.status(), attached, answers, monthly, image: d.image };
            (d.id, seen)
        })
        .collect()
}
