//! The names of new clones. Each operation of a bench starts without memory, like another machine.

use std::collections::BTreeSet;
use std::time::Duration;

use dropscale::simulator::World;
use tokio::time::sleep;

use super::bench::Bench;
use crate::deploy::driver::cluster;

const HOUR: Duration = Duration::from_secs(3600);

#[tokio::test(start_paused = true)]
async fn a_number_returns_a_day_after_its_clone_was_removed() {
    let bench = Bench::new("cluster.clones = 2");
    bench.down().await;
    sleep(HOUR * 23).await;
    bench.up().await;
    assert_eq!(bench.names(), ["web001", "web003"]);

    sleep(HOUR).await;
    bench.up().await;
    assert_eq!(bench.names(), ["web001", "web002", "web003"]);
}

#[tokio::test(start_paused = true)]
async fn more_clones_than_a_record_names_keep_their_numbers() {
    let mut bench = cluster(1, "");
    bench.configure().max = 10;
    bench.up_by(5).await;
    bench.down_by(5).await;
    bench.up().await;
    assert_eq!(bench.names(), ["web001", "web007"]);
}

#[tokio::test(start_paused = true)]
async fn a_release_and_its_rollback_give_no_clone_the_name_of_another() {
    let bench = cluster(3, "");
    let mut names: BTreeSet<String> = bench.names().into_iter().collect();
    for request in ["a --extra", "--undo --extra"] {
        bench.deploy(request).await.succeeds();
        for name in bench.names() {
            assert!(names.insert(name.clone()), "{request}: {name} is among {names:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_running_process_avoids_the_name_of_a_clone_that_has_left_no_record() {
    let bench = cluster(2, "");
    let mut observer = bench.observer(&bench.cloud(1));
    observer.read().await.unwrap();
    bench.by_hand("web002", World::delete_by_hand);
    sleep(HOUR).await;
    assert_eq!(observer.read().await.unwrap().used_numbers, [1, 2].into());
    sleep(HOUR * 23).await;
    assert_eq!(observer.read().await.unwrap().used_numbers, [1].into());
}
