//! Nights that nobody has scripted. A seed draws traffic, failures, people's changes and gaps.
//!
//! The real worker records two hours. The title, the cause and the remarks of each incident are then
//! compared with the simulator's state. An unknown sentence fails, and so does an outage without an
//! incident.
//! `DROPSCALE_TEST_SEEDS` takes ranges or single seeds, separated by commas.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletId;
use dropscale::scaling::{Change, Outcome, Selection};
use dropscale::simulator::{ApiError, ApiFault, Traffic, World};
use dropscale::worker::{AppState, EventKind};
use fastrand::Rng;
use tokio::sync::watch;

use super::checker::{self, Tally};
use super::frames::Frames;
use super::truth::{Fact, TICK_S, TrafficSample, Truth};
use super::{CONFIG, MINUTE, Morning, Night};
use crate::random::known_limits::unexpected_failure;
use crate::random::monitor::Monitor;
use crate::random::seeds::chosen_seeds;
use crate::support::sample::{sample, small_or_full};

/// From this seed on, a person also reboots droplets.
const FIRST_SEED_WITH_REBOOTS: u64 = 100_000;

const NIGHT_TICKS: i64 = 120 * TICKS_PER_MINUTE;
const TICKS_PER_MINUTE: i64 = 60 / TICK_S;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Trouble {
    Surge(f64),
    /// A database fails this share of the requests, or answers after these seconds.
    Errors(f64),
    Slow(f64),
    DropletErrors,
    Unhealthy,
    Crash,
    Deletion,
    Detach,
    Reboot,
    ScaleDown,
    ScaleUp,
    Release(&'static str),
    ServiceStopped,
    ApiDown,
    MetricsDown,
    CreationFails,
}

#[derive(Debug)]
struct Event {
    ticks: [i64; 2],
    trouble: Trouble,
    /// It is drawn at the start, among the droplets of that moment.
    droplet: u64,
}

fn draw_trouble(rng: &mut Rng) -> Trouble {
    match rng.u8(..22) {
        0..2 => Trouble::Surge(0.3 + rng.f64() * 3.0),
        2..5 => Trouble::Errors(rng.choice([0.03, 0.08, 0.27, 0.4, 1.0]).unwrap()),
        5..7 => Trouble::Slow(rng.choice([0.7, 2.0, 20.0]).unwrap()),
        7 => Trouble::DropletErrors,
        8..12 => Trouble::Unhealthy,
        12 => Trouble::Crash,
        13 => Trouble::Deletion,
        14 => Trouble::Detach,
        15 => Trouble::ScaleDown,
        16 => Trouble::ScaleUp,
        17 => Trouble::Release(if rng.bool() { "good" } else { "bad" }),
        18 => Trouble::ServiceStopped,
        19 => Trouble::ApiDown,
        20 => Trouble::MetricsDown,
        _ => Trouble::CreationFails,
    }
}

fn draw_events(rng: &mut Rng) -> Vec<Event> {
    let mut events = Vec::new();
    let mut start = 0;
    for _ in 0..rng.u8(..8) {
        // Troubles that come together make the difficult headlines.
        if start == 0 || rng.bool() {
            start = rng.i64(TICKS_PER_MINUTE..NIGHT_TICKS);
        } else {
            start += rng.i64(0..10 * TICKS_PER_MINUTE);
        }
        let longest = rng.choice([6, 15, 30, 100]).unwrap() * TICKS_PER_MINUTE;
        let end = start + rng.i64(TICKS_PER_MINUTE..longest);
        events.push(Event { ticks: [start, end], trouble: draw_trouble(rng), droplet: 0 });
    }
    events
}

/// Draws a reboot shortly after the start or the end of each trouble, where it could be blamed.
fn draw_reboots(troubles: &[Event], rng: &mut Rng) -> Vec<Event> {
    let mut reboots = Vec::new();
    for trouble in troubles {
        let start = trouble.ticks[rng.usize(..2)] + rng.i64(0..8 * TICKS_PER_MINUTE);
        reboots.push(Event { ticks: [start, start + 1], trouble: Trouble::Reboot, droplet: 0 });
    }
    reboots
}

fn draw_scenario(rng: &mut Rng, droplets: usize) -> String {
    let base = droplets * rng.usize(15..55);
    let add = rng.choice([0.0, 0.0, 0.0, -0.5, 0.4, 1.0, 2.7]).unwrap() * base as f64;
    let ramp =
        format!("{{ at = '{}m', over = '{}m', add = {add:.1} }}", rng.u8(..80), rng.u8(1..70));
    format!(
        "description = 'a random night'
        cluster = {{ clones = {} }}
        metrics = {{ past = '2h', lag = '{}s' }}
        workload = {{ base = {base}.0, noise = 0.02, ramps = [{ramp}] }}
        versions = [{{ name = 'good' }}, {{ name = 'bad', flaw = 'errors' }}]",
        droplets - 1,
        rng.u8(5..60),
    )
}

/// What the simulator's callbacks share with the run.
#[derive(Default)]
struct Shared {
    troubles: Vec<Trouble>,
    traffic: Vec<TrafficSample>,
}

impl Shared {
    fn measure(&mut self, world: &World) -> Traffic {
        let mut traffic = world.balancers()[0].traffic;
        for trouble in &self.troubles {
            match trouble {
                Trouble::Errors(share) => traffic.responses_per_second *= 1.0 - share,
                Trouble::Slow(seconds) => traffic.p95_s += seconds,
                _ => {}
            }
        }
        self.traffic.push(TrafficSample {
            at: world.now_ms() / 1000,
            requests_per_s: traffic.requests_per_second,
            error_percent: 100.0
                * (1.0 - traffic.responses_per_second / traffic.requests_per_second),
            response_ms: if traffic.responses_per_second > 0.0 {
                traffic.p95_s * 1000.0
            } else {
                0.0
            },
        });
        traffic
    }

    fn fault(&self, method: &str, path: &str) -> ApiFault {
        let fails = self.troubles.iter().any(|trouble| match trouble {
            Trouble::ApiDown => true,
            Trouble::MetricsDown => path.starts_with("/v2/monitoring"),
            Trouble::CreationFails => method == "POST" && path == "/v2/droplets",
            _ => false,
        });
        if fails {
            ApiFault::Error(ApiError::new(503, "Service Unavailable"))
        } else {
            ApiFault::None
        }
    }
}

struct Run {
    night: Night,
    rng: Rng,
    truth: Truth,
    shared: Arc<Mutex<Shared>>,
    monitor: Arc<Mutex<Monitor>>,
    /// An operation that a stop interrupts fails a moment after the stop.
    stopped_services: Vec<watch::Receiver<Arc<AppState>>>,
}

impl Run {
    fn new(seed: u64) -> Self {
        fastrand::seed(seed);
        let mut rng = Rng::with_seed(seed);
        let droplets = rng.usize(2..=4);
        let max = droplets + rng.usize(..=2);
        let limits = format!("min = {}\nmax = {max}", rng.usize(2..=droplets));
        let repair = if rng.bool() { "replace_unhealthy_after = '5m'" } else { "" };
        let config = CONFIG.replace("min = 4\nmax = 6", &limits)
            + repair
            + "\ntiming = { poll = '1m', step_poll = '10s' }";
        let night = Night::new(&draw_scenario(&mut rng, droplets), &config, seed);

        let shared = Arc::new(Mutex::new(Shared::default()));
        let start = night.world.clock().now().as_second();
        night.world.with(|world| {
            let meter = Arc::clone(&shared);
            world.measure_traffic(move |world| meter.lock().unwrap().measure(world));
            let faults = Arc::clone(&shared);
            world.inject(move |call| faults.lock().unwrap().fault(call.method, &call.path));
            // The traffic has been steady until now.
            let requests_per_s = world.scenario().workload.base;
            let past =
                TrafficSample { at: start, requests_per_s, error_percent: 0.0, response_ms: 0.0 };
            shared.lock().unwrap().traffic.push(past);
        });
        let truth = Truth { night: [start, start + NIGHT_TICKS * TICK_S], max, ..Truth::default() };
        let monitor = night.world.with(|world| Monitor::install(world, &night.cluster));
        Self { night, rng, truth, shared, monitor, stopped_services: Vec::new() }
    }

    async fn play(self, events: Vec<Event>) -> (Truth, Morning, Vec<Event>) {
        self.play_watched(events, |_| {}).await
    }

    async fn play_watched(
        mut self,
        mut events: Vec<Event>,
        mut after_tick: impl FnMut(i64),
    ) -> (Truth, Morning, Vec<Event>) {
        for tick in 0..NIGHT_TICKS {
            let at = self.truth.night[0] + tick * TICK_S;
            for event in events.iter_mut().filter(|it| it.ticks.contains(&tick)) {
                self.switch(event, event.ticks[0] == tick, at).await;
            }
            let current = events.iter().filter(|it| (it.ticks[0]..it.ticks[1]).contains(&tick));
            self.apply(current.map(|it| it.trouble).collect(), at).await;

            tokio::time::sleep(Duration::from_secs(TICK_S.unsigned_abs())).await;
            if let Some(state) = self.service_state() {
                note_failed_operations(&mut self.truth, &state.borrow());
            }
            if self.night.service.is_none() {
                self.night.world.with(|world| self.monitor.lock().unwrap().note_health(world));
            }
            after_tick(tick);
            if let Some((_, recorder)) = &self.night.service
                && tick % 30 == 0
            {
                recorder.flush(MINUTE);
            }
        }
        self.stop_service().await;
        self.night.world.with(|world| self.truth.note_droplets(self.truth.night[1], world));
        self.truth.violations =
            self.night.world.with(|world| self.monitor.lock().unwrap().finish(world));
        self.night.world.with(World::clear_injection);
        let morning = self.night.morning().await;
        for state in &self.stopped_services {
            note_failed_operations(&mut self.truth, &state.borrow());
        }
        self.truth.traffic.clone_from(&self.shared.lock().unwrap().traffic);
        (self.truth, morning, events)
    }

    /// Starts or ends what happens to a droplet, or what a person does.
    async fn switch(&mut self, event: &mut Event, starts: bool, at: i64) {
        self.night.world.with(|world| {
            if starts {
                // The first droplet is the base.
                let ids = world
                    .droplets()
                    .skip(usize::from(event.trouble == Trouble::Deletion))
                    .map(|it| it.id);
                event.droplet = self.rng.choice(ids.collect::<Vec<_>>()).unwrap_or_default();
            }
            match event.trouble {
                Trouble::Surge(factor) => world.set_load_factor(if starts { factor } else { 1.0 }),
                Trouble::DropletErrors => world.set_errors(event.droplet, starts),
                Trouble::Unhealthy => world.set_unhealthy(event.droplet, starts),
                Trouble::Crash if starts => _ = world.power_off(event.droplet),
                Trouble::Crash => _ = world.power_on(event.droplet),
                Trouble::Deletion if starts => self.truth.delete_by_hand(at, event.droplet, world),
                _ => {}
            }
        });

        let change = match event.trouble {
            _ if self.night.service.is_none() => return,
            Trouble::Detach if starts => Change::Detach(DropletId(event.droplet)),
            Trouble::Detach => Change::Attach(DropletId(event.droplet)),
            Trouble::Reboot if starts => {
                Change::Reboot(DropletId(event.droplet), RebootMethod::Graceful)
            }
            Trouble::ScaleDown if starts => Change::Down(Selection::Count(1)),
            Trouble::ScaleUp if starts => Change::Up(1),
            Trouble::Release(version) if starts && self.truth.release.is_none() => {
                let Some(release) = self.night.release(version) else { return };
                self.truth.release = Some((at, version));
                release
            }
            _ => return,
        };
        self.night.request(change).await;
    }

    /// Applies the troubles that last, and notes the truth.
    async fn apply(&mut self, troubles: Vec<Trouble>, at: i64) {
        let is_stopped = troubles.contains(&Trouble::ServiceStopped);
        if is_stopped {
            self.stop_service().await;
        } else if self.night.service.is_none() {
            self.night.start_service(&format!("run{at}"));
        }

        let is_unrecorded = is_stopped || troubles.contains(&Trouble::ApiDown);
        if is_unrecorded {
            self.truth.note(at, Fact::Unrecorded);
        }
        if is_unrecorded || troubles.contains(&Trouble::MetricsDown) {
            self.truth.note(at, Fact::Unmeasured);
            self.night.world.with(|world| self.monitor.lock().unwrap().excuse_delay(world));
        }
        if troubles.iter().any(|it| matches!(it, Trouble::Errors(_) | Trouble::Slow(_))) {
            self.truth.note(at, Fact::DatabaseTrouble);
        }
        self.night.world.with(|world| self.truth.note_droplets(at, world));
        self.shared.lock().unwrap().troubles = troubles;
    }

    fn service_state(&self) -> Option<watch::Receiver<Arc<AppState>>> {
        let (handle, _) = self.night.service.as_ref()?;
        Some(handle.state.clone())
    }

    async fn stop_service(&mut self) {
        self.stopped_services.extend(self.service_state());
        self.night.stop_service().await;
    }
}

fn note_failed_operations(truth: &mut Truth, state: &AppState) {
    for event in state.clusters[0].events.iter() {
        if let EventKind::OperationEnded { kind, outcome, .. } = &event.kind
            && !outcome.is_done()
            && !matches!(outcome, Outcome::Refused(_))
        {
            truth
                .failed_operations
                .insert((event.at.as_second(), kind.words().name.to_lowercase()));
        }
    }
}

fn check_nights(seeds: impl Iterator<Item = u64>) {
    let mut tally = Tally::new();
    let mut failed = Vec::new();
    for seed in seeds {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .start_paused(true)
            .build()
            .unwrap();
        runtime.block_on(async {
            let mut run = Run::new(seed);
            let mut events = draw_events(&mut run.rng);
            if seed >= FIRST_SEED_WITH_REBOOTS {
                events.extend(draw_reboots(&events, &mut run.rng));
            }
            let (truth, mut morning, events) = run.play(events).await;
            let mut faults = checker::check(&truth, &mut morning, &mut tally);
            faults.extend(truth.violations.iter().map(ToString::to_string));
            let mut failure = None;
            if !faults.is_empty() {
                failure =
                    Some(format!("seed {seed}: {}\n{}", faults.join("; "), morning.headlines()));
            }
            if let Some(failure) = unexpected_failure("many_seeds_of_incidents", seed, failure) {
                println!("{failure}");
                print_truth(&truth, &events);
                failed.push(seed);
            }
        });
    }
    for (claim, count) in &tally {
        println!("{count:6} {claim}");
    }
    assert!(failed.is_empty(), "these seeds fail: {failed:?}");
    assert!(checker::are_wrong_causes_rare(&tally), "too many guesses were wrong");
}

/// Prints times as seconds of the night.
fn print_truth(truth: &Truth, events: &[Event]) {
    for event in events {
        println!(
            "  {:?} {:?} {}",
            event.ticks.map(|tick| tick * TICK_S),
            event.trouble,
            event.droplet
        );
    }
    let relative = |fact| {
        truth.periods(fact).iter().map(|it| it.map(|at| at - truth.night[0])).collect::<Vec<_>>()
    };
    for (id, name) in &truth.names {
        let [exists, serves, fails] =
            [Fact::Exists, Fact::Serves, Fact::Unhealthy].map(|fact| relative(fact(*id)));
        println!("  {id} {name} exists {exists:?}, serves {serves:?}, fails {fails:?}");
    }
    for sample in &truth.traffic {
        let at = sample.at - truth.night[0];
        println!("  {at}: {:.1}% errors, {:.0} ms", sample.error_percent, sample.response_ms);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_checker_finds_false_sentences_and_missing_incidents() {
    let troubles = [Trouble::Errors(0.4), Trouble::Surge(3.0), Trouble::Unhealthy];
    let events = troubles.map(|trouble| Event { ticks: [15, 60], trouble, droplet: 0 });
    let (truth, mut morning, _) = Run::new(0).play(events.into()).await;
    let real = morning.incidents.to_vec();
    let mut is_accepted = |incidents| {
        morning.incidents = Arc::new(incidents);
        checker::check(&truth, &mut morning, &mut Tally::new()).is_empty()
    };
    assert!(is_accepted(real.clone()));

    for lie in [
        "dropscale was not recording at that time.",
        "The recording starts then, and shows no failed droplet.",
        "Nothing was recorded for 4 minutes of it.",
        "All is well.",
    ] {
        let mut incidents = real.clone();
        lie.clone_into(&mut incidents[0].remarks);
        assert!(!is_accepted(incidents), "{lie}");
    }
    assert!(!checker::missed_outages(&truth, &[]).is_empty());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_checker_finds_false_causes() {
    let surge = Event { ticks: [15, 60], trouble: Trouble::Surge(6.0), droplet: 0 };
    let (truth, morning, _) = Run::new(0).play(vec![surge]).await;
    let incident = &morning.incidents[0];
    assert!(checker::is_true_cause(&truth, incident, incident.cause().unwrap()));

    for lie in [
        "web-base may have been failing",
        "bad was rejected",
        "the release of good may have been the cause",
        "all droplets seemed to wait, maybe for a database",
        "traffic rose from 1 to 90000 requests a second",
        "the moon was full",
    ] {
        assert!(!checker::is_true_cause(&truth, incident, lie), "{lie}");
    }
}

#[test]
fn headlines_are_true_on_random_nights() {
    // Twice, no response comes for a part of a slowdown. Then a clone lives for less than a tick,
    // the end of the night interrupts an `attach`, and a clone recovers just before the service starts.
    // On the last night, a rollback follows an `attach` within seconds.
    let rare = [1615, 1841, 1872, 331, 31_288, 92_196, 64_209];
    let with_reboots = FIRST_SEED_WITH_REBOOTS..FIRST_SEED_WITH_REBOOTS + 30;
    check_nights(sample(155, (0..120).chain(rare).chain(with_reboots)));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_frame_of_random_days_stands_still_and_leads_with_the_news() {
    let ticks_per_frame = small_or_full(3 * TICKS_PER_MINUTE, 1);
    for seed in small_or_full(0..1, 0..4) {
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().start_paused(true).build().unwrap().block_on(async {
            let mut run = Run::new(seed);
            let mut events = Vec::new();
            while events.len() < 5 {
                events.extend(draw_events(&mut run.rng));
            }
            println!("Seed {seed}: {events:?}");

            let second_terminal = run.night.start_worker(true, MINUTE * 60);
            let state = || Arc::clone(&second_terminal.state.borrow());
            let mut frames = Frames::new(&state(), &run.night);
            let check = |tick| {
                if tick % ticks_per_frame == 0 {
                    frames.check(&state());
                }
            };
            run.play_watched(events, check).await;
        });
    }
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes minutes. DROPSCALE_TEST_SEEDS=FROM..TO chooses the nights"]
    fn many_seeds_of_incidents() {
        check_nights(chosen_seeds().into_iter());
    }
}
