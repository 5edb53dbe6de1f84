//! Metrics that arrive late or cannot be read.

use std::sync::mpsc;
use std::time::Duration;

use dropscale::cluster::{Lock, Nonce};
use dropscale::simulator::{ApiError, ApiFault, Flaw};
use jiff::Timestamp;

use super::site::{NAMES, Site, TIMING};

#[test]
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
    assert_eq!(site.versions(), ["snap"]);
}

#[test]
#[ignore = "waits for the rate limiter"]
fn a_health_poll_that_the_rate_limiter_holds_back_rejects_no_version() {
    let (mut account, (sender, receiver)) =
        (crate::simulated_api::scenario(1, 0.4), mpsc::channel());
    account.load_balancer.healthy_after = Duration::from_secs(28);
    let site = Site::unconfigured(account);
    site.configure(&format!("{NAMES}{}health = '30s'\n", TIMING.replace("500ms", "100ms")));
    // Waiting for this lock takes most of the minute's requests. The health polls of the new
    // droplet take the rest.
    let lock = Lock::new(Timestamp::now(), Nonce::new(1)).tag("web");
    site.api.world.with(|world| {
        let base = world.droplets().find(|droplet| droplet.name == "base").unwrap().id;
        world.add_snapshot("a", Flaw::None);
        world.create_tag(&lock).unwrap();
        world.tag_droplet(&lock, base).unwrap();
        world.before_each_call(move |call, _| sender.send(call.number).unwrap());
    });
    let deploy = site.start("deploy a --yes");
    receiver.iter().find(|number| *number >= 115);
    site.api.world.with(|world| drop(world.delete_tag(&lock)));
    let ended = deploy.end();
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    let calls = site.api.world.with(|world| world.log().to_vec());
    let polls =
        calls.windows(2).filter(|pair| pair.iter().all(|call| call.path.contains("health_checks")));
    assert!(
        polls.map(|pair| pair[1].at_ms - pair[0].at_ms).max() > Some(20_000),
        "no health poll has waited"
    );
}
