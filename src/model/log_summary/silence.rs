//! Finds the times in which a droplet has logged nothing, although it should have. Visitors send
//! their requests in bursts, so this counts the seconds that have any.

use std::ops::Range;

use super::Period;
use super::counted::DropletLog;

/// How many requests the other droplets must predict in a pause for it to count as a silence.
const MIN_PREDICTED: f64 = 10.0;

/// The shortest silence. Lines can arrive a few seconds late, and servers pause when they reload.
pub(super) const MIN_SILENCE_S: i64 = 15;

/// Returns the silences of each droplet. The last one can reach to the end of the period.
pub(super) fn find_silences(droplets: &[DropletLog], period: Period) -> Vec<Vec<Range<i64>>> {
    let active: Vec<Vec<i64>> = droplets.iter().map(active_seconds).collect();
    let mut all = active.concat();
    all.sort_unstable();

    let other_droplets = active.iter().filter(|seconds| !seconds.is_empty()).count();
    active.iter().map(|own| silences_of(own, &all, other_droplets, period)).collect()
}

fn active_seconds(droplet: &DropletLog) -> Vec<i64> {
    let mut seconds: Vec<i64> = droplet.requests().map(|(record, _)| record.second).collect();
    seconds.dedup();
    seconds.sort_unstable();
    seconds.dedup();
    seconds
}

/// Returns one droplet's silences. `own` has its seconds with requests, and `all` every droplet's.
fn silences_of(
    own: &[i64],
    all: &[i64],
    active_droplets: usize,
    period: Period,
) -> Vec<Range<i64>> {
    let whole = period.since.as_second()..period.until.as_second() + 1;
    let starts = [whole.start].into_iter().chain(own.iter().map(|second| second + 1));
    let ends = own.iter().copied().chain([whole.end]);

    let mut silences = Vec::new();
    for (start, end) in starts.zip(ends).filter(|(start, end)| end - start >= MIN_SILENCE_S) {
        let of_others = count_between(all, start, end);
        let of_others_outside = all.len() - own.len() - of_others;
        let share = if own.is_empty() || of_others_outside == 0 {
            1.0 / active_droplets.max(1) as f64
        } else {
            own.len() as f64 / of_others_outside as f64
        };

        // Among many pauses some are long by chance, so those inside the period need more evidence.
        let is_at_edge = start == whole.start || end == whole.end;
        let for_chance = if is_at_edge { 0.0 } else { (own.len() as f64).ln() };
        if of_others as f64 * share.min(1.0) >= MIN_PREDICTED + for_chance {
            silences.push(start..end);
        }
    }
    silences
}

/// Returns the last second with a request if all droplets have fallen silent after it. Nothing but
/// the time before predicts requests then.
pub(super) fn find_common_end(droplets: &[DropletLog], until_s: i64) -> Option<i64> {
    const MIN_COMMON_SILENCE_S: i64 = 60;
    const MIN_ACTIVE_SECONDS: usize = 60;

    let requests = droplets.iter().flat_map(DropletLog::requests);
    let last = requests.map(|(record, _)| record.second).max()?;
    let length_s = until_s - last;
    if length_s < MIN_COMMON_SILENCE_S {
        return None;
    }
    let before = |droplet| count_between(&active_seconds(droplet), last - length_s, last);
    (droplets.iter().map(before).sum::<usize>() >= MIN_ACTIVE_SECONDS).then_some(last)
}

fn count_between(sorted: &[i64], start: i64, end: i64) -> usize {
    sorted.partition_point(|second| *second < end)
        - sorted.partition_point(|second| *second < start)
}
