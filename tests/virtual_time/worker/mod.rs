//! The worker on a simulated cloud in virtual time.

mod detail;
mod fast_path;
mod large;
mod operations;
mod resize;

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{ClusterSpec, DropletId, Lock, Metric, Nonce, Pause};
use dropscale::config;
use dropscale::model::findings::Level;
use dropscale::policy::{Policy, ScheduleEntry, SchedulePeriod};
use dropscale::scaling::{Change, Kind, Nonces, Operation, Outcome};
use dropscale::simulator::{
    ApiError, ApiFault, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use dropscale::worker::{
    AppState, ClusterSetup, ClusterState, Command, ConnectionState, EventKind, Handle, Setup,
};
use jiff::Timestamp;
use jiff::civil::{Weekday, time};
use tokio::time::{Instant, sleep, timeout};

use crate::support::driving;
use crate::support::sample::{sample, small_or_full};

/// Constant traffic that one droplet can handle.
const SCENARIO: &str = r#"
    description = "steady"
    history = "5m"
    [load_balancer]
    name = "web-lb"
    healthy_after = "3s"
    [boot]
    time = "6s"
    ready_after = "2s"
    shutdown = "3s"
    [metrics]
    step = "3s"
    lag = "1s"
    load_smoothing = "4s"
    [limits]
    hour = 1000000
    minute = 100000
    [latency]
    min = "10ms"
    max = "10ms"
    [cluster]
    tag = "web"
    base = "web-base"
    snapshot = "web-snapshot"
    prefix = "web"
    clones = 0
    [workload]
    base = 60.0
"#;

struct Stage {
    world: SharedWorld,
    cloud: Arc<SimulatedCloud>,
    handle: Handle,
}

fn nonces() -> Nonces {
    Arc::new(|| Nonce::new(fastrand::u64(..)))
}

fn cluster(auto: bool) -> ClusterSetup {
    let config = config::parse_str(include_str!("../../../assets/demo.toml"), "demo.toml").unwrap();
    let cluster = config.cluster();
    let policy = Policy { min: 1, ..Policy::clone(&cluster.policy) };
    ClusterSetup { spec: Arc::clone(&cluster.spec), policy: Arc::new(policy), auto }
}

/// A cluster that is refreshed only once an hour.
fn rarely_polled() -> ClusterSetup {
    let mut setup = cluster(false);
    Arc::make_mut(&mut setup.spec).timing.poll = Duration::from_secs(3600);
    setup
}

fn world() -> (SharedWorld, Arc<SimulatedCloud>) {
    let scenario = Scenario::parse(SCENARIO, "steady").unwrap();
    let clock = Arc::new(TokioClock::starting_at(Timestamp::from_second(1_763_985_600).unwrap()));
    let world = SharedWorld::new(&scenario, 7, clock.clone()).unwrap();
    world.with(dropscale::simulator::World::keep_log);
    let cloud = Arc::new(SimulatedCloud::new(world.clone(), clock));
    (world, cloud)
}

impl Stage {
    fn with(change: impl FnOnce(&mut Setup)) -> Self {
        let (world, cloud) = world();
        let mut setup = Setup::new(vec![cluster(false)], nonces());
        change(&mut setup);
        let handle = driving::start(Arc::clone(&cloud), setup);
        Self { world, cloud, handle }
    }

    fn new(auto: bool) -> Self {
        Self::with(|setup| setup.clusters = vec![cluster(auto)])
    }

    /// Stops this worker while it scales up, and starts another one.
    async fn interrupted_by(mut self, next: ClusterSetup) -> Self {
        self.until("refreshed", |c| c.observation().is_some()).await;
        self.send(run(0, Change::Up(1))).await;
        self.until("booting", |c| c.operation.as_ref().is_some_and(|o| o.droplet().is_some()))
            .await;
        assert_eq!(self.locks().len(), 1);
        let stopped_at = Instant::now();
        self.handle.stop(Duration::from_millis(800)).await;
        assert!(stopped_at.elapsed() <= Duration::from_millis(800), "{:?}", stopped_at.elapsed());
        let handle = driving::start(Arc::clone(&self.cloud), Setup::new(vec![next], nonces()));
        Self { world: self.world, cloud: self.cloud, handle }
    }

    fn now(&self) -> Arc<AppState> {
        Arc::clone(&self.handle.state.borrow())
    }

    fn cluster(&self) -> ClusterState {
        self.now().clusters[0].clone()
    }

    async fn send(&self, command: Command) {
        self.handle.commands.send(command).await.unwrap();
    }

    /// Waits until the state of the cluster satisfies a condition.
    async fn until(
        &mut self,
        what: &str,
        mut wanted: impl FnMut(&ClusterState) -> bool,
    ) -> ClusterState {
        let waiting = self.handle.state.wait_for(|state| wanted(&state.clusters[0]));
        let found = timeout(Duration::from_secs(600), waiting)
            .await
            .map(|state| state.unwrap().clusters[0].clone());
        found.unwrap_or_else(|_| panic!("never {what}; events: {:#?}", self.cluster().events))
    }

    fn droplets(&self) -> Vec<u64> {
        self.world.with(|world| world.droplets_tagged("web").iter().map(|d| d.id).collect())
    }

    fn locks(&self) -> Vec<String> {
        self.world.with(|world| {
            let tags = world.tags().into_iter().map(|(tag, _)| tag.to_owned());
            tags.filter(|tag| Lock::parse("web", tag).is_some()).collect()
        })
    }

    /// Returns the requests that change something.
    fn changes(&self) -> Vec<String> {
        let requests = |world: &mut World| {
            world.log().iter().map(|call| format!("{} {}", call.method, call.path)).collect()
        };
        crate::support::common::changes(self.world.with(requests))
    }

    fn refreshes(&self) -> usize {
        let is_refresh =
            |path: &str| path.starts_with("/v2/droplets?tag_name=web") || path == "/v2/droplets";
        self.world.with(|world| {
            world.log().iter().filter(|c| c.method == "GET" && is_refresh(&c.path)).count()
        })
    }
}

fn serving(cluster: &ClusterState) -> usize {
    cluster.observation().map_or(0, |observation| observation.serving().count())
}

fn is_running(cluster: &ClusterState) -> bool {
    cluster.operation.as_ref().is_some_and(|operation| operation.outcome.is_none())
}

fn is_recovered(cluster: &ClusterState) -> bool {
    cluster.operation.as_ref().is_some_and(|o| o.kind == Kind::Recover && o.outcome.is_some())
}

/// Counts events.
fn count(cluster: &ClusterState, is_counted: impl Fn(&EventKind) -> bool) -> usize {
    cluster.events.iter().filter(|event| is_counted(&event.kind)).count()
}

fn run(cluster: usize, change: Change) -> Command {
    Command::Run { cluster, operation: Operation::requested(change) }
}

fn started(cluster: &ClusterState, kind: Kind) -> usize {
    count(
        cluster,
        |event| matches!(event, EventKind::OperationStarted { kind: other, .. } if other.whole() == kind),
    )
}

/// Counts operations that succeeded.
fn succeeded(cluster: &ClusterState, kind: Kind) -> usize {
    let is_success = |event: &EventKind| matches!(event, EventKind::OperationEnded { kind: other, outcome: Outcome::Done(_), .. } if other.whole() == kind);
    count(cluster, is_success)
}

fn is_task_crash(event: &EventKind) -> bool {
    matches!(event, EventKind::TaskCrashed(_))
}

fn recommended(cluster: &ClusterState) -> usize {
    count(cluster, |event| matches!(event, EventKind::Recommendation { .. }))
}

fn is_failing(cluster: &ClusterState) -> bool {
    matches!(cluster.connection, ConnectionState::Failing { .. })
}

#[tokio::test(start_paused = true)]
async fn auto_scales_up_under_load_and_down_after_it() {
    let mut stage = Stage::new(true);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    stage.world.with(|world| world.scale_load(3.0));
    let busy = stage.until("two serve", |c| serving(c) >= 2 && !is_running(c)).await;
    assert!(started(&busy, Kind::Up) >= 1, "{:?}", busy.events);
    assert!(succeeded(&busy, Kind::Up) >= 1, "{:?}", busy.events);
    assert!(!busy.history.cluster.is_empty() && !busy.history.serving.is_empty());
    stage.world.with(|world| world.scale_load(0.1));
    let calm = stage
        .until("one serves", |c| serving(c) == 1 && c.observation().unwrap().count() == 1)
        .await;
    assert!(started(&calm, Kind::Down) >= 1, "{:?}", calm.events);
    let is_foreign = |event: &EventKind| {
        matches!(event, EventKind::DropletsAdded { .. } | EventKind::DropletsRemoved { .. })
    };
    assert_eq!(count(&calm, is_foreign), 0, "{:?}", calm.events);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_target_adds_several_droplets_at_once() {
    let mut stage = Stage::with(|setup| {
        let mut tracking = cluster(true);
        let policy = Arc::make_mut(&mut tracking.policy);
        (policy.scale_up, policy.scale_down) = Default::default();
        (policy.targets, policy.max) = ([(Metric::Cpu, 30.0)].into(), 5);
        setup.clusters = vec![tracking];
    });
    stage.until("refreshed", |c| c.observation().is_some()).await;
    stage.world.with(|world| world.scale_load(3.0));
    let busy = stage.until("five serve", |c| serving(c) == 5 && !is_running(c)).await;
    assert!(started(&busy, Kind::Up) <= 2, "{:?}", busy.events);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_scaled_during_a_pause() {
    let mut stage = Stage::new(true);
    let refreshed = stage.until("refreshed", |c| c.observation().is_some()).await;
    let until = refreshed.observation().unwrap().at + Duration::from_secs(120);
    let (base, pause) = (stage.droplets()[0], Pause { until }.tag("web"));
    stage.world.with(|world| {
        world.create_tag(&pause).unwrap();
        world.tag_droplet(&pause, base).unwrap();
        world.scale_load(3.0);
    });
    sleep(Duration::from_secs(110)).await;
    assert_eq!(stage.changes(), Vec::<String>::new());
    stage.until("two serve", |c| serving(c) >= 2 && !is_running(c)).await;
    stage
        .until("the tag is deleted", |c| c.observation().is_some_and(|seen| seen.pauses.is_empty()))
        .await;
}

#[tokio::test(start_paused = true)]
async fn other_machines_learn_that_autoscaling_was_turned_off() {
    let mut stage = Stage::new(true);
    let is_on = |c: &ClusterState| c.observation().and_then(|seen| seen.scaled_by()).is_some();
    stage.until("it is seen", is_on).await;
    stage.send(Command::Auto { cluster: 0, on: false }).await;
    let stopped = stage
        .until("it has stopped", |c| c.observation().is_some_and(|s| !s.scaler_heartbeats[0].is_on))
        .await;
    let texts: Vec<String> =
        stopped.findings().iter().map(|finding| finding.text().plain()).collect();
    assert!(
        texts.iter().any(|text| text.starts_with("nothing has scaled this cluster since")),
        "{texts:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn without_autoscaling_a_recommendation_is_reported_once_and_nothing_changes() {
    let mut stage = Stage::new(false);
    stage.world.with(|world| world.scale_load(3.0));
    stage.until("recommended", |c| recommended(c) == 1).await;
    sleep(Duration::from_secs(60)).await;
    assert_eq!(recommended(&stage.cluster()), 1);
    assert_eq!(stage.changes(), Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn an_outage_keeps_the_last_data_and_is_reported_once() {
    let mut stage = Stage::new(false);
    let before = stage
        .until("refreshed", |c| c.observation().is_some())
        .await
        .evaluation
        .unwrap()
        .observation;
    stage.world.with(|world| world.set_outage(true));
    let failing = stage.until("failing", is_failing).await;
    let kept = failing.observation().unwrap();
    assert!(kept.count() == 1 && kept.at >= before.at);
    let refreshes = stage.refreshes();
    sleep(Duration::from_secs(100)).await;
    let later = stage.cluster();
    assert_eq!(
        later.observation().map(|observation| observation.at),
        Some(kept.at),
        "it keeps its age"
    );
    let errors = later.events.iter().filter(|event| event.level() == Level::Error).count();
    assert_eq!(errors, 1, "{:?}", later.events);
    assert!(
        stage.refreshes() - refreshes <= 10,
        "delays double: {} refreshes",
        stage.refreshes() - refreshes
    );
    stage.world.with(|world| world.set_outage(false));
    stage.send(Command::Refresh { cluster: 0 }).await;
    let live = stage.until("live", |c| c.connection == ConnectionState::Live).await;
    let is_reconnected = |event: &EventKind| matches!(event, EventKind::Reconnected { after } if after.as_secs() > 60);
    assert_eq!(count(&live, is_reconnected), 1, "{:?}", live.events);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_hour_with_a_tenth_of_the_responses_failing_is_a_few_lines_in_the_log() {
    let mut stage = Stage::new(true);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let mut random = fastrand::Rng::with_seed(2);
    let mut fault = move || {
        if random.u8(..10) == 0 {
            ApiFault::Error(ApiError::new(503, "busy"))
        } else {
            ApiFault::None
        }
    };
    stage.world.with(|world| world.inject(move |_| fault()));
    sleep(Duration::from_secs(small_or_full(600, 3600))).await;
    let events = stage.cluster().events;
    assert!((1..=9).contains(&events.len()), "{events:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_cluster_is_refreshed_less_often_until_it_is_shown() {
    let mut stage = Stage::with(|setup| setup.focus = Some(1));
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let before = stage.refreshes();
    sleep(Duration::from_secs(150)).await;
    let unfocused = stage.refreshes() - before;
    stage.send(Command::Focus { cluster: 0 }).await;
    let before = stage.refreshes();
    sleep(Duration::from_secs(150)).await;
    let focused = stage.refreshes() - before;
    assert!(
        (8..=11).contains(&unfocused) && (40..=52).contains(&focused),
        "{unfocused} and {focused}"
    );
}

#[tokio::test(start_paused = true)]
async fn each_refresh_is_published_once_and_nothing_in_between() {
    let mut stage = Stage::with(|setup| {
        let mut calm = cluster(false);
        let mut spec: ClusterSpec = (*calm.spec).clone();
        spec.timing.poll = Duration::from_secs(30);
        calm.spec = Arc::new(spec);
        setup.clusters = vec![calm];
    });
    stage.until("refreshed", |c| c.observation().is_some() && c.next_refresh.is_some()).await;
    sleep(Duration::from_secs(1)).await;
    let before = stage.now();
    sleep(Duration::from_secs(25)).await;
    assert_eq!(stage.now().generation, before.generation);
    sleep(Duration::from_secs(10)).await;
    assert_eq!(stage.now().generation, before.generation + 1);
}

#[tokio::test(start_paused = true)]
async fn a_problem_is_reported_once() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = stage.droplets()[0];
    stage.world.with(|world| world.power_off(base));
    let is_off = |event: &EventKind| matches!(event, EventKind::Finding { text, .. } if text.plain().contains("is off"));
    stage.until("reported", |c| count(c, is_off) == 1).await;
    sleep(Duration::from_secs(30)).await;
    let cluster = stage.cluster();
    assert_eq!(count(&cluster, is_off), 1, "{:?}", cluster.events);
    let event = cluster.events.iter().find(|event| is_off(&event.kind)).unwrap();
    assert_eq!(event.kind.droplet(), Some(DropletId(base)));
}

#[tokio::test(start_paused = true)]
async fn a_crash_is_reported_and_the_cluster_is_refreshed_again() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let mut is_first = true;
    stage.world.with(|world| {
        world.inject(move |_| {
            assert!(!std::mem::take(&mut is_first), "a crash on purpose");
            ApiFault::None
        });
    });
    let failed = stage.until("reported", |c| count(c, is_task_crash) == 1).await;
    let kept = failed.observation().unwrap().at;
    stage
        .until("watched again", |c| {
            c.observation().is_some_and(|observation| observation.at > kept)
        })
        .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_schedule_changes_the_limits_even_after_a_crash() {
    let mut stage = Stage::with(|setup| {
        let mut scheduled = cluster(false);
        let policy = Arc::make_mut(&mut scheduled.policy);
        // The virtual clock starts at noon.
        let entry = |minute, max| ScheduleEntry {
            period: SchedulePeriod::Weekly {
                days: vec![Weekday::Monday],
                time: time(12, minute, 0, 0),
            },
            min: None,
            max: Some(max),
        };
        policy.schedule.entries = vec![entry(0, 7), entry(5, 8)];
        setup.clusters = vec![scheduled];
    });
    stage.until("seven at most", |c| c.policy.max == 7).await;
    let mut is_first = true;
    stage.world.with(|world| {
        world.inject(move |_| {
            assert!(!std::mem::take(&mut is_first), "a crash on purpose");
            ApiFault::None
        });
    });
    stage.until("reported", |c| count(c, is_task_crash) == 1).await;
    stage.until("eight at most", |c| c.policy.max == 8).await;
}

#[tokio::test(start_paused = true)]
async fn a_range_is_published_with_the_refresh_that_has_it() {
    let mut stage = Stage::new(false);
    let before = stage.until("refreshed", |c| !c.history.cluster.is_empty()).await.history.range;
    let range = before * 6;
    stage.world.with(|world| world.set_outage(true));
    stage.send(Command::Range { cluster: 0, range }).await;
    let failing =
        stage.until("failing", |c| matches!(c.connection, ConnectionState::Failing { .. })).await;
    assert_eq!(failing.history.range, before);
    stage.world.with(|world| world.set_outage(false));
    stage.until("ranged", |c| c.history.range == range).await;
}

#[tokio::test(start_paused = true)]
async fn a_worker_ends_when_its_handle_is_dropped() {
    let Stage { world, handle, .. } = Stage::new(true);
    let mut published = handle.state.clone();
    drop(handle);
    let ended =
        timeout(Duration::from_secs(60), async { while published.changed().await.is_ok() {} });
    assert!(ended.await.is_ok(), "the channel is closed");
    let before = world.with(|world| world.requests());
    sleep(Duration::from_secs(60)).await;
    assert_eq!(world.with(|world| world.requests()), before);
}

#[tokio::test(start_paused = true)]
async fn the_first_refresh_is_shown_before_unused_tags_are_searched() {
    let mut stage = Stage::with(|setup| setup.clusters = vec![cluster(true)]);
    stage.world.with(|world| {
        world.inject(|call| if call.path == "/v2/tags" { ApiFault::Hangs } else { ApiFault::None });
    });
    let refreshed = stage.until("refreshed", |c| c.observation().is_some());
    assert!(timeout(Duration::from_secs(5), refreshed).await.is_ok());
}

#[tokio::test(start_paused = true)]
async fn a_machine_that_stops_autoscaling_before_its_next_refresh_does_not_count_as_scaling() {
    for delay in sample(2, [Duration::ZERO, Duration::from_secs(2)]) {
        let mut stage = Stage::with(|setup| {
            setup.clusters = vec![ClusterSetup { auto: true, ..rarely_polled() }];
        });
        stage.until("refreshed", |c| c.observation().is_some()).await;
        sleep(delay).await;
        stage.send(Command::Auto { cluster: 0, on: false }).await;
        sleep(Duration::from_secs(60)).await;
        stage.send(Command::Refresh { cluster: 0 }).await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(stage.cluster().observation().unwrap().scaled_by(), None, "after {delay:?}");
    }
}
