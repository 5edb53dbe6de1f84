//! Leaves out an application's calls to other services, whose lines look like those of its requests.

use std::collections::BTreeSet;

use super::group::{LineGroup, LineGroups, reaches, remove_beside, sum};
use super::{MIN_SHARE_OF_REPEATS, MIN_SHARE_OF_SURER_RECORDS};
use crate::model::log_summary::{Counts, Direction, Layer, LineKind};

/// How many calls to other services an application is assumed to log for one request, at most.
const MAX_CALLS_PER_REQUEST: usize = 4;

/// What the figures of a summary have left out as calls, and what they may wrongly include.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Calls {
    /// The failures that don't count, because their lines look like calls. `left_out` finds them.
    pub failures_left_out: usize,
    /// The lines that count, although their log also has lines that are more surely requests.
    pub doubtful: usize,
}

/// Returns [`Calls::doubtful`] for the chosen groups.
pub fn count_doubtful(chosen: &LineGroups) -> usize {
    let served = chosen.keys().filter(|group| is_served(**group));
    let logs: BTreeSet<_> = served.map(|group| (group.droplet, group.log)).collect();
    let doubtful = sum(chosen, |group, _| {
        group.direction != Direction::Incoming && logs.contains(&(group.droplet, group.log))
    });
    doubtful.requests
}

/// Returns true for lines that may be calls as well as requests. The status of a job is neither.
fn is_unclear(group: LineGroup) -> bool {
    group.direction == Direction::Unclear && group.has_status && group.layer != Layer::Remark
}

fn is_served(group: LineGroup) -> bool {
    group.direction == Direction::Incoming && group.has_status && group.kind != LineKind::Guessed
}

/// Removes the unclear lines from one droplet's log, if that has enough requests with a path besides them.
/// Fewer such lines can be calls themselves, or come from another program.
pub(super) fn remove_unclear(log: &mut LineGroups) {
    let is_request = |group: LineGroup| is_served(group) && group.has_path;
    let unclear = sum(log, |group, _| is_unclear(group)).requests;
    let requests = sum(log, |group, _| is_request(group));
    let of_visitors =
        sum(log, |group, _| is_request(group) && group.has_client && !group.is_in_warning);

    let are_enough = reaches(requests.requests, MIN_SHARE_OF_REPEATS, unclear)
        || of_visitors.requests * MAX_CALLS_PER_REQUEST >= unclear;
    if are_enough {
        remove_beside(log, is_unclear, is_request);
    }
}

/// Removes the lines that show themselves to be calls, which can have a log of their own. If there is hardly
/// anything else, they are the requests.
pub(super) fn remove_outgoing(groups: &mut LineGroups) {
    let is_call = |group: LineGroup| group.direction == Direction::Outgoing;
    let is_surer = |group: LineGroup, counts: Counts| match group.direction {
        Direction::Incoming => !group.is_in_warning,
        Direction::Unclear => is_unclear(group) && !group.is_in_warning && counts.has_success(),
        Direction::Outgoing => false,
    };
    let all = sum(groups, |_, _| true).requests;
    let calls = sum(groups, |group, _| is_call(group)).requests;
    let surer = sum(groups, is_surer).with_status;
    // A few lines without a path can be about anything, such as a job.
    let with_path = sum(groups, |group, counts| is_surer(group, counts) && group.has_path);
    if !reaches(with_path.with_status, MIN_SHARE_OF_SURER_RECORDS, all)
        && surer * MAX_CALLS_PER_REQUEST < calls
    {
        return;
    }

    // Where the requests look like calls, one with the message "upstream timeout" has failed itself.
    let lookalikes = groups.iter().filter(|(group, lines)| {
        is_unclear(**group) && !group.has_path && lines.counts.has_success()
    });
    let lookalikes: BTreeSet<_> = lookalikes.map(|(group, _)| (group.log, group.kind)).collect();
    groups.retain(|group, lines| {
        !is_call(*group)
            || (lines.counts.failed > 0 && lookalikes.contains(&(group.log, group.kind)))
    });
}
