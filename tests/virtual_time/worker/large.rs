//! Large clusters against the simulated API with both rate limits, in virtual time.

use std::mem;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::Cloud;
use dropscale::cluster::{Metric, Nonce};
use dropscale::policy::{ForecastMode, Policy, Reason, ScalingAction};
use dropscale::simulator::{
    ApiError, ApiFault, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use dropscale::worker::{ClusterSetup, ConnectionState, Controller, Setup};
use futures::future;
use jiff::Timestamp;
use tokio::time::{Instant, sleep};

use crate::support::driving;
use crate::support::sample::small_or_full;

const MINUTE: Duration = Duration::from_secs(60);
const LATENCY: Duration = Duration::from_millis(100);

struct Account {
    world: SharedWorld,
    clock: TokioClock,
}

impl Account {
    fn new(droplets: u32) -> Self {
        let text = format!(
            "description = \"a large cluster\"\nhistory = \"10m\"\ncluster = {{ clones = {} \
             }}\nload_balancer = {{ tag = \"web\" }}\nlatency = {{ min = \"100ms\", max = \
             \"100ms\" }}\nworkload = {{ base = {}.0, wave = {{ period = \"3h\", amplitude = 0.3 \
             }} }}",
            droplets - 1,
            droplets * 40,
        );
        let clock = TokioClock::starting_at(Timestamp::from_second(1_780_000_000).unwrap());
        let world =
            SharedWorld::new(&Scenario::parse(&text, "test").unwrap(), 1, Arc::new(clock)).unwrap();
        world.with(World::keep_log);
        Self { world, clock }
    }

    fn cloud(&self) -> Arc<SimulatedCloud> {
        Arc::new(SimulatedCloud::new(self.world.clone(), Arc::new(self.clock)))
    }

    /// Returns a controller that scales by CPU usage and also shows these metrics.
    fn controller(&self, shown: &[Metric]) -> Controller {
        let spec = Arc::new(self.world.with(|world| world.scenario().cluster_spec()));
        let thresholds = |cpu| [(Metric::Cpu, cpu)].into();
        let policy = Policy {
            max: 2000,
            scale_up: thresholds(90.0),
            scale_down: thresholds(60.0),
            ..Policy::default()
        };
        let nonces = Arc::new(|| Nonce::new(1));
        let mut controller = driving::controller(self.cloud(), spec, Arc::new(policy), nonces);
        controller.show(shown, Duration::ZERO);
        controller
    }

    fn requests(&self) -> usize {
        self.world.with(|world| world.log().len())
    }

    /// Evaluates the cluster like `auto --watch`, and checks that no request fails and decisions
    /// are at most `gap` apart. Returns the number of requests.
    async fn watch(&self, time: Duration, gap: Duration) -> usize {
        let mut controller = self.controller(&[]);
        let (start, requests) = (Instant::now(), self.requests());
        let mut last_decision = None;
        while start.elapsed() < time {
            let evaluation = controller.evaluate().await.unwrap();
            let observation = &evaluation.observation;
            assert_eq!(observation.problems, [], "after {:?}", start.elapsed());
            let waiting = last_decision.unwrap_or(start).elapsed();
            assert!(
                waiting <= if last_decision.is_some() { gap } else { MINUTE * 3 / 2 },
                "{waiting:?}"
            );
            if !matches!(
                evaluation.decision.reason,
                Reason::Unknown { .. } | Reason::WaitingForSamples { .. }
            ) {
                last_decision = Some(Instant::now());
            }

            sleep(observation.refresh_interval(MINUTE / 2)).await;
        }
        self.requests() - requests
    }

    /// Makes as many requests as half of the limit allows.
    async fn run_other_program(&self) {
        let cloud = self.cloud();
        loop {
            future::try_join_all((0..42).map(|_| cloud.account())).await.unwrap();
            sleep(MINUTE).await;
        }
    }

    async fn watch_beside_other_program(&self, time: Duration) {
        tokio::select! {
            _ = self.watch(time, MINUTE * 2) => {}
            () = self.run_other_program() => {}
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_thousand_droplets_are_evaluated_at_least_every_minute() {
    let (minutes, most) = small_or_full((5, 500), (30, 2000));
    let requests = Account::new(1000).watch(MINUTE * minutes, MINUTE).await;
    println!("{requests} requests in {minutes} minutes");
    assert!(requests < most, "{requests}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_forecast_for_a_thousand_droplets_is_there_within_half_a_minute_and_then_every_minute() {
    let account = Account::new(1000);
    let spec = Arc::new(account.world.with(|world| world.scenario().cluster_spec()));
    let (targets, forecast) = ([(Metric::Cpu, 60.0)].into(), ForecastMode::Full);
    let policy = Arc::new(Policy { max: 2000, targets, forecast, ..Policy::default() });
    let nonces = Arc::new(|| Nonce::new(1));
    let mut controller = driving::controller(account.cloud(), spec, policy, nonces);
    let (start, mut last, mut longest) = (Instant::now(), None::<Instant>, Duration::ZERO);
    let length = MINUTE * small_or_full(3, 20);
    while start.elapsed() < length {
        let evaluation = controller.evaluate().await.unwrap();
        assert_eq!(evaluation.observation.problems, []);
        if matches!(evaluation.decision.reason, Reason::Target { need } if need.forecast.is_some())
        {
            longest = longest.max(last.unwrap_or(start).elapsed());
            assert!(
                last.is_some() || start.elapsed() < MINUTE / 2,
                "the first one takes {:?}",
                start.elapsed()
            );
            last = Some(Instant::now());
        }
        sleep(evaluation.observation.refresh_interval(MINUTE / 2)).await;
    }
    assert!(last.is_some() && longest <= MINUTE, "{longest:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn another_program_may_use_half_of_the_request_limit() {
    Account::new(1000).watch_beside_other_program(MINUTE * small_or_full(4, 70)).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_run_from_cron_can_decide_every_minute() {
    let account = Account::new(1000);
    for minute in 0..small_or_full(3, 60) {
        let evaluation = account.controller(&[]).evaluate().await.unwrap();
        assert_eq!(evaluation.observation.problems, [], "in minute {minute}");
        assert_eq!(evaluation.decision.wanted, ScalingAction::Down, "{}", evaluation.decision);
        sleep(MINUTE).await;
    }
}

#[tokio::test(start_paused = true)]
async fn failed_readings_prevent_scaling_down_and_droplets_outside_the_sample_do_not() {
    let account = Account::new(300);
    let calm = account.controller(&[]).evaluate().await.unwrap().decision;
    assert_eq!(calm.wanted, ScalingAction::Down, "{calm}");
    assert!(calm.rules.iter().any(|rule| rule.serving < calm.serving), "{calm}");
    let mut has_failed = false;
    account.world.with(|world| {
        world.inject(move |call| {
            if call.path.contains("/metrics/droplet/") && !mem::replace(&mut has_failed, true) {
                ApiFault::Error(ApiError::new(500, "Unexpected server-side error"))
            } else {
                ApiFault::None
            }
        });
    });
    let failed = account.controller(&[]).evaluate().await.unwrap().decision;
    assert_eq!(failed.wanted, ScalingAction::NoChange, "{failed}");
}

#[tokio::test(start_paused = true)]
async fn the_first_status_of_fifty_droplets_takes_at_most_five_round_trips() {
    let account = Account::new(50);
    let start = Instant::now();
    let shown = [
        Metric::Load,
        Metric::FreeMemory,
        Metric::OutboundBandwidth,
        Metric::Errors,
        Metric::ResponseTime,
    ];
    let evaluation = account.controller(&shown).evaluate().await.unwrap();
    let trips = start.elapsed().div_duration_f64(LATENCY);
    assert!(
        evaluation
            .observation
            .members
            .iter()
            .all(|member| member.readings.contains_key(&Metric::Cpu))
    );
    assert!(trips < 5.1, "{trips} round trips for {} requests", account.requests());
}

/// As with `auto --watch --every 1s`, which would use up the hour's limit in 25 minutes.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn frequent_refreshes_leave_requests_for_decisions_and_operations() {
    let account = Account::new(2);
    let mut spec = account.world.with(|world| world.scenario().cluster_spec());
    spec.timing.poll = Duration::from_secs(1);
    let policy = Policy { max: 3, scale_up: [(Metric::Cpu, 90.0)].into(), ..Policy::default() };
    let cluster = ClusterSetup { spec: Arc::new(spec), policy: Arc::new(policy), auto: true };
    let cloud = account.cloud();
    let handle = driving::start(Arc::clone(&cloud), Setup::new(vec![cluster], super::nonces()));
    sleep(MINUTE).await;
    for second in 0..62 * 60 {
        if second == 40 * 60 {
            account.world.with(|world| world.scale_load(4.0));
        }
        sleep(Duration::from_secs(1)).await;
        let (usage, cluster) = (cloud.usage(), &handle.state.borrow().clusters[0]);
        assert!(usage.minute_left >= 50 && usage.hour_left >= 50, "after {second} s: {usage:?}");
        assert_eq!(cluster.connection, ConnectionState::Live, "after {second} s");
        assert!(second != 50 * 60 || super::serving(cluster) == 3, "{:#?}", cluster.events);
    }
}

mod nightly {
    use super::*;

    /// `cargo test --test virtual_time -- --ignored four_hours`
    #[tokio::test(start_paused = true)]
    #[ignore = "takes a minute"]
    async fn a_thousand_droplets_never_exceed_the_request_limits_in_four_hours() {
        Account::new(1000).watch(MINUTE * 240, MINUTE).await;
        Account::new(1000).watch_beside_other_program(MINUTE * 240).await;
    }
}

mod measurements {
    use super::*;

    /// `cargo test --test virtual_time -- --ignored --nocapture requests_of`
    #[tokio::test(start_paused = true)]
    #[ignore = "prints a table"]
    async fn requests_of_clusters_of_all_sizes() {
        for droplets in [5, 50, 300, 1000] {
            let account = Account::new(droplets);
            account.controller(&[]).evaluate().await.unwrap();
            let first = account.requests();
            let hour = account.watch(MINUTE * 60, MINUTE).await;
            println!("{droplets} droplets: {first} requests at first, {hour} an hour");
        }
    }
}
