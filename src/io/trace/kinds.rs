//! Refuses to add up numbers that measure different things, such as sessions and a bounce rate.

use std::collections::BTreeSet;

use super::number::parse_any;
use super::options::TraceError;
use super::table::TraceTable;
use super::title::{Meaning, measures};

/// With fewer numbers, a column may only be whole by chance.
const ENOUGH_NUMBERS: usize = 10;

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

impl TraceTable<'_> {
    /// Fails unless these columns are series of one kind.
    pub(super) fn check_columns(&self, columns: &[usize]) -> Result<(), TraceError> {
        let [first, others @ ..] = columns else { return Ok(()) };
        let kind = self.kind_of(*first);
        let Some(other) = others.iter().find(|other| !kind.agrees_with(&self.kind_of(**other)))
        else {
            return Ok(());
        };

        Err(TraceError::new(format!(
            "the columns {:?} and {:?} measure different things, so they cannot be added up. Give \
             the one with the traffic the title \"requests\"",
            self.title(*first),
            self.title(*other)
        )))
    }

    /// Fails unless the rows that these columns name are series of one kind.
    pub(super) fn check_series(&self, labels: &[usize]) -> Result<(), TraceError> {
        for &label in labels {
            if !METRIC_TITLES.contains(&self.title(label).to_lowercase().as_str()) {
                continue;
            }

            let names: BTreeSet<&str> = self.column(label).map(|(_, name)| name).collect();
            // A path is a part of the requests, whatever its words are.
            let mut names = names.into_iter().filter(|name| !name.starts_with('/'));
            let Some(first) = names.next() else { continue };
            let kind = (measures(first), is_other(first));
            if let Some(other) = names.find(|name| (measures(name), is_other(name)) != kind) {
                return Err(TraceError::new(format!(
                    "the series {first:?} and {other:?} measure different things, so they cannot \
                     be added up. Export only the one with the traffic"
                )));
            }
        }
        Ok(())
    }

    fn kind_of(&self, column: usize) -> ColumnKind {
        let cells = || self.column(column).map(|(_, cell)| cell);
        let numbers: Vec<f64> =
            cells().filter_map(parse_any).filter(|number| *number > 0.0).collect();
        // Three digits after a mark can also be thousands, as in 1.200.
        let has_decimals = |cell: &str| {
            let after_mark = cell.rsplit_once(['.', ',']).map_or("", |(_, digits)| digits);
            after_mark.len() != 3 && parse_any(cell).is_some_and(|number| number.fract() != 0.0)
        };
        let has_fractions = cells().any(has_decimals) || numbers.iter().any(|number| *number < 1.0);

        ColumnKind {
            measures: measures(&self.title(column)),
            has_other_unit: cells().next().is_some_and(is_other),
            is_whole: numbers.len() >= ENOUGH_NUMBERS
                && numbers.iter().all(|number| number.fract() == 0.0),
            has_fractions,
        }
    }
}

fn is_other(text: &str) -> bool {
    Meaning::of(text) == Meaning::Other
}

struct ColumnKind {
    measures: BTreeSet<String>,
    /// Whether its cells have a unit such as `%` or `ms`.
    has_other_unit: bool,
    is_whole: bool,
    has_fractions: bool,
}

impl ColumnKind {
    fn agrees_with(&self, other: &Self) -> bool {
        let is_count_beside_mean =
            (self.is_whole && other.has_fractions) || (other.is_whole && self.has_fractions);
        self.measures == other.measures
            && self.has_other_unit == other.has_other_unit
            && !is_count_beside_mean
    }
}
