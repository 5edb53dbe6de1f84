//! Reads that show an earlier state of the account.

use std::collections::BTreeSet;
use std::time::Duration;

use dropscale::cloud::{ActionId, Cloud};
use dropscale::cluster::DropletId;
use tokio::time::sleep;

use crate::scaling::bench::Bench;

const KINDS: [&str; 5] = ["by_id", "lists", "tags", "actions", "load_balancers"];

/// Makes a change for each kind of read.
async fn change(bench: &Bench) -> (DropletId, ActionId) {
    let (cloud, id) = (bench.cloud(1), DropletId(bench.by_hand("web001", |_, id| id)));
    sleep(Duration::from_secs(60)).await;
    cloud.add_tag("new", id).await.unwrap();
    cloud.detach(&cloud.load_balancers().await.unwrap()[0].id, &[id]).await.unwrap();
    (id, cloud.shut_down(id).await.unwrap().unwrap())
}

/// Returns the kinds of reads that do not show that change.
async fn late_kinds(bench: &Bench, (id, action): (DropletId, ActionId)) -> Vec<&'static str> {
    let cloud = bench.cloud(1);
    let are_late = [
        !cloud.droplet(id).await.unwrap().has_tag("new"),
        cloud.droplets("new").await.unwrap().is_empty(),
        cloud.count_tagged("new").await.unwrap() == 0,
        cloud.action(id, action).await.is_err_and(|error| error.is_not_found()),
        cloud.load_balancers().await.unwrap()[0].has(id),
    ];
    KINDS.into_iter().zip(are_late).filter(|(_, is_late)| *is_late).map(|(kind, _)| kind).collect()
}

#[tokio::test(start_paused = true)]
async fn each_kind_of_read_can_be_late() {
    for (reads, late) in
        KINDS.map(|kind| (kind, vec![kind])).into_iter().chain([("all", KINDS.to_vec())])
    {
        let bench = Bench::new(&format!("consistency = {{ lag = '10s', late_reads = '{reads}' }}"));
        let change = change(&bench).await;
        sleep(Duration::from_millis(9999)).await;
        assert_eq!(late_kinds(&bench, change).await, late);
        sleep(Duration::from_millis(1)).await;
        assert_eq!(late_kinds(&bench, change).await, [""; 0], "{reads}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_can_be_older_than_the_one_before() {
    let bench = Bench::new("consistency = { lag = '10s', late_share = 0.5 }");
    let change = change(&bench).await;
    let mut older = BTreeSet::new();
    for _ in 0..50 {
        let (first, second) = (late_kinds(&bench, change).await, late_kinds(&bench, change).await);
        older.extend(second.into_iter().filter(|kind| !first.contains(kind)));
    }
    assert_eq!(older, KINDS.into());
}
