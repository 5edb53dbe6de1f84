//! Replacing a clone, the hold of a series, and the warning about a busy cluster.

use crossterm::event::KeyCode;
use dropscale::cluster::{Membership, Metric, Reading};
use dropscale::tui::fixtures::Fixture;
use dropscale::tui::task::Task;
use dropscale::worker::{Command, ConfirmedReplacement};

use super::{Screen, clone, decide_again, observation_mut};

fn replace(may_remove_first: bool) -> [Task; 1] {
    let confirmed = ConfirmedReplacement { may_remove_first, ..ConfirmedReplacement::of(clone(2)) };
    [Task::Send(Command::Replace { cluster: 0, confirmed })]
}

/// Three droplets at this CPU usage, with the last one selected.
fn screen(fixture: Fixture, percent: f64) -> Screen {
    let mut screen = Screen::new(fixture);
    screen.update_observation(|observation| {
        observation.history.clear();
        for member in &mut observation.members {
            member.readings.insert(Metric::Cpu, Reading { value: percent, at: observation.at });
        }
    });
    screen.keys("G");
    screen
}

#[test]
fn the_key_and_the_palette_ask_before_they_replace_a_clone() {
    let mut screen = screen(Fixture::new(3), 20.0);
    assert_eq!(screen.keys("C"), []);
    screen.expect("Add web003, and once it works, delete web002");
    assert_eq!(screen.keys("y"), replace(false));

    screen.keys("g:replace web002");
    screen.press(KeyCode::Enter);
    assert_eq!(screen.keys("y"), replace(false));
}

#[test]
fn without_room_the_dialog_says_that_it_removes_first() {
    let mut screen = screen(Fixture::new(3).max(3), 20.0);
    screen.keys("C");
    screen.expect("Delete web002 with its disk, and then add a new clone");
    assert_eq!(screen.keys("y"), replace(true));
}

#[test]
fn some_replacements_cannot_be_confirmed() {
    for (fixture, percent, keys, reason) in [
        (Fixture::new(3), 20.0, "gCy", "it is the base droplet"),
        (Fixture::new(3).max(3), 75.0, "Cy", "The load needs web002"),
        (Fixture::new(3).read_only(), 20.0, "Cy", "--read-only"),
    ] {
        let mut screen = screen(fixture, percent);
        assert_eq!(screen.keys(keys), []);
        screen.expect(reason);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn dialogs_about_one_droplet_warn_from_90_percent_and_can_be_confirmed() {
    for (key, percent, warning) in [
        ("b", 62.0, "Responses may get slow"),
        ("d", 62.0, "Responses may get slow"),
        ("d", 75.0, "overloaded"),
        ("D", 62.0, "Without web002, the others have more to do"),
    ] {
        let mut screen = screen(Fixture::new(3), percent);
        screen.keys(key);
        screen.expect(warning);
        screen.read();
        assert_eq!(screen.keys("y").len(), 1, "{key} {percent}");
    }

    let mut overloaded = screen(Fixture::new(3), 75.0);
    overloaded.keys("b");
    overloaded.expect("Add and reboot (y)");
    overloaded.expect("type :reboot web002");
    overloaded.keys("n:reboot web002");
    overloaded.press(KeyCode::Enter);
    overloaded.expect("Requests may fail");
    overloaded.read();
    assert_eq!(overloaded.keys("y").len(), 1);

    for key in ["b", "d"] {
        let mut screen = screen(Fixture::new(3), 55.0);
        screen.keys(key);
        screen.expect_absent("may get slow");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_dialog_for_all_droplets_warns_of_the_load_that_each_reboot_leaves() {
    for (percent, has_warning) in [(62.0, true), (55.0, false)] {
        let mut screen = screen(Fixture::new(3), percent);
        screen.update_observation(|seen| {
            seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
        });
        screen.keys(":reboot --all");
        screen.press(KeyCode::Enter);
        screen.expect("One at a time");
        if has_warning {
            screen.expect("Responses may get slow");
        } else {
            screen.expect_absent("may get slow");
        }
    }
}

#[test]
fn why_says_that_a_series_keeps_the_droplets() {
    let mut screen = Screen::new(Fixture::new(3).load(0.05));
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let until = cluster.observation().unwrap().at.as_second() + 200;
        let tag = format!("dropscale-series:{}:{until}:aa:bastion", cluster.spec.clone_prefix);
        observation_mut(cluster).members[0].droplet.tags.push(tag);
        decide_again(cluster);
    });
    screen.keys("w");
    screen.expect("Keeping 3");
    screen.expect("Nothing scales down while a command works");
    screen.expect("no removal while a command works on droplets");
}
