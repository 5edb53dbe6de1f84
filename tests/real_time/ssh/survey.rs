//! How `init` and `doctor` treat a survey. The droplets answer with prepared facts.

use std::time::Duration;

use dropscale::simulator::Scenario;
use serde_json::Value;

use super::fleet::Fleet;
use crate::commands::type_into;

const UNPREPARED: &str = include_str!("../../surveys/unprepared.txt");

/// Replaces the program that starts the script.
fn answer(fleet: &Fleet, droplet: &str, facts: &str) {
    fleet.write_program(&format!("{droplet}/timeout"), &format!("echo '{facts}'"));
}

fn unprepared_droplet() -> Fleet {
    let mut scenario =
        Scenario::parse(include_str!("../../../assets/scenarios/plain.toml"), "plain").unwrap();
    scenario.snapshot.time = Duration::ZERO;
    scenario.load_balancer.starts_in = Duration::ZERO;
    scenario.load_balancer.healthy_after = Duration::ZERO;
    scenario.metrics.step = Duration::from_secs(1);

    let fleet = Fleet::of(&scenario);
    fleet.write("config.toml", &format!("ssh_user = '{}'\n", Fleet::user()));
    answer(&fleet, "web-1", UNPREPARED);
    fleet
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn a_script_gets_warnings_and_succeeds() {
    let fleet = unprepared_droplet();
    for flag in ["--dry-run", "--yes"] {
        assert!(fleet.api.is_unchanged());
        let (code, out, err) = fleet.run(&["init", "--ssh", flag, "-o", "json"]);
        assert!(code == 0 && err.contains("warning: web-1: PostgreSQL runs here"), "{err}");

        let document: Value = serde_json::from_str(&out).unwrap();
        assert_eq!(document["survey"]["findings"][1]["link"], "docs/preparing.md#https");
        assert_ne!(document["success"], false);
        assert!(!out.contains("is ready"), "{out}");
    }
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn a_finding_makes_stopping_the_default() {
    let fleet = unprepared_droplet();
    let (code, shown) = type_into(&fleet.command(&["init", "--ssh"]), "\n\n\n");
    assert!(code == 3 && shown.contains("Continue anyway? [y/N]"), "{shown}");
    assert!(fleet.api.is_unchanged());
    assert_eq!(fleet.count_connections("web-1"), 1);
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn a_missing_login_is_named() {
    let fleet = unprepared_droplet();
    let (_, shown) = type_into(&fleet.command(&["init", "--dry-run"]), "\n\n\n\n");
    assert!(shown.contains("doctor --ssh") && !shown.contains("Log in to"), "{shown}");
    assert_eq!(fleet.count_connections("web-1"), 0);

    fleet.refuse_key("web-1");
    let (code, _, err) = fleet.run(&["init", "--ssh", "--dry-run"]);
    assert!(code == 0 && err.contains("the survey could not run: permission denied"), "{err}");
    assert_eq!(fleet.count_connections("web-1"), 1);
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn the_doctor_surveys_the_base_droplet_and_one_clone() {
    let fleet = Fleet::start(2);
    answer(&fleet, "base", UNPREPARED);
    for clone in ["web001", "web002"] {
        answer(&fleet, clone, "user 0\nfiles 2 2 other 0 /srv/\x1b[2Jledger\ndone files");
    }

    let (code_without_login, out, _) = fleet.run(&["doctor"]);
    assert!(out.contains("base was not checked from the inside"), "{out}");

    let (code, out, _) = fleet.run(&["doctor", "--ssh"]);
    assert_eq!(code, code_without_login, "{out}");
    assert!(out.contains("ledger got 2 files since the clone was created"), "{out}");
    assert!(
        out.contains("The survey has 3 findings")
            && !out.contains("No problems")
            && !out.contains('\x1b')
    );
    assert_eq!(fleet.count_connections("base"), 1);
    assert_eq!(fleet.count_connections("web001") + fleet.count_connections("web002"), 1);
}
