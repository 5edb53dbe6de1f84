//! Finds rate limits whose refusals look like an overload. The site works with them, so the result
//! is a note.

use super::facts::Directive;
use super::{Facts, Finding, SurveyReport, Topic, sites};
use crate::model::cluster::advise;

const CONSEQUENCE: &str = "A throttled crawler would look like an overload, and add droplets.";

pub fn judge(facts: &Facts, report: &mut SurveyReport) {
    // The load balancer counts the errors of every site behind it.
    let reachable = sites::on_port(facts).chain(sites::visited(facts));
    for Directive { name, file } in reachable.flat_map(|site| &site.limits_with_errors) {
        let note = Finding {
            topic: Topic::RateLimits,
            evidence: format!("nginx's `{name}` answers with a server error, in {file}"),
            consequence: CONSEQUENCE.to_owned(),
            remedy: advise!("Set `{name}_status 429`"),
            danger: None,
        };
        if !report.notes.contains(&note) {
            report.notes.push(note);
        }
    }
}
