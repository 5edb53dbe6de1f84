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
use crate::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks, WAIT_FOR_CLOUD_INIT};
use crate::io::ssh::{LoginPauses, Purpose, SshError};
use crate::model::cluster::{Droplet, DropletId, HookCommand, Nonce, Preparation};

/// The exit code of apt while another program has its lock.
const LOCKED: i32 = 100;
/// The exit code of cloud-init when it has finished with a warning.
const CLOUD_INIT_WARNING: i32 = 2;

/// What happens on a droplet, in times since its boot.
#[derive(Debug, Clone, Default)]
pub struct FirstMinute {
    /// How long after the boot `sshd` refuses the key.
    pub key_after: Duration,
    /// When cloud-init has finished.
    pub cloud_init: Duration,
    /// The network outages, in which open connections drop and new ones fail.
    pub outages: Vec<Range<Duration>>,
    /// How long each run of `clone.prepare` takes.
    pub preparation: Duration,
    /// The exit code of `clone.prepare`.
    pub exit_code: i32,
}

impl FirstMinute {
    /// Chooses faults that each pass within two minutes, and sometimes a preparation that outlives
    /// this timeout.
    pub fn random(rng: &mut Rng, timeout: Duration) -> Self {
        let key_after = random_delay(rng, 120);
        let cloud_init = random_delay(rng, 90);

        let outages = Self::random_outages(rng, key_after);

        let outlives_timeout = rng.u8(0..6) == 0;
        let share = if outlives_timeout { 1.1 + rng.f64() * 2.0 } else { rng.f64() * 0.9 };
        Self { key_after, cloud_init, outages, preparation: timeout.mul_f64(share), exit_code: 0 }
    }

    /// Chooses three outages of up to two minutes, at least three minutes apart.
    fn random_outages(rng: &mut Rng, key_after: Duration) -> Vec<Range<Duration>> {
        let mut outages = Vec::new();
        // The first outage starts after a refused client has logged in, so that two faults never
        // add up to one long one.
        let mut earliest_start = if key_after.is_zero() {
            Duration::ZERO
        } else {
            key_after * 3 + Duration::from_secs(20)
        };
        for _ in 0..3 {
            let start = earliest_start + random_delay(rng, 300);
            let end = start + Duration::from_secs(1) + random_delay(rng, 119);
            outages.push(start..end);
            earliest_start = end + Duration::from_secs(180);
        }
        outages
    }
}

/// Returns no delay in half of the cases.
fn random_delay(rng: &mut Rng, longest_s: u64) -> Duration {
    if rng.bool() { Duration::from_secs(rng.u64(0..longest_s)) } else { Duration::ZERO }
}

/// Waits until the next outage of a droplet of this age starts, which may be never.
async fn next_outage(outages: &[Range<Duration>], age: Duration) {
    match outages.iter().filter_map(|outage| outage.start.checked_sub(age)).min() {
        Some(time_left) => sleep(time_left).await,
        None => pending().await,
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
    /// Creates the servers. `first_minute` returns the faults of the droplet with a given ID.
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
        preparation: Option<Preparation>,
        programs: Arc<dyn Hooks>,
    ) -> Arc<dyn Hooks> {
        Arc::new(Client {
            servers: self.clone(),
            number,
            preparation,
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

    /// Simulates a login, and returns the droplet's age if it succeeds.
    fn log_in(&self, id: u64, minute: &FirstMinute) -> Result<Duration, SshError> {
        let unreachable = || SshError::Connection("connection refused".to_owned());
        let age = self.age(id).ok_or_else(unreachable)?;
        if minute.outages.iter().any(|outage| outage.contains(&age)) {
            return Err(unreachable());
        }
        if age < minute.key_after {
            self.log().refusals += 1;
            return Err(SshError::Refused("permission denied".to_owned()));
        }
        Ok(age)
    }

    fn is_preparing(&self, id: DropletId, mark: &Nonce) -> bool {
        let now_ms = self.now_ms();
        let log = self.log();
        let Some(runs) = log.preparations.get(&id.0) else { return false };
        runs.iter().any(|(run_mark, end_ms)| run_mark.as_ref() == Some(mark) && *end_ms > now_ms)
    }

    /// Starts `clone.prepare`, and returns how long it takes and its exit code.
    fn start_preparation(
        &self,
        call: &CloneCall,
        minute: &FirstMinute,
        age: Duration,
    ) -> (Duration, i32) {
        let now_ms = self.now_ms();
        let mut log = self.log();
        let runs = log.preparations.entry(call.droplet.id.0).or_default();
        let is_still_running = runs.iter().any(|(_, end_ms)| *end_ms > now_ms);
        if age < minute.cloud_init || is_still_running {
            return (Duration::ZERO, LOCKED);
        }

        let time_ms = i64::try_from(minute.preparation.as_millis()).unwrap_or(i64::MAX);
        runs.push((call.mark.clone(), now_ms.saturating_add(time_ms)));
        if minute.preparation > call.limit {
            log.overruns += 1;
        }
        (minute.preparation, minute.exit_code)
    }
}

/// One process of dropscale. It keeps the same pauses between logins as with real servers.
#[derive(Clone)]
struct Client {
    servers: SshServers,
    number: u32,
    preparation: Option<Preparation>,
    programs: Arc<dyn Hooks>,
    pauses: Arc<LoginPauses>,
}

impl fmt::Debug for Client {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "client {}", self.number)
    }
}

impl Client {
    /// Logs in, and runs a command until it ends or the connection drops. `command` gets the
    /// droplet's age.
    async fn connect<T, F: Future<Output = Result<T, HookError>>>(
        &self,
        id: DropletId,
        command: impl FnOnce(FirstMinute, Duration) -> F,
    ) -> Result<T, HookError> {
        let minute = (self.servers.first_minute)(id.0);
        let login = async { Ok(self.servers.log_in(id.0, &minute)?) };
        let result = match self.pauses.attempt((id, "root"), Purpose::Hook, login).await {
            Ok(age) => {
                tokio::select! {
                    biased;
                    result = command(minute.clone(), age) => result,
                    () = next_outage(&minute.outages, age) => {
                        self.servers.log().drops += 1;
                        Err(HookError::ConnectionLost)
                    }
                }
            }
            Err(error) => Err(error.into()),
        };

        let ended_at_ms = self.servers.now_ms();
        let connection_failed = result.as_ref().is_err_and(HookError::is_of_connection);
        self.servers
            .log()
            .last_attempts
            .insert((self.number, id.0), (ended_at_ms, connection_failed));
        result
    }

    async fn run_line(
        &self,
        line: &str,
        call: &CloneCall,
        minute: FirstMinute,
        age: Duration,
    ) -> Result<(), HookError> {
        let preparation = self.preparation.as_ref();
        let is_preparation = preparation.is_some_and(|hook| hook.command == call.command);
        let (time, code) = if line == WAIT_FOR_CLOUD_INIT {
            (minute.cloud_init.saturating_sub(age), CLOUD_INIT_WARNING)
        } else if is_preparation {
            self.servers.start_preparation(call, &minute, age)
        } else {
            return self.programs.run(call.here(&[line.to_owned()])).await.map(drop);
        };

        timeout(call.limit, sleep(time)).await.map_err(|_| HookError::TimedOut)?;
        if code == 0 {
            Ok(())
        } else {
            Err(HookError::Failed {
                code: Some(code),
                text: format!("exit code {code}"),
                is_silent: false,
            })
        }
    }
}

impl Hooks for Client {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        self.programs.run(call)
    }

    fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        let client = self.clone();
        let id = droplet.id;
        let mark = mark.clone();
        Box::pin(async move {
            let check = |_, _| async { Ok(client.servers.is_preparing(id, &mark)) };
            client.connect(id, check).await
        })
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let HookCommand::Remote(line) = call.command.clone() else {
            return self.programs.run_for(call);
        };
        let client = self.clone();
        async move {
            let result = client
                .connect(call.droplet.id, |minute, age| client.run_line(&line, &call, minute, age))
                .await;
            result.map(|()| String::new()).into()
        }
        .boxed()
    }
}
