//! A version breaks after its release, and the service tries to make up for that. At a random moment,
//! the service is stopped or killed, and a person rolls back. Whatever the service has left behind, that
//! rollback succeeds, and requests soon stop failing. In every third seed, clones of the broken version
//! fill a `max` of up to 12 by then.

use std::sync::Mutex;
use std::time::Duration;

use fastrand::Rng;

use super::run::{Outcome, Tick, run};
use super::shift::{Breakdown, HANGING, Shift, Task};
use crate::random::seeds::{chosen_seeds, on_all_cores, try_seeds};

const FAILING: &str = "kind = 'database'\nfailing = 1.0\nwork = 0.3";
const TROUBLES: [&str; 4] = ["kind = 'crash'", "kind = 'crash'", HANGING, FAILING];

/// How long requests may go on failing after the start of the rollback.
const LONGEST_FAILURES: Duration = Duration::from_mins(30);

const FAILING_SHARE: f64 = 0.02;

fn draw(seed: u64) -> Shift {
    let rng = &mut Rng::with_seed(seed);
    let droplets = rng.usize(1..=4);
    let max = droplets + rng.usize(0..=3);
    let mut shift = Shift::new(droplets, 40.0 + rng.f64() * 15.0, max, Task::BreakingRelease);
    shift.seed = seed;
    shift.has_service = true;
    shift.retires_base = true;
    if seed % 4 == 3 {
        shift.lag = Duration::from_secs(rng.choice([1, 5, 20]).unwrap());
    }
    let mut breakdown = Breakdown {
        trouble: rng.choice(TROUBLES).unwrap(),
        fills_maximum: seed % 3 == 2,
        service_s: rng.u64(0..2700),
        is_killed: rng.bool(),
        has_extra: rng.bool(),
    };
    // These are drawn last, so that they leave the other seeds as they are.
    if breakdown.fills_maximum {
        shift.max = rng.usize(6..=12);
        breakdown.trouble = rng.choice([HANGING, FAILING]).unwrap();
        breakdown.service_s = rng.u64(0..600);
    }
    shift.tasks.push(Task::LateRollback(breakdown));
    shift
}

/// Returns for how long requests have failed since the start of the rollback.
fn failing_time(outcome: &Outcome) -> Duration {
    let start = outcome.rollback_second.unwrap();
    let is_failing = |[before, after]: &&[Tick; 2]| {
        let failed = after.failed_requests - before.failed_requests;
        failed > (after.requests - before.requests) * FAILING_SHARE
    };
    let last = outcome.ticks.array_windows().rfind(is_failing);
    Duration::from_secs(last.map_or(0, |[_, after]| after.second.saturating_sub(start)))
}

fn try_seed(seed: u64) -> Option<String> {
    let shift = draw(seed);
    let outcome = run(&shift);
    let mut faults: Vec<String> = outcome.violations.iter().map(ToString::to_string).collect();
    for attempt in outcome.attempts.iter().filter(|attempt| attempt.result != Some(Ok(()))) {
        faults.push(format!("{:?} ends with {:?}", attempt.task, attempt.result));
    }
    let time = failing_time(&outcome);
    if time > LONGEST_FAILURES {
        faults.push(format!("requests fail for {time:?} after the start of the rollback"));
    }
    (!faults.is_empty()).then(|| format!("seed {seed}: {faults:?}\n{shift:?}\n{outcome}"))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rollback_ends_the_failures_whenever_the_service_has_stopped() {
    try_seeds((0..12).collect(), try_seed, "many_seeds_of_stops");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_stops() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_stops");
    }
}

mod measurements {
    use super::*;

    #[test]
    #[ignore = "prints figures"]
    fn rollbacks_after_a_stop() {
        let runs = Mutex::new(Vec::new());
        on_all_cores(chosen_seeds(), |seed| {
            let shift = draw(seed);
            let outcome = run(&shift);
            let start = outcome.rollback_second.unwrap();
            let count = outcome.between(start, start)[0].counted();
            let time = failing_time(&outcome);
            println!("seed {seed}: {time:?} with {count} of at most {} droplets", shift.max);
            runs.lock().unwrap().push((time, seed, outcome.to_string()));
        });

        let mut runs = runs.into_inner().unwrap();
        runs.sort();
        let median = runs[runs.len() / 2].0;
        println!(
            "In {} runs, requests failed for a median of {median:?}. The slowest:",
            runs.len()
        );
        for (time, seed, story) in runs.iter().rev().take(3) {
            println!("\n{time:?} with seed {seed}: {:?}\n{story}", draw(*seed));
        }
    }
}
