//! Decides whether a series may take out its next droplets. A scale-up goes first, and a cluster
//! keeps the droplets without which it would be overloaded.
//!
//! The estimate of the load is less exact just after a droplet has left, so a series that is close
//! to 100% then waits for a newer sample.

use jiff::Timestamp;

use super::Situation;
use crate::control::scaling::advise_addition;
use crate::model::cluster::{
    Advice, DropletId, LoadSample, Metric, Observation, Role, ToAdvice, advise, elapsed,
};
use crate::model::policy::evidence::levels::{BUSY_SHARE, OVERLOADED_PERCENT};
use crate::model::policy::{
    Decision, Policy, Reason, Refusal, RemainingLoad, Rule, ScalingAction, Vote,
};
use crate::util::advice::dropscale;

/// The share of their CPUs up to which the remaining queue workers can cope, even above target.
const BEARABLE_SHARE: f64 = BUSY_SHARE;

/// For this many metric steps after a droplet has joined or returned, the samples may show its
/// absence or its boot instead of the traffic.
const SETTLING_STEPS: u32 = 4;

/// Why a series takes droplets out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// For a reboot or a command.
    Work,
    /// A clone leaves before its replacement is added.
    MakeRoom,
    /// A clone leaves after its replacement has joined.
    RemoveReplaced,
}

/// The next step of a series.
#[derive(Debug, Clone, Copy)]
pub(crate) struct RollingStep<'a> {
    pub droplets: &'a [DropletId],
    pub purpose: Purpose,
    /// The end of the previous step, if that had droplets outside the load balancer.
    pub previous_at: Option<Timestamp>,
}

#[derive(Debug)]
pub(crate) enum Turn {
    Go,
    /// The series goes on, with this warning.
    Tight(String),
    /// There are no metrics that show the load.
    Unmeasured,
    /// The cluster has just changed, and samples of its load are on their way.
    AwaitSamples,
    /// The samples show this overload, but a recent change of the cluster may have distorted them.
    AwaitSettling(String),
    /// This machine is expected to add droplets. `load` describes an overload.
    AwaitScaleUp {
        host: String,
        load: Option<String>,
    },
    Stop(Overload),
}

/// An overload that no scale-up will end.
#[derive(Debug, Clone, PartialEq)]
pub struct Overload {
    pub load: String,
    pub(crate) obstacle: Obstacle,
    /// How many clones a person should add.
    pub clones: usize,
    /// The limit that prevents adding those clones.
    limit: Option<Refusal>,
}

/// Why no scale-up comes.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Obstacle {
    NoAutoscaling,
    NotDue,
    Refused(Refusal),
    Overdue,
}

impl ToAdvice for Obstacle {
    fn to_advice(&self) -> Advice {
        match self {
            Self::NoAutoscaling => advise!("nothing scales it automatically"),
            Self::NotDue => advise!("autoscaling sees no reason to add one"),
            Self::Refused(refusal) => advise!("it cannot scale up: {}", refusal),
            Self::Overdue => advise!("autoscaling has not relieved it in time"),
        }
    }
}

impl Overload {
    pub(crate) fn new(
        load: String,
        obstacle: Obstacle,
        droplets: &[DropletId],
        situation: Situation<'_>,
    ) -> Self {
        let Situation { observation, spec, policy } = situation;
        let remaining = RemainingLoad::without(droplets, observation, policy);
        let clones = remaining.map_or(1, |load| load.missing_droplets().max(1));

        let (room, refusal) = policy.room_for_clones(observation, spec);
        let limit = if room < clones { Some(refusal) } else { None };
        Self { load, obstacle, clones, limit }
    }

    /// Describes the overload without the advice.
    pub fn reason(&self) -> Advice {
        advise!("the cluster is too busy to spare a droplet ({}), and {}", self.load, self.obstacle)
    }
}

impl ToAdvice for Overload {
    fn to_advice(&self) -> Advice {
        let addition = advise_addition(self.clones).in_shell();
        let advice = match &self.limit {
            None => addition,
            Some(Refusal::AtMaximum { max, .. }) => {
                let raise = dropscale(format!("limits --max {} --until 6h", max + self.clones));
                advise!("Make room with {}. {}", raise, addition)
            }
            Some(limit) if self.obstacle == Obstacle::Refused(limit.clone()) => {
                "Try again when it is less busy".into()
            }
            Some(limit) => advise!("Try again when it is less busy, since {}", limit),
        };
        advise!("{}. {}", self.reason(), advice)
    }
}

/// Decides about a step. `configured` is the policy before schedule and temporary limits.
pub(crate) fn turn(
    step: RollingStep<'_>,
    decision: &Decision,
    situation: Situation<'_>,
    configured: &Policy,
) -> Turn {
    let Situation { observation, policy, .. } = situation;
    let leaving =
        observation.serving().filter(|member| step.droplets.contains(&member.droplet.id)).count();
    let remaining = RemainingLoad::without(step.droplets, observation, policy);

    // Like `down`, a replacement ignores the metrics other than CPU.
    let mut other_overload = None;
    if leaving > 0 && step.purpose == Purpose::Work {
        other_overload = describe_other_overload(leaving, remaining.is_some(), decision);
    }
    let cpu_overload = remaining.filter(RemainingLoad::is_overloaded);
    let overload = cpu_overload.map(|load| load.describe()).or_else(|| other_overload.clone());

    let scaler = find_scaler(situation, configured);
    if let Ok(host) = &scaler
        && is_scale_up_due(decision)
        && (overload.is_some() || step.purpose == Purpose::Work)
    {
        return Turn::AwaitScaleUp { host: host.clone(), load: overload };
    }

    if let Some(load) = overload {
        if let Some(cpu) = cpu_overload
            && may_overstate(cpu, step, situation)
        {
            return Turn::AwaitSettling(load);
        }
        // The machine that scales may have another policy, or live samples.
        let is_busy_now = other_overload.is_some() || cpu_overload.is_some_and(is_tight_now);
        let is_in_vain = decision.is_addition_in_vain() || decision.is_held_by_health_check();
        let obstacle = match scaler {
            Ok(host) if is_busy_now && !is_in_vain => {
                return Turn::AwaitScaleUp { host, load: Some(load) };
            }
            Ok(_) => Obstacle::NotDue,
            Err(obstacle) => obstacle,
        };
        return Turn::Stop(Overload::new(load, obstacle, step.droplets, situation));
    }

    if leaving == 0 {
        return Turn::Go;
    }
    match remaining {
        Some(load) => turn_with_room(load, step, decision, observation),
        None => turn_without_cpu(step, decision, situation),
    }
}

/// Decides about a step that does not seem to overload the processors.
fn turn_with_room(
    load: RemainingLoad,
    step: RollingStep<'_>,
    decision: &Decision,
    observation: &Observation,
) -> Turn {
    if may_understate(load, step, observation) || may_hide_departure(load, observation) {
        return Turn::AwaitSamples;
    }
    let is_complete = step.purpose != Purpose::Work || load_rules(decision).all(is_measured);
    if !is_complete && is_waiting_for_samples(decision) {
        return Turn::AwaitSamples;
    }

    match load.warning() {
        Some(warning) => Turn::Tight(warning.to_advice().plain()),
        None if is_complete => Turn::Go,
        None => Turn::Unmeasured,
    }
}

fn turn_without_cpu(step: RollingStep<'_>, decision: &Decision, situation: Situation<'_>) -> Turn {
    let Situation { observation, spec, .. } = situation;
    // As many droplets serve afterwards as before the replacement.
    if step.purpose == Purpose::RemoveReplaced {
        return Turn::Go;
    }

    // Each scaling resets the readings, including those that the policy does not wait for.
    let is_recent = |at| elapsed(at, observation.at) < spec.timing.metrics_window;
    if spec.has_load_balancer() && observation.last_scaled_at().is_some_and(is_recent) {
        return Turn::AwaitSamples;
    }

    if step.purpose != Purpose::Work || load_rules(decision).all(is_measured) {
        return Turn::Go;
    }
    if is_waiting_for_samples(decision) { Turn::AwaitSamples } else { Turn::Unmeasured }
}

fn is_waiting_for_samples(decision: &Decision) -> bool {
    matches!(decision.reason, Reason::WaitingForSamples { .. })
}

fn is_tight_now(load: RemainingLoad) -> bool {
    load.now_percent >= OVERLOADED_PERCENT
}

fn newest_cpu_sample(observation: &Observation) -> Option<&LoadSample> {
    observation.history.iter().rfind(|sample| sample.values.contains_key(&Metric::Cpu))
}

/// Returns true if an overload may only be the trace of a droplet that was out, or is warming up.
fn may_overstate(load: RemainingLoad, step: RollingStep<'_>, situation: Situation<'_>) -> bool {
    let Situation { observation, spec, .. } = situation;
    let clones = observation.serving().filter(|member| member.role == Role::Clone);
    let newest_boot = clones.map(|clone| observation.booted_at(clone)).max();
    let last_change = observation
        .history
        .windows(2)
        .rfind(|pair| (pair[0].serving - pair[1].serving).abs() > f64::EPSILON)
        .map(|pair| pair[1].at);
    let Some(changed_at) = step.previous_at.max(newest_boot).max(last_change) else { return false };

    // One booting droplet does not explain that all of them are busy.
    let is_sample_newer = newest_cpu_sample(observation).is_some_and(|it| it.at > changed_at);
    if is_sample_newer && is_tight_now(load) {
        return false;
    }
    elapsed(changed_at, observation.at) < spec.timing.metrics_step * SETTLING_STEPS
}

/// Returns true if the newest CPU sample predates the end of the previous step, and correcting it
/// for that step's droplets would show an overload. Such a sample can understate the load, because
/// it omits the work of droplets that the health checks had not counted yet.
fn may_understate(load: RemainingLoad, step: RollingStep<'_>, observation: &Observation) -> bool {
    let Some(previous_at) = step.previous_at else { return false };
    let is_older = newest_cpu_sample(observation).is_some_and(|sample| sample.at <= previous_at);

    let error_factor = (load.remaining + step.droplets.len()) as f64 / load.remaining as f64;
    is_older && load.scaled(error_factor).is_overloaded()
}

/// Returns true if droplets left during the newest sample, and the step would overload the cluster if
/// they left only at its end. How many droplets shared the work of such a sample is an estimate.
fn may_hide_departure(load: RemainingLoad, observation: &Observation) -> bool {
    let samples = observation.history.iter().filter(|it| it.values.contains_key(&Metric::Cpu));
    let mut counts = samples.rev().map(|sample| sample.serving);
    let (Some(newest), Some(before)) = (counts.next(), counts.next()) else { return false };
    newest < before && load.scaled(before / newest).is_overloaded()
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

/// Describes an overload that [`RemainingLoad`] cannot see. If the remaining load is known, the
/// rules for CPU and load average are skipped.
fn describe_other_overload(
    leaving: usize,
    is_cpu_known: bool,
    decision: &Decision,
) -> Option<String> {
    for rule in load_rules(decision) {
        let is_decided = is_cpu_known && matches!(rule.metric, Metric::Cpu | Metric::Load);
        // A restart is often the cure for slow responses.
        let is_only_slow = rule.metric == Metric::ResponseTime;
        if rule.vote != Vote::Up
            || is_decided
            || is_only_slow
            || is_bearable(rule, leaving, decision)
        {
            continue;
        }
        let Some(need) = rule.need else { return Some(rule.explain_busy(Metric::format)) };
        // Below the target, only a forecast or the room for peaks asks for more.
        if need.value > need.target {
            return Some(describe_value(need.metric, need.value));
        }
    }
    None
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
