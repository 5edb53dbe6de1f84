//! The log page.

use std::ops::Range;
use std::time::Duration;

use dropscale::io::logs::{LogBatch, LogEnd, LogLine, LogNotice, LogOrigin, Severity};
use dropscale::io::ssh::SshError;
use dropscale::tui::LogRequest;

use super::*;

fn origin(number: u64) -> Arc<LogOrigin> {
    Arc::new(LogOrigin { name: format!("web{number:03}"), id: clone(number) })
}

/// Adds numbered lines of two droplets. Every tenth one is an error of web002.
fn add_lines(screen: &mut Screen, numbers: Range<u64>) {
    let line = |number: u64| LogLine {
        at: fixtures::now() + Duration::from_secs(number),
        origin: origin(2 - number % 2),
        source: "shop".to_owned(),
        severity: if number.is_multiple_of(10) { Severity::Error } else { Severity::Info },
        text: format!("Order {number}."),
    };
    screen.app.add_logs(LogBatch { lines: numbers.map(line).collect(), ..LogBatch::default() });
    screen.draw();
}

fn page() -> Screen {
    let mut screen = Screen::new(Fixture::new(3));
    let request = request(&screen.keys("T"));
    assert_eq!((request.droplet, request.query.end), (None, LogEnd::Never));
    add_lines(&mut screen, 0..100);
    screen
}

#[track_caller]
fn request(tasks: &[Task]) -> LogRequest {
    let [Task::ReadLogs(Some(request))] = tasks else { panic!("{tasks:?}") };
    request.clone()
}

#[test]
fn the_page_says_what_is_missing_at_every_size() {
    let mut screen = page();
    let off = LogNotice::Unreachable(SshError::Off);
    let notices = [
        (1, off.clone()),
        (1, LogNotice::Connected),
        (2, LogNotice::Skipped(5)),
        (2, LogNotice::Skipped(7)),
    ];
    let notices = notices.into_iter().chain([
        (6, LogNotice::Skipped(8)),
        (3, LogNotice::Removed),
        (4, off.clone()),
        (5, off),
    ]);
    let notices = notices.map(|(number, notice)| (origin(number), notice)).collect();
    screen.app.add_logs(LogBatch { notices, left_out: 10, ..LogBatch::default() });
    screen.draw();
    snapshot("logs", &screen);
    for key in [KeyCode::Up, KeyCode::Enter] {
        screen.press(key);
        for (width, height) in SIZES {
            screen.resize(width, height);
        }
    }
    screen.expect("Log line");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_paused_page_stands_still_and_only_the_newest_lines_are_kept() {
    let mut screen = page();
    screen.keys(" k");
    add_lines(&mut screen, 100..30_000);
    screen.expect("frozen, ≥20000 new lines");
    assert!(
        matches!(&screen.keys("y")[..], [Task::Copy(text)] if text.ends_with("web002 Order 98."))
    );
    screen.keys(" ");
    screen.expect("Order 29999.");
    screen.keys("g");
    screen.expect("Order 10000.");
    screen.expect_absent("Order 9999.");
}

#[test]
fn filters_stay_when_the_droplet_with_the_most_errors_is_chosen() {
    let mut screen = page();
    screen.keys("E/order 2");
    screen.press(KeyCode::Enter);
    add_lines(&mut screen, 100..205);
    assert_eq!(screen.text().matches("✗ Order ").count(), 2, "20 and 200");
    screen.keys("O");
    assert_eq!(request(&screen.press(KeyCode::Enter)).droplet, Some(clone(2)));
    screen.expect("Errors of web002 matching \"order 2\"");
    assert_eq!(screen.keys("T"), [Task::ReadLogs(None)]);
}

#[test]
fn an_event_leads_to_the_logs_of_its_droplet_and_moment() {
    let mut screen = Screen::new(Fixture::new(4).findings());
    let at = fixtures::now() - Duration::from_secs(3600);
    screen.update(|state| {
        let kind = EventKind::FindingResolved {
            droplet: Some(clone(2)),
            text: "fails its health check".into(),
        };
        state.clusters[0].events = Arc::new(vec![dropscale::worker::Event::new(1, at, kind)]);
    });
    screen.keys("e/health check");
    screen.press(KeyCode::Enter);
    let LogRequest { droplet, query, .. } = request(&screen.keys("T"));
    assert_eq!((droplet, query.end), (Some(clone(2)), LogEnd::At(at + Duration::from_secs(5))));
    assert_eq!(request(&screen.keys("l")).query.since, query.since + Duration::from_secs(60));
    assert_eq!(request(&screen.keys("G")).query.end, LogEnd::Never);
    screen.update_observation(|observation| {
        observation.members.retain(|member| member.droplet.id != clone(2));
    });
    screen.expect("The droplet was removed, so its logs are gone");
}

#[test]
fn going_back_continues_at_the_oldest_line() {
    assert_eq!(request(&page().keys("h")).query.end, LogEnd::At(fixtures::now()));
}

#[test]
fn without_requests_the_only_panel_appears_with_the_first_error() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("T");
    add_lines(&mut screen, 1..10);
    screen.expect_absent("Errors");
    add_lines(&mut screen, 10..11);
    screen.expect("web002  shop  Order *");
    screen.expect_absent("Droplets");
}

#[test]
fn a_long_notice_hides_no_line() {
    let mut screen = page();
    screen.resize(80, 24);
    screen.keys("2");
    screen.expect("Digits select a cluster");
    screen.expect("Order 99.");
}

#[test]
fn an_opened_line_scrolls_with_the_usual_keys() {
    let mut screen = page();
    screen.resize(80, 24);
    let text = format!("Start. {}Finish.", "word ".repeat(400));
    let at = fixtures::now() + Duration::from_secs(100);
    let line =
        LogLine { at, origin: origin(1), source: String::new(), severity: Severity::Info, text };
    screen.app.add_logs(LogBatch { lines: vec![line], ..LogBatch::default() });
    screen.press(KeyCode::Enter);

    for keys in [&[KeyCode::End][..], &[KeyCode::Char('G')], &[KeyCode::PageDown; 3]] {
        screen.expect_absent("Finish.");
        for key in keys {
            screen.press(*key);
        }
        screen.expect("Finish.");
        screen.press(KeyCode::Home);
    }
}
