//! Sorts the lines of the logs into groups, which the rules keep or remove as a whole.

use std::collections::BTreeMap;

use crate::model::cluster::DropletId;
use crate::model::log_summary::names::NameId;
use crate::model::log_summary::{Counts, Direction, Layer, LineKind, Outcome, RequestFacts};

/// The lines of one droplet's log that are alike, so that either all of them count or none.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[expect(clippy::struct_excessive_bools, reason = "each is read from the line on its own")]
pub struct LineGroup {
    pub(super) droplet: DropletId,
    pub(super) log: NameId,
    pub(super) layer: Layer,
    pub(super) kind: LineKind,
    pub(super) direction: Direction,
    pub(super) has_status: bool,
    pub(super) is_in_error_message: bool,
    pub(super) is_in_warning: bool,
    pub(super) has_path: bool,
    pub(super) has_client: bool,
    pub is_check: bool,
}

impl LineGroup {
    /// Returns the group of a request if there is only one log.
    pub fn of(request: RequestFacts) -> Self {
        Self::in_log(DropletId(0), 0, request)
    }

    pub(in crate::model::log_summary) fn in_log(
        droplet: DropletId,
        log: NameId,
        request: RequestFacts,
    ) -> Self {
        Self {
            droplet,
            log,
            layer: request.layer,
            kind: request.kind,
            direction: request.direction,
            has_status: request.outcome != Outcome::Unknown,
            is_in_error_message: request.is_in_error_message,
            is_in_warning: request.is_in_warning,
            has_path: request.has_path,
            has_client: request.has_client,
            is_check: request.may_be_check,
        }
    }

    pub fn is_remark(self) -> bool {
        self.layer == Layer::Remark
    }

    /// Returns true if the lines have a number that is no status, where other lines may have one.
    pub(super) fn has_odd_number(self) -> bool {
        self.kind == LineKind::Guessed && !self.has_status
    }
}

/// The lines of one [`LineGroup`].
#[derive(Debug, Clone, Copy, Default)]
pub struct GroupLines {
    pub counts: Counts,
    /// The seconds of the earliest and of the latest line.
    seconds: Option<[i64; 2]>,
}

impl GroupLines {
    pub fn add(&mut self, request: RequestFacts, second: i64) {
        self.counts.count(request.outcome);
        self.extend_to([second; 2]);
    }

    pub fn include(&mut self, other: Self) {
        self.counts.include(other.counts);
        if let Some(seconds) = other.seconds {
            self.extend_to(seconds);
        }
    }

    fn extend_to(&mut self, [start, end]: [i64; 2]) {
        let [first, last] = self.seconds.unwrap_or([start, end]);
        self.seconds = Some([first.min(start), last.max(end)]);
    }
}

pub type LineGroups = BTreeMap<LineGroup, GroupLines>;

/// Applies a rule on its own to each set of groups that have the same key.
pub(super) fn for_each<Key: Ord>(
    groups: &mut LineGroups,
    key: impl Fn(LineGroup) -> Key,
    rule: impl Fn(&mut LineGroups),
) {
    let mut sets = BTreeMap::<Key, LineGroups>::new();
    for (group, lines) in std::mem::take(groups) {
        sets.entry(key(group)).or_default().insert(group, lines);
    }
    for mut set in sets.into_values() {
        rule(&mut set);
        groups.extend(set);
    }
}

pub(super) fn sum(groups: &LineGroups, is_included: impl Fn(LineGroup, Counts) -> bool) -> Counts {
    let included = groups.iter().filter(|(group, lines)| is_included(**group, lines.counts));
    Counts::sum(included.map(|(_, lines)| lines.counts))
}

/// Removes groups whose requests have other lines, on the same droplet and in the same time. Without
/// those, a group only has another format.
pub(super) fn remove_beside(
    log: &mut LineGroups,
    is_removed: impl Fn(LineGroup) -> bool,
    is_other: impl Fn(LineGroup) -> bool,
) {
    let mut periods = BTreeMap::<DropletId, [i64; 2]>::new();
    for (group, lines) in log.iter().filter(|(group, _)| is_other(**group)) {
        let Some([first, last]) = lines.seconds else { continue };
        let period = periods.entry(group.droplet).or_insert([first, last]);
        *period = [period[0].min(first), period[1].max(last)];
    }
    log.retain(|group, lines| {
        let (Some(own), Some(&others)) = (lines.seconds, periods.get(&group.droplet)) else {
            return true;
        };
        !is_removed(*group) || !overlap(own, others)
    });
}

/// Returns true if at least half of a period lies in another one. A request can take a second.
fn overlap([first, last]: [i64; 2], [start, end]: [i64; 2]) -> bool {
    (last.min(end + 1) - first.max(start - 1)) * 2 >= last - first
}

pub(super) fn reaches(part: usize, share: f64, whole: usize) -> bool {
    part as f64 >= share * whole as f64
}
