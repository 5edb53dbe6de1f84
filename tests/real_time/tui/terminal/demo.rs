//! The demo, with its simulated cloud and worker.

use std::path::Path;
use std::process::Command;

use tempfile::{NamedTempFile, TempPath};

use super::pty::Pty;
use crate::launcher;
use crate::support::sample::sample;

/// Little traffic, and droplets that boot at once.
pub const QUICK: &str = r#"
description = "a quick one"
# Otherwise the first sample can be older than the first health check, and autoscaling adds droplets.
history = "1m"
load_balancer = { healthy_after = "200ms" }
boot = { time = "300ms", ready_after = "100ms", shutdown = "200ms" }
metrics = { step = "1s", lag = "0s" }
limits = { hour = 0, minute = 0 }
workload = { base = 20.0 }
"#;

/// Too much traffic for two droplets, and clones that are still booting when a test ends.
const OVERLOADED: &str = r#"
description = "a scale-up that lasts"
history = "1m"
boot = { time = "1h" }
metrics = { step = "1s", lag = "0s" }
limits = { hour = 0, minute = 0 }
workload = { base = 160.0 }
"#;

pub fn demo(arguments: &[&str]) -> Command {
    // The demo needs no home folder.
    let mut command = launcher::dropscale(Path::new("/nonexistent"));
    command.env("LANG", "C.UTF-8").arg("demo").args(arguments);
    command
}

fn start_with(arguments: &[&str]) -> Pty {
    Pty::run(&mut demo(arguments), (120, 36))
}

/// Starts the default demo. Its traffic changes every few seconds, so a test can only expect what
/// has happened before it opens.
fn start() -> Pty {
    start_with(&[])
}

/// Starts the demo with a scenario file, which lasts as long as the returned path.
fn start_scenario(scenario: &str, arguments: &[&str]) -> (Pty, TempPath) {
    let file = NamedTempFile::with_suffix(".toml").unwrap().into_temp_path();
    std::fs::write(&file, scenario).unwrap();
    let pty = start_with(&[&["--scenario", file.to_str().unwrap()], arguments].concat());
    (pty, file)
}

#[test]
fn a_clone_is_added_and_removed() {
    let (mut pty, _scenario) = start_scenario(QUICK, &[]);
    pty.expect_drawn();
    pty.expect("web001");
    // Autoscaling could change the cluster before the confirmation, which then has to be read
    // again.
    pty.keys("a");
    pty.expect("auto off");
    pty.keys("u");
    pty.expect("Add (y)");
    pty.keys("y");
    pty.expect_new_clone("web002");
    pty.keys("d");
    pty.expect("Deletes   web002");
    pty.keys("y");
    pty.expect("Removed web002");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

#[test]
fn one_key_releases_a_working_version_and_another_a_broken_one() {
    let versions = "versions = [{ name = 'web-v3', flaw = 'dead' }, { name = 'web-v2' }]";
    for (key, snapshot) in sample(2, [("v", "web-v2"), ("V", "web-v3")]) {
        let (mut pty, _scenario) = start_scenario(&format!("{QUICK}{versions}"), &[]);
        pty.expect("web001");
        pty.keys(key);
        pty.expect(&format!("Trying {snapshot}"));
    }
}

#[test]
fn the_demo_scales_by_itself_and_quitting_reports_what_is_unfinished() {
    let (mut pty, _scenario) = start_scenario(OVERLOADED, &[]);
    pty.expect("web-base");
    pty.expect("booting");
    pty.keys("q");
    pty.expect("Unfinished in web: ");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
}

/// A test in `prologue.rs` checks the whole page, in virtual time.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_default_demo_opens_with_the_recording_of_its_incident() {
    let mut pty = start();
    pty.expect("web-base");
    pty.press("e");
    // The filter finds the event however many have followed it.
    pty.keys("/final logs\r");
    pty.expect("Events matching");
    pty.expect("Removed web001");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_runaway_process_is_named_with_its_droplet() {
    // Five droplets at their target, so that autoscaling removes none.
    let steady = QUICK.replace("base = 20.0", "base = 260.0") + "cluster.clones = 4";
    let (mut pty, _scenario) = start_scenario(&steady, &[]);
    pty.expect("web004");
    pty.keys("jjjX");
    pty.expect("Started a runaway process on web003");
    pty.keys("p");
    pty.expect("! web003  convert");
    pty.keys("X");
    pty.wait_for("the end of the process", |pty| !pty.text().contains("convert"));
}

const OTHER_KEYS: &str = r#"
[clusters.web]
tag = "web"
base_droplet = "web-base"
snapshot = "web-snapshot"
clone_prefix = "web"
load_balancer = "web-lb"
[keys]
scale_up = "f2"
refresh = "u"
"#;

#[test]
fn the_keys_of_a_configuration_are_used_and_shown() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("config.toml");
    std::fs::write(&file, OTHER_KEYS).unwrap();
    let (mut pty, _scenario) = start_scenario(QUICK, &["--config", file.to_str().unwrap()]);
    pty.expect_drawn();
    pty.expect("f2 scale up");
    pty.expect("web001");
    pty.keys("u");
    pty.expect("Refreshing");
    pty.keys("\x1bOQ");
    pty.expect("Add (y)");
    pty.keys("n?");
    pty.expect("f2    Scale up");
    pty.keys("\x03");
    assert_eq!(pty.wait_for_end(), 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_plainest_terminal_gets_ascii_in_bold_and_reverse() {
    let mut pty = Pty::run(demo(&["--ascii"]).env("NO_COLOR", "1"), (120, 36));
    pty.expect("web001");
    pty.keys("u");
    pty.expect("Cancel");
    pty.keys("n?");
    pty.expect("Scale up");
    pty.keys("\x03");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    assert!(pty.is_ascii());
    let codes = pty.styles();
    assert!(codes.iter().all(|code| matches!(code, 0..=29)), "{codes:?}");
    assert!(codes.contains(&1) && codes.contains(&7), "{codes:?}");
}

#[test]
fn a_word_does_not_stop_autoscaling() {
    let (mut pty, _scenario) = start_scenario(QUICK, &[]);
    pty.expect("AUTO ON");
    pty.keys("what");
    pty.expect("That looked like text and changed nothing");
    pty.repaint();
    assert!(pty.text().contains("AUTO ON"), "{}", pty.text());
}

#[test]
fn an_outage_is_reported_and_the_last_data_stays() {
    let (mut pty, _scenario) = start_scenario(QUICK, &[]);
    pty.expect_drawn();
    pty.expect("base");
    pty.keys("!r");
    pty.expect("503");
    pty.expect("base");
    pty.keys("!r");
    pty.wait_for("the API to answer again", |pty| !pty.text().contains("No connection"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn autoscaling_is_paused_from_the_palette_during_an_operation() {
    let (mut pty, _scenario) = start_scenario(OVERLOADED, &[]);
    pty.expect("booting");
    pty.keys(":pause 2h\r");
    pty.expect("Pause (y)");
    pty.keys("y");
    pty.expect("AUTO PAUSED until");
}

/// Also returns its folder for temporary files.
fn start_night() -> (Pty, tempfile::TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let mut command = demo(&["--scenario", "night"]);
    command.env("TMPDIR", folder.path());
    (Pty::run(&mut command, (120, 36)), folder)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_night_shows_why_a_deleted_clone_failed_and_leaves_no_file() {
    let (mut pty, folder) = start_night();
    for text in ["│ web-base ", "✗", "│ convert ", "FINAL LOGS", "T final logs"] {
        pty.expect(text);
    }
    pty.expect("%: convert ran away");
    pty.keys("T");
    // Wait for the page, because the panel of the previous screen has the error at most times of day.
    pty.expect("Final logs of web001");
    pty.expect("no free worker");
    pty.keys("\x03");
    pty.wait_for_end();
    pty.assert_restored();
    assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_night_opens_while_it_is_loading_and_leaves_no_file_if_that_is_interrupted() {
    let (mut pty, folder) = start_night();
    let files = || std::fs::read_dir(folder.path()).unwrap().count();
    pty.wait_for("the first frame", |pty| pty.since(0).contains("Loading"));
    assert_eq!(files(), 1);

    pty.keys("\x03");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    assert_eq!(files(), 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_default_demo_runs_without_a_folder_for_its_recording() {
    let mut pty = Pty::run(demo(&[]).env("TMPDIR", "/nonexistent"), (120, 36));
    pty.expect("web001");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_logs_name_a_crawler_and_a_failing_droplet() {
    let (mut pty, _scenario) = start_scenario(QUICK, &[]);
    pty.expect("web001");
    pty.keys("W");
    pty.expect("A crawler has arrived");
    pty.keys("T");
    pty.expect("ExampleBot sends");
    pty.keys("m");
    pty.expect("only this");
    pty.keys("\x1b[D\x1b[D");
    pty.expect("take out");
    pty.keys("F");
    pty.expect("of its requests, the others 0%");
    pty.expect("D takes it out");

    // The event loop records what the logs show, and the incident reads it back.
    pty.keys("e");
    pty.expect("Most frequent in the logs: column \"discount\" does not exist");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_doctor_advises_the_palette_and_no_command_for_a_real_account() {
    let mut pty = Pty::run(&mut demo(&[]), (160, 50));
    pty.expect("web003");
    pty.keys("K");
    pty.expect(" is off");
    pty.keys(":doctor\r");
    pty.expect("the demo leaves this command out");
    let text = pty.text();
    assert!(text.contains(":power-on ") && !text.contains("`dropscale "), "{text}");
    assert!(!text.contains("snapshot delete"), "{text}");
}
