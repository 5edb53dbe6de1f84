//! Holds the advice that costs money against the simulator: `C` for a dead clone that has its
//! substitute, and `L` beside a load balancer that takes no further droplet.

use std::collections::BTreeMap;

use dropscale::simulator::World;
use jiff::Timestamp;

use super::headline;
use super::second_screen::TIME_TO_KNOW;

/// The most droplets that a load balancer lists by ID.
const MAX_LISTED: usize = 10;

/// This share of the processors is below the target of 60%, whatever the noise of the samples.
const CLEARLY_FINE: f64 = 0.55;

/// What has really happened so far.
#[derive(Default)]
pub struct Purchases {
    /// When each droplet was last seen to be healthy.
    healthy_at: BTreeMap<u64, Timestamp>,
    /// When the healthy droplets were last too busy, or a release was last under way.
    unsettled_at: Option<Timestamp>,
}

impl Purchases {
    pub fn observe(&mut self, world: &World, now: Timestamp) {
        let mut demands = Vec::new();
        for droplet in world.droplets().filter(|it| is_healthy(it.id, world)) {
            self.healthy_at.insert(droplet.id, now);
            demands.push(droplet.machine.demand());
        }
        let is_busy = demands.iter().sum::<f64>() > CLEARLY_FINE * demands.len() as f64;
        if is_busy || is_releasing(world) {
            self.unsettled_at = Some(now);
        }
    }

    pub fn find_waste(&self, screen: &str, world: &World, now: Timestamp) -> Option<String> {
        let balancer = world.balancers().last().unwrap();
        let is_full = balancer.tag.is_none() && balancer.members.len() >= MAX_LISTED;
        for (key, droplet) in headline::advice(screen) {
            if key == 'L' && is_full {
                return Some("L is advised, but the load balancer is full".to_owned());
            }
            if key == 'C'
                && let Some(name) = droplet
                && self.has_substitute(&name, world, now)
            {
                return Some(format!("C would buy a second substitute for {name}"));
            }
        }
        None
    }

    /// Returns true for a dead clone after whose death another was created, if that one is still
    /// starting, or if the droplets have been enough for a while.
    fn has_substitute(&self, name: &str, world: &World, now: Timestamp) -> bool {
        let Some(clone) = world.droplets().find(|it| it.name == name) else { return false };
        let is_listed = world.balancers().last().unwrap().members.contains_key(&clone.id);
        let Some(died_at) = self.healthy_at.get(&clone.id) else { return false };
        if !is_listed || is_healthy(clone.id, world) || is_releasing(world) {
            return false;
        }

        let are_enough = self.unsettled_at.is_none_or(|at| at + TIME_TO_KNOW < now);
        let mut later = world.droplets().filter(|it| it.created_at_ms > died_at.as_millisecond());
        later.any(|it| are_enough || !self.healthy_at.contains_key(&it.id))
    }
}

fn is_healthy(id: u64, world: &World) -> bool {
    world.balancers().last().unwrap().members.get(&id).is_some_and(|member| member.healthy)
}

/// The new droplets of a release are no substitutes.
fn is_releasing(world: &World) -> bool {
    let images: Vec<u64> = world.droplets().skip(1).map(|clone| clone.image).collect();
    images.iter().any(|image| *image != images[0])
}
