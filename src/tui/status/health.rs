//! Signs of trouble that are no finding yet. A finding sends alerts, so it waits until it is sure.
//! The header must stop saying "healthy" before that.

use std::time::Duration;

use jiff::Timestamp;

use super::{brief_pause, stale_for};
use crate::control::worker::ClusterState;
use crate::model::cluster::{ReleaseState, Work, elapsed};
use crate::model::policy::{Decision, Harm};
use crate::model::release::{NextStep, Waiting, next_step};
use crate::tui::view::Context;

/// A refresh that takes longer is late.
const USUAL_REFRESH: Duration = Duration::from_secs(5);

/// Says what is wrong with the running release.
pub fn release_trouble(cluster: &ClusterState) -> Option<&'static str> {
    let observation = cluster.observation()?;
    observation.releasing.as_ref()?;
    if observation.release.as_ref()?.state == ReleaseState::Rejected {
        return Some("rolling back");
    }

    is_release_in_doubt(cluster).then_some("release in doubt")
}

/// Returns true while a release watches responses that may be worse than before.
pub fn is_release_in_doubt(cluster: &ClusterState) -> bool {
    let Some(observation) = cluster.observation() else { return false };
    let step = next_step(observation, &cluster.spec, &cluster.policy, None);
    matches!(step, NextStep::Wait(Waiting::Doubt(_)))
}

/// Returns true if the droplets that a decision asks for are there already. Decisions count a new
/// droplet of a release and its predecessor as one, although both get requests.
pub fn is_need_met_by_release(decision: &Decision, context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let extra = observation.replacements().filter(|clone| observation.is_extra(clone)).count();
    let missing = decision.desired.saturating_sub(decision.current);
    (1..=extra).contains(&missing) && !matches!(context.harm(), Some(Harm::Overloaded { .. }))
}

/// Returns true if a decision only misses droplets that are about to return from planned work.
pub fn is_need_met_by_return(decision: &Decision, context: &Context) -> bool {
    let Some(observation) = context.cluster.observation() else { return false };
    let away = observation.count_away_for_work();
    away > 0 && decision.desired.saturating_sub(decision.current) <= away
}

/// Returns true while autoscaling waits after a failed operation of any machine.
pub fn is_backing_off(cluster: &ClusterState) -> bool {
    let Some(observation) = cluster.observation() else { return false };
    // A removal waits for the failures of every kind.
    observation.delay(Work::Removal, &cluster.spec.timing).is_some()
}

/// Returns the time from which the next refresh is late. An API that stops answering only causes an
/// error after several timeouts.
pub fn late_at(cluster: &ClusterState) -> Option<Timestamp> {
    let allowed = cluster.observation()?.refresh_interval(USUAL_REFRESH);
    let due = cluster.next_refresh?;
    brief_pause(cluster).map_or(due, |until| until.max(due)).checked_add(allowed).ok()
}

/// Returns the age of the data if newer data should have arrived.
pub fn outdated_for(cluster: &ClusterState, now: Timestamp) -> Option<Duration> {
    // A watched group has no schedule of its own.
    let Some(late_at) = late_at(cluster) else { return stale_for(cluster, now) };
    let age = elapsed(cluster.observation()?.at, now);
    (now >= late_at).then_some(age)
}
