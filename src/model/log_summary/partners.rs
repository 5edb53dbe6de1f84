//! Finds the other line of a single request.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use super::line::{PathHash, PathKind, RequestLine};

/// How far apart two lines about one request can be, besides the duration of that request.
const SLACK_S: i64 = 2;

/// The longest duration that widens the search for a request's other line.
const MAX_DURATION_MS: f32 = 120_000.0;

type Key = (i64, Option<PathHash>);

/// How many lines still lack a partner, by their second and their path.
#[derive(Clone)]
pub(super) struct Partners(BTreeMap<Key, usize>);

impl Partners {
    pub fn of<'a>(lines: impl Iterator<Item = &'a RequestLine>) -> Self {
        let mut counts = BTreeMap::new();
        for line in lines {
            let path = match line.request.path {
                Some(path) if path.kind == PathKind::Pattern => Some(path.as_pattern()),
                path => path,
            };
            *counts.entry((line.second, path)).or_default() += 1;
        }
        Self(counts)
    }

    /// Uses up the earliest line that this one can repeat. Without a `path`, any path fits.
    pub fn take(&mut self, line: RequestLine, path: Option<PathHash>) -> bool {
        // Some servers log the start of a request, and others its end.
        let slack_s = SLACK_S + whole_seconds_of(line);
        self.take_within(line.second - slack_s..=line.second + slack_s, path)
    }

    /// Uses up a line in the first of these seconds that has one for the path.
    pub fn take_within(
        &mut self,
        mut seconds: RangeInclusive<i64>,
        path: Option<PathHash>,
    ) -> bool {
        let Some(key) = seconds.find_map(|second| self.find(second, path)) else { return false };
        match self.0.get_mut(&key) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.0.remove(&key),
        }
        true
    }

    /// Uses up the earliest line that can be the start of this one's request.
    pub fn take_start_of(&mut self, end: RequestLine) {
        let first = end.second - SLACK_S - whole_seconds_of(end);
        self.take_within(first..=end.second, end.request.path);
    }

    /// Uses up a line with the same second and path.
    pub fn take_exactly(&mut self, line: RequestLine) -> bool {
        self.take_within(line.second..=line.second, line.request.path)
    }

    fn find(&self, second: i64, path: Option<PathHash>) -> Option<Key> {
        let Some(path) = path else {
            return self.0.range((second, None)..(second + 1, None)).next().map(|(key, _)| *key);
        };
        if path.kind == PathKind::Pattern {
            let [first, last] = path.bounds().map(|bound| (second, Some(bound)));
            if let Some((key, _)) = self.0.range(first..=last).next() {
                return Some(*key);
            }
        }
        let any_pattern = PathHash::default().as_pattern();
        let paths = [Some(path), Some(path.as_pattern()), Some(any_pattern), None];
        paths.into_iter().map(|path| (second, path)).find(|key| self.0.contains_key(key))
    }
}

/// Returns the duration of a line's request, or 0 if it has none that can be believed.
#[expect(clippy::cast_possible_truncation, reason = "the duration is limited")]
pub(super) fn whole_seconds_of(line: RequestLine) -> i64 {
    let duration_ms = line.request.duration_ms.filter(|ms| *ms <= MAX_DURATION_MS);
    (duration_ms.unwrap_or(0.0) / 1000.0) as i64
}
