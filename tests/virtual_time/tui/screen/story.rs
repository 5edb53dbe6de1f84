//! Each operation is the same row of the events in every interface, whichever process has run it.

use std::future::pending;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use crossterm::event::KeyCode;
use dropscale::app::commands::outputs::CommandOutputs;
use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Nonce, Pause, Task, TemporaryLimits, WorkRecord};
use dropscale::control::journal::{Author, JournalWriter};
use dropscale::control::recording::{Playback, RecordedPeriod, Recorder, record_state};
use dropscale::scaling::{Change, Operation, OperationState, Phase, RollingTask, Selection};
use dropscale::simulator::{ApiError, ApiFault};
use dropscale::tui::{Options, RecordedPast, fixtures};
use dropscale::worker::{
    AppState, ClusterSetup, Command, ConfirmedReplacement, Handle, Setup, start,
};
use futures::FutureExt;
use jiff::Timestamp;
use regex::Regex;
use tempfile::TempDir;
use tokio::time::sleep;

use super::Screen;
use crate::deploy::driver::{MINUTE, cluster};
use crate::deploy::large::worker;
use crate::scaling::bench::{Bench, EPOCH};
use crate::scaling::reboot::watch_for;
use crate::support::driving::Drive;
use crate::support::recorded_cluster::{API, RETENTION};

const SECOND: Duration = Duration::from_secs(1);

/// A process that runs operations, and two interfaces. One of them can read that process's recording.
struct Machines {
    bench: Bench,
    actor: Handle,
    watcher: Handle,
    folder: TempDir,
    recorder: Arc<Recorder>,
    journal: Arc<JournalWriter>,
}

impl Machines {
    async fn start(bench: Bench) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let journal = Arc::new(JournalWriter::new(folder.path(), Author::default()));
        let count = AtomicU64::new(1 << 40);
        let nonces = Arc::new(move || Nonce::new(count.fetch_add(1, Ordering::Relaxed)));
        let setup = Setup {
            host: "ci-7".into(),
            journal_writer: Some(Arc::clone(&journal)),
            ..Setup::new(vec![setup_of(&bench)], nonces)
        };
        let actor = start(bench.cloud(5), bench.cloud(5).hooks(), setup);
        let watcher = worker(&bench, false);
        let recorder = Arc::new(Recorder::new(folder.path(), API, "actor", RETENTION));
        tokio::spawn(record_state(Arc::clone(&recorder), actor.state.clone()));
        sleep(SECOND * 30).await;
        Self { bench, actor, watcher, folder, recorder, journal }
    }

    fn id(&self, name: &str) -> DropletId {
        DropletId(self.bench.by_hand(name, |_, id| id))
    }

    async fn run(&self, change: Change, time: Duration) {
        let operation = Operation::requested(change);
        self.actor.commands.send(Command::Run { cluster: 0, operation }).await.unwrap();
        sleep(time).await;
    }

    fn screen(&self, handle: &Handle) -> Screen {
        let options = Options { clock: Arc::new(self.bench.clock), ..fixtures::options() };
        let published = AppState::clone(&handle.state.borrow());
        let mut screen = Screen::of_published(published, options, (200, 60));
        screen.keys("e");
        screen
    }

    fn screen_with_recording(&self) -> Screen {
        let state = Arc::clone(&self.watcher.state.borrow());
        let cluster = &state.clusters[0];
        let account = cluster.observation().unwrap().account_id.as_deref();
        self.recorder.flush(MINUTE);
        let mut period = RecordedPeriod::default();
        period.read(self.folder.path(), self.recorder.key("web", account), [0, i64::MAX]).unwrap();

        let replay = Arc::new(Playback::new(&period, &cluster.history, "watcher"));
        let mut screen = self.screen(&self.watcher);
        screen.app.set_past(RecordedPast { replay, ..RecordedPast::default() });
        screen.draw();
        screen
    }

    /// Returns the columns WHAT, DROPLET, RESULT and BY of `history`, from the start of the test on:
    /// first on the machine that has run the operations, and then on another one.
    async fn histories(&self) -> [Vec<[String; 4]>; 2] {
        // A flush gives up after half a second, so only a shorter one is known to be complete.
        loop {
            let start = Instant::now();
            self.journal.flush();
            if start.elapsed() < SECOND / 2 {
                break;
            }
        }
        let elsewhere = tempfile::tempdir().unwrap();
        [self.history(self.folder.path()).await, self.history(elsewhere.path()).await]
    }

    async fn history_table(&self, folder: &Path) -> String {
        CommandOutputs::history(&self.bench.cloud(2), &setup_of(&self.bench), folder).await.unwrap()
    }

    async fn history(&self, folder: &Path) -> Vec<[String; 4]> {
        let table = self.history_table(folder).await;
        let start = Timestamp::from_second(EPOCH).unwrap().strftime("%F %TZ").to_string();
        let gap = Regex::new("  +").unwrap();
        let rows = table.lines().skip(1).map(|line| gap.split(line.trim()).collect::<Vec<_>>());
        rows.filter(|cells| cells[0] > start.as_str())
            .map(|cells| [cells[1], cells[2], cells[3], cells[cells.len() - 1]].map(str::to_owned))
            .collect()
    }

    /// Returns the rows on which all interfaces agree, including one that opens now.
    async fn common_rows(&self) -> Vec<Row> {
        let late = worker(&self.bench, false);
        sleep(MINUTE).await;
        let common = rows(&self.screen(&late));
        for screen in
            [self.screen(&self.actor), self.screen(&self.watcher), self.screen_with_recording()]
        {
            assert_eq!(rows(&screen), common, "{}", screen.text());
        }
        common
    }
}

fn setup_of(bench: &Bench) -> ClusterSetup {
    ClusterSetup { spec: Arc::clone(&bench.spec), policy: Arc::clone(&bench.policy), auto: false }
}

#[derive(Debug, PartialEq)]
struct Row {
    time: String,
    /// The symbol and the text.
    text: String,
    /// Empty if the row has no record, or no room for its author.
    author: String,
}

/// Returns the rows, the oldest first, without what a process adds after a gap or to a failure.
fn rows(screen: &Screen) -> Vec<Row> {
    let pattern =
        Regex::new("([0-9:]{8}) (✗ [^:]*?|[✓·!▲▼] .*?)(?:  |: the |: [0-9]|: web|│)").unwrap();
    let text = screen.text();
    let author = Regex::new("  ((?:[a-z]+ on )?ci-[0-9]) ").unwrap();
    let mut rows = Vec::new();
    for line in text.lines() {
        let Some(row) = pattern.captures(line) else { continue };
        // Only the machine of a failure knows its reason, which takes the room of the author.
        let author = author.captures(line).filter(|_| !row[2].starts_with('✗'));
        let author = author.map_or_default(|found| found[1].to_owned());
        rows.push(Row { time: row[1].to_owned(), text: row[2].to_owned(), author });
    }
    rows.reverse();
    rows
}

fn texts(rows: &[Row]) -> Vec<&str> {
    rows.iter().map(|row| row.text.as_str()).collect()
}

/// Returns a cluster of four droplets whose health is known as late as at DigitalOcean.
fn at_real_pace(settings: &str) -> Bench {
    let mut bench = Bench::new(&format!("history = '20m'\ncluster.clones = 3\n{settings}"));
    Arc::make_mut(&mut bench.spec).timing.metrics_step = MINUTE * 2;
    let policy = bench.configure();
    policy.max = 9;
    policy.scale_down.clear();
    bench
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_interface_that_opens_during_an_addition_lists_no_loss() {
    for seconds in [60, 80, 100, 120, 160, 200, 240] {
        let machines = Machines::start(at_real_pace("")).await;
        machines.run(Change::Up(3), SECOND * seconds).await;
        let late = worker(&machines.bench, false);
        sleep(MINUTE * 8).await;
        let rows = rows(&machines.screen(&late));
        assert_eq!(
            texts(&rows),
            ["▲ Added web004, web005, web006 (4 → 7): requested by hand"],
            "after {seconds}s"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn clones_that_are_confirmed_late_are_one_row() {
    let machines = Machines::start(at_real_pace("load_balancer.healthy_after = '7m'")).await;
    machines.run(Change::Up(3), MINUTE * 16).await;
    let rows = machines.common_rows().await;
    assert_eq!(
        texts(&rows),
        ["▲ 0 → 4 droplets serving", "▲ Added web004, web005, web006 (4 → 7): requested by hand"]
    );

    let mut screen = machines.screen(&machines.actor);
    screen.press(KeyCode::Enter);
    screen.expect("Recovery finished");

    let [own, others] = machines.histories().await;
    assert!(
        matches!(&own[..], [[what, _, result, _]] if what == "up" && result.starts_with("done")),
        "{own:?}"
    );
    assert_eq!(others, [["up", "web004, web005, web006", "4 → 7 droplets", "ci-7"]]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_removal_is_one_row() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.run(Change::Down(Selection::Count(1)), MINUTE * 3).await;
    assert_eq!(
        texts(&machines.common_rows().await),
        ["▼ Removed web002 (3 → 2): requested by hand"]
    );
    for rows in machines.histories().await {
        assert!(
            matches!(&rows[..], [[what, name, ..]] if what == "down" && name == "web002"),
            "{rows:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_removal_changes_its_verb_when_a_recovery_has_finished_it() {
    let machines = Machines::start(cluster(3, "")).await;
    let (report, started) = watch_for(Phase::Drain);
    let controller = machines.bench.controller().with_host("ci-8".into());
    controller.run(Operation::requested(Change::Down(Selection::Count(1))), report, started).await;
    sleep(MINUTE).await;
    let screen = machines.screen(&machines.watcher);
    screen.expect("Removing web003 (4 → 3): web003 is only partly removed");

    machines.run(Change::Recover, MINUTE * 3).await;
    let rows = machines.common_rows().await;
    assert_eq!(texts(&rows), ["▼ Removed web003 (4 → 3): requested by hand"]);
    assert_eq!(rows[0].author, "ci-8");
    for rows in machines.histories().await {
        assert_eq!(rows, [["down", "web003", "4 → 3 droplets", "ci-8"]]);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_end_of_a_problem_is_a_detail_of_the_removal_that_has_ended_it() {
    let machines = Machines::start(cluster(3, "")).await;
    machines.bench.by_hand("web003", |world, id| world.set_unhealthy(id, true));
    sleep(MINUTE * 8).await;
    machines.run(Change::Down(Selection::Count(1)), MINUTE * 3).await;

    let mut screen = machines.screen(&machines.watcher);
    assert!(!screen.text().contains("Gone with the droplet"), "{}", screen.text());
    screen.press(KeyCode::Enter);
    screen.expect("Gone with the droplet");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_the_ledger_reads_the_work_records_of_scalings() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.run(Change::Up(1), MINUTE * 4).await;
    machines.run(Change::Down(Selection::Count(1)), MINUTE * 3).await;

    let state = Arc::clone(&machines.watcher.state.borrow());
    let observation = state.clusters[0].observation().unwrap();
    let tasks: Vec<Task> = observation.scaling_work.iter().map(|record| record.task).collect();
    assert_eq!(tasks, [Task::Add, Task::Remove]);
    assert_eq!(*observation.work_records, []);
    let mut tags = observation.members.iter().flat_map(|member| &member.droplet.tags);
    assert!(!tags.any(|tag| tag.starts_with("dropscale-work:")));
}

#[tokio::test(start_paused = true)]
async fn a_scaling_succeeds_although_its_work_record_cannot_be_written() {
    for change in [Change::Up(1), Change::Down(Selection::Count(1))] {
        let bench = cluster(2, "");
        let is_ending = Arc::new(AtomicBool::new(false));
        let are_tags_broken = Arc::clone(&is_ending);
        bench.world.with(|world| {
            world.inject(move |call| {
                let is_creation = call.method == "POST" && call.path == "/v2/tags";
                let hangs = is_creation && are_tags_broken.load(Ordering::Relaxed);
                if hangs { ApiFault::Hangs } else { ApiFault::None }
            });
        });
        let report = Arc::new(move |state: &OperationState| {
            if state.current().is_some_and(|it| it.phase == Phase::Cleanup) {
                is_ending.store(true, Ordering::Relaxed);
            }
        });
        let state = bench.controller().run(Operation::requested(change), report, pending()).await;
        assert!(state.outcome.as_ref().unwrap().is_done(), "{state:?}");

        let records = bench.world.with(|world| {
            WorkRecord::parse_all("web", world.tags().into_iter().map(|(tag, _)| tag))
        });
        assert!(records.iter().all(|record| record.end.is_none()), "{records:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn both_steps_of_a_replacement_name_the_clone_that_it_replaces() {
    let machines = Machines::start(cluster(2, "")).await;
    let confirmed = ConfirmedReplacement::of(machines.id("web001"));
    machines.actor.commands.send(Command::Replace { cluster: 0, confirmed }).await.unwrap();
    sleep(MINUTE * 10).await;

    let expected =
        ["▲ Added web003 (3 → 4): replacing web001", "▼ Removed web001 (4 → 3): replacing web001"];
    assert_eq!(texts(&machines.common_rows().await), expected);
    machines.histories().await;
    let elsewhere = tempfile::tempdir().unwrap();
    for folder in [machines.folder.path(), elsewhere.path()] {
        let table = machines.history_table(folder).await;
        assert_eq!(table.matches("replacing web001").count(), 2, "{table}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_whose_clone_is_deleted_again_has_failed_on_every_machine() {
    // The second time, the addition is interrupted, so that a recovery gives the clone up.
    for is_interrupted in [false, true] {
        let machines = Machines::start(cluster(2, "")).await;
        if is_interrupted {
            let (report, started) = watch_for(Phase::Boot);
            let controller = machines.bench.controller().with_host("ci-7".into());
            controller.run(Operation::requested(Change::Up(1)), report, started).await;
        } else {
            machines.run(Change::Up(1), SECOND * 10).await;
        }
        machines.bench.by_hand("web003", |world, id| world.set_unhealthy(id, true));
        if is_interrupted {
            sleep(MINUTE).await;
            machines.run(Change::Recover, Duration::ZERO).await;
        }
        sleep(MINUTE * 12).await;

        let late = worker(&machines.bench, false);
        sleep(MINUTE).await;
        for handle in [&machines.actor, &machines.watcher, &late] {
            let screen = machines.screen(handle);
            let rows = rows(&screen);
            let mut texts = texts(&rows);
            texts.retain(|text| text.to_lowercase().contains("add"));
            let is_one_failure =
                matches!(texts[..], [only] if only.starts_with("✗ Failed to add web003"));
            assert!(is_one_failure, "{}", screen.text());
        }
        for rows in machines.histories().await {
            let additions: Vec<_> = rows.iter().filter(|row| row[0] == "up").collect();
            let is_one_failure = matches!(
                additions[..],
                [[_, name, result, _]] if name == "web003" && result.starts_with("failed")
            );
            assert!(is_one_failure, "{rows:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_that_a_recovery_finishes_has_not_failed() {
    let machines = Machines::start(cluster(2, "")).await;
    let (report, started) = watch_for(Phase::Boot);
    let controller = machines.bench.controller().with_host("ci-8".into());
    controller.run(Operation::requested(Change::Up(1)), report, started).await;
    sleep(MINUTE).await;
    machines.run(Change::Recover, MINUTE * 3).await;

    let rows = machines.common_rows().await;
    assert_eq!(texts(&rows), ["▲ Added web003 (3 → 4): requested by hand"]);
    assert_eq!(rows[0].author, "ci-8");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn every_machine_says_who_has_paused_or_limited_autoscaling() {
    let machines = Machines::start(cluster(2, "")).await;
    let at = Timestamp::from_second(EPOCH).unwrap() + MINUTE / 2;
    let until = at + MINUTE * 60;
    let changes = [
        Change::Pause(Some(Pause { until })),
        Change::Pause(None),
        Change::Limit(Some(TemporaryLimits { at, until, min: 2, max: 4 })),
        Change::Limit(None),
    ];
    for change in changes {
        machines.run(change, MINUTE / 2).await;
    }

    let expected = [
        "✓ Paused autoscaling for 1h",
        "✓ Resumed autoscaling",
        "✓ Set temporary limits for 59m (min 2, max 4)",
        "✓ Ended the temporary limits",
    ];
    assert_eq!(texts(&machines.common_rows().await), expected);
    for rows in machines.histories().await {
        let kinds: Vec<_> = rows.iter().map(|row| &row[0]).collect();
        assert_eq!(kinds, ["pause", "resume", "limits", "limits"], "{rows:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pause_has_succeeded_although_the_wait_for_its_record_is_interrupted() {
    let bench = cluster(2, "");
    bench.world.with(|world| {
        world.inject(|call| {
            if call.path.contains("dropscale-work:") { ApiFault::Hangs } else { ApiFault::None }
        });
    });
    let until = Timestamp::from_second(EPOCH).unwrap() + MINUTE * 60;
    let pause = Operation::requested(Change::Pause(Some(Pause { until })));
    let state = bench.controller().run(pause, Arc::new(|_| {}), sleep(SECOND * 2)).await;
    assert!(state.outcome.as_ref().unwrap().is_done(), "{state:?}");
}

#[tokio::test(start_paused = true)]
async fn the_end_of_a_pause_that_does_not_exist_leaves_no_record() {
    let machines = Machines::start(cluster(2, "")).await;
    for change in [Change::Pause(None), Change::Limit(None)] {
        machines.run(change, MINUTE / 2).await;
    }
    assert_eq!(rows(&machines.screen(&machines.watcher)), []);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn taking_a_droplet_out_and_putting_it_back_are_one_row_each() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.run(Change::Detach(machines.id("web001")), MINUTE).await;
    assert_eq!(texts(&machines.common_rows().await), ["✓ Took web001 out"]);

    machines.run(Change::Attach(machines.id("web001")), MINUTE).await;
    let rows = machines.common_rows().await;
    assert_eq!(texts(&rows), ["✓ Took web001 out", "✓ Put web001 back"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_reboot_has_its_row_everywhere_and_has_the_time_of_its_start() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.run(Change::Reboot(machines.id("web001"), RebootMethod::Graceful), MINUTE * 4).await;
    let rows = machines.common_rows().await;
    assert_eq!(texts(&rows), ["✓ Rebooted web001"]);

    let started_at =
        machines.actor.state.borrow().clusters[0].operation.as_ref().unwrap().started_at;
    let start = fixtures::options().zone.to_datetime(started_at).time();
    let distance = start.duration_since(rows[0].time.parse().unwrap());
    assert!(distance.unsigned_abs() < SECOND * 5, "{rows:?}, {start}");

    let [own, others] = machines.histories().await;
    for rows in [&own, &others] {
        let [[what, droplet, result, _]] = &rows[..] else { panic!("{rows:?}") };
        assert!(what == "reboot" && droplet == "web001" && result.starts_with("done"), "{rows:?}");
    }
    assert_eq!(others[0][3], "ci-7");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_failed_command_is_one_row_and_its_process_adds_the_reason() {
    let machines = Machines::start(cluster(2, "")).await;
    let run = Arc::new(|_| async { false }.boxed());
    let task = RollingTask { droplets: vec![machines.id("web001")], run };
    machines.run(Change::Roll(task), MINUTE * 2).await;
    let rows = machines.common_rows().await;
    assert_eq!(texts(&rows), ["✗ Failed to run a command on web001"]);
    machines.screen(&machines.actor).expect("stays outside the load balancer");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_is_one_row_with_its_verdict() {
    for (version, row) in [("a", "✓ Released a in about "), ("bad", "✗ Failed to release bad")]
    {
        let machines = Machines::start(cluster(2, "")).await;
        machines.run(Change::Deploy(machines.bench.request(version).await), MINUTE * 15).await;
        let late = worker(&machines.bench, false);
        sleep(MINUTE).await;

        let mut screens =
            Vec::from([&machines.actor, &machines.watcher, &late].map(|it| machines.screen(it)));
        screens.push(machines.screen_with_recording());
        for screen in screens {
            // The errors of a bad version are no operation, and neither is an outdated base droplet.
            let rows = rows(&screen);
            let mut texts = texts(&rows);
            texts.retain(|text| {
                !text.contains("server errors after") && text.to_lowercase().contains("release")
                    || text.contains("web00") && !text.contains("server errors before")
            });
            assert!(matches!(texts[..], [only] if only.starts_with(row)), "{}", screen.text());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_that_comes_too_late_has_no_row() {
    let machines = Machines::start(cluster(2, "")).await;
    let (report, started) = watch_for(Phase::Drain);
    let reboot = Change::Reboot(machines.id("web001"), RebootMethod::Graceful);
    machines.bench.controller().run(Operation::requested(reboot), report, started).await;
    sleep(MINUTE).await;

    // The first attempt loses a race, and the second one knows that nothing is left.
    tokio::join!(machines.bench.run(Change::Recover), async {
        sleep(SECOND).await;
        machines.run(Change::Recover, MINUTE * 2).await;
    });
    machines.run(Change::Recover, MINUTE).await;

    let screen = machines.screen(&machines.actor);
    screen.expect("Put web001 back");
    screen.expect_absent("Recovery");
    let events = Arc::clone(&machines.actor.state.borrow().clusters[0].events);
    assert!(events.iter().all(|it| !it.text().plain().contains("refused")), "{events:?}");
}

#[tokio::test(start_paused = true)]
async fn an_interruption_is_told_apart_from_a_success_and_a_failure() {
    let machines = Machines::start(cluster(2, "")).await;
    let id = machines.id("web001");
    machines.bench.run(Change::Detach(id)).await;
    let reboot = Change::Reboot(machines.id("web002"), RebootMethod::Graceful);
    for (change, phase) in [(Change::Attach(id), Phase::Health), (reboot, Phase::Drain)] {
        let (report, started) = watch_for(phase);
        let controller = machines.bench.controller().with_host("ci-8".into());
        controller.run(Operation::requested(change), report, started).await;
        sleep(MINUTE).await;
    }

    let screen = machines.screen(&machines.watcher);
    screen.expect("✓ Put web001 back without awaiting its check");
    screen.expect("! Was interrupted while rebooting web002");
}

#[tokio::test(start_paused = true)]
async fn a_record_that_cannot_be_written_hardly_delays_a_detach_and_hides_nothing() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.bench.world.with(|world| {
        world.inject(|call| {
            if call.path.contains("dropscale-work:") { ApiFault::Hangs } else { ApiFault::None }
        });
    });
    let id = machines.id("web001");
    machines.run(Change::Detach(id), SECOND * 7).await;
    assert!(!machines.bench.world.with(|world| world.balancers()[0].members.contains_key(&id.0)));

    sleep(MINUTE).await;
    machines.screen(&machines.actor).expect("web001 no longer gets requests");
    machines.screen(&machines.watcher).expect("web001 was taken out");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_problem_of_one_removal_is_not_blamed_on_the_next() {
    let machines = Machines::start(cluster(3, "")).await;
    let stuck = machines.id("web003");
    machines.bench.world.with(|world| {
        world.inject(move |call| {
            let is_deletion =
                call.method == "DELETE" && call.path == format!("/v2/droplets/{stuck}");
            if is_deletion {
                ApiFault::Error(ApiError::unprocessable("no"))
            } else {
                ApiFault::None
            }
        });
    });
    for name in ["web003", "web002"] {
        machines.run(Change::Down(Selection::Droplets(vec![machines.id(name)])), MINUTE * 12).await;
    }

    let late = worker(&machines.bench, false);
    sleep(MINUTE).await;
    let screen = machines.screen(&late);
    let rows = rows(&screen);
    assert_eq!(texts(&rows), ["▼ Removed web002 (3 → 2): requested by hand"]);
    screen.expect("✗ Removing web003 (4 → 3): cannot delete web003");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_old_detach_does_not_hide_a_later_one_without_a_record() {
    let machines = Machines::start(cluster(2, "")).await;
    let id = machines.id("web001");
    machines.run(Change::Detach(id), MINUTE).await;
    machines.run(Change::Attach(id), MINUTE * 2).await;
    machines.bench.world.with(|world| {
        world.tag_droplet("dropscale-detached", id.0).unwrap();
        world.detach_by_hand(id.0);
    });
    sleep(MINUTE).await;
    machines.screen(&machines.watcher).expect("web001 was taken out");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_untouched_list_keeps_the_newest_row_in_view() {
    let machines = Machines::start(cluster(2, "")).await;
    let id = machines.id("web001");
    machines.run(Change::Detach(id), MINUTE / 2).await;
    let options = Options { clock: Arc::new(machines.bench.clock), ..fixtures::options() };
    let published = AppState::clone(&machines.watcher.state.borrow());
    let mut screen = Screen::of_published(published, options, (80, 12));
    screen.keys("e");
    for change in [Change::Attach(id), Change::Detach(id)].into_iter().cycle().take(9) {
        machines.run(change, MINUTE / 2).await;
    }
    sleep(MINUTE * 2).await;
    machines.run(Change::Detach(machines.id("web002")), MINUTE).await;

    let clusters = machines.watcher.state.borrow().clusters.clone();
    screen.update(|state| state.clusters = clusters);
    screen.expect("Took web002 out");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn history_lists_the_recovery_of_a_reboot_that_follows_a_scale_up() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.bench.up().await;
    let (report, started) = watch_for(Phase::Drain);
    let reboot = Change::Reboot(machines.id("web003"), RebootMethod::Graceful);
    machines.bench.controller().run(Operation::requested(reboot), report, started).await;
    sleep(MINUTE).await;
    machines.run(Change::Recover, MINUTE * 3).await;

    let [own, _] = machines.histories().await;
    assert_eq!(own.iter().map(|row| &row[0]).collect::<Vec<_>>(), ["up", "reboot", "recover"]);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn history_credits_no_step_of_a_release_to_digitalocean() {
    let machines = Machines::start(cluster(2, "")).await;
    machines.run(Change::Deploy(machines.bench.request("a").await), MINUTE * 15).await;
    for rows in machines.histories().await {
        assert!(rows.iter().all(|row| row[3] != "DigitalOcean"), "{rows:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn every_machine_says_who_has_put_back_what_an_interruption_left_out() {
    let machines = Machines::start(cluster(2, "")).await;
    let (report, started) = watch_for(Phase::Drain);
    let reboot = Change::Reboot(machines.id("web001"), RebootMethod::Graceful);
    let controller = machines.bench.controller().with_host("ci-8".into());
    controller.run(Operation::requested(reboot), report, started).await;
    sleep(MINUTE).await;
    machines.run(Change::Recover, MINUTE * 2).await;

    let rows = machines.common_rows().await;
    let expected = ["! Was interrupted while rebooting web001", "✓ Put web001 back"];
    assert_eq!(texts(&rows), expected);
    assert_eq!([&rows[0].author, &rows[1].author], ["ci-8", "dropscale on ci-7"]);
    for rows in machines.histories().await {
        assert_eq!(
            rows.iter().map(|row| &row[0]).collect::<Vec<_>>(),
            ["reboot", "recover"],
            "{rows:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn history_keeps_a_failure_after_its_record_has_expired() {
    let machines = Machines::start(cluster(2, "")).await;
    let run = Arc::new(|_| async { false }.boxed());
    machines.run(Change::Deploy(machines.bench.request("bad").await), MINUTE * 15).await;
    let task = RollingTask { droplets: vec![machines.id("web001")], run };
    machines.run(Change::Roll(task), MINUTE * 2).await;
    machines.run(Change::Recover, MINUTE * 3).await;

    // The records of a release's steps can outlive that of the release.
    let is_expired = |tag: &str| tag.starts_with("dropscale-deploy:") || tag.contains(":run:");
    machines.bench.world.with(|world| {
        let tags: Vec<String> = world.tags().into_iter().map(|(tag, _)| tag.to_owned()).collect();
        for tag in tags.iter().filter(|tag| is_expired(tag)) {
            world.delete_tag(tag).unwrap();
        }
    });

    let [own, others] = machines.histories().await;
    for kind in ["replace", "run"] {
        // A row without a droplet has its result one cell earlier.
        let has_failed = |row: &[String; 4]| row.iter().any(|cell| cell.starts_with("failed"));
        assert!(own.iter().any(|row| row[0] == kind && has_failed(row)), "{own:?}");
    }
    assert!(others.iter().all(|row| row[0] != "up" && row[0] != "down"), "{others:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_release_whose_clones_are_created_slowly_is_still_one_row() {
    let mut bench = cluster(1, "");
    Arc::make_mut(&mut bench.spec).timing.boot = SECOND * 10;
    let machines = Machines::start(bench).await;
    machines.run(Change::Deploy(machines.bench.request("a").await), MINUTE * 20).await;
    for rows in machines.histories().await {
        assert_eq!(rows.iter().map(|row| &row[0]).collect::<Vec<_>>(), ["release"], "{rows:?}");
    }
}
