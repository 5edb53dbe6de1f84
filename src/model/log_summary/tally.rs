//! Keeps the requests and errors of all droplets in bounded memory, and knows from when on it has
//! all of them.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::counted::Counted;
use super::gaps::Expected;
use super::names::{MAX_NAMES, NameId, Names, UNNAMED};
use super::paths::{Detail, PathRows};
use super::{ErrorRow, LineFacts, Period, RequestFacts, RequestLine, RowKey, Summary, Table};
use crate::model::cluster::DropletId;

/// The most records that are kept: over five minutes of ten droplets with 200 lines a second each.
const MAX_RECORDS: usize = 750_000;

/// A kind of name.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Field {
    Path,
    Agent,
    Address,
    Error,
    /// The file, the program or the container.
    Log,
}

/// A line that reports a request, an error, or both.
#[derive(Clone)]
pub(super) struct Record {
    pub second: i64,
    pub request: Option<RequestFacts>,
    names: [NameId; 5],
}

impl Record {
    pub fn name(&self, field: Field) -> NameId {
        self.names[field as usize]
    }

    pub fn line(&self, request: RequestFacts) -> RequestLine {
        RequestLine { log: self.name(Field::Log), second: self.second, request }
    }
}

#[derive(Clone, Default)]
struct DropletRecords {
    name: String,
    records: Vec<Record>,
    /// Whether the lines before the next one were left out.
    is_cut: bool,
}

/// The requests and errors of all droplets.
#[derive(Clone, Default)]
pub struct Tally {
    droplets: BTreeMap<DropletId, DropletRecords>,
    names: [Names; 5],
    record_count: usize,
    /// The first second from which on no log was cut.
    complete_since_s: i64,
    /// When each listed error started, which can be before the period.
    error_starts: BTreeMap<String, ErrorStart>,
}

#[derive(Clone, Copy)]
struct ErrorStart {
    first_seen_at: Timestamp,
    /// Whether `first_seen_at` was the error's first occurrence, as far as the logs show.
    is_known: bool,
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

    pub fn add(&mut self, id: DropletId, at: Timestamp, log: &str, facts: &LineFacts) {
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
            self.number(Field::Log, Some(log), ""),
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
    pub fn summarise(
        &mut self,
        since: Timestamp,
        until: Timestamp,
        chosen: &[RowKey],
        expected: &Expected,
    ) -> Summary {
        let since_s = since.as_second().max(self.complete_since_s.min(until.as_second()));
        self.forget_before(since_s);
        let period = Period {
            since: Timestamp::from_second(since_s).unwrap_or(since),
            until: Timestamp::from_second(until.as_second()).unwrap_or(until),
            is_shortened: since_s > since.as_second(),
        };

        // A log that was cut before any line of the period has none of it.
        let mut expected = expected.clone();
        expected.unread.extend(self.droplets.iter().filter(|(_, it)| it.is_cut).map(|(id, _)| *id));

        let mut summary = Summary::of(&Counted::new(self, period), chosen, &expected);
        if chosen.iter().all(|key| key.table() == Table::Errors) {
            self.remember_starts(&mut summary.errors);
        }
        summary
    }

    /// Keeps the start of an error while the period moves past it.
    fn remember_starts(&mut self, errors: &mut [ErrorRow]) {
        let earlier = std::mem::take(&mut self.error_starts);
        for error in errors {
            let start = match earlier.get(&error.pattern) {
                Some(start) if start.first_seen_at < error.first_at => *start,
                Some(start) if start.first_seen_at == error.first_at && start.is_known => *start,
                _ => ErrorStart {
                    first_seen_at: error.first_at,
                    is_known: error.started_at.is_some(),
                },
            };
            error.started_at = start.is_known.then_some(start.first_seen_at);
            self.error_starts.insert(error.pattern.clone(), start);
        }
    }

    pub(super) fn droplets(&self) -> impl Iterator<Item = (DropletId, &str, &[Record])> {
        self.droplets.iter().map(|(id, droplet)| (*id, &*droplet.name, &*droplet.records))
    }

    pub(super) fn records(&self) -> impl Iterator<Item = &Record> {
        self.droplets.values().flat_map(|droplet| &droplet.records)
    }

    pub(super) fn names(&self, field: Field) -> &Names {
        &self.names[field as usize]
    }

    fn number(&mut self, field: Field, name: Option<&str>, example: &str) -> NameId {
        let Some(name) = name else { return UNNAMED };
        if self.names(field).count() >= MAX_NAMES {
            if field == Field::Path {
                self.fold_rare_paths();
            }
            self.forget_rare_names(field);
        }
        self.names[field as usize].insert(name, example)
    }

    /// Merges rare paths into rows such as `/products/*`, so that their requests keep a name.
    fn fold_rare_paths(&mut self) {
        let rows = PathRows::new(self.names(Field::Path), self.records(), Detail::BusyValues);
        self.renumber(Field::Path, |path| rows.row_of(path));
        self.names[Field::Path as usize] = rows.names;
    }

    /// Forgets the least used names, so that a scanner's paths cannot hide one that fails later.
    fn forget_rare_names(&mut self, field: Field) {
        let mut uses = vec![0; self.names(field).count()];
        for record in self.records() {
            uses[usize::from(record.name(field))] += 1;
        }

        let new_ids = self.names[field as usize].forget_rare(&uses);
        self.renumber(field, |name| new_ids[usize::from(name)]);
    }

    fn renumber(&mut self, field: Field, new_id: impl Fn(NameId) -> NameId) {
        for record in self.droplets.values_mut().flat_map(|droplet| &mut droplet.records) {
            record.names[field as usize] = new_id(record.name(field));
        }
    }

    fn forget_oldest_tenth(&mut self) {
        let mut seconds: Vec<i64> = self.records().map(|record| record.second).collect();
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
