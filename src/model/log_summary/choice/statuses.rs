//! Tells the statuses of a log from numbers that only look like them.

use super::group::{LineGroup, LineGroups, reaches, sum};
use crate::model::log_summary::{Counts, LineKind, Outcome};

/// The share of a log's requests that must have a status for any of them to be believed. It is below
/// half because a container can write each request in two formats.
const MIN_SHARE_WITH_STATUS: f64 = 0.4;

/// What a log shows about the numbers that only their values suggest to be statuses.
#[derive(Default)]
pub struct StatusGuesses {
    /// The lines that have a guessed status, or none.
    unsure: Counts,
    sure: usize,
}

impl StatusGuesses {
    pub fn add(&mut self, kind: LineKind, outcome: Outcome) {
        let mut counts = Counts::default();
        counts.count(outcome);
        self.include(kind, counts);
    }

    fn include(&mut self, kind: LineKind, counts: Counts) {
        if kind == LineKind::Guessed || counts.with_status == 0 {
            self.unsure.include(counts);
        } else {
            self.sure += counts.with_status;
        }
    }

    /// Returns true if the numbers behave like statuses. The ID of a user only equals one by chance.
    pub fn are_right(&self) -> bool {
        let Self { unsure, sure } = *self;
        reaches(unsure.with_status, MIN_SHARE_WITH_STATUS, unsure.requests)
            && unsure.has_success()
            && unsure.with_status > sure
    }
}

pub(super) fn forget_wrong_guesses(log: &mut LineGroups) {
    let mut guesses = StatusGuesses::default();
    for (group, lines) in &*log {
        guesses.include(group.kind, lines.counts);
    }
    if !guesses.are_right() {
        forget_statuses(log, |group| group.kind == LineKind::Guessed);
    }
}

/// Ignores the statuses of a log if few of its lines have one. Such a number is a size, or the log
/// only has the status of failures.
pub(super) fn forget_rare_statuses(log: &mut LineGroups) {
    let all = sum(log, |_, _| true);
    if !reaches(all.with_status, MIN_SHARE_WITH_STATUS, all.requests) {
        forget_statuses(log, |_| true);
    }
}

fn forget_statuses(log: &mut LineGroups, is_affected: impl Fn(LineGroup) -> bool) {
    for (_, lines) in log.iter_mut().filter(|(group, _)| is_affected(**group)) {
        lines.counts = Counts { requests: lines.counts.requests, ..Counts::default() };
    }
}
