//! Clones that the load balancer confirms late, or never.

use dropscale::cluster::{Backoff, Pause};
use dropscale::control::{scaling, worker};
use dropscale::scaling::Outcome;
use tokio::time::{Instant, sleep};

use super::site::{MINUTE, Site, TARGET};
use crate::support::driving::Drive;
use crate::support::sample::sample;

const BROKEN: &str = "boot.ready_after = '24h'\nworkload.base = 210.0";
const BUSY: &str = "workload.base = 210.0";
const THRESHOLDS: &str = "scale_up.cpu = 60\nscale_down.cpu = 20";

/// Waits for the fourth droplet, and keeps its application from starting.
async fn break_next_clone(site: &Site) {
    while site.count() < 4 {
        sleep(MINUTE / 6).await;
    }
    site.world.with(|world| {
        let id = world.droplets().last().unwrap().id;
        world.set_unhealthy(id, true);
    });
}

fn clones(site: &Site) -> Vec<String> {
    site.world.with(|world| world.droplets().skip(1).map(|it| it.name.clone()).collect())
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_broken_snapshot_causes_no_pile() {
    let site = Site::new(BROKEN, TARGET);
    let mut counts = Vec::new();
    let notifications = site.serve(async { counts = site.pass(75, 1.0).await }).await;

    assert!(counts.iter().all(|count| *count <= 5) && counts.contains(&3), "{counts:?}");
    assert!(notifications.iter().any(|it| it.starts_with("cannot_scale")), "{notifications:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn up_fails_in_the_end_and_only_a_lower_timeout_shortens_that() {
    let cases = [("", 15..19), ("timing.health = '2m'", 6..9), ("timing.health = '5m'", 17..21)];
    for (settings, minutes) in cases {
        let site = Site::new(BROKEN, settings);
        let started_at = Instant::now();
        let outcome = site.controller().up().await.outcome.unwrap();

        let text = outcome.text();
        assert!(
            text.plain().contains("`timing.health`") && text.plain().contains("doctor --rehearse"),
            "{text:?}"
        );
        assert!(
            minutes.contains(&(started_at.elapsed().as_secs() / 60)) && site.count() == 3,
            "{text:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_unconfirmed_clone_blocks_no_growth_and_replaces_no_droplet() {
    for (load_factor, count) in sample(2, [(1.25, 6), (0.4, 4)]) {
        let settings = format!("{TARGET}\nscale_down_after = '0s'");
        // After a slower boot, the clone's allowance ends after the sample that the next addition sees.
        let site = Site::new(&format!("{BROKEN}\nboot.time = '40s'\nboot.jitter = 0.0"), &settings);
        site.serve(async {
            sleep(MINUTE * 2).await;
            site.pass(12, load_factor).await;
        })
        .await;
        assert_eq!(site.count(), count, "{:?}", site.scalings());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_timer_finishes_the_clone_of_an_earlier_run_and_leaves_no_tag() {
    for settings in [TARGET, THRESHOLDS] {
        let site =
            Site::new("load_balancer.healthy_after = '10m'\nworkload.base = 210.0", settings);
        site.run_timer(7).await;

        let tags = site.world.with(|world| format!("{:?}", world.tags()));
        let additions = site.scalings().iter().filter(|it| it.to > it.from).count();
        assert!((4..=5).contains(&site.count()) && additions <= 2, "{tags}");
        assert!(!tags.contains("pending") && !tags.contains("unconfirmed"), "{tags}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_that_fails_gets_a_substitute_and_keeps_its_time() {
    for settings in sample(1, [TARGET, THRESHOLDS]) {
        let site = Site::new(BUSY, settings);
        let story = async {
            break_next_clone(&site).await;
            let counts = site.pass(19, 1.0).await;
            assert_eq!(counts[10..15], [5; 5], "{counts:?}");
        };
        let notifications = site.serve(story).await;

        assert_eq!(clones(&site), ["web001", "web002", "web004"]);
        assert!(!notifications.iter().any(|it| it.starts_with("cannot_")), "{notifications:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn late_samples_and_a_slow_creation_buy_no_substitute() {
    let late_start = "metrics.lag = '7m'\nboot.ready_after = '3m'";
    for difference in sample(1, [late_start, "metrics.lag = '4m'", "boot.time = '12m'"]) {
        let site = Site::new(&format!("{BUSY}\n{difference}"), TARGET);
        let mut counts = Vec::new();
        site.serve(async { counts = site.pass(20, 1.0).await }).await;
        assert_eq!(counts.iter().max(), Some(&4), "{difference}: {counts:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_clone_in_the_last_place_asks_for_no_higher_limit() {
    for (load_factor, is_full) in sample(1, [(1.0, false), (1.35, true)]) {
        let site = Site::new(BROKEN, &format!("{TARGET}\nmax_monthly_cost = 48"));
        let notifications = site.serve(async { drop(site.pass(15, load_factor).await) }).await;
        let was_sent = notifications.iter().any(|it| it.starts_with("at_maximum"));
        assert_eq!(was_sent, is_full, "{notifications:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_service_finishes_a_clone_on_its_way_during_a_pause() {
    let cases =
        [("boot.ready_after = '24h'", 3), ("boot.ready_after = '10m'", 4), ("boot.time = '9m'", 4)];
    for (difference, count) in sample(1, cases) {
        let site = Site::new(&format!("{BUSY}\n{difference}"), TARGET);
        site.serve(async {
            assert_eq!(site.pass(2, 1.0).await[1], 4);
            let pause = Pause { until: site.world.clock().now() + MINUTE * 60 }.tag("web");
            site.world.with(|world| {
                let base = world.droplets().next().unwrap().id;
                world.create_tag(&pause).unwrap();
                world.tag_droplet(&pause, base).unwrap();
            });
            sleep(MINUTE * 18).await;
        })
        .await;

        let tags = site.world.with(|world| format!("{:?}", world.tags()));
        assert!(!tags.contains("pending") && !tags.contains("adding"), "{difference}: {tags}");
        assert_eq!(site.count(), count, "{difference}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn failures_after_slow_creations_add_up_and_are_reported_once() {
    let site = Site::new(&format!("{BROKEN}\nboot.time = '12m'"), TARGET);
    let notifications = site.serve(sleep(MINUTE * 150)).await;

    let backoff = site
        .world
        .with(|world| world.tags().into_iter().find_map(|(tag, _)| Backoff::parse("web", tag)));
    assert!(backoff.is_some_and(|backoff| backoff.failures >= 4), "{backoff:?}");
    let events: Vec<&str> = notifications.iter().filter_map(|it| it.split(':').next()).collect();
    assert_eq!(events, ["cannot_scale"], "{notifications:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_frees_the_lock_and_still_reports_the_outcome() {
    for (ready_after, count) in [("24h", 3), ("11m", 5)] {
        let site = Site::new(&format!("boot.ready_after = '{ready_after}'"), TARGET);
        let mut controller = site.controller();
        let tags_meanwhile = async {
            sleep(MINUTE * 10).await;
            site.world.with(|world| format!("{:?}", world.tags()))
        };
        let (operations, tags) = tokio::join!(controller.add_clones(2), tags_meanwhile);

        assert!(tags.contains("pending") && !tags.contains("claim"), "{tags}");
        let outcome = operations[0].outcome.as_ref().unwrap();
        assert_eq!(matches!(outcome, Outcome::Failed(_)), count == 3, "{outcome:?}");
        assert_eq!(site.count(), count, "{outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_scale_up_counts_as_what_becomes_of_its_clone() {
    for (ready_after, is_success) in sample(1, [("24h", false), ("11m", true)]) {
        let site = Site::new(
            &format!("{BUSY}\nboot.ready_after = '{ready_after}'"),
            &format!("{TARGET}\nmax_monthly_cost = 48"),
        );
        let handle = site.start(true);
        let count = |result| {
            handle.state.borrow().clusters[0].operation_counts.get(&("up", result)).copied()
        };

        sleep(MINUTE * 10).await;
        assert_eq!([count(true), count(false)], [None; 2]);
        sleep(MINUTE * 10).await;
        assert_eq!([count(is_success), count(!is_success)], [Some(1), None]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_interface_adds_beside_a_failing_clone_and_still_removes_that() {
    let site = Site::new("", TARGET);
    let handle = site.start(false);
    let add = async || {
        let operation = scaling::Operation::requested(scaling::Change::Up(1));
        handle.commands.send(worker::Command::Run { cluster: 0, operation }).await.unwrap();
    };

    sleep(MINUTE).await;
    add().await;
    break_next_clone(&site).await;
    sleep(MINUTE * 10).await;
    add().await;
    sleep(MINUTE * 12).await;
    assert_eq!(clones(&site), ["web001", "web002", "web004"]);
}
