//! `auto --watch` as a service: logs, several clusters, systemd and notifications.

mod advice;
mod certificates;
mod files;
mod http;
mod receivers;

use std::fs;
use std::io::{BufRead, BufReader, Read};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixDatagram;
use std::path::Path;
use std::process::{Child, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Instant;

use dropscale::cluster::{Nonce, OperationTag};
use dropscale::simulator::{ApiError, ApiFault, LastingFault};
use jiff::{SignedDuration, Timestamp};
use rustix::io::retry_on_intr;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::cloud::server::{Server, ok};
use crate::poll::PATIENCE;
use crate::simulated_api::{Api, scenario};
use crate::{launcher, poll};

const TOKEN: &str = "dop_v1_0123456789abcdef";
const SECRET: &str = "0123456789abcdef";

fn cluster(name: &str, tag: &str) -> String {
    format!(
        "[clusters.{name}]\ntag = '{tag}'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix \
         = '{name}'\nload_balancer = 'lb'\n[clusters.{name}.timing]\nlock_settle = \
         '10ms'\nstep_poll = '100ms'\nboot = '60s'\ndrain = 0\nhealth = '60s'\nmetrics_step = \
         '1s'\nmetrics_window = '4s'\n"
    )
}

/// The program, running as a service with an empty environment and without a terminal.
struct Service {
    home: TempDir,
    child: Child,
    documents: Receiver<String>,
    log: Receiver<String>,
    systemd: UnixDatagram,
    seen: Vec<Value>,
}

impl Service {
    fn start(api: &Api, config: &str, arguments: &[&str]) -> Self {
        let mut arguments = arguments.to_vec();
        if arguments.contains(&"--listen") {
            arguments.extend(["--secret-file", "secret"]);
        }
        Self::start_with_only(api, config, &arguments)
    }

    /// Like [`Self::start`], but `--listen` gets no secret.
    fn start_with_only(api: &Api, config: &str, arguments: &[&str]) -> Self {
        let home = tempfile::tempdir().unwrap();
        let path = |name: &str| home.path().join(name);
        write_private(&path("token"), TOKEN);
        write_private(&path("secret"), SECRET);
        fs::write(
            path("config.toml"),
            format!("api_url = '{}'\njournal = false\n{config}", api.url),
        )
        .unwrap();
        let systemd = UnixDatagram::bind(path("notify")).unwrap();
        systemd.set_read_timeout(Some(PATIENCE)).unwrap();
        let mut command = launcher::dropscale(home.path());
        command
            .env("STATE_DIRECTORY", home.path())
            .env("NOTIFY_SOCKET", path("notify"))
            .args(["auto", "--watch", "--every", "1s"]);
        command
            .arg("--config")
            .arg(path("config.toml"))
            .arg("--token-file")
            .arg(path("token"))
            .args(arguments);
        command
            .current_dir(home.path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let (documents, log) =
            (lines(child.stdout.take().unwrap()), lines(child.stderr.take().unwrap()));
        Self { home, child, documents, log, systemd, seen: Vec::new() }
    }

    /// Waits for a log line with this text, and returns it.
    fn wait_for(&mut self, text: &str) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            let line = self.log.recv_timeout(deadline.saturating_duration_since(Instant::now()));
            let line =
                line.unwrap_or_else(|_| panic!("no line with {text:?} after {:#?}", self.seen));
            assert!(!line.contains(TOKEN) && !line.contains("/hook-secret"), "{line}");
            self.seen.push(serde_json::from_str(&line).unwrap());
            let line = &self.seen[self.seen.len() - 1];
            if line["message"].as_str().unwrap().contains(text) {
                return line.clone();
            }
        }
    }

    /// Returns the first document that satisfies a condition.
    fn wait_for_document(&self, is_wanted: impl Fn(&Value) -> bool) -> Value {
        let deadline = Instant::now() + PATIENCE;
        loop {
            assert!(Instant::now() < deadline, "no such document");
            let document =
                serde_json::from_str(&self.documents.recv_timeout(PATIENCE).unwrap()).unwrap();
            if is_wanted(&document) {
                return document;
            }
        }
    }

    /// Waits until systemd is sent this message.
    fn wait_for_systemd(&self, message: &str) {
        let mut buffer = [0; 256];
        let deadline = Instant::now() + PATIENCE;
        loop {
            assert!(Instant::now() < deadline, "systemd was not sent {message:?}");
            // A signal ends a wait that has a timeout, and the programs of other tests send one
            // when they exit.
            let length = retry_on_intr(|| rustix::io::read(&self.systemd, &mut buffer)).unwrap();
            if std::str::from_utf8(&buffer[..length]).unwrap().lines().any(|line| line == message) {
                return;
            }
        }
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).unwrap();
    }

    /// Returns the address of the HTTP server.
    fn address(&mut self) -> String {
        let line = self.wait_for("Listening on http://");
        line["message"].as_str().unwrap().rsplit('/').next().unwrap().to_owned()
    }

    /// Stops the service. Returns all lines of the log.
    fn stop(mut self) -> Vec<Value> {
        self.signal(Signal::TERM);
        self.wait_for("Stopped");
        assert_eq!(self.child.wait().unwrap().code(), Some(0));
        std::mem::take(&mut self.seen)
    }
}

impl Drop for Service {
    fn drop(&mut self) {
        // It has ended unless a test failed.
        let _ = self.child.kill();
    }
}

/// Reads lines on another thread, so that the program is never blocked.
fn lines(output: impl Read + Send + 'static) -> Receiver<String> {
    let (sender, lines) = channel();
    std::thread::spawn(move || {
        BufReader::new(output).lines().map_while(Result::ok).try_for_each(|line| sender.send(line))
    });
    lines
}

fn write_private(path: &Path, text: &str) {
    use std::os::unix::fs::PermissionsExt;
    fs::write(path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o600)).unwrap();
}

#[test]
fn the_log_says_what_happened_and_nothing_else() {
    let api = Api::new(1, 0.9);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Scale-up finished");
    let lines = service.stop();
    let texts: Vec<&str> = lines.iter().map(|line| line["message"].as_str().unwrap()).collect();
    assert!(
        texts[0].starts_with("Started dropscale ") && texts[0].ends_with(" for web"),
        "{texts:#?}"
    );
    assert!(texts[1].starts_with("Scale-up started: 2 → 3: Load per vCPU 0."), "{texts:#?}");
    assert!(texts[2].starts_with("Scale-up finished: web002 is serving"), "{texts:#?}");
    assert!(texts.len() <= 5, "{texts:#?}");
    assert_eq!((&lines[1]["level"], &lines[1]["cluster"]), (&json!("info"), &json!("web")));
    assert!(lines[1]["time"].as_str().unwrap().ends_with('Z'));
}

#[test]
fn each_evaluation_is_a_document_on_standard_output() {
    let api = Api::new(1, 0.9);
    let service = Service::start(&api, &cluster("web", "web"), &[]);
    let document = service.wait_for_document(|document| document["scaleUp"]["msg"] != "");
    assert_eq!(
        (&document["scaleUp"]["success"], &document["scaleDown"]["success"]),
        (&json!(true), &json!(false))
    );
    assert_eq!(
        (&document["status"]["scaleUp"], &document["cluster"]),
        (&json!(true), &json!("web")),
        "{document}"
    );
    let document = service.wait_for_document(|_| true);
    assert_eq!(
        (&document["status"]["dropletCount"], &document["scaleUp"]["msg"]),
        (&json!(3), &json!("")),
        "{document}"
    );
    api.world.with(|world| world.inject(|_| ApiFault::Error(ApiError::unauthorized())));
    let document = service.wait_for_document(|document| document["status"].is_null());
    assert!(document["error"].as_str().unwrap().contains("token"), "{document}");
    service.stop();
}

#[test]
fn the_document_of_a_recovery_has_the_status_afterwards() {
    let api = Api::new(2, 0.25);
    let at = Timestamp::now() - SignedDuration::from_mins(1);
    api.tag("web002", &OperationTag { at, nonce: Nonce::new(1) }.draining());

    let service = Service::start(&api, &cluster("web", "web"), &[]);
    let document = service.wait_for_document(|document| document["recovery"]["success"] == true);
    let status = document["status"].to_string();
    assert!(!status.contains("web002") && !status.contains("doctor --fix"), "{status}");
    service.stop();
}

#[test]
fn a_dry_run_prints_what_it_would_do() {
    let api = Api::new(1, 0.9);
    let service = Service::start(&api, &cluster("web", "web"), &["--dry-run"]);
    service.wait_for_document(|document| document["scaleUp"]["dryRun"] == true);
    assert!(api.is_unchanged());
    service.stop();
}

#[test]
#[cfg(target_os = "linux")]
fn a_crash_writes_no_token_to_the_disk() {
    use std::os::unix::process::ExitStatusExt;

    use rustix::process::{Resource, Rlimit, getrlimit, prlimit};

    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");
    let maximum = getrlimit(Resource::Core).maximum;
    prlimit(
        Some(Pid::from_child(&service.child)),
        Resource::Core,
        Rlimit { current: maximum, maximum },
    )
    .unwrap();
    service.signal(Signal::ABORT);
    let status = service.child.wait().unwrap();
    assert_eq!((status.signal(), status.core_dumped()), (Some(Signal::ABORT.as_raw()), false));
}

#[test]
fn the_log_file_is_private_and_can_be_renamed() {
    let api = Api::new(1, 0.15);
    let folder = tempfile::tempdir().unwrap();
    let (file, renamed) = (folder.path().join("log"), folder.path().join("log.1"));
    let mut service =
        Service::start(&api, &cluster("web", "web"), &["--log-file", file.to_str().unwrap()]);
    let wait_for = |text: &str| {
        poll::until(text, || fs::read_to_string(&file).unwrap_or_default().contains(text));
    };
    wait_for(" INFO  Started dropscale ");
    fs::rename(&file, &renamed).unwrap();
    let clone = api.id("web001");
    api.world.with(|world| world.power_off(clone));
    wait_for(" WARN  web: web001 is off and still billed");
    service.signal(Signal::TERM);
    assert_eq!(service.child.wait().unwrap().code(), Some(0));
    wait_for(" INFO  Stopped");
    for path in [&renamed, &file] {
        assert_eq!(fs::metadata(path).unwrap().permissions().mode() & 0o777, 0o600);
    }
}

#[test]
fn an_existing_log_file_keeps_its_mode() {
    let api = Api::new(0, 0.15);
    let file = tempfile::NamedTempFile::new().unwrap();
    fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
    let arguments = ["--log-file", file.path().to_str().unwrap()];
    let mut service = Service::start(&api, &cluster("web", "web"), &arguments);
    poll::until("the first line", || fs::read_to_string(&file).unwrap().contains("Started"));
    service.signal(Signal::TERM);
    service.child.wait().unwrap();
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o640);
}

#[test]
fn a_log_file_that_cannot_be_written_does_not_stop_the_service() {
    let api = Api::new(1, 0.15);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("missing/log");
    let mut service =
        Service::start(&api, &cluster("web", "web"), &["--log-file", file.to_str().unwrap()]);
    service.wait_for_systemd("READY=1");
    fs::create_dir(file.parent().unwrap()).unwrap();
    service.signal(Signal::TERM);
    assert_eq!(service.child.wait().unwrap().code(), Some(0));
    assert!(fs::read_to_string(&file).unwrap().contains(" INFO  Stopped"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_command_that_has_ended_does_not_promise_to_try_its_log_file_again() {
    let api = Api::new(1, 0.15);
    let home = tempfile::tempdir().unwrap();
    let config = format!("api_url = '{}'\n{}", api.url, cluster("web", "web"));
    fs::write(home.path().join("config.toml"), config).unwrap();
    write_private(&home.path().join("token"), TOKEN);

    let mut command = launcher::dropscale(home.path());
    command.current_dir(home.path()).args(["--config", "config.toml", "--token-file", "token"]);
    let output = command.args(["status", "-vv", "--log-file", "/dev/full"]).output().unwrap();

    let warning = String::from_utf8(output.stderr).unwrap();
    assert!(warning.contains("Lines of this run are missing from it"), "{warning}");
    assert!(output.status.success() && !warning.contains("Trying again"), "{warning}");
}

#[test]
#[cfg(target_os = "linux")]
fn a_log_file_on_a_full_disk_gets_one_warning_and_the_service_goes_on() {
    let api = Api::new(1, 0.15);
    let mut service = Service::start(&api, &cluster("web", "web"), &["--log-file", "/dev/full"]);
    let warning = service.log.recv_timeout(PATIENCE).unwrap();
    assert!(warning.contains("cannot write the log file: No space left on device"), "{warning}");

    service.wait_for_document(|_| true);
    service.signal(Signal::TERM);
    assert_eq!(service.child.wait().unwrap().code(), Some(0));
    assert_eq!(service.log.iter().collect::<Vec<_>>(), [""; 0]);
}

#[test]
fn a_misconfigured_cluster_does_not_hold_up_the_others() {
    let api = Api::new(1, 0.9);
    let config = format!("{}{}", cluster("other", "other"), cluster("web", "web"));
    let mut service = Service::start(&api, &config, &["--all"]);
    assert_eq!(service.wait_for("no droplet has the tag \"other\"")["cluster"], "other");
    assert_eq!(service.wait_for("Scale-up finished")["cluster"], "web");
    service.stop();
}

#[test]
fn systemd_gets_the_state_and_can_reload_the_configuration() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &["--all"]);
    for message in ["READY=1", "WATCHDOG=1", "STATUS=web: 1 of 1 serving"] {
        service.wait_for_systemd(message);
    }
    let path = service.home.path().join("config.toml");
    let valid = fs::read_to_string(&path).unwrap();
    fs::write(&path, format!("{valid}max = 'many'\n")).unwrap();
    service.signal(Signal::HUP);
    let line = service.wait_for("Keeping the old configuration");
    assert_eq!(line["level"], "error");
    service.wait_for_systemd("RELOADING=1");
    service.wait_for_systemd("READY=1");
    // The first cluster needs another droplet now, and the second one does not exist.
    let changed = valid.replace("tag = 'web'", "tag = 'web'\nmin = 2");
    fs::write(&path, format!("{changed}{}", cluster("new", "new"))).unwrap();
    service.signal(Signal::HUP);
    service.wait_for("Reloaded the configuration");
    assert_eq!(service.wait_for("no droplet has the tag \"new\"")["cluster"], "new");
    poll::until("new clone", || api.droplets().len() >= 2);
    service.stop();
}

#[test]
fn a_changed_configuration_applies_by_itself() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");
    let path = service.home.path().join("config.toml");
    let changed =
        fs::read_to_string(&path).unwrap().replace("tag = 'web'", "tag = 'other'\nmin = 2");
    fs::write(&path, changed).unwrap();
    service.wait_for("Reload or restart dropscale to use the new clusters.web.tag");
    service.wait_for("The changed configuration applies now");
    poll::until("new clone", || api.droplets().len() >= 2);
    service.stop();
}

#[test]
fn a_reload_only_announces_a_stop_if_the_service_no_longer_scales() {
    let api = Api::new(0, 0.05);
    let has_heartbeat = |part: &str| {
        let is_wanted = |tag: &String| tag.starts_with("dropscale-seen:") && tag.contains(part);
        api.world.with(|world| world.droplets().any(|droplet| droplet.tags.iter().any(is_wanted)))
    };
    api.world.with(dropscale::simulator::World::keep_log);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    poll::until("heartbeat", || has_heartbeat(":on:1:"));
    let path = service.home.path().join("config.toml");
    let config = fs::read_to_string(&path).unwrap();

    fs::write(&path, config.replace("tag = 'web'", "tag = 'web'\nmin = 2")).unwrap();
    service.signal(Signal::HUP);
    service.wait_for("Scale-up finished");
    poll::until("new heartbeat", || has_heartbeat(":on:2:"));
    let requests = api.world.with(|world| format!("{:?}", world.log()));
    assert!(requests.contains(":on:2:") && !requests.contains(":off:"), "{requests}");
    let log = format!("{:?}", service.seen);
    assert!(!log.contains("other limits") && !log.contains(" keeps "), "{log}");

    fs::write(&path, config.replace("tag = 'web'", "tag = 'web'\nmode = 'advise'")).unwrap();
    service.signal(Signal::HUP);
    poll::until("announced stop", || has_heartbeat(":off:"));
    service.stop();
}

#[test]
fn a_reload_gives_a_running_control_loop_its_new_hook() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");
    let path = service.home.path().join("config.toml");
    let config = fs::read_to_string(&path).unwrap();
    fs::write(&path, format!("{config}[clusters.web.clone]\nprepare = 'true'\n")).unwrap();

    service.signal(Signal::HUP);

    poll::until("the hook's tag", || api.tags("base", "dropscale:prepare:").len() == 1);
    service.stop();
}

#[test]
fn a_systemd_that_does_not_read_stops_nothing() {
    let api = Api::new(0, 0.05);
    let mut service = Service::start(&api, &cluster("web", "web"), &[]);
    service.wait_for("Started");
    let sender = UnixDatagram::unbound().unwrap();
    sender.set_nonblocking(true).unwrap();
    while sender.send_to(b"full", service.home.path().join("notify")).is_ok() {}
    service.signal(Signal::HUP);
    service.wait_for("Reloaded the configuration");
    service.stop();
}

#[test]
fn an_interrupted_operation_is_logged_and_can_be_continued() {
    let mut scenario = scenario(1, 0.9);
    scenario.boot.stuck = 1.0;
    let api = Api::of(&scenario);
    let mut service = Service::start(&api, &cluster("web", "web"), &["--all"]);
    service.wait_for("Scale-up started");
    let is_polled = || api.requests().contains(&format!("GET /v2/droplets/{}", api.id("web002")));
    poll::until("poll of the new clone", || api.droplets().len() == 3 && is_polled());
    let lines = service.stop();
    let text = "Unfinished in web: adding web002";
    let mut messages = lines.iter().map(|line| line["message"].as_str().unwrap());
    assert!(messages.any(|it| it.starts_with(text) && it.contains(" --cluster web")), "{lines:#?}");
    assert!(api.tags("base", "dropscale:claim:").is_empty(), "the lock is released");
    assert_eq!(
        api.tags("web002", "dropscale:pending:").len(),
        1,
        "recovery finds the clone by this tag"
    );
}

#[test]
fn a_receiver_that_fails_twice_gets_each_notification_once() {
    let api = Api::new(1, 0.05);
    api.world.with(|world| world.inject(|_| ApiFault::Error(ApiError::unauthorized())));
    let receiver = Server::start(|_, before| ok(if before < 2 { 500 } else { 200 }, b""));
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("event");
    let config = format!(
        "[[notify]]\nwebhook = '{}/hook-secret'\n[[notify]]\ncommand = ['/bin/sh', '-c', 'echo \
         $DROPSCALE_CLUSTER $DROPSCALE_EVENT >> {}']\n{}",
        receiver.address,
        file.display(),
        cluster("web", "web")
    );
    let mut service = Service::start(&api, &config, &[]);
    let line = service.wait_for("Cannot notify webhook 127.0.0.1 in [[notify]] entry 1 (HTTP 500");
    assert_eq!(line["level"], "warn");
    poll::until("third notification", || receiver.lines().len() >= 3);
    // Several more refreshes fail.
    let failed = api.requests().len();
    poll::until("further refreshes", || api.requests().len() >= failed + 2);
    service.stop();
    let bodies: Vec<Value> =
        receiver.asked().iter().map(|asked| serde_json::from_str(&asked.body).unwrap()).collect();
    assert_eq!(bodies.len(), 3, "{bodies:#?}");
    assert!(
        bodies.iter().all(|body| body == &bodies[0]),
        "retries are the same notification: {bodies:#?}"
    );
    assert_eq!(
        (&bodies[0]["event"], &bodies[0]["cluster"]),
        (&json!("token_refused"), &json!("web"))
    );
    assert_eq!(fs::read_to_string(file).unwrap(), "web token_refused\n");
}

#[test]
fn a_heartbeat_says_that_the_service_works() {
    let api = Api::new(1, 0.05);
    let receiver = Server::start(|_, _| ok(200, b""));
    let config = format!(
        "[[notify]]\nheartbeat = '{}/ping-secret'\n{}",
        receiver.address,
        cluster("web", "web")
    );
    let service = Service::start(&api, &config, &[]);
    poll::until("heartbeat", || !receiver.lines().is_empty());
    service.stop();
    assert!(receiver.lines()[0].starts_with("GET /ping-secret"), "{:?}", receiver.lines());
}

#[test]
fn a_dry_run_sends_no_heartbeat_but_feeds_the_watchdog() {
    let (api, receiver) = (Api::new(1, 0.05), Server::always(200, ""));
    let config =
        format!("[[notify]]\nheartbeat = '{}'\n{}", receiver.address, cluster("web", "web"));
    let mut service = Service::start(&api, &config, &["--dry-run"]);
    service.wait_for_systemd("WATCHDOG=1");
    // The reload is a round trip through the loop that would have sent the heartbeat.
    service.signal(Signal::HUP);
    service.wait_for("Reloaded");
    service.stop();
    assert_eq!(receiver.lines(), [""; 0]);
}

#[test]
fn a_service_that_only_reads_says_at_its_start_that_nothing_scales() {
    let (api, receiver) = (Api::new(1, 0.05), Server::always(200, ""));
    let config = format!("[[notify]]\nwebhook = '{}'\n{}", receiver.address, cluster("web", "web"));
    let service = Service::start(&api, &config, &["--read-only"]);
    poll::until("notification", || !receiver.asked().is_empty());
    service.stop();

    let body: Value = serde_json::from_str(&receiver.asked()[0].body).unwrap();
    assert_eq!(body["event"], "cannot_scale");
    assert!(body["message"].as_str().unwrap().contains("scales nothing"), "{body}");
}

#[test]
fn an_invalid_configuration_shows_in_the_status_and_is_notified_until_it_is_corrected() {
    let (api, receiver) = (Api::new(0, 0.05), Server::always(200, ""));
    let mut service = Service::start(
        &api,
        &format!("[[notify]]\nwebhook = '{}'\n{}", receiver.address, cluster("web", "web")),
        &[],
    );
    service.wait_for("Started");
    let path = service.home.path().join("config.toml");
    let valid = fs::read_to_string(&path).unwrap();
    let check = || {
        launcher::dropscale(path.parent().unwrap())
            .args(["info", "--check", "--config"])
            .arg(&path)
            .output()
    };
    for (text, code, status) in
        [("bot = 'hunter2'", 2, "Invalid configuration, see the log. "), ("", 0, "")]
    {
        fs::write(&path, format!("{valid}{text}")).unwrap();
        assert_eq!(check().unwrap().status.code(), Some(code));
        service.signal(Signal::HUP);
        service.wait_for_systemd("RELOADING=1");
        service.wait_for_systemd(&format!("STATUS={status}web: 1 of 1 serving"));
    }
    poll::until("second notification", || receiver.asked().len() >= 2);
    let events = receiver
        .asked()
        .into_iter()
        .map(|asked| serde_json::from_str::<Value>(&asked.body).unwrap()["event"].clone());
    assert_eq!(events.collect::<Vec<_>>(), ["cannot_scale", "recovered"]);
}

#[test]
fn a_missing_scope_reaches_each_receiver_of_either_event_once() {
    let cases: [(&[&str], &[&str]); 5] = [
        (&["'cannot_scale'"], &["cannot_scale"]),
        (&["'token_refused'"], &["token_refused"]),
        (&["'cannot_scale', 'token_refused'"], &["token_refused"]),
        (&["'cannot_scale'", "'token_refused'"], &["token_refused"]),
        (&["'disk_full'"], &[]),
    ];
    let receivers = cases.map(|_| Server::always(200, ""));
    let mut tables = vec![cluster("web", "web").replace("'lb'\n", "'lb'\nmin = 3\n")];
    for ((filters, _), Server { address, .. }) in cases.iter().zip(&receivers) {
        for events in filters.iter().chain(&["'droplet_failing'"]) {
            tables.push(format!("[[notify]]\nwebhook = '{address}'\nevents = [{events}]\n"));
        }
    }
    let api = Api::new(1, 0.05);
    api.world.with(|world| world.start_lasting_fault(LastingFault::MissingScope("droplet:create")));
    let _service = Service::start(&api, &tables.concat(), &[]);

    // A later event shows that nothing more is on its way.
    poll::until("notification", || !receivers[1].asked().is_empty());
    let clone = api.id("web001");
    api.world.with(|world| _ = world.power_off(clone));
    for ((filters, expected), receiver) in cases.iter().zip(&receivers) {
        poll::until("all notifications", || receiver.asked().len() > expected.len());
        let bodies = receiver.asked().into_iter().map(|asked| asked.body);
        let events: Vec<Value> = bodies
            .map(|body| serde_json::from_str::<Value>(&body).unwrap()["event"].take())
            .filter(|event| event != "droplet_failing")
            .collect();
        assert_eq!(events, *expected, "{filters:?}");
    }
}

#[test]
fn the_journal_of_systemd_gets_priorities_and_no_second_time() {
    use std::os::unix::fs::MetadataExt;
    let (api, home) = (Api::new(0, 0.05), tempfile::tempdir().unwrap());
    let (reader, writer) = std::io::pipe().unwrap();
    let stream = fs::File::from(std::os::fd::OwnedFd::from(writer));
    let about = stream.metadata().unwrap();
    let mut command =
        crate::commands::program(home.path(), &api.url, &["auto", "--watch", "-o", "text"]);
    command
        .env("CLUSTER_TAG", "none")
        .env("JOURNAL_STREAM", format!("{}:{}", about.dev(), about.ino()));
    let mut child = command.stdout(stream.try_clone().unwrap()).stderr(stream).spawn().unwrap();
    let lines: Vec<String> = lines(reader).iter().take(2).collect();
    child.kill().and_then(|()| child.wait()).unwrap();
    assert!(
        lines[0].starts_with("<6>INFO  Started") && lines[1].starts_with("<3>ERROR none: "),
        "{lines:?}"
    );
}

#[test]
fn the_doctor_sends_a_test_and_shows_the_error_of_a_command() {
    let (api, home, receiver) =
        (Api::new(0, 0.05), tempfile::tempdir().unwrap(), Server::always(200, ""));
    let url = &receiver.address;
    let notify = format!(
        "notify = [{{ webhook = '{url}', events = ['disk_full'] }}, {{ heartbeat = '{url}/beat' \
         }}, {{ command = ['sh', '-c', 'echo no $DROPSCALE_EVENT >&2; exit 9'] }}]"
    );
    fs::write(home.path().join("config.toml"), notify).unwrap();
    let mut command = crate::commands::program(
        home.path(),
        &api.url,
        &["doctor", "--notify", "--config", "config.toml"],
    );
    let output = command.current_dir(&home).output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    assert!(
        text.contains("cannot notify command sh in [[notify]] entry 3 (exit status: 9: no test)")
            && text.contains("sent a test to webhook"),
        "{text}"
    );
    assert_eq!((output.status.code(), receiver.asked().len()), (Some(1), 1));
    assert!(receiver.asked()[0].body.contains(r#""event":"test""#));
}

#[test]
fn the_commands_that_the_log_suggests_reach_its_cluster() {
    let api = Api::new(1, 0.25);
    let clone = api.id("web001");
    api.world.with(|world| world.power_off(clone));

    for (arguments, cluster_flag) in [(&["--all"][..], " --cluster web"), (&[], "")] {
        let config = format!("read_only = true\n{}", cluster("web", "web"));
        let mut service = Service::start(&api, &config, arguments);
        let home = service.home.path().display().to_string();
        let line = service.wait_for("`dropscale power-on");
        let flags = format!("--config {home}/config.toml{cluster_flag} --token-file {home}/token`");
        assert!(line["message"].as_str().unwrap().contains(&flags), "{line}");
    }
}
