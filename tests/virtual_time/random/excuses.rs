//! An excuse is a condition under which a checker accepts a breach of its law.
//!
//! Each excuse names a seed that fails without it, so an excuse cannot outlive its reason. A fault of
//! the product never gets one: repair it, or add its seed to `known_limits`.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::sync::Mutex;

use super::seeds::{chosen_seeds, on_all_cores};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Excuse {
    pub name: &'static str,
    /// A seed that passes with this excuse, and fails without it.
    pub seed: u64,
}

/// Declares the excuses of a suite as `NAME: seed`, and lists them in `ALL`, so that the test of the
/// suite cannot miss one.
macro_rules! excuses {
    ($($(#[$reason:meta])+ $name:ident: $seed:literal,)+) => {
        use $crate::random::excuses::Excuse;

        $(
            $(#[$reason])+
            pub const $name: Excuse = Excuse { name: stringify!($name), seed: $seed };
        )+

        pub const ALL: &[Excuse] = &[$($name),+];
    };
}
pub(super) use excuses;

thread_local! {
    /// The excuse that does not count now. Each seed is judged on a single thread.
    static DISABLED: Cell<Option<Excuse>> = const { Cell::new(None) };
}

impl Excuse {
    /// Returns `applies`, unless a test is trying the checker without this excuse.
    pub fn covers(self, applies: bool) -> bool {
        applies && DISABLED.get() != Some(self)
    }

    fn while_disabled<T>(self, judge: impl FnOnce() -> T) -> T {
        DISABLED.set(Some(self));
        let result = judge();
        DISABLED.set(None);
        result
    }
}

/// A suite that plays a day first and judges it afterwards, so that one day can be judged several
/// times. Only `judge` may use excuses.
pub struct Suite<Day> {
    pub excuses: &'static [Excuse],
    pub play: fn(u64) -> Day,
    /// Describes the breaches of a day, if it has any.
    pub judge: fn(&Day) -> Option<String>,
}

impl<Day> Suite<Day> {
    pub fn try_seed(&self, seed: u64) -> Option<String> {
        (self.judge)(&(self.play)(seed))
    }

    pub fn assert_that_each_excuse_is_needed(&self) {
        let problems = self.find_problems().join("\n");
        assert!(
            problems.is_empty(),
            "{problems}\nTo look for other seeds, run `DROPSCALE_TEST_SEEDS=0..300 cargo test -- \
             --ignored --nocapture the_seeds_that_need`. Delete an excuse that no seed needs."
        );
    }

    /// Returns the failures of the excuses' seeds, and names each excuse that its seed does not need.
    fn find_problems(&self) -> Vec<String> {
        let mut seeds: Vec<u64> = self.excuses.iter().map(|excuse| excuse.seed).collect();
        seeds.sort_unstable();
        seeds.dedup();

        let problems = Mutex::new(Vec::new());
        on_all_cores(seeds, |seed| {
            let day = (self.play)(seed);
            if let Some(failure) = (self.judge)(&day) {
                problems.lock().unwrap().push(failure);
                return;
            }
            for excuse in self.excuses.iter().filter(|excuse| excuse.seed == seed) {
                if !self.fails_without(*excuse, &day) {
                    let problem = format!("seed {seed} passes without {}", excuse.name);
                    problems.lock().unwrap().push(problem);
                }
            }
        });
        problems.into_inner().unwrap()
    }

    /// Prints for each excuse which of the chosen seeds only pass because of it.
    pub fn print_seeds_that_need_excuses(&self) {
        let seeds_of = Mutex::new(BTreeMap::<&str, Vec<u64>>::new());
        on_all_cores(chosen_seeds(), |seed| {
            let day = (self.play)(seed);
            if let Some(failure) = (self.judge)(&day) {
                println!("{failure}");
                return;
            }
            for excuse in self.excuses.iter().filter(|it| self.fails_without(**it, &day)) {
                seeds_of.lock().unwrap().entry(excuse.name).or_default().push(seed);
            }
        });

        let mut seeds_of = seeds_of.into_inner().unwrap();
        for excuse in self.excuses {
            println!("{}: {:?}", excuse.name, seeds_of.remove(excuse.name).unwrap_or_default());
        }
    }

    fn fails_without(&self, excuse: Excuse, day: &Day) -> bool {
        excuse.while_disabled(|| (self.judge)(day)).is_some()
    }
}

#[test]
fn an_excuse_is_only_needed_if_its_seed_passes_with_it_and_fails_without_it() {
    const EVEN: Excuse = Excuse { name: "EVEN", seed: 2 };
    const SMALL: Excuse = Excuse { name: "SMALL", seed: 4 };
    const LARGE: Excuse = Excuse { name: "LARGE", seed: 7 };

    let suite = Suite {
        excuses: &[EVEN, SMALL, LARGE],
        play: |seed| seed,
        judge: |day| {
            let is_excused = EVEN.covers(day.is_multiple_of(2))
                || SMALL.covers((3..5).contains(day))
                || LARGE.covers(*day > 7);
            if is_excused { None } else { Some(format!("seed {day} fails")) }
        },
    };
    let mut problems = suite.find_problems();
    problems.sort();
    assert_eq!(problems, ["seed 4 passes without SMALL", "seed 7 fails"]);
}
