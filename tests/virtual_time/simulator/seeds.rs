//! What a seed determines.

use dropscale::cloud::Cloud;

use crate::scaling::bench::Bench;

/// Returns which of ten new droplets have a server that fails, if each is created after this many
/// requests.
async fn failing_servers(seed: u64, requests: usize) -> Vec<bool> {
    let settings = "boot.sick = 0.5\nconsistency = { lag = '1s', late_share = 0.5 }";
    let bench = Bench::seeded(settings, seed);
    let mut failing = Vec::new();
    for number in 0..10 {
        for _ in 0..requests {
            bench.cloud(1).droplets("web").await.unwrap();
        }
        let name = format!("other{number}");
        bench.make(&name, &[]);
        failing.push(bench.by_hand(&name, |world, id| world.droplet(id).unwrap().unhealthy));
    }
    failing
}

#[tokio::test(start_paused = true)]
async fn further_requests_do_not_change_the_droplets_of_a_seed() {
    let failing = failing_servers(1, 0).await;
    assert_eq!(failing_servers(1, 3).await, failing);
    assert_ne!(failing_servers(2, 0).await, failing);
}
