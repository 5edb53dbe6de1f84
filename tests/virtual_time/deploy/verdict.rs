//! What a release says about a version, and errors outside of releases.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use dropscale::cluster::Metric;
use dropscale::model::release::ReleaseProgress;
use dropscale::scaling::Deployment;
use dropscale::simulator::{Flaw, Traffic, World};
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use crate::scaling::bench::Bench;
use crate::support::release_cases::{
    CASES, Case, broken_canary_stays_s, is_rejected, is_right, is_withdrawn,
};
use crate::support::sample::{pairs, sample};

/// From now on, `errors` says which share of a droplet's responses fail, by the name of its image.
pub fn answer(
    bench: &Bench,
    requests_per_second: f64,
    errors: impl Fn(&str, &World) -> f64 + Send + 'static,
) {
    let meter = move |world: &World| {
        let serving = world.balancers()[0].members.iter().filter(|(_, member)| member.healthy);
        let shares: Vec<f64> = serving
            .map(|(id, _)| errors(&world.droplet_image(world.droplet(*id).unwrap()).name, world))
            .collect();
        let responses_per_second =
            requests_per_second * (1.0 - shares.iter().sum::<f64>() / shares.len() as f64);
        Traffic { requests_per_second, responses_per_second, p95_s: 0.05, ..Traffic::default() }
    };
    bench.world.with(|world| world.measure_traffic(meter));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn bad_versions_are_rejected_and_good_ones_accepted() {
    // The sample has each case with two droplets.
    for (case, (droplets, seed)) in
        sample(5, pairs(CASES, [(2, 1), (2, 2), (4, 3), (4, 4), (20, 5)]))
    {
        // The totals cannot always tell these errors from a version's, so the table measures them.
        if matches!(case, Case::Jumping | Case::FullDatabase) {
            continue;
        }
        assert!(is_right(case, droplets, seed), "{case:?}, {droplets} droplets, seed {seed}");
    }
}

#[test]
fn reloads_of_missing_pages_are_no_scanner() {
    for droplets in sample(3, [2, 4, 20]) {
        assert!(is_right(Case::Reloaded, droplets, 6), "{droplets}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rise_of_client_errors_is_named_with_its_likely_causes() {
    for (share_of_files, passes) in [(0.0, true), (0.15, true), (0.8, false)] {
        let bench = cluster(2, "");
        // A page of one version asks a droplet of the other for its files.
        let meter = move |world: &World| {
            let serving = || world.balancers()[0].members.iter().filter(|(_, it)| it.healthy);
            let is_new = |id| world.droplet_image(world.droplet(id).unwrap()).name == "built";
            let new = serving().filter(|(id, _)| is_new(**id)).count() as f64;
            let new_share = new / serving().count() as f64;
            let missing = 0.02 + share_of_files * 2.0 * new_share * (1.0 - new_share);
            Traffic {
                requests_per_second: 200.0,
                responses_per_second: 200.0 * (1.0 - missing),
                client_errors_per_second: 200.0 * missing,
                p95_s: 0.05,
            }
        };
        bench.world.with(|world| world.measure_traffic(meter));
        sleep(MINUTE * 5).await;

        assert_eq!(bench.deploy("built").await.result.is_ok(), passes, "{share_of_files}");
        let result = ReleaseProgress::new(&bench.look().await, &bench.spec, &bench.policy).text;
        let is_named =
            result.plain().contains("4xx") && result.plain().contains("scripts and styles");
        assert_eq!(is_named, share_of_files > 0.0, "{result:?}");
    }
}

#[test]
fn a_quiet_site_withdraws_no_release() {
    assert!(!is_withdrawn(Case::QuietWithStrayError, 2, 1));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_errors_of_a_quiet_site_add_up() {
    let rejected = (0..10).filter(|seed| is_rejected(Case::QuietAndBroken, 2, *seed)).count();
    assert!(rejected >= 8, "{rejected}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn errors_that_have_passed_are_named_until_the_next_release() {
    let bench = cluster(1, "");
    let failing_samples = AtomicU32::new(0);
    answer(&bench, 200.0, move |image, _| {
        f64::from(image == "a" && failing_samples.fetch_add(1, Ordering::Relaxed) == 0)
    });
    sleep(MINUTE * 2).await;
    let result =
        async || ReleaseProgress::new(&bench.look().await, &bench.spec, &bench.policy).text;

    bench.deploy("a").await.succeeds().says("During the release, 667 of ");
    assert!(result().await.plain().contains("a runs on all clones. During the release, 667 of "));
    bench.deploy("b").await.succeeds();
    assert_eq!(result().await, "b runs on all clones");
    bench.settle().await;
    assert!(bench.world.with(|world| world.tags().iter().all(|(tag, _)| !tag.contains("caveats"))));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_rejects_a_version_after_its_last_batch_has_passed() {
    for clones in [1, 3] {
        let mut bench = cluster(clones, "");
        bench.configure().max = 8;
        // Every request fails from the moment at which no old clone gets any.
        answer(&bench, 200.0, |_, world| {
            let members = &world.balancers()[0].members;
            let is_old = |id: &u64| world.droplet_image(world.droplet(*id).unwrap()).name == OLD;
            f64::from(!members.keys().any(is_old))
        });
        sleep(MINUTE * 2).await;
        bench.deploy("a").await.succeeds();
        let result = ReleaseProgress::new(&bench.look().await, &bench.spec, &bench.policy).text;
        assert!(
            result.plain().starts_with("a runs on all clones. During the release, "),
            "{result:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_watcher_shows_every_error_that_the_verdict_counts() {
    let bench = cluster(2, "");
    let mut watcher = bench.observer(&bench.cloud(2));
    watcher.set_shown(vec![Metric::Errors]);

    let mut compared = 0;
    let watch = async {
        loop {
            sleep(Duration::from_secs(1)).await;
            let seen = watcher.observe().await.unwrap();
            if let Some(judged) = seen.trial.as_ref().and_then(|trial| trial.since.last()) {
                assert!(seen.cluster_readings[&Metric::Errors].at >= judged.at);
                compared += 1;
            }
        }
    };
    tokio::select! {
        story = bench.deploy("bad") => drop(story.fails()),
        () = watch => {}
    }
    assert!(compared > 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_broken_canary_stays_for_about_four_minutes() {
    let mean_s = (0..6).map(|seed| broken_canary_stays_s(4, seed)).sum::<u64>() / 6;
    assert!((120..=285).contains(&mean_s), "{mean_s}");
}

/// Returns true if a canary is rejected for these shares of errors in all responses: in the sample
/// before it serves, and in its first two. There are no others.
async fn is_rejected_for(errors: [f64; 3], old_droplets: u32, requests_per_second: f64) -> bool {
    let mut bench =
        Bench::new(&format!("cluster.clones = {}\nboot.time = '100s'", old_droplets - 1));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE * 2;
    bench.configure().max = 10;
    bench.world.with(|world| world.add_snapshot("a", Flaw::None));
    answer(&bench, requests_per_second, |_, _| 0.0);
    sleep(MINUTE * 30).await;

    let mut samples_with_canary = 0;
    let meter = move |world: &World| {
        let serving = world.balancers()[0].members.values().filter(|member| member.healthy);
        if serving.count() > old_droplets as usize {
            samples_with_canary += 1;
        }
        let has_canary = world.droplets().count() > old_droplets as usize;
        let share = if has_canary { errors.get(samples_with_canary) } else { None };
        let responses_per_second = requests_per_second * (1.0 - share.unwrap_or(&0.0));
        Traffic { requests_per_second, responses_per_second, p95_s: 0.05, ..Traffic::default() }
    };
    bench.world.with(|world| world.measure_traffic(meter));
    bench.deploy("a").await.result.is_err()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn one_complete_sample_rejects_a_canary_whose_whole_share_fails() {
    for (errors, old_droplets) in
        [([0.0, 0.25, 0.25], 3), ([0.0, 0.05, 0.27], 3), ([0.0, 0.1, 0.18], 4)]
    {
        assert!(is_rejected_for(errors, old_droplets, 200.0).await, "{errors:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn weaker_evidence_than_that_waits_for_more_samples() {
    let cases = [
        ("two old droplets", [0.0, 0.33, 0.33], 2, 200.0),
        ("few requests", [0.0, 0.25, 0.25], 3, 1.5),
        ("errors began before it", [0.02, 0.2, 0.2], 4, 200.0),
        ("errors began after it", [0.0, 0.0, 0.2], 4, 200.0),
        ("less than its share", [0.0, 0.1, 0.1], 4, 200.0),
        ("more than its share", [0.0, 0.1, 0.4], 4, 200.0),
        ("more than its share at first", [0.0, 0.24, 0.17], 5, 200.0),
        ("an outage of half a sample", [0.0, 0.23, 0.27], 3, 200.0),
    ];
    for (why, errors, old_droplets, requests_per_second) in sample(7, cases) {
        assert!(!is_rejected_for(errors, old_droplets, requests_per_second).await, "{why}");
    }
}

#[tokio::test(start_paused = true)]
async fn many_errors_fail_even_if_it_was_as_bad_before_unless_they_are_halved() {
    let cases = [
        (0, 1.0, 1.0, false),
        (2, 0.4, 0.3, false),
        (2, 0.7, 0.3, true),
        (2, 0.1, 0.1, true),
        (0, 1.0, 0.0, true),
    ];
    for (clones, before, new, works) in sample(5, cases) {
        let bench = cluster(clones, "");
        answer(&bench, 200.0, move |image, _| if image == "a" { new } else { before });
        sleep(MINUTE).await;
        let story = bench.deploy("a").await;
        assert_eq!(story.result.is_ok(), works, "{before} to {new}: {story:?}");
        if works {
            bench.deploy("--undo").await.succeeds();
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn neither_a_wild_past_nor_more_traffic_excuses_a_version_that_always_fails() {
    let bench = cluster(2, "");
    answer(&bench, 100.0, |_, world| (world.now_ms() / 10_000 % 7) as f64 / 10.0);
    sleep(MINUTE * 30).await;
    answer(&bench, 100.0, |_, _| 0.0);
    sleep(MINUTE * 2).await;
    bench.start("a").await;
    answer(&bench, 300.0, |image, _| f64::from(image == "a"));
    let started = tokio::time::Instant::now();
    bench.deploy("a").await.fails();
    assert!(bench.creates() == 1 && started.elapsed() < MINUTE * 5);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn errors_that_start_while_the_new_droplet_boots_are_not_its_fault() {
    for (new, words) in [
        (0.0, "no more errors than before (2.3%)"),
        (0.15, "of all responses were server errors, 2.3% before"),
    ] {
        let bench = cluster(2, "boot.time = '75s'");
        answer(&bench, 400.0, |_, _| 0.0);
        sleep(MINUTE * 10).await;
        let start_errors = async {
            sleep(MINUTE).await;
            answer(&bench, 400.0, move |image, _| 0.023 + if image == "a" { new } else { 0.0 });
        };
        let story = tokio::join!(bench.deploy("a"), start_errors).0.says(words);
        assert_eq!(story.result.is_ok(), new == 0.0, "{story:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_short_outage_before_the_trial_excuses_no_bad_version() {
    // One of these outages is in the last two samples before the new droplet serves.
    for seconds in sample(5, (50..130).step_by(5)) {
        let bench = cluster(2, "boot.time = '75s'");
        let usual = |image: &str, _: &World| if image == "a" { 0.1 } else { 0.0 };
        answer(&bench, 400.0, usual);
        sleep(MINUTE * 3).await;
        let outage = async {
            sleep(MINUTE / 60 * seconds).await;
            answer(&bench, 400.0, |_, _| 0.5);
            sleep(MINUTE / 3).await;
            answer(&bench, 400.0, usual);
        };
        let story = tokio::join!(bench.deploy("a"), outage).0;
        assert!(story.result.is_err(), "{seconds}: {story:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn droplets_that_the_simulated_past_has_removed_leave_no_errors() {
    let bench =
        Bench::new("cluster.requests_per_droplet = 5.0\nhistory = '0s'\nmetrics.past = '1h'");
    let responses = bench.controller().read_for_release().await.unwrap().responses.unwrap();
    assert!(responses[0].server_errors < responses[0].all / 100.0, "{responses:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_bad_version_right_after_another_is_not_compared_with_that() {
    let bench = cluster(2, "");
    answer(&bench, 200.0, |image, _| match image {
        "a" => 0.4,
        "b" => 0.05,
        _ => 0.001,
    });
    sleep(MINUTE * 5).await;
    for version in ["a", "a", "b"] {
        bench.deploy(version).await.fails();
    }
    bench
        .deploy("built")
        .await
        .succeeds()
        .says("works: about 1,500 requests, no more errors than before (0.1%)");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn suspicion_that_remains_keeps_the_old_version_unless_that_is_off() {
    for minutes in [Some(5.0), None] {
        let mut bench = cluster(1, "");
        bench.configure().release.doubt_minutes = minutes;
        answer(
            &bench,
            40.0,
            |image, world| if image == "a" && world.now_ms() % 20_000 == 0 { 0.3 } else { 0.0 },
        );
        let story = bench.deploy("a").await;
        assert_eq!(
            (story.result.is_err(), story.said.contains("Watching a longer")),
            (minutes.is_some(), minutes.is_some()),
            "{story:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn what_cannot_be_checked_is_called_so_and_refused_if_strict() {
    for (settings, requests) in [("load_balancer.network = true", 40.0), ("", 0.02), ("", 0.0)] {
        let bench = cluster(1, settings);
        answer(&bench, requests, |image, _| f64::from(image == "a"));
        sleep(MINUTE * 2).await;
        bench.refuses("a --strict", "could not be checked").await;
        bench.deploy("a").await.succeeds().says("a passes the health check, and is in use now");
        let end = ReleaseProgress::new(&bench.look().await, &bench.spec, &bench.policy).text;
        assert!(
            end.plain().contains("not checked: only the health check")
                && end.plain().contains("`clone.check`"),
            "{end:?}"
        );
    }
    let bench = cluster(1, "");
    bench.start("a --strict").await;
    answer(&bench, 0.0, |_, _| 0.0);
    bench.deploy("a").await.fails().says("--strict requires");
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn lasting_errors_and_full_disks_are_problems_until_they_end() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    let worker = super::large::worker(&bench, true);
    let problems = || {
        worker.state.borrow().clusters[0]
            .findings()
            .iter()
            .map(|f| f.text().plain() + "\n")
            .collect::<String>()
    };
    answer(&bench, 40.0, |_, _| 0.5);
    bench.by_hand("web-base", |world, id| world.fill_disk(id, 0.95));
    sleep(MINUTE * 5).await;
    assert_eq!(
        problems(),
        format!(
            "50.0% of all responses are server errors after the release of a: to roll back, run \
         `{}`\nthe disk of web-base is 95% full: free some space with \
         `dropscale ssh web-base`\n",
            bench.rollback_command("a")
        )
    );
    sleep(MINUTE * 60).await;
    assert!(problems().contains("server errors: find the cause"), "{}", problems());
    assert!(Deployment::undo(&bench.look().await).is_some(), "it is left to a person");
    answer(&bench, 40.0, |_, _| 0.0);
    bench.by_hand("web-base", |world, id| world.fill_disk(id, 0.5));
    sleep(MINUTE * 5).await;
    assert_eq!(problems(), "");
}
