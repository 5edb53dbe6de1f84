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
        fn droplet(it: &Droplet) -> impl PartialEq {
            (it.id, &it.name, it.state, &it.tags)
        }
        fn balancer(it: &Balancer) -> impl PartialEq {
            (&it.name, it.members.keys().collect::<Vec<_>>())
        }
        (&self.tags, &self.images) == (&world.tags, &world.images)
            && self.droplets.values().map(droplet).eq(world.droplets.values().map(droplet))
            && self.balancers.iter().map(balancer).eq(world.balancers.iter().map(balancer))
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
        while self.replicas.get(1).is_some_and(|next| next.since_ms <= self.now_ms - lag_ms) {
            self.replicas.pop_front();
        }
    }

    /// Chooses by how many milliseconds the response to a call is late.
    pub(super) fn choose_lag(&mut self, call: &Call) -> i64 {
        let ConsistencyConfig { lag, late_share, lag_jitter, late_reads, .. } =
            self.scenario.consistency;
        let is_affected =
            kind_of_read(call).is_some_and(|kind| [kind, LateReads::All].contains(&late_reads));
        if lag.is_zero() || !is_affected || self.rng.f64() >= late_share {
            return 0;
        }
        ms(lag.mul_f64(1.0 - lag_jitter * self.rng.f64()))
    }

    /// Calls `read` with the account as it was this many milliseconds ago.
    pub(super) fn as_before<T>(&mut self, lag_ms: i64, read: impl FnOnce(&mut Self) -> T) -> T {
        if self.replicas.is_empty() {
            self.replicate();
        }
        let (now_ms, then_ms) = (self.now_ms, self.now_ms - lag_ms);
        let mut replicas = std::mem::take(&mut self.replicas);
        let index =
            replicas.partition_point(|replica| replica.since_ms <= then_ms).saturating_sub(1);
        let result = match replicas.get_mut(index).filter(|_| lag_ms > 0) {
            None => read(self),
            Some(replica) => {
                // Before the first state, the account looks as it did at its start.
                self.now_ms = then_ms.max(replica.since_ms);
                let known =
                    self.actions.partition_point(|action| action.started_at_ms <= self.now_ms);
                let later_actions = self.actions.split_off(known);
                replica.swap_with(self);
                let result = read(self);
                replica.swap_with(self);
                self.actions.extend(later_actions);
                self.now_ms = now_ms;
                result
            }
        };
        self.replicas = replicas;
        result
    }
}

/// Returns `None` for changes, and for metrics, which have a lag of their own.
fn kind_of_read(call: &Call) -> Option<LateReads> {
    let path =
        call.path.split('?').next()?.strip_prefix("/v2/").filter(|_| call.method == "GET")?;
    Some(match path.split('/').collect::<Vec<_>>()[..] {
        ["actions", ..] | ["droplets", _, "actions", ..] => LateReads::Actions,
        ["droplets" | "snapshots" | "images"] => LateReads::Lists,
        ["droplets", _] => LateReads::ById,
        ["tags", ..] => LateReads::Tags,
        ["load_balancers", ..] => LateReads::LoadBalancers,
        _ => return None,
    })
}
