//! Commands beside a new clone that an earlier operation has left to the load balancer.

use std::sync::Arc;

use jiff::Timestamp;

use crate::deploy::site::Site;
use crate::poll;
use crate::simulated_api::{Api, SKIPPED_TIME, SkippingClock, scenario};
use crate::support::sample::sample;

const WAITING: &str = "Waiting for the load balancer to confirm web002";

/// Two droplets serve. `web002` fails its health check, and its time ends with the clock's skip.
fn with_failing_clone() -> (Site, Arc<SkippingClock>) {
    let (api, clock) = Api::with_late_clock(&scenario(2, 0.3));
    let site = Site { api, home: tempfile::tempdir().unwrap() }.with_cluster("");
    set_failing(&site, true);
    clock.skip(SKIPPED_TIME / 10);

    let now = Timestamp::now();
    let since = (now - SKIPPED_TIME).as_second();
    site.api.tag("web002", &format!("dropscale:pending:{since}:476ba9be24b2df3e00"));
    site.api
        .tag("web002", &format!("dropscale-unconfirmed:{}:476ba9be24b2df3e00", now.as_second()));
    (site, clock)
}

fn set_failing(site: &Site, is_failing: bool) {
    let id = site.api.id("web002");
    site.api.world.with(|world| world.set_unhealthy(id, is_failing));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_removal_takes_it_first_before_and_after_its_time_is_over() {
    let cases = [("down", false), ("down", true), ("scale 2", false), ("scale 2", true)];
    for (command, is_over) in sample(1, cases) {
        let (site, clock) = with_failing_clone();
        if is_over {
            clock.skip(SKIPPED_TIME);
        }
        site.run(&format!("{command} --yes"), 0).says("web002 was removed");
        assert_eq!(site.api.droplets(), ["base", "web001"], "{command}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_repair_waits_for_the_outcome_of_the_clone() {
    let (site, clock) = with_failing_clone();
    let mut doctor = site.start("doctor --fix --yes");
    doctor.wait_for(WAITING);
    clock.skip(SKIPPED_TIME);
    doctor.end().says("web002 was removed");
    assert_eq!(site.api.droplets(), ["base", "web001"]);
}

#[test]
fn another_addition_does_not_wait_for_it() {
    let (site, _clock) = with_failing_clone();
    site.run("up --yes", 0);
    assert_eq!(site.api.droplets(), ["base", "web001", "web002", "web003"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn hosts_waits_for_the_outcome_of_the_clone_and_changes_nothing() {
    for (becomes_healthy, code, text) in [(true, 0, "\"web002\""), (false, 3, "doctor --fix")] {
        let (site, clock) = with_failing_clone();
        site.run("hosts", 3).says("Pass --wait");
        let mut hosts = site.start("hosts --wait --format json");
        hosts.wait_for(WAITING);
        set_failing(&site, !becomes_healthy);
        clock.skip(SKIPPED_TIME);

        assert_eq!(hosts.end().says(text).code, Some(code));
        assert!(site.api.is_unchanged());
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_series_goes_on_after_the_clone_has_failed() {
    let (site, clock) = with_failing_clone();
    let mut series = site.start("reboot --all --yes");
    series.wait_for(WAITING);
    clock.skip(SKIPPED_TIME);

    let ended = series.end();
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    assert_eq!(site.api.members().len(), 2);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scale_only_succeeds_once_that_many_droplets_serve() {
    for (wanted, becomes_healthy, code, serving) in
        [(3, true, 0, 3), (3, false, 0, 3), (4, true, 0, 4), (4, false, 1, 3)]
    {
        let (site, clock) = with_failing_clone();
        let id = site.api.id("web002");
        let mut scale = site.start(&format!("scale {wanted} --yes"));
        scale.wait_for(WAITING);
        assert_eq!(site.api.droplets().len(), wanted);
        set_failing(&site, !becomes_healthy);
        clock.skip(SKIPPED_TIME);

        let ended = scale.end();
        assert_eq!((ended.code, site.api.members().len()), (Some(code), serving), "{}", ended.text);
        assert_eq!(site.api.world.with(|world| world.droplet(id).is_ok()), becomes_healthy);
    }
}

#[test]
fn a_dry_run_names_what_is_deleted_after_the_wait() {
    let (site, clock) = with_failing_clone();
    let only_needed = site.run("scale 3 --dry-run", 0);
    only_needed.says("A clone that fails will be deleted");
    assert!(!only_needed.text.contains("too many"), "{}", only_needed.text);

    let id = site.api.id("web001");
    site.api.world.with(|world| world.set_unhealthy(id, true));
    clock.skip(SKIPPED_TIME / 10);
    let now = Timestamp::now().as_second();
    site.api.tag("web001", &format!("dropscale:pending:{}:476ba9be24b2df3e01", now - 600));
    site.api.tag("web001", &format!("dropscale-unconfirmed:{now}:476ba9be24b2df3e01"));
    site.run("scale 2 --dry-run", 0)
        .says("1 clone too many will be deleted, out of web001, web002");
    assert!(site.api.is_unchanged());
}

#[test]
fn scale_removes_it_only_after_a_confirmation() {
    let (site, clock) = with_failing_clone();
    clock.skip(SKIPPED_TIME);
    site.run("scale 3 --dry-run", 0).says("web002");
    site.run("up --dry-run", 0).says("web002 will be deleted first");
    site.run("scale 3", 3);
    site.run("scale 3 --yes --read-only", 3);
    assert!(site.api.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn replacing_the_failing_clone_ends_with_one_that_serves() {
    let (site, clock) = with_failing_clone();
    clock.skip(SKIPPED_TIME);
    site.run("replace web002 --yes", 0).says("web002 was replaced");
    assert_eq!(site.api.members().len(), 3);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_addition_of_autoscaling_steps_aside_for_attach_but_not_for_up() {
    let (api, clock) = Api::with_slow_creation(2, 0.3);
    let site = Site { api, home: tempfile::tempdir().unwrap() }.with_cluster("max = 6");
    site.run("detach web001 --yes", 0);
    site.run("limits --min 3 --until 1h --yes", 0);
    let auto = site.start("auto");
    poll::until("new clone", || site.api.droplets().len() > 3);

    site.run("up --yes", 3).says("It is adding web003, which usually takes about");
    site.run("attach web001 --yes", 0).says("web001 gets requests again");
    let row_of_addition = || {
        let history = site.run("history --output text", 0).text;
        history.lines().find(|row| row.contains("  up ")).unwrap().to_owned()
    };
    assert!(row_of_addition().contains("  waiting  "), "{}", row_of_addition());

    clock.skip(SKIPPED_TIME);
    assert_eq!(auto.end().says("web003 is serving").code, Some(0));
    assert!(row_of_addition().contains("done after"), "{}", row_of_addition());
    assert_eq!(site.api.members().len(), 4);
}
