//! Trouble that only consists of unanswered requests. A crawler that hangs up looks the same in the
//! totals, so such trouble holds removals, but gets no droplet and teaches nothing.
//!
//! The responses are read for twelve hours, so a shortfall that has lasted that long counts as
//! usual.

use super::Timeline;
use super::step::TrafficStep;
use super::trouble::Trouble;
use crate::model::cluster::Responses;

/// The share of successes whose loss within `SUDDEN_STEPS` a crawler cannot explain.
const SUDDEN_LOSS: f64 = 0.4;
const SUDDEN_STEPS: usize = 3;

/// Returns true if nothing but unanswered requests shows that visitors suffer.
pub(super) fn is_only_evidence(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let step = &timeline.steps[trouble.last];
    let Responses { all, server_errors, .. } = step.responses;
    let unanswered = server_errors * timeline.evidence.past.unanswered_share(step.at);
    let answers = Responses {
        all: all - unanswered,
        server_errors: server_errors - unanswered,
        ..step.responses
    };

    step.is_failing()
        && trouble.usual.is_some_and(|usual| !usual.has_errors(&answers))
        && !trouble.is_slow(step, timeline.target_ms())
        && timeline.newly_failing().next().is_none()
        && !has_lost_successes(trouble, timeline)
}

fn has_lost_successes(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let is_sudden_loss = |steps: &[TrafficStep]| {
        let before = &steps[0];
        let after = &steps[SUDDEN_STEPS];
        after.error_share() >= SUDDEN_LOSS
            && after.successes <= before.successes * (1.0 - SUDDEN_LOSS)
    };
    let start = trouble.first.saturating_sub(SUDDEN_STEPS);
    timeline.steps[start..=trouble.last].windows(SUDDEN_STEPS + 1).any(is_sudden_loss)
}
