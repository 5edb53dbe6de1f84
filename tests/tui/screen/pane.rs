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
