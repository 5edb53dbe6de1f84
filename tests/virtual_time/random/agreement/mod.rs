//! Days on which several machines share a cluster: a service that scales, a CI job that runs commands,
//! an interface at which a person presses keys, and another one that opens late. What the outputs say
//! about an operation must not depend on which process has run it, and must be true.
//!
//! `plan` draws a day, `run` lives through it with the programs in `machine` and `commands`, and `truth`
//! keeps what has happened. `words` reads the outputs as a person would, and `present` and `past` hold
//! them to each [`Law`], apart from the `excuses`. `workers` has the days of queue workers, whose
//! removals take hours.
//!
//! The days have releases and killed processes, but no faults of the API.

mod breaches;
mod commands;
mod excuses;
mod machine;
mod past;
mod plan;
mod present;
mod run;
mod truth;
mod words;
mod workers;

use std::collections::BTreeMap;
use std::fmt::Write;

use self::plan::Plan;
use self::run::Outputs;
use self::truth::Truth;
use super::excuses::Suite;
use super::seeds::{chosen_seeds, try_seeds};
use crate::support::promises;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Law {
    /// The headline and `status` name the machine, the verb, the droplets and the position of the
    /// running operation, and no other work.
    Headline,
    /// A droplet's status shows the work on it.
    Status,
    /// Planned work makes no droplet "unhealthy", and sends no `droplet_failing`.
    PlannedWork,
    /// A droplet that keeps failing after such work does send it.
    RealFailure,
    /// No operation has a second row in Events or in `history`.
    OneRow,
    /// Its row has its machine and its result on every machine.
    SameRow,
    /// Each operation that has changed a droplet has a row on every machine.
    MissingRow,
    /// What a row says has happened in the simulator, and was started at its time by its machine.
    TrueRow,
    /// The README's promises.
    Promises,
}

#[derive(Debug)]
struct Breach {
    law: Law,
    text: String,
}

fn check(truth: &Truth, outputs: &Outputs) -> Vec<Breach> {
    let mut breaches = present::check(truth, outputs);
    for story in &outputs.stories {
        breaches.extend(past::check(story, truth));
    }
    for violation in &outputs.violations {
        let is_left_outside = violation.breach == promises::Breach::ForgottenDroplet
            && truth.was_powered_off_outside(&violation.subject);
        if !excuses::POWERED_OFF_OUTSIDE.covers(is_left_outside) {
            breaches.push(Breach { law: Law::Promises, text: violation.to_string() });
        }
    }
    breaches
}

struct PlayedDay {
    plan: Plan,
    truth: Truth,
    outputs: Outputs,
}

const SUITE: Suite<PlayedDay> = Suite { excuses: excuses::ALL, play, judge: describe_breaches };

fn play(seed: u64) -> PlayedDay {
    let plan = Plan::draw(seed);
    let (truth, outputs) =
        if plan.has_queue_workers { workers::play(seed) } else { run::play(&plan) };
    PlayedDay { plan, truth, outputs }
}

fn describe_breaches(PlayedDay { plan, truth, outputs }: &PlayedDay) -> Option<String> {
    let breaches = check(truth, outputs);
    if breaches.is_empty() {
        return None;
    }

    let mut counts = BTreeMap::<Law, usize>::new();
    for breach in &breaches {
        *counts.entry(breach.law).or_default() += 1;
    }
    let mut text = format!("seed {}: {counts:?}\n", plan.day.seed);
    for Breach { law, text: breach } in &breaches {
        writeln!(text, "{law:?}: {breach}").unwrap();
    }

    writeln!(text, "{:?}\n{:?}\n{:?}", plan.scheduled_commands, plan.keys, truth.faults).unwrap();
    for operation in &truth.operations {
        writeln!(text, "  {operation}").unwrap();
    }
    for story in &outputs.stories {
        writeln!(text, "{}", story.title).unwrap();
        for row in story.rows.iter().filter(|row| row.at >= truth.samples[0].at) {
            writeln!(text, "  {} {}", row.at.strftime("%T"), row.text).unwrap();
        }
    }
    Some(text)
}

fn try_seed(seed: u64) -> Option<String> {
    SUITE.try_seed(seed)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn every_machine_tells_the_same_true_story() {
    let with_removal_after_recovery = [64_280];
    try_seeds(
        (0..8).chain(with_removal_after_recovery).collect(),
        try_seed,
        "many_seeds_of_agreement",
    );
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_agreement() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_agreement");
    }

    #[test]
    #[ignore = "takes a minute"]
    fn each_excuse_of_agreement_is_needed() {
        SUITE.assert_that_each_excuse_is_needed();
    }
}

mod measurements {
    use std::future::pending;
    use std::sync::Arc;

    use dropscale::cloud::RebootMethod;
    use tokio::time::{Instant, sleep};

    use super::*;
    use crate::random::traffic::day::Day;
    use crate::random::traffic::run::{MINUTE, Stage, run_with};
    use crate::support::driving::Drive;

    #[test]
    #[ignore = "only prints seeds"]
    fn the_seeds_that_need_the_excuses_of_agreement() {
        SUITE.print_seeds_that_need_excuses();
    }

    fn day_of_eight() -> Day {
        Day { min: 2, request_limit_factor: 1, ..Plan::calm(8, 120).day }
    }

    fn count_requests(stage: &Stage) -> u64 {
        stage.cloud.world().with(|world| world.requests())
    }

    #[test]
    #[ignore = "only prints figures"]
    fn the_requests_of_an_idle_interface() {
        run_with(&day_of_eight(), async |stage| {
            let _interface = stage.start_interface(false);
            sleep(MINUTE * 10).await;
            let before = count_requests(stage);
            sleep(MINUTE * 60).await;
            println!("an idle interface: {} requests an hour", count_requests(stage) - before);
            pending::<()>().await;
        });
    }

    #[test]
    #[ignore = "only prints figures"]
    fn the_requests_of_a_series_of_eight() {
        run_with(&day_of_eight(), async |stage| {
            let started_at = Instant::now();
            let mut controller = stage.controller();
            let mut series = crate::support::driving::reboots();
            for member in controller.evaluate().await.unwrap().observation.members.iter().rev() {
                series.add(member);
            }
            let method = RebootMethod::Graceful;
            controller.reboot_series(&mut series, method, Arc::new(|_| {})).await.unwrap();

            assert_eq!(series.done.len(), 8, "{:?}", series.failed);
            let minutes = started_at.elapsed().as_secs() / 60;
            println!("a series of eight: {} requests in {minutes}m", count_requests(stage));
            pending::<()>().await;
        });
    }
}
