//! A new snapshot of the base droplet, while the version in use was built elsewhere.

use dropscale::simulator::Flaw;

use super::driver::cluster;

const WARNING: &str = "which was built elsewhere";

#[tokio::test(start_paused = true)]
async fn the_plan_names_both_versions_and_nothing_advises_such_a_release() {
    let bench = cluster(0, "");
    assert!(!bench.warnings_of("a --fresh").await.contains(WARNING));
    assert!(
        bench.look().await.advise_on_changed_files(true).plain().contains("`dropscale deploy`")
    );

    bench.deploy("built --yes").await.succeeds();
    let warnings = bench.warnings_of("a --fresh").await;
    let expected = "this replaces built, which was built elsewhere, by a new snapshot of web-base, \
                    which last ran web-snapshot";
    assert!(warnings.contains(expected), "{warnings}");
    for line in ["a", "built --renew"] {
        assert!(!bench.warnings_of(line).await.contains(WARNING), "{line}");
    }

    let advice = bench.look().await.advise_on_changed_files(true).plain();
    assert!(advice.ends_with("`dropscale deploy NAME`"), "{advice}");
    bench.delete_snapshot("built");
    bench.reports("release another one with `dropscale deploy NAME`").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_correction_of_the_base_droplet_is_expected_until_the_next_build() {
    let bench = cluster(0, "");
    bench.deploy("built --yes").await.succeeds();
    bench.deploy("bad --fresh").await.fails();
    assert!(!bench.warnings_of("a --fresh").await.contains(WARNING));

    bench.world.with(|world| world.add_built_image("next", Flaw::None));
    bench.deploy("next").await.succeeds();
    assert!(bench.warnings_of("a --fresh").await.contains(WARNING));
}

#[tokio::test(start_paused = true)]
async fn a_rollback_to_a_version_of_the_base_droplet_ends_the_warning() {
    let bench = cluster(0, "");
    bench.deploy("built --yes").await.succeeds();
    bench.deploy("--undo").await.succeeds();
    assert!(!bench.warnings_of("a --fresh").await.contains(WARNING));
}
