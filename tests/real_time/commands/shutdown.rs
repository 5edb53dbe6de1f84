//! A clone is off when it is deleted, or else the result says why not.

use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault};

use crate::deploy::site::Site;
use crate::poll;
use crate::simulated_api::scenario;

/// Runs `down` while the first shutdown requests get this fault. Returns the result and how many
/// requests were made.
fn remove_clone(fault: fn(ApiError) -> ApiFault, status: u16, failures: usize) -> (String, usize) {
    let site = Site::new(1, "");
    let mut count = 0;
    site.api.world.with(|world| {
        world.inject(move |call| {
            if call.method != "POST" || !call.path.ends_with("/actions") {
                return ApiFault::None;
            }
            count += 1;
            if count > failures {
                return ApiFault::None;
            }
            fault(ApiError::new(status, "not now"))
        });
    });

    let result = site.run("down --yes", 0).document["msg"].to_string();
    assert_eq!(site.api.droplets(), ["base"]);
    let is_shutdown = |it: &&String| it.starts_with("POST") && it.contains("/actions");
    (result, site.api.requests().iter().filter(is_shutdown).count())
}

#[test]
fn a_request_that_has_failed_for_a_moment_is_repeated() {
    let (result, requests) = remove_clone(ApiFault::Error, 500, 1);
    assert_eq!((result.contains("shut"), requests), (false, 2), "{result}");
}

#[test]
fn a_request_that_was_carried_out_despite_its_error_is_not_repeated() {
    let (result, requests) = remove_clone(ApiFault::ErrorAfter, 500, 1);
    assert_eq!((result.contains("shut"), requests), (false, 1), "{result}");
}

#[test]
fn a_clone_that_cannot_be_shut_down_is_deleted_with_a_remark() {
    for (status, expected_requests) in [(500, 2), (400, 1)] {
        let (result, requests) = remove_clone(ApiFault::Error, status, usize::MAX);
        assert!(result.contains("could not be shut down first"), "{result}");
        assert_eq!(requests, expected_requests);
    }
}

#[test]
fn a_shutdown_that_is_cut_short_is_reported() {
    let mut account = scenario(1, 0.4);
    account.boot.shutdown = Duration::from_secs(3600);
    let site = Site::of(account, "");
    site.configure("shutdown = '1s'\n");

    // The simulator only deletes a droplet once its shutdown has ended.
    let clone = site.api.id("web001");
    let down = site.start("down --yes");
    let deletion = format!("DELETE /v2/droplets/{clone}");
    poll::until("the deletion", || site.api.requests().iter().any(|it| it.starts_with(&deletion)));
    site.api.world.with(|world| world.delete_by_hand(clone));

    let ended = down.end();
    assert_eq!(ended.code, Some(0), "{}", ended.text);
    ended.says("its shutdown was cut short after 1s: to wait longer, raise `timing.shutdown`");
}
