//! The simulated DigitalOcean API on a local port, for tests that run the program.

use std::cell::Cell;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use dropscale::cloud::{Clock, SystemClock};
use dropscale::simulator::{Scenario, SharedWorld, World, http};
use jiff::{SignedDuration, Timestamp};
use regex::Regex;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpListener;
use tokio::sync::oneshot;

use crate::poll;
pub use crate::support::common::{changes, scenario};
use crate::support::request_log;

/// A clock that only moves when a test advances it.
#[derive(Debug)]
pub struct ManualClock {
    now_ms: AtomicI64,
}

impl ManualClock {
    pub fn starting_at(epoch_seconds: i64) -> Arc<Self> {
        Arc::new(Self { now_ms: AtomicI64::new(epoch_seconds * 1000) })
    }

    pub fn advance(&self, time: Duration) {
        self.now_ms.fetch_add(i64::try_from(time.as_millis()).unwrap(), Ordering::SeqCst);
    }
}

impl Clock for ManualClock {
    fn now(&self) -> Timestamp {
        Timestamp::from_millisecond(self.now_ms.load(Ordering::SeqCst)).unwrap()
    }
}

/// A clock that runs like the system's, and that a test can put forward.
#[derive(Debug)]
pub struct SkippingClock {
    offset_ms: AtomicI64,
}

impl SkippingClock {
    pub fn late_by(time: Duration) -> Arc<Self> {
        Arc::new(Self { offset_ms: AtomicI64::new(-i64::try_from(time.as_millis()).unwrap()) })
    }

    pub fn skip(&self, time: Duration) {
        self.offset_ms.fetch_add(i64::try_from(time.as_millis()).unwrap(), Ordering::SeqCst);
    }
}

impl Clock for SkippingClock {
    fn now(&self) -> Timestamp {
        Timestamp::now() + SignedDuration::from_millis(self.offset_ms.load(Ordering::SeqCst))
    }
}

/// The time of a boot or a snapshot that only ends when the test skips it. It is shorter than
/// `metrics_silent`, which counts from the start of a creation.
pub const SKIPPED_TIME: Duration = Duration::from_secs(300);

/// A simulated account and its API, which runs until this is dropped.
pub struct Api {
    pub url: String,
    pub world: SharedWorld,
    _shutdown: oneshot::Sender<()>,
}

impl Api {
    /// Serves the account of [`scenario`].
    pub fn new(clones: u32, load: f64) -> Self {
        Self::of(&scenario(clones, load))
    }

    /// Serves the account of a scenario.
    pub fn of(scenario: &Scenario) -> Self {
        Self::serve(SharedWorld::new(scenario, 1, Arc::new(SystemClock)).unwrap())
    }

    /// Serves an account whose clock is late, until the test skips [`SKIPPED_TIME`].
    pub fn with_late_clock(scenario: &Scenario) -> (Self, Arc<SkippingClock>) {
        let clock = SkippingClock::late_by(SKIPPED_TIME);
        (Self::serve(SharedWorld::new(scenario, 1, clock.clone()).unwrap()), clock)
    }

    /// Like [`Self::new`], but the creation of a droplet takes [`SKIPPED_TIME`].
    pub fn with_slow_creation(clones: u32, load: f64) -> (Self, Arc<SkippingClock>) {
        let mut scenario = scenario(clones, load);
        scenario.boot.time = SKIPPED_TIME;
        scenario.boot.jitter = 0.0;
        Self::with_late_clock(&scenario)
    }

    /// Serves an account and records all requests.
    pub fn serve(world: SharedWorld) -> Self {
        raise_limit_of_open_files();
        world.with(World::keep_log);
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let (shutdown, is_shut_down) = oneshot::channel::<()>();
        let served = world.clone();
        // On a thread of its own, so that no request waits for those of another test.
        std::thread::spawn(move || {
            let runtime =
                tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
            let shutdown = async move { drop(is_shut_down.await) };
            runtime.block_on(async {
                http::serve(served, TcpListener::from_std(listener).unwrap(), shutdown).await
            })
        });
        Self { url, world, _shutdown: shutdown }
    }

    pub fn id(&self, name: &str) -> u64 {
        self.world.with(|world| world.droplets().find(|droplet| droplet.name == name).unwrap().id)
    }

    /// Adds a tag to a droplet without the API.
    pub fn tag(&self, name: &str, tag: &str) {
        let id = self.id(name);
        self.world.with(|world| {
            world.create_tag(tag).unwrap();
            world.tag_droplet(tag, id).unwrap();
        });
    }

    /// Gives the base droplet a learned limit of 45 requests a second, and returns its tag.
    pub fn store_limit(&self) -> String {
        let now = jiff::Timestamp::now().as_second();
        let tag = format!("dropscale-full:web:{}:{}:45:adds:s-1vcpu-2gb", now - 30, now + 3600);
        self.tag("base", &tag);
        tag
    }

    /// Returns a droplet's tags with this prefix.
    pub fn tags(&self, name: &str, prefix: &str) -> Vec<String> {
        let id = self.id(name);
        self.world.with(|world| {
            let tags = world.droplet(id).unwrap().tags.iter();
            tags.filter(|tag| tag.starts_with(prefix)).cloned().collect()
        })
    }

    /// Returns the names of all droplets, oldest first.
    pub fn droplets(&self) -> Vec<String> {
        self.world.with(|world| world.droplets().map(|droplet| droplet.name.clone()).collect())
    }

    /// Returns the names of the droplets behind the load balancer.
    pub fn members(&self) -> Vec<String> {
        self.world.with(|world| {
            let members = world.balancers().last().unwrap().members.keys();
            members.map(|id| world.droplet(*id).unwrap().name.clone()).collect()
        })
    }

    /// Returns all requests so far, such as `GET /v2/droplets`.
    pub fn requests(&self) -> Vec<String> {
        self.world.with(|world| {
            world.log().iter().map(|call| format!("{} {}", call.method, call.path)).collect()
        })
    }

    /// Waits until the program has released its lock, and only waits for the creation of a clone.
    pub fn wait_for_handover(&self, clone: &str) {
        poll::until("new clone", || self.droplets().iter().any(|name| name == clone));
        poll::until("handover", || !self.tags(clone, "dropscale:adding:").is_empty());
        poll::until("end of the lock", || self.tags("base", "dropscale:claim:").is_empty());
    }

    /// Returns true if no request tried to change anything.
    pub fn is_unchanged(&self) -> bool {
        changes(self.requests()).is_empty()
    }
}

/// The servers of many tests run at once, and macOS only allows 256 files unless a program asks for
/// more.
fn raise_limit_of_open_files() {
    let limit = getrlimit(Resource::Nofile);
    let wanted = limit.maximum.map_or(8192, |hard| hard.min(8192));
    setrlimit(
        Resource::Nofile,
        Rlimit { current: limit.current.map(|soft| soft.max(wanted)), ..limit },
    )
    .unwrap();
}

/// Only changes are recorded, without their numbers: the rest depends on the clock.
impl Drop for Api {
    fn drop(&mut self) {
        thread_local!(static ACCOUNTS: Cell<u32> = const { Cell::new(0) });
        if request_log::folder().is_some() {
            let name = format!(
                "{}-{}",
                std::thread::current().name().unwrap_or(""),
                ACCOUNTS.replace(ACCOUNTS.get() + 1)
            );
            let numbers = Regex::new("[0-9a-f-]*[0-9][0-9a-f]*").unwrap();
            request_log::record(
                &name,
                changes(self.requests()).iter().map(|line| numbers.replace_all(line, "N").into()),
            );
        }
    }
}
