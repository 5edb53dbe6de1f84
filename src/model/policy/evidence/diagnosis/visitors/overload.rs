//! Visitors suffer at a load that these droplets have not served before, or right after a removal.
//! The cluster then returns to a load that was fine, whatever the CPU says.
//!
//! A sudden jump of the traffic can be taken for noise, which delays the addition by one sample.

use super::effect::Addition;
use super::learning::{is_only_slow, served_load};
use super::limit::PLANNED_SHARE;
use super::step::{CLEARLY_MORE, LEAST_LOAD};
use super::trouble::Trouble;
use super::{MEMORY, Timeline};
use crate::model::cluster::LearnedLimit;
use crate::model::policy::rule::target::round_up;

/// The share of the current load that an addition aims for if responses are only slow. Such
/// droplets are barely full, and the known-good load may be far lower.
const SHARE_OF_SLOW_LOAD: f64 = 0.75;

#[derive(Debug, Clone, Copy)]
pub struct Overload {
    /// The droplets that the next step leads to, including those that fail their check.
    pub droplets: usize,
    /// Whether the step only rolls back a removal.
    pub is_taken_back: bool,
}

impl Overload {
    pub(super) fn find(
        trouble: &Trouble,
        known_good: Option<f64>,
        limit: Option<&LearnedLimit>,
        timeline: &Timeline<'_>,
    ) -> Option<Self> {
        let bad_steps = timeline.steps_of(trouble).iter().filter(|step| step.symptom.is_some());
        if !timeline.is_going_on(trouble) || bad_steps.count() < timeline.samples_to_confirm() {
            return None;
        }

        let present = timeline.present_droplets();
        let for_load = if timeline.may_grow() {
            droplets_for_load(trouble, known_good, limit, timeline)
        } else {
            None
        };
        let before_removal = droplets_before_removal(trouble, timeline);
        let wanted = for_load.max(before_removal).filter(|wanted| *wanted > present)?;

        // The known-good load may be far below what droplets can do, so each step has to be seen.
        let droplets = if has_seen_all_droplets(timeline) { wanted } else { present };
        Some(Self { droplets, is_taken_back: before_removal >= for_load })
    }
}

/// Returns the next step towards a load that was fine, if the present one is clearly above that.
fn droplets_for_load(
    trouble: &Trouble,
    known_good: Option<f64>,
    limit: Option<&LearnedLimit>,
    timeline: &Timeline<'_>,
) -> Option<usize> {
    let known_good = known_good?;
    let present = timeline.present_droplets().max(1);
    let rate = timeline.newest()?.rate;
    let load = rate / present as f64;
    let is_above_limit = limit.is_some_and(|limit| load > limit.load);
    if load <= known_good * CLEARLY_MORE && !is_above_limit {
        return None;
    }

    if is_bottleneck_elsewhere(trouble, timeline) {
        return None;
    }

    // Droplets that still serve as much as ever show where they are full.
    let planned_load = match served_load(trouble, known_good, timeline) {
        Some(served) => served * PLANNED_SHARE,
        None if is_only_slow(trouble, timeline) => known_good.max(load * SHARE_OF_SLOW_LOAD),
        None => known_good,
    };
    let planned_load = limit.map_or(planned_load, |it| planned_load.min(it.load * PLANNED_SHARE));
    if planned_load < LEAST_LOAD {
        return None;
    }
    Some(round_up(rate / planned_load).min(present * 2).min(timeline.most_droplets()))
}

/// Returns true if the last droplets have changed nothing. A site that has collapsed may only recover
/// once there are nearly enough, so it has to serve as much as before its trouble.
fn is_bottleneck_elsewhere(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let newest = &timeline.steps[trouble.last];
    let before = timeline.steps[..trouble.first].last();
    let has_collapsed =
        before.is_none_or(|before| newest.successes * CLEARLY_MORE < before.successes);
    if has_collapsed || timeline.newly_failing().next().is_some() {
        return false;
    }
    Addition::find_all(trouble, timeline).last().is_some_and(|it| it.has_changed_nothing(newest))
}

fn droplets_before_removal(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<usize> {
    let removal = trouble.removal?;
    let before = &timeline.steps[removal.step_before];
    let is_recent = timeline.age(before) < timeline.evidence.policy.paced(MEMORY);
    let has_requests = before.rate / trouble.droplets_at_start()? >= LEAST_LOAD;
    // The canary of a release is the likelier cause.
    let is_in_release = timeline.steps[trouble.last].is_in_release;
    if !is_recent || !has_requests || is_in_release {
        return None;
    }
    trouble.droplets_before.map(round_up)
}

fn has_seen_all_droplets(timeline: &Timeline<'_>) -> bool {
    let Some(newest) = timeline.newest() else { return false };
    let observation = timeline.evidence.observation;
    // A droplet that only takes another's place changes nothing about the load.
    let mut added = observation.serving().filter(|member| member.replaces.is_none());
    added.all(|member| timeline.effect_shows_at(member) <= newest.at)
}
