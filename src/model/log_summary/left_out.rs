//! Accounts for each failure in a line that the rules have left out. Those rules judge whole groups of lines,
//! and can be wrong. So a failure only disappears if a counted line reports it too. Every other one is counted
//! after all, or named in a note.

use std::collections::{BTreeMap, BTreeSet};

use super::line::{LineFormat, RequestLine};
use super::partners::Partners;
use super::{Direction, Layer, LineKind, RequestFacts};

/// What becomes of a failure in a line that was left out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fate {
    /// A counted line reports the same failure.
    Repeat,
    /// The line is the only one of a visitor's request, as that of an error handler can be.
    Request,
    /// The same, but only the status suggests that. The line may also be a call.
    LikelyRequest,
    /// The line looks like a call to another service.
    Call,
    /// The line looks like a request, but its log or its format does not count.
    Uncounted,
}

impl Fate {
    pub fn is_counted(self) -> bool {
        matches!(self, Self::Request | Self::LikelyRequest)
    }
}

/// The routes that the site itself serves, as far as doubtful lines name them.
#[derive(Default)]
pub struct SiteRoutes {
    routes: BTreeSet<u32>,
    /// The hosts with which those lines name such a route in at least half of their sections, such as
    /// `/items`. Paths that every site has don't count.
    hosts: BTreeSet<u16>,
}

impl SiteRoutes {
    pub fn find<'a>(
        left_out: impl Iterator<Item = &'a RequestLine>,
        counted: impl Iterator<Item = RequestFacts>,
    ) -> Self {
        let doubtful = left_out.filter(|line| {
            line.request.direction != Direction::Incoming && !line.request.is_surely_call
        });
        let doubtful: Vec<_> =
            doubtful.filter_map(|line| Some((line.request.host, line.request.path?))).collect();
        if doubtful.is_empty() {
            return Self::default();
        }

        let named: BTreeSet<_> = doubtful.iter().map(|(_, path)| path.route).collect();
        let served = counted.filter(|it| it.direction == Direction::Incoming && it.has_path);
        let routes = served.filter_map(|request| Some(request.path?.route));
        let routes: BTreeSet<_> = routes.filter(|route| named.contains(route)).collect();

        // A page that always fails has many lines, so each section only has one vote.
        let mut is_section_served = BTreeMap::<(u16, u8), bool>::new();
        for (host, path) in doubtful.iter().filter(|(_, path)| !path.is_on_every_site()) {
            *is_section_served.entry((*host, path.section)).or_default() |=
                routes.contains(&path.route);
        }
        let mut lead_of_served = BTreeMap::<u16, isize>::new();
        for ((host, _), is_served) in is_section_served {
            *lead_of_served.entry(host).or_default() += if is_served { 1 } else { -1 };
        }
        let own = lead_of_served.into_iter().filter(|(_, lead)| *lead >= 0);
        Self { hosts: own.map(|(host, _)| host).collect(), routes }
    }

    fn has(&self, request: RequestFacts) -> bool {
        if request.has_whole_url {
            return self.hosts.contains(&request.host);
        }
        request.path.is_some_and(|path| self.routes.contains(&path.route))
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
                if fate.is_counted() {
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
            // Behind a router, an application spells a path differently from its access log.
            let may_be_renamed = request.kind == LineKind::Named;
            if partners.take(line, request.path) || (may_be_renamed && partners.take(line, None)) {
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
        if may_count && is_own { Fate::LikelyRequest } else { Fate::Call }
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
