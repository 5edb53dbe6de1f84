//! The steps of an incident, a few words each.

use std::collections::BTreeMap;

use super::episode::{Ending, Episode, EpisodeKind};
use super::phrase::{self, percent};
use super::{Evidence, Group, IncidentStep};
use crate::control::recording::entry::{LaneState, ReleaseResult, time};
use crate::model::cluster::{DropletId, Metric};
use crate::model::findings::Level;
use crate::util::sort::Sort;
use crate::util::text::clean;

/// Returns the steps within a period, the earliest first.
pub fn steps(evidence: &Evidence, group: &Group, [from, to]: [i64; 2]) -> Vec<IncidentStep> {
    // A failed operation has an event that says more.
    let own: Vec<&Episode> = group
        .episodes
        .iter()
        .copied()
        .filter(|it| !matches!(it.kind, EpisodeKind::FailedOperation(_)))
        .collect();
    let mut all: Vec<IncidentStep> =
        own.iter().flat_map(|episode| of_cluster(evidence, episode)).collect();
    for episodes in
        own.chunk_by(|a, b| a.start == b.start).flat_map(|all| phrase::by_kind(all.iter().copied()))
    {
        let level = match &episodes[0].kind {
            EpisodeKind::Release(_) => Level::Info,
            _ if episodes[0].is_problem(evidence.step_s) && !episodes[0].is_limit() => Level::Error,
            _ => Level::Warning,
        };
        let what = phrase::what_happened(evidence, &episodes);
        all.extend(what.map(|what| step(episodes[0].start, level, &episodes, &what.sentence())));
    }
    let mut recoveries = BTreeMap::<i64, Vec<&Episode>>::new();
    for (at, episode) in own.iter().filter_map(|it| Some((recovered_at(evidence, it)?, *it))) {
        recoveries.entry(at).or_default().push(episode);
    }
    for (at, episodes) in recoveries {
        let (who, count) = phrase::droplets(evidence, &episodes);
        let text =
            who.with(if count > 1 { "were healthy again" } else { "was healthy again" }).sentence();
        all.push(step(at, Level::Done, &episodes, &text));
    }
    all.retain(|step| (from..=to).contains(&step.at.as_second()));
    all.stable_sort_by_key(|step| step.at);
    all
}

fn step(at: i64, level: Level, episodes: &[&Episode], text: &str) -> IncidentStep {
    let first = episodes.first().and_then(|it| it.droplet);
    let droplet = first.filter(|_| episodes.iter().all(|it| it.droplet == first)).map(DropletId);
    IncidentStep { at: time(at), level, droplet, text: clean(text).into_owned() }
}

fn of_cluster(evidence: &Evidence, episode: &Episode) -> Vec<IncidentStep> {
    let end = |level, text: &str| {
        (episode.ending == Ending::Seen).then(|| step(episode.end, level, &[], text))
    };
    let started = if episode.is_start_seen { "started" } else { "were first seen" };
    match &episode.kind {
        EpisodeKind::Harm { metric: Metric::Errors, peak, .. } => {
            let text = format!("Errors {started}, and peaked at {}", percent(peak.value));
            let start = step(episode.start, Level::Error, &[], &text);
            let text = format!("Errors were back below {}", percent(evidence.coverage.error_limit));
            [start].into_iter().chain(end(Level::Done, &text)).collect()
        }
        EpisodeKind::Harm { metric, peak, is_serious: true } => {
            let text =
                format!("Slow responses {started}, and peaked at {}", metric.format(peak.value));
            let start = step(episode.start, Level::Error, &[], &text);
            [start].into_iter().chain(end(Level::Done, "Responses were faster again")).collect()
        }
        EpisodeKind::Release(release) if release.result == ReleaseResult::Rejected => {
            Vec::from_iter(end(Level::Error, &format!("{} was rejected", release.version)))
        }
        _ => Vec::new(),
    }
}

/// Returns when a failed droplet served again. Its failure also ends if it only leaves the load
/// balancer.
fn recovered_at(evidence: &Evidence, episode: &Episode) -> Option<i64> {
    if !episode.is_failed_droplet() {
        return None;
    }
    let id = episode.droplet?;
    let refreshes =
        evidence.recording.refreshes.range(episode.end..=episode.end + evidence.join_s());
    let mut checked = refreshes.filter(|(_, refresh)| !refresh.unchecked.contains(&id));
    let (at, _) = checked.find(|(_, it)| {
        it.droplets.get(&LaneState::Serving).is_some_and(|ids| ids.contains(&id))
    })?;
    Some(*at)
}
