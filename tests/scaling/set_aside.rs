//! A control loop without autoscaling, as in the interface, beside a clone that is set aside.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use dropscale::cluster::Nonce;
use dropscale::scaling::Change;
use dropscale::simulator::{ApiError, LastingFault, World};
use dropscale::worker::{ClusterSetup, Command, Setup};
use tokio::time::sleep;

use super::bench::{Bench, by_hand};
use crate::driving;
use crate::release::driver::MINUTE;

#[tokio::test(start_paused = true)]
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
