//! Checks the promises at each request, in an account that has only one cluster and only dropscale
//! as a client. `actors` has other clients, so its own checker calls the promises.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{DETACHED_TAG, TemporaryLimits};
use dropscale::simulator::{Call, Droplet, State, World};
use dropscale::worker::ClusterSetup;

use crate::support::promises::{
    self, BeyondMaximum, Breach, DeletedDroplet, DeletedSnapshot, RemainingDroplet,
};

/// The API can take three samples to show that a droplet has failed or recovered.
pub const HEALTH_DELAY: Duration = Duration::from_mins(6);

/// No operation without a fault takes this long.
pub const LONGEST_OPERATION: Duration = Duration::from_mins(15);

const ADDITION_TAGS: [&str; 2] = ["dropscale:pending:", "dropscale:adding:"];
const REMOVAL_TAGS: [&str; 2] = ["dropscale:draining:", "dropscale:finishing:"];

#[derive(Debug, Clone)]
pub struct Violation {
    /// The time since the start of the run.
    at: Duration,
    /// The request or the droplet.
    pub subject: String,
    pub breach: Breach,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let second = self.at.as_secs();
        write!(f, "at {}m {:02}s, {}: {}", second / 60, second % 60, self.subject, self.breach)
    }
}

/// A droplet right before a request.
struct EarlierDroplet {
    is_base: bool,
    tags: BTreeSet<String>,
    is_attached: bool,
    is_serving: bool,
}

pub struct Monitor {
    setup: ClusterSetup,
    /// How long dropscale may not know about a change of a droplet's health.
    health_delay: Duration,
    started_at_ms: i64,
    /// The clones from the start, and those that a request has created.
    ours: BTreeSet<u64>,
    before: BTreeMap<u64, EarlierDroplet>,
    /// When each droplet has last served, unless a request has taken it out.
    served_at_ms: BTreeMap<u64, i64>,
    /// When each droplet has last failed its health check.
    failed_at_ms: BTreeMap<u64, i64>,
    unfinished_since_ms: BTreeMap<u64, i64>,
    violations: Vec<Violation>,
}

impl Monitor {
    pub fn new(world: &World, setup: &ClusterSetup, health_delay: Duration) -> Self {
        let ownership = setup.spec.ownership_tag();
        let clones = world.droplets().filter(|droplet| droplet.tags.contains(&ownership));
        Self {
            setup: setup.clone(),
            health_delay,
            started_at_ms: world.now_ms(),
            ours: clones.map(|clone| clone.id).collect(),
            before: BTreeMap::new(),
            served_at_ms: BTreeMap::new(),
            failed_at_ms: BTreeMap::new(),
            unfinished_since_ms: BTreeMap::new(),
            violations: Vec::new(),
        }
    }

    /// Returns a monitor that sees every request from now on.
    pub fn install(world: &mut World, setup: &ClusterSetup) -> Arc<Mutex<Self>> {
        let monitor = Arc::new(Mutex::new(Self::new(world, setup, HEALTH_DELAY)));
        let before = Arc::clone(&monitor);
        let after = Arc::clone(&monitor);
        world.before_each_call(move |call, world| before.lock().unwrap().before_call(call, world));
        world.after_each_call(move |call, world| after.lock().unwrap().after_call(call, world));
        monitor
    }

    pub fn before_call(&mut self, call: &Call, world: &World) {
        // Every refresh lists the droplets, which is often enough to follow their health.
        if call.method == "GET" && !call.path.starts_with("/v2/droplets") {
            return;
        }
        self.note_health(world);
        if call.method != "GET" {
            self.before = world.droplets().map(|it| (it.id, self.describe(it, world))).collect();
        }
    }

    /// Notes which droplets serve or fail now. A run must call this itself while dropscale is stopped.
    pub fn note_health(&mut self, world: &World) {
        for droplet in world.droplets() {
            if serves(droplet, world, self.has_workers()) {
                self.served_at_ms.insert(droplet.id, world.now_ms());
            } else if is_attached(droplet, world) {
                self.failed_at_ms.insert(droplet.id, world.now_ms());
            }
        }
    }

    pub fn after_call(&mut self, call: &Call, world: &World) {
        if call.method == "GET" {
            return;
        }

        let results = [
            self.check_deletion(call),
            self.check_creation(world),
            self.check_departure(world),
            check_snapshots(call, world),
        ];
        for breach in results.into_iter().filter_map(Result::err) {
            self.report(format!("{} {}", call.method, call.path), breach, world);
        }

        for droplet in world.droplets() {
            if self.check_remaining(droplet, world).is_ok() {
                self.unfinished_since_ms.remove(&droplet.id);
            } else {
                self.unfinished_since_ms.entry(droplet.id).or_insert(world.now_ms());
            }
        }
    }

    /// Restarts the time for unfinished operations, because dropscale cannot work on them now.
    pub fn excuse_delay(&mut self, world: &World) {
        for since_ms in self.unfinished_since_ms.values_mut() {
            *since_ms = world.now_ms();
        }
    }

    /// Checks what is left at the end of a run, and returns all violations.
    pub fn finish(&mut self, world: &World) -> Vec<Violation> {
        for droplet in world.droplets() {
            if let Some(since_ms) = self.unfinished_since_ms.get(&droplet.id)
                && time_since(*since_ms, world) > LONGEST_OPERATION
                && let Err(breach) = self.check_remaining(droplet, world)
            {
                self.report(droplet.name.clone(), breach, world);
            }
        }
        std::mem::take(&mut self.violations)
    }

    fn check_deletion(&self, call: &Call) -> Result<(), Breach> {
        let Some(id) = deleted_id(call, "/v2/droplets/") else { return Ok(()) };
        let Some(droplet) = self.before.get(&id) else { return Ok(()) };
        promises::check_deleted_droplet(&DeletedDroplet {
            is_ours: self.ours.contains(&id),
            is_base: droplet.is_base,
            tags: &droplet.tags,
        })?;
        promises::check_drained(droplet.is_attached && !self.has_workers())
    }

    fn check_creation(&mut self, world: &World) -> Result<(), Breach> {
        let Some(new) = world.droplets().find(|it| !self.before.contains_key(&it.id)) else {
            return Ok(());
        };
        self.ours.insert(new.id);

        let policy = &self.setup.policy;
        let tags = || world.droplets().flat_map(|droplet| &droplet.tags);
        let base = world.droplets().find(|droplet| droplet.name == self.setup.spec.base_droplet);
        let beyond = BeyondMaximum::new(base.map(|base| base.id), tags());
        // Only a person writes these limits.
        let limits = TemporaryLimits::parse_all(&self.setup.spec.clone_prefix, tags());
        let raised = limits.iter().filter(|it| it.until.as_millisecond() > world.now_ms());
        let max = raised.map(|limits| limits.max).fold(policy.max, usize::max);
        promises::check_maximum(world.droplets().count(), max, beyond)?;

        let prices = world.droplets().map(|droplet| (droplet.size.price_monthly, &droplet.tags));
        promises::check_spending(prices, policy.max_monthly_cost)
    }

    fn check_departure(&mut self, world: &World) -> Result<(), Breach> {
        let serving = world.droplets().filter(|it| serves(it, world, self.has_workers()));
        let mut healthy: BTreeSet<u64> = serving.map(|droplet| droplet.id).collect();
        let is_recent = |at_ms: &i64| time_since(*at_ms, world) < self.health_delay;

        let mut has_departure = false;
        for (id, droplet) in &self.before {
            if droplet.is_serving && !healthy.contains(id) && !is_left_in_service(*id, world) {
                self.served_at_ms.remove(id);
                let seems_unhealthy = self.failed_at_ms.get(id).is_some_and(is_recent);
                has_departure |= !seems_unhealthy;
            }
        }
        if !has_departure {
            return Ok(());
        }

        for (id, at_ms) in &self.served_at_ms {
            if is_recent(at_ms) {
                healthy.insert(*id);
            }
        }
        promises::check_healthy_remain(healthy.len())?;
        promises::check_minimum(healthy.len(), self.setup.policy.min)
    }

    fn check_remaining(&self, droplet: &Droplet, world: &World) -> Result<(), Breach> {
        promises::check_remaining_droplet(&RemainingDroplet {
            has_operation: has_operation(droplet),
            is_accounted_for: is_attached(droplet, world)
                || droplet.tags.contains(DETACHED_TAG)
                || !self.ours.contains(&droplet.id),
        })
    }

    fn describe(&self, droplet: &Droplet, world: &World) -> EarlierDroplet {
        EarlierDroplet {
            is_base: droplet.name == self.setup.spec.base_droplet,
            tags: droplet.tags.clone(),
            is_attached: is_attached(droplet, world),
            is_serving: serves(droplet, world, self.has_workers()),
        }
    }

    fn has_workers(&self) -> bool {
        self.setup.spec.load_balancer.is_empty()
    }

    fn report(&mut self, subject: String, breach: Breach, world: &World) {
        let at = time_since(self.started_at_ms, world);
        self.violations.push(Violation { at, subject, breach });
    }
}

/// None of these runs sets `release.keep_snapshots`, or lets `deploy` take a snapshot.
fn check_snapshots(call: &Call, world: &World) -> Result<(), Breach> {
    let Some(id) = deleted_id(call, "/v2/snapshots/") else { return Ok(()) };
    promises::check_deleted_snapshot(&DeletedSnapshot {
        is_surplus: false,
        is_taken_by_deploy: false,
        is_used: world.droplets().any(|droplet| droplet.image == id),
    })
}

fn deleted_id(call: &Call, collection: &str) -> Option<u64> {
    if call.method != "DELETE" {
        return None;
    }
    call.path.strip_prefix(collection)?.parse().ok()
}

fn time_since(at_ms: i64, world: &World) -> Duration {
    Duration::from_millis(world.now_ms().abs_diff(at_ms))
}

fn is_attached(droplet: &Droplet, world: &World) -> bool {
    world.balancers().last().unwrap().members.contains_key(&droplet.id)
}

/// A droplet can fail its health check during a request, although the request did not take it out.
fn is_left_in_service(id: u64, world: &World) -> bool {
    let Ok(droplet) = world.droplet(id) else { return false };
    matches!(droplet.state, State::Active) && is_attached(droplet, world) && !is_leaving(droplet)
}

pub fn serves(droplet: &Droplet, world: &World, is_worker: bool) -> bool {
    // A queue worker takes no more jobs once its removal has started.
    if is_worker && is_leaving(droplet) {
        return false;
    }
    let members = &world.balancers().last().unwrap().members;
    members.get(&droplet.id).is_some_and(|member| member.healthy)
}

pub fn has_operation(droplet: &Droplet) -> bool {
    is_leaving(droplet) || has_tag(droplet, &ADDITION_TAGS)
}

pub fn is_leaving(droplet: &Droplet) -> bool {
    has_tag(droplet, &REMOVAL_TAGS)
}

pub fn has_tag(droplet: &Droplet, prefixes: &[&str]) -> bool {
    droplet.tags.iter().any(|tag| prefixes.iter().any(|prefix| tag.starts_with(prefix)))
}
