//! Keeps the requests and errors of all droplets in bounded memory, and knows from when on it has
//! all of them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::names::{MAX_NAMES, NameId, Names, UNNAMED};
use super::{Layer, LayerCounts, LineFacts, Period, RequestFacts, RowKey, Summary, rows, suspect};
use crate::model::cluster::DropletId;

/// Enough for five minutes of ten droplets that each log 200 lines a second.
const MAX_RECORDS: usize = 750_000;

/// A kind of name.
#[derive(Clone, Copy)]
pub(super) enum Field {
    Path,
    Agent,
    Address,
    Error,
}

/// A line that reports a request, an error, or both.
#[derive(Clone)]
pub(super) struct Record {
    pub second: i64,
    request: Option<RequestFacts>,
    names: [NameId; 4],
}

impl Record {
    /// Returns the index of one of its names, which is 0 if it has none.
    pub fn index(&self, field: Field) -> usize {
        self.names[field as usize].into()
    }
}

#[derive(Clone, Default)]
struct DropletRecords {
    name: String,
    records: Vec<Record>,
    /// Whether the lines before the next one were left out.
    is_cut: bool,
}

/// The records of one droplet in the period.
pub(super) struct DropletLog<'a> {
    pub id: DropletId,
    pub name: &'a str,
    records: &'a [Record],
    layer: Option<Layer>,
}

impl DropletLog<'_> {
    pub fn requests(&self) -> impl Iterator<Item = (&Record, RequestFacts)> {
        self.records.iter().filter_map(|record| match record.request {
            Some(request) if Some(request.layer) == self.layer => Some((record, request)),
            _ => None,
        })
    }

    pub fn errors(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| record.index(Field::Error) > 0)
    }
}

/// The requests and errors of all droplets.
#[derive(Clone, Default)]
pub struct Tally {
    droplets: BTreeMap<DropletId, DropletRecords>,
    names: [Names; 4],
    record_count: usize,
    /// The first second from which on no log was cut.
    complete_since_s: i64,
}

impl Tally {
    /// Lists a droplet, even if it has no lines.
    pub fn add_droplet(&mut self, id: DropletId, name: &str) {
        name.clone_into(&mut self.droplets.entry(id).or_default().name);
    }

    /// Forgets a droplet whose lines are all outdated. Returns false if it still has some.
    pub fn remove_if_empty(&mut self, id: DropletId) -> bool {
        let is_empty = self.droplets.get(&id).is_none_or(|droplet| droplet.records.is_empty());
        if is_empty {
            self.droplets.remove(&id);
        }
        is_empty
    }

    /// Notes that the lines before this droplet's next one were left out.
    pub fn cut(&mut self, id: DropletId) {
        self.droplets.entry(id).or_default().is_cut = true;
    }

    /// Notes that some log lacks lines before this second.
    pub fn cut_before(&mut self, second: i64) {
        self.complete_since_s = self.complete_since_s.max(second);
    }

    pub fn add(&mut self, id: DropletId, at: Timestamp, facts: &LineFacts) {
        let second = at.as_second();
        let droplet = self.droplets.entry(id).or_default();
        if droplet.is_cut {
            droplet.is_cut = false;
            // The cut can be in the middle of a second.
            self.cut_before(second + 1);
        }
        if facts.request.is_none() && facts.error.is_none() {
            return;
        }

        let example = facts.error.as_ref().map_or("", |error| &error.example);
        let names = [
            self.number(Field::Path, facts.path.as_deref(), ""),
            self.number(Field::Agent, facts.agent.as_deref(), ""),
            self.number(Field::Address, facts.address.as_deref(), ""),
            self.number(Field::Error, facts.error.as_ref().map(|it| &*it.pattern), example),
        ];
        let record = Record { second, request: facts.request, names };
        self.droplets.entry(id).or_default().records.push(record);

        self.record_count += 1;
        if self.record_count > MAX_RECORDS {
            self.forget_oldest_tenth();
        }
    }

    /// Summarises the lines since a time, and forgets earlier ones. Each table is narrowed to the
    /// `chosen` rows of the other tables.
    pub fn summarise(&mut self, since: Timestamp, until: Timestamp, chosen: &[RowKey]) -> Summary {
        let since_s = since.as_second().max(self.complete_since_s.min(until.as_second()));
        self.forget_before(since_s);
        let period = Period {
            since: Timestamp::from_second(since_s).unwrap_or(since),
            until: Timestamp::from_second(until.as_second()).unwrap_or(until),
            is_shortened: since_s > since.as_second(),
        };

        let has_application_log = self.has_application_log();
        let mut logs = Vec::new();
        for (id, DropletRecords { name, records, .. }) in &self.droplets {
            let layer = choose_layer(records, has_application_log);
            logs.push(DropletLog { id: *id, name, records, layer });
        }
        let silent = logs.iter().filter(|log| log.layer.is_none()).map(|log| log.id).collect();

        let mut summary = Summary { period, silent, ..Summary::default() };
        suspect::assess(&mut summary, &logs, self);
        rows::fill_tables(&mut summary, &logs, self, chosen);
        summary
    }

    /// Returns false if the application only names requests in error messages. Those can be its own
    /// calls, and give no share in any case. All droplets count, since one may fail every request.
    fn has_application_log(&self) -> bool {
        let records = self.droplets.values().flat_map(|droplet| &droplet.records);
        let mut requests = records.filter_map(|record| record.request);
        requests.any(|request| request.layer == Layer::Application && !request.is_in_error_message)
    }

    pub(super) fn names(&self, field: Field) -> &Names {
        &self.names[field as usize]
    }

    fn number(&mut self, field: Field, name: Option<&str>, example: &str) -> NameId {
        let Some(name) = name else { return UNNAMED };
        if self.names(field).count() >= MAX_NAMES {
            self.forget_rare_names(field);
        }
        self.names[field as usize].insert(name, example)
    }

    /// Makes room, so that a scanner's paths cannot hide one that starts to fail later.
    fn forget_rare_names(&mut self, field: Field) {
        let mut uses = vec![0; self.names(field).count()];
        for record in self.droplets.values().flat_map(|droplet| &droplet.records) {
            uses[record.index(field)] += 1;
        }

        let new_ids = self.names[field as usize].forget_rare(&uses);
        for record in self.droplets.values_mut().flat_map(|droplet| &mut droplet.records) {
            record.names[field as usize] = new_ids[record.index(field)];
        }
    }

    fn forget_oldest_tenth(&mut self) {
        let records = self.droplets.values().flat_map(|droplet| &droplet.records);
        let mut seconds: Vec<i64> = records.map(|record| record.second).collect();
        let (_, last_forgotten, _) = seconds.select_nth_unstable(MAX_RECORDS / 10);
        self.cut_before(*last_forgotten + 1);
        self.forget_before(self.complete_since_s);
    }

    fn forget_before(&mut self, second: i64) {
        self.record_count = 0;
        for droplet in self.droplets.values_mut() {
            droplet.records.retain(|record| record.second >= second);
            self.record_count += droplet.records.len();
        }
    }
}

fn choose_layer(records: &[Record], has_application_log: bool) -> Option<Layer> {
    let mut counts = LayerCounts::default();
    for request in records.iter().filter_map(|record| record.request) {
        if has_application_log || request.layer != Layer::Application {
            counts.add(request.layer);
        }
    }
    counts.choose()
}
