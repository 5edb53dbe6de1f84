//! Confirmations: nothing changes in the cloud that the user has not read and confirmed.

use crossterm::event::{KeyCode, KeyModifiers};
use dropscale::cloud::RebootMethod;
use dropscale::cluster::DropletStatus;
use dropscale::scaling::Change;
use dropscale::tui::fixtures::Fixture;
use dropscale::tui::task::Task;
use dropscale::worker::Command;

use super::{Screen, clone, down_to, run, show_droplets_of, up_to};

#[test]
fn enter_cancels_every_confirmation() {
    for (key, fixture) in [
        ("u", Fixture::new(3)),
        ("d", Fixture::new(3)),
        ("a", Fixture::new(3).manual()),
        ("q", Fixture::new(3).scaling_up()),
    ] {
        let mut screen = Screen::new(fixture);
        assert!(screen.keys(key).is_empty());
        screen.expect("[ Cancel ]");
        assert!(screen.press(KeyCode::Enter).is_empty(), "after {key}");
        screen.expect_absent("[ Cancel ]");
    }
}

#[test]
fn y_confirms_and_so_does_the_other_button() {
    let mut screen = Screen::new(Fixture::new(3));
    assert_eq!(screen.keys("uy"), [up_to(4)]);
    screen.keys("u");
    screen.press(KeyCode::Tab);
    screen.expect("[ Add (y) ]");
    assert_eq!(screen.press(KeyCode::Enter), [up_to(4)]);
}

#[test]
fn keys_typed_before_a_confirmation_is_drawn_do_not_confirm_it() {
    for keys in [&[KeyCode::Char('y')][..], &[KeyCode::Tab, KeyCode::Enter]] {
        let mut screen = Screen::new(Fixture::new(3));
        screen.press_early(KeyCode::Char('u'), KeyModifiers::NONE);
        for key in keys {
            assert!(screen.press_early(*key, KeyModifiers::NONE).is_empty());
        }
        screen.draw();
    }
}

#[test]
fn a_removal_names_its_droplet_and_removes_no_other() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("d");
    screen.expect("Deletes   web002 ");
    // Another clone has become the newest meanwhile.
    screen.update(|state| {
        show_droplets_of(Fixture::new(4), &mut state.clusters[0]);
    });
    screen.expect("Deletes   web002 ");
    assert_eq!(screen.keys("y"), [down_to(3, &[clone(2)])]);
}

#[test]
fn a_plan_that_has_changed_must_be_read_again() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("u");
    screen.expect("Adds      web003");
    screen.update(|state| {
        show_droplets_of(Fixture::new(4), &mut state.clusters[0]);
    });
    screen.expect("Adds      web004");
    assert!(screen.keys("y").is_empty());
    screen.expect("Adds      web004");
}

#[test]
fn a_refusal_explains_itself_and_cannot_be_confirmed() {
    let mut screen = Screen::new(Fixture::new(3).max(3));
    screen.keys("u");
    screen.expect("The maximum of 3 droplets is reached");
    screen.expect("[ Close ]");
    assert!(screen.keys("y").is_empty());
    // It became impossible while the dialog was open.
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("u");
    screen.update(|state| {
        state.clusters[0].policy = Fixture::new(3).max(3).build().clusters[0].policy.clone();
    });
    screen.expect("The maximum of 3 droplets is reached");
    assert!(screen.keys("y").is_empty());
}

#[test]
fn a_change_can_be_confirmed_beside_an_addition_and_says_what_it_waits_for() {
    let reboot = Change::Reboot(clone(1), RebootMethod::Graceful);
    for (keys, reason, text, change) in [
        ("jD", "cpu-81-60", "Starts before autoscaling's addition", Change::Detach(clone(1))),
        ("jD", "manual", "within 30s, and at the latest after web003", Change::Detach(clone(1))),
        ("jb", "cpu-81-60", "Starts after web003 has been added, in about 3m 4s.", reboot),
    ] {
        let mut screen = Screen::new(Fixture::new(3).scaling_up());
        screen.update_observation(|seen| {
            let record = format!("dropscale-log:web:{}:3:4:{reason}:here", seen.at.as_second());
            seen.members.last_mut().unwrap().droplet.tags.push(record);
        });
        screen.keys(keys);
        screen.expect(text);
        screen.read();
        assert_eq!(screen.keys("y"), [run(change)]);
    }
}

#[test]
fn a_detach_starts_after_a_booted_clone_of_autoscaling_has_joined() {
    let mut screen = Screen::new(Fixture::new(3).scaling_up());
    screen.update_observation(|seen| {
        let record = format!("dropscale-log:web:{}:3:4:cpu-81-60:here", seen.at.as_second());
        let clone = &mut seen.members.last_mut().unwrap().droplet;
        clone.tags.push(record);
        clone.status = DropletStatus::Active;
    });
    screen.keys("jD");
    screen.expect("Starts after web003 has joined, in about ");
}

#[test]
fn a_droplets_page_removes_that_droplet() {
    let mut screen = Screen::new(Fixture::new(4));
    screen.keys("j");
    screen.press(KeyCode::Enter);
    screen.keys("d");
    screen.expect("Deletes   web001 ");
    assert_eq!(screen.keys("y"), [down_to(3, &[clone(1)])]);
    let mut screen = Screen::new(Fixture::new(4));
    screen.press(KeyCode::Enter);
    screen.keys("d");
    screen.expect("it is the base droplet");
    assert!(screen.keys("y").is_empty());
}

#[test]
fn a_dry_run_shows_the_requests_and_changes_nothing() {
    let mut screen = Screen::new(Fixture::new(3).dry_run());
    screen.keys("u");
    screen.expect("Changes are disabled by --dry-run");
    screen.expect("POST /v2/tags");
    assert!(screen.keys("y").is_empty());
    // The last request can be reached.
    screen.expect("pgdn scroll");
    screen.keys("j");
    (0..20).for_each(|_| drop(screen.press(KeyCode::PageDown)));
    screen.expect("DELETE /v2/tags/<lock>");
}

#[test]
fn read_only_mode_changes_nothing() {
    for key in ["u", "d", "a"] {
        let mut screen = Screen::new(Fixture::new(3).read_only());
        screen.keys(key);
        screen.expect("--read-only");
        assert!(screen.keys("y").is_empty());
    }
}

#[test]
fn autoscaling_is_confirmed_when_it_is_turned_on_but_not_off() {
    let auto = |on| [Task::Send(Command::Auto { cluster: 0, on })];
    let mut screen = Screen::new(Fixture::new(3).manual());
    assert!(screen.keys("a").is_empty());
    assert_eq!(screen.keys("y"), auto(true));
    assert_eq!(Screen::new(Fixture::new(3)).keys("a"), auto(false));
}

#[test]
fn quitting_is_confirmed_if_something_stops_with_it() {
    let calm = || Fixture::new(3).manual();
    assert_eq!(Screen::new(calm()).keys("q"), [Task::Quit]);
    for fixture in [calm().scaling_up(), Fixture::new(3)] {
        let mut screen = Screen::new(fixture);
        assert!(screen.keys("q").is_empty());
        assert_eq!(screen.keys("y"), [Task::Quit]);
    }
}

#[test]
fn nothing_is_confirmed_on_a_screen_that_is_too_small_to_read_it() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("u");
    screen.resize(40, 10);
    assert!(screen.keys("y").is_empty());
    screen.resize(120, 36);
    assert_eq!(screen.keys("y"), [up_to(4)]);
    screen.resize(40, 10);
    assert!(screen.keys("uyq").is_empty());
    assert_eq!(screen.press_early(KeyCode::Char('c'), KeyModifiers::CONTROL), [Task::Quit]);
}

#[test]
fn a_frozen_display_dates_its_headline() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("Z");
    screen.update(|state| state.clusters[0] = Fixture::new(5).build().clusters.remove(0));

    let text = screen.text();
    let rows: Vec<&str> = text.lines().skip(1).take(2).collect();
    assert!(rows[0].contains("12:00:00  ● Healthy  3 droplets"), "{text}");
    assert!(rows[1].contains("Only the header and new messages show the present"), "{text}");
}

#[test]
fn a_display_that_is_frozen_again_does_not_say_the_opposite() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("Zw");
    screen.keys("i");
    screen.expect("no longer frozen");
    screen.keys("Z");
    screen.expect_absent("no longer frozen");
}

#[test]
fn a_paused_display_continues_before_anything_is_changed() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("Z");
    screen.expect("FROZEN");
    screen.update(|state| state.clusters[0] = Fixture::new(5).build().clusters.remove(0));
    screen.expect_absent("web004");
    screen.keys("u");
    screen.expect_absent("FROZEN");
    screen.expect("Adds      web005");
}

#[test]
fn a_warning_says_when_the_metrics_recommend_the_opposite() {
    let mut screen = Screen::new(Fixture::new(3).load(0.9));
    screen.keys("d");
    screen.expect("The metrics recommend the opposite");
}

#[test]
fn the_page_of_a_removed_droplet_closes() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("j");
    screen.press(KeyCode::Enter);
    screen.keys("d");
    screen.update_observation(|observation| {
        observation.members.retain(|member| member.droplet.id != clone(1));
    });
    screen.expect("The droplet no longer exists");
    screen.expect("NAME");
    assert!(
        screen.keys("y").iter().all(|task| !matches!(task, Task::Send(Command::Resize { .. })))
    );
}
