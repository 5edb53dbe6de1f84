//! Waits until nothing works on a cluster. A lock ends at the latest when it expires, a creation
//! after an hour, and the wait for the load balancer at the time in its tag.

use super::{Attempts, Delay, Next, Situation};
use crate::model::cluster::{Member, Observation};

/// How many refreshes another machine gets to resume a clone once it is created. This allows for
/// stale reads.
const REFRESHES_TO_CONTINUE: u32 = 4;
/// How many refreshes to wait instead if a timer runs `auto`, which takes longer to resume a clone.
const REFRESHES_FOR_TIMER: u32 = 20;

pub(super) fn next(situation: Situation<'_>, attempts: &Attempts) -> Next {
    let Situation { observation, spec, .. } = situation;
    if let Some(wait) = situation.wait_for_lock() {
        return wait;
    }

    let pending = awaited_clones(observation);
    let ids = pending.iter().map(|member| member.droplet.id).collect();
    if has_open_outcome(observation) {
        return Next::Wait(Delay::Arrival(ids));
    }

    let has_timer = observation.single_runs(spec).next().is_some()
        && pending.iter().any(|clone| clone.lacks_confirmation());
    let refreshes = if has_timer { REFRESHES_FOR_TIMER } else { REFRESHES_TO_CONTINUE };
    if !pending.is_empty() && attempts.quiet_for < spec.timing.poll * refreshes {
        return Next::Wait(Delay::Continuation(ids));
    }
    Next::Done
}

/// Returns true if waiting for a clone will show whether it works.
pub(crate) fn has_open_outcome(observation: &Observation) -> bool {
    awaited_clones(observation).iter().any(|clone| is_outcome_open(clone, observation))
}

/// Returns the pending clones that an operation will resume. It holds no lock while they are on
/// their way.
fn awaited_clones(observation: &Observation) -> Vec<&Member> {
    let is_autoscaling = observation.scaled_by().is_some() && observation.pause().is_none();
    observation
        .members
        .iter()
        .filter(|member| member.is_pending() && !member.is_draining())
        .filter(|member| is_autoscaling || member.droplet.has_handover_tag())
        .collect()
}

/// Returns true while a clone is being created or confirmed. The deadline in its tag decides,
/// because a deploy's token may not be allowed to read health checks.
fn is_outcome_open(clone: &Member, observation: &Observation) -> bool {
    let has_time = clone.droplet.unconfirmed_until().is_some_and(|until| observation.at < until);
    clone.is_being_created(observation.at) || (has_time && clone.lacks_confirmation())
}
