//! Releases with requests and errors drawn at random, through the real driver with the default
//! timing.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use dropscale::cluster::{Nonce, Verdict};
use dropscale::policy::Policy;
use dropscale::scaling::Deployment;
use dropscale::simulator::{
    Flaw, Scenario, SharedWorld, SimulatedCloud, TokioClock, Traffic, World,
};
use dropscale::worker::Controller;
use fastrand::Rng;
use jiff::Timestamp;

const EPOCH: i64 = 1_780_000_000;
const STEP_S: f64 = 120.0;
const BEFORE_S: u32 = 6 * 3600;

/// A version and its surroundings.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Case {
    /// This share of its responses are server errors.
    Errors(f64),
    TenTimesSlower,
    NotFound,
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
}

pub const CASES: [Case; 13] = [
    Case::Errors(1.0),
    Case::Errors(0.05),
    Case::Incident(0.15),
    Case::TenTimesSlower,
    Case::NotFound,
    Case::Good,
    Case::BadFirstMinute,
    Case::Wandering(0.01),
    Case::Wandering(0.04),
    Case::Outage,
    Case::Incident(0.0),
    Case::Scanner,
    Case::Doubling,
];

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
        match self.case {
            Case::Errors(errors) => failing += share * (errors - failing),
            Case::TenTimesSlower => slow = share,
            Case::NotFound => refused += share * 0.98,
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
        }
        let requests = self.requests_per_second * STEP_S * load;
        let [good, client, server] = [1.0 - failing - refused, refused + scanned, failing]
            .map(|part| self.poisson(requests * part) / STEP_S);
        // Response times are exponentially distributed, with a mean of 30 ms that grows with the
        // load.
        let is_above =
            |means: &f64| (1.0 - slow) * (-means).exp() + slow * (-means / 10.0).exp() <= 0.05;
        let p95_s = (12..200).map(|quarters| f64::from(quarters) / 4.0).find(is_above).unwrap()
            * 0.03
            * load
            * (1.0 + 0.1 * self.normal());
        Traffic {
            requests_per_second: good + client + server,
            responses_per_second: good,
            client_errors_per_second: client,
            p95_s,
        }
    }
}

/// Returns true if the release ends as it should: a good version is accepted, one with errors is
/// rejected before an old droplet has left, and other bad ones before half of them have.
pub fn is_right(case: Case, droplets: u32, seed: u64) -> bool {
    let Ending { verdict, replaced, .. } = run(case, droplets, seed);
    match case {
        Case::Errors(_) => matches!(verdict, Verdict::Fails(_)) && replaced == 0,
        Case::Incident(0.0) => matches!(verdict, Verdict::Works { before: Some(0.01..), .. }),
        Case::TenTimesSlower | Case::NotFound | Case::Incident(_) => {
            matches!(verdict, Verdict::Fails(_)) && replaced * 2 < droplets as usize
        }
        _ => matches!(verdict, Verdict::Works { .. }),
    }
}

/// Returns for how long a canary that fails every request gets any.
pub fn broken_canary_stays_s(droplets: u32, seed: u64) -> u64 {
    run(Case::Errors(1.0), droplets, seed).served_s
}

struct Ending {
    verdict: Verdict,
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

async fn release(case: Case, droplets: u32, seed: u64) -> Ending {
    let text = format!(
        "description = 'verdict'\nlimits = {{ hour = 0, minute = 0 }}\ncluster.clones = \
         {}\nload_balancer.tag = 'web'\naccount.droplet_limit = 50\nboot.time = \
         '75s'\nworkload.base = 10.0",
        droplets - 1
    );
    let (scenario, mut rng) = (Scenario::parse(&text, "verdict").unwrap(), Rng::with_seed(seed));
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_second(EPOCH).unwrap()));
    let world = SharedWorld::new(&scenario, seed, clock.clone()).unwrap();
    let image = world.with(|world| world.add_built_image("new", Flaw::None));
    let background = if matches!(case, Case::Wandering(_)) { rng.f64() * 0.08 } else { 0.001 };
    let (event_s, scanner) = (f64::from(BEFORE_S + rng.u32(60..600)), rng.f64());
    let (forked, start_s) = (rng.fork(), BEFORE_S + rng.u32(0..120));
    let event_s =
        if let Case::Incident(_) = case { f64::from(start_s - rng.u32(180..600)) } else { event_s };
    let mut model = Model {
        case,
        rng: forked,
        image,
        requests_per_second: f64::from(droplets * 5),
        background,
        event_s,
        scanner,
    };
    world.with(|world| world.measure_traffic(move |world| model.sample(world)));
    tokio::time::sleep(Duration::from_secs(start_s.into())).await;
    let served_s = Arc::new(AtomicU64::new(0));
    if case == Case::Errors(1.0) {
        tokio::spawn(count_service(world.clone(), image, Arc::clone(&served_s)));
    }
    let (spec, policy, count) = (
        Arc::new(scenario.cluster_spec()),
        Policy { max: 50, ..Policy::default() },
        AtomicU64::new(1),
    );
    let nonces = Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)));
    let mut controller = Controller::new(
        Arc::new(SimulatedCloud::new(world, clock)),
        Arc::clone(&spec),
        Arc::new(policy),
        &[],
        Duration::ZERO,
        nonces,
    );
    let before = controller.read_for_release().await.unwrap();
    let deployment =
        Deployment::of(before.snapshots.last().unwrap(), None, &before, &spec).unwrap();
    let after = controller
        .release(&deployment, &|_| {}, Arc::new(|_| {}), std::future::pending())
        .await
        .observation
        .unwrap();
    let replaced =
        before.members.iter().filter(|old| after.member(old.droplet.id).is_none()).count();
    let verdict = after.release_records[0].verdict.clone().unwrap();
    Ending { verdict, replaced, served_s: served_s.load(Ordering::Relaxed) }
}
