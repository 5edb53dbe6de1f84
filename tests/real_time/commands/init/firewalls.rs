//! `init`, `up` and `doctor` with a cloud firewall that only protects the base droplet.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use dropscale::cloud::NewDroplet;
use dropscale::control::doctor::SCOPES;
use dropscale::simulator::SimulatedRule::{AdmitBalancer, LetOut, Open};
use dropscale::simulator::{ApiFault, World};

use super::{Home, PLAIN, account};
use crate::poll;
use crate::simulated_api::Api;
use crate::support::sample::{pairs, sample};

const OWNERSHIP: &str = "dropscale:clone:web:web";
const WALL: &str = "firewall.name = 'wall'";

/// An account whose token has all scopes of the guide but one.
fn account_without(scope: &str, settings: &str) -> Api {
    let all = SCOPES.split_whitespace().chain(["image:create", "load_balancer:create"]);
    let scopes: Vec<&str> = all.filter(|other| *other != scope).collect();
    account(&format!("{settings}\naccount.scopes = {scopes:?}"))
}

fn tags_of_firewall(api: &Api) -> Vec<String> {
    api.world.with(|world| world.firewalls().remove(0).tags)
}

fn has_created_nothing(api: &Api) -> bool {
    api.world.with(|world| world.balancers().is_empty() && world.images().is_empty())
}

#[test]
fn init_lists_the_change_and_makes_it() {
    let (api, home) = (account(&format!("{PLAIN}\n{WALL}")), Home::new());
    let (_, document, _) = home.run(&api, &["init", "--dry-run"]);
    assert_eq!(document["plan"]["requests"][1]["body"]["tags"][0], OWNERSHIP);
    assert!(api.is_unchanged());

    let (code, document, err) = home.run(&api, &["init", "--yes"]);
    assert!(code == 0 && document["msg"] == "The cluster web is ready", "{err}");
    assert!(document["done"][0].as_str().unwrap().contains("to the firewall \"wall\""));
    assert_eq!(tags_of_firewall(&api), [OWNERSHIP]);
    assert_eq!(home.run(&api, &["doctor"]).0, 0);
}

#[test]
fn init_leaves_a_firewall_alone_that_clones_do_not_need() {
    for settings in [
        format!("{PLAIN}\nfirewall = {{ name = 'wall', tag = 'other' }}"),
        format!("{PLAIN}\nfirewall = {{ name = 'wall', tag = 'web' }}"),
        format!("cluster = {{ plain = true, private = true }}\n{WALL}"),
    ] {
        let (_, document, err) = Home::new().run(&account(&settings), &["init", "--dry-run"]);
        let requests = document["plan"]["requests"].to_string();
        assert!(
            requests.contains("/v2/tags") && !requests.contains("firewall"),
            "{settings}: {err}"
        );
    }
}

#[test]
fn init_stops_before_anything_is_billed_if_the_firewall_cannot_be_extended() {
    let forbidden = account_without("firewall:update", &format!("{PLAIN}\n{WALL}"));
    let full = account(PLAIN);
    full.tag("web-1", "production");
    full.world.with(|world| world.add_firewall("wall", &["production", "a", "b", "c", "d"]));

    for (api, expected, cause) in [(forbidden, 4, "firewall:update"), (full, 1, "at most 5 tags")] {
        let home = Home::new();
        let (code, _, err) = home.run(&api, &["init", "--yes", "--tag", "web"]);
        assert!(code == expected && err.contains(cause), "{code}: {err}");
        assert!(err.contains("doctl compute firewall add-tags bb4b2611-"), "{err}");
        assert!(has_created_nothing(&api) && !home.config().exists());
    }
}

#[test]
fn only_a_public_droplet_needs_the_scope_for_reading() {
    let public = account_without("firewall:read", PLAIN);
    let (code, _, err) = Home::new().run(&public, &["init", "--yes"]);
    assert!(code == 4 && err.contains("lacks the scope firewall:read"), "{err}");
    assert!(public.is_unchanged());

    let private = account_without("firewall:read", "cluster = { plain = true, private = true }");
    let home = Home::new();
    for command in [&["init", "--yes"][..], &["doctor"]] {
        let (code, document, err) = home.run(&private, command);
        assert_eq!(code, 0, "{document} {err}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_existing_cluster_grows_whether_or_not_the_firewall_can_be_extended() {
    for (missing, is_extended) in [("", true), ("firewall:update", false)] {
        let (api, home) = (account_without(missing, PLAIN), Home::new());
        assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
        api.world.with(|world| world.add_firewall("wall", &[]));

        let (code, document, err) = home.run(&api, &["up", "--yes"]);
        assert!(code == 0 && err.contains(&format!("first adds their tag {OWNERSHIP}")), "{err}");
        assert_eq!(document["msg"] == "web001 is serving", is_extended, "{document}");
        assert_eq!(tags_of_firewall(&api) == [OWNERSHIP], is_extended);
        assert_eq!(home.run(&api, &["doctor"]).0, i32::from(!is_extended));
    }
}

/// Starts `init`, and kills it at the change with this index.
fn kill_init(api: &Api, home: &Home, index: usize, done: bool) {
    let is_killed = Arc::new(AtomicBool::new(false));
    let has_arrived = Arc::clone(&is_killed);
    let mut changes = 0..;
    api.world.with(|world| {
        world.inject(move |call| {
            if is_killed.load(Ordering::SeqCst) {
                return ApiFault::ConnectionLost;
            }
            // The extension starts by creating a tag.
            let counts = call.method != "GET" && (changes.start > 0 || call.path == "/v2/tags");
            if counts && changes.next() == Some(index) {
                is_killed.store(true, Ordering::SeqCst);
                return ApiFault::CallerKilled { done };
            }
            ApiFault::None
        });
    });

    let mut command = home.command(api, &["init", "--yes"]);
    let mut init = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    poll::until("the request", || has_arrived.load(Ordering::SeqCst));
    init.kill().unwrap();
    init.wait().unwrap();
    api.world.with(World::clear_injection);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn init_finishes_an_extension_in_which_it_was_killed() {
    let extended = |api: &Api| -> Vec<bool> {
        let firewalls = api.world.with(|world| world.firewalls());
        firewalls.iter().map(|firewall| firewall.tags == [OWNERSHIP]).collect()
    };
    // Two tags are created, and the base droplet and two firewalls get one. Then the marker goes.
    for (index, done) in sample(4, pairs(0..6, [false, true])) {
        let (api, home) = (account(PLAIN), Home::new());
        api.world.with(|world| {
            for (name, port) in [("ssh", 22), ("web", 80)] {
                world.add_firewall(name, &[]);
                world.set_firewall_rules(name, &[Open(port)]);
            }
        });
        kill_init(&api, &home, index, done);
        assert_ne!(extended(&api), [true, false], "{index} {done}");
        if index == 4 && !done {
            assert_eq!(extended(&api), [false, true]);
        }

        let (code, _, err) = home.run(&api, &["init", "--yes"]);
        assert_eq!((code, extended(&api)), (0, vec![true; 2]), "{index} {done}: {err}");
        assert_eq!(api.tags("web-1", "dropscale-extending:"), Vec::<String>::new());
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn only_autoscaling_that_may_write_protects_open_clones_at_once() {
    let (api, home) = (account(PLAIN), Home::new());
    assert_eq!(home.run(&api, &["init", "--yes"]).0, 0);
    api.world.with(|world| {
        let clone = NewDroplet {
            name: "web001".to_owned(),
            region: world.scenario().region.clone(),
            size: "s-1vcpu-1gb".to_owned(),
            image: world.images().last().unwrap().id,
            tags: ["web", "dropscale-serving:web", OWNERSHIP].map(str::to_owned).into(),
            ..NewDroplet::default()
        };
        world.create_droplet(&clone).unwrap();
        world.add_firewall("wall", &[]);
        world.set_firewall_rules("wall", &[AdmitBalancer(80), LetOut("all")]);
    });
    assert_eq!(home.run(&api, &["pause", "1h"]).0, 0);
    // The cache would hide the new firewall until the next step of the metrics.
    let auto = |flags: &[&str]| {
        let other = Home::new();
        let config = home.config();
        other.run(&api, &[&["auto", "--config", config.to_str().unwrap()], flags].concat());
        tags_of_firewall(&api)
    };

    for flag in ["--dry-run", "--read-only"] {
        assert_eq!(auto(&[flag]), Vec::<String>::new(), "{flag}");
    }
    assert_eq!(auto(&[]), [OWNERSHIP]);
}
