//! Going back: how long a bad version gets requests, with the default timing and droplets that
//! serve after 90 seconds.

use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};

use dropscale::cluster::{Metric, Timing};
use dropscale::simulator::Flaw;
use tokio::time::{Instant, sleep};

use super::driver::{MINUTE, OLD, cluster};
use super::faults::watch;
use super::verdict::answer;
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

fn real_cluster(clones: u32, min: usize) -> Bench {
    let mut bench = Bench::new(&format!(
        "history = '30m'\ncluster.clones = {clones}\nload_balancer.tag = \
         'web'\naccount.droplet_limit = 50\nboot = {{ time = '75s', jitter = 0.0 }}"
    ));
    Arc::make_mut(&mut bench.spec).timing = Timing::default();
    (bench.configure().min, bench.configure().max) = (min, 50);
    bench.world.with(|world| world.add_built_image("new", Flaw::None));
    bench
}

/// Returns for how many seconds the new version is behind the load balancer after it was rolled
/// back.
fn exposure(bench: &Bench) -> impl Fn() -> i64 + use<> {
    let (times, image) = (Arc::new(Mutex::new(Vec::new())), bench.image("new"));
    let seen = Arc::clone(&times);
    bench.world.with(|world| {
        world.before_each_call(move |call, world| {
            let is_rejected =
                world.droplets().next().unwrap().tags.iter().any(|tag| tag.contains(":rejected:"));
            let serves = world.balancers()[0]
                .members
                .keys()
                .any(|id| world.droplet(*id).unwrap().image == image);
            seen.lock().unwrap().extend((is_rejected && serves).then_some(call.at_ms / 1000));
        });
    });
    move || {
        let times = times.lock().unwrap();
        times[times.len() - 1] - times[0]
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn undo_takes_five_minutes_at_most_and_seconds_if_the_others_can_carry_the_load() {
    for (clones, min, load, seconds) in
        [(3, 4, 1.0, 90..300), (3, 1, 6.0, 90..300), (3, 1, 1.0, 0..15), (10, 11, 1.0, 90..300)]
    {
        for phase in sample(4, 0..4) {
            let bench = real_cluster(clones, min);
            bench.deploy("new").await.succeeds();
            bench.world.with(|world| world.scale_load(load));
            sleep(MINUTE * 10 + MINUTE * phase / 2).await;
            let (exposed, extremes) = (exposure(&bench), watch(&bench));
            bench.deploy("--undo").await.succeeds();
            println!("{clones} clones, min {min}, load {load}: {}s", exposed());
            assert!(seconds.contains(&exposed()) && extremes.0.load(Ordering::Relaxed) >= min);
            assert_eq!(bench.versions(), vec![OLD; clones as usize]);
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_starts_to_fail_is_taken_back_and_no_good_droplet_is_blamed() {
    let bench = real_cluster(4, 5);
    let fails_at = bench.world.with(|world| world.now_ms()) + 11 * 60_000;
    answer(&bench, 40.0, move |image, world| {
        f64::from(image == "new" && world.now_ms() > fails_at)
    });
    let exposed = exposure(&bench);
    let said = bench.deploy("new").await.fails().said;
    let going_back = said.split_once("is rejected").unwrap().1;
    assert!(
        going_back.contains("Starting 1 droplet")
            && !going_back.contains("web-snapshot was removed"),
        "{said}"
    );
    assert!(exposed() <= 300, "{}s", exposed());
    assert_eq!(bench.versions(), [OLD; 4]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn without_room_bad_clones_make_it_one_at_a_time() {
    let mut bench = cluster(3, "");
    bench.deploy("a --extra").await.succeeds();
    bench.configure().max_monthly_cost = Some(24);
    let extremes = watch(&bench);
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD; 3]);
    assert_eq!((extremes.0.load(Ordering::Relaxed), extremes.1.load(Ordering::Relaxed)), (3, 4));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failing_clones_make_room_unless_the_good_version_fails_too() {
    for does_base_fail in [false, true] {
        let mut bench = cluster(2, "");
        bench.deploy("built").await.succeeds();
        bench.configure().max = 3;
        for member in bench.look().await.members.iter().skip(usize::from(!does_base_fail)) {
            bench.world.with(|world| world.set_unhealthy(member.droplet.id.0, true));
        }
        sleep(MINUTE * 10).await;
        assert_eq!(bench.deploy("--undo").await.result.is_err(), does_base_fail);
        assert_eq!(bench.versions(), [if does_base_fail { "built" } else { OLD }; 2]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn autoscaling_removes_no_clone_that_the_minimum_needs_after_the_release() {
    let mut bench = cluster(2, "");
    (bench.configure().min, bench.configure().scale_down) = (3, [(Metric::Load, 40.0)].into());
    bench.start("a").await;
    assert!(bench.serve().await.iter().all(|operation| operation.kind.key() == "replace"));
    assert_eq!(bench.creates(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_clone_drains_as_long_as_the_load_balancer_allows_unless_that_is_set() {
    for (setting, is_long) in [("", true), ("timing.drain = 5", false)] {
        let config = dropscale::config::parse_str(
            &format!("{}{setting}", crate::support::common::NAMES),
            "test",
        )
        .unwrap();
        let (mut bench, started) = (cluster(1, ""), Instant::now());
        bench.policy = Arc::clone(&config.cluster().policy);
        Arc::make_mut(&mut bench.spec).timing.drain = MINUTE / 12;
        bench.down().await;
        assert_eq!(started.elapsed() > MINUTE, is_long);
    }
}

#[tokio::test(start_paused = true)]
async fn a_repair_gets_time_for_its_health_check_although_nothing_else_serves() {
    for phase in sample(4, 0..4) {
        let bench = real_cluster(0, 1);
        bench.by_hand(&bench.spec.base_droplet, |world, id| world.set_unhealthy(id, true));
        sleep(MINUTE * 10 + MINUTE * phase / 2).await;
        bench.deploy("new").await.succeeds();
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_accepted_version_whose_clones_fail_names_the_way_out() {
    let mut bench = cluster(1, "");
    bench.world.with(|world| world.add_snapshot("dead", Flaw::Dead));
    let repair_trial_droplet = async {
        while bench.names().len() < 2 {
            sleep(MINUTE / 60).await;
        }
        bench.by_hand("web002", |world, id| world.set_unhealthy(id, false));
    };
    tokio::join!(bench.deploy("dead"), repair_trial_droplet).0.succeeds();
    bench.configure().min = 3;
    bench
        .serve_until(|seen| seen.backoffs.last().is_some_and(|backoff| backoff.failures == 3))
        .await;
    bench.reports("Error: new clones of dead keep failing the health check").await;
    bench.reports(&format!("replace it with `{}`", bench.rollback_command("dead"))).await;
    bench.deploy("--undo").await.succeeds();
    bench.serve_until(|seen| seen.serving().count() == 3).await;
    assert_eq!(bench.versions(), [OLD; 2]);
}
