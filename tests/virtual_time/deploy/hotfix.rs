//! Releases that begin in an overload of the workers.

use dropscale::scaling::Change;
use tokio::time::sleep;

use crate::api_variants::site::{MINUTE, Site, TARGET};
use crate::support::release_cases::{Case, is_rejected};

const SITE: &str = "workload.base = 90.0\nworkload.troubles = [\
    { kind = 'workers', count = 8, cpu = 0.5, timeout = '5s' }, \
    { snapshot = 'broken', kind = 'database', failing = 1.0, work = 1.0 }, \
    { snapshot = 'hanging', kind = 'database', failing = 1.0, work = 0.2, delay = '30s' }]";

/// Returns the versions that pass.
async fn passing_versions(added_clones: usize, later_load_factor: f64) -> Vec<&'static str> {
    let mut passing = Vec::new();
    for version in ["good", "broken", "hanging"] {
        let site = Site::new(SITE, TARGET);
        site.pass(30, 4.0).await;
        let change = async {
            sleep(MINUTE * 5).await;
            if added_clones > 0 {
                assert!(site.change(Change::Up(added_clones)).await.is_done());
            }
            site.pass(0, later_load_factor).await;
        };
        let (release, ()) = tokio::join!(Box::pin(site.release(version)), Box::pin(change));
        if release.said.contains("is in use now") {
            passing.push(version);
        }
    }
    passing
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_hotfix_gets_no_credit_for_added_clones() {
    for added_clones in [1, 5] {
        assert_eq!(passing_versions(added_clones, 4.0).await, ["good"], "{added_clones}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_hotfix_gets_no_credit_for_the_end_of_a_rush() {
    for load_factor in [1.0, 1.8] {
        assert_eq!(passing_versions(0, load_factor).await, ["good"], "{load_factor}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_hotfix_that_fails_every_request_is_stopped_at_any_cpu_usage() {
    for cpu in [0.5, 0.06] {
        for seed in 0..3 {
            assert!(is_rejected(Case::BrokenHotfix(cpu), 4, seed), "{cpu}, seed {seed}");
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_fix_is_released_although_a_full_database_allows_no_more_successes() {
    for seed in 0..3 {
        assert!(!is_rejected(Case::FullDatabase, 4, seed), "seed {seed}");
    }
}
