//! A release only writes while it has the lock, and while that lock is closed.

use std::hash::Hasher;

use dropscale::cloud::Clock;
use dropscale::scaling::Change;
use dropscale::simulator::{Call, Flaw};

use super::driver::cluster;
use crate::scaling::bench::Bench;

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
        let bench = cluster(1, "");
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
