//! Troubles that another form of the metrics could hide.

use std::sync::Arc;

use dropscale::cluster::{Droplet, DropletId, LoadBalancerSeries};
use dropscale::scaling::RollingTask;
use dropscale::simulator::{LastingFault, RequestKind, Traffic};
use dropscale::worker::ReleaseError;
use dropscale::worker::Replacement;
use futures::FutureExt;
use tokio::time::sleep;

use super::site::{FORECAST, MINUTE, Site, TARGET};
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

const THRESHOLDS: &str = "scale_up.cpu = 80\nscale_down.cpu = 30";
const GRADUAL: &str = "reports.health_window = '5m'";
const IMPATIENT: &str = "reports.clients_leave_after = '10s'";
/// No failure gets a response, or shows in the response times.
const SILENT: &str = "reports.clients_leave_after = '0s'";
const NO_ZEROS: &str = "reports.responses = 'without_zeros'";
const HANGS: &str = "kind = 'database', work = 0.2, delay = '30s'";

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_series_stops_at_the_first_droplet_that_it_breaks() {
    for breaks in [true, false] {
        let site =
            Site::new(&format!("{GRADUAL}\ncluster.clones = 3\nworkload.base = 40.0"), TARGET);
        let task = |id| {
            let world = site.world.clone();
            let run = move |droplet: Droplet| {
                world.with(|world| world.set_unhealthy(droplet.id.0, breaks));
                async { true }.boxed()
            };
            RollingTask { droplets: vec![DropletId(id)], run: Arc::new(run) }
        };
        let batches: Vec<_> =
            site.world.with(|world| world.droplets().map(|it| task(it.id)).collect());
        let result = Box::pin(site.controller().roll_series(&batches, Arc::new(|_| {}))).await;

        let members = site.world.with(|world| world.balancers()[0].members.clone());
        let broken = members.values().filter(|member| !member.healthy).count();
        assert_eq!((result.is_err(), broken), (breaks, usize::from(breaks)), "{result:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_a_steady_clone_replaces_another() {
    for (up, droplets) in [(0.6, 4), (1.0, 3)] {
        let flaw =
            format!("{{ droplet = 'web003', kind = 'flapping', up = {up:?}, period = '2m' }}");
        // The boot time decides how many failed checks of the start stay in the long window.
        let differences = format!(
            "reports.health_window = '15m'\nboot.jitter = 0.0\nworkload.troubles = [{flaw}]"
        );
        let site = Site::new(&differences, TARGET);
        let mut controller = site.controller();
        let old = controller.evaluate().await.unwrap().observation.members[1].droplet.clone();
        let mut replacement = Replacement::new(old, false);
        let result = Box::pin(controller.replace_clone(&mut replacement, Arc::new(|_| {}))).await;
        assert_eq!(site.count(), droplets, "{result:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_keeps_missing_checks_is_rejected() {
    for up in sample(2, [0.45, 0.85]) {
        let flaw = format!("{{ snapshot = 'v2', kind = 'flapping', up = {up}, period = '100s' }}");
        let site = Site::new(&format!("{GRADUAL}\nworkload.troubles = [{flaw}]"), TARGET);
        let release = site.release("v2").await;
        assert_eq!(release.result, Err(ReleaseError::NotInUse), "{up}: {release:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_clone_is_replaced_but_none_that_has_missed_a_check() {
    for (until, is_replaced) in sample(2, [("250s", false), ("10m", true)]) {
        let crash =
            format!("{{ droplet = 'web001', kind = 'crash', from = '235s', until = '{until}' }}");
        let differences = format!("reports.health_window = '15m'\nworkload.troubles = [{crash}]");
        let site = Site::new(&differences, "scale_up.load = 90\nreplace_unhealthy_after = '1m'");
        site.serve(sleep(MINUTE * 14)).await;
        assert_eq!(!site.scalings().is_empty(), is_replaced, "{:?}", site.scalings());
    }
}

#[tokio::test(start_paused = true)]
async fn a_version_that_hangs_is_rejected_although_nobody_waits_for_its_errors() {
    for lag in sample(2, ["45s", "7m"]) {
        let flaw = format!("workload.troubles = [{{ snapshot = 'v2', failing = 1.0, {HANGS} }}]");
        let site = Site::new(
            &format!("{IMPATIENT}\nreports.requests_lag = '{lag}'\n{flaw}"),
            "release.slowdown = 'off'",
        );
        let release = site.release("v2").await;
        assert!(
            release.result.is_err() && release.said.contains("unanswered"),
            "{lag}: {release:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_stall_removes_no_droplet_however_its_responses_are_reported() {
    for difference in sample(2, [IMPATIENT, "reports.responses_lag = '9m'"]) {
        let stall = format!("workload.troubles = [{{ from = '5m', failing = 1.0, {HANGS} }}]");
        let site = Site::new(
            &format!("{difference}\n{stall}"),
            &format!("{TARGET}\nscale_down_after = '2m'"),
        );
        let notifications = site.serve(sleep(MINUTE * 45)).await;

        assert!(site.scalings().iter().all(|it| it.to >= 3), "{:?}", site.scalings());
        assert!(notifications[0].starts_with("server_errors"), "{notifications:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_stall_whose_responses_have_no_samples_removes_no_droplet() {
    let impatient = format!("{TARGET}\nscale_down_after = '2m'");
    // At these rates, each rule only just keeps three droplets.
    let rules = [(THRESHOLDS, 95), (FORECAST, 150), (TARGET, 125), (&impatient, 125)];
    let cases = pairs(pairs(rules, [260, 180, 220]), [false, true]);

    let mut faults = Vec::new();
    for (((settings, rate), from_s), is_timer) in sample(24, cases) {
        let differences = format!(
            "{SILENT}\n{NO_ZEROS}\nworkload.base = {rate}.0\n\
             workload.troubles = [{{ from = '{from_s}s', failing = 1.0, {HANGS} }}]"
        );
        let site = Site::new(&differences, settings);
        if is_timer {
            site.run_timer(14).await;
        } else {
            site.serve(sleep(MINUTE * 28)).await;
        }
        if site.count() < 3 {
            faults.push(format!("{settings}, {from_s}s, {is_timer}: {:?}", site.scalings()));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn responses_that_never_return_only_delay_a_removal() {
    let stall = format!("workload.troubles = [{{ from = '1m', failing = 1.0, {HANGS} }}]");
    let site = Site::new(&format!("{SILENT}\n{NO_ZEROS}\n{stall}"), THRESHOLDS);
    site.serve(sleep(MINUTE * 38)).await;
    assert!(site.count() < 3);
}

#[tokio::test(start_paused = true)]
async fn responses_that_are_missing_for_a_harmless_reason_delay_no_removal() {
    let differences =
        [("reports.responses_lag = '165s'", 0.3), ("load_balancer.network = true", 0.3), ("", 0.0)];
    // A forecast would take the sudden night for lost traffic.
    let mut cases: Vec<_> = pairs(differences, [THRESHOLDS, TARGET]).collect();
    cases.push((differences[0], FORECAST));
    for ((difference, load_factor), settings) in sample(7, cases) {
        let usual = first_removal("", settings, 0.3).await;
        let at = first_removal(&format!("{NO_ZEROS}\n{difference}"), settings, load_factor).await;
        assert!(at <= usual, "{difference} at {load_factor} with {settings}: {at}, {usual}");
    }
}

/// Returns the minutes from a fall of the traffic until the first removal.
async fn first_removal(differences: &str, settings: &str, load_factor: f64) -> u32 {
    let site = Site::new(differences, settings);
    site.world.with(|world| world.set_load_factor(load_factor));
    let mut minutes = 0;
    site.serve(async {
        while site.scalings().is_empty() {
            assert!(minutes < 30, "{differences} at {load_factor} with {settings}");
            sleep(MINUTE).await;
            minutes += 1;
        }
    })
    .await;
    minutes
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn responses_that_are_lost_during_a_stall_keep_its_hold() {
    let site = Site::new(
        &format!("workload.troubles = [{{ from = '1m', failing = 0.5, {HANGS} }}]"),
        TARGET,
    );
    site.serve(async {
        sleep(MINUTE * 8).await;
        let fault = LastingFault::Empty(RequestKind::BalancerMetric(LoadBalancerSeries::Responses));
        site.world.with(|world| world.start_lasting_fault(fault));
        sleep(MINUTE * 60).await;
    })
    .await;
    assert!(site.count() >= 3, "{:?}", site.scalings());
}

#[tokio::test(start_paused = true)]
async fn an_unknown_source_delays_a_removal_unless_a_target_needs_it() {
    let with_time = "target = { cpu = 60, response_time = 800 }";
    let refusal = "faults = [{ kind = 'error', status = 403, path = \
                   '/v2/monitoring/metrics/load_balancer/ResponseTime' }]";
    for (settings, shrinks) in sample(3, [(TARGET, true), (THRESHOLDS, true), (with_time, false)]) {
        let site = Site::new(refusal, settings);
        site.pass(20, 0.3).await;
        site.run_timer(3).await;
        assert_eq!(site.count(), 3, "{settings}");

        site.run_timer(7).await;
        assert_eq!(site.count().cmp(&3).is_lt(), shrinks, "{settings}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_ways_out_of_a_blocked_release_work() {
    let ways_out = [
        ("reports.responses = 'counters'", "release.error_rise = 'off'"),
        ("reports.new_is_down_for = '6m'", "timing.health = '7m'"),
        (
            "load_balancer.tag = 'web'\nload_balancer.follows_tag_after = '3m'",
            "timing.attach = '4m'",
        ),
    ];
    for (difference, setting) in sample(3, ways_out) {
        let release = Site::new(difference, setting).release("v2").await;
        assert_eq!(release.result, Ok(()), "{release:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn requests_that_cannot_be_read_block_no_release() {
    let fault =
        "faults = [{ kind = 'error', path = '/v2/monitoring/metrics/load_balancer/Requests' }]";
    let release = Site::new(fault, TARGET).release("v2").await;
    assert_eq!(release.result, Ok(()), "{release:?}");
}

#[tokio::test(start_paused = true)]
async fn a_real_crash_of_all_droplets_is_believed() {
    let site = Site::new("workload.troubles = [{ kind = 'crash', from = '1m' }]", TARGET);
    sleep(MINUTE * 20).await;
    let problems = site.doctor().await;
    assert!(
        problems.contains("3 of 3 droplets fail") && !problems.contains("cannot read"),
        "{problems}"
    );
}

#[tokio::test(start_paused = true)]
async fn responses_of_the_load_balancer_itself_hide_no_crash() {
    let site = Site::new("workload.troubles = [{ kind = 'crash', from = '1m' }]", TARGET);
    let scanned =
        Traffic { requests_per_second: 1.0, client_errors_per_second: 0.9, ..Traffic::default() };
    site.world.with(|world| world.measure_traffic(move |_| scanned));
    sleep(MINUTE * 20).await;
    let problems = site.doctor().await;
    assert!(problems.contains("3 of 3 droplets fail"), "{problems}");
}

#[tokio::test(start_paused = true)]
async fn long_polls_are_no_problem() {
    let site = Site::new("metrics.past = '0s'\nhistory = '0s'", TARGET);
    site.world.with(|world| {
        world.measure_traffic(|world| Traffic { p95_s: 25.0, ..world.balancers()[0].traffic });
    });
    sleep(MINUTE * 60 * 13).await;
    let problems = site.doctor().await;
    assert!(!problems.contains("cannot read"), "{problems}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_crawler_that_hangs_up_changes_nothing() {
    for rate in [6.0, 20.0, 150.0] {
        let crawler = format!("{{ kind = 'bots', from = '3m', rate = {rate:?}, work = 0.0 }}");
        let differences = format!("{SILENT}\nworkload.troubles = [{crawler}]");
        // So small a crawler could be the canary, which a strict release does not risk.
        let is_strict = rate > 10.0;
        let release = Site::new(&differences, TARGET).release_with("v2", is_strict).await;
        assert_eq!(release.result, Ok(()), "{rate}: {release:?}");

        let site = Site::new(&differences, TARGET);
        let notifications = site.serve(sleep(MINUTE * 35)).await;
        assert!(notifications.is_empty() && site.scalings().is_empty(), "{notifications:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn in_varying_traffic_a_partial_hang_and_a_crawler_cost_one_message_and_no_clone() {
    let hang = "kind = 'database', failing = 0.15, work = 1.0";
    let crawler = "kind = 'bots', rate = 25.0, work = 0.0";
    for trouble in [hang, crawler] {
        let differences = format!(
            "{SILENT}\nworkload.noise = 0.2\nworkload.base = 120.0\n\
             workload.troubles = [{{ from = '3m', {trouble} }}]"
        );
        let site = Site::new(&differences, &format!("{TARGET}\nmin = 3"));
        let notifications = site.serve(sleep(MINUTE * 60)).await;

        assert_eq!(site.scalings(), [], "{trouble}");
        let [only] = &notifications[..] else { panic!("{trouble}: {notifications:?}") };
        assert!(only.starts_with("server_errors") && only.contains("unanswered"), "{only}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_small_shortfall_beside_the_canary_fails_a_strict_release_and_is_named_by_any_other() {
    let hang = "{ snapshot = 'v2', kind = 'database', failing = 0.14, work = 1.0 }";
    let differences = format!("{SILENT}\nworkload.noise = 0.1\nworkload.troubles = [{hang}]");
    for is_strict in sample(2, [true, false]) {
        let release = Site::new(&differences, TARGET).release_with("v2", is_strict).await;
        assert!(release.said.contains("unanswered"), "{release:?}");
        assert!(!is_strict || !release.said.contains("works"), "{release:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_canary_that_hangs_is_rejected_although_rising_traffic_brings_more_answers() {
    for (minute, failing) in sample(3, [(1, 1.0), (0, 1.0), (3, 1.0), (1, 0.5), (0, 0.3)]) {
        let differences = format!(
            "{SILENT}\nworkload.base = 90.0\n\
             workload.ramps = [{{ at = '{minute}m', over = '1m', add = 60.0 }}]\n\
             workload.troubles = [{{ snapshot = 'v2', kind = 'database', failing = {failing:?}, work = 0.2 }}]"
        );
        let release = Site::new(&differences, TARGET).release("v2").await;
        assert!(release.result.is_err() && release.said.contains("unanswered"), "{release:?}");
        assert!(!release.said.contains("works"), "{release:?}");
    }
}
