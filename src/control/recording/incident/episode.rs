//! Turns a recording into episodes: single things that were wrong or unusual, each with its start
//! and its end.

use std::collections::{BTreeMap, BTreeSet};

use super::coverage::LAG_STEPS;
use super::{RecordedFacts, harm};
use crate::control::recording::entry::{
    LaneState, RecordedEvent, RecordedRefresh, RecordedRelease, ReleaseResult,
};
use crate::control::recording::symptom::{Sighting, Symptom};
use crate::control::scaling::Kind;
use crate::model::cluster::{Metric, Sample};
use crate::model::findings::Level;

/// How many metric steps a cluster must spend at its maximum or spending limit to be an incident.
const LIMIT_STEPS: i64 = 3;

#[derive(Debug, Clone, PartialEq)]
pub struct Episode {
    pub start: i64,
    /// Whether the recording shows the start. If not, the episode may have started before `start`.
    pub is_start_seen: bool,
    pub end: i64,
    pub ending: Ending,
    pub droplet: Option<u64>,
    pub kind: EpisodeKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    Seen,
    /// The recording or its measurements stop before the episode ends.
    Unknown,
    Ongoing,
}

#[derive(Debug, Clone, PartialEq)]
pub enum EpisodeKind {
    /// Errors or slow responses.
    Harm {
        metric: Metric,
        peak: Sample,
        is_serious: bool,
        /// The time between its start and its end for which samples are missing.
        unmeasured_s: i64,
    },
    Symptom(Symptom),
    Release(RecordedRelease),
    FailedOperation(Kind),
}

impl Episode {
    pub fn symptom(&self) -> Option<&Symptom> {
        if let EpisodeKind::Symptom(symptom) = &self.kind { Some(symptom) } else { None }
    }

    /// Returns the worst sample, if the episode is about this metric.
    pub fn peak(&self, wanted: Metric) -> Option<Sample> {
        match self.kind {
            EpisodeKind::Harm { metric, peak, .. } if metric == wanted => Some(peak),
            _ => None,
        }
    }

    /// Returns true for errors and slow responses.
    pub fn is_harm(&self) -> bool {
        matches!(self.kind, EpisodeKind::Harm { .. })
    }

    pub fn unmeasured_s(&self) -> i64 {
        if let EpisodeKind::Harm { unmeasured_s, .. } = self.kind { unmeasured_s } else { 0 }
    }

    pub fn is_failed_droplet(&self) -> bool {
        matches!(self.symptom(), Some(Symptom::Unhealthy | Symptom::Off))
    }

    pub fn is_limit(&self) -> bool {
        matches!(self.symptom(), Some(Symptom::AtMaximum { .. } | Symptom::AtSpendingLimit))
    }

    /// Returns true if the episode is an incident by itself, and not only context for one.
    pub fn is_problem(&self, step_s: i64) -> bool {
        match &self.kind {
            EpisodeKind::Harm { is_serious, .. } => *is_serious,
            EpisodeKind::Release(release) => release.result == ReleaseResult::Rejected,
            EpisodeKind::FailedOperation(_) | EpisodeKind::Symptom(Symptom::OutOfMemory) => true,
            EpisodeKind::Symptom(_) if self.is_limit() => {
                self.end - self.start >= LIMIT_STEPS * step_s
            }
            EpisodeKind::Symptom(_) => self.is_failed_droplet(),
        }
    }
}

/// Returns all episodes, the earliest first.
pub fn find_episodes(facts: &RecordedFacts) -> Vec<Episode> {
    let mut all = symptoms(facts);
    let warnings: Vec<&Episode> =
        all.iter().filter(|episode| episode.symptom() == Some(&Symptom::ErrorWarning)).collect();
    let errors = harm::errors(facts, &warnings);
    all.extend(errors);
    all.extend(harm::slowness(facts));
    all.extend(facts.events.iter().filter_map(episode_of_event));
    all.extend(facts.recording.releases.values().map(episode_of_release));

    all.retain(|episode| episode.symptom() != Some(&Symptom::Unknown));
    remove_explained_load(&mut all);
    all.sort_by_key(|episode| episode.start);
    all
}

/// Removes the episodes that call a droplet the busiest, if a runaway program explains its load.
fn remove_explained_load(episodes: &mut Vec<Episode>) {
    let runaways =
        episodes.iter().filter(|it| matches!(it.symptom(), Some(Symptom::Runaway { .. })));
    let explained: BTreeSet<Option<u64>> = runaways.map(|episode| episode.droplet).collect();
    episodes
        .retain(|it| it.symptom() != Some(&Symptom::Busiest) || !explained.contains(&it.droplet));
}

/// Returns an episode for a failed operation or an anomaly.
fn episode_of_event(event: &RecordedEvent) -> Option<Episode> {
    let kind = if event.level == Level::Error
        && let Some((key, _)) = &event.ended
        && let Some(operation) = Kind::from_key(key)
    {
        EpisodeKind::FailedOperation(operation)
    } else {
        EpisodeKind::Symptom(event.symptom.clone()?)
    };

    Some(Episode {
        start: event.at,
        is_start_seen: true,
        end: event.at,
        ending: Ending::Seen,
        droplet: event.droplet,
        kind,
    })
}

fn episode_of_release(release: &RecordedRelease) -> Episode {
    Episode {
        start: release.at,
        is_start_seen: true,
        end: release.decided_at.unwrap_or(release.at).max(release.at),
        ending: Ending::Seen,
        droplet: None,
        kind: EpisodeKind::Release(release.clone()),
    }
}

fn sightings(refresh: &RecordedRefresh) -> BTreeSet<Sighting> {
    let mut all: BTreeSet<Sighting> = refresh.symptoms.iter().flatten().cloned().collect();
    for id in refresh.droplets.get(&LaneState::Failing).into_iter().flatten() {
        // A droplet that is off fails its check, too.
        if !all.contains(&Sighting { droplet: Some(*id), symptom: Symptom::Off }) {
            all.insert(Sighting { droplet: Some(*id), symptom: Symptom::Unhealthy });
        }
    }
    all
}

fn is_off(refresh: &RecordedRefresh, droplet: Option<u64>) -> bool {
    refresh
        .symptoms
        .iter()
        .flatten()
        .any(|sighting| sighting.droplet == droplet && sighting.symptom == Symptom::Off)
}

/// Returns true if a refresh cannot tell whether a symptom is there.
fn is_hidden(refresh: &RecordedRefresh, sighting: &Sighting) -> bool {
    match (&sighting.symptom, sighting.droplet) {
        (Symptom::Unhealthy, Some(id)) => {
            refresh.unchecked.contains(&id) || is_off(refresh, Some(id))
        }
        _ => refresh.symptoms.is_none(),
    }
}

/// Returns true if a refresh shows that a symptom had not started yet.
fn rules_out(refresh: &RecordedRefresh, sighting: &Sighting) -> bool {
    let is_outside =
        |id| refresh.droplets.get(&LaneState::Outside).is_some_and(|ids| ids.contains(&id));
    match sighting.symptom {
        // Disks are read rarely, so one may have been full already.
        Symptom::DiskFull => false,
        Symptom::Unhealthy | Symptom::Off if sighting.droplet.is_some_and(is_outside) => false,
        _ => !is_hidden(refresh, sighting),
    }
}

fn symptoms(facts: &RecordedFacts) -> Vec<Episode> {
    let refreshes: Vec<&RecordedRefresh> = facts.recording.refreshes.values().collect();
    let mut episodes = Vec::<Episode>::new();
    let mut latest_episode = BTreeMap::<Sighting, usize>::new();

    for index in 0..refreshes.len() {
        let moment = Moment::new(&refreshes, index);
        for sighting in sightings(moment.refresh) {
            if moment.repeats_stale_result(&sighting) {
                continue;
            }
            let episode = moment.episode(&sighting, facts.now);

            // A gap of less than a step does not end an episode: two processes notice a change at
            // different times, and neither can see one within a step.
            if let Some(&latest) = latest_episode.get(&sighting)
                && episode.start - episodes[latest].end < facts.step_s
            {
                episodes[latest].end = episode.end;
                episodes[latest].ending = episode.ending;
            } else {
                latest_episode.insert(sighting, episodes.len());
                episodes.push(episode);
            }
        }
    }

    episodes.retain(|episode| !is_left_from_power_off(facts, episode));
    episodes
}

/// A refresh with its neighbours, which tell whether a symptom was seen to start and to end.
struct Moment<'a> {
    previous: Option<&'a RecordedRefresh>,
    refresh: &'a RecordedRefresh,
    next: Option<&'a RecordedRefresh>,
}

impl<'a> Moment<'a> {
    fn new(refreshes: &[&'a RecordedRefresh], index: usize) -> Self {
        Self {
            previous: refreshes[..index].last().copied(),
            refresh: refreshes[index],
            next: refreshes.get(index + 1).copied(),
        }
    }

    /// Returns true if a sighting is only left over from the previous refresh.
    fn repeats_stale_result(&self, sighting: &Sighting) -> bool {
        let Some(previous) = self.previous else { return false };
        is_hidden(self.refresh, sighting)
            && (sightings(previous).contains(sighting) || is_off(previous, sighting.droplet))
    }

    /// Returns the part of an episode that this refresh shows.
    fn episode(&self, sighting: &Sighting, now: i64) -> Episode {
        let start = self.refresh.at;
        let is_start_seen = self
            .previous
            .is_some_and(|previous| start <= previous.until && rules_out(previous, sighting));
        let (end, ending) = self.end(sighting, now);

        Episode {
            start,
            is_start_seen,
            end,
            ending,
            droplet: sighting.droplet,
            kind: EpisodeKind::Symptom(sighting.symptom.clone()),
        }
    }

    /// Returns how long this refresh proves that a symptom lasted, and how the symptom ended.
    fn end(&self, sighting: &Sighting, now: i64) -> (i64, Ending) {
        let refresh = self.refresh;
        if is_hidden(refresh, sighting) {
            return (refresh.at, Ending::Unknown);
        }

        let is_before_gap = self.next.map_or(now, |next| next.at) > refresh.until;
        if is_before_gap {
            return (refresh.at, Ending::Unknown);
        }

        match self.next {
            Some(next) if is_hidden(next, sighting) => (next.at, Ending::Unknown),
            Some(next) => (next.at, Ending::Seen),
            None => (now.max(refresh.at), Ending::Ongoing),
        }
    }
}

/// Returns true for the failed checks that arrive after a droplet is on again.
fn is_left_from_power_off(facts: &RecordedFacts, episode: &Episode) -> bool {
    let before = facts.recording.refreshes.range(..episode.start).next_back();
    episode.symptom() == Some(&Symptom::Unhealthy)
        && episode.ending == Ending::Seen
        && episode.end - episode.start <= LAG_STEPS * facts.step_s
        && before.is_some_and(|(_, refresh)| {
            episode.start <= refresh.until && is_off(refresh, episode.droplet)
        })
}
