//! Commands spare the token's requests, and call nothing fine that they have not examined.

use dropscale::simulator::SharedWorld;
use serde_json::json;

use crate::cloud::server::{Server, with_headers};
use crate::deploy::site::{NAMES, Site};
use crate::rewritten_api::{extended, forward};
use crate::simulated_api::{Api, ManualClock, scenario};

#[test]
fn a_repeated_status_of_a_young_cluster_costs_less_than_half() {
    let world =
        SharedWorld::new(&scenario(1, 0.4), 1, ManualClock::starting_at(1_780_000_030)).unwrap();
    let site = Site { api: Api::serve(world), home: tempfile::tempdir().unwrap() };
    site.configure(
        &NAMES.replace("scale_up = { load = 90.0 }", "forecast = 'full'\ntarget.cpu = 60"),
    );
    let rows = || {
        let text = site.run("status -o wide", 0).text;
        text.lines().find(|line| line.starts_with("web001")).unwrap().to_owned()
    };
    let first_rows = rows();
    let first = site.api.requests().len();
    assert_eq!(rows(), first_rows);
    let second = site.api.requests().len() - first;
    println!("{first} requests, and then {second}");
    assert!(second * 2 <= first && second <= 20, "{:#?}", &site.api.requests()[first..]);
}

/// Answers the first request with a rate limit.
fn limit_first_request(site: &mut Site, wait_s: u64) -> Server {
    let address = site.api.url.trim_start_matches("http://").to_owned();
    let proxy = Server::start(move |asked, earlier_requests| {
        if earlier_requests == 0 {
            return with_headers(429, &format!("retry-after: {wait_s}\r\n"), b"{}");
        }
        let (status, headers, body) = forward(&address, asked);
        with_headers(status, &headers, body.as_bytes())
    });
    site.api.url.clone_from(&proxy.address);
    proxy
}

#[test]
#[ignore = "slow: .ci/run runs it"]
fn commands_wait_for_the_next_minute_and_say_so() {
    for line in ["up --yes", "ssh base --dry-run", "pause 1h", "init --dry-run", "status --all"] {
        let mut site = Site::new(1, "");
        let limited = Server::start(|_, _| with_headers(429, "retry-after: 59\r\n", b"{}"));
        site.api.url.clone_from(&limited.address);
        site.start(line).wait_for("requests are used up. Waiting");
    }

    let mut site = Site::new(1, "");
    let _proxy = limit_first_request(&mut site, 10);
    let ended = site.run("up --yes", 0);
    assert_eq!(ended.text.matches("requests are used up").count(), 1, "{}", ended.text);
    assert_eq!(site.api.droplets().len(), 3);
}

#[test]
fn a_sum_without_a_replaced_base_droplet_is_not_complete() {
    let mut site = Site::new(0, "");
    let base = site.api.id("base").to_string();
    let balancer = site.api.world.with(|world| world.balancers()[0].id.clone());
    let proxy = extended(&site.api, move |path, body| {
        if path.starts_with("customers/my/invoices?") {
            *body = json!({ "invoices": [{ "invoice_uuid": "a", "invoice_period": "2020-01", "amount": "24" }] });
        } else if path.starts_with("customers/my/invoices/") {
            *body = json!({ "invoice_items": [
                { "product": "Droplets", "resource_id": base, "description": "base", "amount": "2" },
                { "product": "Droplets", "resource_id": "7", "description": "old-base (s-1vcpu-2gb)", "amount": "10" },
                { "product": "Load Balancers", "resource_uuid": balancer, "description": "lb", "amount": "12" },
            ] });
        }
    });
    site.api.url.clone_from(&proxy.address);

    for line in ["cost --month 2020-01", "cost"] {
        assert_eq!(site.run(line, 0).document["is_complete"], false, "{line}");
        site.run(&format!("{line} -o text"), 0).says("at least").says("not included: old-base");
    }
}

#[test]
fn the_doctor_notes_overload_and_a_cluster_below_its_minimum() {
    let site = Site::of(scenario(0, 0.94), "min = 2\n");
    let ended = site.start("doctor -o text").end();
    ended
        .says("note: the cluster is overloaded")
        .says("has 1 serving droplet, but its minimum is 2");
    assert!(!ended.text.contains("No problems found in cluster web."), "{}", ended.text);
}
