//! The fast path, at the pace of a real account: samples every two minutes, and droplets that serve
//! after 90 seconds.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Droplet;
use dropscale::config::parse_str;
use dropscale::io::live::{LiveSink, LiveSource};
use dropscale::scaling::Kind;
use dropscale::simulator::{Scenario, SharedWorld, SimulatedCloud, TokioClock, World};
use dropscale::worker::{ClusterSetup, Setup};
use futures::future::BoxFuture;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use super::{Stage, nonces, started};
use crate::support::driving;
use crate::support::sample::{sample, small_or_full};

const MINUTE: Duration = Duration::from_secs(60);

/// Lets only these droplets answer.
struct Answering(SharedWorld, Vec<u64>);

impl LiveSource for Answering {
    fn sample(&self, droplet: Droplet, sink: LiveSink) -> BoxFuture<'static, ()> {
        if self.1.contains(&droplet.id.0) {
            self.0.sample(droplet, sink)
        } else {
            Box::pin(std::future::pending())
        }
    }
}

/// The droplets that can be reached over SSH.
#[derive(Clone, Copy)]
enum Reach {
    All,
    Initial,
    None,
}

/// Four droplets with this CPU usage, and a target of 60%.
async fn steady(cpu: u32, settings: &str, reach: Reach) -> Stage {
    let scenario = format!(
        "description = 'steady'\nhistory = '{}'\ncluster.clones = 3\nboot = {{ time = '60s', \
         ready_after = '20s', jitter = 0.0 }}\nload_balancer = {{ tag = 'web', healthy_after = \
         '10s' }}\naccount.droplet_limit = 100\nworkload = {{ base = {}.0, noise = 0.03 }}",
        if settings.contains("forecast") { "72h" } else { "2h" },
        (cpu - 2) * 4
    );
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_second(1_763_985_600).unwrap()));
    let world =
        SharedWorld::new(&Scenario::parse(&scenario, "steady").unwrap(), 7, clock.clone()).unwrap();
    let text = format!(
        "[clusters.web]\ntag = 'web'\nbase_droplet = 'web-base'\nsnapshot = \
         'web-snapshot'\nclone_prefix = 'web'\nload_balancer = 'web-lb'\ntarget.cpu = \
         60\n{settings}"
    );
    let config = parse_str(&text, "config.toml").unwrap().cluster().clone();
    let cluster = ClusterSetup { spec: config.spec, policy: config.policy, auto: true };
    let live: Arc<dyn LiveSource> = match reach {
        Reach::All => Arc::new(world.clone()),
        Reach::Initial => Arc::new(Answering(
            world.clone(),
            world.with(|world| world.droplets().map(|it| it.id).collect()),
        )),
        Reach::None => Arc::new(Answering(world.clone(), Vec::new())),
    };
    let cloud = Arc::new(SimulatedCloud::new(world.clone(), clock));
    let handle = driving::start(
        Arc::clone(&cloud),
        Setup { live: Some(live), focus: None, ..Setup::new(vec![cluster], nonces()) },
    );
    sleep(MINUTE * 11).await;
    Stage { world, cloud, handle }
}

impl Stage {
    /// Returns the time until there are this many droplets, or until that many get requests.
    async fn time_until(&self, count: usize, is_served: bool) -> u64 {
        let since = Instant::now();
        let served = |world: &mut World| {
            let is_ready = |ready_at_ms: Option<i64>| {
                ready_at_ms.is_some_and(|at| at + 10_000 <= world.now_ms())
            };
            world
                .droplets_tagged("web")
                .iter()
                .filter(|it| !is_served || is_ready(it.ready_at_ms))
                .count()
        };
        while self.world.with(served) < count {
            assert!(since.elapsed() < MINUTE * 20, "{:#?}", self.cluster().events);
            sleep(Duration::from_secs(1)).await;
        }
        since.elapsed().as_secs()
    }

    fn multiply_load(&self, factor: f64) {
        self.world.with(|world| world.scale_load(factor));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_doubling_droplets_are_requested_within_40_seconds() {
    for offset_s in sample(7, (0..120).step_by(17)) {
        let mut times = Vec::new();
        for settings in ["max = 20\nfast_path = true", "max = 20"] {
            let stage = steady(55, settings, Reach::All).await;
            sleep(Duration::from_secs(offset_s)).await;
            stage.multiply_load(2.0);
            let requested = stage.time_until(5, false).await;
            times.push((requested, requested + stage.time_until(5, true).await));
        }
        println!(
            "seconds until the request and until relief, with and without the fast path: {times:?}"
        );
        assert!(times[0].0 <= 40 && times[1].0 > 60, "{times:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn it_doubles_once_and_the_old_samples_of_the_api_do_not_undo_that() {
    let stage = steady(55, "max = 40\nfast_path = true", Reach::All).await;
    stage.multiply_load(2.0);
    stage.time_until(8, false).await;
    assert!(
        stage.cluster().events.iter().any(|event| event.text().plain().contains("4 → 8: live CPU"))
    );
    sleep(MINUTE * 9).await;
    let events = stage.cluster().events;
    assert_eq!(
        events.iter().filter(|event| event.text().plain().contains(": live CPU")).count(),
        1,
        "{events:#?}"
    );
    assert_eq!(started(&stage.cluster(), Kind::Down), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn without_a_cooldown_it_still_measures_the_new_droplets_first() {
    for step_s in sample(4, 3..10) {
        let settings = format!(
            "max = 40\nfast_path = true\nscaling_interval = '10s'\nscale_up_after = \
             '1h'\ntiming.step_poll = '{step_s}s'"
        );
        let stage = steady(55, &settings, Reach::All).await;
        stage.multiply_load(8.0);
        stage.time_until(9, false).await;
        let events = stage.cluster().events;
        let last = |text: &str| {
            events
                .iter()
                .filter(|it| it.text().plain().contains(text))
                .map(|it| it.at.as_second())
                .max()
                .unwrap()
        };
        let waited_s = last(": live CPU") - last("Scale-up finished");
        assert!((29..60).contains(&waited_s), "{waited_s}: {events:#?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn it_says_when_it_waits_for_a_new_droplet_that_does_not_answer() {
    let stage = steady(55, "max = 5\nfast_path = true", Reach::Initial).await;
    stage.multiply_load(2.0);
    stage.time_until(5, true).await;
    sleep(MINUTE * 4).await;
    let findings = stage.cluster().findings().to_vec();
    assert!(
        findings.iter().any(|finding| finding.text().plain().contains("web004: no response")),
        "{findings:#?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn it_doubles_again_if_the_new_droplets_are_busy_too_up_to_the_maximum() {
    let stage = steady(55, "max = 14\nfast_path = true", Reach::All).await;
    stage.multiply_load(8.0);
    stage.time_until(14, true).await;
    sleep(MINUTE * 20).await;
    assert_eq!(stage.droplets().len(), 14);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn one_runaway_droplet_is_no_reason() {
    let stage = steady(55, "fast_path = true\nscale_up_after = '1h'", Reach::All).await;
    let droplet = stage.droplets()[1];
    stage.world.with(|world| world.toggle_runaway(droplet));
    sleep(MINUTE * 10).await;
    assert_eq!(stage.droplets().len(), 4);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn without_ssh_the_ordinary_rule_works_with_a_notice() {
    let stage = steady(55, "max = 20\nfast_path = true", Reach::None).await;
    assert!(stage.cluster().findings().iter().any(|finding| {
        finding.text().plain().contains("the fast path cannot read enough droplets")
    }));
    stage.multiply_load(2.0);
    assert!(stage.time_until(5, false).await > 60);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_day_of_steady_traffic_has_at_most_three_changes_without_the_forecast() {
    let changes = changes_in(MINUTE * small_or_full(20, 24 * 60), 57, "").await;
    assert!(changes <= 3, "{changes}");
}

async fn changes_in(time: Duration, cpu: u32, settings: &str) -> u64 {
    let stage = steady(cpu, &format!("max = 20\nfast_path = true\n{settings}"), Reach::All).await;
    sleep(time).await;
    stage.cluster().operation_counts.values().sum()
}

mod nightly {
    use super::*;

    /// The forecast lets the CPU usage come closest to the trigger.
    #[tokio::test(start_paused = true)]
    #[ignore = "takes minutes"]
    async fn a_day_of_steady_traffic_has_at_most_three_changes_with_the_forecast() {
        for cpu in [76, 80, 83] {
            let changes = changes_in(MINUTE * 24 * 60, cpu, "forecast = 'full'").await;
            println!("CPU {cpu}%: {changes} changes");
            assert!(changes <= 3);
        }
    }
}
