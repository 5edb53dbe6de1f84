//! The pane with the text of a command, the editor, and what the palette suggests.

use dropscale::config::parse_str;
use dropscale::tui::NoEditor;
use dropscale::tui::job::{Job, JobEnd, JobKind, JobOutput};

use super::*;

/// Enters a line, and opens the pane as the event loop does.
pub fn start(screen: &mut Screen, line: &str) -> Job {
    screen.keys(line);
    let tasks = screen.press(KeyCode::Enter);
    let [Task::StartJob(job)] = &tasks[..] else { panic!("{tasks:?}\n{}", screen.text()) };
    screen.app.open_job(job);
    screen.draw();
    job.clone()
}

fn show(screen: &mut Screen, text: &str, end: Option<JobEnd>) {
    let progress = Some("Checking the token".to_owned());
    screen.app.show_job(JobOutput { text: Arc::new(text.to_owned()), progress, end });
    screen.draw();
}

#[test]
fn the_pane_shows_progress_scrolls_copies_and_saves() {
    let mut screen = Screen::new(Fixture::new(3));
    let job = start(&mut screen, ":doctor --ssh");
    assert_eq!(job.kind, JobKind::Command(vec!["doctor".into(), "--ssh".into()]));
    show(&mut screen, "", None);
    screen.expect("Checking the token");
    assert_eq!(screen.press(KeyCode::Esc), [Task::CancelJob]);

    let lines: Vec<String> = (1..=100).map(|number| format!("line {number}.")).collect();
    let plain = lines.join("\n");
    show(&mut screen, &format!("\x1b[31m{plain}\x1b[0m"), Some(JobEnd::Done));
    screen.expect("line 1.");
    screen.keys("G");
    screen.expect("line 100.");
    screen.expect_absent("line 1.");

    assert_eq!(screen.keys("y"), [Task::Copy(plain.clone())]);
    screen.keys("x");
    let tasks = screen.press(KeyCode::Enter);
    let [Task::Save { name, text }] = &tasks[..] else { panic!("{tasks:?}") };
    assert!(name.starts_with("dropscale-web-doctor-") && *text == plain, "{name}");
}

/// Returns the rows of the pane below this heading, without the scrollbar.
fn rows_below(screen: &Screen, heading: &str) -> Vec<String> {
    let text = screen.text();
    let mut rows: Vec<&str> = text.lines().skip_while(|row| !row.contains(heading)).collect();
    // The last row has the keys.
    rows.pop();
    rows.iter().skip(1).map(|row| row.replace('┃', "").trim().to_owned()).collect()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scrolling_shows_every_word_once_in_both_directions() {
    let mut rng = fastrand::Rng::with_seed(1);
    for _ in 0..3 {
        let mut screen = Screen::with(Fixture::new(3).build(), fixtures::options(), (80, 24));
        start(&mut screen, ":cost");
        let words: Vec<String> = (0..1400).map(|number| format!("é{number}")).collect();
        let mut text = String::new();
        for (index, word) in words.iter().enumerate() {
            // The first words are one line, which is too long to wrap at once.
            let ends_line = index > 900 && rng.usize(..15) == 0;
            text.extend(["\x1b[1m", word, "\x1b[0m", if ends_line { "\n" } else { " " }]);
        }
        show(&mut screen, &text, Some(JobEnd::Done));

        for (key, is_upwards) in [(KeyCode::PageDown, false), (KeyCode::PageUp, true)] {
            let mut seen: Vec<String> = Vec::new();
            loop {
                let mut rows = rows_below(&screen, "cost ─");
                if is_upwards {
                    rows.reverse();
                }
                // The last page overlaps the previous one.
                rows.retain(|row| !row.is_empty() && !seen.contains(row));
                if rows.is_empty() {
                    break;
                }
                seen.extend(rows);
                screen.press(key);
            }
            if is_upwards {
                seen.reverse();
            }
            assert_eq!(seen.join(" "), words.join(" "));
        }
    }
}

#[test]
fn a_flood_of_lines_keeps_its_colour_and_its_end() {
    let mut screen = Screen::new(Fixture::new(3));
    start(&mut screen, ":cost");
    let flood = "y\n".repeat(500_000);
    show(&mut screen, &format!("\x1b[31m{flood}§\x1b[0m\n¶\n"), Some(JobEnd::Done));
    screen.keys("G");
    screen.expect("-500002 of 500002");
    let color =
        |symbol| screen.buffer().content.iter().find(|it| it.symbol() == symbol).unwrap().fg;
    assert_ne!(color("§"), color("¶"));

    screen.press(KeyCode::Up);
    screen.expect("-500001 of 500002");
    screen.resize(80, 24);
    screen.keys("G");
    screen.expect("¶");
}

#[test]
fn a_job_goes_on_behind_other_tabs_and_can_be_shown_again() {
    let mut screen = Screen::new(Fixture::new(3));
    start(&mut screen, ":cost");
    assert!(!screen.keys("e").contains(&Task::CancelJob));
    show(&mut screen, "the bill", Some(JobEnd::Done));
    screen.expect("cost has ended");
    screen.keys(":output");
    screen.press(KeyCode::Enter);
    screen.expect("the bill");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn what_is_left_for_a_shell_gets_its_line_with_the_flags() {
    let command_flags = [("config", "/etc/my.toml".to_owned())].into_iter().collect();
    let options = Options { command_flags, ..fixtures::options() };
    for (typed, line) in [
        (":doctor --fix", "dropscale doctor --fix --cluster web --config /etc/my.toml"),
        (":adopt web009", "dropscale adopt web009 --cluster web --config /etc/my.toml"),
        (
            ":run --stdin cat a",
            "dropscale run --stdin --cluster web --config /etc/my.toml -- 'cat a'",
        ),
    ] {
        let mut screen = Screen::with(two_clusters(), options.clone(), (120, 36));
        screen.keys(typed);
        screen.expect(line);
        assert_eq!(screen.press(KeyCode::Enter), [], "{typed}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_palette_completes_names_and_only_fills_its_field() {
    let mut screen = release::after_release(dropscale::cluster::ReleaseState::Accepted, "few");
    screen.keys(":deploy web-n");
    screen.expect("deploy web-next");

    let mut screen = Screen::new(Fixture::new(3));
    screen.keys(":reboot web001 web0");
    screen.expect_absent("web001 web001");
    assert_eq!(screen.press(KeyCode::Enter), []);
    screen.expect("> reboot web001 web002");
    screen.press(KeyCode::Enter);
    screen.expect("Reboot 2 droplets?");

    screen.press(KeyCode::Esc);
    screen.keys(":reboot w");
    screen.expect("earlier");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_editor_only_opens_where_that_is_safe() {
    let config = "[clusters.web]\ntag = 'a'\nbase_droplet = 'b'\nsnapshot = 'c'\n\
                  clone_prefix = 'web'\nload_balancer = 'lb'";
    let open = |fixture: Fixture, variables: &[&str]| {
        let variable = |name: &str| variables.contains(&name).then(|| name.to_lowercase());
        let editor = Options::detect(Theme::default(), None, false, variable).editor;
        let options = Options { editor, ..fixtures::options() };
        let mut screen = Screen::with(fixture.build(), options, (120, 36));
        screen.app.set_config(Some(Arc::new(parse_str(config, "/etc/web.toml").unwrap())));
        screen.keys(":config");
        screen
    };
    assert_eq!(fixtures::options().editor, Err(NoEditor::NotSet));

    let tasks = open(Fixture::new(3), &["EDITOR", "VISUAL"]).press(KeyCode::Enter);
    assert_eq!(tasks, [Task::EditConfig { editor: "visual".into(), file: "/etc/web.toml".into() }]);
    for (fixture, variables, reason) in [
        (Fixture::new(3), &["EDITOR", "SUDO_USER"][..], "under sudo"),
        (Fixture::new(3).read_only(), &["EDITOR"], "only reads"),
        (Fixture::new(3).demo(), &["EDITOR"], "The demo has no configuration file"),
        (Fixture::new(3), &[], "Neither VISUAL nor EDITOR"),
    ] {
        let mut screen = open(fixture, variables);
        screen.expect(reason);
        assert_eq!(screen.press(KeyCode::Enter), [], "{reason}");
    }
}

#[test]
fn the_limits_show_what_they_can_cost() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("L2");
    screen.press(KeyCode::Tab);
    screen.keys("12");
    screen.expect("the droplets would cost $12 to $72");
}
