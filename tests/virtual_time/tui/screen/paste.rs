//! Pasted text that the terminal does not mark, and the quick keys that resemble it.

use proptest::prelude::*;
use proptest::sample::select;

use super::session::{FRAME_BYTES, Session, TEXT_WARNING, cluster};
use super::*;
use crate::support::sample::sample;

const TEXTS: [&str; 42] = [
    "kubectl rollout history",
    "apt update -y",
    "sudo systemctl restart caddy",
    "SELECT * FROM users;",
    "yq .spec deploy.yaml",
    "docker compose up -d",
    "/usr/bin/ruby -v",
    "ap-south-1",
    "uuidgen",
    "dynamodb",
    "Are you ready?",
    "No, by all means",
    "größer als 5",
    "a\tb\t",
    "yyyy-mm-dd",
    "aaaaaaaaaaaa",
    "yes",
    "way",
    "pay",
    "day",
    "guy",
    "buy",
    "bye",
    "dye",
    "aye",
    "any",
    "and",
    "add",
    "apt",
    "gap",
    "map",
    "jay",
    "key",
    "tty",
    "july",
    "body",
    "lady",
    "area",
    "handy",
    "query",
    "study",
    "today",
];

/// The keys that open every page, select a clone, or leave a confirmation open.
const PLACES: [&str; 14] = ["", "j", "p", "T", "e", "R", "w", "o", "c", "fj", "0", "u", "d", "a"];

proptest! {
    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn pasted_text_changes_nothing(
        texts in prop::collection::vec(select(&TEXTS), 1..4),
        separator in select(&[" ", "\r", "\n", "\r\n"]),
        ending in select(&["", "\r", "\n"]),
        place in select(&PLACES),
        scales_here: bool,
        pieces in prop::collection::vec((1..12_usize, 0..=50_u64), 0..12),
    ) {
        let mut session = Session::new(cluster(scales_here), place);
        let text = texts.join(separator) + ending;
        let mut rest = text.chars();
        for (length, pause_ms) in pieces {
            session.send(&rest.by_ref().take(length).collect::<String>(), pause_ms);
        }
        prop_assert_eq!(session.send(rest.as_str(), 0).changes(), []);
    }
}

#[test]
fn no_single_word_changes_anything_when_its_letters_arrive_one_by_one() {
    for (text, scales_here) in sample(7, pairs(TEXTS.to_vec(), [false, true])) {
        let mut session = Session::new(cluster(scales_here), "j");
        assert_eq!(session.type_keys(text, 50).changes(), [], "{text}");
    }
}

#[test]
fn the_rest_of_a_long_paste_is_dropped_but_neither_ctrl_c_nor_later_keys() {
    let mut session = Session::new(cluster(true), "/");
    session.send(&"x".repeat(2000), 1).send("\x1b?", 1);
    session.screen.expect("Filter: xxx");
    session.send("", 1000).send("\x1b", 100);
    session.screen.expect_absent("Filter: xxx");

    session.send("/", 100).send(&"x".repeat(2000), 1).send("xx\x03", 1);
    assert!(session.tasks.contains(&Task::Quit));
}

#[test]
fn a_dropped_change_is_reported() {
    let mut session = Session::new(cluster(true), "");
    assert_eq!(session.send("apt", 0).changes(), []);
    session.screen.expect(TEXT_WARNING);
}

#[test]
fn pasted_text_does_not_confirm_quitting() {
    let mut session = Session::new(cluster(true), "");
    session.type_keys("query", 20).changes();
    session.screen.expect(TEXT_WARNING);

    session.type_keys("qy", 100);
    assert!(session.tasks.contains(&Task::Quit));
}

#[test]
fn only_an_addition_is_confirmed_in_the_read_that_opens_its_dialog() {
    for (keys, clones) in [("uy", 1), ("uuy", 2), ("u7y", 3), ("uuy\r", 2)] {
        let changes = Session::new(cluster(false), "").send(keys, 0).changes();
        assert_eq!(changes, [resize(4 + clones, Change::Up(clones))], "{keys}");
    }
    for keys in ["dy", "ddy", "ay", "by", ":scale 2\ry"] {
        assert_eq!(Session::new(cluster(false), "j").send(keys, 0).changes(), [], "{keys}");
    }
}

#[test]
fn quick_keys_work() {
    for (keys, pause_ms) in [("uuy", 5), ("jjdy", 5), ("ay", 5)] {
        let changes = Session::new(cluster(false), "").type_keys(keys, pause_ms).changes();
        assert_eq!(changes.len(), 1, "{keys}: {changes:?}");
    }
}

#[test]
fn a_script_that_pauses_before_its_change_may_answer_with_the_next_frame() {
    let mut session = Session::new(cluster(false), "");
    session.type_keys("ew", 1).send("", 600).type_keys("ay", 1);
    assert_eq!(session.changes(), [Task::Send(Command::Auto { cluster: 0, on: true })]);
}

#[test]
fn a_script_that_repeats_the_confirmation_until_it_works_is_no_paste() {
    for pause_ms in [5, 30] {
        let mut session = Session::new(cluster(false), "");
        session.send("a", pause_ms).type_keys(&"y".repeat(150), pause_ms);
        let start = Task::Send(Command::Auto { cluster: 0, on: true });
        assert!(session.tasks.contains(&start), "it acts while the key still repeats");
        assert_eq!(session.changes(), [start]);
    }
}

#[test]
fn a_line_feed_is_enter_and_does_not_double_a_carriage_return() {
    for ending in ["\r", "\n", "\r\n"] {
        let mut session = Session::new(cluster(false), ":add dro");
        session.send(ending, 100).screen.expect("[ Cancel ]");
    }
}

#[test]
fn a_held_key_draws_no_more_than_a_slow_link_carries() {
    const LINK_BYTES_PER_SECOND: usize = 256_000 / 8;
    let mut session = Session::new(cluster(false), "");
    session.type_keys(&">".repeat(100), 30);
    assert!(session.frames >= 6, "the screen follows the key");
    assert!(session.frames * FRAME_BYTES <= 3 * LINK_BYTES_PER_SECOND, "{}", session.frames);
}
