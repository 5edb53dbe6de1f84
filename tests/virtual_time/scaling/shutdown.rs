//! A shutdown whose repeated request is refused, or whose operation has lost its lock.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use dropscale::scaling::Change;
use dropscale::simulator::{ApiError, ApiFault, Call};
use tokio::time::Instant;

use super::bench::{Bench, LATENCY, pending};

/// Removes a clone whose shutdown requests get these faults. Returns the result, and the time from
/// the first request for the shutdown to the first one for the deletion.
async fn remove_clone(settings: &str, faults: [ApiFault; 2]) -> (String, Duration) {
    let bench = Bench::new(settings);
    let path = format!("/v2/droplets/{}", bench.by_hand("web001", |_, id| id));
    let times = Arc::new(Mutex::new((None, None)));
    let noted = Arc::clone(&times);
    let mut faults = faults.into_iter();
    bench.world.with(|world| {
        world.inject(move |call| {
            let (shutdown, deletion) = &mut *noted.lock().unwrap();
            if call.method == "DELETE" && call.path == path {
                deletion.get_or_insert_with(Instant::now);
            }
            if call.method == "POST" && call.path == format!("{path}/actions") {
                shutdown.get_or_insert_with(Instant::now);
                return faults.next().unwrap();
            }
            ApiFault::None
        });
    });

    let result = bench.down().await.outcome.unwrap().text().plain();
    assert_eq!(bench.count(), 1, "{result}");
    let (shutdown, deletion) = *times.lock().unwrap();
    (result, deletion.unwrap() - shutdown.unwrap())
}

fn server_error() -> ApiError {
    ApiError::new(500, "not now")
}

#[tokio::test(start_paused = true)]
async fn a_pending_event_gets_the_time_of_a_shutdown_and_no_more() {
    let faults = [ApiFault::Error(server_error()), ApiFault::Error(ApiError::pending_event(false))];
    let (result, wait) = remove_clone("", faults).await;
    assert!((120..150).contains(&wait.as_secs()), "{wait:?}");
    assert!(result.contains("could not be shut down first"), "{result}");
}

#[tokio::test(start_paused = true)]
async fn the_wait_ends_when_the_pending_event_has_shut_the_clone_down() {
    // The list of actions does not show the shutdown when the request is repeated.
    let pending = ApiFault::ErrorAfter(ApiError::pending_event(false));
    let faults = [ApiFault::Error(server_error()), pending];
    let (result, wait) = remove_clone("boot.shutdown = '30s'", faults).await;
    assert!((30..60).contains(&wait.as_secs()), "{wait:?}");
    assert_eq!(result, "web001 was removed");
}

#[tokio::test(start_paused = true)]
async fn a_longer_timeout_is_only_advised_for_a_shutdown_that_has_started() {
    let forbidden = || ApiError::new(403, "not allowed");
    for (fault, has_started) in
        [(ApiFault::Error(forbidden()), false), (ApiFault::ErrorAfter(forbidden()), true)]
    {
        let faults = [ApiFault::Error(server_error()), fault];
        let (result, _) = remove_clone("boot.shutdown = '150s'", faults).await;
        assert_eq!(result.contains("timing.shutdown"), has_started, "{result}");
        assert_eq!(result.contains("could not be shut down first"), !has_started, "{result}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_resumed_removal_that_loses_its_lock_while_it_reads_the_actions_shuts_nothing_down() {
    let bench = Bench::new(LATENCY);
    let draining = pending(10).draining();
    let actions = bench.by_hand("web001", |world, id| {
        world.create_tag(&draining).unwrap();
        world.tag_droplet(&draining, id).unwrap();
        format!("/v2/droplets/{id}/actions")
    });
    let shutdown = format!("POST {actions}");

    let mut has_drained = false;
    let is_last_read = move |call: &Call| {
        has_drained |= call.path.starts_with("/v2/tags/dropscale-check:");
        has_drained && call.method == "GET" && call.path.starts_with(&actions)
    };
    let recovery = bench.lose_lock_during(is_last_read, bench.run(Change::Recover)).await;

    assert!(!bench.mutations().contains(&shutdown), "{recovery:#?}");
    let result = recovery.outcome.unwrap().text().plain();
    assert!(result.contains("could not be renewed"), "{result}");
}
