//! Traffic that no longer arrives.

use tokio::time::sleep;

use super::site::{FORECAST, MINUTE, Site, TARGET};
use crate::sample::sample;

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
