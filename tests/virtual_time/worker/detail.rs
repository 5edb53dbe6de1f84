//! The details of the droplet that a user looks at.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::DropletId;
use dropscale::simulator::ApiFault;
use dropscale::worker::{ClusterState, Command, DropletDetail, Quantity};
use jiff::Timestamp;
use tokio::time::{sleep, timeout};

use super::{Stage, count, is_task_crash};

#[tokio::test(start_paused = true)]
async fn details_are_fetched_for_the_inspected_droplet() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    stage.send(Command::Inspect { cluster: 0, droplet: Some(base) }).await;
    let detail = stage.until("fetched", |c| c.detail.is_some()).await.detail.unwrap();
    assert_eq!((detail.droplet, detail.problems.len()), (base, 0), "{:?}", detail.problems);
    let memory = detail.series.iter().find(|group| group.quantity == Quantity::Memory).unwrap();
    let total =
        memory.all.iter().find(|one| one.labels.values().any(|label| label == "total")).unwrap();
    let value = memory.unit.format(total.samples[0].value);
    assert_eq!(value, "1042 MB", "97% of 1 GB as it is sold, in the unit of the metrics");
    let disk = &detail.file_systems()[0];
    assert_eq!(
        (disk.path.as_str(), disk.used, disk.size),
        ("/", 7.5, 25.0),
        "in GB as they are sold"
    );
    stage.world.with(|world| world.set_outage(true));
    let other = DropletId(1);
    stage.send(Command::Inspect { cluster: 0, droplet: Some(other) }).await;
    let failed =
        stage.until("tried", |c| c.detail.as_ref().is_some_and(|d| d.droplet == other)).await;
    let problems = &failed.detail.unwrap().problems;
    assert!(
        problems.len() == 1 && problems[0].starts_with("Cannot read cached memory, disk size … "),
        "{problems:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn details_are_updated_again_after_a_crash() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    stage.send(Command::Inspect { cluster: 0, droplet: Some(base) }).await;
    let first = stage.until("fetched", |c| c.detail.is_some()).await.detail.unwrap();
    let mut is_first = true;
    stage.world.with(|world| {
        world.inject(move |_| {
            assert!(!std::mem::take(&mut is_first), "a crash on purpose");
            ApiFault::None
        });
    });
    stage.until("reported", |c| count(c, is_task_crash) == 1).await;
    let is_newer = |c: &ClusterState| {
        c.detail.as_ref().is_some_and(|detail| detail.actions_at > first.actions_at)
    };
    stage.until("fetched again", is_newer).await;
}

#[tokio::test(start_paused = true)]
async fn details_follow_the_range() {
    let mut stage = Stage::with(|setup| {
        let spec = Arc::make_mut(&mut setup.clusters[0].spec);
        spec.timing.metrics_step = Duration::from_secs(120);
    });
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    stage.send(Command::Inspect { cluster: 0, droplet: Some(base) }).await;
    let is_of = |c: &ClusterState, range| {
        c.detail.as_ref().is_some_and(|d| {
            !d.series.is_empty() && d.series.iter().all(|group| group.range == range)
        })
    };
    let range = Duration::from_secs(240);
    stage.until("fetched", |c| is_of(c, Duration::from_secs(3600))).await;
    stage.send(Command::Range { cluster: 0, range }).await;
    timeout(Duration::from_secs(11), stage.until("of that range", |c| is_of(c, range)))
        .await
        .unwrap();
}

/// Returns each time at which the actions were fetched during this period.
async fn readings(stage: &mut Stage, within: Duration) -> Vec<Timestamp> {
    let mut read = Vec::new();
    let end = tokio::time::Instant::now() + within;
    while tokio::time::Instant::now() < end {
        let at = stage.cluster().detail.and_then(|detail| detail.actions_at);
        read.extend(at.filter(|at| read.last() != Some(at)));
        sleep(Duration::from_millis(500)).await;
    }
    read
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn details_are_updated_while_a_droplet_is_inspected() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    let inspect = |droplet| Command::Inspect { cluster: 0, droplet };
    stage.send(inspect(Some(base))).await;
    let read = readings(&mut stage, Duration::from_secs(65)).await;
    assert_eq!(read.len(), 7, "once, and then every 10 s: {read:?}");
    stage.send(inspect(None)).await;
    assert_eq!(readings(&mut stage, Duration::from_secs(65)).await.len(), 1, "no longer updated");
    stage.send(inspect(Some(base))).await;
    assert_eq!(readings(&mut stage, Duration::from_secs(5)).await.len(), 2, "it was old");
    stage.send(inspect(None)).await;
    stage.send(inspect(Some(base))).await;
    assert_eq!(readings(&mut stage, Duration::from_secs(3)).await.len(), 1, "they are still fresh");
}

#[tokio::test(start_paused = true)]
async fn details_that_cannot_be_updated_are_kept() {
    let mut stage = Stage::new(false);
    stage.until("refreshed", |c| c.observation().is_some()).await;
    let base = DropletId(stage.droplets()[0]);
    stage.send(Command::Inspect { cluster: 0, droplet: Some(base) }).await;
    let first = stage.until("fetched", |c| c.detail.is_some()).await.detail.unwrap();
    stage.world.with(|world| {
        world.inject(|call| {
            if call.path.contains("MemoryFree") { ApiFault::ConnectionLost } else { ApiFault::None }
        });
    });
    let part = stage
        .until("failed in part", |c| c.detail.as_ref().is_some_and(|d| !d.problems.is_empty()))
        .await;
    let part = part.detail.unwrap();
    assert!(
        part.problems.len() == 1 && part.problems[0].starts_with("Cannot read unused memory: "),
        "{:?}",
        part.problems
    );
    let newest = |detail: &DropletDetail, kind: &str| {
        let memory = detail.series.iter().find(|group| group.quantity == Quantity::Memory).unwrap();
        let one =
            memory.all.iter().find(|one| one.labels.values().any(|label| label == kind)).unwrap();
        one.samples.last().unwrap().at
    };
    assert_eq!(newest(&part, "unused"), newest(&first, "unused"), "as old as it was");
    assert!(newest(&part, "total") > newest(&first, "total"));
    stage.world.with(|world| {
        world.clear_injection();
        world.set_outage(true);
    });
    let failed = stage
        .until("failed", |c| c.detail.as_ref().is_some_and(|d| d.problems[0].contains("disk size")))
        .await;
    let failed = failed.detail.unwrap();
    assert_eq!((failed.actions_at, failed.series.len()), (part.actions_at, part.series.len()));
    assert!(failed.actions_at > first.actions_at);
    stage.world.with(|world| world.set_outage(false));
    stage
        .until("updated again", |c| c.detail.as_ref().is_some_and(|d| d.problems.is_empty()))
        .await;
}
