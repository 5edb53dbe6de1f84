//! Which snapshots have a place in `release.keep_snapshots`.

use std::hash::Hasher;

use dropscale::cluster::ReleaseRecord;
use dropscale::policy::SnapshotRetention;
use dropscale::simulator::Flaw;
use std::sync::Arc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;
use crate::support::sample::sample;

impl Bench {
    /// Adds snapshots as `deploy` takes them.
    async fn take(&self, names: &[&str]) {
        let base = self.look().await.base.unwrap();
        for name in names {
            let mut checksum = fnv::FnvHasher::default();
            checksum.write(name.as_bytes());
            self.world.with(|world| {
                let id = world.add_snapshot(name, Flaw::None);
                let proof =
                    format!("dropscale-snapshot:web:{base}:{id}:{:016x}", checksum.finish());
                world.create_tag(&proof).unwrap();
            });
            sleep(MINUTE).await;
        }
    }

    async fn take_and_release(&self, names: &[&str]) {
        for name in names {
            self.take(&[name]).await;
            self.deploy(name).await.succeeds();
        }
    }

    fn reload_retention(&self, keep: Option<usize>, configured: &[&str]) {
        let configured = configured.iter().map(ToString::to_string).collect();
        self.reload(|_, policy| policy.snapshots = SnapshotRetention { keep, configured });
    }

    /// Releases a new snapshot, and returns the names of those that this has deleted.
    async fn deleted_by_release(&self, keep: usize) -> Vec<String> {
        self.reload_retention(Some(keep), &[]);
        self.take(&["new"]).await;

        let before = self.look().await;
        let deployment = self.request("new").await;
        let mut controller = self.controller();
        let confirmed = controller.plan_deletions(&deployment, &before).await;
        let release =
            controller.release(&confirmed, &|_| {}, Arc::new(|_| {}), CancellationToken::new());
        Box::pin(release).await.result.unwrap();

        let after = self.look().await;
        let deleted = before.snapshots.iter().filter(|image| !after.snapshots.contains(image));
        deleted.map(|image| image.name.clone()).collect()
    }

    fn delete_record_of(&self, name: &str) {
        let image = self.image(name);
        self.world.with(|world| {
            let is_its_record = |tag: &&str| {
                ReleaseRecord::parse("web", tag).is_some_and(|record| record.version.image == image)
            };
            let tag = world.tags().into_iter().map(|(tag, _)| tag).find(is_its_record);
            let tag = tag.unwrap().to_owned();
            world.delete_tag(&tag).unwrap();
        });
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn of_the_snapshots_of_interrupted_deploys_only_the_newest_has_a_place() {
    let bench = cluster(1, "");
    bench.take_and_release(&["good1", "good2", "good3"]).await;
    bench.take(&["untried1", "untried2", "untried3"]).await;
    assert_eq!(bench.deleted_by_release(4).await, ["good1", "untried1", "untried2"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_snapshot_that_is_older_than_the_records_keeps_its_place() {
    let bench = cluster(1, "");
    bench.take(&["early1", "early2", "early3"]).await;
    bench.take_and_release(&["good"]).await;
    assert_eq!(bench.deleted_by_release(4).await, ["early1"]);
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_whose_record_is_missing_keeps_its_place() {
    for missing in sample(2, ["good1", "good2"]) {
        let bench = cluster(1, "");
        bench.take_and_release(&["good1", "good2", "good3", "good4"]).await;
        bench.take(&["untried1", "untried2"]).await;
        bench.delete_record_of(missing);
        assert_eq!(bench.deleted_by_release(10).await, ["untried1"], "{missing}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_reload_during_a_release_can_save_a_snapshot() {
    let cases: [(_, &[&str], &[&str]); 3] =
        [(None, &[], &[]), (Some(3), &[], &["early1"]), (Some(2), &["early1"], &["early2"])];
    for (keep, configured, expected) in cases {
        let bench = cluster(1, "");
        bench.take(&["early1", "early2", "early3"]).await;
        let reload = async {
            while bench.count() < 3 {
                sleep(MINUTE / 60).await;
            }
            bench.reload_retention(keep, configured);
        };

        let (deleted, ()) = tokio::join!(bench.deleted_by_release(2), reload);

        assert_eq!(deleted, expected, "{keep:?} {configured:?}");
    }
}
