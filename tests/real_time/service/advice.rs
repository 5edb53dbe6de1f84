//! Every kind of output names the cluster in the commands that it suggests. Here, such a command
//! would otherwise act on the default cluster, which is another one.

use std::process::Command;

use dropscale::simulator::{ApiError, ApiFault};

use super::http::{get, trusted};
use super::*;
use crate::commands::type_into;
use crate::support::sample::sample;

fn two_clusters(settings: &str) -> String {
    let web =
        cluster("web", "web").replace("[clusters.web.timing]", "max = 5\n[clusters.web.timing]");
    let shop = cluster("shop", "shop").replace("'base'", "'shop-1'").replace("'lb'", "'shop-lb'");
    format!("default_cluster = 'shop'\n{settings}\n{web}{shop}")
}

/// Fails unless a text suggests commands, and each of them names the cluster once.
#[track_caller]
fn check(text: &str) {
    // A table can break a command into several lines.
    let line = text.split_whitespace().collect::<Vec<_>>().join(" ");
    let commands: Vec<&str> = line.split('`').filter(|it| it.starts_with("dropscale ")).collect();
    assert!(!commands.is_empty(), "no command in {text}");
    for command in commands {
        assert_eq!(command.matches("--cluster web").count(), 1, "`{command}` in {text}");
    }
}

/// An idle cluster whose only other droplet is unmanaged.
fn with_guest() -> Api {
    let api = Api::new(1, 0.02);
    let id = api.id("web001");
    api.world.with(|world| world.untag_droplet("dropscale:clone:web:web", id).unwrap());
    api
}

/// A cluster that needs a clone, and can neither attach nor delete one.
fn with_failing_additions() -> Api {
    let api = Api::new(1, 0.9);
    api.world.with(|world| {
        world.inject(|call| {
            let is_attachment = call.method == "POST" && call.path.contains("load_balancers");
            let is_deletion = call.method == "DELETE" && call.path.starts_with("/v2/droplets");
            if is_attachment || is_deletion {
                return ApiFault::Error(ApiError::unprocessable("not today"));
            }
            ApiFault::None
        });
    });
    api
}

/// A cluster whose released snapshot was deleted.
fn with_lost_snapshot() -> Api {
    let api = Api::new(1, 0.9);
    let earlier = api.world.with(|world| world.images()[0].id);
    api.tag(
        "base",
        &format!("dropscale-release:web:1:accepted:7:s-1vcpu-2gb:{earlier}:s-1vcpu-2gb"),
    );
    api
}

struct Machine(TempDir);

impl Machine {
    fn new(api: &Api) -> Self {
        let home = tempfile::tempdir().unwrap();
        let config = two_clusters(&format!("api_url = '{}'", api.url));
        fs::write(home.path().join("config.toml"), config).unwrap();
        Self(home)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = launcher::dropscale(self.0.path());
        command.current_dir(self.0.path()).env("DIGITALOCEAN_ACCESS_TOKEN", TOKEN);
        command.args(line.split(' ')).args(["--config", "config.toml", "--cluster", "web"]);
        command
    }

    /// Returns all that a command prints in this format, or shows on a terminal.
    fn output(&self, line: &str, format: &str) -> String {
        let mut command = self.command(line);
        if format == "terminal" {
            return type_into(&command, "").1;
        }
        let output = command.args(["-o", format]).output().unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }
}

const FORMATS: [&str; 4] = ["json", "text", "yaml", "terminal"];

fn in_each_format(lines: &[&'static str]) -> Vec<(&'static str, &'static str)> {
    lines.iter().flat_map(|line| FORMATS.map(|format| (*line, format))).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn commands_that_find_nothing_to_remove() {
    let api = with_guest();
    let lines = ["status", "auto", "auto --dry-run", "doctor", "down --yes", "down web001 --yes"];
    for (line, format) in sample(5, in_each_format(&lines)) {
        check(&Machine::new(&api).output(line, format));
    }
}

#[test]
fn commands_that_find_a_problem_with_the_setup() {
    let api = with_lost_snapshot();
    let lines = ["info", "status", "auto --read-only", "doctor"];
    for (line, format) in sample(5, in_each_format(&lines)) {
        check(&Machine::new(&api).output(line, format));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn operations_that_fail_and_their_history() {
    for (line, format) in sample(5, in_each_format(&["auto", "up --yes"])) {
        let api = with_failing_additions();
        let machine = Machine::new(&api);
        check(&machine.output(line, format));
        check(&machine.output("history --details", "json"));
    }
}

#[test]
fn the_documents_and_the_responses_of_the_service() {
    for selection in sample(2, [&["--all"][..], &["--cluster", "web"]]) {
        let api = with_guest();
        let arguments = [selection, &["--listen", "127.0.0.1:0"]].concat();
        let mut service = Service::start(&api, &two_clusters(""), &arguments);
        let address = service.address();
        let is_of_web = |it: &Value| it["cluster"] == "web" && it["status"].is_object();
        check(&service.wait_for_document(is_of_web).to_string());

        for operation in ["status", "auto", "down"] {
            let (_, body) = get(&address, &format!("/?op={operation}&cluster=web"), &trusted());
            check(&body);
            assert!(!body.contains("--config"), "{body}");
        }
        service.stop();
    }
}

#[test]
fn the_log_and_the_notifications_of_the_service() {
    let api = Api::new(2, 0.25);
    let id = api.id("web001");
    api.world.with(|world| world.power_off(id));
    let receiver = Server::start(|_, _| ok(200, b"{}"));
    let notify = format!("notify = [{{ webhook = '{}' }}]", receiver.address);

    let mut service = Service::start(&api, &two_clusters(&notify), &["--all", "--read-only"]);
    check(&service.wait_for("dropscale power-on").to_string());
    let find = || receiver.asked().into_iter().find(|it| it.body.contains("web001"));
    poll::until("notification", || find().is_some());
    check(&find().unwrap().body);
    service.stop();
}
