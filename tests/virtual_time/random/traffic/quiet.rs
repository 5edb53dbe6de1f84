//! One droplet with a few requests, which needs neither clones nor its owner.

use tokio::time::sleep;

use super::day::{Day, Kind, Trouble};
use super::run::run_with_notifications;
use crate::api_variants::site::{FORECAST, MINUTE, Site};

#[test]
#[ignore = "slow: .ci/run runs it"]
fn slow_pages_in_a_rising_morning_add_no_clone() {
    let mut day = Day { rate: 1.5, ..Day::new(1, 0.0, 70) }.with_ramp(4, 40, 8.0);
    for (from, until) in [(8, 10), (14, 18), (22, 24), (28, 32), (50, 52)] {
        day = day.with(Trouble::between(Kind::ThirdParty(1000), from, until));
    }
    let outcome = run_with_notifications(&day);
    assert!(outcome.counts() == [1] && outcome.statements.is_empty(), "{outcome}");
}

/// Returns a site with 0.05 requests a second, and with this rate from minute 16 to 26 of each hour.
fn with_hourly_visit(rate: u32, differences: &str) -> Site {
    let requests = |minute| if (16..26).contains(&minute) { rate * 60 } else { 3 };
    let rows: Vec<String> = (0..60).map(|minute| requests(minute).to_string()).collect();
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, rows.join("\n")).unwrap();
    let path = file.path().display();
    Site::new(
        &format!("cluster.clones = 0\nworkload.trace.file = '{path}'\n{differences}"),
        FORECAST,
    )
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_forecast_multiplies_neither_idle_work_nor_a_backup_by_a_crawler() {
    let backup = "workload.troubles = [{ kind = 'backup', droplet = 'web-base', from = '4m', until = '34m' }]";
    for (differences, most) in [("", 1), (backup, 2)] {
        let site = with_hourly_visit(10, differences);
        assert_eq!(site.serve(sleep(MINUTE * 50)).await, [""; 0]);
        assert!(site.scalings().iter().all(|it| it.to <= most), "{:?}", site.scalings());
    }
}

#[tokio::test(start_paused = true)]
async fn the_forecast_of_an_idle_site_still_expects_its_usual_rush() {
    let site = with_hourly_visit(150, "");
    sleep(MINUTE * 14).await;
    let evaluation = site.controller().evaluate().await.unwrap();
    let need = evaluation.decision.rules[0].need.unwrap();
    assert!((2..=5).contains(&need.droplets), "{need:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_guessed_cost_of_requests_wakes_nobody_but_a_real_overload_does() {
    let job = "workload.troubles = [{ kind = 'job', cpu = 0.2 }]";
    let is_at_maximum = |sent: &[String]| sent.iter().any(|it| it.starts_with("at_maximum"));

    let site = with_hourly_visit(500, job);
    let sent = site.serve(sleep(MINUTE * 15)).await;
    let decision = site.controller().evaluate().await.unwrap().decision;
    assert!(decision.rules[0].need.unwrap().droplets > 10, "{decision:?}");
    assert!(!is_at_maximum(&sent), "{sent:?}");

    let site = with_hourly_visit(1500, job);
    assert!(is_at_maximum(&site.serve(sleep(MINUTE * 26)).await));
}
