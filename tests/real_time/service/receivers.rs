//! What receivers of notifications get, tried with `doctor --notify`.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, Scenario};

use crate::cloud::server::{Server, closed_port, with_headers};
use crate::commands::program;
use crate::poll;
use crate::simulated_api::{Api, SKIPPED_TIME, scenario};

fn notify(home: &Path, receivers: &str, variables: &[(&str, &str)]) -> String {
    let api = Api::new(0, 0.05);
    fs::write(home.join("config.toml"), format!("notify = [{receivers}]")).unwrap();
    let mut command = program(home, &api.url, &["doctor", "--notify", "--config", "config.toml"]);
    let text = String::from_utf8(
        command.envs(variables.iter().copied()).current_dir(home).output().unwrap().stdout,
    )
    .unwrap();
    assert!(!text.contains("hook-secret"), "{text}");
    text
}

#[test]
fn a_command_can_print_in_the_background_after_dropscale_has_exited() {
    let home = tempfile::tempdir().unwrap();
    assert!(Command::new("mkfifo").arg(home.path().join("go")).status().unwrap().success());
    let script = "(cat go; echo sending; echo sending >&2; touch sent) &";
    assert!(
        notify(home.path(), &format!("{{ command = ['sh', '-c', '{script}'] }}"), &[])
            .contains("sent a test")
    );
    fs::write(home.path().join("go"), "").unwrap();
    poll::until("notification", || home.path().join("sent").exists());
}

#[test]
fn requests_name_the_program_and_errors_their_cause() {
    let home = tempfile::tempdir().unwrap();
    let busy = Server::start(|_, _| with_headers(429, "retry-after: 90\r\n", b""));
    let closed = format!("127.0.0.1:{}", closed_port());
    let proxy = Server::always(407, "");
    let receivers = format!(
        "{{ slack = '{}/hook-secret' }}, {{ webhook = 'https://{closed}/hook-secret' }}, {{ webhook = 'https://alerts.invalid/hook-secret' }}",
        busy.address
    );
    let text = notify(home.path(), &receivers, &[("HTTPS_PROXY", &proxy.address)]);
    for cause in [
        "HTTP 429, asks to wait 1m 30s",
        "webhook 127.0.0.1 in [[notify]] entry 2 (Connection refused",
        "alerts.invalid in [[notify]] entry 3 (the connection through the proxy 127.0.0.1:",
    ] {
        assert!(text.contains(cause), "no {cause:?} in {text}");
    }
    assert!(busy.asked()[0].headers.contains("user-agent: dropscale/"));
    assert_eq!(proxy.lines(), ["CONNECT alerts.invalid:443"]);
}

#[test]
fn a_failure_names_the_entry_and_the_reason_of_the_service() {
    let home = tempfile::tempdir().unwrap();
    let archived = Server::always(410, "channel_is_archived");
    let echoing = Server::always(404, "No such hook: hook-secret");
    let receivers = format!(
        "{{ heartbeat = '{0}' }}, {{ slack = '{0}/hook-secret' }}, {{ slack = '{1}/hook-secret' }}",
        archived.address, echoing.address
    );
    let text = notify(home.path(), &receivers, &[]);
    for failure in [
        "cannot notify slack 127.0.0.1 in [[notify]] entry 2 (HTTP 410: channel_is_archived)",
        "cannot notify slack 127.0.0.1 in [[notify]] entry 3 (HTTP 404)",
    ] {
        assert!(text.contains(failure), "no {failure:?} in {text}");
    }
}

#[test]
fn slack_is_told_not_to_format_names() {
    let home = tempfile::tempdir().unwrap();
    let slack = Server::always(200, "ok");
    notify(home.path(), &format!("{{ slack = '{}/hook-secret' }}", slack.address), &[]);
    let message: serde_json::Value = serde_json::from_str(&slack.asked()[0].body).unwrap();
    assert_eq!(message["mrkdwn"], false);
}

#[test]
fn each_receiver_hears_of_an_errored_load_balancer_under_a_name_that_it_lists() {
    let text = "description = 'errored'\ncluster = { base = 'base', snapshot = 'snap' }\n\
                load_balancer = { name = 'lb', errored_from = '0s' }\nworkload.base = 10.0";
    let api = Api::of(&Scenario::parse(text, "test").unwrap());
    let of_all = Server::always(200, "ok");
    let of_one = Server::always(200, "ok");
    let config = format!(
        "notify = [{{ webhook = '{}' }}, {{ webhook = '{}', events = ['cannot_scale'] }}]\n{}",
        of_all.address,
        of_one.address,
        super::cluster("web", "web")
    );
    let _service = super::Service::start(&api, &config, &[]);

    for (receiver, event) in [(of_all, "traffic_lost"), (of_one, "cannot_scale")] {
        poll::until("notification", || !receiver.asked().is_empty());
        let message: serde_json::Value = serde_json::from_str(&receiver.asked()[0].body).unwrap();
        assert_eq!(message["event"], event);
    }
}

#[test]
fn a_refusal_is_reported_with_its_advice_and_only_the_log_has_the_request() {
    let (api, clock) = Api::with_late_clock(&scenario(1, 0.9));
    api.world.with(|world| {
        world.inject(|call| match (call.method, call.path.as_str()) {
            ("POST", "/v2/droplets") => {
                ApiFault::Error(ApiError::unprocessable("7 are invalid key identifiers"))
            }
            _ => ApiFault::None,
        });
    });
    let user_data = tempfile::NamedTempFile::new().unwrap();
    fs::write(&user_data, "hunter2").unwrap();
    let receiver = Server::always(200, "ok");
    let config = format!(
        "notify = [{{ webhook = '{}' }}]\n{}[clusters.web.clone]\nuser_data_file = '{}'",
        receiver.address,
        super::cluster("web", "web"),
        user_data.path().display()
    );
    let mut service = super::Service::start(&api, &config, &[]);

    let line = service.wait_for("DigitalOcean rejected POST /v2/droplets");
    let sent = line["sent"].as_str().unwrap();
    assert!(sent.contains("vpc_uuid") && !sent.contains("hunter2"), "{line}");

    poll::until("failure tag", || !api.tags("base", "dropscale-failed:").is_empty());
    poll::until("end of the lock", || api.tags("base", "dropscale:claim:").is_empty());

    // Only a failure that has lasted for five minutes is reported. No service sees the clock jump.
    service.child.kill().unwrap();
    service.child.wait().unwrap();
    clock.skip(SKIPPED_TIME + Duration::from_secs(20));
    let _service = super::Service::start(&api, &config, &[]);
    let bodies = || receiver.asked().into_iter().map(|asked| asked.body);
    poll::until("alert", || {
        bodies().any(|body| body.contains("cannot_scale") && body.contains("`clone.ssh_keys`"))
    });
    for text in bodies().chain(api.tags("base", "")) {
        assert!(!text.contains("vpc") && !text.contains("hunter2"), "{text}");
    }
}

#[test]
fn a_clone_without_the_base_droplets_firewall_is_reported_with_the_remedy() {
    let api = Api::new(1, 0.25);
    api.world.with(|world| world.add_firewall("wall", &[]));
    let receiver = Server::always(200, "ok");
    let config = format!(
        "notify = [{{ webhook = '{}', events = ['clones_unprotected'] }}]\n{}",
        receiver.address,
        super::cluster("web", "web")
    );
    let _service = super::Service::start(&api, &config, &[]);

    poll::until("notification", || !receiver.asked().is_empty());
    let body = &receiver.asked()[0].body;
    assert!(body.contains("doctl compute firewall add-tags"), "{body}");
}

#[test]
fn a_denial_that_clones_lack_and_a_failed_firewall_are_reported() {
    use dropscale::simulator::SimulatedRule::{AdmitOffice, Deny};

    let api = Api::new(1, 0.25);
    api.world.with(|world| {
        world.add_firewall("all", &["web"]);
        world.set_firewall_rules("all", &[AdmitOffice]);
        world.set_firewall_status("all", true, &[]);
        world.add_firewall("no-redis", &[]);
        world.set_firewall_rules("no-redis", &[Deny(6379)]);
    });
    let receiver = Server::always(200, "ok");
    let config = format!(
        "notify = [{{ webhook = '{}', events = ['clones_unprotected'] }}]\n{}",
        receiver.address,
        super::cluster("web", "web")
    );
    let _service = super::Service::start(&api, &config, &[]);

    poll::until("notification", || !receiver.asked().is_empty());
    let body = &receiver.asked()[0].body;
    assert!(body.contains("could not apply") && body.contains("denies on the base"), "{body}");
}
