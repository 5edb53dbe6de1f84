//! Looking at a cluster leaves requests for changing it.

use std::fs;
use std::time::Duration;

use serde_json::Value;

use crate::deploy::site::{NAMES, Site};
use crate::simulated_api::scenario;
use crate::tui::terminal::pty::Pty;
use crate::{launcher, poll};

const MINUTE_LIMIT: u64 = 250;

fn ten_droplets(settings: &str) -> Site {
    let mut account = scenario(9, 0.4);
    account.metrics.step = Duration::from_secs(120);
    account.history = Duration::from_mins(20);
    let site = Site::at_one_moment(&account);
    site.configure(&format!(
        "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\nclone_prefix = \
         'web'\nload_balancer = 'lb'\nmax = 20\n{settings}\n"
    ));
    site
}

fn sent(status: &Value) -> u64 {
    status["usage"]["sent"].as_u64().unwrap()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn ten_looks_at_ten_droplets_fit_into_a_minute() {
    for settings in ["", "target.cpu = 60", "target.cpu = 60\nforecast = 'full'"] {
        let site = ten_droplets(settings);
        let requests: Vec<u64> = (0..10).map(|_| sent(&site.run("status", 0).document)).collect();
        assert!(requests.iter().sum::<u64>() < MINUTE_LIMIT, "{settings}: {requests:?}");
    }
}

fn status_beside_the_interface() -> Value {
    let site = ten_droplets("target.cpu = 60\nforecast = 'full'");
    let cache = launcher::state_folder(site.home.path()).join("requests-web.json");
    let mut interface = Pty::run(&mut site.command("--read-only"), (120, 36));
    interface.wait_for("the cache", |_| cache.exists());

    site.run("status", 0).document
}

#[test]
fn the_interface_and_status_share_what_they_have_read() {
    // A part of the cache expires when the real clock reaches a new step, which starts at a whole minute.
    let minute = || jiff::Timestamp::now().as_second() / 60;
    let mut status = Value::Null;
    poll::until("run within one minute of the clock", || {
        let started = minute();
        status = status_beside_the_interface();
        minute() == started
    });

    assert!(sent(&status) <= 8, "{status}");
}

/// Two droplets that scale by a forecast. `others` come first, and so change their IDs.
fn team(load: f64, others: u32) -> Site {
    let mut account = scenario(1, load);
    account.metrics.step = Duration::from_secs(120);
    account.metrics.past = Duration::from_hours(8);
    account.others.droplets = others;
    let site = Site::at_one_moment(&account);
    site.configure(&NAMES.replace("scale_up = { load = 90.0 }", "target.cpu = 60"));
    site.configure("forecast = 'full'\n");
    site
}

/// Runs `status` with a cache, and returns the cache that it leaves.
fn update_cache(site: &Site, mut cache: Value) -> Value {
    let folder = launcher::state_folder(site.home.path());
    let path = folder.join("requests-web.json");
    // All real accounts have the same API.
    cache["source"] = format!("{} web lb", site.api.url).into();
    fs::create_dir_all(folder).unwrap();
    fs::write(&path, cache.to_string()).unwrap();

    site.run("status", 0);
    let updated: Value = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
    assert_eq!(updated["source"], cache["source"]);
    updated
}

fn highest_rate(cache: &Value) -> f64 {
    let samples = cache["samples"].as_array().unwrap();
    samples.iter().map(|sample| sample[1].as_f64().unwrap()).reduce(f64::max).unwrap()
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn the_requests_of_another_team_with_the_same_names_are_not_used() {
    let of_production = update_cache(&team(0.9, 0), Value::Null);
    assert!(highest_rate(&of_production) > 150.0);
    let mut of_earlier_version = of_production.clone();
    of_earlier_version.as_object_mut().unwrap().remove("owner");

    let staging = team(0.1, 3);
    for cache in [of_production, of_earlier_version] {
        assert!(highest_rate(&update_cache(&staging, cache)) < 30.0);
    }
}

#[test]
fn the_requests_of_an_earlier_version_are_kept_if_their_last_hour_is_right() {
    let site = team(0.5, 0);
    let mut cache = update_cache(&site, Value::Null);
    let owner = cache.as_object_mut().unwrap().remove("owner").unwrap();
    // The API would not return this value.
    cache["samples"][0][1] = 999.0.into();

    let updated = update_cache(&site, cache);
    assert!(highest_rate(&updated) > 900.0);
    assert_eq!(updated["owner"], owner);
}

#[test]
fn a_cached_status_decides_alike_and_a_change_reads_again() {
    let site = ten_droplets("target.cpu = 60");
    let fresh = site.run("status", 0).document;
    let cached = site.run("status", 0).document;
    assert!(sent(&cached) <= 10, "{cached}");
    assert_eq!(cached["recommendation"], fresh["recommendation"]);

    let change = site.run("auto --dry-run -vvv", 0);
    assert_eq!(change.text.matches("/metrics/droplet/cpu").count(), 10, "{}", change.text);
}

#[test]
fn doctor_and_status_both_name_a_machine_that_does_not_scale() {
    let mut account = scenario(1, 0.4);
    account.metrics.step = Duration::from_secs(120);
    account.history = Duration::from_mins(20);
    let site = Site::unconfigured(account);
    site.configure(&format!("{NAMES}min = 3\n"));
    let seen_at = jiff::Timestamp::now().as_second() - 900;
    site.api.tag("base", &format!("dropscale-seen:web:{seen_at}:on:3:5:bastion"));

    for command in ["status", "doctor"] {
        site.start(command).end().says("but bastion has not acted");
    }
}
