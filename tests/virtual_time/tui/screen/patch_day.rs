//! Marks, series and commands, from the keys to the simulated droplets.

use std::sync::Mutex;
use std::time::{Duration, Instant};

use dropscale::app::unfinished;
use dropscale::cluster::{Advice, Droplet, Lock, Nonce};
use dropscale::io::ssh::{RemoteCommand, RemoteResult, RemoteShell};
use dropscale::scaling::Deployment;
use dropscale::simulator::Flaw;
use dropscale::tui::job::JobKind;
use dropscale::worker::{ClusterSetup, ConfirmedSeries, Handle};
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::sleep;

use super::session::{Session, cluster, is_change};
use super::*;
use crate::api_variants::site::{MINUTE, Site};

const GLANCE: Duration = Duration::from_secs(5);

/// Notes each command with its droplet. `update` fails on one of them.
#[derive(Default)]
struct Shell {
    runs: Mutex<Vec<String>>,
    failing: Mutex<Option<&'static str>>,
}

impl RemoteShell for Shell {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        command: &'a RemoteCommand,
        _stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        let is_login = command.line == "true";
        if !is_login {
            self.runs.lock().unwrap().push(format!("{}: {}", droplet.name, command.line));
        }
        let fails = !is_login && *self.failing.lock().unwrap() == Some(&droplet.name);
        let output = if fails { "disk full \x1b[2J" } else { "updated" };
        sleep(GLANCE).map(move |()| RemoteResult::ended(i32::from(fails), output)).boxed()
    }
}

/// The interface with its control loop, on five idle droplets.
struct Desk {
    site: Site,
    shell: Arc<Shell>,
    control_loop: Handle,
    screen: Screen,
    now: Instant,
}

impl Desk {
    async fn open(settings: &str) -> Self {
        let site = Site::new(
            "history = '0s'\nworkload.base = 30.0\ncluster.clones = 4",
            &format!("{settings}\nscale_up.cpu = 95\nscale_down.cpu = 1"),
        );
        sleep(MINUTE * 20).await;
        let shell = Arc::new(Shell::default());
        let control_loop = site.start_interface(shell.clone());
        sleep(MINUTE).await;

        let options = Options { clock: site.world.clock().clone(), ..fixtures::options() };
        let state = AppState::clone(&control_loop.state.borrow());
        let screen = Screen::of_published(state, options, (120, 36));
        let mut desk = Self { site, shell, control_loop, screen, now: Instant::now() };
        desk.let_pass(GLANCE).await;
        desk
    }

    async fn let_pass(&mut self, time: Duration) {
        sleep(time).await;
        self.now += time;
        self.screen.app.stop_time_at(self.now);
        self.screen.app.show_state(Arc::clone(&self.control_loop.state.borrow()));
        self.screen.draw();
    }

    /// Types keys, in which a line break is Enter, and takes a moment to read the screen.
    async fn keys(&mut self, keys: &str) {
        for key in keys.chars() {
            let code = if key == '\n' { KeyCode::Enter } else { KeyCode::Char(key) };
            for task in self.screen.press(code) {
                match task {
                    Task::Send(command) => self.control_loop.commands.send(command).await.unwrap(),
                    Task::QuitAfterSeries => self.screen.app.quit_after_series(),
                    _ => {}
                }
            }
        }
        self.let_pass(GLANCE).await;
    }

    async fn wait_for(&mut self, text: &str) {
        for _ in 0..600 {
            if self.screen.text().contains(text) {
                return;
            }
            self.let_pass(GLANCE).await;
        }
        self.screen.expect(text);
    }

    fn rebooted(&self) -> Vec<String> {
        self.site.world.with(|world| {
            let mut reboots: Vec<_> =
                world.all_actions().filter(|action| action.kind == "reboot").collect();
            reboots.sort_by_key(|action| action.id);
            reboots
                .iter()
                .map(|action| world.droplet(action.droplet).unwrap().name.clone())
                .collect()
        })
    }

    fn count_runs(&self) -> usize {
        self.shell.runs.lock().unwrap().len()
    }

    async fn start_command(&mut self) {
        self.keys(":run --rolling update\n").await;
        self.keys("y").await;
    }

    async fn wait_until(&mut self, condition: impl Fn(&Self) -> bool) {
        for _ in 0..600 {
            if condition(self) {
                return;
            }
            self.let_pass(GLANCE).await;
        }
        panic!("the wait has not ended\n{}", self.screen.text());
    }

    /// Quits, and returns what the program then prints.
    async fn quit(&self) -> String {
        let before = Arc::clone(&self.control_loop.state.borrow());
        self.control_loop.stop(Duration::from_millis(1500)).await;
        let lines = unfinished(&before, &self.control_loop.state.borrow());
        Advice::join(lines, "\n").plain()
    }

    fn count_behind_balancer(&self) -> usize {
        self.site.world.with(|world| world.balancers().last().unwrap().members.len())
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn marked_droplets_are_rebooted_in_turn_and_a_stop_leaves_the_rest_marked() {
    let mut desk = Desk::open("min = 2").await;
    desk.keys(" j jj b").await;
    desk.screen.expect("Reboot 3 marked droplets?");
    desk.screen.expect("web001, web003, web-base");
    desk.screen.expect("Quitting stops the series");
    desk.keys("y").await;

    desk.wait_for("Rebooting web003").await;
    for text in ["✓ web001", "▸ web003", "• web-base", "2 of 3, about"] {
        desk.screen.expect(text);
    }
    desk.keys("b").await;
    desk.screen.expect("Stop the series?");
    desk.screen.expect("after web003, with 1 droplet left");
    desk.keys("y").await;
    desk.screen.expect("stops after this step");

    desk.wait_for("b goes on").await;
    assert_eq!(desk.rebooted(), ["web001", "web003"]);
    desk.screen.expect("1 marked, 5 serving");
    desk.keys("b").await;
    desk.keys("y").await;
    desk.wait_for("The series has rebooted web-base").await;
    assert_eq!(desk.rebooted(), ["web001", "web003", "web-base"]);
    desk.screen.expect_absent("marked");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_can_be_taken_out_while_a_series_runs() {
    let mut desk = Desk::open("min = 2").await;
    desk.keys(":reboot web001 web002\n").await;
    desk.keys("y").await;
    desk.wait_for("Rebooting web001").await;
    desk.keys(":detach web004\n").await;
    desk.keys("y").await;
    desk.wait_for("1 taken out").await;
    assert!(desk.rebooted().len() <= 1, "the detach has not waited for the series");

    desk.wait_for("The series has rebooted web001, web002").await;
    assert_eq!(desk.count_behind_balancer(), 4);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_line_that_has_failed_on_its_last_droplet_needs_a_tick_to_run_on_all() {
    let mut desk = Desk::open("min = 2").await;
    *desk.shell.failing.lock().unwrap() = Some("web001");
    desk.keys("j :run --rolling update\n").await;
    desk.keys("y").await;
    desk.wait_for("No droplet is left, so none is marked").await;

    desk.keys(":\n\n").await;
    desk.screen.expect("Required: it also runs where it has run already");
    assert!(!desk.screen.keys("y").iter().any(is_change));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failed_command_ends_its_series_and_the_same_line_goes_on() {
    let mut desk = Desk::open("min = 2").await;
    *desk.shell.failing.lock().unwrap() = Some("web002");
    desk.keys("j j j :run --rolling update `now`\n").await;
    desk.screen.expect("Run in turn on 3 marked droplets?");
    desk.screen.expect("  update `now`");
    desk.keys("y").await;

    desk.wait_for("The series has ended after 1 of 3 droplets").await;
    desk.screen.expect("web002: exit code 1: disk full\n");
    desk.screen.expect("The command has failed on web002, and is not repeated there");
    desk.screen.expect("Not done, and now marked: web001.");
    desk.screen.expect("press A");
    desk.screen.expect_absent("dropscale attach");
    assert_eq!(desk.count_behind_balancer(), 4, "the droplet may be broken");

    *desk.shell.failing.lock().unwrap() = None;
    desk.let_pass(MINUTE * 5).await;
    // The first Enter takes the earlier line.
    desk.keys(":\n\n").await;
    desk.screen.expect("Run in turn on the marked droplet web001?");
    desk.keys("y").await;
    desk.wait_for("The series has run a command on web001").await;
    let runs = ["web003", "web002", "web001"].map(|name| format!("{name}: update `now`"));
    assert_eq!(*desk.shell.runs.lock().unwrap(), runs);

    desk.let_pass(GLANCE).await;
    desk.keys("ib").await;
    desk.screen.expect("Reboot 3 marked droplets?");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn at_the_minimum_a_single_reboot_adds_a_clone_first() {
    let mut desk = Desk::open("min = 5").await;
    desk.keys("jb").await;
    desk.screen.expect("Fewer droplets than the minimum of 5 would serve");
    desk.screen.expect("Add and reboot (y)");
    desk.keys("y").await;
    while !desk.screen.text().contains("The series has rebooted web001") {
        assert!(desk.count_behind_balancer() >= 5, "{}", desk.screen.text());
        assert!(
            desk.control_loop.state.borrow().clusters[0].series.as_ref().unwrap().end.is_none()
        );
        desk.let_pass(GLANCE).await;
    }
    assert_eq!(desk.count_behind_balancer(), 6);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_stop_during_the_addition_runs_no_command() {
    let mut desk = Desk::open("min = 5").await;
    desk.keys(":run --rolling --on web001 update\n").await;
    desk.screen.expect("Add and run (y)");
    desk.keys("y").await;
    desk.keys("b").await;
    desk.keys("w").await;
    desk.wait_for("You have stopped the series after 0 of 1 droplet").await;
    assert_eq!(*desk.shell.runs.lock().unwrap(), [""; 0]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_for_all_waits_for_a_clone_that_is_being_added() {
    let mut desk = Desk::open("min = 2").await;
    desk.keys("u").await;
    desk.keys("y").await;
    desk.wait_for("○ healthy").await;
    desk.let_pass(GLANCE * 4).await;
    desk.keys(":run --rolling update\n").await;
    desk.screen.expect("web005 is still being added");
    desk.wait_for("Run in turn on all 6?").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn after_a_quit_the_line_leaves_out_a_droplet_on_which_the_command_was_started() {
    for (time, sentence) in [
        (Duration::ZERO, "The command may have run on web004"),
        (GLANCE * 4, "Done but unchecked: web004"),
    ] {
        let mut desk = Desk::open("min = 2").await;
        desk.keys(":run --rolling --on web004,web-base update\n").await;
        desk.keys("y").await;
        while desk.count_runs() == 0 {
            sleep(Duration::from_secs(1)).await;
        }
        sleep(time).await;
        let said = desk.quit().await;
        assert!(said.contains(sentence) && said.contains("--on web-base -- update"), "{said}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_next_step_obeys_a_raised_minimum() {
    let mut desk = Desk::open("min = 2").await;
    desk.start_command().await;
    desk.wait_until(|desk| desk.count_runs() == 1).await;

    let ClusterState { spec, mut policy, .. } =
        desk.control_loop.state.borrow().clusters[0].clone();
    Arc::make_mut(&mut policy).min = 5;
    let setup = ClusterSetup { spec, policy, auto: true };
    desk.control_loop
        .commands
        .send(Command::Configure { cluster: 0, setup, waiting: [].into() })
        .await
        .unwrap();
    desk.wait_for("The series has ended after 1 of 5 droplets").await;
    desk.screen.expect("minimum of 5");
    assert_eq!((desk.count_runs(), desk.count_behind_balancer()), (1, 5));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_series_that_is_stopped_before_its_addition_buys_no_clone() {
    let mut desk = Desk::open("min = 5").await;
    let lock = Lock::new(desk.site.world.clock().now(), Nonce::new(999)).tag("web");
    desk.site.world.with(|world| {
        let base = world.droplets().next().unwrap().id;
        world.create_tag(&lock).and(world.tag_droplet(&lock, base)).unwrap();
    });
    desk.start_command().await;
    desk.let_pass(MINUTE).await;
    desk.keys("b").await;
    desk.keys("w").await;
    desk.screen.expect("You have stopped the series after 0 of 5 droplets");
    desk.let_pass(MINUTE * 8).await;
    assert_eq!((desk.site.count(), desk.count_runs()), (5, 0));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_waits_for_a_removal_and_skips_its_clone() {
    let mut desk = Desk::open("min = 2").await;
    desk.keys(":down web004\n").await;
    desk.keys("y").await;
    desk.wait_until(|desk| desk.count_behind_balancer() == 4).await;
    desk.keys(":run --rolling --on web004,web001 update\n").await;
    desk.screen.expect("web004 is skipped: it is being removed");
    desk.keys("y").await;
    desk.wait_for("The series has run a command on web001").await;
    desk.screen.expect("Skipped: web004 is gone");
    assert_eq!(*desk.shell.runs.lock().unwrap(), ["web001: update"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_stops_a_series_after_its_present_step() {
    let mut desk = Desk::open("min = 2").await;
    let id = desk.site.world.with(|world| world.add_built_image("v2", Flaw::None));
    let seen = desk.site.controller().read_for_release().await.unwrap();
    let image = seen.snapshots.iter().find(|image| image.id == id).unwrap();
    let deployment = Deployment::of(image, None, &seen, desk.site.spec()).unwrap();

    desk.keys(":reboot --all\n").await;
    desk.keys("y").await;
    desk.wait_for("Rebooting web001").await;
    let operation = Operation::requested(Change::Deploy(deployment));
    desk.control_loop.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    desk.keys(":output\n").await;
    desk.wait_for("A release has stopped the series after 1 of 5 droplets").await;
    desk.screen.expect("To go on after the release");
    desk.wait_until(|desk| desk.site.count() > 5).await;
    assert_eq!(desk.rebooted(), ["web001"]);
}

/// Returns a desk at which web001 is being rebooted, and three more droplets follow.
async fn during_series() -> Desk {
    let mut desk = Desk::open("min = 2").await;
    desk.keys(":reboot web001 web002 web003 web004\n").await;
    desk.keys("y").await;
    desk.wait_for("Rebooting web001").await;
    desk
}

fn press_ctrl_c(screen: &mut Screen) -> Vec<Task> {
    let tasks = screen.press_early(KeyCode::Char('c'), KeyModifiers::CONTROL);
    screen.draw();
    tasks
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn during_a_series_ctrl_c_closes_a_prompt_then_asks_and_then_quits() {
    let mut desk = during_series().await;
    for keys in [":doctro", "/web", "?", "u", "b", "L"] {
        desk.screen.keys(keys);
        assert_eq!(press_ctrl_c(&mut desk.screen), [], "{keys}");
        desk.screen.expect_absent("Quit, and stop");

        assert_eq!(press_ctrl_c(&mut desk.screen), [], "{keys}");
        desk.screen.expect("Quit, and stop the series?");
        assert_eq!(press_ctrl_c(&mut desk.screen), [Task::Quit], "{keys}");
        desk.screen.press(KeyCode::Esc);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_ctrl_c_that_does_not_quit_still_drops_a_change_that_is_held() {
    let desk = during_series().await;
    let mut session = Session::new(cluster(false), "");
    session.screen = desk.screen;
    session.type_keys("GDy", 200).send("\x03", 0).screen.expect("change was not started");
    assert_eq!(session.changes(), []);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn quitting_waits_for_the_step_of_a_series_unless_its_box_is_cleared() {
    let mut desk = during_series().await;
    desk.keys("q ").await;
    desk.screen.expect("This stops the series at once");
    assert_eq!(desk.screen.keys("y"), [Task::Quit]);

    desk.keys("qy").await;
    desk.keys("un").await;
    desk.screen.expect_absent("Quitting after this step");

    desk.keys("qy").await;
    assert_eq!(press_ctrl_c(&mut desk.screen), [Task::Quit]);
    while !desk.screen.app.is_due_to_quit() {
        desk.screen.expect("Quitting after this step");
        desk.let_pass(GLANCE).await;
    }
    assert_eq!(desk.rebooted(), ["web001"]);
    assert_eq!(desk.count_behind_balancer(), 5);

    let said = Advice::join(dropscale::app::ended_series(&desk.control_loop.state.borrow()), "\n");
    assert!(said.plain().contains("dropscale reboot "), "{}", said.plain());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_word_by_stops_no_series() {
    let desk = during_series().await;
    let mut session = Session::new(cluster(false), "");
    session.screen = desk.screen;
    session.type_keys("by ", 150);
    assert_eq!(session.changes(), []);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn quitting_does_not_wait_for_a_droplet_that_is_back_in_the_load_balancer() {
    let mut desk = during_series().await;
    desk.keys("q").await;
    desk.wait_for("[ ] Wait for the end of this step").await;
    assert_eq!(desk.count_behind_balancer(), 5);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_w_stops_a_series_in_the_dialog_of_another() {
    let mut desk = during_series().await;
    desk.keys(":run --rolling update\n").await;
    assert_eq!(desk.screen.keys("y"), []);
    desk.screen.expect("Stop it (w)");
    assert_eq!(desk.screen.keys("w"), [Task::Send(Command::StopSeries { cluster: 0 })]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_dialog_of_a_release_says_that_it_stops_the_series() {
    let mut desk = during_series().await;
    desk.keys("Nnew snapshot\n").await;
    desk.screen.expect("This stops the series after web001, with 3 droplets left");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_stop_that_comes_too_late_starts_no_reboot() {
    let mut desk = Desk::open("min = 2").await;
    desk.keys("j:reboot web002 web003\n").await;
    desk.keys("y").await;
    desk.wait_for("The series has rebooted").await;
    desk.screen.keys("b");
    desk.screen.expect("The series has just ended");
    assert!(!desk.screen.keys("y").iter().any(is_change));

    desk.let_pass(GLANCE).await;
    desk.screen.press(KeyCode::Esc);
    desk.screen.keys("b");
    desk.screen.expect("Reboot (y)");
}

/// Lets the time pass that a dialog needs before it can be confirmed.
fn read(screen: &mut Screen, seconds: u64) {
    screen.app.stop_time_at(Instant::now() + Duration::from_secs(seconds * 1000));
    screen.draw();
}

fn enter(screen: &mut Screen, line: &str) -> Vec<Task> {
    screen.keys(line);
    screen.press(KeyCode::Enter)
}

#[test]
fn at_the_maximum_a_reboot_says_why_no_clone_can_be_added() {
    let mut screen = Screen::new(Fixture::new(3).max(3));
    screen.update(|state| Arc::make_mut(&mut state.clusters[0].policy).min = 3);
    screen.keys("jb");
    screen.expect("No clone can be added first");
    screen.expect("maximum of 3");
    read(&mut screen, 1);
    assert_eq!(screen.keys("y"), []);
}

#[test]
fn a_single_mark_is_named_because_it_overrides_the_cursor() {
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("j jjb");
    screen.expect("Reboot the marked droplet web001?");
}

#[test]
fn only_the_reboot_uses_the_marks() {
    let mut screen = Screen::new(Fixture::new(5));
    screen.keys("j j j ");
    assert_eq!(screen.keys("Dy"), [run(Change::Detach(clone(3)))]);

    screen.keys("b");
    assert_eq!(screen.keys("y"), [], "the question has only just opened");
    read(&mut screen, 1);
    let tasks = screen.keys("y");
    let [Task::Send(Command::Series { confirmed: ConfirmedSeries { droplets, .. }, .. })] =
        &tasks[..]
    else {
        panic!("{tasks:?}\n{}", screen.text());
    };
    assert!(droplets.iter().map(|droplet| droplet.id).eq([1, 2, 3].map(clone)));

    screen.press(KeyCode::Esc);
    screen.expect_absent("3 marked");
}

#[test]
fn a_mark_is_no_selection() {
    let mut screen = Screen::new(Fixture::new(4));
    screen.keys("T");
    let batch = log_summary::failing_droplet(&screen.state);
    screen.app.add_logs(batch);
    screen.draw();
    screen.keys("iG ");
    assert_eq!(screen.keys("Dy"), [run(Change::Detach(clone(2)))]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_clone_with_the_name_of_a_marked_one_gets_no_command() {
    let mut screen = Screen::new(Fixture::new(3));
    screen.keys("G ");
    screen.update_observation(|seen| seen.members[2].droplet.id = DropletId(999));
    screen.expect_absent("• web002");
    for line in [":run rm x", ":run --rolling rm x", ":reboot"] {
        enter(&mut screen, line);
        screen.expect("The marked droplets are gone: web002");
        read(&mut screen, 1);
        assert_eq!(screen.keys("y"), []);
        screen.press(KeyCode::Esc);
    }
}

#[test]
fn a_box_turns_a_command_into_a_series() {
    let mut screen = Screen::new(Fixture::new(4));
    enter(&mut screen, "j j j :run update");
    screen.expect("Run on 3 marked droplets at once, while they serve?");
    screen.keys(" ");
    screen.expect("Run in turn on 3 marked droplets?");
    read(&mut screen, 1);
    let tasks = screen.keys("y");
    assert!(matches!(tasks[..], [Task::Send(Command::Series { .. })]), "{tasks:?}");
}

#[test]
fn a_command_for_all_droplets_at_once_needs_a_tick() {
    let mut screen = Screen::new(Fixture::new(3));
    enter(&mut screen, ":run df -h | tail -1");
    screen.expect("Run on all 3 at once, while they serve?");
    read(&mut screen, 1);
    assert_eq!(screen.keys("yy "), []);
    screen.expect("[x] Required: a mistake may hit the whole cluster");

    read(&mut screen, 2);
    let tasks = screen.keys("y");
    let [Task::StartJob(job)] = &tasks[..] else { panic!("{tasks:?}") };
    let JobKind::Run { droplets, command } = &job.kind else { panic!("{job:?}") };
    assert_eq!((droplets.len(), &*command.line), (3, "df -h | tail -1"));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn nothing_runs_if_dropscale_only_reads() {
    for line in [":run --on web001 id", ":run --rolling --on web001 id", ":reboot web001 web002"] {
        let mut screen = Screen::new(Fixture::new(3).read_only());
        enter(&mut screen, line);
        screen.expect("--read-only");
        read(&mut screen, 1);
        assert_eq!(screen.keys("y"), [], "{line}");
    }
}

#[test]
fn space_only_marks_on_the_overview_and_a_configured_key_keeps_its_meaning() {
    let with_keys = |keys: &str| {
        let text = format!(
            "[keys]\n{keys}\n[clusters.web]\ntag = 'a'\nbase_droplet = 'b'\nsnapshot = 'c'\n\
             clone_prefix = 'web'\nload_balancer = 'lb'"
        );
        let keymap = dropscale::config::parse_str(&text, "test").unwrap().keymap;
        Screen::with(Fixture::new(3).build(), Options { keymap, ..fixtures::options() }, (120, 36))
    };
    for (keys, typed, shown) in [
        ("", " ", "1 marked"),
        ("", "Z", "FROZEN"),
        ("", "e ", "FROZEN"),
        ("pause = 'space'", " ", "FROZEN"),
        ("help = 'space'", " ", "finds every action"),
        ("help = 'Z'", "Z", "finds every action"),
    ] {
        let mut screen = with_keys(keys);
        screen.keys(typed);
        screen.expect(shown);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn quick_marks_are_no_text_but_the_spaces_of_a_sentence_mark_nothing() {
    let mut session = Session::new(cluster(false), "");
    session.type_keys("j j j b", 150);
    session.screen.expect("Reboot 3 marked droplets?");

    for text in ["tail -f log\r", "git log --all\r", "it is a key\r"] {
        let mut session = Session::new(cluster(false), "");
        session.type_keys(text, 150).type_keys("\x1bi", 2000);
        session.screen.expect_absent("marked");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn no_typed_or_pasted_text_starts_a_series_or_runs_a_command() {
    let texts = [
        "by\r",
        " by\r",
        "j by the way\r",
        "b\ty\r",
        "b\t\r",
        ":reboot --all\ry\r",
        ":run id\ry\ry\r",
        ":run --rolling id\ryes\r",
        ":run --on web001 id\r\t\r",
        "echo :run id\ry\r",
        ":config\rls -la\r",
    ];
    for (text, marks) in pairs(texts, ["j j ", "g G "]) {
        for pause_ms in [0, 20, 60, 150, 300] {
            let mut session = Session::new(cluster(false), marks).with_passing_time();
            session.type_keys(text, pause_ms);
            assert_eq!(session.changes(), [], "{text:?} after {marks:?} at {pause_ms} ms");
        }
    }

    let mut session = Session::new(cluster(false), "j j ").with_passing_time();
    assert_eq!(session.type_keys("by", 1200).changes().len(), 1, "a person can still confirm");
}

#[tokio::test(start_paused = true)]
async fn the_dialog_of_a_series_gives_the_cpu_usage_however_low_it_is() {
    let mut desk = Desk::open("min = 2").await;
    for (line, out, is_command) in [
        (":reboot --all\n", "one droplet", false),
        (":run --rolling --batch 2 update\n", "2 droplets", true),
    ] {
        desk.keys(line).await;
        desk.screen.expect("% now, and would be ");
        desk.screen.expect(&format!("% with {out} out."));
        assert_eq!(desk.screen.text().contains("will not have"), is_command);
        desk.screen.press(KeyCode::Esc);
    }
}
