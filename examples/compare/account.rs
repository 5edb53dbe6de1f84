//! The simulated account of one run, and its API on a local port.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::sync::atomic::{AtomicI64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use dropscale::cloud::Clock;
use dropscale::simulator::{Call, SharedWorld, World, http};
use jiff::{SignedDuration, Timestamp};
use regex::{Captures, Regex};
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;

use crate::situation::{Change, Situation};
use crate::{POLL_INTERVAL, Result, proxy};

/// How long before the first command the droplets are changed, so that the metrics show it.
const CHANGES_AGE: Duration = Duration::from_secs(30);

/// Times in tags are rounded to this, because no two runs take equally long.
const TAG_PRECISION_MINUTES: i64 = 10;

/// A program that has read the cluster this often without a write is not about to change it. An
/// operation needs fewer reads before it takes its lock.
const SETTLED_AFTER_READS: usize = 5;

/// A service takes a problem for a new one if it has not seen it for five minutes.
const LONGEST_SKIP: Duration = Duration::from_secs(120);

/// Samples that are further apart are not worth waiting for on the real clock.
const LONGEST_REAL_WAIT: Duration = Duration::from_secs(10);

/// After a new sample, a refresh and the operation each read the health checks once. Only a further
/// read shows that the operation needs another sample.
const WAITING_AFTER_READS: usize = 3;

pub struct Account {
    pub url: String,
    world: SharedWorld,
    clock: Arc<CaseClock>,
    /// The IDs of the droplets that the steps have created.
    created: watch::Receiver<BTreeSet<u64>>,
    /// They end when this is dropped.
    _servers: JoinSet<std::io::Result<()>>,
}

impl Account {
    pub async fn serve(situation: &Situation, start: Timestamp) -> Result<Self> {
        let clock = Arc::new(CaseClock { start, ..CaseClock::default() });
        let world = SharedWorld::new(&situation.scenario()?, 1, clock.clone())?;
        world.with(World::keep_log);
        for (name, change) in &situation.changes {
            world.with(|world| apply(world, name, change, start))?;
        }
        for (name, domain) in &situation.certificates {
            world.with(|world| world.add_certificate(name, &[domain], world.now_ms()));
        }
        let created = world.with(watch_creations);
        clock.started.get_or_init(Instant::now);

        let mut servers = JoinSet::new();
        let mut listener = listen().await?;
        let mut address = listener.local_addr()?;
        servers.spawn(http::serve(world.clone(), listener, std::future::pending()));
        if !situation.balancer.is_empty() {
            listener = listen().await?;
            let api = std::mem::replace(&mut address, listener.local_addr()?);
            servers.spawn(proxy::serve(listener, api, serde_json::to_value(&situation.balancer)?));
        }
        let url = format!("http://{address}");
        Ok(Self { url, world, clock, created, _servers: servers })
    }

    pub fn skip(&self, duration: SignedDuration) {
        self.clock.skipped_s.fetch_add(duration.as_secs(), Ordering::SeqCst);
    }

    /// Moves the clock forward in steps, and lets a running program react to each. The steps end at
    /// round times, so that a slow program sees the same samples as a quick one.
    pub async fn pass(&self, duration: SignedDuration) {
        self.wait_until_settled().await;
        let end_s = self.clock.now().as_second() + duration.as_secs();
        loop {
            let remaining = SignedDuration::from_secs(end_s - self.clock.now().as_second());
            if !remaining.is_positive() {
                return;
            }
            self.skip(remaining.min(self.time_to_next(LONGEST_SKIP)));
            self.wait_until_settled().await;
        }
    }

    /// Returns the time until the next multiple of an interval, which is when samples are taken.
    fn time_to_next(&self, interval: Duration) -> SignedDuration {
        let interval_s = i64::try_from(interval.as_secs()).unwrap_or(i64::MAX);
        SignedDuration::from_secs(interval_s - self.clock.now().as_second().rem_euclid(interval_s))
    }

    /// Moves the clock to the next sample whenever an operation waits for one. It never returns.
    pub async fn skip_waits_for_samples(&self) -> ! {
        let step = self.world.with(|world| world.scenario().metrics.step);
        if step <= LONGEST_REAL_WAIT {
            std::future::pending::<!>().await;
        }

        loop {
            self.wait_until(is_waiting_for_health).await;
            self.skip(self.time_to_next(step));
        }
    }

    pub fn droplet_names(&self) -> Vec<String> {
        self.world.with(|world| world.droplets().map(|droplet| droplet.name.clone()).collect())
    }

    /// Waits until a running program has finished what it was going to do. This counts the
    /// program's refreshes instead of seconds, so it waits longer on a slow machine.
    pub async fn wait_until_settled(&self) {
        self.wait_until(is_settled).await;
    }

    /// Waits for a condition on the account and the calls from now on.
    async fn wait_until(&self, is_met: fn(&World, &[Call]) -> bool) {
        let earlier_calls = self.world.with(|world| world.log().len());
        while !self.world.with(|world| is_met(world, &world.log()[earlier_calls..])) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Returns one line for each droplet, tag on a droplet, snapshot and load balancer.
    pub fn describe(&self) -> Result<BTreeSet<String>> {
        let numbers = Regex::new("[0-9a-f]{10,}")?;
        let mut facts = BTreeSet::new();
        self.world.with(|world| {
            for droplet in world.droplets() {
                let name = &droplet.name;
                let is_member =
                    world.balancers().iter().any(|it| it.members.contains_key(&droplet.id));
                let place = if is_member { "attached" } else { "detached" };
                let image = world.droplet_image(droplet).name;
                let size = droplet.size.slug;
                facts.insert(format!(
                    "droplet {name}: {}, {place}, {size}, {image}",
                    droplet.status()
                ));

                for tag in droplet.tags.iter().filter(|tag| !is_record(tag)) {
                    let tag = numbers.replace_all(tag, |found: &Captures| self.mask(&found[0]));
                    facts.insert(format!("droplet {name} has the tag {tag}"));
                }
            }

            // Two versions that undo each other's work leave no other trace.
            let short_lived = self.created.borrow().difference(&droplet_ids(world)).count();
            if short_lived > 0 {
                facts.insert(format!("droplets that were created and deleted: {short_lived}"));
            }

            facts.insert(format!("snapshots: {}", world.images().len()));
            facts.extend(world.balancers().iter().map(|it| format!("load balancer {}", it.name)));
        });
        Ok(facts)
    }

    /// Replaces a time by its distance from the start, and hides a nonce.
    fn mask(&self, number: &str) -> String {
        match number.parse::<i64>() {
            Ok(time) if number.len() == 10 => {
                let minutes = (time - self.clock.start.as_second()) / 60;
                let steps = (minutes + TAG_PRECISION_MINUTES / 2).div_euclid(TAG_PRECISION_MINUTES);
                format!("{{{:+}m}}", steps * TAG_PRECISION_MINUTES)
            }
            _ => "NONCE".to_owned(),
        }
    }
}

fn droplet_ids(world: &World) -> BTreeSet<u64> {
    world.droplets().map(|droplet| droplet.id).collect()
}

/// Collects the IDs of all droplets that are created from now on.
fn watch_creations(world: &mut World) -> watch::Receiver<BTreeSet<u64>> {
    let existing = droplet_ids(world);
    let (sender, created) = watch::channel(BTreeSet::new());
    world.after_each_call(move |_, world| {
        sender.send_modify(|created| created.extend(droplet_ids(world).difference(&existing)));
    });
    created
}

fn is_locked(world: &World) -> bool {
    let mut tags = world.droplets().flat_map(|droplet| &droplet.tags);
    tags.any(|tag| tag.starts_with("dropscale:claim:"))
}

/// Returns true if an operation has asked for health checks repeatedly, and written nothing since.
fn is_waiting_for_health(world: &World, calls: &[Call]) -> bool {
    let since_last_write = calls.iter().rev().take_while(|call| call.method == "GET");
    let reads = since_last_write.filter(|call| call.path.contains("droplets_health_checks"));
    is_locked(world) && reads.count() >= WAITING_AFTER_READS
}

fn is_settled(world: &World, calls: &[Call]) -> bool {
    if is_locked(world) {
        return false;
    }

    // Each refresh reads the load balancer once.
    let since_last_write = calls.iter().rev().take_while(|call| call.method == "GET");
    let reads = since_last_write.filter(|call| call.path.starts_with("/v2/load_balancers"));
    reads.count() >= SETTLED_AFTER_READS
}

/// Returns true for the tags that contain the name of the machine or measured values.
fn is_record(tag: &str) -> bool {
    [
        "dropscale-log:",
        "dropscale-work:",
        "dropscale-deploy:",
        "dropscale-seen:",
        "dropscale:prepare:",
    ]
    .iter()
    .any(|start| tag.starts_with(start))
}

async fn listen() -> std::io::Result<TcpListener> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await
}

fn apply(world: &mut World, name: &str, change: &Change, start: Timestamp) -> Result<()> {
    let droplet = world.droplets().find(|droplet| droplet.name == name);
    let id = droplet.ok_or_else(|| format!("there is no droplet {name:?}"))?.id;
    match change {
        Change::Tag(tag) => {
            let tag = with_times(tag, start)?;
            world.create_tag(&tag).map_err(|error| error.message)?;
            world.tag_droplet(&tag, id).map_err(|error| error.message)?;
        }
        Change::Untag(tag) => world.untag_droplet(tag, id).map_err(|error| error.message)?,
        Change::Rename(name) => world.rename(id, name),
        Change::PowerOff => _ = world.power_off(id),
        Change::FailHealthCheck => world.set_unhealthy(id, true),
        Change::StopAgent => world.set_agent(id, false),
        Change::Detach => world.detach_by_hand(id),
        Change::Delete => world.delete_by_hand(id),
    }
    Ok(())
}

/// Replaces `{-20m}` by the time 20 minutes before the start, in seconds since 1970.
fn with_times(tag: &str, start: Timestamp) -> Result<String> {
    let mut parts = tag.split('{');
    let mut text = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (offset, rest) = part.split_once('}').ok_or("a brace is not closed")?;
        let time = start + offset.parse::<jiff::SignedDuration>()?;
        text.extend([&time.as_second().to_string(), rest]);
    }
    Ok(text)
}

/// A clock that stands before the start of the case while the account is prepared.
#[derive(Debug, Default)]
struct CaseClock {
    start: Timestamp,
    started: OnceLock<Instant>,
    skipped_s: AtomicI64,
}

impl Clock for CaseClock {
    fn now(&self) -> Timestamp {
        let Some(started) = self.started.get() else { return self.start - CHANGES_AGE };
        let skipped = SignedDuration::from_secs(self.skipped_s.load(Ordering::SeqCst));
        self.start + started.elapsed() + skipped
    }
}
