//! Decides which lines count as requests, for the summary and for `backtest`.
//!
//! A single line is rarely enough to decide, so the rules compare `group`s of similar lines in a
//! log. They remove `calls` to other services and `repeats` of the same request, and ignore
//! implausible `statuses`. If a log is ambiguous, its lines count, because hiding a failure is
//! worse than counting a request twice. `left_out` then judges each failure in the groups that
//! were removed.

mod calls;
mod group;
mod repeats;
mod statuses;

use std::collections::BTreeMap;

pub use calls::{Calls, count_doubtful};
pub use group::{GroupLines, LineGroup, LineGroups};
use group::{for_each, sum};
pub use statuses::StatusGuesses;

use super::Layer;

/// The share of the records that must be surer signs of a request for the others to be left out.
const MIN_SHARE_OF_SURER_RECORDS: f64 = 0.05;

/// The share of the busiest layer's requests that a layer needs. It is low because an application can
/// log several calls to other services for each request.
const MIN_SHARE_OF_BUSIEST: f64 = 0.1;

/// The share of the lines of one sort that another sort must reach to have a line for each of them.
const MIN_SHARE_OF_REPEATS: f64 = 0.8;

/// Returns the groups that have each request of a visitor once. A group whose statuses cannot be
/// believed has none in its counts.
pub fn choose_requests(mut groups: LineGroups) -> LineGroups {
    let has_application_log = has_application_log(&groups);
    groups.retain(|group, _| {
        !group.is_check && (has_application_log || group.layer != Layer::Application)
    });

    for_each(&mut groups, |group| (group.droplet, group.log), calls::remove_unclear);
    calls::remove_outgoing(&mut groups);
    remove_mentions(&mut groups);
    for_each(&mut groups, |group| group.droplet, keep_outermost_layer);
    for_each(&mut groups, |group| group.log, keep_one_line_for_each_request);
    groups
}

fn keep_one_line_for_each_request(log: &mut LineGroups) {
    statuses::forget_wrong_guesses(log);
    repeats::remove_starts(log);
    repeats::remove_messages(log);
    statuses::forget_rare_statuses(log);
}

/// Returns false if the application only names requests in error messages. Those may be its own
/// calls, and give no failure rate. All droplets are checked, since one may fail every request.
fn has_application_log(groups: &LineGroups) -> bool {
    groups.keys().any(|group| group.layer == Layer::Application && !group.is_in_error_message)
}

/// Removes the messages that only name a request, unless there is hardly anything else. All droplets are
/// checked, because one that hangs still writes them.
fn remove_mentions(groups: &mut LineGroups) {
    let mentions = sum(groups, |group, _| group.layer == Layer::Mention).requests;
    let surer = sum(groups, |group, _| group.layer < Layer::Mention).requests;
    if surer as f64 > mentions as f64 * MIN_SHARE_OF_BUSIEST {
        groups.retain(|group, _| group.layer != Layer::Mention);
    }
}

/// Keeps a droplet's layer that is nearest to the visitors, skipping any with only stray requests.
fn keep_outermost_layer(groups: &mut LineGroups) {
    let mut layers = BTreeMap::<Layer, usize>::new();
    for (group, lines) in &*groups {
        *layers.entry(group.layer).or_default() += lines.counts.requests;
    }

    let least = layers.values().max().map_or(0.0, |most| *most as f64 * MIN_SHARE_OF_BUSIEST);
    if let Some((layer, _)) = layers.into_iter().find(|(_, requests)| *requests as f64 > least) {
        groups.retain(|group, _| group.layer == layer);
    }
}
