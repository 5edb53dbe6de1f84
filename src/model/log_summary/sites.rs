//! Tells the busiest site from the others that its droplets serve, such as a staging site. Only the
//! logs show that there are several.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use super::counted::{Counted, DropletLog};
use super::names::NameId;
use super::tally::Field;
use super::{Counts, MIN_FAILING_SHARE, MIN_FAILURES};

/// How long a server may still write to a rotated file after it has opened the new one.
const ROTATION_OVERLAP_S: i64 = 5;

#[derive(Clone, Copy)]
struct Span {
    first_s: i64,
    last_s: i64,
}

impl Span {
    fn overlaps(self, other: Self) -> bool {
        self.first_s + ROTATION_OVERLAP_S < other.last_s
            && other.first_s + ROTATION_OVERLAP_S < self.last_s
    }
}

/// Returns the logs of other sites whose failures could be taken for those of the busiest site. The
/// log with the most failures comes first.
pub(super) fn find_other_failing_sites(counted: &Counted) -> Vec<NameId> {
    let counts = counted.count_by(Field::Log, counted.requests());
    let of_log = |log: &NameId| counts[usize::from(*log)];

    let mut logs = Vec::from_iter(find_other_sites(counted));
    logs.retain(|log| could_mislead(of_log(log)));
    logs.sort_by_key(|log| Reverse(of_log(log).failed + of_log(log).unanswered));
    logs
}

fn could_mislead(counts: Counts) -> bool {
    let failures = counts.failed + counts.unanswered;
    failures >= MIN_FAILURES || counts.share(failures).is_some_and(|it| it >= MIN_FAILING_SHARE)
}

/// Returns the logs that a droplet writes at the same time as the log with the most pages. A rotated
/// file, or the log of a droplet that names it differently, belongs to the same site.
fn find_other_sites(counted: &Counted) -> BTreeSet<NameId> {
    let mut others = BTreeSet::new();
    let pages = (0..).zip(counted.count_by(Field::Log, counted.pages()));
    let Some((busiest, _)) = pages.max_by_key(|(_, counts)| counts.requests) else { return others };

    for droplet in &counted.droplets {
        let mut spans = find_spans(droplet);
        let Some(of_busiest) = spans.remove(&busiest) else { continue };
        spans.retain(|_, span| span.overlaps(of_busiest));
        others.extend(spans.into_keys());
    }
    others
}

fn find_spans(droplet: &DropletLog) -> BTreeMap<NameId, Span> {
    let mut spans = BTreeMap::new();
    for (record, _) in droplet.requests() {
        let first = Span { first_s: record.second, last_s: record.second };
        let span = spans.entry(record.name(Field::Log)).or_insert(first);
        span.first_s = span.first_s.min(record.second);
        span.last_s = span.last_s.max(record.second);
    }
    spans
}
