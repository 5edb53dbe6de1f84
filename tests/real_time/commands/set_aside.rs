//! Without autoscaling, the next command finishes a removal that has failed.

use dropscale::simulator::{ApiError, LastingFault, World};
use jiff::Timestamp;

use crate::deploy::site::Site;
use crate::support::sample::sample;

/// Three droplets serve, and `web003` cannot be deleted.
fn during_fault() -> Site {
    let site = Site::new(3, "max = 5");
    let fault = LastingFault::DeletionRefused(site.api.id("web003"), ApiError::unprocessable("No"));
    site.api.world.with(|world| world.start_lasting_fault(fault));
    site.run("scale 3 --yes", 1).says("The next scaling operation will finish this");
    site
}

fn after_fault() -> Site {
    let site = during_fault();
    site.api.world.with(World::end_lasting_faults);
    site
}

#[test]
fn the_same_command_finishes_it() {
    let site = after_fault();
    assert_eq!(site.run("scale 3 --yes", 0).document["success"], true);
    assert_eq!(site.api.droplets(), ["base", "web001", "web002"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_removal_finishes_it() {
    let site = after_fault();
    site.run("down --yes", 0);
    assert_eq!(site.api.droplets(), ["base", "web001"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_addition_finishes_it_without_waiting_for_it() {
    let site = after_fault();
    site.run("up --yes", 0);
    // After the deletion, the new clone would have got the free name.
    assert_eq!(site.api.droplets(), ["base", "web001", "web002", "web004"]);
}

#[test]
fn nothing_is_deleted_without_a_confirmation() {
    let site = after_fault();
    for line in ["scale 3", "scale 3 --yes --read-only"] {
        site.run(line, 0).says("stuck (web003)");
    }
    assert_eq!(site.api.droplets().len(), 4);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_dry_run_lists_the_deletion() {
    let site = after_fault();
    let path = format!("/v2/droplets/{}", site.api.id("web003"));
    for command in ["up", "down", "scale 3", "scale 5"] {
        let ended = site.run(&format!("{command} --dry-run"), 0);
        let plan = &ended.says("web003 will be deleted").document["plan"];
        let mut requests = plan["requests"].as_array().unwrap().iter();
        assert!(requests.any(|it| it["method"] == "DELETE" && it["path"] == path), "{plan}");
    }
    assert_eq!(site.api.droplets().len(), 4);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_addition_that_needs_its_place_finishes_it_first() {
    for command in sample(1, ["scale 5", "scale +2"]) {
        let site = after_fault();
        site.run(&format!("{command} --yes"), 0);
        assert_eq!((site.api.droplets().len(), site.api.members().len()), (5, 5));
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_addition_takes_the_free_places_if_the_deletion_fails_again() {
    let site = during_fault();
    site.run("scale 5 --yes", 3).says("is still billed");
    assert_eq!(site.api.members(), ["base", "web001", "web002", "web004"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn another_failure_is_only_a_warning() {
    let ended = during_fault().run("scale 3 --yes", 0);
    assert_eq!(ended.says("is still billed").document["success"], true);
}

/// The removal of `web003` has failed before it left the load balancer.
fn with_attached_clone() -> Site {
    let site = Site::new(3, "");
    let at = Timestamp::now().as_second() - 600;
    let id = site.api.id("web003");
    site.api.tag("web003", &format!("dropscale:draining:{at}:476ba9be24b2df3e00"));
    let failure = format!("dropscale-failed:web:finish:{at}:{at}:{at}:1:api:detach:{id}:500:Error");
    site.api.tag("base", &failure);
    site
}

#[test]
fn a_clone_that_still_serves_is_removed_for_a_confirmed_number() {
    let site = with_attached_clone();
    site.run("scale 3 --yes", 0);
    assert_eq!(site.api.droplets(), ["base", "web001", "web002"]);
}

#[test]
fn a_clone_that_still_serves_stays_after_an_addition() {
    let site = with_attached_clone();
    site.run("up --yes", 0);
    assert_eq!(site.api.members().len(), 5);
    assert_eq!(site.api.tags("web003", "dropscale:draining:"), [""; 0]);
}
