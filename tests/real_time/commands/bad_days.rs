//! The commands tell the diagnosis, and follow it.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{Scenario, SharedWorld, World};

use crate::deploy::site::Site;
use crate::simulated_api::{Api, SkippingClock, scenario};
use crate::support::common::NAMES;
use crate::support::sample::sample;

const HALF_AN_HOUR: Duration = Duration::from_mins(30);

/// Returns a cluster in which something has happened half an hour ago.
fn site(mut scenario: Scenario, target: u32, happen: impl FnOnce(&mut World, u64)) -> Site {
    scenario.metrics.step = Duration::from_secs(120);
    scenario.metrics.past = HALF_AN_HOUR * 2;
    let clock = SkippingClock::late_by(HALF_AN_HOUR);
    let api =
        Api::serve(SharedWorld::new(&scenario, 1, Arc::<SkippingClock>::clone(&clock)).unwrap());
    let base = api.id("base");
    api.world.with(|world| happen(world, base));
    clock.skip(HALF_AN_HOUR);

    let site = Site { api, home: tempfile::tempdir().unwrap() };
    let mut settings = NAMES.replace("scale_up = { load = 90.0 }", "max = 8");
    writeln!(settings, "target.cpu = {target}").unwrap();
    site.configure(&settings);
    site
}

#[test]
fn a_busy_base_droplet_is_named_and_adds_no_clone() {
    let site = site(scenario(1, 0.03), 30, World::toggle_runaway);
    for (line, code) in [("status -o text", 0), ("status -o json", 0), ("doctor -o json", 1)] {
        site.run(line, code)
            .says("your domain may still point at base")
            .says("the domain at the load balancer");
    }

    let status = &site.run("auto -o json", 0).document["status"];
    assert_eq!((&status["scaleUp"], &status["next"]["state"]), (&false.into(), &"blocked".into()));
    assert_eq!(site.api.droplets().len(), 2);
}

#[test]
fn a_stalled_database_is_named_and_gets_one_trial() {
    let site = site(scenario(3, 0.55), 60, |world, _| world.stall_database(true));
    site.run("status -o text", 0)
        .says("40% of the requests fail, so one more droplet is tried")
        .says("seem to wait for something");

    let status = site.run("status -o json", 0).document;
    assert_eq!((&status["diagnosis"], &status["scaleDown"]), (&"shared".into(), &false.into()));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_backtest_counts_the_overload_of_the_busiest_droplet() {
    let text = r#"
        description = "a job on the base droplet"
        history = "3h"
        cluster = { base = "base", snapshot = "snap", size = "s-1vcpu-2gb", clones = 2 }
        load_balancer = { name = "lb" }
        workload = { base = 190.0, troubles = [{ kind = "job", cpu = 0.3, droplet = "base" }] }
    "#;
    let site = Site::unconfigured(Scenario::parse(text, "test").unwrap());
    site.configure(NAMES);

    site.run("backtest --targets 80 -o text", 0).says("so it is overloaded first");
    let report = site.run("backtest --targets 80 -o json", 0).document;
    assert!(report["actual"]["overloaded_s"].as_u64().unwrap() > 10_000, "{report}");
    assert_eq!(report["results"][0]["outcome"]["overloaded_s"], 0, "{report}");
}

#[test]
fn ssh_chooses_the_droplet_that_status_names() {
    let site = site(scenario(3, 0.4), 60, |world, _| {
        let newest = world.droplets().map(|droplet| droplet.id).max().unwrap();
        world.toggle_runaway(newest);
    });

    site.run("status -o text", 0).says("web003 ").says("runaway program");
    site.run("ssh --dry-run -o text", 0).says("web003, the least healthy droplet: CPU");
}

#[test]
fn status_doctor_and_ssh_name_the_droplet_that_only_answers_errors() {
    let site = site(scenario(3, 0.4), 60, |world, _| {
        let newest = world.droplets().map(|droplet| droplet.id).max().unwrap();
        world.set_errors(newest, true);
    });

    site.run("status -o text", 0).says("web003 may be failing");
    site.run("doctor -o text", 1).says("web003 may be failing");
    site.run("ssh --dry-run -o text", 0).says("Connecting to web003");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_learned_limit_counts_in_status_plans_and_backtests() {
    let site = site(scenario(2, 0.4), 60, |_, _| {});
    let backtest = || site.run("backtest --targets 60 --capacity 100 -o json", 0).document;
    let hours =
        |report: &serde_json::Value| report["results"][0]["outcome"]["droplet_hours"].as_f64();
    let without_limit = backtest();

    site.api.store_limit();
    let report = backtest();
    assert_eq!(report["capacity"]["requests_per_second"], 100.0);
    assert_eq!(report["capacity"]["learned_limit"], 45.0);
    assert!(hours(&report) > hours(&without_limit), "{report}");
    site.run("backtest -o text", 0).says("can handle 45/s by the learned limit");

    assert_eq!(site.run("status -o json", 0).document["capacity"]["fullAt"], 135);
    site.run("scale 2 --dry-run -o text", 0).says("2 droplets can take about 90/s");
}

#[test]
fn every_plan_that_takes_a_droplet_out_warns_of_a_learned_limit() {
    let commands = ["reboot --all", "reboot web001", "detach web001", "run --rolling -- true"];
    for command in sample(4, commands) {
        for (load, is_too_much) in [(0.4, true), (0.2, false)] {
            let site = site(scenario(2, load), 60, |_, _| {});
            site.api.store_limit();
            let output = site.command(&format!("--dry-run -o text {command}")).output().unwrap();

            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            assert!(output.status.success(), "{command}: {text}");
            assert_eq!(text.contains("can take about 90/s"), is_too_much, "{command}: {text}");
        }
    }
}
