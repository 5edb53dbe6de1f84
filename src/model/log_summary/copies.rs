//! Finds logs that have the same requests, such as those of a proxy and of its application. Their
//! names often don't tell, so this compares which paths they have in which second. Logs of different
//! sites rarely agree on that.

use std::collections::{BTreeMap, BTreeSet};

use super::counted::DropletLog;
use super::names::NameId;
use super::tally::{Field, Record};
use super::{Outcome, RequestFacts};

/// How many requests a log needs to be compared with others. Fewer can agree by chance.
const MIN_REQUESTS: usize = 20;

/// The share of a log's requests that its copy must have. It is below 1 because an application and
/// its proxy can log the same request in different seconds.
const MIN_AGREEING_SHARE: f64 = 0.8;

/// How many more failures a log needs to be preferred to a copy that has more requests.
const MORE_FAILURES: usize = 10;

/// The lines of a file that have a status, or those that lack one. A file can have two formats.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Log {
    name: NameId,
    has_status: bool,
}

impl Log {
    fn of(record: &Record, request: RequestFacts) -> Self {
        Self { name: record.name(Field::Log), has_status: request.outcome != Outcome::Unknown }
    }
}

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
            if are_both_left {
                removed.insert(if knows_more(second, first, sizes) { first } else { second });
            }
        }
        droplet.retain_requests(|record, request| !removed.contains(&Log::of(record, request)));
    }
}

/// Returns true if `log` is the better copy, as a proxy's is: it also has hung and static requests.
fn knows_more(log: Log, other: Log, sizes: &BTreeMap<Log, LogSize>) -> bool {
    let [own, others] = [log, other].map(|log| sizes.get(&log).copied().unwrap_or_default());
    // A log of only the failed requests can be ahead of a complete one that is buffered.
    let are_alike = own.requests.min(others.requests) * 2 >= own.requests.max(others.requests);
    if are_alike && log.has_status != other.has_status {
        return log.has_status;
    }
    if are_alike && own.failures.abs_diff(others.failures) >= MORE_FAILURES {
        return own.failures > others.failures;
    }
    (own.requests, own.failures) > (others.requests, others.failures)
}

fn count_by_log(droplet: &DropletLog) -> BTreeMap<Log, LogSize> {
    let mut sizes = BTreeMap::<Log, LogSize>::new();
    for (record, request) in droplet.requests() {
        let size = sizes.entry(Log::of(record, request)).or_default();
        size.requests += 1;
        size.failures += usize::from(request.outcome.is_bad());
    }
    sizes
}

fn find_pairs(droplet: &DropletLog, sizes: &BTreeMap<Log, LogSize>) -> Vec<(Log, Log)> {
    let mut pairs = find_agreeing(droplet, sizes, |outcome| outcome == Outcome::Failed);
    // A log without statuses cannot agree on which requests have failed.
    if sizes.keys().any(|log| !log.has_status) {
        let by_paths = find_agreeing(droplet, sizes, |_| false).into_iter();
        pairs.extend(by_paths.filter(|(first, second)| first.has_status != second.has_status));
    }
    pairs
}

/// Returns the pairs of logs in which one has nearly all requests of the other, and no further ones
/// for the same paths.
fn find_agreeing(
    droplet: &DropletLog,
    sizes: &BTreeMap<Log, LogSize>,
    is_failure: fn(Outcome) -> bool,
) -> Vec<(Log, Log)> {
    let mut sightings = Vec::new();
    for (record, request) in droplet.requests() {
        let has_failed = is_failure(request.outcome);
        let sighting = Sighting { second: record.second, path_hash: request.path_hash, has_failed };
        sightings.push((sighting, Log::of(record, request)));
    }
    sightings.sort();

    let mut agreeing = BTreeMap::<(Log, Log), usize>::new();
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
