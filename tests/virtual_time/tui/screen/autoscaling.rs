//! The one state of autoscaling, in the header, in the footer and in its dialog.

use dropscale::cluster::{CooldownTag, Health, Pause, ScalerHeartbeat};
use jiff::SignedDuration;

use super::headline::with_targets;
use super::*;

fn beside_service() -> Screen {
    let state = Fixture::new(3).max(9).manual().build();
    let mut screen = Screen::with(state, fixtures::options(), (80, 24));
    let seen_at = fixtures::now() - SignedDuration::from_mins(2);
    screen.update_observation(|seen| {
        seen.scaler_heartbeats = vec![ScalerHeartbeat::new(seen_at, true, (1, 9), "bastion")];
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

fn minutes_ago(minutes: i64) -> jiff::Timestamp {
    fixtures::now() - SignedDuration::from_mins(minutes)
}

fn run_once(seen: &mut Observation, host: &str, minutes: i64) {
    let at = minutes_ago(minutes).as_second();
    seen.members[0].droplet.tags.push(format!("dropscale-seen:web:{at}:once:{host}"));
}

#[test]
fn a_single_run_says_when_it_was_and_is_not_on() {
    let mut screen = beside_service();
    screen.update_observation(|seen| run_once(seen, "bastion", 1));
    screen.expect("auto ran 1m ago");
    screen.expect_absent("AUTO ON");
    // A timer may run it again, so it can still be paused.
    screen.expect("a pause auto");
    screen.keys("a");
    screen.expect("bastion ran dropscale auto 1m ago");
    let tasks = screen.keys("p");
    assert!(format!("{tasks:?}").contains("Pause(Some("), "{tasks:?}\n{}", screen.text());
}

#[test]
fn a_narrow_header_says_what_ran() {
    let mut screen = beside_service();
    screen.update_observation(|seen| run_once(seen, "bastion", 0));
    screen.resize(80, 24);
    screen.expect("auto ran");
}

#[test]
fn a_single_run_does_not_hide_a_service() {
    let mut screen = beside_service();
    screen.update_observation(|seen| {
        run_once(seen, "bastion", 10);
        run_once(seen, "laptop", 1);
        seen.scaler_heartbeats.push(ScalerHeartbeat::new(minutes_ago(1), true, (1, 9), "laptop"));
    });
    screen.expect("AUTO ON");
}

/// Three old droplets that bastion claims to scale, after these samples of the CPU.
fn after_samples(cpu: &[f64], change: fn(&mut Observation)) -> Screen {
    let samples: Vec<(f64, f64)> = cpu.iter().map(|cpu| (*cpu, 100.0)).collect();
    let state = with_targets(Fixture::new(3).max(9).manual(), &samples);
    let mut screen = Screen::with(state, fixtures::options(), (160, 36));
    screen.update_observation(|seen| {
        seen.scaler_heartbeats =
            vec![ScalerHeartbeat::new(minutes_ago(15), true, (1, 9), "bastion")];
        for member in &mut seen.members {
            member.droplet.created_at = minutes_ago(600);
        }
        change(seen);
    });
    screen
}

#[test]
fn a_machine_that_does_not_add_what_is_due_is_not_on() {
    let mut screen = after_samples(&[50.0, 100.0, 100.0, 100.0, 100.0], |_| {});
    screen.expect("AUTO OVERDUE");
    screen.expect("Needs 6 more droplets, but bastion has not acted");
    screen.expect("! Overloaded");
    screen.keys("w");
    screen.expect("a scale-up has been due for 5m");
}

#[test]
fn a_machine_gets_time_to_act() {
    let long = [100.0; 8];
    for screen in [
        after_samples(&[50.0, 50.0, 100.0, 100.0], |_| {}),
        after_samples(&[100.0, 100.0, 100.0, 50.0, 100.0], |_| {}),
        after_samples(&long, |seen| seen.cooldown_tags = vec![CooldownTag { at: minutes_ago(4) }]),
        after_samples(&long, |seen| seen.pauses = vec![Pause { until: minutes_ago(1) }]),
        after_samples(&long, |seen| seen.members[2].droplet.created_at = minutes_ago(5)),
    ] {
        screen.expect("AUTO ON");
        screen.expect_absent("has not acted");
    }

    after_samples(&long, |seen| run_once(seen, "bastion", 1)).expect("auto ran 1m ago");
    after_samples(&long, |seen| run_once(seen, "bastion", 9)).expect("AUTO OVERDUE");
}

#[test]
fn a_substitute_is_only_due_once_its_clone_is_late() {
    /// Makes the newest clone one that has been failing its check since it joined.
    fn add_slow_clone(seen: &mut Observation, joined_minutes_ago: i64) {
        let joined_at = minutes_ago(joined_minutes_ago);
        let deadline = (joined_at + SignedDuration::from_mins(15)).as_second();
        let clone = &mut seen.members[2];
        clone.health = Health::Unhealthy;
        clone.droplet.created_at = joined_at - SignedDuration::from_mins(2);
        clone.droplet.tags.extend([
            format!("dropscale:pending:{}:476ba9be24b2df3e00", joined_at.as_second()),
            format!("dropscale-unconfirmed:{deadline}:476ba9be24b2df3e00"),
        ]);
    }

    after_samples(&[100.0; 8], |seen| add_slow_clone(seen, 6)).expect_absent("has not acted");
    after_samples(&[100.0; 8], |seen| add_slow_clone(seen, 13)).expect("has not acted");
}

#[test]
fn a_cluster_that_needs_droplets_is_neither_healthy_nor_a_number_of_problems() {
    let header = |fixture: Fixture| {
        let state = with_targets(fixture.max(30), &[(100.0, 100.0); 2]);
        let mut screen = Screen::with(state, fixtures::options(), (160, 36));
        screen.keys("Z");
        screen.text().lines().next().unwrap().to_owned()
    };
    for fixture in [Fixture::new(6), Fixture::new(6).cooldown(), Fixture::new(6).scaling_up()] {
        let header = header(fixture);
        assert!(!header.contains("healthy"), "{header}");
    }
    for fixture in [Fixture::new(6).manual().findings(), Fixture::new(6).findings()] {
        let header = header(fixture);
        assert!(header.contains("✗ too few droplets"), "{header}");
    }
}
