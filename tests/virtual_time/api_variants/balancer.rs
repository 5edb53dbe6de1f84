//! Traffic that no longer arrives.

use tokio::time::sleep;

use super::site::{FORECAST, MINUTE, Site, TARGET};
use crate::support::sample::sample;

fn events(notifications: &[String]) -> Vec<&str> {
    notifications.iter().map(|line| line.split(':').next().unwrap()).collect()
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_errored_load_balancer_is_reported_once_and_holds_removals() {
    let thresholds = "scale_up.requests = 90\nscale_down.requests = 20";
    for settings in sample(3, [TARGET, FORECAST, thresholds]) {
        let site = Site::new(
            "load_balancer.errored_from = '5m'\nload_balancer.errored_until = '45m'",
            settings,
        );
        let notifications = site.serve(sleep(MINUTE * 60)).await;

        assert_eq!(events(&notifications), ["traffic_lost", "recovered"], "{notifications:?}");
        assert!(site.scalings().iter().all(|it| it.to >= 3), "{:?}", site.scalings());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_suspected_outage_is_reported_until_the_traffic_returns() {
    let site = Site::new("", FORECAST);
    let outage = async {
        site.pass(10, 0.02).await;
        site.pass(12, 1.0).await;
    };
    assert_eq!(events(&site.serve(outage).await), ["traffic_lost", "recovered"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_quiet_night_sends_nothing() {
    let site = Site::new("workload.base = 3.0\ncluster.clones = 0", FORECAST);
    let night = async {
        for load_factor in [0.6, 0.35, 0.2, 0.1, 0.0, 0.05, 0.0] {
            site.pass(20, load_factor).await;
        }
    };
    assert_eq!(site.serve(night).await, [""; 0]);
}

/// Returns a site with the first rate, which changes to each other one at its minute.
fn with_rates(first: f64, changes: &[(u32, f64)]) -> Site {
    let mut ramps = Vec::new();
    let mut previous = first;
    for &(minute, rate) in changes {
        ramps.push(format!("{{ at = '{minute}m', over = '0s', add = {:?} }}", rate - previous));
        previous = rate;
    }
    Site::new(
        &format!("workload.base = {first:?}\nworkload.ramps = [{}]", ramps.join(", ")),
        FORECAST,
    )
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_short_dip_or_a_crawler_that_leaves_sends_nothing() {
    for share in [0.125, 0.0] {
        let dip = with_rates(2.0, &[(3, 2.0 * share), (7, 2.0)]);
        assert_eq!(dip.serve(sleep(MINUTE * 22)).await, [""; 0]);
        let crawler = with_rates(0.125, &[(1, 3.0), (40, 0.125 * share)]);
        assert_eq!(crawler.serve(sleep(MINUTE * 60)).await, [""; 0]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_loss_of_all_traffic_is_reported_and_keeps_the_droplets() {
    let site = with_rates(165.0, &[(1, 0.0), (51, 165.0)]);
    let sent = site.serve(sleep(MINUTE * 70)).await;
    assert_eq!(events(&sent), ["traffic_lost", "recovered"]);
    assert!(sent[0].contains("unless only the metric is missing"), "{sent:?}");
    assert!(site.scalings().iter().all(|it| it.to >= 3), "{:?}", site.scalings());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_returning_traffic_ends_its_loss_and_a_further_fall_is_reported() {
    for minute in [16, 150] {
        let site = with_rates(50.0, &[(1, 5.0), (minute, 0.0), (minute + 130, 50.0)]);
        let sent = site.serve(sleep(MINUTE * (minute + 145))).await;
        assert_eq!(events(&sent), ["traffic_lost", "traffic_lost", "recovered"], "{sent:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn lost_traffic_outlasts_the_night_and_expires_silently_after_a_day() {
    let site =
        Site::new("workload.base = 50.0\nworkload.night = 0.9\ncluster.clones = 0", FORECAST);
    let story = async {
        site.pass(25 * 60, 0.15).await;
        site.pass(15, 1.0).await;
    };
    assert_eq!(events(&site.serve(story).await), ["traffic_lost"]);
}
