//! Judges whether a droplet can be cloned, from the output of the scripts in `assets/survey`, which
//! run on that droplet.
//!
//! `facts` parses that output. `data`, `http`, `names`, `visitors`, `start`, `network`, `once` and
//! `changes` judge it, `sites` finds the web server's site for a request, and `report` holds the
//! results. A finding is a guess, so only one with a `Danger` stops anything. `connections` and
//! `rate_limits` only add notes.

mod changes;
mod connections;
mod data;
mod facts;
mod http;
mod names;
mod network;
mod once;
mod rate_limits;
mod report;
mod sites;
mod start;
#[cfg(test)]
mod tests;
mod visitors;

pub(crate) use changes::judge_changes;
pub(crate) use connections::connection_notes;
pub(crate) use facts::Facts;
pub(crate) use names::www_twin;
pub(crate) use report::{Danger, Finding, REMEDIES_PAGE, SurveyReport, Topic};

use crate::model::cluster::{Droplet, HealthCheck};

/// A port of the droplets that gets HTTP requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Endpoint {
    pub port: u16,
    pub uses_tls: bool,
}

/// How a load balancer reaches its droplets.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Forwarding {
    /// Where the requests of visitors arrive, unless their connections are passed through.
    pub site: Option<Endpoint>,
    pub health_check: Option<HealthCheck>,
    pub offers_https: bool,
    /// The names in the load balancer's certificate, in lower case. Empty if they are unknown.
    pub certificate_names: Vec<String>,
    pub uses_proxy_protocol: bool,
    /// Whether the load balancer has yet to be created.
    pub is_planned: bool,
}

/// Judges a base droplet. Queue workers have no forwarding.
pub(crate) fn judge_base(
    facts: &Facts,
    base: &Droplet,
    forwarding: Option<&Forwarding>,
) -> SurveyReport {
    let mut report = SurveyReport::default();
    data::judge_base(facts, &mut report);
    once::judge(facts, &mut report);
    start::judge(facts, forwarding.is_none(), &mut report);
    network::judge(facts, base, forwarding, &mut report);
    if let Some(forwarding) = forwarding {
        http::judge(facts, forwarding, &mut report);
        visitors::judge(facts, forwarding, &mut report);
        rate_limits::judge(facts, &mut report);
    }
    report
}

/// Judges the files that were written on a clone since its creation.
pub(crate) fn judge_clone(facts: &Facts) -> SurveyReport {
    let mut report = SurveyReport::default();
    data::judge_clone(facts, &mut report);
    report
}
