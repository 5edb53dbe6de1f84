//! How many clones a release replaces at a time: one for the canary, then a twentieth, and then a
//! fifth. Each batch is watched as long as the canary, so small clusters get larger parts.

use std::time::Duration;

use crate::model::cluster::Timing;

/// The first batch is small, because it shows what one canary among many droplets cannot.
const FIRST_BATCH: BatchSize = BatchSize { part: 20, least: 3 };
const LATER_BATCHES: BatchSize = BatchSize { part: 5, least: 6 };

/// How long a canary is watched, in half steps: three samples, plus half a step on average.
pub(super) const CANARY_HALF_STEPS: u32 = 7;

struct BatchSize {
    /// The number of clones is divided by this.
    part: usize,
    least: usize,
}

impl BatchSize {
    fn of(&self, clones: usize) -> usize {
        clones.div_ceil(self.part).max(self.least)
    }
}

/// Returns how many of this many clones each step of a release replaces, beginning with the canary.
/// There are at most `room` additional droplets at a time.
pub(crate) fn batches_within(clones: usize, room: usize) -> Vec<usize> {
    let mut batches = vec![1];
    let mut replaced = 1;
    while replaced < clones {
        let batch = next_batch(clones, replaced).min(room.max(1));
        batches.push(batch);
        replaced += batch;
    }
    batches
}

/// Returns about how long a step of a release takes. Droplets start and stop in a fraction of their
/// timeouts.
pub fn release_step_duration(timing: &Timing) -> Duration {
    let trial = timing.metrics_step * CANARY_HALF_STEPS / 2;
    timing.boot / 6 + trial + removal_duration(timing)
}

/// Returns about how long the old droplets of a step take to leave.
pub(crate) fn removal_duration(timing: &Timing) -> Duration {
    timing.drain + timing.shutdown / 12
}

/// Returns how many clones to replace next, if there are this many and some have been replaced
/// already.
pub fn next_batch(clones: usize, replaced: usize) -> usize {
    let first = FIRST_BATCH.of(clones);
    let size = if replaced < first { first } else { LATER_BATCHES.of(clones) };
    size.min(clones - replaced)
}
