//! Keeps one of the logs, and then one of the formats, that have the same requests, as those of a proxy and of
//! its application do. `pairing` finds them.

use std::collections::{BTreeMap, BTreeSet};

use super::counted::DropletLog;
use super::line::{LineFormat, RequestLine};
use super::names::NameId;
use super::pairing::{
    Copies, MIN_LINES_IF_ALL_PAIR, find_copied_formats, find_copied_logs, is_most_of,
};
use super::tally::Field;
use super::{Direction, LineKind, RequestFacts};

/// How many more failures a log needs to be preferred to a copy that has more requests.
const MORE_FAILURES: usize = 10;

#[derive(Clone, Copy, Default)]
struct Size {
    requests: usize,
    failures: usize,
    /// Whether the lines may be calls, of which an application can make one for each request.
    may_be_calls: bool,
    /// Whether the lines have the format of an access log, which names the visitors and their whole paths.
    is_access_log: bool,
    has_durations: bool,
}

type Sizes = BTreeMap<LineFormat, Size>;

pub(super) fn remove_copies(droplets: &mut [DropletLog]) {
    let mut sizes: Vec<_> = droplets.iter().map(count_by_format).collect();
    let log_sizes: Vec<_> = sizes.iter().map(count_by_log).collect();
    let copied_logs = find_on_any(droplets, &log_sizes, find_copied_logs);
    if !copied_logs.is_empty() {
        remove(droplets, &log_sizes, &copied_logs, LineFormat::of_whole_log);
        sizes = droplets.iter().map(count_by_format).collect();
    }

    if sizes.iter().any(has_further_formats) {
        let copied_formats = find_on_any(droplets, &sizes, find_copied_formats);
        remove(droplets, &sizes, &copied_formats, LineFormat::of);
    }
}

/// Returns false if the comparison of the whole logs has already covered all formats.
fn has_further_formats(sizes: &Sizes) -> bool {
    let mut logs = BTreeSet::new();
    comparable(sizes).any(|format| !format.has_target || !logs.insert(format.log))
}

fn comparable(sizes: &Sizes) -> impl Iterator<Item = LineFormat> {
    sizes.keys().copied().filter(|format| sizes[format].requests >= MIN_LINES_IF_ALL_PAIR)
}

/// Returns the copies on any droplet. All droplets are set up alike, so those are copies on all of them, even
/// where a hang makes the logs differ.
fn find_on_any(
    droplets: &[DropletLog],
    sizes: &[Sizes],
    find: fn(&[RequestLine]) -> Copies,
) -> Copies {
    let mut copies = Copies::new();
    for (droplet, sizes) in droplets.iter().zip(sizes) {
        if comparable(sizes).count() > 1 {
            let lines = droplet.requests().map(|(record, request)| record.line(request));
            copies.extend(find(&lines.collect::<Vec<_>>()));
        }
    }
    copies
}

fn remove(
    droplets: &mut [DropletLog],
    sizes: &[Sizes],
    copies: &Copies,
    format_of: fn(NameId, RequestFacts) -> LineFormat,
) {
    for (droplet, sizes) in droplets.iter_mut().zip(sizes) {
        let mut removed = BTreeSet::new();
        for &(first, second) in copies {
            // Skip a pair that has already lost a log, or three copies could all be removed.
            let are_both_left = !removed.contains(&first) && !removed.contains(&second);
            if are_both_left {
                removed.insert(if knows_more(second, first, sizes) { first } else { second });
            }
        }
        if !removed.is_empty() {
            droplet.leave_out(|record, request| {
                removed.contains(&format_of(record.name(Field::Log), request))
            });
        }
    }
}

/// Returns true if `format` is the better copy, as a proxy's is: it also has hung and static requests.
fn knows_more(format: LineFormat, other: LineFormat, sizes: &Sizes) -> bool {
    let [own, others] = [format, other].map(|it| sizes.get(&it).copied().unwrap_or_default());
    let fewer = own.requests.min(others.requests);
    let more = own.requests.max(others.requests);
    // A log of only the failed requests can be ahead of a complete one that is buffered.
    let are_alike = fewer * 2 >= more;
    if are_alike && format.has_status != other.has_status {
        return format.has_status;
    }
    if are_alike && own.failures.abs_diff(others.failures) >= MORE_FAILURES {
        return own.failures > others.failures;
    }
    if is_most_of(fewer, more) && own.may_be_calls != others.may_be_calls {
        return others.may_be_calls;
    }
    if is_most_of(fewer, more) && format.has_target != other.has_target {
        return format.has_target;
    }
    let rank = |it: Size| (it.requests, it.failures, it.is_access_log, it.has_durations);
    rank(own) > rank(others)
}

fn count_by_format(droplet: &DropletLog) -> Sizes {
    let mut sizes = Sizes::new();
    for (record, request) in droplet.requests() {
        let size = sizes.entry(LineFormat::of(record.name(Field::Log), request)).or_default();
        size.requests += 1;
        size.failures += usize::from(request.outcome.is_bad());
        size.is_access_log |= request.kind == LineKind::Access;
        size.has_durations |= request.duration_ms.is_some();
        size.may_be_calls |= !matches!(request.direction, Direction::Incoming);
    }
    sizes
}

fn count_by_log(by_format: &Sizes) -> Sizes {
    let mut sizes = Sizes::new();
    for (format, part) in by_format {
        let size = sizes.entry(format.whole_log()).or_default();
        size.requests += part.requests;
        size.failures += part.failures;
    }
    sizes
}
