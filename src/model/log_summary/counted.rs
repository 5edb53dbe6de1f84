//! Collects the requests that count. A request can be in several logs, and health checks are no
//! visitors.

use std::ops::Range;

use super::choice::{Calls, LineGroup, LineGroups, choose_requests, count_doubtful};
use super::copies::remove_copies;
use super::durations::forget_doubtful_durations;
use super::left_out::{CountedLines, Fate, SiteRoutes};
use super::names::{NameId, Names};
use super::paths::{Detail, PathRows};
use super::silence::find_silences;
use super::starts::find_starts;
use super::tally::{Field, Record, Tally};
use super::{Counts, Layer, LineKind, Outcome, Period, RequestFacts, RequestLine, fold};
use crate::model::cluster::DropletId;

/// What one droplet has logged in the period.
#[derive(Clone)]
pub(super) struct DropletLog<'a> {
    pub id: DropletId,
    pub name: &'a str,
    records: &'a [Record],
    /// The requests that count, with their records.
    requests: Vec<(&'a Record, RequestFacts)>,
    /// The records that report a failure, but don't count as one.
    left_out: Vec<(&'a Record, RequestFacts)>,
    /// The times in which the droplet has logged no request, although the others predict some.
    pub silences: Vec<Range<i64>>,
}

impl<'a> DropletLog<'a> {
    pub fn requests(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        self.requests.iter().map(|(record, request)| (*record, *request))
    }

    pub fn requests_mut(&mut self) -> impl Iterator<Item = (&'a Record, &mut RequestFacts)> {
        self.requests.iter_mut().map(|(record, request)| (*record, request))
    }

    /// Returns the requests that count as failed or unanswered.
    fn counted_failures(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        self.requests().filter(|(_, request)| request.outcome.is_bad())
    }

    /// Stops counting these requests, and keeps their failures to account for them.
    pub fn leave_out(&mut self, is_copy: impl Fn(&Record, RequestFacts) -> bool) {
        let copies = self.requests.extract_if(.., |(record, request)| is_copy(record, *request));
        self.left_out.extend(copies.filter(|(_, request)| request.reports_failure()));
    }

    fn remove_starts(&mut self) {
        if !self.requests.iter().any(|(_, request)| request.may_be_start) {
            return;
        }
        let lines: Vec<_> = self.requests().map(|(record, request)| record.line(request)).collect();
        if let Some(are_starts) = find_starts(&lines) {
            let requests = std::mem::take(&mut self.requests).into_iter().zip(are_starts);
            self.requests = requests.filter(|(_, is_start)| !is_start).map(|(it, _)| it).collect();
        }
    }

    fn left_out_lines(&self) -> Vec<RequestLine> {
        self.left_out.iter().map(|(record, request)| record.line(*request)).collect()
    }

    pub fn errors(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| record.name(Field::Error) > 0)
    }

    pub fn request_count(&self) -> usize {
        self.requests.len()
    }

    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    pub fn is_silent_at(&self, second: i64) -> bool {
        self.silences.iter().any(|silence| silence.contains(&second))
    }

    fn retain_requests(&mut self, counts: impl Fn(&Record, RequestFacts) -> bool) {
        self.requests.retain(|(record, request)| counts(record, *request));
    }
}

/// The logs of all droplets, with each request once.
#[derive(Clone)]
pub(super) struct Counted<'a> {
    tally: &'a Tally,
    paths: PathRows,
    pub period: Period,
    pub droplets: Vec<DropletLog<'a>>,
    pub calls: Calls,
    pub uncounted_failures: usize,
}

impl<'a> Counted<'a> {
    pub fn new(tally: &'a Tally, period: Period) -> Self {
        let (mut droplets, doubtful) = collect_requests(tally);
        for droplet in &mut droplets {
            droplet.remove_starts();
        }
        remove_copies(&mut droplets);
        let fates = account_for_failures(&mut droplets);
        let count = |fate| fates.iter().filter(|it| **it == fate).count();
        let doubtful = doubtful + count(Fate::LikelyRequest);
        let calls = Calls { failures_left_out: count(Fate::Call), doubtful };
        let uncounted_failures = count(Fate::Uncounted);
        forget_doubtful_durations(&mut droplets);

        let silences = find_silences(&droplets, period);
        for (droplet, silences) in droplets.iter_mut().zip(silences) {
            droplet.silences = silences;
        }

        let paths = fold_paths(tally, &droplets, Detail::BusyValues);
        Self { tally, paths, period, droplets, calls, uncounted_failures }
    }

    /// Returns the same requests with coarser paths, so that popular products lose their rows.
    pub fn with_families_of_paths(&self) -> Self {
        Self { paths: fold_paths(self.tally, &self.droplets, Detail::Families), ..self.clone() }
    }

    /// Returns the requests of some of the logs.
    pub fn of_logs(&self, is_kept: impl Fn(NameId) -> bool) -> Self {
        let mut narrowed = self.clone();
        for droplet in &mut narrowed.droplets {
            droplet.retain_requests(|record, _| is_kept(record.name(Field::Log)));
        }
        narrowed
    }

    pub fn names(&self, field: Field) -> &Names {
        if field == Field::Path { &self.paths.names } else { self.tally.names(field) }
    }

    /// Returns the index of a record's name in [`Self::names`], which is 0 if it has none.
    pub fn index(&self, record: &Record, field: Field) -> usize {
        let name = record.name(field);
        usize::from(if field == Field::Path { self.paths.row_of(name) } else { name })
    }

    pub fn requests(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        self.droplets.iter().flat_map(DropletLog::requests)
    }

    /// Returns all requests but those for static files, which work while the application is down.
    pub fn pages(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        let static_files = self.tally.names(Field::Path).find(fold::STATIC_FILES);
        self.requests().filter(move |(record, _)| Some(record.name(Field::Path)) != static_files)
    }

    /// Counts these requests by the index of one of their names.
    pub fn count_by<'r>(
        &self,
        field: Field,
        requests: impl Iterator<Item = (&'r Record, RequestFacts)>,
    ) -> Vec<Counts> {
        let mut counts = vec![Counts::default(); self.names(field).count()];
        for (record, request) in requests {
            counts[self.index(record, field)].count(request.outcome);
        }
        counts
    }
}

fn fold_paths(tally: &Tally, droplets: &[DropletLog], detail: Detail) -> PathRows {
    let records = droplets.iter().flat_map(|droplet| &droplet.requests).map(|(record, _)| *record);
    PathRows::new(tally.names(Field::Path), records, detail)
}

/// Returns for each droplet the requests of its visitors, and how many of all these may be calls.
fn collect_requests(tally: &Tally) -> (Vec<DropletLog<'_>>, usize) {
    let hides_agents = find_logs_that_hide_agents(tally);
    let group_of = |id, record: &Record, mut request: RequestFacts| {
        let log = record.name(Field::Log);
        request.may_be_check &= !hides_agents[usize::from(log)];
        LineGroup::in_log(id, log, request)
    };

    let mut groups = LineGroups::new();
    for (id, _, records) in tally.droplets() {
        for record in records {
            let Some(request) = record.request else { continue };
            groups.entry(group_of(id, record, request)).or_default().add(request, record.second);
        }
    }
    groups.retain(|group, _| !group.is_remark());
    let chosen = choose_requests(groups);

    let mut droplets = Vec::new();
    for (id, name, records) in tally.droplets() {
        let mut requests = Vec::with_capacity(records.len());
        let mut left_out = Vec::new();
        for record in records {
            let Some(request) = record.request else { continue };
            let group = group_of(id, record, request);
            let is_failure_left_out = match chosen.get(&group) {
                Some(lines) if lines.counts.with_status > 0 => {
                    requests.push((record, request));
                    false
                }
                Some(_) => {
                    requests.push((record, RequestFacts { outcome: Outcome::Unknown, ..request }));
                    // In the format of a web server, a number that cannot be believed is a size.
                    request.reports_failure() && request.kind != LineKind::Access
                }
                None => request.reports_failure() && !group.is_check,
            };
            if is_failure_left_out {
                left_out.push((record, request));
            }
        }
        droplets.push(DropletLog { id, name, records, requests, left_out, silences: Vec::new() });
    }
    (droplets, count_doubtful(&chosen))
}

/// Returns the fates of the failures that were left out, and counts those that turn out to be requests.
fn account_for_failures(droplets: &mut [DropletLog]) -> Vec<Fate> {
    let left_out: Vec<_> = droplets.iter().map(DropletLog::left_out_lines).collect();
    let requests = || droplets.iter().flat_map(DropletLog::requests).map(|(_, request)| request);
    let routes = SiteRoutes::find(left_out.iter().flatten(), requests());
    // A droplet that fails every request has no line that counts so far.
    let usual_layer = requests().next().map(|request| request.layer);

    let mut fates = Vec::new();
    for (droplet, left_out) in droplets.iter_mut().zip(left_out) {
        let records = std::mem::take(&mut droplet.left_out);
        if left_out.is_empty() {
            continue;
        }
        let layer = droplet.requests.first().map(|(_, request)| request.layer).or(usual_layer);
        let has_statuses = droplet.requests().any(|(_, it)| it.outcome != Outcome::Unknown);
        let counted = CountedLines {
            failures: droplet.counted_failures().map(|(record, it)| record.line(it)).collect(),
            are_of_application: layer == Some(Layer::Application)
                && (has_statuses || !droplet.has_requests()),
            routes: &routes,
        };

        let before = droplet.requests.len();
        for (index, fate) in counted.judge(&left_out) {
            if fate.is_counted() {
                droplet.requests.push(records[index]);
            }
            fates.push(fate);
        }
        if droplet.requests.len() > before {
            droplet.requests.sort_by_key(|(record, _)| record.second);
        }
    }
    fates
}

/// Returns for each log whether it has visitors, but no agent for any of them. A missing agent is no
/// sign of a health check then. A log that only has successful checks has no visitors.
fn find_logs_that_hide_agents(tally: &Tally) -> Vec<bool> {
    let no_agent = tally.names(Field::Agent).find(fold::NO_AGENT);
    let mut has_agents = vec![false; tally.names(Field::Log).count()];
    let mut has_visitors = has_agents.clone();
    for record in tally.records() {
        let Some(request) = record.request else { continue };
        let log = usize::from(record.name(Field::Log));
        let agent = record.name(Field::Agent);
        has_agents[log] |= agent > 0 && Some(agent) != no_agent;
        has_visitors[log] |= !request.may_be_check || request.outcome.is_bad();
    }
    has_agents.into_iter().zip(has_visitors).map(|(agents, visitors)| visitors && !agents).collect()
}
