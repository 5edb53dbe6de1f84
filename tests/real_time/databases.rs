//! Managed databases and their trusted sources, for `doctor` and `init --undo`.

use serde_json::{Value, json};

use crate::cloud::server::{Server, ok, with_headers};
use crate::commands::program;
use crate::rewritten_api::{forward, rewritten};
use crate::simulated_api::{Api, scenario};
use crate::support::sample::sample;

const OWNERSHIP: &str = "dropscale:clone:web:web";

fn with_database(api: &Api, rules: &[(&str, &str)]) -> Server {
    let rules: Vec<Value> =
        rules.iter().map(|(kind, value)| json!({ "type": kind, "value": value })).collect();
    let url = api.url.clone();
    Server::start(move |asked, _| {
        let body = match asked.line.split_once("/v2/").unwrap().1 {
            "databases" => {
                json!({ "databases": [{ "id": "d1", "name": "shop", "connection": { "password": "hunter2" } }] })
            }
            "databases/d1/firewall" => json!({ "rules": rules }),
            _ => {
                let (status, headers, body) = forward(url.trim_start_matches("http://"), asked);
                return with_headers(status, &headers, body.as_bytes());
            }
        };
        ok(200, body.to_string().as_bytes())
    })
}

fn run(url: &str, settings: &str, arguments: &[&str]) -> String {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(
        home.path().join("config.toml"),
        format!("[clusters.web]\ntiming.lock_settle = '10ms'\n{settings}"),
    )
    .unwrap();
    let mut command = program(home.path(), url, &["--config", "config.toml", "-o", "text"]);
    let output = command.args(arguments).current_dir(&home).output().unwrap();
    String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
}

#[test]
fn the_doctor_finds_a_database_that_trusts_the_base_droplet_but_not_new_clones() {
    let mut by_tag = scenario(1, 0.25);
    by_tag.load_balancer.tag = Some("web".to_owned());
    let api = Api::of(&by_tag);
    api.tag("base", "db-access");
    let id = api.id("base");
    let private = api.world.with(|world| world.droplet(id).unwrap().addresses()[0].0.clone());
    let (id, refused, late) =
        (id.to_string(), Some("trusts base, but not its clones"), Some("only by the tag web"));
    let cases = [
        (&[("droplet", &*id)][..], "", refused),
        (&[("ip_addr", &private), ("app", "x")], "", refused),
        (&[("ip_addr", &format!("{private}/31"))], "", refused),
        (&[("tag", "db-access")], "", refused),
        (&[("tag", "web")], "clone.check = 'true'", late),
        (&[("tag", "web")], "clone.prepare = 'true'", late),
        (&[("tag", "WEB")], "", None),
        (&[("tag", "web"), ("tag", OWNERSHIP)], "clone.check = 'true'", None),
        (&[("tag", "db-access")], "clone.extra_tags = ['db-access']", None),
        (&[("droplet", &id), ("ip_addr", "198.19.0.0/16")], "", None),
        (&[("droplet", "7")], "", None),
        (&[], "", None),
    ];
    for (rules, settings, expected) in sample(7, cases) {
        let output = run(&with_database(&api, rules).address, settings, &["doctor"]);
        assert!(
            expected.map_or(!output.contains("the database shop"), |text| output.contains(text)),
            "{rules:?}: {output}"
        );
        assert!(!output.contains("hunter2"));
    }
}

#[test]
fn a_tag_that_a_database_trusts_is_kept_and_a_missing_scope_is_a_warning() {
    let (api, undo) = (Api::new(1, 0.25), ["init", "--undo", "--keep-clones", "--yes"]);
    let output = run(&with_database(&api, &[("tag", OWNERSHIP)]).address, "", &undo);
    assert!(output.contains(&format!("Keep {OWNERSHIP}: the database shop trusts it")), "{output}");
    let forbidden = rewritten(&api, |path, body| {
        if path == "databases" {
            *body = json!(403);
        }
    });
    assert!(run(&forbidden.address, "", &["doctor"]).contains("also has database:read"));
    let output = run(&forbidden.address, "", &undo);
    assert!(
        output.contains("lacks the scope database:read")
            && output.contains(&format!("Remove {OWNERSHIP}")),
        "{output}"
    );
}
