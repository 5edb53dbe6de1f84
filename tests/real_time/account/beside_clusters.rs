//! The account once a cluster is configured, earlier months, and the requests that looking leaves
//! to others.

use std::sync::Arc;
use std::time::Duration;

use dropscale::simulator::{Scenario, SharedWorld};
use jiff::Timestamp;
use serde_json::json;

use crate::deploy::site::{NAMES, Site};
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::{Api, ManualClock, scenario};

const SHOP: &str = "[clusters.shop]\ntag = 'shop'\nbase_droplet = '3164001'\nsnapshot = \
                    'shop-snapshot'\nclone_prefix = 'shop'\nload_balancer = 'shop-lb'\n";

fn account(clock: Arc<dyn dropscale::cloud::Clock>) -> Site {
    let mut scenario = Scenario::named("account").unwrap();
    scenario.metrics.past = Duration::ZERO;
    Site {
        api: Api::serve(SharedWorld::new(&scenario, 1, clock).unwrap()),
        home: tempfile::tempdir().unwrap(),
    }
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn all_shows_what_is_shown_without_a_configuration() {
    let site = account(ManualClock::starting_at(1_780_000_000));
    let advice = " No cluster is configured: `dropscale init` sets one up.";
    let before =
        ["status -o text", "cost -o text"].map(|line| site.run(line, 0).text.replace(advice, ""));
    site.configure(SHOP);
    assert_eq!(
        ["status --all -o text", "cost --all -o text"].map(|line| site.run(line, 0).text),
        before
    );
    site.run("cost --all --cluster worker -o text", 0).says("2 droplets");
    for line in ["run SHOP --yes --dry-run -- uptime", "logs Shop"] {
        site.run(line, 2).says("is a cluster of the configuration");
    }
}

#[test]
fn the_advice_to_set_up_a_cluster_keeps_the_account() {
    let site = account(ManualClock::starting_at(1_780_000_000));
    let flag = format!("--api-url {}", site.api.url);
    site.run(&format!("status {flag} -o text"), 0).says(&format!("`dropscale init {flag}`"));

    let status = format!("status --cluster shop-lb {flag}");
    let init = format!("dropscale init --droplet shop000 {flag}");
    site.run(&format!("{status} -o text"), 0).says(&format!("`{init}`"));
    assert_eq!(site.run(&status, 0).document["init"], init);
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn an_earlier_month_comes_from_its_invoice() {
    // 2026-05-28, and then 2026-06-02.
    let clock = ManualClock::starting_at(1_780_000_000);
    let world = SharedWorld::new(
        &Scenario { metrics: Scenario::named("calm").unwrap().metrics, ..scenario(2, 0.2) },
        1,
        clock.clone(),
    );
    let site = Site { api: Api::serve(world.unwrap()), home: tempfile::tempdir().unwrap() };
    site.configure(NAMES);
    let deleted = site.api.id("web002");
    site.api.world.with(|world| world.delete_by_hand(deleted));
    clock.advance(Duration::from_hours(4 * 24));
    let bill = site.run("cost --month last", 0).document;
    assert_eq!(
        (&bill["month"], &bill["is_complete"], &bill["so_far"]),
        (&json!("2026-05-01"), &json!(true), &bill["forecast"])
    );
    assert!(bill["deleted_droplets"]["so_far"].as_f64().unwrap() > 0.0, "{bill}");
    assert!(
        (bill["so_far"].as_f64().unwrap() - bill["invoice"].as_f64().unwrap()).abs() < 0.011,
        "{bill}"
    );
    site.run("cost --all --month may -o text", 0).says("May 2026").says("The whole invoice");
    site.run("cost --month 2026-06 -o text", 0).says("end of the month");
    site.run("cost --month 2026-07", 2).says("has not started yet");
    site.run("cost --month 2019-01", 1).says("there is no invoice for January 2019");
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn looking_again_and_again_leaves_requests_for_a_login() {
    let clock = ManualClock::starting_at(Timestamp::now().as_second());
    let site = account(clock.clone());
    let has_metrics = || {
        let ended = site.run("status", 0);
        let has_metrics = ended.text.contains("\"cpu\"");
        assert_eq!(ended.text.contains("the metrics are unknown"), !has_metrics, "{}", ended.text);
        has_metrics
    };
    assert_eq!([(); 6].map(|()| has_metrics()), [true, true, false, false, false, false]);
    assert!(
        !site.run("ssh db --dry-run", 0).text.contains("Waiting")
            && site.api.requests().len() < 200
    );
    clock.advance(Duration::from_secs(70));
    assert!(has_metrics() && site.home.path().read_dir().unwrap().next().is_none());
}

#[test]
fn a_forecast_with_short_steps_needs_few_requests() {
    let site = Site::unconfigured(scenario(1, 0.4));
    site.configure(&NAMES.replace(
        "scale_up = { load = 90.0 }",
        "forecast = 'full'\ntarget.cpu = 60\ntiming.metrics_step = '2s'",
    ));
    site.run("status", 0);
    assert!(site.api.requests().len() < 100, "{}", site.api.requests().len());
}

#[test]
fn init_explains_what_a_global_load_balancer_needs() {
    let mut site = Site::unconfigured(scenario(0, 0.2));
    let proxy = rewritten(&site.api, |_, body| {
        for balancer in items(body, "load_balancers") {
            (balancer["type"], balancer["region"]) = (json!("GLOBAL"), json!(null));
        }
    });
    site.api.url.clone_from(&proxy.address);
    for flags in ["--yes", "--yes --no-load-balancer"] {
        site.run(&format!("init --droplet base {flags}"), 2)
            .says("would send none to its clones")
            .says("a regional load balancer");
    }
    site.run("init --yes --load-balancer lb", 2).says("is a global load balancer");
    site.run("init --dry-run --load-balancer regional", 0)
        .says("connect it to the cluster's regional load balancer");
    assert!(site.api.is_unchanged());
}

#[test]
fn a_pause_until_a_days_midnight_includes_that_day() {
    let site = Site {
        api: Api::serve(
            SharedWorld::new(&scenario(1, 0.2), 1, ManualClock::starting_at(1_780_000_000))
                .unwrap(),
        ),
        home: tempfile::tempdir().unwrap(),
    };
    site.configure(&format!("{NAMES}timing.lock_settle = '10ms'\n"));
    let output = site.command("pause").arg("Friday midnight UTC+1").output().unwrap();
    assert!(
        String::from_utf8_lossy(&output.stderr).contains("was read as the end of that day"),
        "{output:?}"
    );
    // 2026-05-29T23:00:00Z
    assert_eq!(site.api.tags("base", "dropscale:pause:"), ["dropscale:pause:web:1780095600"]);
}
