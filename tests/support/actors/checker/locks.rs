//! One controller operates at a time, and keeps its lock until it has looked for the droplets that
//! it created. A lock that was open permits no change, and others only do urgent work beside it.

use std::collections::{BTreeMap, BTreeSet};

use dropscale::cloud::Clock;
use dropscale::cluster::{Lock, Nonce};
use dropscale::simulator::Call;
use jiff::Timestamp;

use super::super::controllers::caller_of;
use super::super::plan::BALANCER_TAG;
use super::Checker;
use super::seen::{Seen, is_operation_tag};

const USABLE_FOR_MS: i64 = Lock::LEASE.as_secs().cast_signed() * 1000 / 2;

impl Checker {
    /// Records that a controller was stopped, so that others may finish its operation.
    pub fn stops(&mut self, clock: &impl Clock, caller: u32) {
        self.note(clock, &format!("{caller} stops in order"));
        self.unasked.retain(|(other, _)| *other != caller);
    }

    /// Handles a request before its result is known.
    pub fn before_call(&mut self, call: &Call) {
        if call.method != "GET" {
            return;
        }
        let has_tag = |id: &u64, tag: &str| {
            self.droplets.get(id).is_some_and(|droplet| droplet.tags.contains(tag))
        };
        // With a lock that is too old, an operation only checks that the cluster's list shows its
        // droplets to others.
        let is_too_old = |lock: &Lock| call.at_ms - lock.at.as_millisecond() >= USABLE_FOR_MS;
        let is_last_check =
            call.path.starts_with(&format!("/v2/droplets?tag_name={}", self.spec.tag))
                && self
                    .claims()
                    .iter()
                    .any(|lock| caller_of(&lock.nonce) == call.caller && is_too_old(lock));
        let asks =
            |id: &u64| match call.path.strip_prefix("/v2/droplets?tag_name=dropscale:pending:") {
                Some(rest) => {
                    let tag = rest.split('&').next().unwrap_or(rest);
                    has_tag(id, &format!("dropscale:pending:{tag}"))
                }
                None => is_last_check || call.path == format!("/v2/droplets/{id}"),
            };
        let asked = |(caller, id): &(u32, u64)| *caller == call.caller && asks(id);
        let unasked: BTreeSet<_> =
            self.unasked.iter().filter(|droplet| !asked(droplet)).copied().collect();
        self.unasked = unasked;
    }

    /// The locks on the base droplet.
    fn claims(&self) -> Vec<Lock> {
        let base = self.droplets.values().find(|d| d.name == self.spec.base_droplet);
        let tags = base.map(|base| &base.tags).into_iter().flatten();
        tags.filter_map(|tag| Lock::parse(&self.spec.clone_prefix, tag)).collect()
    }

    /// Follows the renewals of a lock.
    pub(super) fn follow_renewals(&mut self, now: Timestamp) {
        let locks = self.claims();
        self.operating.retain(|_, held| locks.contains(held));
        self.open.retain(|held| locks.contains(held));
        let all = self.operating.values_mut().chain(&mut self.open);
        for held in all.filter(|held| !held.is_expired(now)) {
            if let Some(renewed) = locks.iter().filter(|claim| claim.nonce == held.nonce).max() {
                *held = renewed.clone();
            }
        }
    }

    /// Follows the reservations that open a lock.
    pub(super) fn follow_openings(&mut self) {
        let base = self.droplets.values().find(|d| d.name == self.spec.base_droplet);
        let opened = self
            .claims()
            .into_iter()
            .filter(|lock| base.is_some_and(|base| base.tags.iter().any(|tag| opens(tag, lock))));
        let opened: Vec<Nonce> = opened.map(|lock| lock.nonce).collect();
        self.opened.extend(opened);

        let waiting = self.operating.extract_if(.., |_, held| self.opened.contains(&held.nonce));
        self.open.extend(waiting.map(|(_, held)| held));
    }

    /// Beside the open lock of another controller, none stops a droplet or returns a rolling one.
    pub(super) fn check_beside_open_lock(
        &mut self,
        call: &Call,
        before: &BTreeMap<u64, Seen>,
        now: Timestamp,
    ) -> Option<String> {
        let is_of_other = |lock: &&Lock| caller_of(&lock.nonce) != call.caller;
        let holder =
            caller_of(&self.open.iter().filter(is_of_other).find(|it| !it.is_expired(now))?.nonce);
        if !self.is_operation(call, before) {
            return None;
        }
        self.tally.beside_open_lock += 1;

        let is_returned = |(id, was): (&u64, &Seen)| {
            let is_attached = self.droplets.get(id).is_some_and(|is| is.attached);
            was.is_rebooting() && !was.attached && is_attached
        };
        let is_action = call.method == "POST" && call.path.ends_with("/actions");
        (is_action || before.iter().any(is_returned))
            .then(|| format!("{} does more than urgent work while {holder} waits", call.caller))
    }

    /// A controller that changes something must hold the only valid lock that was never open.
    pub(super) fn check_claim(&mut self, caller: u32, now: Timestamp) -> Option<String> {
        let locks = self.claims();
        let holds = |claim: &Lock| locks.contains(claim) && !claim.is_expired(now);
        self.operating.retain(|_, claim| holds(claim));
        if let Some((other, claim)) = self.operating.iter().find(|(other, _)| **other != caller) {
            return Some(format!(
                "{caller} operates although {other} does under its claim of {}",
                claim.at
            ));
        }
        let mut closed = locks.iter().filter(|claim| !self.opened.contains(&claim.nonce));
        match closed.find(|claim| caller_of(&claim.nonce) == caller && holds(claim)) {
            Some(own) => self.operating.insert(caller, own.clone()),
            None => return Some(format!("{caller} operates without a claim that holds")),
        };
        None
    }

    /// Checks a controller that deletes its last lock.
    pub(super) fn check_unlock(&self, call: &Call) -> Option<String> {
        let tag = call.path.strip_prefix("/v2/tags/").filter(|_| call.method == "DELETE")?;
        let is_own = caller_of(&Lock::parse(&self.spec.clone_prefix, tag)?.nonce) == call.caller;
        let is_renewed = self.claims().iter().any(|claim| caller_of(&claim.nonce) == call.caller);
        let (caller, id) = self
            .unasked
            .iter()
            .find(|(caller, id)| *caller == call.caller && self.droplets.contains_key(id))?;
        (is_own && !is_renewed)
            .then(|| format!("{caller} gave up its claim and never asked after droplet {id}"))
    }

    /// Returns true if a request is part of an operation, and not of locking, cleaning up or
    /// reporting a worker idle.
    pub(super) fn is_operation(&self, call: &Call, before: &BTreeMap<u64, Seen>) -> bool {
        let is_tag = call.path.starts_with("/v2/tags");
        let gained = |(id, is): (&u64, &Seen)| {
            let is_of_operation = |tag: &String| is_operation_tag(tag) && !self.is_report(*id, tag);
            before.get(id).is_some_and(|was| is.tags.difference(&was.tags).any(is_of_operation))
        };
        if is_tag {
            joins_by_tag(call) || self.droplets.iter().any(gained)
        } else {
            *before != self.droplets
        }
    }
}

fn opens(tag: &str, lock: &Lock) -> bool {
    tag.starts_with("dropscale-series:") && tag.contains(&format!(":{}:", lock.nonce))
}

/// Returns true if a request adds a droplet to a load balancer by its tag.
fn joins_by_tag(call: &Call) -> bool {
    call.method == "POST" && call.path == format!("/v2/tags/{BALANCER_TAG}/resources")
}
