//! Clusters of queue workers, which have no load balancer. This file has what the tests share.

mod drain;
mod frozen;
mod health;
mod metrics;
mod reboot;
mod release;
mod service;

use std::future::pending;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use dropscale::config::parse_str;
use dropscale::worker::{Controller, Evaluation};
use tokio::time::{Instant, sleep};

use crate::deploy::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;
use crate::support::actors::queue_workers::{Queue, Workers, use_workers};
pub use crate::support::common::workers_configuration as configuration;
use crate::support::driving::Drive;

pub const BACKLOG: &str = "metrics.backlog = { command = 'count', per_droplet = 8 }";

/// Workers whose jobs take three hours, with as many jobs as the droplets need.
pub fn workers(clones: u32, settings: &str) -> Bench {
    workers_in("", clones, settings)
}

/// Like [`workers`], with these settings of the simulator.
fn workers_in(scenario: &str, clones: u32, settings: &str) -> Bench {
    let mut bench = cluster(clones, scenario);
    let config = parse_str(
        &configuration(&format!("max = 6\ntiming.metrics_step = '2m'\n{settings}")),
        "jobs",
    )
    .unwrap();
    bench.policy = Arc::clone(&config.cluster().policy);
    let spec = Arc::make_mut(&mut bench.spec);
    use_workers(spec);
    spec.timing.metrics_step = bench.policy.metrics_step;
    let backlog = (8 * (clones + 1)).to_string();
    let workers =
        Workers::new(&bench.world, Queue { job_time: MINUTE * 180, backlog, ..Queue::default() });
    let queue = Arc::clone(&workers.queue);
    bench.world.with(|world| {
        world.before_each_call(move |call, world| queue.lock().unwrap().before_call(call, world));
    });
    bench.workers = Some(workers);
    bench
}

impl Bench {
    pub fn queue(&self) -> MutexGuard<'_, Queue> {
        self.workers.as_ref().unwrap().queue.lock().unwrap()
    }

    pub fn set_backlog(&self, text: &str) {
        text.clone_into(&mut self.queue().backlog);
    }

    /// Runs autoscaling for a while, and checks that it interrupts no job. Returns the last
    /// evaluation.
    pub async fn autoscale(&self, controller: &mut Controller, time: Duration) -> Evaluation {
        let end = Instant::now() + time;
        loop {
            let evaluation = controller.evaluate().await.unwrap();
            assert_eq!(self.queue().killed, [""; 0]);
            assert!(self.count() <= self.policy.max);
            if Instant::now() >= end {
                return evaluation;
            }
            controller.act(&evaluation, Arc::new(|_| {}), pending()).await;
            sleep(MINUTE / 2).await;
        }
    }

    /// The names of the clones that finish their jobs.
    pub fn finishing(&self) -> Vec<String> {
        let clones = self.clones().into_iter();
        clones
            .filter(|it| it.tags.iter().any(|tag| tag.starts_with("dropscale:finishing:")))
            .map(|it| it.name)
            .collect()
    }
}
