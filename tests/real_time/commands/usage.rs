//! The output and exit codes of the program.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use serde_json::Value;

use crate::launcher;

/// Returns the program with an empty environment and this home folder.
fn dropscale(home: &Path, arguments: &[&str]) -> Command {
    let mut command = launcher::dropscale(home);
    command.args(arguments);
    command
}

fn run(home: &Path, arguments: &[&str]) -> Output {
    dropscale(home, arguments).output().unwrap()
}

fn out(output: &Output) -> String {
    String::from_utf8(output.stdout.clone()).unwrap()
}

fn err(output: &Output) -> String {
    String::from_utf8(output.stderr.clone()).unwrap()
}

#[test]
fn a_missing_configuration_is_reported_with_advice() {
    let home = tempfile::tempdir().unwrap();
    let output = run(home.path(), &["status"]);
    assert_eq!(output.status.code(), Some(2));
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert!(document["error"].as_str().unwrap().contains("dropscale init"), "{document}");
    assert!(err(&output).starts_with("error: no configuration found"), "{}", err(&output));
    let output = run(home.path(), &["--output", "text", "status"]);
    assert_eq!((output.status.code(), out(&output).as_str()), (Some(2), ""));
}

#[test]
fn a_missing_token_is_reported_with_advice() {
    let home = tempfile::tempdir().unwrap();
    let path = launcher::config_folder(home.path()).join("dropscale/config.toml");
    let missing = |arguments: &[&str]| {
        let output = run(home.path(), arguments);
        assert_eq!(output.status.code(), Some(2));
        for way in ["--token-file", "DIGITALOCEAN_ACCESS_TOKEN", "doctl auth init"] {
            assert!(err(&output).contains(way), "{}", err(&output));
        }
    };
    missing(&["init", "--yes", "--output", "text"]);
    assert!(!path.exists());
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, run(home.path(), &["init", "--print"]).stdout).unwrap();
    missing(&["status", "--output", "text"]);
}

#[test]
fn all_mistakes_in_the_configuration_are_reported_at_once() {
    let home = tempfile::tempdir().unwrap();
    let path = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/virtual_time/config/files/invalid/many_mistakes.toml");
    let output =
        run(home.path(), &["--config", path.to_str().unwrap(), "info", "--output", "text"]);
    assert_eq!(output.status.code(), Some(2));
    assert_eq!(
        err(&output).lines().filter(|line| line.contains("many_mistakes.toml:")).count(),
        15
    );
    assert!(err(&output).contains("did you mean \"scale_up\"?"));
}

#[test]
fn invalid_usage_exits_with_2_and_help_with_0() {
    let home = tempfile::tempdir().unwrap();
    for wrong in [
        &["grow"][..],
        &["up", "--no-such-flag"],
        &["auto", "--every", "10s"],
        &["simulate", "--port", "x"],
    ] {
        assert_eq!(run(home.path(), wrong).status.code(), Some(2), "{wrong:?}");
    }
    let output = run(home.path(), &["--help"]);
    assert_eq!(output.status.code(), Some(0));
    assert!(out(&output).contains("Exit codes:"));
    let version = out(&run(home.path(), &["--version"]));
    assert_eq!(version, concat!("dropscale ", env!("DROPSCALE_VERSION"), "\n"));
}

#[test]
fn version_and_help_are_commands_too() {
    let home = tempfile::tempdir().unwrap();
    let version = env!("CARGO_PKG_VERSION");
    for (format, text) in [
        ("text", format!("dropscale {version}\n")),
        ("json", format!("{{\n \"version\": \"{version}\"\n}}\n")),
        ("yaml", format!("version: \"{version}\"\n")),
    ] {
        assert_eq!(out(&run(home.path(), &["version", "-o", format])), text);
    }
    assert_eq!(
        out(&run(home.path(), &["help", "auto"])),
        out(&run(home.path(), &["auto", "--help"]))
    );
}

#[test]
fn every_shell_has_completions_for_all_commands() {
    let home = tempfile::tempdir().unwrap();
    for shell in ["bash", "zsh", "fish", "powershell", "elvish"] {
        let output = run(home.path(), &["completions", shell]);
        assert!(output.status.success() && out(&output).contains("DROPSCALE_COMPLETE"), "{shell}");
    }
}

#[test]
fn the_manual_page_contains_the_options_of_every_command() {
    let home = tempfile::tempdir().unwrap();
    let page = out(&run(home.path(), &["man"])).replace('\\', "");
    for text in [
        "dropscale auto",
        "--every",
        "--since",
        "EXIT STATUS",
        "EXAMPLES",
        "XDG_STATE_HOME",
        "CLUSTER_TAG",
    ] {
        assert!(page.contains(text), "{text} is missing:\n{page}");
    }
    assert!(!page.contains("dropscale-auto"), "there is no other page to refer to:\n{page}");
}
