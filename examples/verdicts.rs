//! Prints how often releases end with the right verdict, and how long a broken canary stays:
//! `cargo run --release --example verdicts -- 1000`
//!
//! Further arguments choose columns by their number of droplets, and rows by the start of their
//! names: `1000 3 4 Outage Seconds`.

#![expect(clippy::unwrap_used, reason = "it is a test that runs for longer")]

#[path = "../tests/support"]
mod support {
    #[expect(dead_code, reason = "the cases only release")]
    pub mod driving;
    pub mod release_cases;
}

use std::thread;

use support::release_cases as cases;

const DROPLETS: [u32; 5] = [2, 3, 4, 10, 20];
const QUIET: &str = "Rejected, of QuietAndBroken";
const WITHDRAWN: &str = "Withdrawn, of Quadrupling";
const STAY: &str = "Seconds that a broken canary stays";

fn main() {
    let runs: u64 = std::env::args().nth(1).map_or(1000, |runs| runs.parse().unwrap());
    let (numbers, rows): (Vec<_>, Vec<_>) =
        std::env::args().skip(2).partition(|word| word.parse::<u32>().is_ok());
    let mut columns: Vec<u32> = numbers.iter().map(|word| word.parse().unwrap()).collect();
    if columns.is_empty() {
        columns = DROPLETS.to_vec();
    }

    let print_row = |name: &str, cell: &dyn Fn(u32) -> u64| {
        if rows.is_empty() || rows.iter().any(|start| name.starts_with(start)) {
            let cells: Vec<_> =
                columns.iter().map(|droplets| cell(*droplets).to_string()).collect();
            println!("| {name} | {} |", cells.join(" | "));
        }
    };

    let heads: Vec<_> = columns.iter().map(|droplets| format!("{droplets} droplets")).collect();
    println!("| right, of {runs} | {} |", heads.join(" | "));
    println!("|---|{}", "---|".repeat(columns.len()));
    for case in cases::CASES {
        print_row(&format!("{case:?}"), &|droplets| {
            sum(runs, |seed| cases::is_right(case, droplets, seed).into())
        });
    }
    print_row(QUIET, &|droplets| {
        sum(runs, |seed| cases::is_rejected(cases::Case::QuietAndBroken, droplets, seed).into())
    });
    print_row(WITHDRAWN, &|droplets| {
        sum(runs, |seed| cases::is_withdrawn(cases::Case::Quadrupling, droplets, seed).into())
    });
    print_row(STAY, &|droplets| {
        sum(runs, |seed| cases::broken_canary_stays_s(droplets, seed)) / runs.max(1)
    });
}

/// Adds up the results of all seeds, on all cores.
fn sum(runs: u64, run: impl Fn(u64) -> u64 + Sync) -> u64 {
    let threads = thread::available_parallelism().map_or(2, usize::from);
    let sum_from = |first| (0..runs).skip(first).step_by(threads).map(&run).sum::<u64>();
    thread::scope(|scope| {
        let parts: Vec<_> =
            (0..threads).map(|first| scope.spawn(move || sum_from(first))).collect();
        parts.into_iter().map(|part| part.join().unwrap()).sum()
    })
}
