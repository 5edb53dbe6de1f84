//! Refuses to add up numbers that measure different things, such as sessions and a bounce rate.

use std::collections::BTreeSet;

use super::number::{is_number, parse_any};
use super::options::{TraceError, UNIT};
use super::source::list;
use super::table::TraceTable;
use super::time::is_time;
use super::title::{Meaning, Measures, counts_records, counts_something, start_alike};

/// How many whole numbers a column needs to be taken for a count. Fewer may be whole by chance.
const ENOUGH_NUMBERS: usize = 10;

/// How many times larger a column of whole numbers must be than one of fractions to be taken for a
/// count beside a mean. Closer columns may be a rounded series and an exact one.
const COUNT_TO_MEAN: f64 = 20.0;

/// The titles of a column whose cells say what the number beside them measures.
const METRIC_TITLES: [&str; 9] = [
    "metric",
    "metrics",
    "name",
    "__name__",
    "measure",
    "series",
    "variable",
    "_field",
    "_measurement",
];

/// Where the unit of the numbers, such as requests per second, comes from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnitOrigin {
    Assumed,
    File,
    Option,
}

impl TraceTable<'_> {
    /// Fails unless these columns are series of one kind.
    pub(super) fn check_columns(
        &self,
        columns: &[usize],
        unit: UnitOrigin,
    ) -> Result<(), TraceError> {
        let kinds: Vec<SeriesKind> = columns.iter().map(|column| self.kind_of(*column)).collect();
        let mismatch = match find_mismatch(&kinds, unit) {
            None if unit == UnitOrigin::Assumed && !kinds[0].measures.names_requests() => {
                self.find_count_beside_mean(columns)
            }
            mismatch => mismatch,
        };
        let Some((first, other)) = mismatch else { return Ok(()) };

        let problem = format!(
            "the columns {first:?} and {other:?} measure different things, so they cannot be added \
             up. Give the one with the traffic the title \"requests\""
        );
        if find_mismatch(&kinds, UnitOrigin::Option).is_some() {
            return Err(TraceError::new(problem));
        }
        let problem = format!("{problem}, or name their unit if both count requests");
        Err(TraceError::new(problem).with_choices(UNIT))
    }

    /// Fails if only the word "count" sets the `chosen` columns apart from numbers in the `others`.
    pub(super) fn check_counts(
        &self,
        chosen: &[usize],
        others: &[usize],
        time: &[usize],
    ) -> Result<(), TraceError> {
        let titles: Vec<String> = chosen.iter().map(|column| self.title(*column)).collect();
        let is_sum = titles.len() > 1;
        let are_servers = is_sum && titles.iter().all(|title| start_alike(title, &titles[0]));
        let is_number_of_rows = !is_sum && titles.iter().all(|title| counts_records(title));
        if are_servers || is_number_of_rows || !titles.iter().all(|title| counts_something(title)) {
            return Ok(());
        }

        let mut numbers = others.to_vec();
        numbers.retain(|column| {
            let title = self.title(*column);
            // Servers such as `eu_count` and `us_count` can have their CPU usage beside them.
            let describes_sum = is_sum && Meaning::of(&title) == Meaning::Other;
            !title.is_empty()
                && !describes_sum
                && self.is_column_of(*column, |cell| is_number(cell) && !is_time(cell))
        });
        self.take_calendar(&mut numbers, time);
        if numbers.iter().all(|column| chosen.contains(column)) {
            return Ok(());
        }

        let names: Vec<String> =
            numbers.iter().map(|column| format!("{:?}", self.title(*column))).collect();
        Err(TraceError::new(format!(
            "no title names requests, and the columns {} all have numbers. Give the one with the \
             traffic the title \"requests\"",
            list(&names)
        )))
    }

    /// Fails unless the rows that these columns name are series of one kind.
    pub(super) fn check_series(
        &self,
        labels: &[usize],
        unit: UnitOrigin,
    ) -> Result<(), TraceError> {
        for &label in labels {
            if !METRIC_TITLES.contains(&self.title(label).to_lowercase().as_str()) {
                continue;
            }

            let names: BTreeSet<&str> = self.column(label).map(|(_, name)| name).collect();
            // A path is a part of the requests, whatever its words are.
            let names = names.into_iter().filter(|name| !name.starts_with('/'));
            let kinds: Vec<SeriesKind> = names.map(SeriesKind::of).collect();
            if let Some((first, other)) = find_mismatch(&kinds, unit) {
                return Err(TraceError::new(format!(
                    "the series {first:?} and {other:?} measure different things, so they cannot \
                     be added up. Export only the one with the traffic"
                )));
            }
        }
        Ok(())
    }

    fn kind_of(&self, column: usize) -> SeriesKind {
        let mut kind = SeriesKind::of(&self.title(column));
        match self.first_cell_meaning(column) {
            Some(Meaning::Other) => kind.is_other = true,
            // Above cells such as `12 req/s`, the title "users" names a service.
            Some(Meaning::Rate(_)) => kind.measures.things.clear(),
            _ => {}
        }
        kind
    }

    /// Returns the titles of a column of large whole numbers and of one of small fractions.
    fn find_count_beside_mean(&self, columns: &[usize]) -> Option<(String, String)> {
        let numbers = |column: usize| {
            let numbers = self.column(column).filter_map(|(_, cell)| parse_any(cell));
            numbers.filter(|number| *number > 0.0)
        };
        let is_whole = |column: &usize| {
            numbers(*column).count() >= ENOUGH_NUMBERS
                && numbers(*column).all(|number| number.fract() == 0.0)
        };
        let has_fractions =
            |column: &usize| self.column(*column).any(|(_, cell)| is_fraction(cell));
        let with_sum = |column: usize| (column, numbers(column).sum::<f64>());
        let by_sum = |left: &(usize, f64), right: &(usize, f64)| left.1.total_cmp(&right.1);

        let columns = || columns.iter().copied();
        let (count, count_sum) = columns().filter(is_whole).map(with_sum).max_by(by_sum)?;
        let (mean, mean_sum) = columns().filter(has_fractions).map(with_sum).min_by(by_sum)?;
        let (count, mean) = (self.title(count), self.title(mean));
        if count_sum < mean_sum * COUNT_TO_MEAN || start_alike(&count, &mean) {
            return None;
        }
        Some((count, mean))
    }
}

fn is_fraction(cell: &str) -> bool {
    let Some(number) = parse_any(cell) else { return false };
    // Three digits after a mark can also be thousands, as in 1.200.
    let after_mark = cell.rsplit_once(['.', ',']).map_or("", |(_, digits)| digits);
    number.fract() != 0.0 && (number < 1.0 || after_mark.len() != 3)
}

struct SeriesKind {
    name: String,
    measures: Measures,
    /// Whether the name or the cells of the series have a unit such as `%` or `ms`.
    is_other: bool,
}

impl SeriesKind {
    fn of(name: &str) -> Self {
        let is_other = Meaning::of(name) == Meaning::Other;
        Self { name: name.to_owned(), measures: Measures::of(name), is_other }
    }
}

/// Returns the names of two series that cannot be added up.
fn find_mismatch(kinds: &[SeriesKind], unit: UnitOrigin) -> Option<(String, String)> {
    let are_services = match unit {
        UnitOrigin::Assumed => false,
        // Beside "www", "download" is a service too.
        UnitOrigin::File => kinds.iter().any(|kind| kind.measures.things.is_empty()),
        UnitOrigin::Option => true,
    };

    let (first, others) = kinds.split_first()?;
    let other = others.iter().find(|other| {
        other.is_other != first.is_other
            || other.measures.certain != first.measures.certain
            || (other.measures.things != first.measures.things && !are_services)
    })?;
    Some((first.name.clone(), other.name.clone()))
}
