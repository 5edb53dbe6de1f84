//! The palette finds a feature by the words that people use for it.

use super::*;

fn typed(fixture: Fixture, text: &str) -> Screen {
    let mut screen = Screen::with(fixture.build(), fixtures::options(), (80, 24));
    screen.keys(&format!(":{text}"));
    screen
}

/// Returns the rows below the text field.
fn answer(screen: &Screen) -> Vec<String> {
    let text = screen.text();
    text.lines().skip_while(|row| !row.contains("│ > ")).skip(1).map(str::to_owned).collect()
}

const WORDS: [(&str, &str); 22] = [
    ("resize", "dropscale deploy --size"),
    ("size", "dropscale deploy --size"),
    ("schedule", "at = \"2025-12-01 08:00\""),
    ("alert", "[[notify]]"),
    ("notify", "[[notify]]"),
    ("stop", "No change is waiting"),
    ("cancel", "No change is waiting"),
    ("withdraw", "No change is waiting"),
    ("drain", "detach"),
    ("disable", "detach"),
    ("maintenance", ":pause 2h"),
    ("kill", "scale_down"),
    ("delete", "replace"),
    ("delete droplet", "scale_down"),
    ("undo", "take_back"),
    ("revert", "take_back"),
    ("upgrade", "run --rolling"),
    ("patch", "run --rolling"),
    ("price", "bill"),
    ("budget", "max_monthly_cost"),
    ("health", "doctor"),
    ("block", "blocks nothing"),
];

#[test]
fn an_everyday_word_finds_its_feature_and_changes_nothing_unasked() {
    for (word, feature) in sample(5, WORDS) {
        let mut screen = typed(Fixture::new(3), word);
        assert!(answer(&screen).concat().contains(feature), "{word}:\n{}", screen.text());
        // This word is also in the description of the key that turns autoscaling off.
        if word != "stop" {
            let tasks = screen.press(KeyCode::Enter);
            let changes = |task: &Task| matches!(task, Task::Send(_) | Task::Quit);
            let reads = |task: &Task| matches!(task, Task::Send(Command::Refresh { .. }));
            assert!(tasks.iter().all(|task| reads(task) || !changes(task)), "{word}: {tasks:?}");
        }
    }
}

#[test]
fn a_synonym_is_hidden_and_ranks_below_a_word_that_is_shown() {
    let rows = answer(&typed(Fixture::new(3), "restart"));
    assert!(rows[0].contains("restart the marked") && rows[1].contains("reboot --all"), "{rows:?}");
    assert!(!rows[1].contains("restart"), "{rows:?}");
}

#[test]
fn no_synonym_finds_a_fault_of_the_demo() {
    assert!(!answer(&typed(Fixture::new(3).demo(), "kill")).concat().contains("crash"));
}

#[test]
fn the_limits_show_an_end_in_the_future_and_point_to_the_schedule() {
    let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (80, 24));
    screen.keys("L");
    screen.expect("12h, or 2025-11-26 06:00");
    screen.expect(":schedule");
}

#[test]
fn the_start_of_a_command_selects_no_fault_of_the_demo() {
    let mut state = Fixture::new(3).build();
    state.demo = true;
    let mut screen = Screen::with(state, fixtures::options(), (80, 24));
    screen.keys(":run");
    screen.expect_absent("Runaway");
    screen.keys("a");
    screen.expect("Runaway");
}

#[test]
fn choosing_run_asks_for_the_command() {
    let screen = typed(Fixture::new(3), "run ");
    screen.expect("Type the command for the marked droplets");
    screen.expect("run --rolling apt-get upgrade -y");
}
