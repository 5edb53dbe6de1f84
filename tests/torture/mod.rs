//! Random runs: controllers, faults, kills, people and `scale.go`, all at once on one cluster. Each step and the final state
//! are checked. A failing seed prints the command that repeats it.

pub mod run;

use std::num::NonZeroUsize;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;

use run::Tally;

/// How many seeds to try.
const SEEDS: u64 = 300;

#[test]
fn nothing_is_lost_whatever_the_seed() {
    try_seeds(0, SEEDS);
}

#[test]
fn nothing_is_lost_with_an_api_that_answers_late() {
    try_seeds(run::LATE_SEEDS, SEEDS / 2);
}

#[test]
fn people_may_remove_a_clone_that_they_took_out_while_nothing_serves() {
    run::start(17768, false).unwrap();
}

fn try_seeds(first: u64, count: u64) {
    let next = AtomicU64::new(first);
    let work = || {
        let mut sum = Tally::default();
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + count {
                return sum;
            }
            match run::start(seed, false) {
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
    assert!(sum.released > 0 && sum.freed > 0 && sum.drained > 0 && sum.rebooted > 0, "{sum:?}");
    assert!(sum.adopted > 0 && sum.restarted > 0, "{sum:?}");
}

#[test]
fn a_seed_tells_everything_that_happens() {
    for seed in [1, 2, 3] {
        let once = run::start(seed, false).unwrap();
        assert_eq!(once, run::start(seed, false).unwrap());
    }
}
