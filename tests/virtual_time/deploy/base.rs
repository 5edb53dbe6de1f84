//! The base droplet, which no release replaces.

use std::sync::atomic::{AtomicBool, Ordering};

use dropscale::cloud::Cloud;
use dropscale::cluster::{Metric, RETIRED_TAG, Release, ReleaseState, ScalingRecord};
use dropscale::model::ledger::{Ledger, Records};
use dropscale::scaling::Change;
use dropscale::simulator::Flaw;
use dropscale::worker::EventKind;

use super::driver::{MINUTE, OLD, cluster};
use super::faults::watch;
use super::verdict::answer;
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_clone_stays_while_the_base_droplet_serves_another_version() {
    for (version, clones) in sample(2, [("built", 1), ("a", 0)]) {
        let mut bench = cluster(0, "");
        bench.deploy(version).await.succeeds();
        assert_eq!(bench.versions(), [version]);
        bench.configure().scale_down = [(Metric::Load, 40.0)].into();
        bench.serve_for(MINUTE * 20).await;
        assert_eq!(bench.versions().len(), clones, "{version}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_second_clone_stays_for_the_version_if_one_is_protected() {
    let mut bench = cluster(0, "");
    bench.deploy("built").await.succeeds();
    bench.up().await;
    let tag = dropscale::cluster::PROTECT_TAG;
    bench
        .by_hand("web002", |world, id| {
            world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id))
        })
        .unwrap();
    bench.configure().scale_down = [(Metric::Load, 40.0)].into();
    bench.serve_for(MINUTE * 20).await;
    assert_eq!(bench.names(), ["web002"]);
}

#[tokio::test(start_paused = true)]
async fn a_version_that_nothing_serves_is_reported_and_repaired() {
    let mut bench = cluster(0, "");
    bench.deploy("built").await.succeeds();
    bench.down().await;
    bench
        .reports(
            "no droplet serves built, the version in use: add a clone with `dropscale deploy \
             built`",
        )
        .await;
    bench.configure().max = 1;
    bench.refuses("built --extra", "raise `max`").await;
    bench.configure().max = 2;
    bench.deploy("built").await.succeeds();
    assert_eq!(bench.versions(), ["built"]);
    assert_eq!(bench.request("--undo").await.snapshot, OLD);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_retired_base_droplet_returns_only_with_a_fresh_snapshot_or_by_hand() {
    let mut bench = cluster(1, "");
    (bench.configure().max, bench.configure().release.retires_base) = (6, Some(true));
    let extremes = watch(&bench);
    let is_attached = async || {
        let base = bench.look().await.members.remove(0);
        assert!(base.is_active() && base.droplet.has_tag("web"));
        base.attached
    };
    bench.deploy("built").await.succeeds();
    assert_eq!((bench.versions().len(), is_attached().await), (2, false));
    bench.reports("Info: web-base was taken out").await;
    bench.deploy("a").await.succeeds();
    bench.deploy("bad --fresh").await.fails();
    assert!(!is_attached().await);
    bench.deploy("b --fresh").await.succeeds();
    assert!(is_attached().await);
    bench.deploy("bad --fresh").await.fails();
    assert_eq!((bench.versions(), is_attached().await), (vec!["b".to_owned(); 3], false));
    bench.run(Change::Attach(bench.look().await.base.unwrap())).await;
    bench.reports("Error: web-base still serves bad, which was rolled back").await;
    assert_eq!(extremes.0.load(Ordering::Relaxed), 2);
}

#[tokio::test(start_paused = true)]
async fn the_base_droplet_never_loses_the_tag_of_the_cluster() {
    cluster(1, "load_balancer.tag = 'web'")
        .refuses("built --retire-base", "To switch without downtime")
        .await;
}

/// Three clones, and a base droplet that was taken out for an update.
async fn cluster_with_detached_base() -> Bench {
    let mut bench = cluster(3, "");
    bench.configure().max = 8;
    bench.run(Change::Detach(bench.look().await.base.unwrap())).await;
    bench
}

async fn is_base_attached(bench: &Bench) -> bool {
    bench.look().await.base_member().unwrap().attached
}

/// Lets version `a` fail once its second clone exists.
fn fail_in_second_batch(bench: &Bench) {
    let has_failed = AtomicBool::new(false);
    answer(bench, 200.0, move |image, world| {
        let new_clones = world.droplets().filter(|it| world.droplet_image(it).name == "a");
        has_failed.fetch_or(new_clones.count() > 1, Ordering::Relaxed);
        f64::from(image == "a" && has_failed.load(Ordering::Relaxed))
    });
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_base_droplet_returns_before_any_old_clone_leaves() {
    let bench = cluster_with_detached_base().await;
    let said = bench.deploy("a --fresh --retire-base").await.succeeds().said;
    let position = |text| said.find(text).expect(&said);
    assert!(position("a is in use now") < position("Putting web-base back"), "{said}");
    assert!(position("Putting web-base back") < position("Removing web001"), "{said}");
}

#[tokio::test(start_paused = true)]
async fn a_base_droplet_that_has_returned_leaves_with_its_version() {
    // The clones only need a fourth one if the minimum has come to need the base droplet.
    for (min, clones) in sample(2, [(1, 3), (4, 4)]) {
        let mut bench = cluster_with_detached_base().await;
        fail_in_second_batch(&bench);
        bench.start("a --fresh --retire-base").await;
        bench.serve_until(|seen| seen.base_member().unwrap().serves()).await;

        bench.configure().min = min;
        let extremes = watch(&bench);
        bench.deploy("a").await.fails();
        assert_eq!(
            (bench.versions(), is_base_attached(&bench).await),
            (vec![OLD.into(); clones], false)
        );
        assert!(extremes.0.load(Ordering::Relaxed) >= min);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_during_the_release_takes_the_base_droplet_out_even_at_the_maximum() {
    let mut bench = cluster_with_detached_base().await;
    bench.start("a --fresh --retire-base").await;
    bench.serve_until(|seen| seen.base_member().unwrap().serves() && seen.count() == 4).await;

    bench.configure().max = 4;
    bench.deploy("--undo").await.succeeds();
    assert_eq!((bench.versions(), is_base_attached(&bench).await), (vec![OLD.into(); 3], false));
}

/// Three clones of `built`, and a retired base droplet that runs the version before.
async fn cluster_with_retired_base() -> Bench {
    let mut bench = cluster(2, "");
    bench.configure().max = 8;
    bench.deploy("built --retire-base").await.succeeds();
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_never_returns_a_retired_base_droplet() {
    let mut bench = cluster_with_retired_base().await;
    (bench.configure().min, bench.configure().max) = (3, 4);
    let extremes = watch(&bench);

    bench.deploy("--undo").await.succeeds();
    assert_eq!((bench.versions(), is_base_attached(&bench).await), (vec![OLD.into(); 3], false));
    assert!(extremes.0.load(Ordering::Relaxed) >= 3);
    bench.reports("`dropscale attach web-base`").await;
}

#[tokio::test(start_paused = true)]
async fn a_rollback_at_the_droplet_limit_names_the_retired_base_droplet_as_its_way_out() {
    let bench = cluster(0, "account.droplet_limit = 2");
    bench.deploy("built --yes").await.succeeds();
    bench.refuses("--undo --extra", "`dropscale attach web-base`").await;

    bench.run(Change::Attach(bench.look().await.base.unwrap())).await;
    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.versions(), [OLD]);
}

/// Starts a release in a cluster at its maximum of two, and returns once the base droplet's successor
/// exists.
async fn start_retirement(line: &str) -> Bench {
    let mut bench = cluster(1, "");
    bench.configure().max = 2;
    bench.start(line).await;
    bench.serve_until(|seen| seen.replacements().any(|clone| clone.replaces == seen.base)).await;
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_successor_stays_if_a_person_takes_the_base_droplet_out_first() {
    for (way, flag) in
        sample(2, [("detach", "--yes"), ("by hand", "--retire-base"), ("off", "--yes")])
    {
        let bench = start_retirement(&format!("built --extra {flag}")).await;
        let base = bench.look().await.base.unwrap();
        match way {
            "detach" => assert!(bench.run(Change::Detach(base)).await.outcome.unwrap().is_done()),
            "by hand" => bench.world.with(|world| world.detach_by_hand(base.0)),
            _ => assert!(bench.world.with(|world| world.power_off(base.0))),
        }
        assert!(!bench.findings().await.contains("more than the maximum"), "{way}");

        bench.serve().await;
        bench.serve_for(MINUTE * 5).await;
        let end = (bench.versions(), is_base_attached(&bench).await);
        assert_eq!(end, (vec!["built".into(); 2], false), "{way}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_base_droplet_that_was_out_before_the_release_is_not_retired_and_keeps_its_place() {
    let mut bench = cluster(1, "");
    bench.configure().max = 2;
    bench.run(Change::Detach(bench.look().await.base.unwrap())).await;
    bench.deploy("built --extra --yes").await.succeeds();
    assert_eq!(bench.versions(), ["built"]);
    assert!(!bench.look().await.base_member().unwrap().droplet.has_tag(RETIRED_TAG));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_removes_the_successor_of_a_base_droplet_that_was_taken_out() {
    let bench = start_retirement("built --extra --yes").await;
    bench.run(Change::Detach(bench.look().await.base.unwrap())).await;
    bench.deploy("--undo --yes").await.succeeds();
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
async fn scaling_does_not_fill_the_place_of_the_base_droplet_beside_a_canary() {
    let mut bench = cluster(0, "");
    bench.configure().max = 2;
    bench.start("built --yes").await;
    bench.serve_until(|seen| seen.serving().count() == 2).await;
    assert!(!bench.run(Change::Up(1)).await.outcome.unwrap().is_done());
    bench.deploy("built --yes").await.succeeds();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_advises_attaching_a_base_droplet_with_another_version() {
    let detached = cluster_with_detached_base().await;
    detached.deploy("built").await.succeeds();

    for bench in [detached, cluster_with_retired_base().await] {
        let findings = bench.findings().await;
        assert!(findings.contains("web-base"), "{findings}");
        assert!(!findings.contains("attach") && !findings.contains("put it back"), "{findings}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_retired_base_droplet_only_counts_for_money_and_the_account() {
    let can_grow = async |bench: &Bench| bench.run(Change::Up(1)).await.outcome.unwrap().is_done();
    let mut bench = cluster_with_retired_base().await;
    bench.configure().max = 4;
    bench.configure().max_monthly_cost = Some(24);
    assert!(!can_grow(&bench).await);
    bench.configure().max_monthly_cost = None;
    assert!(can_grow(&bench).await && !can_grow(&bench).await);
    assert!(!bench.findings().await.contains("maximum"));
    let refused = format!("{:?}", bench.run(Change::Up(1)).await.outcome);
    assert!(refused.contains("aximum") && !refused.contains("web-base"), "{refused}");

    let mut bench = cluster(2, "account.droplet_limit = 4");
    bench.configure().max = 4;
    bench.deploy("built --yes").await.succeeds();
    assert!(!is_base_attached(&bench).await);
    bench.refuses("a", "limit").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn autoscaling_removes_a_clone_once_a_retired_base_droplet_is_attached_at_the_maximum() {
    let mut bench = cluster_with_retired_base().await;
    bench.configure().max = 3;
    bench.serve_for(MINUTE * 10).await;
    assert_eq!(bench.versions().len(), 3);

    bench.run(Change::Attach(bench.look().await.base.unwrap())).await;
    bench.serve_for(MINUTE * 10).await;
    assert_eq!(bench.versions().len(), 2);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_base_droplet_is_retired_at_the_maximum() {
    // Only a successor of a clone needs `--extra`.
    for (clones, line) in [(0, "built --yes"), (2, "built --extra --yes")] {
        let mut bench = cluster(clones, "");
        let max = clones as usize + 1;
        bench.configure().max = max;
        let extremes = watch(&bench);
        bench.deploy(line).await.succeeds();
        assert_eq!(bench.versions(), vec!["built"; max]);
        assert!(!is_base_attached(&bench).await);
        assert_eq!(extremes.1.load(Ordering::Relaxed), max + 1);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn detach_keeps_a_release_from_returning_a_retired_base_droplet() {
    let bench = cluster_with_retired_base().await;
    bench.start("a --fresh").await;
    let detach = Change::Detach(bench.look().await.base.unwrap());
    assert!(bench.run(detach).await.outcome.unwrap().is_done());
    bench.deploy("a").await.succeeds();
    assert!(!is_base_attached(&bench).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_base_droplet_leaves_by_default_even_if_its_successor_takes_the_last_place() {
    let mut bench = cluster(2, "");
    bench.configure().max = 4;
    bench.start("built --yes").await;
    bench.serve().await;
    assert_eq!(
        (bench.versions(), is_base_attached(&bench).await),
        (vec!["built".into(); 3], false)
    );
}

#[tokio::test(start_paused = true)]
async fn the_default_does_not_block_a_release_that_has_lost_its_room() {
    let mut bench = cluster(1, "");
    bench.start("built --extra --yes").await;
    bench.serve_until(|seen| seen.members.iter().all(|it| it.droplet.name != "web001")).await;
    bench.configure().max_monthly_cost = Some(12);
    bench.deploy("built --yes").await.succeeds();
    assert_eq!((bench.versions(), is_base_attached(&bench).await), (vec!["built".into()], true));
}

#[tokio::test(start_paused = true)]
async fn continuing_a_release_keeps_its_decision_about_the_base_droplet() {
    let bench = cluster(1, "");
    bench.start("built").await;
    bench.deploy("built --yes").await.succeeds();
    assert!(is_base_attached(&bench).await);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn by_default_the_base_droplet_stays_if_no_new_version_arrives() {
    let bench = cluster(1, "");
    bench.world.with(|world| world.add_built_image("broken", Flaw::Errors));
    bench.world.with(|world| world.add_built_image("next", Flaw::None));
    bench.deploy("built").await.succeeds();

    bench.deploy("built --renew --yes").await.succeeds();
    bench.deploy("broken --yes").await.fails();
    bench.start("next --yes").await;
    bench.deploy("--undo --yes").await.succeeds();
    assert_eq!((bench.versions(), is_base_attached(&bench).await), (vec!["built".into()], true));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_retires_a_bad_base_droplet_by_default_at_any_stage_of_its_release() {
    for (version, has_verdict) in [("a", false), ("a", true), ("bad", true)] {
        let bench = cluster(1, "");
        bench.start(&format!("{version} --fresh")).await;
        if has_verdict {
            let is_judged = |release: &Release| release.state != ReleaseState::Trial;
            bench.serve_until(|seen| seen.release.as_ref().is_some_and(is_judged)).await;
        }
        bench.deploy("--undo --yes").await.succeeds();
        let end = (bench.versions(), is_base_attached(&bench).await);
        assert_eq!(end, (vec![OLD.into(); 2], false), "{version} {has_verdict}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_counts_of_a_scaling_leave_out_the_base_droplet_only_while_it_is_retired() {
    let mut bench = cluster(2, "");
    bench.configure().max = 9;
    let base = bench.look().await.base.unwrap();
    let mut expected = Vec::new();
    for stage in 0..3 {
        match stage {
            1 => drop(bench.deploy("built --retire-base").await.succeeds()),
            2 => drop(bench.run(Change::Attach(base)).await),
            _ => {}
        }
        tokio::time::sleep(MINUTE * 2).await;
        let serving = bench.look().await.serving().count();
        assert!(bench.up().await.outcome.unwrap().is_done());
        expected.push(format!("({serving} → {})", serving + 1));

        let tags = bench.cloud(1).tags().await.unwrap();
        let scalings = ScalingRecord::parse_all("web", tags.iter().map(|tag| tag.name.as_str()));
        let ledger = Ledger::new(Records::of(&bench.look().await, &scalings));
        let events = ledger.entries().iter().cloned().map(EventKind::Recorded);
        let texts: Vec<String> = events.map(|event| event.text().plain()).collect();
        let counted: Vec<_> = texts.iter().filter(|text| text.contains(" → ")).collect();
        assert_eq!(counted.len(), expected.len(), "{texts:?}");
        for (text, counts) in counted.iter().zip(&expected) {
            assert!(text.contains(counts), "no {counts} in {text}");
        }
    }
}
