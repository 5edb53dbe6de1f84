//! The steps of an incident, a few words each. A step is left out if the event of the process that
//! acted says more. `retold` finds the events that a step replaces.

use std::collections::BTreeMap;

use super::episode::{Ending, Episode, EpisodeKind};
use super::phrase::{self, percent};
use super::{Group, IncidentStep, RecordedFacts};
use crate::control::recording::entry::{LaneState, ReleaseResult, time};
use crate::control::worker::{EventSource, Topic};
use crate::model::cluster::{DropletId, Metric};
use crate::model::findings::Level;
use crate::util::text::clean;

/// Returns the steps within a period, the earliest first.
pub fn steps(facts: &RecordedFacts, group: &Group, [from, to]: [i64; 2]) -> Vec<IncidentStep> {
    // A failed operation has an event that says more.
    let mut episodes = group.episodes.clone();
    episodes.retain(|episode| !matches!(episode.kind, EpisodeKind::FailedOperation(_)));

    let mut steps = Vec::new();
    for episode in &episodes {
        steps.extend(start_of_harm(episode));
        steps.extend(end_of_harm_or_release(facts, episode));
    }
    for simultaneous in episodes.chunk_by(|left, right| left.start == right.start) {
        for same_kind in phrase::by_kind(simultaneous.iter().copied()) {
            steps.extend(common_start(facts, &same_kind));
        }
    }
    steps.extend(recoveries(facts, &episodes));

    steps.retain(|step| (from..=to).contains(&step.at.as_second()));
    steps.sort_by_key(|step| step.at);
    steps
}

fn step(at: i64, level: Level, episodes: &[&Episode], text: &str) -> IncidentStep {
    IncidentStep {
        at: time(at),
        level,
        droplet: only_droplet(episodes),
        text: clean(text).into_owned(),
    }
}

fn only_droplet(episodes: &[&Episode]) -> Option<DropletId> {
    let id = episodes.first()?.droplet?;
    episodes.iter().all(|episode| episode.droplet == Some(id)).then_some(DropletId(id))
}

fn start_of_harm(episode: &Episode) -> Option<IncidentStep> {
    let started = if episode.is_start_seen { "started" } else { "were first seen" };
    let text = match &episode.kind {
        EpisodeKind::Harm { metric: Metric::Errors, peak, .. } => {
            format!("Errors {started}, and peaked at {}", percent(peak.value))
        }
        EpisodeKind::Harm { metric, peak, is_serious: true, .. } => {
            format!("Slow responses {started}, and peaked at {}", metric.format(peak.value))
        }
        _ => return None,
    };
    Some(step(episode.start, Level::Error, &[], &text))
}

fn end_of_harm_or_release(facts: &RecordedFacts, episode: &Episode) -> Option<IncidentStep> {
    if episode.ending != Ending::Seen {
        return None;
    }

    let (level, text) = match &episode.kind {
        EpisodeKind::Harm { metric: Metric::Errors, .. } => {
            let limit = percent(facts.coverage.error_limit);
            (Level::Done, format!("Errors were back below {limit}"))
        }
        EpisodeKind::Harm { is_serious: true, .. } => {
            (Level::Done, "Responses were faster again".to_owned())
        }
        EpisodeKind::Release(release) if release.result == ReleaseResult::Rejected => {
            if is_reported(
                facts,
                Topic::ReleaseFailure,
                [episode.start, episode.end + facts.step_s],
            ) {
                return None;
            }
            (Level::Error, format!("{} was rejected", release.version))
        }
        _ => return None,
    };
    Some(step(episode.end, level, &[], &text))
}

/// Returns true if a process has reported its own step of a release within a period.
fn is_reported(facts: &RecordedFacts, topic: Topic, [from, to]: [i64; 2]) -> bool {
    facts.events.iter().any(|event| {
        let is_of_actor = event.source != Some(EventSource::Observer);
        event.topic == Some(topic) && is_of_actor && (from..=to).contains(&event.at)
    })
}

/// Returns one step for episodes of one kind that started together.
fn common_start(facts: &RecordedFacts, episodes: &[&Episode]) -> Option<IncidentStep> {
    let first = episodes.first()?;
    let what = phrase::what_happened(facts, episodes)?;
    let level = if matches!(first.kind, EpisodeKind::Release(_)) {
        if is_reported(facts, Topic::ReleaseStart, facts.time_to_report(first.start)) {
            return None;
        }
        Level::Info
    } else if first.is_problem(facts.step_s) && !first.is_limit() {
        Level::Error
    } else {
        Level::Warning
    };
    Some(step(first.start, level, episodes, &what.sentence()))
}

fn recoveries(facts: &RecordedFacts, episodes: &[&Episode]) -> Vec<IncidentStep> {
    let mut by_time = BTreeMap::<i64, Vec<&Episode>>::new();
    for episode in episodes {
        if let Some(at) = recovered_at(facts, episode) {
            by_time.entry(at).or_default().push(episode);
        }
    }

    let mut steps = Vec::new();
    for (at, recovered) in by_time {
        let (who, count) = phrase::droplets(facts, &recovered);
        let what = if count > 1 { "were healthy again" } else { "was healthy again" };
        steps.push(step(at, Level::Done, &recovered, &who.with(what).sentence()));
    }
    steps
}

/// Returns when a failed droplet served again. Its failure also ends if it only leaves the load
/// balancer.
pub fn recovered_at(facts: &RecordedFacts, episode: &Episode) -> Option<i64> {
    if !episode.is_failed_droplet() {
        return None;
    }
    let id = episode.droplet?;

    let soon_after = episode.end..=episode.end + facts.join_s();
    for (&at, refresh) in facts.recording.refreshes.range(soon_after) {
        let serves = refresh.droplets.get(&LaneState::Serving).is_some_and(|ids| ids.contains(&id));
        if serves && !refresh.unchecked.contains(&id) {
            return Some(at);
        }
    }
    None
}
