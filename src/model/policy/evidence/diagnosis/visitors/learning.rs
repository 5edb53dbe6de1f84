//! What one period of trouble says about the load at which the application is full. A stall that ends by
//! itself must teach nothing, so a new limit needs all of this: added droplets ended the trouble, it
//! looked like overload, and the load or a removal explains its start.

use super::effect::{Addition, Effect};
use super::limit::{PLANNED_SHARE, cpu_per_request};
use super::step::{CLEARLY_MORE, LEAST_LOAD, NOISE, TrafficStep, whole_droplets};
use super::trouble::{ERROR_FACTOR, Trouble, TroubleSign};
use super::{MEMORY, Timeline, unanswered};
use crate::model::cluster::{Certainty, LearnedLimit, elapsed, last, quantile};
use crate::model::policy::evidence::levels::FULL_PERCENT;

/// If the trouble does not show the limit, it is assumed this far above the load that was fine.
const ASSUMED_ROOM: f64 = 1.1;

/// Droplets have ended the trouble if they joined within this many steps. Full queues take time.
const ENDING_STEPS: u32 = 4;

/// With a long timeout, a queue fills for this many steps until its first requests fail.
const QUEUEING_STEPS: usize = 3;

/// How many good steps after the trouble are used to judge how it ended.
const STEPS_AFTER: usize = 4;

/// Above this share of usual errors, a droplet may be failing all the time.
const MAX_SOUND_ERROR_SHARE: f64 = 0.02;

/// Returns the successful responses per second for each droplet while requests failed, unless the
/// droplets served less than at a load that was `fine`. That is the most that they can take.
pub(super) fn served_load(trouble: &Trouble, fine: f64, timeline: &Timeline<'_>) -> Option<f64> {
    let mut droplets = trouble.droplets_at_start()?;
    let mut loads = Vec::new();
    for (index, step) in timeline.steps_of(trouble).iter().enumerate() {
        // The first step may still count droplets that were just removed.
        if (index > 0 || trouble.removal.is_none())
            && let Some(serving) = step.serving
        {
            droplets = droplets.max(whole_droplets(serving));
        }
        if step.symptom == Some(TroubleSign::Errors) {
            loads.push(step.successes / droplets / (1.0 - trouble.usual_error_share()));
        }
    }
    // Once there are more droplets than the successful requests need, each serves less.
    let at_first = loads.iter().copied().take(2).reduce(f64::min)?;
    quantile(loads, 50).map(|usual| usual.max(at_first)).filter(|served| *served * NOISE >= fine)
}

/// Returns true if the droplets have answered every request of the trouble, only late.
pub(super) fn is_only_slow(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let mut symptoms = timeline.steps_of(trouble).iter().filter_map(|step| step.symptom);
    symptoms.all(|symptom| symptom == TroubleSign::SlowResponses)
}

/// Returns true if droplets have ended the trouble at a load that had been fine before.
pub(super) fn disproves_earlier_loads(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let Some(ending) = Ending::find(trouble, timeline) else { return false };
    let start = timeline.steps[trouble.first].at - timeline.evidence.policy.paced(MEMORY);
    let good_load = timeline.good_load_between(start, trouble.first);
    ending.looks_like_overload(trouble, timeline)
        && good_load.is_some_and(|good| ending.demanded_load <= good * NOISE)
}

/// The loads around a period of trouble that ended when droplets were added. Loads are per droplet.
struct Ending {
    /// The requests per second of the first good samples. Unlike the samples of the trouble, they
    /// have no retries or bots, and no visitors are missing.
    rate: f64,
    /// The load that this rate would have put on the droplets from the start of the trouble.
    demanded_load: f64,
    /// The load that `rate` would have put on the droplets before the last addition.
    last_bad_load: f64,
    load_after: f64,
}

impl Ending {
    fn find(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<Self> {
        let later = &timeline.steps[trouble.last + 1..];
        let good_steps = later.iter().take(STEPS_AFTER).take_while(|step| step.symptom.is_none());
        let after = &later[..good_steps.count()];
        let during = timeline.steps_of(trouble);
        if !trouble.is_over || during.iter().chain(after).any(|step| step.is_in_release) {
            return None;
        }

        if trouble.is_ended_by_person
            || unanswered::is_only_evidence(trouble, timeline)
            || may_be_diluted(trouble, after, timeline)
        {
            return None;
        }

        let at_start = trouble.droplets_at_start()?;
        let droplets_after = after.iter().filter_map(|step| step.serving).reduce(f64::max)?;
        let droplets_after = whole_droplets(droplets_after);
        let observation = timeline.evidence.observation;
        let joining_time =
            observation.creation_time.unwrap_or_default() + observation.preparation_time();
        let last_addition = Addition::find_all(trouble, timeline).pop()?;
        let time_until_end = elapsed(last_addition.record.at, during.last()?.at);
        if droplets_after <= at_start
            || time_until_end > joining_time + timeline.step_length() * ENDING_STEPS
        {
            return None;
        }

        // Retries take a while to end, and visitors to return.
        let rate = last(after, 2).iter().map(|step| step.rate).reduce(f64::min)?;
        Some(Self {
            rate,
            demanded_load: rate / at_start,
            last_bad_load: rate / last_addition.droplets_before,
            load_after: rate / droplets_after,
        })
    }

    /// Returns true if droplets have brought the load back to a good one, and had no effect. The
    /// trouble then had another cause, even if it ended after the next addition.
    fn has_outlasted(&self, good_load: f64, trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
        Addition::find_all(trouble, timeline).iter().any(|addition| {
            let droplets = addition.droplets_before + addition.added() as f64;
            addition.effect() == Effect::None && self.rate / droplets <= good_load
        })
    }

    /// Returns true if droplets have eased the trouble. Quick errors for requests that vanished
    /// afterwards are those of bots, and their share says nothing about the droplets.
    fn was_eased(&self, trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
        Addition::find_all(trouble, timeline).iter().any(|addition| {
            let is_flood = addition.before.rate > self.rate * CLEARLY_MORE
                && !trouble.is_slow(addition.before, timeline.target_ms());
            addition.has_eased_trouble() && !is_flood
        })
    }

    /// Returns true if the processors were too busy, so that nothing else has to be full. They do
    /// not explain trouble that went on when they were half idle.
    fn is_explained_by_processors(&self, trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
        let Some(percent) = cpu_per_request(timeline) else { return false };
        if percent * self.last_bad_load < FULL_PERCENT / 2.0 {
            return false;
        }
        if percent * self.demanded_load >= FULL_PERCENT {
            return true;
        }
        // Responses get slow before the processors are full. The measured usage is needed for that,
        // because the demanded load also counts droplets that have failed since the start.
        is_only_slow(trouble, timeline) && timeline.is_cpu_overloaded_in(timeline.steps_of(trouble))
    }

    /// Returns true if the droplets got slow, failed their check, or served as much as before.
    /// Quick errors in place of responses have another cause.
    fn looks_like_overload(&self, trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
        let is_slow = |step: &TrafficStep| trouble.is_slow(step, timeline.target_ms());
        let fine = self.load_after.max(load_before(trouble, timeline).unwrap_or(0.0));
        timeline.steps_of(trouble).iter().any(is_slow)
            || have_droplets_failed(trouble, timeline)
            || served_load(trouble, fine, timeline).is_some()
    }
}

/// Returns true if added droplets may only have spread the errors of a failing one more thinly. The
/// share of errors then falls just as after an overload. But no request has waited, and the errors
/// amount to as many droplets' requests as they do in the good steps `after` the trouble.
fn may_be_diluted(trouble: &Trouble, after: &[TrafficStep], timeline: &Timeline<'_>) -> bool {
    let during = timeline.steps_of(trouble);
    let is_slow = |step: &TrafficStep| trouble.is_slow(step, timeline.target_ms());
    if trouble.usual_error_share() <= MAX_SOUND_ERROR_SHARE || during.iter().any(is_slow) {
        return false;
    }

    let failing_droplets = |step: &TrafficStep| Some(step.error_share() * step.serving?);
    let bad_steps = during.iter().filter(|step| step.symptom.is_some());
    let failing_during = quantile(bad_steps.filter_map(failing_droplets), 50);
    let failing_after = after.iter().filter_map(failing_droplets).reduce(f64::max);
    match (failing_during, failing_after) {
        (Some(during), Some(after)) => during <= after * ERROR_FACTOR,
        _ => true,
    }
}

/// Returns true if the trouble may only be several of the site's usual bursts in a row.
fn resembles_bursts(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let bursts = timeline.steps[..trouble.first].iter().filter(|step| step.is_in_burst);
    let Some(largest_share) = bursts.map(TrafficStep::error_share).reduce(f64::max) else {
        return false;
    };
    timeline.steps_of(trouble).iter().all(|step| {
        step.error_share() <= largest_share * ERROR_FACTOR
            && !trouble.is_slow(step, timeline.target_ms())
    })
}

fn have_droplets_failed(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let at_start = trouble.droplets_at_start().unwrap_or(0.0);
    timeline.steps_of(trouble).iter().any(|step| {
        // The history has no sample of a step in which no droplet served.
        step.serving.map_or(step.successes <= 0.0, |serving| serving < at_start - 0.01)
    })
}

/// Returns by which factor the requests of the trouble's first steps exceeded what was served. Without
/// errors, the rest has gone into a queue, whose length is the response time.
fn queue_growth(trouble: &Trouble, timeline: &Timeline<'_>) -> f64 {
    let times_ms = timeline.steps_of(trouble).iter().take(2).filter_map(TrafficStep::p95_ms);
    let queue_s = times_ms.fold(0.0, f64::max) / 1000.0;
    1.0 + queue_s / timeline.step_length().as_secs_f64()
}

/// Returns the load right before the trouble, and before the removal that may have caused it.
fn load_before(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<f64> {
    let index = match trouble.removal {
        Some(removal) => removal.step_before,
        None => trouble.first.checked_sub(1)?,
    };
    Some(timeline.steps[index].rate / trouble.droplets_before?)
}

/// Returns a limit that keeps a removal from being repeated, if requests queued and failed right
/// after it. Something else may have kept the trouble going when the droplets returned.
pub(super) fn load_of_failed_removal(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<f64> {
    trouble.removal?;
    // From the start of a release on, its canary is the likelier cause.
    let first_steps = || {
        timeline.steps_of(trouble).iter().take(QUEUEING_STEPS).take_while(|it| !it.is_in_release)
    };
    let has_queued = first_steps().any(|step| trouble.is_slow(step, timeline.target_ms()));
    let has_failed = first_steps().any(|step| step.symptom == Some(TroubleSign::Errors));
    if !trouble.is_over || !has_queued || !has_failed {
        return None;
    }
    let load = load_before(trouble, timeline)? / PLANNED_SHARE;
    (load >= LEAST_LOAD).then_some(load)
}

pub(super) struct ObservedLimit {
    pub load: f64,
    pub certainty: Certainty,
    /// Whether the evidence suffices for a new limit. If not, it can only confirm one.
    pub is_clear: bool,
}

impl ObservedLimit {
    pub fn find(
        trouble: &Trouble,
        limit: Option<&LearnedLimit>,
        timeline: &Timeline<'_>,
    ) -> Option<Self> {
        let ending = Ending::find(trouble, timeline)?;
        if !ending.looks_like_overload(trouble, timeline) || resembles_bursts(trouble, timeline) {
            return None;
        }

        let first_steps = timeline.steps_of(trouble).iter().take(2);
        let start_rate = first_steps.map(|step| step.rate).fold(0.0, f64::max);
        let start_load = (start_rate / trouble.droplets_at_start()?).min(ending.demanded_load);
        let known_good = timeline.known_good_load(trouble.first, limit);
        let exceeded_load = known_good.filter(|good| start_load > *good);
        if known_good.is_some_and(|good| ending.has_outlasted(good, trouble, timeline)) {
            return None;
        }

        // After a removal, it must be the droplets that have returned, and not the traffic that left.
        let removed_at_load = trouble.removal.and(load_before(trouble, timeline));
        let removed_at_load = removed_at_load.filter(|load| ending.demanded_load > *load);
        let was_eased = ending.was_eased(trouble, timeline);
        if exceeded_load.is_none() && removed_at_load.is_none() && !was_eased {
            return None;
        }

        // The load before a removal is the newer proof. The application may have changed since the other.
        let fine = removed_at_load.or(exceeded_load).unwrap_or(0.0).max(ending.load_after);
        let served = served_load(trouble, fine, timeline);
        if served.is_none()
            && trouble.removal.is_none()
            && ending.is_explained_by_processors(trouble, timeline)
        {
            return None;
        }
        let mut assumed = ending.demanded_load.clamp(fine, fine * ASSUMED_ROOM);
        if is_only_slow(trouble, timeline) {
            assumed = assumed.max(start_load / queue_growth(trouble, timeline));
        }
        let load = match served {
            // Droplets that fail their health check at times serve less than they could.
            Some(served) if have_droplets_failed(trouble, timeline) => served.max(assumed),
            Some(served) => served.max(fine),
            None => assumed,
        };
        let is_far_above = exceeded_load.is_some_and(|good| start_load > good * CLEARLY_MORE);
        let is_clear = served.is_some() || is_far_above || was_eased;
        let certainty = if served.is_some() { Certainty::Measured } else { Certainty::Assumed };
        (load >= LEAST_LOAD).then_some(Self { load, certainty, is_clear })
    }
}
