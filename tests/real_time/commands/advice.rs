//! A suggested command means what it should, whatever things are named.

use dropscale::simulator::Flaw;
use serde_json::Value;

use super::{AMPLE_TIME, in_terminal, program, quick_config, run};
use crate::simulated_api::Api;
use crate::support::sample::sample;

const NAMES: [&str; 6] = ["--undo", "a`b", "it's $(id)", "a -- b", "3164001", "two words"];

/// Plans the command that a text suggests.
fn follow(api: &Api, text: &str, command: &str) -> Value {
    let start = format!("dropscale {command} ");
    let line = text.split('`').find(|part| part.starts_with(&start)).expect(text);
    let words = shell_words::split(line).expect(text);
    assert!(words.iter().any(|word| word == "--config"), "{text}");
    let arguments: Vec<&str> = words[1..].iter().map(String::as_str).chain(["--dry-run"]).collect();
    let (code, document, err) = run(&api.url, &arguments);
    assert_eq!(code, 0, "{line}: {document} {err}");
    document
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn advice_selects_its_snapshot() {
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    for name in sample(3, NAMES) {
        let api = Api::new(1, 0.25);
        start_trial(&api, name);
        let (_, status, _) = run(&api.url, &["--config", &path, "status"]);
        let advice = status["release"]["advice"].as_str().unwrap();
        assert_eq!(follow(&api, advice, "deploy")["plan"]["version"]["snapshot"], name);
        assert_eq!(follow(&api, advice, "rollback")["plan"]["version"]["snapshot"], "snap");
    }
}

/// Writes the tags of a release of a new snapshot with this name.
fn start_trial(api: &Api, name: &str) {
    let base = api.id("base");
    api.world.with(|world| {
        let old = world.images()[0].id;
        let new = world.add_snapshot(name, Flaw::None);
        let release = format!("dropscale-release:web:1:trial:{old}:s-1vcpu-2gb:{new}:s-1vcpu-2gb");
        let running = format!("dropscale:deploying:web:1:{}", jiff::Timestamp::now().as_second());
        for tag in [release, running] {
            world.create_tag(&tag).unwrap();
            world.tag_droplet(&tag, base).unwrap();
        }
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn advice_selects_its_droplet() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let id = api.id("web001");
    api.world.with(|world| world.power_off(id));
    for name in NAMES {
        api.world.with(|world| world.rename(id, name));
        let (_, status, _) = run(&api.url, &["--config", &path, "status"]);
        assert_eq!(follow(&api, &status.to_string(), "power-on")["plan"]["name"], name);
    }
}

#[test]
fn advice_removes_the_right_one_of_two_droplets_with_one_name() {
    let api = Api::new(2, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let id = api.id("web001");
    api.world.with(|world| world.power_off(id));
    api.world.with(|world| world.rename(id, "web002"));

    let (_, status, _) = run(&api.url, &["--config", &path, "status"]);
    let plan = follow(&api, &status.to_string(), "down").to_string();
    assert!(plan.contains(&format!("droplets/{id}")), "{plan}");
}

/// Returns the command that a text suggests.
fn suggested(text: &str) -> &str {
    text.split('`').find(|part| part.starts_with("dropscale ")).expect(text)
}

#[test]
fn the_advice_for_the_version_in_use_runs_as_it_is_printed() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    let deploy = ["deploy", "snap", "--config", &path];

    let (_, document, _) = run(&api.url, &deploy);
    let (_, on_terminal) = in_terminal(&api.url, &deploy, "");
    let piped = program(home.path(), &api.url, &deploy).args(["-o", "text"]).output().unwrap();
    let piped = String::from_utf8(piped.stdout).unwrap();

    for text in [document["msg"].as_str().unwrap(), &on_terminal, &piped] {
        assert_eq!(suggested(text), format!("dropscale deploy --renew --config {path}"));
        assert!(follow(&api, text, "deploy")["plan"].is_object());
    }
}

#[test]
fn every_suggested_command_has_the_configuration_once_and_is_understood() {
    let api = Api::new(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), AMPLE_TIME);
    for line in [
        "deploy snap --dry-run",
        "rollback",
        "rollback --from snap",
        "scale 99",
        "down 2",
        "pause 2h",
    ] {
        let mut command = program(home.path(), &api.url, &["--config", &path, "-o", "text"]);
        let output = command.args(line.split(' ')).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();

        let words = shell_words::split(suggested(&text)).unwrap();
        assert_eq!(words.iter().filter(|word| **word == path).count(), 1, "{line}: {text}");
        let is_understood = dropscale::app::commands::command_line().try_get_matches_from(&words);
        assert!(is_understood.is_ok(), "{line}: {text}");
    }
}
