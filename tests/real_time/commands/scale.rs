//! `up`, `down` and `scale`.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dropscale::simulator::World;
use serde_json::{Value, json};

use super::{keys, never_boots, program, quick, quick_config, run, up_with_check};
use crate::simulated_api::{Api, SKIPPED_TIME, scenario};
use crate::support::sample::sample;

#[test]
fn up_adds_a_clone_and_down_removes_it() {
    let cloud = Api::new(1, 0.25);
    let (code, document, err) = quick(&cloud, &["up", "--yes"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert!(document["msg"].as_str().unwrap().starts_with("web002 is serving"), "{document}");
    assert_eq!(cloud.droplets(), ["base", "web001", "web002"]);
    assert_eq!(cloud.members(), ["base", "web001", "web002"]);
    assert_eq!(cloud.tags("base", "scaling-web-").len(), 1, "the cooldown tag of scale.go");
    assert_eq!(
        cloud.tags("web002", "dropscale:"),
        ["dropscale:clone:web:web"],
        "no operation is left unfinished"
    );

    // A requested operation ignores the cooldown.
    let (code, document, err) = quick(&cloud, &["down", "--yes"]);
    assert_eq!((code, &document["success"]), (0, &json!(true)), "{document} {err}");
    assert!(!err.contains("cool"), "{err}");
    assert_eq!(cloud.droplets(), ["base", "web001"]);
    assert_eq!(keys(&document)[..2], ["success", "msg"]);
}

#[test]
fn down_removes_the_named_clone() {
    let cloud = Api::new(3, 0.25);
    let (code, document, _) = quick(&cloud, &["down", "web001", "--yes"]);
    assert_eq!(code, 0, "{document}");
    assert_eq!(cloud.droplets(), ["base", "web002", "web003"]);
}

#[test]
fn scale_adds_and_removes_clones_until_there_are_as_many_droplets() {
    let cloud = Api::new(1, 0.25);
    let (code, document, err) = quick(&cloud, &["scale", "4", "--yes"]);
    assert_eq!(
        (code, &document["msg"]),
        (0, &json!("web002, web003 are serving")),
        "{document} {err}"
    );
    let clones = document["operation"]["clones"].as_array().unwrap();
    assert_eq!(clones.iter().map(|clone| &clone["name"]).collect::<Vec<_>>(), ["web002", "web003"]);
    assert_eq!(
        document["operation"]["droplet_name"], "web002",
        "as before an operation could have several"
    );
    let (code, document, _) = quick(&cloud, &["scale", "4"]);
    assert_eq!((code, &document["msg"]), (0, &json!("the cluster has 4 droplets already")));
    let (code, document, err) = quick(&cloud, &["scale", "2", "--dry-run"]);
    assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(2)), "{err}");
    // They were created at the same time, so either can be the newest.
    let newest = document["plan"]["name"].as_str().unwrap();
    let other = if newest == "web003" { "web002" } else { "web003" };
    let (code, document, err) = quick(&cloud, &["scale", "2", "--yes"]);
    assert_eq!(
        (code, &document["msg"]),
        (0, &json!(format!("{newest}, {other} were removed"))),
        "{document} {err}"
    );
    assert_eq!(cloud.members(), ["base", "web001"]);
    for (change, count) in [("+1", 3), ("-1", 1)] {
        let (code, document, err) = quick(&cloud, &["scale", change, "--dry-run"]);
        assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(count)), "{change}: {err}");
    }
    for count in ["0", "99", "+99", "-9"] {
        let (code, _, err) = quick(&cloud, &["scale", count, "--yes"]);
        assert_eq!(code, 3, "{count}: {err}");
    }
    assert_eq!(quick(&cloud, &["scale", "3"]).0, 3, "it is not confirmed");
    assert_eq!(cloud.droplets(), ["base", "web001"]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scale_exits_with_3_if_it_stops_short_in_either_direction() {
    let mut small = scenario(1, 0.05);
    (small.account.droplet_limit, small.others.droplets) = (5, 2);
    let cloud = Api::of(&small);
    let (code, document, _) = quick(&cloud, &["scale", "4", "--yes"]);
    assert_eq!(
        (code, &document["success"], cloud.droplets().len()),
        (3, &json!(false), 3 + 2),
        "{document}"
    );
    assert!(
        document.to_string().contains("web002 is serving; the account's limit of 5 droplets"),
        "{document}"
    );
    cloud.tag("web001", "dropscale:protect");
    let (code, document, _) = quick(&cloud, &["scale", "1", "--yes"]);
    assert_eq!((code, cloud.droplets().len()), (3, 2 + 2), "{document}");
    assert!(
        document.to_string().contains("web002 was removed; no clone can be removed"),
        "{document}"
    );
}

#[test]
fn a_droplet_that_does_not_serve_is_removed_before_a_healthy_one() {
    let detach: fn(&mut World, u64) = World::detach_by_hand;
    let power_off: fn(&mut World, u64) = |world, id| assert!(world.power_off(id));
    let cases = [("web001", power_off), ("web001", detach), ("web002", power_off)];
    for (name, break_it) in sample(3, cases) {
        for arguments in [&["scale", "2", "--yes"][..], &["down", "--yes"]] {
            let cloud = Api::new(2, 0.25);
            let broken = cloud.id(name);
            cloud.world.with(|world| break_it(world, broken));
            let (code, document, err) = quick(&cloud, arguments);
            assert_eq!(
                (code, &document["msg"]),
                (0, &json!(format!("{name} was removed"))),
                "{arguments:?}: {err}"
            );
        }
    }
}

#[test]
fn scale_counts_the_droplets_that_serve() {
    let cloud = Api::new(3, 0.25);
    let broken = cloud.id("web001");
    cloud.world.with(|world| world.power_off(broken));
    let (code, document, err) = quick(&cloud, &["scale", "4", "--dry-run"]);
    assert_eq!((code, &document["plan"]["count_after"]), (0, &json!(5)), "{document} {err}");
    let (code, document, err) = quick(&cloud, &["scale", "2", "--yes"]);
    assert_eq!((code, cloud.droplets().len()), (0, 2), "{document} {err}");
    assert!(!cloud.droplets().contains(&"web001".to_owned()), "{document}");
}

#[test]
fn scale_does_not_remove_too_many_after_an_interrupted_operation() {
    let cases =
        [("3", 3, &["base", "web001", "web002", "web003"][..]), ("2", 0, &["base", "web001"])];
    for (count, exit, expected) in sample(2, cases) {
        let cloud = Api::new(3, 0.25);
        let (tag, droplet) = ("dropscale:draining:1000:00000001", cloud.id("web003"));
        cloud
            .world
            .with(|world| world.create_tag(tag).and_then(|()| world.tag_droplet(tag, droplet)))
            .unwrap();
        let (_, document, _) = quick(&cloud, &["down", "--dry-run"]);
        let (after, warning) =
            (&document["plan"]["count_after"], document["plan"]["warnings"][0].to_string());
        assert!(*after == json!(2) && warning.contains("unfinished (web003)"), "{document}");
        let (code, document, err) = quick(&cloud, &["scale", count, "--yes"]);
        assert_eq!(
            (code, cloud.droplets()),
            (exit, expected.iter().map(ToString::to_string).collect()),
            "{err}"
        );
        assert_eq!(document.to_string().contains("doctor --fix"), code == 3, "{document}");
    }
}

#[test]
fn a_clone_that_does_not_boot_is_deleted_with_exit_code_1() {
    let cloud = Api::of(&never_boots());
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "2s");
    let (code, document, _) = run(&cloud.url, &["--config", &path, "up", "--yes"]);
    assert_eq!((code, &document["success"]), (1, &json!(false)), "{document}");
    assert!(!document["msg"].as_str().unwrap().is_empty());
    assert_eq!(cloud.droplets(), ["base", "web001"], "no orphan");
    assert!(cloud.tags("base", "dropscale:claim:").is_empty(), "the lock is released");
}

#[test]
fn up_waits_for_a_slow_creation_without_the_lock() {
    let (cloud, clock) = Api::with_slow_creation(1, 0.25);
    let home = tempfile::tempdir().unwrap();
    let path = quick_config(home.path(), "1s");
    let mut command = program(home.path(), &cloud.url, &["up", "--yes", "--config", &path]);
    let child = command.stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    cloud.wait_for_handover("web002");
    clock.skip(SKIPPED_TIME);
    let output = child.wait_with_output().unwrap();
    let document: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(
        (output.status.code(), &document["msg"]),
        (Some(0), &json!("web002 is serving")),
        "{document}"
    );
    assert_eq!(cloud.tags("web002", "dropscale:"), ["dropscale:clone:web:web"]);
}

#[test]
fn a_running_release_is_only_continued_after_confirmation_and_never_with_read_only() {
    let cloud = Api::new(1, 0.25);
    let tag = "dropscale:releasing:web:1:1780000000";
    cloud.world.with(|world| {
        let base = world.droplets().find(|droplet| droplet.name == "base").unwrap().id;
        world.create_tag(tag).unwrap();
        world.tag_droplet(tag, base).unwrap();
    });
    let is_running =
        || cloud.world.with(|world| world.tags().into_iter().any(|(known, _)| known == tag));
    for arguments in [&["deploy"][..], &["deploy", "--yes", "--read-only"]] {
        let (code, document, _) = run(&cloud.url, arguments);
        assert!(code == 3 && is_running(), "{arguments:?}: {document}");
    }
}

#[test]
fn a_new_droplet_gets_requests_only_after_the_users_check() {
    let by_tag = || {
        let mut scenario = scenario(1, 0.25);
        scenario.load_balancer.tag = Some("web".to_owned());
        Api::of(&scenario)
    };
    for api in sample(2, [Api::new(1, 0.25), by_tag()]) {
        let is_attached =
            || api.world.with(|world| world.balancers().last().unwrap().members.len() > 2);
        let was_attached = Arc::new(AtomicBool::new(false));
        let seen = Arc::clone(&was_attached);
        api.world.with(|world| {
            world.after_each_call(move |_, world| {
                seen.fetch_or(
                    world.balancers().last().unwrap().members.len() > 2,
                    Ordering::Relaxed,
                );
            });
        });
        let (code, document) = up_with_check(&api, "exit 7", "2s");
        assert_eq!((code, api.droplets().len()), (1, 2), "{document}");
        assert!(
            document["msg"]
                .as_str()
                .unwrap()
                .contains("did not pass /bin/sh within 2s (exit status: 7)"),
            "{document}"
        );
        assert!(!was_attached.load(Ordering::Relaxed), "it never got requests");
        let (code, document) = up_with_check(
            &api,
            "test $DROPSCALE_DROPLET = web003 -a -n \"$DROPSCALE_PRIVATE_IP\"",
            super::AMPLE_TIME,
        );
        assert!(code == 0 && is_attached(), "{document}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn scale_moves_towards_the_limits_and_says_which_one_refuses_it() {
    let api = Api::new(3, 0.25);
    let home = tempfile::tempdir().unwrap();
    for (limits, count, expected) in [
        ("max = 2", "-1", Ok(3)),
        ("min = 6\nmax = 9", "+1", Ok(5)),
        ("max = 9", "12", Err("the maximum is 9 droplets, so a cluster of 4 cannot scale to 12")),
        ("max = 2", "3", Err("the maximum is 2")),
        ("max = 2", "+1", Err("the maximum is 2")),
        ("min = 2\nmax = 2", "-3", Err("the minimum is 2")),
        ("min = 6\nmax = 9", "-1", Err("the minimum is 6")),
    ] {
        let path = home.path().join("config.toml");
        std::fs::write(&path, format!("{}{limits}", crate::support::common::NAMES)).unwrap();
        let (code, document, _) =
            run(&api.url, &["--config", path.to_str().unwrap(), "scale", count, "--dry-run"]);
        match expected {
            Ok(after) => assert_eq!(
                (code, &document["plan"]["count_after"]),
                (0, &json!(after)),
                "{document}"
            ),
            Err(text) => assert!(code == 3 && document.to_string().contains(text), "{document}"),
        }
    }
}
