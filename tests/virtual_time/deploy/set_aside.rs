//! Rollbacks and verdicts beside a clone that is off, outside the load balancer, and cannot be deleted.

use std::sync::Arc;
use std::time::Duration;

use dropscale::app::service::NotificationFeed;
use dropscale::cluster::Nonce;
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Selection};
use dropscale::simulator::{ApiError, LastingFault, World};
use dropscale::worker::{ClusterSetup, Setup, start};
use tokio::time::sleep;

use super::driver::{MINUTE, OLD, cluster};
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

impl Bench {
    fn refuse_deletion(&self, id: u64) {
        let fault = LastingFault::DeletionRefused(id, ApiError::unprocessable("It is locked."));
        self.world.with(|world| world.start_lasting_fault(fault));
    }

    async fn fail_to_remove(&self, index: usize) {
        let id = self.look().await.members[index].droplet.id;
        self.refuse_deletion(id.0);
        self.run(Change::Down(Selection::Droplets(vec![id]))).await;
        assert!(self.look().await.members[index].is_off());
    }

    /// The snapshot of each clone behind the load balancer.
    fn served_versions(&self) -> Vec<String> {
        self.world.with(|world| {
            let clones = world.balancers()[0].members.keys().skip(1);
            clones.map(|id| world.droplet_image(world.droplet(*id).unwrap()).name).collect()
        })
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_ends_and_the_clone_is_deleted_later() {
    for is_by_service in sample(2, [false, true]) {
        let mut bench = cluster(3, "");
        bench.configure().max = 5;
        bench.deploy("built").await.succeeds();
        bench.fail_to_remove(3).await;

        if is_by_service {
            bench.start("--undo").await;
            bench.serve().await;
        } else {
            bench.deploy("--undo").await.succeeds().says("still billed");
        }
        assert_eq!(bench.served_versions(), [OLD; 2]);

        bench.world.with(World::end_lasting_faults);
        bench.serve_until(|seen| seen.members.len() == 3).await;
        assert_eq!(bench.versions(), [OLD; 2]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_broken_canary_is_rejected_and_removed() {
    let bench = cluster(2, "");
    bench.start("bad").await;
    bench.run(Change::ReleaseStep).await;
    bench.fail_to_remove(2).await;
    bench.deploy("bad").await.fails();
    assert_eq!(bench.served_versions(), [OLD]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_replaces_no_further_clone_and_its_rollback_loses_none() {
    let bench = cluster(2, "");
    bench.refuse_deletion(bench.look().await.members[1].droplet.id.0);
    bench.start("built").await;
    bench.serve_for(MINUTE * 15).await;
    assert_eq!(bench.served_versions(), [OLD, "built"]);

    bench.deploy("--undo").await.succeeds();
    assert_eq!(bench.served_versions(), [OLD; 2]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_notification_says_rolled_back_while_the_version_serves() {
    let bench = cluster(2, "");
    bench.deploy("built").await.succeeds();
    bench.start("--undo").await;

    let cluster =
        ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto: false };
    let service = start(
        bench.cloud(3),
        Arc::new(Processes),
        Setup::new(vec![cluster], Arc::new(|| Nonce::new(99))),
    );
    sleep(Duration::from_secs(5)).await;
    let state = Arc::clone(&service.state.borrow());
    let sent = NotificationFeed::default().update(&state.clusters[0], bench.look().await.at);
    let text = format!("{sent:?}");
    assert!(text.contains("built is being rolled back to web-snapshot"), "{text}");
}
