//! A retired base droplet serves nobody, but it runs. Its owner may have chosen `max` by the connections
//! of a database, so the droplet that takes its place can be one too many.
//!
//! Errors that rise as that droplet joins are no proof, because a rush or an unrelated outage looks the
//! same, and so does an older clone that falls sick. So a clone only leaves if autoscaling has just added
//! it, if it is idle, and if the others can serve without it. It may return if requests fail anyway.

use std::borrow::Cow;
use std::time::Duration;

use super::step::{CLEARLY_MORE, TrafficStep, whole_droplets};
use super::trouble::Trouble;
use super::{Evidence, MEMORY, Timeline};
use crate::model::cluster::{DropletId, Member, ScalingReason, ScalingRecord, elapsed};

/// A sample that ends sooner after a removal can still show the errors of the removed droplet.
const STEPS_TO_SHOW_REMOVAL: u32 = 2;

/// How long autoscaling may take back a clone. A clone that has served for longer has found its connections.
const NEW_CLONE_TIME: Duration = Duration::from_mins(20);

/// What the responses say about the droplet beyond `max`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BeyondMaximum {
    MayCauseErrors(DropletId),
    /// It was removed for that, and autoscaling does not add it again yet.
    TakenBack {
        remaining: Duration,
    },
}

impl BeyondMaximum {
    pub(super) fn find(trouble: Option<&Trouble>, timeline: &Timeline<'_>) -> Option<Self> {
        let Evidence { observation, policy, .. } = timeline.evidence;
        if observation.count_running_with_retired_base()? > policy.max
            && trouble.is_some_and(|trouble| may_cause_errors(trouble, timeline))
            && let Some(clone) = find_idle_new_clone(timeline)
        {
            return Some(Self::MayCauseErrors(clone.droplet.id));
        }
        remaining_wait(timeline).map(|remaining| Self::TakenBack { remaining })
    }
}

fn find_idle_new_clone<'a>(timeline: &Timeline<'a>) -> Option<&'a Member> {
    let evidence = timeline.evidence;
    let mut serving = evidence.observation.serving();
    serving.find(|clone| was_just_added(clone, evidence) && timeline.is_idle(clone, |_| true))
}

/// Returns true for a new clone that no person and no release has asked for.
fn was_just_added(clone: &Member, evidence: Evidence<'_>) -> bool {
    let Evidence { observation, spec, policy, .. } = evidence;
    let Some(record) = clone.scaling_record(spec) else { return false };
    !matches!(record.scaling_reason(), ScalingReason::Manual | ScalingReason::Release)
        && evidence.age(clone, observation.at) <= policy.paced(NEW_CLONE_TIME)
}

/// Returns true if requests keep failing, and one droplet could be the cause and could be spared.
fn may_cause_errors(trouble: &Trouble, timeline: &Timeline<'_>) -> bool {
    // Errors that have outlasted such a removal have another cause.
    let was_tried = |record: &ScalingRecord| {
        record.scaling_reason() == ScalingReason::HarmfulDroplet && record.at >= trouble.started_at
    };
    if timeline.evidence.past.records.iter().any(was_tried) {
        return false;
    }

    let present = timeline.present_droplets() as f64;
    let fails_with_all =
        |step: &TrafficStep| step.is_failing() && timeline.shows_all(step) && !step.is_in_release;
    if !timeline.steps.last_chunk::<2>().is_some_and(|steps| steps.iter().all(fails_with_all)) {
        return false;
    }

    let Some(newest) = timeline.newest() else { return false };
    let steps = timeline.steps.iter().filter(|step| step.at >= timeline.resized_at);
    let Some(proven_load) = steps.filter_map(TrafficStep::served_load).reduce(f64::max) else {
        return false;
    };

    let is_load_proven = newest.load().is_some_and(|load| load <= proven_load);
    let unusual_share = newest.error_share() - trouble.usual_error_share();
    let is_within_one_share = unusual_share <= CLEARLY_MORE / present;
    // The proof lags behind rising traffic, so the others get a margin.
    let can_be_spared = newest.successes < (present - 1.0) * proven_load * CLEARLY_MORE;
    is_load_proven && is_within_one_share && can_be_spared
}

/// Returns how long the droplet stays away. Any other scaling ends that wait, and so do errors without
/// the droplet, because an unrelated outage may have got it removed.
fn remaining_wait(timeline: &Timeline<'_>) -> Option<Duration> {
    let Evidence { observation, policy, past, .. } = timeline.evidence;
    let removal =
        past.records.last().filter(|it| it.scaling_reason() == ScalingReason::HarmfulDroplet)?;
    let newest = timeline.newest()?;

    let is_removal_shown =
        elapsed(removal.at, newest.at) >= timeline.step_length() * STEPS_TO_SHOW_REMOVAL;
    if is_removal_shown && newest.is_failing() {
        return None;
    }
    policy.paced(MEMORY).checked_sub(elapsed(removal.at, observation.at))
}

/// Returns the scaling records with counts that leave out a retired base droplet, as the samples do. No tag
/// says when it was retired, but a record from before that counts no more droplets than served at its time.
pub(super) fn records_without_it(evidence: Evidence<'_>) -> Cow<'_, [ScalingRecord]> {
    let Evidence { observation, past, .. } = evidence;
    if observation.retired_base().is_none() {
        return Cow::Borrowed(past.records);
    }

    let mut records = past.records.to_vec();
    for record in &mut records {
        let earlier = observation.history.partition_point(|sample| sample.at <= record.at);
        let serving = observation.history[..earlier].last().map_or(0.0, |sample| sample.serving);
        if record.from as f64 > whole_droplets(serving) {
            record.from = record.from.saturating_sub(1);
            record.to = record.to.saturating_sub(1);
        }
    }
    Cow::Owned(records)
}
