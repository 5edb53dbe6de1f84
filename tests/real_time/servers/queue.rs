//! A real queue: Redis, Prometheus, and one worker process for each simulated droplet.

use std::collections::BTreeMap;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use tempfile::TempDir;

use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::simulated_api::Api;
use crate::{poll, reserved_port};

const JOBS: usize = 16;

/// Takes one job after another. A job ends when the test opens its gate.
const WORKER: &str = r#"
take="if redis.call('exists', 'quiet:' .. ARGV[1]) == 0 then local job = redis.call('lpop', 'waiting')
      if job then redis.call('hset', 'running', ARGV[1], job) return job end end return ''"
while job=$(redis-cli -e -s "$SOCKET" eval "$take" 0 "$NAME"); do
  if [ -z "$job" ]; then sleep 0.2; continue; fi
  redis-cli -e -s "$SOCKET" blpop "gate:$job" 0 && redis-cli -e -s "$SOCKET" rpush done "$job" && redis-cli -s "$SOCKET" hdel running "$NAME"
done"#;

const DRAIN: &str = r#"
redis-cli -e -s ~/redis.sock incr "quiet:$DROPSCALE_DROPLET" || exit 1
[ "$(redis-cli -e -s ~/redis.sock hexists running "$DROPSCALE_DROPLET")" = 0 ] || exit 75"#;

/// A program that is killed with its children when this is dropped.
pub struct Process(Child);

impl Process {
    fn start(command: &mut Command) -> Self {
        Self(command.process_group(0).stdin(Stdio::null()).spawn().unwrap())
    }

    pub fn start_quietly(command: &mut Command) -> Self {
        Self::start(command.stdout(Stdio::null()).stderr(Stdio::null()))
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = kill_process_group(Pid::from_child(&self.0), Signal::KILL);
        let _ = self.0.wait();
    }
}

pub fn start_redis(socket: &Path) -> Process {
    let server = Process::start_quietly(
        Command::new("redis-server")
            .args(["--port", "0", "--save", "", "--unixsocket"])
            .arg(socket),
    );
    poll::until("answer from Redis", || redis(socket, "ping") == "PONG");
    server
}

pub fn redis(socket: &Path, line: &str) -> String {
    let output =
        Command::new("redis-cli").arg("-s").arg(socket).args(line.split(' ')).output().unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Serves the lengths of the queue for Prometheus. Returns the port.
fn export(socket: PathBuf) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            BufReader::new(&stream).lines().map_while(Result::ok).find(String::is_empty);
            // Two reads could count a job both as waiting and as running.
            let lengths = redis(
                &socket,
                "eval return{redis.call('llen','waiting'),redis.call('hlen','running')} 0",
            );
            let Some((waiting, running)) = lengths.split_once('\n') else { continue };
            let body = format!(
                "jobs{{state=\"waiting\"}} {waiting}\njobs{{state=\"running\"}} {running}\n"
            );
            let _ = write!(
                stream,
                "HTTP/1.0 200 OK\r\nContent-Type: text/plain; version=0.0.4\r\n\r\n{body}"
            );
        }
    });
    port
}

struct Site {
    api: Api,
    workers: BTreeMap<String, Process>,
    _redis: Process,
    prometheus_port: u16,
    home: TempDir,
}

impl Site {
    fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        let (socket, write) = (home.path().join("redis.sock"), |name, text: &str| {
            fs::write(home.path().join(name), text).unwrap();
        });
        let redis = start_redis(&socket);
        let target = format!("127.0.0.1:{}", export(socket));
        write(
            "prometheus.yml",
            &format!(
                "scrape_configs: [{{ job_name: queue, scrape_interval: 1s, static_configs: [{{ \
                 targets: ['{target}'] }}] }}]"
            ),
        );
        write("drain.sh", DRAIN);
        let prometheus_port = reserved_port::reserve().port();
        let settings = format!(
            "{QUICK}\nmax = 6\nscaling_interval = '10s'\nscale_down_after = '2s'\nclone.drain = ['sh', '{}/drain.sh']\n\
             metrics.backlog = {{ prometheus = 'http://127.0.0.1:{prometheus_port}', query = 'sum(jobs)', per_droplet = 4 }}",
            home.path().display()
        );
        write("config.toml", &configuration(&settings));
        Self {
            api: Api::new(0, 0.1),
            workers: BTreeMap::new(),
            _redis: redis,
            prometheus_port,
            home,
        }
    }

    fn redis(&self, line: &str) -> String {
        redis(&self.home.path().join("redis.sock"), line)
    }

    fn start_prometheus(&self) -> Process {
        let address = format!("--web.listen-address=127.0.0.1:{}", self.prometheus_port);
        let flags = [
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=data",
            "--log.level=error",
            &address,
        ];
        Process::start(Command::new("prometheus").current_dir(self.home.path()).args(flags))
    }

    fn start_dropscale(&self) -> Process {
        let log = fs::File::create(self.home.path().join("decisions")).unwrap();
        let mut command =
            program(self.home.path(), &self.api, &["auto", "--watch", "--every", "1s"]);
        Process::start(command.stdout(log).stderr(Stdio::null()))
    }

    fn decisions(&self) -> String {
        fs::read_to_string(self.home.path().join("decisions")).unwrap_or_default()
    }

    /// Starts a worker for each running droplet, and kills those of the others.
    fn follow_droplets(&mut self) {
        let running: Vec<String> = self.api.world.with(|world| {
            world
                .droplets()
                .filter(|it| it.status() == "active")
                .map(|it| it.name.clone())
                .collect()
        });
        self.workers.retain(|name, _| running.contains(name));
        for name in running {
            let mut command = Command::new("sh");
            command
                .args(["-c", WORKER])
                .env("NAME", &name)
                .env("SOCKET", self.home.path().join("redis.sock"));
            self.workers.entry(name).or_insert_with(|| Process::start_quietly(&mut command));
        }
    }

    fn wait_for(&mut self, what: &str, condition: impl Fn(&Self) -> bool) {
        let deadline = Instant::now() + poll::PATIENCE;
        while !condition(self) {
            assert!(
                Instant::now() < deadline,
                "timeout: waited for {what}\n{:?}",
                self.decisions().lines().last()
            );
            self.follow_droplets();
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn wait_for_decisions(&mut self, text: &str, count: usize) {
        let with_text =
            |site: &Self| site.decisions().lines().filter(|line| line.contains(text)).count();
        let before = with_text(self);
        self.wait_for(text, |site| with_text(site) >= before + count);
    }

    fn open_gates(&self, is_opened: impl Fn(&str) -> bool) {
        for job in (0..JOBS).map(|job| job.to_string()).filter(|job| is_opened(job)) {
            self.redis(&format!("rpush gate:{job} open"));
        }
    }
}

#[test]
#[ignore = "needs redis-server and prometheus"]
fn the_query_of_the_manual_is_unknown_while_one_exporter_is_down() {
    let mut site = Site::new();
    let path = |name| site.home.path().join(name);
    // The second exporter fails as soon as its way to Redis is gone.
    let link = path("link.sock");
    std::os::unix::fs::symlink(path("redis.sock"), &link).unwrap();
    let targets = format!("targets: ['127.0.0.1:{}', ", export(link.clone()));
    let query = include_str!("../../../docs/own-metrics.md")
        .lines()
        .find(|line| line.starts_with("sum(jobs"))
        .unwrap();
    for (file, old, new) in
        [("prometheus.yml", "targets: [", &*targets), ("config.toml", "sum(jobs)", query)]
    {
        fs::write(path(file), fs::read_to_string(path(file)).unwrap().replace(old, new)).unwrap();
    }
    site.redis("hset running a 1 b 2");
    let _prometheus = site.start_prometheus();
    let status = |site: &Site| {
        let output = program(site.home.path(), &site.api, &["status"]).output().unwrap();
        serde_json::from_slice::<Value>(&output.stdout).unwrap()
    };
    let backlog = |status: &Value| status["clusterMetrics"]["metrics"]["backlog"]["value"].as_f64();
    site.wait_for("the sum of both exporters", |site| backlog(&status(site)) == Some(4.0));

    fs::remove_file(link).unwrap();
    let mut last = Value::Null;
    poll::until("other value", || {
        last = status(&site);
        backlog(&last) != Some(4.0)
    });
    assert_eq!(backlog(&last), None);
    assert!(last.to_string().contains("the result is empty"), "{last}");
}

#[test]
#[ignore = "needs redis-server and prometheus"]
fn every_job_of_a_burst_finishes_once_although_dropscale_is_killed_and_prometheus_stops() {
    let mut site = Site::new();
    let jobs: Vec<String> = (0..JOBS).map(|job| job.to_string()).collect();
    site.redis(&format!("rpush waiting {}", jobs.join(" ")));
    let (prometheus, dropscale) = (site.start_prometheus(), site.start_dropscale());
    site.wait_for("a job on each of four droplets", |site| site.redis("hlen running") == "4");

    drop(prometheus);
    let held = site.redis("hmget running web001 web002 web003");
    site.open_gates(|job| !held.lines().any(|held| held == job));
    site.wait_for("the other jobs", |site| site.redis("llen done") == "13");
    // That is longer than the cooldown and `scale_down_after`.
    site.wait_for_decisions("no data for backlog", 13);
    assert_eq!((site.api.droplets().len(), site.redis("keys quiet:*")), (4, String::new()));

    let _prometheus = site.start_prometheus();
    let is_draining = |site: &Site| site.redis("keys quiet:*").lines().count() == 3;
    site.wait_for("three drains", |site| {
        is_draining(site) && site.api.tags("base", "dropscale:claim:").is_empty()
    });
    drop(dropscale);
    let _dropscale = site.start_dropscale();
    site.wait_for_decisions("finishing its jobs", 3);
    assert_eq!(site.api.droplets().len(), 4);

    site.open_gates(|job| held.lines().any(|held| held == job));
    site.wait_for("the removals", |site| site.api.droplets() == ["base"]);
    let mut done: Vec<usize> =
        site.redis("lrange done 0 -1").lines().map(|job| job.parse().unwrap()).collect();
    done.sort_unstable();
    assert_eq!(done, (0..JOBS).collect::<Vec<_>>());
    assert_eq!(
        site.api.requests().iter().filter(|request| *request == "POST /v2/droplets").count(),
        3
    );
}
