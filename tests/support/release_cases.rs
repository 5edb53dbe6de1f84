//! Releases with requests and errors drawn at random, through the real driver with the default
//! timing.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::Duration;

use crate::support::driving;
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use dropscale::cluster::{Nonce, Verdict};
use dropscale::model::release::ReleaseProgress;
use dropscale::observe::MetricSelection;
use dropscale::policy::Policy;
use dropscale::scaling::{Change, Deployment, Nonces, Operation, Scaler};
use dropscale::simulator::{
    Flaw, Scenario, SharedWorld, SimulatedCloud, TokioClock, Traffic, World,
};
use fastrand::Rng;
use jiff::Timestamp;

const EPOCH: i64 = 1_780_000_000;
const SERVING_TAG: &str = "dropscale-serving:web";
const WITHDRAWN: &str = "was withdrawn";
const STEP_S: f64 = 120.0;
/// A sample has been read this long after its end, at the latest.
const SAMPLE_DELAY_MS: i64 = 180_000;
const BEFORE_S: u32 = 6 * 3600;
const BROKEN: &str = "{ snapshot = 'new', kind = 'database', failing = 1.0, work = 1.0 }";

/// A version and its surroundings.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Case {
    /// This share of its responses are server errors.
    Errors(f64),
    TenTimesSlower,
    NotFound,
    /// Every page is missing, and visitors reload it up to twice.
    Reloaded,
    /// The workers have been full for half an hour, at this share of the CPU. The version fails every
    /// request.
    BrokenHotfix(f64),
    GoodHotfix,
    /// A good version after half an hour in which the database has been the limit.
    FullDatabase,
    /// Errors start up to four minutes before the release, and jump between 0 and 8% with each sample.
    Jumping,
    /// Every request times out, clients retry, and the traffic rises by up to half.
    Hanging,
    /// While it serves, each request costs every droplet four times the CPU.
    Costly,
    Good,
    /// Each new droplet fails every request in its first minute, and then works.
    BadFirstMinute,
    /// The errors of all droplets wander between 0 and 8%, by at most this much in a sample.
    Wandering(f64),
    Outage,
    /// All droplets have had 2% errors for three to ten minutes when the release starts. The new
    /// ones have this share more.
    Incident(f64),
    Scanner,
    Doubling,
    /// `detach` has just left the other droplets at 82% CPU, and connections drain for five minutes.
    Detached,
    /// The droplets are at 30 to 60% CPU, and the traffic quadruples for up to an hour and a half.
    Quadrupling,
    /// The site has one request a minute, and the version fails them all.
    QuietAndBroken,
    /// The same site, a good version, and one server error during its trial.
    QuietWithStrayError,
}

pub const CASES: [Case; 24] = [
    Case::Errors(1.0),
    Case::Errors(0.05),
    Case::Incident(0.15),
    Case::TenTimesSlower,
    Case::NotFound,
    Case::Reloaded,
    Case::BrokenHotfix(0.5),
    Case::GoodHotfix,
    Case::FullDatabase,
    Case::Jumping,
    Case::Hanging,
    Case::Costly,
    Case::Good,
    Case::BadFirstMinute,
    Case::Wandering(0.01),
    Case::Wandering(0.04),
    Case::Outage,
    Case::Incident(0.0),
    Case::Scanner,
    Case::Doubling,
    Case::Detached,
    Case::Quadrupling,
    Case::QuietAndBroken,
    Case::QuietWithStrayError,
];

impl Case {
    /// Returns true if the simulated processors decide how the droplets respond.
    fn is_about_load(self) -> bool {
        matches!(self, Self::Detached | Self::Quadrupling | Self::Hanging | Self::Costly)
            || matches!(self, Self::BrokenHotfix(_) | Self::GoodHotfix | Self::FullDatabase)
    }

    fn requests_per_second(self, droplets: u32) -> f64 {
        let is_quiet = matches!(self, Self::QuietAndBroken | Self::QuietWithStrayError);
        if is_quiet { 1.0 / 60.0 } else { f64::from(droplets * 5) }
    }

    /// Returns the scenario's workload. A hundred requests a second keep one droplet fully busy.
    fn workload(self, droplets: u32, event_s: f64, rng: &mut Rng) -> String {
        match self {
            Self::Detached => format!("base = {:?}", f64::from((droplets - 1) * 80)),
            Self::Quadrupling => {
                let base = f64::from(droplets * rng.u32(28..58));
                let end_s = event_s + f64::from(rng.u32(600..5400));
                let ramp = |at_s: f64, add: f64| {
                    format!("{{ at = '{at_s}s', over = '0s', add = {add:?} }}")
                };
                format!(
                    "base = {base:?}, ramps = [{}, {}]",
                    ramp(event_s, base * 3.0),
                    ramp(end_s, base * -3.0)
                )
            }
            Self::Hanging => {
                let base = f64::from(droplets * rng.u32(28..58));
                let add = base * rng.f64() / 2.0;
                format!(
                    "base = {base:?}, ramps = [{{ at = '{}s', over = '0s', add = {add:?} }}], \
                     troubles = [{{ kind = 'retries', times = 2 }}, {{ snapshot = 'new', kind = \
                     'database', failing = 1.0, work = 0.2, delay = '30s' }}]",
                    BEFORE_S + 120
                )
            }
            Self::Costly => format!(
                "base = {:?}, troubles = [{{ while_serving = 'new', kind = 'slow', factor = 4.0 }}]",
                f64::from(droplets * rng.u32(40..58))
            ),
            Self::BrokenHotfix(cpu) => {
                overload(f64::from(droplets) * cpu, &format!("{}, {BROKEN}", workers(cpu)), rng)
            }
            Self::GoodHotfix => overload(f64::from(droplets) * 0.5, &workers(0.5), rng),
            Self::FullDatabase => {
                let rate = f64::from(droplets * 50);
                let limit = format!("{{ kind = 'throughput', rate = {rate:?}, timeout = '5s' }}");
                overload(rate / 100.0, &limit, rng)
            }
            _ => "base = 10.0".to_owned(),
        }
    }
}

fn workers(cpu: f64) -> String {
    format!("{{ kind = 'workers', count = 8, cpu = {cpu:?}, timeout = '5s' }}")
}

/// Returns a workload that exceeds the work of this many busy droplets, from half an hour before
/// the release.
fn overload(capacity: f64, troubles: &str, rng: &mut Rng) -> String {
    format!(
        "base = {:?}, ramps = [{{ at = '{}s', over = '0s', add = {:?} }}], troubles = [{troubles}]",
        capacity * 50.0,
        BEFORE_S - 1800,
        capacity * 2.0 * f64::from(rng.u32(30..70))
    )
}

struct Model {
    case: Case,
    rng: Rng,
    image: u64,
    requests_per_second: f64,
    background: f64,
    /// When the outage, the incident, the scanner or the doubling starts, in seconds.
    event_s: f64,
    /// The requests of the scanner, relative to the others.
    scanner: f64,
    /// When the first sample with an error of the new version ended, in milliseconds since 1970.
    first_error_ms: Arc<AtomicI64>,
}

impl Model {
    fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.rng.f64()).sum::<f64>() - 6.0
    }

    fn poisson(&mut self, mean: f64) -> f64 {
        if mean > 100.0 {
            return (mean + mean.sqrt() * self.normal()).round();
        }
        let (mut count, mut product) = (0.0, self.rng.f64());
        while product > (-mean).exp() {
            (count, product) = (count + 1.0, product * self.rng.f64());
        }
        count
    }

    /// The share of the last sample's requests that went to droplets of the new version, after they
    /// had served for this long.
    fn share(&self, world: &World, after_s: f64) -> f64 {
        let (mut new, mut all) = (0.0, 0.0);
        for (id, member) in
            world.balancers().last().unwrap().members.iter().filter(|(_, member)| member.healthy)
        {
            let served_s = (world.now_ms() - member.passing_since_ms.unwrap_or(0)) as f64 / 1000.0;
            all += (served_s / STEP_S).min(1.0);
            if world.droplet(*id).unwrap().image == self.image {
                new += ((served_s - after_s) / STEP_S).clamp(0.0, 1.0);
            }
        }
        new / all
    }

    fn sample(&mut self, world: &World) -> Traffic {
        let (share, after_s) =
            (self.share(world, 0.0), (world.now_ms() / 1000 - EPOCH) as f64 - self.event_s);
        let started = (after_s / STEP_S).clamp(0.0, 1.0);
        let (mut load, mut refused, mut scanned, mut slow) = (1.0, 0.01, 0.0, 0.0);
        let mut failing = self.background;
        let mut stray_errors = 0.0;
        let of_processors = world.balancers().last().unwrap().traffic;
        match self.case {
            Case::Errors(errors) => failing += share * (errors - failing),
            Case::TenTimesSlower => slow = share,
            Case::NotFound => refused += share * 0.98,
            Case::Reloaded => {
                refused += share * 0.98;
                load += share + share * share;
            }
            Case::Jumping => failing += started * 0.08 * self.rng.f64(),
            Case::Good => {}
            Case::BadFirstMinute => failing += share - self.share(world, 60.0),
            Case::Wandering(step) => {
                self.background =
                    0.08 - (0.08 - (failing + step * (self.rng.f64() * 2.0 - 1.0)).abs()).abs();
            }
            Case::Outage => failing += started - ((after_s - 60.0) / STEP_S).clamp(0.0, 1.0),
            Case::Incident(errors) => failing += started * 0.02 + share * errors,
            Case::Scanner => scanned = started * self.scanner,
            Case::Doubling => load += started,
            Case::Detached
            | Case::Quadrupling
            | Case::Hanging
            | Case::Costly
            | Case::BrokenHotfix(_)
            | Case::GoodHotfix
            | Case::FullDatabase => {
                self.requests_per_second = of_processors.requests_per_second;
                let served = of_processors.responses_per_second / self.requests_per_second;
                failing += (1.0 - served).max(0.0) * (1.0 - failing - refused);
            }
            Case::QuietAndBroken => failing += share * (1.0 - failing - refused),
            Case::QuietWithStrayError => {
                failing = 0.0;
                stray_errors = f64::from((0.0..STEP_S).contains(&after_s)) / STEP_S;
            }
        }
        let requests = self.requests_per_second * STEP_S * load;
        let [good, client, server] = [1.0 - failing - refused, refused + scanned, failing]
            .map(|part| self.poisson(requests * part) / STEP_S);
        if share > 0.0 && server > 0.0 {
            self.first_error_ms.fetch_min(world.now_ms(), Ordering::Relaxed);
        }
        // Response times are exponentially distributed, with a mean of 30 ms that grows with the
        // load.
        let is_above =
            |means: &f64| (1.0 - slow) * (-means).exp() + slow * (-means / 10.0).exp() <= 0.05;
        let usual_p95_s = if self.case.is_about_load() {
            of_processors.p95_s
        } else {
            (12..200).map(|quarters| f64::from(quarters) / 4.0).find(is_above).unwrap()
                * 0.03
                * load
        };
        let p95_s = usual_p95_s * (1.0 + 0.1 * self.normal());
        Traffic {
            requests_per_second: good + client + server + stray_errors,
            responses_per_second: good,
            client_errors_per_second: client,
            p95_s,
        }
    }
}

/// Returns true if the release ends as it should: a good version is accepted, one with errors is
/// rejected before an old droplet has left, and other bad ones before half of them have. On a quiet
/// site, it is enough if the result names the errors that there were.
pub fn is_right(case: Case, droplets: u32, seed: u64) -> bool {
    let Ending { verdict, replaced, result, has_shown_error, .. } = run(case, droplets, seed);
    let is_rejected = matches!(verdict, Verdict::Fails(_)) && !result.contains(WITHDRAWN);
    let names_errors = result.contains("During the release");
    match case {
        Case::Quadrupling | Case::QuietWithStrayError => !is_rejected,
        Case::QuietAndBroken => is_rejected || names_errors || !has_shown_error,
        Case::Errors(_) | Case::Hanging | Case::Costly => is_rejected && replaced == 0,
        Case::Incident(0.0) => matches!(verdict, Verdict::Works { before: Some(0.01..), .. }),
        Case::BrokenHotfix(_) => matches!(verdict, Verdict::Fails(_)) && replaced == 0,
        Case::GoodHotfix | Case::FullDatabase => !matches!(verdict, Verdict::Fails(_)),
        Case::TenTimesSlower | Case::NotFound | Case::Reloaded | Case::Incident(_) => {
            is_rejected && replaced * 2 < droplets as usize
        }
        _ => matches!(verdict, Verdict::Works { .. }),
    }
}

/// Returns for how long a canary that fails every request gets any.
pub fn broken_canary_stays_s(droplets: u32, seed: u64) -> u64 {
    run(Case::Errors(1.0), droplets, seed).served_s
}

pub fn is_rejected(case: Case, droplets: u32, seed: u64) -> bool {
    matches!(run(case, droplets, seed).verdict, Verdict::Fails(_))
}

pub fn is_withdrawn(case: Case, droplets: u32, seed: u64) -> bool {
    run(case, droplets, seed).result.contains(WITHDRAWN)
}

struct Ending {
    verdict: Verdict,
    /// What `deploy` says in the end.
    result: String,
    /// Whether an error of the new version could be read before the release ended.
    has_shown_error: bool,
    /// How many old droplets were removed.
    replaced: usize,
    /// For how long the new version got requests. Only counted if it fails all of them.
    served_s: u64,
}

fn run(case: Case, droplets: u32, seed: u64) -> Ending {
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .unwrap();
    runtime.block_on(release(case, droplets, seed))
}

/// Adds up the time in which an image gets requests.
async fn count_service(world: SharedWorld, image: u64, served_s: Arc<AtomicU64>) {
    const INTERVAL_S: u64 = 5;
    loop {
        tokio::time::sleep(Duration::from_secs(INTERVAL_S)).await;
        let is_served = world.with(|world| {
            let mut members = world.balancers().last().unwrap().members.iter();
            members.any(|(id, member)| member.healthy && world.droplet(*id).unwrap().image == image)
        });
        if is_served {
            served_s.fetch_add(INTERVAL_S, Ordering::Relaxed);
        }
    }
}

fn give_serving_tag(world: &mut World) {
    world.create_tag(SERVING_TAG).unwrap();
    let ids: Vec<u64> = world.droplets().map(|droplet| droplet.id).collect();
    for id in ids {
        world.tag_droplet(SERVING_TAG, id).unwrap();
    }
}

async fn release(case: Case, droplets: u32, seed: u64) -> Ending {
    let mut rng = Rng::with_seed(seed);
    let background = if matches!(case, Case::Wandering(_)) { rng.f64() * 0.08 } else { 0.001 };
    let (event_s, scanner) = (f64::from(BEFORE_S + rng.u32(60..600)), rng.f64());
    let (forked, start_s) = (rng.fork(), BEFORE_S + rng.u32(0..120));
    let event_s = match case {
        Case::Incident(_) => f64::from(start_s - rng.u32(180..600)),
        Case::Jumping => f64::from(start_s - rng.u32(0..240)),
        _ => event_s,
    };

    let text = format!(
        "description = 'verdict'\nlimits = {{ hour = 0, minute = 0 }}\ncluster.clones = {}\n\
         load_balancer.tag = '{}'\naccount.droplet_limit = 50\nboot.time = '75s'\n\
         workload = {{ {} }}",
        droplets - 1,
        // A base droplet cannot leave a load balancer that selects the cluster's tag.
        if case == Case::Detached { SERVING_TAG } else { "web" },
        case.workload(droplets, event_s, &mut rng),
    );
    let scenario = Scenario::parse(&text, "verdict").unwrap();
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_second(EPOCH).unwrap()));
    let world = SharedWorld::new(&scenario, seed, clock.clone()).unwrap();
    if case == Case::Detached {
        world.with(give_serving_tag);
    }
    let image = world.with(|world| world.add_built_image("new", Flaw::None));
    let first_error_ms = Arc::new(AtomicI64::new(i64::MAX));
    let mut model = Model {
        case,
        rng: forked,
        image,
        requests_per_second: case.requests_per_second(droplets),
        background,
        event_s,
        scanner,
        first_error_ms: first_error_ms.clone(),
    };
    world.with(|world| world.measure_traffic(move |world| model.sample(world)));
    tokio::time::sleep(Duration::from_secs(start_s.into())).await;
    let served_s = Arc::new(AtomicU64::new(0));
    if case == Case::Errors(1.0) {
        tokio::spawn(count_service(world.clone(), image, Arc::clone(&served_s)));
    }

    let mut spec = scenario.cluster_spec();
    if case == Case::Detached {
        spec.timing.drain = Duration::from_secs(300);
    }
    let spec = Arc::new(spec);
    let policy = Arc::new(Policy { max: 50, ..Policy::default() });
    let count = AtomicU64::new(1);
    let nonces: Nonces = Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)));
    let cloud = Arc::new(SimulatedCloud::new(world, clock));
    let mut controller =
        driving::controller(cloud.clone(), spec.clone(), policy.clone(), nonces.clone());

    let mut before = controller.read_for_release().await.unwrap();
    if case == Case::Detached {
        let observer = driving::observer(cloud.clone(), spec.clone(), MetricSelection::default());
        let detach = Operation::requested(Change::Detach(before.base.unwrap()));
        let scaler = Scaler::new(cloud, spec.clone(), policy.clone(), nonces);
        let outcome = scaler.operate(observer, detach, Arc::new(|_| {})).await.outcome.unwrap();
        assert!(outcome.is_done(), "{outcome:?}");
        before = controller.read_for_release().await.unwrap();
    }

    let deployment =
        Deployment::of(before.snapshots.last().unwrap(), None, &before, &spec).unwrap();
    let after = controller
        .deploy(&deployment, &|_| {}, Arc::new(|_| {}), std::future::pending())
        .await
        .observation
        .unwrap();
    let replaced =
        before.members.iter().filter(|old| after.member(old.droplet.id).is_none()).count();
    Ending {
        verdict: after.release_records[0].verdict.clone().unwrap(),
        result: ReleaseProgress::new(&after, &spec, &policy).text.plain(),
        has_shown_error: first_error_ms.load(Ordering::Relaxed)
            < after.at.as_millisecond() - SAMPLE_DELAY_MS,
        replaced,
        served_s: served_s.load(Ordering::Relaxed),
    }
}
