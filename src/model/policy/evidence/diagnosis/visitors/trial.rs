//! The trouble lasts, and the load does not explain it. The application may take less than it did, or
//! visitors may give up before they are counted. One clone finds out whether more would help.

use super::effect::{Addition, Effect};
use super::limit::PLANNED_SHARE;
use super::step::{CLEARLY_MORE, NOISE, TrafficStep, differ};
use super::trouble::{Trouble, TroubleSign};
use super::{HOUR, Timeline};
use crate::model::cluster::{Member, Metric, ScalingReason, ScalingRecord, elapsed};
use crate::model::policy::rule::target::round_up;

/// How many bad samples a trial waits for. Most stalls end sooner by themselves.
const PATIENCE_STEPS: usize = 4;

/// How many bad samples a trial waits for if the response time misses its target.
const PATIENCE_STEPS_WITH_TARGET: usize = 2;

/// After this many trials that did not help, the trouble only gets another if requests queue and fail.
const MAX_USELESS_TRIALS: usize = 2;

/// The state of trying clones against trouble. Each count includes unhealthy droplets.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum VisitorTrial {
    /// One clone is tried.
    Due { droplets: usize },
    /// New droplets have not shown their effect yet.
    Running,
    /// Fewer requests fail, but that may not be due to the last droplets.
    Unclear { droplets: usize },
    /// More droplets do help, but there are still too few.
    Helped { droplets: usize },
    /// Droplets fail their check in turns, so that a few more cannot show an effect.
    Overrun { droplets: usize },
    /// No further clone is tried for now. An earlier one of this trouble may have helped.
    Halted { why: Halt, has_any_helped: bool },
}

/// Why no further clone is tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Halt {
    /// The last clone that was added for this trouble did not end it.
    DidNotHelp,
    /// The last clones did not end the trouble either, but the traffic may have outgrown them.
    CpuStillOverloaded,
    /// No clone was added for this trouble, because one was useless shortly before.
    TriedEarlier,
    /// The cluster has grown as far as it may without more successful requests.
    AtCeiling,
}

impl VisitorTrial {
    pub(super) fn find(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<Self> {
        let newest = timeline.newest()?;
        if !timeline.is_going_on(trouble) || !has_lasted(trouble, newest, timeline) {
            return None;
        }
        let mut trial = Self::next(trouble, newest, timeline);

        let present = timeline.present_droplets();
        let most = timeline.most_droplets().min(present * 2);
        if let Self::Due { droplets }
        | Self::Unclear { droplets }
        | Self::Helped { droplets }
        | Self::Overrun { droplets } = &mut trial
        {
            if most <= present {
                return Some(Self::Halted { why: Halt::AtCeiling, has_any_helped: false });
            }
            *droplets = most.min(*droplets);
        }
        Some(trial)
    }

    pub fn droplets(self) -> Option<usize> {
        match self {
            Self::Due { droplets }
            | Self::Unclear { droplets }
            | Self::Helped { droplets }
            | Self::Overrun { droplets } => Some(droplets),
            Self::Running | Self::Halted { .. } => None,
        }
    }

    fn next(trouble: &Trouble, newest: &TrafficStep, timeline: &Timeline<'_>) -> Self {
        let present = timeline.present_droplets();
        let additions = Addition::find_all(trouble, timeline);
        if let Some(addition) = additions.last() {
            let doubled_step = if is_trial(addition.record) { addition.added() * 2 } else { 1 };
            match addition.effect() {
                Effect::FewerErrors => {
                    return Self::Helped {
                        droplets: droplets_for_errors(trouble, newest, present),
                    };
                }
                Effect::Better => return Self::Helped { droplets: present + doubled_step },
                Effect::Unknown | Effect::Unclear | Effect::None
                    if do_droplets_fail_in_turns(trouble, timeline) =>
                {
                    if addition.is_seen() {
                        return Self::Overrun { droplets: present * 2 };
                    }
                    return Self::Running;
                }
                Effect::Unknown => return Self::Running,
                Effect::Unclear => return Self::Unclear { droplets: present + doubled_step },
                // The trouble was gone with the new droplets, and has returned without a rest.
                Effect::Ended | Effect::None => {}
            }
        }

        if may_try(trouble, newest, timeline) {
            return Self::Due { droplets: present + 1 };
        }
        let why = match additions.last() {
            None => Halt::TriedEarlier,
            Some(last) if last.was_outgrown(timeline) => Halt::CpuStillOverloaded,
            Some(_) => Halt::DidNotHelp,
        };
        Self::Halted { why, has_any_helped: additions.iter().any(Addition::has_eased_trouble) }
    }
}

/// Returns true after enough bad samples. Those up to the last release may be due to its canary.
fn has_lasted(trouble: &Trouble, newest: &TrafficStep, timeline: &Timeline<'_>) -> bool {
    let steps = timeline.steps_of(trouble).iter().rev().take_while(|step| !step.is_in_release);
    let bad_steps = steps.filter(|step| step.symptom.is_some()).count();

    let misses_target = newest.misses(timeline.target_ms());
    let patience = if misses_target { PATIENCE_STEPS_WITH_TARGET } else { PATIENCE_STEPS };
    bad_steps >= patience.max(timeline.samples_to_confirm())
}

pub(super) fn is_trial(record: &ScalingRecord) -> bool {
    matches!(
        record.scaling_reason(),
        ScalingReason::TrialForVisitors
            | ScalingReason::Target { metric: Metric::ResponseTime, .. }
    )
}

/// Returns the droplets with which the requests that fail now would be served too.
fn droplets_for_errors(trouble: &Trouble, newest: &TrafficStep, present: usize) -> usize {
    let served_share = (1.0 - newest.error_share()) / (1.0 - trouble.usual_error_share());
    if trouble.symptom != TroubleSign::Errors || served_share <= 0.0 {
        return present + 1;
    }
    round_up(present as f64 / (served_share * PLANNED_SHARE)).max(present + 1)
}

/// Returns true if droplets fail and pass their health check in turns, as in an overload that one
/// more droplet cannot ease. A stall or a crash makes all of them fail at once, and stay failed.
fn do_droplets_fail_in_turns(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let Some(droplets) = trouble.droplets_at_start() else { return false };
    let steps = timeline.steps_of(trouble);
    let has_fewer = |step: &&TrafficStep| step.serving.is_some_and(|it| it < droplets - 0.01);
    let Some(first_failure) = steps.iter().find(has_fewer) else { return false };

    // A clone that has never passed has been failing since its creation.
    let has_passed_since = |member: &Member| {
        member.failing_since.is_some_and(|since| {
            since > first_failure.at + timeline.step_length() && since > member.droplet.created_at
        })
    };
    let is_any_slow = steps.iter().any(|step| trouble.is_slow(step, timeline.target_ms()));
    is_any_slow && timeline.newly_failing().any(has_passed_since)
}

/// Returns true unless the clones tried in related periods of trouble show that another would be useless.
/// Otherwise each stall of a series would add one. No such verdict is final.
fn may_try(trouble: &Trouble, newest: &TrafficStep, timeline: &Timeline<'_>) -> bool {
    let additions =
        timeline.related_troubles().iter().flat_map(|it| Addition::find_all(it, timeline));
    let was_tried = |it: &Addition<'_>| is_trial(it.record) || it.effect() == Effect::None;
    let trials: Vec<Addition<'_>> = additions.filter(was_tried).collect();
    let Some(last) = trials.last() else { return true };

    let start = timeline.steps[trouble.first].at;
    let useless =
        trials.iter().filter(|it| it.record.at >= start && !it.has_eased_trouble()).count();
    let wait = timeline.evidence.policy.paced(HOUR).mul_f64(useless.max(1) as f64);
    if elapsed(last.record.at.max(start), newest.at) >= wait {
        return true;
    }

    let do_requests_queue =
        |step: &TrafficStep| step.is_failing() && trouble.is_slow(step, timeline.target_ms());
    if do_requests_queue(newest) {
        return !do_requests_queue(last.before) || has_moved(last.before, newest, NOISE);
    }
    useless < MAX_USELESS_TRIALS && has_moved(last.before, newest, CLEARLY_MORE)
}

/// Returns true if the site serves another amount. While requests fail, traffic alone only moves
/// either the number of successes or their share.
fn has_moved(then: &TrafficStep, now: &TrafficStep, factor: f64) -> bool {
    if then.is_failing() != now.is_failing() {
        return true;
    }
    // One cause has ended, and the remaining errors may have another.
    let have_errors_halved = now.is_failing() && now.error_share() * 2.0 < then.error_share();
    if have_errors_halved && now.rate * NOISE >= then.rate {
        return true;
    }

    let has_share_moved = differ(then.served_share(), now.served_share(), NOISE);
    differ(then.successes, now.successes, factor) && (has_share_moved || !now.is_failing())
}
