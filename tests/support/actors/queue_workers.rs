//! The workers of a queue on simulated droplets, in virtual time. They answer the user's programs
//! `drain`, `check` and `count`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, HookCommand};
use dropscale::io::hook::{HookCall, HookError, Hooks};
use dropscale::simulator::{Call, Droplet, SharedWorld, SshServers, World};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until};

use super::lock;

/// The actions after which a droplet takes jobs again.
const BOOTS: [&str; 3] = ["power_on", "reboot", "power_cycle"];

/// What tests change and check.
#[derive(Default)]
pub struct Queue {
    /// How long the last job runs after the first call of `drain`.
    pub job_time: Duration,
    /// Whether `drain` waits for that, instead of saying that the droplet is busy.
    pub waits: bool,
    /// The programs that fail.
    pub broken: Vec<&'static str>,
    /// The droplets on which every program fails.
    pub frozen: Vec<u64>,
    /// What `count` prints.
    pub backlog: String,
    /// When each draining droplet becomes idle.
    pub idle_at: BTreeMap<u64, Instant>,
    /// When each droplet has last started to take jobs again, in milliseconds since 1970.
    pub started_at: BTreeMap<u64, i64>,
    /// How long controllers may not know that a worker was started again.
    pub unnoticed: Duration,
    /// Each run of `clone.prepare` on them ends by starting the worker.
    pub servers: Option<SshServers>,
    /// When `drain` has stopped each droplet from taking jobs, in milliseconds since 1970.
    pub stopped_at: BTreeMap<u64, i64>,
    /// The requests that have interrupted jobs.
    pub killed: Vec<String>,
}

#[derive(Clone)]
pub struct Workers {
    world: SharedWorld,
    pub queue: Arc<Mutex<Queue>>,
}

impl fmt::Debug for Workers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Workers")
    }
}

/// Turns a cluster into one without a load balancer.
pub fn use_workers(spec: &mut ClusterSpec) {
    spec.load_balancer = String::new();
    spec.clone.drain = Some(local("drain"));
    spec.clone.check = Some(local("check"));
}

/// Returns a hook that runs this program on this machine.
pub fn local(program: &str) -> HookCommand {
    HookCommand::Local(vec![program.to_owned()])
}

impl Queue {
    /// Records a request that stops a busy droplet. Every droplet is busy until it has drained.
    pub fn before_call(&mut self, call: &Call, world: &World) {
        let Some(id) = stopped_clone(call, world) else { return };
        self.follow_boot(id, world);
        let is_unnoticed =
            |at: &i64| u128::try_from(world.now_ms() - at).unwrap() < self.unnoticed.as_millis();
        let is_busy = self.idle_at.get(&id).is_none_or(|idle_at| *idle_at > Instant::now());
        if (is_busy && !self.started_at.get(&id).is_some_and(is_unnoticed))
            || self.is_started_by_hook(id)
        {
            self.killed.push(format!("{} {}", call.method, call.path));
        }
    }

    /// Returns true if a run of `clone.prepare` has ended after the last `drain`, or has not ended.
    fn is_started_by_hook(&self, id: u64) -> bool {
        let ends = |servers: &SshServers| {
            servers.log().preparations.get(&id)?.iter().map(|(_, end)| *end).max()
        };
        self.servers.as_ref().and_then(ends) > self.stopped_at.get(&id).copied()
    }

    /// Lets a droplet take jobs again.
    pub fn start_again(&mut self, id: u64, world: &World) {
        if self.idle_at.remove(&id).is_some() {
            self.started_at.insert(id, world.now_ms());
        }
    }

    /// A droplet that has booted takes jobs again.
    fn follow_boot(&mut self, id: u64, world: &World) {
        let boots = world
            .all_actions()
            .filter(|action| action.droplet == id && BOOTS.contains(&action.kind));
        let last = boots
            .filter_map(|action| action.completed_at_ms)
            .filter(|at| *at <= world.now_ms())
            .max();
        if let Some(at) = last.filter(|at| self.started_at.get(&id) < Some(at)) {
            self.idle_at.remove(&id);
            self.started_at.insert(id, at);
        }
    }
}

/// Returns true if `clone.check` succeeds for a droplet, unless the program itself is broken.
pub fn passes_check(droplet: &Droplet) -> bool {
    droplet.is_on() && !droplet.unhealthy
}

/// Returns the running droplet that a request shuts down or deletes.
fn stopped_clone(call: &Call, world: &World) -> Option<u64> {
    let rest = call.path.strip_prefix("/v2/droplets/").filter(|_| call.method != "GET")?;
    let droplet = world.droplet(rest.trim_end_matches("/actions").parse().ok()?).ok()?;
    let is_snapshot = call.method == "POST" && droplet.name == world.scenario().cluster.base;
    (droplet.status() == "active" && !is_snapshot).then_some(droplet.id)
}

impl Workers {
    pub fn new(world: &SharedWorld, queue: Queue) -> Self {
        Self { world: world.clone(), queue: Arc::new(Mutex::new(queue)) }
    }

    /// Returns when a droplet is idle, or `None` if it cannot be reached.
    fn stop_taking_jobs(&self, id: u64) -> Option<Instant> {
        self.world.with(|world| {
            let queue = &mut *lock(&self.queue);
            queue.follow_boot(id, world);
            let is_on = world.droplet(id).is_ok_and(Droplet::is_on);
            queue.stopped_at.extend(is_on.then(|| (id, world.now_ms())));
            is_on.then(|| *queue.idle_at.entry(id).or_insert(Instant::now() + queue.job_time))
        })
    }

    async fn answer(self, call: HookCall) -> Result<String, HookError> {
        let exit = |code| {
            Err(HookError::Failed {
                code: Some(code),
                text: format!("exit status: {code}"),
                is_silent: false,
            })
        };
        let id = call
            .variables
            .iter()
            .find(|(name, _)| *name == "DROPSCALE_DROPLET_ID")
            .map(|(_, id)| id.parse().unwrap());
        let program = call.words[0].as_str();
        let is_frozen = id.is_some_and(|id| lock(&self.queue).frozen.contains(&id));
        if is_frozen || lock(&self.queue).broken.contains(&program) {
            return exit(255);
        }
        match (program, id) {
            ("count", _) => Ok(lock(&self.queue).backlog.clone()),
            ("check", Some(id)) => {
                if self.world.with(|world| world.droplet(id).is_ok_and(passes_check)) {
                    Ok(String::new())
                } else {
                    exit(1)
                }
            }
            ("drain", Some(id)) => {
                let Some(idle_at) = self.stop_taking_jobs(id) else { return exit(255) };
                let waits = lock(&self.queue).waits;
                if waits {
                    sleep_until(idle_at.min(Instant::now() + call.limit)).await;
                    // A restart has cut the connection.
                    if self.stop_taking_jobs(id) != Some(idle_at) {
                        return exit(255);
                    }
                }
                match (idle_at <= Instant::now(), waits) {
                    (true, _) => Ok(String::new()),
                    (false, true) => Err(HookError::TimedOut),
                    (false, false) => exit(75),
                }
            }
            _ => Err(HookError::CannotRun("No such file or directory".to_owned())),
        }
    }
}

impl Hooks for Workers {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Box::pin(self.clone().answer(call))
    }
}
