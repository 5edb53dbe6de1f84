//! How often releases end as they should, for `docs/measurements.md`.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use dropscale::worker::ReleaseError;
use fastrand::Rng;

use super::breaks::BY_CHANCE;
use super::failures;
use super::random::draw;
use super::run::{Attempt, Outcome, run};
use super::shift::{Shift, Task};
use crate::random::seeds::{chosen_seeds, on_all_cores};

/// Counts the ends of releases, by the kind of their version or day.
#[derive(Default)]
struct Score(Mutex<BTreeMap<String, BTreeMap<&'static str, usize>>>);

impl Score {
    fn add(&self, kind: &str, end: &'static str) {
        *self.0.lock().unwrap().entry(kind.to_owned()).or_default().entry(end).or_default() += 1;
    }

    fn print(self) {
        for (kind, ends) in self.0.into_inner().unwrap() {
            println!("{kind}: {ends:?}");
        }
    }
}

fn end_of(attempt: &Attempt, outcome: &Outcome) -> &'static str {
    match attempt.result {
        Some(Ok(())) => "released",
        Some(Err(ReleaseError::NotInUse)) if outcome.ends_by_saying(attempt, "was withdrawn") => {
            "withdrawn"
        }
        Some(Err(ReleaseError::NotInUse)) => "rejected",
        Some(Err(_)) | None => "no end",
    }
}

mod measurements {
    use super::*;

    #[test]
    #[ignore = "prints a score"]
    fn the_score_of_the_releases() {
        let score = Score::default();
        on_all_cores(chosen_seeds(), |seed| {
            let shift = draw(seed);
            let outcome = run(&shift);
            for attempt in &outcome.attempts {
                let end = end_of(attempt, &outcome);
                let has_broken = outcome.broken_second.is_some_and(|it| it < attempt.until_second);
                if attempt.task.is_broken_release() {
                    score.add("broken from the start", end);
                } else if has_broken {
                    let is_unread = failures::check(attempt, &shift, &outcome).is_none();
                    let is_excused = end == "released" && is_unread;
                    let end =
                        if is_excused { "released before the errors could be read" } else { end };
                    score.add("breaks after its canary", end);
                } else if attempt.task.is_good_release() || attempt.task == Task::BreakingRelease {
                    score.add("good", end);
                }
            }
        });
        score.print();
    }

    /// All droplets begin to fail 0 to 8% of their requests two to eight minutes before a good release.
    #[test]
    #[ignore = "prints a score"]
    fn the_score_of_good_releases_in_a_new_incident() {
        let score = Score::default();
        on_all_cores(chosen_seeds(), |seed| {
            let rng = &mut Rng::with_seed(seed);
            let droplets = rng.usize(1..=5);
            // From a request every four seconds to 40 a second for each droplet. An idle one uses 2%.
            let cpu_percent = 2.0 + 0.25 * 160_f64.powf(rng.f64());
            let task = rng.choice([Task::Release, Task::ReleaseOfBase]).unwrap();
            let incident = "kind = 'bursts'\nfailing = 0.04\nchance = 1.0\nfrom = '10m'";
            let shift = Shift {
                seed,
                troubles: vec![BY_CHANCE.to_owned(), incident.to_owned()],
                // A release starts in second 210 otherwise.
                delay: Duration::from_secs(600 + rng.u64(120..480) - 210),
                ..Shift::new(droplets, cpu_percent, droplets + 3, task)
            };

            let outcome = run(&shift);
            let size = if droplets == 1 { "one droplet" } else { "more droplets" };
            score.add(&format!("{task:?}, {size}"), end_of(&outcome.attempts[0], &outcome));
        });
        score.print();
    }
}
