//! The token of `doctl auth login`, which expires.

use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::PermissionsExt;
use std::process::{Command, Stdio};

use tempfile::TempDir;

use crate::cloud::server::Server;
use crate::commands::program;
use crate::launcher;
use crate::simulated_api::Api;
use crate::tui::terminal::pty::Pty;

const DOCTL: &str = r#"access-token: doo_v1_hush
auth-contexts:
  old: doo_v1_hush
  personal: dop_v1_hush
  unknown: doo_v1_hush
context: default
oauth-tokens:
  unknown:
    expires-at: ""
    refresh-token: dor_v1_hush
  default:
    expires-at: "2999-01-02T03:04:05Z"
    refresh-token: dor_v1_hush
  old:
    expires-at: "2020-01-02T03:04:05Z"
    refresh-token: dor_v1_hush
output: text
"#;

const WARNING: &str = "doctl's token expires at 2999-01-02 03:04 UTC";

fn home_with_doctl() -> TempDir {
    let home = tempfile::tempdir().unwrap();
    let folder = launcher::config_folder(home.path()).join("doctl");
    fs::create_dir_all(&folder).unwrap();
    let path = folder.join("config.yaml");
    fs::write(&path, DOCTL).unwrap();
    fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).unwrap();
    home
}

fn with_doctl(home: &TempDir, api: &str, line: &str) -> Command {
    let mut command = program(home.path(), api, &line.split(' ').collect::<Vec<_>>());
    command.env_remove("API_TOKEN");
    command
}

/// Returns what a command prints to standard error if its token is rejected.
fn rejected(line: &str, variables: &[(&str, &str)]) -> String {
    let home = home_with_doctl();
    let server = Server::always(401, "");
    let mut command = with_doctl(&home, &server.address, line);
    let output = command.envs(variables.iter().copied()).output().unwrap();
    let text = String::from_utf8(output.stderr).unwrap();
    assert_eq!(output.status.code(), Some(4), "{line}: {text}");
    assert!(!text.contains("hush"), "{text}");
    text
}

#[test]
fn only_long_commands_warn_and_all_say_how_doctl_renews_the_token() {
    for (line, is_long) in [
        ("up --yes", true),
        ("scale 3 --yes", true),
        ("deploy --yes", true),
        ("auto", true),
        ("up --dry-run", false),
        ("status", false),
        ("resume", false),
    ] {
        let text = rejected(line, &[]);
        assert_eq!(text.matches(WARNING).count(), usize::from(is_long), "{line}: {text}");
        assert!(text.contains("(HTTP 401). Run `doctl account get --context default`"), "{text}");
    }
}

#[test]
fn the_expiry_is_that_of_the_context_in_use() {
    let text = rejected("up --yes --context Old", &[]);
    assert!(text.contains("doctl's token expired at 2020-01-02 03:04 UTC"), "{text}");
}

#[test]
fn tokens_without_a_known_end_get_no_advice_about_doctl() {
    for text in [
        rejected("up --yes --context personal", &[]),
        rejected("up --yes --context unknown", &[]),
        rejected("up --yes", &[("API_TOKEN", "dop_v1_hush")]),
    ] {
        assert!(text.contains("Create a new token") && !text.contains("doctl"), "{text}");
    }
}

#[test]
fn the_service_warns_at_its_start_and_names_doctl_after_a_rejection() {
    let home = home_with_doctl();
    let server = Server::always(401, "");
    let mut command = with_doctl(&home, &server.address, "auto --watch");
    let mut child = command.stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
    let log = BufReader::new(child.stderr.take().unwrap());
    let mut lines = Vec::new();
    for line in log.lines().map_while(Result::ok) {
        let is_rejection = line.contains("HTTP 401");
        lines.push(line);
        if is_rejection {
            break;
        }
    }
    child.kill().unwrap();
    child.wait().unwrap();

    assert!(lines.iter().any(|line| line.contains(WARNING)), "{lines:#?}");
    assert!(lines.last().unwrap().contains("401). Run `doctl account get"), "{lines:#?}");
}

#[test]
fn the_interface_warns_when_autoscaling_is_turned_on() {
    let home = home_with_doctl();
    let api = Api::new(0, 0.1);
    let mut terminal = Pty::run(&mut with_doctl(&home, &api.url, "--ascii"), (160, 40));
    terminal.expect("start auto");
    assert!(!terminal.text().contains("doctl's token"));

    terminal.keys("a");
    terminal.expect("Start here");
    terminal.keys("y");
    terminal.expect(WARNING);
}
