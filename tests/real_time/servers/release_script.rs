//! A script or a series updates one droplet after another beside the service, while clients send real requests.

use std::time::Duration;

use dropscale::simulator::Flaw;

use super::haproxy::{Proxy, TrafficClock};
use crate::deploy::site::{Ended, NAMES, Running, Site, TIMING};
use crate::poll;
use crate::simulated_api::{Api, scenario};

const POLICY: &str = "min = 2\nmax = 4\nscaling_interval = '10s'\nscale_down = { load = 0.3 }\n";

/// Stops at the first command that fails, and returns that.
fn update_each_droplet(site: &Site, proxy: &Proxy, flaw: Flaw) -> Result<(), Box<Ended>> {
    let run = |line: String| {
        let ended = site.start(&format!("{line} -o text")).end();
        println!("$ dropscale {line}\n{}", ended.text);
        if ended.code == Some(0) { Ok(()) } else { Err(Box::new(ended)) }
    };
    for name in site.api.members() {
        run(format!("detach {name} --yes"))?;
        // `detach` does not drain, so the slow requests need time to end.
        let (answered, _) = proxy.responses();
        poll::until("further requests", || proxy.responses().0 > answered + 400.0);
        let id = site.api.id(&name);
        site.api.world.with(|world| world.install(id, flaw));
        run(format!("attach {name} --yes"))?;
    }
    Ok(())
}

fn count_working(site: &Site) -> usize {
    site.api
        .world
        .with(|world| world.balancers()[0].members.values().filter(|it| it.healthy).count())
}

fn wait_until_settled(site: &Site, droplets: usize) {
    poll::until("settled cluster", || {
        let is_settled = site.api.world.with(|world| {
            let mut tags = world.droplets().flat_map(|droplet| &droplet.tags);
            world.droplets().count() == droplets
                && !tags.any(|it| it.starts_with("dropscale:claim:"))
        });
        is_settled && count_working(site) == droplets
    });
}

/// Returns a site that the service has scaled from two droplets to four.
fn start_busy_site() -> (Site, Proxy, Running) {
    // Three droplets would still be too busy, and four are too busy to lose one.
    let mut account = scenario(1, 0.9);
    // A client only knows the server's time to a second, which is a whole sample here.
    account.load_balancer.healthy_after = Duration::from_secs(2);
    let site = Site { api: Api::of(&account), home: tempfile::tempdir().unwrap() };
    let timing = TIMING.replace("drain = 0", "drain = 3\nhealth = '15s'\nmetrics_window = '2s'");
    let names = NAMES.replace("load = 90.0", "load = 0.5");
    site.configure(&format!("{names}{POLICY}{timing}"));
    let proxy = Proxy::start(&site.api.world, &TrafficClock::new(), site.home.path());
    let service = site.start("auto --watch --every 1s");
    wait_until_settled(&site, 4);
    (site, proxy, service)
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn a_script_stops_at_its_first_broken_droplet_while_the_service_scales() {
    let (site, proxy, _service) = start_busy_site();

    let failure = update_each_droplet(&site, &proxy, Flaw::Dead).unwrap_err();
    assert_eq!(failure.says("base was not healthy").code, Some(1));
    assert_eq!(count_working(&site), 3);

    let base = site.api.id("base");
    site.api.world.with(|world| world.install(base, Flaw::None));
    wait_until_settled(&site, 4);
    update_each_droplet(&site, &proxy, Flaw::None).unwrap();

    site.api.world.with(|world| world.set_load_factor(0.2));
    wait_until_settled(&site, 2);
    let (all, failed) = proxy.count();
    println!("{failed} of {all} requests failed");
    assert!(all > 500 && failed == 0);
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn a_series_stops_at_an_update_that_passes_the_health_check_while_the_service_scales() {
    let (site, proxy, _service) = start_busy_site();

    proxy.set_update(true);
    let stopped = site.run("reboot --all --yes -o json", 1);
    println!("{}", stopped.document["msg"]);
    stopped.says("server errors rose from ").says("If the errors have another cause");
    let broken = stopped.document["rebooted"].as_array().unwrap();
    assert!(broken.len() < 4 && count_working(&site) == 4, "{}", stopped.text);

    proxy.set_update(false);
    for name in broken.iter().map(|name| name.as_str().unwrap()) {
        site.run(&format!("detach {name} --yes"), 0);
        let (answered, _) = proxy.responses();
        poll::until("further requests", || proxy.responses().0 > answered + 400.0);
        site.run(&format!("attach {name} --yes"), 0);
    }
    let (_, errors_of_update) = proxy.responses();
    let finished = site.run("reboot --all --yes -o json", 0);
    println!("{}", finished.document["msg"]);

    site.api.world.with(|world| world.set_load_factor(0.2));
    wait_until_settled(&site, 2);
    let (all, failed) = proxy.count();
    println!("{failed} of {all} requests failed, {errors_of_update} of them before the repair");
    assert!(failed > 0 && failed as f64 <= errors_of_update);
}

#[test]
#[ignore = "needs Linux and haproxy"]
fn a_version_that_hangs_in_its_second_batch_is_rolled_back_while_the_service_scales() {
    let (site, proxy, _service) = start_busy_site();
    let deploy = |name: &str, code| {
        site.api.world.with(|world| world.add_built_image(name, Flaw::None));
        let line = format!("deploy {name} --yes --extra --retire-base=false -o text");
        let ended = site.run(&line, code);
        println!("$ dropscale {line}\n{}", ended.text);
        wait_until_settled(&site, 4);
        ended
    };

    deploy("late", 1).says("is in use now").says("late was rejected");
    assert!(!site.versions().contains(&"late".to_owned()));
    let (_, errors_of_version) = proxy.responses();

    deploy("good", 0);
    assert_eq!(site.versions(), ["good"; 3]);

    site.api.world.with(|world| world.set_load_factor(0.2));
    wait_until_settled(&site, 2);
    let (all, failed) = proxy.count();
    println!("{failed} of {all} requests failed, {errors_of_version} of them before the rollback");
    assert!(failed > 0 && failed as f64 <= errors_of_version);
}
