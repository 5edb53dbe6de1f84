//! The displayed range must not affect decisions.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use crate::support::driving;
use dropscale::cloud::{Clock, NewLoadBalancer};
use dropscale::cluster::{ClusterSpec, LoadSample, Metric, Observation};
use dropscale::config;
use dropscale::observe::{MetricSelection, Observer};
use dropscale::simulator::{
    ApiError, ApiFault, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use jiff::Timestamp;
use tokio::time::sleep;

/// Traffic that changes with each sample.
const SCENARIO: &str = r#"
    description = "up and down"
    history = "20m"
    limits = { hour = 10000000, minute = 1000000 }
    cluster = { clones = 2 }
    metrics = { step = "3s", lag = "0s", load_smoothing = "1s", past = "168h" }
    [workload]
    base = 90.0
    noise = 0.4
    bursts = { every = "7s", length = "3s", factor = 3.0 }
"#;

struct Stage {
    world: SharedWorld,
    cloud: Arc<SimulatedCloud>,
}

impl Stage {
    fn new() -> Self {
        Self::with(SCENARIO)
    }

    fn with(scenario: &str) -> Self {
        let scenario = Scenario::parse(scenario, "test").unwrap();
        let clock =
            Arc::new(TokioClock::starting_at(Timestamp::from_second(1_780_000_000).unwrap()));
        let world = SharedWorld::new(&scenario, 1, clock.clone() as Arc<dyn Clock>).unwrap();
        world.with(World::keep_log);
        let cloud = Arc::new(SimulatedCloud::new(world.clone(), clock));
        Self { world, cloud }
    }

    /// Returns an observer with the timing of a real account.
    fn slow_observer(&self) -> Observer {
        let spec = self.world.with(|world| world.scenario().cluster_spec());
        let selection = MetricSelection {
            essential: vec![Metric::Cpu, Metric::Requests],
            ..MetricSelection::default()
        };
        driving::observer(Arc::clone(&self.cloud), Arc::new(spec), selection)
    }

    fn observer(&self, range: Duration) -> Observer {
        let config =
            config::parse_str(include_str!("../../assets/demo.toml"), "demo.toml").unwrap();
        let shown = Metric::ALL.to_vec();
        let wanted = MetricSelection {
            essential: vec![Metric::Load, Metric::Cpu],
            shown,
            range,
            ..MetricSelection::default()
        };
        driving::observer(Arc::clone(&self.cloud), Arc::clone(&config.cluster().spec), wanted)
    }

    /// Returns the number of requests for metrics.
    fn asked(&self) -> usize {
        self.world
            .with(|world| world.log().iter().filter(|c| c.path.contains("/monitoring/")).count())
    }
}

const DAYS: Duration = Duration::from_hours(7 * 24);

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn readings_do_not_depend_on_the_fetched_history() {
    let stage = Stage::new();
    let mut short = stage.observer(Duration::from_secs(60));
    let mut long = stage.observer(DAYS);
    let mut widened = stage.observer(Duration::from_secs(60));
    for turn in 0..40 {
        if turn % 4 == 1 {
            widened.set_range(DAYS * (turn + 1) / 40);
        }
        let observations = tokio::join!(short.observe(), long.observe(), widened.observe());
        let readings = [observations.0, observations.1, observations.2].map(|observation| {
            let observation = observation.unwrap();
            let mut readings: Vec<_> =
                observation.members.into_iter().map(|member| member.readings).collect();
            // A new range reads the disks again, which are otherwise read rarely and decide
            // nothing.
            assert!(readings.iter_mut().all(|readings| readings.remove(&Metric::Disk).is_some()));
            (readings, observation.cluster_readings)
        });
        assert!(readings[0].0.iter().all(|readings| readings.contains_key(&Metric::Cpu)));
        assert_eq!(readings[0], readings[1], "with a past of days, turn {turn}");
        assert_eq!(readings[0], readings[2], "with a past that grows, turn {turn}");
        sleep(Duration::from_secs(3)).await;
    }
    for observer in [&long, &widened] {
        let load = observer.samples().cluster_series()[&Metric::Load].samples().to_vec();
        let past = load.last().unwrap().at.duration_since(load[0].at);
        assert!(past.as_hours() > 150, "the past is there as well: {past}");
    }
    let serving = widened.samples().serving_counts().samples();
    let past = serving.last().unwrap().at.duration_since(serving[0].at);
    assert!(past.as_hours() > 150, "the number of droplets covers the same time: {past}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn history_is_fetched_only_once() {
    let stage = Stage::new();
    let mut observer = stage.observer(DAYS / 2);
    observer.observe().await.unwrap();
    let first = stage.asked();
    sleep(Duration::from_secs(3)).await;
    observer.observe().await.unwrap();
    let usual = stage.asked() - first;
    assert!(first >= usual * 2 - 1, "what is recent and what is past: {first}, then {usual}");
    // A longer past: what is recent is known.
    observer.set_range(DAYS);
    let before = stage.asked();
    observer.observe().await.unwrap();
    let longer = stage.asked() - before;
    assert!(longer > 0 && longer <= usual, "{longer} of {usual}");
    let before = stage.asked();
    observer.set_range(DAYS / 2);
    observer.observe().await.unwrap();
    assert_eq!(stage.asked(), before, "a shorter past needs no request");
}

/// Returns the load history as numbers that can be compared: seconds, serving droplets, reporting
/// droplets and CPU usage.
fn history(observation: &Observation) -> Vec<(i64, f64, usize, f64)> {
    let load = |sample: &LoadSample| {
        (sample.at.as_second(), sample.serving, sample.reporting, sample.values[&Metric::Cpu].value)
    };
    observation.history.iter().map(load).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_new_observer_knows_the_same_history_as_one_that_has_run_for_hours() {
    let stage = Stage::with(
        &SCENARIO.replace("step = \"3s\"", "step = \"120s\"").replace("clones = 2", "clones = 7"),
    );
    let mut running = stage.slow_observer();
    for minute in 0..180 {
        // Two droplets are deleted, and one is attached later than the others.
        match minute {
            120 | 140 => stage.world.with(|world| {
                let newest = world.droplets().last().unwrap().id;
                world.delete_by_hand(newest);
            }),
            _ => {}
        }
        running.observe().await.unwrap();
        sleep(Duration::from_secs(60)).await;
    }
    let old = running.observe().await.unwrap();
    let new = stage.slow_observer().observe().await.unwrap();
    assert_eq!(history(&old), history(&new));
    assert!(history(&new).len() >= 44, "{:?}", history(&new));
    let serving: Vec<f64> = new.history.iter().map(|sample| sample.serving).collect();
    assert_eq!(
        (serving[0], serving.last()),
        (8.0, Some(&6.0)),
        "deleted droplets count in the past: {serving:?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_forecast_gets_the_requests_of_two_weeks_and_a_new_observer_the_same() {
    let scenario = SCENARIO
        .replace("step = \"3s\"", "step = \"120s\"")
        .replace("past = \"168h\"", "past = \"400h\"");
    let stage = Stage::with(&scenario);
    let spec = Arc::new(stage.world.with(|world| world.scenario().cluster_spec()));
    let selection = MetricSelection {
        essential: vec![Metric::Cpu],
        has_forecast: true,
        ..MetricSelection::default()
    };
    let observer =
        || driving::observer(Arc::clone(&stage.cloud), Arc::clone(&spec), selection.clone());
    let mut running = observer();
    for _ in 0..30 {
        running.observe().await.unwrap();
        sleep(Duration::from_secs(60)).await;
    }
    let (old, new) = (running.observe().await.unwrap(), observer().observe().await.unwrap());
    assert!(
        (10_080..10_200).contains(&new.requests.samples().len()),
        "{}",
        new.requests.samples().len()
    );
    let (before, after) = (old.requests.samples(), new.requests.samples());
    let different: Vec<_> = before.iter().filter(|sample| !after.contains(sample)).collect();
    let missing: Vec<_> = after.iter().filter(|sample| !before.contains(sample)).collect();
    assert!(different.is_empty() && missing.is_empty(), "{} {:?} {:?}", old.at, different, missing);
    assert!(new.history.len() >= 44);
}

#[tokio::test(start_paused = true)]
async fn a_load_balancer_that_was_replaced_by_renaming_is_not_used_any_more() {
    let stage = Stage::new();
    let spec = Arc::new(stage.world.with(|world| world.scenario().cluster_spec()));
    let observer = |load_balancer: &str| {
        let spec = ClusterSpec { load_balancer: load_balancer.to_owned(), ..(*spec).clone() };
        driving::observer(Arc::clone(&stage.cloud), Arc::new(spec), MetricSelection::default())
    };
    let mut by_name = observer(&spec.load_balancer);
    let old = by_name.read().await.unwrap().load_balancer.unwrap();
    let mut by_id = observer(&old.id.0);
    by_id.read().await.unwrap();
    let new = stage.world.with(|world| {
        let new = NewLoadBalancer {
            name: "new".to_owned(),
            region: world.scenario().region.clone(),
            vpc: None,
            tag: spec.tag.clone(),
            port: 80,
            health_path: "/".to_owned(),
            certificate_id: None,
        };
        let new = world.create_balancer(&new).unwrap();
        world.rename_balancer(&old.id.0, "old");
        world.rename_balancer(&new, &spec.load_balancer);
        new
    });
    assert_eq!(by_name.read().await.unwrap().load_balancer.unwrap().id.0, new);
    assert_eq!(
        by_id.read().await.unwrap().load_balancer.unwrap().id,
        old.id,
        "the ID is configured"
    );
}

#[tokio::test(start_paused = true)]
async fn an_operation_uses_a_new_snapshot_with_the_same_name_immediately() {
    let stage =
        Stage::with(&SCENARIO.replace("cluster =", "snapshot = { time = \"60s\" }\n    cluster ="));
    let mut observer = stage.slow_observer();
    let old = observer.read().await.unwrap();
    let base = old.base.unwrap();
    stage
        .world
        .with(|world| world.take_snapshot(base.0, &old.snapshot.as_ref().unwrap().name).unwrap());
    sleep(Duration::from_secs(600)).await;
    let newest = stage.world.with(|world| world.images().iter().map(|image| image.id).max());
    assert_ne!(old.snapshot.map(|snapshot| snapshot.id), newest);
    let seen = observer.fork().read().await.unwrap();
    assert_eq!(seen.snapshot.map(|snapshot| snapshot.id), newest);
}

/// The traffic fades out within `over`, starting after 30 minutes. Returns the readings of the load
/// balancer an hour later.
async fn readings_after_traffic(
    base: &str,
    over: &str,
    fault: Option<&'static str>,
) -> BTreeMap<Metric, f64> {
    let stage = Stage::with(&format!(
        r#"
        description = "idle"
        limits = {{ hour = 0, minute = 0 }}
        [workload]
        base = {base}
        ramps = [{{ at = "30m", over = "{over}", add = -{base} }}]
        "#
    ));
    let spec = stage.world.with(|world| world.scenario().cluster_spec());
    let selection =
        MetricSelection { essential: vec![Metric::ResponseTime], ..MetricSelection::default() };
    let mut observer = driving::observer(Arc::clone(&stage.cloud), Arc::new(spec), selection);
    for minute in 0..90 {
        if let Some(series) = fault.filter(|_| minute == 35) {
            stage.world.with(|world| {
                world.inject(move |call| {
                    let is_series = call.path.contains(series);
                    if is_series {
                        ApiFault::Error(ApiError::new(500, "an error"))
                    } else {
                        ApiFault::None
                    }
                });
            });
        }
        observer.observe().await.unwrap();
        sleep(Duration::from_secs(60)).await;
    }
    let readings = observer.observe().await.unwrap().cluster_readings;
    readings.into_iter().map(|(metric, reading)| (metric, reading.value)).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_load_balancer_is_idle_only_if_its_traffic_faded_out_and_its_metrics_work() {
    let idle = BTreeMap::from([(Metric::Requests, 0.0), (Metric::ResponseTime, 0.0)]);
    assert_eq!(readings_after_traffic("10.0", "20m", None).await, idle);
    let unknown = BTreeMap::new();
    assert_eq!(
        readings_after_traffic("10.0", "0s", None).await,
        unknown,
        "its metrics may have stopped working"
    );
    assert_eq!(
        readings_after_traffic("0.0", "0s", None).await,
        unknown,
        "it may never have such metrics"
    );
    for series in ["RequestsPerSecond", "HealthChecks"] {
        assert_eq!(
            readings_after_traffic("10.0", "20m", Some(series)).await,
            unknown,
            "{series} cannot be read"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn memory_usage_is_a_share_of_the_reported_memory() {
    let stage = Stage::new();
    let mut observer = stage.observer(Duration::ZERO);
    let observation = observer.observe().await.unwrap();
    for member in &observation.members {
        let [free_mb, used] =
            [Metric::FreeMemory, Metric::Memory].map(|metric| member.readings[&metric].value);
        let reported_mb = member.droplet.size.memory_mb() * 0.97;
        assert!((used - 100.0 * (1.0 - free_mb / reported_mb)).abs() < 0.2, "{free_mb} {used}");
    }
    sleep(Duration::from_secs(60)).await;
    observer.observe().await.unwrap();
    let is_total = |path: &str| path.contains("MemoryTotal") || path.contains("memory_total");
    let requests =
        stage.world.with(|world| world.log().iter().filter(|call| is_total(&call.path)).count());
    assert_eq!(requests, 1, "droplets of a size have the same memory");
}
