//! `release.keep_snapshots`, and what `cost` and `doctor` say about snapshots.

use std::hash::Hasher;

use dropscale::simulator::{ApiError, ApiFault, Flaw, World};
use serde_json::{Value, json};

use super::site::{NAMES, Site, TIMING};
use crate::rewritten_api::{items, rewritten};
use crate::support::sample::sample;

const KEEP_ONE: &str = "release.keep_snapshots = 1\n";

fn snapshots(site: &Site) -> Vec<String> {
    site.api.world.with(|world| world.images().iter().map(|image| image.name.clone()).collect())
}

fn proofs(site: &Site) -> usize {
    site.api.world.with(|world| {
        world.tags().iter().filter(|(tag, _)| tag.starts_with("dropscale-snapshot:")).count()
    })
}

/// Adds a snapshot as an earlier `deploy` would have left it.
fn add_taken(site: &Site, name: &str) -> u64 {
    let (base, mut checksum) = (site.api.id("base"), fnv::FnvHasher::default());
    checksum.write(name.as_bytes());
    site.api.world.with(|world| {
        let id = world.add_snapshot(name, Flaw::None);
        world
            .create_tag(&format!("dropscale-snapshot:web:{base}:{id}:{:016x}", checksum.finish()))
            .unwrap();
        id
    })
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_deletes_what_its_plan_names_and_keeps_the_way_back() {
    let site = Site::new(1, KEEP_ONE);
    for _ in 0..2 {
        assert!(!site.run("deploy --yes -o text", 0).text.contains("older snapshot"));
    }
    let before = snapshots(&site);
    let [.., first, second] = &before[..] else { panic!("{before:?}") };
    let plan = site.run("deploy --dry-run", 0).document;
    assert_eq!(plan["plan"]["deleted_snapshots"][0]["name"], *first);
    assert_eq!(plan["requests"][1]["method"], "DELETE");
    site.run("deploy --yes -o text", 0)
        .says(&format!("it deletes 1 older snapshot for good, which saves $0.14/mo: {first}."))
        .says(&format!("Deleted older snapshots: {first}\n"));
    let after = snapshots(&site);
    assert_eq!(
        (&after[..4], after.len(), proofs(&site)),
        (&["snap", "a", "b", second].map(str::to_owned)[..], 5, 2)
    );
    site.run("rollback --yes", 0).says(&format!("{second} is in use again"));
    assert_eq!(snapshots(&site), after);
    site.run("rollback a --yes", 2).says("run `dropscale deploy NAME`");
}

#[test]
fn a_snapshot_that_is_foreign_or_used_anywhere_is_kept() {
    let mut site = Site::new(1, KEEP_ONE);
    site.configure(
        "[clusters.api]\ntag = 'api'\nbase_droplet = 'api'\nsnapshot = 'configured'\nclone_prefix \
         = 'api'\nload_balancer = 'api'\n",
    );
    let [_, renamed, run, pooled, released, recorded, _] =
        ["configured", "old", "run", "pooled", "released", "recorded", "unused"]
            .map(|name| add_taken(&site, name));
    site.api.world.with(|world| {
        world.rename_snapshot(renamed, "golden");
        // A person has chosen the same name.
        world.add_snapshot("unused", Flaw::None);
        let (region, slug) = (world.scenario().region.clone(), "s-1vcpu-2gb".to_owned());
        let staging = dropscale::cloud::NewDroplet {
            name: "staging".to_owned(),
            region,
            size: slug,
            image: run,
            ..Default::default()
        };
        world.create_droplet(&staging).unwrap();
        world
            .create_tag(&format!(
                "dropscale-release:shop:2:accepted:7:s-1vcpu-1gb:{released}:s-1vcpu-1gb"
            ))
            .unwrap();
        let record = format!(
            "dropscale-deploy:shop:1780000000:1:2:1780000000:release:{recorded}:\
             s-1vcpu-1gb:::::3::ci"
        );
        world.create_tag(&record).unwrap();
    });
    let proxy = rewritten(&site.api, move |path, body| {
        if path.starts_with("droplets/autoscale?") {
            *body = json!({ "autoscale_pools": [{ "id": "p", "droplet_template": { "image": pooled.to_string() } }] });
        }
    });
    site.api.url.clone_from(&proxy.address);
    site.run("deploy --yes --cluster web -o text", 0).says("Deleted older snapshots: unused\n");
    assert_eq!(
        snapshots(&site)[3..10],
        ["configured", "golden", "run", "pooled", "released", "recorded", "unused"]
    );
}

#[test]
fn a_release_that_fails_or_has_no_setting_deletes_nothing() {
    let cases = [(KEEP_ONE, Flaw::Dead, 1), ("", Flaw::None, 0)];
    for (settings, flaw, code) in sample(2, cases) {
        let site = Site::new(1, settings);
        site.configure("health = '2s'\n");
        for name in ["first", "second"] {
            add_taken(&site, name);
        }
        site.api.world.with(|world| world.add_snapshot("next", flaw));
        site.run("deploy next --yes", code);
        assert_eq!(snapshots(&site).len(), 6);
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_missing_scope_or_a_gap_in_the_account_is_only_a_warning() {
    let site = Site::new(1, KEEP_ONE);
    add_taken(&site, "old");
    let refuse = |world: &mut World| {
        world.inject(|call| match (call.method, call.path.starts_with("/v2/snapshots/")) {
            ("DELETE", true) => ApiFault::Error(ApiError::new(
                403,
                "You are not authorized to perform this operation",
            )),
            _ => ApiFault::None,
        });
    };
    site.api.world.with(refuse);
    site.run("deploy --yes -o text", 0)
        .says("needs the scopes snapshot:delete and image:delete")
        .says("warning: these snapshots still exist, and the next release tries again: old");
    site.run("doctor -o text", 1).says("the token may not delete snapshots");

    let mut site = Site::new(1, KEEP_ONE);
    add_taken(&site, "old");
    let proxy = rewritten(&site.api, |path, body| {
        for droplet in items(body, "droplets")
            .into_iter()
            .filter(|_| path.starts_with("droplets?") && !path.contains("tag_name"))
        {
            droplet["image"] = Value::Null;
        }
    });
    site.api.url.clone_from(&proxy.address);
    site.run("deploy --yes -o text", 0).says(
        "warning: cannot tell which older snapshots the release deletes: DigitalOcean does not \
         say which image base runs",
    );
    assert!(snapshots(&site).contains(&"old".to_owned()));
}

#[test]
fn cost_and_doctor_name_what_unneeded_snapshots_cost() {
    let site = Site::new(1, "");
    add_taken(&site, "old");
    site.run("cost -o text", 0)
        .says("You also pay $0.42/mo for 3 snapshots that the cluster does not need");
    assert_eq!(site.run("cost", 0).document["unneeded_snapshots"]["count"], 3);
    site.run("doctor -o text", 0)
        .says(
            "you pay $0.14/mo for 1 snapshot that this cluster does not need: old\n  To let each \
             release delete",
        )
        .says(
            "you pay $0.28/mo for 2 snapshots that this cluster does not need: a, b\n  dropscale \
             never deletes these",
        );
}

#[test]
fn without_the_base_droplet_the_release_of_another_cluster_still_needs_its_snapshots() {
    let site = Site::new(1, "");
    let [shared, previous, current] = ["x", "y", "z"].map(|name| add_taken(&site, name));
    let base = site.api.id("base");
    let clone = site.api.id("web001");
    let slug = "s-1vcpu-2gb";
    let record = |id: u32, image: u64| {
        let number = 2 * id;
        format!(
            "dropscale-deploy:web:1780000000:{id}:{number}:1780000000:release:{image}:{slug}\
             :::::3::ci"
        )
    };
    site.api.world.with(|world| {
        let release =
            format!("dropscale-release:web:6:accepted:{current}:{slug}:{previous}:{slug}");
        for tag in [record(1, shared), record(2, previous), record(3, current), release] {
            world.create_tag(&tag).unwrap();
            world.tag_droplet(&tag, clone).unwrap();
        }
        world.delete_by_hand(base);
    });
    let unneeded = || site.start("cost").end().document["unneeded_snapshots"]["count"].clone();
    assert_eq!(unneeded(), 1);

    let other = format!("dropscale-release:web:2:accepted:7:{slug}:{shared}:{slug}");
    site.api.world.with(|world| world.create_tag(&other).unwrap());
    assert_eq!(unneeded(), 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_interface_deletes_what_it_has_named_before_it_asked() {
    let site = Site::new(1, KEEP_ONE);
    for name in ["old", "newer"] {
        add_taken(&site, name);
    }
    let mut pty =
        crate::tui::terminal::pty::Pty::run(&mut site.command("--cluster web"), (120, 36));
    pty.expect("web001");
    pty.keys(":deploy --extra\r");
    pty.expect("deletes 2 older snapshots");
    // A plan that has just changed cannot be confirmed at once.
    crate::poll::until("new snapshot", || {
        pty.keys("y");
        snapshots(&site).iter().any(|name| name.starts_with("web-"))
    });
    crate::poll::until("deletion", || snapshots(&site).len() == 4);
}

#[test]
fn the_library_ignores_the_setting() {
    assert!(
        dropscale::config::parse_str(&format!("{}{KEEP_ONE}", super::site::NAMES), "config.toml")
            .is_ok()
    );
}

fn approvals(site: &Site) -> Vec<String> {
    let tags = site
        .api
        .world
        .with(|world| world.tags().into_iter().map(|(tag, _)| tag.to_owned()).collect::<Vec<_>>());
    tags.into_iter().filter(|tag| tag.starts_with("dropscale-prune:")).collect()
}

/// Confirms a release on a machine with other settings, which is killed before the first step.
fn start_on_laptop(site: &Site, settings: &str) {
    let path = site.home.path().join("laptop.toml");
    std::fs::write(&path, format!("{NAMES}{settings}{TIMING}")).unwrap();
    site.run("pause 10m", 0);
    site.start(&format!("deploy a --yes --config {}", path.display()))
        .wait_for("Waiting for the pause");
    site.run("resume", 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_machine_that_keeps_fewer_deletes_only_what_the_confirmed_plan_named() {
    for (settings, left) in
        [("release.keep_snapshots = 2\n", &["s2", "s3"][..]), ("", &["s1", "s2", "s3"])]
    {
        let site = Site::new(1, KEEP_ONE);
        for name in ["s1", "s2", "s3"] {
            add_taken(&site, name);
        }
        start_on_laptop(&site, settings);

        let text = site.run("deploy --yes -o text", 0).text;
        assert_eq!(snapshots(&site)[3..], *left);
        assert_eq!(text.contains("Deleted older snapshots: s1\n"), !settings.is_empty(), "{text}");
        assert!(!text.contains("s2") && approvals(&site).is_empty(), "{text}");
        let history = site.run("history --details", 0).text;
        assert_eq!(history.contains("deleted the snapshot s1"), !settings.is_empty(), "{history}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_plan_of_a_release_that_was_rolled_back_allows_nothing_later() {
    let site = Site::new(1, KEEP_ONE);
    for name in ["s1", "s2"] {
        add_taken(&site, name);
    }
    start_on_laptop(&site, KEEP_ONE);
    let written = approvals(&site);
    site.run("rollback --yes", 0);
    assert_eq!((written.len(), approvals(&site).len()), (1, 0));

    // Version 0.4.0 would have left the tag.
    site.api.world.with(|world| world.create_tag(&written[0])).unwrap();
    start_on_laptop(&site, "");
    site.run("deploy --yes", 0);
    assert_eq!(snapshots(&site)[3..], ["s1", "s2"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_list_that_changes_during_the_release_adds_no_deletion() {
    let site = Site::new(1, KEEP_ONE);
    let [_, renamed, _] = ["s1", "s2", "s3"].map(|name| add_taken(&site, name));
    start_on_laptop(&site, KEEP_ONE);
    add_taken(&site, "s4");
    site.api.world.with(|world| world.rename_snapshot(renamed, "golden"));

    site.run("deploy --yes", 0);
    assert_eq!(snapshots(&site)[3..], ["golden", "s3", "s4"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn rejected_snapshots_take_no_place() {
    let site = Site::new(1, "release.keep_snapshots = 3\n");
    for name in ["good1", "good2", "good3", "bad1", "bad2"] {
        add_taken(&site, name);
    }
    let failing = site.home.path().join("failing.toml");
    let hook = "clone.check = ['sh', '-c', 'case $DROPSCALE_SNAPSHOT in bad*) false; esac']";
    std::fs::write(&failing, format!("{NAMES}{hook}\n{TIMING}health = '1s'\n")).unwrap();
    for name in ["bad1", "bad2"] {
        site.run(&format!("deploy {name} --yes --config {}", failing.display()), 1);
    }
    site.run("deploy --yes -o text", 0).says("Deleted older snapshots: good1, bad1, bad2\n");
    assert_eq!(snapshots(&site)[3..5], ["good2", "good3"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_snapshot_stays_if_it_is_copied_or_protected_even_after_the_plan() {
    let mut site = Site::new(1, KEEP_ONE);
    for name in ["copied", "protected", "unused", "newest"] {
        add_taken(&site, name);
    }
    start_on_laptop(&site, KEEP_ONE);
    let proxy = rewritten(&site.api, |_, body| {
        for snapshot in items(body, "snapshots") {
            if snapshot["name"] == "copied" {
                snapshot["regions"].as_array_mut().unwrap().push(json!("syd1"));
            } else if snapshot["name"] == "protected" {
                snapshot["tags"] = json!(["dropscale:protect"]);
            }
        }
    });
    site.api.url.clone_from(&proxy.address);
    site.run("deploy --yes -o text", 0).says("Deleted older snapshots: unused\n");
    assert_eq!(snapshots(&site)[3..], ["copied", "protected", "newest"]);
}
