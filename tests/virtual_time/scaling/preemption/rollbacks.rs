//! A rollback waits for no addition, no release and no series.

use std::future::pending;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use dropscale::cloud::Clock;
use dropscale::cluster::{Lock, Metric, Nonce, ToAdvice};
use dropscale::scaling::Change;
use dropscale::scaling::{Deployment, PlanOptions, RollingTask};
use dropscale::simulator::{Flaw, LastingFault, World};
use dropscale::worker::ReleaseError;
use futures::FutureExt;
use tokio::time::sleep;

use super::{
    BY_ID, BY_TAG, PERSON, SECOND, SERVICE, WAYS, WHILE_CHECKED, WHILE_CREATED, Way, rush, send,
};
use crate::deploy::driver::{MINUTE, OLD};
use crate::deploy::faults::watch;
use crate::scaling::bench::Bench;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

pub(super) const NEW: &str = "new";

/// Three droplets with little load, and a version to release.
pub(super) async fn calm(balancer: &str) -> Bench {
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
pub(super) async fn rush_after_release(balancer: &str) -> Bench {
    let mut bench = calm(balancer).await;
    bench.deploy(NEW).await.succeeds();
    bench.configure().min = 5;
    bench.set_cpu(3, 55.0);
    sleep(MINUTE * 15).await;
    bench
}

impl Bench {
    pub(super) async fn release_as(
        &self,
        caller: u32,
        wanted: &Deployment,
    ) -> Result<(), ReleaseError> {
        let mut controller = self.controller_of(caller);
        Box::pin(controller.deploy(wanted, &|_| {}, Arc::new(|_| {}), pending())).await.result
    }

    pub(super) async fn roll_back(&self) -> Result<(), ReleaseError> {
        self.release_as(PERSON, &self.request("--undo").await).await
    }

    async fn plan_of_rollback(&self) -> String {
        let change = dropscale::scaling::Change::Deploy(self.request("--undo").await);
        let options = PlanOptions { own: None, force: true };
        change
            .plan(&self.look().await, &self.spec, &self.policy, options)
            .unwrap()
            .text
            .to_advice()
            .plain()
    }

    fn is_canary_attached(&self) -> bool {
        self.clones().iter().any(|clone| clone.name == "web003" && clone.attached)
    }

    pub(super) async fn canary_has_joined(&self) {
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
    pub(super) fn assert_nothing_is_left(&self, context: &str) {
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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

pub(super) async fn tight_rush(balancer: &str, max: usize) -> Bench {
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
#[ignore = "slow: .ci/run runs it"]
async fn idle_clones_neither_refuse_a_rollback_nor_ever_serve() {
    for (balancer, max) in sample(3, pairs([BY_ID, BY_TAG], [5, 7])) {
        let context = format!("{balancer}, {max}");
        let mut bench = tight_rush(balancer, max).await;
        let idle = bench.start_addition_and_stop().await;
        let extremes = watch(&bench);

        let watcher = bench.time_until(|bench| {
            let bad = bench.bad_members();
            assert!(!bad.iter().any(|id| idle.contains(id)), "{context}");
            bad.is_empty()
        });
        assert_eq!(tokio::join!(bench.roll_back(), watcher).0, Ok(()), "{context}");
        assert_eq!(bench.versions(), vec![OLD; max - 3], "{context}");
        assert!(extremes.1.load(Ordering::Relaxed) <= max, "{context}");
        assert!(extremes.0.load(Ordering::Relaxed) >= 3, "{context}");
        bench.assert_nothing_is_left(&context);
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn with_little_room_the_clones_that_serve_are_replaced_as_soon_as_with_plenty() {
    let mut times = Vec::new();
    for (max, hangs) in [(12, false), (7, false), (7, true)] {
        let mut bench = tight_rush(BY_ID, max).await;
        if hangs {
            bench.world.with(|world| world.start_lasting_fault(LastingFault::OneCreationHangs));
        }
        bench.start_addition_and_stop().await;

        let watcher = async {
            let time = bench.time_until(|bench| bench.bad_members().is_empty()).await;
            bench.world.with(World::end_lasting_faults);
            time
        };
        let (result, time) = tokio::join!(bench.roll_back(), watcher);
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

        let watcher = bench.time_until(|bench| {
            let creations = bench.clones().iter().filter(|clone| clone.status == "new").count();
            assert!(creations <= 10, "{max}: {creations}");
            bench.versions().iter().all(|version| version == OLD)
        });
        assert_eq!(tokio::join!(bench.roll_back(), watcher).0, Ok(()), "{max}");
        bench.assert_nothing_is_left(&max.to_string());
    }
}

/// The base droplet is out, and a release is about to put it back.
pub(super) async fn before_return_of_base() -> Bench {
    let mut bench = calm(BY_ID).await;
    bench.configure().min = 2;
    bench.update_base("update", Flaw::None).await;
    bench
}

impl Bench {
    pub(super) async fn release_update(&self) -> Result<(), ReleaseError> {
        self.release_as(SERVICE, &self.request("update --retire-base").await).await
    }

    pub(super) async fn base_has_returned(&self) {
        let base = self.by_hand("web-base", |_, id| id);
        let is_back = |world: &mut World| world.balancers()[0].members.contains_key(&base);
        self.time_until(|bench| bench.world.with(is_back)).await;
        sleep(SECOND * 10).await;
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
async fn a_series_on_another_machine_makes_no_step_before_or_during_a_rollback() {
    let mut bench = calm(BY_ID).await;
    bench.deploy(NEW).await.succeeds();
    bench.configure().min = 1;
    bench.set_cpu(3, 15.0);
    sleep(MINUTE * 15).await;

    let runs = Arc::new(AtomicUsize::new(0));
    let mut batches = Vec::new();
    for member in bench.look().await.serving() {
        let runs = Arc::clone(&runs);
        let run = move |_| {
            runs.fetch_add(1, Ordering::Relaxed);
            sleep(MINUTE).map(|()| true).boxed()
        };
        batches.push(RollingTask { droplets: vec![member.droplet.id], run: Arc::new(run) });
    }
    let mut controller = bench.controller_of(SERVICE);
    let series = Box::pin(controller.roll_series(&batches, Arc::new(|_| {})));
    let rollback = async {
        sleep(MINUTE).await;
        Box::pin(bench.roll_back()).await
    };

    let (series, rollback) = tokio::join!(series, rollback);
    assert_eq!((rollback, runs.load(Ordering::Relaxed)), (Ok(()), 1), "{series:?}");
}
