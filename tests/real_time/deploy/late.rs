//! The real program on an API whose reads show changes late. Each command starts as soon as the one
//! before has ended.

use std::time::Duration;

use dropscale::simulator::{Flaw, Scenario};
use rustix::process::{Pid, Signal, kill_process};

use super::site::{NAMES, Site, TIMING};
use crate::simulated_api::scenario;

fn account(clones: u32, lag: Duration) -> Scenario {
    let mut account = scenario(clones, 0.4);
    (account.snapshot.time, account.consistency.lag) = (Duration::ZERO, lag);
    account
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_cluster_is_set_up_scaled_and_released() {
    let mut account = account(0, Duration::from_millis(500));
    (account.cluster.plain, account.cluster.base) = (true, "web-1".to_owned());
    let site = Site::unconfigured(account);
    site.run("init --yes", 0);
    site.configure(TIMING);
    site.api.world.with(|world| world.add_snapshot("bad", Flaw::Errors));
    site.run("up --yes", 0).says("web001 is serving");
    site.run("deploy --yes", 0).says("runs on all clones");
    let good = site.versions();
    site.run("deploy bad --yes", 1).says("server errors");
    assert!(site.versions() == good && good[0].starts_with("web-20"), "{:?}", site.versions());
    site.run("down --yes", 0).says("was removed");
    assert_eq!(site.api.droplets(), ["web-1"]);
    site.run("limits --min 2 --until 1h", 0);
    // `down` has started a cooldown.
    site.api.world.with(|world| {
        let cooldown_tags: Vec<String> =
            world.tags().iter().map(|(tag, _)| (*tag).to_owned()).collect();
        cooldown_tags
            .iter()
            .filter(|tag| tag.starts_with("scaling-"))
            .for_each(|tag| world.delete_tag(tag).unwrap());
    });
    site.run("pause 1h", 0);
    site.run("resume", 0).says("no longer paused");
    site.run("auto", 0).says("is serving");
    assert_eq!((site.api.members(), site.versions()), (site.api.droplets(), good));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_next_command_sees_a_change() {
    let site = Site::of(account(1, Duration::from_secs(1)), "");
    site.run("pause 1h", 0);
    site.run("resume", 0).says("no longer paused");
    site.run("limits --max 7 --until 1h", 0);
    assert_eq!(site.run("limits", 0).document["max"], 7);
    for line in ["scale 4 --yes", "scale 3 --yes", "detach web001 --yes", "attach web001 --yes"] {
        site.run(line, 0);
    }
    assert_eq!((site.api.members().len(), site.api.droplets().len()), (3, 3));
    assert_eq!(site.api.tags("web001", "dropscale"), ["dropscale:clone:web:web"]);
    assert_eq!(site.api.tags("base", "dropscale:pause"), [""; 0]);
}

#[test]
fn a_change_that_does_not_show_is_named() {
    let site = Site::unconfigured(account(1, Duration::from_secs(50)));
    site.configure(&format!("{NAMES}{TIMING}attach = '3s'\n"));
    site.run("pause 1h", 0)
        .says("written, but not visible yet: droplet")
        .says("got the tag dropscale:pause:web:");
}

#[test]
fn a_signal_ends_the_wait_for_a_change() {
    let site = Site::of(account(1, Duration::from_secs(50)), "");
    let mut pause = site.start("pause 1h");
    pause.wait_for("Waiting until DigitalOcean shows the change");
    kill_process(Pid::from_child(&pause.child), Signal::INT).unwrap();
    let ended = pause.end();
    assert_eq!(ended.says("may not see").code, Some(0));
    assert_eq!(site.api.tags("base", "dropscale:pause").len(), 1);
}
