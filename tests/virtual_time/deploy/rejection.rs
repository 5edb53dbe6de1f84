//! A version that was rejected or rolled back only returns if a person asks for it.

use dropscale::cluster::Advice;
use dropscale::scaling::{Change, PlanOptions};
use dropscale::simulator::{ApiError, ApiFault, World};
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use super::verdict::answer;
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

impl Bench {
    async fn warnings(&self, change: Change) -> String {
        let plan = change.plan(
            &self.look().await,
            &self.spec,
            &self.policy,
            PlanOptions { force: true, own: None },
        );
        Advice::join(plan.unwrap().warnings.iter(), "\n").plain()
    }

    pub async fn warnings_of(&self, line: &str) -> String {
        self.warnings(Change::Deploy(self.request(line).await)).await
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_base_droplet_with_a_rolled_back_version_is_a_problem_until_it_is_retired() {
    let bench = cluster(1, "");
    bench.deploy("a --fresh").await.succeeds();
    bench.deploy("--undo").await.succeeds();
    let problem = "Error: web-base still serves a, which was rolled back: let a clone take its \
                   place with";
    let lasting = format!("{problem} `{} --retire-base`", bench.rollback_command("a"));
    bench.reports(&lasting).await;
    // Other releases do not hide it.
    bench.start("built").await;
    bench.reports(&format!("{problem} `dropscale deploy built --retire-base`")).await;
    bench.deploy("built").await.succeeds();
    bench.reports(&lasting).await;
    bench.deploy("built --retire-base").await.succeeds();
    let findings = bench.findings().await;
    assert!(
        findings.contains("web-base was taken out") && findings.contains("leave it out of service"),
        "{findings}"
    );
    assert!(!findings.contains("attach") && !findings.contains("Error"), "{findings}");
    let warning = bench.warnings(Change::Attach(bench.look().await.base.unwrap())).await;
    assert!(
        warning.starts_with("web-base runs a, which was rolled back ") && warning.contains("m ago"),
        "{warning}"
    );
    assert!(
        bench
            .warnings_of("b --fresh")
            .await
            .contains("unless you have corrected it, web-base runs a")
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_advice_puts_a_clone_of_a_rolled_back_version_into_service() {
    let mut bench = cluster(3, "");
    bench.configure().max = 6;
    bench.deploy("built").await.succeeds();
    let names = bench.names();
    bench.by_hand(&names[0], World::power_off);
    names[1..].iter().for_each(|name| bench.by_hand(name, World::detach_by_hand));
    sleep(MINUTE).await;
    bench.reports("attach --all").await;
    bench.deploy("--undo").await.succeeds();
    let findings = bench.findings().await;
    assert!(!findings.contains("attach") && !findings.contains("power-on"), "{findings}");
    let seen = bench.look().await;
    let off = seen.members.iter().find(|member| member.is_off()).unwrap().droplet.id;
    assert!(
        bench.warnings(Change::PowerOn(off)).await.contains("runs built, which was rolled back")
    );
    assert!(!bench.run(Change::AttachAll).await.outcome.unwrap().is_done());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rejection_outlasts_other_releases_and_ends_when_the_version_is_released() {
    let bench = cluster(1, "");
    answer(&bench, 200.0, |image, _| f64::from(image == "a"));
    bench.deploy("a").await.fails();
    bench.deploy("b").await.succeeds();
    let warning = bench.warnings_of("a").await;
    assert!(
        warning.starts_with("a was rejected ") && warning.contains("were server errors"),
        "{warning}"
    );
    answer(&bench, 200.0, |_, _| 0.0);
    for version in ["a", "b"] {
        bench.deploy(version).await.succeeds();
    }
    assert!(!bench.warnings_of("a").await.contains("a was"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rejection_is_not_lifted_because_earlier_releases_cannot_be_read() {
    let bench = cluster(1, "");
    for line in ["a --fresh", "--undo --retire-base", "built"] {
        bench.deploy(line).await.succeeds();
    }
    let mut service = bench.controller();
    let known = service.evaluate().await.unwrap().observation.release_records.len();
    bench.world.with(|world| {
        world.inject(|call| match (call.method, &*call.path) {
            ("GET", "/v2/tags") => ApiFault::Error(ApiError::new(500, "Server error")),
            _ => ApiFault::None,
        });
    });
    sleep(MINUTE * 60).await;
    assert_eq!(service.evaluate().await.unwrap().observation.release_records.len(), known);
    assert_eq!(bench.look().await.release_records.len(), 1);
    let findings = bench.findings().await;
    assert!(
        findings.contains("web-base was taken out") && !findings.contains("attach"),
        "{findings}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failed_renewal_rejects_no_version() {
    let bench = cluster(1, "");
    bench.start("web-snapshot --renew").await;
    bench.run(Change::ReleaseStep).await;
    bench.by_hand("web002", |world, id| world.set_unhealthy(id, true));
    let said = bench.deploy("web-snapshot --renew").await.fails().said;
    assert!(!said.to_lowercase().contains("reject") && !said.contains("rolled back"), "{said}");
    for version in ["a", "b"] {
        bench.deploy(version).await.succeeds();
        assert!(!bench.warnings_of(OLD).await.contains("snapshot was"), "after {version}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rejected_version_is_neither_the_way_back_nor_a_substitute() {
    let bench = cluster(1, "");
    bench.deploy("a").await.succeeds();
    answer(&bench, 200.0, |image, _| f64::from(image == OLD));
    bench.deploy(OLD).await.fails();
    assert!(bench.warnings_of("--undo").await.contains("web-snapshot was rejected"));
    bench.delete_snapshot("a");
    assert!(!bench.run(Change::Up(1)).await.outcome.unwrap().is_done());
    assert_eq!(bench.names().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn fewer_requests_do_not_clear_a_suspicion() {
    for later in sample(2, [0.1, 3.0]) {
        let bench = cluster(1, "");
        answer(&bench, 200.0, |_, _| 0.0);
        sleep(MINUTE * 3).await;
        bench.start("a").await;
        bench.run(Change::ReleaseStep).await;
        let errors = |image: &str, _: &_| if image == "a" { 0.1 } else { 0.0 };
        answer(&bench, 200.0, errors);
        sleep(MINUTE / 3).await;
        answer(&bench, later, errors);
        bench.deploy("a").await.fails().says("Watching a longer");
    }
}
