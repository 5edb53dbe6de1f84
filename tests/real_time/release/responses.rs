//! What the commands print if a new clone passes its health check, but fails every request.

use std::time::Duration;

use serde_json::json;

use super::site::Site;
use crate::simulated_api::scenario;

const WAITING: &str = "Waiting to see whether the errors last: web002 gets requests";

fn site_with_stale_snapshot() -> Site {
    let mut account = scenario(1, 0.4);
    account.workload.troubles.push(toml::from_str("kind = 'outdated_snapshot'").unwrap());
    // A client only knows the server's time to a second, which is a whole sample here.
    account.load_balancer.healthy_after = Duration::from_secs(2);
    Site::of(account, "")
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rehearsal_fails_if_errors_rise_with_its_clone() {
    let site = site_with_stale_snapshot();
    let ended = site.run("doctor --rehearse --yes", 1);
    ended.says(WAITING).says("error: server errors rose from ");
    assert_eq!((&ended.document["success"], site.versions().len()), (&json!(false), 1));
    assert!(!ended.document.to_string().contains("web002"), "{}", ended.text);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn replace_removes_a_new_clone_that_fails_requests() {
    let site = site_with_stale_snapshot();
    let ended = site.run("replace web001 --yes", 1);
    ended.says(WAITING).says("web001 stays, and the new clone was removed again");
    assert!(ended.document["added"].is_null() && ended.document["removed"].is_null());
    assert_eq!(site.api.members(), ["base", "web001"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn replace_keeps_both_clones_if_it_is_interrupted_while_errors_rise() {
    let site = site_with_stale_snapshot();
    let mut running = site.start("replace web001 --yes");
    // Without further samples, a stall of this test cannot let the command remove its clone.
    running.wait_for(WAITING);
    site.api.world.with(|world| world.set_metrics_lag(Duration::from_secs(3600)));

    let ended = running.interrupt();
    ended.says("server errors rose from ").says("If web002 works, run `dropscale down ");
    assert_eq!((ended.code, site.versions().len()), (Some(1), 2));
}
