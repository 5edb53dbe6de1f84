//! The scaling rule. Scale up when any metric is busier than its threshold, scale down when all are
//! calmer than theirs. Missing data prevents scaling down and never causes scaling up. A droplet is
//! only removed if the others can take its load, and only droplets that pass their health check
//! count.

use std::cmp::Ordering;
use std::time::Duration;

use jiff::Timestamp;

use super::evaluate::{
    compare_with_target, compare_with_thresholds, fresh_reading, will_be_relieved,
};
use super::in_vain::failure_without_load;
use super::{
    Decision, Forecast, ForecastMode, Policy, Reason, Refusal, Rule, ScalingAction, ScalingMode,
    Surge, Vote, forecast, target,
};
use crate::model::cluster::{
    ClusterSpec, DropletStatus, Member, Metric, Observation, Problem, Role, Scope, elapsed,
};

/// With the fast path, the load removes no droplet until the newest clone has this age.
const SURGE_HOLD: Duration = Duration::from_secs(10 * 60);

/// What the cluster needs, whether it is possible or not.
struct Recommendation {
    action: ScalingAction,
    desired: usize,
    reason: Reason,
}

/// Decides what to do with a cluster, and why.
pub fn decide(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Decision {
    let current = available_count(observation);
    let tracked = target::recommend(observation, current, policy);
    let rules: Vec<Rule> = policy
        .metrics()
        .map(|metric| match policy.targets.get(&metric) {
            Some(target) => {
                compare_with_target(metric, *target, &tracked, current, observation, policy)
            }
            None => compare_with_thresholds(metric, observation, policy),
        })
        .collect();
    let forecast = match policy.forecast {
        // With `Full`, it is a part of what each metric needs.
        ForecastMode::Off | ForecastMode::Full => None,
        ForecastMode::Advise | ForecastMode::On => {
            let shared = policy.targets.iter().filter(|(metric, _)| {
                !super::stepwise::applies_to(**metric) && metric.own_kind().is_none()
            });
            let forecasts = shared.filter_map(|(metric, target)| {
                forecast(observation, *metric, *target, current, policy)
            });
            forecasts.max_by_key(|forecast| forecast.droplets)
        }
    };
    let Recommendation { action: wanted, desired, reason } =
        recommend(&rules, &tracked, forecast, observation, spec, policy);
    let blocked_by = match wanted {
        ScalingAction::Up => refusals_up(&rules, &reason, observation, spec, policy),
        ScalingAction::Down => refusals_down(&rules, &reason, observation, spec, policy),
        ScalingAction::NoChange => Vec::new(),
    };
    Decision {
        at: observation.at,
        wanted,
        action: if blocked_by.is_empty() { wanted } else { ScalingAction::NoChange },
        reason,
        blocked_by,
        rules,
        forecast,
        current,
        desired: limit(wanted, desired, observation, spec, policy),
        count: observation.count(),
        serving: observation.serving().count(),
    }
}

/// Applies the limits and the largest step to a desired count.
fn limit(
    wanted: ScalingAction,
    desired: usize,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> usize {
    let current = available_count(observation);
    let step = policy.max_step.unwrap_or(usize::MAX);
    match wanted {
        ScalingAction::Up => {
            let (room, _) = policy.room_for_clones(observation, spec);
            desired.min(current + room.min(step))
        }
        ScalingAction::Down => {
            let removable =
                observation.removable(spec, false).filter(|member| member.serves()).count();
            desired.max(policy.min).max(current - removable.min(step).min(current)).min(current)
        }
        ScalingAction::NoChange => current,
    }
}

/// What limits, health and metrics ask for.
fn recommend(
    rules: &[Rule],
    tracked: &target::TargetRecommendation,
    forecast: Option<Forecast>,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Recommendation {
    let current = available_count(observation);
    if let Err(problem) = observation.require_intake(spec) {
        let reason = Reason::NoLoadBalancer { problem };
        return Recommendation { action: ScalingAction::NoChange, desired: current, reason };
    }
    let by_load = if policy.targets.is_empty() {
        let (action, reason) = recommend_by_thresholds(rules, observation, spec, policy);
        let desired = match action {
            ScalingAction::Up => current + 1,
            ScalingAction::Down => current.saturating_sub(1),
            ScalingAction::NoChange => current,
        };
        Recommendation { action, desired, reason }
    } else {
        recommend_by_targets(tracked, forecast, observation, spec, policy)
    };
    let by_load = recommend_by_surge(&by_load, observation, policy).unwrap_or(by_load);
    // Adding a droplet is more urgent than replacing a failing one, unless there is no room.
    let can_replace =
        by_load.action != ScalingAction::Up || policy.room_for_clones(observation, spec).0 == 0;
    match clone_to_replace(observation, spec, policy).filter(|_| can_replace) {
        Some(reason) => Recommendation { action: ScalingAction::Down, desired: current, reason },
        None => by_load,
    }
}

/// What the fast path asks for, if that is more.
fn recommend_by_surge(
    other: &Recommendation,
    observation: &Observation,
    policy: &Policy,
) -> Option<Recommendation> {
    let live = observation
        .live
        .as_ref()
        .filter(|_| policy.fast_path && !matches!(other.reason, Reason::AboveMaximum { .. }))?;
    let surge = Surge::find(live, observation.serving().count())?;
    let is_more = surge.droplets > other.desired.max(available_count(observation));
    is_more.then_some(Recommendation {
        action: ScalingAction::Up,
        desired: surge.droplets,
        reason: Reason::Surge { surge },
    })
}

/// Returns how long new clones stay because of the fast path. The API's samples show a surge
/// minutes after the clones were added.
fn surge_hold(observation: &Observation, policy: &Policy) -> Option<Duration> {
    let clones =
        observation.serving().filter(|member| policy.fast_path && member.role == Role::Clone);
    let age = clones.map(|clone| elapsed(clone.droplet.created_at, observation.at)).min()?;
    (policy.paced(SURGE_HOLD) + observation.preparation_time()).checked_sub(age)
}

/// What limits and targets ask for. Several droplets can be added or removed at once.
fn recommend_by_targets(
    tracked: &target::TargetRecommendation,
    forecast: Option<Forecast>,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Recommendation {
    let current = available_count(observation);
    let surplus = removable_count(observation).saturating_sub(policy.max);
    let (desired, reason) = if surplus > 0 {
        (current.saturating_sub(surplus), Reason::AboveMaximum { max: policy.max })
    } else if current < policy.min {
        (tracked.desired.max(policy.min), Reason::BelowMinimum { min: policy.min })
    } else if observation.serving().next().is_none()
        && !(observation.is_check_suspect() && tracked.desired > current)
    {
        (current, Reason::NoneServing)
    } else if tracked.desired <= current && !tracked.unknown.is_empty() {
        (current, explain_missing_data(tracked.unknown.clone(), observation, spec, policy))
    } else if let Some(forecast) =
        forecast.filter(|f| policy.forecast == ForecastMode::On && f.droplets > tracked.desired)
    {
        (forecast.droplets, Reason::Forecast { forecast })
    } else {
        match tracked.needs.first() {
            Some(need) => (tracked.desired, Reason::Target { need: *need }),
            None => (current, Reason::NoThresholds),
        }
    };
    let action = match desired.cmp(&current) {
        Ordering::Greater => ScalingAction::Up,
        Ordering::Less => ScalingAction::Down,
        Ordering::Equal => ScalingAction::NoChange,
    };
    Recommendation { action, desired, reason }
}

/// What limits and thresholds ask for.
fn recommend_by_thresholds(
    rules: &[Rule],
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> (ScalingAction, Reason) {
    if removable_count(observation) > policy.max {
        return (ScalingAction::Down, Reason::AboveMaximum { max: policy.max });
    }
    if available_count(observation) < policy.min {
        return (ScalingAction::Up, Reason::BelowMinimum { min: policy.min });
    }
    if rules.is_empty() {
        return (ScalingAction::NoChange, Reason::NoThresholds);
    }
    if observation.serving().next().is_none() {
        return (ScalingAction::NoChange, Reason::NoneServing);
    }
    let busy = metrics_where(rules, |rule| rule.vote == Vote::Up);
    if !busy.is_empty() {
        return (ScalingAction::Up, Reason::Busy { metrics: busy });
    }
    let unknown = metrics_where(rules, |rule| rule.vote == Vote::Unknown);
    if !unknown.is_empty() {
        return (ScalingAction::NoChange, explain_missing_data(unknown, observation, spec, policy));
    }
    let mut with_threshold =
        rules.iter().filter(|rule| rule.down.is_some() && rule.vote != Vote::Ignored).peekable();
    if with_threshold.peek().is_some() && with_threshold.all(|rule| rule.vote == Vote::Down) {
        return (ScalingAction::Down, Reason::Calm);
    }
    let calm = metrics_where(rules, |rule| rule.vote == Vote::Down);
    if calm.is_empty() {
        return (ScalingAction::NoChange, Reason::Between);
    }
    let others = metrics_where(rules, |rule| rule.down.is_some() && rule.vote == Vote::NoChange);
    (ScalingAction::NoChange, Reason::NotAllCalm { calm, others })
}

/// The number of droplets that can make the cluster too large. Guests, and clones that a person
/// powered off or detached, are not ours to remove, so they never cause the removal of a working
/// clone.
fn removable_count(observation: &Observation) -> usize {
    let counts =
        |m: &&Member| m.role == Role::Base || (m.role == Role::Clone && m.is_in_rotation());
    observation.members.iter().filter(counts).filter(|member| !observation.is_extra(member)).count()
}

/// The number of droplets that serve or soon will. A droplet with an unknown status is not missing,
/// and one that a release replaces counts once.
fn available_count(observation: &Observation) -> usize {
    let is_unknown = |m: &Member| m.droplet.status == DropletStatus::Unknown && !m.is_draining();
    let is_present =
        if observation.is_check_suspect() { Member::is_in_rotation } else { Member::serves };
    let counts = |m: &&Member| is_present(m) || m.is_pending() || is_unknown(m);
    observation.members.iter().filter(counts).filter(|member| !observation.is_extra(member)).count()
}

/// The clone that has failed its health check for long enough to be replaced.
fn clone_to_replace(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Option<Reason> {
    let limit = policy.replace_unhealthy_after?;
    let clone = observation.next_to_remove(spec, false)?;
    let failing_for = elapsed(clone.failing_since?, observation.at);
    let (droplet, name) = (clone.droplet.id, clone.droplet.name.clone());
    (failing_for >= limit).then_some(Reason::Unhealthy { droplet, name, failing_for })
}

fn metrics_where(rules: &[Rule], condition: impl Fn(&Rule) -> bool) -> Vec<Metric> {
    rules.iter().filter(|rule| condition(rule)).map(|rule| rule.metric).collect()
}

/// Tells droplets whose first samples are still to come from those that should have sent some.
fn explain_missing_data(
    metrics: Vec<Metric>,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Reason {
    let now = observation.at;
    if let Some(reason) = explain_custom_metrics(&metrics, observation, policy) {
        return reason;
    }
    let (window, silence) = (spec.timing.metrics_window, spec.timing.metrics_silent);
    let lacks_data = |member: &&Member| {
        let mut of_droplets = metrics.iter().filter(|metric| metric.scope() == Scope::Droplet);
        of_droplets.any(|metric| fresh_reading(member, *metric, now, policy).is_none())
    };
    let droplets: Vec<&Member> =
        observation.serving().filter(|m| m.is_sampled).filter(lacks_data).collect();
    // Samples from before the last scaling are not used, so that all droplets lack data for a
    // moment.
    let after_scaling = observation
        .last_scaled_at()
        .and_then(|at| at.checked_add(window).ok())
        .filter(|end| *end > now);
    let expected_by = |member: &&Member| {
        let is_sending = member.last_sample.is_some_and(|at| elapsed(at, now) <= silence);
        let first_sample =
            observation.booted_at(member).checked_add(silence).ok().filter(|end| *end > now);
        after_scaling.filter(|_| is_sending).or(first_sample)
    };
    let expected: Option<Vec<Timestamp>> = droplets.iter().map(expected_by).collect();
    match expected.and_then(|times| times.into_iter().max().or(after_scaling)) {
        Some(until) => Reason::WaitingForSamples { metrics, until },
        None => Reason::Unknown {
            metrics,
            droplets: droplets.iter().map(|m| m.droplet.name.clone()).collect(),
        },
    }
}

/// Explains the user's metrics among those that lack data: a source has failed, or has not been
/// read for long enough.
fn explain_custom_metrics(
    metrics: &[Metric],
    observation: &Observation,
    policy: &Policy,
) -> Option<Reason> {
    let metrics: Vec<Metric> =
        metrics.iter().copied().filter(|metric| metric.own_kind().is_some()).collect();
    let known_at =
        |metric: &Metric| target::enough_history_at(&observation.history, *metric, policy);
    let times: Option<Vec<Timestamp>> = metrics.iter().map(known_at).collect();
    let has_failed =
        observation.problems.iter().any(|problem| matches!(problem, Problem::OwnMetric { .. }));
    Some(match times.filter(|_| !has_failed) {
        Some(times) => Reason::WaitingForSamples { until: times.into_iter().max()?, metrics },
        None if metrics.is_empty() => return None,
        None => Reason::Unknown { metrics, droplets: Vec::new() },
    })
}

/// What prevents any automatic operation.
fn refusals(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Vec<Refusal> {
    let mut refusals: Vec<Refusal> =
        observation.require_base(spec).err().map(Refusal::from).into_iter().collect();
    refusals.extend(observation.require_known_tags().err().map(Refusal::from));
    refusals.extend((policy.mode == ScalingMode::Advise).then_some(Refusal::AdviseOnly));
    if let Some(lock) = observation.lock() {
        refusals.push(Refusal::in_flight(lock, observation.at));
    } else {
        let droplets: Vec<String> =
            observation.unfinished().map(|m| m.droplet.name.clone()).collect();
        if !droplets.is_empty() {
            refusals.push(Refusal::Unfinished { droplets });
        }
    }
    refusals.extend(
        observation
            .cooldown(policy.scaling_interval)
            .map(|remaining| Refusal::Cooldown { remaining }),
    );
    refusals.extend(Refusal::of_pause_or_backoff(observation, spec));
    refusals
}

fn refusals_up(
    rules: &[Rule],
    reason: &Reason,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Refusal> {
    let mut found = Vec::new();
    if let Reason::Busy { metrics } = reason {
        let mut busy = rules.iter().filter(|rule| metrics.contains(&rule.metric));
        if busy.all(|rule| will_be_relieved(rule, observation)) {
            let droplets =
                observation.being_created().map(|member| member.droplet.name.clone()).collect();
            found.push(Refusal::BeingCreated { droplets });
        }
    }
    // Live samples are newer than those that show a low load.
    if !matches!(reason, Reason::Surge { .. }) {
        found.extend(
            failure_without_load(rules, observation, spec, policy).map(Refusal::MassFailure),
        );
    }
    let (room, refusal) = policy.room_for_clones(observation, spec);
    found.extend((room == 0).then_some(refusal));
    found.extend(observation.require_snapshot(spec).err().map(Refusal::from));
    found.extend(refusals(observation, spec, policy));
    found
}

fn refusals_down(
    rules: &[Rule],
    reason: &Reason,
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
) -> Vec<Refusal> {
    let mut found = Vec::new();
    let is_replacement = matches!(reason, Reason::Unhealthy { .. });
    found
        .extend((policy.mode == ScalingMode::UpOnly && !is_replacement).then_some(Refusal::UpOnly));
    let clone = observation.next_to_remove(spec, false);
    match clone {
        None if observation.serving().count() <= policy.min => {
            found.push(Refusal::AtMinimum { min: policy.min })
        }
        None if observation.kept_clone(spec).is_some() => found.push(Refusal::LastOfVersion),
        None => found.push(Refusal::NoClone { guests: observation.count_guests() }),
        Some(clone)
            if clone.serves() && !observation.can_scale_down(clone.droplet.id, policy.min) =>
        {
            found.push(Refusal::AtMinimum { min: policy.min });
        }
        Some(_) => {}
    }
    let failure = clone.map_or_else(
        || observation.mass_failure(),
        |c| observation.mass_failure_without(c.droplet.id),
    );
    found.extend(failure.map(Refusal::MassFailure));
    found.extend(Refusal::of_drains(observation, spec));
    let hold = surge_hold(observation, policy)
        .filter(|_| matches!(reason, Reason::Calm | Reason::Target { .. }));
    let is_longer = |hold: &Duration| Some(*hold) > observation.cooldown(policy.scaling_interval);
    if *reason == Reason::Calm && clone.is_some_and(Member::serves) {
        let metrics = metrics_where(rules, |rule| rule.projected.is_some_and(|p| p.too_busy));
        if !metrics.is_empty() {
            found.push(Refusal::WouldOverload { metrics });
        }
    }
    found.extend(refusals(observation, spec, policy));
    if let Some(remaining) = hold.filter(is_longer) {
        found.retain(|refusal| !matches!(refusal, Refusal::Cooldown { .. }));
        found.push(Refusal::Cooldown { remaining });
    }
    found
}
