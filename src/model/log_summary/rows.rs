//! Counts the rows of the summary's tables.

use std::cmp::Reverse;

use jiff::Timestamp;

use super::counted::{Counted, DropletLog};
use super::slowness::Percentile;
use super::tally::{Field, Record};
use super::{Counts, Period, Place, RequestFacts, RowKey, Summary, Table, fold};
use crate::model::cluster::elapsed;
use crate::util::text::group_digits;

const MAX_ROWS: usize = 100;

/// An address gets a row if it sends at least 20 requests, and at least one in 20 of all requests.
const ADDRESS_THRESHOLD: usize = 20;

/// The most rows that come first only because they are slow.
const MAX_SLOW_ROWS: usize = 3;

/// The number of equal parts of the period in which an error is counted.
const STEPS: usize = 12;

/// The requests of a droplet, a path or a client.
#[derive(Debug, Clone, PartialEq)]
pub struct Row {
    /// `None` for the sum of the requests that have no row of their own.
    pub key: Option<RowKey>,
    pub name: String,
    pub counts: Counts,
    pub p95_ms: Option<f32>,
    /// Whether the row is an address that forwards requests for other addresses, as a proxy does.
    pub(super) forwards: bool,
    /// How many droplets, paths or clients the row stands for, if that is known.
    names: Option<usize>,
}

/// The messages that have the same pattern.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct ErrorRow {
    pub pattern: String,
    pub example: String,
    /// The program or file that has logged it last. Empty if that is unknown.
    pub program: String,
    pub count: usize,
    pub place: Place,
    pub first_at: Timestamp,
    pub last_at: Timestamp,
    /// When the error started. `None` if that may be earlier than the oldest line that was read.
    pub started_at: Option<Timestamp>,
    /// The counts in equal parts of the period.
    pub steps: [usize; STEPS],
}

impl Row {
    /// Returns at most `limit` rows. If there are more, the last one adds up the rest.
    pub fn shorten(rows: &[Self], limit: usize) -> Vec<Self> {
        if rows.len() <= limit {
            return rows.to_vec();
        }
        let (shown, rest) = rows.split_at(limit.saturating_sub(1));
        // The requests of an address are also in the row of their agent.
        let rest = rest.iter().filter(|row| !matches!(row.key, Some(RowKey::Address(_))));
        let counts = Counts::sum(rest.clone().map(|row| row.counts));
        let names: Option<usize> = rest.map(|row| row.names).sum();

        let mut rows = shown.to_vec();
        if names != Some(0) {
            rows.push(Self::others(counts, names));
        }
        rows
    }

    fn others(counts: Counts, names: Option<usize>) -> Self {
        let name = match names {
            Some(count @ 2..) => format!("{} others", group_digits(count)),
            _ => "others".to_owned(),
        };
        Self { key: None, name, counts, p95_ms: None, forwards: false, names }
    }
}

impl Field {
    pub(super) fn key(self, name: &str) -> Option<RowKey> {
        let name = name.to_owned();
        match self {
            Self::Path => Some(RowKey::Path(name)),
            Self::Agent => Some(RowKey::Agent(name)),
            Self::Address => Some(RowKey::Address(name)),
            Self::Error => Some(RowKey::Error(name)),
            Self::Log => None,
        }
    }
}

#[derive(Clone, Default)]
struct Counter {
    counts: Counts,
    forwarded: usize,
    durations_ms: Vec<f32>,
}

impl Counter {
    fn count(&mut self, request: RequestFacts) {
        self.counts.count(request.outcome);
        self.forwarded += usize::from(request.is_forwarded);
        if let Some(duration_ms) = request.duration_ms {
            self.durations_ms.push(duration_ms);
        }
    }

    fn into_row(mut self, key: Option<RowKey>, name: &str) -> Row {
        Row {
            name: name.to_owned(),
            counts: self.counts,
            p95_ms: Percentile::P95.of(&mut self.durations_ms),
            forwards: matches!(key, Some(RowKey::Address(_)))
                && self.forwarded * 2 > self.counts.requests,
            names: Some(1),
            key,
        }
    }
}

/// What one table counts, given the chosen rows of the others.
struct Scope<'a> {
    counted: &'a Counted<'a>,
    logs: Vec<&'a DropletLog<'a>>,
    /// The indices that a record must have. `None` is a name that no record has any more.
    required: Vec<(Field, Option<usize>)>,
}

impl<'a> Scope<'a> {
    fn new(table: Table, counted: &'a Counted, chosen: &[RowKey]) -> Self {
        let find = |field, name| (field, counted.names(field).find(name).map(usize::from));
        let mut logs: Vec<&DropletLog> = counted.droplets.iter().collect();
        let mut required = Vec::new();
        for key in chosen.iter().filter(|key| key.table() != table) {
            match key {
                RowKey::Droplet(id) => logs.retain(|log| log.id == *id),
                RowKey::Path(name) => required.push(find(Field::Path, name)),
                RowKey::Agent(name) => required.push(find(Field::Agent, name)),
                RowKey::Address(name) => required.push(find(Field::Address, name)),
                // A message does not say which request it belongs to, only which droplet.
                RowKey::Error(name) => {
                    let (field, index) = find(Field::Error, name);
                    logs.retain(|log| {
                        log.errors().any(|it| Some(counted.index(it, field)) == index)
                    });
                }
            }
        }
        Self { counted, logs, required }
    }

    fn contains(&self, record: &Record) -> bool {
        self.required
            .iter()
            .all(|(field, index)| Some(self.counted.index(record, *field)) == *index)
    }

    fn droplet_rows(&self) -> Vec<Row> {
        let mut rows = Vec::new();
        for log in &self.logs {
            let mut counter = Counter::default();
            for (_, request) in log.requests().filter(|(record, _)| self.contains(record)) {
                counter.count(request);
            }
            rows.push(counter.into_row(Some(RowKey::Droplet(log.id)), log.name));
        }
        rows
    }

    /// Returns a row for each name, and one for the requests without a name.
    fn named_rows(&self, field: Field) -> Vec<Row> {
        let names = self.counted.names(field);
        if names.count() == 1 {
            return Vec::new();
        }

        let mut counters = vec![Counter::default(); names.count()];
        for log in &self.logs {
            for (record, request) in log.requests().filter(|(record, _)| self.contains(record)) {
                counters[self.counted.index(record, field)].count(request);
            }
        }

        let used = counters.into_iter().enumerate().filter(|(_, it)| it.counts.requests > 0);
        let rows = used.map(|(index, counter)| match index {
            0 => Row::others(counter.counts, None),
            _ => counter.into_row(field.key(names.name(index)), names.name(index)),
        });
        rows.collect()
    }

    fn client_rows(&self) -> Vec<Row> {
        let mut rows = self.named_rows(Field::Address);
        let total: usize = rows.iter().map(|row| row.counts.requests).sum();
        let least = (total / ADDRESS_THRESHOLD).max(ADDRESS_THRESHOLD);
        rows.retain(|row| row.key.is_some() && row.counts.requests >= least);
        rows.extend(self.named_rows(Field::Agent));
        rows
    }

    fn error_rows(&self) -> Vec<ErrorRow> {
        let period = self.counted.period;
        let names = self.counted.names(Field::Error);
        let mut rows = vec![ErrorRow::default(); names.count()];
        let mut sources = vec![0; names.count()];
        for log in &self.logs {
            let mut is_listed = vec![false; names.count()];
            for record in log.errors().filter(|record| self.contains(record)) {
                let index = self.counted.index(record, Field::Error);
                rows[index].count_at(record.second, period);
                sources[index] = self.counted.index(record, Field::Log);
                if !is_listed[index] {
                    is_listed[index] = true;
                    rows[index].place.names.push(log.name.to_owned());
                }
            }
        }

        for (index, row) in rows.iter_mut().enumerate().filter(|(_, row)| row.count > 0) {
            names.name(index).clone_into(&mut row.pattern);
            names.example(index).clone_into(&mut row.example);
            fold::program(self.counted.names(Field::Log).name(sources[index]))
                .clone_into(&mut row.program);
            row.place.out_of = self.counted.droplets.len();
            row.started_at = if row.may_predate(period) { None } else { Some(row.first_at) };
        }
        rows.retain(|row| row.count > 0);
        rows.sort_by_key(|row| Reverse(row.count));
        rows.truncate(MAX_ROWS);
        rows
    }
}

impl ErrorRow {
    /// Returns true if the error recurs from the start of the period, so that it may be older.
    fn may_predate(&self, period: Period) -> bool {
        const USUAL_INTERVALS: f64 = 3.0;

        let interval_s = elapsed(self.first_at, self.last_at).as_secs_f64() / self.count as f64;
        let wait_s = elapsed(period.since, self.first_at).as_secs_f64();
        self.steps[0] > 0 && wait_s <= USUAL_INTERVALS * interval_s
    }

    fn count_at(&mut self, second: i64, period: Period) {
        let at = Timestamp::from_second(second).unwrap_or_default();
        self.first_at = if self.count == 0 { at } else { self.first_at.min(at) };
        self.last_at = self.last_at.max(at);
        self.count += 1;

        let offset_s = second.abs_diff(period.since.as_second());
        let step = offset_s * STEPS as u64 / period.length().as_secs();
        self.steps[usize::try_from(step).unwrap_or(STEPS).min(STEPS - 1)] += 1;
    }
}

pub(super) fn fill_tables(summary: &mut Summary, counted: &Counted, chosen: &[RowKey]) {
    let scope = |table| Scope::new(table, counted, chosen);
    summary.errors = scope(Table::Errors).error_rows();
    summary.droplets = rank(scope(Table::Droplets).droplet_rows(), summary);
    summary.paths = rank(scope(Table::Paths).named_rows(Field::Path), summary);
    summary.clients = rank(scope(Table::Clients).client_rows(), summary);
}

/// Puts the suspect first, then rows that fail or are slow, and then the busiest ones. Droplets have
/// nearly the same number of requests, so they keep their order instead of swapping places.
fn rank(mut rows: Vec<Row>, summary: &Summary) -> Vec<Row> {
    let are_droplets = rows.iter().any(|row| matches!(row.key, Some(RowKey::Droplet(_))));
    if !are_droplets {
        rows.sort_by_key(|row| Reverse((row.key.is_some(), row.counts.requests)));
    }
    let busiest = rows.first().and_then(|row| row.key.clone());

    let slow_ms = Row::slow_threshold_ms(&rows);
    let slow = rows.iter().filter(|row| row.is_slower_than(slow_ms));
    let slow: Vec<_> = slow.take(MAX_SLOW_ROWS).map(|row| row.key.clone()).collect();
    rows.sort_by_cached_key(|row| {
        let key = row.key.as_ref();
        let is_suspect = summary.suspect.as_ref().zip(key).is_some_and(|(it, key)| it.has_row(key));
        let is_failing = row.counts.is_notable(row.counts.failed + row.counts.unanswered);
        Reverse((key.is_some(), is_suspect, is_failing, slow.contains(&row.key)))
    });

    // The busiest row is at least second, so that even a panel of two rows shows a flood.
    if !are_droplets && let Some(place @ 2..) = rows.iter().position(|row| row.key == busiest) {
        rows[1..=place].rotate_right(1);
    }
    Row::shorten(&rows, MAX_ROWS)
}

impl Row {
    /// Returns the duration from which on a row stands out among these.
    pub fn slow_threshold_ms(rows: &[Self]) -> f32 {
        const MIN_SLOW_MS: f32 = 250.0;
        const TIMES_THE_MEDIAN: f32 = 3.0;

        let mut all: Vec<f32> = rows.iter().filter_map(|row| row.p95_ms).collect();
        all.sort_by(f32::total_cmp);
        let median = all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or_default();
        MIN_SLOW_MS.max(median * TIMES_THE_MEDIAN)
    }

    pub fn is_slower_than(&self, threshold_ms: f32) -> bool {
        const MIN_REQUESTS: usize = 10;
        self.counts.requests >= MIN_REQUESTS && self.p95_ms.is_some_and(|ms| ms > threshold_ms)
    }
}
