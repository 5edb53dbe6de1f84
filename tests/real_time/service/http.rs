//! The HTTP server of `--listen`: metrics, health, and the function's URL.

use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::process::Command;
use std::sync::mpsc::{Sender, TryRecvError, channel};

use dropscale::simulator::{ApiError, ApiFault};
use serde_json::{Value, json};

use super::{PATIENCE, SECRET, Service, TOKEN, cluster, write_private};
use crate::simulated_api::Api;
use crate::{launcher, poll};

/// Sends a request, such as `GET /metrics`. Returns the status and the body.
fn send(address: &str, request: &str, headers: &str, body: &str) -> (u16, String) {
    let host =
        if headers.contains("host:") { String::new() } else { format!("host: {address}\r\n") };
    let length =
        if body.is_empty() { String::new() } else { format!("content-length: {}\r\n", body.len()) };
    let mut stream = TcpStream::connect(address).unwrap();
    write!(stream, "{request} HTTP/1.1\r\n{host}{length}{headers}\r\n{body}").unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap_or_else(|| panic!("{response:?}"));
    (head.split(' ').nth(1).unwrap().parse().unwrap(), body.to_owned())
}

pub fn get(address: &str, path: &str, headers: &str) -> (u16, String) {
    send(address, &format!("GET {path}"), headers, "")
}

pub fn trusted() -> String {
    format!("x-require-whisk-auth: {SECRET}\r\n")
}

/// Starts the service, and waits until it has read the cluster. Also returns its address.
fn start(api: &Api) -> (Service, String) {
    let mut service = Service::start(api, &cluster("web", "web"), &["--listen", "127.0.0.1:0"]);
    let address = service.address();
    poll::until("healthy service", || get(&address, "/healthz", "").0 == 200);
    (service, address)
}

/// Lets no scale-up finish until the sender is dropped.
fn hold_scaling(api: &Api) -> Sender<()> {
    let (hold, release) = channel();
    api.world.with(|world| {
        // The lock needs the base droplet, and does not wait long for it.
        let newest = world.droplets().map(|droplet| droplet.id).max();
        world.inject(move |call| {
            let id = call.path.strip_prefix("/v2/droplets/").and_then(|id| id.parse().ok());
            let is_new_clone = call.method == "GET" && id > newest;
            let is_held = release.try_recv() == Err(TryRecvError::Empty);
            if is_held && is_new_clone {
                ApiFault::Error(ApiError::new(503, "busy"))
            } else {
                ApiFault::None
            }
        });
    });
    hold
}

#[test]
fn metrics_and_health_can_be_read() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let (status, page) = get(&address, "/metrics", "");
    assert_eq!(status, 200);
    assert!(page.contains("\ndropscale_droplets{cluster=\"web\"} 2\n"), "{page}");
    assert!(page.contains("\n# TYPE dropscale_api_requests_total counter\n"), "{page}");
    let rebinding = "host: evil.example\r\n";
    assert_eq!(get(&address, "/metrics", rebinding).0, 403);
    assert_eq!(get(&address, "/healthz", rebinding).0, 200);
    assert_eq!(get(&address, "/nothing", "").0, 404);
    service.stop();
}

#[test]
fn scripts_for_scale_go_keep_working() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let run = |operation: &str, headers: &str| {
        let (status, body) = get(&address, &format!("/?op={operation}"), headers);
        assert_eq!(status, 200, "like scale.go, even for errors");
        serde_json::from_str::<Value>(&body).unwrap_or_else(|error| panic!("{error}: {body}"))
    };
    let keys = |value: &Value| value.as_object().unwrap().keys().cloned().collect::<Vec<_>>();
    let status = run("status", &trusted());
    assert_eq!(keys(&status)[..4], ["dropletMetrics", "clusterMetrics", "scaleUp", "scaleDown"]);
    assert_eq!(
        keys(&status["clusterMetrics"])[..5],
        ["ID", "valid", "load", "freeMemory", "outboundBandwidth"]
    );
    let is_list =
        |request: &&String| request.starts_with("GET /v2/droplets?") && !request.contains("clone");
    assert_eq!(run("info", &trusted())["info"]["baseDroplet"]["name"], "base");
    let before = api.requests().iter().filter(is_list).count();
    (0..20).for_each(|_| drop(run("info", &trusted())));
    let after = api.requests().iter().filter(is_list).count();
    assert!(after - before < 20, "the droplets are cached: {before} {after}");

    let up = run("up", &trusted());
    assert_eq!(keys(&up)[..2], ["success", "msg"]);
    assert_eq!((&up["success"], api.droplets().len()), (&json!(true), 3), "{up}");
    let down = run("down", &trusted());
    assert_eq!((&down["success"], api.droplets().len()), (&json!(true), 2), "{down}");
    assert_eq!(keys(&run("auto", &trusted())), ["status", "scaleUp", "scaleDown"]);
    assert!(run("destroy", &trusted())["error"].is_string());
    service.stop();
}

#[test]
fn a_second_request_is_refused_while_the_first_one_scales() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let hold = hold_scaling(&api);
    let (sender, results) = channel();
    for _ in 0..2 {
        let (address, sender) = (address.clone(), sender.clone());
        std::thread::spawn(move || {
            let document: Value =
                serde_json::from_str(&get(&address, "/?op=up", &trusted()).1).unwrap();
            sender.send(document).unwrap();
        });
    }
    let refused = results.recv_timeout(PATIENCE).unwrap();
    assert!(refused["msg"].as_str().unwrap().contains("another operation is running"), "{refused}");
    drop(hold);
    let finished = results.recv_timeout(PATIENCE).unwrap();
    assert_eq!((&finished["success"], api.droplets().len()), (&json!(true), 3), "{finished}");
    service.stop();
}

#[test]
fn the_function_is_called_like_a_web_function() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let (json, form) = (
        "content-type: application/json\r\n",
        "content-type: application/x-www-form-urlencoded\r\n",
    );
    for (request, headers, body) in [
        ("GET /scale?op=status", "", ""),
        ("GET /api/v1/web/fn-01b08248/autoscale/scale?op=status", "", ""),
        ("GET /api/v1/web/fn-01b08248/autoscale/scale.json?cluster=web&op=status", "", ""),
        ("POST /", json, r#"{"op": "status"}"#),
        ("POST /scale", json, r#"{"op": "status", "cluster": "web", "count": 1}"#),
        ("POST /scale", "", r#"{"op": "status"}"#),
        ("POST /", form, "op=status"),
        ("PUT /scale", form, "cluster=web&op=%73tatus"),
        ("POST /?op=up", form, "op=status"),
        ("POST /?op=status", "content-type: text/plain\r\n", "from a timer"),
    ] {
        let (status, response) = send(&address, request, &(trusted() + headers), body);
        assert!(
            status == 200 && response.contains("\"dropletMetrics\""),
            "{request} {body}: {status} {response}"
        );
    }
    let (status, response) = send(&address, "POST /scale", json, r#"{"op": "up"}"#);
    assert!(status == 401 && response.contains("X-Require-Whisk-Auth"), "{status} {response}");
    assert_eq!(api.droplets().len(), 2);
    let (_, response) = send(&address, "POST /scale", &trusted(), r#"{"op": "up"}"#);
    assert!(response.contains("\"success\": true") && api.droplets().len() == 3, "{response}");
    assert!(
        get(&address, "/metrics?op=status", "").1.contains("dropscale_up"),
        "it is still the page for Prometheus"
    );
    assert_eq!(get(&address, "/healthz?op=status", "").1, "ok\n");
    service.stop();
}

#[test]
fn head_returns_the_status_without_a_body() {
    let api = Api::new(0, 0.15);
    let (service, address) = start(&api);
    for (path, status) in
        [("/healthz", 200), ("/metrics", 200), ("/?op=status", 401), ("/nothing", 404)]
    {
        assert_eq!(
            send(&address, &format!("HEAD {path}"), "", ""),
            (status, String::new()),
            "{path}"
        );
    }
    service.stop();
}

#[test]
fn requests_through_a_proxy_need_the_secret() {
    let api = Api::new(0, 0.15);
    let (service, address) = start(&api);
    for header in [
        "X-Forwarded-For: 203.0.113.7",
        "x-forwarded-proto: https",
        "Forwarded: for=203.0.113.7",
        "Via: 1.1 proxy",
        "X-Real-IP: 203.0.113.7",
    ] {
        for path in ["/metrics", "/?op=status", "/?op=info", "/scale?op=status"] {
            for host in ["", "host: dropscale.example\r\n"] {
                let forwarded = format!("{header}\r\n{host}");
                assert_eq!(get(&address, path, &forwarded).0, 401, "{path} {forwarded}");
                assert_eq!(
                    get(&address, path, &(forwarded + &trusted())).0,
                    200,
                    "{path} {header}"
                );
            }
        }
        assert_eq!(
            get(&address, "/healthz", &format!("{header}\r\n")).0,
            200,
            "load balancers have no secret"
        );
    }
    service.stop();
}

#[test]
fn every_operation_needs_the_secret_if_one_is_set() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    // The second is what nginx sends with a bare `proxy_pass` to a named upstream.
    for host in ["", "host: dropscale\r\n"] {
        for operation in ["info", "status", "up", "down", "auto"] {
            let in_url = get(&address, &format!("/scale?op={operation}"), host);
            let in_body = send(&address, "POST /scale", host, &format!("op={operation}"));
            for (status, body) in [in_url, in_body] {
                assert!(status == 401 && body.contains("X-Require-Whisk-Auth"), "{status} {body}");
            }
        }
    }
    assert_eq!(api.droplets().len(), 2);
    for path in ["/metrics", "/healthz"] {
        assert_eq!(get(&address, path, "").0, 200, "{path}");
    }
    service.stop();
}

/// A cluster with a key in `logs.command`, and one in the error of a metric.
fn cluster_with_keys() -> String {
    let settings = "tag = 'web'\nlogs.command = 'redis-cli -a logs-key lrange log 0 -1'\n\
        metrics.backlog = { per_droplet = 8, command = \
        ['sh', '-c', 'echo 503 for /size?metric-key >&2; exit 1'] }";
    cluster("web", "web").replace("tag = 'web'", settings)
}

/// Returns the documents of `info` and `status`, once they report the failing metric.
fn read_documents(address: &str, headers: &str) -> [String; 2] {
    let read = || ["/?op=info", "/?op=status"].map(|path| get(address, path, headers).1);
    poll::until("the failing metric", || {
        read().iter().all(|document| document.contains("rely on the metric backlog"))
    });
    read()
}

#[test]
fn without_a_secret_local_programs_read_no_keys_and_scale_nothing() {
    let api = Api::new(1, 0.15);
    let mut service =
        Service::start_with_only(&api, &cluster_with_keys(), &["--listen", "127.0.0.1:0"]);
    let address = service.address();
    for document in read_documents(&address, "") {
        assert!(!document.contains("logs-key") && !document.contains("metric-key"), "{document}");
    }
    assert!(!get(&address, "/metrics", "").1.contains("metric-key"));

    for operation in ["up", "down", "auto"] {
        let (status, body) = get(&address, &format!("/?op={operation}"), &trusted());
        assert!(status == 200 && body.contains("--secret-file"), "{status} {body}");
    }
    assert_eq!(api.droplets().len(), 2);
    service.stop();
}

#[test]
fn the_secret_and_the_log_show_why_a_metric_fails() {
    let api = Api::new(1, 0.15);
    let mut service = Service::start(&api, &cluster_with_keys(), &["--listen", "127.0.0.1:0"]);
    let [info, status] = read_documents(&service.address(), &trusted());
    assert!(info.contains("logs-key") && info.contains("metric-key"), "{info}");
    assert!(status.contains("metric-key"), "{status}");
    service.wait_for("metric-key");
    service.stop();
}

#[test]
#[ignore = "needs curl"]
fn the_manuals_calls_work_as_printed() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let manual = include_str!("../../../docs/migrating.md");
    let mut first_keys = Vec::new();
    for line in manual.lines().filter(|line| line.starts_with("curl ")) {
        assert!(line.contains("http://127.0.0.1:9184/"), "{line}");
        let mut shell = Command::new("sh");
        shell.env_clear().env("PATH", std::env::var_os("PATH").unwrap()).env("SECRET", SECRET);
        let output =
            shell.arg("-c").arg(line.replace("127.0.0.1:9184", &address)).output().unwrap();
        let document: Value = serde_json::from_slice(&output.stdout)
            .unwrap_or_else(|error| panic!("{line}: {error}: {output:?}"));
        first_keys.extend(document.as_object().unwrap().keys().next().cloned());
    }
    assert_eq!(first_keys, ["dropletMetrics", "config", "success"]);
    assert_eq!(api.droplets().len(), 3);
    service.stop();
}

#[test]
fn a_wrong_secret_is_rejected() {
    let api = Api::new(0, 0.15);
    let (service, address) = start(&api);
    for header in ["x-require-whisk-auth: 0123456789abcdeF\r\n", "authorization: Bearer wrong\r\n"]
    {
        for path in ["/metrics", "/?op=status", "/?op=up"] {
            let (status, body) = get(&address, path, header);
            assert!(
                status == 401 && body.starts_with("{\n \"error\": "),
                "{path} {header}: {status} {body}"
            );
        }
    }
    // A proxy can check passwords itself, and pass them on.
    let both = format!("authorization: Basic YW5uOnNlY3JldA==\r\n{}", trusted());
    assert_eq!(get(&address, "/metrics", &both).0, 200);
    service.stop();
}

#[test]
fn idle_connections_block_neither_monitoring_nor_a_client_that_scales() {
    let api = Api::new(1, 0.15);
    let (service, address) = start(&api);
    let hold = hold_scaling(&api);
    let scaling = {
        let address = address.clone();
        std::thread::spawn(move || get(&address, "/?op=up", &trusted()).1)
    };
    poll::until("new clone", || api.droplets().len() >= 3);
    let mut idle: Vec<TcpStream> =
        (0..200).map(|_| TcpStream::connect(&address).unwrap()).collect();
    for client in idle.iter_mut().step_by(2) {
        // The oldest are closed already.
        let _ = client.write_all(b"GET /metrics HTTP/1.1\r\nx: ");
    }
    assert_eq!(get(&address, "/metrics", "").0, 200);
    drop(hold);
    let result = scaling.join().unwrap();
    assert!(result.contains("\"success\": true"), "{result}");
    service.stop();
}

#[test]
fn other_machines_need_a_secret() {
    let home = tempfile::tempdir().unwrap();
    let config = home.path().join("config.toml");
    fs::write(&config, cluster("web", "web")).unwrap();
    let run = |arguments: &[&str]| {
        let mut command = launcher::dropscale(home.path());
        command.env("API_TOKEN", TOKEN).arg("--config").arg(&config).args(["auto", "--watch"]);
        let output = command.args(arguments).output().unwrap();
        (output.status.code(), String::from_utf8(output.stderr).unwrap())
    };
    let (code, err) = run(&["--listen", "0.0.0.0:0"]);
    assert!(code == Some(2) && err.contains("--secret-file"), "{code:?} {err}");
    write_private(&home.path().join("short"), "short");
    let short = home.path().join("short");
    let (code, err) = run(&["--listen", "127.0.0.1:0", "--secret-file", short.to_str().unwrap()]);
    assert!(code == Some(2) && err.contains("at least 16 characters"), "{code:?} {err}");
}

#[test]
fn the_status_names_no_limit_that_a_reload_has_made_it_ignore() {
    let api = Api::new(0, 0.15);
    api.store_limit();
    let config = cluster("web", "web")
        .replace("tag = 'web'", "tag = 'web'\ntarget.cpu = 60\nscale_on_errors = true");
    let mut service = Service::start(&api, &config, &["--listen", "127.0.0.1:0"]);
    let address = service.address();
    let status = || get(&address, "/?op=status", &trusted()).1;
    poll::until("the limit", || status().contains("seems full at 45"));

    let path = service.home.path().join("config.toml");
    let changed = fs::read_to_string(&path).unwrap().replace("errors = true", "errors = false");
    fs::write(path, changed).unwrap();
    service.signal(super::Signal::HUP);
    service.wait_for("Reloaded the configuration");

    poll::until("the next evaluation", || {
        let status = status();
        status.contains("dropletMetrics") && !status.contains("seems full")
    });
    service.stop();
}
