//! The manual's recipe for Celery, with the real Celery and Redis.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;

use super::queue::{Process, redis, start_redis};
use crate::poll;
use crate::queue_workers::commands::{QUICK, program};
use crate::queue_workers::configuration;
use crate::simulated_api::Api;

/// A `job` runs until the test ends. Celery writes the times of delayed tasks in the given zone.
const TASKS: &str = r#"
import os
from celery import Celery
from kombu import Exchange, Queue
from redis import Redis

socket = os.path.abspath('redis.sock')
app = Celery('tasks', broker='redis+socket://' + socket)
app.conf.update(worker_prefetch_multiplier=1, task_acks_late=True, timezone='America/St_Johns')
exec(open('settings.py').read())

@app.task
def job():
    redis = Redis(unix_socket_path=socket)
    redis.incr('started')
    redis.blpop('never')

@app.task(bind=True)
def retried(self):
    raise self.retry(countdown=1800)

@app.task(bind=True)
def retried_quickly(self):
    if self.request.retries == 0:
        raise self.retry(countdown=0.1)
    job()

def copy_delayed_task(count):
    redis = Redis(unix_socket_path=socket)
    task = next(task for task in redis.hvals('unacked') if b'"eta": "' in task)
    redis.hset('unacked', mapping={str(tag): task for tag in range(count)})

def make_held_tasks_due():
    redis = Redis(unix_socket_path=socket)
    for tag, task in redis.hgetall('unacked').items():
        redis.hset('unacked', tag, task.replace(b'"eta": "2', b'"eta": "1'))
"#;

fn project() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn recipe_line(start: &str) -> String {
    let page = fs::read_to_string(project().join("docs/recipes.md")).unwrap();
    let (_, recipe) = page.split_once("## Celery").unwrap();
    recipe.lines().find_map(|line| line.strip_prefix(start)).unwrap().to_owned()
}

struct Queue {
    api: Api,
    socket: PathBuf,
    _redis: Process,
    home: TempDir,
}

impl Queue {
    fn new() -> Self {
        Self::with_settings("")
    }

    /// Takes lines of Python that configure `app`.
    fn with_settings(celery_settings: &str) -> Self {
        let home = tempfile::tempdir().unwrap();
        let socket = home.path().join("redis.sock");
        fs::write(home.path().join("tasks.py"), TASKS).unwrap();
        fs::write(home.path().join("settings.py"), celery_settings).unwrap();

        let printed = recipe_line("command = ");
        let printed = printed.replace("/etc/dropscale", project().join("assets").to_str().unwrap());
        let (before, after) = printed.split_once(r#""-h", "10.114.0.2""#).unwrap();
        let settings = format!(
            "{QUICK}\nmetrics.backlog.command = {before}'-s', '{}'{after}\nmetrics.backlog.per_droplet = {}",
            socket.display(),
            recipe_line("per_droplet = ")
        );
        fs::write(home.path().join("config.toml"), configuration(&settings)).unwrap();

        Self { api: Api::new(0, 0.1), _redis: start_redis(&socket), socket, home }
    }

    fn start_worker(&self) -> Process {
        let line = recipe_line("ExecStart=");
        let mut shell = Command::new("sh");
        // Another Python in the path would lack the system's Celery.
        shell.args(["-c", &line]).env("PATH", "/usr/bin:/bin").current_dir(self.home.path());
        Process::start_quietly(&mut shell)
    }

    /// Evaluates a Python expression for each `i` below the count.
    fn send(&self, count: usize, call: &str) {
        let script = format!("from tasks import *\nfor i in range({count}): {call}");
        let mut python = Command::new("/usr/bin/python3");
        let status = python.args(["-c", &script]).current_dir(self.home.path()).status().unwrap();
        assert!(status.success(), "{call}");
    }

    fn wait_for(&self, question: &str, answer: &str) {
        poll::until(question, || redis(&self.socket, question) == answer);
    }

    fn backlog(&self) -> Option<f64> {
        let output = program(self.home.path(), &self.api, &["status"]).output().unwrap();
        let status: Value = serde_json::from_slice(&output.stdout).unwrap();
        status["clusterMetrics"]["metrics"]["backlog"]["value"].as_f64()
    }
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_counts_delayed_tasks_and_retries_only_once_they_are_due() {
    let queue = Queue::new();
    queue.send(80, "job.apply_async(countdown=1800, priority=i % 10)");
    assert_eq!(queue.backlog(), Some(0.0), "delayed tasks in the lists");

    queue.send(10, "retried.delay()");
    let _worker = queue.start_worker();
    poll::until("worker that holds 80 delayed tasks and 10 retries", || {
        let held = redis(&queue.socket, "hvals unacked");
        held.lines().count() == 90 && held.lines().all(|task| task.contains(r#""eta": ""#))
    });
    assert_eq!(queue.backlog(), Some(0.0), "delayed tasks and retries that the worker holds");

    queue.send(1, "job.delay()");
    queue.send(1, "retried_quickly.delay()");
    queue.wait_for("get started", "2");
    queue.wait_for("hlen unacked", "92");
    assert_eq!(queue.backlog(), Some(2.0), "a running task and a running retry");
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_counts_the_waiting_and_running_tasks_of_all_priorities_in_its_queue() {
    let queue = Queue::new();
    queue.send(10, "job.apply_async(priority=i)");
    queue.send(5, "job.apply_async(queue='other')");
    assert_eq!(queue.backlog(), Some(10.0), "without a worker");

    let _worker = queue.start_worker();
    queue.wait_for("get started", "4");
    assert_eq!(queue.backlog(), Some(10.0), "four tasks run, and six wait");
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_asks_for_no_droplet_for_due_tasks_that_a_worker_keeps_to_itself() {
    let queue = Queue::new();
    queue.send(80, "job.apply_async(countdown=1800)");
    let _worker = queue.start_worker();
    queue.wait_for("hlen unacked", "80");

    // With a short delay instead, the tasks could be due before the worker has fetched them.
    queue.send(1, "make_held_tasks_due()");
    assert_eq!(queue.backlog(), Some(4.0));

    // A killed worker, or one of another queue, has such an entry.
    let add_entry =
        |name| redis(&queue.socket, &format!("sadd _kombu.binding.celery.pidbox {name}"));
    add_entry("second");
    assert_eq!(queue.backlog(), Some(4.0));
    add_entry("third");
    assert_eq!(queue.backlog(), None, "three workers may be running twelve tasks");

    queue.send(5, "job.delay()");
    queue.wait_for("hlen unacked", "84");
    assert_eq!(queue.backlog(), None, "one waiting task does not make the twelve known");

    queue.send(19, "job.delay()");
    assert_eq!(queue.backlog(), Some(24.0), "four tasks run, and twenty wait");
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_counts_ten_steps_of_priority() {
    for separator in ["", ", sep=':'"] {
        let queue = Queue::with_settings(&format!(
            "app.conf.broker_transport_options = dict(priority_steps=list(range(10)){separator})"
        ));
        queue.send(40, "job.apply_async(priority=i % 10)");
        assert_eq!(queue.backlog(), Some(40.0), "{separator}");
    }
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_counts_the_running_tasks_behind_a_topic_exchange() {
    let queue = Queue::with_settings(
        "topics = Exchange('topics', 'topic')\n\
         app.conf.task_queues = [Queue('celery', topics, 'web-shop.#'), Queue('other', topics, 'feed.*')]",
    );
    queue.send(1, "job.apply_async(routing_key='feed.import', queue='other')");
    assert_eq!(queue.backlog(), None, "nobody has declared the queue");

    let _worker = queue.start_worker();
    queue.wait_for("get started", "1");
    assert_eq!(queue.backlog(), Some(0.0), "a task of another queue runs");

    queue.send(3, "job.apply_async(routing_key='web-shop.mail.send')");
    queue.wait_for("get started", "4");
    assert_eq!(queue.backlog(), Some(3.0));
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_reads_the_times_of_other_clients() {
    let queue = Queue::new();
    let times = "['2999-01-05 10:00:00+01:00', '2999-01-05 10:00', '2999-01-05T10:00:00.5Z', \
                 '1999-01-05 10:00:00-0330', 'soon']";
    queue.send(5, &format!("job.apply_async(eta={times}[i])"));
    assert_eq!(queue.backlog(), Some(2.0));
}

#[test]
#[ignore = "needs celery and redis-server"]
fn what_the_recipe_cannot_know_is_not_zero() {
    let queue =
        Queue::with_settings("app.conf.broker_transport_options = dict(global_keyprefix='shop')");
    queue.send(3, "job.delay()");
    assert_eq!(queue.backlog(), None, "keys with a prefix");

    let queue = Queue::new();
    queue.send(3, "job.delay()");
    redis(&queue.socket, "config set requirepass secret");
    assert_eq!(queue.backlog(), None, "an error from Redis");
}

#[test]
#[ignore = "needs celery and redis-server"]
fn the_recipe_finds_the_running_tasks_among_many_delayed_ones_in_small_parts() {
    let queue = Queue::new();
    queue.send(1, "job.apply_async(countdown=1800)");
    queue.send(3, "job.delay()");
    let _worker = queue.start_worker();
    queue.wait_for("get started", "3");
    queue.wait_for("hlen unacked", "4");
    queue.send(1, "copy_delayed_task(5000)");

    redis(&queue.socket, "config resetstat");
    assert_eq!(queue.backlog(), Some(3.0));
    let statistics = redis(&queue.socket, "info commandstats");
    let (_, calls) = statistics.split_once("cmdstat_hscan:calls=").unwrap();
    assert!(calls.split(',').next().unwrap().parse::<u32>().unwrap() >= 10, "{statistics}");
}
