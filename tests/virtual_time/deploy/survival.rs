//! The version in use beside Terraform, deleted droplets and earlier versions of dropscale.

use dropscale::cluster::{Release, ReleaseState};
use dropscale::scaling::Change;
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use crate::scaling::bench::{Bench, EPOCH};
use crate::support::sample::sample;

/// Does what `terraform apply` does.
fn erase_tags(bench: &Bench) {
    bench.by_hand("web-base", |world, id| {
        for tag in world.droplet(id).unwrap().tags.clone().iter().filter(|tag| *tag != "web") {
            world.untag_droplet(tag, id).unwrap();
        }
    });
}

fn recreate_base(bench: &Bench) {
    bench.by_hand("web-base", dropscale::simulator::World::delete_by_hand);
    bench.make("web-base", &["web"]);
}

fn base_tags(bench: &Bench, start: &str) -> Vec<String> {
    bench.by_hand("web-base", |world, id| {
        world.droplet(id).unwrap().tags.iter().filter(|t| t.starts_with(start)).cloned().collect()
    })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_that_clones_confirm_is_restored() {
    for lose in [erase_tags, recreate_base] {
        let bench = cluster(1, "");
        bench.deploy("a").await.succeeds();
        bench.deploy("b").await.succeeds();
        let before = base_tags(&bench, "dropscale-");
        lose(&bench);
        sleep(MINUTE).await;
        bench.reports("has lost the tags of the release").await;
        bench.up().await;
        assert_eq!(
            (bench.versions(), base_tags(&bench, "dropscale-")),
            (vec!["b".to_owned(); 2], before)
        );
        assert_eq!(bench.request("--undo").await.snapshot, "a");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_ends_whenever_its_tags_are_erased() {
    for (version, expected) in [("a", "a"), ("bad", OLD)] {
        for seconds in sample(5, (3..200).step_by(7)) {
            let bench = cluster(2, "");
            let erase = async {
                sleep(MINUTE * seconds / 60).await;
                erase_tags(&bench);
            };
            let (story, ()) = tokio::join!(bench.deploy(version), erase);
            assert_eq!(story.result.is_ok(), version == expected, "{seconds}s: {story:?}");
            assert_eq!(bench.versions(), [expected; 2], "{seconds}s: {story:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn what_cannot_be_restored_is_reported_with_the_command_that_settles_it() {
    for version in sample(2, ["a", OLD]) {
        let bench = cluster(0, "");
        bench.deploy("a").await.succeeds();
        bench.down().await;
        bench.tag_base(&format!("dropscale:pause:web:{}", EPOCH + 7200));
        bench.tag_base(&format!("dropscale:limits:web:{EPOCH}:{}:1:9", EPOCH + 7200));
        erase_tags(&bench);
        bench.serve_for(MINUTE * 70).await;
        for text in [
            "Error: the base droplet has lost the release of a",
            "lost a pause",
            "lost temporary limits",
        ] {
            bench.reports(text).await;
        }
        bench.reports(&format!("`dropscale deploy {version}")).await;
        bench.deploy(version).await.succeeds();
        bench.run(Change::Limit(None)).await;
        assert_eq!(bench.findings().await.matches("lost").count(), 1, "only the pause is left");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_tags_of_a_deleted_cluster_do_not_count() {
    let bench = cluster(0, "load_balancer.tag = 'web'");
    bench.deploy("a").await.succeeds();
    bench.down().await;
    recreate_base(&bench);
    sleep(MINUTE * 5).await;
    bench.up().await;
    assert_eq!(bench.versions(), [OLD]);
    assert!(!bench.findings().await.contains("lost"));
    bench.deploy("b").await.succeeds();
    assert_eq!(bench.look().await.release_records.len(), 1);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_that_7f3c787_began_is_continued() {
    // The last one would never end there.
    for (state, in_use, other, expected) in [
        ("trial", OLD, "a", "a"),
        ("accepted", "a", OLD, "a"),
        ("rejected", "a", OLD, "a"),
        ("rejected", OLD, OLD, OLD),
    ] {
        let bench = cluster(2, "");
        let (in_use, other) = (bench.image(in_use), bench.image(other));
        bench.tag_base(&format!("dropscale:releasing:web:1:{EPOCH}"));
        bench.tag_base(&format!(
            "dropscale-release:web:2:{state}:{in_use}:s-1vcpu-1gb:{other}:s-1vcpu-1gb:extra"
        ));
        bench.serve().await;
        assert_eq!(bench.versions(), [expected; 2], "{state}");
        assert!(bench.creates() <= 2 && base_tags(&bench, "dropscale:").is_empty(), "{state}");
    }
}

#[tokio::test(start_paused = true)]
async fn earlier_versions_stop_during_a_release_and_read_its_result() {
    let bench = cluster(1, "");
    bench.start("a").await;
    assert!(
        matches!(&base_tags(&bench, "dropscale:")[..], [only] if only.starts_with("dropscale:deploying:"))
    );
    bench.serve().await;
    let tag = format!(
        "dropscale-release:web:2:accepted:{}:s-1vcpu-1gb:{}:s-1vcpu-1gb",
        bench.image("a"),
        bench.image(OLD)
    );
    assert_eq!(Release::parse("web", &tag).unwrap().state, ReleaseState::Accepted);
    assert_eq!(
        (base_tags(&bench, "dropscale-release"), base_tags(&bench, "dropscale:")),
        (vec![tag], vec![])
    );
}
