//! The page of events with a recording.

use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cluster::{Responses, Sample, Series};
use dropscale::control::recording::{FinalLogs, LiveRecorder, Playback, find_incidents, read_live};
use dropscale::tui::RecordedPast;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::task::Task;
use dropscale::worker::{AppState, Event, EventKind};

use super::named_keys::{detach, observe};
use super::why::fail_requests;
use super::{Screen, evaluation, snapshot};
use crate::recording::{key, read};
use crate::support::recorded_cluster::{RETENTION, RecordedCluster};
use crate::support::sample::sample;

/// The recording has started 40 minutes ago. The last clone was lost 20 minutes ago.
fn recorded_night(droplets: usize) -> (AppState, RecordedPast) {
    let (folder, now) = (tempfile::tempdir().unwrap(), fixtures::now().as_second());
    let mut cluster =
        RecordedCluster::new(droplets, now - 2400, folder.path(), "service", RETENTION);
    cluster.pass(600);
    cluster.live = (droplets < 50).then(LiveRecorder::default);
    let name = cluster.members.last().unwrap().droplet.name.clone();
    let lost = cluster.lose_a_clone();
    cluster.live = None;
    cluster.pass(1200);
    let mut recording = read(folder.path());
    let log = [
        "resizing upload 8841 (212 MB)",
        "Out of memory: Killed process 811",
        "error: <b>connect() failed</b>",
    ];
    let log = (1..=12).map(|page| format!("GET /page/{page} 200")).chain(log.map(str::to_owned));
    let log =
        log.map(|text| format!("2025-11-24T11:37:55+0000 {name} shop[811]: {text}")).collect();
    recording.final_logs.push(FinalLogs {
        base: None,
        at: now - 1325,
        droplet: lost.0,
        name,
        log,
        cloud_init: Vec::new(),
        problem: None,
    });
    let state = Fixture::new(droplets - 1).build();
    let replay = Arc::new(Playback::new(&recording, &state.clusters[0].history, ""));
    let live = Arc::new(read_live(&[folder.path().to_owned()], key(), [now - 2000, now - 1200]));
    let incidents =
        Arc::new(find_incidents(&recording, &replay, &state.clusters[0].policy, fixtures::now()));
    (state, RecordedPast { cluster: 0, replay, incidents, live, problem: None })
}

fn night(droplets: usize, size: (u16, u16)) -> Screen {
    let (state, past) = recorded_night(droplets);
    let mut screen = Screen::with(state, fixtures::options(), size);
    screen.app.set_past(past);
    screen.keys("e");
    screen
}

fn night_at_the_runaway() -> Screen {
    let mut screen = night(3, (120, 36));
    screen.keys("/convert");
    screen.press(KeyCode::Enter);
    screen.press(KeyCode::Home);
    screen
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_lost_clone_has_a_lane_its_programs_and_its_last_lines_at_every_size() {
    for droplets in sample(3, [3, 12, 300]) {
        let mut screen = night(droplets, (80, 24));
        for (width, height) in [(80, 24), (120, 36), (200, 60)] {
            screen.resize(width, height);
            screen.expect(if width > 80 { "connect() failed" } else { "The final logs of web" });
            snapshot(&format!("recording_{droplets}_{width}x{height}"), &screen);
        }
        for (width, height) in (1..130)
            .step_by(9)
            .flat_map(|width| (1..40).step_by(3).map(move |height| (width, height)))
        {
            screen.resize(width, height);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_live_page_plays_a_recorded_moment_without_a_login_and_returns() {
    let mut screen = night_at_the_runaway();
    let mut tasks = screen.keys("p");
    snapshot("recording_played", &screen);
    tasks.extend(screen.keys("d"));
    screen.expect("This is a recording");
    tasks.extend(
        [KeyCode::Right, KeyCode::PageDown, KeyCode::PageDown, KeyCode::Home, KeyCode::End]
            .into_iter()
            .flat_map(|key| screen.press(key)),
    );
    screen.expect("CPU of each droplet");
    assert!(!tasks.iter().any(|task| matches!(task, Task::ReadLive(_))), "{tasks:?}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_replay_describes_its_moment_and_keeps_the_present_in_sight() {
    let mut screen = night_at_the_runaway();
    screen.keys("p");
    let headline = |screen: &Screen| -> Vec<String> {
        screen.text().lines().skip(1).take(2).map(|row| row.trim().to_owned()).collect()
    };
    let rows = headline(&screen);
    let (time, moment) = rows[0].split_once("  ").unwrap();
    screen.expect(&format!("at {time}"));
    assert!(moment.contains("3 droplets at ") && !moment.contains("Healthy"), "{rows:?}");
    assert_eq!(screen.text().matches("● serving").count(), 3, "{}", screen.text());
    assert!(rows[1].starts_with("Now  ● Healthy  2 droplets"), "{rows:?}");
    assert!(rows[1].ends_with("i returns"), "{rows:?}");

    screen.update_observation(|seen| {
        let failing =
            Responses { at: seen.at, all: 1000.0, server_errors: 400.0, ..Responses::default() };
        seen.responses = Some(vec![failing]);
    });
    assert_eq!(headline(&screen)[0], rows[0]);
    screen.expect("Now  ✗ 40% of requests fail");
    screen.keys("i");
    assert!(headline(&screen)[0].starts_with("✗ 40% of requests fail"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_played_moment_selects_its_droplet_and_leads_back_to_its_event() {
    let mut screen = night_at_the_runaway();
    let title = screen
        .text()
        .split("web002 at ")
        .nth(1)
        .map(|rest| format!("web002 at {}", &rest[..8]))
        .unwrap();
    screen.keys("p");
    screen.press(KeyCode::Enter);
    screen.expect("╭ web002 ─");
    screen.expect("╭ CPU 80%");
    screen.press(KeyCode::Esc);
    screen.press(KeyCode::Right);
    screen.press(KeyCode::Esc);
    screen.expect(&title);
}

#[test]
fn the_report_has_the_events_the_droplets_the_gap_and_the_last_lines() {
    let mut screen = night(3, (120, 36));
    screen.keys("x");
    let [Task::Save { name, text }] = &screen.press(KeyCode::Enter)[..] else {
        panic!("{}", screen.text())
    };
    assert_eq!(name.rsplit('.').next(), Some("md"));
    for part in [
        "| web002: convert 71% CPU",
        "\n| web002 | ",
        "Nothing was recorded from",
        "\n    2025-11-24T11:37:55+0000 web002 shop[811]: error: <b>",
    ] {
        assert!(text.contains(part), "{part} in {text}");
    }
}

#[test]
fn without_an_incident_the_table_is_offered_before_the_report() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("ex");
    screen.expect("Report");
    let [Task::Save { name, .. }] = &screen.press(KeyCode::Enter)[..] else {
        panic!("{}", screen.text())
    };
    assert_eq!(name.rsplit('.').next(), Some("csv"));
}

#[test]
fn the_kept_lines_of_a_deleted_clone_open_without_a_login_and_lead_back_to_its_event() {
    let mut screen = night(3, (80, 24));
    screen.keys("j");
    let before = screen.text();
    assert_eq!(screen.keys("T"), []);
    screen.expect("Final logs of web002");
    screen.expect("connect() failed");
    screen.resize(80, 12);
    screen.press(KeyCode::End);
    screen.expect_absent("GET /page/1 200");
    screen.press(KeyCode::Home);
    screen.expect("GET /page/1 200");
    screen.resize(80, 24);
    screen.press(KeyCode::Esc);
    assert_eq!(screen.text(), before);
}

/// The terminal only receives the cells that differ, so an equal frame costs no bytes.
#[test]
fn a_newer_recording_changes_no_cell_of_a_frozen_overview() {
    let (state, past) = recorded_night(3);
    let mut screen = Screen::with(state, fixtures::options(), (120, 36));
    let without_recording = screen.buffer().clone();
    screen.keys("Z");
    let frozen = screen.buffer().clone();

    screen.app.set_past(past);
    screen.draw();
    assert_eq!(*screen.buffer(), frozen);

    screen.keys("Z");
    screen.expect_absent("FROZEN");
    assert_ne!(*screen.buffer(), without_recording, "the recording is shown afterwards");
}

#[test]
fn advice_is_in_the_headline_and_not_among_the_events() {
    let mut screen = Screen::new(Fixture::new(3).load(0.9).manual());
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let decision = Arc::clone(&evaluation(cluster).decision);
        let kind = EventKind::Recommendation { decision, is_autoscaling: false };
        cluster.events = Arc::new(vec![Event::new(0, fixtures::now(), kind)]);
    });
    for keys in ["", "e"] {
        screen.keys(keys);
        screen.expect("Needs another droplet  ");
        screen.expect_absent("Autoscaling is off here");
    }
}

#[test]
fn the_page_says_that_the_past_is_loading_until_it_arrives() {
    let mut screen = Screen::with(Fixture::new(2).build(), fixtures::options(), (120, 36));
    screen.app.expect_past();
    screen.keys("e");
    screen.expect("Loading the past");
    assert!(!screen.text().contains("Nothing"), "{}", screen.text());

    screen.app.set_past(RecordedPast::default());
    screen.resize(120, 36);
    screen.expect("Nothing was recorded yet");
    assert!(!screen.text().to_lowercase().contains("loading"), "{}", screen.text());
}

#[test]
fn the_overview_keeps_an_incident_folded_after_a_later_one() {
    let (state, mut past) = recorded_night(4);
    let overview = |past: &RecordedPast| {
        let mut screen = Screen::with(state.clone(), fixtures::options(), (120, 50));
        screen.app.set_past(past.clone());
        screen.draw();
        screen.text()
    };
    let events_in = |text: &str| -> Vec<String> {
        let rows = text.split_once("╭ Events").unwrap().1.lines();
        rows.filter(|row| row.starts_with("│ 11:")).map(str::to_owned).collect()
    };
    let mut before = events_in(&overview(&past));
    assert!(before.iter().any(|row| row.contains(&past.incidents[0].title)), "{before:#?}");

    let at = fixtures::now() - std::time::Duration::from_secs(300);
    let mut later = past.incidents[0].clone();
    later.at = at;
    later.period = [at, at];
    later.title = "A later incident".to_owned();
    Arc::make_mut(&mut past.incidents).push(later);

    let mut after = events_in(&overview(&past));
    let index = after.iter().position(|row| row.contains("A later incident")).unwrap();
    after.remove(index);
    before.truncate(after.len());
    assert_eq!(after, before);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_logs_of_a_moment_say_that_they_lack_a_droplet_which_is_gone() {
    let mut screen = night_at_the_runaway();
    screen.update(|state| {
        let history = Arc::make_mut(&mut state.clusters[0].history);
        let counts = history.serving.samples().iter().map(|it| Sample { value: 3.0, ..*it });
        history.serving = Series::new(counts);
    });
    screen.keys("ichhhT");
    screen.app.add_logs(super::log_summary::failing_droplet(&screen.state));
    screen.draw();
    screen.expect("On the droplets that remain: ");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn on_an_incident_that_is_over_the_key_for_the_logs_shows_the_lines_that_were_kept() {
    let mut screen = night(3, (80, 24));
    screen.expect("T final logs");
    assert_eq!(screen.keys("T"), []);
    screen.expect("Final logs of web002");

    // The filter of the errors and the way through the tabs are about the present.
    for keys in ["E", "<"] {
        let mut screen = night(3, (80, 24));
        screen.keys(keys);
        screen.expect_absent("Final logs of web002");
    }
}

#[test]
fn a_droplet_that_fails_now_takes_the_key_for_the_logs_from_a_past_incident() {
    let mut screen = night(3, (80, 24));
    observe(&mut screen, |seen| seen.members[1].health = dropscale::cluster::Health::Unhealthy);
    assert!(matches!(screen.keys("T")[..], [Task::ReadLogs(Some(_))]), "{}", screen.text());
}

#[test]
fn a_clone_that_was_taken_out_leaves_the_key_for_the_logs_to_a_past_incident() {
    let mut screen = night(3, (80, 24));
    observe(&mut screen, |seen| {
        seen.load_balancer.as_mut().unwrap().membership = dropscale::cluster::Membership::ById;
        detach(&mut seen.members[1]);
    });
    screen.keys("T");
    screen.expect("Final logs of web002");
}

#[test]
fn errors_that_are_not_recorded_yet_take_the_headline_from_a_past_incident() {
    let mut screen = night(3, (80, 24));
    screen.expect(" Now  ");
    screen.update_observation(fail_requests);
    screen.expect("40% of requests fail");
    screen.expect_absent(" Now  ");
}

#[test]
fn while_an_incident_lasts_the_key_for_the_logs_opens_the_summary() {
    let (state, mut past) = recorded_night(3);
    Arc::make_mut(&mut past.incidents).last_mut().unwrap().is_ongoing = true;
    let mut screen = Screen::with(state, fixtures::options(), (80, 24));
    screen.app.set_past(past);
    assert!(matches!(screen.keys("eT")[..], [Task::ReadLogs(Some(_))]), "{}", screen.text());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_incident_without_a_suspect_gets_no_panel_from_before_its_start() {
    for (start_after_s, has_panel) in [(0, true), (30, false)] {
        let (state, mut past) = recorded_night(3);
        let sampled_at = past.live.last().unwrap().second;
        let incident = Arc::make_mut(&mut past.incidents).last_mut().unwrap();
        incident.droplets.clear();
        incident.at = jiff::Timestamp::from_second(sampled_at + start_after_s).unwrap();
        incident.worst_at = incident.at;

        let mut screen = Screen::with(state, fixtures::options(), (120, 36));
        screen.app.set_past(past);
        screen.keys("e");
        assert_eq!(screen.text().contains("PROGRAM"), has_panel, "{}", screen.text());
    }
}

#[test]
fn the_panel_of_a_droplet_shows_no_moment_before_its_creation() {
    let (state, mut past) = recorded_night(3);
    past.live = Arc::default();
    let kept_at = past.replay.final_logs[0].at;
    let incident = Arc::make_mut(&mut past.incidents).last_mut().unwrap();
    incident.worst_at = jiff::Timestamp::from_second(kept_at - 100).unwrap();
    let lanes = &mut Arc::make_mut(&mut past.replay).lanes;
    lanes.last_mut().unwrap().droplet.created_at = kept_at - 77;

    let mut screen = Screen::with(state, fixtures::options(), (120, 36));
    screen.app.set_past(past);
    screen.keys("e");
    screen.expect("╭ web002 at 11:37:55");
}
