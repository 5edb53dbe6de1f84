//! Keys, text fields and the mouse.

use crossterm::event::{Event, KeyCode, KeyModifiers};
use dropscale::tui::Options;
use dropscale::tui::fixtures::{self, Fixture};
use dropscale::tui::task::Task;
use dropscale::worker::Command;

use super::{Screen, clone, two_clusters, up_to};

fn with_mouse(fixture: Fixture) -> Screen {
    Screen::with(fixture.build(), Options { mouse: true, ..fixtures::options() }, (120, 36))
}

#[test]
fn ctrl_c_quits_from_everywhere() {
    for keys in ["", "?", "/", ":", "u", "x", "e", "s"] {
        let mut screen = Screen::new(Fixture::new(3));
        screen.keys(keys);
        let tasks = screen.press_early(KeyCode::Char('c'), KeyModifiers::CONTROL);
        assert_eq!(tasks, [Task::Quit], "after {keys:?}");
    }
}

#[test]
fn a_click_ticks_a_box() {
    let mut screen = with_mouse(Fixture::new(3));
    screen.keys(":run --on web001,web002 id");
    screen.press(KeyCode::Enter);
    screen.click("One at a time");
    screen.expect("Run in turn on 2 droplets?");
}

#[test]
fn the_filter_applies_while_it_is_typed_and_esc_restores_the_previous_one() {
    let mut screen = Screen::new(Fixture::new(12));
    screen.keys("/web007");
    screen.expect("1 of 12");
    screen.press(KeyCode::Enter);
    screen.expect_absent("web006");
    screen.keys("/base");
    screen.expect_absent("web007 ");
    screen.press(KeyCode::Esc);
    screen.expect("Droplets matching \"web007\"");
    screen.press(KeyCode::Esc);
    screen.expect("web006");
}

#[test]
fn pasted_text_is_never_a_key() {
    let mut screen = Screen::new(Fixture::new(3));
    assert!(screen.app.handle_input(&Event::Paste("u\ry".to_owned())).is_empty());
    screen.draw();
    screen.expect_absent("Cancel");
    screen.keys("/");
    screen.app.handle_input(&Event::Paste("web\u{1b}001\n".to_owned()));
    screen.draw();
    screen.expect("1 of 3");
}

#[test]
fn a_text_field_takes_a_thousand_characters_and_says_when_it_leaves_one_out() {
    const WARNING: &str = "Kept only 1,000 characters";
    for field in ["/", ":"] {
        let mut screen = Screen::new(Fixture::new(3));
        screen.keys(field);
        screen.app.handle_input(&Event::Paste(format!("{}end", "ä".repeat(997))));
        screen.draw();
        screen.expect_absent(WARNING);

        screen.keys("x");
        screen.expect(WARNING);
        screen.expect_absent("endx");
        screen.press(KeyCode::Backspace);
        screen.keys("y");
        screen.expect("äeny");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn commands_are_found_by_their_words_and_do_what_their_keys_do() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys(":add dro");
    screen.expect("Scale up: add a droplet");
    assert!(screen.press(KeyCode::Enter).is_empty());
    screen.expect("[ Cancel ]");
    assert_eq!(screen.keys("y"), [up_to(4)]);
    screen.keys(":range 12h");
    let tasks = screen.press(KeyCode::Enter);
    assert!(matches!(tasks[..], [Task::Send(Command::Range { cluster: 0, .. })]), "{tasks:?}");
    screen.expect("last 12h");
    screen.keys(":nothing like this");
    screen.expect("No match");
    assert!(screen.press(KeyCode::Enter).is_empty());
}

#[test]
fn droplets_are_sorted_and_unknown_values_come_last() {
    let mut screen = Screen::new(Fixture::new(4));
    screen.keys("s");
    screen.expect("Sort by");
    screen.press(KeyCode::Enter);
    screen.expect("NAME▲");
    screen.keys(":sort name");
    screen.press(KeyCode::Enter);
    screen.expect("NAME▼");
    let text = screen.text();
    assert!(text.find("web003") < text.find("web001"), "{text}");
}

#[test]
fn columns_are_hidden_and_shown() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys(":columns");
    screen.press(KeyCode::Enter);
    screen.expect("✓ Status and health");
    screen.press(KeyCode::Enter);
    screen.expect("  Status and health");
    screen.press(KeyCode::Esc);
    screen.expect_absent("STATUS");
}

#[test]
fn with_one_cluster_tab_moves_through_the_tabs() {
    for (code, key) in [(KeyCode::Tab, ">"), (KeyCode::BackTab, "<")] {
        let [mut screen, mut expected] = [(); 2].map(|()| Screen::new(Fixture::new(3)));
        for _ in 0..6 {
            assert_eq!(screen.press(code), expected.keys(key));
            assert_eq!(screen.text(), expected.text());
        }
    }
}

#[test]
fn clusters_are_switched_and_the_worker_is_notified() {
    let mut screen = Screen::with(two_clusters(), fixtures::options(), (120, 36));
    let is_focus =
        |tasks: &[Task], index| tasks.contains(&Task::Send(Command::Focus { cluster: index }));
    assert!(is_focus(&screen.press(KeyCode::Tab), 1));
    assert!(is_focus(&screen.press(KeyCode::Tab), 0));
    assert!(is_focus(&screen.keys("2"), 1));
    assert!(screen.keys("7").is_empty());
    screen.keys("ok");
    assert!(is_focus(&screen.press(KeyCode::Enter), 0));
}

#[test]
fn the_details_of_a_droplet_are_fetched_while_its_page_is_open() {
    let mut screen = Screen::new(Fixture::new(3));
    let inspect = |droplet| [Task::Send(Command::Inspect { cluster: 0, droplet })];
    assert!(screen.keys("j").is_empty());
    assert_eq!(screen.press(KeyCode::Enter), inspect(Some(clone(1))));
    assert_eq!(screen.press(KeyCode::Esc), inspect(None));
}

#[test]
fn the_address_is_copied_and_pages_are_saved() {
    let mut screen = Screen::new(Fixture::new(3));
    assert_eq!(screen.keys("jy"), [Task::Copy("203.0.113.11".to_owned())]);
    screen.keys("x");
    screen.expect("dropscale-web-droplets-20251124T120000Z.csv");
    let tasks = screen.press(KeyCode::Enter);
    let [Task::Save { name, text }] = &tasks[..] else { panic!("{tasks:?}") };
    assert_eq!(
        (name.as_str(), text.lines().count()),
        ("dropscale-web-droplets-20251124T120000Z.csv", 4)
    );
    for page in ["e", "w", "c"] {
        screen.keys(page);
        screen.keys("x");
        screen.press(KeyCode::Down);
        assert!(matches!(screen.press(KeyCode::Enter)[..], [Task::Save { .. }]), "{page}");
        screen.press(KeyCode::Esc);
    }
}

#[test]
fn ssh_opens_a_session_to_the_selected_droplet() {
    let mut screen = Screen::new(Fixture::new(3));
    assert!(
        matches!(&screen.keys("jS")[..], [Task::Ssh(droplet)] if droplet.public_ip() == Some("203.0.113.11"))
    );
    assert!(Screen::new(Fixture::new(3).demo()).keys("S").is_empty(), "the demo has no servers");
}

#[test]
fn a_click_selects_a_row_and_another_one_opens_it() {
    let mut screen = with_mouse(Fixture::new(3));
    assert!(screen.click("web002").is_empty());
    let tasks = screen.click("web002");
    assert_eq!(tasks, [Task::Send(Command::Inspect { cluster: 0, droplet: Some(clone(2)) })]);
    screen.click("esc back");
    screen.click("NAME");
    screen.expect("NAME▲");
}

#[test]
fn a_double_click_confirms_nothing() {
    let mut screen = with_mouse(Fixture::new(3));
    screen.click("u scale up");
    screen.expect("[ Cancel ]");
    assert!(screen.click("Add (y)").is_empty(), "it follows the first click too quickly");
    screen.click("[ Cancel ]");
    screen.expect_absent("[ Cancel ]");
}

#[test]
fn behind_a_confirmation_nothing_can_be_clicked() {
    let mut screen = with_mouse(Fixture::new(3));
    screen.keys("u");
    screen.click("web-base");
    screen.expect("[ Cancel ]");
    screen.press(KeyCode::Esc);
    screen.keys("?");
    screen.click("web");
    screen.expect_absent("This page");
}

#[test]
fn only_the_footer_of_the_demo_offers_its_keys() {
    let footer = |fixture: Fixture| {
        Screen::with(fixture.build(), fixtures::options(), (80, 24))
            .text()
            .lines()
            .last()
            .unwrap()
            .to_owned()
    };
    assert!(footer(Fixture::new(3).demo()).contains("+ - traffic  F fail"));
    assert!(!footer(Fixture::new(3)).contains("traffic"));
}

#[test]
fn a_brief_wait_for_the_request_limit_keeps_the_health_and_says_when_it_ends() {
    let at = |seconds| fixtures::now() + jiff::SignedDuration::from_secs(seconds);
    let waiting_until = |until, has_failed: bool| {
        let mut screen = Screen::new(Fixture::new(3));
        screen.update(|state| {
            let cluster = &mut state.clusters[0];
            cluster.paused_until = Some(until);
            cluster.next_refresh = Some(if has_failed { until } else { at(-20) });
            if has_failed {
                cluster.connection = dropscale::worker::ConnectionState::Failing {
                    since: at(-20),
                    error: "The API request limit is reached".to_owned(),
                    kind: dropscale::cloud::CloudErrorKind::RateLimited { retry_after: None },
                    retry_at: until,
                };
            }
        });
        screen
    };

    for has_failed in [false, true] {
        let screen = waiting_until(at(45), has_failed);
        screen.expect("Healthy");
        screen.expect("The API request limit is reached. Next refresh at 12:00:45");
        waiting_until(at(900), has_failed).expect("Unknown");
    }
}

#[test]
fn connecting_says_what_it_waits_for() {
    let mut screen = Screen::new(Fixture::new(3).starting());
    screen.expect("Waiting for droplets and metrics");

    let until = fixtures::now() + jiff::SignedDuration::from_secs(45);
    screen.update(|state| state.usage.paused_until = Some(until));
    screen.expect("The token's API requests are used up. Waiting until 12:00:45");
}
