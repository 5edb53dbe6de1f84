//! The lines of the log page. While it is paused, new lines wait, so that nothing moves or
//! disappears.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use crate::io::logs::{LogLine, LogOrigin, ParsedLine, Severity, abridge_request};
use crate::model::cluster::DropletId;
use crate::model::log_summary::{LineFacts, RowKey, is_in_row};
use crate::util::text::contains_ignoring_case;

/// The most lines that are kept. As many can wait during a pause.
pub const MAX_LINES: usize = 20_000;

struct Entry {
    line: LogLine,
    /// Boxed, because entries are moved with each batch.
    facts: Box<LineFacts>,
    /// Whether the line matches the filter.
    matches: bool,
}

/// The newest lines in order of time.
#[derive(Default)]
pub struct LogBuffer {
    lines: VecDeque<Entry>,
    waiting: VecDeque<ParsedLine>,
    filter: LineFilter,
}

#[derive(Default, PartialEq, Eq)]
pub struct LineFilter {
    /// A part of the message, the program or the droplet, in lower case.
    pub text: String,
    pub has_only_errors: bool,
    /// Whether unanswered requests count as errors. Unless the site hangs, they are mostly long polls.
    pub shows_unanswered: bool,
    /// The rows of the summary that a line belongs to.
    pub rows: Vec<RowKey>,
    /// The paths that fit the name of a chosen row, but have rows of their own.
    pub other_paths: Vec<String>,
}

impl LineFilter {
    fn matches(&self, line: &LogLine, facts: &LineFacts) -> bool {
        let is_error =
            line.severity == Severity::Error || (self.shows_unanswered && facts.is_unanswered());
        let is_of_other_row =
            |path: &String| self.other_paths.iter().any(|row| is_in_row(path, row));
        (is_error || !self.has_only_errors)
            && !facts.path.as_ref().is_some_and(is_of_other_row)
            && self.rows.iter().all(|row| row.matches(line.origin.id, facts))
            && self.finds_text(line)
    }

    fn finds_text(&self, line: &LogLine) -> bool {
        let texts = [&line.text, line.short_source(), &line.origin.name];
        if texts.iter().any(|text| contains_ignoring_case(text, &self.text)) {
            return true;
        }

        // The screen shows a request's fields in another order than its log, so `/cart 500` may name
        // them in any order.
        let has_words = |brief: String| {
            self.text.split_whitespace().all(|word| contains_ignoring_case(&brief, word))
        };
        self.text.contains(' ') && abridge_request(&line.text).is_some_and(has_words)
    }
}

impl LogBuffer {
    /// Lets lines wait for [`Self::show_waiting`].
    pub fn add(&mut self, lines: Vec<ParsedLine>) {
        self.waiting.extend(lines);
        trim(&mut self.waiting, |parsed| Group::of(&parsed.line, &parsed.facts));
    }

    /// Puts the waiting lines in their places.
    pub fn show_waiting(&mut self) {
        for ParsedLine { line, facts } in self.waiting.drain(..) {
            let place = self.lines.partition_point(|other| other.line.at <= line.at);
            let matches = self.filter.matches(&line, &facts);
            self.lines.insert(place, Entry { line, facts: Box::new(facts), matches });
        }
        trim(&mut self.lines, |entry| Group::of(&entry.line, &entry.facts));
    }

    /// Returns true if the filter has changed.
    pub fn set_filter(&mut self, filter: LineFilter) -> bool {
        if filter == self.filter {
            return false;
        }
        for Entry { line, facts, matches } in &mut self.lines {
            *matches = filter.matches(line, facts);
        }
        self.filter = filter;
        true
    }

    pub fn count_waiting(&self) -> usize {
        self.waiting.len()
    }

    pub fn all(&self) -> impl DoubleEndedIterator<Item = &LogLine> + ExactSizeIterator {
        self.lines.iter().map(|entry| &entry.line)
    }

    /// Returns the oldest line. In a full buffer, successful requests reach back the least, so it
    /// is the oldest of those.
    pub fn oldest_without_gap(&self) -> Option<&LogLine> {
        let is_success =
            |it: &&Entry| Group::of(&it.line, &it.facts).kind == Kind::SuccessfulRequest;
        if self.lines.len() == MAX_LINES
            && let Some(entry) = self.lines.iter().find(is_success)
        {
            return Some(&entry.line);
        }
        self.all().next()
    }

    pub fn matching(&self) -> impl DoubleEndedIterator<Item = &LogLine> {
        self.lines.iter().filter_map(|entry| entry.matches.then_some(&entry.line))
    }

    /// Returns the number of matching errors of each droplet that has lines, the highest first.
    pub fn count_errors(&self) -> Vec<(&Arc<LogOrigin>, usize)> {
        let mut counts = BTreeMap::new();
        for Entry { line, matches, .. } in &self.lines {
            let (_, count) = counts.entry(line.origin.id).or_insert((&line.origin, 0));
            if *matches && line.severity == Severity::Error {
                *count += 1;
            }
        }

        let mut counts: Vec<_> = counts.into_values().collect();
        counts.sort_by_key(|(_, count)| std::cmp::Reverse(*count));
        counts
    }
}

/// The lines of one kind from one droplet.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Group {
    droplet: DropletId,
    kind: Kind,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Kind {
    SuccessfulRequest,
    /// Any other line of the web server. In an outage, these must not push out the application's.
    OtherOfWebServer,
    Other,
}

impl Group {
    fn of(line: &LogLine, facts: &LineFacts) -> Self {
        let is_answered = facts.request.is_some() && !facts.is_unanswered();
        let kind = if is_answered && line.severity == Severity::Info {
            Kind::SuccessfulRequest
        } else if line.is_of_web_server() {
            Kind::OtherOfWebServer
        } else {
            Kind::Other
        };
        Self { droplet: line.origin.id, kind }
    }

    /// Returns how much each line ages the older ones of its group. Successful requests age faster, so
    /// they are dropped first, but a full buffer still keeps the newest of them.
    fn age_per_line(self) -> usize {
        if self.kind == Kind::SuccessfulRequest { 20 } else { 1 }
    }
}

/// Drops the oldest lines of the groups that have the most, so that a flood does not push the
/// others out.
fn trim<T>(lines: &mut VecDeque<T>, group_of: fn(&T) -> Group) {
    if lines.len() <= MAX_LINES {
        return;
    }

    let ages = line_ages(lines, group_of);
    let (_, &mut youngest_dropped, _) = ages.clone().select_nth_unstable(MAX_LINES);

    // `retain` visits the lines in the order of `ages`.
    let mut is_kept = ages.into_iter().map(|age| age < youngest_dropped);
    lines.retain(|_| is_kept.next() == Some(true));
}

/// Returns the age of each line, in the order of the lines.
fn line_ages<T>(lines: &VecDeque<T>, group_of: fn(&T) -> Group) -> Vec<LineAge> {
    let mut group_ages = BTreeMap::<Group, usize>::new();
    let mut ages = Vec::with_capacity(lines.len());
    for (newer_in_all, line) in lines.iter().rev().enumerate() {
        let group = group_of(line);
        let age = group_ages.entry(group).or_default();
        ages.push(LineAge { in_group: *age, newer_in_all });
        *age += group.age_per_line();
    }
    ages.reverse();
    ages
}

/// How many lines are newer than a line. Those of its own group count first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct LineAge {
    in_group: usize,
    newer_in_all: usize,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_flood_only_drops_its_own_lines() {
        let mut lines: VecDeque<usize> = (0..MAX_LINES + 50).collect();
        trim(&mut lines, |line| Group {
            droplet: DropletId((*line < 2).into()),
            kind: Kind::Other,
        });
        assert_eq!((lines.len(), lines[1], lines[2]), (MAX_LINES, 1, 52));
    }

    #[test]
    fn successful_requests_go_first_but_the_newest_stay() {
        let mut lines = VecDeque::from(vec![Kind::Other; MAX_LINES]);
        lines.extend(vec![Kind::SuccessfulRequest; MAX_LINES]);
        trim(&mut lines, |kind| Group { droplet: DropletId(1), kind: *kind });
        let requests = lines.iter().filter(|kind| **kind == Kind::SuccessfulRequest).count();
        assert!((500..1000).contains(&requests), "{requests}");
    }
}
