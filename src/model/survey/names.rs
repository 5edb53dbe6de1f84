//! Finds names of the site that the load balancer's certificate lacks.

use super::facts::{Facts, Page, Visit};
use super::http::serves_https;
use super::report::{Risk, SurveyReport, Topic};
use crate::model::cluster::covers_domain;

const UNCOVERED: Risk = Risk {
    topic: Topic::Https,
    consequence: "Its visitors would get a certificate error.",
    remedy: "Use a certificate with both names. For a new load balancer, pass --domain for each",
};

/// Returns `www.example.com` for `example.com`, and the other way round.
pub fn www_twin(host: &str) -> String {
    match host.strip_prefix("www.") {
        Some(bare) => bare.to_owned(),
        None => format!("www.{host}"),
    }
}

pub fn judge(facts: &Facts, certificate_names: &[String], report: &mut SurveyReport) {
    let covers = |host: &str| covers_domain(certificate_names, host);
    let mut visits: Vec<&Visit> = facts.visits.iter().chain(&facts.other_visits).collect();
    visits.sort_by_key(|visit| &visit.host);

    for visit in &visits {
        let Some(target) = own_target(facts, visit) else { continue };
        let host = &visit.host;
        if certificate_names.is_empty() {
            let reason = format!("{host} redirects to {target}, and the certificate may lack that");
            report.add_gap(Topic::Https, &reason, "Make sure that it has both names");
        } else if covers(host) && !covers(target) {
            add(report, target, &format!("to which {host} redirects"));
        } else if !covers(host) && covers(target) && is_twin_of_site(facts, host, target) {
            add(report, host, &format!("which redirects to {target}"));
        }
    }

    // Both names work with HTTPS today, and `www` usually follows its domain in DNS.
    for visit in visits {
        let twin = www_twin(&visit.host);
        let is_lost = !covers(&visit.host) && covers(&twin) && serves_https(facts);
        if is_lost && is_served(visit) && facts.configured_names.contains(&visit.host) {
            add(report, &visit.host, &format!("which this droplet serves beside {twin}"));
        }
    }
}

fn add(report: &mut SurveyReport, name: &str, relation: &str) {
    if report.uncovered_names.iter().any(|known| known == name) {
        return;
    }
    report.uncovered_names.push(name.to_owned());
    report.add(&UNCOVERED, format!("the certificate lacks {name}, {relation}"));
}

/// Returns true if `host` is the `www` twin of a site, and is configured. A redirect alone proves
/// nothing, because a site may redirect every unknown name.
fn is_twin_of_site(facts: &Facts, host: &str, site: &str) -> bool {
    www_twin(site) == host && facts.configured_names.contains(host)
}

/// Returns the name that a visit is redirected to, if it is another name of this droplet. Other
/// names, such as that of a login service, do not move to the load balancer.
fn own_target<'a>(facts: &'a Facts, visit: &Visit) -> Option<&'a str> {
    let (name, _) = visit.redirect_target()?;
    let mut visits = facts.visits.iter().chain(&facts.other_visits);
    let target = visits.find(|other| other.host.eq_ignore_ascii_case(name))?;
    if target.host == visit.host || !is_served(target) {
        return None;
    }

    if facts.configured_names.contains(&target.host) || www_twin(&visit.host) == target.host {
        return Some(&target.host);
    }
    // A default site answers any name, so the target only counts if all known names just redirect.
    let only_redirects = facts.visits.iter().all(|known| known.response.is_redirect());
    let shows_site = target.response.status == 200 && target.response.page == Page::Own;
    if only_redirects && shows_site { Some(&target.host) } else { None }
}

fn is_served(visit: &Visit) -> bool {
    // These answers mean that the web server or the application does not know the name.
    let is_refused = matches!(visit.response.status, 0 | 400 | 404 | 421);
    !is_refused && visit.response.page != Page::Default
}
