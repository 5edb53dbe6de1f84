//! A release only writes while it has the lock, and while that lock is closed.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::Hasher;
use std::sync::{Arc, Mutex};

use dropscale::cloud::Clock;
use dropscale::cluster::{DropletId, Lock};
use dropscale::scaling::{Change, Outcome};
use dropscale::simulator::{ApiError, ApiFault, Call, Flaw, World};

use super::driver::cluster;
use crate::scaling::bench::{Bench, LATENCY};

fn has_tag(bench: &Bench, start: &str) -> bool {
    bench.world.with(|world| world.tags().iter().any(|(tag, _)| tag.starts_with(start)))
}

/// Adds a snapshot whose `deploy` was interrupted, so that it has a request tag but no proof.
fn add_requested_snapshot(bench: &Bench, name: &str) {
    let base = bench.by_hand("web-base", |_, id| id);
    let now = bench.clock.now().as_second();
    let mut checksum = fnv::FnvHasher::default();
    checksum.write(name.as_bytes());
    bench.tag_base(&format!("dropscale-taking:web:{base}:{now}:{:016x}", checksum.finish()));
    bench.world.with(|world| world.add_snapshot(name, Flaw::None));
}

#[tokio::test(start_paused = true)]
async fn the_proof_of_a_snapshot_is_only_written_with_the_lock() {
    for is_lock_lost in [false, true] {
        let bench = cluster(1, LATENCY);
        add_requested_snapshot(&bench, "new");
        let deploy = bench.run(Change::Deploy(bench.request("new").await));

        if is_lock_lost {
            let writes_release = |call: &Call| {
                call.method == "POST" && call.path.starts_with("/v2/tags/dropscale-release:")
            };
            bench.lose_lock_during(writes_release, deploy).await;
        } else {
            deploy.await;
        }

        assert_eq!(has_tag(&bench, "dropscale-snapshot:"), !is_lock_lost);
        assert_eq!(has_tag(&bench, "dropscale-taking:"), is_lock_lost);
    }
}

fn unpairs(call: &Call) -> bool {
    call.method == "DELETE" && call.path.starts_with("/v2/tags/dropscale-replaces:")
}

/// Returns true if the base droplet has the reservation that opens a lock, and no second lock.
fn is_lock_open(world: &World) -> bool {
    let base = world.droplets().find(|droplet| droplet.name == "web-base").unwrap();
    let locks = base.tags.iter().filter_map(|tag| Lock::parse("web", tag));
    let holders: BTreeSet<String> = locks.map(|lock| lock.nonce.to_string()).collect();
    holders.len() == 1 && base.tags.iter().any(|tag| tag.starts_with("dropscale-series:"))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_lock_stays_closed_until_a_replaced_clone_is_unpaired() {
    let mut bench = cluster(6, "account.droplet_limit = 20");
    bench.configure().max = 14;
    let open_at_unpairing = Arc::new(Mutex::new(Vec::new()));
    let noted = Arc::clone(&open_at_unpairing);
    let slow_shutdowns = ["web002", "web004", "web006"]
        .map(|name| bench.by_hand(name, |_, id| format!("/v2/droplets/{id}/actions")));

    // Every other clone waits two minutes for its shutdown, while the rest retry their unpairing.
    let mut attempts = BTreeMap::<String, u32>::new();
    bench.world.with(|world| {
        world.inject(move |call| {
            let is_slow_shutdown = call.method == "POST" && slow_shutdowns.contains(&call.path);
            if !is_slow_shutdown && !unpairs(call) {
                return ApiFault::None;
            }
            let attempt = attempts.entry(call.path.clone()).or_default();
            *attempt += 1;
            match *attempt {
                1 => ApiFault::Error(ApiError::new(500, "not now")),
                _ if is_slow_shutdown => ApiFault::Error(ApiError::pending_event(false)),
                _ => ApiFault::None,
            }
        });
        world.before_each_call(move |call, world| {
            if unpairs(call) {
                noted.lock().unwrap().push(is_lock_open(world));
            }
        });
    });

    bench.deploy("a").await.succeeds();

    assert_eq!(*open_at_unpairing.lock().unwrap(), [false; 12]);
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_recorded_although_its_clone_cannot_be_unpaired() {
    let bench = cluster(1, "");
    let old = DropletId(bench.by_hand("web001", |_, id| id));
    let refusal = ApiFault::Error(ApiError::new(403, "not allowed"));
    bench.world.with(|world| {
        world.inject(move |call| if unpairs(call) { refusal.clone() } else { ApiFault::None });
    });

    bench.start("a").await;
    let steps = bench.serve_until(|seen| seen.member(old).is_none()).await;

    let removal = steps.iter().find(|step| step.droplet() == Some(old)).unwrap();
    assert!(matches!(removal.outcome, Some(Outcome::Failed(_))), "{removal:#?}");
    assert!(removal.clones[0].outcome.as_ref().is_some_and(Outcome::is_done), "{removal:#?}");
}
