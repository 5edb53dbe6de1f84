//! `dropscale deploy`.

use super::site::{Site, TIMING};
use crate::simulated_api::{changes, scenario};

#[test]
fn a_single_droplet_becomes_a_cluster_that_releases_a_version_and_goes_back() {
    let mut account = scenario(0, 0.4);
    (account.cluster.plain, account.cluster.base) = (true, "web-1".to_owned());
    let site = Site::unconfigured(account);
    site.run("init --yes", 0);
    site.configure(TIMING);
    site.run("up --yes", 0);
    let mut deploy = site.start("deploy --yes");
    deploy.wait_for("Taking a snapshot of web-1");
    let ended = deploy.end();
    assert_eq!(ended.says("runs on all clones").document["success"], true);
    assert!(matches!(&site.versions()[..], [new] if new.starts_with("web-20")), "{:?}", site.versions());
    site.run("deploy --undo --yes", 0).says("web-snapshot is in use again");
    assert_eq!(site.versions(), ["web-snapshot"]);
}

#[test]
fn the_same_version_again_changes_nothing_and_undo_leads_to_the_one_before() {
    let site = Site::new(1, "");
    site.run("deploy a --yes", 0);
    let before = changes(site.api.requests());
    site.run("deploy a --yes", 0).says("already");
    assert_eq!(changes(site.api.requests()), before);
    site.run("deploy --undo --yes", 0);
    assert_eq!(site.versions(), ["snap"]);
}

#[test]
fn only_snapshots_of_earlier_releases_are_named_for_deletion() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.add_snapshot("backup", dropscale::simulator::Flaw::None));
    for version in ["a", "b"] {
        let text = site.run(&format!("deploy {version} --yes"), 0).text;
        assert!(!text.contains("snapshot delete"), "{text}");
    }
    site.run("deploy --yes", 0).says("no longer needs these snapshots: a. ");
}

#[test]
fn a_signal_ends_the_command_and_says_how_to_go_on() {
    use rustix::process::{Pid, Signal, kill_process};
    for signal in [Signal::INT, Signal::TERM] {
        let site = Site::new(1, "");
        let mut deploy = site.start("deploy a --yes");
        deploy.wait_for("Starting");
        kill_process(Pid::from_child(&deploy.child), signal).unwrap();
        let ended = deploy.end();
        assert_eq!(ended.code, Some(1), "{}", ended.text);
        ended.says("`dropscale deploy --undo`").says("continue");
        assert!(site.versions().contains(&"snap".to_owned()));
    }
}

#[test]
fn a_size_beyond_the_spending_limit_is_refused_before_anything_is_written() {
    let site = Site::new(1, "max_monthly_cost = 40");
    for snapshot in ["", " a"] {
        site.run(&format!("deploy{snapshot} --size s-4vcpu-8gb --yes"), 3).says("spending limit of $40/mo");
    }
    assert!(site.api.is_unchanged());
}
