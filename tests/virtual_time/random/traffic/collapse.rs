//! Outages in which the errors hardly show whether more droplets help.

use dropscale::simulator::{Traffic, World};

use super::day::{Day, Kind, Trouble, Workers};
use super::run::{outcomes, run_with_notifications};
use crate::api_variants::site::{FORECAST, Site};

/// Visitors want 210 requests a second and each droplet serves 40, but those who wait leave.
fn impatient_traffic(world: &World) -> Traffic {
    let members = world.balancers().last().unwrap().members.values();
    let capacity = 40.0 * members.filter(|member| member.healthy).count() as f64;
    Traffic {
        requests_per_second: f64::min(210.0, capacity * 1.03),
        responses_per_second: f64::min(210.0, capacity),
        client_errors_per_second: 0.0,
        p95_s: if capacity < 210.0 { 5.0 } else { 0.1 },
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn more_successes_are_help_although_the_share_of_errors_stays() {
    let site = Site::new("workload.base = 110.0", &format!("{FORECAST}\nmin = 3"));
    site.world.with(|world| world.measure_traffic(impatient_traffic));
    site.run_timer(13).await;
    assert!((6..=8).contains(&site.count()), "{:?}", site.scalings());
}

/// One droplet takes 20 requests a second, and its 14 rise by this factor.
fn surge(factor: f64, minutes: u32) -> Day {
    Day { max: 30, ..Day::new(1, 16.0, minutes) }
        .with(Trouble::always(Kind::Workers(Workers::full_at(0.2))))
        .with(Trouble::always(Kind::Collapse))
        .with_step(4, 14.0 * (factor - 1.0))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn after_half_an_hour_of_timeouts_the_ceiling_doubles() {
    for (driver, outcome) in outcomes(&surge(10.0, 55)) {
        assert_eq!(outcome.minutes[30].droplets, 4, "{driver:?}\n{outcome}");
        assert!(outcome.minutes[42..50].iter().all(|it| !it.is_failing()), "{driver:?}\n{outcome}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_collapse_keeps_eight_times_the_droplets_for_a_day() {
    let outcome = run_with_notifications(&surge(30.0, 26 * 60));
    assert!(outcome.minutes[45..24 * 60].iter().all(|it| it.droplets == 8), "{outcome}");
    assert!(outcome.minutes.last().unwrap().droplets < 8, "{outcome}");
    assert!(outcome.says("cannot_scale") && !outcome.says("recovered"), "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_collapse_that_ends_after_many_hours_is_resolved() {
    let end = 13 * 60;
    let outcome = run_with_notifications(&surge(30.0, end + 60).with_step(end, -14.0 * 29.0));
    let recoveries = outcome.statements.iter().filter(|it| it.text.starts_with("recovered"));
    assert!(recoveries.map(|it| it.minute > end).eq([true, true]), "{outcome}");
    assert!(outcome.minutes.last().unwrap().droplets <= 2, "{outcome}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_site_on_which_bots_always_fail_scales_down() {
    let day = Day { history_minutes: 13 * 60, ..Day::new(4, 20.0, 30) };
    for (driver, outcome) in outcomes(&day.with(Trouble::always(Kind::Bots(300.0)))) {
        assert!(outcome.minutes[29].droplets <= 2, "{driver:?}\n{outcome}");
    }
}
