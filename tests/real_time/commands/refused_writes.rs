//! No dead end. DigitalOcean refuses each write of a command in turn, for good, and with words that
//! we have never seen. The output always has the answer and the request, what is still billed, and a
//! way on.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{fs, thread};

use dropscale::simulator::{ApiError, ApiFault, Scenario};
use regex::Regex;
use serde_json::{Value, json};

use crate::cloud::server::{Asked, Server, with_headers};
use crate::deploy::site::{Ended, Running, Site};
use crate::rewritten_api::forward;
use crate::support::sample::sample;

const ANSWER: &str = "The moon is in the wrong phase";
const USER_DATA: &str = "password-of-the-database";
/// The runs mostly wait, so several can share a core.
const RUNS_AT_ONCE: usize = 8;
const PATIENCE_OF_PERSON: Duration = Duration::from_secs(30);
const INIT: &str = "init --yes --domain shop.example.com --health-path /up";

/// An account behind a proxy that refuses one kind of write.
struct Account {
    site: Site,
    proxy: Server,
    refused_kind: String,
    /// The requests that were refused. The ID of each has its index.
    refused: Arc<Mutex<Vec<Asked>>>,
}

/// Returns what a write does, without the IDs and times that differ between runs. Reads and the
/// probes for scopes have no kind.
fn kind_of(asked: &Asked) -> Option<String> {
    let whole = format!("{} {}", asked.line, asked.body);
    let probes = ["scope-check", "9007199254740991"];
    if whole.starts_with("GET") || probes.iter().any(|probe| whole.contains(probe)) {
        return None;
    }

    let start_of_tag = |tag: &str| {
        let is_word = |field: &&str| !field.contains(|c: char| c.is_ascii_digit());
        tag.split([':', '-']).take(3).take_while(is_word).collect::<Vec<_>>().join("-")
    };
    let body: Value = serde_json::from_str(&asked.body).unwrap_or_default();
    let (method, path) = asked.line.split_once(" /v2/").unwrap();
    let mut parts: Vec<String> = path.split('/').map(str::to_owned).collect();
    match parts.as_mut_slice() {
        [only] if only == "tags" => parts.push(start_of_tag(body["name"].as_str().unwrap())),
        [first, tag, ..] if first == "tags" => *tag = start_of_tag(tag),
        [_, id, ..] => "ID".clone_into(id),
        _ => {}
    }
    parts.extend(body["type"].as_str().map(str::to_owned));
    Some(format!("{method} {}", parts.join(" ")))
}

fn request_id(index: usize) -> String {
    format!("request-{index}-of-the-proxy")
}

impl Account {
    fn new(site: Site, refused_kind: &str) -> Self {
        let address = site.api.url.trim_start_matches("http://").to_owned();
        let refused = Arc::new(Mutex::new(Vec::new()));
        let (kind, list) = (refused_kind.to_owned(), Arc::clone(&refused));
        let proxy = Server::start(move |asked, _| {
            if kind_of(asked).as_ref() != Some(&kind) {
                let (status, headers, body) = forward(&address, asked);
                return with_headers(status, &headers, body.as_bytes());
            }
            let mut list = list.lock().unwrap();
            let headers = format!("x-request-id: {}\r\n", request_id(list.len()));
            list.push(asked.clone());
            with_headers(422, &headers, json!({ "message": ANSWER }).to_string().as_bytes())
        });
        Self { site, proxy, refused_kind: refused_kind.to_owned(), refused }
    }

    fn run(&self, line: &str) -> Ended {
        let mut command = self.site.command(line);
        command.env("DIGITALOCEAN_API_URL", &self.proxy.address);
        command.arg("--log-file").arg(self.site.home.path().join("log"));
        let mut running = Running::start(command);
        if !line.starts_with("deploy") && !line.starts_with("doctor --rehearse") {
            return running.end();
        }

        // These commands retry for ten minutes before they give up. Ctrl-C gets the same report.
        let mut refused_at = None;
        while running.child.try_wait().unwrap().is_none() {
            if !self.refused.lock().unwrap().is_empty()
                && refused_at.get_or_insert_with(Instant::now).elapsed() > PATIENCE_OF_PERSON
            {
                return running.interrupt();
            }
            thread::sleep(Duration::from_millis(100));
        }
        running.end()
    }

    #[track_caller]
    fn succeed(&self, line: &str) -> Ended {
        let ended = self.run(line);
        assert_eq!(ended.code, Some(0), "{line}: {}", ended.text);
        ended
    }

    /// Returns the names of all that is billed, by ID.
    fn billed(&self) -> BTreeSet<(String, String)> {
        self.site.api.world.with(|world| {
            let droplets = world.droplets().map(|it| (it.id.to_string(), it.name.clone()));
            let balancers = world.balancers().iter().map(|it| (it.id.clone(), it.name.clone()));
            let images = world.images().iter().map(|it| (it.id.to_string(), it.name.clone()));
            droplets.chain(balancers).chain(images).collect()
        })
    }

    /// Runs a command, and checks what its output says about the refusal. Returns the way on, or
    /// `None` if the command has not sent the write this time.
    fn run_refused(&self, line: &str) -> Option<String> {
        let before = self.billed();
        let Ended { text, code, .. } = self.run(line);
        let context = format!("{line}, with {} refused:\n{text}", self.refused_kind);
        println!("{context}");
        let refused = self.refused.lock().unwrap().clone();
        if refused.is_empty() {
            assert!(!text.contains("has refused a request"), "{context}");
            return None;
        }

        let log = fs::read_to_string(self.site.home.path().join("log")).unwrap();
        assert!(text.contains(&format!("Answer: {ANSWER} (HTTP 422)")), "{context}");
        for output in [&text, &log] {
            let is_shown = |(index, asked)| {
                output.contains(&request_id(index)) && output.contains(&without_user_data(asked))
            };
            assert!(refused.iter().enumerate().any(is_shown), "{context}\n{log}");
            assert!(!output.contains(USER_DATA) && !output.contains("\"user_data\""), "{context}");
        }
        for asked in self.proxy.asked().iter().filter(|asked| asked.line == "POST /v2/tags") {
            let parts = [USER_DATA, "of-the-proxy", "nyc3", "resource", "_v2", "2fv2"];
            assert!(!parts.iter().any(|part| asked.body.contains(part)), "{}", asked.body);
        }

        let created: BTreeSet<String> =
            self.billed().difference(&before).map(|(_, name)| name.clone()).collect();
        let entry = Regex::new(r"- The (?:clone|load balancer|snapshot) ([\w-]+)(.*)").unwrap();
        let mut listed = BTreeSet::new();
        for found in entry.captures_iter(&text) {
            listed.insert(found[1].to_owned());
            let says_how_to_remove = found[2].contains("https://");
            assert_eq!(says_how_to_remove, code != Some(0), "{context}");
        }
        assert_eq!(created, listed, "{context}");
        let is_deletion =
            ["DELETE droplets ID", "DELETE snapshots ID"].contains(&self.refused_kind.as_str());
        let says_nothing = text.contains("has created nothing that is billed");
        assert_eq!(says_nothing, created.is_empty() && !is_deletion, "{context}");

        let (_, rest) = text.split_once("To go on:\n").unwrap_or_else(|| panic!("{context}"));
        if line.starts_with("init") {
            assert!(!text.contains("in the configuration"), "{context}");
            assert!(rest.contains("`dropscale init --droplet "), "{context}");
        }
        Some(rest.lines().next().unwrap().to_owned())
    }

    /// Sends a request past the proxy, as the control panel would.
    fn post(&self, path: &str, body: &Value) {
        let body = body.to_string();
        let headers = format!("authorization: bearer person\r\ncontent-length: {}\r\n", body.len());
        let asked = Asked { line: format!("POST /v2/{path}"), headers, body };
        let (status, _, answer) = forward(self.site.api.url.trim_start_matches("http://"), &asked);
        assert!(status < 300, "{answer}");
    }

    /// Runs each command that a way on suggests.
    fn run_suggested(&self, way_on: &str) {
        let lines: Vec<&str> =
            way_on.split('`').filter_map(|part| part.strip_prefix("dropscale ")).collect();
        assert!(!lines.is_empty(), "{way_on}");
        for line in lines {
            let consent = if line.contains("--yes") { "" } else { " --yes" };
            let unquoted = shell_words::split(line).unwrap().join(" ");
            self.succeed(&format!("{unquoted}{consent}"));
        }
    }

    /// Checks that `init` has left a cluster that can grow, with one of each resource.
    fn assert_works(&self) {
        assert_eq!(self.succeed("doctor").document["checks"], json!([]));
        self.succeed("up --yes");
        assert_eq!(self.site.api.members(), ["web-1", "web001"]);
        self.site.api.world.with(|world| {
            let counts =
                [world.certificates().len(), world.balancers().len(), world.images().len()];
            assert_eq!(counts, [1; 3]);
            let balancer = &world.balancers()[0];
            assert!(world.tls_settings(&balancer.id).certificate_id.is_some());
        });
    }
}

fn without_user_data(asked: &Asked) -> String {
    let Ok(Value::Object(mut body)) = serde_json::from_str(&asked.body) else {
        return asked.line.clone();
    };
    body.shift_remove("user_data");
    format!("{} {}", asked.line, Value::Object(body))
}

/// Returns the word that follows these words in a text.
fn word_after<'a>(text: &'a str, words: &str) -> &'a str {
    let (_, rest) = text.split_once(words).unwrap_or_else(|| panic!("no {words:?} in {text}"));
    rest.split(' ').next().unwrap().trim_end_matches([',', '.'])
}

/// One droplet behind a firewall.
fn plain_site() -> Site {
    let text = "description = 'a test'\nhistory = '10m'\nlimits = { hour = 0, minute = 0 }\n\
                cluster = { plain = true, base = 'web-1' }\nfirewall.name = 'wall'\n\
                snapshot.time = '0s'\nload_balancer.healthy_after = '0s'\nworkload.base = 40.0\n\
                boot = { time = '0s', ready_after = '0s', shutdown = '0s' }\n\
                metrics = { step = '1s', lag = '0s' }";
    Site::unconfigured(Scenario::parse(text, "test").unwrap())
}

fn cluster() -> Site {
    let site = Site::new(1, "");
    let file = site.home.path().join("user-data");
    fs::write(&file, USER_DATA).unwrap();
    site.configure(&format!("[clusters.web.clone]\nuser_data_file = '{}'\n", file.display()));
    site
}

/// Refuses the writes of a command in turn. `needed` is a write that the command is known to have.
fn refuse_each_write(site: fn() -> Site, line: &str, needed: &str) {
    let control = Account::new(site(), "nothing");
    assert!(!control.succeed(line).text.contains("has refused a request"));
    let kinds: BTreeSet<String> = control.proxy.asked().iter().filter_map(kind_of).collect();
    assert!(kinds.contains(needed), "{kinds:?}");

    let others = sample(4, kinds.iter().filter(|kind| *kind != needed));
    for batch in others.collect::<Vec<_>>().chunks(RUNS_AT_ONCE) {
        thread::scope(|scope| {
            for kind in batch {
                scope.spawn(move || Account::new(site(), kind).run_refused(line));
            }
        });
    }
    assert!(Account::new(site(), needed).run_refused(line).is_some());
}

#[test]
#[ignore = "runs the command once for each of its writes"]
fn no_write_of_init_is_a_dead_end() {
    refuse_each_write(plain_site, INIT, "POST firewalls ID tags");
    refuse_each_write(plain_site, "init --yes --power-off", "POST droplets ID actions shutdown");
}

#[test]
#[ignore = "runs the command once for each of its writes"]
fn no_write_of_up_is_a_dead_end() {
    refuse_each_write(cluster, "up --yes", "POST droplets");
}

#[test]
#[ignore = "runs the command once for each of its writes"]
fn no_write_of_down_is_a_dead_end() {
    refuse_each_write(cluster, "down --yes", "DELETE droplets ID");
}

#[test]
#[ignore = "runs the command once for each of its writes"]
fn no_write_of_deploy_is_a_dead_end() {
    refuse_each_write(cluster, "deploy --yes", "POST droplets ID actions snapshot");
}

#[test]
#[ignore = "runs the command once for each of its writes"]
fn no_write_of_the_rehearsal_is_a_dead_end() {
    refuse_each_write(cluster, "doctor --rehearse --yes", "DELETE droplets ID");
}

#[test]
fn init_takes_over_a_load_balancer_from_the_control_panel() {
    let account = Account::new(plain_site(), "POST load_balancers");
    let way_on = account.run_refused(INIT).unwrap();

    let value = |words: &str| word_after(&way_on, words);
    let port = |words: &str| value(words).parse::<u16>().unwrap();
    let certificate = account.site.api.world.with(|world| {
        let mut all = world.certificates().iter();
        all.find(|it| it.name == value("the certificate ")).unwrap().id.clone()
    });
    let path = value("health check of ");
    let balancer = json!({
        "name": value("the load balancer "), "region": value("the region "),
        "vpc_uuid": value("the VPC "), "tag": value("with the tag "),
        "forwarding_rules": [
            { "entry_protocol": "http", "entry_port": 80,
              "target_protocol": "http", "target_port": port("port 80 to HTTP on port ") },
            { "entry_protocol": "https", "entry_port": 443, "certificate_id": certificate,
              "target_protocol": "http", "target_port": port("port 443 to HTTP on port ") },
        ],
        "health_check": {
            "protocol": "http", "path": path, "port": port(&format!("{path} on port ")),
            "check_interval_seconds": 10, "response_timeout_seconds": 5,
            "healthy_threshold": 5, "unhealthy_threshold": 3,
        },
        "redirect_http_to_https": true, "disable_lets_encrypt_dns_records": true,
    });
    account.post("load_balancers", &balancer);

    account.run_suggested(&way_on);
    account.assert_works();
}

#[test]
fn init_takes_over_a_certificate_from_the_control_panel() {
    let account = Account::new(plain_site(), "POST certificates lets_encrypt");
    let way_on = account.run_refused(INIT).unwrap();

    let (name, domain) = (word_after(&way_on, "named "), word_after(&way_on, ", for "));
    account.site.api.world.with(|world| world.add_certificate(name, &[domain], world.now_ms()));

    account.run_suggested(&way_on);
    account.assert_works();
}

fn take_snapshot_by_hand(account: &Account, way_on: &str) {
    let action = json!({ "type": "snapshot", "name": word_after(way_on, "named ") });
    account.post(&format!("droplets/{}/actions", word_after(way_on, "/droplets/")), &action);
}

#[test]
fn init_takes_over_a_snapshot_from_the_control_panel() {
    let account = Account::new(plain_site(), "POST droplets ID actions snapshot");
    let way_on = account.run_refused(INIT).unwrap();
    take_snapshot_by_hand(&account, &way_on);

    account.run_suggested(&way_on);
    account.assert_works();
}

#[test]
#[ignore = "waits for a release"]
fn deploy_releases_a_snapshot_from_the_control_panel() {
    let account = Account::new(cluster(), "POST droplets ID actions snapshot");
    let way_on = account.run_refused("deploy --retire-base=false --yes").unwrap();
    assert!(way_on.contains(" '--retire-base=false' --yes`"), "{way_on}");
    take_snapshot_by_hand(&account, &way_on);

    account.run_suggested(&way_on);
    assert_eq!(account.site.versions(), [word_after(&way_on, "named ")]);
}

#[test]
fn a_cluster_grows_by_a_droplet_from_the_control_panel() {
    let account = Account::new(cluster(), "POST droplets");
    let way_on = account.run_refused("up --yes").unwrap();
    assert!(way_on.contains(" monitoring, "), "{way_on}");

    let value = |words: &str| word_after(&way_on, words);
    let droplet = json!({
        "name": value("the name "), "region": value("the region "), "size": value("the size "),
        "image": value("the ID ").parse::<u64>().unwrap(), "vpc_uuid": value("the VPC "),
        "tags": [value("these tags: ")], "monitoring": true,
    });
    account.post("droplets", &droplet);

    account.run_suggested(&way_on);
    assert_eq!(account.site.api.members(), ["base", "web001", "web002"]);
}

#[test]
fn a_refusal_that_resembles_another_error_has_a_way_on_too() {
    for (status, message) in [
        (422, "invalid size_unit for this account"),
        (422, "Something went wrong, please try again"),
        (404, "The resource you requested could not be found."),
    ] {
        let site = plain_site();
        site.api.world.with(|world| {
            world.inject(move |call| match (call.method, call.path.as_str()) {
                ("POST", "/v2/load_balancers") => ApiFault::Error(ApiError::new(status, message)),
                _ => ApiFault::None,
            });
        });
        let ended = site.run("init --yes", 1);
        ended.says(message).says("To go on:\n  - Create the load balancer web-lb");
        assert!(!ended.text.contains("in the configuration"), "{}", ended.text);
    }
}

#[test]
fn the_clone_of_a_successful_command_is_listed_without_the_advice_to_remove_it() {
    let account = Account::new(cluster(), "POST projects ID resources");
    assert!(account.run_refused("up --yes").unwrap().contains("Move the droplet"));
}
