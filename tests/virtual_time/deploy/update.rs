//! The guide's way to release: take the base droplet out, update it, and release its snapshot.

use std::sync::atomic::Ordering;

use dropscale::cluster::{Advice, Metric};
use dropscale::scaling::{Change, Deployment, PlanOptions};
use dropscale::simulator::{Flaw, World};
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use super::faults::watch;
use super::verdict::answer;
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

impl Bench {
    /// Takes the base droplet out, installs a version there, and takes a snapshot of it.
    pub async fn update_base(&self, name: &str, flaw: Flaw) {
        let base = self.look().await.members.remove(0);
        if base.attached {
            let outcome = self.run(Change::Detach(base.droplet.id)).await.outcome.unwrap();
            assert!(outcome.is_done(), "{outcome:?}");
        }
        sleep(MINUTE).await;
        self.by_hand("web-base", |world, id| world.install(id, flaw));
        self.world.with(|world| world.add_snapshot(name, flaw));
    }

    async fn is_base_serving(&self) -> bool {
        self.look().await.members[0].attached
    }

    async fn plan_of(&self, change: Change) -> String {
        let mut controller = self.controller();
        controller.show(&[Metric::Cpu], std::time::Duration::ZERO);
        let mut seen = (*controller.evaluate().await.unwrap().observation).clone();
        seen.clone_sizes = controller.read_for_release().await.unwrap().clone_sizes;
        let options = PlanOptions { own: None, force: true };
        let plan = change.plan(&seen, &self.spec, &self.policy, options).unwrap();
        Advice::from(&plan.text).then("\n").then(Advice::join(plan.warnings.iter(), "\n")).plain()
    }

    async fn plan_of_release(&self, line: &str) -> String {
        self.plan_of(Change::Deploy(self.request(line).await)).await
    }
}

#[track_caller]
fn check(text: &str, part: &str) {
    assert!(text.contains(part), "no {part:?} in {text}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_base_droplet_returns_when_its_snapshot_is_accepted_and_not_before() {
    for freshness in [" --fresh", ""] {
        let bench = cluster(2, "");
        let extremes = watch(&bench);

        bench.update_base("broken", Flaw::Errors).await;
        bench.deploy(&format!("broken --retire-base{freshness}")).await.fails();
        assert!(!bench.is_base_serving().await, "{freshness}");
        assert_eq!(bench.versions(), [OLD; 2]);

        bench.update_base("fixed", Flaw::None).await;
        bench.deploy(&format!("fixed --retire-base{freshness}")).await.succeeds();
        assert!(bench.is_base_serving().await, "{freshness}");
        assert_eq!(bench.versions(), ["fixed"; 2]);
        assert_eq!(extremes.0.load(Ordering::Relaxed), 2);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_advice_puts_an_untried_update_into_service_and_attach_warns() {
    for flag in [" --retire-base", ""] {
        let bench = cluster(1, "");
        bench.update_base("next", Flaw::None).await;
        let attach = Change::Attach(bench.look().await.base.unwrap());
        bench.reports("unless it holds an untried update, put it back").await;
        check(&bench.plan_of(attach.clone()).await, "If you have updated it");

        bench.start(&format!("next --fresh{flag}")).await;
        let findings = bench.findings().await;
        assert!(!findings.contains("attach"), "{findings}");
        check(&bench.plan_of(attach).await, "web-base runs next, which has not passed its canary");

        bench.deploy("next").await.succeeds();
        assert_eq!(bench.findings().await.contains("attach web-base"), flag.is_empty());
    }
}

#[tokio::test(start_paused = true)]
async fn a_base_droplet_without_the_update_can_be_attached_during_a_release() {
    for line in ["built", "web-snapshot --renew"] {
        let bench = cluster(1, "");
        let base = bench.look().await.base.unwrap();
        bench.run(Change::Detach(base)).await;
        bench.start(line).await;
        bench.reports("`dropscale attach web-base`").await;
        let plan = bench.plan_of(Change::Attach(base)).await;
        assert!(!plan.contains("has not passed"), "{plan}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_flag_can_be_added_when_the_release_is_continued() {
    let bench = cluster(1, "");
    bench.update_base("next", Flaw::None).await;
    check(&bench.plan_of_release("next --fresh").await, "web-base stays outside");
    bench.start("next --fresh").await;
    bench.deploy("next --retire-base").await.succeeds();
    assert!(bench.is_base_serving().await);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_whose_origin_was_not_known_at_first_brings_the_base_droplet_back() {
    let bench = cluster(1, "");
    bench.update_base("next", Flaw::None).await;
    let deployment =
        Deployment { is_from_base: false, ..bench.request("next --retire-base").await };
    assert!(bench.run(Change::Deploy(deployment)).await.outcome.unwrap().is_done());

    bench.deploy("next --retire-base").await.succeeds();
    assert!(bench.is_base_serving().await);
    assert_eq!(bench.versions(), ["next"]);
}

#[tokio::test(start_paused = true)]
async fn a_base_droplet_that_is_rebuilt_during_the_release_stays_out() {
    let bench = cluster(1, "");
    bench.update_base("next", Flaw::None).await;
    bench.start("next --retire-base").await;
    sleep(MINUTE).await;
    let other = bench.world.with(|world| world.add_built_image("other", Flaw::None));
    bench.by_hand("web-base", |world, id| world.rebuild(id, other));

    let said = bench.deploy("next --retire-base").await.succeeds().said;
    assert!(!said.contains("Putting web-base back"), "{said}");
    assert!(!bench.is_base_serving().await);
    assert_eq!(bench.versions(), ["next"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_base_droplet_that_is_taken_out_again_after_its_return_stays_out() {
    for is_by_command in [true, false] {
        let bench = cluster(2, "");
        bench.update_base("next", Flaw::None).await;
        bench.start("next --fresh --retire-base").await;
        bench.serve_until(|seen| seen.members[0].attached).await;
        if is_by_command {
            bench.update_base("half-finished", Flaw::Errors).await;
        } else {
            let balancer = bench.look().await.load_balancer.unwrap().id;
            bench
                .by_hand("web-base", |world, id| world.remove_members(&balancer.to_string(), &[id]))
                .unwrap();
        }
        assert!(!bench.findings().await.contains("going to put it back"));

        bench.deploy("next --retire-base").await.succeeds();
        let seen = bench.look().await;
        assert!(!seen.members[0].attached && !seen.release_records[0].returns_base);
        assert_eq!(bench.versions(), ["next"; 2]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_earlier_snapshot_never_brings_a_later_update_back() {
    let bench = cluster(1, "");
    bench.update_base("first", Flaw::None).await;
    bench.deploy("first --retire-base").await.succeeds();
    bench.deploy("--undo --retire-base").await.succeeds();

    bench.by_hand("web-base", |world, id| world.install(id, Flaw::Errors));
    for earlier in ["first", "a"] {
        bench.deploy(&format!("{earlier} --retire-base")).await.succeeds();
        assert!(!bench.is_base_serving().await, "{earlier}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_plan_of_detach_says_when_the_load_needs_the_droplet() {
    let mut bench = cluster(1, "");
    bench.configure().targets = [(Metric::Cpu, 60.0)].into();
    let detach = Change::Detach(bench.look().await.base.unwrap());
    assert!(!bench.plan_of(detach.clone()).await.contains("needs"));

    bench.world.with(|world| world.scale_load(1.8));
    sleep(MINUTE * 5).await;
    let plan = bench.plan_of(detach).await;
    check(&plan, "without web-base, the others have more to do: CPU is");
    check(&plan, "run `dropscale up`");
}

#[tokio::test(start_paused = true)]
async fn small_clusters_take_few_rounds_and_the_plan_says_what_would_be_faster() {
    let cases = [
        (3, 6, 2, 6, None),
        (3, 5, 3, 5, Some(6)),
        (10, 20, 3, 17, None),
        (10, 14, 4, 14, Some(17)),
    ];
    for (clones, max, rounds, peak, faster_max) in sample(4, cases) {
        let mut bench = cluster(clones, "account.droplet_limit = 50\nload_balancer.tag = 'web'");
        bench.configure().max = max;
        let plan = bench.plan_of_release("a").await;
        check(&plan, &format!("at most {peak} droplets at once"));
        match faster_max {
            Some(max) => check(&plan, &format!("with `max = {max}`")),
            None => assert!(!plan.contains("`max"), "{plan}"),
        }

        let extremes = watch(&bench);
        let said = bench.deploy("a").await.succeeds().said;
        assert_eq!(said.matches("Starting").count(), rounds, "{said}");
        assert_eq!(extremes.1.load(Ordering::Relaxed), peak);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_errors_far_beyond_the_share_of_the_canary_may_have_another_cause() {
    for (errors_of_others, is_doubted) in [(0.0, false), (0.8, true)] {
        let mut bench = cluster(3, "");
        bench.configure().max = 5;
        answer(&bench, 40.0, move |image, world| {
            let has_canary =
                world.balancers()[0].members.values().filter(|it| it.healthy).count() > 4;
            if image == "built" { 1.0 } else { f64::from(has_canary) * errors_of_others }
        });
        sleep(MINUTE * 3).await;

        let said = bench.deploy("built").await.fails().said;
        let doubt = "may be innocent, because it only got about 20% of the requests";
        assert_eq!(said.contains(doubt), is_doubted, "{said}");
        assert_eq!(bench.versions(), [OLD; 3]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_second_snapshot_with_the_configured_name_gets_a_canary_and_a_way_back() {
    for flaw in [Flaw::Errors, Flaw::None] {
        let bench = cluster(0, "");
        let first = bench.image(OLD);
        let second = bench.world.with(|world| world.add_built_image(OLD, flaw));
        check(&bench.plan_of(Change::Up(1)).await, &format!("`dropscale deploy {second}`"));

        let line = format!("{second} --retire-base");
        check(&bench.plan_of_release(&line).await, "the canary, goes first");
        let story = bench.deploy(&line).await;
        if flaw == Flaw::None {
            story.succeeds();
            assert!(!bench.is_base_serving().await);
            bench.deploy("--undo").await.succeeds();
        } else {
            story.fails().says(&format!("web-snapshot (ID {second}) is rejected"));
            assert!(bench.is_base_serving().await && bench.versions().is_empty());
        }
        assert_eq!(bench.look().await.snapshot.unwrap().id, first);
    }
}

#[tokio::test(start_paused = true)]
async fn scaling_takes_the_newest_snapshot_and_warns_while_clones_run_another() {
    let bench = cluster(1, "");
    assert!(!bench.plan_of(Change::Up(1)).await.contains("canary"));

    let second = bench.world.with(|world| world.add_built_image(OLD, Flaw::None));
    check(&bench.plan_of(Change::Up(1)).await, "but the clones run an older one");
    bench.up().await;
    assert_eq!(bench.by_hand("web002", |world, id| world.droplet(id).unwrap().image), second);
}

#[tokio::test(start_paused = true)]
async fn a_base_droplet_runs_what_was_done_to_it_last() {
    const BLAME: &str = "web-base still serves broken";

    let bench = cluster(1, "");
    let good = bench.image(OLD);
    let rebuild = |world: &mut World, id| world.rebuild(id, good);
    bench.by_hand("web-base", rebuild);
    sleep(MINUTE).await;

    bench.world.with(|world| world.add_snapshot("broken", Flaw::Errors));
    bench.deploy("broken --fresh").await.fails();
    bench.reports(BLAME).await;

    bench.by_hand("web-base", rebuild);
    sleep(MINUTE).await;
    let findings = bench.findings().await;
    assert!(!findings.contains(BLAME), "{findings}");
}
