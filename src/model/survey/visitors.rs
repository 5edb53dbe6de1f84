//! Finds what tells visitors apart by their address, which the load balancer replaces with its own.

use super::facts::{Facts, Section, Site};
use super::network::server_on;
use super::report::{Report, Risk, Topic};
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

pub fn judge(facts: &Facts, forwarding: &Forwarding, report: &mut Report) {
    let Some(endpoint) = forwarding.site else { return };
    let visited: Vec<&Site> =
        facts.visits.iter().filter_map(|visit| sites::serving(facts, &visit.host)).collect();

    let server = server_on(facts, endpoint.port);
    for file in visited.iter().flat_map(|site| &site.limit_files) {
        report.add(&SHARED_LIMIT, format!("{server} has a limit for each address, in {file}"));
    }

    let sections = [Section::Sites, Section::Bans, Section::Requests];
    // A jail bans the addresses in a log, which are then those of visitors.
    let logs_visitors = visited.iter().any(|site| site.sees_visitors);
    if !logs_visitors && sections.iter().all(|section| facts.finished.contains(section)) {
        let port = endpoint.port;
        for jail in &facts.jails {
            report.add(&SHARED_BAN, format!("the jail {jail} of fail2ban guards port {port}"));
        }
    }

    report.require(Topic::Visitors, facts, &sections);
    report.conclude(Topic::Visitors, "found no rate limit or ban that all would share");
}
