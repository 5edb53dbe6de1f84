//! Runs two binaries of dropscale through the same cases, and reports what they do differently.
//! `.ci/nightly compare` builds them and starts this. `tests/scripts/compare/README.md` explains
//! the cases.
//!
//! `case` reads the cases, with what they are given in `situation` and what they do in `step`.
//! `account` serves the simulated account, and `run` takes a binary through the steps, some of them
//! in a `terminal` or as a `service`, which notifies `receivers`. `outcome` finds the differences,
//! and `accepted` knows the intended ones.

mod accepted;
mod account;
mod case;
mod outcome;
mod proxy;
mod receivers;
mod run;
mod service;
mod situation;
mod step;
mod terminal;
mod text;

use std::num::NonZeroUsize;
use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use accepted::Accepted;
use case::Case;
use clap::Parser;
use futures::{StreamExt, stream};
use jiff::Timestamp;
use outcome::Outcome;
use run::run_case;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error + Send + Sync>>;

/// Operations mostly wait, so more cases run at once than there are cores.
const CASES_PER_CORE: usize = 2;

/// How often a step checks the condition that it waits for.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Compare what two binaries of dropscale do
#[derive(Debug, Parser)]
struct Arguments {
    /// The earlier binary
    #[arg(value_parser = absolute_path)]
    old: PathBuf,
    /// The later binary
    #[arg(value_parser = absolute_path)]
    new: PathBuf,
    /// Run only the cases whose line or file name contains one of these texts
    filters: Vec<String>,
    /// The file that lists the intended differences
    #[arg(long, value_name = "FILE")]
    accepted: Option<PathBuf>,
    /// Also print what the later binary does and says in each case
    #[arg(long)]
    show: bool,
}

/// Each run has another working folder.
fn absolute_path(path: &str) -> std::io::Result<PathBuf> {
    Path::new(path).canonicalize()
}

/// Cases with the same differences, as `accepted.txt` lists them.
struct Group<'a> {
    cases: Vec<&'a str>,
    differences: Vec<String>,
}

#[tokio::main]
async fn main() -> ExitCode {
    match compare(&Arguments::parse()).await {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Returns true if the binaries differ exactly as is accepted.
async fn compare(arguments: &Arguments) -> Result<bool> {
    let started = Instant::now();
    let mut accepted = match &arguments.accepted {
        Some(path) => Accepted::parse(&text::read(path)?)?,
        None => Accepted::default(),
    };
    let mut cases = case::load_all()?;
    if !arguments.filters.is_empty() {
        cases.retain(|case| arguments.filters.iter().any(|filter| case.matches(filter)));
        accepted.retain_cases(|line| cases.iter().any(|case| case.line == line));
    }
    if cases.is_empty() {
        return Err("no case matches the filter".into());
    }

    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    let mut runs = stream::iter(&cases)
        .map(|case| async move { (case, run_both(case, arguments).await) })
        .buffered(cores * CASES_PER_CORE);
    let mut differing = 0;
    let mut groups: Vec<Group> = Vec::new();
    while let Some((case, outcomes)) = runs.next().await {
        let (old, new) = outcomes.map_err(|error| format!("{}: {error}", case.place))?;
        if arguments.show {
            println!("{}\n{new}", case.line);
        }

        let mut differences = old.differences(&new);
        differing += usize::from(!differences.is_empty());
        differences.retain(|difference| !accepted.accept(&case.line, difference));
        if differences.is_empty() {
            continue;
        }
        match groups.iter_mut().find(|group| group.differences == differences) {
            Some(group) => group.cases.push(&case.line),
            None => groups.push(Group { cases: vec![&case.line], differences }),
        }
    }

    for group in &groups {
        println!("{}\n  {}\n", group.cases.join("\n"), group.differences.join("\n  "));
    }
    let failed: usize = groups.iter().map(|group| group.cases.len()).sum();
    let unused = accepted.unused();
    for entry in &unused {
        println!("This is accepted, but no longer differs:\n{entry}\n");
    }
    println!(
        "{} cases in {} seconds: {differing} differ, {failed} of them without an accepted reason.",
        cases.len(),
        started.elapsed().as_secs()
    );
    Ok(failed == 0 && unused.is_empty())
}

/// Gives each binary an account of its own. Both start at the same time, so their samples agree.
async fn run_both(case: &Case, arguments: &Arguments) -> Result<(Outcome, Outcome)> {
    let Arguments { old, new, .. } = arguments;
    let start = Timestamp::now();
    tokio::try_join!(run_case(case, old, old, start), run_case(case, new, old, start))
}
