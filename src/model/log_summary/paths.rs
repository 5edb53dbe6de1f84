//! Gives one row to the paths that only differ in a word, such as `/products/red-kettle`. A single
//! path does not show that its word is a product's name, but the many others beside it do.
//!
//! Rails and Fastify log a path on a line of its own, so their paths are only known from the log of the
//! web server.

use std::collections::HashMap;

use super::fold::MAX_SEGMENTS;
use super::names::{NameId, Names, UNNAMED};
use super::tally::{Field, Record};

/// How many rare values a path segment needs below one prefix to be replaced by `*`.
const MANY_VALUES: usize = 40;

/// The requests that a value of a segment needs to keep its row as busy. It also needs several
/// times the requests of the typical value, or a share of those of all values.
const MIN_BUSY_REQUESTS: usize = 10;
const TIMES_THE_MEDIAN: usize = 5;
const MIN_BUSY_SHARE: f64 = 0.01;

/// The failures that a value of a segment needs to keep its row, besides a share of all failures.
const MIN_FAILURES: usize = 3;
const MIN_SHARE_OF_FAILURES: f64 = 0.1;

/// Which values of a folded segment keep their row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Every value with many requests or failures.
    BusyValues,
    /// Only busy or failing values of the first segment, which are the parts of a site.
    Families,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    requests: usize,
    failures: usize,
}

impl Usage {
    fn include(&mut self, other: Self) {
        self.requests += other.requests;
        self.failures += other.failures;
    }
}

/// A path while it is folded. The first part is its method.
struct Path<'a> {
    id: NameId,
    parts: Vec<&'a str>,
    usage: Usage,
}

/// The names of the rows, and the row of each path.
#[derive(Clone)]
pub(super) struct PathRows {
    pub names: Names,
    rows: Vec<NameId>,
}

impl PathRows {
    pub fn new<'a>(
        names: &Names,
        records: impl Iterator<Item = &'a Record>,
        detail: Detail,
    ) -> Self {
        let mut usages = vec![Usage::default(); names.count()];
        for record in records {
            let Some(request) = record.request else { continue };
            let failures = usize::from(request.outcome.is_bad());
            usages[usize::from(record.name(Field::Path))].include(Usage { requests: 1, failures });
        }

        let mut paths = Vec::new();
        for (id, usage) in (0..).zip(usages).skip(1) {
            paths.push(Path { id, parts: names.name(id.into()).split('/').collect(), usage });
        }
        for depth in 1..=MAX_SEGMENTS {
            let keeps_busy_values = depth == 1 || detail == Detail::BusyValues;
            fold_segment(&mut paths, depth, keeps_busy_values);
        }

        let mut folded = Self { names: Names::default(), rows: vec![UNNAMED; names.count()] };
        for path in paths {
            folded.rows[usize::from(path.id)] = folded.names.insert(&path.parts.join("/"), "");
        }
        folded
    }

    pub fn row_of(&self, path: NameId) -> NameId {
        self.rows[usize::from(path)]
    }
}

/// Returns true if a path has the name of a row, where `*` stands for any segment.
pub fn is_in_row(path: &str, row: &str) -> bool {
    let has_same_length = path.split('/').count() == row.split('/').count();
    let mut segments = path.split('/').zip(row.split('/'));
    has_same_length
        && segments.all(|(own, other)| own == other || (other == "*" && !own.is_empty()))
}

fn fold_segment(paths: &mut [Path], depth: usize, keeps_busy_values: bool) {
    let mut by_prefix = HashMap::<&[&str], HashMap<&str, Usage>>::new();
    for path in paths.iter().filter(|path| path.has_word(depth) && path.usage.requests > 0) {
        let values = by_prefix.entry(&path.parts[..depth]).or_default();
        values.entry(path.parts[depth]).or_default().include(path.usage);
    }

    let mut kept_by_prefix = HashMap::new();
    for (prefix, values) in &by_prefix {
        let kept = busy_values(values);
        if values.len() - kept.len() >= MANY_VALUES {
            kept_by_prefix.insert(*prefix, if keeps_busy_values { kept } else { Vec::new() });
        }
    }

    let is_folded = |path: &Path| {
        let kept = path.parts.get(..depth).and_then(|prefix| kept_by_prefix.get(prefix));
        path.has_word(depth) && kept.is_some_and(|it| it.binary_search(&path.parts[depth]).is_err())
    };
    let are_folded: Vec<bool> = paths.iter().map(is_folded).collect();
    for (path, is_folded) in paths.iter_mut().zip(are_folded) {
        if is_folded {
            path.parts[depth] = "*";
        }
    }
}

impl Path<'_> {
    /// Returns true if the segment at `depth` is neither `*` nor empty (as on the front page).
    fn has_word(&self, depth: usize) -> bool {
        self.parts.get(depth).is_some_and(|segment| !matches!(*segment, "" | "*"))
    }
}

/// Returns the values that deserve a row, in their alphabetical order. Without them, a scanner would
/// turn `/checkout` into `/*`.
fn busy_values<'a>(values: &HashMap<&'a str, Usage>) -> Vec<&'a str> {
    let mut total = Usage::default();
    let mut requests = Vec::new();
    for usage in values.values() {
        total.include(*usage);
        requests.push(usage.requests);
    }
    let (_, &mut median, _) = requests.select_nth_unstable(values.len() / 2);

    let mut busy = Vec::new();
    for (value, usage) in values {
        let stands_out = usage.requests >= TIMES_THE_MEDIAN * median
            || usage.requests as f64 >= MIN_BUSY_SHARE * total.requests as f64;
        let is_failing = usage.failures >= MIN_FAILURES
            && usage.failures as f64 >= MIN_SHARE_OF_FAILURES * total.failures as f64;
        if is_failing || (stands_out && usage.requests >= MIN_BUSY_REQUESTS) {
            busy.push(*value);
        }
    }
    busy.sort_unstable();
    busy
}
