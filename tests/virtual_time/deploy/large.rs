//! Releases beside the worker: their story, and their requests with DigitalOcean's limits.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crossterm::event::KeyCode;
use dropscale::cluster::{Metric, Nonce, Timing};
use dropscale::model::findings::Level;
use dropscale::scaling::{Change, Operation};
use dropscale::simulator::{Flaw, Scenario, SharedWorld, World};
use dropscale::tui::fixtures;
use dropscale::tui::task::Task;
use dropscale::worker::{AppState, ClusterSetup, Command, Handle, Setup, start};
use tokio::time::{Instant, sleep};

use super::driver::{MINUTE, OLD, cluster};
use crate::scaling::bench::Bench;
use crate::support::sample::sample;
use crate::tui::screen::Screen;

pub fn worker(bench: &Bench, auto: bool) -> Handle {
    let cluster =
        ClusterSetup { spec: Arc::clone(&bench.spec), policy: Arc::clone(&bench.policy), auto };
    let count = AtomicU64::new(1 << 32);
    start(
        bench.cloud(4),
        bench.cloud(4).hooks(),
        Setup::new(
            vec![cluster],
            Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed))),
        ),
    )
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_from_the_interface_has_one_start_and_one_end() {
    let bench = cluster(1, "");
    let handle = worker(&bench, false);
    for version in ["a", "bad"] {
        let operation = Operation::requested(Change::Deploy(bench.request(version).await));
        handle.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
        sleep(MINUTE * 20).await;
    }
    let story: Vec<String> =
        handle.state.borrow().clusters[0].events.iter().map(|event| event.text().plain()).collect();
    insta::assert_snapshot!(story.join("\n"));
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_machine_that_watches_a_release_has_no_warnings() {
    let bench = cluster(2, "");
    let handle = worker(&bench, false);
    sleep(MINUTE).await;
    for line in ["a", "a --renew"] {
        bench.deploy(line).await.succeeds();
        sleep(MINUTE * 2).await;
    }
    let events = Arc::clone(&handle.state.borrow().clusters[0].events);
    assert!(events.iter().all(|event| event.level() < Level::Warning), "{events:#?}");
    let by_hand =
        bench.world.with(|world| world.droplets().map(|droplet| droplet.id).max().unwrap());
    bench.world.with(|world| world.delete_by_hand(by_hand));
    sleep(MINUTE * 2).await;
    assert!(
        handle.state.borrow().clusters[0]
            .events
            .iter()
            .any(|event| event.text().plain().ends_with("left the cluster"))
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_step_that_the_service_makes_first_is_not_reported_as_refused() {
    let mut bench = cluster(3, "latency = { min = '100ms', max = '300ms' }");
    bench.configure().max = 6;
    let _service = worker(&bench, true);
    let said = bench.deploy("a").await.succeeds().said;
    let mut lines = said.lines();
    assert!(
        !lines.any(|line| line.starts_with("another operation") || line.starts_with("no release")),
        "{said}"
    );
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn beside_the_service_the_command_announces_each_verdict_once() {
    let cases = [("a", "is in use now"), ("bad", "is rejected")];
    for (version, verdict) in sample(2, cases) {
        for delay_s in [0, 7, 19] {
            let bench = cluster(1, "");
            let service = worker(&bench, true);
            sleep(Duration::from_secs(60 + delay_s)).await;

            let said = bench.deploy(version).await.said;
            assert_eq!(said.matches(verdict).count(), 1, "{said}");

            sleep(MINUTE).await;
            let events = Arc::clone(&service.state.borrow().clusters[0].events);
            let rejections =
                events.iter().filter(|event| event.text().plain().contains("rejected"));
            assert!(rejections.count() <= 1, "{events:#?}");
        }
    }
}

/// Releases a version with the command, while the traffic is multiplied by `growth` and the
/// service reacts. Returns a row for a table.
async fn release_beside_the_service(clones: u32, lag_s: u32, growth: f64) -> String {
    let text = format!(
        "description = 'large'\nhistory = '30m'\ncluster.clones = {clones}\nload_balancer.tag = \
         'web'\naccount.droplet_limit = 200\nlatency = {{ min = '100ms', max = '300ms' \
         }}\nconsistency.lag = '{lag_s}s'\nworkload.base = {}.0",
        (clones + 1) * 55
    );
    let mut bench = Bench::new("");
    bench.world =
        SharedWorld::new(&Scenario::parse(&text, "large").unwrap(), 1, Arc::new(bench.clock))
            .unwrap();
    bench.world.with(World::keep_log);
    bench.world.with(|world| world.add_snapshot("a", Flaw::None));
    Arc::make_mut(&mut bench.spec).timing = Timing::default();
    let policy = bench.configure();
    (policy.min, policy.max, policy.targets) = (clones as usize, 200, [(Metric::Cpu, 60.0)].into());
    let _service = worker(&bench, true);
    sleep(MINUTE * 60).await;
    let (started, before) = (Instant::now(), bench.calls());
    let grow = async {
        sleep(MINUTE * (clones / 5)).await;
        bench.world.with(|world| world.scale_load(growth));
    };
    tokio::join!(bench.deploy("a"), grow).0.succeeds();
    let versions = bench.versions();
    assert!(
        versions.len() >= clones as usize && versions.iter().all(|version| version == "a"),
        "{versions:?}"
    );
    let times: Vec<i64> =
        bench.world.with(|world| world.log().iter().map(|call| call.at_ms).collect());
    let most = |ms: i64| {
        (before..times.len())
            .map(|i| i + 1 - times.partition_point(|at| *at <= times[i] - ms))
            .max()
            .unwrap()
    };
    let (minute, hour) = (most(60_000), most(3_600_000));
    let row = format!(
        "| {clones} | × {growth} | {lag_s} s | {} min | {} | {minute} | {hour} |",
        started.elapsed().as_secs() / 60,
        times.len() - before
    );
    // A hundred clones take up to 180 minutes, depending on when scaling adds some in between.
    assert!(
        minute <= 250 && hour <= 5000 && started.elapsed() <= MINUTE * (185 + 2 * lag_s),
        "{row}"
    );
    row
}

/// `DROPSCALE_TEST_CASES=all cargo test -- --include-ignored --nocapture fits_the_request_limits`
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_fits_the_request_limits_while_scaling_goes_on() {
    println!("| clones | traffic | lag | time | requests | busiest minute | busiest hour |");
    for (clones, growth) in sample(2, [(3, 1.0), (10, 1.0), (10, 1.25), (100, 1.25)]) {
        println!("{}", release_beside_the_service(clones, 0, growth).await);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_fits_the_request_limits_of_an_api_that_answers_late() {
    println!("{}", release_beside_the_service(100, 60, 1.25).await);
}

/// Confirms the release of a new snapshot in the interface, and adds a clone while that is being
/// taken.
async fn release_new_snapshot(bench: &Bench) -> (Handle, Screen) {
    let handle = worker(bench, false);
    sleep(MINUTE).await;
    let mut screen =
        Screen::with(AppState::clone(&handle.state.borrow()), fixtures::options(), (120, 36));
    screen.keys("Nnew snapshot");
    screen.press(KeyCode::Enter);
    screen.expect("Take snapshot web-");
    let [Task::Send(release)] = &screen.keys("y")[..] else { panic!("{}", screen.text()) };
    handle.commands.send(release.clone()).await.unwrap();
    handle
        .commands
        .send(Command::Run { cluster: 0, operation: Operation::requested(Change::Up(1)) })
        .await
        .unwrap();
    sleep(MINUTE * 5).await;
    screen.update(|state| state.clusters.clone_from(&handle.state.borrow().clusters));
    screen.expect("Taking snapshot web-");
    assert_eq!(bench.versions(), [OLD; 2]);
    (handle, screen)
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_interface_continues_with_its_snapshot_if_the_last_place_was_taken() {
    let bench = cluster(1, "snapshot.time = '10m'");
    let (handle, _) = release_new_snapshot(&bench).await;
    let at = handle.state.borrow().clusters[0].observation().unwrap().at;
    let limits =
        dropscale::cluster::TemporaryLimits { at, until: at + MINUTE * 60, min: 1, max: 3 };
    let operation = Operation::requested(Change::Limit(Some(limits)));
    handle.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
    sleep(MINUTE * 10).await;

    let events = format!("{:?}", handle.state.borrow().clusters[0].events);
    assert!(
        events.contains("run `dropscale deploy web-20") && events.contains(" --extra`"),
        "{events}"
    );
    assert!(!events.contains("run the command with"), "{events}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_interface_takes_a_snapshot_while_it_goes_on_scaling_and_then_releases_it() {
    let bench = cluster(1, "snapshot.time = '10m'");
    let (handle, _) = release_new_snapshot(&bench).await;
    sleep(MINUTE * 40).await;
    let versions = bench.versions();
    assert!(
        versions.len() == 2 && versions.iter().all(|version| version.starts_with("web-20")),
        "{versions:?}"
    );
    assert!(!handle.state.borrow().clusters[0].has_waiting_change());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_that_waits_for_its_snapshot_ends_with_a_word_if_it_is_taken_back_or_the_configuration_changes()
 {
    for is_taken_back in [true, false] {
        let bench = cluster(1, "snapshot.time = '10m'");
        let (handle, mut screen) = release_new_snapshot(&bench).await;
        let setup = ClusterSetup {
            spec: Arc::clone(&bench.spec),
            policy: Arc::clone(&bench.policy),
            auto: false,
        };
        let [Task::Send(take_back)] = &screen.keys("t")[..] else { panic!("{}", screen.text()) };
        let command = if is_taken_back {
            take_back.clone()
        } else {
            Command::Configure { cluster: 0, setup, waiting: [].into() }
        };
        handle.commands.send(command).await.unwrap();
        sleep(MINUTE * 40).await;
        assert_eq!(bench.versions(), [OLD; 2]);
        let state = handle.state.borrow().clusters[0].clone();
        assert!(
            !state.has_waiting_change()
                && state.events.iter().any(|it| it.text().plain().ends_with("no longer released"))
        );
    }
}
