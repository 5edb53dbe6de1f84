//! `detach` and autoscaling's additions beside an operation that only waits.

use std::sync::Arc;
use std::time::Duration;

use dropscale::cloud::{Clock, RebootMethod};
use dropscale::cluster::{DropletId, Lock, Metric, Nonce};
use dropscale::policy::ScalingMode;
use dropscale::scaling::{Change, Outcome, RollingTask, Selection};
use dropscale::simulator::{ApiFault, Call, Flaw};
use futures::FutureExt;
use tokio::time::{Instant, sleep, timeout};

use super::super::bench::{Bench, by_hand};
use super::super::reboot::room::busy_cluster;
use super::{MINUTE, PERSON, SECOND, SERVICE, assert_done, send, started, state};
use crate::support::driving::{Drive, Operate};
use crate::support::sample::{pairs, sample};

const COLLEAGUE: u32 = 12;
const BUSY: &str = "web002";
const LOCK: &str = "dropscale:claim:";

#[derive(Debug, Clone, Copy)]
enum Work {
    Reboot,
    Command,
    Up,
    Down,
}

/// The base droplet and three clones with little to do.
async fn calm(settings: &str) -> Bench {
    let mut bench = busy_cluster(4, 20.0, settings).await;
    bench.configure().targets = [(Metric::Cpu, 50.0)].into();
    bench.configure().mode = ScalingMode::UpOnly;
    bench
}

impl Bench {
    fn id_named(&self, name: &str) -> DropletId {
        self.by_hand(name, |_, id| DropletId(id))
    }

    fn gets_requests(&self, name: &str) -> bool {
        self.by_hand(name, |world, id| world.balancers().last().unwrap().members.contains_key(&id))
    }

    fn change_for(&self, work: Work, name: &str) -> Change {
        let id = self.id_named(name);
        match work {
            Work::Reboot => Change::Reboot(id, RebootMethod::Graceful),
            Work::Command => Change::Roll(RollingTask {
                droplets: vec![id],
                run: Arc::new(|_| sleep(MINUTE * 10).map(|()| true).boxed()),
            }),
            Work::Up => Change::Up(1),
            Work::Down => Change::Down(Selection::Droplets(vec![id])),
        }
    }

    async fn request_as(&self, caller: u32, change: Change) -> Option<Outcome> {
        Box::pin(self.controller_of(caller).request(change)).await?.outcome
    }

    /// Runs a colleague's work on a droplet, and `other` this long after its start.
    async fn beside<T>(
        &self,
        (work, name): (Work, &str),
        moment: Duration,
        other: impl Future<Output = T>,
    ) -> (Option<Outcome>, T) {
        let other = async {
            sleep(moment).await;
            Box::pin(other).await
        };
        tokio::join!(Box::pin(self.request_as(COLLEAGUE, self.change_for(work, name))), other)
    }

    #[track_caller]
    fn assert_no_work_is_left(&self, context: &str) {
        let starts = [LOCK, "dropscale-series:", "dropscale-waiting:", "dropscale-r"];
        for start in starts {
            assert_eq!(self.tags_starting_with(start), 0, "{context}: {start}");
        }
    }

    fn fail_writes_of_locks(&self) {
        self.world.with(|world| {
            world.inject(|call: &Call| {
                if call.path.contains(LOCK) { ApiFault::ConnectionLost } else { ApiFault::None }
            });
        });
    }

    /// Keeps a lock that never opens, as an earlier version does.
    async fn keep_closed_lock(&self, time: Duration) {
        let started_at = Instant::now();
        while started_at.elapsed() < time {
            let lock = Lock::new(self.clock.now(), Nonce::new(7)).with_host("bastion").tag("web");
            self.tag_base(&lock);
            sleep(MINUTE).await;
            self.world.with(|world| world.delete_tag(&lock)).unwrap();
        }
    }
}

#[track_caller]
fn assert_refused(outcome: Option<&Outcome>) {
    assert!(matches!(outcome, None | Some(Outcome::Refused(_))), "{outcome:?}");
}

#[tokio::test(start_paused = true)]
async fn a_droplet_is_out_within_thirty_seconds_during_any_wait() {
    let works = [Work::Reboot, Work::Command, Work::Up, Work::Down];
    for (work, second) in sample(3, pairs(works, [4, 20, 66, 80, 130])) {
        let context = format!("{work:?} after {second}s");
        let bench = calm("").await;
        let detach = async {
            tokio::join!(bench.detach_by_command(), bench.time_until(Bench::is_suspect_out))
        };
        let (first, (detached, time)) = bench.beside((work, BUSY), SECOND * second, detach).await;

        assert!(time <= SECOND * 30, "{context}: {time:?}");
        assert_done(first.as_ref());
        assert_done(detached.as_ref());
        assert!(bench.is_suspect_out(), "{context}");
        bench.assert_no_work_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_key_takes_a_droplet_out_beside_the_work_of_the_same_interface() {
    for work in [Work::Reboot, Work::Up, Work::Down] {
        let bench = calm("").await;
        let laptop = bench.control_loop(PERSON, false);
        sleep(MINUTE).await;
        send(&laptop, bench.change_for(work, BUSY)).await;
        sleep(SECOND * 15).await;

        send(&laptop, Change::Detach(bench.suspect())).await;
        let time = bench.time_until(Bench::is_suspect_out).await;
        assert!(time <= SECOND * 30, "{work:?}: {time:?}");

        sleep(MINUTE * 10).await;
        let serving = match work {
            Work::Up => 4,
            Work::Down => 2,
            Work::Reboot | Work::Command => 3,
        };
        assert_eq!(bench.look().await.serving().count(), serving, "{work:?}");
        bench.assert_no_work_is_left(&format!("{work:?}"));
    }
}

#[tokio::test(start_paused = true)]
async fn other_changes_are_refused_beside_an_open_lock() {
    let bench = calm("").await;
    let others = async {
        for work in [Work::Reboot, Work::Up, Work::Down] {
            assert_refused(
                bench.request_as(PERSON, bench.change_for(work, "web001")).await.as_ref(),
            );
        }
        for change in [Change::Attach(bench.id_named(BUSY)), Change::Recover] {
            assert_refused(bench.request_as(PERSON, change).await.as_ref());
        }
        assert!(!bench.gets_requests(BUSY) && !bench.is_suspect_out());
    };
    assert_done(bench.beside((Work::Command, BUSY), MINUTE * 2, others).await.0.as_ref());
    assert_eq!(bench.creates(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_refusal_names_the_open_lock_and_not_the_work_beside_it() {
    let bench = calm("").await;
    assert_done(bench.detach_by_command().await.as_ref());
    let mut colleague = bench.controller_of(COLLEAGUE).with_host("ci-7".into());
    let command = Box::pin(colleague.request(bench.change_for(Work::Command, BUSY)));
    let person = async {
        sleep(MINUTE * 2).await;
        let attach = bench.request_as(PERSON, Change::Attach(bench.suspect()));
        tokio::join!(bench.keep_closed_lock(MINUTE), attach).1
    };
    let (_, outcome) = tokio::join!(command, person);

    let text = outcome.unwrap().text().plain();
    assert!(text.contains("ci-7") && !text.contains("bastion"), "{text}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rush_gets_its_clones_while_a_command_runs_and_its_droplet_stays_out() {
    let bench = calm("").await;
    let _service = bench.control_loop(SERVICE, true);
    let laptop = bench.control_loop(PERSON, false);
    let rush = async {
        // A change that has to wait for the command anyway must not hold up the clones.
        send(&laptop, bench.change_for(Work::Reboot, "web003")).await;
        bench.set_cpu(4, 80.0);
        let serves = |bench: &Bench| bench.clones().iter().filter(|it| it.attached).count() > 2;
        bench.time_until(serves).await;
        assert!(bench.creates() > 0 && !bench.gets_requests(BUSY));
    };
    assert_done(bench.beside((Work::Command, BUSY), SECOND * 30, rush).await.0.as_ref());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rush_gets_its_clones_while_the_service_itself_drains_one() {
    for is_automatic in [true, false] {
        let mut bench = calm("").await;
        Arc::make_mut(&mut bench.spec).timing.drain = MINUTE * 15;
        bench.configure().drains_like_balancer = false;
        bench.configure().min = 3;
        if is_automatic {
            bench.configure().mode = ScalingMode::default();
        }
        let service = bench.control_loop(SERVICE, true);
        if !is_automatic {
            sleep(MINUTE).await;
            send(&service, bench.change_for(Work::Down, BUSY)).await;
        }
        bench.time_until(|bench| bench.clones().iter().any(|it| !it.attached)).await;

        bench.set_cpu(3, 90.0);
        let time = bench.time_until(|bench| bench.creates() > 0).await;
        assert!(time <= MINUTE * 7, "automatic: {is_automatic}, {time:?}");
        assert_eq!(bench.tags_starting_with("dropscale:draining:"), 1);

        sleep(MINUTE * 20).await;
        assert_eq!(bench.count(), 3 + bench.creates());
        assert_eq!(bench.tags_starting_with("dropscale:pending:"), 0);
        assert!(!state(&service).is_operating());
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_addition_steps_aside_when_the_wait_ends_and_is_finished_afterwards() {
    let mut bench = calm("boot.time = '5m'").await;
    let mut colleague = bench.controller_of(COLLEAGUE);
    bench.configure().min = 5;
    let grow = async {
        let service = bench.control_loop(SERVICE, true);
        bench.time_until(|bench| bench.creates() == 1).await;
        let time = bench.time_until(|bench| bench.gets_requests(BUSY)).await;
        assert!(time <= MINUTE * 2, "{time:?}");
        service
    };
    let command = Box::pin(colleague.request(bench.change_for(Work::Command, BUSY)));
    let (first, service) = tokio::join!(command, async {
        sleep(MINUTE * 10).await;
        grow.await
    });

    assert_done(first.unwrap().outcome.as_ref());
    sleep(MINUTE * 10).await;
    assert_eq!((bench.creates(), bench.look().await.serving().count()), (1, 5));
    assert!(started(&service).contains(&"recover"));
    bench.assert_no_work_is_left("after the addition");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_droplet_that_is_out_for_a_command_gets_no_substitute() {
    let mut bench = calm("").await;
    let mut colleague = bench.controller_of(COLLEAGUE);
    bench.configure().min = 4;
    let _service = bench.control_loop(SERVICE, true);

    let command = Box::pin(colleague.request(bench.change_for(Work::Command, BUSY))).await;
    assert_done(command.unwrap().outcome.as_ref());
    assert_eq!(bench.creates(), 0);
}

#[tokio::test(start_paused = true)]
async fn the_droplet_that_is_worked_on_stays_out_after_a_detach() {
    let days = [
        (Work::Reboot, 20),
        (Work::Reboot, 75),
        (Work::Reboot, 130),
        (Work::Command, 20),
        (Work::Command, 200),
        (Work::Command, 690),
    ];
    for ((work, second), name) in sample(5, pairs(days, [BUSY, "web-base"])) {
        let context = format!("{work:?} of {name} after {second}s");
        let bench = calm("").await;
        let detach = bench.request_as(PERSON, Change::Detach(bench.id_named(name)));
        let (first, detached) = bench.beside((work, name), SECOND * second, detach).await;

        assert_done(detached.as_ref());
        assert!(matches!(first, Some(Outcome::Failed(_))), "{context}: {first:?}");
        assert!(!bench.gets_requests(name), "{context}");
        let was_rebooted = bench.mutations().iter().any(|request| request.ends_with("/actions"));
        assert!(second > 60 || !was_rebooted, "{context}");
        bench.assert_no_work_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
async fn a_reboot_that_has_lost_its_droplet_does_not_hold_up_the_next_detach() {
    let bench = calm("").await;
    let detach_both = async {
        assert_done(bench.request_as(PERSON, Change::Detach(bench.id_named(BUSY))).await.as_ref());
        sleep(SECOND * 45).await;
        tokio::join!(bench.detach_by_command(), bench.time_until(Bench::is_suspect_out)).1
    };
    let (_, time) = bench.beside((Work::Reboot, BUSY), SECOND * 20, detach_both).await;
    assert!(time <= SECOND * 10, "{time:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn the_minimum_only_counts_a_rebooted_droplet_once_it_has_passed_a_check() {
    for (second, returns) in sample(3, pairs([20, 110], [false, true])) {
        let mut bench = calm("").await;
        bench.configure().min = 3;
        let application = async {
            bench.time_until(|bench| !bench.gets_requests(BUSY)).await;
            bench.time_until(|bench| bench.gets_requests(BUSY)).await;
            bench.by_hand(BUSY, |world, id| world.set_unhealthy(id, !returns));
        };
        let both = bench.beside((Work::Reboot, BUSY), SECOND * second, bench.detach_by_command());
        let ((first, detached), ()) = tokio::join!(both, application);

        let context = format!("after {second}s: {first:?}, {detached:?}");
        assert_eq!(first.is_some_and(|it| it.is_done()), returns, "{context}");
        assert_eq!(bench.is_suspect_out(), returns, "{context}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_is_undone_if_a_detach_has_taken_the_spare_droplet() {
    let mut bench = calm("").await;
    // The other machine has a lower minimum.
    let mut person = bench.controller_of(PERSON);
    bench.configure().min = 3;
    let detach = person.request(Change::Detach(bench.suspect())).map(|state| state?.outcome);
    let (first, detached) = bench.beside((Work::Down, BUSY), SECOND * 20, Box::pin(detach)).await;

    assert_done(detached.as_ref());
    assert_refused(first.as_ref());
    assert!(bench.gets_requests(BUSY) && bench.is_suspect_out());
}

#[tokio::test(start_paused = true)]
async fn an_operation_changes_nothing_unless_it_can_close_its_lock() {
    let bench = calm("").await;
    let block = async { bench.fail_writes_of_locks() };
    let (first, ()) = bench.beside((Work::Down, BUSY), SECOND * 20, block).await;
    assert!(matches!(first, Some(Outcome::Failed(_))), "{first:?}");
    assert!(!bench.mutations().iter().any(|request| request.ends_with("/actions")));
}

#[tokio::test(start_paused = true)]
async fn an_operation_says_why_it_cannot_close_its_lock() {
    let bench = calm("").await;
    let laptop = bench.control_loop(PERSON, false);
    sleep(MINUTE).await;
    send(&laptop, bench.change_for(Work::Down, BUSY)).await;
    sleep(SECOND * 20).await;
    bench.fail_writes_of_locks();

    sleep(MINUTE).await;
    let cluster = state(&laptop);
    let note = cluster.running().unwrap().current().unwrap().note.clone().unwrap_or_default();
    assert!(note.starts_with("cannot lock the cluster again: "), "{note}");
}

#[tokio::test(start_paused = true)]
async fn with_late_reads_only_a_long_wait_opens_the_lock() {
    for (work, opens) in [(Work::Down, false), (Work::Command, true)] {
        let bench = calm("consistency.lag = '45s'").await;
        assert_done(bench.request_as(COLLEAGUE, bench.change_for(work, BUSY)).await.as_ref());
        let has_opened = bench.mutations().iter().any(|it| it.contains("dropscale-series:"));
        assert_eq!(has_opened, opens, "{work:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn with_late_reads_a_reboot_closes_its_lock_once_at_most() {
    let bench = calm("consistency.lag = '45s'").await;
    assert_done(bench.request_as(COLLEAGUE, bench.change_for(Work::Reboot, BUSY)).await.as_ref());

    let requests = bench.mutations();
    let locks =
        requests.iter().filter_map(|it| it.strip_prefix("POST /v2/tags/dropscale:claim:web:"));
    let nonces: Vec<&str> = locks.filter_map(|fields| fields.split(':').nth(1)).collect();
    assert!(nonces.iter().filter(|nonce| **nonce != nonces[0]).count() <= 1, "{nonces:?}");
}

#[tokio::test(start_paused = true)]
async fn a_short_step_poll_leaves_requests_during_the_health_check() {
    let mut bench = calm("load_balancer.healthy_after = '2m'").await;
    Arc::make_mut(&mut bench.spec).timing.step_poll = Duration::from_millis(100);
    let count = async {
        bench.time_until(|bench| bench.gets_requests(BUSY)).await;
        let before = bench.calls();
        sleep(MINUTE).await;
        bench.calls() - before
    };
    let (first, requests) = bench.beside((Work::Reboot, BUSY), SECOND * 20, count).await;
    assert_done(first.as_ref());
    assert!(requests <= 80, "{requests}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn behind_a_closed_lock_a_detach_waits_for_half_an_hour() {
    for (minutes, is_done) in [(3, true), (32, false)] {
        let bench = calm("").await;
        let detach = timeout(MINUTE * 31, bench.detach_by_command());
        let ((), outcome) = tokio::join!(bench.keep_closed_lock(MINUTE * minutes), detach);
        assert_eq!(outcome.unwrap().is_some_and(|it| it.is_done()), is_done);
        assert_eq!(bench.is_suspect_out(), is_done);
        bench.assert_no_work_is_left(&format!("{minutes} minutes"));
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiting_detach_leaves_the_namesake_of_its_deleted_droplet_alone() {
    let bench = calm("").await;
    let swap = async {
        sleep(MINUTE).await;
        bench.by_hand("web001", dropscale::simulator::World::delete_droplet).unwrap();
        bench.make_clone("web001", &[]);
    };
    let detach = timeout(MINUTE * 2, bench.detach_by_command());
    let ((), (), outcome) = tokio::join!(bench.keep_closed_lock(MINUTE * 5), swap, detach);
    assert_refused(outcome.unwrap().as_ref());
    assert_eq!(bench.tags_starting_with("dropscale-detached"), 0);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_detach_checks_the_minimum_again() {
    let mut bench = calm("").await;
    bench.configure().min = 3;
    let fail = async {
        sleep(MINUTE).await;
        bench.by_hand(BUSY, |world, id| world.set_unhealthy(id, true));
    };
    let ((), (), outcome) =
        tokio::join!(bench.keep_closed_lock(MINUTE * 8), fail, bench.detach_by_command());
    assert_refused(outcome.as_ref());
    assert!(!bench.is_suspect_out());
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_that_waits_behind_an_open_lock_holds_up_no_growth() {
    for is_releasing in [false, true] {
        let bench = calm("").await;
        if is_releasing {
            bench.world.with(|world| world.add_built_image("new", Flaw::None));
            bench.start("new").await;
        }
        let rush = async {
            let _service = bench.control_loop(SERVICE, true);
            bench.set_cpu(4, 80.0);
            for _ in 0..16 {
                let until = bench.clock.now().as_second() + 45;
                bench.tag_base(&format!("dropscale-waiting:web:{until}:rollback:aa:laptop"));
                sleep(SECOND * 30).await;
            }
            bench.creates()
        };
        let (command, created) = bench.beside((Work::Command, BUSY), MINUTE, rush).await;
        assert_done(command.as_ref());
        assert!(created > 0, "during a release: {is_releasing}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_reboot_leaves_out_a_clone_whose_detach_was_interrupted() {
    let bench = calm("").await;
    let protect = async {
        for tag in [dropscale::cluster::DETACHED_TAG, dropscale::cluster::PROTECT_TAG] {
            let add = |world: &mut dropscale::simulator::World, id| {
                world.create_tag(tag).and_then(|()| world.tag_droplet(tag, id))
            };
            bench.by_hand(BUSY, add).unwrap();
        }
    };
    bench.beside((Work::Reboot, BUSY), SECOND * 20, protect).await;
    assert!(!bench.gets_requests(BUSY));
    assert_eq!(bench.tags_starting_with("dropscale-r"), 0);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_attach_that_waits_behind_an_open_lock_holds_up_no_growth() {
    let bench = calm("").await;
    assert_done(bench.detach_by_command().await.as_ref());
    let laptop = bench.control_loop(PERSON, false);
    let rush = async {
        send(&laptop, Change::Attach(bench.suspect())).await;
        let _service = bench.control_loop(SERVICE, true);
        bench.set_cpu(2, 80.0);
        sleep(MINUTE * 8).await;
        assert!(bench.creates() > 0 && bench.is_suspect_out());
    };
    assert_done(bench.beside((Work::Command, BUSY), MINUTE, rush).await.0.as_ref());
    bench.time_until(|bench| !bench.is_suspect_out()).await;
}

#[tokio::test(start_paused = true)]
async fn a_failed_command_is_reported_although_the_lock_cannot_be_closed() {
    for is_interrupted in [true, false] {
        let bench = calm("").await;
        let task = RollingTask {
            droplets: vec![bench.id_named(BUSY)],
            run: Arc::new(|_| sleep(MINUTE).map(|()| false).boxed()),
        };
        let cloud = bench.cloud(COLLEAGUE);
        let scaler = bench.scaler(&cloud);
        let operation = by_hand(Change::Roll(task));
        let command = scaler.operate(bench.observer(&cloud), operation, Arc::new(|_| {}));
        let disturbance = async {
            sleep(SECOND * 90).await;
            if !is_interrupted {
                return bench.fail_writes_of_locks();
            }
            bench.keep_closed_lock(MINUTE).await;
            bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
            scaler.stop();
        };
        let (end, ()) = tokio::join!(command, disturbance);

        let text = end.outcome.unwrap().text().plain();
        let failure = if is_interrupted { "command had failed" } else { "command has failed" };
        assert!(text.contains(failure) && text.contains(BUSY), "{text}");
        assert!(!bench.gets_requests(BUSY));
    }
}

#[tokio::test(start_paused = true)]
async fn a_recovery_attaches_a_droplet_that_a_late_load_balancer_still_lists() {
    let bench = calm("consistency = { lag = '45s', late_reads = 'load_balancers' }").await;
    bench.by_hand(BUSY, |world, id| {
        world.create_tag("dropscale-rolling").unwrap();
        world.tag_droplet("dropscale-rolling", id).unwrap();
        world.detach_by_hand(id);
    });

    assert_done(bench.request_as(PERSON, Change::Recover).await.as_ref());
    assert!(bench.gets_requests(BUSY));
    bench.assert_no_work_is_left("after the recovery");
}
