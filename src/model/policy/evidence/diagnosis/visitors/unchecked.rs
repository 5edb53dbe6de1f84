//! What the responses say about the clones that have joined without passing `clone.check`. The hook may be
//! locked out of sound clones, so its failure alone does not show that a clone is broken.

use super::Timeline;
use crate::model::cluster::{DropletId, FEW_RESPONSES};

/// A broken clone fails its whole share of the requests. The errors must reach this part of that share.
const LEAST_PART_OF_SHARE: f64 = 0.75;

#[derive(Debug, Clone, Default)]
pub struct UncheckedSigns {
    /// The unchecked clones that are idle beside the checked droplets.
    pub idle_clones: Vec<DropletId>,
    /// Whether the newest sample has as many errors as a broken clone would cause.
    pub has_errors_of_broken_clone: bool,
}

impl UncheckedSigns {
    pub(super) fn find(timeline: &Timeline<'_>) -> Self {
        let idle_clones = timeline
            .evidence
            .observation
            .unchecked_clones()
            .filter(|clone| timeline.is_idle(clone, |other| !other.is_unchecked()))
            .map(|clone| clone.droplet.id)
            .collect();

        let has_errors_of_broken_clone = timeline.newest().is_some_and(|newest| {
            let failing_droplets = newest.error_share() * timeline.present_droplets() as f64;
            newest.responses.all >= FEW_RESPONSES && failing_droplets >= LEAST_PART_OF_SHARE
        });
        Self { idle_clones, has_errors_of_broken_clone }
    }
}
