//! The real program with a token that may only read, and an empty home folder.

use std::process::Command;

use dropscale::simulator::Scenario;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::launcher;
use crate::simulated_api::Api;
use crate::tui::terminal::pty::Pty;

const SCOPES: [&str; 4] = ["droplet:read", "load_balancer:read", "monitoring:read", "tag:read"];

struct Stranger {
    api: Api,
    home: TempDir,
}

impl Stranger {
    fn new(scopes: &[&str]) -> Self {
        let mut scenario = Scenario::named("account").unwrap();
        scenario.metrics.past = std::time::Duration::from_hours(48);
        scenario.account.scopes = Some(scopes.iter().map(ToString::to_string).collect());
        Self { api: Api::of(&scenario), home: tempfile::tempdir().unwrap() }
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = launcher::dropscale(self.home.path());
        command.env("DIGITALOCEAN_API_URL", &self.api.url).args(arguments);
        command
    }

    fn run(&self, arguments: &str) -> (i32, String) {
        let arguments: Vec<&str> = arguments.split(' ').collect();
        let output =
            self.command(&arguments).env("DIGITALOCEAN_ACCESS_TOKEN", "secret").output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    }

    fn document(&self, arguments: &str) -> Value {
        let (code, text) = self.run(arguments);
        assert_eq!(code, 0, "{text}");
        serde_json::from_str(&text).unwrap_or_else(|_| panic!("{text}"))
    }

    fn in_terminal(&self, arguments: &[&str]) -> Pty {
        Pty::run(self.command(arguments).env("DIGITALOCEAN_ACCESS_TOKEN", "secret"), (120, 36))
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
    assert!(
        stranger.api.is_unchanged() && stranger.home.path().read_dir().unwrap().next().is_none()
    );
}

#[test]
fn without_a_token_the_message_offers_the_demo_and_names_the_scopes() {
    let output = Stranger::new(&[]).command(&["-o", "text"]).output().unwrap();
    let message = String::from_utf8(output.stderr).unwrap();
    assert!(
        output.status.code() == Some(2)
            && SCOPES.iter().chain(&["dropscale demo"]).all(|it| message.contains(it)),
        "{message}"
    );
    assert!(
        message.lines().count() <= 5 && message.lines().all(|line| line.len() < 90),
        "{message}"
    );
}

#[test]
fn status_and_cost_cover_the_account() {
    let stranger = Stranger::new(&SCOPES);
    let (status, count) = (stranger.document("status"), stranger.api.droplets().len());
    let groups = status["groups"].as_array().unwrap();
    assert_eq!(
        groups.iter().map(|group| group["droplets"].as_array().unwrap().len()).sum::<usize>(),
        count
    );
    assert_eq!(
        (&status["dropletCount"], &groups[0]["droplets"][0]["health"]),
        (&json!(count), &json!("healthy"))
    );
    let (_, text) = stranger.run("status -o text");
    assert!(
        text.contains("worker-2 is 94% full")
            && text.contains(&format!("The account has {count} droplets")),
        "{text}"
    );
    let forecast = |arguments: &str| stranger.document(arguments)["forecast"].as_f64().unwrap();
    let of_groups = groups
        .iter()
        .map(|group| forecast(&format!("cost --cluster {}", group["group"].as_str().unwrap())));
    assert!((forecast("cost") - of_groups.sum::<f64>()).abs() < 0.1);
    assert!(stranger.api.is_unchanged());
}

#[test]
fn a_droplet_or_a_group_is_named_by_an_argument() {
    let stranger = Stranger::new(&SCOPES);
    let count =
        |arguments: &str, key: &str| stranger.document(arguments)[key].as_array().unwrap().len();
    assert_eq!(
        [count("hosts db --format json", "hosts"), count("hosts shop-lb --format json", "hosts")],
        [1, 6]
    );
    assert_eq!(count("run --dry-run --on db,bastion -- true", "droplets"), 2);
    assert_eq!(count("status --cluster db", "droplets"), 1);
    assert!(stranger.run("ssh db --dry-run -o text").1.starts_with("ssh "));
    assert!(stranger.run("ssh db --dry-run -o text --cluster shop-lb").1.starts_with("ssh "));
    for arguments in
        ["run db -- true", "run --cluster shop-lb -- true", "run db --yes --read-only -- true"]
    {
        assert_eq!(stranger.run(arguments).0, 3, "{arguments}");
    }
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
#[ignore = "slow: .ci/run runs it"]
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
        code == 0
            && text.contains("worker-2 is 94% full")
            && !text.contains("snapshot")
            && !text.contains("base"),
        "{text}"
    );
    assert_eq!(stranger.document("cost --cluster others")["is_complete"], false);
    let results = stranger.document("backtest --cluster shop-lb --days 1")["results"].clone();
    assert!(
        results[0]["outcome"]["monthly_cost"]
            .as_f64()
            .is_some_and(|cost| (48.0..200.0).contains(&cost)),
        "{results}"
    );
    for (arguments, message) in [
        ("backtest --cluster worker", "has no load balancer"),
        ("status --cluster shoplb", "did you mean"),
        ("up --yes --cluster shop-lb", "no configuration found"),
        ("run --yes -- true", "Name a droplet or a group"),
        ("run --yes --on all -- true", "Name a droplet or a group"),
        ("run --yes --rolling shop-lb -- true", "only works on a cluster"),
        ("run --yes --on nobody -- true", "is not in the account"),
        ("top", "Name a droplet or a group"),
        ("hosts", "Name a droplet or a group"),
        ("ssh worker", "has no droplet \"worker\""),
        ("status --config missing.toml", "cannot read missing.toml"),
    ] {
        let (code, text) = stranger.run(arguments);
        assert!(code == 2 && text.contains(message), "{arguments}: {text}");
    }
    assert!(stranger.api.is_unchanged());
}
