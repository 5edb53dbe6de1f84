//! Judges what droplets that were added during the trouble have done for the visitors.

use jiff::Timestamp;

use super::Timeline;
use super::bottleneck::is_taken_back;
use super::step::{CLEARLY_MORE, NOISE, TrafficStep, differ, whole_droplets};
use super::trouble::{HARMLESS_ERROR_SHARE, Trouble};
use crate::model::cluster::{Member, ScalingRecord};
use crate::model::policy::evidence::diagnosis::retry::{JUDGED_STEPS, LEAST_EFFECT, has_fallen};

/// A smaller change of the share of errors is noise.
const ERROR_NOISE: f64 = 0.002;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Effect {
    /// Too few samples show the new droplets to judge their effect.
    Unknown,
    /// The trouble has ended, perhaps by itself.
    Ended,
    /// Fewer requests fail, and more succeed.
    FewerErrors,
    /// More requests succeed, or they are faster.
    Better,
    /// Fewer requests fail, but no more succeed. Clients may retry less, or the traffic may have dipped.
    Unclear,
    None,
}

/// Droplets that were added during the trouble.
pub(super) struct Addition<'a> {
    pub record: &'a ScalingRecord,
    pub trouble: &'a Trouble,
    /// The last bad step before the addition, and the droplet count at that time.
    pub before: &'a TrafficStep,
    pub droplets_before: f64,
    /// The first steps during which the new droplets have served.
    after: &'a [TrafficStep],
    target_ms: Option<f64>,
}

impl<'a> Addition<'a> {
    /// Returns the additions that were made during the trouble, the newest last.
    pub fn find_all(trouble: &'a Trouble, timeline: &'a Timeline<'_>) -> Vec<Self> {
        let start = timeline.steps[trouble.first].at;
        // A decision comes up to two steps after its sample.
        let end = timeline.steps[trouble.last].at + timeline.step_length() * 2;

        let mut droplets = trouble.droplets_at_start();
        let mut additions = Vec::new();
        for record in timeline.evidence.past.records {
            if is_taken_back(record) && record.at <= end {
                additions.clear();
            }
            if record.to <= record.from || !(start..=end).contains(&record.at) {
                continue;
            }
            if let Some(addition) = Self::new(record, droplets, trouble, timeline) {
                droplets = Some(addition.droplets_before + addition.added() as f64);
                additions.push(addition);
            }
        }
        additions
    }

    /// Reads the addition of a record. `None` if its droplets were removed without ever serving.
    fn new(
        record: &'a ScalingRecord,
        known_droplets: Option<f64>,
        trouble: &'a Trouble,
        timeline: &'a Timeline<'_>,
    ) -> Option<Self> {
        let steps = &timeline.steps;
        let (earlier, later) = steps.split_at(steps.partition_point(|step| step.at <= record.at));
        let before = earlier[trouble.first..].iter().rfind(|step| step.symptom.is_some())?;

        // Droplets that fail their check are missing from a step, and those that are off are not
        // missing from a record.
        let from = record.from as f64;
        let serving = earlier.last()?.serving.map_or(0.0, whole_droplets);
        let droplets_before = known_droplets.unwrap_or(from).min(from).max(serving).max(1.0);

        let first_judged = first_step_with(record, serving, later, timeline)?;
        let after = &later[first_judged.min(later.len())..];
        Some(Self {
            record,
            trouble,
            before,
            droplets_before,
            after: &after[..after.len().min(JUDGED_STEPS)],
            target_ms: timeline.target_ms(),
        })
    }

    pub fn added(&self) -> usize {
        self.record.to - self.record.from
    }

    /// Returns true once a sample shows the new droplets.
    pub fn is_seen(&self) -> bool {
        !self.after.is_empty()
    }

    /// Returns the effect of the addition in its newest sample. An improvement counts at once,
    /// because visitors are waiting, but a lack of one only counts after `JUDGED_STEPS`.
    pub fn effect(&self) -> Effect {
        let Some(newest) = self.after.last() else { return Effect::Unknown };
        match self.effect_in(newest) {
            Effect::None | Effect::Unclear if self.after.len() < JUDGED_STEPS => Effect::Unknown,
            effect => effect,
        }
    }

    /// Returns true if the addition eased ongoing trouble, which the end of a stall cannot mimic.
    pub fn has_eased_trouble(&self) -> bool {
        let has_helped =
            |step| matches!(self.effect_in(step), Effect::FewerErrors | Effect::Better);
        self.after.len() == JUDGED_STEPS && self.after.iter().all(has_helped)
    }

    /// Returns true if the new droplets may have been too few, so that a lack of effect does not show
    /// that more would be useless. An overloaded CPU alone is no proof: if it stays full although each
    /// droplet gets clearly fewer requests, the application may burn it while it waits.
    pub fn was_outgrown(&self, timeline: &Timeline<'_>) -> bool {
        let good_load = timeline.known_good_load(self.trouble.first, None);
        let should_be_better = |step: &TrafficStep| {
            let Some((before, load)) = self.before.load().zip(step.load()) else { return false };
            // In a rush without errors, responses stay as slow until the queues are gone.
            let is_rush = !step.is_failing() && good_load.is_none_or(|good| load > good);
            load * CLEARLY_MORE < before && !is_rush
        };
        timeline.is_cpu_overloaded_in(self.after) && !self.after.iter().all(should_be_better)
    }

    /// Returns true if a later step shows the same trouble as without these droplets: as many
    /// requests succeed, or all do and are as slow.
    pub fn has_changed_nothing(&self, later: &TrafficStep) -> bool {
        let before = self.before;
        if before.symptom != later.symptom {
            return false;
        }
        if later.is_failing() {
            return !differ(before.successes, later.successes, self.least_rise().min(NOISE));
        }
        let has_slowed_down = later.p95_ms() > before.p95_ms().map(|ms| ms * CLEARLY_MORE);
        !has_slowed_down && self.effect() != Effect::Better
    }

    fn growth(&self) -> f64 {
        self.added() as f64 / self.droplets_before
    }

    /// Returns the factor by which the successful responses have to rise. Few may have been missing.
    fn least_rise(&self) -> f64 {
        (1.0 + self.growth() * LEAST_EFFECT).min(CLEARLY_MORE)
    }

    fn effect_in(&self, after: &TrafficStep) -> Effect {
        if after.symptom.is_none() {
            return Effect::Ended;
        }
        let before = self.before;
        let was_slow = self.trouble.is_slow(before, self.target_ms);
        let fall = before.error_share() - after.error_share();
        let unusual_share = before.error_share() - self.trouble.usual_error_share();

        // A full database serves a constant number, and a stalled one a constant share.
        if before.is_failing() && after.successes > before.successes * self.least_rise() {
            let possible_fall = (before.served_share() * self.growth()).min(unusual_share);
            if fall >= (possible_fall * LEAST_EFFECT).max(ERROR_NOISE) {
                return Effect::FewerErrors;
            }
            // Visitors who give up keep the share of errors the same, however many are served.
            if was_slow {
                return Effect::Better;
            }
        }

        // A quick error is no help, and neither is less traffic.
        let serves_as_many =
            fall > -HARMLESS_ERROR_SHARE && after.successes * NOISE >= before.successes;
        if was_slow && serves_as_many && self.is_faster(after) {
            return Effect::Better;
        }
        // The errors would also fall this much if one slow droplet caused all of them.
        if before.is_failing() && fall * CLEARLY_MORE >= unusual_share * self.share() {
            return Effect::Unclear;
        }
        Effect::None
    }

    /// Returns the share of the requests that the new droplets get.
    fn share(&self) -> f64 {
        self.growth() / (1.0 + self.growth())
    }

    fn is_faster(&self, after: &TrafficStep) -> bool {
        let times_ms = self.before.p95_ms().zip(after.p95_ms());
        times_ms.is_some_and(|(before_ms, after_ms)| has_fallen(before_ms, after_ms, self.share()))
    }
}

/// Returns the index of the first of the later steps during all of which a record's droplets have
/// served. It is beyond their end if that step is still to come.
fn first_step_with(
    record: &ScalingRecord,
    serving_before: f64,
    later: &[TrafficStep],
    timeline: &Timeline<'_>,
) -> Option<usize> {
    let members = &timeline.evidence.observation.members;
    let is_of_record = |member: &&Member| {
        let own = member.scaling_record(timeline.evidence.spec);
        own.is_some_and(|own| own.at == record.at && own.droplets == record.droplets)
    };
    let mut clones: Vec<&Member> = members.iter().filter(is_of_record).collect();
    clones.retain(|clone| !timeline.evidence.observation.needs_substitute(clone));
    if clones.iter().any(|clone| clone.is_pending()) {
        return Some(later.len());
    }

    // The droplets may have joined during the first step that counts them.
    let has_more = |step: &TrafficStep| step.serving.is_some_and(|it| it > serving_before + 0.01);
    let by_count = later.iter().position(has_more).map(|index| index + 1);
    let Some(shows_at) = clones.iter().map(|clone| timeline.effect_shows_at(clone)).max() else {
        // The droplets are gone. Whatever began to serve after the next scaling is not one of them.
        let next = timeline.evidence.past.records.iter().find(|other| other.at > record.at);
        let end = next.map_or(Timestamp::MAX, |next| next.at + timeline.step_length());
        return by_count.filter(|index| later[index - 1].at <= end);
    };

    // Droplets that fail and return make the count meaningless, so the time bounds it.
    let earliest = later.partition_point(|step| step.at < shows_at);
    Some(by_count.unwrap_or(usize::MAX).clamp(earliest, earliest + 2))
}
