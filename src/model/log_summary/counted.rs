//! Chooses the requests that count. A request can be in several logs, and health checks are no
//! visitors.

use std::collections::BTreeMap;
use std::ops::Range;

use super::copies::remove_copies;
use super::names::{NameId, Names};
use super::paths::{Detail, PathRows};
use super::silence::find_silences;
use super::tally::{Field, Record, Tally};
use super::{Counts, Layer, LayerCounts, LineKind, Outcome, Period, RequestFacts, fold};
use crate::model::cluster::DropletId;

/// The share of a log's requests that must have a status for any of them to be believed. It is below
/// half because a container can write each request in two formats.
const MIN_SHARE_WITH_STATUS: f64 = 0.4;

/// The share of the records that must be surer signs of a request for the others to be left out.
const MIN_SHARE_OF_SURER_RECORDS: f64 = 0.05;

/// How many records with a status an application usually adds to that of a failed request, at most.
const MAX_ERROR_MESSAGES_PER_FAILURE: usize = 2;

/// What one droplet has logged in the period.
#[derive(Clone)]
pub(super) struct DropletLog<'a> {
    pub id: DropletId,
    pub name: &'a str,
    records: &'a [Record],
    /// The requests that count, with their records.
    requests: Vec<(&'a Record, RequestFacts)>,
    /// The times in which the droplet has logged no request, although the others predict some.
    pub silences: Vec<Range<i64>>,
}

impl DropletLog<'_> {
    pub fn requests(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        self.requests.iter().map(|(record, request)| (*record, *request))
    }

    pub fn errors(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| record.name(Field::Error) > 0)
    }

    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    pub fn is_silent_at(&self, second: i64) -> bool {
        self.silences.iter().any(|silence| silence.contains(&second))
    }

    pub fn retain_requests(&mut self, counts: impl Fn(&Record, RequestFacts) -> bool) {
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
}

impl<'a> Counted<'a> {
    pub fn new(tally: &'a Tally, period: Period) -> Self {
        let mut droplets = choose_requests(tally);
        remove_calls(&mut droplets);
        remove_messages(&mut droplets);
        forget_rare_statuses(&mut droplets);
        remove_copies(&mut droplets);
        let silences = find_silences(&droplets, period);
        for (droplet, silences) in droplets.iter_mut().zip(silences) {
            droplet.silences = silences;
        }

        let paths = fold_paths(tally, &droplets, Detail::BusyValues);
        Self { tally, paths, period, droplets }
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

/// Returns for each droplet the requests of visitors in the layer that is nearest to them.
fn choose_requests(tally: &Tally) -> Vec<DropletLog<'_>> {
    let has_application_log = has_application_log(tally);
    let hides_agents = find_logs_that_hide_agents(tally);

    let mut droplets = Vec::new();
    for (id, name, records) in tally.droplets() {
        let mut layers = LayerCounts::default();
        let mut requests = Vec::new();
        for record in records {
            let Some(request) = record.request else { continue };
            let is_check =
                request.may_be_check && !hides_agents[usize::from(record.name(Field::Log))];
            if !is_check && (has_application_log || request.layer != Layer::Application) {
                layers.add(request.layer);
                requests.push((record, request));
            }
        }

        let layer = layers.choose();
        requests.retain(|(_, request)| Some(request.layer) == layer);
        droplets.push(DropletLog { id, name, records, requests, silences: Vec::new() });
    }
    droplets
}

/// Removes the calls to other services, which can have a log of their own. If hardly anything else
/// has a status, they are the requests.
fn remove_calls(droplets: &mut [DropletLog]) {
    let requests = || droplets.iter().flat_map(DropletLog::requests).map(|(_, request)| request);
    let is_surer = |request: &RequestFacts| {
        request.kind != LineKind::Call
            && request.outcome != Outcome::Unknown
            && !request.is_in_error_message
    };
    let surer = requests().filter(is_surer).count();
    if (surer as f64) < MIN_SHARE_OF_SURER_RECORDS * requests().count() as f64 {
        return;
    }

    for droplet in droplets {
        droplet.retain_requests(|_, request| request.kind != LineKind::Call);
    }
}

/// The records of a log, by whether their status has one of the known names.
#[derive(Default)]
struct RecordKinds {
    named: Counts,
    others: Counts,
    /// How many of the other records are messages or calls.
    messages: usize,
}

impl RecordKinds {
    /// Returns true if the other records are the requests, and the named ones only add to a few.
    fn are_others_requests(&self) -> bool {
        self.others.with_status > self.named.with_status && !self.are_others_messages()
    }

    fn are_others_messages(&self) -> bool {
        self.messages as f64 > self.others.requests as f64 / 2.0
    }

    /// Returns true if the named records are the requests. Without a success, they may be error messages.
    fn are_named_requests(&self) -> bool {
        let Self { named, others, .. } = self;
        let records = named.requests + others.requests;
        if (named.with_status as f64) < MIN_SHARE_OF_SURER_RECORDS * records as f64 {
            return false;
        }

        let has_success = named.with_status > named.failed + named.unanswered;
        // Either kind may be about calls to a backend, so a majority only goes if that hides no failures.
        if has_success {
            return others.with_status <= named.with_status || named.failed >= others.failed;
        }
        others.with_status > 0 && named.failed > others.failed * MAX_ERROR_MESSAGES_PER_FAILURE
    }
}

/// Removes the further lines that an application writes for a request, besides that with its status.
fn remove_messages(droplets: &mut [DropletLog]) {
    let mut by_log = BTreeMap::<NameId, RecordKinds>::new();
    for (record, request) in droplets.iter().flat_map(DropletLog::requests) {
        let kinds = by_log.entry(record.name(Field::Log)).or_default();
        kinds.messages += usize::from(matches!(request.kind, LineKind::Message | LineKind::Call));
        let is_named = request.kind == LineKind::Named;
        let counts = if is_named { &mut kinds.named } else { &mut kinds.others };
        counts.count(request.outcome);
    }

    for droplet in droplets {
        droplet.retain_requests(|record, request| match by_log.get(&record.name(Field::Log)) {
            Some(kinds) if kinds.are_others_requests() => request.kind != LineKind::Named,
            Some(kinds) if kinds.are_named_requests() => request.kind == LineKind::Named,
            _ => true,
        });
    }
}

/// Ignores the statuses of a log if few of its lines have one. Such a number is a size, or the log
/// only has the status of failures.
fn forget_rare_statuses(droplets: &mut [DropletLog]) {
    let mut by_log = BTreeMap::<NameId, Counts>::new();
    for (record, request) in droplets.iter().flat_map(DropletLog::requests) {
        by_log.entry(record.name(Field::Log)).or_default().count(request.outcome);
    }
    by_log.retain(|_, log| (log.with_status as f64) < MIN_SHARE_WITH_STATUS * log.requests as f64);

    for (record, request) in droplets.iter_mut().flat_map(|droplet| &mut droplet.requests) {
        if by_log.contains_key(&record.name(Field::Log)) {
            request.outcome = Outcome::Unknown;
        }
    }
}

/// Returns false if the application only names requests in error messages. Those may be its own
/// calls, and give no failure rate. All droplets are checked, since one may fail every request.
fn has_application_log(tally: &Tally) -> bool {
    let mut requests = tally.records().filter_map(|record| record.request);
    requests.any(|request| request.layer == Layer::Application && !request.is_in_error_message)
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
