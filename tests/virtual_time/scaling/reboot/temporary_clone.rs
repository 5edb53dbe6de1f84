//! The clone that keeps the minimum during a series is only removed if the cluster can do without it.

use std::sync::Arc;

use dropscale::cluster::PROTECT_TAG;
use dropscale::simulator::World;
use dropscale::worker::Driver;
use dropscale::worker::series::TemporaryClone;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::room::busy_cluster;
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;

/// What happens to the cluster during a series.
type Event = fn(&Bench);

/// Adds web002 beside a clone that serves alone, and tries to remove it once something has happened.
async fn add_and_remove(meanwhile: impl AsyncFnOnce(&Bench)) -> (Bench, TemporaryClone) {
    let bench = busy_cluster(2, 20.0, "").await;
    bench.tag_base("dropscale-retired");
    bench.by_hand("web-base", World::detach_by_hand);

    let mut controller = bench.controller();
    let mut driver =
        Driver::new(&mut controller, &|_| {}, Arc::new(|_| {}), CancellationToken::new());
    let mut clone = None;
    Box::pin(driver.add_temporary_clone(&mut clone)).await.unwrap();
    let mut clone = clone.unwrap();
    assert!(clone.describe().plain().contains("web002 stays as an ordinary clone"));

    Box::pin(meanwhile(&bench)).await;
    sleep(MINUTE * 8).await;
    driver.remove_temporary_clone(&mut clone, &|_| {}).await;
    (bench, clone)
}

#[tokio::test(start_paused = true)]
async fn it_is_removed_although_another_clone_is_newer() {
    let (bench, clone) = add_and_remove(async |bench| drop(bench.up().await)).await;
    assert_eq!(clone.describe().plain(), "The temporary clone web002 was removed");
    assert_eq!(bench.names(), ["web001", "web003"]);
}

#[tokio::test(start_paused = true)]
async fn a_later_clone_with_its_name_stays() {
    let (bench, _) = add_and_remove(async |bench| {
        bench.down().await;
        bench.make_clone("web002", &[]);
    })
    .await;
    assert_eq!(bench.names(), ["web001", "web002"]);
}

#[tokio::test(start_paused = true)]
async fn it_stays_if_it_is_needed_or_protected() {
    let events: [(Event, &str); 3] = [
        (|bench| bench.set_cpu(2, 80.0), "too busy"),
        (|bench| bench.by_hand("web001", |world, id| world.set_unhealthy(id, true)), ""),
        (
            |bench| {
                bench.by_hand("web002", |world, id| {
                    world.create_tag(PROTECT_TAG).and(world.tag_droplet(PROTECT_TAG, id)).unwrap();
                });
            },
            "protected",
        ),
    ];
    for (event, why) in events {
        let (bench, clone) = add_and_remove(async |bench| event(bench)).await;
        let fate = clone.describe().plain();
        assert!(fate.contains("web002 was not removed: ") && fate.contains(why), "{fate}");
        assert!(fate.ends_with(&format!("`dropscale down {}`", clone.id)), "{fate}");
        assert_eq!(bench.names(), ["web001", "web002"]);
    }
}
