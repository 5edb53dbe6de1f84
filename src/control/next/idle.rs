//! Waits until nothing works on a cluster. A lock ends at the latest when it expires, and a
//! creation after an hour.

use super::{Attempts, Delay, Next, Situation};
use crate::model::cluster::{Member, Observation, OperationTag};

/// The machine that is adding a clone resumes that after its creation within this many refreshes,
/// even if reads are late.
const REFRESHES_TO_CONTINUE: u32 = 4;

pub(super) fn next(situation: Situation<'_>, attempts: &Attempts) -> Next {
    let Situation { observation, spec, .. } = situation;
    if let Some(wait) = situation.wait_for_lock() {
        return wait;
    }

    let pending = awaited_clones(observation);
    let ids = pending.iter().map(|member| member.droplet.id).collect();
    if pending.iter().any(|member| member.is_being_created(observation.at)) {
        return Next::Wait(Delay::Arrival(ids));
    }

    let may_be_continued = attempts.quiet_for < spec.timing.poll * REFRESHES_TO_CONTINUE;
    if !pending.is_empty() && may_be_continued {
        return Next::Wait(Delay::Continuation(ids));
    }
    Next::Done
}

/// Returns the pending clones that an operation will resume. It holds no lock during a slow
/// creation.
pub(crate) fn awaited_clones(observation: &Observation) -> Vec<&Member> {
    let is_autoscaling = observation.scaled_by().is_some() && observation.pause().is_none();
    observation
        .members
        .iter()
        .filter(|member| member.is_pending() && !member.is_draining())
        .filter(|member| is_autoscaling || was_handed_over(member))
        .collect()
}

fn was_handed_over(clone: &Member) -> bool {
    clone.droplet.tags.iter().any(|tag| OperationTag::parse_adding(tag).is_some())
}
