//! The workers of a queue on simulated droplets, in virtual time. They answer the user's programs `drain`, `check` and `count`.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::ClusterSpec;
use dropscale::hook::{HookCall, HookError, Hooks};
use dropscale::simulator::{Call, SharedWorld, World};
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep_until};

use super::lock;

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
    (spec.clone.drain, spec.clone.check) = (vec!["drain".to_owned()], vec!["check".to_owned()]);
}

impl Queue {
    /// Records a request that stops a busy droplet. Every droplet is busy until it has drained.
    pub fn before_call(&mut self, call: &Call, world: &World) {
        let Some(id) = stopped_clone(call, world) else { return };
        if self.idle_at.get(&id).is_none_or(|idle_at| *idle_at > Instant::now()) {
            self.killed.push(format!("{} {}", call.method, call.path));
        }
    }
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

    async fn answer(self, call: HookCall) -> Result<String, HookError> {
        let exit = |code| Err(HookError::Failed { code: Some(code), text: format!("exit status: {code}") });
        let id =
            call.variables.iter().find(|(name, _)| *name == "DROPSCALE_DROPLET_ID").map(|(_, id)| id.parse().unwrap());
        let program = call.words[0].as_str();
        let is_frozen = id.is_some_and(|id| lock(&self.queue).frozen.contains(&id));
        if is_frozen || lock(&self.queue).broken.contains(&program) {
            return exit(255);
        }
        match (program, id) {
            ("count", _) => Ok(lock(&self.queue).backlog.clone()),
            ("check", Some(id)) => {
                let works =
                    |world: &mut World| world.droplet(id).is_ok_and(|it| it.status() == "active" && !it.unhealthy);
                if self.world.with(works) { Ok(String::new()) } else { exit(1) }
            }
            ("drain", Some(id)) => {
                let (idle_at, waits) = {
                    let queue = &mut *lock(&self.queue);
                    (*queue.idle_at.entry(id).or_insert(Instant::now() + queue.job_time), queue.waits)
                };
                if waits {
                    sleep_until(idle_at.min(Instant::now() + call.limit)).await;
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
