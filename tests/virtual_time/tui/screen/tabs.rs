//! The tabs: where keys and clicks lead, and what carries over.

use super::*;
use crate::support::sample::sample;

const TABS: [(&str, &str); 6] = [
    ("i", "Overview"),
    ("p", "Live"),
    ("T", "Logs"),
    ("e", "Events"),
    ("R", "Release"),
    ("w", "Why"),
];

/// Returns the highlighted part of the header, without the key of the tab.
fn place(screen: &Screen) -> String {
    let highlighted = highlighted(screen);
    match highlighted.split_once(' ') {
        Some((key, title)) if key.len() == 1 => title.to_owned(),
        _ => highlighted,
    }
}

fn highlighted(screen: &Screen) -> String {
    let (buffer, selected) = (screen.buffer(), Theme::default().selected);
    let header = buffer.content.iter().take(buffer.area.width.into());
    header
        .filter(|cell| Some(cell.bg) == selected.bg)
        .map(ratatui::buffer::Cell::symbol)
        .collect::<String>()
        .trim()
        .to_owned()
}

fn logs_in(tasks: &[Task]) -> bool {
    tasks.iter().any(|task| {
        matches!(task, Task::ReadLive(Some(_)) | Task::ReadLogs(Some(_)) | Task::Ssh(_))
    })
}

fn press(screen: &mut Screen, key: char) -> Vec<Task> {
    screen.press(match key {
        '\r' => KeyCode::Enter,
        '\x1b' => KeyCode::Esc,
        key => KeyCode::Char(key),
    })
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_header_names_the_tab_and_the_keys_of_the_others() {
    for size in [(80, 24), (120, 36), (200, 60)] {
        let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), size);
        for (key, name) in TABS {
            screen.keys(key);
            assert_eq!(highlighted(&screen), format!("{key} {name}"));
            for (key, name) in TABS {
                screen.expect(&format!("{key} {name}"));
            }
        }
    }
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (50, 12));
    screen.keys("j");
    screen.press(KeyCode::Enter);
    assert_eq!(place(&screen), "Overview › web001");
}

#[test]
fn moving_through_the_tabs_logs_in_nowhere() {
    let mut screen = Screen::with(
        Fixture::new(3).build(),
        Options { mouse: true, ..fixtures::options() },
        (120, 36),
    );
    for (_, name) in TABS.into_iter().cycle().skip(1).take(6) {
        assert!(!logs_in(&screen.keys(">")));
        assert_eq!(place(&screen), name);
    }
    for (_, name) in TABS.into_iter().rev() {
        assert!(!logs_in(&screen.keys("<")));
        assert_eq!(place(&screen), name);
    }
    for (tab, key) in [("T Logs", '\r'), ("p Live", 'p')] {
        assert!(!logs_in(&screen.click(tab)));
        screen.expect("Log in to 3 droplets over SSH?");
        assert!(logs_in(&press(&mut screen, key)));
    }
    assert!(!logs_in(&screen.keys(">")), "the logs ask each time");
    screen.keys("<");
    screen.expect_absent("Log in");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn two_presses_of_escape_reach_the_overview_after_any_keys() {
    let keys: Vec<char> = "ipTeRwcfo<>jh\r/\x1b".chars().collect();
    for seed in sample(5, 0..100) {
        let (mut random, mut screen) = (
            fastrand::Rng::with_seed(seed),
            Screen::with(two_clusters(), fixtures::options(), (80, 24)),
        );
        let mut typed = String::new();
        for _ in 0..8 {
            let key = random.choice(&keys).unwrap();
            typed.push(*key);
            press(&mut screen, *key);
            if screen.text().contains("Filter: ") {
                "web\r".chars().for_each(|key| drop(press(&mut screen, key)));
            }
        }
        // What is in front of a page closes first.
        if !screen.text().contains("q quit") {
            screen.press(KeyCode::Esc);
        }
        screen.press(KeyCode::Esc);
        screen.press(KeyCode::Esc);
        assert_eq!(place(&screen), "Overview", "after {typed:?}");
    }
}

#[test]
fn the_key_of_the_open_tab_returns_to_the_previous_one() {
    let mut screen = Screen::new(Fixture::new(3));
    for (keys, expected) in
        [("ee", "Overview"), ("eTT", "Events"), ("c", "Overview"), ("ff", "Overview")]
    {
        screen.keys(keys);
        assert_eq!(place(&screen), expected, "after {keys}");
    }
}

#[test]
fn selection_and_cursor_carry_over() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("jplew>");
    assert!(matches!(&screen.keys("S")[..], [Task::Ssh(droplet)] if droplet.name == "web002"));
    screen.keys("ejjj>>>");
    screen.expect("Droplets 2 ");
    screen.keys("<<<");
    screen.press(KeyCode::Enter);
    screen.expect("11:35");
    screen.keys("n>>>");
    screen.press(KeyCode::Esc);
    screen.expect("Droplets 3 ");
}

#[test]
fn keys_act_on_what_is_selected_on_the_screen() {
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (120, 36));
    assert!(screen.keys("oja").contains(&Task::Send(Command::Auto { cluster: 1, on: false })));
    assert_eq!(screen.keys("jcS"), [], "the chart hides the droplets");
    assert!(matches!(&screen.keys("iS")[..], [Task::Ssh(droplet)] if droplet.name == "web001"));
}

#[test]
fn a_long_name_is_shortened_before_the_tabs_lose_their_keys() {
    let mut state = Fixture::new(3).build();
    "shop-production".clone_into(&mut Arc::make_mut(&mut state.clusters[0].spec).name);
    for (width, name) in [(80, " sho…roduction "), (100, " shop-production ")] {
        let screen = Screen::with(state.clone(), fixtures::options(), (width, 24));
        assert!(screen.text().starts_with(name), "{}", screen.text());
        for tab in ["i Overview", "p Live", "T Logs", "e Events", "R Release", "w Why"] {
            screen.expect(tab);
        }
    }
}

#[test]
fn the_footer_leads_to_the_tabs_if_the_header_has_no_room_for_their_keys() {
    let screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (68, 24));
    screen.expect("Live  Logs  Events");
    screen.expect("< > tabs");
}

#[test]
fn the_key_of_the_overview_returns_to_the_present() {
    for keys in ["chh", "chhw", "chh<", "Z", "w "] {
        let mut screen = Screen::new(Fixture::new(4));
        screen.keys(keys);
        let is_past = |screen: &Screen| {
            let context = screen.app.page_context();
            context.settings.cursor.is_some() || context.is_paused
        };
        assert!(is_past(&screen), "{keys:?}");
        screen.keys("i");
        assert!(!is_past(&screen), "{keys:?}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_narrow_header_shortens_its_words_and_keeps_its_gaps() {
    let busy = || Fixture::new(6).max(30).findings();
    let overloaded = |fixture| super::headline::with_targets(fixture, &[(100.0, 100.0); 2]);
    for (state, end) in [
        (overloaded(busy()), "w Why  ✗ too few  AUTO ON"),
        (overloaded(busy().manual()), "w Why  ✗ too few  no auto"),
    ] {
        let mut screen = Screen::with(state, fixtures::options(), (80, 24));
        screen.keys("Z");
        assert!(screen.text().lines().next().unwrap().ends_with(end), "{}", screen.text());
    }

    for (state, width) in pairs(fixtures(), [50, 60, 70, 80, 90, 100]) {
        let text = Screen::with(state, fixtures::options(), (width, 24)).text();
        assert!(!text.lines().next().unwrap().contains('…'), "{text}");
    }
}

#[test]
fn a_state_without_room_in_the_header_moves_to_the_footer() {
    let mut state = Fixture::new(3).api_down().build();
    "shop-production".clone_into(&mut Arc::make_mut(&mut state.clusters[0].spec).name);
    let mut screen = Screen::with(state, fixtures::options(), (80, 24));
    screen.keys("Z");
    let text = screen.text();
    assert!(text.lines().last().unwrap().contains("✗ API"), "{text}");
}

#[test]
fn only_a_droplet_that_the_person_has_chosen_narrows_the_logs() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("pT");
    screen.expect_absent("Logs of web-base");
    screen.keys("ieT");
    screen.expect_absent("for all)");
    screen.keys("ipjT");
    screen.expect("(O for all)");
}

#[test]
fn a_filter_chooses_its_droplet() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("p/web002");
    screen.press(KeyCode::Enter);
    screen.keys("T");
    screen.expect("Logs of web002");
}

#[test]
fn the_demo_asks_for_no_login() {
    let mut screen = Screen::new(Fixture::new(3).demo());
    for _ in TABS {
        screen.keys(">");
        screen.expect_absent("Log in");
    }
}

#[test]
fn a_digit_without_a_cluster_says_how_to_change_tabs() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("2");
    screen.expect("For a tab, press its letter or >");
}

#[test]
fn a_long_notice_leaves_the_keys_in_the_footer() {
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (80, 24));
    screen.keys("2");
    screen.expect("Digits select a cluster");
    assert!(screen.text().lines().last().unwrap().contains("u scale up"), "{}", screen.text());
}

#[test]
fn a_notice_ends_by_the_time_that_the_interface_is_given() {
    let mut screen = Screen::new(Fixture::new(3));
    let start = std::time::Instant::now();
    screen.app.stop_time_at(start);
    screen.keys("2");
    screen.expect("Digits select a cluster");

    screen.app.stop_time_at(start + std::time::Duration::from_secs(60));
    screen.draw();
    screen.expect_absent("Digits select a cluster");
}
