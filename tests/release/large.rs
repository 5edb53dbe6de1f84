//! Releases beside the worker: their story, and their requests with DigitalOcean's limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dropscale::cluster::{Metric, Nonce, Timing};
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::{Flaw, Scenario, SharedWorld, World};
use dropscale::worker::{ClusterSetup, Command, Handle, Setup, start};
use tokio::time::{Instant, sleep};

use super::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;

pub fn worker(bench: &Bench, auto: bool) -> Handle {
    let cluster = ClusterSetup { spec: Arc::clone(&bench.spec), policy: Arc::clone(&bench.policy), auto };
    let count = AtomicU64::new(1 << 32);
    start(
        bench.cloud(4),
        Setup::new(vec![cluster], Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)))),
    )
}

#[tokio::test(start_paused = true)]
async fn a_release_from_the_interface_has_one_start_and_one_end() {
    let bench = cluster(1, "");
    let handle = worker(&bench, false);
    for version in ["a", "bad"] {
        let operation = Operation::requested(Change::Deploy(bench.request(version).await));
        handle.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
        sleep(MINUTE * 20).await;
    }
    let story: Vec<String> =
        handle.state.borrow().clusters[0].events.iter().map(dropscale::worker::Event::text).collect();
    insta::assert_snapshot!(story.join("\n"));
}

/// Releases a version with the command, while the service reacts to a quarter more traffic. Returns a row for a table.
async fn release_beside_the_service(clones: u32, lag_s: u32) -> String {
    let text = format!(
        "description = 'large'\nhistory = '30m'\ncluster.clones = {clones}\nload_balancer.tag = 'web'\naccount.droplet_limit = 200\n\
         latency = {{ min = '100ms', max = '300ms' }}\nconsistency.lag = '{lag_s}s'\nworkload.base = {}.0",
        (clones + 1) * 55
    );
    let mut bench = Bench::new("");
    bench.world = SharedWorld::new(&Scenario::parse(&text, "large").unwrap(), 1, Arc::new(bench.clock)).unwrap();
    bench.world.with(World::keep_log);
    bench.world.with(|world| world.add_snapshot("a", Flaw::None));
    Arc::make_mut(&mut bench.spec).timing = Timing::default();
    let policy = bench.configure();
    (policy.min, policy.max, policy.targets) = (clones as usize, 200, [(Metric::Cpu, 60.0)].into());
    let _service = worker(&bench, true);
    sleep(MINUTE * 60).await;
    let (started, before) = (Instant::now(), bench.calls());
    let grow = async {
        sleep(MINUTE * (clones / 5)).await;
        bench.world.with(|world| world.scale_load(1.25));
    };
    tokio::join!(bench.deploy("a"), grow).0.succeeds();
    let versions = bench.versions();
    assert!(versions.len() > clones as usize && versions.iter().all(|version| version == "a"), "{versions:?}");
    let times: Vec<i64> = bench.world.with(|world| world.log().iter().map(|call| call.at_ms).collect());
    let most = |ms: i64| {
        (before..times.len()).map(|i| i + 1 - times.partition_point(|at| *at <= times[i] - ms)).max().unwrap()
    };
    let (minute, hour) = (most(60_000), most(3_600_000));
    let row = format!(
        "| {clones} | {lag_s} s | {} min | {} | {minute} | {hour} |",
        started.elapsed().as_secs() / 60,
        times.len() - before
    );
    assert!(minute <= 250 && hour <= 5000 && started.elapsed() <= MINUTE * (135 + 2 * lag_s), "{row}");
    row
}

/// `cargo test --test main -- --nocapture fits_the_request_limits`
#[tokio::test(start_paused = true)]
async fn a_release_fits_the_request_limits_while_scaling_goes_on() {
    println!("| clones | lag | time | requests | busiest minute | busiest hour |");
    for clones in [10, 100] {
        println!("{}", release_beside_the_service(clones, 0).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_fits_the_request_limits_of_an_api_that_answers_late() {
    println!("{}", release_beside_the_service(100, 60).await);
}
