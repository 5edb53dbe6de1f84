//! How long visitors may suffer from an overload that more droplets would end.

use std::ops::Range;

const LONGEST_MINUTES: usize = 25;

/// Droplets that fail their check and return, or a queue that fills again, can leave this many good
/// minutes within one overload.
const LONGEST_GAP_MINUTES: usize = 2;

/// Returns the first overload that lasts too long. Each item says whether visitors suffered in that
/// minute, although the cluster could grow and that would help.
pub fn find_lasting(overloaded: &[bool]) -> Option<Range<usize>> {
    let minutes: Vec<usize> = (0..overloaded.len()).filter(|minute| overloaded[*minute]).collect();
    let overloads = minutes.chunk_by(|earlier, later| later - earlier <= LONGEST_GAP_MINUTES + 1);
    let mut periods = overloads.map(|overload| overload[0]..overload[overload.len() - 1] + 1);
    periods.find(|period| period.len() > LONGEST_MINUTES)
}

#[test]
fn short_gaps_do_not_end_an_overload() {
    let every = |step: usize, minutes: usize| {
        find_lasting(&(0..minutes).map(|minute| minute % step == 0).collect::<Vec<_>>())
    };
    assert_eq!(every(1, 25), None);
    assert_eq!(every(1, 26), Some(0..26));
    assert_eq!(every(3, 30), Some(0..28));
    assert_eq!(every(4, 60), None);
}
