//! Runs many random runs of the scaling code, or shows one step by step.
//!
//! `cargo run --profile dist --example torture -- --seeds 100000`
//! `cargo run --profile dist --example torture -- --seed 42`

#![expect(clippy::unwrap_used, reason = "it is a test that runs for longer")]

#[path = "../tests/support"]
mod support {
    pub mod actors;
    #[expect(dead_code, reason = "the actors only need some of the commands")]
    pub mod driving;
    #[expect(dead_code, reason = "only another suite knows when data is missing")]
    pub mod promises;
    pub mod request_log;
    #[expect(dead_code, reason = "the actors have their own clouds and nonces")]
    pub mod simulated_account;
}

use std::num::NonZeroUsize;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::thread;
use std::time::Instant;

use clap::Parser;
use support::actors::{self, Tally};

/// How often the progress is printed, in seeds.
const TOLD_EVERY: u64 = 10_000;

/// Runs random runs of the scaling code.
#[derive(Debug, Parser)]
struct Arguments {
    /// How many seeds to try.
    #[arg(long, default_value_t = 10_000)]
    seeds: u64,
    /// The first seed.
    #[arg(long, default_value_t = 0)]
    from: u64,
    /// The distance between two seeds. `--from 4 --step 5` runs only those with workers.
    #[arg(long, default_value_t = 1)]
    step: u64,
    /// Starts at the first seed with an API that answers late.
    #[arg(long, conflicts_with = "from")]
    late: bool,
    /// Runs only this seed and prints each step.
    #[arg(long)]
    seed: Option<u64>,
    /// For how many failures the last steps are printed.
    #[arg(long, default_value_t = 5)]
    show: usize,
}

fn main() -> ExitCode {
    let mut arguments = Arguments::parse();
    if arguments.late {
        arguments.from = actors::LATE_SEEDS;
    }
    match arguments.seed {
        Some(seed) => one(seed),
        None => many(&arguments),
    }
}

fn one(seed: u64) -> ExitCode {
    println!("{}", actors::describe(seed));
    match actors::start(seed, true) {
        Ok(tally) => {
            println!("{tally:#?}");
            ExitCode::SUCCESS
        }
        Err(broken) => {
            println!("seed {}: {}", broken.seed, broken.what);
            ExitCode::FAILURE
        }
    }
}

fn many(arguments: &Arguments) -> ExitCode {
    let begin = Instant::now();
    let next = AtomicU64::new(0);
    let broken = AtomicUsize::new(0);
    let work = || {
        let mut sum = Tally::default();
        loop {
            let number = next.fetch_add(1, Ordering::Relaxed);
            if number >= arguments.seeds {
                return sum;
            }
            match actors::start(arguments.from + number * arguments.step, false) {
                Ok(tally) => sum = sum.and(tally),
                Err(found) if broken.fetch_add(1, Ordering::Relaxed) < arguments.show => {
                    println!("{found}\n");
                }
                Err(found) => println!("seed {}: {}\n", found.seed, found.what),
            }
            // Long runs may be interrupted.
            if number > 0 && number.is_multiple_of(TOLD_EVERY) {
                tell(number, &broken, begin);
            }
        }
    };
    let sum = thread::scope(|scope| {
        let threads = thread::available_parallelism().map_or(2, NonZeroUsize::get);
        let running: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        running.into_iter().map(|thread| thread.join().unwrap()).fold(Tally::default(), Tally::and)
    });
    tell(arguments.seeds, &broken, begin);
    println!("{sum:#?}");
    if broken.into_inner() == 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

fn tell(seeds: u64, broken: &AtomicUsize, begin: Instant) {
    let broken = broken.load(Ordering::Relaxed);
    println!("{seeds} seeds in {:.1} s, {broken} of them broken", begin.elapsed().as_secs_f64());
}
