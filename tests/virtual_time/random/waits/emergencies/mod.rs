//! An emergency meets routine work at a random moment: a person takes a droplet out, or a rush needs
//! more droplets. `law` says how long it may wait.

mod day;
mod excuses;
mod law;
mod run;

use self::day::Day;
use self::law::Facts;
use super::in_virtual_time;
use crate::random::excuses::Suite;
use crate::random::monitor::Violation;
use crate::random::seeds::{chosen_seeds, try_seeds};

struct PlayedDay {
    seed: u64,
    day: Day,
    facts: Facts,
    violations: Vec<Violation>,
}

const SUITE: Suite<PlayedDay> = Suite { excuses: excuses::ALL, play, judge: describe_faults };

fn play(seed: u64) -> PlayedDay {
    let day = Day::draw(seed);
    let (facts, violations) = in_virtual_time(Box::pin(run::play(&day)));
    PlayedDay { seed, day, facts, violations }
}

fn describe_faults(PlayedDay { seed, day, facts, violations }: &PlayedDay) -> Option<String> {
    let mut faults = Vec::from_iter(law::check(day, facts).err());
    faults.extend(violations.iter().map(ToString::to_string));
    if faults.is_empty() {
        return None;
    }
    Some(format!("seed {seed}: {}\n  {day:?}\n  {}", faults.join("; "), facts.story.join("\n  ")))
}

fn try_seed(seed: u64) -> Option<String> {
    SUITE.try_seed(seed)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_emergency_waits_behind_routine_work() {
    let with_recovery_after_kill = [73, 153];
    let seeds = (0..54).chain(with_recovery_after_kill);
    try_seeds(seeds.collect(), try_seed, "many_seeds_of_emergencies");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_excuse_of_emergencies_is_needed() {
    SUITE.assert_that_each_excuse_is_needed();
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_emergencies() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_emergencies");
    }
}

mod measurements {
    #[test]
    #[ignore = "only prints seeds"]
    fn the_seeds_that_need_the_excuses_of_emergencies() {
        super::SUITE.print_seeds_that_need_excuses();
    }
}
