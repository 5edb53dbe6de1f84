//! Tells whether two formats of lines report the same requests. Neither their names nor their numbers show
//! that, so the lines have to pair up: in their second, in their outcome, and in their path if both have one.
//! A shop and its API rarely do.

use std::collections::{BTreeMap, BTreeSet};

use super::line::{LineFormat, PathHash, PathKind, RequestLine};
use super::names::NameId;
use super::partners::Partners;
use super::{Layer, LineKind, Outcome, RequestFacts};

/// How many lines a format needs to be taken for a part of another one. Fewer can agree by chance.
const MIN_LINES: usize = 20;

/// How many lines two formats need if every line of both has its partner.
pub(super) const MIN_LINES_IF_ALL_PAIR: usize = 5;

/// The share of the lines that must have a partner. It is below 1 because an application and its proxy
/// can log the same request in different seconds.
const MIN_PAIRED_SHARE: f64 = 0.8;

/// The share of an application's lines that must have the path of its access log, if all pair in time and status.
const MIN_SHARE_WITH_SAME_PATH: f64 = 0.2;

/// How many lines can lose their partner at the start and at the end of what was read.
const LOST_AT_EDGES: usize = 2;

/// How far one format is moved in time to see how many lines pair by chance.
pub(super) const SHIFT_S: i64 = 2;

pub type Copies = BTreeSet<(LineFormat, LineFormat)>;

/// What two lines have in common if they report the same request.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Sighting {
    second: i64,
    path: Option<PathHash>,
    /// Whether the request has failed. Some sites have an extra log with only the failed requests.
    has_failed: bool,
}

/// Returns the pairs of whole logs that have the same requests.
pub(super) fn find_copied_logs(lines: &[RequestLine]) -> Copies {
    // If a visitor gives up, only the proxy knows, so an unanswered request pairs with a success.
    let has_failed = |outcome| outcome == Outcome::Failed;
    let mut copies = pair_by_paths(lines, LineFormat::of_whole_log, has_failed);
    // A log without statuses cannot agree on which requests have failed.
    if lines.iter().any(|line| line.request.outcome == Outcome::Unknown) {
        let by_paths = pair_by_paths(lines, LineFormat::of_whole_log, |_| false).into_iter();
        copies.extend(by_paths.filter(|(first, second)| first.has_status != second.has_status));
    }
    copies
}

/// Returns the pairs of formats that have the same requests. Two formats with paths are only compared within
/// one log.
pub fn find_copied_formats(lines: &[RequestLine]) -> Copies {
    let mut formats = BTreeMap::<LineFormat, Vec<RequestLine>>::new();
    for line in lines {
        formats.entry(LineFormat::of(line.log, line.request)).or_default().push(*line);
    }
    formats.retain(|format, lines| format.has_status && lines.len() >= MIN_LINES_IF_ALL_PAIR);

    let mut copies = Copies::new();
    for (first, first_lines) in &formats {
        for (second, second_lines) in formats.range(first..).skip(1) {
            let are_copies = if first.has_target && second.has_target {
                first.log == second.log && pair_with_paths(first_lines, second_lines)
            } else {
                pair_without_paths(first_lines, second_lines)
            };
            if are_copies {
                copies.insert((*first, *second));
            }
        }
    }
    copies
}

/// Returns true if one of two formats in the same log repeats the other.
fn pair_with_paths(first: &[RequestLine], second: &[RequestLine]) -> bool {
    if repeats_access_log(first, second) || repeats_access_log(second, first) {
        return true;
    }
    if pair_by_paths(&[first, second].concat(), LineFormat::of, Outcome::is_bad).is_empty() {
        return false;
    }

    // Any two formats have similar counts for a busy path.
    let (fewer, more) = if first.len() <= second.len() { (first, second) } else { (second, first) };
    let [own, others] = [fewer, more].map(count_sightings);
    let differing = count_differing(&own, &others, 0);
    differing <= LOST_AT_EDGES
        || is_beyond_chance(differing, count_differing(&own, &others, SHIFT_S), fewer.len())
}

/// Returns true if an application's access log has nearly all requests of these lines. It lacks none of that
/// application's requests, so it is enough that each line finds a partner at about its time.
fn repeats_access_log(lines: &[RequestLine], access: &[RequestLine]) -> bool {
    let is_access = |line: &RequestLine| {
        line.request.layer == Layer::Application && line.request.kind == LineKind::Access
    };
    if lines.iter().any(is_access) || !access.iter().all(is_access) {
        return false;
    }

    let mut partners = [false, true].map(|is_bad| {
        Partners::of(access.iter().filter(|it| it.request.outcome.is_bad() == is_bad))
    });
    let mut paired = 0;
    for line in lines {
        let partners = &mut partners[usize::from(line.request.outcome.is_bad())];
        paired += usize::from(partners.take(*line, line.request.path));
    }
    // Behind a router, an application logs `/7` or `/items/*` for `/items/7`. A shop and its API share no path.
    let share_paths = paired as f64 >= MIN_SHARE_WITH_SAME_PATH * lines.len() as f64;
    lines.len() >= MIN_LINES
        && (is_most_of(paired, lines.len()) || (share_paths && pair_without_paths(lines, access)))
}

fn count_sightings(lines: &[RequestLine]) -> BTreeMap<Sighting, usize> {
    let mut counts = BTreeMap::new();
    for &RequestLine { second, request, .. } in lines {
        let sighting =
            Sighting { second, path: request.path, has_failed: request.outcome.is_bad() };
        *counts.entry(sighting).or_default() += 1;
    }
    counts
}

/// Returns by how many lines the counts differ if `own` is moved in time. Those that move past the end don't count.
fn count_differing(
    own: &BTreeMap<Sighting, usize>,
    others: &BTreeMap<Sighting, usize>,
    shift_s: i64,
) -> usize {
    let end_s = own.keys().next_back().map_or(0, |sighting| sighting.second);
    let mut differing = 0;
    for (sighting, &count) in own {
        let moved = Sighting { second: sighting.second + shift_s, ..*sighting };
        if moved.second <= end_s {
            differing += count.abs_diff(others.get(&moved).copied().unwrap_or(0)).min(count);
        }
    }
    differing
}

/// Returns the pairs in which one format has nearly all requests of the other, and no further ones for the
/// same paths.
fn pair_by_paths(
    lines: &[RequestLine],
    format_of: fn(NameId, RequestFacts) -> LineFormat,
    is_failure: fn(Outcome) -> bool,
) -> Copies {
    let mut sizes = BTreeMap::<LineFormat, usize>::new();
    let mut sightings = Vec::with_capacity(lines.len());
    for &RequestLine { log, second, request } in lines {
        let format = format_of(log, request);
        let has_failed = is_failure(request.outcome);
        sightings.push((Sighting { second, path: request.path, has_failed }, format));
        *sizes.entry(format).or_default() += 1;
    }
    sightings.sort();

    let mut agreeing = BTreeMap::<(LineFormat, LineFormat), usize>::new();
    for alike in sightings.chunk_by(|a, b| a.0 == b.0) {
        let by_format = || alike.chunk_by(|a, b| a.1 == b.1);
        for own in by_format() {
            for other in by_format().filter(|other| other[0].1 != own[0].1) {
                let difference = own.len().abs_diff(other.len());
                *agreeing.entry((own[0].1, other[0].1)).or_default() +=
                    own.len().saturating_sub(difference);
            }
        }
    }

    let mut copies = Copies::new();
    for ((own, other), paired) in agreeing {
        let size = sizes[&own];
        let do_all_pair = paired >= MIN_LINES_IF_ALL_PAIR && paired == size.max(sizes[&other]);
        if do_all_pair || (size >= MIN_LINES && is_most_of(paired, size)) {
            copies.insert((own.min(other), own.max(other)));
        }
    }
    copies
}

/// Returns true if two formats pair one to one in time and outcome. Any line finds a partner in a busy log,
/// so the formats must either agree second by second, or pair far better than by chance.
fn pair_without_paths(first: &[RequestLine], second: &[RequestLine]) -> bool {
    // A proxy serves static files on its own, and an application may keep silent about health checks.
    let skipped: [&[PathKind]; 2] =
        [&[PathKind::StaticFile], &[PathKind::StaticFile, PathKind::Health]];
    skipped.into_iter().any(|kinds| pair_pages([first, second].map(|it| Pages::of(it, kinds))))
}

fn pair_pages(mut pages: [Pages; 2]) -> bool {
    pages.sort_by_key(|pages| pages.all);
    let [fewer, more] = pages;

    let unpaired = fewer.unpaired_beside(&more, 0);
    let paired = fewer.all - unpaired;
    // A proxy reports the failures that never reach its application.
    let is_one_to_one = is_most_of(paired, fewer.all) && is_most_of(paired, more.successes);
    if paired < MIN_LINES_IF_ALL_PAIR || !is_one_to_one {
        return false;
    }

    let equal = fewer.counts.iter().filter(|(key, count)| more.counts.get(key) == Some(count));
    if unpaired <= LOST_AT_EDGES && is_most_of(equal.count(), fewer.counts.len()) {
        return true;
    }
    is_beyond_chance(unpaired, fewer.unpaired_beside(&more, SHIFT_S), fewer.all)
}

/// Returns true if far fewer of the lines lack a partner than after they are moved by [`SHIFT_S`].
pub(super) fn is_beyond_chance(unpaired: usize, unpaired_by_chance: usize, lines: usize) -> bool {
    // Chance itself varies by about the root of the number of lines.
    unpaired_by_chance >= 2 * (unpaired + lines.isqrt())
}

/// The lines of a format without those that only a proxy logs.
#[derive(Default)]
struct Pages {
    /// The number of lines, by their second and by whether they report a failure.
    counts: BTreeMap<(i64, bool), usize>,
    all: usize,
    successes: usize,
}

impl Pages {
    fn of(lines: &[RequestLine], skipped: &[PathKind]) -> Self {
        let mut pages = Self::default();
        for RequestLine { second, request, .. } in lines {
            if request.path.is_some_and(|path| skipped.contains(&path.kind)) {
                continue;
            }
            let has_failed = request.outcome.is_bad();
            *pages.counts.entry((*second, has_failed)).or_default() += 1;
            pages.all += 1;
            pages.successes += usize::from(!has_failed);
        }
        pages
    }

    /// Returns how many lines lack a partner if they are moved in time. Those that move past the end don't count.
    fn unpaired_beside(&self, other: &Self, shift_s: i64) -> usize {
        let end_s = self.counts.keys().next_back().map_or(0, |(second, _)| *second);
        let mut unpaired = 0;
        for (&(second, has_failed), &count) in &self.counts {
            if second + shift_s <= end_s {
                let partners = other.counts.get(&(second + shift_s, has_failed));
                unpaired += count.saturating_sub(partners.copied().unwrap_or(0));
            }
        }
        unpaired
    }
}

pub(super) fn is_most_of(part: usize, whole: usize) -> bool {
    part as f64 >= MIN_PAIRED_SHARE * whole as f64
}
