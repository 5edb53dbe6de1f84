//! The story that the demo tells, untouched and with each of its keys. A snapshot has each headline
//! that differs from the last one in more than a figure, and each invitation.

use std::fmt::Write;
use std::fs;
use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::app::commands::VirtualDemo;
use dropscale::simulator::Scenario;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::AppState;
use jiff::Timestamp;
use regex::Regex;

use super::project;
use crate::random::advice::figures::find_disagreement;
use crate::random::advice::headline::typed_lines;
use crate::random::advice::person::find_refusal;
use crate::tui::screen::Screen;
use crate::tui::screen::visitors::Visitors;
use std::collections::{BTreeMap, BTreeSet};

const DEFAULT_SEED: u64 = 1;
const SECOND: Duration = Duration::from_secs(1);

/// The cluster has followed the traffic up and down by then.
const FIRST_KEY_S: u64 = 65;

pub async fn start(seed: u64, now: Timestamp, options: Options) -> VirtualDemo {
    let path = project("assets/scenarios/shop.toml");
    let scenario = Scenario::named_or_file(path.to_str().unwrap()).unwrap();
    let config = fs::read_to_string(project("assets/demo.toml")).unwrap();
    VirtualDemo::start(&scenario, &config, seed, now, options).await.unwrap()
}

/// Returns the screen of each second. Each group of keys is pressed at its second.
async fn play(seed: u64, keys: &[(u64, &str)], length_s: u64) -> Vec<String> {
    play_from(fixtures::now(), seed, keys, length_s).await
}

async fn play_from(now: Timestamp, seed: u64, keys: &[(u64, &str)], length_s: u64) -> Vec<String> {
    let VirtualDemo { worker, options } = start(seed, now, fixtures::options()).await;
    let state = (**worker.state.borrow()).clone();
    let mut screen = Screen::of_published(state, options, (120, 36));

    let mut screens = Vec::new();
    for second in 1..=length_s {
        tokio::time::sleep(SECOND).await;
        screen.app.stop_time_at(tokio::time::Instant::now().into_std());
        screen.app.show_state(Arc::clone(&worker.state.borrow()));
        screen.draw();

        let due = keys.iter().filter(|(at_s, _)| *at_s == second);
        for key in due.flat_map(|(_, keys)| keys.chars()) {
            let code = if key == '\n' { KeyCode::Enter } else { KeyCode::Char(key) };
            for task in screen.press(code) {
                if let Task::Send(command) = task {
                    worker.commands.send(command).await.unwrap();
                }
            }
        }
        screens.push(screen.text());
    }
    screens
}

fn tell(screens: &[String]) -> String {
    let details =
        Regex::new("[0-9.]+(%|/s| ms|s(?-u:\\b)| requests| to)|  [✓●○] .*| {3,}").unwrap();
    let gaps = Regex::new(" {3,}").unwrap();
    let invitation = Regex::new("^ ((Press|Wait) .*?)(  |$)").unwrap();

    let mut story = String::new();
    let mut last_gist = String::new();
    for (index, screen) in screens.iter().enumerate() {
        let mut rows: Vec<&str> = screen.lines().skip(1).take(2).map(str::trim).collect();
        let footer = screen.lines().last().unwrap();
        rows.extend(invitation.captures(footer).map(|found| found.get(1).unwrap().as_str()));

        let gist: String = rows.iter().map(|row| details.replace_all(row, "")).collect();
        if gist != last_gist {
            let rows: Vec<_> = rows.iter().map(|row| gaps.replace_all(row, "  |  ")).collect();
            writeln!(story, "{:>3}s {}", index + 1, rows.join("\n       ")).unwrap();
            last_gist = gist;
        }
    }
    story
}

async fn check_story(name: &str, keys: &[(u64, &str)], length_s: u64) {
    let screens = play(DEFAULT_SEED, keys, length_s).await;
    for screen in &screens {
        assert!(screen.lines().nth(1).and_then(Visitors::read).is_some(), "{screen}");
    }
    let first_s = keys.first().map_or(1, |(at_s, _)| *at_s);
    let story = tell(&screens[usize::try_from(first_s).unwrap() - 1..]);
    insta::with_settings!({ prepend_module_to_snapshot => false, omit_expression => true }, {
        insta::assert_snapshot!(format!("demo-{name}"), story);
    });
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn untouched_the_demo_has_one_rise_and_one_fall() {
    check_story("untouched", &[], 120).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn whenever_the_demo_starts_the_rise_and_the_fall_take_one_step_each() {
    let change = Regex::new(" 12:[0-9:]+ [▲▼] [^│]*?([0-9] → [0-9])[^:]*: CPU").unwrap();
    // The metrics have a step of three seconds.
    for offset_ms in (0..3000).step_by(300) {
        let now = fixtures::now() + Duration::from_millis(offset_ms);
        let screens = play_from(now, DEFAULT_SEED, &[], FIRST_KEY_S).await;

        let last = screens.last().unwrap();
        let changes: Vec<_> = change.captures_iter(last).map(|found| found[1].to_owned()).collect();
        assert_eq!(changes, ["8 → 6", "6 → 8"], "{offset_ms} ms:\n{last}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn each_key_of_the_demo_tells_a_short_story() {
    let keys = [
        ("more", "++"),
        ("less", "--"),
        ("crash", "K"),
        ("broken", "B"),
        ("runaway", "X"),
        ("crawler", "W"),
        ("database", "%"),
        ("outage", "!"),
        ("good-release", "vi"),
        ("bad-release", "Vi"),
    ];
    for (name, keys) in keys {
        check_story(name, &[(FIRST_KEY_S, keys)], FIRST_KEY_S + 60).await;
    }
    let remedy = [
        (FIRST_KEY_S, "F"),
        (FIRST_KEY_S + 20, "wDyi"),
        (FIRST_KEY_S + 35, "Vi"),
        (FIRST_KEY_S + 75, "C "),
        (FIRST_KEY_S + 78, "y"),
        (FIRST_KEY_S + 95, "g "),
        (FIRST_KEY_S + 97, "j"),
        (FIRST_KEY_S + 98, " "),
        (FIRST_KEY_S + 100, "b"),
        (FIRST_KEY_S + 102, "y"),
        (FIRST_KEY_S + 160, "??"),
    ];
    check_story("tour", &remedy, FIRST_KEY_S + 165).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn whatever_the_demo_advises_to_type_is_accepted() {
    let VirtualDemo { worker, options } =
        start(DEFAULT_SEED, fixtures::now(), fixtures::options()).await;
    let mut screen =
        Screen::of_published((**worker.state.borrow()).clone(), options.clone(), (200, 40));
    let mut has_outdated_clone = false;
    for second in 1..=FIRST_KEY_S + 150 {
        tokio::time::sleep(SECOND).await;
        let state = Arc::clone(&worker.state.borrow());
        screen.app.show_state(Arc::clone(&state));
        screen.draw();
        // A release leaves the clone alone that was taken out.
        let keys = [(FIRST_KEY_S, "jjDy"), (FIRST_KEY_S + 20, "vw")];
        let due = keys.iter().filter(|(at_s, _)| *at_s == second);
        for task in due
            .flat_map(|(_, keys)| keys.chars())
            .flat_map(|key| screen.keys(&key.to_string()))
            .collect::<Vec<_>>()
        {
            if let Task::Send(command) = task {
                worker.commands.send(command).await.unwrap();
            }
        }

        let text = screen.text();
        has_outdated_clone |= text.contains("runs another version");
        for line in typed_lines(text.lines().flat_map(|row| row.split('│'))) {
            assert_eq!(find_refusal(&line, &state, options.clone()), None, "{line}\n{text}");
        }
    }
    assert!(has_outdated_clone, "{}", screen.text());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_says_that_fewer_droplets_serve_meanwhile() {
    let keys = [(FIRST_KEY_S, "vi"), (FIRST_KEY_S + 110, "t")];
    let dialog = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 111).await.pop().unwrap();
    assert!(dialog.contains("The bad version can leave before its successors serve"), "{dialog}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_new_version_is_no_suspect_before_its_canary_serves() {
    let release_s = 30;
    let screens = play(DEFAULT_SEED, &[(3, "F"), (release_s, "vi")], release_s + 3).await;
    assert!(screens.last().unwrap().contains("Releasing"), "{}", screens.last().unwrap());
    for screen in &screens {
        assert!(!screen.contains("new version may be"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_details_of_a_scaling_have_one_count_while_a_clone_is_out() {
    let keys = [(1, "jjDy"), (40, "e")];
    let VirtualDemo { worker, options } =
        start(DEFAULT_SEED, fixtures::now(), fixtures::options()).await;
    let mut screen = Screen::of_published((**worker.state.borrow()).clone(), options, (120, 50));
    for second in 0..=40 {
        tokio::time::sleep(SECOND).await;
        screen.app.show_state(Arc::clone(&worker.state.borrow()));
        screen.draw();
        for (_, keys) in keys.iter().filter(|(at_s, _)| *at_s == second) {
            if let [Task::Send(command)] = &screen.keys(keys)[..] {
                worker.commands.send(command.clone()).await.unwrap();
            }
        }
    }

    let has_own_counts = Regex::new("started: [0-9]+ → ").unwrap();
    let mut starts = 0;
    for _ in 0..8 {
        screen.press(KeyCode::Enter);
        starts += screen.text().matches("Scale-up started: ").count();
        assert!(!has_own_counts.is_match(&screen.text()), "{}", screen.text());
        screen.press(KeyCode::Esc);
        screen.keys("j");
    }
    assert!(starts > 0, "{}", screen.text());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_key_of_the_demo_makes_two_figures_disagree() {
    let mut faults = Vec::new();
    for keys in ["+++", "--", "K", "B", "X", "W", "%", "!", "vi", "Vi"] {
        let screens = play(DEFAULT_SEED, &[(3, keys)], 90).await;
        faults.extend(first_disagreement(&screens));
    }
    let screens = play(DEFAULT_SEED, &[(35, "ddd"), (37, "y")], 60).await;
    assert!(screens.iter().any(|screen| screen.contains("○ draining")));
    faults.extend(first_disagreement(&screens));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn before_a_surge_shows_in_the_errors_the_headline_says_that_it_exceeds_the_capacity() {
    // The metrics have a step of three seconds.
    let mut screens = Vec::new();
    for at_s in 3..6 {
        screens.extend(play(DEFAULT_SEED, &[(at_s, "+++")], 15).await);
    }
    assert_eq!(first_disagreement(&screens), None);
    assert!(screens.iter().any(|it| it.contains("with traffic above the estimated capacity")));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn droplets_that_a_surge_outgrows_are_not_called_useless() {
    // The second of the first key, the seconds between the keys, and the start within a step.
    for (at_s, gap_s, offset_ms) in [(1, 0, 0), (6, 0, 1500), (4, 1, 1000), (7, 1, 2000)] {
        let now = fixtures::now() + Duration::from_millis(offset_ms);
        let keys = [0, 1, 2].map(|index| (at_s + index * gap_s, "+"));
        for screen in play_from(now, DEFAULT_SEED, &keys, 45).await {
            assert!(!screen.contains("did not help"), "{at_s}s:\n{screen}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn at_120_columns_the_events_give_the_whole_reason_for_a_rejection() {
    let screens = play(DEFAULT_SEED, &[(3, "Ve")], 45).await;
    let rejected: Vec<_> =
        screens.iter().filter(|it| it.contains("Failed to release web-v3")).collect();
    assert!(!rejected.is_empty());
    for screen in rejected {
        assert!(screen.contains("server errors, 0.0% before"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_that_has_started_is_no_longer_invited() {
    let VirtualDemo { mut worker, options } =
        start(DEFAULT_SEED, fixtures::now(), fixtures::options()).await;
    let state = (**worker.state.borrow()).clone();
    let mut screen = Screen::of_published(state, options, (120, 36));
    for (pause_s, keys) in [(3, "F"), (12, "wDy")] {
        for _ in 0..pause_s {
            tokio::time::sleep(SECOND).await;
            screen.app.show_state(Arc::clone(&worker.state.borrow()));
            screen.draw();
        }
        for task in screen.keys(keys) {
            if let Task::Send(command) = task {
                worker.commands.send(command).await.unwrap();
            }
        }
    }

    let is_taking_out = |state: &Arc<AppState>| {
        state.clusters[0].running().is_some_and(|it| it.kind.key() == "detach")
    };
    let started = tokio::time::timeout(SECOND * 60, worker.state.wait_for(is_taking_out)).await;
    screen.app.show_state(Arc::clone(&started.unwrap().unwrap()));
    screen.draw();
    screen.expect("Taking a droplet out");
    screen.expect_absent("Press D");
    screen.expect_absent("D takes it out");
}

fn first_disagreement(screens: &[String]) -> Option<String> {
    screens.iter().find_map(|screen| Some(format!("{}:\n{screen}", find_disagreement(screen)?)))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_chart_explains_a_droplet_beyond_the_maximum() {
    let screens = play(DEFAULT_SEED, &[(3, "vi")], 90).await;
    let beyond: Vec<_> = screens.iter().filter(|it| it.contains("droplets $60/mo")).collect();
    assert!(!beyond.is_empty());
    for screen in beyond {
        assert!(screen.contains("2 to 9, +1 for the release"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_charts_keep_their_places_during_a_fault() {
    let order = Regex::new("╭ CPU .*╭ Response p95 .*╭ Server errors ").unwrap();
    let screens = play(DEFAULT_SEED, &[(FIRST_KEY_S, "F")], FIRST_KEY_S + 30).await;
    assert!(screens.last().unwrap().contains("% of requests fail"));
    for screen in &screens[1..] {
        assert!(order.is_match(screen), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn on_other_seeds_the_capacity_stays_and_the_cluster_grows_and_shrinks_once() {
    let heading =
        Regex::new("(?s)Requests [0-9]+/s, capacity about ([0-9]+)/s.* ([0-9]+) serving[ ,]")
            .unwrap();
    for seed in 1..=6 {
        let screens = play(seed, &[], 120).await;
        let mut counts = Vec::new();
        let mut totals = BTreeMap::<u32, BTreeSet<u32>>::new();
        for screen in &screens[1..] {
            let found =
                heading.captures(screen).unwrap_or_else(|| panic!("seed {seed}:\n{screen}"));
            let [total, count] = [1, 2].map(|group| found[group].parse::<u32>().unwrap());
            counts.push(count);
            totals.entry(count).or_default().insert(total);
        }

        counts.dedup();
        let directions: Vec<bool> = counts.windows(2).map(|pair| pair[1] > pair[0]).collect();
        let turns = directions.windows(2).filter(|pair| pair[0] != pair[1]).count();
        assert!(directions[0] && turns == 1, "seed {seed}: {counts:?}");
        for count in [6, 8] {
            let [least, most] =
                [totals[&count].first(), totals[&count].last()].map(|it| *it.unwrap());
            assert!(most * 100 <= least * 115, "seed {seed}: {totals:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_that_steps_aside_reads_as_one_addition() {
    // The Why tab shows a row or a notice for each operation that ends.
    let keys = [(FIRST_KEY_S, "F"), (FIRST_KEY_S + 20, "wDy")];
    let text = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 35).await.join("\n");
    let (_, after) = text.split_once("Taking web002 out").unwrap();
    assert!(
        after.contains("▲ Added web011 (6 → 7)") && after.contains("Healthy  6 droplets"),
        "{after}"
    );
    for words in ["Resuming", "Recovery", "Scale-up finished"] {
        assert!(!after.contains(words), "{words}:\n{after}");
    }

    let keys = [(FIRST_KEY_S, "F"), (FIRST_KEY_S + 20, "wDyi")];
    let overview = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 35).await.join("\n");
    assert!(!overview.contains("unfinished") && !overview.contains("Recovery"), "{overview}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_second_fault_hits_another_droplet() {
    let screens = play(DEFAULT_SEED, &[(2, "FK")], 6).await;
    let last = screens.last().unwrap();
    assert!(Regex::new("web003 +✗ off").unwrap().is_match(last), "{last}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_mark_for_the_next_droplet_stays_while_the_droplets_do() {
    let mark = Regex::new("(?s) 6 droplets.*adds a droplet above ([0-9]+) requests/s").unwrap();
    let screens = play(DEFAULT_SEED, &[], 120).await;
    let marks: BTreeSet<u32> =
        screens.iter().filter_map(|screen| mark.captures(screen)?[1].parse().ok()).collect();
    assert!(marks.last().unwrap() - marks.first().unwrap() < 40, "{marks:?}");
}

/// Returns the traffic and the capacity in the title of the chart, and the serving droplets.
fn read_capacity(screen: &str) -> Option<[u32; 3]> {
    let title = "(?s)Requests ([0-9]+)/s, capacity about ([0-9]+)/s.* ([0-9]+) serving[ ,]";
    let found = Regex::new(title).unwrap().captures(screen)?;
    Some([1, 2, 3].map(|group| found[group].parse().unwrap()))
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn beside_a_crawler_the_capacity_is_neither_far_too_high_nor_below_the_traffic() {
    let screens = play(DEFAULT_SEED, &[(FIRST_KEY_S, "W")], FIRST_KEY_S + 100).await;
    assert!(read_capacity(screens.last().unwrap()).is_some());
    for screen in screens.iter().skip(usize::try_from(FIRST_KEY_S).unwrap()) {
        if let Some([rate, total, _]) = read_capacity(screen) {
            // 95% more traffic makes requests fail.
            assert!(rate <= total && total * 100 < rate * 195, "{screen}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failing_droplet_leaves_the_capacity_of_the_others_as_it_was() {
    for delay_s in [6, 7, 8, 20] {
        let keys = [(FIRST_KEY_S, "F"), (FIRST_KEY_S + delay_s, "wDyi")];
        let screens = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 50).await;
        let since_fault = screens.iter().skip(usize::try_from(FIRST_KEY_S).unwrap() - 1);
        let figures = since_fault.filter_map(|screen| read_capacity(screen));
        let loads: Vec<u32> = figures.map(|[_, total, serving]| total / serving).collect();
        assert!(loads.iter().all(|load| load.abs_diff(loads[0]) <= 4), "{delay_s}s: {loads:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_broken_droplet_before_the_rush_teaches_no_limit() {
    let mut faults = Vec::new();
    for at_s in 1..=9 {
        let screens = play(DEFAULT_SEED, &[(at_s, "B")], 45).await;
        let learned = screens.into_iter().find(|screen| screen.contains("seems full"));
        faults.extend(learned.map(|screen| format!("{at_s}s:\n{screen}")));
    }
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn errors_from_before_a_detach_send_nobody_to_the_logs() {
    let keys = [(FIRST_KEY_S, "F"), (FIRST_KEY_S + 12, "wDy")];
    let screens = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 30).await;
    let outdated: Vec<&String> =
        screens.iter().filter(|it| it.contains("failed before web002 left")).collect();
    assert!(!outdated.is_empty());
    for screen in outdated {
        assert!(!screen.contains("No cause is known"), "{screen}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_fault_is_invited_while_another_one_runs() {
    for key in ["K", "B", "X", "W", "%", "!"] {
        let screens = play(DEFAULT_SEED, &[(FIRST_KEY_S, key)], FIRST_KEY_S + 15).await;
        let (before, after) = screens.split_at(usize::try_from(FIRST_KEY_S).unwrap() - 1);
        assert!(before.last().unwrap().contains("Press F"));
        assert_eq!(after.iter().find(|screen| screen.contains("Press F")), None, "{key}");
    }

    let keys = [(FIRST_KEY_S, "W"), (FIRST_KEY_S + 2, "W")];
    let screens = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 30).await;
    assert!(screens.last().unwrap().contains("Press F"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn no_label_of_a_chart_touches_a_line() {
    let touches = Regex::new("[⠁-⣿╌]([0-9]|capacity)|([0-9]|capacity)[⠁-⣿╌]").unwrap();
    for keys in ["B", "+++"] {
        for screen in play(DEFAULT_SEED, &[(3, keys)], 90).await {
            assert!(!touches.is_match(&screen), "{screen}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn beside_a_clone_that_is_out_the_events_count_like_the_chart() {
    let chart = Regex::new("╭ Droplets ([0-9]+ → [0-9]+)").unwrap();
    let event = Regex::new("Adding [^│(]*\\(([0-9]+ → [0-9]+)\\)").unwrap();
    let screens = play(DEFAULT_SEED, &[(2, "gjDy")], 70).await;
    let counts = |regex: &Regex| -> BTreeSet<String> {
        screens.iter().filter_map(|screen| Some(regex.captures(screen)?[1].to_owned())).collect()
    };
    assert!(counts(&event).len() >= 2, "{:?}", counts(&event));
    assert!(counts(&event).is_subset(&counts(&chart)), "{:?}", [counts(&event), counts(&chart)]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rejected_version_is_not_blamed_for_a_droplet_that_fails_later() {
    let keys = [(FIRST_KEY_S, "Vi"), (FIRST_KEY_S + 75, "F"), (FIRST_KEY_S + 87, "Dy")];
    let screens = play(DEFAULT_SEED, &keys, FIRST_KEY_S + 100).await;
    let first_rows: Vec<&str> = screens.iter().map(|it| it.lines().nth(1).unwrap()).collect();
    let is_blamed = |row: &&str| row.contains("fail") && row.contains("web-v3 was rejected");

    let (before, after) = first_rows.split_at(usize::try_from(FIRST_KEY_S).unwrap() + 75);
    assert!(before.iter().any(is_blamed), "{before:#?}");
    assert!(after.iter().any(|row| row.contains("of requests fail")), "{after:#?}");
    assert!(!after.iter().any(is_blamed), "{after:#?}");
}
