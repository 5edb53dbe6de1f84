//! What the dialogs say about the start of a change, beside a real control loop in virtual time.

use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cloud::{Clock, RebootMethod};
use dropscale::cluster::{Lock, Metric, Nonce};
use dropscale::scaling::{Change, Operation, Phase};
use dropscale::simulator::Flaw;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{
    AppState, ClusterState, Command, ConfirmedReplacement, Event, EventKind, Handle,
};
use tokio::time::{sleep, timeout};

use super::Screen;
use crate::deploy::driver::cluster;
use crate::deploy::large::worker;
use crate::scaling::bench::Bench;

const SECOND: Duration = Duration::from_secs(1);

struct Terminal {
    handle: Handle,
    screen: Screen,
}

impl Terminal {
    async fn open(bench: &Bench) -> Self {
        let handle = worker(bench, false);
        sleep(SECOND * 5).await;
        let options = Options { clock: Arc::new(bench.clock), ..fixtures::options() };
        let published = AppState::clone(&handle.state.borrow());
        Self { handle, screen: Screen::of_published(published, options, (120, 24)) }
    }

    fn cluster(&self) -> ClusterState {
        self.handle.state.borrow().clusters[0].clone()
    }

    fn draw(&mut self) {
        self.screen.app.show_state(Arc::clone(&self.handle.state.borrow()));
        self.screen.draw();
    }

    /// Presses keys, and lets the control loop answer what the last one sends.
    async fn keys(&mut self, keys: &str) {
        // This dialog ignores `y` in its first second.
        if self.screen.text().contains("Reboot (y)") {
            sleep(SECOND).await;
        }
        let tasks = self.screen.keys(keys);
        for task in self.screen.lock_reads.drain(..).chain(tasks) {
            if let Task::Send(command) = task {
                self.handle.commands.send(command).await.unwrap();
            }
        }
        sleep(SECOND).await;
        self.draw();
    }

    /// Types a command, which opens its dialog.
    fn ask_for(&mut self, command: &str) {
        self.screen.keys(&format!(":{command}"));
        self.screen.press(KeyCode::Enter);
    }

    async fn until(&mut self, is_reached: impl Fn(&ClusterState) -> bool) {
        for _ in 0..900 {
            if is_reached(&self.cluster()) {
                return self.draw();
            }
            sleep(SECOND).await;
        }
        panic!("{:#?}", self.cluster().events.iter().map(Event::text).collect::<Vec<_>>());
    }

    async fn until_event(&mut self, text: &str) {
        self.until(|cluster| {
            cluster.events.iter().any(|event| event.text().plain().contains(text))
        })
        .await;
    }
}

fn started(cluster: &ClusterState) -> Vec<&'static str> {
    let mut keys = Vec::new();
    for event in cluster.events.iter() {
        if let EventKind::OperationStarted { kind, .. } = event.kind {
            keys.push(kind.key());
        }
    }
    keys
}

/// Returns a cluster whose lock another machine holds for another half minute.
fn locked() -> Bench {
    let bench = cluster(2, "");
    lock_briefly(&bench);
    bench
}

fn lock_briefly(bench: &Bench) {
    let at = bench.clock.now() - Lock::LEASE + SECOND * 30;
    bench.tag_base(&Lock::new(at, Nonce::new(7)).tag("web"));
}

/// Returns a terminal that has put web001 back, and only waits for its health check.
async fn during_check_of_attach() -> (Bench, Terminal) {
    let mut bench = Bench::new("history = '20m'\ncluster.clones = 3");
    Arc::make_mut(&mut bench.spec).timing.metrics_step = SECOND * 120;
    bench.configure().max = 6;
    let clone = bench.look().await.members[1].droplet.id;
    bench.run(Change::Detach(clone)).await;
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("attach web001");
    terminal.keys("y").await;
    let phase = |cluster: &ClusterState| Some(cluster.running()?.current()?.phase);
    terminal.until(|cluster| phase(cluster) == Some(Phase::Health)).await;
    sleep(SECOND * 3).await;
    terminal.draw();
    (bench, terminal)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn during_the_check_of_an_attach_a_change_starts_now_and_nothing_holds_up_quitting() {
    let (_bench, mut terminal) = during_check_of_attach().await;
    assert!(terminal.cluster().is_operating());
    assert_eq!(terminal.screen.keys("q"), [Task::Quit]);

    terminal.screen.keys("u");
    terminal.screen.expect("Starts    now");
    terminal.screen.expect_absent("has not passed");
    for (command, start) in [
        ("down web001", "Starts    now"),
        ("down web002", "Starts    now"),
        ("reboot web002", "Starts now."),
    ] {
        terminal.screen.press(KeyCode::Esc);
        terminal.ask_for(command);
        terminal.screen.expect(start);
        terminal.screen.expect("web001 has not passed its health check yet");
        terminal.screen.expect_absent("Another command");
    }
    terminal.keys("y").await;
    assert_eq!(started(&terminal.cluster()), ["attach", "reboot"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_waiting_addition_starts_before_a_later_reboot() {
    let bench = locked();
    let mut terminal = Terminal::open(&bench).await;
    terminal.keys("uy").await;
    terminal.ask_for("reboot web001");
    terminal.screen.expect("Starts after the change that is waiting: add 1 droplet.");
    terminal.keys("y").await;
    terminal.screen.expect("Next: add 1 droplet, then reboot web001");

    terminal.until(|cluster| started(cluster).len() == 2).await;
    assert_eq!(started(&terminal.cluster()), ["up", "reboot"]);
}

#[tokio::test(start_paused = true)]
async fn an_addition_starts_after_an_earlier_reboot() {
    let bench = locked();
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("reboot web001");
    terminal.keys("y").await;
    terminal.screen.keys("u");
    terminal.screen.expect("after the change that is waiting: reboot web001");
    terminal.keys("y").await;

    terminal.until(|cluster| !started(cluster).is_empty()).await;
    assert_eq!(started(&terminal.cluster()), ["reboot"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_names_the_addition_that_it_overtakes() {
    let bench = locked();
    let mut terminal = Terminal::open(&bench).await;
    terminal.keys("uy").await;
    terminal.ask_for("detach web001");
    terminal.screen.expect("This starts before the change that is waiting: add 1 droplet.");
    terminal.keys("y").await;

    terminal.until(|cluster| started(cluster).len() == 2).await;
    assert_eq!(started(&terminal.cluster()), ["detach", "up"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_running_reboot_is_not_called_unfinished() {
    let bench = cluster(2, "");
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("reboot web001");
    terminal.keys("y").await;
    terminal.until(|it| it.observation().unwrap().unfinished().next().is_some()).await;

    for (command, text) in [
        ("up", "after web001 has been rebooted"),
        ("replace web002", "after web001 has been rebooted"),
        ("down web001", "An operation is still working on web001"),
    ] {
        terminal.ask_for(command);
        terminal.screen.expect(text);
        terminal.screen.expect_absent("unfinished");
        terminal.screen.press(KeyCode::Esc);
    }
}

#[tokio::test(start_paused = true)]
async fn quitting_asks_first_while_a_reboot_waits_with_an_open_lock() {
    let bench = cluster(2, "");
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("reboot web001");
    terminal.keys("y").await;
    sleep(SECOND * 30).await;
    terminal.draw();

    assert_eq!(terminal.screen.keys("q"), []);
    terminal.screen.expect("dropscale is still rebooting web001");
}

#[tokio::test(start_paused = true)]
async fn a_waiting_release_is_withdrawn_with_its_own_key() {
    let bench = locked();
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("deploy built");
    terminal.keys("y").await;
    terminal.screen.expect("Next: release built  N shows or withdraws it");

    terminal.keys("Nw").await;
    terminal.screen.expect("A change was withdrawn: release built");
    terminal.screen.expect_absent("Next:");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_list_and_the_palette_retire_the_base_droplet_by_default() {
    let bench = cluster(1, "");
    let mut terminal = Terminal::open(&bench).await;
    terminal.screen.keys("Nbuilt");
    terminal.screen.press(KeyCode::Enter);
    terminal.screen.expect("[x] Let a clone take the place of web-base");
    terminal.screen.expect("One more clone takes the place of web-base");

    for (line, text) in [
        ("deploy built", "One more clone takes the place of web-base"),
        ("deploy built --retire-base=false", "web-base goes on serving"),
    ] {
        terminal.screen.press(KeyCode::Esc);
        terminal.ask_for(line);
        terminal.screen.expect(text);
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_names_the_one_that_it_supersedes() {
    let bench = cluster(1, "");
    let mut terminal = Terminal::open(&bench).await;
    terminal.screen.keys("Nnew snapshot");
    terminal.screen.press(KeyCode::Enter);
    terminal.screen.expect("Starts now with the snapshot. The release follows it.");
    terminal.keys("y").await;

    terminal.ask_for("deploy built");
    terminal.screen.expect("This cancels the change that is waiting: release web-");
}

#[tokio::test(start_paused = true)]
async fn a_deletion_is_one_event() {
    let bench = cluster(2, "");
    let clone = bench.look().await.members[2].droplet.id;
    bench.run(Change::Detach(clone)).await;
    let mut terminal = Terminal::open(&bench).await;
    let confirmed = ConfirmedReplacement {
        droplet: clone,
        may_remove_first: false,
        may_end_protection: true,
        only_deletes: true,
    };
    let delete = Command::Replace { cluster: 0, confirmed };
    terminal.handle.commands.send(delete).await.unwrap();

    terminal.until_event("web002 was removed").await;
    sleep(SECOND * 30).await;
    let events = terminal.cluster().events;
    assert!(
        events.iter().all(|event| !event.text().plain().contains("was deleted")),
        "{events:#?}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_version_that_is_being_stopped_is_no_longer_tried_or_released() {
    let bench = cluster(1, "");
    bench.world.with(|world| world.add_built_image("broken", Flaw::Errors));
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("deploy broken");
    terminal.keys("y").await;
    terminal.screen.keys("R");
    terminal.until_event("with broken is serving").await;

    while !terminal.screen.text().contains("Stopping") {
        terminal.screen.expect_absent("was rejected");
        terminal.handle.state.changed().await.unwrap();
        terminal.draw();
    }
    while !terminal.screen.text().contains("was rejected") {
        for outdated in ["Releasing", "Trying", "rolls back", " left"] {
            terminal.screen.expect_absent(outdated);
        }
        terminal.handle.state.changed().await.unwrap();
        terminal.draw();
    }
}

/// Returns four droplets at about 80% CPU, so that three of them would be overloaded.
async fn busy_cluster(has_target: bool) -> Bench {
    let mut bench = cluster(3, "");
    let policy = bench.configure();
    policy.max = 9;
    if has_target {
        (policy.scale_up, policy.targets) = ([].into(), [(Metric::Cpu, 70.0)].into());
    }

    let cluster = Terminal::open(&bench).await.cluster();
    let percent = cluster.observation().unwrap().members[1].readings[&Metric::Cpu].value;
    bench.world.with(|world| world.set_load_factor(85.0 / percent));
    sleep(bench.spec.timing.metrics_window * 2).await;
    bench
}

#[derive(Clone, Copy)]
enum Machine {
    This,
    Other,
}

/// Checks the screen once it shows a droplet that this change is adding or rebooting.
async fn during(bench: &Bench, change: Change, machine: Machine, check: fn(&mut Terminal)) {
    let mut terminal = Terminal::open(bench).await;
    if matches!(machine, Machine::This) {
        let run = Command::Run { cluster: 0, operation: Operation::requested(change.clone()) };
        terminal.handle.commands.send(run).await.unwrap();
    }

    let is_shown =
        |it: &ClusterState| it.observation().unwrap().members.iter().any(|m| !m.serves());
    tokio::select! {
        end = bench.run(change), if matches!(machine, Machine::Other) => panic!("{end:?}"),
        () = terminal.until(is_shown) => {}
    }
    check(&mut terminal);
}

async fn reboot_of_web001(bench: &Bench) -> Change {
    Change::Reboot(bench.look().await.members[1].droplet.id, RebootMethod::Graceful)
}

#[tokio::test(start_paused = true)]
async fn a_dialog_shows_a_lock_that_is_newer_than_the_last_refresh() {
    let bench = cluster(2, "");
    let mut terminal = Terminal::open(&bench).await;
    bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
    terminal.keys("jD").await;
    terminal.screen.expect("at the latest after");
}

#[tokio::test(start_paused = true)]
async fn dialogs_on_an_unchanged_cluster_cost_one_request_a_second() {
    let bench = cluster(2, "");
    let mut terminal = Terminal::open(&bench).await;
    let count_requests = || bench.world.with(|world| world.log().len());
    let before = count_requests();
    terminal.keys("jDnDnD").await;
    assert_eq!(count_requests() - before, 1);
}

#[tokio::test(start_paused = true)]
async fn a_change_that_loses_the_lock_waits_and_is_not_called_refused() {
    for (keys, next) in [("jD", "Next: take web001 out"), ("u", "Next: add 1 droplet")] {
        let bench = cluster(2, "");
        let mut terminal = Terminal::open(&bench).await;
        terminal.keys(keys).await;
        terminal.screen.expect("now");
        bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        terminal.keys("y").await;
        terminal.keys("").await;
        terminal.screen.expect(next);
        terminal.screen.expect_absent("refused");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_change_behind_an_addition_counts_on_the_new_droplets() {
    for (machine, has_target) in [(Machine::This, true), (Machine::Other, false)] {
        during(&busy_cluster(has_target).await, Change::Up(3), machine, |terminal| {
            terminal.ask_for("reboot web001");
            terminal.screen.expect("Starts after 3 droplets have been added");
            terminal.screen.expect_absent("would be overloaded");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_change_behind_a_reboot_still_warns_of_its_own_overload() {
    let bench = busy_cluster(true).await;
    during(&bench, reboot_of_web001(&bench).await, Machine::Other, |terminal| {
        terminal.ask_for("reboot web002");
        terminal.screen.expect("Starts after");
        terminal.screen.expect("Requests may fail");
    })
    .await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_behind_a_reboot_replaces_that_clone_and_starts_its_snapshot_now() {
    for machine in [Machine::This, Machine::Other] {
        let bench = cluster(2, "");
        during(&bench, reboot_of_web001(&bench).await, machine, |terminal| {
            terminal.screen.keys("Nnew snapshot");
            terminal.screen.press(KeyCode::Enter);
            terminal.screen.expect_absent("will not be replaced");
            terminal.screen.expect("2 clones");
            terminal.screen.expect("Starts now with the snapshot. The release follows it, after");
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_only_follows_an_addition_that_the_minimum_needs() {
    let cases = [
        (3, "This starts before the change that is waiting: add 2 droplets.", ["detach", "up"]),
        (4, "Starts after the change that is waiting: add 2 droplets.", ["up", "detach"]),
    ];
    for (min, text, order) in cases {
        let mut bench = busy_cluster(true).await;
        bench.configure().min = min;
        lock_briefly(&bench);
        let mut terminal = Terminal::open(&bench).await;
        terminal.keys("uuy").await;
        terminal.ask_for("detach web001");
        terminal.screen.expect(text);
        terminal.keys("y").await;

        terminal.until(|cluster| started(cluster).len() == 2).await;
        assert_eq!(started(&terminal.cluster()), order);
    }
}

/// Returns a terminal in which a reboot of web003 waits for the lock.
async fn with_waiting_reboot() -> (Bench, Terminal) {
    let bench = cluster(3, "");
    lock_briefly(&bench);
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("reboot web003");
    terminal.keys("y").await;
    (bench, terminal)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn detaches_go_before_a_waiting_reboot_in_their_order_and_cancel_nothing() {
    let (_bench, mut terminal) = with_waiting_reboot().await;
    terminal.keys("jjD").await;
    terminal.screen.expect("This starts before the change that is waiting: reboot web003.");
    terminal.keys("y").await;
    terminal.ask_for("detach web001");
    terminal.screen.expect("Starts after the change that is waiting: take web002 out.");
    terminal.keys("y").await;
    terminal.screen.expect("Next: take web002 out, then take web001 out, then reboot web003");

    terminal.until(|cluster| started(cluster).len() == 2).await;
    assert_eq!(started(&terminal.cluster()), ["detach", "detach"]);
    terminal.screen.expect("Next: reboot web003");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_cancels_the_waiting_reboot_of_its_own_droplet() {
    let (_bench, mut terminal) = with_waiting_reboot().await;
    terminal.ask_for("detach web003");
    terminal.screen.expect("This cancels the change that is waiting: reboot web003.");
    terminal.keys("y").await;
    terminal.screen.expect("Next: take web003 out");

    terminal.until(|cluster| !cluster.has_waiting_change()).await;
    assert_eq!(started(&terminal.cluster()), ["detach"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_waiting_detach_is_withdrawn_alone() {
    let (_bench, mut terminal) = with_waiting_reboot().await;
    terminal.keys("jDy").await;
    terminal.keys("D").await;
    terminal.screen.expect("You have confirmed this already: take web001 out.");
    terminal.screen.expect("Withdraw it (w)");
    assert_eq!(terminal.screen.keys("y"), []);
    terminal.keys("w").await;

    terminal.until(|cluster| !started(cluster).is_empty()).await;
    assert_eq!(started(&terminal.cluster()), ["reboot"]);
}

/// Returns a cluster in which a killed reboot has left web001 out, and its lock has expired.
async fn after_killed_reboot() -> Bench {
    let bench = cluster(3, "");
    let reboot = bench.run(reboot_of_web001(&bench).await);
    assert!(timeout(SECOND * 20, Box::pin(reboot)).await.is_err());
    sleep(Lock::LEASE).await;
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_only_follows_a_recovery_that_the_minimum_needs() {
    for (min, text, first) in [(2, "Starts now.", "detach"), (3, "minimum", "recover")] {
        let mut bench = after_killed_reboot().await;
        bench.configure().min = min;
        let mut terminal = Terminal::open(&bench).await;
        terminal.ask_for("detach web003");
        terminal.screen.expect(text);

        let detach = Change::Detach(bench.look().await.members[3].droplet.id);
        let run = Command::Run { cluster: 0, operation: Operation::requested(detach) };
        terminal.handle.commands.send(run).await.unwrap();
        terminal.until(|cluster| !started(cluster).is_empty()).await;
        assert_eq!(started(&terminal.cluster()), [first]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_detach_passes_a_change_that_waits_for_its_recovery_and_leaves_it_waiting() {
    let bench = after_killed_reboot().await;
    bench.by_hand("web001", |world, id| world.set_unhealthy(id, true));
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("reboot web002");
    terminal.keys("y").await;
    terminal.screen.expect_absent("Not confirmed");
    sleep(SECOND * 30).await;
    terminal.draw();

    terminal.ask_for("detach web003");
    terminal.screen.expect("This starts before the change that is waiting: reboot web002.");
    terminal.keys("y").await;
    sleep(SECOND * 20).await;
    assert!(!bench.clones()[2].attached);

    bench.by_hand("web001", |world, id| world.set_unhealthy(id, false));
    assert_eq!(started(&terminal.cluster()), ["recover"]);
    terminal.until(|cluster| started(cluster) == ["recover", "reboot"]).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_headline_shows_a_detach_beside_an_addition_of_the_same_interface() {
    let mut bench = cluster(3, "");
    bench.configure().max = 6;
    let mut terminal = Terminal::open(&bench).await;
    terminal.keys("u").await;
    terminal.keys("y").await;
    sleep(SECOND * 20).await;
    terminal.draw();

    terminal.ask_for("detach web001");
    terminal.keys("y").await;
    let headline = |terminal: &Terminal| terminal.screen.text().lines().nth(2).unwrap().to_owned();
    let during = headline(&terminal);
    assert!(during.contains("Adding web004") && during.contains("Taking web001 out"), "{during}");

    terminal.until_event("web001 no longer gets requests").await;
    assert!(!headline(&terminal).contains("Taking web001 out"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_dialog_names_the_holder_of_the_lock_and_not_an_open_check() {
    let (bench, mut terminal) = during_check_of_attach().await;
    let reboot = Change::Reboot(bench.look().await.members[2].droplet.id, RebootMethod::Graceful);
    let person = async {
        terminal.until(|it| it.observation().unwrap().unfinished().next().is_some()).await;
        terminal.ask_for("reboot web003");
        terminal.screen.expect("Starts after web002 has been rebooted");
    };
    tokio::select! {
        end = bench.run(reboot) => panic!("{end:?}"),
        () = person => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_dialog_names_the_open_lock_and_not_the_work_beside_it() {
    let bench = cluster(2, "");
    let mut terminal = Terminal::open(&bench).await;
    let reboot = reboot_of_web001(&bench).await;
    let person = async {
        sleep(SECOND * 10).await;
        bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        terminal.keys("u").await;
        terminal.screen.expect("after web001 has been rebooted");
    };
    tokio::select! {
        end = bench.run(reboot) => panic!("{end:?}"),
        () = person => {}
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_price_of_an_addition_includes_the_canary() {
    let mut bench = cluster(2, "");
    bench.configure().max = 9;
    let mut terminal = Terminal::open(&bench).await;
    terminal.ask_for("deploy built");
    terminal.keys("y").await;
    terminal.until(|it| it.observation().unwrap().serving().count() == 4).await;

    let cluster = terminal.cluster();
    let price = cluster.observation().unwrap().members[0].droplet.size.price.unwrap().monthly;
    terminal.screen.keys("u");
    terminal.screen.expect(&format!("${} → ${}", price * 4.0, price * 5.0));
}
