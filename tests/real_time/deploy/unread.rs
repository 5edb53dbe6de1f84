//! Metrics that arrive late or cannot be read.

use std::sync::mpsc;
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, Flaw};

use super::site::{NAMES, Site, TIMING};
use crate::simulated_api::scenario;

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_commands_say_why_a_release_is_blocked() {
    let site = Site::new(1, "");
    site.api.world.with(|world| {
        world.inject(|call| {
            let fails = call.path.contains("frontend_http_responses");
            if fails {
                ApiFault::Error(ApiError::new(400, "no such metric"))
            } else {
                ApiFault::None
            }
        });
    });
    let mut deploy = site.start("deploy a --yes");
    deploy.wait_for(
        "The release is blocked: cannot read metrics of the load balancer (error counts)",
    );
    drop(deploy);
    site.run("status --output text", 0)
        .says("release is blocked")
        .says("(HTTP 400)")
        .says("dropscale rollback --from ");
    site.run("deploy --undo --yes", 0);
    assert_eq!(site.versions(), ["snap"; 2]);
}

mod nightly {
    use super::*;

    /// The API tells the client to wait, so that the limiter holds the poll back on a machine of any speed.
    #[test]
    #[ignore = "waits for the rate limiter"]
    fn a_health_poll_that_the_rate_limiter_holds_back_rejects_no_version() {
        const PAUSE_S: u64 = 25;

        let mut account = scenario(1, 0.4);
        account.load_balancer.healthy_after = Duration::from_secs(2);
        let site = Site::unconfigured(account);
        site.configure(&format!("{NAMES}{TIMING}health = '5s'\n"));

        let (sender, refused_polls) = mpsc::channel();
        let mut has_joined = false;
        let mut sender = Some(sender);
        site.api.world.with(|world| {
            world.add_snapshot("a", Flaw::None);
            world.inject(move |call| {
                has_joined |= call.method == "POST" && call.path.starts_with("/v2/load_balancers/");
                if has_joined
                    && call.path.contains("health_checks")
                    && let Some(sender) = sender.take()
                {
                    sender.send(()).unwrap();
                    return ApiFault::Error(ApiError::rate_limited(Some(PAUSE_S)));
                }
                ApiFault::None
            });
        });

        site.run("deploy a --yes", 0);
        assert!(refused_polls.try_recv().is_ok(), "no health poll has waited");
        // A clone that fails its check would be replaced by another one.
        let requests = site.api.requests();
        assert_eq!(requests.iter().filter(|request| *request == "POST /v2/droplets").count(), 1);
    }
}
