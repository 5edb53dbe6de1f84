//! The real program with what real accounts contain and the simulator does not.

use std::process::Command;

use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cloud::server::Server;
use crate::commands::{program, run};
use crate::launcher;
use crate::rewritten_api::{items, remove, rewritten};
use crate::simulated_api::Api;
use crate::support::sample::sample;
use crate::tui::terminal::pty::Pty;

/// Two droplets for $12 each behind the load balancer `lb`, and a user without a configuration.
struct OddAccount {
    api: Api,
    server: Server,
    home: TempDir,
}

impl OddAccount {
    fn new(rewrite: impl Fn(&str, &mut Value) + Send + Sync + 'static) -> Self {
        let api = Api::new(1, 0.25);
        Self { server: rewritten(&api, rewrite), api, home: tempfile::tempdir().unwrap() }
    }

    fn command(&self, arguments: &str) -> Command {
        let mut command = launcher::dropscale(self.home.path());
        command.env("DIGITALOCEAN_API_URL", &self.server.address);
        command.env("DIGITALOCEAN_ACCESS_TOKEN", "secret").args(arguments.split_whitespace());
        command
    }

    fn run(&self, arguments: &str) -> (i32, String) {
        let output = self.command(arguments).args(["-o", "text"]).output().unwrap();
        (
            output.status.code().unwrap(),
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
        )
    }

    fn page(&self) -> Pty {
        in_terminal(&mut self.command(""))
    }
}

fn in_terminal(command: &mut Command) -> Pty {
    Pty::run(command.env("LANG", "C.UTF-8"), (200, 36))
}

const INIT: &str = "init --droplet base --yes --dry-run";

#[test]
fn an_empty_list_may_lack_its_key() {
    for is_null in [false, true] {
        let account = OddAccount::new(move |_, body| {
            for key in
                ["snapshots", "autoscale_pools", "firewalls", "invoice_items", "actions", "images"]
            {
                if body.get(key).is_some() {
                    *body = json!({ "links": {}, "meta": { "total": 0 } });
                    body.as_object_mut()
                        .unwrap()
                        .extend(is_null.then(|| (key.to_owned(), Value::Null)));
                }
            }
        });
        let (code, text) = account.run(INIT);
        assert_eq!(code, 0, "{text}");
        for command in ["cost", "history"] {
            let output =
                program(account.home.path(), &account.server.address, &[command]).output().unwrap();
            assert!(output.status.success() && output.stderr.is_empty(), "{output:?}");
        }
    }
    let cut = OddAccount::new(|_, body| remove(body, "snapshots"));
    let (code, text) = cut.run(INIT);
    assert!(
        code == 1 && text.contains("it has no list of snapshots") && cut.api.is_unchanged(),
        "{text}"
    );
}

fn gpu_droplet() -> Value {
    let mut gpu = crate::cloud::calls::droplet(77);
    (gpu["name"], gpu["tags"], gpu["size_slug"]) =
        (json!("trainer"), json!(["ml"]), json!("gpu-h100x8-640gb"));
    gpu["size"] = json!({ "price_hourly": 23.92, "price_monthly": 17796.48 });
    gpu
}

#[test]
fn gpu_droplets_are_listed_and_counted() {
    let account = OddAccount::new(|path, body| {
        if path.contains("type=gpus") {
            *body = json!({ "droplets": [gpu_droplet()], "meta": { "total": 1 } });
        }
    });
    let mut page = account.page();
    page.expect("3 droplets in nyc3 for $17820/mo");
    page.wait_for("its whole price", |page| {
        page.text().lines().any(|row| row.contains("trainer") && row.contains("$17796"))
    });
    let (code, text) = account.run("status --cluster ml");
    assert!(code == 0 && text.contains("trainer"), "{text}");
    let (code, text) = account.run("init --droplet trainer --yes --dry-run");
    assert!(code == 0 && text.contains("trainer"), "{text}");
}

#[test]
fn gpu_droplets_that_cannot_be_listed_are_named_and_stop_nothing() {
    let account = OddAccount::new(|path, body| {
        if path.contains("type=gpus") {
            *body = json!(400);
        }
    });
    let mut page = account.page();
    page.expect("2 droplets in nyc3");
    page.expect("GPU droplets cannot be read");
    assert_eq!(account.run(INIT).0, 0);
}

#[test]
fn without_tags_watching_goes_on_and_scaling_refuses() {
    let cases = [(2, "the token lacks the scope tag:read"), (1, "need the scope tag:read")];
    for (without, message) in sample(2, cases) {
        let account = OddAccount::new(move |_, body| {
            items(body, "droplets")
                .into_iter()
                .take(without)
                .for_each(|droplet| remove(droplet, "tags"));
        });
        let mut page = account.page();
        page.expect("2 droplets in nyc3");
        page.expect(message);
        let (code, text) = account.run("status --cluster lb");
        assert!(code == 0 && text.contains("web001") && text.contains(message), "{text}");
        let (code, text) = account.run("status --cluster typo");
        assert!(code == 2 && text.contains("the readable part of the account has no"), "{text}");
        assert_ne!(account.run(INIT).0, 0);
        let (code, _, err) = run(&account.server.address, &["up", "--yes"]);
        assert!(code != 0 && err.contains("tag:read") && account.api.is_unchanged(), "{err}");
    }
}

#[test]
fn an_unreadable_droplet_is_named_and_hides_no_other() {
    let account = OddAccount::new(|_, body| {
        items(body, "droplets")
            .into_iter()
            .take(1)
            .for_each(|droplet| droplet["region"] = Value::Null);
    });
    let mut page = account.page();
    page.expect("1 droplet in nyc3");
    page.expect("Some droplets cannot be read");
}

#[test]
fn a_global_load_balancer_is_not_called_idle_and_has_no_known_price() {
    for region in [Value::Null, json!({ "slug": "nyc3" })] {
        let account = OddAccount::new(move |_, body| {
            if let Some(list) = body["load_balancers"].as_array_mut() {
                let targets = [list[0]["id"].clone()];
                list.push(json!({
                    "id": "7", "name": "world", "status": "active", "type": "GLOBAL", "region": region,
                    "target_load_balancer_ids": targets, "created_at": "2026-01-01T00:00:00Z",
                }));
            }
        });
        let mut page = account.page();
        page.expect("world  global load balancer");
        page.expect("2 load balancers for ≥$12/mo");
        assert!(!page.text().contains("still billed"), "{}", page.text());
        page.keys("G\r");
        page.expect("account / world");
        page.expect("○ Unknown  Global load balancer");
        let (code, text) = account.run("cost --cluster world");
        assert!(code == 0 && text.contains("global load balancer     unknown"), "{text}");
    }
}

#[test]
fn a_pool_without_droplets_is_listed_and_a_deleted_one_hides_no_other() {
    let account = OddAccount::new(|path, body| match path.split('?').next().unwrap() {
        "droplets/autoscale" => {
            let pool = |id| json!({ "id": id, "name": id, "config": { "min_instances": 1, "max_instances": 3 } });
            *body = json!({ "autoscale_pools": [pool("empty"), pool("gone"), pool("starting")] });
        }
        "droplets/autoscale/empty/members" => *body = json!({ "meta": { "total": 0 } }),
        "droplets/autoscale/gone/members" => *body = json!(404),
        "droplets/autoscale/starting/members" => {
            *body = json!({ "droplets": [{ "status": "provisioning" }, { "droplet_id": 5 }] });
        }
        _ => {}
    });
    let mut page = account.page();
    page.expect("empty  no droplets  Autoscale Pool, 1 to 3 droplets");
    page.expect("starting  1 droplet, not listed  Autoscale Pool");
    assert!(!page.text().contains("billed"), "{}", page.text());
    let (code, text) = account.run("status --cluster empty");
    assert!(code == 0 && text.contains("Autoscale Pool, 1 to 3 droplets"), "{text}");
}

/// Returns the bill with this invoice, for a load balancer with this `created_at`.
fn bill(created_at: Value, invoice: Value) -> Value {
    let account = OddAccount::new(move |path, body| {
        for balancer in items(body, "load_balancers") {
            balancer["created_at"] = created_at.clone();
        }
        if path.contains("invoices") {
            *body = json!({ "invoice_items": invoice });
        }
    });
    let (code, bill, err) = run(&account.server.address, &["cost"]);
    assert_eq!((code, err.as_str()), (0, ""));
    bill
}

#[test]
fn a_load_balancer_costs_from_its_creation() {
    let new = bill(json!(jiff::Timestamp::now() - std::time::Duration::from_secs(60)), json!([]));
    assert!(
        new["load_balancer"]["so_far"].as_f64().unwrap() < 0.01 && new["is_complete"] == true,
        "{new}"
    );
    let unknown = bill(Value::Null, json!([]));
    assert_eq!((&unknown["load_balancer"], &unknown["is_complete"]), (&Value::Null, &json!(false)));
}

#[test]
fn an_invoice_item_may_have_any_id() {
    let item = |product: &str, id: &str, description: &str| json!({ "product": product, "resource_id": id, "description": description, "amount": "2.00" });
    let mut invoice = vec![
        item("Taxes", "", "VAT"),
        item("Spaces", "my-bucket", "Spaces"),
        item("GPU Droplets", "7", "web007 (gpu-h100x1-80gb)"),
        item("Droplet Snapshots", "8", "web008 (nyc3) 2 GB"),
    ];
    let known = bill(json!("2026-01-01T00:00:00Z"), json!(invoice));
    assert_eq!(
        (&known["deleted_droplets"]["so_far"], &known["is_complete"]),
        (&json!(2.0), &json!(true))
    );
    invoice.push(item("Droplets", "", "web009 (s-1vcpu-2gb)"));
    assert_eq!(bill(json!("2026-01-01T00:00:00Z"), json!(invoice))["is_complete"], false);
}

#[test]
fn the_page_names_its_team_and_a_context_that_is_not_used() {
    let account = OddAccount::new(|_, _| {});
    let folder = launcher::config_folder(account.home.path()).join("doctl");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("config.yaml"), "auth-contexts:\n  staging: other\n").unwrap();
    let warning =
        "using the token in DIGITALOCEAN_ACCESS_TOKEN, not that of the doctl context \"staging\"";
    let mut page = in_terminal(account.command("").env("DIGITALOCEAN_CONTEXT", "staging"));
    page.expect("My Team: 2 droplets");
    page.expect(&warning[1..]);
    for arguments in ["status --cluster lb", INIT] {
        let output =
            account.command(arguments).env("DIGITALOCEAN_CONTEXT", "staging").output().unwrap();
        assert!(String::from_utf8_lossy(&output.stderr).contains(warning), "{output:?}");
    }
    assert!(account.server.asked().iter().all(|asked| asked.headers.contains("bearer secret")));
}
