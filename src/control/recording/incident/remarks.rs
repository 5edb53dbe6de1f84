//! What the title of an incident leaves open: the parts that were not observed, and slow responses
//! beside its errors.

use super::RecordedFacts;
use super::coverage::LAG_STEPS;
use super::phrase::length;
use super::title::{self, Title};
use crate::model::cluster::Metric;

/// Returns whole sentences, or an empty text if the title says it all.
pub fn describe(facts: &RecordedFacts, title: &Title) -> String {
    let remarks = [
        slow_responses(facts, title),
        unrecorded_time(facts, title.period),
        unmeasured_errors(facts, title.period),
    ];
    let sentences: Vec<String> = remarks.iter().flatten().map(|text| format!("{text}.")).collect();
    sentences.join(" ")
}

/// Describes the slow responses beside errors, because they can last much longer than the errors.
fn slow_responses(facts: &RecordedFacts, title: &Title) -> Option<String> {
    let is_serious = title.slow.iter().any(|episode| episode.is_problem(facts.step_s));
    if title.peak(Metric::Errors).is_none() || !is_serious {
        return None;
    }
    let peak = title::worst(Metric::ResponseTime, &title.slow)?;
    Some(title::describe_harm(facts, Metric::ResponseTime, peak.value, &title.slow))
}

fn unrecorded_time(facts: &RecordedFacts, [start, end]: [i64; 2]) -> Option<String> {
    let end_so_far = end.min(facts.now).max(start);
    let unrecorded_s = facts.playback.unrecorded_s([start, end_so_far]);
    if unrecorded_s <= 0 {
        return None;
    }
    if unrecorded_s >= end - start {
        return Some("dropscale was not recording at that time".to_owned());
    }
    Some(format!("Nothing was recorded for {} of it", length(unrecorded_s)))
}

fn unmeasured_errors(facts: &RecordedFacts, [start, end]: [i64; 2]) -> Option<String> {
    if facts.playback.traffic.is_empty() {
        return None;
    }

    // A failure starts before it is seen.
    let with_lead_up = [start - LAG_STEPS * facts.step_s, end];
    if facts.coverage.samples_within(Metric::Errors, with_lead_up).is_empty() {
        return Some("Whether users got errors is not known".to_owned());
    }

    let unmeasured_s = facts.coverage.unmeasured_s(Metric::Errors, [start, end]);
    if unmeasured_s == 0 {
        return None;
    }
    Some(format!("Errors were not measured for {} of it", length(unmeasured_s)))
}
