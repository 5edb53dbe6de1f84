//! `hosts`.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use dropscale::cluster::{Lock, Nonce};
use jiff::Timestamp;
use serde_json::{Value, json};

use super::program;
use crate::launcher;
use crate::servers::fleet::Running;
use crate::simulated_api::{Api, SKIPPED_TIME, scenario};
use crate::support::sample::sample;

fn hosts(api: &Api, arguments: &[&str]) -> (i32, String, String) {
    let home = tempfile::tempdir().unwrap();
    let output =
        program(home.path(), &api.url, &[&["hosts"], arguments].concat()).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
    (output.status.code().unwrap(), out, err)
}

fn address(api: &Api, name: &str) -> String {
    let id = api.id(name);
    api.world.with(|world| world.droplet(id).unwrap().addresses()[1].0.clone())
}

fn operation(kind: &str) -> String {
    format!("dropscale:{kind}:{}:0a", Timestamp::now().as_second())
}

#[test]
fn detached_clones_are_listed_and_guests_and_leaving_clones_are_not() {
    let api = Api::new(5, 0.1);
    let [detached, guest, off] = ["web001", "web004", "web005"].map(|name| api.id(name));
    api.world.with(|world| {
        let balancer = world.balancers()[0].id.clone();
        world.remove_members(&balancer, &[detached]).unwrap();
        world.untag_droplet("dropscale:clone:web:web", guest).unwrap();
        world.power_off(off);
    });
    api.tag("web002", &operation("finishing"));
    api.tag("web003", &operation("draining"));
    let names = ["base", "web001", "web005"];
    let (code, out, err) = hosts(&api, &[]);
    assert_eq!((code, out), (0, names.map(|name| address(&api, name) + "\n").concat()));
    assert_eq!(err, "warning: listed, but powered off: web005\n");
    let document: Value = serde_json::from_str(&hosts(&api, &["-o", "json"]).1).unwrap();
    assert_eq!(
        (&document["hosts"][1]["name"], &document["hosts"][1]["stage"]),
        (&json!("web001"), &json!("detached"))
    );
    let inventory: Value = serde_json::from_str(&hosts(&api, &["--format", "ansible"]).1).unwrap();
    assert_eq!(inventory["web"]["hosts"], json!(names));
    assert_eq!(inventory["_meta"]["hostvars"]["web001"]["ansible_host"], address(&api, "web001"));
    let config = hosts(&api, &["--format", "ssh-config"]).1;
    assert!(
        config.starts_with(&format!(
            "Host base\n    HostName {}\n    User root\n",
            address(&api, "base")
        )),
        "{config}"
    );
    assert!(api.is_unchanged());
}

#[test]
fn a_list_that_may_be_incomplete_is_not_printed() {
    let api = Api::new(1, 0.1);
    api.tag("web001", &operation("pending"));
    let (code, out, err) = hosts(&api, &["--wait"]);
    assert!(
        code == 3 && out.is_empty() && err.contains("(web001). Run `dropscale doctor --fix`"),
        "{err}"
    );
    api.tag("web001", "dropscale:later");
    assert_eq!(hosts(&api, &[]).0, 1);
    api.world.with(|world| world.delete_tag("web")).unwrap();
    let (code, out, _) = hosts(&api, &[]);
    assert_eq!((code, out.as_str()), (2, ""));
}

#[test]
fn it_waits_for_a_clone_that_is_being_added() {
    let (api, home) = (Api::new(1, 0.1), tempfile::tempdir().unwrap());
    let (lock, pending) =
        (Lock::new(Timestamp::now(), Nonce::new(7)).tag("web"), operation("pending"));
    api.tag("base", &lock);
    api.tag("web001", &pending);
    assert_eq!(hosts(&api, &[]).0, 3);
    std::fs::write(home.path().join("config.toml"), "[clusters.web]\ntiming.step_poll = '50ms'")
        .unwrap();
    let mut command =
        program(home.path(), &api.url, &["hosts", "--wait", "--config", "config.toml"]);
    let mut waiting =
        command.current_dir(&home).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let message = BufReader::new(waiting.stderr.take().unwrap()).lines().next().unwrap().unwrap();
    assert!(message.starts_with("Waiting: another operation is running"), "{message}");
    api.world
        .with(|world| world.delete_tag(&pending).and_then(|()| world.delete_tag(&lock)))
        .unwrap();
    assert_eq!(waiting.wait_with_output().unwrap().stdout.lines().count(), 2);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn it_waits_through_a_slow_creation_as_long_as_something_continues() {
    for is_continued in sample(2, [true, false]) {
        let (api, clock) = Api::with_slow_creation(0, 0.1);
        let home = tempfile::tempdir().unwrap();
        let timing = "{ poll = '1s', boot = '1s', lock_settle = '10ms', step_poll = '50ms', \
                      metrics_step = '1s' }";
        std::fs::write(
            home.path().join("config.toml"),
            format!("[clusters.web]\ntiming = {timing}"),
        )
        .unwrap();
        let spawn = |arguments: &[&str]| {
            let mut command = program(home.path(), &api.url, arguments);
            command.args(["--config", "config.toml", "-o", "text"]).current_dir(&home);
            Running::start(command)
        };
        let mut up = spawn(&["up", "--yes"]);
        up.expect("still being created");
        let mut waiting = spawn(&["hosts", "--wait"]);
        waiting.expect("Waiting for DigitalOcean to create web001");
        let _up = is_continued.then_some(up);
        clock.skip(SKIPPED_TIME);
        let code = waiting.child.wait().unwrap().code().unwrap();
        let output = waiting.stop();
        assert_eq!(
            (code, output.contains(&address(&api, "web001"))),
            (if is_continued { 0 } else { 3 }, is_continued),
            "{output}"
        );
    }
}

#[test]
fn without_a_configuration_a_tag_lists_all_but_the_finishing_workers() {
    let mut workers = scenario(2, 0.1);
    workers.load_balancer.name = "other".to_owned();
    let (api, home) = (Api::of(&workers), tempfile::tempdir().unwrap());
    api.tag("web002", &operation("finishing"));
    // With the second tag, the whole group is known to belong to dropscale.
    for tag in ["production", "dropscale-serving:web"] {
        api.tag("base", tag);
        let mut command = launcher::dropscale(home.path());
        command.env("API_TOKEN", "dop_v1_0123").args([
            "--api-url",
            &api.url,
            "-o",
            "text",
            "hosts",
            "web",
        ]);
        let output = command.output().unwrap();
        let expected = ["base", "web001"].map(|name| address(&api, name) + "\n").concat();
        assert_eq!(
            (output.status.code(), String::from_utf8(output.stdout).unwrap()),
            (Some(0), expected)
        );
    }
}

#[test]
fn no_host_of_ansible_has_the_name_of_its_group() {
    let api = Api::new(1, 0.1);
    let id = api.id("web001");
    api.world.with(|world| world.rename(id, "web"));
    let inventory: Value = serde_json::from_str(&hosts(&api, &["--format", "ansible"]).1).unwrap();
    assert_eq!(inventory["web"]["hosts"], json!(["base", format!("web-{id}")]));
    assert!(hosts(&api, &["--format", "ssh-config"]).1.contains("Host web\n"));
}

#[test]
fn a_named_droplet_is_listed_while_it_drains() {
    for kind in ["finishing", "draining"] {
        let api = Api::new(1, 0.1);
        api.tag("web001", &operation(kind));
        let (code, out, err) = hosts(&api, &["web001"]);
        assert_eq!((code, out), (0, address(&api, "web001") + "\n"), "{err}");
    }
}

#[test]
fn a_named_droplet_keeps_its_name_for_ansible() {
    let api = Api::new(1, 0.1);
    let inventory: Value =
        serde_json::from_str(&hosts(&api, &["web001", "--format", "ansible"]).1).unwrap();
    assert_eq!(inventory["web001"]["hosts"], json!(["web001"]));
    assert_eq!(inventory["_meta"]["hostvars"]["web001"]["ansible_host"], address(&api, "web001"));
}
