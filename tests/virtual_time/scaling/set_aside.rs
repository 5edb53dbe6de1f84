//! The interface without autoscaling and `deploy`, beside a clone that is set aside.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dropscale::cloud::Clock;
use dropscale::cluster::Nonce;
use dropscale::scaling::Change;
use dropscale::simulator::{ApiError, LastingFault, RequestKind, World};
use dropscale::worker::{ClusterSetup, Command, Setup};
use tokio::time::sleep;

use super::bench::{Bench, by_hand};
use crate::deploy::driver::{MINUTE, cluster};
use crate::support::driving;

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failed_removal_is_finished_once_a_person_has_scaled() {
    let bench = Bench::new("");
    bench.by_hand("web001", |world, id| {
        world.start_lasting_fault(LastingFault::DeletionRefused(id, ApiError::new(500, "Error")));
    });
    bench.down().await;

    let spec = Arc::clone(&bench.spec);
    let cluster = ClusterSetup { spec, policy: Arc::clone(&bench.policy), auto: false };
    let counter = AtomicU64::new(1000);
    let nonces = Arc::new(move || Nonce::new(counter.fetch_add(1, Ordering::Relaxed)));
    let handle = driving::start(bench.cloud(1), Setup::new(vec![cluster], nonces));
    let up = Command::Run { cluster: 0, operation: by_hand(Change::Up(1)) };
    sleep(MINUTE).await;
    handle.commands.send(up.clone()).await.unwrap();
    sleep(MINUTE * 6).await;

    bench.world.with(World::end_lasting_faults);
    sleep(MINUTE * 3).await;
    assert_eq!(bench.names(), ["web001", "web002"], "watching changes nothing");

    handle.commands.send(up).await.unwrap();
    sleep(MINUTE * 6).await;
    assert_eq!(bench.names(), ["web002", "web003"]);
}

const RETRY: &str = "Resuming an earlier operation";

/// Returns a cluster whose release has just started, and whose tags can no longer be deleted.
async fn release_with_lasting_locks() -> Bench {
    let bench = cluster(1, "");
    bench.start("a").await;
    let fault = LastingFault::Error(RequestKind::DeleteTag, ApiError::new(500, "Error"));
    bench.world.with(|world| world.start_lasting_fault(fault));
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn while_locks_stay_deploy_leaves_the_retries_to_a_service_even_if_that_has_died() {
    let bench = release_with_lasting_locks().await;
    bench.tag_base(&format!("dropscale-seen:web:{}:on:1:4:server", bench.clock.now().as_second()));
    let story = bench.deploy("a").await.says("only autoscaling retries it");
    assert!(story.result.is_err() && !story.said.contains(RETRY), "{story:?}");

    bench.world.with(World::end_lasting_faults);
    assert!(bench.look().await.scaled_by().is_some());
    bench.deploy("a").await.says(RETRY).succeeds();
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn without_a_service_deploy_retries_although_its_locks_stay() {
    let bench = release_with_lasting_locks().await;
    bench.deploy_until("a", sleep(MINUTE * 20)).await.says(RETRY);
}
