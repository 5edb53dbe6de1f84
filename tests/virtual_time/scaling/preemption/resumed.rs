//! What happens to an addition that was interrupted.

use std::future::pending;
use std::sync::{Arc, Mutex};

use dropscale::cloud::RebootMethod;
use dropscale::cluster::{DropletId, Metric};
use dropscale::io::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks};
use dropscale::scaling::Change;
use dropscale::simulator::SharedWorld;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use super::{
    BY_ID, BY_TAG, PERSON, SECOND, SERVICE, WHILE_CHECKED, WHILE_CREATED, assert_done, rush, send,
};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;
use crate::scaling::reboot::room::busy_cluster;
use crate::support::actors::queue_workers::local;
use crate::support::driving::Drive;
use crate::support::sample::pairs;

/// A `clone.check` that notes for each run on the new clone whether that was behind the load balancer.
#[derive(Debug)]
struct Check {
    world: SharedWorld,
    runs: Arc<Mutex<Vec<bool>>>,
}

impl Hooks for Check {
    fn run(&self, _: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        async { Ok(String::new()) }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        let id = call.droplet.id.0;
        let is_attached =
            self.world.with(|world| world.balancers().last().unwrap().members.contains_key(&id));
        if call.droplet.pending().is_some() {
            self.runs.lock().unwrap().push(is_attached);
        }
        async { Ok(String::new()).into() }.boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_addition_checks_a_clone_only_before_it_gets_requests() {
    for (balancer, moment) in pairs([BY_ID, BY_TAG], [WHILE_CREATED, MINUTE * 3]) {
        let mut bench = rush(balancer).await;
        Arc::make_mut(&mut bench.spec).clone.check = Some(local("check"));
        let runs = Arc::default();
        bench.hooks = Some(Arc::new(Check { world: bench.world.clone(), runs: Arc::clone(&runs) }));

        timeout(moment, bench.up()).await.unwrap_err();
        sleep(MINUTE * 6).await;
        assert_done(bench.run(dropscale::scaling::Change::Recover).await.outcome.as_ref());
        assert_eq!(*runs.lock().unwrap(), [false], "{balancer} after {moment:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn only_an_urgent_change_goes_before_an_interrupted_addition() {
    for is_urgent in [true, false] {
        let bench = rush(BY_ID).await;
        let service = bench.control_loop(SERVICE, true);
        bench.addition_has_run_for(WHILE_CHECKED).await;
        service.stop(SECOND * 5).await;

        let change = if is_urgent {
            Change::Detach(bench.suspect())
        } else {
            Change::Reboot(bench.suspect(), RebootMethod::Graceful)
        };
        let out = async {
            let time = bench.time_until(Bench::is_suspect_out).await;
            (time, bench.tags_starting_with("dropscale:pending:"))
        };
        let (outcome, (time, unfinished)) = tokio::join!(bench.by_command(change), out);
        assert_done(outcome.as_ref());
        assert_eq!((time <= SECOND * 20, unfinished > 0), (is_urgent, is_urgent), "{time:?}");

        let _service = bench.control_loop(SERVICE, true);
        sleep(MINUTE * 10).await;
        bench.assert_addition_is_finished("after the restart");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_interrupted_up_is_finished_after_a_detach() {
    // The slow creation outlasts the operation, which hands its clone over.
    let interruptions = [("2m", MINUTE), ("7m", MINUTE * 6)];
    for ((creation, runs_for), is_key) in pairs(interruptions, [false, true]) {
        let bench = busy_cluster(3, 80.0, &format!("boot.time = '{creation}'")).await;
        let mut controller = bench.controller_of(PERSON);
        timeout(runs_for, Box::pin(controller.add_clones(1))).await.unwrap_err();
        sleep(MINUTE * 6).await;

        let person = async {
            if !is_key {
                return assert_done(bench.detach_by_command().await.as_ref());
            }
            let laptop = bench.control_loop(PERSON, false);
            sleep(SECOND * 2).await;
            send(&laptop, Change::Detach(bench.suspect())).await;
            sleep(MINUTE * 6).await;
        };
        let ((), time) = tokio::join!(person, bench.time_until(Bench::is_suspect_out));

        let context = format!("{creation}, key: {is_key}");
        assert!(time <= SECOND * 20, "{context}: {time:?}");
        let clone = bench.clones().pop().unwrap();
        assert!(clone.attached && clone.tags == ["web"], "{context}: {clone:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn the_up_that_a_detach_resumes_steps_aside_for_the_next_one() {
    let bench = busy_cluster(4, 40.0, BY_ID).await;
    timeout(SECOND * 20, Box::pin(bench.controller_of(PERSON).add_clones(1))).await.unwrap_err();
    sleep(MINUTE * 6).await;

    let second = async {
        sleep(SECOND * 40).await;
        let id = bench.by_hand("web002", |_, id| DropletId(id));
        let out = bench.time_until(|bench| !bench.clones()[1].attached);
        tokio::join!(bench.by_command(Change::Detach(id)), out).1
    };
    let (first, time) = tokio::join!(bench.detach_by_command(), second);

    assert_done(first.as_ref());
    assert!(time <= SECOND * 30, "{time:?}");
    assert!(bench.clones().pop().unwrap().attached);
}

#[tokio::test(start_paused = true)]
async fn a_single_round_attaches_the_earlier_clone_for_which_it_has_stepped_aside() {
    let mut bench = busy_cluster(3, 80.0, "boot.time = '9m'").await;
    timeout(MINUTE * 6, Box::pin(bench.controller_of(PERSON).add_clones(1))).await.unwrap_err();
    let earlier = bench.clones().pop().unwrap().name;
    sleep(MINUTE).await;

    bench.configure().targets = [(Metric::Cpu, 50.0)].into();
    bench.configure().max = 5;
    bench.configure().scaling_interval = SECOND * 10;
    let is_attached =
        |bench: &Bench| bench.clones().iter().any(|it| it.name == earlier && it.attached);
    let mut timer = bench.controller_of(SERVICE);
    let evaluation = timer.evaluate().await.unwrap();
    let round = Box::pin(timer.act(&evaluation, Arc::new(|_| {}), pending()));
    let (addition, time) = tokio::join!(round, bench.time_until(is_attached));

    assert_eq!(bench.creates(), 2);
    assert!(time <= MINUTE * 4, "{time:?}");
    // The round leaves its own clone to the next one, because that creation is slow.
    assert_eq!(bench.clones().pop().unwrap().status, "new");
    let outcome = addition.unwrap().outcome.unwrap();
    assert!(outcome.text().plain().contains(&earlier), "{outcome:?}");
}
