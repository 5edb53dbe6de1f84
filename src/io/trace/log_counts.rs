//! Counts each request of a log once, by the rules of the summary. A log can have any size, so this keeps the
//! number of lines in each minute, and only a sample of the lines themselves.

use std::collections::{BTreeMap, BTreeSet};

use super::access_log::RequestCounts;
use crate::io::logs::Request;
use crate::model::log_summary::{
    CountedLines, GroupLines, Layer, LineFormat, LineGroup, RequestFacts, RequestLine, SiteRoutes,
    choose_requests, find_copied_formats, find_starts,
};

/// How many lines of a group are kept, to find its copies and the paths of the site.
pub const MAX_SAMPLE: usize = 20_000;

/// How many failures of a group are kept. Further ones share the fate of their group.
const MAX_FAILURES: usize = 200_000;

/// The lines that have the same group and the same format.
struct SimilarLines {
    group: LineGroup,
    format: LineFormat,
    may_be_starts: bool,
    names_zone: bool,
    lines: GroupLines,
    minutes: RequestCounts,
    sample: Vec<RequestLine>,
    failures: Vec<RequestLine>,
}

/// The lines of a log that report requests.
#[derive(Default)]
pub struct LogCounts(Vec<SimilarLines>);

/// The requests of a log.
pub struct LogRequests {
    pub minutes: RequestCounts,
    /// Whether all lines that count name their time zone.
    pub names_zone: bool,
}

impl LogCounts {
    /// Adds a line. `names_zone` is only asked for the first of its kind, and `second_of` gets that answer.
    pub fn add(
        &mut self,
        request: &Request,
        names_zone: impl FnOnce() -> bool,
        second_of: impl FnOnce(bool) -> Option<i64>,
    ) {
        let mut facts = request.facts();
        let group = LineGroup::of(facts);
        let format = LineFormat::of(0, facts);
        let known = self.0.iter().position(|it| {
            it.format == format && it.group == group && it.may_be_starts == facts.may_be_start
        });
        let index = known.unwrap_or(self.0.len());
        if known.is_none() {
            self.0.push(SimilarLines::new(facts, names_zone()));
        }

        let similar = &mut self.0[index];
        let Some(second) = second_of(similar.names_zone) else { return };
        similar.minutes.add(minute_of(second));
        similar.lines.add(facts, second);

        let is_sampled = similar.sample.len() < MAX_SAMPLE;
        let is_failure = facts.reports_failure() && similar.failures.len() < MAX_FAILURES;
        if !is_sampled && !is_failure {
            return;
        }
        facts.path = request.path_hash();
        let line = RequestLine { log: 0, second, request: facts };
        if is_sampled {
            similar.sample.push(line);
        }
        if is_failure {
            similar.failures.push(line);
        }
    }

    /// Returns `None` if none of the lines count.
    pub fn into_requests(self) -> Option<LogRequests> {
        let mut groups = BTreeMap::<LineGroup, GroupLines>::new();
        for similar in &self.0 {
            groups.entry(similar.group).or_default().include(similar.lines);
        }
        let chosen = choose_requests(groups);
        let (counted, left_out): (Vec<_>, Vec<_>) =
            self.0.into_iter().partition(|similar| chosen.contains_key(&similar.group));
        if counted.is_empty() {
            return None;
        }

        let mut minutes = count_each_once(&counted);
        for line in find_further_requests(&counted, &left_out) {
            minutes.add(minute_of(line.second));
        }
        Some(LogRequests { minutes, names_zone: counted.iter().all(|it| it.names_zone) })
    }
}

impl SimilarLines {
    fn new(facts: RequestFacts, names_zone: bool) -> Self {
        Self {
            group: LineGroup::of(facts),
            format: LineFormat::of(0, facts),
            may_be_starts: facts.may_be_start,
            names_zone,
            lines: GroupLines::default(),
            minutes: RequestCounts::default(),
            sample: Vec::new(),
            failures: Vec::new(),
        }
    }

    /// Returns the minutes of which the sample has all lines, or `None` if it has the whole group.
    fn sampled_minutes(&self) -> Option<BTreeSet<i64>> {
        let last = self.sample.get(MAX_SAMPLE - 1)?;
        let mut minutes: BTreeSet<_> = self.sample.iter().map(|it| minute_of(it.second)).collect();
        if minutes.len() > 1 {
            minutes.remove(&minute_of(last.second));
        }
        Some(minutes)
    }
}

fn minute_of(second: i64) -> i64 {
    second.div_euclid(60)
}

fn count_each_once(counted: &[SimilarLines]) -> RequestCounts {
    let all: Vec<_> = counted.iter().collect();
    let (starts, ends): (Vec<_>, Vec<_>) = counted.iter().partition(|it| it.may_be_starts);
    if starts.is_empty() || find_starts(&common_sample(&all)).is_none() {
        return count_without_copies(&all);
    }
    // A request that hangs only has a start.
    let mut requests = count_without_copies(&ends);
    requests.raise_to(&count_without_copies(&starts));
    requests
}

fn count_without_copies(counted: &[&SimilarLines]) -> RequestCounts {
    let mut by_format = BTreeMap::<LineFormat, RequestCounts>::new();
    for similar in counted {
        by_format.entry(similar.format).or_default().include(&similar.minutes);
    }
    let mut formats: Vec<_> = by_format.into_iter().collect();
    formats.sort_by_cached_key(|(_, minutes)| minutes.total());

    // A sample does not show that a copy lasts, so each minute gets the higher of the two counts.
    let mut requests = RequestCounts::default();
    while let Some((format, mut minutes)) = formats.pop() {
        for (_, copy) in formats.extract_if(.., |(other, _)| are_copies(counted, format, *other)) {
            minutes.raise_to(&copy);
        }
        requests.include(&minutes);
    }
    requests
}

fn are_copies(counted: &[&SimilarLines], first: LineFormat, second: LineFormat) -> bool {
    let both = counted.iter().copied().filter(|it| it.format == first || it.format == second);
    !find_copied_formats(&common_sample(&both.collect::<Vec<_>>())).is_empty()
}

/// Returns the lines of the minutes that all samples cover.
fn common_sample(all: &[&SimilarLines]) -> Vec<RequestLine> {
    let mut lines: Vec<_> = all.iter().flat_map(|it| it.sample.iter().copied()).collect();
    for minutes in all.iter().filter_map(|it| it.sampled_minutes()) {
        lines.retain(|line| minutes.contains(&minute_of(line.second)));
    }
    lines
}

/// Returns the failures among the lines that were left out which are the only line of their request.
fn find_further_requests(counted: &[SimilarLines], left_out: &[SimilarLines]) -> Vec<RequestLine> {
    let failures_of = |all: &[SimilarLines]| -> Vec<RequestLine> {
        all.iter().flat_map(|it| it.failures.iter().copied()).collect()
    };
    let sample = || counted.iter().flat_map(|it| &it.sample).map(|line| line.request);
    let are_of_application = sample().next().is_some_and(|it| it.layer == Layer::Application);
    let left_out = failures_of(left_out);
    if !are_of_application || left_out.is_empty() {
        return Vec::new();
    }

    let routes = SiteRoutes::find(left_out.iter(), sample());
    let lines =
        CountedLines { failures: failures_of(counted), are_of_application, routes: &routes };
    let requests = lines.judge(&left_out).into_iter().filter(|(_, fate)| fate.is_counted());
    requests.map(|(index, _)| left_out[index]).collect()
}
