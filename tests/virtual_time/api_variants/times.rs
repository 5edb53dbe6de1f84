//! Samples that are late, or that mix two states of the cluster.

use std::time::Duration;

use dropscale::scaling::{Change, Selection};
use tokio::time::sleep;

use super::site::{FORECAST, MINUTE, Site, TARGET};
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

#[tokio::test(start_paused = true)]
async fn a_clone_is_not_judged_by_a_sample_from_its_allowance() {
    for offset_s in sample(3, [0, 30, 60, 90]) {
        let site =
            Site::new("metrics.lag = '4m'\nboot.ready_after = '150s'", "timing.health = '181s'");
        sleep(Duration::from_secs(offset_s)).await;
        let outcome = site.controller().up().await.outcome.unwrap();
        assert_eq!(outcome.text(), "web003 is serving", "{offset_s}s");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn lingering_health_buys_no_clone_back() {
    let site = Site::new(
        "cluster.clones = 5\nworkload.base = 150.0\nreports.health_lingers = '5m'",
        TARGET,
    );
    site.change(Change::Down(Selection::Count(3))).await;
    site.run_timer(8).await;
    assert_eq!(site.scalings().len(), 1, "{:?}", site.scalings());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_jump_right_after_a_removal_ends_the_removals() {
    for (offset_s, delay_s) in sample(7, pairs([0, 30, 60, 90], [15, 45, 75])) {
        let site = Site::new("cluster.clones = 6\nworkload.base = 150.0", TARGET);
        sleep(Duration::from_secs(offset_s)).await;
        let jump = async {
            sleep(Duration::from_secs(delay_s)).await;
            site.pass(0, 2.2).await;
        };
        tokio::join!(site.change(Change::Down(Selection::Count(2))), jump);

        for _ in 0..4 {
            sleep(MINUTE).await;
            let seen = site.controller().evaluate().await.unwrap();
            let is_jump_known = seen.observation.requests.last().unwrap().value > 300.0;
            let decision = &seen.decision;
            assert!(!is_jump_known || decision.desired >= 5, "{offset_s} {delay_s} {decision:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn late_requests_change_nothing_about_a_steady_load() {
    let site = Site::new("workload.base = 210.0\nreports.requests_lag = '5m'", FORECAST);
    site.serve(sleep(MINUTE * 10)).await;
    assert_eq!(site.scalings(), []);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn thresholds_wait_for_late_samples_of_their_last_change() {
    let site = Site::new("metrics.lag = '7m'", "scale_up.cpu = 50\nscale_down.cpu = 20");
    let notifications = site.serve(sleep(MINUTE * 30)).await;
    assert!(
        site.count() == 4 && notifications.is_empty(),
        "{:?} {notifications:?}",
        site.scalings()
    );
}

#[tokio::test(start_paused = true)]
async fn a_slower_source_delays_no_addition() {
    for source in sample(3, ["health", "requests", "responses"]) {
        let site = Site::new(&format!("reports.{source}_lag = '7m'"), FORECAST);
        site.pass(0, 1.7).await;
        site.serve(sleep(MINUTE * 4)).await;
        assert!(site.count() > 3, "{source}");
    }
}
