//! What the interface writes: nothing if nothing has changed, otherwise complete frames that fit
//! the terminal.

use std::time::Duration;

use tempfile::TempPath;
use unicode_width::UnicodeWidthStr;

use super::actor::{Role, TEN_SECONDS};
use super::pty::{BEGIN, CLEAR, END, Pty, lines};
use super::session::{start, ticks};
use crate::support::sample::{pairs, sample};

#[test]
#[ignore = "slow: .ci/run runs it"]
fn nothing_is_written_when_nothing_changed() {
    let (mut pty, journal) = start(Role::Repeating);
    let passed = |journal: &TempPath| lines(journal).iter().any(|line| line == TEN_SECONDS);
    pty.wait_for("equal states during ten seconds of the clock", |_| passed(&journal));
    let end = ticks(&journal);
    pty.wait_for("some more", |_| ticks(&journal) > end + 20);
    assert_eq!(pty.count(BEGIN), 1, "only the first frame is written:\n{}", pty.text());
    assert!(pty.since(0).ends_with(END), "and nothing else");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_paused_display_writes_nothing() {
    let (mut pty, journal) = start(Role::Drifting);
    pause(&mut pty);
    let (bytes, begin) = (pty.bytes(), ticks(&journal));
    pty.wait_for("the worker to go on", |_| ticks(&journal) > begin + 100);
    assert_eq!(pty.bytes(), bytes);
    // Confirmations always show the current state.
    pty.keys("u");
    pty.expect("Cancel");
    assert!(!pty.text().contains("FROZEN"));
}

#[test]
fn a_paused_display_reports_an_outage() {
    let (mut pty, _journal) = start(Role::Failing);
    pty.expect("healthy");
    pause(&mut pty);
    let bytes = pty.bytes();
    pty.keys("r");
    pty.expect("API failing");
    assert!(pty.text().contains("FROZEN"), "{}", pty.text());
    assert!(!pty.text().contains("Next attempt"), "the page is paused: {}", pty.text());
    assert!(
        pty.bytes() < bytes + 600,
        "only the header and a message are written: {}",
        pty.bytes() - bytes
    );
    pty.keys("Z");
    pty.expect("Next attempt");
    assert!(!pty.text().contains("FROZEN"), "{}", pty.text());
}

fn pause(pty: &mut Pty) {
    pty.keys("Z");
    pty.expect("FROZEN");
    pty.repaint();
}

#[test]
fn every_frame_is_complete() {
    let (mut pty, _journal) = start(Role::Restless);
    pty.wait_for("some frames", |pty| pty.count(BEGIN) > 10);
    pty.keys("q");
    pty.wait_for_end();
    pty.assert_restored();
    let (started, ended) = (pty.count(BEGIN), pty.count(END));
    assert_eq!(ended, started + 1, "restoring the terminal ends another one");
    assert_eq!(pty.count("\x1b[6n"), 0, "no frame waits for the position of the cursor");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
#[cfg(target_os = "linux")]
fn a_frame_is_one_write() {
    let (mut pty, _journal) = start(Role::Drifting);
    for (columns, rows) in [(300, 100), (80, 24), (500, 200)] {
        resize(&mut pty, columns, rows);
        let begin = pty.count(BEGIN);
        pty.wait_for("small frames", |pty| pty.count(BEGIN) > begin + 10);
    }
    pause(&mut pty);
    let frames = pty.count(BEGIN);
    let writes = pty.writes_of(super::actor::INTERFACE);
    assert_eq!(writes, frames + 2, "one per frame, and two at the start");
}

/// Changes the size and returns the next frame.
fn resize(pty: &mut Pty, columns: u16, rows: u16) -> String {
    let before = pty.bytes();
    let mut frame = String::new();
    pty.resize(columns, rows);
    pty.wait_for("a complete frame", |pty| {
        let written = pty.since(before);
        let Some((_, last)) = written.rsplit_once(CLEAR) else { return false };
        last.split(END).next().unwrap_or_default().clone_into(&mut frame);
        last.contains(END)
    });
    frame
}

/// Checks that the frame of each size fits the terminal.
fn check_sizes(pty: &mut Pty, sizes: impl Iterator<Item = (u16, u16)>) {
    for (columns, rows) in sizes {
        let frame = resize(pty, columns, rows);
        let spans = spans(&frame);
        assert!(!spans.is_empty(), "{columns}×{rows} is empty");
        let is_inside = |&(row, start, end): &(usize, usize, usize)| {
            (1..=rows.into()).contains(&row) && start >= 1 && end <= usize::from(columns) + 1
        };
        let outside: Vec<_> = spans.iter().filter(|span| !is_inside(span)).collect();
        assert!(outside.is_empty(), "{columns}×{rows}: {outside:?} in {frame:?}");
    }
    resize(pty, 120, 36);
    pty.expect("web-base");
}

/// Returns the row, the first column and the end of each written text.
fn spans(frame: &str) -> Vec<(usize, usize, usize)> {
    let mut spans = Vec::new();
    for sequence in frame.split("\x1b[").skip(1) {
        let parameters = sequence.find(|c: char| c.is_ascii_alphabetic()).unwrap();
        let (place, text) = (&sequence[..parameters], &sequence[parameters + 1..]);
        if sequence[parameters..].starts_with('H') {
            let (row, column) = place.split_once(';').unwrap();
            let column = column.parse().unwrap();
            spans.push((row.parse().unwrap(), column, column));
        }
        if let Some((_, _, end)) = spans.last_mut() {
            *end += text.width();
        }
    }
    spans
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn any_size_is_drawn() {
    let (mut pty, _journal) = start(Role::Restless);
    let widths = [1, 2, 59, 60, 80, 110, 300];
    let heights = [1, 2, 15, 16, 24, 100];
    // Each width with some of the heights.
    let some = widths
        .iter()
        .enumerate()
        .flat_map(|(i, &width)| (0..3).map(move |j| (width, heights[(i + 2 * j) % 6])));
    check_sizes(&mut pty, some.chain([(1, 1), (300, 100), (500, 3), (500, 200)]));
}

mod nightly {
    use super::*;

    #[test]
    #[ignore = "ten seconds of real time: cargo test -- --ignored ten_seconds"]
    fn nothing_is_written_for_ten_seconds_when_nothing_changed() {
        let (mut pty, _journal) = start(Role::Ageing);
        pty.expect("web-base");
        pty.repaint();
        let bytes = pty.bytes();
        std::thread::sleep(Duration::from_secs(10));
        assert_eq!(pty.bytes(), bytes);
    }

    /// `DROPSCALE_TEST_CASES=all cargo test -- --ignored every_single_size`
    #[test]
    #[ignore = "all 30,000 sizes take several minutes"]
    fn every_single_size_is_drawn() {
        let (mut pty, _journal) = start(Role::Restless);
        check_sizes(&mut pty, sample(13, pairs(1..=300, 1..=100)));
    }
}
