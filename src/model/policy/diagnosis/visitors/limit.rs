//! Learns at how many requests for each droplet the application is full. A stall that ends by
//! itself must teach nothing, so a lesson needs all of this: added droplets ended the trouble, it
//! looked like overload, and the load or a removal explains its start.

use std::time::Duration;

use super::effect::{Addition, Effect};
use super::removal::MAX_LEAP;
use super::step::{CLEARLY_MORE, LEAST_LOAD, Step, whole_droplets};
use super::trouble::{Symptom, Trouble};
use super::{Evidence, MEMORY, Timeline};
use crate::model::cluster::{LearnedLimit, Metric, elapsed, last, quantile};
use crate::model::policy::diagnosis::mean;
use crate::model::policy::levels::{CROWDED_PERCENT, FULL_PERCENT};
use crate::model::policy::target::round_up;

/// A little more than a day, so that it still applies at the same time tomorrow.
const LIFETIME: Duration = Duration::from_secs(25 * 3600);

/// Droplets are planned for the first share of the limit, and added from the second. The two differ
/// so that the count comes to rest.
pub(super) const PLANNED_SHARE: f64 = 0.85;
const ADDING_SHARE: f64 = 0.92;

/// Full droplets serve at least this share of what they served when they were fine. Stalled ones
/// serve less.
const STILL_SERVED: f64 = 0.95;

/// If the trouble does not show the limit, it is assumed this far above the load that was fine.
const ASSUMED_ROOM: f64 = 1.1;

/// Two troubles are similar if their limits differ by at most this factor.
const SIMILAR: f64 = 1.25;

/// This many good samples erase a limit if they exceed it by more than noise.
const ERASING_STEPS: usize = 3;
const NOISE: f64 = 1.05;

/// Droplets have ended a trouble if they joined within this many steps. Full queues take time.
const ENDING_STEPS: u32 = 4;

/// The good steps that show how a trouble has ended.
const STEPS_AFTER: usize = 4;

/// Traffic is steady if the halves of this many steps differ by at most the first share, and the
/// newest differs from their mean by at most the second. Chance must not change the count after
/// hours, so a removal then leaves that much room, and an addition waits until the limit is reached.
const STEADY_STEPS: usize = 22;
const MAX_TREND: f64 = 0.035;
const MAX_NOISE: f64 = 0.08;

/// A learned limit, and what it means for the present requests.
#[derive(Debug, Clone)]
pub struct Limit {
    pub learned: LearnedLimit,
    /// The requests per second that droplets are planned for. `None` if they are unknown.
    rate: Option<f64>,
    /// The mean of the requests per second, if they are steady.
    steady_rate: Option<f64>,
    /// The CPU usage that is expected at the limit.
    pub cpu_percent: Option<f64>,
}

impl Limit {
    pub(super) fn new(learned: LearnedLimit, timeline: &Timeline<'_>) -> Self {
        let cpu_percent = cpu_per_request(timeline).map(|percent| percent * learned.load);
        Self {
            learned,
            rate: recent_rate(timeline),
            steady_rate: steady_rate(timeline),
            cpu_percent,
        }
    }

    /// Returns true if the application is only full when its processors are. The CPU target then
    /// knows more about it than the requests do.
    pub fn is_of_processors(&self) -> bool {
        self.cpu_percent.is_some_and(|percent| percent >= CROWDED_PERCENT)
    }

    /// Returns the requests per second that each droplet is planned for.
    pub fn planned_load(&self) -> f64 {
        self.learned.load * PLANNED_SHARE
    }

    /// Unknown requests are not few, so they keep all droplets.
    pub fn droplets_to_keep(&self, current: usize) -> usize {
        let Some(rate) = self.rate else { return current };
        let with_noise = self.steady_rate.map_or(rate, |mean| rate.max(mean * (1.0 + MAX_NOISE)));
        round_up(with_noise / self.planned_load())
    }

    /// Returns the droplets that the requests need, if they are about to reach a confirmed limit.
    pub fn droplets_to_reach(&self, current: usize) -> Option<usize> {
        let rate = self.rate?;
        let limit_rate = self.learned.load * current as f64;
        let is_near = match self.steady_rate {
            Some(mean) => mean > limit_rate / NOISE,
            None => rate > limit_rate * ADDING_SHARE,
        };
        // Visitors who are fine far above the limit are about to disprove it.
        let is_far_above = rate > limit_rate * CLEARLY_MORE;
        let adds = self.learned.is_confirmed && is_near && !is_far_above;
        adds.then(|| round_up(rate / self.planned_load()))
    }

    pub fn load(&self, droplets: usize) -> Option<f64> {
        Some(self.rate? / droplets.max(1) as f64)
    }
}

/// Returns the highest rate within `scale_down_after`. The rates of a trouble are left out, because
/// retries raise them.
fn recent_rate(timeline: &Timeline<'_>) -> Option<f64> {
    let newest = timeline.newest()?;
    let patience = timeline.evidence.policy.stabilization_down;
    let recent = timeline.steps.iter().rev().take_while(|it| elapsed(it.at, newest.at) <= patience);
    recent.filter(|step| !step.is_in_trouble).map(|step| step.rate).reduce(f64::max)
}

fn steady_rate(timeline: &Timeline<'_>) -> Option<f64> {
    let rates: Vec<f64> = last(&timeline.steps, STEADY_STEPS).iter().map(|it| it.rate).collect();
    if rates.len() < STEADY_STEPS {
        return None;
    }
    let level = mean(&rates);
    let (earlier, later) = rates.split_at(STEADY_STEPS / 2);
    let has_trend = (mean(later) - mean(earlier)).abs() > level * MAX_TREND;
    let has_jumped = (rates.last()? - level).abs() > level * MAX_NOISE;
    (!has_trend && !has_jumped).then_some(level)
}

/// Takes a low sample, because backups and the work of an idle droplet only ever add to it.
fn cpu_per_request(timeline: &Timeline<'_>) -> Option<f64> {
    let history = timeline.evidence.observation.history.iter();
    let ratios = history.filter_map(|sample| {
        let percent = sample.values.get(&Metric::Cpu)?.value;
        let index = timeline.steps.binary_search_by_key(&sample.at, |step| step.at).ok()?;
        Some(percent / timeline.steps[index].good_load()?)
    });
    quantile(ratios, 20)
}

/// Returns the limit that follows from the stored one and the troubles since.
pub(super) fn learn(timeline: &Timeline<'_>) -> Option<LearnedLimit> {
    let Evidence { observation, spec, policy, .. } = timeline.evidence;
    let lifetime = policy.paced(LIFETIME);
    let size = observation.size_for_limit(spec)?;

    let stored = observation.learned_limit(spec, lifetime);
    let known_until =
        stored.as_ref().map_or(timeline.resized_at, |it| it.at.max(timeline.resized_at));
    let mut limit = stored.filter(|it| it.size == *size && it.at >= timeline.resized_at);
    let mut suspected: Option<LearnedLimit> = None;

    for trouble in &timeline.troubles {
        let first = &timeline.steps[trouble.first];
        // For an older trouble, the hours before it are no longer read.
        if first.at <= known_until || timeline.age(first) > policy.paced(MEMORY) {
            continue;
        }
        let earlier_steps = &timeline.steps[..trouble.first];
        limit = limit.filter(|limit| !is_disproved(limit, earlier_steps));
        suspected = suspected.filter(|limit| !is_disproved(limit, earlier_steps));
        let Some(lesson) = Lesson::find(trouble, limit.as_ref(), timeline) else {
            let load = load_of_failed_removal(trouble, timeline);
            if let Some(load) = load
                && limit.as_ref().is_none_or(|limit| load * NOISE < limit.load)
            {
                limit = Some(LearnedLimit::new(first.at, lifetime, load, false, size));
            }
            continue;
        };

        let is_similar = |other: &LearnedLimit| {
            other.load.max(lesson.load) <= other.load.min(lesson.load) * SIMILAR
        };
        let is_repeated = limit.iter().chain(&suspected).any(is_similar);
        let is_confirmed = is_repeated || trouble.removal.is_some();
        let new = LearnedLimit::new(first.at, lifetime, lesson.load, is_confirmed, size);
        if lesson.is_clear || is_confirmed {
            limit = Some(new);
        } else {
            suspected = Some(new);
        }
    }
    limit.filter(|limit| !is_disproved(limit, &timeline.steps))
}

pub(super) fn is_stored_one_disproved(timeline: &Timeline<'_>) -> bool {
    let Evidence { observation, spec, policy, .. } = timeline.evidence;
    let stored = observation.learned_limit(spec, policy.paced(LIFETIME));
    let is_of_size = |limit: &LearnedLimit| Some(&limit.size) == observation.size_for_limit(spec);
    stored.is_some_and(|limit| is_of_size(&limit) && is_disproved(&limit, &timeline.steps))
}

fn is_disproved(limit: &LearnedLimit, steps: &[Step]) -> bool {
    let later = steps.iter().filter(|step| step.at > limit.at);
    let above = later.filter_map(Step::good_load).filter(|load| *load > limit.load * NOISE);
    above.count() >= ERASING_STEPS
}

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
        if step.symptom == Some(Symptom::Errors) {
            loads.push(step.successes / droplets / (1.0 - trouble.usual_error_share()));
        }
    }
    // Once there are more droplets than the successful requests need, each serves less.
    let at_first = loads.iter().copied().take(2).reduce(f64::min)?;
    quantile(loads, 50)
        .map(|usual| usual.max(at_first))
        .filter(|served| *served >= fine * STILL_SERVED)
}

/// Returns true if the droplets have answered every request of a trouble, only late.
pub(super) fn is_only_slow(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let mut symptoms = timeline.steps_of(trouble).iter().filter_map(|step| step.symptom);
    symptoms.all(|symptom| symptom == Symptom::SlowResponses)
}

/// Returns true if droplets have ended a trouble at a load that had been fine before.
pub(super) fn disproves_earlier_loads(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let Some(ending) = Ending::find(trouble, timeline) else { return false };
    let start = timeline.steps[trouble.first].at - timeline.evidence.policy.paced(MEMORY);
    let good_load = timeline.good_load_between(start, trouble.first);
    ending.looks_like_overload(trouble, timeline)
        && good_load.is_some_and(|good| ending.demanded_load <= good * NOISE)
}

/// The end of a trouble that came with more droplets. Loads are per droplet.
struct Ending {
    /// The requests per second of the first good samples. Unlike the samples of the trouble, they
    /// have no retries or bots, and no visitors are missing.
    rate: f64,
    /// What they would have meant for the droplets of the start.
    demanded_load: f64,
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
        Some(Self { rate, demanded_load: rate / at_start, load_after: rate / droplets_after })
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

    /// Returns true if the processors would have been full, so that nothing else has to be.
    fn has_filled_processors(&self, timeline: &Timeline<'_>) -> bool {
        cpu_per_request(timeline)
            .is_some_and(|percent| percent * self.demanded_load >= FULL_PERCENT)
    }

    /// Overloaded droplets get slow, fail their check, or at least serve as much as before. Quick
    /// errors in place of responses are something else.
    fn looks_like_overload(&self, trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
        let is_slow = |step: &Step| trouble.is_slow(step, timeline.target_ms());
        let fine = self.load_after.max(load_before(trouble, timeline).unwrap_or(0.0));
        timeline.steps_of(trouble).iter().any(is_slow)
            || have_droplets_failed(trouble, timeline)
            || served_load(trouble, fine, timeline).is_some()
    }
}

fn have_droplets_failed(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let at_start = trouble.droplets_at_start().unwrap_or(0.0);
    timeline.steps_of(trouble).iter().any(|step| {
        // The history has no sample of a step in which no droplet served.
        step.serving.map_or(step.successes <= 0.0, |serving| serving < at_start - 0.01)
    })
}

/// Returns by which factor the requests of a trouble's first steps exceeded what was served. Without
/// errors, the rest has gone into a queue, whose length is the response time.
fn queue_growth(trouble: &Trouble, timeline: &Timeline<'_>) -> f64 {
    let times_ms = timeline.steps_of(trouble).iter().take(2).filter_map(Step::p95_ms);
    let queue_s = times_ms.fold(0.0, f64::max) / 1000.0;
    1.0 + queue_s / timeline.step_length().as_secs_f64()
}

/// Returns the load right before a trouble, and before the removal that may have caused it.
fn load_before(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<f64> {
    let index = match trouble.removal {
        Some(removal) => removal.step_before,
        None => trouble.first.checked_sub(1)?,
    };
    Some(timeline.steps[index].rate / trouble.droplets_before?)
}

/// Returns a limit that keeps a removal from being repeated, if requests queued and failed right
/// after it. Something else may have kept the trouble going when the droplets returned.
fn load_of_failed_removal(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<f64> {
    trouble.removal?;
    let has_timed_out = |step: &Step| {
        step.symptom == Some(Symptom::Errors) && trouble.is_slow(step, timeline.target_ms())
    };
    let mut first_steps = timeline.steps_of(trouble).iter().take(2);
    if !trouble.is_over || !first_steps.any(|step| has_timed_out(step) && !step.is_in_release) {
        return None;
    }
    let load = load_before(trouble, timeline)? / PLANNED_SHARE;
    (load >= LEAST_LOAD).then_some(load)
}

/// What one trouble says about the limit.
struct Lesson {
    load: f64,
    /// Otherwise it may be a stall in growing traffic, and only counts if it happens again.
    is_clear: bool,
}

impl Lesson {
    fn find(
        trouble: &Trouble,
        limit: Option<&LearnedLimit>,
        timeline: &Timeline<'_>,
    ) -> Option<Self> {
        let ending = Ending::find(trouble, timeline)?;
        if !ending.looks_like_overload(trouble, timeline) {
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
        if served.is_none() && trouble.removal.is_none() && ending.has_filled_processors(timeline) {
            return None;
        }
        let mut assumed = ending.demanded_load.clamp(fine, fine * ASSUMED_ROOM);
        if is_only_slow(trouble, timeline) {
            assumed = assumed.max(start_load / queue_growth(trouble, timeline));
        }
        let mut load = match served {
            // Droplets that rest serve less than they could.
            Some(served) if have_droplets_failed(trouble, timeline) => served.max(assumed),
            Some(served) => served.max(fine),
            None => assumed,
        };
        // Such a removal has skipped the loads in between, and its trouble may be too short to
        // measure in.
        if trouble.removal.is_some_and(|removal| removal.droplets > 1) {
            load = load.min(fine * MAX_LEAP);
        }
        let is_far_above = exceeded_load.is_some_and(|good| start_load > good * CLEARLY_MORE);
        let is_clear = served.is_some() || is_far_above || was_eased;
        (load >= LEAST_LOAD).then_some(Self { load, is_clear })
    }
}
