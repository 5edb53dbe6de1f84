//! What people expect of a command line: completions, output formats, following, and a way out of a
//! stuck lock.

use std::fs::{self, OpenOptions};
use std::io::{BufRead, BufReader, Write};
use std::path::Path;
use std::process::Stdio;

use dropscale::cluster::{Lock, Nonce};
use dropscale::simulator::{ApiFault, Flaw};
use jiff::{SignedDuration, Timestamp};
use serde_json::{Value, json};

use super::AMPLE_TIME;
use crate::commands::{program, quick_config, run};
use crate::deploy::site::Site;
use crate::launcher;
use crate::simulated_api::Api;

/// Returns what a shell offers for the last word.
fn complete(home: &Path, api: &str, words: &[&str]) -> Vec<String> {
    let mut command = program(home, api, &[&["--", "dropscale"], words].concat());
    command.env("DROPSCALE_COMPLETE", "bash").env("_CLAP_IFS", "\n");
    let output = command.env("_CLAP_COMPLETE_INDEX", words.len().to_string()).output().unwrap();
    assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

#[test]
fn clusters_and_droplets_are_completed() {
    let cloud = Api::new(2, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    assert_eq!(
        complete(home.path(), &cloud.url, &["--config", &path, "status", "--cluster", ""]),
        ["web"]
    );
    assert_eq!(complete(home.path(), &cloud.url, &["down", "web"]), ["web001", "web002"]);
    assert_eq!(complete(home.path(), &cloud.url, &["unl"]), ["unlock"]);
    cloud.world.with(|world| world.add_snapshot("snap $(reboot)", Flaw::None));
    assert_eq!(complete(home.path(), &cloud.url, &["deploy", "sn"]), ["snap"]);
    assert_eq!(complete(home.path(), &cloud.url, &["simulate", "--scenario", "gu"]), ["guide"]);
    cloud.world.with(|world| world.inject(|_| ApiFault::Hangs));
    assert_eq!(
        complete(home.path(), &cloud.url, &["down", "web"]),
        [""; 0],
        "it does not wait for long"
    );
    assert!(cloud.is_unchanged());
}

#[test]
fn documents_can_be_yaml_and_tables_wide() {
    let cloud = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let out = |arguments: &[&str]| {
        let output = program(home.path(), &cloud.url, arguments).output().unwrap();
        String::from_utf8(output.stdout).unwrap()
    };
    let info = out(&["info", "-o", "yaml"]);
    assert!(info.starts_with("config:\n  tag: web\n  baseDropletName: base\n"), "{info}");
    let (wide, text) = (out(&["status", "-o", "wide"]), out(&["status", "-o", "text"]));
    assert!(wide.contains("ADDRESSES") && !text.contains("ADDRESSES"), "{wide}");
}

#[test]
fn status_is_refreshed_until_the_program_is_stopped() {
    let cloud = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let mut command = program(home.path(), &cloud.url, &["--config", &path, "status", "--watch"]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().take(2);
    let times: Vec<Value> = lines
        .map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap()["at"].take())
        .collect();
    child.kill().unwrap();
    child.wait().unwrap();
    assert_ne!(times[0], times[1]);
}

#[test]
fn the_history_can_be_followed() {
    let cloud = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let folder = launcher::state_folder(home.path());
    fs::create_dir_all(&folder).unwrap();
    let mut journal =
        OpenOptions::new().append(true).create(true).open(folder.join("journal.jsonl")).unwrap();
    let mut record = |text: &str| {
        let line = json!({ "journal": 1, "at": Timestamp::now(), "cluster": "web", "event": "note", "text": text });
        writeln!(journal, "{line}").unwrap();
    };
    record("before");
    let mut child = program(home.path(), &cloud.url, &["history", "-f"])
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    assert!(lines.any(|line| line.contains("before")));
    record("after");
    assert!(lines.any(|line| line.contains("after")));
    child.kill().unwrap();
    child.wait().unwrap();

    let arguments = ["history", "-f", "--output", "text"];
    let mut child =
        program(home.path(), &cloud.url, &arguments).stdout(Stdio::piped()).spawn().unwrap();
    drop(child.stdout.take());
    record("unread");
    assert!(child.wait().unwrap().success(), "a closed output ends it");
}

#[test]
fn a_quiet_command_prints_no_warnings() {
    let home = tempfile::tempdir().unwrap();
    // Nothing listens on port 9.
    let err = |arguments: &[&str]| {
        program(home.path(), "http://127.0.0.1:9", arguments).output().unwrap().stderr
    };
    assert!(String::from_utf8(err(&["history"])).unwrap().starts_with("warning: "));
    assert_eq!(err(&["history", "--quiet"]), b"");
    assert!(String::from_utf8(err(&["status", "-q"])).unwrap().starts_with("error: "));
}

#[test]
fn only_the_lock_of_a_dead_operation_is_released_without_a_person() {
    let cloud = Api::new(1, 0.25);
    let lock = |age_s| {
        let at = Timestamp::now() - SignedDuration::from_secs(age_s);
        cloud.tag("base", &Lock::new(at, Nonce::new(7)).with_host("ops1").tag("web"));
    };
    assert_eq!(run(&cloud.url, &["unlock", "--yes"]).1["msg"], "web is not locked");
    lock(20);
    let (code, document, _) = run(&cloud.url, &["unlock", "--yes"]);
    assert!(
        code == 3
            && document["error"]
                .as_str()
                .unwrap()
                .contains("an operation on ops1. It renewed the lock"),
        "{document}"
    );
    assert!(cloud.is_unchanged());
    cloud.world.with(|world| {
        let tags: Vec<String> = world.tags().into_iter().map(|(tag, _)| tag.to_owned()).collect();
        tags.iter()
            .filter(|tag| tag.starts_with("dropscale:claim:"))
            .for_each(|tag| world.delete_tag(tag).unwrap());
    });
    lock(200);
    assert_eq!(run(&cloud.url, &["unlock"]).0, 3, "there is no terminal to confirm on");
    let (code, document, _) = run(&cloud.url, &["unlock", "--yes"]);
    assert_eq!((code, cloud.tags("base", "dropscale:claim:").len()), (0, 0), "{document}");
}

#[test]
fn unlock_does_not_claim_that_a_rolling_droplet_is_being_added() {
    let cloud = Api::new(1, 0.25);
    cloud.tag("base", &Lock::new(Timestamp::now(), Nonce::new(7)).with_host("ops1").tag("web"));
    cloud.tag("base", "dropscale-rolling");
    let (_, document, _) = run(&cloud.url, &["unlock", "--yes"]);
    assert!(
        document["error"].as_str().unwrap().contains("an operation on ops1 (base is active)"),
        "{document}"
    );
}

#[test]
fn a_locale_without_utf8_gets_ascii() {
    let (api, home) = (Api::new(1, 0.25), tempfile::tempdir().unwrap());
    let is_ascii = |locale: &str| {
        let mut command = program(home.path(), &api.url, &["status", "--output", "text"]);
        let output = command.env("LC_ALL", locale).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        output.stdout.is_ascii()
    };
    assert_eq!(["C", "de_DE.ISO-8859-1", "C.UTF-8", ""].map(is_ascii), [true, true, false, false]);
}

#[test]
fn habits_get_an_answer_and_change_nothing() {
    let site = Site::new(2, "");
    for (typed, meant) in [
        ("up 2", "`dropscale scale +2`"),
        ("down 2", "`dropscale scale -2`"),
        ("status web", "`dropscale status --cluster web`"),
        ("ls", "`dropscale status`"),
        ("status --json", "`dropscale status --output json`"),
    ] {
        let ended = site.start(typed).end();
        assert_ne!(ended.says(meant).code, Some(0));
    }
    assert!(site.api.is_unchanged());

    site.run("pause 2 hours", 0).says("paused for 2h");
    site.run("pause -qo json 3h", 0).says("paused for 3h");
    site.run("limits --until tomorrow 6pm --min 2 --yes", 0).says("18:00");
}

#[test]
fn an_env_file_with_empty_values_is_named_with_its_variables() {
    let site = Site::new(0, "");
    let path = site.home.path().join("scale.env");
    for (text, missing) in [
        ("API_TOKEN=\nCLUSTER_TAG=\nSNAPSHOT=\"\"\n", "BASE_DROPLET, SNAPSHOT, CLUSTER_TAG, CLONE"),
        (
            "BASE_DROPLET=base\nCLUSTER_TAG=web\nSNAPSHOT=\nCLONE_PREFIX=web\nLOAD_BALANCER=lb",
            "SNAPSHOT.",
        ),
    ] {
        fs::write(&path, text).unwrap();
        let ended = site.run(&format!("init --from-env {}", path.display()), 2);
        ended.says(&format!("scale.env has no value for {missing}"));
    }
}
