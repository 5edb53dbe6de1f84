//! The log of the cluster, which every machine can read.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::{Metric, ScalingRecord, Timing};
use dropscale::simulator::ApiFault;

use super::bench::Bench;
use crate::support::driving::Drive;

fn log(bench: &Bench) -> Vec<String> {
    let entries = bench.world.with(|world| {
        ScalingRecord::parse_all("web", world.tags().into_iter().map(|(tag, _)| tag))
    });
    entries.iter().map(|entry| format!("{} → {}: {}", entry.from, entry.to, entry.reason)).collect()
}

#[tokio::test(start_paused = true)]
async fn each_scaling_is_logged_once_and_outlives_its_droplets() {
    let bench = Bench::new("");
    bench.up_by(2).await;
    bench.settle().await;
    bench.down_by(2).await;
    bench.settle().await;
    let before = bench.count();
    assert_eq!(
        log(&bench),
        [
            format!("{before} → {}: requested by hand", before + 2),
            format!("{} → {before}: requested by hand", before + 2)
        ]
    );
}

#[tokio::test(start_paused = true)]
async fn an_operation_that_changed_nothing_is_not_logged() {
    let bench = Bench::new("");
    bench.world.with(|world| {
        world.inject(|call| match (call.method, &*call.path) {
            ("POST", "/v2/droplets") => {
                ApiFault::Error(dropscale::simulator::ApiError::unprocessable("no"))
            }
            _ => ApiFault::None,
        });
    });
    bench.up().await;
    assert_eq!(log(&bench), [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn the_reason_of_autoscaling_is_logged() {
    let mut bench = Bench::new("");
    Arc::make_mut(&mut bench.policy).min = 3;
    let mut controller = bench.controller();
    let evaluation = controller.evaluate().await.unwrap();
    controller.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await.unwrap();
    assert_eq!(log(&bench), ["2 → 3: below the minimum"]);
}

mod measurements {
    use super::*;

    /// Prints what two machines that scale a cluster for a day send to DigitalOcean, and what a new one
    /// can say afterwards:
    /// `cargo test --test virtual_time -- --ignored --nocapture what_a_day_costs`
    #[tokio::test(start_paused = true)]
    #[ignore = "a measurement"]
    async fn what_a_day_costs() {
        println!(
            "| cluster | requests an hour | changes an hour | tags at the end |\n|---|---|---|---|"
        );
        for (name, factors) in [("idle", [1.0, 1.0]), ("busy", [1.0, 4.0])] {
            let mut bench = Bench::new("account = { droplet_limit = 200 }");
            Arc::make_mut(&mut bench.spec).timing = Timing::default();
            let policy = Arc::make_mut(&mut bench.policy);
            (policy.max, policy.targets) = (12, [(Metric::Cpu, 60.0)].into());
            (policy.scale_up, policy.scale_down) = ([].into(), [].into());
            let mut machines = [bench.controller(), bench.controller()];
            for minute in 0..24 * 60 {
                bench.world.with(|world| world.set_load_factor(factors[minute / 30 % 2]));
                for machine in &mut machines {
                    let evaluation = machine.evaluate().await.unwrap();
                    machine.act(&evaluation, Arc::new(|_| {}), std::future::pending()).await;
                }
                tokio::time::sleep(Duration::from_secs(60)).await;
            }
            let changes = bench
                .world
                .with(|world| world.log().iter().filter(|call| call.method != "GET").count());
            let tags = bench.world.with(|world| world.tags().len());
            println!("| {name} | {} | {:.1} | {tags} |", bench.calls() / 24, changes as f64 / 24.0);
            log(&bench).iter().rev().take(4).for_each(|entry| println!("{entry}"));
        }
    }
}
