//! `dropscale init` with the simulated API.

mod firewalls;
mod https;
mod ssh_key;
mod ssh_user;

use std::fs;
use std::io::{Read, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use dropscale::cluster::Metric;
use dropscale::config::parse_str;
use dropscale::simulator::{ApiError, ApiFault, Scenario};
use serde_json::{Value, json};

use crate::commands::type_into;
use crate::launcher;
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;
use crate::support::sample::sample;

/// An account with one droplet that is ready at once, and these settings.
fn account(settings: &str) -> Api {
    let text = format!(
        "description = \"a test\"\nhistory = \"10m\"\nlimits = {{ hour = 0, minute = 0 \
         }}\nsnapshot = {{ time = \"0s\" }}\nload_balancer = {{ healthy_after = \"0s\", starts_in \
         = \"0s\" }}\nboot = {{ time = \"0s\", ready_after = \"0s\", shutdown = \"0s\" \
         }}\nmetrics = {{ step = \"1s\", lag = \"0s\" }}\n{settings}\n[workload]\nbase = 40.0\n"
    );
    Api::of(&Scenario::parse(&text, "test").unwrap())
}

const PLAIN: &str = "cluster = { plain = true, base = \"web-1\" }";

struct Home(tempfile::TempDir);

impl Home {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn config(&self) -> PathBuf {
        launcher::config_folder(self.0.path()).join("dropscale/config.toml")
    }

    fn command(&self, api: &Api, arguments: &[&str]) -> Command {
        let mut command = launcher::dropscale(self.0.path());
        command.env("DIGITALOCEAN_API_URL", &api.url);
        command.env("DIGITALOCEAN_ACCESS_TOKEN", "simulated").args(arguments);
        command
    }

    fn run(&self, api: &Api, arguments: &[&str]) -> (i32, Value, String) {
        let Output { status, stdout, stderr } = self.command(api, arguments).output().unwrap();
        let document = serde_json::from_slice(&stdout).unwrap_or_default();
        (status.code().unwrap(), document, String::from_utf8(stderr).unwrap())
    }
}

fn read(path: &Path) -> String {
    fs::read_to_string(path).unwrap()
}

#[test]
fn one_command_turns_a_droplet_into_a_cluster_that_can_be_scaled() {
    let (api, home) = (account(PLAIN), Home::new());
    let (code, document, err) = home.run(&api, &["init", "--yes"]);
    assert_eq!(
        (code, &document["success"], &document["ip"]),
        (0, &json!(true), &json!("192.0.2.80")),
        "{err}"
    );
    assert_eq!(fs::metadata(home.config()).unwrap().permissions().mode() & 0o777, 0o600);
    let text = read(&home.config());
    assert!(text.lines().count() < 15 && !text.contains("simulated"), "{text}");
    let (code, document, err) = home.run(&api, &["doctor"]);
    assert_eq!((code, &document["checks"]), (0, &json!([])), "{err}");
    let (code, document, err) = home.run(&api, &["up", "--yes"]);
    assert_eq!((code, &document["msg"]), (0, &json!("web001 is serving")), "{err}");

    let (code, document, _) = home.run(&api, &["init", "--yes"]);
    let msg = document["msg"].as_str().unwrap();
    assert!(code == 0 && msg.contains("already configures web"), "{document}");
    assert_eq!(read(&home.config()), text);
}

#[test]
fn a_tag_keeps_the_spelling_that_the_account_has() {
    for flags in [&[][..], &["--tag", "WEB"]] {
        let (api, home) = (account(PLAIN), Home::new());
        for tag in ["Web", "dropscale-serving:web"] {
            api.world.with(|world| world.create_tag(tag)).unwrap();
        }
        let (code, document, err) = home.run(&api, &[&["init", "--yes"], flags].concat());
        assert_eq!((code, &document["tag"]), (0, &json!("Web")), "{err}");
        let (code, _, err) = home.run(&api, &["up", "--yes"]);
        assert_eq!((code, api.members().len()), (0, 2), "{err}");
    }
}

#[test]
fn an_invalid_name_or_path_of_the_load_balancer_is_refused_before_any_change() {
    let (api, home) = (account(PLAIN), Home::new());
    for flag in [
        "--load-balancer=web_lb",
        "--load-balancer=-web",
        "--load-balancer=web-",
        "--health-path=healthz",
        "--health-path=/a b",
    ] {
        let (code, _, err) = home.run(&api, &["init", "--yes", flag]);
        assert!(code == 2 && err.contains(flag.split('=').next().unwrap()), "{err}");
    }
    assert!(api.is_unchanged());

    let (code, document, err) = home.run(&api, &["init", "--yes", "--tag", "_web"]);
    assert_eq!((code, &document["load_balancer"]), (0, &json!("web-lb")), "{err}");
}

#[test]
fn the_maximum_fits_the_account_and_the_load_balancer() {
    let cases = [
        (format!("{PLAIN}\naccount.droplet_limit = 3"), 3),
        (format!("{PLAIN}\naccount.droplet_limit = 5\nothers.droplets = 3"), 2),
        ("cluster = { base = 'web-1', clones = 5 }".to_owned(), 10),
    ];
    for (settings, max) in sample(3, cases) {
        let (api, home) = (account(&settings), Home::new());
        let (code, _, err) = home.run(&api, &["init", "--yes", "--droplet", "web-1"]);
        assert!(
            code == 0 && err.contains(&format!("the proposed maximum is only {max}")),
            "{settings}: {err}"
        );
        assert_eq!(parse_str(&read(&home.config()), "test").unwrap().cluster().policy.max, max);
        let (code, document, _) = home.run(&api, &["doctor"]);
        assert_eq!((code, &document["checks"]), (0, &json!([])), "{settings}");
    }
}

#[test]
fn a_chosen_maximum_that_the_account_does_not_allow_stays_with_a_warning() {
    let (api, home) = (account(&format!("{PLAIN}\naccount.droplet_limit = 3")), Home::new());
    let (code, _, err) = home.run(&api, &["init", "--yes", "--max", "8"]);
    assert!(code == 0 && err.contains("cannot grow beyond 3 droplets"), "{err}");
    assert!(read(&home.config()).contains("max = 8"));
}

#[test]
fn nothing_is_created_in_a_dry_run_or_without_confirmation() {
    let (api, home) = (account(PLAIN), Home::new());
    let (code, document, _) = home.run(&api, &["init", "--dry-run"]);
    let requests = document["plan"]["requests"].as_array().unwrap();
    let paths: Vec<&str> =
        requests.iter().map(|request| request["path"].as_str().unwrap()).collect();
    let id = api.id("web-1");
    let action = format!("/v2/droplets/{id}/actions");
    assert_eq!(
        (code, paths),
        (
            0,
            vec![
                "/v2/tags",
                "/v2/tags/web/resources",
                "/v2/tags",
                "/v2/tags/dropscale-serving:web/resources",
                "/v2/load_balancers",
                &action
            ]
        )
    );
    for arguments in [&["init", "--max", "4"][..], &["init", "--yes", "--read-only"]] {
        assert_eq!(home.run(&api, arguments).0, 3, "{arguments:?}");
    }
    assert!(api.is_unchanged() && !home.config().exists());
}

#[test]
fn without_a_terminal_init_alone_writes_a_template_and_needs_no_account() {
    let (api, home) = (account(PLAIN), Home::new());
    let (code, document, err) = home.run(&api, &["init"]);
    assert_eq!(
        (code, &document["success"], &document["file"]),
        (0, &json!(true), &json!(home.config())),
        "{err}"
    );
    assert_eq!(read(&home.config()), dropscale::config::example_file());
    assert!(api.requests().is_empty());
}

#[test]
fn a_droplet_is_only_powered_off_with_its_own_flag() {
    for (flag, expected) in
        [(None, vec!["snapshot"]), (Some("--power-off"), vec!["shutdown", "snapshot", "power_on"])]
    {
        let (api, home) = (account(PLAIN), Home::new());
        let arguments: Vec<&str> = ["init", "--yes"].into_iter().chain(flag).collect();
        assert_eq!(home.run(&api, &arguments).0, 0);
        let id = api.id("web-1");
        api.world.with(|world| {
            let mut actions: Vec<&str> =
                world.actions(id).unwrap().iter().map(|action| action.kind).collect();
            actions.reverse();
            assert_eq!(actions, expected);
            assert_eq!(world.droplet(id).unwrap().status(), "active");
        });
    }
}

#[test]
fn a_token_without_the_scopes_for_a_step_is_refused_before_anything_changes() {
    let basic = dropscale::control::doctor::SCOPES.split_whitespace();
    let with = |more: &'static str| basic.clone().chain([more]).collect::<Vec<_>>();
    for (scopes, missing) in [
        (with("image:create"), "load_balancer:create"),
        (with("load_balancer:create"), "image:create"),
    ] {
        let (api, home) =
            (account(&format!("{PLAIN}\naccount = {{ scopes = {scopes:?} }}")), Home::new());
        let (code, _, err) = home.run(&api, &["init", "--yes", "--power-off"]);
        assert!(code == 4 && err.contains(&format!("lacks the scope {missing}")), "{err}");
        assert!(
            err.rsplit("tokens/new").next().unwrap().contains(missing),
            "the new token must have it: {err}"
        );
        api.world.with(|world| {
            let base = world.droplets().next().unwrap();
            assert_eq!((base.status(), base.tags.len(), world.balancers().len()), ("active", 0, 0));
            assert!(world.actions(base.id).unwrap().is_empty(), "it was never shut down");
        });
    }
    // Scaling an existing cluster does not need them.
    let scopes = with("actions:read");
    let (api, home) = (
        account(&format!("cluster = {{ clones = 1 }}\naccount = {{ scopes = {scopes:?} }}")),
        Home::new(),
    );
    let (code, _, err) = home.run(&api, &["init", "--yes"]);
    assert_eq!(code, 0, "{err}");
}

#[test]
fn a_terminal_can_overrule_the_test_of_a_scope() {
    let api = account(PLAIN);
    // The token is complete, but a request about a droplet that does not exist is denied.
    api.world.with(|world| {
        world.inject(|call| match call.method {
            "DELETE" if call.path.starts_with("/v2/droplets/") => {
                ApiFault::Error(ApiError::missing_scope())
            }
            _ => ApiFault::None,
        });
    });
    let home = Home::new();
    let (code, _, err) = home.run(&api, &["init", "--yes"]);
    assert!(code == 4 && err.contains("probably lacks the scope droplet:delete"), "{err}");

    let init = home.command(&api, &["init", "--port=80", "--max=2"]);
    let (code, shown) = type_into(&init, "\ny\n\n");
    assert!(code == 4 && shown.contains("Continue anyway? [y/N]"), "{shown}");
    assert!(api.world.with(|world| world.balancers().is_empty()));

    assert!(on_terminal(&init, "\ny\ny\n").contains("The cluster web is ready"));
}

#[test]
fn a_denied_snapshot_does_not_blame_a_scope_that_the_token_has() {
    let mut scopes: Vec<&str> = dropscale::control::doctor::SCOPES.split_whitespace().collect();
    scopes.retain(|scope| *scope != "droplet:update");
    scopes.extend(["image:create", "load_balancer:create"]);
    let api = account(&format!("{PLAIN}\naccount.scopes = {scopes:?}"));
    let (code, _, err) = Home::new().run(&api, &["init", "--yes"]);
    assert!(code == 4 && err.contains("lacks the scope droplet:update. Create"), "{err}");
}

#[test]
fn new_droplets_get_the_ssh_key_of_the_account_only_if_there_is_no_choice() {
    for (count, expected) in [(0, &[][..]), (1, &["289794"]), (2, &[])] {
        let (api, home) = (
            account(&format!("cluster = {{ clones = 1 }}\naccount = {{ ssh_keys = {count} }}")),
            Home::new(),
        );
        assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
        let config = parse_str(&read(&home.config()), "config.toml").unwrap();
        assert_eq!(config.cluster().spec.clone.ssh_keys, expected, "{count} keys");
    }
}

#[test]
fn an_existing_cluster_is_found_and_not_changed() {
    let (api, home) = (account("cluster = { clones = 2, foreign = true }"), Home::new());
    let (code, document, err) = home.run(&api, &["init", "--yes"]);
    assert_eq!(
        (code, &document["done"], &document["cluster"]),
        (0, &json!([]), &json!("web")),
        "{err}"
    );
    assert!(api.is_unchanged());
    let config = parse_str(&read(&home.config()), "config.toml").unwrap();
    let spec = &config.cluster().spec;
    assert_eq!((spec.base_droplet.as_str(), spec.snapshot.as_str()), ("web-base", "web-snapshot"));
    assert_eq!((spec.tag.as_str(), spec.load_balancer.as_str()), ("web", "web-lb"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn another_cluster_is_added_to_the_file_and_changes_nothing_for_the_first() {
    let (api, home) = (account("cluster = { clones = 0 }\nothers = { droplets = 1 }"), Home::new());
    assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
    let first = format!("# Mine.\n{}", read(&home.config()));
    fs::write(home.config(), &first).unwrap();
    // A repeated command does not take the droplet beside the cluster.
    let (code, document, _) = home.run(&api, &["init", "--yes"]);
    assert!(code == 0 && document["msg"].as_str().unwrap().contains("--droplet"), "{document}");
    assert_eq!(read(&home.config()), first);
    let (code, document, err) =
        home.run(&api, &["init", "--yes", "--droplet", "other-001", "--cluster", "api"]);
    assert_eq!((code, &document["cluster"]), (0, &json!("api")), "{err}");
    let both = read(&home.config());
    assert!(both.contains(first.trim_end()), "{both}");
    assert_eq!(
        parse_str(&both, "config.toml").unwrap().cluster().spec.name,
        "web",
        "commands without --cluster"
    );
    assert_eq!(document["has_metrics_agent"], false);
    let (code, document, _) = home.run(&api, &["doctor", "--cluster", "api"]);
    assert!(
        code == 1 && document["checks"][0]["solution"].to_string().contains("install.sh"),
        "{document}"
    );
}

#[test]
fn an_invalid_file_stays_as_it_is_and_nothing_is_created() {
    let (api, home) = (account(PLAIN), Home::new());
    fs::create_dir_all(home.config().parent().unwrap()).unwrap();
    fs::write(home.config(), "tokn = 1\n").unwrap();
    let (code, _, err) = home.run(&api, &["init", "--yes"]);
    assert!(code == 2 && err.contains("tokn"), "{err}");
    assert_eq!(read(&home.config()), "tokn = 1\n");
    assert!(api.requests().is_empty());
}

#[test]
fn a_wrong_name_is_found_before_anything_is_created() {
    let (api, home) = (account(PLAIN), Home::new());
    for (flag, value) in [("--prefix", "a.b"), ("--tag", "a b"), ("--cluster", "a b")] {
        let (code, _, err) = home.run(&api, &["init", "--yes", flag, value]);
        assert!(code == 2 && err.contains(value), "{flag}: {err}");
    }
    assert!(api.is_unchanged() && !home.config().exists());
}

#[test]
fn the_env_file_of_scale_go_becomes_a_configuration() {
    let (api, home) = (account("cluster = { size = \"s-1vcpu-2gb\", clones = 1 }"), Home::new());
    let file = home.0.path().join("scale.env");
    let variables = "API_TOKEN=simulated\nBASE_DROPLET=web-base\nSNAPSHOT='web-snapshot'\n\
                     CLUSTER_TAG=web\nCLONE_PREFIX=auto\nLOAD_BALANCER=web-lb\n\
                     MAX_DROPLETS_IN_CLUSTER=8\n";
    let convert = |more: &str| {
        fs::write(&file, format!("{variables}{more}")).unwrap();
        let _ = fs::remove_file(home.config());
        let mut command =
            home.command(&api, &["init", "--yes", "--from-env", file.to_str().unwrap()]);
        let output = command.env_remove("DIGITALOCEAN_ACCESS_TOKEN").output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let text = read(&home.config());
        assert!(!text.contains("simulated"), "the token is not stored: {text}");
        parse_str(&text, "config.toml").unwrap().cluster().clone()
    };
    let cluster = convert("");
    assert_eq!((cluster.spec.clone_prefix.as_str(), cluster.policy.max), ("auto", 8));
    let up = [(Metric::Load, 0.35), (Metric::FreeMemory, 800.0), (Metric::OutboundBandwidth, 2.5)]
        .into();
    assert_eq!(
        (cluster.policy.targets.len(), &cluster.policy.scale_up),
        (0, &up),
        "the thresholds of scale.go"
    );
    let cluster = convert("SCALE_UP_WHEN_LOAD=0.7\nSCALING_INTERVAL=300\n");
    assert_eq!((cluster.policy.targets.len(), cluster.policy.scaling_interval.as_secs()), (0, 300));
    let loads = [&cluster.policy.scale_up, &cluster.policy.scale_down]
        .map(|t| t[&Metric::Load].to_string());
    assert_eq!(loads, ["0.7", "0.15"]);
}

#[test]
fn nothing_is_created_with_a_name_that_is_only_in_the_env_file() {
    let (api, home) = (account("cluster = { clones = 1 }"), Home::new());
    let file = home.0.path().join("scale.env");
    let variables = "BASE_DROPLET=web-base\nSNAPSHOT=web-snapshot\nCLUSTER_TAG=web\n\
                     CLONE_PREFIX=web\nLOAD_BALANCER=web-lb\n";
    for (line, message) in [
        ("LOAD_BALANCER=web_lb", "there is no load balancer \"web_lb\" (did you mean \"web-lb\"?)"),
        ("SNAPSHOT=<name>", "there is no snapshot \"<name>\""),
        ("CLUSTER_TAG=${NAME}", "line 6: CLUSTER_TAG refers to ${NAME}, which no line before sets"),
    ] {
        fs::write(&file, format!("{variables}{line}\n")).unwrap();
        let (code, _, err) =
            home.run(&api, &["init", "--yes", "--from-env", file.to_str().unwrap()]);
        assert!(code == 2 && err.contains(message), "{line}: {err}");
    }
    assert!(api.is_unchanged() && !home.config().exists());
}

#[test]
fn a_droplet_of_an_autoscale_pool_is_not_the_base_because_the_pool_may_destroy_it() {
    let settings = format!("{PLAIN}\nothers = {{ pool_droplets = 2 }}");
    let (api, home) = (account(&settings), Home::new());
    let (code, _, err) = home.run(&api, &["init", "--yes", "--droplet", "pool-001"]);
    assert!(code == 2 && err.contains("pool-001 belongs to an Autoscale Pool"), "{err}");
    assert!(api.is_unchanged());
    let (code, document, err) = home.run(&api, &["init", "--yes"]);
    assert_eq!((code, &document["base_droplet"]), (0, &json!("web-1")), "{err}");
}

#[test]
fn a_token_that_may_not_read_autoscale_pools_is_enough() {
    let forbidden =
        "faults = [{ kind = \"error\", status = 403, path = \"/v2/droplets/autoscale\" }]";
    let (api, home) = (account(&format!("{PLAIN}\n{forbidden}")), Home::new());
    let (code, document, err) = home.run(&api, &["init", "--yes"]);
    assert_eq!((code, &document["base_droplet"]), (0, &json!("web-1")), "{err}");
}

#[test]
fn several_droplets_are_listed_and_a_misspelt_one_is_corrected() {
    let (api, home) = (account(&format!("{PLAIN}\nothers = {{ droplets = 1 }}")), Home::new());
    for (arguments, message) in [
        (&["init", "--yes"][..], "2 droplets could be the base of the cluster (other-001, web-1)"),
        (&["init", "--yes", "--droplet", "wbe-1"], "did you mean \"web-1\"?"),
    ] {
        let (code, _, err) = home.run(&api, arguments);
        assert!(code == 2 && err.contains(message), "{err}");
    }
    assert!(api.is_unchanged());
}

/// Runs a command that must succeed with these answers, and returns what the terminal shows.
fn on_terminal(plain: &Command, answers: &str) -> String {
    use portable_pty::{CommandBuilder, PtySize, native_pty_system};
    let pair = native_pty_system()
        .openpty(PtySize { rows: 50, cols: 200, pixel_width: 0, pixel_height: 0 })
        .unwrap();
    let mut command = CommandBuilder::new(plain.get_program());
    command.env_clear();
    for (name, value) in plain.get_envs() {
        command.env(name, value.unwrap());
    }
    command.args(plain.get_args());
    let mut child = pair.slave.spawn_command(command).unwrap();
    drop(pair.slave);
    let mut reader = pair.master.try_clone_reader().unwrap();
    pair.master.take_writer().unwrap().write_all(answers.as_bytes()).unwrap();
    let mut shown = Vec::new();
    // On Linux the end of the output is an error.
    let _ = reader.read_to_end(&mut shown);
    let shown = String::from_utf8_lossy(&shown);
    assert!(child.wait().unwrap().success(), "{shown}");
    shown.into_owned()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_old_snapshot_is_only_used_if_it_is_named_and_then_with_a_warning() {
    let api = account("cluster = { clones = 0 }");
    let taken_at = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(200 * 24 + 1);
    let server = rewritten(&api, move |_, body| {
        for snapshot in items(body, "snapshots") {
            if snapshot["name"] == "web-snapshot" {
                snapshot["created_at"] = json!(taken_at);
            }
        }
        for droplet in items(body, "droplets") {
            droplet["created_at"] = json!("2020-01-01T00:00:00Z");
        }
    });

    let home = Home::new();
    let named = ["init", "--yes", "--snapshot", "web-snapshot", "--api-url", &server.address];
    let (code, document, err) = home.run(&api, &named);
    assert_eq!((code, &document["snapshot"]), (0, &json!("web-snapshot")), "{err}");
    assert!(err.contains("warning: the snapshot web-snapshot is 200 days old"), "{err}");
    let (code, document, _) = home.run(&api, &["doctor", "--api-url", &server.address]);
    assert!(code == 0 && document["checks"].to_string().contains("200 days old"), "{document}");

    // The second run finds the snapshot of the first, as after an interruption.
    for _ in 0..2 {
        let (code, document, err) = Home::new().run(&api, &["init", "--yes"]);
        assert_eq!((code, &document["snapshot"]), (0, &json!("web-snapshot-2")), "{err}");
    }
    assert_eq!(api.world.with(|world| world.images().len()), 2);
}

#[test]
fn a_terminal_asks_only_what_the_account_cannot_tell() {
    let (api, home) = (account(&format!("{PLAIN}\nothers = {{ droplets = 1 }}")), Home::new());
    // The droplet, an invalid port, the port, no domain, the default maximum, and the confirmation.
    let shown = on_terminal(&home.command(&api, &["init"]), "2\nhttp\n80\n\n\ny\n");
    for part in [
        "2) web-1 (s-1vcpu-1gb)",
        "Enter a number from 1 to 65535",
        "Maximum number of droplets [5]",
        "($12.00/mo)",
        "The snapshot takes about 8 to 24 minutes",
        "Continue? [y/N]",
        "The cluster web is ready",
    ] {
        assert!(shown.contains(part), "{part:?} is missing from\n{shown}");
    }
    assert!(home.config().exists());
}
