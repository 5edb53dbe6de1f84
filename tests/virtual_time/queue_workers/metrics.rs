//! The user's own metrics as targets.

use std::time::Duration;

use dropscale::cluster::ToAdvice;
use dropscale::config::parse_str;
use tokio::time::sleep;

use super::{BACKLOG, configuration, workers};
use crate::deploy::driver::MINUTE;
use crate::support::sample::sample;

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn a_total_is_divided_among_the_droplets_whatever_their_number() {
    let bench = workers(0, BACKLOG);
    let mut controller = bench.controller();
    bench.set_backlog("33");
    let first = controller.evaluate().await.unwrap();
    assert_eq!(first.decision.to_string(), "1 → 5: backlog/droplet 33, target 8");
    bench.autoscale(&mut controller, MINUTE * 120).await;
    assert_eq!((bench.count(), bench.creates()), (5, 4));
}

#[tokio::test(start_paused = true)]
async fn anything_but_one_number_removes_nothing() {
    let cases = ["", "NaN", "0\n0", "-1", "ERR unknown command"];
    for answer in sample(5, cases) {
        let bench = workers(2, BACKLOG);
        let mut controller = bench.controller();
        bench.set_backlog("0");
        bench.autoscale(&mut controller, MINUTE * 8).await;
        bench.set_backlog(answer);
        let seen = bench.autoscale(&mut controller, MINUTE * 30).await;
        assert_eq!(
            seen.decision.to_string(),
            "no change: no data for backlog/droplet",
            "{answer:?}"
        );
        bench.reports("cannot rely on the metric backlog").await;
        bench.set_backlog("0");
        let seen = bench.autoscale(&mut controller, MINUTE * 8).await;
        assert!(
            seen.decision.to_string().contains("waiting up to"),
            "the gap says nothing: {}",
            seen.decision
        );
        assert_eq!(bench.finishing(), [""; 0]);
        bench.autoscale(&mut controller, MINUTE * 4).await;
        assert_eq!(bench.finishing().len(), 2);
    }
}

#[tokio::test(start_paused = true)]
async fn the_wait_before_scaling_down_survives_one_unknown_reading_and_restarts_after_two() {
    for (unknown_for, removed) in [(Duration::ZERO, 2), (MINUTE / 2, 0)] {
        let bench = workers(2, BACKLOG);
        let mut controller = bench.controller();
        for (answer, time) in [("0", MINUTE * 8), ("ERR", unknown_for), ("0", MINUTE * 4)] {
            bench.set_backlog(answer);
            bench.autoscale(&mut controller, time).await;
            sleep(MINUTE / 2).await;
        }
        assert_eq!(bench.finishing().len(), removed, "{unknown_for:?}");
    }
}

#[tokio::test(start_paused = true)]
#[ignore = "slow: .ci/run runs it"]
async fn an_average_scales_like_the_cpu_and_a_latency_one_droplet_at_a_time() {
    let bench = workers(1, "metrics.busy = { command = 'count', average = 50 }");
    bench.set_backlog("90");
    assert_eq!(bench.controller().evaluate().await.unwrap().decision.desired, 4);
    let bench = workers(1, "metrics.wait = { command = 'count', latency = 30 }");
    bench.set_backlog("900");
    bench.autoscale(&mut bench.controller(), MINUTE * 60).await;
    assert_eq!(bench.count(), 3, "the first one did not help");
}

#[test]
fn mistakes_in_the_configuration_are_named() {
    let prometheus = |url: &str| {
        format!("metrics.a = {{ prometheus = '{url}', query = 'up', per_droplet = 1 }}")
    };
    for (settings, expected) in [
        ("metrics.a = { command = 'c' }".to_owned(), "metrics.a needs exactly one target"),
        (
            "metrics.a = { command = 'c', average = 1, latency = 1 }".to_owned(),
            "exactly one target",
        ),
        ("metrics.a = { command = 'c', per_droplet = 0 }".to_owned(), "a number from 0.01"),
        ("metrics.a = { command = 'c', per_droplet = nan }".to_owned(), "a number from 0.01"),
        ("metrics.a = { comand = 'c', per_droplet = 1 }".to_owned(), "did you mean \"command\"?"),
        ("metrics.a = { query = 'up', per_droplet = 1 }".to_owned(), "needs either command"),
        ("metrics.cpu = { command = 'c', average = 1 }".to_owned(), "a metric of DigitalOcean"),
        ("metrics.'a b' = { command = 'c', average = 1 }".to_owned(), "letters, digits and '_'"),
        ("metrics.command = 'c'".to_owned(), "must be a table"),
        (prometheus("http://198.51.100.1:9090"), "starts with https"),
        (prometheus("http://169.254.169.254"), "starts with https"),
        (prometheus("http://[fe80::1]"), "starts with https"),
        (prometheus("http://10.0.0.1.example.com"), "starts with https"),
        (prometheus("http://10.0.0.1', credentials_file = 'secret"), "has credentials, so"),
        (prometheus("http://10.0.0.1', ca_file = 'ca.pem"), "with https for its ca_file"),
        (prometheus("https://example.com', tenant = 'a b"), "without blanks"),
        (prometheus("https://me:hunter2@example.com"), "credentials_file"),
        (prometheus("https://example.com/api/v1/query"), "without /api/v1"),
        (format!("{BACKLOG}\nscale_up.cpu = 70"), "by targets or by thresholds"),
        ("target.requests = 100".to_owned(), "target.requests needs a load balancer"),
        ("target.cpu = 60\nforecast = 'full'".to_owned(), "forecast needs a load balancer"),
    ] {
        let error = parse_str(&configuration(&settings), "jobs").unwrap_err().to_advice().plain();
        assert!(error.contains(expected) && !error.contains("hunter2"), "{settings}: {error}");
    }
    for (line, expected) in [
        ("", "load_balancer is missing"),
        ("load_balancer = true", "a name or ID, or false"),
        ("load_balancer = ''", "a name or ID, or false"),
        ("load_balancer = 'lb'\nclone.drain = 'drain'", "needs `load_balancer = false`"),
    ] {
        let error = parse_str(&configuration("").replace("load_balancer = false", line), "jobs")
            .unwrap_err()
            .to_advice()
            .plain();
        assert!(error.contains(expected), "{line}: {error}");
    }
}

#[test]
fn a_private_address_needs_no_https_and_any_prefix_is_a_server() {
    for url in [
        "http://10.114.0.2:9090",
        "http://[fd12::1]/select/0/prometheus",
        "https://example.com/api/v1/namespaces/a/proxy",
    ] {
        let metric = format!(
            "metrics.a = {{ prometheus = '{url}', query = 'up', per_droplet = 1, tenant = 7 }}"
        );
        assert!(
            dropscale::config::parse_str(&super::configuration(&metric), "jobs").is_ok(),
            "{url}"
        );
    }
}
