//! While the base droplet is retired, `--yes` lets a series add one clone to keep the minimum.

use std::fs;
use std::os::unix::fs::PermissionsExt;

use dropscale::simulator::{ApiError, ApiFault, Call};
use serde_json::json;

use super::series::with_settings;
use crate::deploy::site::{Running, Site};
use crate::poll;
use crate::simulated_api::Api;
use crate::support::sample::sample;

/// Lets web001 serve alone.
fn detach_base(api: &Api, tag: &str) {
    api.tag("base", tag);
    let base = api.id("base");
    api.world.with(|world| world.detach_by_hand(base));
}

fn with_retired_base() -> Api {
    let api = Api::new(1, 0.25);
    detach_base(&api, "dropscale-retired");
    api
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_reboot_adds_a_clone_and_removes_it_again() {
    for choice in ["--all", "web001"] {
        let api = with_retired_base();
        let (code, document, err) = with_settings(&api, "", &["reboot", choice, "--yes"]);

        let clone = &document["temporary_clone"];
        assert_eq!((code, &clone["removed"]), (0, &json!(true)), "{document} {err}");
        assert!(err.contains("the temporary clone web002 is added first"), "{err}");
        assert_eq!(document["rebooted"][0], "web001");
        assert_eq!(api.droplets(), ["base", "web001"]);
        assert_eq!(api.members(), ["web001"]);
    }
}

#[test]
fn after_a_failure_the_clone_stays_and_is_named() {
    let api = with_retired_base();
    let fault = |call: &Call| {
        let is_reboot = call.method == "POST" && call.path.ends_with("/actions");
        if is_reboot { ApiFault::Error(ApiError::new(422, "no")) } else { ApiFault::None }
    };
    api.world.with(|world| world.inject(fault));

    let (code, document, err) = with_settings(&api, "", &["reboot", "--all", "--yes"]);
    let fate = format!(
        "stays as an ordinary clone. To remove it later, run `dropscale down {}",
        api.id("web002")
    );
    assert!(code == 1 && document["msg"].to_string().contains(&fate), "{document} {err}");
    assert!(api.members().contains(&"web002".to_owned()));
}

#[test]
fn nothing_is_added_without_consent_or_room() {
    let cases = [
        ("", "reboot --all", 3, "Add a droplet"),
        ("", "run --rolling -- true", 3, "Add a droplet"),
        ("", "reboot --all --yes --read-only", 3, "--read-only"),
        ("", "reboot --all --yes --dry-run", 0, "the temporary clone web002 is added first"),
        ("min = 2", "reboot --all --yes", 3, "Add a droplet"),
        ("max = 1", "reboot --all --yes", 3, "no temporary clone can be added"),
        ("max_monthly_cost = 1", "reboot web001 --yes", 3, "no temporary clone can be added"),
    ];
    let api = with_retired_base();
    for (settings, line, expected, text) in sample(3, cases) {
        let arguments: Vec<&str> = line.split(' ').collect();
        let (code, document, err) = with_settings(&api, settings, &arguments);
        let said = format!("{document} {err}");
        assert!(code == expected && said.contains(text), "{settings}: {line}: {said}");
    }
    assert!(api.is_unchanged());
}

#[test]
fn nothing_is_added_for_a_base_droplet_that_is_only_out() {
    let api = Api::new(1, 0.25);
    detach_base(&api, "by-hand");
    let (code, document, _) = with_settings(&api, "", &["reboot", "--all", "--yes"]);
    assert!(code == 3 && api.is_unchanged(), "{document}");
}

/// Starts `run --rolling` with a stand-in for `ssh`, which runs the command on this machine.
pub(super) fn start_rolling(site: &Site, arguments: &str) -> Running {
    let ssh = site.home.path().join("ssh");
    let script = "#!/bin/sh\n[ \"$2\" = -G ] && exit\nfor line; do :; done\nexec sh -c \"$line\"\n";
    fs::write(&ssh, script).unwrap();
    fs::set_permissions(&ssh, fs::Permissions::from_mode(0o755)).unwrap();

    let mut run = site.command(&format!("run --rolling {arguments}"));
    run.env("PATH", format!("{}:/usr/bin:/bin", site.home.path().display()));
    Running::start(run)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_that_stays_is_named_with_the_line_that_gives_it_the_command() {
    let site = Site::new(1, "");
    detach_base(&site.api, "dropscale-retired");
    let script = site.home.path().join("update");
    let wait = "touch \"$0.started\"; until [ -e \"$0.ends\" ]; do sleep 0.1; done";
    fs::write(&script, wait).unwrap();

    let running = start_rolling(&site, &format!("--yes --on web001 -- sh {}", script.display()));
    poll::until("the command", || script.with_extension("started").exists());
    site.api.tag("web002", "dropscale:protect");
    fs::write(script.with_extension("ends"), "").unwrap();

    let ended = running.end();
    let line = ended.document["temporary_clone"]["missed_command"].as_str().unwrap_or_default();
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    assert!(line.contains("--on web002") && line.contains("update"), "{}", ended.text);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_a_failure_the_line_to_go_on_only_has_the_droplets_that_are_left() {
    let site = Site::new(2, "");
    let ended = start_rolling(&site, "-- false").end();
    assert_eq!(ended.code, Some(1), "{}", ended.text);
    ended.says(&format!("--on {},base ", site.api.id("web001")));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rolling_command_only_removes_the_clone_after_a_success() {
    for (command, code) in [("true", 0), ("false", 1)] {
        let site = Site::new(1, "");
        detach_base(&site.api, "dropscale-retired");
        let ended = start_rolling(&site, &format!("--yes --on web001 -- {command}")).end();

        assert_eq!(ended.code, Some(code), "{}", ended.text);
        assert_eq!(ended.document["temporary_clone"]["removed"], code == 0, "{}", ended.text);
        assert_eq!(site.api.members(), [if code == 0 { "web001" } else { "web002" }]);
    }
}
