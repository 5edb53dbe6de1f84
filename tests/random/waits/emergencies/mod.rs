//! An emergency meets routine work at a random moment: a person takes a droplet out, or a rush needs
//! more droplets. `law` says how long it may wait.

mod day;
mod law;
mod run;

use self::day::Day;
use super::in_virtual_time;
use crate::random::seeds::{chosen_seeds, try_seeds};

fn try_seed(seed: u64) -> Option<String> {
    let day = Day::draw(seed);
    let (facts, violations) = in_virtual_time(Box::pin(run::play(&day)));

    let mut faults = Vec::from_iter(law::check(&day, &facts).err());
    faults.extend(violations.iter().map(ToString::to_string));
    if faults.is_empty() {
        return None;
    }
    Some(format!("seed {seed}: {}\n  {day:?}\n  {}", faults.join("; "), facts.story.join("\n  ")))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_emergency_waits_behind_routine_work() {
    let with_recovery_after_kill = [73, 153];
    let seeds = (0..54).chain(with_recovery_after_kill);
    try_seeds(seeds.collect(), try_seed, "many_seeds_of_emergencies");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_emergencies() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_emergencies");
    }
}
