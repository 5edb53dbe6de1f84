//! The real program with a token that may only read, and an empty home folder.

use std::process::Command;

use dropscale::simulator::Scenario;
use portable_pty::CommandBuilder;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::simulated_api::Api;
use crate::ssh::fleet::Fleet;
use crate::tui::terminal::pty::Pty;

const SCOPES: [&str; 3] = ["droplet:read", "load_balancer:read", "monitoring:read"];

struct Stranger {
    api: Api,
    home: TempDir,
}

impl Stranger {
    fn new(scopes: &[&str]) -> Self {
        let mut scenario = Scenario::named("account").unwrap();
        scenario.metrics.past = std::time::Duration::from_secs(2 * 86_400);
        scenario.account.scopes = Some(scopes.iter().map(ToString::to_string).collect());
        Self { api: Api::of(&scenario), home: tempfile::tempdir().unwrap() }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dropscale"));
        command.env_clear().env("HOME", self.home.path()).env("DIGITALOCEAN_API_URL", &self.api.url).args(arguments);
        command
    }

    fn run(&self, arguments: &str) -> (i32, String) {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        let output = self.command(&arguments).env("DIGITALOCEAN_ACCESS_TOKEN", "secret").output().unwrap();
        (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
    }

    fn document(&self, arguments: &str) -> Value {
        let (code, text) = self.run(arguments);
        assert_eq!(code, 0, "{text}");
        serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"))
    }

    fn in_terminal(&self, arguments: &[&str]) -> Pty {
        let mut builder = CommandBuilder::new(env!("CARGO_BIN_EXE_dropscale"));
        builder.args(arguments);
        builder.env_clear();
        self.command(&[]).get_envs().for_each(|(name, value)| builder.env(name, value.unwrap()));
        builder.env("DIGITALOCEAN_ACCESS_TOKEN", "secret");
        builder.env("TERM", "xterm-256color");
        Pty::start(builder, (120, 36))
    }
}

#[test]
fn a_token_is_enough_and_nothing_is_changed_or_written() {
    let stranger = Stranger::new(&SCOPES);
    let mut pty = stranger.in_terminal(&[]);
    pty.expect("disk is nearly full");
    pty.expect("Autoscaling would have saved");
    pty.keys("\r");
    pty.expect("account / shop-lb");
    pty.keys("q");
    assert_eq!(pty.wait_for_end(), 0);
    pty.assert_restored();
    stranger.in_terminal(&["--cluster", "pool"]).expect("The pool scaled from 2 to 3 droplets");
    assert!(stranger.api.is_unchanged() && stranger.home.path().read_dir().unwrap().next().is_none());
}

#[test]
fn without_a_token_the_message_offers_the_demo_and_names_the_scopes() {
    let output = Stranger::new(&[]).command(&["-o", "text"]).output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(2) && SCOPES.iter().chain(&["dropscale demo"]).all(|it| message.contains(it)),
        "{message}"
    );
}

#[test]
fn a_missing_scope_hides_its_section_and_is_named() {
    let stranger = Stranger::new(&SCOPES[..1]);
    let mut pty = stranger.in_terminal(&[]);
    pty.expect("Metrics are hidden: the token lacks the scope monitoring:read");
    pty.expect("Load balancers are hidden: the token lacks the scope load_balancer:read");
    pty.expect("off, and still billed");
    assert!(!pty.text().contains("MEM") && !pty.text().contains("agent"), "{}", pty.text());
    let (code, text) = stranger.run("status --cluster shop -o text");
    assert!(code == 0 && text.contains("shop005") && text.contains("monitoring:read"), "{text}");
    assert_eq!(Stranger::new(&[]).run("status --cluster shop").0, 4);
}

#[test]
fn a_group_has_a_status_a_cost_and_a_backtest() {
    let stranger = Stranger::new(&SCOPES);
    let status = stranger.document("status --cluster shop-lb");
    assert_eq!(
        (&status["dropletCount"], &status["findings"], &status["droplets"][5]["health"]),
        (&json!(6), &json!([]), &json!("healthy"))
    );
    assert!(status["droplets"][5]["metrics"]["cpu"]["value"].is_number());
    let (code, text) = stranger.run("status --cluster worker -o text");
    assert!(
        code == 0 && text.contains("worker-2 is 94% full") && !text.contains("snapshot") && !text.contains("base"),
        "{text}"
    );
    assert_eq!(stranger.document("cost --cluster others")["is_complete"], false);
    let results = stranger.document("backtest --cluster shop-lb --days 1")["results"].clone();
    assert!(
        results[0]["outcome"]["monthly_cost"].as_f64().is_some_and(|cost| (48.0..200.0).contains(&cost)),
        "{results}"
    );
    for (arguments, message) in [
        ("backtest --cluster worker", "has no load balancer"),
        ("status --cluster shoplb", "did you mean"),
        ("up --yes --cluster shop-lb", "no configuration found"),
        ("run --cluster shop-lb -- true", "no configuration found"),
    ] {
        let (code, text) = stranger.run(arguments);
        assert!(code == 2 && text.contains(message), "{arguments}: {text}");
    }
    assert!(stranger.api.is_unchanged());
}

#[test]
#[cfg_attr(not(has_sshd), ignore = "needs Linux and sshd")]
fn a_group_has_shells_logs_and_live_values() {
    let fleet = Fleet::start(1);
    let settings = std::fs::read_to_string(fleet.path("config.toml")).unwrap();
    fleet.write("config.toml", settings.lines().next().unwrap());
    fleet.write("web001/app.log", "hello\n");
    let run = |arguments: &[&str]| {
        let mut command = fleet.command(arguments);
        for name in ["BASE_DROPLET", "SNAPSHOT", "CLUSTER_TAG", "CLONE_PREFIX", "LOAD_BALANCER"] {
            command.env_remove(name);
        }
        let output = command.args(["--cluster", "lb"]).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).unwrap()
    };
    assert!(run(&["logs", "--file", "~/app.log"]).contains("web001 app.log: hello"));
    assert_eq!(run(&["top", "-o", "json"]).matches("\"error\": null").count(), 2);
    assert!(run(&["ssh", "--dry-run"]).starts_with("ssh "));
    assert!(fleet.api.is_unchanged());
}
