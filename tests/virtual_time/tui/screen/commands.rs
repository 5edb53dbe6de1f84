//! The commands of the shell in the palette, and in advice.

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{Membership, Pause, Release, ReleaseState, TemporaryLimits, Version};
use dropscale::model::findings::{Finding, FindingKind};
use dropscale::scaling::Change;
use jiff::SignedDuration;

use super::*;
use crate::support::sample::sample;

fn typed(fixture: Fixture, line: &str) -> Screen {
    let mut screen = Screen::new(fixture.max(9));
    screen.keys(&format!(":{line}"));
    screen
}

#[test]
fn a_command_with_arguments_asks_before_it_changes_anything() {
    let (at, until) = (fixtures::now(), fixtures::now() + SignedDuration::from_hours(2));
    let numbers = [
        ("scale 8", resize(8, Change::Up(4))),
        ("dropscale scale +2", resize(6, Change::Up(2))),
        ("scale 2", down_to(2, &[clone(3), clone(2)])),
        ("down web001", down_to(3, &[clone(1)])),
    ];
    let others = [
        ("detach 1002", Change::Detach(clone(2))),
        (
            "limits --max 12 --min 3 --until 2h",
            Change::Limit(Some(TemporaryLimits { at, until, min: 3, max: 12 })),
        ),
        (
            "limits --max=12 --min=3 --until=2h",
            Change::Limit(Some(TemporaryLimits { at, until, min: 3, max: 12 })),
        ),
        ("reboot --power-cycle web001", Change::Reboot(clone(1), RebootMethod::PowerCycle)),
        ("pause 2 hours", Change::Pause(Some(Pause { until }))),
        // 0 leaves the minimum to the configuration and its schedule.
        (
            "limits --max 12 --until 2h",
            Change::Limit(Some(TemporaryLimits { at, until, min: 0, max: 12 })),
        ),
    ];
    for (line, task) in
        sample(7, numbers.into_iter().chain(others.map(|(line, change)| (line, run(change)))))
    {
        let mut screen = typed(Fixture::new(4), line);
        assert_eq!(screen.press(KeyCode::Enter), [], "{line}");
        screen.expect("[ Cancel ]");
        if line.starts_with("reboot") {
            screen.read();
        }
        assert_eq!(screen.keys("y"), [task], "{line}");
    }
}

#[test]
fn a_name_that_starts_a_sentence_stays_as_it_is() {
    let cases = [
        ("limits --max 12 --until 2h", "lb-web takes only"),
        ("down web-base", "web-base is not removed"),
    ];
    for (line, start) in sample(2, cases) {
        let mut screen = typed(Fixture::new(4), line);
        screen.update_observation(|seen| {
            seen.load_balancer.as_mut().unwrap().membership = Membership::ById;
        });
        screen.press(KeyCode::Enter);
        screen.expect(start);
    }
}

#[test]
fn wrong_arguments_are_explained_and_choose_nothing() {
    let cases = [
        ("scale 10", "The maximum is 9 droplets"),
        ("scale -4", "The minimum is"),
        ("scale many", "invalid value 'many'"),
        ("down web00", "There is no droplet \"web00\""),
        ("deploy web-snapshoot", "Looking for that snapshot"),
        ("limits --max 5", "--until <TIME>"),
        ("limits --forget", "There is no learned limit"),
        ("pause 99d", "invalid value '99d'"),
        ("deploy --renw", "a similar argument exists: '--renew'"),
        ("deploy --help", "--retire-base"),
        ("rollback --extra", "There is no release to roll back"),
        ("rollback --from nothing", "There is no snapshot"),
        ("rollback web-v2", "only works in a shell"),
        ("up --yes", "The interface always asks first. Leave out --yes"),
        ("pause 2h -y", "The interface always asks first"),
        ("reboot web001 --interrupt-jobs", "always asks first. Leave out"),
        ("scale 5 --dry-run", "--dry-run is a global option"),
        ("--cluster other down web001", "--cluster is a global option"),
        ("doctor --fix", "doctor --fix only works in a shell"),
        ("run --stdin -- cat", "only works in a shell"),
        ("deploy --size s-2vcpu-4gb", "deploy --size only works in a shell"),
        ("logs --since 2h", "logs --since only works in a shell"),
        ("top web001", "top NAME only works in a shell"),
        ("logs --on web001,web002", "one droplet or all"),
        ("grow 3", "No match"),
    ];
    for (line, error) in sample(7, cases) {
        let mut screen = typed(Fixture::new(4), line);
        screen.expect(error);
        assert_eq!(screen.press(KeyCode::Enter), []);
        screen.expect_absent("[ Cancel ]");
    }
}

#[test]
fn the_names_of_commands_lead_to_their_pages() {
    let cases = [
        ("top", "╭ CPU"),
        ("history", "╭ Events"),
        ("deploy", "Take a new snapshot of web-base"),
        ("rollback", "There is no release to roll back"),
        ("limits", "Limits for a while"),
        ("scale up", "Scale up web?"),
        ("scale 4", "has 4 droplets already"),
        ("resume", "is not paused"),
        ("chart", "Overview › Chart"),
        ("logs web002", "Logs of web002"),
        ("logs -f --on=web002", "Logs of web002"),
        ("logs --grep timeout", "timeout"),
    ];
    for (line, text) in sample(7, cases) {
        let mut screen = typed(Fixture::new(4), line);
        let reads_live = matches!(screen.press(KeyCode::Enter)[..], [Task::ReadLive(Some(_))]);
        assert_eq!(reads_live, line == "top");
        screen.expect(text);
    }
}

#[test]
fn renewing_needs_no_snapshot_name() {
    let mut screen = typed(Fixture::new(4), "deploy --renew");
    screen.press(KeyCode::Enter);
    screen.expect("Renew all clones?");
    assert_eq!(screen.keys("y").len(), 1);
}

#[test]
fn ssh_takes_a_name() {
    let tasks = typed(Fixture::new(4), "ssh web001").press(KeyCode::Enter);
    assert!(matches!(&tasks[..], [Task::Ssh(droplet)] if droplet.id == clone(1)), "{tasks:?}");
}

#[test]
fn the_help_of_a_command_leaves_out_what_is_refused() {
    let screen = typed(Fixture::new(4), "deploy -h");
    screen.expect("--renew");
    for flag in ["--yes", "--size", "--dry-run"] {
        screen.expect_absent(flag);
    }
}

#[test]
fn pause_stops_the_display_and_offers_to_pause_autoscaling() {
    let mut screen = typed(Fixture::new(4), "pause");
    screen.expect("Pause autoscaling on every machine for 1h");
    screen.press(KeyCode::Enter);
    screen.expect("FROZEN");
    screen.keys(":pause");
    screen.press(KeyCode::Down);
    screen.press(KeyCode::Enter);
    screen.expect_absent("FROZEN");
    let until = fixtures::now() + SignedDuration::from_hours(1);
    assert_eq!(screen.keys("y"), [super::run(Change::Pause(Some(Pause { until })))]);
}

#[test]
fn advice_names_what_works_here() {
    let advice = |fixture: Fixture| {
        let mut screen = Screen::new(fixture);
        screen.update(|state| {
            let errors =
                FindingKind::ServerErrors { percent: 9.0, released: Some("v2".to_owned()) };
            let droplet = &state.clusters[0].observation().unwrap().members[1].droplet;
            let findings = [
                Finding::for_cluster(errors),
                Finding::for_droplet(FindingKind::Off, droplet, true),
            ];
            evaluation(&mut state.clusters[0]).findings = Arc::new(findings.into());
        });
        screen.keys("w");
        screen
    };
    let screen = advice(Fixture::new(3));
    screen.expect("to roll back, press t");
    screen.expect(&format!("remove it with :down {}", clone(1)));
    advice(Fixture::new(3).read_only()).expect("to roll back, run dropscale rollback");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn advice_names_the_key_for_a_rollback_only_while_that_concerns_the_same_version() {
    let mut screen = Screen::new(Fixture::new(3));
    let version = |image| Version { image, size: "s-1vcpu-2gb".to_owned() };
    let release = Release {
        number: 2,
        state: ReleaseState::Accepted,
        in_use: version(902),
        other: version(901),
        has_extra: false,
    };
    screen.update_observation(|observation| observation.release = Some(release.clone()));
    screen.update(|state| {
        let errors = FindingKind::ServerErrors { percent: 9.0, released: Some("v2".to_owned()) };
        let command = Some(dropscale::util::advice::dropscale("rollback --from 902"));
        evaluation(&mut state.clusters[0]).findings =
            vec![Finding { command, ..Finding::for_cluster(errors) }].into();
    });
    screen.expect("t rolls back");

    let next = Release { number: 4, in_use: version(903), other: version(902), ..release };
    screen.update_observation(|observation| observation.release = Some(next.clone()));
    screen.expect("to roll back, type :rollback --from 902");
    screen.keys(":rollback --from 902");
    screen.expect("was already superseded");
    assert_eq!(screen.press(KeyCode::Enter), []);
}

#[test]
fn the_help_starts_with_the_keys_of_the_page_and_leads_to_all_keys() {
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (80, 24));
    screen.keys("e?");
    screen.expect("This page");
    screen.expect("N     New release");
    screen.expect_absent("i          Overview");
    screen.press(KeyCode::Down);
    screen.expect("All keys");
    screen.expect("i          Overview");
}

#[test]
fn a_number_of_droplets_counts_from_the_present_even_if_the_display_was_paused() {
    let mut screen = Screen::new(Fixture::new(6).max(9));
    screen.keys("Z");
    screen.update_observation(|observation| observation.members.truncate(4));
    screen.keys(":scale 3");
    screen.press(KeyCode::Enter);
    assert_eq!(screen.keys("y"), [down_to(3, &[clone(3)])]);
}

#[test]
fn a_pause_does_not_wait_for_the_running_operation() {
    let mut screen = typed(Fixture::new(4).scaling_up(), "pause 2h");
    screen.press(KeyCode::Enter);
    assert_eq!(screen.keys("y").len(), 1);
}

#[test]
fn scale_moves_towards_the_maximum_from_above() {
    let mut screen = Screen::new(Fixture::new(4).max(2));
    screen.keys(":scale -1");
    screen.press(KeyCode::Enter);
    assert_eq!(screen.keys("y"), [down_to(3, &[clone(3)])]);
}

#[test]
fn a_small_number_is_no_pause_of_seconds() {
    let mut screen = typed(Fixture::new(4), "pause 2");
    screen.expect("2m or 2h");
    screen.press(KeyCode::Enter);
    screen.expect_absent("[ Cancel ]");
}

#[test]
fn a_pause_may_be_short_or_end_west_of_greenwich() {
    let tomorrow = fixtures::now() + SignedDuration::from_hours(24);
    let day = tomorrow.strftime("%Y-%m-%d");
    let cases = [
        ("pause 30s".to_owned(), fixtures::now() + SignedDuration::from_secs(30)),
        (format!("pause {day} 06:00 -08:00"), format!("{day}T14:00:00Z").parse().unwrap()),
    ];
    for (line, until) in sample(2, cases) {
        let mut screen = typed(Fixture::new(4), &line);
        screen.press(KeyCode::Enter);
        screen.expect("[ Cancel ]");
        assert_eq!(screen.keys("y"), [run(Change::Pause(Some(Pause { until })))], "{line}");
    }
}

#[test]
fn the_start_of_a_name_comes_before_other_words() {
    for text in ["q", "qu", "qui"] {
        let mut screen = typed(Fixture::new(4).manual().demo(), text);
        assert_eq!(screen.press(KeyCode::Enter), [Task::Quit], "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn one_or_two_letters_neither_stop_autoscaling_nor_break_the_demo() {
    for text in ["a", "s", "c", "f", "fa", "cr", "eq", "wl", "su", "ru", "st"] {
        let tasks = typed(Fixture::new(4).demo(), text).press(KeyCode::Enter);
        let is_change = |task: &Task| matches!(task, Task::Send(_) | Task::Suspend);
        assert!(!tasks.iter().any(is_change), "{text}: {tasks:?}");
    }
    typed(Fixture::new(4).demo(), "fai").expect("Fail requests: on the selected droplet");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_snapshot_is_only_denied_after_the_list_was_read_again() {
    let refresh = Task::Send(Command::Refresh { cluster: 0 });
    for (built, answer) in [("v3", "asks first"), ("other", "There is no snapshot \"v3\"")] {
        let mut screen = typed(Fixture::new(3), "deploy");
        assert_eq!(screen.keys(" "), std::slice::from_ref(&refresh));
        assert_eq!([screen.keys("v"), screen.keys("3"), screen.press(KeyCode::Enter)].concat(), []);
        screen.update(|_| {});
        screen.expect("Looking for that snapshot");

        screen.update_observation(|seen| {
            let old = seen.snapshot.clone().unwrap();
            let new = dropscale::cluster::Image { id: 7, name: built.to_owned(), ..old.clone() };
            seen.snapshots = [old, new].into();
        });
        screen.expect(answer);
    }

    let screen = typed(Fixture::new(3).api_down(), "deploy v3");
    screen.expect("The snapshots cannot be read");
}
