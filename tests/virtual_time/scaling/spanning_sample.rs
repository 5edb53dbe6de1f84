//! A sample during which the number of droplets has changed.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Metric;
use tokio::time::sleep;

use super::bench::Bench;
use crate::support::sample::sample;

const STEP: Duration = Duration::from_secs(120);

/// Keeps four droplets at 84%.
const LOAD_FACTOR: f64 = 8.2;

/// Returns a cluster with a target of 60%, this many seconds into a step.
async fn cluster(clones: u32, offset_s: u64) -> Bench {
    let mut bench = Bench::new(&format!(
        "history = '0s'\ncluster.clones = {clones}\nmetrics = {{ step = '120s', lag = '30s' \
         }}\nboot.ready_after = '60s'"
    ));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = STEP;
    let policy = Arc::make_mut(&mut bench.policy);
    policy.max = 12;
    policy.metrics_step = STEP;
    policy.targets = [(Metric::Cpu, 60.0)].into();
    policy.scale_up.clear();
    policy.scale_down.clear();

    bench.world.with(|world| world.set_load_factor(LOAD_FACTOR));
    sleep(STEP * 6 + Duration::from_secs(offset_s)).await;
    bench
}

/// Returns the measured work of each step as a multiple of the true one, which grows by a factor
/// at a certain time.
async fn measured_shares(bench: &Bench, growth: f64, grows_at_ms: i64) -> Vec<f64> {
    sleep(STEP * 2).await;
    let observation = bench.controller().evaluate().await.unwrap().observation;

    let mut shares = Vec::new();
    for sample in &observation.history[2..] {
        let grown_part =
            ((sample.at.as_millisecond() - grows_at_ms) as f64 / 120_000.0).clamp(0.0, 1.0);
        let requests = 40.0 * LOAD_FACTOR * (1.0 + (growth - 1.0) * grown_part);
        // A request per second takes 1% of a droplet, which uses 2% when it is idle.
        shares.push(
            sample.values[&Metric::Cpu].value * sample.serving / (requests + 2.0 * sample.serving),
        );
    }
    assert!(shares.len() > 4);
    shares
}

fn offsets_s() -> impl IntoIterator<Item = u64> {
    sample(3, (0..12).map(|index| index * 10))
}

#[tokio::test(start_paused = true)]
async fn four_droplets_at_84_percent_become_six_and_no_more() {
    let mut wrong = Vec::new();
    for offset_s in offsets_s() {
        let bench = cluster(3, offset_s).await;
        bench.up_by(2).await;
        for _ in 0..5 {
            let decision = bench.controller().evaluate().await.unwrap().decision;
            if decision.desired != 6 {
                wrong.push(format!("{offset_s}s: {decision}"));
                break;
            }
            sleep(STEP / 2).await;
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(start_paused = true)]
async fn a_removal_does_not_look_like_more_work() {
    for offset_s in offsets_s() {
        let bench = cluster(6, offset_s).await;
        bench.down().await;
        let shares = measured_shares(&bench, 1.0, 0).await;
        assert!(
            shares.iter().all(|share| (0.97..1.03).contains(share)),
            "{offset_s}s: {shares:.3?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_surge_during_an_addition_shows_in_the_same_sample() {
    for offset_s in offsets_s() {
        let bench = cluster(5, offset_s).await;
        let surge_at_ms = bench.world.with(|world| world.now_ms());
        bench.world.with(|world| world.set_load_factor(LOAD_FACTOR * 1.4));
        bench.up_by(2).await;
        let shares = measured_shares(&bench, 1.4, surge_at_ms).await;
        assert!(shares.iter().all(|share| *share > 0.97), "{offset_s}s: {shares:.3?}");
    }
}
