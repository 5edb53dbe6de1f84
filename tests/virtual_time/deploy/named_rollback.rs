//! `rollback --from NAME` rolls back that snapshot and no other, however late or often it is run.

use dropscale::cluster::ToAdvice;
use dropscale::model::release::{NamedRollback, NoRollback};
use dropscale::scaling::{Change, Deployment};
use dropscale::simulator::Flaw;

use super::driver::{OLD, cluster};
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

const RESIZE: &str = "a --size=s-1vcpu-2gb";

impl Bench {
    async fn request_rollback(&self, line: &str) -> Result<Deployment, NoRollback> {
        let seen = self.look().await;
        let name = line.trim_end_matches(" --retire-base");
        let retires_base = name != line;
        let rollback = NamedRollback::new(name, retires_base, &seen)?;
        let deployment = rollback.deployment(&seen, &self.spec, &self.policy)?;
        Ok(deployment.with_options(false, retires_base.then_some(true)))
    }

    async fn rolls_back(&self, line: &str) {
        let rollback = self.request_rollback(line).await.unwrap();
        let outcome = self.run(Change::Deploy(rollback)).await.outcome.unwrap();
        assert!(outcome.is_done(), "{line}: {outcome:?}");
        self.serve().await;
    }

    async fn has_nothing_to_roll_back(&self, line: &str, text: &str) {
        let why = self.request_rollback(line).await.unwrap_err();
        assert!(why.is_success() && why.to_advice().plain().contains(text), "{line}: {why:?}");
    }

    async fn refuses_to_roll_back(&self, line: &str, text: &str) {
        let why = self.request_rollback(line).await.unwrap_err();
        assert!(!why.is_success() && why.to_advice().plain().contains(text), "{line}: {why:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_on_trial_or_in_use_is_rolled_back_once() {
    let bench = cluster(1, "");
    for version in ["a", "b"] {
        bench.deploy(version).await.succeeds();
    }
    bench.start("built").await;
    bench.run(Change::ReleaseStep).await;

    for (version, previous) in [("built", "b"), ("b", "a")] {
        bench.rolls_back(version).await;
        assert_eq!(bench.versions(), [previous]);
        bench.has_nothing_to_roll_back(version, "was already rolled back").await;
    }
    bench.has_nothing_to_roll_back("built", "was already rolled back").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_is_gone_or_never_came_leaves_the_good_one_alone() {
    let bench = cluster(1, "");
    bench.has_nothing_to_roll_back("a", "no release of it is recorded").await;
    bench.refuses_to_roll_back(OLD, "no earlier version").await;

    for version in ["a", "b"] {
        bench.deploy(version).await.succeeds();
    }
    bench.deploy("bad").await.fails();
    bench.has_nothing_to_roll_back("bad", "bad was already rejected").await;
    bench.has_nothing_to_roll_back("a", "a was already superseded by b").await;
    bench.has_nothing_to_roll_back(OLD, "superseded by b").await;
    bench.has_nothing_to_roll_back("built", "no release of it is recorded").await;
    bench.refuses_to_roll_back("bat", "there is no snapshot \"bat\"").await;
    bench.refuses_to_roll_back("12345", "there is no snapshot").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_interrupted_rollback_is_continued() {
    let bench = cluster(2, "");
    bench.deploy("a").await.succeeds();
    bench.start("--undo").await;
    bench.refuses_to_roll_back(OLD, "a rollback to it is still running").await;

    let rollback = bench.request_rollback("a").await.unwrap();
    assert_eq!(rollback, bench.request("--undo").await);
    bench.rolls_back("a").await;
    assert_eq!(bench.versions(), [OLD; 2]);
}

#[tokio::test(start_paused = true)]
async fn another_version_on_trial_is_not_cancelled() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    bench.start("b").await;
    bench.refuses_to_roll_back("a", "b is on trial to replace it").await;
}

#[tokio::test(start_paused = true)]
async fn it_does_not_lead_to_a_rejected_version() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    bench.start(OLD).await;
    bench.rolls_back(OLD).await;
    bench.refuses_to_roll_back("a", "the version before it, web-snapshot, was rolled back").await;
}

#[tokio::test(start_paused = true)]
async fn a_rejection_between_the_plan_and_the_lock_costs_no_other_version() {
    for next in sample(3, [None, Some("b"), Some("a --renew")]) {
        let bench = cluster(1, "");
        bench.deploy("a").await.succeeds();
        bench.start("bad").await;
        let confirmed = bench.request_rollback("bad").await.unwrap();

        bench.deploy("bad").await.fails();
        if let Some(line) = next {
            bench.start(line).await;
        }
        let before = bench.look().await.release;
        bench.run(Change::Deploy(confirmed)).await;
        assert_eq!(bench.look().await.release, before, "{next:?}");
        bench.has_nothing_to_roll_back("bad", "already rejected").await;
    }
}

#[tokio::test(start_paused = true)]
async fn of_a_renewal_or_a_resize_only_that_change_is_rolled_back() {
    let cases = [("a --renew", false), (RESIZE, false), (RESIZE, true)];
    for (line, has_ended) in sample(3, cases) {
        let bench = cluster(1, "");
        bench.deploy("a").await.succeeds();
        let in_use = bench.look().await.release.unwrap().in_use;
        bench.start(line).await;
        if has_ended {
            bench.serve().await;
        }

        bench.rolls_back("a").await;
        assert_eq!(bench.look().await.release.unwrap().in_use, in_use, "{line}");
        bench.refuses_to_roll_back("a", "renewal or resize of a was already").await;
        // Another failed release does not hide that.
        bench.deploy("bad").await.fails();
        bench.refuses_to_roll_back("a", "renewal or resize of a was already").await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_shared_name_means_the_newest_snapshot_as_it_does_for_deploy() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    let older = bench.image("a").to_string();
    let newer = bench.world.with(|world| world.add_snapshot("a", Flaw::Errors)).to_string();
    let advice = format!("`dropscale rollback --from {older}`");
    bench.refuses_to_roll_back("a", &advice).await;
    bench.has_nothing_to_roll_back(&newer, &format!("a (ID {newer}) is neither")).await;

    bench.deploy(&newer).await.fails();
    bench.refuses_to_roll_back("a", &advice).await;
    bench.rolls_back(&older).await;
    bench.has_nothing_to_roll_back("a", &format!("a (ID {newer}) was already rejected")).await;
    assert_eq!(bench.versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
async fn a_deleted_snapshot_is_known_by_its_id() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    let id = bench.image("a").to_string();
    bench.delete_snapshot("a");

    bench.rolls_back(&id).await;
    assert_eq!(bench.versions(), [OLD]);
    bench.has_nothing_to_roll_back(&id, "was already rolled back").await;
    bench.refuses_to_roll_back("a", "A deleted snapshot is known by its ID").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_base_droplet_is_only_retired_while_it_serves_that_version() {
    let bench = cluster(1, "");
    bench.deploy("a --fresh").await.succeeds();
    bench.rolls_back("a").await;
    bench.has_nothing_to_roll_back("a", "already rolled back").await;

    // The advice is still right after another release.
    bench.start("built").await;
    bench.has_nothing_to_roll_back("a --retire-base", "already rolled back").await;
    bench.serve().await;
    bench.rolls_back("a --retire-base").await;
    assert_eq!(bench.versions(), ["built"; 2]);
    assert!(!bench.look().await.members[0].attached);
    bench.has_nothing_to_roll_back("a --retire-base", "already rolled back").await;
}
