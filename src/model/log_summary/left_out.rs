//! Accounts for each failure in a line that the rules have left out. Those rules judge whole groups of lines,
//! and can be wrong. So a failure only disappears if a counted line reports it too. Every other one is counted
//! after all, or named in a note.

use std::collections::{BTreeMap, BTreeSet};

use super::line::{LineFormat, PathHash, RequestLine};
use super::{Direction, Layer, LineKind, RequestFacts};

/// How far apart two lines about one request can be, besides the duration of that request.
const SLACK_S: i64 = 2;

/// The longest duration that widens the search for a request's other line.
const MAX_DURATION_MS: f32 = 120_000.0;

/// What becomes of a failure in a line that was left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// A counted line reports the same failure.
    Repeat,
    /// The line is the only one of a visitor's request, as that of an error handler can be.
    Request,
    /// The line looks like a call to another service.
    Call,
    /// The line looks like a request, but its log or its format does not count.
    Uncounted,
}

/// The routes that the site itself serves, as far as doubtful lines name them.
pub struct SiteRoutes(BTreeSet<u32>);

impl SiteRoutes {
    pub fn find<'a>(
        left_out: impl Iterator<Item = &'a RequestLine>,
        counted: impl Iterator<Item = RequestFacts>,
    ) -> Self {
        let doubtful = left_out.filter(|line| line.request.direction != Direction::Incoming);
        let named: BTreeSet<_> =
            doubtful.filter_map(|line| Some(line.request.path?.route)).collect();
        if named.is_empty() {
            return Self(named);
        }
        let served = counted.filter(|it| it.direction == Direction::Incoming && it.has_path);
        let routes = served.filter_map(|request| Some(request.path?.route));
        Self(routes.filter(|route| named.contains(route)).collect())
    }

    fn has(&self, request: RequestFacts) -> bool {
        request.path.is_some_and(|path| self.0.contains(&path.route))
    }
}

/// The lines that count on one droplet.
pub struct CountedLines<'a> {
    pub failures: Vec<RequestLine>,
    /// Whether these are an application's own lines. A web server's log lacks none of its requests.
    pub are_of_application: bool,
    pub routes: &'a SiteRoutes,
}

impl CountedLines<'_> {
    /// Returns the index of each of these failures, with its fate.
    pub fn judge(mut self, left_out: &[RequestLine]) -> Vec<(usize, Fate)> {
        let mut by_writer = BTreeMap::<_, Vec<usize>>::new();
        for (index, line) in left_out.iter().enumerate() {
            by_writer.entry(Writer::of(line)).or_default().push(index);
        }

        let mut fates = Vec::new();
        for (writer, mut indices) in by_writer {
            let of_others = self.failures.iter().filter(|line| Writer::of(line) != writer);
            let mut partners = Partners::of(of_others);
            indices.sort_by_key(|index| left_out[*index].second);
            for index in indices {
                let fate = self.fate_of(left_out[index], &mut partners);
                if fate == Fate::Request {
                    self.failures.push(left_out[index]);
                }
                fates.push((index, fate));
            }
        }
        fates
    }

    fn fate_of(&self, line: RequestLine, partners: &mut Partners) -> Fate {
        let request = line.request;
        if request.direction == Direction::Incoming {
            if partners.take(line, request.path) {
                return Fate::Repeat;
            }
            return if request.kind == LineKind::Message { Fate::Call } else { Fate::Uncounted };
        }
        if request.is_surely_call {
            return Fate::Call;
        }

        let may_count = self.are_of_application && request.layer >= Layer::Application;
        if self.routes.has(request) {
            if partners.take(line, request.path) {
                return Fate::Repeat;
            }
            return if may_count { Fate::Request } else { Fate::Uncounted };
        }

        // A call that fails often makes its request fail, whose path is another one.
        if partners.take(line, None) {
            return if request.path.is_none() { Fate::Repeat } else { Fate::Call };
        }
        let is_own = request.direction == Direction::Unclear
            && request.layer == Layer::Application
            && request.may_be_own_failure;
        if may_count && is_own { Fate::Request } else { Fate::Call }
    }
}

/// The place in a program that has written a line, as far as the line tells. Each reports a request once.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Writer {
    format: LineFormat,
    kind: LineKind,
    is_incoming: bool,
}

impl Writer {
    fn of(line: &RequestLine) -> Self {
        Self {
            format: LineFormat::of(line.log, line.request),
            kind: line.request.kind,
            is_incoming: line.request.direction == Direction::Incoming,
        }
    }
}

/// How many counted failures still lack a partner, by their second and their path.
struct Partners(BTreeMap<(i64, Option<PathHash>), usize>);

impl Partners {
    fn of<'a>(failures: impl Iterator<Item = &'a RequestLine>) -> Self {
        let mut counts = BTreeMap::new();
        for line in failures {
            *counts.entry((line.second, line.request.path)).or_default() += 1;
        }
        Self(counts)
    }

    /// Uses up the earliest failure that this line can repeat. Without a `path`, any path fits.
    fn take(&mut self, line: RequestLine, path: Option<PathHash>) -> bool {
        // Some servers log the start of a request, and others its end.
        let duration_ms = line.request.duration_ms.filter(|ms| *ms <= MAX_DURATION_MS);
        #[expect(clippy::cast_possible_truncation, reason = "the duration is limited")]
        let slack_s = SLACK_S + (duration_ms.unwrap_or(0.0) / 1000.0) as i64;
        let (first, last) = (line.second - slack_s, line.second + slack_s);

        let found = if path.is_some() {
            let mut keys = (first..=last).flat_map(|second| [(second, path), (second, None)]);
            keys.find(|key| self.0.contains_key(key))
        } else {
            self.0.range((first, None)..(last + 1, None)).next().map(|(key, _)| *key)
        };
        let Some(key) = found else { return false };
        match self.0.get_mut(&key) {
            Some(count @ 2..) => *count -= 1,
            _ => _ = self.0.remove(&key),
        }
        true
    }
}
