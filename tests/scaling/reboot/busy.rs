//! The command for a single reboot waits for autoscaling, even if that has started after its plan.

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::{DropletId, Lock, Metric, Nonce, Presence};
use dropscale::scaling::{Change, OperationState, Outcome};
use dropscale::worker::Controller;
use tokio::time::{Instant, sleep};

use crate::driving::Drive;
use crate::release::driver::{MINUTE, cluster};
use crate::sample::sample;
use crate::scaling::bench::Bench;

async fn reboot(name: &str, mut controller: Controller, bench: &Bench) -> Option<OperationState> {
    let id = bench.by_hand(name, |_, id| DropletId(id));
    controller.request(Change::Reboot(id, Graceful)).await
}

#[tokio::test(start_paused = true)]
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

#[tokio::test(start_paused = true)]
async fn the_wait_ends_after_half_an_hour() {
    let bench = cluster(2, "");
    let hold_lock = async {
        loop {
            let now = bench.world.clock().now();
            bench.tag_base(&Presence::new(now, true, (1, 10), "bastion").tag("web"));
            bench.tag_base(&Lock::new(now, Nonce::new(7)).with_host("bastion").tag("web"));
            sleep(MINUTE * 4).await;
        }
    };

    let started_at = Instant::now();
    let state = tokio::select! {
        biased;
        () = hold_lock => unreachable!(),
        state = Box::pin(reboot("web001", bench.controller(), &bench)) => state,
    };
    assert!(!matches!(state.and_then(|it| it.outcome), Some(Outcome::Done(_))));
    assert_eq!(started_at.elapsed().as_secs() / 60, 30);
    assert_eq!(bench.mutations(), [""; 0]);
}
