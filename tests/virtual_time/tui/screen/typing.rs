//! Text that is typed into the wrong pane, and the keys of people and scripts that resemble it.

use dropscale::cluster::ReleaseState;
use proptest::prelude::*;
use proptest::sample::select;

use super::one_dialog::make_workers;
use super::release::after_release;
use super::resize::with_keys;
use super::session::{Session, TEXT_WARNING, cluster};
use super::*;
use crate::support::sample::{sample, small_or_full};

const SHELL_LINES: [&str; 44] = [
    "deploy",
    "clear",
    "history",
    "exit",
    "date",
    "uptime",
    "make",
    "ls -la",
    "cd ..",
    "df -h",
    "du -sh /var/log",
    "cat file",
    "cat /etc/hosts",
    "tail -f access.log",
    "head log",
    "type python",
    "git log --oneline",
    "git status",
    "git add -A",
    "apt update",
    "apt install -y curl",
    "aws s3 ls",
    "ansible-playbook deploy.yml",
    "awk '{print $1}'",
    "docker compose up -d",
    "docker ps -a",
    "kubectl rollout history",
    "sudo systemctl restart caddy",
    "journalctl -u nginx",
    "bundle exec cap production deploy",
    "ruby -v",
    "python3 manage.py migrate",
    "yarn build",
    "jq .spec deploy.yaml",
    "dynamodb",
    "dropscale status",
    "terraform apply",
    "psql -d shop",
    "SELECT * FROM users;",
    "ssh root@web-base",
    "curl -I https://example.com/",
    "echo $PATH",
    "export DEBUG=1",
    "größer als 5",
];

/// Many of them consist of keys that all mean something, or begin with a working sequence.
const WORDS: [&str; 48] = [
    "the", "a", "and", "by", "way", "day", "today", "okay", "pay", "play", "that", "what", "at",
    "all", "ready", "read", "tidy", "handy", "body", "buddy", "city", "type", "guys", "buy", "bye",
    "dying", "try", "why", "they", "yes", "we", "it", "is", "up", "down", "had", "please",
    "thanks", "query", "Friday", "I", "Can", "Do", "Sorry", "See", "Are", "Let's", "look,",
];

/// The keys that open every page and dialog. Text fields are left out, because they take text.
const PLACES: [&str; 31] = [
    "",
    "j",
    "j\r",
    "p",
    "T",
    "e",
    "e\r",
    "R",
    "w",
    "o",
    "c",
    "fj",
    "0",
    "Z",
    " ",
    "j j ",
    "j j b",
    ":run --rolling id\r",
    ":run id\r",
    "Nnew\r",
    "?",
    "s",
    "x",
    "u",
    "d",
    "a",
    "jb",
    "jD",
    "jC",
    "q",
    ":pause 2h\r",
];

fn open(place: &str, scales_here: bool) -> Session {
    let mut session = Session::new(cluster(scales_here), "");
    session.type_keys(place, 1000).changes();
    session
}

fn any_line() -> impl Strategy<Value = String> {
    let prose = prop::collection::vec(select(&WORDS), 2..5).prop_map(|words| words.join(" "));
    prop_oneof![select(&SHELL_LINES).prop_map(str::to_owned), prose]
}

/// The pauses between keys: of a paste, or from 200 to 40 words a minute with uneven fingers.
fn any_pace() -> impl Strategy<Value = Vec<u64>> {
    let typed = (60..=300_u64)
        .prop_flat_map(|mean_ms| prop::collection::vec(mean_ms / 3..=mean_ms * 5 / 3, 7));
    prop_oneof![1 => prop::collection::vec(0..=20_u64, 7), 3 => typed]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(small_or_full(20, 500)))]

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn shell_lines_and_prose_change_nothing(
        lines in prop::collection::vec(any_line(), 1..3),
        pauses_ms in any_pace(),
        place in select(&PLACES),
        scales_here: bool,
    ) {
        let mut session = open(place, scales_here);
        let text = lines.join("\r") + "\r";
        for (key, pause_ms) in text.chars().zip(pauses_ms.into_iter().cycle()) {
            session.send(&key.to_string(), pause_ms);
        }
        prop_assert_eq!(session.changes(), []);
    }

    #[test]
    #[ignore = "slow: .ci/run runs it"]
    fn shell_lines_and_prose_tick_and_confirm_no_box(
        line in any_line(),
        pauses_ms in any_pace(),
        dialog in 0..BOX_DIALOGS.len(),
        is_open: bool,
        start in select(&["", " "]),
    ) {
        let (prepare, keys) = BOX_DIALOGS[dialog];
        let mut session = with_boxes(prepare);
        if is_open {
            session.type_keys(keys, 100).send("", 2000);
        }
        for (key, pause_ms) in format!("{start}{line}\r").chars().zip(pauses_ms.into_iter().cycle()) {
            session.send(&key.to_string(), pause_ms);
        }
        prop_assert_eq!(session.changes(), []);
    }
}

/// Prepares a screen on which some keys open a dialog with boxes.
type BoxDialog = (fn(&mut Screen), &'static str);

const BOX_DIALOGS: [BoxDialog; 6] = [
    (|screen| *screen = after_release(ReleaseState::Accepted, "few"), "t"),
    (|screen| named_keys::observe(screen, |it| named_keys::detach(&mut it.members[2])), "gC"),
    (make_workers, "d"),
    (make_workers, "jb"),
    (|_| {}, ":run id\r"),
    (|_| {}, ":run --rolling --on web001,web002 id\r"),
];

/// Text in which a space comes before the keys that answer.
const TICKING_TEXTS: [&str; 11] = [
    " you",
    " yes",
    " yes\r",
    " y\r",
    " yy\r",
    " \t\r",
    "  yum update\r",
    " j y",
    " yyyy-mm-dd",
    " y = 3",
    "j yarn",
];

fn with_boxes(prepare: fn(&mut Screen)) -> Session {
    let mut session = Session::new(cluster(false), "").with_passing_time();
    prepare(&mut session.screen);
    session
}

#[test]
fn text_that_ticks_a_box_does_not_confirm_its_dialog() {
    let typings: Vec<_> = pairs(TICKING_TEXTS, [0, 60, 150, 300]).collect();
    for ((prepare, keys), (text, pause_ms)) in sample(31, pairs(BOX_DIALOGS, typings)) {
        let mut session = with_boxes(prepare);
        session.type_keys(keys, 100).send("", 2000).screen.expect("› [");
        assert_eq!(session.type_keys(text, pause_ms).changes(), [], "{keys:?} {text:?} {pause_ms}");

        // The text may also open the dialog itself.
        let mut session = with_boxes(prepare);
        let changes = session.type_keys(keys, pause_ms).type_keys(text, pause_ms).changes();
        assert_eq!(changes, [], "{keys:?} with {text:?} at {pause_ms}");
    }
}

#[test]
fn a_person_can_tick_a_box_and_confirm() {
    for (prepare, keys) in sample(2, BOX_DIALOGS) {
        let mut session = with_boxes(prepare);
        session.type_keys(keys, 100).type_keys(" ", 200).send("", 1000);
        assert_eq!(session.send("y", 0).changes().len(), 1, "{keys:?}");
    }
}

#[test]
fn the_space_after_a_word_closes_the_dialog_that_the_word_has_opened() {
    let mut session = with_boxes(BOX_DIALOGS[0].0);
    session.type_keys("it ", 200).screen.expect(TEXT_WARNING);
    assert_eq!(session.send("", 2000).type_keys("yes", 200).changes(), []);
}

#[test]
fn no_shell_line_changes_anything_at_a_slow_pace() {
    for (line, scales_here) in sample(7, pairs(SHELL_LINES, [false, true])) {
        let mut session = open("j", scales_here);
        assert_eq!(session.type_keys(line, 300).send("\r", 0).changes(), [], "{line}");
    }
}

#[test]
fn a_key_that_means_nothing_closes_the_dialog_and_says_so() {
    let mut session = open("", false);
    session.type_keys("de", 200).screen.expect_absent("Deletes");
    session.screen.expect(TEXT_WARNING);
    assert_eq!(session.type_keys("ploy", 200).changes(), []);
    session.screen.expect(TEXT_WARNING);
}

#[test]
fn a_pause_or_escape_ends_the_text() {
    assert_eq!(open("", false).send("m", 900).type_keys("uy", 200).changes(), []);
    assert_eq!(open("", false).send("m", 1000).type_keys("uy", 200).changes(), [up_to(5)]);
    assert_eq!(open("", false).type_keys("m\x1buy", 200).changes(), [up_to(5)]);
}

#[test]
fn text_still_moves_around_and_fills_fields_but_saves_no_file() {
    let mut session = open("", true);
    session.type_keys("m/web003\r", 100).screen.expect("matching \"web003\"");
    session.type_keys("x\r", 100);
    assert_eq!(session.tasks, []);
    assert_eq!(session.send("\x03", 0).tasks, [Task::Quit]);
}

#[test]
fn erasing_a_mistake_at_once_takes_it_back() {
    assert_eq!(open("", false).type_keys("dy\x7f", 300).changes(), []);
}

#[test]
fn the_sequences_of_people_and_scripts_work() {
    let cases = [
        ("dy", down_to(3, &[clone(3)])),
        ("uuy", resize(6, Change::Up(2))),
        ("jjdy", down_to(3, &[clone(2)])),
        ("/web001\rdy", down_to(3, &[clone(1)])),
        ("dyyy", down_to(3, &[clone(3)])),
        ("d\t\r", down_to(3, &[clone(3)])),
        ("u y", up_to(5)),
        ("e  uy", up_to(5)),
        ("uyj\r", up_to(5)),
    ];
    for ((keys, task), pause_ms) in sample(3, pairs(cases, [70, 300])) {
        assert_eq!(open("", false).type_keys(keys, pause_ms).changes(), [task], "{keys:?}");
    }
}

#[test]
fn a_space_that_the_user_has_bound_ends_no_word() {
    let mut session = open("", false);
    session.screen = with_keys("scale_down = 'space'");
    assert_eq!(session.type_keys("j y", 200).changes(), [down_to(3, &[clone(1)])]);
}

#[test]
fn the_key_that_stops_autoscaling_works_as_a_word_of_its_own() {
    for keys in ["a", "a\r", "j\ra", "aj\r", ":auto off\r"] {
        let stop = Task::Send(Command::Auto { cluster: 0, on: false });
        assert_eq!(open("", true).type_keys(keys, 100).changes(), [stop], "{keys:?}");
    }
}

#[test]
fn the_key_for_ssh_works_unless_a_letter_follows() {
    for (keys, sessions) in [("jS", 1), ("jS\r", 1), ("jSo", 0)] {
        assert_eq!(open("", false).type_keys(keys, 200).changes().len(), sessions, "{keys:?}");
    }
}

#[test]
fn a_command_sees_the_change_before_it() {
    let mut session = open("", true);
    session.type_keys("a\r", 100).send("q", 0);
    assert_eq!(session.tasks.last(), Some(&Task::Send(Command::Auto { cluster: 0, on: false })));

    session.screen.update(|state| state.clusters[0].auto = false);
    assert_eq!(session.send("", 100).tasks.last(), Some(&Task::Quit));
}

#[test]
fn a_change_starts_although_the_keys_go_on() {
    let mut session = open("", false);
    session.type_keys("uy", 100).type_keys(&"jk".repeat(6), 200);
    assert_eq!(session.tasks, [Task::Send(Command::ReadLock { cluster: 0 }), up_to(5)]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn y_with_enter_confirms_once() {
    let cases = pairs(["d", "a", ":pause 2h\r", ":scale 2\r"], ["y\r", "y\n", "y\r\n", "y\ry\r"]);
    for (keys, answer) in cases {
        let mut session = open("", false);
        session.send(keys, 2).screen.expect("[ Cancel ]");
        assert_eq!(session.send(answer, 0).changes().len(), 1, "{keys:?} {answer:?}");
        session.screen.expect("NAME");
    }
}

#[test]
fn y_with_enter_leaves_a_dialog_with_an_empty_box_open() {
    let mut session = open("j", false);
    session.screen.update(|state| Arc::make_mut(&mut state.clusters[0].spec).load_balancer.clear());
    session.screen.update_observation(|seen| seen.load_balancer = None);
    assert_eq!(session.send("b", 2).send("y\r", 0).changes(), []);
    session.screen.expect("tick the required box first");
}

#[test]
fn a_y_that_does_not_count_says_so() {
    for keys in ["dy", "ay"] {
        let mut session = open("j", false);
        assert_eq!(session.send(keys, 0).changes(), []);
        session.screen.expect("Not confirmed: the question was not on the screen yet");
        assert_eq!(session.send("y", 0).changes().len(), 1, "{keys}");
    }

    let mut session = open("jA", false);
    session.send("y", 0).screen.expect("Not confirmed: that is not possible");

    let mut session = open("u", false);
    session.screen.update(|state| state.clusters[0] = Fixture::new(5).build().clusters.remove(0));
    session.send("y", 0).screen.expect("Not confirmed: the plan has just changed");
}

#[test]
fn a_rollback_and_a_reboot_ignore_y_in_their_first_second() {
    let reboot: BoxDialog = (|screen| drop(screen.keys("j")), "b");
    for (prepare, key) in [BOX_DIALOGS[0], reboot] {
        for (rest, pause_ms) in pairs(["y", "y\r", "y ", "ype"], [5, 150, 700]) {
            let changes =
                with_boxes(prepare).send(key, pause_ms).type_keys(rest, pause_ms).changes();
            assert_eq!(changes, [], "{key}{rest:?} at {pause_ms}");
        }

        let mut session = with_boxes(prepare);
        session.send(key, 900).send("y", 0).screen.expect("the question has only just opened");
        assert_eq!(session.send("", 1000).send("y", 0).changes().len(), 1, "{key}");
    }
}

#[test]
fn the_word_after_a_y_that_did_not_count_deletes_nothing() {
    for word in ["deploy", "dynamic", "yarn"] {
        let mut session = open("", false);
        assert_eq!(session.send("dy", 2000).type_keys(word, 200).changes(), [], "{word}");
    }
}

#[test]
fn yes_confirms_a_dialog_that_the_user_has_opened() {
    assert_eq!(open("d", false).type_keys("yes", 200).changes(), [down_to(3, &[clone(3)])]);
}

/// Returns two open dialogs: the user has paused at the first, and opened the second from the palette.
fn deliberate_dialogs() -> [Session; 2] {
    let mut of_command = open("", false);
    of_command.send(":pause 2h\r", 100);
    [open("d", false), of_command]
}

#[test]
fn a_deliberate_confirmation_stands_whatever_key_follows() {
    for keys in sample(6, ["y⑤", "y\x01", "y?e", "y e", "y\rm", "yy⑤"]) {
        for mut session in deliberate_dialogs() {
            assert_eq!(session.type_keys(keys, 200).changes().len(), 1, "{keys:?}");
            session.screen.expect_absent("changed nothing");
        }
    }
}

#[test]
fn a_y_that_begins_a_word_or_is_erased_is_not_deliberate() {
    let cases = [("yarn", 200), ("ye a", 200), ("y'all", 200), ("y\x7f", 200), ("y = 3", 0)];
    for (keys, pause_ms) in sample(5, cases) {
        for mut session in deliberate_dialogs() {
            assert_eq!(session.type_keys(keys, pause_ms).changes(), [], "{keys:?}");
            session.screen.expect(TEXT_WARNING);
        }
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_y_inside_a_run_of_letters_is_not_deliberate() {
    for text in ["tidy up", "by the way", "tidy\x01", ":scale 2\r\x1btidy up"] {
        assert_eq!(open("j", false).type_keys(text, 500).changes(), [], "{text:?}");
    }
}

#[test]
fn the_warning_about_text_goes_with_the_next_change() {
    for keys in ["m\x1bdy", "m\x1ba"] {
        let mut session = open("", true);
        assert_eq!(session.type_keys(keys, 200).changes().len(), 1);
        session.screen.expect_absent("changed nothing");
    }
}

#[test]
fn leaving_tells_a_deliberate_confirmation_from_a_word() {
    let cases = [
        ("d", "y", [1, 0]),
        ("", ":pause 2h\ry\r", [1, 0]),
        ("", ":pause 2h\r\x0cy", [1, 0]),
        ("", "dy", [0, 1]),
        ("d", "yes", [0, 1]),
    ];
    for ((place, keys, counts), last_key) in sample(3, pairs(cases, ["\x03", ""])) {
        let mut session = open(place, false);
        let held = session.type_keys(keys, 200).send(last_key, 0).keyboard.close();
        assert_eq!([held.deliberate.len(), held.doubtful.len()], counts, "{keys:?}");
        assert_eq!(session.changes(), []);
    }
}

#[test]
fn only_a_lone_a_stops_the_autoscaling_that_was_just_confirmed() {
    assert_eq!(open("a", false).type_keys("yarn", 200).changes(), []);

    let auto = |on| Task::Send(Command::Auto { cluster: 0, on });
    let mut session = open("a", false);
    assert_eq!(session.send("y", 200).send("a", 600).tasks, [auto(true)]);
    session.screen.update(|state| state.clusters[0].auto = true);
    assert_eq!(session.changes(), [auto(true), auto(false)]);
}

#[test]
fn escape_ends_the_warning_that_asks_for_it() {
    let mut session = Session::new(cluster(true), "");
    session.send("dy and some more words", 100);
    session.screen.expect(TEXT_WARNING);
    session.send("\x1b", 100);
    session.screen.expect_absent(TEXT_WARNING);
}
