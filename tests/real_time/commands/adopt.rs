//! `adopt`: the binary against a simulated cloud over HTTP, in which something else than dropscale
//! created the clones.

use dropscale::simulator::{ApiError, ApiFault, Scenario, World};
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::launcher;
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::Api;
use crate::tui::terminal::pty;

const OWNERSHIP: &str = "dropscale:clone:web:web";

/// A cluster with two clones of `scale.go`, and a droplet outside it.
struct Account {
    api: Api,
}

impl Account {
    fn new() -> Self {
        let scenario = "description = 'a test'\ncluster = { clones = 2, foreign = true }\nothers \
                        = { droplets = 1 }\n[workload]\nbase = 40.0\n";
        Self { api: Api::of(&Scenario::parse(scenario, "test").unwrap()) }
    }

    fn variables(&self) -> [(&'static str, &str); 7] {
        [
            ("API_TOKEN", "simulated"),
            ("BASE_DROPLET", "web-base"),
            ("SNAPSHOT", "web-snapshot"),
            ("CLUSTER_TAG", "web"),
            ("CLONE_PREFIX", "web"),
            ("LOAD_BALANCER", "web-lb"),
            ("DIGITALOCEAN_API_URL", &self.api.url),
        ]
    }

    /// Runs `dropscale adopt` without a terminal. Returns its exit code and its document.
    fn adopt(&self, arguments: &[&str]) -> (i32, Value) {
        let home = tempfile::tempdir().unwrap();
        let mut command = launcher::dropscale(home.path());
        command.envs(self.variables()).arg("adopt").args(arguments);
        let output = command.output().unwrap();
        (output.status.code().unwrap(), serde_json::from_slice(&output.stdout).unwrap())
    }

    /// Runs `dropscale adopt` in a terminal and types an answer. Returns its exit code and what the
    /// terminal shows.
    fn adopt_in_terminal(&self, answer: &str) -> (u32, String) {
        let home = tempfile::tempdir().unwrap();
        let mut terminal = pty::Pty::run(
            launcher::dropscale(home.path()).envs(self.variables()).arg("adopt"),
            (120, 24),
        );
        terminal.expect("[y/N]");
        terminal.keys(answer);
        (terminal.wait_for_end(), terminal.text())
    }

    /// The names of the droplets that dropscale manages.
    fn managed(&self) -> Vec<String> {
        self.api.world.with(|world| {
            world.droplets_tagged(OWNERSHIP).iter().map(|droplet| droplet.name.clone()).collect()
        })
    }

    /// The requests about this droplet or a tag, without those that only list something.
    fn requests(&self, about: &str) -> Vec<String> {
        let is_meant = |request: &String| request.contains(about) || !request.starts_with("GET");
        self.api.requests().into_iter().filter(is_meant).collect()
    }
}

#[test]
fn the_clones_of_scale_go_are_adopted_after_confirmation() {
    let account = Account::new();
    let (code, shown) = account.adopt_in_terminal("\r");
    assert_eq!((code, account.api.is_unchanged()), (3, true), "the default answer is no: {shown}");
    for part in [
        "web002",
        &account.api.id("web002").to_string(),
        "web-snapshot",
        "/mo",
        "may delete them",
        "Adopt 2 droplets?",
    ] {
        assert!(shown.contains(part), "{part:?} is missing from\n{shown}");
    }
    let (code, shown) = account.adopt_in_terminal("y\r");
    assert!(code == 0 && shown.contains("Adopted 2 of 2 droplets"), "{shown}");
    assert_eq!(account.managed(), ["web001", "web002"]);
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!(
        (code, &document["success"], &document["droplets"]),
        (0, &json!(true), &json!([])),
        "{document}"
    );
}

#[test]
fn nothing_changes_without_consent() {
    let account = Account::new();
    for (arguments, code) in
        [(&[][..], 3), (&["--yes", "--read-only"], 3), (&["--yes", "--dry-run"], 0)]
    {
        let (actual, document) = account.adopt(arguments);
        assert_eq!((actual, account.api.is_unchanged()), (code, true), "{arguments:?}: {document}");
    }
    let (_, document) = account.adopt(&["--dry-run", "web001"]);
    let (droplets, requests) = (&document["plan"]["droplets"], &document["plan"]["requests"]);
    assert_eq!((&droplets[0]["name"], droplets.as_array().unwrap().len()), (&json!("web001"), 1));
    assert_eq!(requests[1]["path"], format!("/v2/tags/{OWNERSHIP}/resources"));
    assert_eq!(
        requests[1]["body"]["resources"][0]["resource_id"],
        account.api.id("web001").to_string()
    );
}

#[test]
fn tags_of_an_unfinished_operation_are_gone_before_the_ownership_tag_is_added() {
    let account = Account::new();
    let hour_ago = Timestamp::now().as_second() - 3600;
    let tags =
        [format!("dropscale:draining:{hour_ago}:1"), format!("dropscale:pending:{hour_ago}:2")];
    for tag in &tags {
        account.api.tag("web001", tag);
    }
    let id = account.api.id("web001").to_string();
    let (code, document) = account.adopt(&[&id, "--yes"]);
    assert_eq!((code, account.managed()), (0, vec!["web001".to_owned()]), "{document}");
    assert_eq!(
        account.requests(&id),
        [
            "POST /v2/tags".to_owned(),
            format!("DELETE /v2/tags/{}/resources", tags[0]),
            format!("DELETE /v2/tags/{}/resources", tags[1]),
            format!("GET /v2/droplets/{id}"),
            format!("POST /v2/tags/{OWNERSHIP}/resources"),
        ]
    );
}

#[test]
fn nothing_is_adopted_while_an_operation_runs() {
    let account = Account::new();
    account.api.tag("web-base", &format!("dropscale:claim:web:{}:1", Timestamp::now().as_second()));
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!((code, account.api.is_unchanged()), (3, true), "{document}");
    assert!(
        document["error"].as_str().unwrap().contains("another operation is running"),
        "{document}"
    );
}

#[test]
fn nothing_is_adopted_while_a_newer_version_may_manage_the_cluster() {
    let account = Account::new();
    account.api.tag("web-base", "dropscale:new-lock:web:1");
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!((code, account.api.is_unchanged()), (1, true), "{document}");
    assert!(document["error"].as_str().unwrap().contains("newer version"), "{document}");
}

#[test]
fn the_base_droplet_and_droplets_outside_the_cluster_cannot_be_adopted() {
    let account = Account::new();
    let (base, other) =
        (account.api.id("web-base").to_string(), account.api.id("other-001").to_string());
    for (name, code) in [("web-base", 3), (&base, 3), ("other-001", 2), (&other, 2)] {
        let (actual, document) = account.adopt(&["web001", name, "--yes"]);
        assert_eq!((actual, account.api.is_unchanged()), (code, true), "{name}: {document}");
    }
    // Without the configured base droplet, the real one looks like any other.
    let id = account.api.id("web-base");
    account.api.world.with(|world| world.rename(id, "web000"));
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!((code, account.api.is_unchanged()), (2, true), "{document}");
}

#[test]
fn a_droplet_that_cannot_be_adopted_does_not_stop_the_others() {
    let account = Account::new();
    let path = format!("/v2/droplets/{}", account.api.id("web001"));
    account.api.world.with(|world| {
        let refused = ApiFault::Error(ApiError::unprocessable("not today"));
        world.inject(move |call| if call.path == path { refused.clone() } else { ApiFault::None });
    });
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!(
        (code, &document["success"], &document["msg"]),
        (1, &json!(false), &json!("Adopted 1 of 2 droplets"))
    );
    assert!(document["droplets"][0]["error"].as_str().unwrap().contains("not today"), "{document}");
    assert_eq!(account.managed(), ["web002"]);
    account.api.world.with(World::clear_injection);
    let (code, document) = account.adopt(&["--yes"]);
    assert_eq!((code, account.managed().len()), (0, 2), "{document}");
}

#[test]
fn a_droplet_with_a_volume_or_from_a_public_image_is_only_adopted_by_name() {
    for (field, value, reason) in [
        ("volume_ids", json!(["506f78a4"]), "has a volume"),
        (
            "image",
            json!({ "id": 7, "name": "24.04 x64", "public": true }),
            "comes from a public image",
        ),
    ] {
        let account = Account::new();
        let server = rewritten(&account.api, move |_, body| {
            for droplet in items(body, "droplets") {
                if droplet["name"] == "web002" {
                    droplet[field] = value.clone();
                } else if droplet["name"] == "web001" {
                    // A clone of an earlier snapshot is no sign of handwork.
                    droplet["image"] = json!({ "id": 8, "name": "last-year", "public": false });
                }
            }
        });

        let home = tempfile::tempdir().unwrap();
        let mut command = launcher::dropscale(home.path());
        command.envs(account.variables()).args(["adopt", "--yes", "--api-url", &server.address]);
        let err = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert!(err.contains(&format!("web002 is left out, because it {reason}")), "{err}");
        assert_eq!(account.managed(), ["web001"]);

        assert!(command.arg("web002").output().unwrap().status.success());
        assert_eq!(account.managed(), ["web001", "web002"]);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn if_volumes_cannot_be_seen_only_droplets_of_the_snapshot_are_adopted_without_their_names() {
    for status in [403, 422] {
        let account = Account::new();
        let server = rewritten(&account.api, move |path, body| {
            if path.starts_with("volumes") {
                *body = json!(status);
                return;
            }
            for droplet in items(body, "droplets") {
                if droplet["name"] == "web002" {
                    droplet["image"] = json!({ "id": 8, "name": "by-hand", "public": false });
                }
            }
        });

        let home = tempfile::tempdir().unwrap();
        let mut command = launcher::dropscale(home.path());
        command.envs(account.variables()).args(["adopt", "--yes", "--api-url", &server.address]);
        let err = String::from_utf8(command.output().unwrap().stderr).unwrap();
        assert!(
            err.contains("web002 is left out") && err.contains("`dropscale adopt web002"),
            "{err}"
        );
        assert_eq!(account.managed(), ["web001"]);

        assert!(command.arg("web002").output().unwrap().status.success());
        assert_eq!(account.managed(), ["web001", "web002"]);
    }
}
