//! A person makes one change, while droplets die, stay off or are deleted by hand, and autoscaling
//! adds clones. `laws` says what holds for the waits of such a day. `emergencies` has days of its own.

mod day;
mod emergencies;
mod excuses;
mod laws;
mod run;

use self::day::{Day, Fate, Wish};
use self::laws::{Facts, LAWS};
use super::excuses::Suite;
use super::monitor::Violation;
use super::seeds::{chosen_seeds, try_seeds};

fn in_virtual_time<T>(day: impl Future<Output = T>) -> T {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_time().start_paused(true).build().unwrap().block_on(day)
}

struct PlayedDay {
    day: Day,
    facts: Facts,
    violations: Vec<Violation>,
}

const SUITE: Suite<PlayedDay> = Suite { excuses: excuses::ALL, play, judge: describe_faults };

fn play(seed: u64) -> PlayedDay {
    let day = Day::draw(seed);
    let (facts, violations) = in_virtual_time(Box::pin(run::play(&day)));
    PlayedDay { day, facts, violations }
}

fn describe_faults(PlayedDay { day, facts, violations }: &PlayedDay) -> Option<String> {
    let mut faults: Vec<String> = LAWS.iter().filter_map(|law| law(day, facts).err()).collect();
    for violation in violations {
        let is_of_subject =
            facts.subject.is_some_and(|id| facts.lives[&id].name == violation.subject);
        if !excuses::DROPLET_THAT_STAYS_OFF.covers(day.fate == Fate::StaysOff && is_of_subject) {
            faults.push(violation.to_string());
        }
    }
    // A command that always fails would keep the first law.
    let has_failed = facts.outcome.as_ref().is_some_and(|outcome| !outcome.is_done());
    let is_subject_deleted = facts.deleted.is_some() && facts.deleted == facts.subject;
    if day.fate == Fate::Works && !is_subject_deleted && has_failed {
        faults.push("the command has failed without a reason".to_owned());
    }
    if facts.outcome.is_none() && !excuses::RELEASE_WITHOUT_CANARY.covers(facts.deleted.is_some()) {
        faults.push("the release cannot be rolled back".to_owned());
    }

    if faults.is_empty() {
        return None;
    }
    Some(format!("seed {}: {}\n  {:?}\n  {day:?}", day.seed, faults.join("; "), facts.outcome))
}

fn try_seed(seed: u64) -> Option<String> {
    SUITE.try_seed(seed)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_laws_of_waiting_hold_on_random_days() {
    let with_second_addition = [5025, 5056, 5190];
    let with_unlisted_clones = [5113, 5149];
    let with_rival_locks = [9190];
    let with_late_addition = [40_342];
    let with_ended_release = [40_441];
    let with_removal_beside_droplet_that_stays_off = [50_211, 70_235];
    let with_deletion_while_lock_closes = [70_324, 70_423];
    let seeds = (0..60)
        .chain(with_second_addition)
        .chain(with_unlisted_clones)
        .chain(with_rival_locks)
        .chain(with_late_addition)
        .chain(with_ended_release)
        .chain(with_removal_beside_droplet_that_stays_off)
        .chain(with_deletion_while_lock_closes);
    try_seeds(seeds.collect(), try_seed, "many_seeds_of_waits");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_law_of_waiting_can_fail() {
    let is_plain = |day: &Day| {
        let is_calm = day.fate == Fate::Works && day.deletion.is_none() && day.read_lag.is_zero();
        day.wish == Wish::Attach && day.has_rush && is_calm
    };
    let day = (0..1000).map(Day::draw).find(is_plain).unwrap();
    let facts = play(day.seed).facts;
    let subject = facts.subject.unwrap();
    let clone = *facts.lives.keys().last().unwrap();

    let broken_laws = |change: &dyn Fn(&mut Facts)| -> Vec<usize> {
        let mut facts = facts.clone();
        change(&mut facts);
        (1..=LAWS.len()).filter(|number| LAWS[number - 1](&day, &facts).is_err()).collect()
    };
    assert_eq!(broken_laws(&|_| {}), [0; 0]);
    assert_eq!(broken_laws(&|it| it.left_at_ms = it.ended_at_ms + 1), [1]);
    let delete_subject = |it: &mut Facts| {
        it.lives.get_mut(&subject).unwrap().existed_until_ms = it.ended_at_ms - 5_000;
    };
    assert_eq!(broken_laws(&delete_subject), [1]);
    let wait_for_deleted_clone = |it: &mut Facts| {
        it.deleted = Some(clone);
        let life = it.lives.get_mut(&clone).unwrap();
        life.awaited_until_ms = life.existed_until_ms + 121_000;
    };
    assert_eq!(broken_laws(&wait_for_deleted_clone), [2]);
    assert_eq!(broken_laws(&|it| it.locked_at_ms = None), [3]);
    assert_eq!(broken_laws(&|it| it.locked_at_ms = Some(it.asked_at_ms + 31_000)), [3]);
    let delay_clone = |it: &mut Facts| {
        let life = it.lives.get_mut(&clone).unwrap();
        life.attached_at_ms = life.booted_at_ms.map(|at_ms| at_ms + 91_000);
    };
    assert_eq!(broken_laws(&delay_clone), [4]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn each_excuse_of_waits_is_needed() {
    SUITE.assert_that_each_excuse_is_needed();
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_waits() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_waits");
    }
}

mod measurements {
    #[test]
    #[ignore = "only prints seeds"]
    fn the_seeds_that_need_the_excuses_of_waits() {
        super::SUITE.print_seeds_that_need_excuses();
    }
}
