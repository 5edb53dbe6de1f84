//! Signs that the droplets share a bottleneck, such as a database. More of them then serve no more
//! requests, or even fail some, because each opens connections. A harmful trial is taken back.

use super::effect::{Addition, Effect};
use super::step::{CLEARLY_MORE, NOISE, TrafficStep};
use super::trial::is_trial;
use super::trouble::{HARMLESS_ERROR_SHARE, Trouble};
use super::{HOUR, MEMORY, Timeline, person};
use crate::model::cluster::{ScalingReason, ScalingRecord, elapsed, last};
use crate::model::policy::rule::target::round_up;

/// As many requests succeed as with fewer droplets, and the rest still fails.
#[derive(Debug, Clone, Copy)]
pub struct Plateau {
    pub successes_per_second: f64,
    pub fewer_droplets: usize,
    pub droplets: usize,
}

impl Plateau {
    pub(super) fn find(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<Self> {
        let newest = timeline.newest().filter(|step| step.is_failing())?;
        // If everything times out, nothing succeeds with any number that is still too few.
        if newest.served_share() <= HARMLESS_ERROR_SHARE {
            return None;
        }
        let droplets = timeline.present_droplets();
        let first = Addition::find_all(trouble, timeline).into_iter().find(|it| {
            it.effect() == Effect::None
                && it.has_changed_nothing(newest)
                && it.record.from < droplets
                && !it.was_outgrown(timeline)
        })?;
        let fewer_droplets = round_up(first.droplets_before);
        Some(Self { successes_per_second: newest.successes, fewer_droplets, droplets })
    }
}

/// Returns the successes per second of the last plateau. If the site has served more at another
/// time, that was an outage and no limit.
pub(super) fn earlier_plateau(
    highest_good_rate: Option<f64>,
    timeline: &Timeline<'_>,
) -> Option<f64> {
    for trouble in timeline.troubles.iter().rev() {
        if let Some(addition) = Addition::find_all(trouble, timeline).last()
            && addition.before.is_failing()
            && addition.effect() == Effect::None
            && !addition.was_outgrown(timeline)
        {
            let successes = timeline.steps_of(trouble).iter().map(|step| step.successes);
            let most = successes.chain(highest_good_rate).fold(0.0, f64::max);
            if most <= addition.before.successes * NOISE {
                return Some(addition.before.successes);
            }
        }
    }
    None
}

/// Errors have jumped as droplets joined, and are still there.
#[derive(Debug, Clone, Copy)]
pub struct ErrorsAfterScaleUp {
    pub from: usize,
    pub to: usize,
    pub error_share_before: f64,
    pub error_share: f64,
    /// The count to return to, if the droplets were only tried.
    pub undone_at: Option<usize>,
    /// Whether the traffic that needed the droplets has gone, so keeping them only prolongs errors.
    pub has_traffic_fallen: bool,
}

impl ErrorsAfterScaleUp {
    pub(super) fn find(trouble: &Trouble, timeline: &Timeline<'_>) -> Option<Self> {
        let newest = timeline.newest().filter(|step| step.is_failing())?;
        let present = timeline.present_droplets();
        let records = timeline.evidence.past.records.iter().rev();

        for record in records.filter(|record| record.from < record.to.min(present)) {
            let Some([before, after]) = steps_around_joining(record, timeline) else { continue };
            let is_of_trouble = after.at >= timeline.steps[trouble.first].at;
            let is_still_there =
                newest.error_share() >= (after.error_share() - before.error_share()) / 2.0;
            if is_of_trouble
                && is_still_there
                && have_errors_jumped(record, [before, after], trouble, timeline)
            {
                return Some(Self {
                    from: record.from,
                    to: record.to,
                    error_share_before: before.error_share(),
                    error_share: after.error_share(),
                    undone_at: count_without_trials(record, after, timeline),
                    has_traffic_fallen: newest.rate * CLEARLY_MORE < before.rate.min(after.rate),
                });
            }
        }
        None
    }
}

/// Returns a step before the droplets of a record have served, and the first whole one with them.
/// Returns `None` if a person has changed the cluster meanwhile. The count may then only rise when
/// that person puts a droplet back.
fn steps_around_joining<'a>(
    record: &ScalingRecord,
    timeline: &'a Timeline<'_>,
) -> Option<[&'a TrafficStep; 2]> {
    let steps = &timeline.steps;
    let start = steps.partition_point(|step| step.at <= record.at);
    let at_decision = steps[..start].last()?;
    let serving_before = at_decision.serving?;
    let joining = start
        + steps[start..]
            .iter()
            .position(|it| it.serving.is_some_and(|serving| serving > serving_before + 0.01))?;

    // A droplet opens its connections before any step counts it.
    let before = last(&steps[..joining], 2)
        .iter()
        .min_by(|a, b| a.error_share().total_cmp(&b.error_share()))?;
    let after = steps.get(joining + 1)?;
    let earliest = if before.at < at_decision.at { before } else { at_decision };
    if person::is_between([earliest, after], timeline.evidence) {
        return None;
    }
    Some([before, after])
}

/// Returns true if new droplets seem to have caused errors, and an overload does not explain them.
fn have_errors_jumped(
    record: &ScalingRecord,
    [before, after]: [&TrafficStep; 2],
    trouble: &Trouble,
    timeline: &Timeline<'_>,
) -> bool {
    let newly_failing = 1.0 - after.served_share() / before.served_share();
    let has_jumped = after.is_failing() && newly_failing > HARMLESS_ERROR_SHARE;
    let is_busier = after.load() > before.load().map(|load| load * NOISE);
    if !has_jumped || is_busier || after.is_in_release || timeline.newly_failing().next().is_some()
    {
        return false;
    }

    let is_quick = !trouble.is_slow(after, timeline.target_ms());
    let new_share = 1.0 - record.from as f64 / record.to as f64;
    let is_within_share = newly_failing <= new_share * CLEARLY_MORE;

    // Clones that hang fail their whole share, so fewer requests succeed than without them. The traffic
    // varies from sample to sample, so half of that loss is enough.
    let is_whole_share = is_within_share && newly_failing * CLEARLY_MORE >= new_share;
    if is_whole_share && after.successes < before.successes * (1.0 - new_share / 2.0) {
        return true;
    }
    if before.is_failing() {
        let has_lost_successes = after.successes < before.successes * (1.0 - HARMLESS_ERROR_SHARE);
        return is_quick && is_within_share && has_lost_successes;
    }
    is_quick || (is_within_share && after.p95_ms() <= before.p95_ms().map(|ms| ms * CLEARLY_MORE))
}

/// Returns the count without the droplets that seem to fail. Only recent trials are undone.
fn count_without_trials(
    record: &ScalingRecord,
    after: &TrafficStep,
    timeline: &Timeline<'_>,
) -> Option<usize> {
    let evidence = timeline.evidence;
    let is_recent_trial = |it: &&ScalingRecord| {
        let was_tried = is_trial(it) || it.scaling_reason() == ScalingReason::TooManyRequests;
        was_tried
            && it.to > it.from
            && elapsed(it.at, evidence.observation.at) < evidence.policy.paced(HOUR)
    };
    // With `max_step`, taking them back needs several removals.
    let records = evidence.past.records.iter().rev().skip_while(|it| is_taken_back(it));
    let first_trial = records.take_while(is_recent_trial).last().filter(|it| it.at <= record.at)?;

    let failing = round_up(record.to as f64 * after.error_share() / NOISE).max(1);
    let count = record.to.saturating_sub(failing).max(first_trial.from);
    (count < timeline.present_droplets()).then_some(count)
}

pub(super) fn is_taken_back(record: &ScalingRecord) -> bool {
    record.scaling_reason() == ScalingReason::AdditionTakenBack
}

/// Returns true if a trial of this trouble was taken back within the last hour. Its errors may have
/// risen by chance, so it must not block growth for longer.
pub(super) fn was_trial_taken_back(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let evidence = timeline.evidence;
    let since = trouble.started_at.max(evidence.observation.at - evidence.policy.paced(HOUR));
    evidence.past.records.iter().any(|record| record.at >= since && is_taken_back(record))
}

/// Returns true after a trial was taken back, unless as many requests fail without it. After an hour,
/// any errors are worth the risk again, but slow responses are not.
pub(super) fn forbids_trial(timeline: &Timeline<'_>) -> bool {
    let policy = timeline.evidence.policy;
    let Some(record) = timeline.evidence.past.records.iter().rfind(|it| is_taken_back(it)) else {
        return false;
    };
    let Some(harmed) = timeline.steps.iter().rfind(|step| step.at <= record.at) else {
        return false;
    };
    let Some(newest) = timeline.newest() else { return false };

    let age = elapsed(record.at, newest.at);
    let has_grown_since =
        timeline.evidence.past.records.iter().any(|it| it.at > record.at && it.to > record.to);
    if age >= policy.paced(MEMORY) || has_grown_since || timeline.present_droplets() < record.to {
        return false;
    }
    if !newest.is_failing() || age < timeline.step_length() * 2 {
        return true;
    }
    age < policy.paced(HOUR) && newest.error_share() + HARMLESS_ERROR_SHARE < harmed.error_share()
}
