//! The SSH servers of simulated droplets, in virtual time. As on real ones, the key comes late,
//! cloud-init holds the lock of apt, connections drop, and a hook goes on when nobody waits for it
//! any more.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use fastrand::Rng;
use futures::FutureExt;
use futures::future::{BoxFuture, pending};
use tokio::time::{sleep, timeout};

use super::SharedWorld;
use crate::io::hook::{
    CloneCall, CloneHooks, HookCall, HookCommand, HookEnd, HookError, Hooks, WAIT_FOR_CLOUD_INIT,
};
use crate::io::ssh::{LoginPauses, Purpose, SshError};
use crate::model::cluster::{Droplet, DropletId, Nonce};

/// The exit code of apt while another program has its lock.
const LOCKED: i32 = 100;

/// What happens on a droplet, in times since its boot.
#[derive(Debug, Clone, Default)]
pub struct FirstMinute {
    /// Until then, `sshd` refuses the key.
    pub key_after: Duration,
    /// When cloud-init has finished.
    pub cloud_init: Duration,
    /// Connections drop at the start of each, and no new one works until its end.
    pub outages: Vec<Range<Duration>>,
    /// How long each run of `clone.prepare` takes.
    pub preparation: Duration,
    /// The exit code of such a run.
    pub exit_code: i32,
}

impl FirstMinute {
    /// Chooses faults that each pass within two minutes, and sometimes a preparation that outlives
    /// this timeout.
    pub fn random(rng: &mut Rng, timeout: Duration) -> Self {
        let mut maybe =
            |longest_s| Duration::from_secs(if rng.bool() { rng.u64(0..longest_s) } else { 0 });
        let (key_after, cloud_init) = (maybe(120), maybe(90));
        let mut outages = Vec::new();
        // Whoever was refused has logged in by then, so that two faults are never one long one.
        let mut start = if key_after.is_zero() {
            Duration::ZERO
        } else {
            key_after * 3 + Duration::from_secs(20)
        };
        for _ in 0..3 {
            start += maybe(300);
            let end = start + Duration::from_secs(1) + maybe(119);
            outages.push(start..end);
            start = end + Duration::from_secs(180);
        }
        let share = if rng.u8(0..6) == 0 { 1.1 + rng.f64() * 2.0 } else { rng.f64() * 0.9 };
        Self { key_after, cloud_init, outages, preparation: timeout.mul_f64(share), exit_code: 0 }
    }
}

/// What has happened on the servers. Times are in milliseconds since 1970.
#[derive(Debug, Default)]
pub struct ServerLog {
    /// For each droplet, the mark and the end of each run of `clone.prepare`.
    pub preparations: BTreeMap<u64, Vec<(Option<Nonce>, i64)>>,
    /// For each client and droplet, when the last attempt has ended, and whether the connection has
    /// failed it.
    pub last_attempts: BTreeMap<(u32, u64), (i64, bool)>,
    /// The logins that were refused.
    pub refusals: u64,
    /// The connections that dropped while a command ran.
    pub drops: u64,
    /// The runs that outlived their timeout.
    pub overruns: u64,
}

#[derive(Clone)]
pub struct SshServers {
    world: SharedWorld,
    first_minute: Arc<dyn Fn(u64) -> FirstMinute + Send + Sync>,
    log: Arc<Mutex<ServerLog>>,
}

impl SshServers {
    /// `first_minute` gets the ID of a droplet.
    pub fn new(
        world: &SharedWorld,
        first_minute: impl Fn(u64) -> FirstMinute + Send + Sync + 'static,
    ) -> Self {
        Self { world: world.clone(), first_minute: Arc::new(first_minute), log: Arc::default() }
    }

    /// Returns what has happened so far.
    pub fn log(&self) -> MutexGuard<'_, ServerLog> {
        self.log.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the hooks of a process. `programs` answers all but `clone.prepare`, wherever they
    /// run.
    pub fn client(
        &self,
        number: u32,
        settings: CloneHooks,
        programs: Arc<dyn Hooks>,
    ) -> Arc<dyn Hooks> {
        Arc::new(Client {
            servers: self.clone(),
            number,
            settings,
            programs,
            pauses: Arc::default(),
        })
    }

    fn now_ms(&self) -> i64 {
        self.world.with(|world| world.now_ms())
    }

    /// Returns the time since the first boot, if the droplet is on.
    fn age(&self, id: u64) -> Option<Duration> {
        self.world.with(|world| {
            let droplet = world.droplet(id).ok().filter(|droplet| droplet.is_on())?;
            let creation =
                world.all_actions().find(|action| action.droplet == id && action.kind == "create");
            let booted_at_ms =
                creation.and_then(|action| action.completed_at_ms).unwrap_or(droplet.created_at_ms);
            Some(Duration::from_millis(
                u64::try_from(world.now_ms() - booted_at_ms).unwrap_or_default(),
            ))
        })
    }

    /// Returns the droplet's age.
    fn log_in(&self, id: u64, minute: &FirstMinute) -> Result<Duration, SshError> {
        let age =
            self.age(id).filter(|age| !minute.outages.iter().any(|outage| outage.contains(age)));
        let age = age.ok_or_else(|| SshError::Connection("connection refused".to_owned()))?;
        if age < minute.key_after {
            self.log().refusals += 1;
            return Err(SshError::Refused("permission denied".to_owned()));
        }
        Ok(age)
    }

    /// Starts `clone.prepare`, and returns how long it takes and its exit code.
    fn start_preparation(
        &self,
        call: &CloneCall,
        minute: &FirstMinute,
        age: Duration,
    ) -> (Duration, i32) {
        let (now_ms, log) = (self.now_ms(), &mut *self.log());
        let runs = log.preparations.entry(call.droplet.id.0).or_default();
        if age < minute.cloud_init || runs.iter().any(|(_, end_ms)| *end_ms > now_ms) {
            return (Duration::ZERO, LOCKED);
        }
        let time_ms = i64::try_from(minute.preparation.as_millis()).unwrap_or(i64::MAX);
        runs.push((call.mark.clone(), now_ms.saturating_add(time_ms)));
        log.overruns += u64::from(minute.preparation > call.limit);
        (minute.preparation, minute.exit_code)
    }
}

/// One process of dropscale. It keeps the same pauses between logins as with real servers.
#[derive(Clone)]
struct Client {
    servers: SshServers,
    number: u32,
    settings: CloneHooks,
    programs: Arc<dyn Hooks>,
    pauses: Arc<LoginPauses>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}", self.number)
    }
}

impl Client {
    /// Logs in, and runs a command until it ends or the connection drops. It gets the droplet's
    /// age.
    async fn connect<T, F: Future<Output = Result<T, HookError>>>(
        &self,
        id: DropletId,
        command: impl FnOnce(FirstMinute, Duration) -> F,
    ) -> Result<T, HookError> {
        let minute = (self.servers.first_minute)(id.0);
        let login = async { Ok(self.servers.log_in(id.0, &minute)?) };
        let result = match self.pauses.attempt((id, "root"), Purpose::Hook, login).await {
            Ok(age) => {
                let left =
                    minute.outages.iter().filter_map(|outage| outage.start.checked_sub(age)).min();
                let outage = async {
                    if let Some(left) = left { sleep(left).await } else { pending().await }
                };
                tokio::select! {
                    biased;
                    result = command(minute, age) => result,
                    () = outage => {
                        self.servers.log().drops += 1;
                        Err(HookError::ConnectionLost)
                    }
                }
            }
            Err(error) => Err(error.into()),
        };
        let attempt =
            (self.servers.now_ms(), result.as_ref().is_err_and(HookError::is_of_connection));
        self.servers.log().last_attempts.insert((self.number, id.0), attempt);
        result
    }

    async fn run_line(
        &self,
        line: &str,
        call: &CloneCall,
        minute: FirstMinute,
        age: Duration,
    ) -> Result<(), HookError> {
        let (time, code) = if line == WAIT_FOR_CLOUD_INIT {
            // As after a warning.
            (minute.cloud_init.saturating_sub(age), 2)
        } else if self
            .settings
            .prepare
            .as_ref()
            .is_some_and(|preparation| preparation.command == call.command)
        {
            self.servers.start_preparation(call, &minute, age)
        } else {
            return self.programs.run(call.here(&[line.to_owned()])).await.map(drop);
        };
        timeout(call.limit, sleep(time)).await.map_err(|_| HookError::TimedOut)?;
        if code == 0 {
            Ok(())
        } else {
            Err(HookError::Failed { code: Some(code), text: format!("exit code {code}") })
        }
    }
}

impl Hooks for Client {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.programs.run(call)
    }

    fn of_cluster(&self, _: &str) -> CloneHooks {
        self.settings.clone()
    }

    fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        let (client, id, mark) = (self.clone(), droplet.id, Some(mark.clone()));
        Box::pin(async move {
            let find = |_, _| async {
                let (now_ms, log) = (client.servers.now_ms(), client.servers.log());
                Ok(log
                    .preparations
                    .get(&id.0)
                    .into_iter()
                    .flatten()
                    .any(|run| run.0 == mark && run.1 > now_ms))
            };
            client.connect(id, find).await
        })
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let (client, HookCommand::Remote(line)) = (self.clone(), call.command.clone()) else {
            return self.programs.run_for(call);
        };
        async move {
            let result = client
                .connect(call.droplet.id, |minute, age| client.run_line(&line, &call, minute, age))
                .await;
            result.map(|()| String::new()).into()
        }
        .boxed()
    }
}
