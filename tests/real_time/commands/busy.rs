//! `reboot`, `run --rolling` and `replace` while autoscaling, or somebody else, has the lock.

use std::time::Duration;

use dropscale::cloud::NewDroplet;
use dropscale::cluster::{Lock, Nonce, ScalerHeartbeat};
use jiff::Timestamp;
use rustix::process::Signal;

use crate::deploy::site::{Running, Site};
use crate::simulated_api::scenario;
use crate::support::sample::sample;
use crate::tui::terminal::pty::Pty;

const SERVICE: &str = "bastion";

const JOBS: [&str; 4] =
    ["run --rolling -- true", "reboot web001 --yes", "reboot --all --yes", "replace web001 --yes"];

/// Announces autoscaling on [`SERVICE`], and returns the tag of a lock that this machine holds.
fn lock_from(host: &str, site: &Site) -> String {
    let now = Timestamp::now();
    site.api.tag("base", &ScalerHeartbeat::new(now, true, (1, 10), SERVICE).tag("web"));
    let lock = Lock::new(now, Nonce::new(7)).with_host(host).tag("web");
    site.api.tag("base", &lock);
    lock
}

/// Starts a command while autoscaling has the lock, and returns it and the lock once it waits.
fn start_waiting(line: &str, site: &Site) -> (Running, String) {
    let lock = lock_from(SERVICE, site);
    let mut command = site.start(line);
    command.wait_for("Waiting for autoscaling on bastion");
    assert!(site.api.is_unchanged(), "{:?}", site.api.requests());
    (command, lock)
}

/// Ends the lock and autoscaling, so that no command leaves time for that.
fn unlock(lock: &str, site: &Site) {
    let mut tags = site.api.tags("base", "dropscale-seen:");
    tags.push(lock.to_owned());
    let base = site.api.id("base");
    site.api.world.with(|world| {
        for tag in &tags {
            world.untag_droplet(tag, base).unwrap();
        }
    });
}

/// Deletes a clone, and puts another one with the same name into service.
fn reuse_name(name: &str, site: &Site) {
    let id = site.api.id(name);
    site.api.world.with(|world| {
        let old = world.droplet(id).unwrap().clone();
        world.delete_by_hand(id);
        let new = NewDroplet {
            name: old.name,
            region: world.scenario().region.clone(),
            size: "s-1vcpu-1gb".to_owned(),
            image: old.image,
            tags: old.tags.into_iter().collect(),
            ..Default::default()
        };
        world.create_droplet(&new).unwrap();
    });
}

fn rebooted(site: &Site) -> Vec<u64> {
    site.api.world.with(|world| {
        let reboots = world.all_actions().filter(|action| action.kind == "reboot");
        let mut ids: Vec<u64> = reboots.map(|action| action.droplet).collect();
        ids.sort_unstable();
        ids
    })
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_reboot_and_a_replacement_start_once_autoscaling_is_done() {
    for (line, result) in [
        ("reboot web001 --yes", "web001 was rebooted"),
        ("replace web001 --yes", "web001 was replaced by web003"),
    ] {
        let site = Site::new(2, "");
        let (command, lock) = start_waiting(line, &site);
        unlock(&lock, &site);
        assert_eq!(command.end().says(result).code, Some(0));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_has_got_the_name_during_the_wait_is_left_alone() {
    for (line, code) in [
        ("reboot web002 --yes", 3),
        ("replace web002 --yes", 3),
        ("run --rolling --on web002 -- true", 0),
    ] {
        let site = Site::new(2, "");
        let gone = format!("web002 (id {}) was removed meanwhile", site.api.id("web002"));
        let (command, lock) = start_waiting(line, &site);
        reuse_name("web002", &site);
        unlock(&lock, &site);

        assert_eq!(command.end().says(&gone).code, Some(code), "{line}");
        assert!(site.api.is_unchanged(), "{line}: {:?}", site.api.requests());
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_series_only_reboots_the_droplets_from_before_the_wait() {
    for line in ["reboot --all --yes", "reboot web002 web001 base --yes"] {
        let site = Site::of(scenario(2, 0.1), "");
        let staying = ["base", "web001"].map(|name| site.api.id(name));
        let (command, lock) = start_waiting(line, &site);
        reuse_name("web002", &site);
        unlock(&lock, &site);

        let ended = command.end();
        assert_eq!(ended.says("web002 is gone").code, Some(0), "{line}: {}", ended.text);
        assert_eq!(rebooted(&site), staying, "{line}");
    }
}

#[test]
fn ctrl_c_ends_the_wait_and_leaves_nothing() {
    for line in sample(2, JOBS) {
        let site = Site::new(2, "");
        let (command, _) = start_waiting(line, &site);
        let ended = command.interrupt();
        assert_eq!(ended.code, Some(1), "{line}");
        assert_eq!(ended.document["error"], "interrupted, so nothing was changed", "{line}");
        assert!(site.api.is_unchanged());
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn ctrl_c_still_ends_the_question_after_the_wait() {
    let site = Site::new(2, "");
    let lock = lock_from(SERVICE, &site);
    let mut terminal = Pty::run(&mut site.command("reboot web001"), (120, 40));
    terminal.expect("Waiting for autoscaling");
    unlock(&lock, &site);
    terminal.expect("[y/N]");
    terminal.signal(Signal::INT);
    assert_eq!(terminal.wait_for_end(), 130);
    assert!(site.api.is_unchanged());
}

#[test]
fn a_command_that_cannot_change_anything_does_not_wait() {
    let site = Site::new(2, "");
    lock_from(SERVICE, &site);
    let cases = [
        ("reboot --all --dry-run", 0, "would wait"),
        ("reboot web001", 3, "Pass --yes"),
        ("reboot web001 --dry-run", 0, "would wait"),
        ("replace web001 --dry-run", 0, "would wait"),
        ("run --rolling --dry-run -- true", 0, "would wait"),
        ("replace web001 --yes --read-only", 3, "--read-only"),
    ];
    for (line, code, text) in sample(3, cases) {
        site.run(line, code).says(text);
    }
    assert!(site.api.is_unchanged());
}

#[test]
fn the_work_of_a_person_is_not_waited_for() {
    for line in sample(4, JOBS) {
        let site = Site::new(2, "");
        lock_from("laptop", &site);
        site.run(line, 3).says("laptop");

        let site = Site::new(2, "");
        lock_from(SERVICE, &site);
        site.api.tag("web002", "dropscale-rolling");
        assert!(!site.run(line, 3).text.contains("Waiting"), "{line}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_is_not_waited_for() {
    // The canary never boots, so the release cannot end before it is interrupted.
    let mut account = scenario(2, 0.4);
    account.boot.time = Duration::from_secs(3600);
    let site = Site::of(account, "");
    let mut release = site.start("deploy a --yes");
    release.wait_for("Release started");
    release.interrupt();

    lock_from(SERVICE, &site);
    for line in JOBS {
        assert!(!site.run(line, 3).text.contains("Waiting"), "{line}");
    }
}

#[test]
fn the_plan_of_a_series_gives_its_total_time() {
    let site = Site::new(2, "");
    let cases = [
        ("reboot --all --dry-run --output text", "about 10m."),
        ("run --rolling --dry-run --output text -- true", "about 10m, plus the command"),
        ("replace web001 --dry-run --output text", "Time: about "),
    ];
    for (line, time) in sample(3, cases) {
        site.run(line, 0).says(time);
    }
}
