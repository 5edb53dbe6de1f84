//! A series only takes out what the cluster can spare, and autoscaling leaves it that room. These
//! tests have DigitalOcean's metrics: a sample every two minutes, which arrives late.

use std::future::ready;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Metric;
use dropscale::policy::ScalingAction;
use dropscale::scaling::Origin;
use dropscale::scaling::{Change, Outcome, Phase, RollingTask, Selection};
use dropscale::worker::ReleaseError;
use futures::FutureExt;
use tokio::time::{sleep, timeout};

use super::series::reboot_all;
use super::watch_for;
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::{Bench, automatic};
use crate::support::driving::Drive;
use crate::support::sample::sample;

/// Droplets at this CPU usage, which is their target.
pub async fn busy_cluster(droplets: u32, percent: f64, settings: &str) -> Bench {
    let clones = droplets - 1;
    let mut bench =
        Bench::new(&format!("cluster = {{ clones = {clones}, size = 's-1vcpu-2gb' }}\n{settings}"));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE * 2;
    let policy = bench.configure();
    policy.targets = [(Metric::Cpu, percent + 5.0)].into();
    policy.scale_up.clear();
    policy.scale_down.clear();
    policy.max = 8;

    bench.set_cpu(droplets, percent);
    sleep(MINUTE * 15).await;
    bench
}

impl Bench {
    /// Sets the traffic that keeps this many droplets this busy.
    pub fn set_cpu(&self, droplets: u32, percent: f64) {
        let requests_per_second = (percent - 2.0) * f64::from(droplets);
        self.world.with(|world| world.set_load_factor(requests_per_second / 40.0));
    }

    pub fn holds(&self) -> usize {
        self.world.with(|world| {
            world.tags().into_iter().filter(|(tag, _)| tag.starts_with("dropscale-series:")).count()
        })
    }

    /// Runs `work` while another machine autoscales.
    pub async fn beside_service<T>(&self, work: impl Future<Output = T>) -> T {
        tokio::select! {
            result = Box::pin(work) => result,
            () = Box::pin(self.serve_for(MINUTE * 180)) => panic!("it has not ended"),
        }
    }

    async fn roll_all(&self, batch_size: usize) -> Result<(), ReleaseError> {
        let ids: Vec<_> = self.look().await.members.iter().rev().map(|it| it.droplet.id).collect();
        let task = |batch: &[_]| RollingTask {
            droplets: batch.to_vec(),
            run: Arc::new(|_| ready(true).boxed()),
        };
        let batches: Vec<_> = ids.chunks(batch_size).map(task).collect();
        self.controller().roll_series(&batches, Arc::new(|_| {})).await
    }
}

#[track_caller]
fn assert_stopped(end: &Result<(), ReleaseError>, text: &str) {
    assert!(
        matches!(end, Err(ReleaseError::Blocked(why)) if why.plain().contains(text)),
        "{end:?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_series_stops_if_the_rest_would_be_overloaded_and_advises_up() {
    for (droplets, percent) in [(2, 59.0), (3, 75.0)] {
        let bench = busy_cluster(droplets, percent, "").await;
        let (_, end) = reboot_all(&bench, Arc::new(|_| {})).await;
        assert_stopped(&end, "run `dropscale up`");
        assert_stopped(&bench.roll_all(1).await, "run `dropscale up`");
        assert_eq!((bench.reboots().len(), bench.holds()), (0, 0));

        assert!(bench.up().await.outcome.unwrap().is_done());
        let (series, end) = reboot_all(&bench, Arc::new(|_| {})).await;
        assert_eq!((end, series.waiting.len()), (Ok(()), 0), "{droplets}: {series:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_whole_batch_counts() {
    let bench = busy_cluster(4, 55.0, "").await;
    assert_stopped(&bench.roll_all(2).await, "too busy");
    assert_eq!(bench.roll_all(1).await, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_series_does_not_wait_for_a_service_that_has_no_reason_to_scale_up() {
    let bench = busy_cluster(2, 59.0, "").await;
    bench.serve_for(MINUTE).await;
    let started_at = tokio::time::Instant::now();
    let (_, end) = bench.beside_service(reboot_all(&bench, Arc::new(|_| {}))).await;
    assert_stopped(&end, "no reason");
    assert!(started_at.elapsed() < MINUTE);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn slow_responses_and_a_missed_target_stop_nothing() {
    let slow = "[[workload.troubles]]\nkind = 'database'\nfailing = 0.0\nwork = 1.0\ndelay = '2s'";
    for (percent, metric, target, settings) in
        [(20.0, Metric::ResponseTime, 0.3, slow), (68.0, Metric::Cpu, 50.0, "")]
    {
        let mut bench = busy_cluster(4, percent, settings).await;
        bench.configure().targets = [(metric, target)].into();
        let decision = bench.controller().evaluate().await.unwrap().decision;
        assert_eq!(decision.wanted, ScalingAction::Up, "{decision}");
        assert_eq!(bench.roll_all(1).await, Ok(()), "{metric:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_traces_of_its_own_steps_do_not_stop_a_series() {
    let boot_peak = "[[workload.troubles]]\nkind = 'warm_up'\ncpu = 0.6\ntime = '5m'";
    for (droplets, percent) in sample(2, [(2, 44.0), (3, 60.0)]) {
        for settings in ["", boot_peak] {
            for metric in [Metric::Cpu, Metric::Load] {
                let mut bench = busy_cluster(droplets, percent, settings).await;
                bench.configure().targets = [(metric, 70.0)].into();
                let (series, end) = reboot_all(&bench, Arc::new(|_| {})).await;
                let case = format!("{droplets} {metric:?} {settings}");
                assert_eq!((end, series.waiting.len()), (Ok(()), 0), "{case}: {series:?}");
                assert_eq!(bench.roll_all(1).await, Ok(()), "{case}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn traffic_that_rises_during_a_step_stops_the_next_one() {
    for (droplets, before, after) in sample(2, [(2, 35.0, 56.0), (3, 50.0, 73.0)]) {
        for offset in [0, 30, 60, 90].map(Duration::from_secs) {
            let bench = busy_cluster(droplets, before, "").await;
            sleep(offset).await;
            let (report, draining) = watch_for(Phase::Drain);
            let rise = async {
                draining.await;
                bench.set_cpu(droplets, after);
            };
            let (series, end) = tokio::join!(Box::pin(reboot_all(&bench, report)), rise).0;
            assert_eq!(series.done.len(), 1, "{droplets} {offset:?}");
            assert_stopped(&end, "too busy");
        }
    }
}

/// Three quiet droplets with a minimum of two, right after the advised `up`.
async fn with_spare_droplet() -> Bench {
    let mut bench = busy_cluster(2, 15.0, "").await;
    bench.configure().targets = [(Metric::Cpu, 60.0)].into();
    bench.configure().min = 2;
    assert!(bench.beside_service(bench.up()).await.outcome.unwrap().is_done());
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_scales_down_until_the_series_has_ended() {
    for is_reboot in sample(2, [true, false]) {
        let bench = with_spare_droplet().await;
        let series = async {
            // A person needs a moment to start it.
            sleep(MINUTE * 3).await;
            if !is_reboot {
                return bench.roll_all(1).await;
            }
            let (series, end) = reboot_all(&bench, Arc::new(|_| {})).await;
            assert_eq!(series.done.len(), 3, "{series:?}");
            end
        };
        assert_eq!(bench.beside_service(series).await, Ok(()));
        assert_eq!((bench.count(), bench.holds()), (3, 0));

        bench.serve_for(MINUTE * 10).await;
        assert_eq!(bench.count(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_series_that_only_lacks_a_returning_droplet_advises_to_wait() {
    let bench = with_spare_droplet().await;
    sleep(MINUTE * 3).await;
    let ids: Vec<_> = bench.look().await.members.iter().map(|it| it.droplet.id).collect();
    assert!(bench.run(Change::Detach(ids[2])).await.outcome.unwrap().is_done());
    // The command is interrupted while it waits for the health check.
    timeout(MINUTE / 3, bench.run(Change::Attach(ids[2]))).await.unwrap_err();

    let next = RollingTask { droplets: vec![ids[1]], run: Arc::new(|_| ready(true).boxed()) };
    let refused = bench.run(Change::Roll(next.clone())).await.outcome.unwrap();
    assert!(refused.text().plain().ends_with("That takes a few minutes"), "{refused:?}");
    sleep(MINUTE).await;
    assert!(bench.run(Change::Roll(next)).await.outcome.unwrap().is_done());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_hold_of_a_killed_series_ends_by_itself() {
    let bench = with_spare_droplet().await;
    sleep(MINUTE * 20).await;
    let (report, locking) = watch_for(Phase::Lock);
    tokio::select! {
        _ = Box::pin(reboot_all(&bench, report)) => panic!("the series has ended"),
        () = locking => {}
    }

    let decision = bench.controller().evaluate().await.unwrap().decision;
    assert_eq!((decision.wanted, bench.holds()), (ScalingAction::NoChange, 1));
    bench.serve_for(MINUTE * 9).await;
    assert_eq!((bench.count(), bench.holds()), (2, 0));
}

fn hold_for(bench: &Bench, seconds: i64) {
    let until = dropscale::cloud::Clock::now(&bench.clock).as_second() + seconds;
    bench.tag_base(&format!("dropscale-series:web:{until}:00000000000000aa:bastion"));
}

#[tokio::test(start_paused = true)]
async fn a_hold_keeps_neither_the_maximum_nor_a_scale_up_waiting_and_needs_a_plausible_end() {
    for (seconds, max, percent, expected) in [
        (300, 8, 10.0, ScalingAction::NoChange),
        (300, 2, 10.0, ScalingAction::Down),
        (300, 8, 85.0, ScalingAction::Up),
        (86_400, 8, 10.0, ScalingAction::Down),
    ] {
        let mut bench = busy_cluster(3, percent, "").await;
        bench.configure().targets = [(Metric::Cpu, 60.0)].into();
        bench.configure().max = max;
        hold_for(&bench, seconds);
        let decision = bench.controller().evaluate().await.unwrap().decision;
        assert_eq!(decision.action, expected, "{seconds} {max} {percent}: {decision}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_scale_down_that_was_decided_before_the_series_is_refused() {
    let mut bench = busy_cluster(3, 10.0, "").await;
    bench.configure().targets = [(Metric::Cpu, 60.0)].into();
    let mut removal = automatic(Change::Down(Selection::Count(1)));
    let decision = bench.controller().evaluate().await.unwrap().decision;
    removal.origin = Origin::Autoscaling { decision, why: None };
    hold_for(&bench, 300);

    let state = bench.controller().run(removal, Arc::new(|_| {}), std::future::pending()).await;
    assert!(
        matches!(state.outcome, Some(Outcome::Refused(text)) if text.plain().contains("nothing scales down"))
    );
    assert_eq!(bench.count(), 3);
    assert!(bench.down().await.outcome.unwrap().is_done(), "a person may still scale down");
}

#[tokio::test(start_paused = true)]
async fn beside_a_backup_only_unusual_errors_stop_a_series() {
    for (start, is_usual) in [("", true), ("from = '10m'", false)] {
        let troubles = format!(
            "[[workload.troubles]]\nkind = 'backup'\ndroplet = 'web-base'\n\
             [[workload.troubles]]\nkind = 'database'\nfailing = 0.02\nwork = 1.0\n{start}"
        );
        let bench = busy_cluster(4, 30.0, &troubles).await;
        let end = bench.roll_all(1).await;
        assert_eq!(end.is_ok(), is_usual, "{end:?}");
    }
}
