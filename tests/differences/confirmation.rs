//! Clones that the load balancer confirms late, or never.

use dropscale::scaling::Change;
use tokio::time::{Instant, sleep};

use super::site::{MINUTE, Site, TARGET};
use crate::sample::sample;

const BROKEN: &str = "boot.ready_after = '24h'\nworkload.base = 210.0";

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_broken_snapshot_causes_no_pile() {
    let site = Site::new(BROKEN, TARGET);
    let mut counts = Vec::new();
    let notifications = site.serve(async { counts = site.pass(75, 1.0).await }).await;

    assert!(counts.iter().all(|count| *count <= 4) && counts[15..20].contains(&3), "{counts:?}");
    assert!(notifications.iter().any(|it| it.starts_with("cannot_scale")), "{notifications:?}");
}

#[tokio::test(start_paused = true)]
async fn up_fails_in_the_end_and_only_a_lower_timeout_shortens_that() {
    let cases = [("", 15..19), ("timing.health = '2m'", 6..9), ("timing.health = '5m'", 17..21)];
    for (settings, minutes) in cases {
        let site = Site::new(BROKEN, settings);
        let started_at = Instant::now();
        let outcome = site.change(Change::Up(1)).await;

        let text = outcome.text();
        assert!(text.contains("`timing.health`") && text.contains("doctor --rehearse"), "{text}");
        assert!(
            minutes.contains(&(started_at.elapsed().as_secs() / 60)) && site.count() == 3,
            "{text}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_unconfirmed_clone_blocks_no_growth_and_replaces_no_droplet() {
    for (load_factor, count) in sample(2, [(1.25, 5), (0.7, 4)]) {
        let settings = format!("{TARGET}\nscale_down_after = '0s'");
        let site = Site::new(BROKEN, &settings);
        site.serve(async {
            sleep(MINUTE * 6).await;
            site.pass(8, load_factor).await;
        })
        .await;
        assert_eq!(site.count(), count, "{:?}", site.scalings());
    }
}

#[tokio::test(start_paused = true)]
async fn a_timer_finishes_the_clone_of_an_earlier_run_and_leaves_no_tag() {
    for settings in [TARGET, "scale_up.cpu = 60\nscale_down.cpu = 20"] {
        let site =
            Site::new("load_balancer.healthy_after = '10m'\nworkload.base = 210.0", settings);
        site.run_timer(7).await;

        let tags = site.world.with(|world| format!("{:?}", world.tags()));
        assert!(site.count() == 4 && site.scalings().len() == 1, "{tags}");
        assert!(!tags.contains("pending") && !tags.contains("unconfirmed"), "{tags}");
    }
}
