//! How `init` and `doctor` treat a survey. The droplets answer with prepared facts.

use std::fs;
use std::time::Duration;

use dropscale::simulator::{Flaw, Scenario};
use serde_json::Value;

use super::fleet::Fleet;
use crate::commands::type_into;
use crate::remote_api::RemoteApi;

const UNPREPARED: &str = include_str!("../../scripts/surveys/unprepared.txt");
const STATELESS: &str = include_str!("../../scripts/surveys/stateless.txt");
const PRIVATE_PAGE: &str = "site 1 default\nsite-rule 1 private-page /etc/nginx/nginx.conf";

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
#[ignore = "needs Linux and sshd"]
fn a_script_stops_for_a_database_uploads_or_an_open_page() {
    let fleet = unprepared_droplet();
    for (facts, evidence) in [
        ("sqlite /var/www/shop/shop.db", "shop.db is an SQLite database"),
        ("files 3 3 other 33 /var/www/shop/uploads", "uploads got 3 files"),
        (PRIVATE_PAGE, "limits a page to the private network"),
    ] {
        answer(&fleet, "web-1", &format!("{STATELESS}{facts}"));
        let (code, _, err) = fleet.run(&["init", "--ssh", "--yes"]);
        let refusal = err.split_once("is not ready to be cloned").unwrap_or_default().1;
        assert!(
            code == 3 && refusal.contains(evidence) && refusal.contains("--ssh=false"),
            "{err}"
        );
        assert!(fleet.api.is_unchanged());
    }

    let logins = fleet.count_connections("web-1");
    let (code, _, err) = fleet.run(&["init", "--ssh", "--sudo", "--yes", "--ssh=false"]);
    assert_eq!((code, fleet.count_connections("web-1")), (0, logins), "{err}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_dry_run_shows_the_whole_survey_and_says_that_init_would_stop() {
    let fleet = unprepared_droplet();
    let (code, out, err) = fleet.run(&["init", "--ssh", "--dry-run", "-o", "json"]);
    assert!(code == 0 && err.contains("warning: web-1: PostgreSQL runs here"), "{err}");
    assert!(err.contains("without --dry-run, this would stop"), "{err}");

    let document: Value = serde_json::from_str(&out).unwrap();
    assert_eq!(document["survey"]["findings"][1]["link"], "docs/preparing.md#https");
    assert!(fleet.api.is_unchanged());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn other_findings_only_warn_a_script() {
    let fleet = unprepared_droplet();
    answer(&fleet, "web-1", &format!("{STATELESS}files 3 3 session 33 /var/lib/php/sessions"));
    let (code, out, err) = fleet.run(&["init", "--ssh", "--yes", "-o", "json"]);
    assert!(code == 0 && err.contains("warning: web-1: /var/lib/php/sessions got"), "{err}");
    assert!(out.contains("The cluster web is set up"), "{out}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn yes_accepts_the_survey_unless_the_api_is_on_loopback() {
    let fleet = unprepared_droplet();
    let (code, _, err) = fleet.run(&["init", "--yes", "--dry-run"]);
    assert_eq!((code, fleet.count_connections("web-1")), (0, 0), "{err}");

    let remote = RemoteApi::before(&fleet.api);
    let init = |flags: &[&str]| {
        let output = remote.direct(fleet.command(&["init", "--yes"]).args(flags)).output().unwrap();
        (output.status.code().unwrap(), String::from_utf8(output.stderr).unwrap())
    };
    let (code, err) = init(&["--ssh=false", "--dry-run"]);
    assert_eq!((code, fleet.count_connections("web-1")), (0, 0), "{err}");

    let (code, err) = init(&[]);
    assert!(code == 3 && err.contains("not ready to be cloned: PostgreSQL runs here"), "{err}");
    assert!(fleet.api.is_unchanged());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_refused_login_stops_a_script() {
    let fleet = unprepared_droplet();
    fleet.refuse_key("web-1");
    let remote = RemoteApi::before(&fleet.api);
    let output = remote.direct(&mut fleet.command(&["init", "--yes"])).output().unwrap();

    let err = String::from_utf8(output.stderr).unwrap();
    assert!(output.status.code() == Some(3) && err.contains("pass --ssh=false"), "{err}");
    assert!(fleet.api.is_unchanged());
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_fails_for_a_database_that_is_written_on_a_clone_or_an_open_page() {
    let fleet = Fleet::start(1);
    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &config.replace("max = 30", "max = 5"));
    let database = "sqlite /var/www/shop/shop.db";
    for (on_base, on_clone, expected) in
        [(database, "", 0), (database, database, 1), (PRIVATE_PAGE, "", 1)]
    {
        answer(&fleet, "base", &format!("{STATELESS}{on_base}"));
        answer(&fleet, "web001", &format!("user 0\n{on_clone}\ndone files"));
        let (code, out, _) = fleet.run(&["doctor", "--ssh", "-o", "json"]);
        let document: Value = serde_json::from_str(&out).unwrap();
        assert_eq!((code, &document["success"]), (expected, &(expected == 0).into()), "{out}");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_finding_makes_stopping_the_default() {
    let fleet = unprepared_droplet();
    let (code, shown) = type_into(&fleet.command(&["init", "--ssh"]), "\n\n\n");
    assert!(code == 3 && shown.contains("Continue anyway? [y/N]"), "{shown}");
    assert!(fleet.api.is_unchanged());
    assert_eq!(fleet.count_connections("web-1"), 1);
}

#[test]
#[ignore = "needs Linux and sshd"]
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
#[ignore = "needs Linux and sshd"]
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

/// Returns a cluster whose base droplet reports newer code, if the script is asked to compare.
fn cluster_after_a_pull() -> Fleet {
    let fleet = Fleet::start(0);
    // The eighth argument is the time of the snapshot.
    let changes = r#"[ "$8" = - ] || echo 'changed 2 /var/www/shop'"#;
    fleet.write_program("base/timeout", &format!("echo '{UNPREPARED}'; {changes}"));
    fleet
}

fn reports_the_pull(fleet: &Fleet) -> bool {
    let (_, out, _) = fleet.run(&["doctor", "--ssh"]);
    assert!(out.contains("PostgreSQL runs here"), "{out}");
    out.contains("2 files of code in /var/www/shop changed after the snapshot")
}

#[test]
#[ignore = "needs Linux and sshd"]
fn newer_code_is_reported_unless_a_hook_fetches_it() {
    let fleet = cluster_after_a_pull();
    assert!(reports_the_pull(&fleet));

    let config = fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", &format!("{config}\nclone.prepare = '/bin/true'"));
    assert!(!reports_the_pull(&fleet));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn newer_code_is_compared_with_the_last_release_if_that_came_from_the_base_droplet() {
    let fleet = cluster_after_a_pull();
    let own = fleet.api.world.with(|world| world.add_snapshot("own", Flaw::None));
    let built = fleet.api.world.with(|world| world.add_built_image("built", Flaw::None));

    for (number, state, in_use, other, is_reported) in [
        (1, "accepted", own, built, true),
        (2, "accepted", built, own, false),
        (3, "rejected", built, own, true),
        (4, "rejected", own, built, false),
    ] {
        let versions = format!("{in_use}:s-1vcpu-2gb:{other}:s-1vcpu-2gb");
        fleet.api.tag("base", &format!("dropscale-release:web:{number}:{state}:{versions}"));
        assert_eq!(reports_the_pull(&fleet), is_reported, "release {number}");
    }
}

/// Lets a droplet treat the login as a user whose sudo runs this script. Each call is recorded.
fn install_sudo(fleet: &Fleet, droplet: &str, script: &str) {
    fleet.write_program(&format!("{droplet}/id"), "echo ${USER_ID:-1000}");
    fleet.write_program(&format!("{droplet}/timeout"), "echo user $(id -u)");
    fleet.write(&format!("{droplet}/sudo_calls"), "");
    fleet.write_program(
        &format!("{droplet}/sudo"),
        &format!("printf '%s\\n' $1 >> ~/sudo_calls; {script}"),
    );
}

fn sudo_calls(fleet: &Fleet, droplet: &str) -> String {
    fs::read_to_string(fleet.path(&format!("{droplet}/sudo_calls"))).unwrap()
}

const PERMITTING_SUDO: &str = "shift; USER_ID=0 exec \"$@\"";

#[test]
#[ignore = "needs Linux and sshd"]
fn sudo_only_runs_with_its_flag_and_never_for_root() {
    let fleet = unprepared_droplet();
    install_sudo(&fleet, "web-1", PERMITTING_SUDO);
    let (code, _, err) = fleet.run(&["init", "--ssh", "--dry-run"]);
    assert!(code == 0 && err.contains("Pass --sudo"), "{err}");
    assert_eq!(sudo_calls(&fleet, "web-1"), "");

    for user_id in [1000, 0] {
        fleet.write_program("web-1/id", &format!("echo ${{USER_ID:-{user_id}}}"));
        let (code, _, err) = fleet.run(&["init", "--sudo", "--dry-run"]);
        assert!(code == 0 && !err.contains("only root") && !err.contains("a login"), "{err}");
        assert_eq!(sudo_calls(&fleet, "web-1"), "-n\n");
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn a_sudo_that_wants_a_password_is_named_and_leaves_the_survey_of_a_user() {
    let fleet = unprepared_droplet();
    install_sudo(&fleet, "web-1", "echo 'sudo: a password is required' >&2; exit 1");
    let (code, out, err) = fleet.run(&["init", "--sudo", "--dry-run", "-o", "json"]);
    assert_eq!(code, 0, "{err}");

    let document: Value = serde_json::from_str(&out).unwrap();
    let gap = &document["survey"]["not_checked"][0];
    assert!(gap["reason"].to_string().contains("(sudo: a password is required)"), "{document}");
    assert!(gap["remedy"].to_string().contains("NOPASSWD") && gap["topics"][0] == "data", "{gap}");
    assert_eq!(
        (sudo_calls(&fleet, "web-1").as_str(), fleet.count_connections("web-1")),
        ("-n\n", 1)
    );
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_uses_sudo_on_both_droplets() {
    let fleet = Fleet::start(1);
    for droplet in ["base", "web001"] {
        install_sudo(&fleet, droplet, PERMITTING_SUDO);
    }
    for (flag, calls) in [("--ssh", ""), ("--sudo", "-n\n")] {
        let (_, out, _) = fleet.run(&["doctor", flag]);
        assert_eq!(out.contains("only root sees"), calls.is_empty(), "{out}");
        assert_eq!([sudo_calls(&fleet, "base"), sudo_calls(&fleet, "web001")], [calls; 2]);
    }
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_user_that_an_image_asks_for_is_proposed() {
    let greeting = r#"command="echo 'Please login as the user \"fedora\" rather than the user \"root\".';echo;exit 142" "#;
    let fleet = unprepared_droplet();
    fleet.restrict_key("web-1", greeting);
    let (code, _, err) = fleet.run(&["init", "--sudo", "--dry-run"]);
    assert!(code == 0 && err.contains("pass `--ssh-user fedora --sudo`"), "{err}");

    let fleet = Fleet::start(0);
    fleet.restrict_key("base", greeting);
    let (_, out, _) = fleet.run(&["doctor", "--ssh"]);
    assert!(out.contains("set `ssh_user = \"fedora\"`"), "{out}");
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_flag_chooses_the_user_and_a_refused_login_is_not_repeated() {
    let fleet = unprepared_droplet();
    fleet.write("config.toml", "ssh_user = 'no-such-user'\n");
    fleet.refuse_once("web-1");
    let (_, _, err) = fleet.run(&["init", "--sudo", "--ssh-user", "root", "--dry-run"]);
    assert!(err.contains("If root may not log in, pass `--ssh-user NAME --sudo`"), "{err}");
    assert_eq!(fleet.count_connections("web-1"), 1);

    let (_, _, err) = fleet.run(&["init", "--ssh", "--ssh-user", &Fleet::user(), "--dry-run"]);
    assert!(err.contains("PostgreSQL runs here"), "{err}");
}

const CONNECTED: &str = "user 0\nconnections 10.116.0.9 5432 5";
const THROTTLED: &str = "site 1 default\nsite-limit-error 1 limit_req /etc/nginx/nginx.conf";

#[test]
#[ignore = "needs Linux and sshd"]
fn init_notes_the_database_connections_of_the_chosen_maximum() {
    let fleet = unprepared_droplet();
    answer(&fleet, "web-1", CONNECTED);
    let (code, out, err) = fleet.run(&["init", "--ssh", "--max", "6", "--dry-run", "-o", "json"]);
    assert!(code == 0 && err.contains("the maximum of 6 droplets would open about 30"), "{err}");

    let survey = &serde_json::from_str::<Value>(&out).unwrap()["survey"];
    assert_eq!(survey["notes"][0]["link"], "docs/preparing.md#database-connections");
    assert_eq!(survey["findings"], serde_json::json!([]));
}

#[test]
#[ignore = "needs Linux and sshd"]
fn the_doctor_notes_connections_and_rate_limits_once_and_keeps_its_exit_code() {
    let fleet = Fleet::start(1);
    for droplet in ["base", "web001"] {
        answer(&fleet, droplet, &format!("{CONNECTED}\n{THROTTLED}"));
    }
    let (code_without_login, ..) = fleet.run(&["doctor"]);
    let (code, out, _) = fleet.run(&["doctor", "--ssh"]);
    assert_eq!(code, code_without_login, "{out}");
    assert_eq!(out.matches("found 5 connections to PostgreSQL").count(), 1, "{out}");
    assert_eq!(out.matches("limit_req_status 429").count(), 1, "{out}");
}
