//! The program on a busy cluster, while clients send real requests.

use dropscale::simulator::{Flaw, SharedWorld};

use super::haproxy::{Proxy, TrafficClock};
use crate::deploy::site::{NAMES, Site, TIMING};
use crate::poll;
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

fn start(droplets: u32, load: f64) -> (Site, Proxy) {
    let clock = TrafficClock::new();
    let world = SharedWorld::new(&scenario(droplets - 1, load), 1, clock.clone()).unwrap();
    world.with(|world| world.add_built_image("good", Flaw::None));

    let site = Site { api: Api::serve(world), home: tempfile::tempdir().unwrap() };
    site.configure(&format!("{NAMES}max = 8\n{}", TIMING.replace("drain = 0", "drain = 3")));
    let proxy = Proxy::start(&site.api.world, &clock, site.home.path());
    (site, proxy)
}

#[track_caller]
fn assert_none_failed(proxy: Proxy) {
    let (all, failed) = proxy.count();
    println!("{failed} of {all} requests failed");
    assert!(all > 100 && failed == 0);
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn a_release_loses_no_request_when_the_traffic_fills_its_new_droplets() {
    let (site, proxy) = start(5, 0.5);
    let set_load = |factor| site.api.world.with(|world| world.set_load_factor(factor));
    let mut deploy = site.start("deploy good --yes");

    poll::until("eight droplets", || site.api.members().len() == 8);
    set_load(8.0 * 0.83 / (5.0 * 0.48));
    deploy.wait_for("Waiting for less load");
    site.run("status", 0).says("Waiting for less load before taking out web002");
    assert_eq!(site.api.members().len(), 8);

    set_load(1.0);
    assert_eq!(deploy.end().says("good runs on all clones").code, Some(0));
    assert_none_failed(proxy);
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn reboots_that_would_overload_the_rest_lose_no_request() {
    for (droplets, load) in sample(2, [(2, 0.59), (3, 0.75)]) {
        let (site, proxy) = start(droplets, load);
        site.run("reboot --all --yes", 1).says("would be overloaded").says("`dropscale up");
        poll::until("requests", || proxy.responses().0 > 100.0);
        assert_none_failed(proxy);
    }
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn a_small_cluster_has_all_its_places_for_a_rush_after_two_releases_and_a_rollback() {
    let clock = TrafficClock::new();
    let world = SharedWorld::new(&scenario(1, 0.4), 1, clock.clone()).unwrap();
    let site = Site { api: Api::serve(world), home: tempfile::tempdir().unwrap() };
    let settings = "min = 2\nmax = 4\nscaling_interval = '10s'";
    let names = NAMES.replace("load = 90.0", "load = 0.5");
    let timing = TIMING.replace("drain = 0", "drain = 3\nmetrics_window = '3s'");
    site.configure(&format!("{names}{settings}\n{timing}"));
    let proxy = Proxy::start(&site.api.world, &clock, site.home.path());

    for name in ["second", "third"] {
        site.api.world.with(|world| world.add_built_image(name, Flaw::None));
        site.run(&format!("deploy {name} --yes"), 0);
    }
    site.run("rollback --from third --yes", 0);
    assert_eq!(site.versions(), ["second"; 2]);

    // Two droplets just cope with the first wave, and the second one needs all four.
    let mut service = site.start("auto --watch --every 1s");
    site.api.world.with(|world| world.set_load_factor(2.4));
    poll::until("four droplets", || site.api.members().len() == 4);
    site.api.world.with(|world| world.set_load_factor(4.0));
    let (before, _) = proxy.responses();
    poll::until("the rush", || proxy.responses().0 > before + 500.0);
    service.child.kill().unwrap();

    assert_eq!(site.versions(), ["second"; 4]);
    assert!(!site.api.members().contains(&"base".to_owned()));
    assert_none_failed(proxy);
}

mod nightly {
    use std::sync::Arc;

    use super::*;
    use crate::servers::postgres::Database;

    /// With a sample each second, these stand for an hour.
    const REQUESTS_OF_AN_HOUR: f64 = 30.0 * 200.0;

    #[test]
    #[ignore = "needs Linux, haproxy and PostgreSQL"]
    fn a_busy_hour_ends_without_errors_if_the_database_has_no_room_for_a_fifth_droplet() {
        let clock = TrafficClock::new();
        let world = SharedWorld::new(&scenario(1, 0.4), 1, clock.clone()).unwrap();
        let site = Site { api: Api::serve(world), home: tempfile::tempdir().unwrap() };
        let settings = "min = 2\nmax = 4\nscaling_interval = '10s'";
        let names = NAMES.replace("load = 90.0", "load = 0.5");
        let timing = TIMING.replace("drain = 0", "drain = 3\nmetrics_window = '3s'");
        site.configure(&format!("{names}{settings}\n{timing}"));
        let database = Arc::new(Database::start());
        let proxy = Proxy::start(&site.api.world, &clock, site.home.path());
        proxy.use_database(&database, &site.api.world);

        site.api.world.with(|world| world.add_built_image("second", Flaw::None));
        site.run("deploy second --yes", 0);
        assert!(proxy.responses().1 < 1.0);

        // Three droplets can serve this, but the threshold wants four.
        let mut service = site.start("auto --watch --every 1s");
        site.api.world.with(|world| world.set_load_factor(2.4));
        poll::until("errors", || proxy.responses().1 > 10.0);
        poll::until("removal", || site.api.droplets().len() == 4);

        let (good, failed) = proxy.responses();
        poll::until("the busy hour", || proxy.responses().0 > good + REQUESTS_OF_AN_HOUR);
        service.child.kill().unwrap();

        println!("{failed} of {} requests failed", proxy.responses().0 + failed);
        assert!(proxy.responses().1 <= failed);
        assert_eq!(site.versions(), ["second"; 3]);
    }
}
