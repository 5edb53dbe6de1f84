//! The summary on the log page.

use std::time::Duration;

use dropscale::io::logs::{LogBatch, LogLine, LogNotice, LogOrigin, Severity};
use jiff::SignedDuration;

use super::resize::{let_wait, reboot_of};
use super::*;

/// Returns five minutes of a shop's logs. After one minute, web002 loses its database.
pub fn failing_droplet(state: &AppState) -> LogBatch {
    const PAGES: [&str; 7] =
        ["/", "/products/18", "/search?q=tea", "/products/4", "/", "/cart", "/products/7"];
    const AGENTS: [&str; 5] = ["Mozilla/5.0", "shop-app/4", "Mozilla/5.0", "Mozilla/5.0", "curl/8"];

    let members = &state.clusters[0].observation().unwrap().members;
    let mut requests = PAGES.iter().cycle().zip(AGENTS.iter().cycle());
    let mut lines = Vec::new();
    for age_s in (0..300).rev() {
        let at = fixtures::now() - Duration::from_secs(age_s);
        let start = at.strftime("10.0.0.2 - - [%d/%b/%Y:%T %z]").to_string();
        for (member, (page, agent)) in members.iter().zip(&mut requests) {
            let fails = member.droplet.id == clone(2) && age_s < 240;
            let (status, severity) =
                if fails { (500, Severity::Error) } else { (200, Severity::Info) };
            let mut add = |source: &str, text| {
                let origin = LogOrigin::new(&member.droplet);
                lines.push(LogLine { at, origin, source: source.to_owned(), severity, text });
            };
            if fails {
                add("shop", format!("pool: no connection to db after {} ms", 30 + age_s % 7));
            }
            add("nginx", format!(r#"{start} "GET {page} HTTP/1.1" {status} 5 "-" "{agent}""#));
        }
    }
    LogBatch { lines, ..LogBatch::default() }
}

fn page_with(change: impl FnOnce(&mut LogBatch)) -> Screen {
    let mut screen = Screen::new(Fixture::new(4));
    screen.keys("T");
    let mut batch = failing_droplet(&screen.state);
    change(&mut batch);
    screen.app.add_logs(batch);
    screen.draw();
    screen
}

fn page() -> Screen {
    page_with(|_| {})
}

#[test]
fn three_keys_take_the_failing_droplet_out() {
    let mut screen = page();
    snapshot("log-summary-120x36", &screen);
    screen.resize(80, 24);
    screen.keys("m");
    snapshot("log-summary-80x24", &screen);
    assert_eq!(screen.keys("Dy"), [run(Change::Detach(clone(2)))]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_suspect_needs_no_selection_and_no_key_that_deletes_falls_back_on_it() {
    assert_eq!(page().keys("Dy"), [run(Change::Detach(clone(2)))]);
    assert_eq!(page().keys("iDy"), [run(Change::Detach(clone(2)))]);
    for keys in ["by", "Cy"] {
        assert!(!page().keys(keys).iter().any(|task| matches!(task, Task::Send(_))), "{keys}");
    }
}

#[test]
fn a_cursor_that_was_never_moved_is_no_selection() {
    let mut screen = page();
    // The live page lists its droplets in a fixed order.
    screen.keys("p");
    screen.expect_absent("select web002");
    assert_eq!(screen.keys("Dy"), [run(Change::Detach(clone(2)))]);
}

#[test]
fn what_the_logs_have_found_is_on_every_tab_until_the_droplet_is_out() {
    let mut screen = page();
    for tab in ["i", "e", "w"] {
        screen.keys(tab);
        screen.expect("web002 fails 100% of its requests");
        screen.expect("✗ Requests fail");
    }
    screen.keys("i");
    screen.expect("web002    ! failing");

    screen.update_observation(|seen| seen.members[2].attached = false);
    screen.expect_absent("fails 100%");
}

/// Lets a minute pass, in which this many of 1,000 requests fail.
fn pass_minute(screen: &mut Screen, server_errors: f64) {
    let minute = jiff::SignedDuration::from_mins(1);
    screen.update(|state| {
        state.clock_offset = Some(state.clock_offset.unwrap_or_default() + minute);
        state.clusters[0].next_refresh = None;
        let seen = observation_mut(&mut state.clusters[0]);
        seen.at += minute;
        let all = 1000.0;
        let step =
            dropscale::cluster::Responses { at: seen.at, all, server_errors, ..Default::default() };
        seen.responses = Some(vec![step]);
    });
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn what_the_logs_have_found_lasts_as_long_as_the_same_errors() {
    let mut screen = page();
    screen.keys("i");
    for _ in 0..30 {
        pass_minute(&mut screen, 200.0);
        screen.expect("web002 fails");
    }

    for _ in 0..20 {
        pass_minute(&mut screen, 0.0);
    }
    pass_minute(&mut screen, 200.0);
    screen.expect("20% of requests fail");
    screen.expect_absent("web002 fails");
}

#[test]
fn another_selection_comes_before_the_suspect() {
    let mut screen = page();
    screen.keys("mj");
    screen.expect("select web002, then D takes it out");
    assert_ne!(screen.keys("Dy"), [run(Change::Detach(clone(2)))]);
}

#[test]
fn requests_form_columns_and_are_found_by_their_fields_in_any_order() {
    for wanted in ["/cart 500", "500  GET /cart"] {
        let mut screen = page_with(|batch| {
            let requests = batch.lines.iter_mut().filter(|line| line.source == "nginx");
            for (line, seconds) in requests.zip(["0.085", "1.200", "0.004"].iter().cycle()) {
                line.text = format!("{} {seconds}", line.text);
            }
        });
        screen.keys(&format!("/{wanted}"));
        screen.press(KeyCode::Enter);

        let text = screen.text();
        let found: Vec<&str> = text.lines().filter(|row| row.contains("nginx")).collect();
        assert!(found.len() > 3, "{text}");
        for row in &found {
            assert!(row.contains("✗ 500 "), "{text}");
            assert_eq!(row.find(" ms  GET /cart"), found[0].find(" ms  GET "), "{text}");
        }
        screen.expect("500    85 ms  GET /cart");
    }
}

#[test]
fn a_row_narrows_the_other_panels_and_the_lines() {
    let mut screen = page();
    screen.keys("mj");
    screen.press(KeyCode::Enter);
    screen.expect("web002 fails 100%");
    screen.expect_absent("no connection");
    screen.expect_absent(" 500");

    screen.keys("l");
    screen.press(KeyCode::Enter);
    screen.expect("› GET /products/*");
    screen.expect_absent("200  GET /cart");

    screen.expect("esc widen");
    screen.press(KeyCode::Esc);
    screen.expect("Logs of all droplets");
    screen.expect("no connection");
    assert_eq!(screen.press(KeyCode::Esc), [Task::ReadLogs(None)]);
}

#[test]
fn each_panel_can_be_reached_at_every_size() {
    let mut screen = page();
    screen.keys("m");
    for title in ["Droplets", "Paths", "Clients", "Errors"] {
        for (width, height) in sample(3, SIZES[2..].to_vec()) {
            screen.resize(width, height);
            screen.expect(&format!("╭ {title}"));
        }
        screen.keys("l");
    }
    screen.keys("z");
    screen.expect_absent("╭");
}

#[test]
fn the_panels_change_once_a_second() {
    let mut screen = page();
    let mut batch = failing_droplet(&screen.state);
    batch.lines.retain(|line| line.source == "shop");
    screen.app.add_logs(batch);
    screen.draw();
    screen.expect(" 240 ");
    screen.update(|state| state.clock_offset = Some(SignedDuration::from_secs(3)));
    screen.expect(" 480 ");
}

#[test]
fn a_cut_log_shortens_the_period_of_all_droplets() {
    let screen = page_with(|batch| {
        let busy = Arc::clone(&batch.lines[0].origin);
        let cut = fixtures::now() - Duration::from_secs(62);
        batch.lines.retain(|line| line.origin != busy || line.at >= cut);
        batch.notices.push((busy, LogNotice::Truncated(63)));
    });
    screen.expect("Droplets in 1m ");
    screen.expect("web002 fails 100%");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_flood_of_requests_does_not_push_out_the_errors_of_the_application() {
    for severity in [Severity::Info, Severity::Error] {
        let mut screen = page_with(|batch| {
            let request = batch.lines.pop().unwrap();
            let cause = LogLine {
                source: "shop".to_owned(),
                severity: Severity::Error,
                text: "pool exhausted".to_owned(),
                ..request.clone()
            };
            batch.lines = vec![LogLine { severity, ..request }; 20_010];
            batch.lines[0] = cause;
        });
        screen.keys("zE");
        screen.press(KeyCode::Home);
        screen.expect("pool exhausted");
    }
}

#[test]
fn a_frozen_page_keeps_its_summary_when_it_is_narrowed() {
    let mut screen = page();
    screen.press(KeyCode::Up);
    screen.app.add_logs(failing_droplet(&screen.state));
    screen.update(|state| state.clock_offset = Some(SignedDuration::from_mins(6)));
    screen.keys("m");
    screen.press(KeyCode::Enter);
    screen.expect("web002 fails 100%");
    screen.expect(" 240 ");

    screen.keys("m");
    screen.press(KeyCode::End);
    screen.update(|state| state.clock_offset = Some(SignedDuration::from_mins(7)));
    screen.expect_absent("web002 fails");
}

#[test]
fn a_hang_has_its_column_and_its_lines_among_the_errors() {
    let mut screen = page_with(|batch| {
        batch.lines.retain(|line| line.source == "nginx");
        for line in &mut batch.lines {
            line.text = line.text.replace(" 500 ", " 499 ");
            line.severity = Severity::Info;
        }
    });
    screen.resize(80, 24);
    screen.keys("E");
    screen.expect("5xx unanswered");
    screen.expect("499  GET /");
    screen.expect_absent(" 200");
}

#[test]
fn a_folded_row_has_the_lines_of_its_rare_paths_only() {
    let mut screen = page_with(|batch| {
        for (number, line) in batch.lines.iter_mut().enumerate() {
            let word: String =
                number.to_string().bytes().map(|digit| char::from(digit + 49)).collect();
            line.text = line.text.replace("/products/", &format!("/{word}?"));
        }
    });
    screen.keys("ml");
    screen.press(KeyCode::Enter);
    screen.expect("› GET /*");
    screen.expect("?18");
    screen.expect_absent("200  GET /cart");
}

#[test]
fn a_frozen_summary_says_its_time() {
    let mut screen = page();
    screen.expect_absent("At 11:59");
    screen.keys(" ");
    screen.expect(": web002 fails ");
    screen.expect("At 11:59");
}

#[test]
fn at_the_minimum_the_headline_advises_another_droplet_before_the_detach() {
    for (max, advice) in [(8, "u adds a droplet"), (4, "L raises the limit")] {
        let mut screen = page();
        screen.update(|state| {
            let policy = Arc::make_mut(&mut state.clusters[0].policy);
            (policy.min, policy.max) = (4, max);
        });
        screen.expect(advice);
        screen.expect_absent("D takes it out");
    }
}

#[test]
fn a_waiting_reboot_neither_replaces_nor_hides_the_addition_before_a_detach() {
    let mut screen = page();
    screen.update(|state| {
        let policy = Arc::make_mut(&mut state.clusters[0].policy);
        (policy.min, policy.max) = (4, 8);
    });
    let advises_addition =
        |screen: &Screen| screen.app.advised_keys().iter().any(|(key, _)| key == "u");

    let_wait(&mut screen, reboot_of(1));
    assert!(advises_addition(&screen), "{}", screen.text());
    let_wait(&mut screen, Change::Up(1));
    assert!(!advises_addition(&screen), "{}", screen.text());
}
