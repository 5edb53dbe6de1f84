//! Judges the droplet's answers to requests like those of the load balancer.

use super::Forwarding;
use super::facts::{Facts, Response, Section, Visit};
use super::network::server_on;
use super::report::{Report, Risk, Topic};
use crate::model::cluster::HealthCheck;

const REDIRECT_LOOP: Risk = Risk {
    topic: Topic::Https,
    consequence: "Behind the load balancer, visitors would loop for ever.",
    remedy: "Serve requests that have `X-Forwarded-Proto: https`",
};
const NOT_SERVED: Risk = Risk {
    topic: Topic::Https,
    consequence: "The load balancer sends all visitors to that port.",
    remedy: "Serve the site there, too",
};
const NO_HTTPS: Risk = Risk {
    topic: Topic::Https,
    consequence: "Links with https:// would fail once the domain has moved.",
    remedy: "Give it a certificate, as `init --domain` does for a new one",
};
const BLIND_CHECK: Risk = Risk {
    topic: Topic::HealthCheck,
    consequence: "A clone whose application is down would get requests.",
    remedy: "Let the application answer the check, which has no domain",
};
const FAILING_CHECK: Risk =
    Risk { consequence: "No droplet would count as healthy.", ..BLIND_CHECK };

/// The script follows no more redirects than this.
const MAX_REDIRECTS: usize = 3;

pub fn judge(facts: &Facts, forwarding: &Forwarding, report: &mut Report) {
    if let Some(site) = forwarding.site {
        judge_visits(facts, site.port, report);
        if serves_https(facts) && !forwarding.offers_https {
            report.add(
                &NO_HTTPS,
                format!("{} serves HTTPS, but the load balancer does not", server_on(facts, 443)),
            );
        }
        report.conclude(Topic::Https, &format!("found no redirect loop on port {}", site.port));
    }
    if let Some(check) = &forwarding.health_check {
        judge_health_check(facts, check, report);
    }
}

fn serves_https(facts: &Facts) -> bool {
    facts.listeners.iter().any(|listener| listener.port == 443)
}

fn judge_visits(facts: &Facts, port: u16, report: &mut Report) {
    let looping = facts.visits.iter().filter(|visit| leads_to_itself(facts, visit));
    if let Some(visit) = looping.min_by_key(|visit| (visit.host.len(), &visit.host)) {
        let server = server_on(facts, port);
        report.add(
            &REDIRECT_LOOP,
            format!("{server} redirects {} to itself on port {port}", visit.host),
        );
        return;
    }
    if !facts.finished.contains(&Section::Requests) {
        report.add_unfinished(Topic::Https, Section::Requests);
        return;
    }
    if facts.visits.iter().all(|visit| visit.response.status == 0) {
        report.add_gap(
            Topic::Https,
            &format!("port {port} did not answer"),
            "Run this again when it does",
        );
        return;
    }
    if !serves_https(facts) {
        return;
    }

    let Some(first) = facts.visits.iter().find(|visit| visit.host.contains(char::is_alphabetic))
    else {
        report.add_gap(
            Topic::Https,
            "found no domain to request",
            "Pass it to `init` with --domain",
        );
        return;
    };
    if facts.visits.iter().all(|visit| visit.response.is_default_page) {
        report.add(&NOT_SERVED, format!("{} gets a default page on port {port}", first.host));
    }
}

fn leads_to_itself(facts: &Facts, start: &Visit) -> bool {
    let mut visit = start;
    for _ in 0..MAX_REDIRECTS {
        if redirects_to(visit, start) {
            return true;
        }
        match facts.visits.iter().find(|next| redirects_to(visit, next)) {
            Some(next) => visit = next,
            None => return false,
        }
    }
    false
}

fn redirects_to(from: &Visit, to: &Visit) -> bool {
    let Some((host, path)) = redirect_target(&from.response, &from.host) else { return false };
    host.eq_ignore_ascii_case(&to.host) && path == to.path
}

/// Returns the host and the path of a redirect.
fn redirect_target<'a>(response: &'a Response, own_host: &'a str) -> Option<(&'a str, &'a str)> {
    if !(300..400).contains(&response.status) {
        return None;
    }
    let Some((_, url)) = response.location.split_once("://") else {
        return Some((own_host, &response.location));
    };
    let (host, path) = match url.find('/') {
        Some(slash) => url.split_at(slash),
        None => (url, "/"),
    };
    Some((host.trim_end_matches(":443"), path))
}

fn judge_health_check(facts: &Facts, check: &HealthCheck, report: &mut Report) {
    if check.protocol == "tcp" {
        let reason = "the load balancer only tests whether the port is open";
        report.add_gap(Topic::HealthCheck, reason, "An HTTP check would test the application");
        return;
    }
    let Some(response) = &facts.health else {
        report.add_unfinished(Topic::HealthCheck, Section::Requests);
        return;
    };

    let request = format!("GET {} without a domain", check.path);
    let status = response.status;
    match status {
        0 => report.add(&FAILING_CHECK, format!("{request} gets no answer")),
        400.. => report.add(&FAILING_CHECK, format!("{request} gets status {status}")),
        300.. if response.location.starts_with("https://") => {
            report.add(&BLIND_CHECK, format!("{request} is redirected to HTTPS"));
        }
        300.. => {
            let reason = format!("{request} gets status {status}, which may not count as healthy");
            report.add_gap(
                Topic::HealthCheck,
                &reason,
                "Check a path that answers with status 200",
            );
        }
        _ if response.is_default_page => {
            report.add(&BLIND_CHECK, format!("{request} gets a default page"));
        }
        _ => {
            if let Some(visit) = facts.visits.first()
                && facts.visits.iter().all(|visit| visit.response.status >= 500)
            {
                let failure = format!("{} gets status {}", visit.host, visit.response.status);
                report.add(&BLIND_CHECK, format!("{request} passes, but {failure}"));
            }
        }
    }
    report.conclude(Topic::HealthCheck, &format!("{request} gets status {status}"));
}
