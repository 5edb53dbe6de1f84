//! Late reads. They are answered from an earlier state of the account, as by a replica that lags
//! behind.

use std::collections::BTreeMap;
use std::mem::swap;

use super::{Image, World, ms};
use crate::simulator::scenario::{ConsistencyConfig, LateReads};
use crate::simulator::{Balancer, Call, Droplet};

/// What reads show of the account, from one change until the next.
pub(super) struct Replica {
    since_ms: i64,
    droplets: BTreeMap<u64, Droplet>,
    deleted: Vec<(i64, Droplet)>,
    tags: BTreeMap<String, i64>,
    images: Vec<Image>,
    balancers: Vec<Balancer>,
}

impl Replica {
    fn is_current(&self, world: &World) -> bool {
        // Only these fields count as a change, since the load changes all the time.
        fn droplet_key(droplet: &Droplet) -> impl PartialEq {
            (droplet.id, &droplet.name, droplet.state, &droplet.tags)
        }
        fn balancer_key(balancer: &Balancer) -> impl PartialEq {
            (&balancer.name, balancer.members.keys().collect::<Vec<_>>())
        }

        self.tags == world.tags
            && self.images == world.images
            && self.droplets.values().map(droplet_key).eq(world.droplets.values().map(droplet_key))
            && self.balancers.iter().map(balancer_key).eq(world.balancers.iter().map(balancer_key))
    }

    fn swap_with(&mut self, world: &mut World) {
        swap(&mut self.droplets, &mut world.droplets);
        swap(&mut self.deleted, &mut world.deleted);
        swap(&mut self.tags, &mut world.tags);
        swap(&mut self.images, &mut world.images);
        swap(&mut self.balancers, &mut world.balancers);
    }
}

impl World {
    /// Remembers the current state, and forgets those that no read can show any more.
    pub(super) fn replicate(&mut self) {
        let lag_ms = ms(self.scenario.consistency.lag);
        if lag_ms == 0 || self.replicas.back().is_some_and(|newest| newest.is_current(self)) {
            return;
        }

        self.replicas.push_back(Replica {
            since_ms: self.now_ms,
            droplets: self.droplets.clone(),
            deleted: self.deleted.clone(),
            tags: self.tags.clone(),
            images: self.images.clone(),
            balancers: self.balancers.clone(),
        });

        // The oldest state is obsolete once even the most delayed read would show the next one.
        while self.replicas.get(1).is_some_and(|next| next.since_ms <= self.now_ms - lag_ms) {
            self.replicas.pop_front();
        }
    }

    /// Chooses by how many milliseconds the response to a call is late.
    pub(super) fn choose_lag(&mut self, call: &Call) -> i64 {
        let ConsistencyConfig { lag, late_share, lag_jitter, late_reads, .. } =
            self.scenario.consistency;
        let is_affected = kind_of_read(call)
            .is_some_and(|kind| late_reads == LateReads::All || late_reads == kind);
        if lag.is_zero() || !is_affected || self.call_rng.f64() >= late_share {
            return 0;
        }
        ms(lag.mul_f64(1.0 - lag_jitter * self.call_rng.f64()))
    }

    /// Calls `read` with the account as it was this many milliseconds ago.
    pub(super) fn as_before<T>(&mut self, lag_ms: i64, read: impl FnOnce(&mut Self) -> T) -> T {
        if self.replicas.is_empty() {
            self.replicate();
        }

        let then_ms = self.now_ms - lag_ms;
        // The replicas are moved out for a moment, so that one can be borrowed beside `self`.
        let mut replicas = std::mem::take(&mut self.replicas);
        let first_later = replicas.partition_point(|replica| replica.since_ms <= then_ms);
        let result = match replicas.get_mut(first_later.saturating_sub(1)) {
            Some(replica) if lag_ms > 0 => self.read_replica(replica, then_ms, read),
            _ => read(self),
        };
        self.replicas = replicas;
        result
    }

    /// Rewinds the account to a replica, calls `read`, and restores the present.
    fn read_replica<T>(
        &mut self,
        replica: &mut Replica,
        then_ms: i64,
        read: impl FnOnce(&mut Self) -> T,
    ) -> T {
        let present_ms = self.now_ms;
        // Before the first state, the account looks as it did at its start.
        self.now_ms = then_ms.max(replica.since_ms);
        let started = self.actions.partition_point(|action| action.started_at_ms <= self.now_ms);
        let later_actions = self.actions.split_off(started);
        replica.swap_with(self);

        let result = read(self);

        replica.swap_with(self);
        self.actions.extend(later_actions);
        self.now_ms = present_ms;
        result
    }
}

/// Classifies a read. Returns `None` for writes, and for metrics, which have a lag of their own.
fn kind_of_read(call: &Call) -> Option<LateReads> {
    if call.method != "GET" {
        return None;
    }

    let path = call.path.split('?').next()?.strip_prefix("/v2/")?;
    Some(match path.split('/').collect::<Vec<_>>()[..] {
        ["actions", ..] | ["droplets", _, "actions", ..] => LateReads::Actions,
        ["droplets" | "snapshots" | "images"] => LateReads::Lists,
        ["droplets", _] => LateReads::ById,
        ["tags", ..] => LateReads::Tags,
        ["load_balancers", ..] => LateReads::LoadBalancers,
        _ => return None,
    })
}
