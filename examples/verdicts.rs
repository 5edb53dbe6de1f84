//! Prints how often releases end with the right verdict:
//! `cargo run --release --example verdicts -- 1000`

#![expect(clippy::unwrap_used, reason = "it is a test that runs for longer")]

#[path = "../tests/release/cases.rs"]
mod cases;

use std::thread;

fn main() {
    let runs: u64 = std::env::args().nth(1).map_or(1000, |runs| runs.parse().unwrap());
    let threads = thread::available_parallelism().map_or(2, usize::from);
    println!("| right, of {runs} | 2 droplets | 4 | 10 | 20 |\n|---|---|---|---|---|");
    for case in cases::CASES {
        let [two, four, ten, twenty] = [2, 4, 10, 20].map(|droplets| {
            let count = move |first| {
                (0..runs)
                    .skip(first)
                    .step_by(threads)
                    .filter(|seed| cases::is_right(case, droplets, *seed))
                    .count()
            };
            let parts: Vec<_> =
                (0..threads).map(|first| thread::spawn(move || count(first))).collect();
            parts.into_iter().map(|part| part.join().unwrap()).sum::<usize>()
        });
        println!("| {case:?} | {two} | {four} | {ten} | {twenty} |");
    }
}
