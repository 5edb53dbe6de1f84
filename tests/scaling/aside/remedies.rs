//! A remedy never costs a rush its droplets, and a rollback waits for no release.

use std::future::pending;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::{Clock, RebootMethod};
use dropscale::cluster::{Lock, Metric, Nonce};
use dropscale::control::scaling::{Change, Outcome, Selection};
use dropscale::control::worker::{
    ClusterSetup, Command, ConfirmedReplacement, EventKind, Handle, Setup, start,
};
use dropscale::hook::{CloneCall, HookCall, HookEnd, HookError, Hooks, Processes, SharedSettings};
use dropscale::journal::{self, Author, JournalWriter};
use dropscale::scaling::{Deployment, PlanOptions};
use dropscale::simulator::{ApiError, ApiFault, Flaw, LastingFault, SharedWorld, World};
use dropscale::worker::ReleaseError;
use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::{sleep, timeout};

use super::{
    BY_ID, BY_TAG, Disturbance, PERSON, SECOND, SERVICE, SUSPECT, WHILE_CHECKED, WHILE_CREATED,
    Way, assert_done, rush, send, state,
};
use crate::release::driver::{MINUTE, OLD};
use crate::release::faults::watch;
use crate::sample::{pairs, sample, small_or_full};
use crate::scaling::bench::Bench;
use crate::scaling::faults::faults;
use crate::scaling::reboot::room::busy_cluster;

const WAYS: [Way; 3] = [Way::Command, Way::KeyElsewhere, Way::KeyInSameProcess];
const NEW: &str = "new";

/// A `clone.check` that notes for each run whether its droplet was behind the load balancer.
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
        self.runs.lock().unwrap().push(is_attached);
        async { Ok(String::new()).into() }.boxed()
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_addition_checks_a_clone_only_before_it_gets_requests() {
    for (balancer, moment) in pairs([BY_ID, BY_TAG], [WHILE_CREATED, MINUTE * 3]) {
        let mut bench = rush(balancer).await;
        Arc::make_mut(&mut bench.spec).clone.check = vec!["check".to_owned()];
        let runs = Arc::default();
        bench.hooks = Some(Arc::new(Check { world: bench.world.clone(), runs: Arc::clone(&runs) }));

        timeout(moment, bench.up()).await.unwrap_err();
        sleep(MINUTE * 6).await;
        assert_done(bench.run(dropscale::scaling::Change::Recover).await.outcome.as_ref());
        assert_eq!(*runs.lock().unwrap(), [false], "{balancer} after {moment:?}");
    }
}

#[tokio::test(start_paused = true)]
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
async fn an_interrupted_up_is_finished_before_a_take_out() {
    // The slow creation outlasts the operation, which hands its clone over.
    for (creation, runs_for) in [("2m", MINUTE), ("7m", MINUTE * 6)] {
        let bench = busy_cluster(3, 80.0, &format!("boot.time = '{creation}'")).await;
        let mut controller = bench.controller_of(PERSON);
        timeout(runs_for, Box::pin(controller.add_clones(1))).await.unwrap_err();
        sleep(MINUTE * 6).await;

        assert_done(bench.detach_by_command().await.as_ref());
        let clone = bench.clones().pop().unwrap();
        assert!(clone.attached && clone.tags == ["web"], "{creation}: {clone:?}");
    }
}

#[derive(Debug, Clone, Copy)]
enum Remedy {
    Attach,
    PowerOn,
}

impl Bench {
    async fn by_command(&self, change: Change) -> Option<Outcome> {
        Box::pin(self.controller_of(PERSON).request(change)).await?.outcome
    }

    /// Takes the suspect out of service, and returns the change that brings it back.
    fn take_suspect_away(&self, remedy: Remedy, works: bool) -> Change {
        self.by_hand(SUSPECT, |world, id| {
            world.set_unhealthy(id, !works);
            match remedy {
                Remedy::Attach => world.detach_by_hand(id),
                Remedy::PowerOn => assert!(world.power_off(id)),
            }
        });
        match remedy {
            Remedy::Attach => Change::Attach(self.suspect()),
            Remedy::PowerOn => Change::PowerOn(self.suspect()),
        }
    }

    /// Returns how long the two new clones stay outside the load balancer after their boot.
    async fn joining_time(&self) -> Duration {
        let new_clones = |bench: &Self| bench.clones().split_off(2);
        self.time_until(|bench| new_clones(bench).iter().all(|it| it.status == "active")).await;
        self.time_until(|bench| new_clones(bench).iter().all(|it| it.attached)).await
    }
}

/// A change that was locked out tries again, so a refusal is no outcome.
fn outcome_of_remedy(handle: &Handle) -> Option<Outcome> {
    state(handle).events.iter().find_map(|event| match &event.kind {
        EventKind::OperationEnded { outcome: Outcome::Refused(_), .. } => None,
        EventKind::OperationEnded { kind, outcome, .. }
            if ["attach", "power_on"].contains(&kind.key) =>
        {
            Some(outcome.clone())
        }
        _ => None,
    })
}

#[tokio::test(start_paused = true)]
async fn new_clones_join_while_a_remedy_waits_for_the_health_check() {
    let days: Vec<_> = pairs([Remedy::Attach, Remedy::PowerOn], [false, true]).collect();
    for (way, (remedy, works)) in sample(5, pairs(WAYS, days)) {
        let context = format!("{way:?}, {remedy:?}, works: {works}");
        let bench = rush(BY_ID).await;
        bench.by_hand(SUSPECT, |world, id| world.set_unhealthy(id, !works));
        sleep(MINUTE * 10).await;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        bench.addition_has_run_for(WHILE_CREATED).await;
        let change = bench.take_suspect_away(remedy, works);

        let ask = async {
            let handle = match way {
                Way::Command => return bench.by_command(change).await,
                Way::KeyElsewhere => &laptop,
                Way::KeyInSameProcess => &service,
            };
            send(handle, change).await;
            bench.time_until(|_| outcome_of_remedy(handle).is_some()).await;
            outcome_of_remedy(handle)
        };
        let (outcome, time) = tokio::join!(ask, bench.joining_time());
        assert!(time <= MINUTE, "{context}: {time:?}");
        assert_eq!(outcome.as_ref().map(Outcome::is_done), Some(works), "{context}: {outcome:?}");

        sleep(MINUTE * 6).await;
        bench.assert_addition_is_finished(&context);
        for handle in [&service, &laptop] {
            assert!(!handle.state.borrow().clusters[0].is_operating(), "{context}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_boots_later_does_not_wait_for_the_health_check_of_the_first() {
    let bench = rush(BY_ID).await;
    bench.world.with(|world| world.start_lasting_fault(LastingFault::OneCreationHangs));
    let _service = bench.control_loop(SERVICE, true);
    bench.addition_has_run_for(WHILE_CREATED).await;
    assert_done(bench.detach_by_command().await.as_ref());

    bench.time_until(|bench| bench.clones()[2..].iter().any(|clone| clone.attached)).await;
    bench.world.with(World::end_lasting_faults);
    let time = bench.joining_time().await;
    assert!(time <= MINUTE, "{time:?}");

    sleep(MINUTE * 10).await;
    bench.assert_addition_is_finished("after both recoveries");
}

#[tokio::test(start_paused = true)]
async fn a_result_from_before_a_short_absence_ends_no_remedy() {
    for (remedy, works) in pairs([Remedy::Attach, Remedy::PowerOn], [false, true]) {
        let bench = rush(BY_ID).await;
        let change = bench.take_suspect_away(remedy, works);
        sleep(SECOND * 10).await;
        let outcome = bench.by_command(change).await.unwrap();
        assert_eq!(outcome.is_done(), works, "{remedy:?}: {outcome:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_remedy_only_keeps_the_lock_if_its_hold_cannot_be_written() {
    for (remedy, is_hold_refused) in pairs([Remedy::Attach, Remedy::PowerOn], [false, true]) {
        let bench = rush(BY_ID).await;
        let change = bench.take_suspect_away(remedy, false);
        sleep(MINUTE * 10).await;
        bench.world.with(|world| {
            world.inject(move |call| {
                if is_hold_refused && call.path.contains("dropscale-series:") {
                    return ApiFault::Error(ApiError::new(422, "no"));
                }
                ApiFault::None
            });
        });

        let start = async {
            sleep(MINUTE * 2).await;
            let tags =
                ["dropscale:claim:", "dropscale-series:"].map(|it| bench.tags_starting_with(it));
            assert_eq!(tags, if is_hold_refused { [1, 0] } else { [0, 1] }, "{remedy:?}");
            bench.by_hand(SUSPECT, |world, id| world.set_unhealthy(id, false));
        };
        assert_done(tokio::join!(bench.by_command(change), start).0.as_ref());
    }
}

#[tokio::test(start_paused = true)]
async fn a_rush_that_begins_during_the_wait_of_a_remedy_gets_its_clones() {
    for (way, remedy) in sample(3, pairs(WAYS, [Remedy::Attach, Remedy::PowerOn])) {
        let context = format!("{way:?}, {remedy:?}");
        let bench = rush(BY_ID).await;
        bench.set_cpu(2, 45.0);
        let change = bench.take_suspect_away(remedy, false);
        sleep(MINUTE * 20).await;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        sleep(SECOND * 30).await;
        let count = bench.count();

        let ask = async {
            let handle = match way {
                Way::Command => return bench.by_command(change).await,
                Way::KeyElsewhere => &laptop,
                Way::KeyInSameProcess => &service,
            };
            send(handle, change).await;
            bench.time_until(|_| outcome_of_remedy(handle).is_some()).await;
            outcome_of_remedy(handle)
        };
        let growth = async {
            bench.set_cpu(3, 80.0);
            bench.time_until(|bench| bench.count() > count).await;
            bench.tags_starting_with("dropscale-series:")
        };
        let (outcome, holds) = tokio::join!(ask, growth);
        assert!(holds > 0, "{context}: the addition began after the wait");
        assert!(matches!(outcome, Some(Outcome::Failed(_))), "{context}: {outcome:?}");
        assert_eq!(bench.tags_starting_with("dropscale-series:"), 0, "{context}");
    }
}

/// A clone could leave for its health, a low load, a lowered maximum or a `down` without a name.
#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn on_random_days_no_clone_is_removed_while_a_remedy_waits_for_it() {
    let mut waits = 0;
    for seed in 0..24 {
        let mut rng = fastrand::Rng::with_seed(seed);
        let remedy = if rng.bool() { Remedy::Attach } else { Remedy::PowerOn };
        let mut bench = rush(BY_ID).await;
        if rng.bool() {
            bench.configure().replace_unhealthy_after = Some(MINUTE * rng.u32(1..4));
        }
        bench.set_cpu(2, f64::from(rng.u32(5..90)));
        let change = bench.take_suspect_away(remedy, false);
        sleep(MINUTE * 20).await;
        // A later clone may be undone before it has served, if the maximum falls.
        let mut clones: Vec<u64> =
            bench.world.with(|world| world.droplets().map(|it| it.id).collect());
        let service = bench.control_loop(SERVICE, true);
        sleep(SECOND * rng.u32(5..120)).await;
        clones.retain(|id| bench.world.with(|world| world.droplet(*id).is_ok()));

        let is_stricter_on = rng.bool();
        let lowering_delay = SECOND * rng.u32(30..200);
        let lower_maximum = async {
            sleep(lowering_delay).await;
            let mut policy = bench.policy.as_ref().clone();
            policy.max = 2;
            let cluster = ClusterSetup {
                spec: bench.spec.clone(),
                policy: Arc::new(policy),
                auto: is_stricter_on,
            };
            let setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(fastrand::u64(..))));
            let _stricter =
                start(bench.cloud(12), Arc::new(Processes), SharedSettings::none(), setup);
            let removal = bench.by_command(Change::Down(Selection::Count(1))).await;
            assert!(!removal.is_some_and(|it| it.is_done()), "seed {seed}");
            pending::<()>().await;
        };
        let outcome = tokio::select! {
            outcome = bench.by_command(change) => outcome,
            () = lower_maximum => unreachable!(),
        };

        // The remedy is refused if a removal has the lock already.
        if matches!(outcome, Some(Outcome::Refused(_))) {
            continue;
        }
        waits += 1;
        for id in clones {
            let exists = bench.world.with(|world| world.droplet(id).is_ok());
            assert!(exists, "seed {seed}, droplet {id}: {:#?}", state(&service).events);
        }
        assert!(
            matches!(&outcome, Some(Outcome::Failed(text)) if text.contains("was not healthy")),
            "seed {seed}: {outcome:?}"
        );
    }
    assert!(waits >= 20, "{waits}");
}

#[tokio::test(start_paused = true)]
async fn autoscaling_never_replaces_the_clone_that_a_remedy_waits_for() {
    for remedy in [Remedy::Attach, Remedy::PowerOn] {
        let mut bench = rush(BY_ID).await;
        bench.configure().replace_unhealthy_after = Some(MINUTE);
        bench.set_cpu(2, 45.0);
        let change = bench.take_suspect_away(remedy, false);
        sleep(MINUTE * 20).await;
        let _service = bench.control_loop(SERVICE, true);
        sleep(SECOND * 30).await;

        let outcome = bench.by_command(change).await;
        assert!(
            matches!(&outcome, Some(Outcome::Failed(text)) if text.contains("was not healthy")),
            "{remedy:?}: {outcome:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_droplet_that_is_taken_out_during_the_wait_without_the_lock_is_no_success() {
    let bench = rush(BY_ID).await;
    let change = bench.take_suspect_away(Remedy::Attach, false);
    sleep(MINUTE * 10).await;

    let colleague = async {
        sleep(MINUTE).await;
        assert_done(bench.detach_by_command().await.as_ref());
    };
    let (outcome, ()) = tokio::join!(bench.by_command(change), colleague);
    assert!(
        matches!(&outcome, Some(Outcome::Failed(text)) if text.contains("taken out")),
        "{outcome:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_late_good_result_does_not_hide_that_the_droplet_was_taken_out_again() {
    let bench = rush("load_balancer.reports.health_lag = '5m'").await;
    let change = bench.take_suspect_away(Remedy::Attach, true);
    let colleague = async {
        sleep(MINUTE * 4).await;
        bench.by_hand(SUSPECT, World::detach_by_hand);
    };
    let (outcome, ()) = tokio::join!(bench.by_command(change), colleague);
    assert!(
        matches!(&outcome, Some(Outcome::Failed(text)) if text.contains("taken out")),
        "{outcome:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn no_hold_is_left_after_its_renewal_has_failed() {
    let bench = rush(BY_ID).await;
    bench.take_suspect_away(Remedy::Attach, false);
    bench.by_hand("web002", World::detach_by_hand);
    let deletion = async {
        sleep(SECOND * 20).await;
        bench.by_hand("web002", World::delete_by_hand);
    };
    let (outcome, ()) = tokio::join!(bench.by_command(Change::AttachAll), deletion);
    assert!(matches!(outcome, Some(Outcome::Failed(_))), "{outcome:?}");
    assert_eq!(bench.holds(), 0);
}

/// Three droplets with little load, and a version to release.
async fn calm(balancer: &str) -> Bench {
    let mut bench = rush(balancer).await;
    bench.configure().max = 12;
    bench.configure().targets = [(Metric::Cpu, 50.0)].into();
    bench.configure().min = 3;
    bench.set_cpu(3, 30.0);
    bench.world.with(|world| world.add_built_image(NEW, Flaw::None));
    sleep(MINUTE * 15).await;
    bench
}

/// Like `rush`, after a release and with room. The minimum makes it exactly two more droplets.
async fn rush_after_release(balancer: &str) -> Bench {
    let mut bench = calm(balancer).await;
    bench.deploy(NEW).await.succeeds();
    bench.configure().min = 5;
    bench.set_cpu(3, 55.0);
    sleep(MINUTE * 15).await;
    bench
}

impl Bench {
    async fn release_as(&self, caller: u32, wanted: &Deployment) -> Result<(), ReleaseError> {
        let mut controller = self.controller_of(caller);
        Box::pin(controller.release(wanted, &|_| {}, Arc::new(|_| {}), pending())).await.result
    }

    async fn roll_back(&self) -> Result<(), ReleaseError> {
        self.release_as(PERSON, &self.request("--undo").await).await
    }

    async fn plan_of_rollback(&self) -> String {
        let change = dropscale::scaling::Change::Deploy(self.request("--undo").await);
        let options = PlanOptions { own: None, force: true };
        change.plan(&self.look().await, &self.spec, &self.policy, options).unwrap().text
    }

    fn is_canary_attached(&self) -> bool {
        self.clones().iter().any(|clone| clone.name == "web003" && clone.attached)
    }

    async fn canary_has_joined(&self) {
        self.time_until(Self::is_canary_attached).await;
        sleep(SECOND * 20).await;
    }

    fn wait_for_lock(&self, urgency: &str) {
        let until = self.clock.now().as_second() + 45;
        self.tag_base(&format!("dropscale-waiting:web:{until}:{urgency}:00000000000000aa:laptop"));
    }

    fn lock_holders(&self) -> Vec<Nonce> {
        self.world.with(|world| {
            let tags = world.droplets().flat_map(|droplet| &droplet.tags);
            tags.filter_map(|tag| Lock::parse("web", tag)).map(|lock| lock.nonce).collect()
        })
    }

    #[track_caller]
    fn assert_nothing_is_left(&self, context: &str) {
        for clone in self.clones() {
            let is_marked = clone.tags.iter().any(|tag| tag.starts_with("dropscale:"));
            assert!(clone.attached && !is_marked, "{context}: {clone:?}");
        }
        for start in ["dropscale-waiting:", "dropscale:claim:", "dropscale-replaces:"] {
            assert_eq!(self.tags_starting_with(start), 0, "{context}: {start}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_replaces_the_clones_of_an_addition_in_its_first_step() {
    // After a stop, the clones boot but nothing attaches them.
    let moments = [(WHILE_CREATED, false), (WHILE_CHECKED, false), (WHILE_CREATED, true)];
    for (balancer, (moment, has_stopped)) in sample(5, pairs([BY_ID, BY_TAG], moments)) {
        let context = format!("{balancer} after {moment:?}, stopped: {has_stopped}");
        let bench = rush_after_release(balancer).await;
        let service = bench.control_loop(SERVICE, true);
        bench.addition_has_run_for(moment).await;
        if has_stopped {
            service.stop(SECOND * 5).await;
            sleep(MINUTE * 3).await;
        }
        let plan = bench.plan_of_rollback().await;
        assert!(plan.contains("4 clones are replaced") && plan.contains("$60.00/mo"), "{plan}");

        let creates = bench.creates();
        let successors = bench.time_until(|bench| bench.creates() >= creates + 4);
        let (result, time) = tokio::join!(bench.roll_back(), successors);
        assert_eq!(result, Ok(()), "{context}");
        assert!(time <= MINUTE, "{context}: {time:?}");
        assert_eq!(bench.versions(), [OLD; 4], "{context}");
        assert_eq!(bench.creates(), creates + 4, "{context}");
        bench.assert_nothing_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_replaces_only_as_many_additions_as_the_maximum_allows() {
    // The two idle clones give up their places, but the two that serve only leave if the load allows it.
    for (max, clones, price) in [(12, 4, "$60.00/mo"), (6, 3, "$48.00/mo"), (5, 2, "$36.00/mo")] {
        let mut bench = rush_after_release(BY_ID).await;
        bench.configure().max = max;
        let service = bench.control_loop(SERVICE, true);
        bench.addition_has_run_for(WHILE_CREATED).await;
        service.stop(SECOND * 5).await;
        bench.configure().min = 1;

        let extremes = watch(&bench);
        let plan = bench.plan_of_rollback().await;
        assert!(plan.contains(price), "{plan}");
        assert_eq!(bench.roll_back().await, Ok(()), "{max}");
        assert!(extremes.1.load(Ordering::Relaxed) <= max);
        assert_eq!(bench.versions(), vec![OLD; clones], "{max}");
    }
}

async fn tight_rush(balancer: &str, max: usize) -> Bench {
    let mut bench = rush_after_release(balancer).await;
    bench.configure().max = max;
    bench
}

impl Bench {
    /// Returns the two clones that the service has requested. The minimum needs all other droplets.
    async fn start_addition_and_stop(&mut self) -> Vec<u64> {
        let service = self.control_loop(SERVICE, true);
        self.addition_has_run_for(WHILE_CREATED).await;
        service.stop(SECOND * 5).await;
        self.configure().min = 3;
        self.world.with(|world| world.droplets().skip(3).map(|droplet| droplet.id).collect())
    }

    /// Returns the droplets of the bad version that are behind the load balancer.
    fn bad_members(&self) -> Vec<u64> {
        let image = self.image(NEW);
        self.world.with(|world| {
            let members = &world.balancers().last().unwrap().members;
            let bad =
                world.droplets().filter(|it| it.image == image && members.contains_key(&it.id));
            bad.map(|droplet| droplet.id).collect()
        })
    }
}

#[tokio::test(start_paused = true)]
async fn idle_clones_neither_refuse_a_rollback_nor_ever_serve() {
    for (balancer, max) in sample(3, pairs([BY_ID, BY_TAG], [5, 7])) {
        let context = format!("{balancer}, {max}");
        let mut bench = tight_rush(balancer, max).await;
        let idle = bench.start_addition_and_stop().await;
        let extremes = watch(&bench);

        let onlooker = bench.time_until(|bench| {
            let bad = bench.bad_members();
            assert!(!bad.iter().any(|id| idle.contains(id)), "{context}");
            bad.is_empty()
        });
        assert_eq!(tokio::join!(bench.roll_back(), onlooker).0, Ok(()), "{context}");
        assert_eq!(bench.versions(), vec![OLD; max - 3], "{context}");
        assert!(extremes.1.load(Ordering::Relaxed) <= max, "{context}");
        assert!(extremes.0.load(Ordering::Relaxed) >= 3, "{context}");
        bench.assert_nothing_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
async fn with_little_room_the_clones_that_serve_are_replaced_as_soon_as_with_plenty() {
    let mut times = Vec::new();
    for (max, hangs) in [(12, false), (7, false), (7, true)] {
        let mut bench = tight_rush(BY_ID, max).await;
        if hangs {
            bench.world.with(|world| world.start_lasting_fault(LastingFault::OneCreationHangs));
        }
        bench.start_addition_and_stop().await;

        let onlooker = async {
            let time = bench.time_until(|bench| bench.bad_members().is_empty()).await;
            bench.world.with(World::end_lasting_faults);
            time
        };
        let (result, time) = tokio::join!(bench.roll_back(), onlooker);
        assert_eq!(result, Ok(()));
        bench.assert_nothing_is_left(&format!("{max}, {hangs}"));
        times.push(time);
    }
    // The step ends with its last successor, which starts one creation later.
    assert!(times[1..].iter().all(|time| *time <= times[0] + MINUTE * 3), "{times:?}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_rollback_beside_ten_creations_ends_and_never_has_more_than_ten_at_once() {
    // With the lower maximum, most successors need the places of the idle clones.
    for max in [16, 30] {
        let mut bench = tight_rush(BY_TAG, max).await;
        bench.world.with(|world| world.set_droplet_limit(50));
        bench.configure().min = 13;
        let service = bench.control_loop(SERVICE, true);
        bench.time_until(|bench| bench.count() == 13).await;
        sleep(WHILE_CREATED).await;
        service.stop(SECOND * 5).await;
        bench.configure().min = 3;

        let onlooker = bench.time_until(|bench| {
            let creations = bench.clones().iter().filter(|clone| clone.status == "new").count();
            assert!(creations <= 10, "{max}: {creations}");
            bench.versions().iter().all(|version| version == OLD)
        });
        assert_eq!(tokio::join!(bench.roll_back(), onlooker).0, Ok(()), "{max}");
        bench.assert_nothing_is_left(&max.to_string());
    }
}

/// The base droplet is out, and a release is about to put it back.
async fn before_return_of_base() -> Bench {
    let mut bench = calm(BY_ID).await;
    bench.configure().min = 2;
    bench.update_base("update", Flaw::None).await;
    bench
}

impl Bench {
    async fn release_update(&self) -> Result<(), ReleaseError> {
        self.release_as(SERVICE, &self.request("update --retire-base").await).await
    }

    async fn base_has_returned(&self) {
        let base = self.by_hand("web-base", |_, id| id);
        let is_back = |world: &mut World| world.balancers()[0].members.contains_key(&base);
        self.time_until(|bench| bench.world.with(is_back)).await;
        sleep(SECOND * 10).await;
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_for_a_returning_base_droplet_steps_aside_and_the_release_can_go_on() {
    let bench = before_return_of_base().await;
    let person = async {
        bench.base_has_returned().await;
        assert_eq!(bench.tags_starting_with("dropscale-returned:"), 1);
        bench.wait_for_lock("rollback");
        let time = bench.time_until(|bench| bench.lock_holders().is_empty()).await;
        assert!(time <= SECOND * 20, "{time:?}");
    };
    assert_eq!(tokio::join!(bench.release_update(), person).0, Ok(()));
    assert!(bench.look().await.members[0].serves());
}

#[tokio::test(start_paused = true)]
async fn a_clone_whose_creation_outlasts_its_successor_gets_no_second_one() {
    let bench = rush_after_release(BY_ID).await;
    bench.world.with(|world| world.start_lasting_fault(LastingFault::OneCreationHangs));
    let service = bench.control_loop(SERVICE, true);
    bench.addition_has_run_for(WHILE_CREATED).await;
    service.stop(SECOND * 5).await;

    let creates = bench.creates();
    let digitalocean = async {
        sleep(MINUTE * 15).await;
        bench.world.with(World::end_lasting_faults);
    };
    assert_eq!(tokio::join!(bench.roll_back(), digitalocean).0, Ok(()));
    assert_eq!((bench.versions(), bench.creates()), (vec![OLD.to_owned(); 4], creates + 4));
}

#[tokio::test(start_paused = true)]
async fn a_canary_is_out_within_a_minute_of_a_rollback() {
    for (way, balancer) in sample(5, pairs(WAYS, [BY_ID, BY_TAG])) {
        let context = format!("{way:?} with {balancer}");
        let bench = calm(balancer).await;
        let service = bench.control_loop(SERVICE, true);
        let laptop = bench.control_loop(PERSON, false);
        bench.start(NEW).await;
        bench.canary_has_joined().await;

        let rollback = Change::Deploy(bench.request("--undo").await);
        let ask = async {
            match way {
                Way::Command => assert_eq!(bench.roll_back().await, Ok(())),
                Way::KeyElsewhere => send(&laptop, rollback).await,
                Way::KeyInSameProcess => send(&service, rollback).await,
            }
        };
        let ((), time) = tokio::join!(ask, bench.time_until(|it| !it.is_canary_attached()));
        assert!(time <= MINUTE, "{context}: {time:?}");

        sleep(MINUTE * 5).await;
        assert_eq!((bench.versions(), bench.creates()), (vec![OLD.to_owned(); 2], 1), "{context}");
        bench.assert_nothing_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_steps_aside_only_for_a_rollback_and_goes_on_if_that_never_starts() {
    for (urgency, steps_aside) in [("now", false), ("rollback", true)] {
        let bench = calm(BY_ID).await;
        let person = async {
            bench.canary_has_joined().await;
            bench.wait_for_lock(urgency);
            sleep(SECOND * 20).await;
            for _ in 0..20 {
                assert_eq!(bench.lock_holders().is_empty(), steps_aside, "{urgency}");
                sleep(SECOND).await;
            }
        };
        tokio::join!(bench.deploy(NEW), person).0.succeeds();
        assert_eq!((bench.versions(), bench.creates()), (vec![NEW.to_owned(); 2], 2));
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_does_not_step_aside_for_another_one() {
    let mut bench = rush_after_release(BY_ID).await;
    bench.configure().min = 3;
    let colleague = async {
        bench.time_until(|bench| bench.count() == 5).await;
        let holders = bench.lock_holders();
        for _ in 0..6 {
            bench.wait_for_lock("rollback");
            sleep(SECOND * 30).await;
            assert_eq!(bench.lock_holders().first(), holders.first());
        }
    };
    assert_eq!(tokio::join!(bench.roll_back(), colleague).0, Ok(()));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_take_out_is_asked_about_again_only_if_the_others_would_have_a_harder_time() {
    let cases = [(45.0, 80.0, true), (45.0, 48.0, false), (80.0, 45.0, false)];
    for (percent, later_percent, asks_again) in sample(3, cases) {
        let bench = rush(BY_ID).await;
        bench.set_cpu(3, percent);
        sleep(MINUTE * 10).await;
        let lock = || bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
        lock();
        let laptop = bench.control_loop(PERSON, false);
        sleep(SECOND * 20).await;
        send(&laptop, Change::Detach(bench.suspect())).await;
        sleep(SECOND).await;

        bench.set_cpu(3, later_percent);
        sleep(MINUTE * 4).await;
        lock();
        sleep(MINUTE * 7).await;

        let events = state(&laptop).events;
        let has_asked = events.iter().any(|it| it.kind.text().contains("confirmed again"));
        assert_eq!((has_asked, bench.is_suspect_out()), (asks_again, !asks_again), "{events:#?}");
    }
}

#[tokio::test(start_paused = true)]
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
        let has_asked = events.iter().any(|it| it.kind.text().contains("confirmed again"));
        let is_left = bench.world.with(|world| world.droplets().any(|it| it.id == old.0));
        assert_eq!((has_asked, is_left), (had_room, had_room), "{events:#?}");
    }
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
        let folder = tempfile::tempdir().unwrap();
        let writer = Arc::new(JournalWriter::new(folder.path(), Author::default()));
        let cluster =
            ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto: false };
        let mut setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(fastrand::u64(..))));
        setup.journal_writer = Some(Arc::clone(&writer));
        let laptop = start(bench.cloud(PERSON), Arc::new(Processes), SharedSettings::none(), setup);

        sleep(SECOND * 20).await;
        send(&laptop, Change::Detach(bench.suspect())).await;
        sleep(SECOND * 20).await;
        if is_withdrawn {
            laptop.commands.send(Command::Withdraw { cluster: 0 }).await.unwrap();
            sleep(SECOND).await;
        }
        laptop.stop(SECOND * 5).await;

        let text = format!(
            "{} cancelled before it started: {why}",
            Change::Detach(bench.suspect()).kind().name
        );
        assert_eq!(only_end(&writer), ["detach", SUSPECT, &text].map(|it| Some(it.to_owned())));
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_that_is_cancelled_during_its_snapshot_is_in_the_history() {
    for (is_superseded, why) in
        [(false, "dropscale exited"), (true, "another change took its place")]
    {
        let bench = calm(&format!("{BY_ID}\nsnapshot.time = '10m'")).await;
        let folder = tempfile::tempdir().unwrap();
        let writer = Arc::new(JournalWriter::new(folder.path(), Author::default()));
        let cluster =
            ClusterSetup { spec: bench.spec.clone(), policy: bench.policy.clone(), auto: false };
        let mut setup = Setup::new(vec![cluster], Arc::new(|| Nonce::new(fastrand::u64(..))));
        setup.journal_writer = Some(Arc::clone(&writer));
        let laptop = start(bench.cloud(PERSON), Arc::new(Processes), SharedSettings::none(), setup);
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
async fn a_command_that_is_stopped_while_it_waits_is_in_the_history() {
    let bench = calm(BY_ID).await;
    bench.start(NEW).await;
    bench.tag_base(&Lock::new(bench.clock.now(), Nonce::new(7)).tag("web"));
    let folder = tempfile::tempdir().unwrap();
    let writer = Arc::new(JournalWriter::new(folder.path(), Author::default()));

    let mut controller = bench.controller_of(PERSON).with_journal(Some(Arc::clone(&writer)));
    let rollback = bench.request("--undo").await;
    let end = Box::pin(controller.release(&rollback, &|_| {}, Arc::new(|_| {}), sleep(MINUTE)));
    assert_eq!(end.await.result, Err(ReleaseError::Stopped));

    let [kind, _, text] = only_end(&writer);
    assert_eq!(kind.as_deref(), Some("deploy"));
    assert!(text.unwrap().starts_with("Rollback cancelled"));
    assert_eq!(bench.tags_starting_with("dropscale-waiting:"), 0);
}

/// The ways of stepping aside that the matrices interrupt.
#[derive(Debug, Clone, Copy)]
enum Day {
    WaitWithoutLock(Remedy),
    RollbackInRush,
    RollbackOfCanary,
    /// One successor has room, and two wait for the places of idle clones.
    RollbackWithLittleRoom,
    RollbackOfReturningBase,
}

async fn disturb(disturbance: Disturbance, day: Day) -> bool {
    let context = format!("{disturbance:?}, {day:?}");
    let bench = match day {
        Day::RollbackWithLittleRoom => tight_rush(BY_TAG, 6).await,
        Day::RollbackOfReturningBase => before_return_of_base().await,
        Day::WaitWithoutLock(_) => rush(BY_ID).await,
        Day::RollbackInRush => rush_after_release(BY_ID).await,
        Day::RollbackOfCanary => calm(BY_TAG).await,
    };
    let extremes = watch(&bench);

    let service = async {
        match day {
            Day::RollbackOfCanary => {
                drop(bench.release_as(SERVICE, &bench.request(NEW).await).await);
            }
            Day::RollbackOfReturningBase => drop(bench.release_update().await),
            _ => bench.one_round_of_autoscaling().await,
        }
    };
    let moment = async {
        match day {
            Day::RollbackOfCanary => bench.canary_has_joined().await,
            Day::RollbackOfReturningBase => bench.base_has_returned().await,
            _ => bench.addition_has_run_for(WHILE_CREATED).await,
        }
    };
    let person = async {
        match day {
            Day::WaitWithoutLock(remedy) => {
                drop(bench.by_command(bench.take_suspect_away(remedy, true)).await);
            }
            _ => drop(bench.roll_back().await),
        }
    };
    let window = match day {
        // That lasts until the idle clones are deleted, and their successors requested.
        Day::RollbackWithLittleRoom if disturbance.side == PERSON => SECOND * 150,
        // That lasts until the droplet is healthy.
        Day::WaitWithoutLock(_) if disturbance.side == PERSON => MINUTE * 5,
        _ => SECOND * 45,
    };
    let has_hit = Box::pin(disturbance.run(&bench, window, service, moment, person)).await;

    let _next = bench.control_loop(SERVICE + 2, true);
    let is_settled = |bench: &Bench| {
        let starts = ["claim", "pending", "adding", "draining", "deploying", "releasing"];
        starts.iter().all(|start| bench.tags_starting_with(&format!("dropscale:{start}")) == 0)
    };
    for _ in 0..3 {
        sleep(MINUTE * 4).await;
        bench.time_until(is_settled).await;
    }

    assert!(extremes.1.load(Ordering::Relaxed) <= bench.policy.max, "{context}");
    if let Day::WaitWithoutLock(_) = day {
        bench.assert_two_new_clones_serve(&context);
        return has_hit;
    }
    assert!(extremes.0.load(Ordering::Relaxed) >= bench.policy.min.min(3), "{context}");
    bench.assert_nothing_is_left(&context);
    let mut versions = bench.versions();
    let needed = if let Day::RollbackInRush | Day::RollbackWithLittleRoom = day { 4 } else { 2 };
    assert!(versions.len() >= needed, "{context}: {versions:?}");
    versions.dedup();
    // Nothing that goes wrong for the service keeps the person from rolling back.
    let may_be_new = disturbance.side == PERSON && (versions == [NEW] || versions == ["update"]);
    assert!(versions == [OLD] || may_be_new, "{context}: {versions:?}");
    has_hit
}

async fn disturb_each_request(faults: Vec<ApiFault>, is_killed: bool) {
    let days = [
        Day::WaitWithoutLock(Remedy::Attach),
        Day::WaitWithoutLock(Remedy::PowerOn),
        Day::RollbackInRush,
        Day::RollbackOfCanary,
        Day::RollbackWithLittleRoom,
        Day::RollbackOfReturningBase,
    ];
    // The faults take turns, because each run lasts for half an hour.
    for (index, (side, day)) in pairs([SERVICE, PERSON], days).enumerate() {
        let step = small_or_full(29, 1);
        for number in (1 + index * 5 % step..).step_by(step) {
            let fault = faults[(index + number) % faults.len()].clone();
            if !Box::pin(disturb(Disturbance { side, number, fault, is_killed }, day)).await {
                break;
            }
        }
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_left_when_a_request_of_a_remedy_fails() {
    disturb_each_request(faults(), false).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn nothing_is_left_when_either_side_of_a_remedy_is_killed() {
    disturb_each_request(vec![ApiFault::ConnectionLost, ApiFault::ResponseLost], true).await;
}
