//! Tries the seeds of a random test on all cores.

use std::sync::Mutex;
use std::{env, thread};

use super::known_limits::unexpected_failure;

/// Returns the seeds in `DROPSCALE_TEST_SEEDS`, such as `7,100..200`, or else the first 2,000.
pub fn chosen_seeds() -> Vec<u64> {
    let text = env::var("DROPSCALE_TEST_SEEDS").unwrap_or_else(|_| "0..2000".to_owned());
    let mut seeds = Vec::new();
    for part in text.split(',').map(str::trim) {
        match part.split_once("..") {
            Some((first, end)) => seeds.extend(first.parse::<u64>().unwrap()..end.parse().unwrap()),
            None => seeds.push(part.parse().unwrap()),
        }
    }
    seeds
}

pub fn on_all_cores(seeds: Vec<u64>, work: impl Fn(u64) + Sync) {
    let seeds = Mutex::new(seeds.into_iter());
    let next_seed = || seeds.lock().unwrap().next();
    thread::scope(|scope| {
        for _ in 0..thread::available_parallelism().unwrap().get() {
            scope.spawn(|| {
                while let Some(seed) = next_seed() {
                    work(seed);
                }
            });
        }
    });
}

/// Prints each failure that `try_seed` returns, apart from the known limits. `long_test` is the test
/// that repeats one.
pub fn try_seeds(seeds: Vec<u64>, try_seed: fn(u64) -> Option<String>, long_test: &str) {
    let failures = Mutex::new(Vec::new());
    on_all_cores(seeds, |seed| {
        if let Some(failure) = unexpected_failure(long_test, seed, try_seed(seed)) {
            println!("{failure}");
            failures.lock().unwrap().push(seed);
        }
    });

    let failures = failures.into_inner().unwrap();
    assert!(
        failures.is_empty(),
        "{} seeds fail: {failures:?}. To repeat one, run `DROPSCALE_TEST_SEEDS=N cargo test -- \
         --ignored {long_test}`",
        failures.len()
    );
}
