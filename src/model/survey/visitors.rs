//! Finds what tells visitors apart by their address, which the load balancer replaces with its own.

use super::facts::{Directive, Facts, RuleKind, Section, Site};
use super::network::server_on;
use super::report::{Danger, Risk, SurveyReport, Topic};
use super::{Forwarding, sites};

const SHARED_LIMIT: Risk = Risk {
    topic: Topic::Visitors,
    consequence: "All visitors would share the load balancer's address, and one limit.",
    remedy: "Take the visitor's address from `X-Forwarded-For`",
};
const SHARED_BAN: Risk = Risk {
    topic: Topic::Visitors,
    consequence: "It would ban the load balancer, and so all visitors.",
    remedy: "Add your VPC's range to `ignoreip`",
};
const BLIND_RULE: Risk = Risk {
    consequence: "It would only see the load balancer, and admit everyone or no one.",
    ..SHARED_LIMIT
};
const OPENED_PAGE: Risk = Risk {
    consequence: "The load balancer is in that network, so the page would be public.",
    ..SHARED_LIMIT
};
const INVALID_CONFIGURATION: Risk = Risk {
    topic: Topic::Visitors,
    consequence: "nginx refuses to reload, and would not start on a clone.",
    remedy: "Keep one such line, and check the result with `nginx -t`",
};

pub fn judge(facts: &Facts, forwarding: &Forwarding, report: &mut SurveyReport) {
    let Some(endpoint) = forwarding.site else { return };
    let visited: Vec<&Site> = sites::visited(facts).collect();
    let server = server_on(facts, endpoint.port);

    for Directive { name, file } in &facts.repeated_settings {
        let evidence = format!("{server} has `{name}` twice, the second time in {file}");
        report.add(&INVALID_CONFIGURATION, evidence);
    }
    for file in files_that_would_open(facts, &visited, forwarding) {
        let evidence = format!("{server} limits a page to the private network, in {file}");
        report.add_with_danger(&OPENED_PAGE, evidence, Some(Danger::OpenPage));
    }
    for rule in visited.iter().flat_map(|site| &site.access_rules) {
        if rule.kind == RuleKind::Visitors {
            let evidence = format!("{server} admits or refuses visitors by their address");
            report.add(&BLIND_RULE, format!("{evidence}, in {}", rule.file));
        }
    }
    for file in visited.iter().flat_map(|site| &site.limit_files) {
        report.add(&SHARED_LIMIT, format!("{server} has a limit for each address, in {file}"));
    }

    let sections = [Section::Sites, Section::Bans, Section::Requests];
    // fail2ban bans the addresses in the log. That is harmless if the log has those of visitors.
    let logs_visitors = visited.iter().any(|site| site.sees_visitors);
    if !logs_visitors && sections.iter().all(|section| facts.finished.contains(section)) {
        let port = endpoint.port;
        for jail in &facts.jails {
            report.add(&SHARED_BAN, format!("the jail {jail} of fail2ban guards port {port}"));
        }
    }

    report.require(Topic::Visitors, facts, &sections);
    report.conclude(Topic::Visitors, "found no limit, ban or rule that needs a remedy");
}

/// Returns the files with rules that keep the public out, but would admit the load balancer.
fn files_that_would_open<'a>(
    facts: &'a Facts,
    visited: &[&'a Site],
    forwarding: &Forwarding,
) -> Vec<&'a str> {
    // If an existing load balancer only leads to private sites, their rules are meant to admit it.
    let is_private =
        |site: &Site| site.access_rules.iter().any(|rule| rule.kind == RuleKind::PrivateSite);
    let has_public_site = visited.iter().any(|site| !site.sources.is_empty() && !is_private(site));
    let is_open_on_purpose = !forwarding.is_planned && !has_public_site;

    // Anyone can send another site's name to the load balancer, even if its DNS points elsewhere.
    let reachable = sites::on_port(facts).chain(visited.iter().copied());
    let mut files = Vec::new();
    for rule in reachable.flat_map(|site| &site.access_rules) {
        match rule.kind {
            RuleKind::Visitors => {}
            RuleKind::PrivateSite if is_open_on_purpose => {}
            RuleKind::PrivateSite | RuleKind::PrivatePage => files.push(rule.file.as_str()),
        }
    }
    files
}
