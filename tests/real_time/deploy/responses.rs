//! What the commands print if a new clone passes its health check, but fails every request.

use std::time::Duration;

use dropscale::cluster::LoadBalancerSeries;
use dropscale::simulator::{ApiError, LastingFault, RequestKind, World};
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
    assert_eq!(ended.document["server_errors"], "risen");

    let history = site.run("history", 0).text;
    let last = history.lines().rfind(|line| line.contains(r#""event":"ended""#)).unwrap();
    assert!(last.contains(r#""outcome":"failed""#) && last.contains("errors rose"), "{last}");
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

#[test]
#[ignore = "slow: .ci/run runs it"]
fn replace_does_not_say_that_a_deleted_clone_stays() {
    let site = site_with_stale_snapshot();
    let mut running = site.start("replace web001 --yes");
    running.wait_for(WAITING);
    let old = site.api.id("web001");
    site.api.world.with(|world| {
        world.set_metrics_lag(Duration::from_secs(3600));
        World::delete_by_hand(world, old);
    });

    let ended = running.end();
    ended.says("web001 is gone");
    assert!(!ended.text.contains("web001 stays") && !ended.text.contains(&format!("down {old}")));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn results_say_that_the_responses_were_missing() {
    let site = Site::new(2, "");
    let responses = RequestKind::BalancerMetric(LoadBalancerSeries::Responses);
    let fault = LastingFault::Error(responses, ApiError::new(403, "forbidden"));
    site.api.world.with(|world| world.start_lasting_fault(fault));

    for (command, code) in
        [("reboot web001 web002", 0), ("doctor --rehearse", 1), ("replace web001", 1)]
    {
        let ended = site.run(&format!("{command} --yes --quiet"), code);
        assert_eq!(ended.says("errors are unknown").document["server_errors"], "unknown");
    }
    assert_eq!(site.versions().len(), 3);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn up_reports_errors_that_rise_with_its_clone_and_says_once_what_it_waits_for() {
    // The first result of the health check arrives long after the clone's first errors.
    let mut account = scenario(1, 0.4);
    account.workload.troubles.push(toml::from_str("kind = 'outdated_snapshot'").unwrap());
    account.load_balancer.healthy_after = Duration::from_secs(2);
    account.load_balancer.reports = toml::from_str("health_lag = '4s'").unwrap();

    let ended = Site::of(account, "").run("up --yes", 0);
    ended.says("web002 is serving; server errors rose from ");
    assert_eq!(ended.document["server_errors"], "risen");
    assert_eq!(
        ended.text.matches("web002: waiting for the health check\n").count(),
        1,
        "{}",
        ended.text
    );
}

#[test]
fn a_series_that_is_interrupted_while_its_hook_fails_leaves_the_droplet_outside() {
    let folder = tempfile::tempdir().unwrap();
    // The hook only passes for its first run, which is the one before the step.
    let hook = format!("clone.check = ['mkdir', '{}/ran']\n", folder.path().display());
    let site = Site::new(2, &hook);
    let mut running = site.start("reboot web001 web002 --yes");
    running.wait_for("web001: running mkdir");

    let ended = running.interrupt();
    ended.says("web001 stays outside the load balancer").says("Going on could break");
    assert_eq!((ended.code, site.api.members().len()), (Some(1), 2));
    assert_eq!(site.api.tags("web001", "dropscale-r"), [""; 0]);
}
