//! The commands name a base droplet that is busy alone.

use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::SharedWorld;

use super::program;
use crate::common::NAMES;
use crate::simulated_api::{Api, SkippingClock, scenario};

#[test]
fn a_busy_base_droplet_is_named_and_adds_no_clone() {
    let past = Duration::from_secs(1800);
    let clock = SkippingClock::late_by(past);
    let mut scenario = scenario(1, 0.03);
    scenario.metrics.step = Duration::from_secs(120);
    let api =
        Api::serve(SharedWorld::new(&scenario, 1, Arc::<SkippingClock>::clone(&clock)).unwrap());
    let base = api.id("base");
    api.world.with(|world| world.toggle_runaway(base));
    clock.skip(past);

    let home = tempfile::tempdir().unwrap();
    let path = home.path().join("config.toml");
    std::fs::write(&path, NAMES.replace("scale_up = { load = 90.0 }", "max = 5\ntarget.cpu = 30"))
        .unwrap();
    let run = |command, format| {
        let arguments = [command, "-o", format, "--config", path.to_str().unwrap()];
        String::from_utf8(program(home.path(), &api.url, &arguments).output().unwrap().stdout)
            .unwrap()
    };

    for (command, format) in [("status", "text"), ("status", "json"), ("doctor", "json")] {
        let output = run(command, format);
        assert!(output.contains("so your domain may still point at it"), "{output}");
        assert!(output.contains("the domain at the load balancer"), "{output}");
    }
    let output = run("auto", "text");
    assert!(output.contains("Blocked: only the base droplet is busy"), "{output}");
    assert_eq!(api.droplets().len(), 2);
}
