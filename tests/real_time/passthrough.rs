//! A load balancer that forwards HTTP on port 80, and passes TLS through on port 443.

use dropscale::simulator::Flaw;
use serde_json::json;

use crate::cloud::server::Server;
use crate::deploy::site::{Site, TIMING};
use crate::rewritten_api::{items, rewritten};
use crate::simulated_api::scenario;
use crate::support::common::NAMES;
use crate::support::sample::sample;

const WARNING: &str = "passes TLS through, so scaling by requests leaves out those requests";

/// Returns a cluster of two droplets, and the server that changes the rules of its load balancer.
fn site(target: &str, redirects: bool) -> (Site, Server) {
    let mut site = Site::unconfigured(scenario(1, 0.4));
    let names = NAMES.replace("scale_up = { load = 90.0 }", "");
    site.configure(&format!("{names}max = 3\nscale_down_after = 0\n{target}{TIMING}"));

    let proxy = rewritten(&site.api, move |path, body| {
        if !path.starts_with("load_balancers") {
            return;
        }
        for balancer in items(body, "load_balancers") {
            let mut encrypted = balancer["forwarding_rules"][0].clone();
            encrypted["entry_protocol"] = json!("https");
            encrypted["entry_port"] = json!(443);
            encrypted["tls_passthrough"] = json!(true);
            balancer["forwarding_rules"].as_array_mut().unwrap().push(encrypted);
            balancer["redirect_http_to_https"] = json!(redirects);
        }
    });
    site.api.url.clone_from(&proxy.address);
    (site, proxy)
}

#[test]
fn plain_requests_scale_the_cluster_both_ways_with_a_warning() {
    let cases = [("target.requests = 1", 3), ("target.requests = 1000", 1)];
    for (target, droplets) in sample(2, cases) {
        let (site, _proxy) = site(target, false);
        site.run("status -o text", 0).says(WARNING);
        site.run("auto", 0);
        assert_eq!(site.api.droplets().len(), droplets, "{target}");
    }
}

#[test]
fn redirects_scale_nothing() {
    let (site, _proxy) = site("target.requests = 1000", true);
    let status = site.run("status -o text", 0);
    assert!(!status.says("scaling by requests cannot work").text.contains(WARNING));
    site.run("auto", 0);
    assert_eq!(site.api.droplets().len(), 2);
}

#[test]
fn a_cpu_target_gets_no_warning() {
    let (site, _proxy) = site("target.cpu = 60", false);
    let text = site.run("status -o text", 0).text;
    assert!(!text.contains("warning"), "{text}");
}

#[test]
fn plain_requests_do_not_check_a_release() {
    let (site, _proxy) = site("target.requests = 1000", false);
    site.api.world.with(|world| world.add_snapshot("a", Flaw::None));
    site.run("deploy a --dry-run -o text", 0).says("does not see HTTP responses");
}
