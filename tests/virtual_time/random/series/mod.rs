//! A rolling command is stopped, quit, hung up, killed, reloaded or cut off from the API at any of
//! its stages. The person then follows the marks or the printed line. These laws are checked against
//! what the simulated droplets have really run:
//!
//! 1. The command runs on each confirmed droplet at most once, and on no other.
//! 2. Every step obeys the present minimum.
//! 3. A stopped series takes no further droplet out, and adds no clone.
//! 4. The advice reaches every droplet that is left, and each droplet is put back.
//!
//! `one_count` has days and laws of its own, about a droplet that returns to the load balancer.

mod day;
mod droplets;
mod one_count;
mod run;

use self::day::Day;
use super::seeds::{chosen_seeds, try_seeds};

fn try_seed(seed: u64) -> Option<String> {
    let day = Day::draw(seed);
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_time().start_paused(true).build().unwrap();
    let faults = runtime.block_on(Box::pin(run::play(&day)));
    if faults.is_empty() {
        return None;
    }
    Some(format!("seed {}: {}\n  {day:?}", day.seed, faults.join("; ")))
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_laws_of_a_series_hold_on_random_days() {
    let with_repeated_command = [58];
    try_seeds((0..20).chain(with_repeated_command).collect(), try_seed, "many_seeds_of_series");
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_series() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_series");
    }
}
