//! Judges the droplet's answers to requests like those of the load balancer.

use super::facts::{Facts, Page, Section, Visit};
use super::network::server_on;
use super::report::{Risk, SurveyReport, Topic};
use super::{Endpoint, Forwarding, names, sites};
use crate::model::cluster::HealthCheck;

const REDIRECT_LOOP: Risk = Risk {
    topic: Topic::Https,
    consequence: "Behind the load balancer, visitors would loop for ever.",
    remedy: "Serve requests that have `X-Forwarded-Proto: https`",
};
const PARTIAL_LOOP: Risk = Risk {
    consequence: "Behind the load balancer, those pages would loop for ever.",
    ..REDIRECT_LOOP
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
const WRONG_SCHEME: Risk = Risk {
    topic: Topic::Https,
    consequence: "After the move, the application may refuse every form and login.",
    remedy: "Pass on the load balancer's `X-Forwarded-Proto`",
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

pub fn judge(facts: &Facts, forwarding: &Forwarding, report: &mut SurveyReport) {
    if let Some(site) = forwarding.site {
        judge_visits(facts, site.port, report);
        if serves_https(facts) && !forwarding.offers_https {
            report.add(
                &NO_HTTPS,
                format!("{} serves HTTPS, but the load balancer does not", server_on(facts, 443)),
            );
        }
        if forwarding.offers_https {
            judge_scheme(facts, site, report);
            names::judge(facts, &forwarding.certificate_names, report);
        }
        report.conclude(Topic::Https, &format!("found no redirect loop on port {}", site.port));
    }
    if let Some(check) = &forwarding.health_check {
        judge_health_check(facts, check, forwarding.site, report);
    }
}

pub(super) fn serves_https(facts: &Facts) -> bool {
    facts.listeners.iter().any(|listener| listener.port == 443)
}

fn judge_visits(facts: &Facts, port: u16, report: &mut SurveyReport) {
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
    if facts.visits.iter().all(|visit| visit.response.page == Page::Default) {
        report.add(&NOT_SERVED, format!("{} gets a default page on port {port}", first.host));
    }
}

fn judge_scheme(facts: &Facts, endpoint: Endpoint, report: &mut SurveyReport) {
    if endpoint.uses_tls {
        return;
    }
    if !facts.finished.contains(&Section::Sites) {
        report.add_unfinished(Topic::Https, Section::Sites);
        return;
    }

    let server = server_on(facts, endpoint.port);
    for file in sites::visited(facts).flat_map(|site| &site.redirect_files) {
        let evidence = format!("{server} redirects a part of the site to HTTPS, in {file}");
        report.add(&PARTIAL_LOOP, evidence);
    }
    for visit in &facts.visits {
        let Some(site) = sites::answering(facts, &visit.host) else { continue };
        for file in &site.scheme_files {
            let evidence = format!("{server} tells the application that visitors use HTTP");
            report.add(&WRONG_SCHEME, format!("{evidence}, in {file}"));
        }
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
    let Some((host, path)) = from.redirect_target() else { return false };
    host.eq_ignore_ascii_case(&to.host) && path == to.path
}

fn judge_health_check(
    facts: &Facts,
    check: &HealthCheck,
    site: Option<Endpoint>,
    report: &mut SurveyReport,
) {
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
        _ if response.page == Page::Default => {
            report.add(&BLIND_CHECK, format!("{request} gets a default page"));
        }
        _ => {
            if let Some(visit) = facts.visits.first()
                && facts.visits.iter().all(|visit| visit.response.status >= 500)
            {
                let failure = format!("{} gets status {}", visit.host, visit.response.status);
                report.add(&BLIND_CHECK, format!("{request} passes, but {failure}"));
            } else if site.is_some_and(|site| site.port == check.port)
                && let Some(host) = host_that_the_check_misses(facts, response.page)
            {
                report.add(&BLIND_CHECK, format!("{request} gets another site than {host}"));
            }
        }
    }
    report.conclude(Topic::HealthCheck, &format!("{request} gets status {status}"));
}

/// Returns a name whose application the health check does not reach, because a placeholder or
/// another site answers it.
fn host_that_the_check_misses(facts: &Facts, checked_page: Page) -> Option<&str> {
    let is_deliberate = checked_page == Page::Signal || !facts.is_health_front_page;
    if is_deliberate {
        return None;
    }
    // A site that consists of files works as long as its web server does.
    let is_file = |visit: &Visit| matches!(visit.response.page, Page::File | Page::Default);
    if facts.visits.iter().any(is_file) {
        return None;
    }

    let mut visits: Vec<&Visit> = facts.visits.iter().collect();
    visits.sort_by_key(|visit| (visit.host.len(), &visit.host));
    for visit in visits {
        let shows_page = matches!(visit.response.status, 200..300 | 401 | 403 | 404);
        let gets_other_page = checked_page == Page::File && shows_page;
        if gets_other_page || sites::is_apart_from_default(facts, &visit.host) {
            return Some(&visit.host);
        }
    }
    None
}
