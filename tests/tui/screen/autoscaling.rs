//! The one state of autoscaling, in the header, in the footer and in its dialog.

use dropscale::cluster::{Pause, Presence};
use jiff::SignedDuration;

use super::*;

fn beside_service() -> Screen {
    let state = Fixture::new(3).max(9).manual().build();
    let mut screen = Screen::with(state, fixtures::options(), (80, 24));
    let seen_at = fixtures::now() - SignedDuration::from_mins(2);
    screen.update_observation(|seen| {
        seen.presences = vec![Presence::new(seen_at, true, (1, 9), "bastion")];
    });
    screen
}

fn pause_for(hours: i64) -> Pause {
    Pause { until: fixtures::now() + SignedDuration::from_hours(hours) }
}

fn turn(on: bool) -> Task {
    Task::Send(Command::Auto { cluster: 0, on })
}

#[test]
fn beside_a_service_one_key_pauses_it_and_another_starts_here() {
    let mut screen = beside_service();
    screen.expect("AUTO ON (bastion)");
    screen.expect("a pause auto");
    screen.keys("a");
    screen.expect("bastion was last seen 2m ago");
    snapshot("auto-beside-service", &screen);
    assert_eq!(screen.keys("p"), [run(Change::Pause(Some(pause_for(1))))]);

    assert_eq!(screen.keys("akp"), [run(Change::Pause(Some(pause_for(4))))]);
    assert_eq!(screen.keys("ay"), [turn(true)]);
}

#[test]
fn a_pause_shows_its_end_and_can_be_ended() {
    let mut screen = beside_service();
    screen.update_observation(|seen| seen.pauses = vec![pause_for(1)]);
    screen.expect("PAUSED until 13:00");
    screen.expect_absent("AUTO ON");
    screen.expect("a resume auto");
    assert_eq!(screen.keys("ap"), [run(Change::Pause(None))]);
}

#[test]
fn during_a_pause_the_key_stops_here_at_once_and_then_offers_to_resume() {
    for mut screen in [Screen::new(Fixture::new(3)), beside_service()] {
        screen.update(|state| state.clusters[0].auto = true);
        screen.update_observation(|seen| seen.pauses = vec![pause_for(1)]);
        screen.expect("a stop auto");
        assert_eq!(screen.keys("a"), [turn(false)]);
        screen.expect_absent("Stop here");

        screen.update(|state| state.clusters[0].auto = false);
        screen.expect("This terminal no longer scales");
        screen.expect("[ Close ]");
        assert_eq!(screen.keys("y"), []);
        assert_eq!(screen.keys("p"), [run(Change::Pause(None))]);
    }
}

#[test]
fn auto_on_never_turns_it_off() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys(":auto on");
    assert_eq!(screen.press(KeyCode::Enter), []);
    assert_eq!(screen.keys("y"), []);

    let mut screen = Screen::new(Fixture::new(3).manual());
    screen.keys(":auto on");
    assert_eq!(screen.press(KeyCode::Enter), []);
    assert_eq!(screen.keys("y"), [turn(true)]);
}
