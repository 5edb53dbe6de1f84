//! `doctor`, `up`, `down`, a rise, a fall and two releases, with one guess changed at a time.

use dropscale::scaling::{Change, Selection};
use dropscale::worker::ReleaseError;

use super::site::{FORECAST, Site};
use crate::support::sample::sample;

const BAD_VERSION: &str =
    "workload.troubles = [{ snapshot = 'bad', kind = 'database', failing = 0.3, work = 1.0 }]";
const UNREAD: &str = "cannot read metrics";

#[derive(Clone, Copy)]
struct Row {
    difference: &'static str,
    /// What `doctor` says about it.
    problem: Option<&'static str>,
    /// What a release says if it cannot go on.
    blockage: Option<&'static str>,
    /// The most droplets after a rise that needs five.
    most_droplets: usize,
}

const fn harmless(difference: &'static str) -> Row {
    Row { difference, problem: None, blockage: None, most_droplets: 6 }
}

const fn named(difference: &'static str, problem: &'static str) -> Row {
    Row { problem: Some(problem), ..harmless(difference) }
}

impl Row {
    /// The two new clones look like dead ones for long enough to get substitutes.
    const fn with_substitutes(self) -> Self {
        Self { most_droplets: 7, ..self }
    }

    const fn blocking(self, blockage: &'static str) -> Self {
        Self { blockage: Some(blockage), ..self }
    }
}

const ROWS: &[Row] = &[
    harmless("metrics.lag = '7m'"),
    harmless(""),
    harmless("reports.requests_lag = '165s'\nreports.responses_lag = '165s'\nreports.health_lag = '165s'"),
    harmless("metrics.lag = '5m'\nreports.requests_lag = '0s'\nreports.responses_lag = '0s'\nreports.health_lag = '0s'"),
    harmless("reports.requests_lag = '7m'"),
    harmless("reports.responses_lag = '7m'"),
    harmless("reports.health_lag = '7m'"),
    harmless("metrics.lag = '4m'\nboot.ready_after = '150s'"),
    harmless("reports.health_lingers = '5m'"),
    harmless("reports.health_window = '5m'"),
    harmless("reports.health_window = '5m'\nreports.health = 'share'"),
    harmless("reports.clients_leave_after = '2s'"),
    harmless("load_balancer.tag = 'web'\nload_balancer.follows_tag_after = '3m'").blocking("timing.attach"),
    harmless("reports.new_is_down_for = '6m'").blocking("timing.health"),
    harmless("load_balancer.healthy_after = '6m'").with_substitutes().blocking("timing.health"),
    named("reports.health = 'missing'", "no samples").blocking("health of no droplet"),
    named("reports.health = 'other_labels'", "name no droplet").blocking("health of no droplet"),
    named("reports.health = 'always_zero'", "although requests succeed").blocking("health of no droplet"),
    named("reports.responses = 'missing'", "no samples").blocking("release.error_rise"),
    named("reports.responses = 'counters'", "do not add up").blocking("release.error_rise"),
    named("reports.responses = 'other_labels'", "such as `5xx`").blocking("release.error_rise"),
    harmless("reports.times_in_ms = true"),
    named("faults = [{ kind = 'error', status = 403, path = '/v2/monitoring/metrics/load_balancer/Requests' }]", "other metrics"),
    named("faults = [{ kind = 'error', status = 403, path = '/v2/monitoring/metrics/load_balancer/Responses' }]", "other metrics").blocking("release.error_rise"),
    named("load_balancer.second = 'internal-lb'", "internal-lb"),
];

/// Returns what went wrong.
async fn travel(row: Row) -> Vec<String> {
    let site = Site::new(&format!("{}\n{BAD_VERSION}", row.difference), FORECAST);
    let mut faults = Vec::new();

    let problems = site.doctor().await;
    if !row.problem.map_or(!problems.contains(UNREAD), |words| problems.contains(words)) {
        faults.push(format!("doctor: {problems}"));
    }

    for change in [Change::Up(1), Change::Down(Selection::Count(1))] {
        let outcome = site.change(change).await;
        if !outcome.is_done() {
            faults.push(format!("{outcome:?}"));
        }
    }

    let notifications = site.serve(follow_traffic(&site, row, &mut faults)).await;
    if row.problem.is_none() && notifications.iter().any(|it| !it.contains("server errors")) {
        faults.push(format!("{notifications:?}"));
    }

    faults.extend(release_twice(&site, row).await);
    faults
}

async fn follow_traffic(site: &Site, row: Row, faults: &mut Vec<String>) {
    site.pass(10, 1.0).await;

    let rise = site.pass(22, 1.6).await;
    if !rise.is_sorted() || !(4..=row.most_droplets).contains(&site.count()) {
        faults.push(format!("rise: {rise:?}"));
    }

    let fall = site.pass(50, 0.6).await;
    if !fall.iter().rev().is_sorted() || !(2..=3).contains(&site.count()) {
        faults.push(format!("fall: {fall:?}"));
    }
}

async fn release_twice(site: &Site, row: Row) -> Option<String> {
    let bad = site.release("bad").await;
    if let Some(words) = row.blockage {
        let is_explained = bad.result.is_err() && bad.said.contains(words);
        return (!is_explained).then(|| format!("no way out: {bad:?}"));
    }

    let good = site.release("good").await;
    let is_rejected = bad.result == Err(ReleaseError::NotInUse) && bad.said.contains("errors");
    (!is_rejected || good.result.is_err()).then(|| format!("bad: {bad:?}, good: {good:?}"))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn every_difference_is_harmless_or_named() {
    let mut failures = Vec::new();
    for row in sample(19, ROWS) {
        let faults = Box::pin(travel(*row)).await;
        if !faults.is_empty() {
            failures.push(format!("{:?}\n  {}", row.difference, faults.join("\n  ")));
        }
    }
    assert!(failures.is_empty(), "{} rows fail:\n{}", failures.len(), failures.join("\n"));
}
