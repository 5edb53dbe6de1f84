//! The interface while another machine releases a version, in virtual time.

use std::sync::Arc;
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::cluster::Metric;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::Flaw;
use dropscale::tui::task::Task;
use dropscale::tui::{Options, fixtures};
use dropscale::worker::{AppState, Command, Handle};
use regex::Regex;
use tokio::time::sleep;

use super::Screen;
use crate::deploy::driver::{MINUTE, cluster};
use crate::deploy::large::worker;
use crate::scaling::bench::Bench;

const REFRESH: Duration = Duration::from_secs(30);

/// A terminal that only watches.
struct Watcher {
    handle: Handle,
    screen: Screen,
}

impl Watcher {
    async fn open(bench: &Bench, tab: &str) -> Self {
        let handle = worker(bench, false);
        sleep(REFRESH).await;
        let options = Options { clock: Arc::new(bench.clock), ..fixtures::options() };
        let mut screen = Screen::with(AppState::clone(&handle.state.borrow()), options, (100, 24));
        screen.keys(tab);
        Self { handle, screen }
    }

    /// Returns the screen after the next refresh.
    async fn next_frame(&mut self) -> String {
        sleep(REFRESH).await;
        let clusters = self.handle.state.borrow().clusters.clone();
        self.screen.update(|state| state.clusters = clusters);
        self.screen.text()
    }

    /// Expects a cause on the screen, and from `status` and `doctor`.
    #[track_caller]
    fn expect_everywhere(&self, cause: &str) {
        self.screen.expect(cause);
        let commands = CommandOutputs::of(&self.handle.state.borrow()).unwrap();
        assert!(commands.status.contains(cause), "{}", commands.status);
        assert!(commands.doctor.iter().any(|it| it.contains(cause)), "{:?}", commands.doctor);
    }

    /// Returns the frames up to the first one with this text.
    async fn frames_until(&mut self, text: &str) -> Vec<String> {
        let mut frames = Vec::new();
        while frames.last().is_none_or(|frame: &String| !frame.contains(text)) {
            assert!(frames.len() < 100, "no {text:?}:\n{}", self.screen.text());
            frames.push(self.next_frame().await);
        }
        frames
    }
}

async fn detach_base(bench: &Bench) {
    let base = bench.look().await.base.unwrap();
    assert!(bench.run(dropscale::scaling::Change::Detach(base)).await.outcome.unwrap().is_done());
}

/// Starts a release on a machine that runs until its handle is dropped.
async fn release_elsewhere(bench: &Bench, line: &str) -> Handle {
    let handle = worker(bench, false);
    let operation = Operation::requested(Change::Deploy(bench.request(line).await));
    handle.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    handle
}

/// Like [`release_elsewhere`], with a new snapshot of the base droplet.
async fn snapshot_elsewhere(bench: &Bench) -> Handle {
    let Watcher { handle, mut screen } = Watcher::open(bench, "").await;
    screen.keys("Nnew snapshot");
    screen.press(KeyCode::Enter);
    let [Task::Send(release)] = &screen.keys("y")[..] else { panic!("{}", screen.text()) };
    handle.commands.send(release.clone()).await.unwrap();
    handle
}

/// Makes the release take as long as it does at DigitalOcean.
fn at_real_pace(clones: u32) -> Bench {
    let mut bench = Bench::new(&format!("history = '20m'\ncluster.clones = {clones}"));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE * 2;
    let policy = bench.configure();
    (policy.scale_up, policy.scale_down) = ([(Metric::Load, 90.0)].into(), [].into());
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_snapshot_is_the_first_step_and_nothing_advises_against_the_release() {
    let bench = cluster(1, "snapshot.time = '4m'");
    detach_base(&bench).await;
    let mut overview = Watcher::open(&bench, "").await;
    let mut page = Watcher::open(&bench, "R").await;
    overview.screen.expect("A puts it back");

    let _deploy = snapshot_elsewhere(&bench).await;
    sleep(REFRESH).await;
    for _ in 0..3 {
        for frame in [overview.next_frame().await, page.next_frame().await] {
            assert!(frame.contains("Taking a snapshot of web-base"), "{frame}");
            let headline = frame.split('╭').next().unwrap();
            assert!(!headline.contains("puts it back") && !headline.contains("Press N"), "{frame}");
        }
    }
    page.screen.expect("● Snapshot  ○ Canary  ○ Attach  ○ Replace  3m so far");
    page.frames_until("✓ Snapshot  ● Canary").await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_that_was_never_requested_stops_being_shown() {
    let bench = cluster(1, "");
    detach_base(&bench).await;
    let mut overview = Watcher::open(&bench, "").await;

    // It is killed while the base droplet writes its changes to disk.
    let at = bench.look().await.at.as_second();
    bench.by_hand("web-base", |world, id| {
        let tag = format!("dropscale-taking:web:{id}:{at}:0");
        world.create_tag(&tag).unwrap();
        world.tag_droplet(&tag, id).unwrap();
    });
    overview.frames_until("Taking a snapshot").await;
    assert!(overview.frames_until("A puts it back").await.len() <= 5);
    overview.screen.expect_absent("Taking a snapshot");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_steps_are_those_of_deploy_and_the_time_left_counts_down() {
    let bench = at_real_pace(2);
    detach_base(&bench).await;
    bench.world.with(|world| world.add_snapshot("next", Flaw::None));
    let mut page = Watcher::open(&bench, "R").await;
    let _deploy = release_elsewhere(&bench, "next --retire-base --fresh").await;

    let frames = page.frames_until("Replace  took at most ").await;
    for steps in [
        "✓ Snapshot  ● Canary  ○ Attach  ○ Replace 0 of 2",
        "Putting web-base back behind the load balancer.\n   ✓ Snapshot  ✓ Canary  ● Attach",
        "✓ Snapshot  ✓ Canary  ✓ Attach  ● Replace 1 of 2",
        "✓ Snapshot  ✓ Canary  ✓ Attach  ✓ Replace",
    ] {
        assert!(frames.iter().any(|frame| frame.contains(steps)), "{steps}\n{}", frames.join("\n"));
    }

    let clock = Regex::new("about ([0-9]+)m left").unwrap();
    let minutes: Vec<u32> =
        frames.iter().filter_map(|frame| clock.captures(frame)?[1].parse().ok()).collect();
    assert_eq!(minutes[0], 19);
    assert!(minutes.is_sorted_by(|earlier, later| earlier >= later), "{minutes:?}");
    let longest_standstill = minutes.chunk_by(|a, b| a == b).map(<[u32]>::len).max().unwrap();
    assert!(REFRESH * u32::try_from(longest_standstill).unwrap() <= MINUTE * 4, "{minutes:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nobody_is_asked_for_a_droplet_that_the_canary_provides() {
    let mut bench = cluster(1, "");
    let policy = bench.configure();
    (policy.scale_up, policy.targets) = ([].into(), [(Metric::Cpu, 30.0)].into());
    detach_base(&bench).await;
    sleep(MINUTE * 5).await;
    let mut overview = Watcher::open(&bench, "").await;
    overview.screen.expect("u scales up");

    let _deploy = release_elsewhere(&bench, "a --retire-base --fresh").await;
    let frames = overview.frames_until("health check").await;
    assert!(!frames.last().unwrap().contains("u scales up"), "{}", overview.screen.text());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_first_errors_name_the_key_for_a_rollback_and_the_rejection_keeps_its_reason() {
    let bench = at_real_pace(1);
    bench.world.with(|world| world.add_built_image("bad", Flaw::Errors));
    let mut overview = Watcher::open(&bench, "").await;
    let _deploy = release_elsewhere(&bench, "bad").await;

    overview.frames_until("% of requests fail").await;
    overview.screen.expect("t rolls back");
    overview.expect_everywhere("The new version may be the cause");

    overview.frames_until("bad was rejected").await;
    overview.screen.expect_absent("rolls back");
    overview.frames_until("bad was rejected: 33.3% of all responses").await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nobody_is_advised_to_roll_back_for_the_errors_of_an_overload() {
    let bench = at_real_pace(1);
    bench.world.with(|world| world.add_built_image("good", Flaw::None));
    let mut overview = Watcher::open(&bench, "").await;
    let _deploy = release_elsewhere(&bench, "good").await;
    overview.frames_until("health check").await;

    bench.world.with(|world| world.set_load_factor(10.0));
    overview.frames_until("The cluster has too few droplets").await;
    overview.expect_everywhere("The cluster has too few droplets");
    for _ in 0..20 {
        let frame = overview.next_frame().await;
        assert!(
            frame.contains("The cluster has too few droplets") && !frame.contains("rolls back"),
            "{frame}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_events_have_the_start_and_the_end_of_what_others_do() {
    let bench = cluster(1, "");
    let mut page = Watcher::open(&bench, "e").await;
    page.screen.resize(140, 60);

    let clone = bench.look().await.members.last().unwrap().droplet.id;
    for (change, event) in [
        (dropscale::scaling::Change::Detach(clone), "Took web001 out"),
        (dropscale::scaling::Change::Attach(clone), "Put web001 back"),
    ] {
        assert!(bench.run(change).await.outcome.unwrap().is_done());
        page.frames_until(event).await;
    }

    bench.world.with(|world| world.add_snapshot("next", Flaw::None));
    let _deploy = release_elsewhere(&bench, "next").await;
    page.frames_until("✓ Released next in ").await;
    page.screen.keys("/Released next");
    page.screen.press(KeyCode::Enter);
    page.screen.press(KeyCode::Enter);
    page.screen.expect("next is being released");
    page.screen.expect("The release has ended: next runs on all clones");
}

#[tokio::test(start_paused = true)]
async fn a_typo_in_one_of_two_load_balancers_is_the_news_and_no_outage() {
    for meant in ["public-lb", "internal-lb"] {
        let mut bench =
            cluster(1, "load_balancer.name = 'public-lb'\nload_balancer.second = 'internal-lb'");
        Arc::make_mut(&mut bench.spec).load_balancer = meant.replace('-', "_");
        let mut overview = Watcher::open(&bench, "").await;
        overview.screen.resize(120, 36);
        overview.screen.expect(&format!("set load_balancer = {meant:?}"));
        overview.screen.expect_absent("Down");
        overview.screen.expect_absent("down: 0 of");
        overview.screen.expect_absent("0 serving");
    }
}
