//! Notices droplets that seem to wait for something. Full workers serve fewer requests than arrive,
//! but each response takes as much CPU as ever. Behind a stalled database, it takes less.

use super::step::TrafficStep;
use super::trouble::Trouble;
use super::{Evidence, Timeline};
use crate::model::cluster::{Member, last, quantile};
use crate::model::policy::evidence::diagnosis::processor_share;

/// The share of its earlier CPU usage below which a response suggests a stall.
const FALLEN_WORK: f64 = 0.86;

/// How many samples are compared, from before the trouble and from now.
const STEPS_BEFORE: usize = 5;
const STEPS_NOW: usize = 2;

/// The processor usage of all droplets together, where 1 is one full droplet.
#[derive(Clone, Copy)]
struct ProcessorUse {
    total: f64,
    per_success: f64,
}

pub(super) fn has_work_fallen(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    let now = last(timeline.steps_of(trouble), STEPS_NOW);
    if !timeline.is_going_on(trouble) || now.len() < STEPS_NOW {
        return false;
    }
    let steps_before = last(&timeline.steps[..trouble.first], STEPS_BEFORE);
    let works_before = steps_before.iter().filter_map(|step| work_for_requests(step, timeline));
    let Some(before) = works_before.min_by(|a, b| a.per_success.total_cmp(&b.per_success)) else {
        return false;
    };

    // A removal, a canary, or a droplet that fails its check is the likelier cause.
    let with_last_good = &timeline.steps[trouble.first - 1..=trouble.last];
    if trouble.removal.is_some() || !with_last_good.iter().map(|step| step.serving).is_sorted() {
        return false;
    }
    now.iter().all(|step| {
        let has_fallen = work(step, timeline).is_some_and(|work| {
            work.total < before.total && work.per_success < before.per_success * FALLEN_WORK
        });
        step.symptom.is_some() && !step.is_in_release && has_fallen
    })
}

/// Estimates CPU use from the median droplet, so the end of a backup does not look like a stall.
fn work_for_requests(step: &TrafficStep, timeline: &Timeline<'_>) -> Option<ProcessorUse> {
    let Evidence { observation, policy, past, .. } = timeline.evidence;
    let all = work(step, timeline)?;
    let metric = *policy.processor_metrics().first()?;
    let value_of = |member: &Member| past.series(member.droplet.id, metric)?.at(step.at);
    let Some(median) = quantile(observation.members.iter().filter_map(value_of), 50) else {
        return Some(all);
    };
    let total = all.total.min(processor_share(metric, median) * step.serving?);
    Some(ProcessorUse { total, per_success: total / step.successes })
}

fn work(step: &TrafficStep, timeline: &Timeline<'_>) -> Option<ProcessorUse> {
    let metric = *timeline.evidence.policy.processor_metrics().first()?;
    let history = &timeline.evidence.observation.history;
    let sample = history.iter().rfind(|it| it.at == step.at && it.values.contains_key(&metric))?;
    let total = processor_share(metric, sample.values.get(&metric)?.value) * sample.serving;
    (step.successes > 0.0).then(|| ProcessorUse { total, per_success: total / step.successes })
}
