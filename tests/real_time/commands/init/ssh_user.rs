//! How `--ssh-user` is saved. The logins are tested in `ssh::survey`.

use std::fs;

use dropscale::config::parse_str;
use dropscale::simulator::{ApiError, ApiFault};

use super::{Home, PLAIN, account, read};

fn saved_user(home: &Home) -> String {
    parse_str(&read(&home.config()), "config.toml").unwrap().ssh.user
}

#[test]
fn the_user_is_saved_and_a_repeated_run_changes_only_that() {
    let (api, home) = (account(PLAIN), Home::new());
    assert_eq!(home.run(&api, &["init", "--ssh-user", "deploy", "--dry-run"]).0, 0);
    assert!(!home.config().exists());

    let (code, _, err) = home.run(&api, &["init", "--ssh-user", "deploy", "--yes"]);
    assert_eq!((code, saved_user(&home).as_str()), (0, "deploy"), "{err}");
    let first = read(&home.config());

    for unchanged in [&["--ssh-user", "ops", "--dry-run"][..], &["--ssh-user", "deploy"], &["-y"]] {
        assert_eq!(home.run(&api, &[&["init"], unchanged].concat()).0, 0);
        assert_eq!(read(&home.config()), first, "{unchanged:?}");
    }

    let (code, document, _) = home.run(&api, &["init", "--ssh-user", "ops", "--sudo"]);
    let msg = document["msg"].as_str().unwrap();
    assert!(code == 0 && msg.contains("has set") && msg.contains("doctor --ssh --sudo"), "{msg}");
    assert_eq!(read(&home.config()), first.replace("\"deploy\"", "\"ops\""));
}

#[test]
fn the_setting_is_found_however_it_is_written() {
    let (api, home) = (account("cluster = { clones = 0 }"), Home::new());
    assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
    let cluster = read(&home.config());
    for start in [
        "# ssh_user = 'old'  # Mine.\n",
        "\u{feff}'ssh_user'='old'  # Mine.\r\n",
        "ssh_user = '-invalid'  # Mine.\n",
    ] {
        fs::write(home.config(), format!("{start}{cluster}")).unwrap();
        let (code, _, err) = home.run(&api, &["init", "--ssh-user", "ops"]);
        assert_eq!((code, saved_user(&home).as_str()), (0, "ops"), "{start}: {err}");
        let text = read(&home.config());
        assert!(text.contains("# Mine.") && text.ends_with(&cluster), "{text}");
    }
}

#[test]
fn a_configuration_in_utf_16_is_read_and_can_be_changed() {
    let (api, home) = (account("cluster = { clones = 0 }"), Home::new());
    assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
    let cluster = read(&home.config());
    for to_bytes in [u16::to_le_bytes, u16::to_be_bytes] {
        let text = format!("\u{feff}# Café\r\n{cluster}");
        fs::write(home.config(), text.encode_utf16().flat_map(to_bytes).collect::<Vec<_>>())
            .unwrap();
        let (code, _, err) = home.run(&api, &["info", "--check"]);
        assert_eq!(code, 0, "{err}");

        let (code, _, err) = home.run(&api, &["init", "--ssh-user", "ops"]);
        assert_eq!((code, saved_user(&home).as_str()), (0, "ops"), "{err}");
        assert!(read(&home.config()).contains("# Café"));
    }
}

#[test]
fn a_second_cluster_says_that_the_first_gets_the_user_too() {
    let (api, home) = (account("cluster = { clones = 0 }\nothers = { droplets = 1 }"), Home::new());
    assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
    let (code, _, err) = home.run(&api, &["init", "-y", "--droplet=other-001", "--ssh-user=ops"]);
    assert!(code == 0 && err.contains("log in to web as ops instead of root"), "{err}");
    assert_eq!(saved_user(&home), "ops");
}

#[test]
fn the_command_that_continues_a_failed_run_has_the_user() {
    let api = account(PLAIN);
    api.world.with(|world| {
        world.inject(|call| match (call.method, call.path.as_str()) {
            ("POST", "/v2/load_balancers") => ApiFault::Error(ApiError::new(422, "invalid")),
            _ => ApiFault::None,
        });
    });
    let (code, _, err) = Home::new().run(&api, &["init", "--yes", "--ssh-user", "ops"]);
    assert!(code == 1 && err.contains(" --ssh-user ops --yes`"), "{err}");

    let api = account(PLAIN);
    api.world.with(|world| {
        world.inject(|call| match (call.method, call.path.as_str()) {
            ("POST", "/v2/load_balancers") => ApiFault::Error(ApiError::new(402, "no")),
            _ => ApiFault::None,
        });
    });
    let (code, _, err) = Home::new().run(&api, &["init", "--yes", "--ssh-user", "ops"]);
    assert!(code == 1 && err.contains("Run `dropscale init --ssh-user ops` again"), "{err}");
}

#[test]
fn an_odd_name_is_refused_before_any_request() {
    let (api, home) = (account(PLAIN), Home::new());
    for name in ["", "-v", ".a", "a b", "a@b", "a\"b", "a\nb", "é"] {
        let (code, _, err) = home.run(&api, &["init", "--yes", &format!("--ssh-user={name}")]);
        assert!(code == 2 && err.contains("--ssh-user"), "{name}: {err}");
    }
    assert!(api.requests().is_empty() && !home.config().exists());
}

#[test]
fn a_script_stops_if_the_survey_cannot_log_in() {
    // These tests have an `ssh` that always fails.
    let (api, home) = (account(PLAIN), Home::new());
    let (code, _, err) = home.run(&api, &["init", "--yes", "--ssh", "--dry-run"]);
    assert!(code == 0 && err.contains("without --dry-run, this would stop"), "{err}");

    let (code, document, _) = home.run(&api, &["init", "--yes", "--ssh"]);
    let error = document["error"].as_str().unwrap();
    assert!(code == 3 && error.contains("--ssh-user") && error.contains("--ssh=false"), "{error}");
    assert!(api.is_unchanged() && !home.config().exists());

    assert_eq!(home.run(&api, &["init", "--yes", "--ssh=false"]).0, 0);
}
