//! `replace`, and what a series does about a cluster that has no droplet to spare.

use std::process::Stdio;
use std::sync::mpsc;

use dropscale::simulator::{ApiError, ApiFault, Call};
use serde_json::json;

use super::{AMPLE_TIME, in_terminal, program, quick, quick_config, run};
use crate::deploy::site::Site;
use crate::poll;
use crate::simulated_api::Api;
use crate::support::sample::sample;

const HOLD: &str = "dropscale-series:";

/// Runs the program with these settings of the cluster, and samples that follow each other quickly.
pub(super) fn with_settings(
    api: &Api,
    settings: &str,
    arguments: &[&str],
) -> (i32, serde_json::Value, String) {
    let home = tempfile::tempdir().unwrap();
    let path = config(home.path(), settings);
    run(&api.url, &[&["--config", &path], arguments].concat())
}

fn config(home: &std::path::Path, settings: &str) -> String {
    let path = quick_config(home, AMPLE_TIME);
    let timing = "[clusters.web.timing]\n";
    let quick_samples = "metrics_step = '1s'\nmetrics_window = '2s'\n";
    let text = std::fs::read_to_string(&path).unwrap();
    let text = text.replace(timing, &format!("{settings}\n{timing}{quick_samples}"));
    std::fs::write(&path, text).unwrap();
    path
}

#[test]
fn replace_adds_a_clone_and_then_removes_the_named_one() {
    let api = Api::new(1, 0.25);
    let (code, planned, err) = quick(&api, &["replace", "web001", "--dry-run"]);
    let plan = &planned["plan"];
    assert_eq!(
        (code, &plan["name"], &plan["new_name"], &plan["removes_first"], &plan["count_after"]),
        (0, &json!("web001"), &json!("web002"), &json!(false), &json!(2)),
        "{planned} {err}"
    );
    assert!(api.is_unchanged());

    let (code, document, err) = with_settings(&api, "", &["replace", "web001", "--yes"]);
    assert_eq!((code, &document["msg"]), (0, &json!("web001 was replaced by web002")), "{err}");
    let kinds = [0, 1].map(|index| &document["operations"][index]["kind"]);
    assert_eq!(kinds, ["up", "down"]);
    assert_eq!((api.droplets(), api.tags("base", HOLD).len()), (api.members(), 0));
    assert_eq!(api.members(), ["base", "web002"]);
}

#[test]
fn replace_changes_nothing_unless_it_is_confirmed_and_possible() {
    let api = Api::new(3, 0.25);
    api.tag("web002", "dropscale:protect");
    let guest = api.id("web003");
    api.world.with(|world| world.untag_droplet("dropscale:clone:web:web", guest).unwrap());

    for (line, expected, why) in [
        ("base --yes", 3, "it is the base droplet"),
        ("web002 --yes", 3, "it is protected"),
        ("web003 --yes", 3, "dropscale did not create it"),
        ("web077 --yes", 2, "web077"),
        ("web001", 3, "Pass --yes"),
        ("web001 --yes --read-only", 3, "--read-only"),
    ] {
        let arguments: Vec<&str> = ["replace"].into_iter().chain(line.split(' ')).collect();
        let (code, document, _) = quick(&api, &arguments);
        assert!(code == expected && document.to_string().contains(why), "{line}: {document}");
    }
    assert!(api.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn without_room_replace_says_that_it_removes_first() {
    let api = Api::new(2, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = config(home.path(), "max = 3");
    let (code, shown) = in_terminal(&api.url, &["--config", &path, "replace", "web001"], "y\n");
    assert!(code == 0 && shown.contains("web001 is removed first"), "{shown}");
    assert!(shown.contains("web001 was replaced by web003"), "{shown}");
    assert_eq!(api.members(), ["base", "web002", "web003"]);
}

#[test]
fn the_named_clone_stays_if_the_addition_fails() {
    let api = Api::new(1, 0.25);
    let fault = |call: &Call| match (call.method, call.path.as_str()) {
        ("POST", "/v2/droplets") => ApiFault::Error(ApiError::new(422, "no")),
        _ => ApiFault::None,
    };
    api.world.with(|world| world.inject(fault));
    let (code, document, _) = quick(&api, &["replace", "web001", "--yes"]);
    assert!(
        code == 1 && document["msg"].to_string().contains("web001 was not removed"),
        "{document}"
    );
    assert_eq!((api.members().len(), &document["removed"]), (2, &json!(null)));
}

#[test]
fn a_kill_between_the_steps_of_replace_leaves_both_clones_serving() {
    let api = Api::new(1, 0.25);
    let (sender, unlocked) = mpsc::channel();
    let mut has_added = false;
    // From the end of the addition on, the API answers nothing, so that the removal cannot start.
    let fault = move |call: &Call| {
        if has_added {
            _ = sender.send(());
            return ApiFault::Error(ApiError::new(503, "later"));
        }
        has_added = call.method == "DELETE" && call.path.contains("claim");
        ApiFault::None
    };
    api.world.with(|world| world.inject(fault));

    let home = tempfile::tempdir().unwrap();
    let path = config(home.path(), "");
    let mut command =
        program(home.path(), &api.url, &["--config", &path, "replace", "web001", "-y"]);
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    unlocked.recv_timeout(poll::PATIENCE).unwrap();
    child.kill().unwrap();
    child.wait().unwrap();
    api.world.with(|world| world.inject(|_| ApiFault::None));

    assert_eq!(api.members(), ["base", "web001", "web002"]);
    assert_eq!(api.tags("base", HOLD).len(), 1);
    let (code, document, err) = quick(&api, &["down", "web001", "--yes"]);
    assert!(code == 0 && !err.contains("unfinished"), "{document} {err}");
}

#[test]
fn status_says_why_nothing_scales_down_during_a_series() {
    let api = Api::new(2, 0.05);
    let thresholds = "scale_up = { cpu = 70 }\nscale_down = { cpu = 30 }";
    assert_eq!(with_settings(&api, thresholds, &["status"]).1["scaleDown"], true);

    let until = jiff::Timestamp::now().as_second() + 280;
    api.tag("base", &format!("{HOLD}web:{until}:aa:bastion"));
    let (_, status, _) = with_settings(&api, thresholds, &["status"]);
    let recommendation = status["recommendation"].as_str().unwrap();
    assert!(
        recommendation.starts_with("no change: nothing scales down while a command works"),
        "{status}"
    );
    assert_eq!(with_settings(&api, thresholds, &["auto"]).0, 0);
    assert_eq!(api.members().len(), 3);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_series_warns_from_90_percent_and_stops_from_100_but_a_single_droplet_only_warns() {
    let tight = Api::new(2, 0.63);
    let (_, planned, _) = quick(&tight, &["reboot", "--all", "--dry-run"]);
    let warnings = planned["plan"]["warnings"].as_array().unwrap();
    assert!(warnings.len() == 1 && warnings[0].to_string().contains("may get slow"), "{planned}");

    let api = Api::new(1, 0.59);
    let (code, document, _) = quick(&api, &["reboot", "--all", "--yes"]);
    assert!(code == 1 && document["msg"].to_string().contains("`dropscale up"), "{document}");
    assert!(api.is_unchanged());

    for command in ["reboot", "detach", "down"] {
        let (code, planned, _) = quick(&api, &[command, "web001", "--dry-run"]);
        assert!(code == 0 && planned.to_string().contains("overloaded"), "{planned}");
    }
    let (code, document, err) = quick(&api, &["reboot", "web001", "--yes"]);
    assert!(code == 0 && err.contains("equests may fail"), "{document} {err}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn on_a_terminal_a_series_offers_the_clone_that_it_lacks() {
    let cases = [(0.59, "", "too busy"), (0.1, "min = 2", "minimum of 2")];
    for (load, settings, reason) in sample(2, cases) {
        let api = Api::new(1, load);
        let home = tempfile::tempdir().unwrap();
        let path = config(home.path(), settings);
        let arguments = ["--config", &path, "reboot", "--all"];

        let (code, shown) = in_terminal(&api.url, &arguments, "n\n");
        assert!(code == 3 && shown.contains(reason) && api.is_unchanged(), "{shown}");
        assert!(shown.contains("Add 1 clone first, and then reboot 2 droplets? [y/N]"), "{shown}");

        let (code, shown) = in_terminal(&api.url, &arguments, "y\n");
        assert!(code == 0 && shown.contains("Rebooted: web001, base"), "{shown}");
        assert_eq!((api.members().len(), api.tags("base", HOLD).len()), (3, 0));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_a_person_can_replace_a_clone_that_was_taken_out() {
    let site = Site::new(2, "");
    site.run("detach web001 --yes", 0);
    site.run("status", 0).says("or delete it with `dropscale replace");
    site.run("down web001 --yes", 3).says("To delete it, run `dropscale replace");
    site.run("replace web001 --yes", 3).says("it is protected").says("in a terminal");

    site.run("limits --min 3 --until 1h --yes", 0);
    site.in_terminal("replace web001", "y\nn\n");
    assert_eq!(site.api.droplets(), ["base", "web001", "web002"]);
    site.in_terminal("replace web001", "y\ny\n");
    assert_eq!(site.api.droplets(), ["base", "web002", "web003"]);
}

#[test]
fn the_maximum_names_the_droplet_that_was_taken_out() {
    let site = Site::new(2, "max = 3");
    site.run("detach web001 --yes", 0);
    site.run("up --yes", 3).says("web001 takes up room although it was taken out");
}

#[test]
fn the_line_that_goes_on_reaches_standard_error_only_if_the_output_is_closed() {
    for is_closed in [true, false] {
        let site = Site::new(2, "");
        let mut running = super::temporary_clone::start_rolling(&site, "-- false");
        if is_closed {
            running.close_output();
        }
        let ended = running.end();
        let lines = ended.text.matches("To go on, run `dropscale run --rolling").count();
        assert_eq!((ended.code, lines), (Some(1), 1), "{}", ended.text);
    }
}
