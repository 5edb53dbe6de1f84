//! `dropscale rollback --from`.

use dropscale::simulator::Flaw;

use super::site::Site;
use crate::simulated_api::changes;

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_job_may_roll_back_its_version_whatever_has_become_of_it() {
    let site = Site::new(1, "");
    site.api.world.with(|world| world.add_built_image("built", Flaw::None));
    site.run("deploy a --yes", 0);
    let mut interrupted = site.start("deploy built --yes");
    interrupted.wait_for("Release started");
    interrupted.interrupt();

    site.run("status -o text", 0).says("continue it with `dropscale deploy built`");
    site.run("rollback --from a --yes", 3).says("built is on trial");
    site.run("rollback --from built --yes", 0).says("a is in use again");

    let before = changes(site.api.requests());
    let repeated = site.run("rollback --from built --yes", 0);
    assert_eq!(repeated.says("built was already rolled back").document["success"], true);
    let planned = site.run("rollback --from built --dry-run", 0);
    assert_eq!(planned.document["requests"], serde_json::json!([]));
    site.run("rollback --from snap", 0).says("snap was already superseded by a");
    site.run("rollback --from b --yes", 0).says("b is neither on trial nor in use");
    site.run("rollback --from missing --yes", 2).says("there is no snapshot");
    site.run("deploy --from a --yes", 2);
    site.api.world.with(|world| world.add_built_image("a", Flaw::None));
    site.run("rollback --from a --yes", 3).says("an older snapshot with that name");

    assert_eq!(changes(site.api.requests()), before);
    assert_eq!(site.versions(), ["a"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn yes_does_not_roll_back_the_good_version_after_a_rejection() {
    let site = Site::with_built_image(0, "");
    site.api.world.with(|world| world.add_built_image("bad", Flaw::Errors));
    site.run("deploy built --yes", 0);
    site.run("deploy bad --yes", 1);

    let before = changes(site.api.requests());
    for line in ["rollback --yes", "deploy --undo --yes"] {
        site.run(line, 3).says("This also rolls back built").says("`dropscale rollback --from ");
    }
    let shown = site.in_terminal("rollback", "n\n");
    assert!(shown.contains("also rolls back built") && shown.contains("snap? [y/N]"), "{shown}");
    assert_eq!(changes(site.api.requests()), before);

    site.run("rollback --from built --yes", 0).says("snap is in use again");
}
