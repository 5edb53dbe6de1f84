//! The program is killed at each request in turn, before or after it is carried out. The next run,
//! on this machine or another, finishes or undoes the operation.

use std::fmt;

use super::cases;
use super::harness::{At, Exit, Fault, Harness, Version};
use super::setup::{self, Setup};
use crate::support::sample::{pairs, sample, small_or_full};

struct Kill<'a> {
    setup: &'a Setup,
    at: At,
    is_carried_out: bool,
}

impl fmt::Display for Kill<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let when = if self.is_carried_out { "after" } else { "before" };
        write!(f, "{}, killed at {:?}, {when} it was carried out", self.setup.name, self.at)
    }
}

/// Kills before and after every request.
fn all_kills(setup: &Setup) -> Vec<Kill<'_>> {
    let Exit { changes, reads, .. } = Harness::new(setup).run_undisturbed();
    let at = (1..=changes).map(At::Change).chain((1..=reads).map(At::Read));
    pairs(at, [false, true])
        .map(|(at, is_carried_out)| Kill { setup, at, is_carried_out })
        .collect()
}

/// The kills that leave different clouds: one after each change.
fn different_kills(setup: &Setup) -> Vec<Kill<'_>> {
    let is_after_change = |kill: &Kill<'_>| kill.is_carried_out && matches!(kill.at, At::Change(_));
    all_kills(setup).into_iter().filter(is_after_change).collect()
}

/// Runs the command, kills it, and returns the request that it died at.
fn kill(harness: &Harness<'_>, kill: &Kill<'_>) -> Result<String, String> {
    let fault = Fault::Kill { is_carried_out: kill.is_carried_out };
    let (request, exit) = harness.run_with_fault(kill.setup.command, kill.at, fault)?;
    // After its last request the program ends by itself.
    let is_over = exit.has_ended_before(kill.at) && exit.code == Some(0);
    if exit.code.is_none() || is_over {
        Ok(request)
    } else {
        Err(format!("{request} did not kill it: {exit:?}"))
    }
}

fn kill_and_recover(case: &Kill<'_>) -> Result<(), String> {
    let harness = Harness::new(case.setup);
    let request = kill(&harness, case)?;
    harness.recover().map_err(|problem| format!("{request}\n  {problem}"))
}

#[test]
fn the_next_run_cleans_up_after_a_kill_at_any_change() {
    // Counting the changes of a setup already takes a run.
    let setups = small_or_full(&setup::ALL[..2], &setup::ALL);
    let all = setups.iter().flat_map(different_kills);
    let kills: Vec<Kill<'_>> =
        all.skip(small_or_full(5, 0)).step_by(small_or_full(17, 1)).collect();
    cases::run_all("kills", 12, &kills, kill_and_recover);
}

/// A kill, and that of the next run.
struct TwoKills<'a> {
    first: &'a Kill<'a>,
    /// The change that the next run is killed at.
    at: usize,
    is_carried_out: bool,
}

impl fmt::Display for TwoKills<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}, and the next run at change {}, carried out: {}",
            self.first, self.at, self.is_carried_out
        )
    }
}

mod nightly {
    use super::*;

    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored --nocapture at_any_request`
    #[test]
    #[ignore = "most of them leave the same cloud"]
    fn the_next_run_cleans_up_after_a_kill_at_any_request() {
        let all: Vec<Kill<'_>> = sample(41, setup::ALL.iter().flat_map(all_kills)).collect();
        cases::run_all("kills at any request", 12, &all, kill_and_recover);
    }

    /// `DROPSCALE_TEST_EARLIER=BINARY cargo test -- --ignored --nocapture each_other`
    #[test]
    #[ignore = "needs the last release"]
    fn versions_finish_the_operations_of_each_other() {
        for (first, second) in
            [(Version::Earlier, Version::This), (Version::This, Version::Earlier)]
        {
            let start = |setup| {
                let mut harness = Harness::new(setup);
                harness.version = first;
                harness
            };
            let after_each_change = |setup| {
                let changes = start(setup).run_undisturbed().changes;
                (1..=changes).map(move |at| Kill {
                    setup,
                    at: At::Change(at),
                    is_carried_out: true,
                })
            };
            let kills: Vec<Kill<'_>> =
                sample(5, setup::ALL.iter().flat_map(after_each_change)).collect();
            cases::run_all(&format!("{first:?}, then {second:?}"), 12, &kills, |case| {
                let mut harness = start(case.setup);
                let request = kill(&harness, case)?;
                harness.version = second;
                harness.recover().map_err(|problem| format!("{request}\n  {problem}"))
            });
        }
    }

    /// The run that cleans up is killed as well, at any change. All pairs take hours, so all cases
    /// are a part that has each change as the first and as the second one.
    ///
    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored --nocapture two_kills`
    #[test]
    #[ignore = "takes minutes"]
    fn the_third_run_cleans_up_after_two_kills() {
        let all: Vec<Kill<'_>> = setup::ALL.iter().flat_map(all_kills).collect();
        let firsts = || all.iter().filter(|kill| matches!(kill.at, At::Change(_)));
        let seconds =
            || (1..=14).flat_map(|at| [false, true].map(|is_carried_out| (at, is_carried_out)));
        let pairs = firsts().flat_map(|first| {
            seconds().map(move |(at, is_carried_out)| TwoKills { first, at, is_carried_out })
        });
        cases::run_all("two kills", 8, &sample(7, pairs.step_by(37)).collect::<Vec<_>>(), |case| {
            let harness = Harness::new(case.first.setup);
            kill(&harness, case.first)?;
            harness.expire();
            // It may have fewer changes to make.
            let fault = Fault::Kill { is_carried_out: case.is_carried_out };
            let _ = harness.run_with_fault(&["auto"], At::Change(case.at), fault);
            harness.recover()
        });
    }
}
