//! What `deploy` and `rollback` do about the base droplet without `--retire-base`.

use dropscale::cluster::PROTECT_TAG;
use dropscale::simulator::Flaw;

use super::site::Site;
use crate::simulated_api::changes;

const RETIREMENT: &str = "takes the place of base";

impl Site {
    /// A cluster with the snapshot `built`, which is not from its base droplet.
    pub(super) fn with_built_image(clones: u32, settings: &str) -> Self {
        let site = Self::new(clones, settings);
        site.api.world.with(|world| world.add_built_image("built", Flaw::None));
        site
    }

    fn is_base_serving(&self) -> bool {
        self.api.members().contains(&"base".to_owned())
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_retires_the_base_droplet_and_its_rollback_names_it() {
    let site = Site::with_built_image(0, "");
    let released = site.run("deploy built --yes", 0);
    assert_eq!((site.versions(), site.is_base_serving()), (vec!["built".to_owned()], false));
    assert_eq!(released.document.get("outdated_base"), None);

    let rolled_back = site.run("rollback --yes -o text", 0);
    let (_, end) = rolled_back.text.split_once("\nThe base droplet base is retired").unwrap();
    assert!(end.contains("`dropscale attach base`"), "{end}");
    assert_eq!((site.versions(), site.is_base_serving()), (vec!["snap".to_owned()], false));

    let before = changes(site.api.requests());
    site.run("detach base --yes", 0).says("base is retired");
    assert_eq!(changes(site.api.requests()), before);
}

#[test]
fn the_flag_and_the_setting_keep_the_base_droplet_serving() {
    for (setting, flag, retires) in [
        ("", "", true),
        ("", " --retire-base=false", false),
        ("release.retire_base = false", "", false),
        ("release.retire_base = false", " --retire-base", true),
    ] {
        let site = Site::with_built_image(1, setting);
        let plan = site.run(&format!("deploy built --dry-run{flag}"), 0).text;
        assert_eq!(plan.contains(RETIREMENT), retires, "{setting}{flag}: {plan}");
    }
}

#[test]
fn a_terminal_recommends_the_retirement() {
    let site = Site::with_built_image(1, "");
    for (typed, retires) in [("\nn\n", true), ("n\nn\n", false)] {
        let shown = site.in_terminal("deploy built", typed);
        assert!(shown.contains("Let a clone take its place? [Y/n]"), "{shown}");
        assert_eq!(shown.contains(RETIREMENT), retires, "{shown}");
    }
    assert!(site.api.is_unchanged());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_base_droplet_that_cannot_leave_is_named_last() {
    let site = Site::with_built_image(1, "max = 2");
    site.run("deploy built --extra --retire-base=false --yes", 0);
    site.run("limits --max 1 --until 1h --yes", 0);
    let document = site.run("deploy built --yes", 0).document;
    assert_eq!(document["outdated_base"]["name"], "base", "{document}");
    assert_eq!(document["outdated_base"]["snapshot"], "snap", "{document}");

    let text = site.run("deploy built --yes -o text", 0).text;
    let (_, end) = text.split_once("Serving: ").unwrap();
    assert!(end.contains("\nThe base droplet base cannot leave until there is room"), "{text}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rollback_retires_a_base_droplet_with_the_bad_version() {
    let site = Site::new(0, "");
    site.run("deploy a --yes", 0);
    site.run("rollback --yes", 0);
    assert!(!site.is_base_serving());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rollback_fails_while_the_base_droplet_has_to_serve_the_bad_version() {
    let site = Site::new(1, "");
    site.run("deploy a --yes", 0);
    site.run("rollback --retire-base=false --yes", 0);
    site.run("limits --max 1 --until 1h --yes", 0);

    for line in ["rollback --from a --yes", "rollback --from a --extra --yes"] {
        let ended = site.run(line, 1);
        ended.says("a is still served by base").says("room for one more clone");
        assert_eq!(ended.document["success"], false);
    }
    site.run("rollback --from a --retire-base=false --yes", 0);
    assert_eq!((site.versions(), site.is_base_serving()), (vec!["snap".to_owned()], true));

    site.run("limits --max 2 --until 1h --yes", 0);
    site.run("rollback --from a --yes", 0);
    assert!(!site.is_base_serving());
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_rollback_fails_while_a_protected_clone_serves_the_bad_version() {
    let site = Site::with_built_image(0, "");
    site.run("deploy built --yes", 0);
    site.api.tag("web001", PROTECT_TAG);
    site.run("rollback --yes", 1).says("built is still served by web001");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn yes_does_not_let_a_resize_bring_back_the_version_of_the_base_droplet() {
    let site = Site::with_built_image(0, "");
    site.run("deploy --size s-4vcpu-8gb --dry-run --yes", 0);
    site.run("deploy built --yes", 0);

    let before = changes(site.api.requests());
    site.run("deploy --size s-4vcpu-8gb --yes", 3)
        .says("`dropscale deploy built --size s-4vcpu-8gb`");
    assert_eq!(changes(site.api.requests()), before);

    for line in ["deploy built --size s-4vcpu-8gb", "deploy a"] {
        site.run(&format!("{line} --dry-run --yes"), 0);
    }
}

#[test]
fn the_plan_says_that_a_retired_base_droplet_is_billed_beyond_the_maximum() {
    let site = Site::with_built_image(1, "max = 2");
    site.run("deploy built --dry-run", 3).says("with --extra");
    site.run("deploy built --retire-base --dry-run", 3).says("with --extra");
    site.run("deploy built --extra --dry-run", 0).says("also beyond the maximum");

    let single = Site::with_built_image(0, "max = 1");
    single.run("deploy built --dry-run", 0).says("at most 2 droplets at once");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_terminal_offers_a_rollback_one_more_droplet_if_that_saves_a_round() {
    const OFFER: &str = "With one droplet more than the maximum";

    let site = Site::with_built_image(1, "max = 3");
    site.run("deploy built --yes", 0);
    for (typed, most) in [("y\nn\n", 5), ("\nn\n", 4)] {
        let shown = site.in_terminal("rollback", typed);
        assert!(shown.contains(OFFER), "{shown}");
        assert!(shown.contains(&format!("at most {most} droplets at once")), "{shown}");
    }

    site.run("limits --max 4 --until 1h --yes", 0);
    let shown = site.in_terminal("rollback", "n\n");
    assert!(!shown.contains(OFFER), "{shown}");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_plan_of_a_rollback_says_that_it_has_inherited_extra() {
    const WARNING: &str = "the last release had --extra";

    let site = Site::with_built_image(0, "max = 1");
    site.run("deploy built --extra --yes", 0);
    site.run("rollback --dry-run", 0).says(WARNING);
    assert!(!site.run("rollback --extra --dry-run", 0).text.contains(WARNING));
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_new_snapshot_of_the_retired_base_droplet_needs_a_person() {
    let site = Site::with_built_image(0, "");
    site.run("deploy built --yes", 0);

    let before = changes(site.api.requests());
    for flag in ["", " --retire-base"] {
        let refused = site.run(&format!("deploy --yes{flag}"), 3);
        refused.says("this replaces built").says("in a terminal").says("`dropscale deploy NAME`");
    }
    let resize = site.run("deploy --size s-4vcpu-8gb --yes", 3).text;
    assert!(!resize.contains("`dropscale deploy`"), "{resize}");
    let shown = site.in_terminal("deploy", "n\n");
    assert!(shown.contains("built elsewhere") && shown.contains("[y/N]"), "{shown}");

    for line in ["deploy --renew", "deploy a"] {
        site.run(&format!("{line} --yes --dry-run"), 0);
    }
    assert_eq!(changes(site.api.requests()), before);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_new_snapshot_of_an_older_base_droplet_that_still_serves_needs_a_person() {
    let site = Site::with_built_image(1, "");
    site.run("deploy built --retire-base=false --yes", 0);
    assert!(site.is_base_serving());

    let before = changes(site.api.requests());
    site.run("deploy --yes", 3).says("this replaces built");
    assert_eq!(changes(site.api.requests()), before);
}
