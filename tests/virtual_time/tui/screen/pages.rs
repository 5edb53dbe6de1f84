//! Pages: selections, charts, and how old the data is.

use std::sync::Arc;

use crossterm::event::KeyCode;
use dropscale::cluster::{
    DropletStatus, Health, Image, Lock, Metric, Nonce, OperationTag, Release, ReleaseState, Sample,
    ScalerHeartbeat, Series, Version,
};
use dropscale::scaling::{Change, Deployment};
use dropscale::tui::Options;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::task::Task;
use dropscale::worker::{Command, Event, EventKind};
use jiff::{SignedDuration, Timestamp};

use super::{Screen, clone, decide_again, evaluation, observation_mut, run};

#[test]
fn the_droplets_are_a_line_of_steps_with_their_counts_between_the_limits() {
    let screen = Screen::new(Fixture::new(4).max(7));
    let text = screen.text();
    let right_halves = text.lines().map(|row| row.chars().skip(60).collect::<String>());
    let below_title = right_halves.skip_while(|row| !row.starts_with("╭ Droplets 4")).skip(1);
    let rows: Vec<String> = below_title.take_while(|row| row.starts_with('│')).collect();

    let has_limit = |scale: &str| rows.iter().any(|row| row.starts_with(&format!("│{scale:>4} ╌")));
    assert!(has_limit("7") && has_limit("1"), "{text}");
    let beside_scale = rows.iter().flat_map(|row| row.chars().skip(6));
    let drawn: String = beside_scale.collect();
    assert_eq!(drawn.matches(char::is_numeric).collect::<String>(), "43", "{text}");
    assert!(!drawn.contains('⣿'), "{text}");
}

#[test]
fn a_selection_stays_on_its_droplet() {
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("jj");
    screen.update_observation(|observation| {
        observation.members.retain(|member| member.droplet.id != clone(1));
    });
    let tasks = screen.press(KeyCode::Enter);
    assert_eq!(tasks, [Task::Send(Command::Inspect { cluster: 0, droplet: Some(clone(2)) })]);
}

#[test]
fn a_selection_stays_on_its_event() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("ej");
    screen.update(|state| {
        let events = Arc::make_mut(&mut state.clusters[0].events);
        let id = events.last().unwrap().id + 1;
        events.push(Event::new(id, fixtures::now(), EventKind::Autoscaling { on: true }));
    });
    screen.press(KeyCode::Enter);
    screen.expect("Repeated");
    screen.expect("HTTP 503");
}

#[test]
fn scaling_before_the_start_is_listed_with_the_events() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.update(|state| {
        let sample = |minute, value| Sample {
            at: fixtures::now() - SignedDuration::from_mins(minute),
            value,
        };
        let history = Arc::make_mut(&mut state.clusters[0].history);
        history.serving =
            Series::new([sample(90, 2.0), sample(80, 4.0), sample(70, 4.0), sample(1, 3.0)]);
    });
    screen.keys("e");
    screen.expect("10:40:00 ▲ 2 → 4 droplets serving");
    screen.expect_absent("4 → 3 droplets");
}

#[test]
fn the_release_page_compares_both_versions() {
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("R");
    screen.expect("No version has been released yet.");
    let new = Version { image: 2, size: "s-1vcpu-1gb".to_owned() };
    screen.update_observation(|observation| {
        let in_use = Version { image: observation.snapshot.as_ref().unwrap().id, ..new.clone() };
        let image =
            Image { id: 2, name: "web-v2".to_owned(), ..observation.snapshot.clone().unwrap() };
        observation.members[4].droplet.image = Some(image);
        observation.members[4].replaces = Some(clone(1));
        observation.releasing = Some(1);
        let state = ReleaseState::Trial;
        observation.release =
            Some(Release { number: 1, state, in_use, other: new.clone(), has_extra: false });
    });
    for text in [
        "Trying web-v2",
        "1 droplet   20% of traffic",
        "averages of the clones",
        "● Canary  ○ Replace 0 of 3",
        "╭ Server errors",
        "╭ Response p95",
    ] {
        screen.expect(text);
    }
    screen.expect("  load ");
    screen.resize(80, 24);
    screen.expect("  memory ");
    screen.expect_absent("  load ");

    screen.keys("t");
    screen.expect("Roll back to web-2025-11?");
    let undo = Deployment::undo(screen.state.clusters[0].observation().unwrap()).unwrap();
    screen.read();
    assert_eq!(screen.keys("y"), [run(Change::Deploy(undo))]);
}

#[test]
fn an_event_leads_to_its_droplet() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("ejj");
    screen.press(KeyCode::Enter);
    screen.expect("web002 (1002)");
    let tasks = screen.press(KeyCode::Enter);
    assert_eq!(tasks, [Task::Send(Command::Inspect { cluster: 0, droplet: Some(clone(2)) })]);
}

#[derive(Debug)]
struct LateClock;

impl dropscale::cloud::Clock for LateClock {
    fn now(&self) -> Timestamp {
        fixtures::now() + SignedDuration::from_secs(600)
    }
}

#[test]
fn late_data_says_how_old_it_is() {
    let screen = Screen::new(Fixture::new(3));
    screen.expect_absent("data from");
    let options = Options { clock: Arc::new(LateClock), ..fixtures::options() };
    let screen = Screen::with(Fixture::new(3).build(), options, (120, 36));
    screen.expect("data from 10m ago");
    screen.expect("~");
}

#[test]
fn an_outage_of_the_api_keeps_the_last_data_and_says_so() {
    let screen = Screen::new(Fixture::new(3).api_down());
    for text in [
        "data from 2m ago",
        "✗ Unknown  No connection",
        "HTTP 503",
        "Next attempt at 12:00:25",
        "web001",
    ] {
        screen.expect(text);
    }
}

#[test]
fn the_status_of_a_droplet_names_its_stage() {
    let mut screen = Screen::new(Fixture::new(4).manual());
    for (kind, word) in
        [("pending", "○ joining"), ("finishing", "○ finishing"), ("draining", "○ draining")]
    {
        screen.update_observation(|observation| {
            observation.members[3].droplet.tags = vec![format!("dropscale:{kind}:5:0a")];
        });
        screen.expect(word);
    }
    screen.update_observation(|observation| {
        observation.members[2].droplet.status = DropletStatus::Unknown;
    });
    screen.expect("! unknown");
}

#[test]
fn an_operation_of_another_machine_appears_with_its_name_and_steps() {
    let mut screen = Screen::new(Fixture::new(4).manual());
    screen.expect("auto off");
    screen.update_observation(|observation| {
        observation.scaler_heartbeats =
            vec![ScalerHeartbeat::new(observation.at, true, (1, 5), "bastion-2.example.com")];
    });
    screen.expect("AUTO ON (bastion-2)");
    let at = fixtures::now() - SignedDuration::from_secs(50);
    let lock = Lock::new(at, Nonce::new(7)).with_host("bastion.example.com");
    screen.update_observation(|observation| observation.locks = vec![lock.clone()]);
    screen.expect("bastion is working on this cluster");
    screen.update_observation(|observation| {
        let clone = &mut observation.members[3];
        clone.droplet.tags.push(OperationTag { at, nonce: lock.nonce.for_clone(0) }.pending());
        (clone.droplet.status, clone.attached) = (DropletStatus::New, false);
    });
    for text in ["bastion is adding web003  ✓ created  ● booting  ○ joined", "3m 1s left", "3 → 4"]
    {
        screen.expect(text);
    }
    screen.update_observation(|observation| {
        let clone = &mut observation.members[3].droplet;
        clone.tags.retain(|tag| !tag.starts_with("dropscale:pending"));
        clone.tags.push(OperationTag { at, nonce: lock.nonce.for_clone(0) }.draining());
        clone.status = DropletStatus::Active;
    });
    screen.expect("bastion is removing web003");
    screen.expect("✓ taken out  ● draining");
}

#[test]
fn a_cluster_that_serves_nobody_is_down() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.update_observation(|observation| {
        observation.members.iter_mut().for_each(|member| member.health = Health::Unhealthy);
    });
    screen.expect("✗ Down");
    screen.keys("Z");
    screen.expect("✗ down: 0 of 3 serving");
}

#[test]
fn the_cursor_of_a_chart_shows_the_values_at_its_time() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("c");
    screen.press(KeyCode::Left);
    for _ in 0..5 {
        screen.press(KeyCode::PageUp);
    }
    screen.expect("Droplets 2 ");
    screen.press(KeyCode::Esc);
    screen.expect("Droplets 3 ");
    screen.press(KeyCode::Esc);
    screen.expect("NAME");
}

#[test]
fn the_selected_row_is_scrolled_into_view() {
    let mut screen = Screen::new(Fixture::new(100));
    screen.keys("G");
    screen.expect("web099");
    screen.expect_absent("web-base");
    screen.keys("g");
    screen.expect("web-base");
}

#[test]
fn the_overview_shows_scaling_before_the_start() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.expect_absent("2 → 3 droplets serving");
    screen.update(|state| state.clusters[0].events = Arc::default());
    screen.expect("11:37:48 ▲ 2 → 3 droplets serving");
}

#[test]
fn the_odd_droplets_are_at_the_top_of_the_list() {
    let mut screen = Screen::new(Fixture::new(100));
    screen.update_observation(|observation| {
        let busy = observation.members[70].readings.get_mut(&Metric::Cpu).unwrap();
        busy.value = 97.0;
        observation.members[90].droplet.status = DropletStatus::Off;
    });
    screen.keys("f");
    let names = |screen: &Screen| -> Vec<String> {
        screen
            .text()
            .lines()
            .skip_while(|line| !line.contains("NAME"))
            .skip(1)
            .take(3)
            .map(|line| line.split_whitespace().nth(1).unwrap().to_owned())
            .collect()
    };
    assert_eq!(names(&screen), ["web090", "web070", "web-base"]);
    screen.expect("CPU high, others 44%");
    screen.keys(":sort address");
    screen.press(KeyCode::Enter);
    screen.keys("g");
    assert_eq!(
        names(&screen),
        ["web-base", "web001", "web002"],
        "203.0.113.100 comes after 203.0.113.11"
    );
}

#[test]
fn a_problem_stands_once_on_the_overview() {
    let mut screen = Screen::new(Fixture::new(9).findings());
    screen.resize(200, 40);
    let count = |screen: &Screen| screen.text().matches("web001 has sent no metrics").count();
    assert_eq!(count(&screen), 0, "a worse problem comes first");
    screen.expect("1 more in Why");
    screen.update(|state| {
        let findings = Arc::make_mut(&mut evaluation(&mut state.clusters[0]).findings);
        findings.retain(|finding| finding.droplet.is_some());
    });
    assert_eq!(count(&screen), 1);
    screen.update(|state| evaluation(&mut state.clusters[0]).findings = Arc::default());
    assert_eq!(count(&screen), 1, "it is in the events");
}

#[test]
fn the_selected_event_and_the_cursor_of_the_charts_move_together() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("ejjj");
    screen.expect(" 11:35 ");
    screen.expect("│ 2    ");
    for _ in 0..40 {
        screen.press(KeyCode::Left);
    }
    screen.press(KeyCode::Enter);
    screen.expect("web001 has sent no metrics for 6m");
}

#[test]
fn the_overview_tells_the_story_and_keeps_the_charts_that_decide() {
    for size in [(80, 24), (120, 36), (200, 60)] {
        let screen = Screen::with(Fixture::new(4).build(), fixtures::options(), size);
        let text = screen.text();
        let places = ["╭ Requests ", "╭ Droplets 4", "╭ CPU ", "╭ Load per vCPU"]
            .map(|title| text.find(title));
        assert!(places[0].is_some() && places.is_sorted(), "{text}");
    }
}

#[test]
fn the_traffic_is_that_of_all_droplets() {
    let mut screen = Screen::new(Fixture::new(4));
    screen.update(|state| {
        let samples = Series::new([Sample { at: fixtures::now(), value: 25.0 }]);
        Arc::make_mut(&mut state.clusters[0].history).cluster.insert(Metric::Requests, samples);
    });
    screen.expect("Requests 100/s");
}

#[test]
fn a_failed_droplet_is_named_as_the_cause() {
    let mut screen = Screen::new(Fixture::new(3).manual());
    screen.update(|state| {
        let cluster = &mut state.clusters[0];
        let seen = observation_mut(cluster);
        seen.members[2].health = Health::Unhealthy;
        Arc::make_mut(&mut cluster.policy).min = 3;
        decide_again(cluster);
    });
    screen.expect("Needs another droplet  web002 failed, and the minimum is 3");
}

#[test]
fn the_help_lists_the_filter_and_opens_the_commands() {
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (80, 24));
    screen.keys("?");
    screen.expect("/     Filter");
    screen.keys(":range 12h");
    screen.expect("Show the last 12h");
}

#[test]
fn errors_are_red_on_every_tab_and_none_are_a_quiet_baseline() {
    // Charts use other shades of a built-in colour.
    let mut options = fixtures::options();
    options.theme.error = ratatui::style::Color::Rgb(250, 0, 0).into();
    let theme = &options.theme;
    for key in ["", "e", "R"] {
        let colours = |percent: f64| {
            let mut screen = Screen::with(Fixture::new(3).build(), options.clone(), (200, 60));
            screen.update(|state| {
                let history = Arc::make_mut(&mut state.clusters[0].history);
                let errors = history.cluster.get_mut(&Metric::Errors).unwrap();
                *errors =
                    Series::new(errors.samples().iter().map(|it| Sample { value: percent, ..*it }));
            });
            screen.keys(key);
            let is_area = |symbol: &str| symbol.chars().all(|c| ('⠁'..='⣿').contains(&c));
            let area = screen.buffer().content.iter().filter(|cell| is_area(cell.symbol()));
            area.map(|cell| Some(cell.fg)).collect::<Vec<_>>()
        };
        assert!(colours(0.5).contains(&theme.error.fg), "{key}");
        assert!(colours(0.0).contains(&theme.border.fg), "{key}");
    }
}

#[test]
fn the_chart_of_a_mean_leaves_out_a_droplet_that_did_not_serve() {
    let mut state = super::headline::with_targets(Fixture::new(3), &[(52.0, 150.0); 8]);
    let cluster = &mut state.clusters[0];
    let loads = cluster.observation().unwrap().history.clone();
    let of_all_droplets = loads.iter().map(|load| Sample { at: load.at, value: 46.0 });
    Arc::make_mut(&mut cluster.history).cluster.insert(Metric::Cpu, Series::new(of_all_droplets));

    let mut screen = Screen::with(state, fixtures::options(), (120, 36));
    screen.keys("c");
    screen.press(KeyCode::PageUp);
    screen.expect("╭ CPU 52% at ");
}
