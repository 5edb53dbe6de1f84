//! The law of the interface: every change is one key, one dialog and `y`. The dialog's title is a
//! question, and `y` either sends the change and closes it, or leaves it open and says why.

use std::collections::BTreeSet;

use dropscale::cluster::{
    DropletStatus, Health, Image, Membership, Pause, ReleaseState, ScalerHeartbeat,
};
use fastrand::Rng;
use regex::Regex;

use super::named_keys::detach;
use super::release::{after_release, with_new_snapshot};
use super::resize::{let_wait, reboot_of, removal_of};
use super::session::is_change;
use super::*;
use crate::support::sample::small_or_full;

/// The keys that lead to each dialog. Before the key of the change, they only choose its droplets,
/// and after it, they only fill a field or pick a snapshot.
const CHANGES: [&str; 23] = [
    "u",
    "d",
    "GD",
    "gA",
    "gP",
    "gC",
    "Gb",
    "GC",
    "t",
    "N\r",
    "Nnew snapshot\r",
    "L\r",
    ":auto on\r",
    "j j b",
    ":scale 2\r",
    ":pause 2h\r",
    ":reboot --all\r",
    ":reboot web001 --power-cycle\r",
    ":deploy web-next\r",
    ":run id\r",
    ":run --on web001 id\r",
    ":run --rolling id\r",
    "q",
];

/// Each of these may be part of a situation.
const CIRCUMSTANCES: [fn(&mut Screen); 13] = [
    |screen| set_limits(screen, 1, 3),
    |screen| set_limits(screen, 3, 4),
    |screen| screen.update_observation(|seen| detach(&mut seen.members[2])),
    |screen| screen.update_observation(|seen| seen.members[2].droplet.status = DropletStatus::Off),
    |screen| screen.update_observation(|seen| seen.members[1].health = Health::Unhealthy),
    |screen| screen.update_observation(|seen| seen.members[2].attached = false),
    |screen| screen.update_observation(build_elsewhere),
    |screen| screen.update_observation(give_clones_the_new_version),
    |screen| screen.update_observation(let_another_machine_scale),
    |screen| drop(screen.update(|state| state.clusters[0].auto = false)),
    |screen| let_wait(screen, removal_of(1)),
    |screen| let_wait(screen, reboot_of(1)),
    make_workers,
];

fn set_limits(screen: &mut Screen, min: usize, max: usize) {
    screen.update(|state| {
        let policy = Arc::make_mut(&mut state.clusters[0].policy);
        (policy.min, policy.max) = (min, max);
    });
}

fn build_elsewhere(seen: &mut Observation) {
    let built = Image { droplet: None, ..seen.snapshots[1].clone() };
    seen.snapshots = [seen.snapshots[0].clone(), built].into();
    seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
}

fn give_clones_the_new_version(seen: &mut Observation) {
    for member in &mut seen.members[1..] {
        member.droplet.image = Some(seen.snapshots[1].clone());
    }
}

fn let_another_machine_scale(seen: &mut Observation) {
    seen.scaler_heartbeats = vec![ScalerHeartbeat::new(seen.at, true, (1, 9), "bastion")];
    seen.pauses = vec![Pause { until: seen.at + Duration::from_hours(1) }];
}

pub fn make_workers(screen: &mut Screen) {
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());
    screen.update_observation(|seen| seen.load_balancer = None);
}

/// A person at a screen.
struct Person {
    screen: Screen,
}

impl Person {
    fn in_random_situation(rng: &mut Rng) -> Self {
        let mut screen = match rng.u8(0..4) {
            0 => after_release(ReleaseState::Accepted, "few"),
            1 => after_release(ReleaseState::Rejected, "start"),
            _ => with_new_snapshot(),
        };
        for circumstance in CIRCUMSTANCES {
            if rng.u8(0..5) == 0 {
                circumstance(&mut screen);
            }
        }
        let (width, height) = rng.choice([(80, 24), (120, 36)]).unwrap();
        screen.resize(width, height);
        Self { screen }
    }

    /// Returns the changes that these keys send.
    fn press(&mut self, keys: &str) -> Vec<Task> {
        let mut tasks = Vec::new();
        for key in keys.chars() {
            tasks.extend(self.screen.press(match key {
                '\r' => KeyCode::Enter,
                _ => KeyCode::Char(key),
            }));
        }
        tasks.retain(|task| is_change(task) || *task == Task::Quit);
        tasks
    }

    fn sees(&self, text: &str) -> bool {
        self.screen.text().contains(text)
    }

    fn sees_dialog(&self) -> bool {
        self.sees("[ Cancel ]") || self.sees("[ Close ]")
    }

    fn question(&self) -> Option<String> {
        let text = self.screen.text();
        let title = Regex::new("╭ ([^─╮]+\\?) ─").unwrap().captures(&text)?;
        Some(title[1].to_owned())
    }

    /// Presses `y`, and checks the law. Returns true if that has sent the change.
    fn confirm(&mut self, context: &str) -> bool {
        let question = self.question();
        let before = self.screen.text();
        assert!(question.is_some(), "{context}: the title is no question\n{before}");

        let tasks = self.press("y");
        let context = format!("{context}: {tasks:?}\n{before}\n{}", self.screen.text());
        assert_eq!(tasks.len(), usize::from(before.contains(" (y)")), "{context}");
        if tasks.is_empty() {
            assert_eq!(self.question(), question, "{context}");
            assert!(self.sees("Not confirmed: "), "{context}");
        } else {
            assert!(!self.sees_dialog() && !self.sees("enter choose"), "{context}");
        }
        !tasks.is_empty()
    }
}

/// Makes one change. Returns true if it was sent.
fn try_change(keys: &str, seed: u64) -> bool {
    let context = format!("{keys:?} with seed {seed}");
    let mut rng = Rng::with_seed(seed);
    let mut person = Person::in_random_situation(&mut rng);

    let (first, rest) = keys.split_at(1);
    let mut tasks = person.press(first);
    // A change that is waiting is shown instead of the list of snapshots.
    if first != "N" || !person.sees_dialog() {
        tasks.extend(person.press(rest));
    }
    if tasks == [Task::Quit] {
        return true;
    }
    assert_eq!(tasks, [], "{context}");
    if !person.sees_dialog() {
        // The palette has refused the line, or there is nothing to change.
        let is_refused = keys.starts_with(':') || person.sees("There is no release to roll back");
        assert!(is_refused, "{context}\n{}", person.screen.text());
        return false;
    }
    if person.question().is_none() && person.sees(" (p)") {
        // Autoscaling is on already, so only the pause is left to change, which has its own key.
        return false;
    }

    if person.sees("› [") {
        for _ in 0..rng.u8(0..3) {
            assert_eq!(person.press(rng.choice([" ", "j ", "k "]).unwrap()), [], "{context}");
        }
    }
    for _ in 0..3 {
        person.screen.read();
        if person.confirm(&context) {
            return true;
        }
        if !person.sees("tick the required box first") {
            return false;
        }
        person.press(" ");
    }
    panic!("{context}: the required boxes do not end\n{}", person.screen.text());
}

fn check_law(changes: &[&str], seeds: u64) -> BTreeSet<String> {
    let mut sent = BTreeSet::new();
    for (index, keys) in (0..).zip(changes) {
        for seed in 0..seeds {
            if try_change(keys, index * 1000 + seed) {
                sent.insert((*keys).to_owned());
            }
        }
    }
    sent
}

#[test]
fn every_change_is_one_key_one_dialog_and_y() {
    assert!(!check_law(&CHANGES, small_or_full(1, 300)).is_empty());
}

#[test]
#[ignore = "draws thousands of screens"]
fn the_law_of_the_dialog_holds_in_many_situations_in_which_each_change_succeeds_once() {
    assert_eq!(check_law(&CHANGES, 30), CHANGES.map(str::to_owned).into());
}
