//! Advice is harmless when it is read an hour later.

use dropscale::cluster::Advice;
use dropscale::scaling::{Change, PlanOptions};
use dropscale::simulator::World;
use dropscale::worker::ReleaseError;
use tokio::time::sleep;

use super::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;

impl Bench {
    async fn plan_text(&self, line: &str) -> String {
        let change = Change::Deploy(self.request(line).await);
        let options = PlanOptions { force: true, own: None };
        let plan = change.plan(&self.look().await, &self.spec, &self.policy, options).unwrap();
        Advice::from(&plan.text).then("\n").then(Advice::join(plan.warnings.iter(), "\n")).plain()
    }
}

#[tokio::test(start_paused = true)]
async fn a_plan_advises_no_command_that_would_release_a_rejected_version_again() {
    let bench = cluster(1, "");
    let without_service = bench.plan_text("bad").await;
    bench.serve_for(MINUTE).await;
    let with_service = bench.plan_text("bad").await;

    assert!(with_service.contains("autoscaling on"), "{with_service}");
    for plan in [without_service, with_service] {
        assert!(plan.contains("`dropscale status`") && !plan.contains("deploy bad"), "{plan}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_current_findings_name_the_deploy_command_of_a_blocked_release() {
    let mut bench = cluster(1, "");
    bench.start("bad").await;
    bench.configure().max = 2;

    let story = bench.deploy("bad").await;
    let Err(ReleaseError::Blocked(why)) = &story.result else { panic!("{story:?}") };
    for text in [&why.plain(), &story.said] {
        assert!(text.contains("`dropscale status`") && !text.contains("deploy bad"), "{text}");
    }
    bench.reports("run `dropscale deploy bad --extra`").await;
}

#[tokio::test(start_paused = true)]
async fn the_plan_of_a_rollback_says_that_the_newest_release_was_already_rolled_back() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    assert!(!bench.plan_text("--undo").await.contains("already"));

    bench.deploy("bad").await.fails();
    let plan = bench.plan_text("--undo").await;
    let warning = "the newest release, bad, has already been rolled back. This also rolls back a";
    assert!(plan.contains(warning), "{plan}");
}

#[tokio::test(start_paused = true)]
async fn advice_names_a_clone_by_its_id_because_the_next_one_gets_its_name() {
    let bench = cluster(2, "");
    let sick = bench.by_hand("web002", |world, id| {
        world.set_unhealthy(id, true);
        id
    });
    let off = bench.by_hand("web001", |_, id| id);
    bench.by_hand("web001", World::power_off);
    sleep(MINUTE * 10).await;

    bench.reports(&format!("`dropscale replace {sick}`")).await;
    bench.reports(&format!("`dropscale power-on {off}`")).await;
    bench.reports(&format!("`dropscale down {off}`")).await;
}

#[tokio::test(start_paused = true)]
async fn a_rollback_that_was_confirmed_earlier_does_not_stop_a_later_renewal() {
    let bench = cluster(1, "");
    bench.start("bad").await;
    let rollback = bench.request("--undo").await;
    bench.deploy("bad").await.fails();
    bench.start("web-snapshot --renew").await;

    let before = bench.look().await.release;
    assert!(!bench.run(Change::Deploy(rollback)).await.outcome.unwrap().is_done());
    assert_eq!(bench.look().await.release, before);
}
