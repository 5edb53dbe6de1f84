//! Lives through a day in virtual time, and keeps what really happened.

use std::fmt;
use std::future::pending;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::app::service::NotificationFeed;
use dropscale::cluster::{RecordedReason, ScalingRecord};
use dropscale::model::findings::Level;
use dropscale::observe::CachedMetrics;
use dropscale::scaling::Nonces;
use dropscale::simulator::{SharedWorld, SimulatedCloud, World};
use dropscale::worker::Handle;
use dropscale::worker::{ClusterSetup, Controller, EventKind, Setup};
use jiff::Timestamp;
use tokio::time::sleep;

use super::day::{Day, Driver};
use crate::random::monitor::{Monitor, Violation};
use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::sample::sample;
use crate::support::simulated_account::Simulation;

/// Events name the machine, and snapshots must not depend on the real one.
const HOST: &str = "bastion";

const EPOCH_S: i64 = 1_780_000_020;
pub const MINUTE: Duration = Duration::from_secs(60);

/// A minute has failing requests if more than this share of the visitors' requests fail.
pub const FAILING_SHARE: f64 = 0.01;

/// The truth at the end of a minute.
#[derive(Debug, Clone, Copy)]
pub struct Minute {
    pub droplets: usize,
    pub serving: usize,
    /// The shares of their processors that the serving droplets need while the database works.
    pub busiest: f64,
    pub total: f64,
    /// The share of the visitors' requests that failed during the minute.
    pub failed_share: f64,
    /// Whether any droplet drops requests that have waited for too long.
    pub drops_requests: bool,
}

impl Minute {
    pub fn is_failing(&self) -> bool {
        self.failed_share > FAILING_SHARE
    }
}

#[derive(Debug, Clone)]
pub struct Scaling {
    pub minute: u32,
    pub from: usize,
    pub to: usize,
    pub reason: RecordedReason,
}

/// Something that the service has reported.
#[derive(Debug, Clone)]
pub struct Statement {
    pub minute: u32,
    pub level: Level,
    pub text: String,
}

#[derive(Debug, Clone, Default)]
pub struct Outcome {
    pub minutes: Vec<Minute>,
    pub scalings: Vec<Scaling>,
    pub statements: Vec<Statement>,
    /// The events that the service has notified of.
    pub notifications: Vec<String>,
    pub violations: Vec<Violation>,
    pub requests: f64,
    pub failed_requests: f64,
    pub droplet_hours: f64,
}

impl Outcome {
    /// Returns the number of droplets at the start, and after each scaling.
    pub fn counts(&self) -> Vec<usize> {
        let first = self.scalings.first().map_or(self.minutes[0].droplets, |first| first.from);
        [first].into_iter().chain(self.scalings.iter().map(|scaling| scaling.to)).collect()
    }

    pub fn most_droplets(&self) -> usize {
        self.minutes.iter().map(|minute| minute.droplets).max().unwrap()
    }

    pub fn failing_minutes(&self) -> usize {
        self.minutes.iter().filter(|minute| minute.is_failing()).count()
    }

    pub fn says(&self, text: &str) -> bool {
        self.statements.iter().any(|statement| statement.text.contains(text))
    }
}

impl fmt::Display for Outcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for Scaling { minute, from, to, reason } in &self.scalings {
            let Minute { busiest, total, .. } = self.minutes[*minute as usize];
            writeln!(
                f,
                "{minute:4}m {from} → {to}: {reason} (truth: {total:.2}, busiest {busiest:.2})"
            )?;
        }
        let mut start = 0;
        for period in self.minutes.chunk_by(|left, right| left.is_failing() == right.is_failing()) {
            if period[0].is_failing() {
                let worst = period.iter().map(|it| it.failed_share * 100.0).fold(0.0, f64::max);
                writeln!(f, "{start:4}m up to {worst:.0}% fail for {}m", period.len())?;
            }
            start += period.len();
        }
        for Statement { minute, level, text } in &self.statements {
            writeln!(f, "{minute:4}m {level:?}: {text}")?;
        }
        Ok(())
    }
}

/// The simulated account of a day, for whatever scales it.
pub struct Stage {
    pub cloud: Arc<SimulatedCloud>,
    pub setup: ClusterSetup,
    pub nonces: Nonces,
    /// When the troubles of the day end by themselves.
    pub trouble_ends: Vec<Timestamp>,
    statements: Mutex<Vec<Statement>>,
    notifications: Mutex<Vec<String>>,
}

impl Stage {
    pub fn controller(&self) -> Controller {
        let ClusterSetup { spec, policy, .. } = self.setup.clone();
        driving::controller(self.cloud.clone(), spec, policy, self.nonces.clone())
    }

    /// Starts a control loop without a screen, so that it reads no metrics for charts.
    pub fn start_service(&self) -> Handle {
        let setup = Setup::new(vec![self.setup.clone()], self.nonces.clone());
        driving::start(self.cloud.clone(), Setup { focus: None, host: HOST.into(), ..setup })
    }

    pub fn start_interface(&self, auto: bool) -> Handle {
        let setup =
            Setup::new(vec![ClusterSetup { auto, ..self.setup.clone() }], self.nonces.clone());
        driving::start(self.cloud.clone(), Setup { host: HOST.into(), ..setup })
    }

    async fn run_service(&self) {
        let mut handle = self.start_service();
        let mut feed = NotificationFeed::default();
        let mut fed_at = None;
        while handle.state.changed().await.is_ok() {
            let cluster = handle.state.borrow().clusters[0].clone();
            if let Some(observation) = cluster.observation()
                && fed_at != Some(observation.at)
            {
                fed_at = Some(observation.at);
                for body in feed.update(&cluster, observation.at) {
                    let event = body["event"].as_str().unwrap().to_owned();
                    self.notifications.lock().unwrap().push(event);
                }
            }

            let statements = cluster.events.iter().filter_map(|event| match &event.kind {
                EventKind::Finding { level, text, .. } => Some(Statement {
                    minute: minute_of(event.at),
                    level: *level,
                    text: text.plain(),
                }),
                _ => None,
            });
            *self.statements.lock().unwrap() = statements.collect();
        }
    }

    /// Like [`Self::run_service`], but keeps what a receiver of `cannot_scale` gets.
    pub async fn run_with_receiver(&self) {
        self.run_and_notify(|event| event == "cannot_scale").await;
    }

    /// Keeps the wanted notifications as `event: message`.
    async fn run_and_notify(&self, is_wanted: fn(&str) -> bool) {
        let handle = self.start_service();
        let mut feed = NotificationFeed::default();
        for minute in 1..u32::MAX {
            sleep(MINUTE).await;
            let now = Timestamp::from_second(EPOCH_S).unwrap() + MINUTE * minute;
            for body in feed.update(&handle.state.borrow().clusters[0], now) {
                let event = body["event"].as_str().unwrap();
                if is_wanted(event) {
                    let text = format!("{event}: {}", body["message"]);
                    self.statements.lock().unwrap().push(Statement {
                        minute,
                        level: Level::Error,
                        text,
                    });
                }
            }
        }
    }

    async fn run_timer(&self) {
        let cache = Arc::new(Mutex::new(Arc::default()));
        loop {
            let mut known = CachedMetrics::default();
            known.requests = Arc::clone(&cache.lock().unwrap());
            let cache = Arc::clone(&cache);
            let save = move |known: CachedMetrics| *cache.lock().unwrap() = known.requests;
            let mut controller = self.controller().with_cache(known, Arc::new(save));

            let evaluation = controller.evaluate().await.unwrap();
            controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
            sleep(MINUTE * 2).await;
        }
    }
}

fn minute_of(at: Timestamp) -> u32 {
    u32::try_from((at.as_second() - EPOCH_S) / 60).unwrap()
}

pub fn run(day: &Day) -> Outcome {
    match day.driver {
        Driver::Service => run_with(day, Stage::run_service),
        Driver::Timer => run_with(day, Stage::run_timer),
    }
}

/// Runs a day with the service. The statements are its notifications.
pub fn run_with_notifications(day: &Day) -> Outcome {
    run_with(day, async |stage| stage.run_and_notify(|_| true).await)
}

/// Runs a day with the service. All cases also run it from a timer.
pub fn outcomes(day: &Day) -> impl Iterator<Item = (Driver, Outcome)> {
    let drivers = sample(2, [Driver::Service, Driver::Timer]);
    drivers.map(|driver| (driver, run(&day.clone().by(day.rule, driver))))
}

/// Lets `scale` work on the cluster until the day has ended.
pub fn run_with(day: &Day, scale: impl AsyncFnOnce(&Stage)) -> Outcome {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(async {
        let simulation = Simulation::start(&day.scenario(), day.seed, EPOCH_S);
        let world = simulation.world.clone();
        if let Some((load, age_minutes)) = day.stored_limit {
            world.with(|world| store_limit(world, load, age_minutes, day.size));
        }

        let start = Timestamp::from_second(EPOCH_S).unwrap();
        let last_minutes = day.troubles.iter().filter_map(|trouble| trouble.until);
        let stage = Stage {
            cloud: Arc::new(simulation.cloud()),
            setup: day.setup(),
            nonces: simulation.nonces,
            trouble_ends: last_minutes.map(|minute| start + MINUTE * minute).collect(),
            statements: Mutex::default(),
            notifications: Mutex::default(),
        };
        let monitor = world.with(|world| Monitor::install(world, &stage.setup));

        let minutes = tokio::select! {
            biased;
            minutes = watch(&world, day.minutes) => minutes,
            () = Box::pin(scale(&stage)) => panic!("scaling has ended"),
        };
        let statements = stage.statements.lock().unwrap().clone();
        world.with(|world| Outcome {
            minutes,
            scalings: scalings(world),
            statements,
            notifications: stage.notifications.lock().unwrap().clone(),
            violations: monitor.lock().unwrap().finish(world),
            requests: world.totals().requests,
            failed_requests: world.totals().failed_requests,
            droplet_hours: world.totals().droplet_hours,
        })
    })
}

fn store_limit(world: &mut World, load: f64, age_minutes: u32, size: &str) {
    let at = EPOCH_S - i64::from(age_minutes) * 60;
    // A limit that is older than its first 25 hours has been renewed.
    let until = (at + 25 * 3600).max(EPOCH_S + 1800);
    let tag = format!("dropscale-full:web:{at}:{until}:{load}:adds:{size}");
    let base = world.droplets().next().unwrap().id;
    world.create_tag(&tag).unwrap();
    world.tag_droplet(&tag, base).unwrap();
}

async fn watch(world: &SharedWorld, length: u32) -> Vec<Minute> {
    let mut minutes = Vec::new();
    for _ in 0..length {
        let before = world.with(|world| world.totals());
        sleep(MINUTE).await;
        let after = world.with(|world| world.totals());

        let requests = after.requests - before.requests;
        let failed = after.failed_requests - before.failed_requests;
        let failed_share = if requests > 0.0 { failed / requests } else { 0.0 };
        minutes.push(world.with(|world| truth(world, failed_share)));
    }
    minutes
}

fn truth(world: &World, failed_share: f64) -> Minute {
    let members = &world.balancers().last().unwrap().members;
    let serving = world.droplets().filter(|it| members.get(&it.id).is_some_and(|it| it.healthy));
    let demands: Vec<f64> = serving.map(|droplet| droplet.machine.demand()).collect();
    Minute {
        droplets: world.droplets().count(),
        serving: demands.len(),
        busiest: demands.iter().copied().fold(0.0, f64::max),
        total: demands.iter().sum(),
        failed_share,
        drops_requests: world.droplets().any(|droplet| droplet.machine.is_overloaded()),
    }
}

fn scalings(world: &World) -> Vec<Scaling> {
    let records = ScalingRecord::parse_all("web", world.tags().into_iter().map(|(tag, _)| tag));
    let scaling = |ScalingRecord { at, from, to, reason, .. }| Scaling {
        minute: minute_of(at),
        from,
        to,
        reason,
    };
    records.into_iter().map(scaling).collect()
}
