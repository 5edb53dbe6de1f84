//! Random series behind a health check that does not reach the application. Their patch breaks all,
//! some or none of a droplet's requests, and most days also have errors of another cause. On a third
//! of the days, visitors leave before a request that hangs gets its response.

use std::collections::BTreeMap;
use std::sync::Mutex;

use dropscale::worker::ReleaseError;
use fastrand::Rng;

use super::breaks::BY_CHANCE;
use super::checker::check;
use super::run::{Outcome, TICK_S, run};
use super::shift::{Patch, Ramp, Shift, Task};
use crate::api_variants::reports::{FIRST_SEED, Reports};
use crate::random::seeds::{chosen_seeds, on_all_cores, try_seeds};
use crate::support::sample::sample;

const RISE: &str = "server errors rose";

/// The newest sample that a series can know has ended at most this long ago, unless it is late.
const OLDEST_SAMPLE_S: u64 = 300;

fn between(rng: &mut Rng, least: f64, most: f64) -> f64 {
    least + rng.f64() * (most - least)
}

fn draw(seed: u64) -> Shift {
    let rng = &mut Rng::with_seed(seed);
    let droplets = rng.choice([2, 3, 3, 4, 4, 5, 6, 8]).unwrap();
    // From a request every four seconds to 40 a second for each droplet. An idle one uses 2%.
    let cpu_percent = 2.0 + 0.25 * 160_f64.powf(rng.f64());
    let mut shift = Shift::new(droplets, cpu_percent, droplets + 1, Task::RollingPatch);
    shift.seed = seed;
    shift.rule = "target.cpu = 60\nmode = 'up-only'";
    shift.has_service = rng.u8(0..4) == 0;
    if rng.u8(0..5) == 0 {
        shift.reports = Reports::of_seed(FIRST_SEED + seed);
    }

    shift.patch.failing = rng.choice([0.0, 0.0, 1.0, 1.0, 0.3]).unwrap();
    if rng.u8(0..3) == 0 {
        let cold_failing = between(rng, 0.1, 1.0);
        shift.patch = Patch { cold_failing, warm_up_s: rng.u64(10..360), ..shift.patch };
    }

    shift.troubles.push(BY_CHANCE.to_owned());
    let failing = between(rng, 0.005, 0.08);
    match rng.u8(0..4) {
        0 => shift.troubles.push(format!("kind = 'database'\nfailing = {failing:?}\nwork = 1.0")),
        1 => shift.troubles.push(format!("kind = 'bursts'\nfailing = {failing:?}\nchance = 1.0")),
        2 => shift.troubles.push("kind = 'bursts'\nfailing = 0.2\nchance = 0.1".to_owned()),
        _ => {}
    }
    if rng.u8(0..5) == 0 {
        shift.troubles.push(format!("kind = 'retries'\ntimes = {}", rng.u8(1..=2)));
    }
    if rng.u8(0..4) == 0 {
        let add = shift.rate() * between(rng, -0.3, 1.0);
        shift.ramps.push(Ramp { at_minute: rng.u32(0..15), minutes: rng.u32(2..15), add });
    }
    shift.do_clients_leave = rng.u8(0..3) == 0;
    shift.patch.hangs = shift.do_clients_leave && shift.patch.failing >= 1.0;
    shift
}

fn message(outcome: &Outcome) -> String {
    match &outcome.attempts[0].result {
        Some(Err(ReleaseError::Blocked(text))) => text.plain(),
        _ => String::new(),
    }
}

/// Checks that a series only reports errors that visitors have had, and names a droplet that it has
/// patched and that still gets requests.
fn check_stop(shift: &Shift, outcome: &Outcome) -> Option<&'static str> {
    if !message(outcome).contains(RISE) {
        return None;
    }
    let end = usize::try_from(outcome.attempts[0].until_second / TICK_S).unwrap();
    let oldest_s = OLDEST_SAMPLE_S + u64::from(shift.reports.longest_extra_lag_s());
    let start = end.saturating_sub(usize::try_from(oldest_s / TICK_S).unwrap());
    let (earlier, last) = (&outcome.ticks[start], &outcome.ticks[end]);

    if last.failed_requests <= earlier.failed_requests {
        return Some("the series reports errors, but no request has failed");
    }
    if outcome.patched.iter().any(|id| !last.serving.contains(id)) {
        return Some("a patched droplet was left outside the load balancer");
    }
    let is_advised = |id: &u64| message(outcome).contains(&format!("`dropscale detach {id}`"));
    if !outcome.patched.iter().any(is_advised) && !message(outcome).contains("detach web-base`") {
        return Some("the advice names no patched droplet");
    }
    None
}

fn try_seed(seed: u64) -> Option<String> {
    let shift = draw(seed);
    let outcome = run(&shift);
    let mut faults = check(&shift, &outcome);
    faults.extend(check_stop(&shift, &outcome).map(str::to_owned));
    (!faults.is_empty()).then(|| format!("seed {seed}: {faults:?}\n{shift:?}\n{outcome}"))
}

#[test]
fn a_series_only_stops_for_real_errors_and_names_a_suspect() {
    try_seeds(sample(20, 0..40).collect(), try_seed, "many_seeds_of_patches");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_patch_that_breaks_everything_stops_at_the_first_droplet() {
    let patch = Patch { failing: 1.0, ..Patch::default() };
    let mut shift = Shift { patch, ..Shift::new(4, 20.0, 4, Task::RollingPatch) };
    let mut outcome = run(&shift);
    assert!(outcome.patched.len() == 1 && message(&outcome).contains(RISE), "{outcome}");
    assert_eq!(check_stop(&shift, &outcome), None);

    outcome.patched[0] -= 1;
    assert_eq!(check_stop(&shift, &outcome), Some("the advice names no patched droplet"));

    // Without responses, nothing shows it.
    shift.reports_responses = false;
    assert_eq!(run(&shift).patched.len(), 4);
}

#[test]
fn a_patch_that_hangs_stops_by_the_second_droplet_although_its_visitors_leave() {
    let patch = Patch { failing: 1.0, hangs: true, ..Patch::default() };
    let shift =
        Shift { patch, do_clients_leave: true, ..Shift::new(4, 20.0, 4, Task::RollingPatch) };
    let outcome = run(&shift);
    assert!(outcome.patched.len() <= 2 && message(&outcome).contains(RISE), "{outcome}");
}

#[derive(Debug, Default)]
struct Row {
    /// How many series stop at the first droplet, at the second, at a later one, and never.
    stops: [usize; 4],
    /// How many stop for another reason, such as the load.
    others: usize,
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_patches() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_patches");
    }
}

mod measurements {
    use super::*;

    #[test]
    #[ignore = "prints a score"]
    fn the_score_of_the_patches() {
        let rows: Mutex<BTreeMap<String, Row>> = Mutex::default();
        on_all_cores(chosen_seeds(), |seed| {
            let shift = draw(seed);
            let outcome = run(&shift);
            let is_done = outcome.attempts[0].result == Some(Ok(()));

            let [_, _, responses_lag_s, _] = shift.reports.extra_lags_s;
            let responses = if responses_lag_s > 0 { "late" } else { "current" };
            let mut name =
                format!("{responses} responses, breaks {:3.0}%", shift.patch.failing * 100.0);
            if shift.patch.hangs {
                name += ", unanswered";
            }
            let mut rows = rows.lock().unwrap();
            let row = rows.entry(name).or_default();
            if is_done {
                row.stops[3] += 1;
            } else if message(&outcome).contains(RISE) {
                row.stops[outcome.patched.len().min(3) - 1] += 1;
            } else {
                row.others += 1;
            }
        });

        for (name, row) in rows.into_inner().unwrap() {
            let [first, second, later, never] = row.stops;
            println!(
                "{name}: {first} stop at the first droplet, {second} at the second, {later} later, \
                 {never} never, and {} for another reason",
                row.others
            );
        }
    }
}
