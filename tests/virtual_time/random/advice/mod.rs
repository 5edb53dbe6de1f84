//! Days on which a simulated person sits at the real interface, and only does what its headline says.
//!
//! `story` draws what goes wrong on a day, `headline` and `figures` read the screen as a person would,
//! `person` presses the keys, and `second_screen` visits the other tabs. These laws hold on every
//! seed:
//!
//! 1. A line that the headline or a dialog tells to type is accepted. A named key leads to the dialog
//!    for the named droplet. That dialog only refuses for a reason
//!    that the screen has shown, and a confirmed change is not refused.
//! 2. The screen gives no conflicting advice.
//! 3. Once the fault is over, no clone is left off or out.
//! 4. The README's promises.
//! 5. A quantity that appears twice has one value, the counts match the rows, and no moment in which
//!    requests failed is called healthy.
//! 6. No two rows of the events state the same fact about the same droplet or release at the same
//!    time, and none only reports progress (`events`).
//! 7. The advice for a dead clone buys no second substitute, and `L` is only advised if it can add a
//!    droplet (`purchases`).
//! 8. A confirmed change starts when its dialog said, unless something new happened in between.
//!    `starts` has days of its own for that, because a person who follows the headline is never in a hurry.
//! 9. The headline has the right tense and the age of its data (`real_pace`, which also has days of its own).

pub mod events;
pub mod figures;
pub mod headline;
pub mod person;
mod purchases;
mod real_pace;
pub mod second_screen;
mod starts;
mod story;

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Mutex;

use self::headline::Hint;
use self::person::{Diary, Person};
use self::story::Story;
use super::seeds::{chosen_seeds, on_all_cores, try_seeds};
use super::traffic::day::Day;
use super::traffic::run::{Outcome, run_with};

fn play_with_person(story: &Story) -> (Outcome, Diary) {
    let mut diary = Diary::default();
    let outcome = run_with(&story.day, async |stage| {
        let person = Person::new(stage, story.day.seed, &mut diary);
        let commands = person.interface.commands.clone();
        tokio::join!(Box::pin(story.unfold(stage, &commands)), Box::pin(person.watch()));
    });
    (outcome, diary)
}

fn play_alone(story: &Story) -> Outcome {
    run_with(&story.day, async |stage| {
        let interface = stage.start_interface(true);
        Box::pin(story.unfold(stage, &interface.commands)).await;
        pending::<()>().await;
    })
}

fn describe_faults(story: &Story, outcome: &Outcome, diary: &Diary) -> Option<String> {
    let mut faults = diary.faults.clone();
    faults.extend(outcome.violations.iter().map(ToString::to_string));
    if !diary.forgotten_clones.is_empty() {
        faults.push(format!("{:?} are left off or out:\n{}", diary.forgotten_clones, diary.screen));
    }
    if faults.is_empty() {
        return None;
    }
    let (seed, actions) = (story.day.seed, diary.actions.join("\n"));
    Some(format!("seed {seed}: {}\n{story:?}\n{actions}\n{outcome}", faults.join("; ")))
}

fn try_seed(seed: u64) -> Option<String> {
    let story = Story::draw(seed);
    let (outcome, diary) = play_with_person(&story);
    describe_faults(&story, &outcome, &diary)
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn whoever_follows_the_headline_leaves_nothing_behind() {
    try_seeds((0..14).collect(), try_seed, "many_seeds_of_advice");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn in_a_rush_during_a_release_no_droplet_is_advised_beyond_the_maximum() {
    // On the second day, the clone that reaches the maximum is not listed yet.
    assert_eq!([103, 138].map(try_seed), [None, None]);
}

/// The failed requests in thousands and the droplet-hours of some days.
#[derive(Default)]
struct Cost {
    failed_thousands: f64,
    droplet_hours: f64,
}

impl Cost {
    fn add(&mut self, outcome: &Outcome) {
        self.failed_thousands += outcome.failed_requests / 1000.0;
        self.droplet_hours += outcome.droplet_hours;
    }
}

#[derive(Default)]
struct Score {
    days: usize,
    changes: usize,
    with_person: Cost,
    alone: Cost,
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_person_who_does_nothing_leaves_a_clone_behind() {
    let mut story = Story::draw(0);
    story.day.minutes = 9;
    let mut diary = Diary::default();
    let outcome = run_with(&story.day, async |stage| {
        let person = Person::new(stage, story.day.seed, &mut diary);
        tokio::join!(Box::pin(story.cut_power(stage)), Box::pin(person.only_look()));
    });
    let faults = describe_faults(&story, &outcome, &diary).unwrap();
    assert!(faults.contains(r#"["web001"] are left off or out"#), "{faults}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_key_that_misses_its_droplet_or_opens_nothing_is_a_fault() {
    for (key, fault) in [
        ('D', "has acted on"),
        ('P', "nothing has announced the refusal"),
        ('r', "has opened no dialog"),
    ] {
        let mut diary = Diary::default();
        run_with(&Day::new(4, 62.0, 2), async |stage| {
            let (verb, droplet) = ("takes".to_owned(), Some("web002".to_owned()));
            let hint = Hint { key, verb, droplet, needs_selection: false };
            Box::pin(Person::new(stage, 0, &mut diary).follow_blindly(hint)).await;
            pending::<()>().await;
        });
        assert!(diary.faults.concat().contains(fault), "{fault}: {:?}", diary.faults);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_key_is_advised_that_the_minimum_or_a_running_replacement_would_refuse() {
    assert_eq!([3235, 3355, 3361].map(try_seed), [None, None, None]);
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn many_seeds_of_advice() {
        try_seeds(chosen_seeds(), try_seed, "many_seeds_of_advice");
    }
}

mod measurements {
    use super::*;

    #[test]
    #[ignore = "takes many minutes"]
    fn the_score_of_the_advice() {
        let scores = Mutex::new(BTreeMap::<&str, Score>::new());
        on_all_cores(chosen_seeds(), |seed| {
            let story = Story::draw(seed);
            let (outcome, diary) = play_with_person(&story);
            let alone = play_alone(&story);
            if let Some(faults) = describe_faults(&story, &outcome, &diary) {
                println!("{faults}");
            }

            let mut scores = scores.lock().unwrap();
            let score = scores.entry(story.fault.name()).or_default();
            score.days += 1;
            score.changes += diary.changes;
            score.with_person.add(&outcome);
            score.alone.add(&alone);
        });

        println!(
            "| kind of day | days | changes | with the person | without |\n|---|---|---|---|---|"
        );
        for (kind, Score { days, changes, with_person, alone }) in scores.into_inner().unwrap() {
            let [with_person, alone] = [with_person, alone]
                .map(|cost| format!("{:.0} / {:.0}", cost.failed_thousands, cost.droplet_hours));
            println!("| {kind} | {days} | {changes} | {with_person} | {alone} |");
        }
    }
}
