//! What the commands say and do around the snapshot of an updated base droplet.

use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{ApiError, ApiFault, Flaw, Traffic};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::site::{NAMES, Site, TIMING};
use crate::poll;
use crate::rewritten_api::rewritten;
use crate::simulated_api::{Api, SKIPPED_TIME, SkippingClock, scenario};
use crate::support::sample::sample;
use crate::tui::terminal::pty::Pty;

impl Site {
    fn with_snapshot_time(seconds: u64) -> Self {
        let mut account = scenario(1, 0.4);
        account.snapshot.time = Duration::from_secs(seconds);
        Self::of(account, "")
    }

    /// A cluster whose snapshots take [`SKIPPED_TIME`].
    fn with_slow_snapshot(settings: &str) -> (Self, Arc<SkippingClock>) {
        let mut account = scenario(1, 0.4);
        account.snapshot.time = SKIPPED_TIME;
        let (api, clock) = Api::with_late_clock(&account);
        let site = Self { api, home: tempfile::tempdir().unwrap() };
        (site.with_cluster(settings), clock)
    }

    /// Waits until the program asks whether its snapshot is ready.
    fn wait_for_snapshot_poll(&self) {
        let start = format!("GET /v2/droplets/{}/actions/", self.api.id("base"));
        poll::until("snapshot", || self.api.requests().iter().any(|it| it.starts_with(&start)));
    }

    fn tags_starting_with(&self, start: &str) -> Vec<String> {
        self.api.world.with(|world| {
            let names = world.tags().into_iter().map(|(name, _)| name.to_owned());
            names.filter(|name| name.starts_with(start)).collect()
        })
    }

    fn newest_snapshot(&self) -> (u64, String) {
        let image = self.api.world.with(|world| world.images().last().unwrap().clone());
        (image.id, image.name)
    }
}

#[test]
fn detach_offers_a_clone_if_the_minimum_needs_the_droplet() {
    let site = Site::new(0, "");
    site.run("detach base --yes", 3).says("the minimum of 1 healthy droplet needs base");

    let declined = site.in_terminal("detach base", "n\n");
    assert!(declined.contains("Add 1 clone first, and then take base out?"), "{declined}");
    assert!(site.api.is_unchanged());

    let accepted = site.in_terminal("detach base", "y\n");
    assert_eq!(site.api.members(), ["web001"], "{accepted}");
}

#[test]
fn detach_names_the_limit_that_leaves_no_room_for_a_clone() {
    Site::new(0, "max = 1\n")
        .run("detach base --yes", 3)
        .says("`dropscale limits --max 3 --until 6h`");
}

#[test]
fn errors_during_the_snapshot_are_reported_with_the_command_that_ends_them() {
    let site = Site::with_snapshot_time(600);
    let base = site.api.id("base");
    site.api.world.with(|world| world.install(base, Flaw::Errors));

    let mut deploy = site.start("deploy --yes");
    deploy.wait_for("Waiting 1s for base to write its latest changes to disk");
    deploy.wait_for("If the update on base is the cause, take it out with `dropscale detach base`");
    site.run("detach base --yes", 0);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_snapshot_of_a_killed_command_is_ours_if_its_request_was_recorded() {
    let (site, clock) = Site::with_slow_snapshot("");
    let mut deploy = site.start("deploy --yes");
    deploy.wait_for("Taking a snapshot");
    site.wait_for_snapshot_poll();
    kill_process(Pid::from_child(&deploy.child), Signal::KILL).unwrap();
    deploy.end();
    clock.skip(SKIPPED_TIME);
    poll::until("the snapshot", || site.newest_snapshot().1.starts_with("web-20"));
    let (id, name) = site.newest_snapshot();

    site.run(&format!("deploy {name} --yes"), 0);
    let proofs = site.tags_starting_with("dropscale-snapshot:");
    assert!(matches!(&proofs[..], [only] if only.contains(&format!(":{id}:"))), "{proofs:?}");
    assert_eq!(site.tags_starting_with("dropscale-taking:"), [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_release_that_loses_its_place_during_the_snapshot_continues_with_that_snapshot() {
    let (site, clock) = Site::with_slow_snapshot("max = 3\n");
    let mut terminal = Pty::run(site.command("deploy --yes").env("LANG", "C.UTF-8"), (250, 40));
    terminal.expect("Taking a snapshot");
    site.wait_for_snapshot_poll();
    site.run("up --yes", 0);
    clock.skip(SKIPPED_TIME);

    assert_eq!(terminal.wait_for_end(), 3);
    terminal.drain();
    let screen = terminal.text();
    assert!(screen.contains("✓ Snapshot") && !screen.contains("Canary"), "{screen}");
    let snapshot = site.newest_snapshot();
    let command = format!("deploy {} --extra", snapshot.1);
    assert!(screen.contains(&format!("run `dropscale {command}`")), "{screen}");

    site.run(&format!("{command} --yes"), 0);
    assert_eq!(site.newest_snapshot(), snapshot);
}

#[test]
fn a_token_that_is_revoked_during_or_after_the_snapshot_does_not_lead_to_a_second_one() {
    for (denied, advice) in [
        ("/actions/", "If the snapshot appears, `dropscale deploy web-20"),
        ("/tags", "was taken, but not released. To release it, run `dropscale deploy web-20"),
    ] {
        let site = Site::with_snapshot_time(0);
        site.api.world.with(|world| {
            world.inject(move |call| {
                let is_read_of_tags = call.method == "GET" && call.path.contains("/tags");
                if call.path.contains(denied) && !is_read_of_tags {
                    ApiFault::Error(ApiError::new(401, "Unable to authenticate you"))
                } else {
                    ApiFault::None
                }
            });
        });
        site.run("deploy --yes", 4).says(advice).says("interrupted, run `dropscale deploy web-20");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn a_snapshot_with_the_name_of_a_refused_request_is_not_ours() {
    let site = Site::with_snapshot_time(0);
    site.api.world.with(|world| {
        world.inject(|call| {
            if call.method == "POST" && call.path.ends_with("/actions") {
                ApiFault::Error(ApiError::new(400, "no snapshots today"))
            } else {
                ApiFault::None
            }
        });
    });
    let plan = site.run("deploy --dry-run", 0).document;
    let name = plan["plan"]["version"]["snapshot"].as_str().unwrap();
    site.run("deploy --yes", 1).says("no snapshots today").says("No snapshot was taken");

    site.api.world.with(|world| {
        world.inject(|_| ApiFault::None);
        world.add_snapshot(name, Flaw::None);
    });
    site.run(&format!("deploy {name} --yes"), 0);
    assert_eq!(site.tags_starting_with("dropscale-snapshot:"), [""; 0]);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn errors_that_outlast_the_canary_may_have_another_cause() {
    // The traffic of the site's past. With more, the verdict would wait to rule out an overload.
    let requests_per_second = 76.0;

    for outlasts in sample(2, [true, false]) {
        let site = Site::new(1, "release.min_requests = 10\n");
        site.api.world.with(|world| {
            world.add_built_image("new", Flaw::None);
            let mut has_begun = false;
            world.measure_traffic(move |world| {
                let has_canary = world.balancers()[0].members.len() > 2;
                has_begun |= has_canary;
                let fails = has_canary || (has_begun && outlasts);
                let successful_share = if fails { 0.8 } else { 1.0 };
                let responses_per_second = requests_per_second * successful_share;
                Traffic { requests_per_second, responses_per_second, ..Traffic::default() }
            });
        });

        let text = site.run("deploy new --yes", 1).says("new was rejected").text.clone();
        let doubt = "may be innocent: 20.0% of all responses are still server errors without it";
        assert_eq!(text.contains(doubt), outlasts, "{text}");
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_redirects_beside_passed_through_tls_are_not_trusted() {
    let site = Site::unconfigured(scenario(1, 0.4));
    let targets = "target = { requests = 50 }\nforecast = 'full'";
    site.configure(&(NAMES.replace("scale_up = { load = 90.0 }", targets) + TIMING));
    site.api.world.with(|world| world.add_snapshot("a", Flaw::None));
    let server = rewritten(&site.api, |_, body| {
        let rules = json!([
            { "entry_protocol": "http", "entry_port": 80 },
            { "entry_protocol": "https", "entry_port": 443, "tls_passthrough": true },
        ]);
        for pointer in ["/load_balancer", "/load_balancers/0"] {
            if let Some(balancer) = body.pointer_mut(pointer) {
                balancer["forwarding_rules"] = rules.clone();
                balancer["redirect_http_to_https"] = json!(true);
            }
        }
    });
    let run = |line: &str| {
        let output =
            site.command(line).env("DIGITALOCEAN_API_URL", &server.address).output().unwrap();
        String::from_utf8([output.stderr, output.stdout].concat()).unwrap()
    };

    assert!(run("status").contains("so scaling by requests cannot work"));
    assert!(run("deploy a --yes --strict").contains("could not be checked"));
    assert!(run("deploy a --yes").contains("is not checked"));
    let requests = site.api.requests();
    assert!(!requests.iter().any(|request| request.contains("_http_")), "{requests:?}");
}
