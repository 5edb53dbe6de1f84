//! What a seed determines: the cloud, the cluster, its controllers, and how much fails.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::time::Duration;

use dropscale::cluster::{CloneSpec, ClusterSpec, Metric, Timing};
use dropscale::policy::Policy;
use dropscale::simulator::{Scenario, World};
use fastrand::Rng;

use super::hooks::LONGEST_DELAY;
use super::jobs::LONGEST_JOB;

/// The tag of a load balancer that selects droplets neither by id nor by the cluster's tag.
pub const BALANCER_TAG: &str = "lb";

/// After this many seeds with an API that is on time, as many have one that is late, and so on.
pub const LATE_SEEDS: u64 = 100_000;

/// A kind of controller.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActorKind {
    /// The terminal with autoscaling on, and some manual operations.
    Terminal,
    /// A person who presses keys in the terminal interface.
    Keys,
    /// `auto --watch`.
    Watch,
    /// `auto`, from a timer.
    Timer,
    /// Manual `up` and `down`.
    Hand,
    /// `auto` of version `b6bcf51`, which knows no releases of new versions.
    Earlier,
    /// `deploy`, and all that gets in its way.
    Releaser,
    /// `scale.go`.
    Old,
}

/// A controller, which is restarted when it is killed.
#[derive(Debug, Clone, Copy)]
pub struct Actor {
    pub kind: ActorKind,
    /// The error of its clock, in seconds.
    pub skew_s: i64,
    /// The interval between two runs.
    pub every: Duration,
    /// The most requests until it is killed, or `None` for never.
    pub fuse: Option<u64>,
    /// The time until it is restarted.
    pub rest: Duration,
}

/// How fast the cloud is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Pace {
    /// Operations finish before their lock needs a renewal.
    Quick,
    /// Operations take longer than a lock is valid.
    Slow,
}

impl Pace {
    fn of<T>(self, quick: T, slow: T) -> T {
        match self {
            Self::Quick => quick,
            Self::Slow => slow,
        }
    }
}

/// Everything that a seed determines.
pub struct Plan {
    pub seed: u64,
    pub pace: Pace,
    pub settings: String,
    pub scenario: Scenario,
    pub spec: ClusterSpec,
    pub policy: Policy,
    pub actors: Vec<Actor>,
    /// How long there are faults.
    pub chaos: Duration,
    /// The share of reading requests that fail.
    pub faults_read: f64,
    /// The share of changing requests that fail.
    pub faults_change: f64,
    /// The seconds in which nearly every change fails, as in an outage.
    pub outage: Option<Range<u64>>,
    /// How often people make manual changes.
    pub people_every: Option<Duration>,
    /// Whether all controllers run at the same moments.
    pub in_step: bool,
    /// Whether all controllers are killed when the faults end.
    pub all_die: bool,
    /// The controller that cleans up after that.
    pub next: Actor,
}

impl Plan {
    pub fn of(seed: u64) -> Self {
        let mut rng = Rng::with_seed(seed);
        let min = rng.usize(1..=2);
        let max = min + rng.usize(1..=6);
        let pace = if rng.u8(0..5) == 0 { Pace::Slow } else { Pace::Quick };
        let settings = settings(&mut rng, pace, min, max);
        let scenario = Scenario::parse(&settings, "torture").unwrap();
        // Some runs have many faults, most a few, some none.
        let in_step = rng.u8(0..3) == 0;
        let faults_change = if rng.u8(0..5) == 0 { 0.0 } else { rng.f64().powi(2) * 0.4 };
        let plan = Self {
            seed,
            pace,
            settings,
            spec: spec(&mut rng, pace, &scenario),
            scenario,
            policy: policy(&mut rng, min, max),
            in_step,
            actors: actors(&mut rng, in_step),
            chaos: pace.of(seconds(&mut rng, 300, 1200), seconds(&mut rng, 900, 3600)),
            faults_change,
            faults_read: if rng.bool() { faults_change / 4.0 } else { 0.0 },
            outage: (rng.u8(0..5) == 0).then(|| outage(&mut rng)),
            people_every: rng.bool().then(|| seconds(&mut rng, 30, 400)),
            all_die: rng.u8(0..4) > 0,
            next: Actor {
                kind: [ActorKind::Terminal, ActorKind::Watch, ActorKind::Timer][rng.usize(0..3)],
                skew_s: skew(&mut rng),
                every: Duration::from_secs(30),
                fuse: None,
                rest: Duration::ZERO,
            },
        };
        let plan = if rng.bool() { plan.with_releases(&mut rng) } else { plan };
        let plan = if seed / LATE_SEEDS % 2 == 1 { plan.with_lag(&mut rng) } else { plan };
        let plan = if plan.has_keys() { plan.with_keys(&mut rng) } else { plan };
        let plan = if seed % 5 == 4 { plan.with_jobs() } else { plan };
        if plan.has_remote_hooks() { plan.with_remote_hooks() } else { plan }
    }

    /// Makes reads late by up to a minute, with the default of the timeouts that allow for that.
    fn with_lag(mut self, rng: &mut Rng) -> Self {
        let list_lag = self.scenario.consistency.list_lag;
        let longest_ms = [200, 1000, 5000, 20_000, 60_000, rng.u64(1..=60_000)][rng.usize(0..6)];
        let lag =
            Duration::from_millis(longest_ms).min(Duration::from_secs(60).saturating_sub(list_lag));
        let share = [1.0, 0.5, rng.f64()][rng.usize(0..3)];
        let jitter = [0.0, 0.0, 1.0, rng.f64()][rng.usize(0..4)];
        let reads = ["by_id", "lists", "tags", "actions", "load_balancers"]
            .get(rng.usize(0..15))
            .unwrap_or(&"all");
        let settings = format!(
            "consistency = {{ lag = '{}ms', late_share = {share:?}, lag_jitter = {jitter:?}, \
             late_reads = '{reads}',",
            lag.as_millis()
        );
        self.settings = self.settings.replace("consistency = {", &settings);
        self.scenario = Scenario::parse(&self.settings, "torture").unwrap();
        let Timing { create, attach, delete, .. } = Timing::default();
        self.spec.timing = Timing { create, attach, delete, ..self.spec.timing };
        // Each operation waits for about ten responses.
        self.chaos += lag * 20;
        self
    }

    /// Adds a person who releases versions, and time for several of them.
    fn with_releases(mut self, rng: &mut Rng) -> Self {
        let fuse = rng.bool().then(|| rng.u64(50..=1500));
        self.actors.push(Actor {
            kind: ActorKind::Releaser,
            skew_s: skew(rng),
            fuse,
            ..self.actors[0]
        });
        self.chaos *= 3;
        self.policy.max_monthly_cost = (rng.u8(0..3) == 0).then(|| rng.u32(24..=80));
        if rng.u8(0..4) == 0 {
            self.spec.clone.fallback_sizes = vec![self.scenario.cluster.size.clone()];
        }
        self
    }

    /// Adds all droplets of the cluster to a load balancer that selects by its own tag.
    pub fn set_up(&self, world: &mut World) {
        let Some(tag) = self.scenario.load_balancer.tag.clone() else { return };
        world.create_tag(&tag).unwrap();
        let members: Vec<u64> =
            world.droplets_tagged(&self.spec.tag).iter().map(|d| d.id).collect();
        for id in members {
            world.tag_droplet(&tag, id).unwrap();
        }
    }

    pub fn has_releases(&self) -> bool {
        self.actors.iter().any(|actor| actor.kind == ActorKind::Releaser)
    }

    /// How long a controller may not know about other changes.
    pub fn grace(&self) -> Duration {
        self.scenario.consistency.list_lag + self.scenario.consistency.lag + Duration::from_secs(15)
    }

    /// How long cleaning up may take after the last fault: a lock must expire, an unfinished
    /// operation is tried once more and then undone, and unused tags are deleted once an hour. A
    /// release may have to replace every clone.
    pub fn cleanup_timeout(&self) -> Duration {
        let timing = &self.spec.timing;
        let replaced = if self.has_releases() { self.policy.max + 2 } else { 0 };
        timing.longest_operation() * 5
            + timing.backoff_max * 3
            + Duration::from_secs(3600)
            + self.scenario.boot.time * 2
            + if self.has_jobs() {
                LONGEST_JOB * u32::try_from(replaced + 2).unwrap()
            } else {
                Duration::ZERO
            }
            + if self.has_remote_hooks() {
                LONGEST_DELAY * u32::try_from(replaced + 2).unwrap()
            } else {
                Duration::ZERO
            }
            + (timing.longest_operation() + self.scenario.boot.time)
                * u32::try_from(replaced).unwrap()
    }
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "seed {}, operations are {:?}\n{}", self.seed, self.pace, self.settings)?;
        writeln!(
            f,
            "from {} to {} droplets, cooldown {:?}",
            self.policy.min, self.policy.max, self.policy.scaling_interval
        )?;
        writeln!(
            f,
            "{:.3} of the reads and {:.3} of the changes fail for {:?}",
            self.faults_read, self.faults_change, self.chaos
        )?;
        writeln!(f, "nearly all changes fail in the seconds {:?}", self.outage)?;
        writeln!(f, "hooks run over SSH: {}", self.has_remote_hooks())?;
        writeln!(f, "people act every {:?}", self.people_every)?;
        for (index, actor) in self.actors.iter().enumerate() {
            writeln!(f, "{index}: {actor:?}")?;
        }
        writeln!(f, "all act at the same moments: {}", self.in_step)?;
        writeln!(f, "all die: {}, then {:?}", self.all_die, self.next)
    }
}

fn seconds(rng: &mut Rng, from: u64, to: u64) -> Duration {
    Duration::from_secs(rng.u64(from..=to))
}

fn outage(rng: &mut Rng) -> Range<u64> {
    let from = rng.u64(0..900);
    from..from + rng.u64(60..=700)
}

fn skew(rng: &mut Rng) -> i64 {
    match rng.u8(0..4) {
        0 => rng.i64(-90_000..=90_000),
        1 => rng.i64(-300..=300),
        _ => 0,
    }
}

/// The creation of a droplet from a large snapshot.
const SLOW_BOOT_S: u32 = 900;

fn settings(rng: &mut Rng, pace: Pace, min: usize, max: usize) -> String {
    let balancer =
        ["", "tag = \"web\", ", &format!("tag = \"{BALANCER_TAG}\", ")][rng.usize(0..3)].to_owned();
    let often = |rng: &mut Rng| if rng.u8(0..3) == 0 { rng.f64() * 0.4 } else { 0.0 };
    let [stuck, vanish, sick, silent, ignored] = [(); 5].map(|()| often(rng));
    let lag = if rng.bool() { rng.u32(0..=8) } else { 0 };
    let new_lag = if rng.u8(0..6) == 0 { rng.u32(0..=400) } else { 0 };
    // This tag is used as soon as it is created.
    let tag_lag = if balancer.contains(BALANCER_TAG) { 0 } else { rng.u32(0..=4) };
    let limit = max + 3 + if rng.u8(0..4) == 0 { 0 } else { 10 };
    format!(
        r#"description = "a run"
limits = {{ hour = 0, minute = 0 }}
history = "2m"
account = {{ droplet_limit = {limit} }}
cluster = {{ clones = {clones} }}
others = {{ droplets = 2, snapshots = 1, load_balancers = 1, tags = 2 }}
load_balancer = {{ {balancer}busy = "{busy}s", healthy_after = "{healthy}s" }}
boot = {{ time = "{boot}s", jitter = 0.5, ready_after = "4s", shutdown = "{shutdown}s", stuck = {stuck}, vanish = {vanish}, sick = {sick}, ignored_shutdowns = {ignored} }}
metrics = {{ step = "30s", lag = "5s", load_smoothing = "10s", silent = {silent} }}
consistency = {{ list_lag = "{lag}s", droplet_found_after = "{new_lag}s", tag_usable_after = "{tag_lag}s" }}
latency = {{ min = "20ms", max = "{latency}ms" }}
[workload]
base = {base}.0
noise = 0.1
wave = {{ period = "{period}s", amplitude = 0.9 }}
"#,
        clones = rng.usize(min - 1..max),
        busy = rng.u32(0..=6),
        healthy = pace.of(5, rng.u32(5..=60)),
        shutdown = pace.of(5, rng.u32(5..=60)),
        // Sometimes longer than an operation waits.
        boot = if rng.u8(0..8) == 0 {
            SLOW_BOOT_S
        } else {
            pace.of(rng.u32(5..=50), rng.u32(60..=400))
        },
        latency = rng.u32(20..=1500),
        base = rng.u32(10..=300),
        period = rng.u32(200..=900) * pace.of(1, 3),
    )
}

fn spec(rng: &mut Rng, pace: Pace, scenario: &Scenario) -> ClusterSpec {
    let drain = rng.u64(60..=500);
    let seconds = Duration::from_secs;
    let either = |quick, slow| seconds(pace.of(quick, slow));
    ClusterSpec {
        clone: CloneSpec { extra_tags: vec!["customer-7".to_owned()], ..CloneSpec::default() },
        timing: Timing {
            poll: seconds(30),
            metrics_step: seconds(30),
            metrics_window: seconds(60),
            metrics_silent: seconds(300),
            lock_settle: seconds(2),
            step_poll: either(4, 10),
            create: seconds(40),
            boot: either(100, 700),
            attach: seconds(40),
            health: either(50, 200),
            drain: either(10, drain),
            shutdown: either(20, 90),
            delete: seconds(40),
            backoff: seconds(20),
            backoff_max: seconds(120),
        },
        ..scenario.cluster_spec()
    }
}

fn policy(rng: &mut Rng, min: usize, max: usize) -> Policy {
    Policy {
        min,
        max,
        scaling_interval: seconds(rng, 30, 150),
        scale_up: BTreeMap::from([(Metric::Load, 0.7)]),
        scale_down: BTreeMap::from([(Metric::Load, 0.3)]),
        stale_after: Duration::from_secs(300),
        replace_unhealthy_after: (rng.u8(0..3) == 0).then(|| seconds(rng, 60, 600)),
        // With a target, several droplets are added or removed at once.
        targets: if rng.bool() { BTreeMap::from([(Metric::Load, 0.5)]) } else { BTreeMap::new() },
        stabilization_down: seconds(rng, 30, 300),
        metrics_step: Duration::from_secs(30),
        ..Policy::default()
    }
}

fn actors(rng: &mut Rng, in_step: bool) -> Vec<Actor> {
    let pace = seconds(rng, 20, 90);
    let mut kinds =
        vec![[ActorKind::Terminal, ActorKind::Watch, ActorKind::Timer][rng.usize(0..3)]];
    for _ in 1..rng.usize(1..=3) {
        use ActorKind::{Earlier, Hand, Old, Terminal, Timer, Watch};
        kinds.push([Terminal, Watch, Timer, Hand, Hand, Old, Earlier][rng.usize(0..7)]);
    }
    let actor = |kind| Actor {
        kind,
        skew_s: skew(rng),
        every: if in_step { pace } else { seconds(rng, 20, 90) },
        fuse: (rng.u8(0..3) > 0).then(|| rng.u64(5..=400)),
        rest: seconds(rng, 1, 300),
    };
    kinds.into_iter().map(actor).collect()
}
