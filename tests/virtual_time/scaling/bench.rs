//! A simulated cluster in virtual time.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::{Clock, NewDroplet};
use dropscale::cluster::{
    CloneSpec, ClusterSpec, CooldownTag, Lock, Metric, Nonce, Observation, OperationTag,
    PROTECT_TAG,
};
use dropscale::config::{ClusterConfig, ReloadedSettings};
use dropscale::io::hook::Hooks;
use dropscale::observe::{MetricSelection, Observer};
use dropscale::policy::{Policy, decide};
use dropscale::scaling::Origin;
use dropscale::scaling::{
    Change, Nonces, Operation, OperationState, Scaler, Selection, delete_each_tag, expired_tags,
    has_unfinished, unused_tags,
};
use dropscale::simulator::{
    ApiFault, Call, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use dropscale::worker::Controller;
use jiff::Timestamp;

use crate::support::actors::queue_workers::Workers;
use crate::support::common::changes;
use crate::support::driving;
use crate::support::driving::Operate;
use crate::support::simulated_account::Simulation;

/// When each test starts.
pub const EPOCH: i64 = 1_780_000_000;

/// The tag of the clones that dropscale created.
pub const OWNERSHIP: &str = "dropscale:clone:web:web";

/// The setting that lets each call take a moment.
pub const LATENCY: &str = "latency = { min = '100ms', max = '100ms' }";

pub struct Bench {
    pub world: SharedWorld,
    pub clock: TokioClock,
    pub spec: Arc<ClusterSpec>,
    pub policy: Arc<Policy>,
    pub workers: Option<Workers>,
    /// Takes precedence over the programs of `workers`.
    pub hooks: Option<Arc<dyn Hooks>>,
    pub reloaded: ReloadedSettings,
    nonces: Nonces,
}

/// A scenario with a base droplet, one clone and these settings.
pub fn scenario(settings: &str) -> Scenario {
    let text = format!(
        "description = \"a test\"\nlimits = {{ hour = 0, minute = 0 \
         }}\n{settings}\n[workload]\nbase = 40.0\n"
    );
    Scenario::parse(&text, "test").unwrap()
}

impl Bench {
    pub fn new(settings: &str) -> Self {
        Self::seeded(settings, 1)
    }

    pub fn seeded(settings: &str, seed: u64) -> Self {
        let scenario = scenario(settings);
        let mut spec = scenario.cluster_spec();
        spec.timing.metrics_step = Duration::from_secs(10);
        let Simulation { world, clock, nonces } = Simulation::start(&scenario, seed, EPOCH);
        world.with(World::keep_log);
        Self {
            world,
            clock,
            spec: Arc::new(spec),
            policy: Arc::new(policy()),
            workers: None,
            hooks: None,
            reloaded: ReloadedSettings::default(),
            nonces,
        }
    }

    /// Reloads a configuration that differs from `spec` and `policy` by this change.
    pub fn reload(&self, change: impl FnOnce(&mut CloneSpec, &mut Policy)) {
        let mut spec = Arc::clone(&self.spec);
        let mut policy = Arc::clone(&self.policy);
        change(&mut Arc::make_mut(&mut spec).clone, Arc::make_mut(&mut policy));
        self.reloaded.update(&[ClusterConfig { spec, policy, auto: false, settings: Vec::new() }]);
    }

    pub fn cloud(&self, caller: u32) -> Arc<SimulatedCloud> {
        let cloud =
            SimulatedCloud::new(self.world.clone(), Arc::new(self.clock)).with_caller(caller);
        let cloud = self
            .workers
            .iter()
            .fold(cloud, |cloud, workers| cloud.with_hooks(Arc::new(workers.clone())));
        Arc::new(self.hooks.iter().cloned().fold(cloud, SimulatedCloud::with_hooks))
    }

    pub fn observer(&self, cloud: &Arc<SimulatedCloud>) -> Observer {
        let wanted = MetricSelection::default();
        driving::observer(Arc::clone(cloud), Arc::clone(&self.spec), wanted)
            .with_reloaded(self.reloaded.clone())
    }

    pub fn scaler(&self, cloud: &Arc<SimulatedCloud>) -> Scaler {
        let next = Arc::clone(&self.nonces);
        Scaler::new(cloud.clone(), Arc::clone(&self.spec), Arc::clone(&self.policy), next)
    }

    pub fn controller(&self) -> Controller {
        let (spec, policy, next) =
            (Arc::clone(&self.spec), Arc::clone(&self.policy), Arc::clone(&self.nonces));

        driving::controller(self.cloud(3), spec, policy, next).with_reloaded(self.reloaded.clone())
    }

    /// Runs an operation that a person has confirmed.
    pub async fn run(&self, change: Change) -> OperationState {
        let cloud = self.cloud(1);
        self.scaler(&cloud).operate(self.observer(&cloud), by_hand(change), Arc::new(|_| {})).await
    }

    pub async fn up(&self) -> OperationState {
        self.run(Change::Up(1)).await
    }

    pub async fn up_by(&self, count: usize) -> OperationState {
        self.run(Change::Up(count)).await
    }

    pub async fn down(&self) -> OperationState {
        self.down_by(1).await
    }

    pub async fn down_by(&self, count: usize) -> OperationState {
        self.run(Change::Down(Selection::Count(count))).await
    }

    /// Reads the cluster as another controller.
    pub async fn look(&self) -> Observation {
        self.observer(&self.cloud(2)).read().await.unwrap()
    }

    /// Changes the droplet with this name, as a person does.
    pub fn by_hand<T>(&self, name: &str, operation: impl FnOnce(&mut World, u64) -> T) -> T {
        self.world.with(|world| {
            let id = world.droplets().find(|d| d.name == name).unwrap().id;
            operation(world, id)
        })
    }

    /// Creates a clone with these additional tags, as dropscale does.
    pub fn make_clone(&self, name: &str, tags: &[&str]) {
        self.make(name, &[&["web", OWNERSHIP], tags].concat());
    }

    /// Creates a droplet with these tags, as a person does.
    pub fn make(&self, name: &str, tags: &[&str]) {
        self.world.with(|world| {
            let new = NewDroplet {
                name: name.to_owned(),
                region: world.scenario().region.clone(),
                size: "s-1vcpu-1gb".to_owned(),
                image: world.images().last().unwrap().id,
                tags: tags.iter().map(|tag| (*tag).to_owned()).collect(),
                ..Default::default()
            };
            world.create_droplet(&new).unwrap();
        });
    }

    /// Runs the next controllers until nothing is left to finish or clean up.
    pub async fn settle(&self) {
        let cloud = self.cloud(2);
        for _ in 0..80 {
            tokio::time::sleep(Duration::from_secs(60)).await;
            let Ok(seen) = self.observer(&cloud).read().await else { continue };
            let over = expired_tags(&seen, &self.spec, &self.policy);
            delete_each_tag(&*cloud, &over).await.unwrap();
            if has_unfinished(&seen) {
                self.scaler(&cloud)
                    .operate(self.observer(&cloud), by_hand(Change::Recover), Arc::new(|_| {}))
                    .await;
            } else if seen.locks.is_empty() && self.is_settled() {
                break;
            }
        }
        tokio::time::sleep(self.spec.timing.longest_operation() * 2).await;
        let seen = self.observer(&cloud).read().await.unwrap();
        delete_each_tag(&*cloud, &expired_tags(&seen, &self.spec, &self.policy)).await.unwrap();
        let all = dropscale::cloud::Cloud::tags(&*cloud).await.unwrap();
        let stray = unused_tags(&all, &self.spec, &self.policy, self.clock.now());
        delete_each_tag(&*cloud, &stray).await.unwrap();
    }

    fn is_settled(&self) -> bool {
        self.clones().iter().all(|clone| clone.attached && clone.tags == ["web"])
    }

    /// The droplets that are named like clones, without the tag that every clone has.
    pub fn clones(&self) -> Vec<SeenClone> {
        self.world.with(|world| {
            let balancer = world.balancers().last().unwrap().clone();
            let clones = world.droplets().filter(|d| d.name.starts_with("web0"));
            let seen = |d: &dropscale::simulator::Droplet| SeenClone {
                name: d.name.clone(),
                status: d.status(),
                attached: balancer.members.contains_key(&d.id),
                tags: d
                    .tags
                    .iter()
                    .filter(|tag| *tag != OWNERSHIP && !tag.starts_with("dropscale-log:"))
                    .cloned()
                    .collect(),
            };
            let mut clones: Vec<SeenClone> = clones.map(seen).collect();
            clones.sort_by(|a, b| a.name.cmp(&b.name));
            clones
        })
    }

    pub fn names(&self) -> Vec<String> {
        self.clones().into_iter().map(|clone| clone.name).collect()
    }

    pub fn count(&self) -> usize {
        self.world.with(|world| world.droplets_tagged("web").len())
    }

    /// The tags of operations in the account, without cooldown tags.
    pub fn traces(&self) -> Vec<String> {
        let is_ours = |tag: &str| tag.starts_with("dropscale:") && tag != OWNERSHIP;
        self.world.with(|w| {
            w.tags().into_iter().map(|(tag, _)| tag.to_owned()).filter(|t| is_ours(t)).collect()
        })
    }

    pub fn failure_tags(&self) -> Vec<String> {
        self.world.with(|world| {
            let tags = world.tags().into_iter().map(|(tag, _)| tag.to_owned());
            tags.filter(|tag| tag.starts_with("dropscale-failed:")).collect()
        })
    }

    pub fn cooldown_tags(&self) -> Vec<CooldownTag> {
        self.world.with(|w| {
            w.tags().into_iter().filter_map(|(tag, _)| CooldownTag::parse("web", tag)).collect()
        })
    }

    /// The requests that changed something, as `METHOD path`.
    pub fn mutations(&self) -> Vec<String> {
        let request = |call: &Call| format!("{} {}", call.method, call.path);
        changes(self.world.with(|world| world.log().iter().map(request).collect()))
    }

    /// How many droplets were requested.
    pub fn creates(&self) -> usize {
        self.mutations().iter().filter(|m| *m == "POST /v2/droplets").count()
    }

    pub fn calls(&self) -> usize {
        self.world.with(|world| world.log().len())
    }

    /// Lets the call with this number, from 1, fail in this way.
    pub fn fail(&self, number: u64, fault: ApiFault) {
        self.world.with(|world| {
            world.inject(
                move |call| if call.number == number { fault.clone() } else { ApiFault::None },
            );
        });
    }

    /// Puts a tag on the base droplet.
    pub fn tag_base(&self, tag: &str) {
        self.world.with(|world| {
            let base = world.droplets().find(|d| d.name == "web-base").unwrap().id;
            world.create_tag(tag).unwrap();
            world.tag_droplet(tag, base).unwrap();
        });
    }

    /// Runs an operation and kills it at the call with this number: before it is sent, or after it
    /// succeeded.
    pub async fn kill_at(
        &self,
        number: u64,
        done_before: bool,
        operation: impl Future<Output = OperationState>,
    ) {
        let (killer, mut victim) = tokio::sync::watch::channel(false);
        self.world.with(|world| {
            world.inject(move |call| {
                if call.number == number {
                    killer.send_replace(true);
                    return if done_before {
                        ApiFault::ResponseLost
                    } else {
                        ApiFault::ConnectionLost
                    };
                }
                ApiFault::None
            });
        });
        tokio::select! {
            biased;
            // The request itself is completed before this is polled again.
            _ = victim.wait_for(|killed| *killed) => {}
            _ = operation => {}
        }
    }

    /// Runs an operation whose machine freezes during the first call that `is_last` accepts, until
    /// its lock is too old for a change. The lock cannot be renewed afterwards. The scenario needs
    /// [`LATENCY`], because otherwise the operation cannot be stopped within a call.
    pub async fn lose_lock_during(
        &self,
        mut is_last: impl FnMut(&Call) -> bool + Send + 'static,
        operation: impl Future<Output = OperationState>,
    ) -> OperationState {
        let (freezer, mut frozen) = tokio::sync::watch::channel(false);
        self.world.with(|world| {
            world.inject(move |call| {
                if is_last(call) {
                    freezer.send_replace(true);
                }
                let is_lock =
                    call.method == "POST" && call.path.starts_with("/v2/tags/dropscale:claim");
                if is_lock && *freezer.borrow() { ApiFault::ConnectionLost } else { ApiFault::None }
            });
        });

        let mut operation = Box::pin(operation);
        tokio::select! {
            biased;
            _ = frozen.wait_for(|frozen| *frozen) => {}
            end = &mut operation => panic!("the call was never made: {end:#?}"),
        }
        tokio::time::sleep(Lock::LEASE * 2 / 3).await;
        operation.await
    }

    /// Checks what must be true when nothing is running any more.
    pub fn check_settled(&self, context: &str) {
        let clones = self.clones();
        for clone in &clones {
            assert!(clone.attached, "{context}: {clone:?} is paid for and serves nobody");
            assert_eq!(clone.status, "active", "{context}: {clone:?}");
            assert_eq!(clone.tags, ["web"], "{context}: {clone:?} is not settled");
        }
        assert!(self.count() <= self.policy.max, "{context}: above the maximum");
        assert!(
            !self.world.with(|world| world.droplets().all(|d| d.name != "web-base")),
            "{context}: no base"
        );
        let strangers: Vec<String> = self.traces();
        let is_needed = |tag: &str| tag.starts_with("dropscale:backoff:") || tag == PROTECT_TAG;
        let left = strangers.iter().filter(|tag| !is_needed(tag));
        assert_eq!(left.collect::<Vec<_>>(), Vec::<&String>::new(), "{context}: tags are left");
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SeenClone {
    pub name: String,
    pub status: &'static str,
    pub attached: bool,
    pub tags: Vec<String>,
}

/// An operation that a person has confirmed.
pub fn by_hand(change: Change) -> Operation {
    Operation::requested(change)
}

/// An operation of autoscaling, whatever its decision was.
pub fn automatic(change: Change) -> Operation {
    let seen = Observation::empty(Timestamp::from_second(EPOCH).unwrap());
    let decision = decide(&seen, &scenario("").cluster_spec(), &policy());
    Operation { change, origin: Origin::Autoscaling { decision: Arc::new(decision), why: None } }
}

pub fn pending(seconds_ago: i64) -> OperationTag {
    let at = Timestamp::from_second(EPOCH - seconds_ago).unwrap();
    OperationTag { at, nonce: Nonce::new(0xdead) }
}

fn policy() -> Policy {
    Policy {
        min: 1,
        max: 4,
        scaling_interval: Duration::from_secs(120),
        scale_up: BTreeMap::from([(Metric::Load, 0.7)]),
        scale_down: BTreeMap::from([(Metric::Load, 0.3)]),
        stale_after: Duration::from_secs(600),
        ..Policy::default()
    }
}
