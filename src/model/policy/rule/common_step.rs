//! Sources can be late by different times, and a sample can mix two loads. A removal therefore also
//! has to suit the newest step that the droplets and the load balancer have both reported, at the
//! newest rate of requests. Otherwise a stall or a jump would look like a low load for a moment.

use super::target::round_up;
use crate::model::cluster::{Observation, Scope, elapsed};
use crate::model::policy::{CLEARLY_MORE, Need, Policy};

/// The lowest request rate that can explain the load. Less traffic comes and goes by chance.
const LEAST_RATE: f64 = 1.0;

/// Returns the droplets needed by the newest step that all sources have reported, or `None` if
/// `need` is already based on that step.
pub(crate) fn droplets_to_keep(
    need: &Need,
    observation: &Observation,
    policy: &Policy,
) -> Option<usize> {
    let newest = observation.requests.last()?;
    let is_fresh = elapsed(newest.at, observation.at) <= policy.stale_after;
    if !is_fresh || !need.is_shared() || need.metric.scope() != Scope::Droplet {
        return None;
    }

    let rate_at = |at| observation.requests.at(at).filter(|rate| *rate >= LEAST_RATE);
    let mut common_at = need.at.min(newest.at);
    if let Some([.., responses]) = observation.responses.as_deref() {
        common_at = common_at.min(responses.at);
    }
    let previous_at = common_at.checked_sub(policy.metrics_step).ok()?;
    if let Some(previous_rate) = rate_at(previous_at)
        && rate_at(common_at)? > previous_rate * CLEARLY_MORE
    {
        common_at = previous_at;
    }
    if common_at == need.at.max(newest.at) {
        return None;
    }

    let sample = observation.history.iter().rfind(|sample| sample.at == common_at)?;
    let work = sample.values.get(&need.metric)?.value * sample.serving;
    let growth = newest.value / rate_at(common_at)?;
    Some(round_up(work * growth / need.limit()))
}
