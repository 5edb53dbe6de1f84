//! Operations with the default timeouts, on an API whose reads show changes late.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use dropscale::cluster::{PROTECT_TAG, Timing};
use dropscale::scaling::{Change, OperationState, Outcome, Phase, Selection};
use dropscale::simulator::{ApiError, ApiFault, Call, World};
use tokio::time::{Instant, sleep};

use super::bench::{Bench, EPOCH, automatic, by_hand};
use crate::deploy::driver::{MINUTE, OLD, cluster};
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use crate::support::sample::{pairs, sample};

/// The note of an operation that waits for a read.
pub const LATE: &str = "waiting for DigitalOcean to show a change";

const LAGS: [&str; 11] = [
    "lag = '200ms'",
    "lag = '1s'",
    "lag = '5s'",
    "lag = '20s'",
    "lag = '60s'",
    "lag = '10s', late_share = 0.5",
    "lag = '60s', late_share = 0.5",
    "lag = '60s', late_share = 0.9, lag_jitter = 1.0",
    "lag = '60s', late_reads = 'by_id'",
    "lag = '60s', late_reads = 'lists'",
    "lag = '60s', late_reads = 'load_balancers'",
];

/// A cluster whose reads show everything that was prepared for it.
async fn late(clones: u32, lag: &str, settings: &str) -> Bench {
    let bench = cluster(clones, &format!("consistency = {{ {lag} }}\n{settings}"));
    sleep(MINUTE * 2).await;
    bench
}

/// Runs an operation as a command does, which ends when its changes are visible.
async fn succeed(bench: &Bench, change: Change, context: &str) {
    let outcome = bench.run(change.clone()).await.outcome.unwrap();
    assert!(outcome.is_done(), "{context}: {change:?}: {outcome:?}");
    sleep(MINUTE).await;
}

fn down() -> Change {
    Change::Down(Selection::Count(1))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn clones_are_added_detached_attached_and_removed() {
    for (lag, balancer) in sample(3, pairs(LAGS, ["", "load_balancer.tag = 'web'"])) {
        let (bench, context) = (late(1, lag, balancer).await, format!("{lag} {balancer}"));
        succeed(&bench, Change::Up(2), &context).await;
        let id = bench.by_hand("web001", |_, id| dropscale::cluster::DropletId(id));
        for change in [Change::Detach(id), Change::Attach(id), Change::Down(Selection::Count(2))] {
            succeed(&bench, change, &context).await;
        }
        assert_eq!(bench.names(), ["web001"], "{context}");
        bench.check_settled(&context);
    }
}

#[tokio::test(start_paused = true)]
async fn a_good_release_is_accepted_and_a_bad_one_leaves() {
    for lag in sample(2, LAGS) {
        println!("{lag}");
        let bench = late(1, lag, "").await;
        bench.deploy("bad").await.fails().says("bad is rejected");
        assert_eq!(bench.versions(), [OLD]);
        sleep(MINUTE).await;
        bench.deploy("a").await.succeeds();
        assert_eq!(bench.versions(), ["a"]);
    }
}

#[tokio::test(start_paused = true)]
async fn of_two_operations_that_start_together_one_gets_the_lock() {
    for lag in ["lag = '20s'", "lag = '60s'"] {
        let bench = late(1, lag, "").await;
        let (first, second) = tokio::join!(bench.up_by(2), bench.up_by(2));
        let done = [&first, &second]
            .into_iter()
            .filter(|it| it.outcome.as_ref().is_some_and(Outcome::is_done));
        assert_eq!(
            (done.count(), bench.creates()),
            (1, 2),
            "{lag}: {:?} {:?}",
            first.outcome,
            second.outcome
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_lock_that_was_renewed_after_a_late_response_still_counts() {
    let bench = late(1, "lag = '60s'", "").await;
    let lock = |age_s: i64| format!("dropscale:claim:web:{}:00000000000000ff", EPOCH + 120 - age_s);
    // The first list is too old to show it, and it expires while the operation waits for its own
    // lock.
    bench.tag_base(&lock(280));
    let renew = async {
        sleep(Duration::from_secs(15)).await;
        bench.tag_base(&lock(-15));
    };
    let (up, ()) = tokio::join!(bench.up(), renew);
    assert!(
        matches!(up.outcome, Some(Outcome::Refused(_))) && bench.creates() == 0,
        "{:?}",
        up.outcome
    );
}

fn protect(world: &mut World, id: u64) {
    world.create_tag(PROTECT_TAG).unwrap();
    world.tag_droplet(PROTECT_TAG, id).unwrap();
}

fn remove_draining_tag(world: &mut World, id: u64) {
    let tags = world.droplet(id).unwrap().tags.clone();
    world.untag_droplet(tags.iter().find(|tag| tag.contains("draining")).unwrap(), id).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_person_stops_a_removal_in_the_last_second_of_draining() {
    let ways: [fn(&mut World, u64); 2] = [protect, remove_draining_tag];
    for (lag, keep) in LAGS.into_iter().flat_map(|lag| ways.map(|keep| (lag, keep))) {
        let bench = late(1, lag, "").await;
        let (cloud, (draining, mut is_draining)) =
            (bench.cloud(1), tokio::sync::watch::channel(false));
        let report = move |state: &OperationState| {
            draining.send_replace(state.current().is_some_and(|now| now.phase == Phase::Drain));
        };
        let scaler = bench.scaler(&cloud);
        let person = async {
            is_draining.wait_for(|is| *is).await.unwrap();
            sleep(Duration::from_secs(59)).await;
            bench.by_hand("web001", keep);
        };
        let (down, ()) = tokio::join!(
            scaler.operate(bench.observer(&cloud), by_hand(down()), Arc::new(report)),
            person
        );
        assert!(
            down.outcome.as_ref().unwrap().text().plain().contains("web001 is not removed"),
            "{lag}: {:?}",
            down.outcome
        );
        assert_eq!(bench.clones()[0].status, "active", "{lag}");
        assert!(
            !bench.clones()[0].tags.iter().any(|tag| tag.starts_with("dropscale-check:")),
            "{lag}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_protection_before_the_shutdown_stops_the_deletion() {
    for lag in LAGS {
        let bench = late(1, lag, "").await;
        let (cloud, world, id) =
            (bench.cloud(1), bench.world.clone(), bench.by_hand("web001", |_, id| id));
        let report = move |state: &OperationState| {
            if state.current().is_some_and(|now| now.phase == Phase::Shutdown) {
                world.with(|world| protect(world, id));
            }
        };
        bench
            .scaler(&cloud)
            .operate(bench.observer(&cloud), by_hand(down()), Arc::new(report))
            .await;
        assert_eq!(bench.names(), ["web001"], "{lag}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_frozen_droplet_is_deleted_although_its_shutdown_never_shows() {
    let bench = late(1, "lag = '60s'", "boot.ignored_shutdowns = 1.0").await;
    bench.down().await;
    bench.settle().await;
    assert_eq!(bench.names(), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_is_put_back_if_it_has_left_in_spite_of_an_error() {
    let bench = late(1, "lag = '20s'", "").await;
    bench.world.with(|world| {
        world.inject(|call| match call.method {
            "DELETE" if call.path.ends_with("/droplets") => {
                ApiFault::ErrorAfter(ApiError::unprocessable("no"))
            }
            _ => ApiFault::None,
        });
    });
    assert!(matches!(bench.down().await.outcome, Some(Outcome::Failed(_))));
    bench.check_settled("put back");
}

#[tokio::test(start_paused = true)]
async fn a_new_clone_is_detached_before_its_deletion_if_it_has_joined_in_spite_of_an_error() {
    let bench = late(1, "lag = '60s', late_reads = 'load_balancers'", "").await;
    bench.world.with(|world| {
        world.inject(|call| match call.method {
            "POST" if call.path.starts_with("/v2/load_balancers/") => {
                ApiFault::ErrorAfter(ApiError::unprocessable("no"))
            }
            _ => ApiFault::None,
        });
    });
    assert!(matches!(bench.run(Change::Up(1)).await.outcome, Some(Outcome::Failed(_))));
    let log = bench.world.with(|world| world.log().to_vec());
    let deletion =
        |path| log.iter().position(|call| call.method == "DELETE" && call.path.starts_with(path));
    let [detached, deleted] = ["/v2/load_balancers/", "/v2/droplets/"].map(deletion);
    assert!(detached.is_some() && detached < deleted, "{detached:?}, {deleted:?}");
}

#[tokio::test(start_paused = true)]
async fn a_release_that_another_machine_has_just_started_does_not_seem_to_have_ended() {
    for delay in sample(4, (0..8).map(Duration::from_secs)) {
        let bench = late(1, "lag = '60s', late_share = 0.5, late_reads = 'lists'", "").await;
        sleep(delay).await;
        let (deployment, mut controller) = (bench.request("a").await, bench.controller());
        let start = bench.run(Change::Deploy(deployment.clone()));
        let follow = async {
            while bench.look().await.releasing.is_none() {
                sleep(Duration::from_secs(1)).await;
            }
            Box::pin(controller.deploy(
                &deployment,
                &|_| {},
                Arc::new(|_| {}),
                std::future::pending(),
            ))
            .await
        };
        assert_eq!(tokio::join!(start, follow).1.result, Ok(()), "{delay:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_single_404_changes_nothing() {
    for (change, names) in [(Change::Up(1), &["web001", "web002"][..]), (down(), &[])] {
        let undisturbed = cluster(1, "");
        undisturbed.run(change.clone()).await;
        let is_read_by_id = |call: &&Call| {
            call.method == "GET"
                && ["/v2/droplets/", "/v2/load_balancers/"]
                    .iter()
                    .any(|it| call.path.starts_with(it))
        };
        for call in
            undisturbed.world.with(|world| world.log().to_vec()).iter().filter(is_read_by_id)
        {
            let bench = cluster(1, "");
            bench.fail(call.number, ApiFault::Error(ApiError::not_found()));
            let outcome = bench.run(change.clone()).await.outcome.unwrap();
            assert!(outcome.is_done() && bench.names() == names, "{call:?}: {outcome:?}");
            bench.check_settled(&format!("{call:?}"));
        }
    }
}

#[tokio::test(start_paused = true)]
async fn an_api_that_is_later_than_the_limit_causes_a_backoff_and_no_removal() {
    let bench = cluster(1, "consistency.lag = '3m'");
    sleep(MINUTE * 4).await;
    let cloud = bench.cloud(1);
    let outcome = bench
        .scaler(&cloud)
        .operate(bench.observer(&cloud), automatic(down()), Arc::new(|_| {}))
        .await
        .outcome;
    assert!(
        matches!(&outcome, Some(Outcome::Failed(text)) if text.plain().contains("cannot be read back")),
        "{outcome:?}"
    );
    let failures = bench.failure_tags();
    assert!(matches!(&failures[..], [tag] if tag.contains(":remove:")), "{failures:?}");
    assert_eq!(bench.traces(), [""; 0]);
    assert_eq!(bench.names(), ["web001"]);
}

#[tokio::test(start_paused = true)]
async fn a_backoff_or_pause_that_the_first_list_lacks_holds() {
    for tag in ["dropscale:backoff:web:{until}:4:boot", "dropscale:pause:web:{until}"] {
        let bench = late(1, "lag = '60s'", "").await;
        bench.tag_base(&tag.replace("{until}", &(EPOCH + 600).to_string()));
        let cloud = bench.cloud(1);
        let up = bench
            .scaler(&cloud)
            .operate(bench.observer(&cloud), automatic(Change::Up(1)), Arc::new(|_| {}))
            .await;
        assert!(
            matches!(up.outcome, Some(Outcome::Refused(_))) && bench.creates() == 0,
            "{tag}: {:?}",
            up.outcome
        );
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_write_of_an_operation_that_ends_after_our_lock_was_written_counts() {
    let mut bench = late(1, "lag = '60s', late_reads = 'lists'", "").await;
    Arc::make_mut(&mut bench.spec).timing.lock_settle = Duration::from_secs(20);
    let lock = format!("dropscale:claim:web:{}:00000000000000ff", EPOCH + 120);
    bench.tag_base(&lock);
    let other_ends = async {
        sleep(Duration::from_secs(15)).await;
        bench.tag_base(&format!("dropscale:backoff:web:{}:4:boot", EPOCH + 600));
        bench.world.with(|world| world.delete_tag(&lock)).unwrap();
    };
    let (cloud, operation) = (bench.cloud(1), automatic(Change::Up(1)));
    let scaler = bench.scaler(&cloud);
    let (up, ()) = tokio::join!(
        scaler.operate(bench.observer(&cloud), operation, Arc::new(|_| {})),
        other_ends
    );
    assert!(
        matches!(up.outcome, Some(Outcome::Refused(_))) && bench.creates() == 0,
        "{:?}",
        up.outcome
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_operation_stops_at_once_and_is_finished_whatever_it_waits_for() {
    for lag in sample(2, ["lag = '60s', late_share = 0.5", "lag = '60s'"]) {
        for (change, seconds) in [Change::Up(1), down()]
            .iter()
            .flat_map(|it| (10..600).step_by(35).map(move |s| (it, s)))
        {
            let (bench, context) =
                (late(1, lag, "").await, format!("{lag}: {change:?} after {seconds}s"));
            let (started, time) = (Instant::now(), Duration::from_secs(seconds));
            bench.controller().run(by_hand(change.clone()), Arc::new(|_| {}), sleep(time)).await;
            assert!(started.elapsed() <= time, "{context}");
            bench.settle().await;
            bench.check_settled(&context);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_wait_for_a_late_response_is_shown() {
    for (lag, is_late) in [("lag = '0s'", false), ("lag = '5s'", true)] {
        let bench = late(1, lag, "").await;
        let (cloud, was_shown) = (bench.cloud(1), Arc::new(AtomicBool::new(false)));
        let shown = Arc::clone(&was_shown);
        let report = move |state: &OperationState| {
            let note = state.current().and_then(|now| now.note.as_deref());
            shown.fetch_or(note == Some(LATE), Ordering::Relaxed);
        };
        bench
            .scaler(&cloud)
            .operate(bench.observer(&cloud), by_hand(down()), Arc::new(report))
            .await;
        assert_eq!(was_shown.load(Ordering::Relaxed), is_late);
    }
}

#[tokio::test(start_paused = true)]
async fn an_api_that_is_on_time_causes_no_wait() {
    let (bench, started) = (cluster(1, "boot.shutdown = '0s'"), Instant::now());
    assert!(bench.down().await.outcome.unwrap().is_done());
    let timing = Timing::default();
    // The first poll after the shutdown comes too early. The lock is taken again after each wait.
    assert!(
        started.elapsed() <= timing.lock_settle * 3 + timing.drain + timing.step_poll,
        "{:?}",
        started.elapsed()
    );
}
