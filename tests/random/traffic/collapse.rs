//! Outages in which the errors hardly show whether more droplets help.

use dropscale::simulator::{Traffic, World};

use crate::differences::site::{FORECAST, Site};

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
