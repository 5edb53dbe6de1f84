//! A remedy never costs a rush its droplets.

use std::future::pending;
use std::sync::Arc;
use std::time::Duration;

use dropscale::cluster::Nonce;
use dropscale::io::hook::Processes;
use dropscale::scaling::{Change, Outcome, Selection};
use dropscale::simulator::{ApiError, ApiFault, LastingFault, World};
use dropscale::worker::{ClusterSetup, EventKind, Handle, Setup, start};
use tokio::time::sleep;

use super::{
    BY_ID, PERSON, SECOND, SERVICE, SUSPECT, WAYS, WHILE_CREATED, Way, assert_done, rush, send,
    state,
};
use crate::deploy::driver::MINUTE;
use crate::scaling::bench::Bench;
use crate::support::driving::Drive;
use crate::support::sample::{pairs, sample};

#[derive(Debug, Clone, Copy)]
pub(super) enum Remedy {
    Attach,
    PowerOn,
}

impl Bench {
    pub(super) async fn by_command(&self, change: Change) -> Option<Outcome> {
        Box::pin(self.controller_of(PERSON).request(change)).await?.outcome
    }

    /// Takes the suspect out of service, and returns the change that brings it back.
    pub(super) fn take_suspect_away(&self, remedy: Remedy, works: bool) -> Change {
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
            if ["attach", "power_on"].contains(&kind.key()) =>
        {
            Some(outcome.clone())
        }
        _ => None,
    })
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
#[ignore = "slow: .ci/run runs it"]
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
            let _stricter = start(bench.cloud(12), Arc::new(Processes), setup);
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
            matches!(&outcome, Some(Outcome::Failed(text)) if text.plain().contains("was not healthy")),
            "seed {seed}: {outcome:?}"
        );
    }
    assert!(waits >= 20, "{waits}");
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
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
            matches!(&outcome, Some(Outcome::Failed(text)) if text.plain().contains("was not healthy")),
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
        matches!(&outcome, Some(Outcome::Failed(text)) if text.plain().contains("taken out")),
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
        matches!(&outcome, Some(Outcome::Failed(text)) if text.plain().contains("taken out")),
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
