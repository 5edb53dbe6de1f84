//! The lines of the log page. While it is paused, new lines wait, so that nothing moves or
//! disappears.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::io::logs::{LogLine, LogOrigin, Severity};
use crate::model::cluster::DropletId;
use crate::util::sort::Sort;
use crate::util::text::contains_ignoring_case;

/// The most lines that are kept. As many can wait during a pause.
pub const MAX_LINES: usize = 20_000;

/// The newest lines in order of time.
#[derive(Default)]
pub struct LogBuffer {
    /// Each line, and whether it matches the filter.
    lines: VecDeque<(LogLine, bool)>,
    waiting: VecDeque<LogLine>,
    filter: LineFilter,
}

#[derive(Default, PartialEq, Eq)]
pub struct LineFilter {
    /// A part of the message, the program or the droplet, in lower case.
    pub text: String,
    pub has_only_errors: bool,
}

impl LineFilter {
    fn matches(&self, line: &LogLine) -> bool {
        (line.severity == Severity::Error || !self.has_only_errors)
            && [&line.text, &line.source, &line.origin.name]
                .iter()
                .any(|text| contains_ignoring_case(text, &self.text))
    }
}

impl LogBuffer {
    /// Lets lines wait for [`Self::show_waiting`].
    pub fn add(&mut self, lines: Vec<LogLine>) {
        self.waiting.extend(lines);
        trim(&mut self.waiting, |line| line.origin.id);
    }

    /// Puts the waiting lines in their places.
    pub fn show_waiting(&mut self) {
        for line in self.waiting.drain(..) {
            let place = self.lines.partition_point(|(other, _)| other.at <= line.at);
            let matches = self.filter.matches(&line);
            self.lines.insert(place, (line, matches));
        }
        trim(&mut self.lines, |(line, _)| line.origin.id);
    }

    /// Returns true if the filter has changed.
    pub fn set_filter(&mut self, filter: LineFilter) -> bool {
        if filter == self.filter {
            return false;
        }
        for (line, matches) in &mut self.lines {
            *matches = filter.matches(line);
        }
        self.filter = filter;
        true
    }

    pub fn count_waiting(&self) -> usize {
        self.waiting.len()
    }

    pub fn all(&self) -> impl DoubleEndedIterator<Item = &LogLine> + ExactSizeIterator {
        self.lines.iter().map(|(line, _)| line)
    }

    pub fn matching(&self) -> impl DoubleEndedIterator<Item = &LogLine> {
        self.lines.iter().filter_map(|(line, matches)| matches.then_some(line))
    }

    /// Returns the number of matching errors of each droplet that has lines, the highest first.
    pub fn count_errors(&self) -> Vec<(&Arc<LogOrigin>, usize)> {
        let mut counts = BTreeMap::new();
        for (line, matches) in &self.lines {
            counts.entry(line.origin.id).or_insert((&line.origin, 0)).1 +=
                usize::from(*matches && line.severity == Severity::Error);
        }
        let mut counts: Vec<_> = counts.into_values().collect();
        counts.stable_sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        counts
    }
}

/// Drops the oldest lines of the droplets that have the most, so that a flood does not push the
/// others out.
fn trim<T>(lines: &mut VecDeque<T>, droplet: fn(&T) -> DropletId) {
    if lines.len() <= MAX_LINES {
        return;
    }
    let mut counts = BTreeMap::<DropletId, usize>::new();
    let count =
        |line: &T| *counts.entry(droplet(line)).and_modify(|count| *count += 1).or_default();
    // Each line with the number of newer ones from its droplet.
    let ranks: Vec<(usize, usize)> = lines.iter().rev().map(count).zip(0..).collect();
    let first_dropped = *ranks.clone().select_nth_unstable(MAX_LINES).1;
    let mut ranks = ranks.into_iter().rev();
    lines.retain(|_| ranks.next().is_some_and(|rank| rank < first_dropped));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_only_drops_its_own_lines() {
        let mut lines: VecDeque<usize> = (0..MAX_LINES + 50).collect();
        trim(&mut lines, |line| DropletId((*line < 2).into()));
        assert_eq!((lines.len(), lines[1], lines[2]), (MAX_LINES, 1, 52));
    }
}
