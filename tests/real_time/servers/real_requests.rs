//! The program, while clients send real requests.

use std::time::Duration;

use dropscale::simulator::{Flaw, SharedWorld};

use super::fleet::Fleet;
use super::haproxy::{Proxy, TrafficClock};
use crate::deploy::site::TIMING;
use crate::poll;
use crate::simulated_api::{Api, scenario};

const RESTART: &str = "touch ~/down; sleep 0.3; rm ~/down; echo restarted";

fn start(clones: u32) -> (Fleet, Proxy) {
    let mut account = scenario(clones, 0.4);
    // All traffic that the API knows is real.
    account.workload.base = 0.0;
    account.snapshot.time = Duration::ZERO;
    let clock = TrafficClock::new();
    let fleet = Fleet::serving(Api::serve(SharedWorld::new(&account, 1, clock.clone()).unwrap()));
    let config = std::fs::read_to_string(fleet.path("config.toml")).unwrap();
    let (cluster, timing) =
        (config.split("timing =").next().unwrap(), TIMING.replace("drain = 0", "drain = 3"));
    fleet.write("config.toml", &format!("{cluster}{timing}"));
    for name in ["good", "faulty"] {
        fleet.api.world.with(|world| world.add_built_image(name, Flaw::None));
    }
    let proxy = Proxy::start(&fleet.api.world, &clock, &fleet.path(""));
    (fleet, proxy)
}

#[track_caller]
fn run(fleet: &Fleet, arguments: &[&str], expected: i32, text: &str) {
    let (code, out, err) = fleet.run(arguments);
    println!("$ dropscale {}\n{err}{out}", arguments.join(" "));
    assert!(code == expected && (out + &err).contains(text), "{code}, or no {text:?}");
}

#[test]
#[ignore = "needs Linux, sshd and haproxy"]
fn a_rolling_restart_scaling_down_and_a_good_release_lose_no_request() {
    let (fleet, proxy) = start(2);
    run(
        &fleet,
        &["run", "--rolling", "--batch", "2", "--", RESTART],
        0,
        "base, web001, web002: restarted",
    );
    run(&fleet, &["down", "--yes"], 0, "web002 was removed");
    run(&fleet, &["deploy", "good", "--yes"], 0, "good runs on all clones");
    let (all, failed) = proxy.count();
    println!("{failed} of {all} requests failed");
    assert!(all > 500 && failed == 0);
}

#[test]
#[ignore = "needs Linux, sshd and haproxy"]
fn a_plain_restart_loses_requests() {
    let (fleet, proxy) = start(1);
    run(&fleet, &["run", "--", RESTART], 0, "restarted");
    assert!(proxy.count().1 > 0);
}

#[test]
#[ignore = "needs Linux, sshd and haproxy"]
fn a_version_with_a_fifth_of_errors_is_taken_back() {
    let (fleet, proxy) = start(3);
    run(&fleet, &["deploy", "faulty", "--yes"], 1, "of all responses were server errors");
    assert_eq!(fleet.api.members(), ["base", "web001", "web002", "web003"]);
    assert_eq!(
        fleet.api.requests().iter().filter(|request| *request == "POST /v2/droplets").count(),
        1
    );
    assert!(proxy.count().1 > 0);
}

#[test]
#[ignore = "needs Linux, sshd and haproxy"]
fn a_rolling_command_keeps_the_minimum_and_stops_at_the_first_failure() {
    let (fleet, proxy) = start(2);
    run(
        &fleet,
        &["run", "--rolling", "--batch", "3", "--", "true"],
        3,
        "Add a droplet with `dropscale up",
    );
    assert!(fleet.api.is_unchanged());
    run(&fleet, &["run", "--rolling", "--", "touch ~/down; false"], 1, "base, web001: not run");
    assert_eq!(fleet.api.members(), ["base", "web001"]);
    assert_eq!(proxy.count().1, 0);
}

/// Follows the guide with a good version, and then with a broken one.
fn update_the_base_droplet(clones: u32, has_service: bool) {
    let (fleet, proxy) = start(clones);
    let config = std::fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write(
        "config.toml",
        &config.replace("max = 30", "max = 30\nmode = 'up-only'\nscale_up = { load = 90.0 }"),
    );
    let _service = has_service.then(|| fleet.spawn(&["auto", "--watch", "--every", "1s"]));
    let install = |flaw| {
        let base = fleet.api.id("base");
        fleet.api.world.with(|world| world.install(base, flaw));
    };
    let is_base_serving = || fleet.api.members().contains(&"base".to_owned());

    if clones == 0 {
        run(&fleet, &["detach", "base", "--yes"], 3, "To add a droplet first, run `dropscale up");
        run(&fleet, &["up", "--yes"], 0, "is serving");
    }
    run(&fleet, &["detach", "base", "--yes"], 0, "no longer gets requests");
    install(Flaw::None);
    run(&fleet, &["deploy", "--retire-base", "--yes"], 0, "runs on all clones");
    assert!(is_base_serving());
    let (answered, lost) = proxy.responses();
    println!("good version: {lost} of {answered} requests failed");
    assert!(answered > 500.0 && lost == 0.0);

    run(&fleet, &["detach", "base", "--yes"], 0, "no longer gets requests");
    install(Flaw::Errors);
    run(&fleet, &["deploy", "--retire-base", "--yes"], 1, "Its rollback starts");
    assert!(!is_base_serving());
    let (answered, lost_to_canary) = proxy.responses();
    poll::until("further requests", || proxy.responses().0 > answered + 500.0);
    let (_, lost) = proxy.count();
    println!("bad version: {lost_to_canary} failed on the canary, {lost} in all");
    assert_eq!(lost.to_string(), lost_to_canary.to_string());
}

#[test]
#[ignore = "needs Linux, sshd and haproxy"]
fn an_update_of_the_base_droplet_only_reaches_users_through_the_canary() {
    for (clones, has_service) in [(0, false), (0, true), (3, false), (3, true)] {
        update_the_base_droplet(clones, has_service);
    }
}
