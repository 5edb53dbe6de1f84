//! How many clones a release replaces at a time: one for the trial, then a twentieth, and then a
//! fifth.

use std::time::Duration;

use crate::model::cluster::Timing;

/// Returns how many of this many clones each step of a release replaces, beginning with the trial.
pub fn release_batches(clones: usize) -> Vec<usize> {
    let mut batches = vec![1];
    let mut replaced = 1;
    while replaced < clones {
        let batch = next_batch(clones, replaced);
        batches.push(batch);
        replaced += batch;
    }
    batches
}

/// Returns about how long a step of a release takes.
pub fn release_step_duration(timing: &Timing) -> Duration {
    timing.boot / 6 + timing.metrics_step * 5 + timing.drain + timing.shutdown
}

/// Returns how many clones to replace next, if there are this many and some have been replaced
/// already.
pub fn next_batch(clones: usize, replaced: usize) -> usize {
    let part = if replaced * 20 < clones { 20 } else { 5 };
    clones.div_ceil(part).min(clones - replaced)
}
