//! Runs many cases in parallel, since they wait more than they work.

use std::fmt::Display;
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Instant;

/// Runs all cases, this many at a time, and fails with a list of all failures.
pub fn run_all<C: Display + Sync>(
    what: &str,
    parallel: usize,
    cases: &[C],
    run: impl Fn(&C) -> Result<(), String> + Sync,
) {
    let started = Instant::now();
    let next = AtomicUsize::new(0);
    let failed = Mutex::new(Vec::new());
    std::thread::scope(|scope| {
        for _ in 0..parallel {
            scope.spawn(|| {
                while let Some(case) = cases.get(next.fetch_add(1, Ordering::Relaxed)) {
                    if let Err(problem) = run(case) {
                        failed.lock().unwrap().push(format!("{case}:\n  {problem}"));
                    }
                }
            });
        }
    });
    let failed = failed.into_inner().unwrap();
    println!(
        "{what}: {} cases in {} s, {} failed",
        cases.len(),
        started.elapsed().as_secs(),
        failed.len()
    );
    // The details are long, so each case is named again at the end.
    let summaries: Vec<String> =
        failed.iter().map(|text| text.lines().take(4).collect::<Vec<_>>().join("")).collect();
    assert!(
        failed.is_empty(),
        "{}\n{} of {}:\n{}",
        failed.join("\n"),
        failed.len(),
        cases.len(),
        summaries.join("\n")
    );
}
