//! Commands read the load balancer's responses, because a broken droplet can pass its health check.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::cloud::RebootMethod::Graceful;
use dropscale::cluster::{DropletId, LoadBalancerSeries};
use dropscale::scaling::{Change, Operation};
use dropscale::scaling::{OperationState, RollingTask};
use dropscale::simulator::{ApiError, LastingFault, RequestKind, World};
use dropscale::worker::{ReleaseError, Replacement};
use futures::FutureExt;
use tokio::time::{Instant, sleep};

use super::bench::Bench;
use super::reboot::room::busy_cluster;
use super::reboot::{assert_failed, text};
use crate::deploy::driver::MINUTE;
use crate::support::driving::Drive;
use crate::support::driving::Operate;
use crate::support::sample::sample;

pub const RESPONSES: RequestKind = RequestKind::BalancerMetric(LoadBalancerSeries::Responses);
pub const ROSE: &str = "server errors rose from 0.0% to ";

/// Four calm droplets, with a sample every two minutes.
pub async fn site() -> Bench {
    busy_cluster(4, 20.0, "").await
}

#[track_caller]
pub fn reason(end: &Result<(), ReleaseError>) -> String {
    match end {
        Err(ReleaseError::Blocked(why)) => why.plain(),
        other => panic!("{other:?}"),
    }
}

impl Bench {
    pub fn id_of(&self, name: &str) -> DropletId {
        DropletId(self.by_hand(name, |_, id| id))
    }

    pub fn has_lock(&self) -> bool {
        self.traces().iter().any(|tag| tag.starts_with("dropscale:claim:"))
    }

    /// Runs a series on the clones and the base droplet. From the step `bad_from` on, the update
    /// breaks its droplet. Also returns how many droplets have got it.
    pub async fn update(
        &self,
        batch_size: usize,
        bad_from: usize,
    ) -> (Result<(), ReleaseError>, usize) {
        let ids = ["web001", "web002", "web003", "web-base"].map(|name| self.id_of(name));
        let updated = Arc::new(Mutex::new(0));
        let mut batches = Vec::new();
        for (step, batch) in ids.chunks(batch_size).enumerate() {
            let (world, updated) = (self.world.clone(), Arc::clone(&updated));
            let run = move |droplet: dropscale::cluster::Droplet| {
                world.with(|world| world.set_errors(droplet.id.0, step >= bad_from));
                *updated.lock().unwrap() += 1;
                std::future::ready(true).boxed()
            };
            batches.push(RollingTask { droplets: batch.to_vec(), run: Arc::new(run) });
        }
        let end = Box::pin(self.controller().roll_series(&batches, Arc::new(|_| {}))).await;
        (end, *updated.lock().unwrap())
    }

    /// Returns once a tenth of the last sample that can be read are errors, and a command has seen that.
    pub async fn wait_for_errors(&self) {
        let failed = || self.world.with(|world| world.totals().failed_requests);
        let before = failed();
        while failed() < before + 1.0 {
            sleep(Duration::from_secs(1)).await;
        }
        sleep(MINUTE * 7 / 2).await;
    }

    /// Returns as soon as an operation has taken the lock and released it again.
    pub async fn wait_for_end_of_step(&self) {
        for is_locked in [true, false] {
            while self.has_lock() != is_locked {
                sleep(Duration::from_secs(1)).await;
            }
        }
    }

    /// Takes web001 out of service, so that this change can put it back.
    async fn prepare_for(&self, change: &Change) {
        match change {
            Change::Attach(id) => drop(self.command(Change::Detach(*id)).await),
            Change::AttachAll => self.by_hand("web001", World::detach_by_hand),
            Change::PowerOn(_) => drop(self.by_hand("web001", World::power_off)),
            _ => {}
        }
    }

    /// Breaks web001 at the moment at which it gets no requests.
    async fn break_when_out(&self) {
        let id = self.id_of("web001").0;
        let is_out =
            |world: &mut World| world.balancers()[0].members.get(&id).is_none_or(|it| !it.healthy);
        while !self.world.with(is_out) {
            sleep(Duration::from_secs(1)).await;
        }
        self.world.with(|world| world.set_errors(id, true));
    }

    pub async fn command(&self, change: Change) -> OperationState {
        Box::pin(self.controller().request(change)).await.unwrap()
    }

    async fn key(&self, change: Change) -> OperationState {
        let (cloud, operation) = (self.cloud(1), Operation::requested(change));
        let scaler = self.scaler(&cloud);
        Box::pin(scaler.operate(self.observer(&cloud), operation, Arc::new(|_| {}))).await
    }

    /// Replaces web001. Returns the end, and the names of the clones afterwards.
    pub async fn replace_first(&self) -> (Result<(), ReleaseError>, Vec<String>) {
        let clone = self.look().await.droplet(self.id_of("web001")).unwrap().clone();
        let mut replacement = Replacement::new(clone, false);
        let mut controller = self.controller();
        let end = Box::pin(controller.replace_clone(&mut replacement, Arc::new(|_| {}))).await;
        (end, self.names())
    }
}

fn single_changes(id: DropletId) -> [Change; 4] {
    [Change::Attach(id), Change::AttachAll, Change::PowerOn(id), Change::Reboot(id, Graceful)]
}

#[tokio::test(start_paused = true)]
async fn a_series_stops_at_its_first_broken_droplet_wherever_in_a_sample_it_starts() {
    for delay_s in sample(4, [0, 30, 60, 90]) {
        let bench = site().await;
        sleep(Duration::from_secs(delay_s)).await;
        let (end, updated) = bench.update(1, 0).await;

        let advice = format!(
            "If it is the cause, take it out: run `dropscale detach {}`",
            bench.id_of("web001")
        );
        assert!(reason(&end).starts_with(ROSE) && reason(&end).ends_with(&advice), "{end:?}");
        assert_eq!((updated, bench.holds()), (1, 0));
        assert!(bench.clones().iter().all(|clone| clone.attached));
    }
}

#[tokio::test(start_paused = true)]
async fn a_series_blames_no_droplet_that_a_good_sample_has_followed() {
    let (end, _) = site().await.update(1, 2).await;
    assert!(reason(&end).contains("web003") && !reason(&end).contains("web001"), "{end:?}");
}

#[tokio::test(start_paused = true)]
async fn a_batch_is_blamed_as_a_whole() {
    let (end, updated) = site().await.update(2, 0).await;
    assert!(reason(&end).contains("after web001, web002 returned. They still get"), "{end:?}");
    assert_eq!(updated, 2);
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_good_series_only_waits_for_one_further_sample() {
    let mut durations = Vec::new();
    for has_responses in [true, false] {
        let bench = site().await;
        if !has_responses {
            let denial = LastingFault::Error(RESPONSES, ApiError::new(403, "forbidden"));
            bench.world.with(|world| world.start_lasting_fault(denial));
        }
        let started_at = Instant::now();
        assert_eq!(bench.update(1, 9).await, (Ok(()), 4));
        durations.push(started_at.elapsed());
    }
    let added = durations[0].saturating_sub(durations[1]);
    assert!(added >= MINUTE && added <= MINUTE * 5 / 2, "{durations:?}");
}

#[tokio::test(start_paused = true)]
async fn responses_that_stop_after_a_rise_are_no_all_clear() {
    let outage = LastingFault::Error(RESPONSES, ApiError::new(503, "down"));
    for fault in sample(2, [LastingFault::Empty(RESPONSES), outage]) {
        let bench = site().await;
        let stop = async {
            bench.wait_for_errors().await;
            bench.world.with(|world| world.start_lasting_fault(fault));
        };
        let ((end, updated), ()) = tokio::join!(bench.update(1, 0), stop);
        assert!(reason(&end).contains("and then the responses have stopped"), "{end:?}");
        assert_eq!(updated, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn responses_that_cannot_be_read_stop_no_good_series() {
    let bench = site().await;
    let outage = LastingFault::Error(RESPONSES, ApiError::new(503, "down"));
    bench.world.with(|world| world.start_lasting_fault(outage));
    assert_eq!(bench.update(1, 9).await, (Ok(()), 4));
}

#[tokio::test(start_paused = true)]
async fn taking_the_suspect_out_is_no_all_clear() {
    let bench = site().await;
    let detach = async {
        bench.wait_for_errors().await;
        assert!(!bench.has_lock() && bench.holds() > 0);
        bench.command(Change::Detach(bench.id_of("web001"))).await
    };
    let ((end, updated), _) = tokio::join!(bench.update(1, 0), detach);
    assert!(reason(&end).ends_with("after web001 returned. web001 was taken out"), "{end:?}");
    assert_eq!(updated, 1);
}

#[tokio::test(start_paused = true)]
async fn a_stopped_series_says_where_each_suspect_is() {
    for (delete, place) in sample(2, [(false, "taken out"), (true, "removed")]) {
        let bench = site().await;
        let act = async {
            bench.wait_for_errors().await;
            bench.by_hand(
                "web001",
                if delete { World::delete_by_hand } else { World::detach_by_hand },
            );
        };
        let ((end, _), ()) = tokio::join!(bench.update(2, 0), act);
        let ending = format!(
            "after web001, web002 returned. web001 was {place}. web002 still gets requests. If it \
             is the cause, take it out: run `dropscale detach {}`",
            bench.id_of("web002")
        );
        assert!(reason(&end).ends_with(&ending), "{end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_series_skips_a_droplet_that_is_removed_before_errors_have_risen() {
    // If the update is bad, the second droplet has to get the further sample of the first one.
    for (bad_from, expected_updates) in sample(2, [(9, 4), (1, 2)]) {
        let bench = site().await;
        let remove = async {
            bench.wait_for_end_of_step().await;
            bench.by_hand("web001", World::delete_by_hand);
        };
        let ((end, updated), ()) = tokio::join!(bench.update(1, bad_from), remove);
        assert_eq!((end.is_ok(), updated), (bad_from == 9, expected_updates), "{end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_series_does_not_skip_a_droplet_that_a_person_takes_out() {
    let bench = site().await;
    let detach = async {
        bench.wait_for_end_of_step().await;
        bench.by_hand("web001", World::detach_by_hand);
    };
    let ((end, updated), ()) = tokio::join!(bench.update(1, 9), detach);
    assert!(format!("{end:?}").contains("web001 was taken out") && updated == 1, "{end:?}");
}

#[tokio::test(start_paused = true)]
async fn a_suspect_that_goes_on_to_fail_its_check_is_no_all_clear() {
    let bench = site().await;
    let crash = async |bench: &Bench, name| {
        bench.wait_for_errors().await;
        bench.by_hand(name, |world, id| world.set_unhealthy(id, true));
    };
    let ((end, updated), ()) = tokio::join!(bench.update(1, 0), crash(&bench, "web001"));
    assert!(reason(&end).ends_with("web001 no longer passes its health check"), "{end:?}");
    assert_eq!(updated, 1);

    let bench = site_with_stale_snapshot().await;
    let ((end, names), ()) = tokio::join!(bench.replace_first(), crash(&bench, "web004"));
    assert!(reason(&end).ends_with("web004 no longer passes its health check"), "{end:?}");
    assert_eq!(names, ["web001", "web002", "web003", "web004"]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_of_the_api_hides_no_errors_from_a_replacement() {
    for outage in sample(2, [MINUTE * 8, MINUTE * 60]) {
        let bench = site_with_stale_snapshot().await;
        let fail = async {
            while bench.names().len() < 4 || bench.has_lock() {
                sleep(Duration::from_secs(1)).await;
            }
            sleep(MINUTE / 6).await;
            bench.world.with(|world| world.set_outage(true));
            sleep(outage).await;
            bench.world.with(|world| world.set_outage(false));
        };
        let ((end, names), ()) = tokio::join!(bench.replace_first(), fail);
        assert!(end.is_err() && names.contains(&"web001".to_owned()), "{end:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_for_one_droplet_fails_and_waits_for_that_without_the_lock() {
    for index in sample(4, 0..4) {
        let bench = site().await;
        let change = single_changes(bench.id_of("web001"))[index].clone();
        bench.prepare_for(&change).await;
        // The sample that proves the droplet's health then has its errors.
        let lead_s = if matches!(change, Change::Reboot(..)) { 80 } else { 0 };
        let now_s = bench.world.with(|world| world.now_ms() / 1000).unsigned_abs();
        sleep(Duration::from_secs(360 - lead_s - now_s % 120)).await;

        let meanwhile = async {
            bench.break_when_out().await;
            bench.wait_for_errors().await;
            assert!(!bench.has_lock() && bench.holds() > 0, "{change:?}");
        };
        let (operation, ()) = tokio::join!(bench.command(change.clone()), meanwhile);
        assert_failed(&operation, ROSE);
        assert_failed(&operation, "It still gets requests");
        assert!(bench.holds() == 0 && bench.clones().iter().all(|clone| clone.attached));
    }
}

#[tokio::test(start_paused = true)]
async fn a_command_for_a_sound_droplet_is_as_quick_as_a_key_for_a_broken_one() {
    for index in sample(4, 0..4) {
        let mut durations = Vec::new();
        for is_key in [false, true] {
            let bench = site().await;
            let change = single_changes(bench.id_of("web001"))[index].clone();
            bench.prepare_for(&change).await;
            sleep(MINUTE * 4).await;

            let started_at = Instant::now();
            let operation = if is_key {
                tokio::join!(bench.key(change), bench.break_when_out()).0
            } else {
                bench.command(change).await
            };
            assert!(operation.outcome.as_ref().unwrap().is_done(), "{}", text(&operation));
            durations.push(started_at.elapsed());
        }
        assert!(durations[0].abs_diff(durations[1]) < MINUTE / 6, "{index}: {durations:?}");
    }
}

/// Four droplets, whose snapshot makes clones that fail every request.
pub async fn site_with_stale_snapshot() -> Bench {
    busy_cluster(4, 20.0, "[[workload.troubles]]\nkind = 'outdated_snapshot'\nfrom = '1m'").await
}

#[tokio::test(start_paused = true)]
async fn a_replacement_removes_its_broken_clone_and_keeps_the_old_one() {
    for delay_s in sample(4, [0, 30, 60, 90]) {
        let bench = site_with_stale_snapshot().await;
        sleep(Duration::from_secs(delay_s)).await;
        let (end, names) = bench.replace_first().await;
        assert!(
            reason(&end).starts_with(ROSE) && reason(&end).ends_with("web004 joined"),
            "{end:?}"
        );
        assert_eq!(names, ["web001", "web002", "web003"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement_keeps_both_clones_unless_it_knows_which_one_to_remove() {
    let stop_responses =
        |world: &mut World, _| world.start_lasting_fault(LastingFault::Empty(RESPONSES));
    let crash_old_clone = |world: &mut World, id| world.set_unhealthy(id, true);
    for event in sample(2, [stop_responses as fn(&mut World, u64), crash_old_clone]) {
        let bench = site_with_stale_snapshot().await;
        let meanwhile = async {
            bench.wait_for_errors().await;
            bench.by_hand("web001", event);
        };
        let ((end, names), ()) = tokio::join!(bench.replace_first(), meanwhile);
        assert!(reason(&end).starts_with(ROSE), "{end:?}");
        assert_eq!(names, ["web001", "web002", "web003", "web004"]);
    }
}

#[tokio::test(start_paused = true)]
async fn a_replacement_keeps_the_old_clone_if_the_new_one_is_deleted_meanwhile() {
    let bench = site_with_stale_snapshot().await;
    let delete = async {
        bench.wait_for_errors().await;
        bench.by_hand("web004", World::delete_by_hand);
    };
    let ((end, names), ()) = tokio::join!(bench.replace_first(), delete);
    assert!(reason(&end).ends_with("after web004 joined. web004 was removed"), "{end:?}");
    assert_eq!(names, ["web001", "web002", "web003"]);
}

#[tokio::test(start_paused = true)]
async fn a_clone_that_keeps_getting_worse_is_replaced() {
    let bench = site().await;
    let worsen = async {
        let id = bench.id_of("web001").0;
        for step in 1..=20 {
            bench.world.with(|world| world.set_error_share(id, f64::from(step) / 20.0));
            sleep(MINUTE / 2).await;
        }
    };
    let replace = async {
        sleep(MINUTE * 5).await;
        bench.replace_first().await
    };
    let ((end, names), ()) = tokio::join!(replace, worsen);
    assert_eq!((end, names), (Ok(()), ["web002", "web003", "web004"].map(String::from).into()));
}
