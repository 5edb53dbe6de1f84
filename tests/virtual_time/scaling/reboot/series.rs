//! A series of reboots waits for proof, and gives way to scaling.

use std::sync::Arc;

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::Metric;
use dropscale::scaling::{Phase, Reporter};
use dropscale::worker::ReleaseError;
use dropscale::worker::series::RollingSeries;

use super::{assert_failed, watch_for};
use crate::deploy::driver::{MINUTE, cluster};
use crate::scaling::bench::Bench;
use crate::support::driving::Drive;
use crate::support::sample::sample;

pub async fn reboot_all(
    bench: &Bench,
    report: Reporter,
) -> (RollingSeries, Result<(), ReleaseError>) {
    let mut series = crate::support::driving::reboots();
    for member in bench.look().await.members.iter().rev() {
        series.add(member);
    }
    let end = bench.controller().reboot_series(&mut series, Graceful, report).await;
    (series, end)
}

/// Three droplets, which get work for five during the first reboot.
async fn reboot_in_surge(bench: &Bench) -> (RollingSeries, Result<(), ReleaseError>) {
    let (report, draining) = watch_for(Phase::Drain);
    let surge = async {
        draining.await;
        bench.world.with(|world| world.scale_load(7.0));
    };
    tokio::join!(Box::pin(reboot_all(bench, report)), surge).0
}

fn tracking_cpu(max: usize) -> Bench {
    let mut bench = cluster(2, "cluster.size = 's-1vcpu-2gb'");
    let policy = bench.configure();
    policy.targets = [(Metric::Cpu, 60.0)].into();
    policy.min = 2;
    policy.max = max;
    policy.mode = dropscale::policy::ScalingMode::UpOnly;
    bench
}

#[tokio::test(start_paused = true)]
async fn late_results_are_waited_for() {
    let bench = cluster(1, "");
    bench.world.with(|world| world.set_metrics_lag(MINUTE));
    let (series, end) = reboot_all(&bench, Arc::new(|_| {})).await;
    assert_eq!((end, series.done.len()), (Ok(()), 2), "{series:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_application_that_does_not_return_stops_the_series_however_late_results_are() {
    for (lag, why) in [
        (MINUTE * 3 / 4, "was not healthy"),
        (MINUTE * 2, "has not confirmed its health"),
        (MINUTE * 60, "has not reported its health"),
    ] {
        let bench = cluster(2, "boot.ready_after = '24h'");
        bench.world.with(|world| world.set_metrics_lag(lag));
        let before = bench.droplets();
        let (series, _) = reboot_all(&bench, Arc::new(|_| {})).await;
        assert_failed(&series.failed.unwrap(), why);
        assert_eq!((bench.reboots().len(), bench.droplets()), (1, before));
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_scale_up_on_another_machine_goes_before_the_next_reboot() {
    let bench = tracking_cpu(9);
    bench.serve_for(MINUTE).await;
    let (series, end) = tokio::select! {
        result = reboot_in_surge(&bench) => result,
        () = Box::pin(bench.serve_for(MINUTE * 60)) => panic!("the series has not ended"),
    };
    assert_eq!((end, series.done.len()), (Ok(()), 3), "{series:?}");
    let requests = bench.mutations();
    let before_scale_up = requests.iter().take_while(|request| *request != "POST /v2/droplets");
    // It does not even wait for the first one, whose droplet is still draining.
    assert_eq!(before_scale_up.filter(|request| request.ends_with("/actions")).count(), 0);
}

#[tokio::test(start_paused = true)]
async fn overload_stops_the_series_if_no_scale_up_comes() {
    let cases = [(None, "nothing scales it"), (Some(3), "maximum of 3"), (Some(9), "in time")];
    for (service_max, why) in sample(3, cases) {
        let mut bench = tracking_cpu(service_max.unwrap_or(9));
        // The service dies after it has announced itself.
        if service_max.is_some() {
            bench.serve_for(MINUTE).await;
        }
        bench.configure().max = 9;
        let (series, end) = reboot_in_surge(&bench).await;
        assert!(
            matches!(&end, Err(ReleaseError::Blocked(text)) if text.plain().contains(why)),
            "{why}: {end:?}"
        );
        assert_eq!((bench.reboots().len(), series.waiting.len()), (1, 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_missed_target_is_no_overload_while_the_others_can_take_the_work() {
    let mut bench = tracking_cpu(3);
    bench.configure().targets = [(Metric::Cpu, 5.0)].into();
    let (series, end) = reboot_all(&bench, Arc::new(|_| {})).await;
    assert_eq!((end, series.done.len()), (Ok(()), 3));
}
