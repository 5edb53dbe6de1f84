//! Setting up a cluster in virtual time. Whichever request fails, and wherever the program is
//! killed: the next run continues, and nothing is created twice.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::ToAdvice;
use dropscale::control::setup::{
    Builder, Cluster, Configured, InitOptions, Inventory, SetupError, propose,
};
use dropscale::simulator::{
    ApiError, ApiFault, Scenario, SharedWorld, SimulatedCloud, TokioClock, World,
};
use dropscale::worker::cancelled_by;
use jiff::Timestamp;
use tokio_util::sync::CancellationToken;

use crate::support::sample::{pairs, sample};

const EPOCH: i64 = 1_780_000_000;

/// Longer than setting up a cluster takes.
const PATIENCE: Duration = Duration::from_hours(3);

struct Account {
    world: SharedWorld,
    clock: TokioClock,
}

impl Account {
    /// An account with one droplet that has few files, at the speed of DigitalOcean.
    fn new() -> Self {
        Self::with_snapshot_time("1m")
    }

    fn with_snapshot_time(time: &str) -> Self {
        Self::with_times(time, "")
    }

    fn with_times(time: &str, more: &str) -> Self {
        let text = format!(
            "description = \"a test\"\nhistory = \"10m\"\ncluster = {{ plain = true, base = \
             \"web-1\" }}\nsnapshot = {{ time = \"{time}\" }}\nlimits = {{ hour = 0, minute = 0 \
             }}\n{more}\n[workload]\nbase = 40.0\n"
        );
        let clock = TokioClock::starting_at(Timestamp::from_second(EPOCH).unwrap());
        let scenario = Scenario::parse(&text, "test").unwrap();
        Self { world: SharedWorld::new(&scenario, 1, Arc::new(clock)).unwrap(), clock }
    }

    /// Does what `init` does. Returns `None` if it was killed.
    async fn set_up(&self, power_off: bool) -> Option<Result<Cluster, SetupError>> {
        let cloud = SimulatedCloud::new(self.world.clone(), Arc::new(self.clock));
        let builder = Builder::new(&cloud, &|_| {});
        let work = async {
            for droplet in Inventory::read(&cloud).await?.left_off() {
                builder.power_on(droplet).await?;
            }
            let inventory = Inventory::read(&cloud).await?;
            let proposal =
                propose(&inventory, &InitOptions::default(), &Configured::default()).unwrap();
            builder.build(&proposal, power_off, &CancellationToken::new()).await
        };
        tokio::time::timeout(PATIENCE, work).await.ok()
    }

    /// Describes everything that the account has.
    fn resources(&self) -> String {
        self.world.with(|world| {
            let droplets = world
                .droplets()
                .map(|droplet| format!("{} {} {:?}", droplet.name, droplet.status(), droplet.tags));
            let balancers = world.balancers().iter().map(|lb| format!("{} {:?}", lb.name, lb.tag));
            let snapshots = world.images().iter().map(|image| image.name.clone());
            let tags = world.tags().into_iter().map(|(tag, _)| tag.to_owned());
            let all: Vec<String> = droplets.chain(balancers).chain(snapshots).chain(tags).collect();
            all.join(", ")
        })
    }
}

const COMPLETE: &str = "web-1 active {\"dropscale-serving:web\", \"web\"}, web-lb \
                        Some(\"dropscale-serving:web\"), web-snapshot, dropscale-serving:web, web";

#[tokio::test(start_paused = true)]
async fn one_droplet_becomes_a_cluster() {
    let account = Account::new();
    let cluster = account.set_up(false).await.unwrap().unwrap();
    assert_eq!(
        (cluster.load_balancer.ip.as_deref(), cluster.is_healthy),
        (Some("192.0.2.80"), true)
    );
    assert_eq!(account.resources(), COMPLETE);
    assert_eq!(
        account.set_up(false).await.unwrap().unwrap(),
        cluster,
        "the second run only finds it"
    );
    assert_eq!(account.resources(), COMPLETE);
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_new_load_balancer_ends_and_can_be_continued() {
    let account = Account::with_times("1m", "load_balancer.starts_in = '18m'");
    let started_at = tokio::time::Instant::now();
    let error = account.set_up(false).await.unwrap().unwrap_err();
    assert!((10..13).contains(&(started_at.elapsed().as_secs() / 60)));

    let text = error.to_advice().plain();
    for words in ["web-lb", "is billed", "web-snapshot", "delete this one at https://"] {
        assert!(text.contains(words), "{text}");
    }
    assert_eq!(account.resources(), COMPLETE, "nothing is deleted");

    assert!(account.set_up(false).await.unwrap().unwrap().is_healthy);
    assert_eq!(account.resources(), COMPLETE);
}

#[tokio::test(start_paused = true)]
async fn health_checks_that_cannot_be_read_are_reported() {
    for status in [403, 503] {
        let (account, said) = (Account::new(), std::sync::Mutex::new(String::new()));
        let error = ApiFault::Error(ApiError::new(status, "no"));
        account.world.with(|world| {
            world.inject(move |call| {
                if call.path.contains("/monitoring/") { error.clone() } else { ApiFault::None }
            });
        });
        let cloud = SimulatedCloud::new(account.world.clone(), Arc::new(account.clock));
        let inventory = Inventory::read(&cloud).await.unwrap();
        let proposal =
            propose(&inventory, &InitOptions::default(), &Configured::default()).unwrap();
        let say = |text: &str| text.clone_into(&mut said.lock().unwrap());
        let cluster = Builder::new(&cloud, &say)
            .build(&proposal, false, &CancellationToken::new())
            .await
            .unwrap();
        assert!(
            !cluster.is_healthy
                && said.lock().unwrap().starts_with("Cannot read the health of web-1: ")
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_snapshot_waits_for_the_end_of_the_shutdown() {
    let account = Account::new();
    account.set_up(true).await.unwrap().unwrap();
    assert_eq!(account.resources(), COMPLETE);
}

#[tokio::test(start_paused = true)]
async fn the_snapshot_of_a_full_disk_takes_more_than_an_hour() {
    let account = Account::with_snapshot_time("75m");
    account.set_up(true).await.unwrap().unwrap();
    assert_eq!(account.resources(), COMPLETE);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_stays_busy_is_powered_on_again() {
    let account = Account::new();
    let (start_ms, mut actions) = (account.world.with(|world| world.now_ms()), 0);
    account.world.with(|world| {
        world.inject(move |call| {
            let is_action = call.method == "POST" && call.path.ends_with("/actions");
            actions += u32::from(is_action);
            let is_busy = is_action && actions > 1 && call.at_ms < start_ms + 1_200_000;
            if is_busy { ApiFault::Error(ApiError::pending_event(false)) } else { ApiFault::None }
        });
    });
    assert!(matches!(account.set_up(true).await, Some(Err(SetupError::Cloud(_)))));
    assert!(
        account.resources().starts_with("web-1 active {\"dropscale-serving:web\", \"web\"}"),
        "{}",
        account.resources()
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_interrupted_run_is_continued_without_creating_anything_twice() {
    let error = || ApiError::new(500, "Unexpected server-side error");
    let faults = || {
        [
            ApiFault::CallerKilled { done: false },
            ApiFault::CallerKilled { done: true },
            ApiFault::Error(error()),
            ApiFault::ErrorAfter(error()),
            ApiFault::ResponseLost,
        ]
    };
    for power_off in [false, true] {
        let account = Account::new();
        account.world.with(World::keep_log);
        account.set_up(power_off).await.unwrap().unwrap();
        let calls = account.world.with(|world| world.log().len());
        assert!(calls > 10);
        for (number, fault) in sample(7, pairs(1..=calls as u64, faults())) {
            let account = Account::new();
            let injected = fault.clone();
            account.world.with(|world| {
                world.inject(
                    move |call| {
                        if call.number == number { injected.clone() } else { ApiFault::None }
                    },
                );
            });
            let mut runs = 1;
            while !matches!(account.set_up(power_off).await, Some(Ok(_))) {
                runs += 1;
                assert!(runs <= 2, "{fault:?} in request {number}: {}", account.resources());
            }
            assert_eq!(
                account.resources(),
                COMPLETE,
                "{fault:?} in request {number}, power_off: {power_off}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_was_finished_during_the_confirmation_is_not_taken_again() {
    let account = Account::new();
    let cloud = SimulatedCloud::new(account.world.clone(), Arc::new(account.clock));
    let propose = async || {
        let inventory = Inventory::read(&cloud).await.unwrap();
        propose(&inventory, &InitOptions::default(), &Configured::default()).unwrap()
    };
    let (builder, proposal) = (Builder::new(&cloud, &|_| {}), propose().await);
    let stop = CancellationToken::new();
    let mut interrupted = Box::pin(builder.build(&proposal, false, &stop));
    let is_taking =
        || account.world.with(|world| world.all_actions().any(|action| action.kind == "snapshot"));
    while !is_taking() {
        assert!(tokio::time::timeout(Duration::from_secs(1), &mut interrupted).await.is_err());
    }
    drop(interrupted);
    let proposal = propose().await;
    tokio::time::sleep(PATIENCE).await;
    builder.build(&proposal, false, &CancellationToken::new()).await.unwrap();
    assert_eq!(account.resources(), COMPLETE);
}

#[tokio::test(start_paused = true)]
async fn a_droplet_is_powered_on_again_when_the_user_stops_the_snapshot() {
    for seconds in [1, 5, 9, 30, 200] {
        let account = Account::new();
        let cloud = SimulatedCloud::new(account.world.clone(), Arc::new(account.clock));
        let inventory = Inventory::read(&cloud).await.unwrap();
        let proposal =
            propose(&inventory, &InitOptions::default(), &Configured::default()).unwrap();
        let stop = tokio::time::sleep(Duration::from_secs(seconds));
        let builder = Builder::new(&cloud, &|_| {});
        let result =
            cancelled_by(stop, async |stop| builder.build(&proposal, true, &stop).await).await;
        assert!(result.is_ok() || result == Err(SetupError::Stopped), "{result:?}");
        tokio::time::sleep(PATIENCE).await;
        assert!(
            account.resources().starts_with("web-1 active {\"dropscale-serving:web\", \"web\"}"),
            "{seconds}s: {}",
            account.resources()
        );
    }
}
