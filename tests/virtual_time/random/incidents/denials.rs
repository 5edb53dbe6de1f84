//! Nights on which a headline could easily deny what has happened.

use std::fs;

use dropscale::control::recording::closing_headline;
use dropscale::simulator::Traffic;

use super::{CONFIG, Night, SCENARIO};
use crate::support::sample::sample;

#[track_caller]
fn assert_tells(headlines: &str, present: &[&str], absent: &[&str]) {
    assert!(present.iter().all(|text| headlines.contains(text)), "{headlines}");
    assert!(!absent.iter().any(|text| headlines.contains(text)), "{headlines}");
}

/// Lets the load balancer report this for some minutes, whatever the droplets do.
async fn report(
    night: &Night,
    minutes: u32,
    requests_per_second: f64,
    error_share: f64,
    p95_s: f64,
) {
    let responses_per_second = requests_per_second * (1.0 - error_share);
    let traffic =
        Traffic { requests_per_second, responses_per_second, p95_s, ..Traffic::default() };
    night.world.with(|world| world.measure_traffic(move |_| traffic));
    night.pass(minutes).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn errors_late_in_a_long_time_at_the_maximum_are_not_denied() {
    let night = Night::new(SCENARIO, &CONFIG.replace("max = 6", "max = 4"), 1);
    night.world.with(|world| world.set_load_factor(1.9));
    report(&night, 54, 170.0, 0.0, 0.1).await;
    report(&night, 4, 170.0, 0.4, 0.1).await;
    night.world.with(|world| world.set_load_factor(1.0));
    report(&night, 10, 170.0, 0.0, 0.1).await;
    let mut morning = night.morning().await;
    assert_tells(&morning.headlines(), &["hit the maximum", "40%"], &[]);
    let closing = closing_headline(&morning.incidents, morning.incidents[0].at).unwrap();
    assert_tells(&closing, &["Errors for 4 minutes, up to 40%"], &[]);
}

#[tokio::test(start_paused = true)]
async fn four_minutes_of_total_outage_are_an_incident_even_without_the_warning() {
    for settings in sample(2, ["", "warn_errors = 'off'"]) {
        let night = Night::new(SCENARIO, &format!("{CONFIG}{settings}"), 1);
        report(&night, 4, 170.0, 1.0, 0.1).await;
        report(&night, 4, 170.0, 0.0, 0.1).await;
        assert_tells(
            &night.morning().await.headlines(),
            &["Errors for 4 minutes, up to 100%"],
            &[],
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn slow_responses_are_an_incident() {
    let night = Night::new(SCENARIO, CONFIG, 1);
    report(&night, 40, 170.0, 0.0, 20.0).await;
    // The interface does not fetch this far back, so the service has to record it.
    report(&night, 60, 170.0, 0.0, 0.1).await;
    assert_tells(
        &night.morning().await.headlines(),
        &["Slow responses for 40 minutes, up to 20000 ms"],
        &[],
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn short_errors_do_not_hide_a_long_slowdown() {
    let night = Night::new(SCENARIO, CONFIG, 1);
    report(&night, 4, 170.0, 0.5, 0.1).await;
    report(&night, 40, 170.0, 0.0, 20.0).await;
    report(&night, 4, 170.0, 0.0, 0.1).await;
    assert_tells(
        &night.morning().await.headlines(),
        &["Errors for 4 minutes", "Slow responses for 40 minutes"],
        &[],
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn each_failed_droplet_has_its_own_duration() {
    let night = Night::new(SCENARIO, CONFIG, 1);
    report(&night, 2, 170.0, 0.0, 0.1).await;
    night.change("web001", 4, |world, id| world.set_unhealthy(id, true)).await;
    night.change("web002", 4, |world, id| world.set_unhealthy(id, true)).await;
    night.change("web002", 6, |world, id| world.set_unhealthy(id, false)).await;
    night.change("web001", 6, |world, id| world.set_unhealthy(id, false)).await;
    let headlines = night.morning().await.headlines();
    assert_tells(
        &headlines,
        &["web001 failed its health check for ", " minutes, and web002 for "],
        &[],
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_recording_without_traffic_denies_no_errors() {
    let mut night = Night::start("").await;
    night.pass(84).await;
    night.stop_service().await;
    for file in fs::read_dir(night.folder.path().join("recording/v1")).unwrap() {
        let path = file.unwrap().path();
        let text = fs::read_to_string(&path).unwrap().replace(r#","symptoms":[]"#, "");
        let as_of_0_3: String =
            text.split_inclusive('\n').filter(|line| !line.starts_with(r#"{"traffic""#)).collect();
        fs::write(path, as_of_0_3).unwrap();
    }
    night.start_service("second");
    night.pass(1).await;
    let headlines = night.morning().await.headlines();
    assert_tells(
        &headlines,
        &["were not measured for"],
        &["No incidents since", "no lasting errors"],
    );
}
