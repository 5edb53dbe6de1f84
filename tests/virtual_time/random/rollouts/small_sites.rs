//! Clusters of one to four droplets at or just below `max`, which take several releases and rollbacks
//! in a row. Their snapshots are built elsewhere, so the first good one retires the base droplet.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use fastrand::Rng;

use super::checker::check;
use super::exceptions::{self, Exception};
use super::old_versions;
use super::run::{Attempt, Outcome, TICK_S, Tick, run};
use super::shift::{Shift, Task};
use crate::random::seeds::{chosen_seeds, on_all_cores, try_seeds};

const TASKS: [Task; 5] =
    [Task::Release, Task::Release, Task::BadRelease, Task::Rollback, Task::Rollback];

/// What the person says before they repeat a refused command.
const RETRY: &str = "again with --extra";

fn draw(seed: u64) -> Shift {
    let rng = &mut Rng::with_seed(seed);
    let droplets = rng.usize(1..=4);
    let max = droplets + rng.usize(0..=2);
    // At this usage, autoscaling neither adds nor removes a droplet.
    let cpu_percent = 50.0 + rng.f64() * 4.0;
    let mut shift = Shift::new(droplets, cpu_percent, max, Task::Release);
    shift.seed = seed;
    shift.retires_base = true;
    shift.reads_advice = true;
    shift.tasks.extend((0..rng.usize(2..=4)).map(|_| rng.choice(TASKS).unwrap()));
    if seed % 4 == 3 {
        shift.lag = Duration::from_secs(rng.choice([1, 5, 20]).unwrap());
    }
    shift.has_service = seed.is_multiple_of(2);
    if shift.has_service {
        shift.tasks.push(Task::Rush);
        if !seed.is_multiple_of(8) {
            Exception::draw(&mut shift, rng);
        }
    }
    shift
}

fn at(second: u64, outcome: &Outcome) -> &Tick {
    outcome.between(0, second).last().unwrap()
}

fn after<'a>(attempt: &Attempt, outcome: &'a Outcome) -> &'a Tick {
    at(attempt.until_second + 2 * TICK_S, outcome)
}

/// Checks that the work leaves as many droplets serving as it found, and none but the base droplet idle.
fn check_drift(attempt: &Attempt, shift: &Shift, outcome: &Outcome) -> Option<String> {
    let end = after(attempt, outcome);
    let is_right = if shift.has_service {
        end.counted() <= shift.max
    } else {
        end.counted() == shift.droplets && end.serving.len() == shift.droplets
    };
    let (serving, all) = (end.serving.len(), end.droplets);
    (!is_right).then(|| format!("after {:?}, {serving} of {all} droplets serve", attempt.task))
}

/// Checks that a task ends as it should, and that no release leaves the old version serving.
fn check_end(attempt: &Attempt, shift: &Shift, outcome: &Outcome) -> Option<String> {
    let end = after(attempt, outcome);
    let fills_maximum = shift.exception.is_none_or(Exception::fills_maximum);
    let fault = match attempt.task {
        Task::Rush if fills_maximum && end.serving.len() < shift.max => "lacks a droplet",
        Task::Release if !end.is_base_out => "leaves the old version serving",
        Task::Rollback if attempt.result != Some(Ok(())) => "fails",
        Task::Rollback if !end.is_base_out => "returns the base droplet",
        _ => return None,
    };
    Some(format!("{:?} from minute {} {fault}", attempt.task, attempt.from_second / 60))
}

/// Checks that a command only needs `--extra` if all places below `max` have a droplet that is not retired.
fn check_refusals(shift: &Shift, outcome: &Outcome) -> Option<String> {
    let mut retries = outcome.said.iter().filter(|(_, text)| text.contains(RETRY));
    let (second, _) = retries.find(|(second, _)| at(*second, outcome).counted() < shift.max)?;
    Some(format!("in minute {}, a command needs --extra although there is room", second / 60))
}

fn try_seed(seed: u64) -> Option<String> {
    let shift = draw(seed);
    let outcome = run(&shift);
    let mut faults = check(&shift, &outcome);
    for attempt in &outcome.attempts {
        faults.extend(check_drift(attempt, &shift, &outcome));
        faults.extend(check_end(attempt, &shift, &outcome));
    }
    faults.extend(check_refusals(&shift, &outcome));
    faults.extend(exceptions::check(&shift, &outcome));
    faults.extend(old_versions::check(&outcome));
    (!faults.is_empty()).then(|| format!("seed {seed}: {faults:?}\n{shift:?}\n{outcome}"))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_retired_base_droplet_takes_no_place_and_the_count_does_not_drift() {
    try_seeds(vec![0, 12], try_seed, "many_seeds_of_small_sites");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_small_sites() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_small_sites");
    }
}

mod measurements {
    use super::*;

    #[derive(Default)]
    struct Score {
        days: usize,
        lost_clones: usize,
        failed_requests: f64,
    }

    /// Only counts the seeds with an exception, and those from the start of their rush on.
    #[test]
    #[ignore = "prints a score"]
    fn the_score_of_small_sites() {
        let scores = Mutex::new(BTreeMap::<&str, Score>::new());
        on_all_cores(chosen_seeds(), |seed| {
            let shift = draw(seed);
            let Some(exception) = shift.exception else { return };
            let outcome = run(&shift);
            let [first, .., last] = exceptions::since_rush(&outcome) else { panic!("seed {seed}") };
            let lost_clones = exceptions::needless_losses(&shift, &outcome).len();
            let failed_requests = last.failed_requests - first.failed_requests;
            println!(
                "seed {seed}: {lost_clones} deleted, {failed_requests:.0} failed, {exception:?}"
            );

            let mut scores = scores.lock().unwrap();
            for kind in exception.kinds() {
                let score = scores.entry(kind).or_default();
                score.days += 1;
                score.lost_clones += lost_clones;
                score.failed_requests += failed_requests;
            }
        });

        for (kind, Score { days, lost_clones, failed_requests }) in scores.into_inner().unwrap() {
            println!(
                "{kind}: {days} days, {lost_clones} sound clones deleted while the load needed them, \
                 {failed_requests:.0} failed requests"
            );
        }
    }
}
