//! A rollback in a cluster that has little or no room, with the default timing.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cluster::{Timing, ToAdvice};
use dropscale::model::release::ReleaseProgress;
use dropscale::scaling::{Change, PlanOptions};
use dropscale::simulator::{ApiError, ApiFault, Flaw, World};
use tokio::time::sleep;

use super::driver::{MINUTE, OLD};
use super::faults::watch;
use super::verdict::answer;
use crate::scaling::bench::Bench;

const NEW: &str = "new";

/// Returns a cluster in which only clones of [`NEW`] serve, and fail this share of their requests.
/// Its retired base droplet does not count towards `max`.
async fn cluster(clones: usize, free_places: usize, failing_share: f64) -> Bench {
    let mut bench = Bench::new(&format!(
        "history = '30m'\ncluster.clones = {}\naccount.droplet_limit = 50\nboot = {{ time = '75s', \
         jitter = 0.0 }}",
        clones - 1
    ));
    Arc::make_mut(&mut bench.spec).timing = Timing::default();
    (bench.configure().min, bench.configure().max) = (1, 50);
    bench.world.with(|world| world.add_built_image(NEW, Flaw::None));
    bench.deploy("new --yes").await.succeeds();
    assert_eq!(bench.versions(), vec![NEW; clones]);

    bench.configure().max = clones + free_places;
    // The CPU usage would let clones leave early for another reason.
    bench.world.with(|world| world.scale_load(20.0));
    answer(&bench, 40.0, move |image, _| if image == NEW { failing_share } else { 0.0 });
    sleep(MINUTE * 10).await;
    bench
}

#[derive(Debug)]
struct Rollback {
    /// For how long the bad version was behind the load balancer.
    exposure: Duration,
    fewest_serving: usize,
    most_clones: usize,
}

fn is_bad_version_served(world: &World) -> bool {
    let mut members = world.balancers()[0].members.keys().filter_map(|id| world.droplet(*id).ok());
    members.any(|droplet| world.droplet_image(droplet).name == NEW)
}

/// Rolls back, and checks that every clone gets a successor.
async fn roll_back(bench: &Bench) -> Rollback {
    let clones = bench.versions().len();
    let start_ms = bench.world.with(|world| world.now_ms());
    let last_served_ms = Arc::new(Mutex::new(start_ms));
    let seen = Arc::clone(&last_served_ms);
    bench.world.with(|world| {
        world.before_each_call(move |call, world| {
            if is_bad_version_served(world) {
                *seen.lock().unwrap() = call.at_ms;
            }
        });
    });
    let extremes = watch(bench);

    let story = bench.deploy("--undo").await.succeeds();
    println!("{}", story.said);
    assert_eq!(bench.versions(), vec![OLD; clones]);
    let exposure_ms = *last_served_ms.lock().unwrap() - start_ms;
    Rollback {
        exposure: Duration::from_millis(exposure_ms.unsigned_abs()),
        fewest_serving: extremes.0.load(Ordering::Relaxed),
        most_clones: extremes.1.load(Ordering::Relaxed) - 1,
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failing_clones_leave_by_halves_and_free_places_never_slow_that_down() {
    for clones in [2_usize, 5, 8] {
        let mut full_exposure = None;
        for free_places in 0..=2 {
            let rollback = roll_back(&cluster(clones, free_places, 1.0).await).await;
            let context = format!("{clones} clones, {free_places} free places: {rollback:?}");
            println!("{context}");
            assert!(rollback.exposure < MINUTE * 12, "{context}");
            assert!(rollback.fewest_serving >= clones.div_ceil(2), "{context}");
            assert!(rollback.most_clones <= clones + free_places, "{context}");

            // Health results come in samples, so two equally fast runs can differ by one.
            let slowest = *full_exposure.get_or_insert(rollback.exposure) + MINUTE * 2;
            assert!(rollback.exposure <= slowest, "{context}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_more_capacity_leaves_than_is_failing() {
    for (failing_share, free_places, fewest) in [(0.02, 0, 5), (0.02, 1, 6), (0.4, 0, 4)] {
        let rollback = roll_back(&cluster(6, free_places, failing_share).await).await;
        assert_eq!(rollback.fewest_serving, fewest, "{failing_share}, {free_places}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_minimum_and_the_spending_limit_hold() {
    let mut bench = cluster(6, 2, 1.0).await;
    bench.configure().min = 4;
    bench.configure().max_monthly_cost = Some(6 * 7);
    let rollback = roll_back(&bench).await;
    assert_eq!((rollback.fewest_serving, rollback.most_clones), (4, 6));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn clones_that_fail_their_health_check_leave_together() {
    let bench = cluster(6, 0, 0.0).await;
    for clone in bench.look().await.members.iter().skip(2) {
        bench.world.with(|world| world.set_unhealthy(clone.droplet.id.0, true));
    }
    sleep(MINUTE * 10).await;
    bench.deploy("--undo").await.succeeds().says("Starting 3 droplets");
    assert_eq!(bench.versions(), [OLD; 6]);
}

/// Lets DigitalOcean create this many further droplets, and refuse all later ones.
fn refuse_creations_after(bench: &Bench, count: usize) {
    let requests = AtomicUsize::new(0);
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_creation = (call.method, &*call.path) == ("POST", "/v2/droplets");
            if is_creation && requests.fetch_add(1, Ordering::Relaxed) >= count {
                return ApiFault::Error(ApiError::invalid_size());
            }
            ApiFault::None
        });
    });
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failing_creations_cost_one_clone_in_the_first_step_and_at_most_half_later() {
    for (creations, fewest) in [(0, 5), (1, 3), (2, 3)] {
        let bench = cluster(6, 0, 1.0).await;
        refuse_creations_after(&bench, creations);
        let extremes = watch(&bench);
        bench.deploy_until("--undo", sleep(MINUTE * 40)).await;
        assert!(bench.versions().contains(&NEW.to_owned()));
        assert_eq!(extremes.0.load(Ordering::Relaxed), fewest, "{creations}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_further_clone_leaves_while_an_interrupted_step_has_left_half_of_the_places_empty() {
    let mut bench = cluster(4, 0, 1.0).await;
    bench.start("--undo").await;
    bench.serve_until(|_| bench.versions().contains(&OLD.to_owned())).await;

    // This is what a step leaves behind if it is killed between its deletions and its creations.
    bench.configure().max = 8;
    assert_eq!(roll_back(&bench).await.fewest_serving, 4);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_plan_says_that_half_can_be_away_unless_there_is_room_or_the_minimum_forbids_it() {
    let mut bench = cluster(4, 0, 1.0).await;
    for (min, max, is_said) in [(1, 4, true), (1, 6, true), (1, 8, false), (4, 5, false)] {
        (bench.configure().min, bench.configure().max) = (min, max);
        let change = Change::Deploy(bench.request("--undo").await);
        let plan = change.plan(
            &bench.look().await,
            &bench.spec,
            &bench.policy,
            PlanOptions { force: true, own: None },
        );
        let text = plan.unwrap().text.to_advice().plain();
        assert_eq!(text.contains("up to half of the droplets"), is_said, "{min} to {max}: {text}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_does_not_take_its_own_successor_for_that_of_another_operation() {
    let bench = cluster(2, 0, 1.0).await;
    let read_until_replaced = async {
        let mut texts = String::new();
        while bench.versions() != [OLD; 2] {
            sleep(MINUTE / 4).await;
            let progress = ReleaseProgress::new(&bench.look().await, &bench.spec, &bench.policy);
            texts += &progress.text.plain();
        }
        texts
    };
    let (_, texts) = tokio::join!(roll_back(&bench), read_until_replaced);
    assert!(texts.contains("to start") && !texts.contains("another operation to"), "{texts}");
    assert!(!texts.contains("blocked"), "{texts}");
}
