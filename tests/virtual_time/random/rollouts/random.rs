//! Random rollouts. Every second seed has late reads, every fifth a limit of workers, and every
//! seventh a version that hangs. Two of nine have a version that only breaks after its canary.

use std::time::Duration;

use fastrand::Rng;

use super::checker::check;
use super::run::run;
use super::shift::{HANGING, LateFlaw, Ramp, Shift, Surge, Task};
use crate::api_variants::reports::{FIRST_SEED, Reports};
use crate::random::seeds::{chosen_seeds, try_seeds};
use crate::random::traffic::day::{Kind, Workers};
use crate::support::sample::sample;

const RULES: [&str; 5] = [
    "target.cpu = 60",
    "target.cpu = 80",
    "target.cpu = 60\nforecast = 'full'",
    "target.load = 0.6",
    "target.requests = 60",
];

const TASKS: [Task; 8] = [
    Task::Release,
    Task::Release,
    Task::ReleaseWithExtra,
    Task::BadRelease,
    Task::Rollback,
    Task::RebootAll,
    Task::RebootAll,
    Task::Replace,
];

const LATE_FLAWS: [&str; 4] = [
    HANGING,
    HANGING,
    "kind = 'database'\nfailing = 1.0\nwork = 0.3",
    "kind = 'database'\nfailing = 0.2\nwork = 1.0",
];

fn between(rng: &mut Rng, least: f64, most: f64) -> f64 {
    least + rng.f64() * (most - least)
}

pub fn draw(seed: u64) -> Shift {
    let rng = &mut Rng::with_seed(seed);
    let droplets = rng.usize(2..=7);
    let max = droplets + rng.usize(0..=5);
    let mut shift = Shift::new(droplets, between(rng, 25.0, 85.0), max, Task::Release);
    shift.seed = seed;
    shift.reports = Reports::of_seed(seed);
    shift.rule = rng.choice(RULES).unwrap();
    shift.has_service = rng.u8(0..4) > 0;
    shift.tasks = (0..rng.usize(1..=3)).map(|_| rng.choice(TASKS).unwrap()).collect();
    if seed % 2 == 1 {
        shift.lag = Duration::from_secs(rng.choice([1, 5, 20, 60]).unwrap());
    }

    for _ in 0..rng.usize(1..=3) {
        let add = shift.rate() * between(rng, -0.3, 0.5);
        shift.ramps.push(Ramp { at_minute: rng.u32(0..50), minutes: rng.u32(0..15), add });
    }
    if rng.u8(0..3) > 0 {
        let cpu_percent = between(rng, 70.0, 95.0);
        let successors = rng.usize(1..=3);
        shift.surge = Some(Surge { successors, cpu_percent, minutes: rng.u32(5..100) });
    }

    // These are drawn last, so that they leave the rest of each seed as it is.
    let can_detach_base = max < 10;
    if rng.bool() && shift.tasks[0] == Task::Release && can_detach_base {
        shift.tasks[0] = Task::Update;
    }
    if rng.bool() && shift.tasks[0] == Task::Replace {
        shift.tasks[0] = Task::ReplaceTwice(rng.u64(0..120));
    }
    if seed % 5 == 1 {
        limit_workers(&mut shift, rng);
    }
    if seed % 7 == 3 {
        shift.tasks.insert(0, Task::HangingRelease);
        shift.troubles.push(Kind::Retries(rng.u16(0..=3)).settings());
    }
    if matches!(seed % 9, 2 | 4) {
        break_after_canary(&mut shift, rng);
    }
    shift
}

/// Makes the only task a release whose version breaks in a later batch.
fn break_after_canary(shift: &mut Shift, rng: &mut Rng) {
    shift.tasks = vec![Task::BreakingRelease];
    // A single clone has no later batch.
    shift.droplets += 1;
    shift.max += 1;

    let after_s = rng.choice([0, 0, 60, 180, 600]).unwrap();
    shift.late_flaw = Some(LateFlaw { trouble: rng.choice(LATE_FLAWS).unwrap(), after_s });
    shift.troubles.push(Kind::Retries(rng.u16(0..=3)).settings());
    shift.ramps.push(Ramp { at_minute: 5, minutes: 0, add: shift.rate() * between(rng, 0.0, 0.5) });
}

/// Makes the application full before its processors are, which only the service can answer.
fn limit_workers(shift: &mut Shift, rng: &mut Rng) {
    let workers = Workers::draw(rng);
    shift.has_service = true;
    shift.full_at = workers.full_at;
    shift.troubles.push(Kind::Workers(workers).settings());
    match rng.u8(0..4) {
        0 => shift.troubles.push(Kind::QueuedCheck.settings()),
        1 => shift.troubles.push(Kind::Retries(rng.u16(1..=3)).settings()),
        _ => {}
    }

    // The workers start as busy as the processors would have been, but a surge overloads them.
    shift.cpu_percent *= workers.full_at;
    for ramp in &mut shift.ramps {
        ramp.add *= workers.full_at;
    }
    if let Some(surge) = &mut shift.surge {
        surge.cpu_percent *= workers.full_at * 1.5;
    }
}

/// Returns the faults of a seed, and what happened.
fn try_seed(seed: u64) -> Option<String> {
    let shift = draw(seed);
    let outcome = run(&shift);
    let faults = check(&shift, &outcome).join("; ");
    (!faults.is_empty()).then(|| format!("seed {seed}: {faults}\n{shift:?}\n{outcome}"))
}

#[test]
fn our_own_work_costs_no_request() {
    try_seeds(sample(43, 0..84).collect(), try_seed, "many_seeds_of_rollouts");
}

/// Droplets had just left, and the readings were still those of the larger cluster.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_series_knows_the_load_whatever_the_policy_measures() {
    for seed in [199, 350] {
        assert_eq!(try_seed(seed), None);
    }
}

/// `replace` starts when the newest sample is the one in which a release has removed a droplet.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_departure_hides_no_overload_from_a_series() {
    assert_eq!(try_seed(185), None);
}

/// The release had left the rest at 89%, where responses are slow.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn slow_responses_of_a_crowded_cluster_reject_no_version() {
    assert_eq!(try_seed(1193), None);
}

/// The first list after the start was from before it.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_late_list_ends_no_release() {
    assert_eq!(try_seed(1943), None);
}

/// The workers stay full for long, and in most of these the droplets fail their check in turns.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_lasting_overload_of_the_workers_rejects_no_version() {
    try_seeds(vec![106, 341, 471, 491, 1641, 1791], try_seed, "many_seeds_of_rollouts");
}

/// 62% of the requests failed before the canary, and 8% once the surge was over.
#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_earlier_overload_of_the_workers_hides_no_broken_version() {
    assert_eq!(try_seed(1866), None);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn late_sources_and_an_overload_hide_no_broken_version() {
    assert_eq!(try_seed(4035), None);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn our_own_work_costs_no_request_with_late_sources() {
    try_seeds((FIRST_SEED..FIRST_SEED + 30).collect(), try_seed, "many_seeds_of_rollouts");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_rollouts() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_rollouts");
    }
}
