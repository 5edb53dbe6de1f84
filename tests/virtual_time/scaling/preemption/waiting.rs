//! A confirmed change that waits: when it is asked about again, and how its end is recorded.

use std::sync::Arc;

use dropscale::cloud::{Clock, RebootMethod};
use dropscale::cluster::{DropletId, Lock, Metric, Nonce};
use dropscale::control::journal::{self, Author, JournalWriter};
use dropscale::io::hook::Processes;
use dropscale::scaling::Deployment;
use dropscale::scaling::{Change, Outcome, Selection};
use dropscale::simulator::{ApiError, ApiFault, Call, World};
use dropscale::worker::ReleaseError;
use dropscale::worker::{ClusterSetup, Command, ConfirmedReplacement, Handle, Setup, start};
use tempfile::TempDir;
use tokio::time::{sleep, timeout};

use super::rollbacks::{NEW, calm};
use super::{BY_ID, PERSON, SECOND, SERVICE, SUSPECT, assert_done, rush, send, started, state};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;
use crate::scaling::reboot::room::busy_cluster;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_harder_time_for_the_others_is_a_new_question_for_a_reboot_but_not_for_a_detach() {
    let reboot: fn(DropletId) -> Change = |id| Change::Reboot(id, RebootMethod::Graceful);
    let detach: fn(DropletId) -> Change = Change::Detach;
    let cases = [
        (detach, 45.0, 80.0, false),
        (reboot, 45.0, 80.0, true),
        (reboot, 45.0, 48.0, false),
        (reboot, 80.0, 45.0, false),
    ];
    for (change, percent, later_percent, asks_again) in sample(4, cases) {
        let bench = rush(BY_ID).await;
        bench.set_cpu(3, percent);
        sleep(MINUTE * 10).await;
        let lock = || bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        lock();
        let laptop = bench.control_loop(PERSON, false);
        sleep(SECOND * 20).await;
        let change = change(bench.suspect());
        let kind = change.kind().key();
        send(&laptop, change).await;
        sleep(SECOND).await;

        bench.set_cpu(3, later_percent);
        sleep(MINUTE * 4).await;
        lock();
        sleep(MINUTE * 7).await;

        let events = state(&laptop).events;
        let has_asked = events.iter().any(|it| it.kind.text().plain().contains("confirmed again"));
        let has_started = started(&laptop).contains(&kind);
        assert_eq!((has_asked, has_started), (asks_again, !asks_again), "{events:#?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_waiting_replacement_is_asked_about_again_only_if_it_has_lost_the_room_to_add_first() {
    for had_room in [false, true] {
        let mut bench = busy_cluster(3, 10.0, "").await;
        bench.configure().targets = [(Metric::Cpu, 50.0)].into();
        bench.configure().max = if had_room { 4 } else { 3 };
        // While this clone is off, the warning about the maximum mentions it.
        bench.by_hand("web002", World::power_off);
        bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        let laptop = bench.control_loop(PERSON, false);
        sleep(SECOND * 20).await;
        let old = bench.suspect();
        let confirmed =
            ConfirmedReplacement { may_remove_first: !had_room, ..ConfirmedReplacement::of(old) };
        laptop.commands.send(Command::Replace { cluster: 0, confirmed }).await.unwrap();
        sleep(SECOND).await;

        bench.by_hand("web002", World::power_on).unwrap();
        if had_room {
            bench.make_clone("web009", &[]);
        }
        sleep(MINUTE * 10).await;

        let events = state(&laptop).events;
        let has_asked = events.iter().any(|it| it.kind.text().plain().contains("confirmed again"));
        let is_left = bench.world.with(|world| world.droplets().any(|it| it.id == old.0));
        assert_eq!((has_asked, is_left), (had_room, had_room), "{events:#?}");
    }
}

fn start_with_history(bench: &Bench) -> (Handle, Arc<JournalWriter>, TempDir) {
    let folder = tempfile::tempdir().unwrap();
    let writer = Arc::new(JournalWriter::new(folder.path(), Author::default()));
    let cluster =
        ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto: false };
    let mut setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(fastrand::u64(..))));
    setup.journal_writer = Some(Arc::clone(&writer));
    let laptop = start(bench.cloud(PERSON), Arc::new(Processes), setup);
    (laptop, writer, folder)
}

/// Returns the kind, the droplet and the text of the only record that ends an operation.
fn only_end(writer: &JournalWriter) -> [Option<String>; 3] {
    for _ in 0..600 {
        writer.flush();
        let records = writer.read().unwrap().records;
        if let Some(end) = records.into_iter().find(|it| it.event == journal::RecordKind::Ended) {
            assert_eq!(end.outcome.as_deref(), Some("refused"));
            return [end.kind, end.droplet_name, end.text];
        }
    }
    panic!("nothing was recorded");
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_change_that_is_cancelled_is_in_the_history() {
    for (is_withdrawn, why) in [(false, "dropscale exited"), (true, "it was withdrawn")] {
        let bench = rush(BY_ID).await;
        bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        let (laptop, writer, _folder) = start_with_history(&bench);

        sleep(SECOND * 20).await;
        send(&laptop, Change::Detach(bench.suspect())).await;
        sleep(SECOND * 20).await;
        if is_withdrawn {
            let withdraw = Command::WithdrawDetach { cluster: 0, droplet: bench.suspect() };
            laptop.commands.send(withdraw).await.unwrap();
            sleep(SECOND).await;
        }
        laptop.stop(SECOND * 5).await;

        let text = format!("Taking a droplet out was cancelled before it started: {why}");
        assert_eq!(only_end(&writer), ["detach", SUSPECT, &text].map(|it| Some(it.to_owned())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_that_is_cancelled_during_its_snapshot_is_in_the_history() {
    for (is_superseded, why) in
        [(false, "dropscale exited"), (true, "another change took its place")]
    {
        let bench = calm(&format!("{BY_ID}\nsnapshot.time = '10m'")).await;
        let (laptop, writer, _folder) = start_with_history(&bench);
        sleep(SECOND * 20).await;

        let existing = bench.request(NEW).await;
        let mut fresh =
            Deployment { is_fresh: true, snapshot: "next".to_owned(), ..existing.clone() };
        // A snapshot that does not exist yet has this ID.
        fresh.release.other.image = 0;
        send(&laptop, Change::Deploy(fresh)).await;
        sleep(SECOND * 20).await;
        if is_superseded {
            send(&laptop, Change::Deploy(existing)).await;
            sleep(SECOND).await;
        }
        laptop.stop(SECOND * 5).await;

        let [kind, _, text] = only_end(&writer);
        assert_eq!(kind.as_deref(), Some("deploy"));
        assert!(text.unwrap().ends_with(why));
    }
}

#[tokio::test(start_paused = true)]
async fn a_cancelled_replacement_is_no_scale_up_in_the_history() {
    let bench = calm(BY_ID).await;
    bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
    let (laptop, writer, _folder) = start_with_history(&bench);
    sleep(SECOND * 20).await;
    let confirmed = ConfirmedReplacement::of(bench.suspect());
    laptop.commands.send(Command::Replace { cluster: 0, confirmed }).await.unwrap();
    sleep(SECOND).await;
    laptop.stop(SECOND * 5).await;

    let text = "Replacement cancelled before it started: dropscale exited";
    assert_eq!(only_end(&writer), ["replacement", SUSPECT, text].map(|it| Some(it.to_owned())));
}

#[tokio::test(start_paused = true)]
async fn the_history_blames_no_earlier_operation_for_a_failed_snapshot() {
    let bench = calm(BY_ID).await;
    let (laptop, writer, _folder) = start_with_history(&bench);
    sleep(SECOND * 20).await;
    let mut fresh =
        Deployment { is_fresh: true, snapshot: "next".to_owned(), ..bench.request(NEW).await };
    fresh.release.other.image = 0;
    bench.world.with(|world| world.inject(|_: &Call| ApiFault::Error(ApiError::missing_scope())));
    send(&laptop, Change::Deploy(fresh)).await;
    sleep(MINUTE).await;

    let [_, _, text] = only_end(&writer);
    assert_eq!(
        text.unwrap(),
        "Release cancelled before it started: its snapshot could not be taken"
    );
}

#[tokio::test(start_paused = true)]
async fn a_command_that_is_stopped_while_it_waits_is_in_the_history() {
    let bench = calm(BY_ID).await;
    bench.start(NEW).await;
    bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
    let folder = tempfile::tempdir().unwrap();
    let writer = Arc::new(JournalWriter::new(folder.path(), Author::default()));

    let mut controller = bench.controller_of(PERSON).with_journal(Some(Arc::clone(&writer)));
    let rollback = bench.request("--undo").await;
    let end = Box::pin(controller.deploy(&rollback, &|_| {}, Arc::new(|_| {}), sleep(MINUTE)));
    assert_eq!(end.await.result, Err(ReleaseError::Stopped));

    let [kind, _, text] = only_end(&writer);
    assert_eq!(kind.as_deref(), Some("deploy"));
    assert!(text.unwrap().starts_with("Rollback cancelled"));
    assert_eq!(bench.tags_starting_with("dropscale-waiting:"), 0);
}

/// Unlike `detach`, this command only waits for autoscaling's addition.
async fn attach_by_command(bench: &Bench) -> Option<Outcome> {
    let mut controller = bench.controller_of(PERSON);
    Box::pin(controller.request(Change::Attach(bench.suspect()))).await?.outcome
}

#[tokio::test(start_paused = true)]
async fn a_command_does_not_wait_long_for_the_lock_of_a_killed_command() {
    let bench = busy_cluster(3, 80.0, "").await;
    let _service = bench.control_loop(SERVICE, true);
    sleep(MINUTE * 2).await;

    let mut colleague = bench.controller_of(PERSON + 1);
    tokio::select! {
        _ = Box::pin(colleague.add_clones(1)) => panic!("the command was not killed"),
        _ = bench.time_until(|bench| bench.tags_starting_with("dropscale:claim:") == 1) => {}
    }
    sleep(SECOND * 30).await;

    let outcome = timeout(SECOND * 40, attach_by_command(&bench)).await.unwrap();
    assert_eq!(outcome, None, "the command is refused without an operation");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_is_refused_once_late_reads_show_that_autoscaling_adds_nothing() {
    let changes = [Change::Up(1), Change::Down(Selection::Count(1))];
    for (change, gap_s) in pairs(changes, [35, 55]) {
        let bench = busy_cluster(3, 80.0, "consistency.lag = '30s'").await;
        let _service = bench.control_loop(SERVICE, true);
        sleep(MINUTE * 2).await;

        let mut colleague = bench.controller_of(PERSON + 1);
        let person = async {
            bench.time_until(|bench| bench.tags_starting_with("dropscale:claim:") == 1).await;
            sleep(SECOND * gap_s).await;
            attach_by_command(&bench).await
        };
        let (_, outcome) = tokio::join!(Box::pin(colleague.request(change.clone())), person);
        assert_eq!(outcome, None, "{change:?} after {gap_s} s");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_command_waits_for_an_addition_that_cannot_create_its_clones_at_once() {
    let bench = rush(BY_ID).await;
    let _service = bench.control_loop(SERVICE, true);
    bench.time_until(|bench| bench.tags_starting_with("dropscale:claim:") == 1).await;

    let end_ms = (bench.clock.now() + SECOND * 40).as_millisecond();
    bench.world.with(|world| {
        world.inject(move |call: &Call| {
            if call.caller == SERVICE && call.at_ms < end_ms {
                return ApiFault::Error(ApiError::rate_limited(Some(5)));
            }
            ApiFault::None
        });
    });
    assert_done(bench.detach_by_command().await.as_ref());
}
