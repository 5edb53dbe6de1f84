//! How long `reboot`, `run --rolling` and `replace` wait for the operations of others.

use std::future::{pending, ready};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::{Advice, DropletId, Lock, Metric, Nonce, ScalerHeartbeat};
use dropscale::control::next::Goal;
use dropscale::scaling::{Change, Operation, OperationState, Origin, RollingTask};
use dropscale::worker::{Controller, Driver, ReleaseError, Replacement};
use futures::FutureExt;
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use crate::deploy::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;
use crate::support::driving::{self, Drive, TaskShell};
use crate::support::sample::sample;

async fn reboot(name: &str, mut controller: Controller, bench: &Bench) -> Option<OperationState> {
    let id = bench.by_hand(name, |_, id| DropletId(id));
    controller.request(Change::Reboot(id, Graceful)).await
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_reboot_succeeds_at_any_moment_of_a_scale_up() {
    for delay_s in sample(8, (20..260).step_by(10)) {
        let mut bench = cluster(2, "cluster.size = 's-1vcpu-2gb'");
        let policy = bench.configure();
        policy.targets = [(Metric::Cpu, 60.0)].into();
        policy.mode = dropscale::policy::ScalingMode::UpOnly;
        policy.min = 1;
        bench.serve_for(MINUTE).await;
        let controller = bench.controller();
        // Only the service wants another droplet.
        bench.configure().min = 4;

        let tags = bench.watch_tags(&bench.spec.base_droplet);
        let command = async {
            sleep(MINUTE / 60 * delay_s).await;
            Box::pin(reboot("web001", controller, &bench)).await
        };
        let state = tokio::select! {
            state = command => state.unwrap(),
            () = Box::pin(bench.serve_for(MINUTE * 40)) => panic!("the reboot has not ended"),
        };
        assert!(state.outcome.as_ref().unwrap().is_done(), "after {delay_s}s: {state:?}");
        assert_eq!((bench.reboots(), bench.count()), (vec!["reboot"], 4));
        assert!(!tags.lock().unwrap().iter().any(|tag| tag.contains("wait")), "{tags:?}");
    }
}

#[derive(Debug, Clone, Copy)]
enum Job {
    Reboot,
    RebootAll,
    Rolling,
    Replace,
}

const SERIES: [Job; 3] = [Job::RebootAll, Job::Rolling, Job::Replace];
const JOBS: [Job; 4] = [Job::Reboot, Job::RebootAll, Job::Rolling, Job::Replace];

/// The machine that autoscales.
const SERVICE: &str = "bastion";

/// The command of a job, which has a new driver after its first wait.
struct Command<'a> {
    bench: &'a Bench,
    controller: Controller,
    said_at: Mutex<Vec<Instant>>,
}

impl<'a> Command<'a> {
    fn new(bench: &'a Bench) -> Self {
        Self { bench, controller: bench.controller(), said_at: Mutex::default() }
    }

    async fn wait_for_autoscaling(&mut self) -> Result<(), ReleaseError> {
        let say = |_: &Advice| self.said_at.lock().unwrap().push(Instant::now());
        let stop = CancellationToken::new();
        let mut driver = Driver::new(&mut self.controller, &say, Arc::new(|_| {}), stop);
        Box::pin(driver.evaluate_after_autoscaling()).await?;
        Ok(())
    }

    async fn run(&mut self, job: Job) -> Result<(), ReleaseError> {
        let members = self.bench.look().await.members;
        let clone = members.last().unwrap().droplet.clone();
        let mut batches = Vec::new();
        for member in members.iter().rev() {
            let run = Arc::new(|_| ready(true).boxed());
            batches.push(RollingTask { droplets: vec![member.droplet.id], run });
        }
        self.controller.shell = Arc::new(TaskShell(batches.clone()));
        let say = |_: &Advice| self.said_at.lock().unwrap().push(Instant::now());
        let stop = CancellationToken::new();
        let mut driver = Driver::new(&mut self.controller, &say, Arc::new(|_| {}), stop);

        let end = match job {
            Job::Reboot => {
                let origin = Origin::Command { required_count: None, shortfall: None };
                let change = Change::Reboot(clone.id, Graceful);
                Box::pin(driver.pursue(&Goal::Request(Operation { change, origin }))).await.0
            }
            Job::RebootAll => {
                let mut series = crate::support::driving::reboots();
                for member in members.iter().rev() {
                    series.add(member);
                }
                Box::pin(driver.run_series(&mut series, &|_| {})).await
            }
            Job::Rolling => {
                Box::pin(driver.run_series(&mut driving::commands(&batches), &|_| {})).await
            }
            Job::Replace => {
                let mut replacement = Replacement::new(clone, false);
                Box::pin(driver.replace_clone(&mut replacement, &|_| {})).await
            }
        };
        Ok(end?)
    }

    fn longest_silence(&self) -> Duration {
        let mut times = self.said_at.lock().unwrap().clone();
        times.push(Instant::now());
        times.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap()
    }
}

/// Keeps the cluster locked from this machine while `work` runs, for at most this many minutes.
async fn locked<T>(host: &str, minutes: u32, bench: &Bench, work: impl Future<Output = T>) -> T {
    let hold = async {
        hold_lock(host, minutes, bench).await;
        pending().await
    };
    tokio::select! {
        biased;
        result = hold => result,
        result = Box::pin(work) => result,
    }
}

async fn hold_lock(host: &str, minutes: u32, bench: &Bench) {
    for _ in 0..minutes {
        let now = bench.world.clock().now();
        if host == SERVICE {
            bench.tag_base(&ScalerHeartbeat::new(now, true, (1, 10), SERVICE).tag("web"));
        }
        let lock = Lock::new(now, Nonce::new(7)).with_host(host).tag("web");
        bench.tag_base(&lock);
        sleep(MINUTE).await;
        bench.world.with(|world| world.delete_tag(&lock).unwrap());
    }
}

/// Returns once the next operation has ended.
async fn after_next_step(bench: &Bench) {
    let is_locked = || {
        bench.by_hand("web-base", |world, id| {
            world.droplet(id).unwrap().tags.iter().any(|tag| tag.starts_with("dropscale:claim:"))
        })
    };
    for awaited in [true, false] {
        while is_locked() != awaited {
            sleep(Duration::from_millis(100)).await;
        }
    }
}

#[track_caller]
fn assert_gave_up(end: &Result<(), ReleaseError>, host: &str) {
    let Err(ReleaseError::Blocked(why)) = end else { panic!("{end:?}") };
    assert!(why.plain().contains("30m") && why.plain().contains(host), "{why:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_first_wait_ends_after_half_an_hour() {
    let bench = cluster(2, "");
    let mut command = Command::new(&bench);
    let started_at = Instant::now();
    let end = locked(SERVICE, 40, &bench, command.wait_for_autoscaling()).await;

    assert_gave_up(&end, SERVICE);
    assert_eq!(started_at.elapsed().as_secs() / 60, 30);
    assert!(command.longest_silence() < MINUTE * 6);
    assert_eq!(bench.mutations(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_job_that_loses_the_race_for_the_lock_only_waits_for_the_rest_of_that_time() {
    for job in sample(4, JOBS) {
        let bench = cluster(2, "");
        let droplets = bench.droplets();
        let mut command = Command::new(&bench);
        let started_at = Instant::now();
        locked(SERVICE, 20, &bench, command.wait_for_autoscaling()).await.unwrap();

        let time_to_confirm = MINUTE * 15;
        sleep(time_to_confirm).await;
        let end = locked(SERVICE, 40, &bench, command.run(job)).await;

        assert_gave_up(&end, SERVICE);
        assert_eq!(started_at.elapsed().as_secs() / 60, 30 + 15, "{job:?}");
        assert_eq!((bench.reboots().len(), bench.droplets()), (0, droplets), "{job:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_series_gives_up_if_the_cluster_stays_locked_after_a_step() {
    for job in sample(3, SERIES) {
        let bench = cluster(2, "");
        let mut command = Command::new(&bench);
        let person = async {
            after_next_step(&bench).await;
            hold_lock("laptop", 40, &bench).await;
        };
        let started_at = Instant::now();
        let end = tokio::select! {
            end = Box::pin(command.run(job)) => end,
            () = person => panic!("{job:?} still waits"),
        };

        assert_gave_up(&end, "laptop");
        assert!(started_at.elapsed() > MINUTE * 30, "{job:?}");
        assert!(command.longest_silence() < MINUTE * 6, "{job:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn each_step_of_a_series_has_its_own_half_hour_for_the_work_of_a_person() {
    for job in sample(3, SERIES) {
        let bench = cluster(2, "");
        let mut command = Command::new(&bench);
        let person = async {
            hold_lock("laptop", 20, &bench).await;
            after_next_step(&bench).await;
            hold_lock("laptop", 20, &bench).await;
        };
        let started_at = Instant::now();
        let timed = command.run(job).map(|end| (end, started_at.elapsed()));
        let ((), (end, time)) = tokio::join!(biased; person, Box::pin(timed));

        assert_eq!(end, Ok(()), "{job:?}");
        assert!(time > MINUTE * 40, "{job:?}");
    }
}
