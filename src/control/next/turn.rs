//! Decides whether a series of reboots or commands may take out its next droplets. A scale-up goes
//! first, and an overloaded cluster keeps every droplet that serves.

use std::fmt;

use super::Situation;
use crate::model::cluster::{DropletId, Metric};
use crate::model::policy::{Decision, Policy, Reason, Refusal, Rule, ScalingAction, Vote};

/// This is overload under any policy. The machine that scales may have another one.
const OVERLOADED_CPU_PERCENT: f64 = 90.0;

/// Above their target, the remaining droplets still cope up to this share of their processors.
const BEARABLE_SHARE: f64 = 0.8;

#[derive(Debug)]
pub(crate) enum Turn {
    Go,
    /// Nothing shows the load.
    Unmeasured,
    /// The cluster has just changed, and samples of its load are on their way.
    AwaitSamples,
    /// This machine is expected to add droplets. `load` describes an overload.
    AwaitScaleUp {
        host: String,
        load: Option<String>,
    },
    Stop(Overload),
}

/// An overload that no scale-up will end.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Overload {
    pub load: String,
    pub obstacle: Obstacle,
}

/// Why no scale-up comes.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(crate) enum Obstacle {
    #[error("nothing scales it automatically")]
    NoAutoscaling,
    #[error("it cannot scale up: {0}")]
    Refused(Refusal),
    #[error("autoscaling has not relieved it in time")]
    Overdue,
}

impl fmt::Display for Overload {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "the cluster is too busy to spare a droplet ({}), and {}",
            self.load, self.obstacle
        )
    }
}

/// Decides about these droplets. `configured` is the policy before schedule and temporary limits.
pub(crate) fn turn(
    droplets: &[DropletId],
    decision: &Decision,
    situation: Situation<'_>,
    configured: &Policy,
) -> Turn {
    let leaving = situation
        .observation
        .serving()
        .filter(|member| droplets.contains(&member.droplet.id))
        .count();
    let is_serving = leaving > 0;
    let overload = if is_serving { describe_overload(leaving, decision, situation) } else { None };

    match find_scaler(situation, configured) {
        Ok(host) => {
            if overload.is_some() || is_scale_up_due(decision) {
                return Turn::AwaitScaleUp { host, load: overload };
            }
        }
        Err(obstacle) => {
            if let Some(load) = overload {
                return Turn::Stop(Overload { load, obstacle });
            }
        }
    }

    if !is_serving || load_rules(decision).all(is_measured) {
        return Turn::Go;
    }
    if matches!(decision.reason, Reason::WaitingForSamples { .. }) {
        Turn::AwaitSamples
    } else {
        Turn::Unmeasured
    }
}

fn is_scale_up_due(decision: &Decision) -> bool {
    decision.wanted == ScalingAction::Up && !decision.is_held_by_health_check()
}

/// Returns the rules that can show overload. A restart is the usual remedy for full memory or
/// disks, and thresholds for bandwidth are far below what a droplet can send.
fn load_rules(decision: &Decision) -> impl Iterator<Item = &Rule> {
    decision.rules.iter().filter(|rule| {
        !matches!(
            rule.metric,
            Metric::Memory | Metric::FreeMemory | Metric::Disk | Metric::OutboundBandwidth
        )
    })
}

fn is_measured(rule: &Rule) -> bool {
    rule.need.is_some() || (rule.value.is_some() && rule.known * 2 >= rule.serving)
}

/// Returns true if a rule is about the processors, and the other droplets have enough of them.
fn is_bearable(rule: &Rule, leaving: usize, decision: &Decision) -> bool {
    let total = match (rule.need, rule.value) {
        (Some(need), _) => need.value * need.serving,
        (None, Some(value)) => value * decision.serving as f64,
        (None, None) => return false,
    };
    let capacity = BEARABLE_SHARE * decision.serving.saturating_sub(leaving) as f64;
    match rule.metric {
        Metric::Cpu => total / 100.0 < capacity,
        Metric::Load => total < capacity,
        _ => false,
    }
}

fn describe_overload(
    leaving: usize,
    decision: &Decision,
    situation: Situation<'_>,
) -> Option<String> {
    for rule in load_rules(decision) {
        if rule.vote != Vote::Up || is_bearable(rule, leaving, decision) {
            continue;
        }
        let Some(need) = rule.need else { return Some(rule.explain_busy(Metric::format)) };
        // Below the target, only a forecast or the room for peaks asks for more.
        if need.value > need.target {
            return Some(describe_value(need.metric, need.value));
        }
    }

    // Queue workers are meant to use their processors fully.
    if !situation.spec.has_load_balancer() {
        return None;
    }
    let cpu = mean_cpu(situation);
    if cpu >= OVERLOADED_CPU_PERCENT { Some(describe_value(Metric::Cpu, cpu)) } else { None }
}

/// Returns the mean of the serving droplets with a fresh reading, or 0 if there is none.
fn mean_cpu(situation: Situation<'_>) -> f64 {
    let Situation { observation, policy, .. } = situation;
    let readings = observation.serving().filter_map(|member| member.readings.get(&Metric::Cpu));
    let fresh = readings.filter(|reading| reading.age(observation.at) <= policy.stale_after);
    let values: Vec<f64> = fresh.map(|reading| reading.value).collect();
    values.iter().sum::<f64>() / values.len().max(1) as f64
}

fn describe_value(metric: Metric, value: f64) -> String {
    format!("{} {}", metric.title(), metric.format(value))
}

/// Returns the machine that can add a droplet, now or after a cooldown. Its own maximum counts.
fn find_scaler(situation: Situation<'_>, configured: &Policy) -> Result<String, Obstacle> {
    let Situation { observation, spec, .. } = situation;
    let scaler = observation.scaled_by().ok_or(Obstacle::NoAutoscaling)?;
    if let Some(remaining) = observation.pause() {
        return Err(Obstacle::Refused(Refusal::Paused { remaining }));
    }

    let policy =
        Policy { min: scaler.min, max: scaler.max, ..configured.clone() }.in_force(observation);
    let (room, refusal) = policy.room_for_clones(observation, spec);
    if room == 0 {
        return Err(Obstacle::Refused(refusal));
    }

    observation.require_snapshot(spec).map_err(|problem| Obstacle::Refused(problem.into()))?;
    Ok(scaler.host.clone())
}
