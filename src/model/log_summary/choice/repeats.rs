//! Leaves out the further lines that an application writes about a request.

use super::group::{LineGroup, LineGroups, reaches, remove_beside, sum};
use super::{MIN_SHARE_OF_REPEATS, MIN_SHARE_OF_SURER_RECORDS};
use crate::model::log_summary::{Counts, Direction, LineKind};

/// How many records with a status an application usually adds to that of a failed request, at most.
const MAX_ERROR_MESSAGES_PER_FAILURE: usize = 2;

/// Removes the lines that an application writes for a request before it knows the status.
pub(super) fn remove_starts(log: &mut LineGroups) {
    let is_start =
        |group: LineGroup, counts: Counts| counts.with_status == 0 && !group.has_odd_number();
    let starts = sum(log, is_start).requests;
    let ends = sum(log, |group, counts| counts.with_status > 0 && group.kind != LineKind::Guessed);
    // A few lines without a status are requests that were aborted.
    if starts * 2 < ends.requests {
        return;
    }

    let has_end_for_each = reaches(ends.requests, MIN_SHARE_OF_REPEATS, starts);
    // A request can have many steps, but an access log has only one line for it.
    let has_steps = sum(log, |group, _| !group.is_in_warning).has_success()
        && reaches(ends.requests, MIN_SHARE_OF_SURER_RECORDS, starts + ends.requests)
        && !log.keys().any(|group| group.kind == LineKind::Access && !group.has_status);
    if has_end_for_each || has_steps {
        // A droplet that hangs has nothing else.
        log.retain(|group, lines| !is_start(*group, lines.counts));
    }
}

/// The records of a log, by whether their status has one of the known names.
struct RecordKinds {
    named: Counts,
    others: Counts,
    /// How many of the other records are messages or calls.
    messages: usize,
    /// Whether a named record reports a success, and is no warning.
    has_named_success: bool,
}

impl RecordKinds {
    /// Returns true if the other records are the requests, and the named ones only add to a few.
    fn are_others_requests(&self) -> bool {
        let are_others_messages = self.messages * 2 > self.others.requests;
        self.others.with_status > self.named.with_status && !are_others_messages
    }

    /// Returns true if the named records are the requests. Without a success, they may be error messages.
    fn are_named_requests(&self) -> bool {
        let Self { named, others, .. } = self;
        if !reaches(named.with_status, MIN_SHARE_OF_SURER_RECORDS, named.requests + others.requests)
        {
            return false;
        }

        // Either kind may be about calls to a backend, so a majority only goes if that hides no failures.
        if self.has_named_success {
            return others.with_status <= named.with_status || named.failed >= others.failed;
        }
        others.with_status > 0 && named.failed > others.failed * MAX_ERROR_MESSAGES_PER_FAILURE
    }
}

/// Removes the further lines with a status that an application writes for a request.
pub(super) fn remove_messages(log: &mut LineGroups) {
    let is_named = |group: LineGroup| {
        matches!(group.kind, LineKind::Access | LineKind::Named) || group.has_odd_number()
    };
    let is_message = |group: LineGroup| {
        group.kind == LineKind::Message || group.direction == Direction::Outgoing
    };
    let kinds = RecordKinds {
        named: sum(log, |group, _| is_named(group)),
        others: sum(log, |group, _| !is_named(group)),
        messages: sum(log, |group, _| !is_named(group) && is_message(group)).requests,
        has_named_success: sum(log, |group, _| is_named(group) && !group.is_in_warning)
            .has_success(),
    };

    if kinds.are_others_requests() {
        remove_beside(
            log,
            |group| is_named(group) && !group.has_odd_number(),
            |group| !is_named(group),
        );
    } else if kinds.are_named_requests() {
        log.retain(|group, _| is_named(*group) || group.has_status);
        remove_beside(log, |group| !is_named(group), is_named);
    }
}
