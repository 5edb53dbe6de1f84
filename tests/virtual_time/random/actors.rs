//! Random runs of `support::actors`: controllers, faults, kills, people and `scale.go`, all at once
//! on one cluster. Each step and the final state are checked. A failing seed prints the command
//! that repeats it.
//!
//! The people change droplets, tags and snapshots, and release and roll back versions, also with a
//! different `release.keep_snapshots` on each machine. Every successful request is checked, and a
//! release must finish or name a command that frees it. Seeds also choose the scenario:
//!
//! - Every fifth seed has queue workers, which people also restart and freeze. No request may
//!   interrupt a job, and every removal must finish.
//! - In every fourth, a person presses keys in the interface beside a service. A key may only
//!   remove droplets that its dialog named. The person takes some removals back, and the terminal is
//!   often killed while it does that.
//! - Three in ten run hooks over simulated SSH, with late keys, dropped connections and a
//!   `clone.prepare` that outlives its timeout. No clone may be blamed for a failed connection.
//! - In every second block of 100,000 seeds, reads are stale by up to a minute.

use std::num::NonZeroUsize;
use std::sync::Mutex;
use std::thread;

use crate::support::actors::{self, Tally};
use crate::support::sample::{sample, small_or_full};

/// How many seeds to try.
const SEEDS: u64 = 300;

/// These take three times as long. `.ci/nightly seeds` tries many more.
const LATE_SEEDS_IN_CI: u64 = 50;

/// The second seed of the sample is a short run that has workers, keys and hooks.
const SAMPLED_SEEDS_APART: usize = 189;

#[test]
fn nothing_is_lost_whatever_the_seed() {
    try_seeds(0, SEEDS);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn nothing_is_lost_with_an_api_that_answers_late() {
    try_seeds(actors::LATE_SEEDS, LATE_SEEDS_IN_CI);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_worker_that_two_recoveries_have_prepared_keeps_its_jobs() {
    if let Err(broken) = actors::start(703_239, false) {
        panic!("{broken}");
    }
}

#[test]
fn people_may_remove_a_clone_that_they_took_out_while_nothing_serves() {
    assert_eq!(actors::remove_last_healthy_clone().unwrap().removed_last_healthy, 1);
}

fn try_seeds(first: u64, count: u64) {
    let seeds = Mutex::new(
        sample(SAMPLED_SEEDS_APART, first..first + count).collect::<Vec<_>>().into_iter(),
    );
    let work = || {
        let mut sum = Tally::default();
        loop {
            let Some(seed) = seeds.lock().unwrap().next() else { return sum };
            match actors::start(seed, false) {
                Ok(tally) => sum = sum.and(tally),
                Err(broken) => panic!("{broken}"),
            }
        }
    };
    let sum = thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(2, NonZeroUsize::get);
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).fold(Tally::default(), Tally::and)
    });
    println!("{sum:#?}");
    assert!(sum.faults > 0 && sum.deaths > 0 && sum.by_hand > 0 && sum.deleted > 0, "{sum:?}");
    assert!(sum.drained > 0, "{sum:?}");
    assert!(sum.refusals > 0 && small_or_full(true, sum.drops > 0 && sum.overruns > 0), "{sum:?}");
    assert!(sum.confirmed > 0, "{sum:?}");
    // These are too rare for the sample.
    assert!(small_or_full(true, sum.released > 0), "{sum:?}");
    assert!(small_or_full(true, sum.removed_by_key > 0 && sum.taken_back > 0), "{sum:?}");
    assert!(small_or_full(true, sum.series_returned > 0 && sum.series_broken > 0), "{sum:?}");
    assert!(small_or_full(true, sum.snapshots_deleted > 0 && sum.replaced > 0), "{sum:?}");
    assert!(small_or_full(true, sum.interrupted > 0 && sum.beside_open_lock > 0), "{sum:?}");
    assert!(
        small_or_full(
            true,
            sum.rebooted > 0 && sum.freed > 0 && sum.adopted > 0 && sum.restarted > 0
        ),
        "{sum:?}"
    );
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_seed_tells_everything_that_happens() {
    for seed in sample(3, [2, 1, 3]) {
        let once = actors::start(seed, false).unwrap();
        assert_eq!(once, actors::start(seed, false).unwrap());
    }
}
