//! Distinguishes the start of a request from a request that got no answer. With its option `immediate`, morgan
//! writes the same dashes for both. If the lines don't pair clearly, they count as unanswered.

use std::collections::BTreeMap;

use super::line::{LineFormat, RequestLine};
use super::pairing::{SHIFT_S, is_beyond_chance, is_most_of};
use super::partners::{Partners, whole_seconds_of};

/// Returns for each line whether it only starts a request that a later line ends, or `None` if none does.
pub fn find_starts(lines: &[RequestLine]) -> Option<Vec<bool>> {
    let mut ends = BTreeMap::<LineFormat, Vec<RequestLine>>::new();
    for line in lines.iter().filter(|line| !line.request.may_be_start) {
        ends.entry(LineFormat::of(line.log, line.request)).or_default().push(*line);
    }

    let mut are_starts = vec![false; lines.len()];
    for (format, mut ends) in ends.into_iter().filter(|(format, _)| format.has_status) {
        let is_open = |index: &usize| {
            let line = lines[*index];
            line.request.may_be_start && line.log == format.log && !are_starts[*index]
        };
        let open: Vec<_> = (0..lines.len()).filter(is_open).collect();
        if !is_most_of(open.len(), ends.len()) || !is_most_of(ends.len(), open.len()) {
            continue;
        }

        ends.sort_by_key(|line| line.second);
        let mut starts = Partners::of(open.iter().map(|index| &lines[*index]));
        if !do_pair(&starts, open.len(), &ends) {
            continue;
        }
        for end in ends {
            starts.take_start_of(end);
        }
        // A start whose request never ends stays unanswered.
        for index in open {
            are_starts[index] = !starts.take_exactly(lines[index]);
        }
    }
    are_starts.contains(&true).then_some(are_starts)
}

/// Returns true if the lines pair one to one, and far better than if half of all requests hung.
fn do_pair(starts: &Partners, start_count: usize, ends: &[RequestLine]) -> bool {
    // In a busy log, only the exact second sets a start apart from chance.
    [false, true].into_iter().any(|may_take_time| {
        let unpaired = count_unpaired(starts.clone(), ends, may_take_time, 0);
        let by_chance = count_unpaired(starts.clone(), ends, may_take_time, SHIFT_S);
        is_most_of(ends.len() - unpaired, ends.len().max(start_count))
            && is_beyond_chance(unpaired, by_chance, ends.len())
    })
}

/// Returns how many ends lack a start if they are moved in time. Those that move past the last one don't count.
fn count_unpaired(
    mut starts: Partners,
    ends: &[RequestLine],
    may_take_time: bool,
    shift_s: i64,
) -> usize {
    let last_s = ends.last().map_or(0, |line| line.second);
    let mut unpaired = 0;
    for end in ends.iter().filter(|end| end.second + shift_s <= last_s) {
        let second = end.second + shift_s;
        let duration_s = if may_take_time { whole_seconds_of(*end) + 1 } else { 0 };
        if !starts.take_within(second - duration_s..=second, end.request.path) {
            unpaired += 1;
        }
    }
    unpaired
}
