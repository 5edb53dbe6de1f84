//! Finds logs that have the same requests, such as those of a proxy and of its application. Their
//! names often don't tell, so this compares which paths they have in which second. Logs of different
//! sites rarely agree on that.

use std::collections::{BTreeMap, BTreeSet};

use super::Outcome;
use super::counted::DropletLog;
use super::names::NameId;
use super::tally::Field;

/// How many requests a log needs to be compared with others. Fewer can agree by chance.
const MIN_REQUESTS: usize = 20;

/// The share of a log's requests that its copy must have. It is below 1 because an application and
/// its proxy can log the same request in different seconds.
const MIN_AGREEING_SHARE: f64 = 0.8;

/// How many more failures a log needs to be preferred to a copy that has more requests.
const MORE_FAILURES: usize = 10;

/// What two logs have in common if they report the same request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sighting {
    second: i64,
    path_hash: u16,
    /// Whether the request has failed. Some sites have an extra log with only the failed requests.
    has_failed: bool,
}

#[derive(Clone, Copy, Default)]
struct LogSize {
    requests: usize,
    failures: usize,
}

/// Keeps only one of the logs that have the same requests. All droplets are set up alike, so copies
/// that are found on one droplet are removed on all, even where a hang makes the logs differ.
pub(super) fn remove_copies(droplets: &mut [DropletLog]) {
    let sizes: Vec<_> = droplets.iter().map(count_by_log).collect();
    let mut pairs = BTreeSet::new();
    for (droplet, sizes) in droplets.iter().zip(&sizes) {
        if sizes.values().filter(|size| size.requests >= MIN_REQUESTS).count() > 1 {
            pairs.extend(find_pairs(droplet, sizes));
        }
    }
    if pairs.is_empty() {
        return;
    }

    for (droplet, sizes) in droplets.iter_mut().zip(&sizes) {
        let mut removed = BTreeSet::new();
        for &(first, second) in &pairs {
            // Skip a pair that has already lost a log, or three copies could all be removed.
            let are_both_left = !removed.contains(&first) && !removed.contains(&second);
            let size = |log| sizes.get(&log).copied().unwrap_or_default();
            if are_both_left {
                removed.insert(if knows_more(size(second), size(first)) { first } else { second });
            }
        }
        droplet.retain_requests(|record| !removed.contains(&record.name(Field::Log)));
    }
}

/// Returns true if `log` is the better copy, as a proxy's is: it also has hung and static requests.
fn knows_more(log: LogSize, other: LogSize) -> bool {
    // A log of only the failed requests can be ahead of a complete one that is buffered.
    let are_alike = log.requests.min(other.requests) * 2 >= log.requests.max(other.requests);
    if are_alike && log.failures.abs_diff(other.failures) >= MORE_FAILURES {
        return log.failures > other.failures;
    }
    (log.requests, log.failures) > (other.requests, other.failures)
}

fn count_by_log(droplet: &DropletLog) -> BTreeMap<NameId, LogSize> {
    let mut sizes = BTreeMap::<NameId, LogSize>::new();
    for (record, request) in droplet.requests() {
        let size = sizes.entry(record.name(Field::Log)).or_default();
        size.requests += 1;
        size.failures += usize::from(request.outcome.is_bad());
    }
    sizes
}

/// Returns the pairs of logs in which one has nearly all requests of the other, and no further ones
/// for the same paths.
fn find_pairs(droplet: &DropletLog, sizes: &BTreeMap<NameId, LogSize>) -> Vec<(NameId, NameId)> {
    let mut sightings = Vec::new();
    for (record, request) in droplet.requests() {
        let has_failed = request.outcome == Outcome::Failed;
        let sighting = Sighting { second: record.second, path_hash: request.path_hash, has_failed };
        sightings.push((sighting, record.name(Field::Log)));
    }
    sightings.sort();

    let mut agreeing = BTreeMap::<(NameId, NameId), usize>::new();
    for alike in sightings.chunk_by(|a, b| a.0 == b.0) {
        let by_log = || alike.chunk_by(|a, b| a.1 == b.1);
        for own in by_log() {
            for other in by_log().filter(|other| other[0].1 != own[0].1) {
                let difference = own.len().abs_diff(other.len());
                *agreeing.entry((own[0].1, other[0].1)).or_default() +=
                    own.len().saturating_sub(difference);
            }
        }
    }

    let mut pairs = Vec::new();
    for ((own, other), count) in agreeing {
        let requests = sizes[&own].requests;
        if requests >= MIN_REQUESTS && count as f64 >= MIN_AGREEING_SHARE * requests as f64 {
            pairs.push((own.min(other), own.max(other)));
        }
    }
    pairs
}
