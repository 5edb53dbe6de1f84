//! Turns a recording into episodes: single things that were wrong or unusual, each with its start and its end.

use std::collections::{BTreeMap, BTreeSet};

use super::Evidence;
use crate::control::recording::entry::{LaneState, RecordedRefresh, RecordedRelease, ReleaseResult};
use crate::control::recording::symptom::{Sighting, Symptom};
use crate::control::scaling::OperationKind;
use crate::model::cluster::{Metric, Sample};
use crate::model::findings::Level;
use crate::util::sort::Sort;

/// As for the warning, errors only count by themselves if they last for this many samples, and are more than a few.
const LASTING_SAMPLES: usize = 3;
const FEW_ERRORS: f64 = 10.0;

/// Samples that are more steps apart have a gap between them.
const MAX_STEPS_APART: i64 = 3;

#[derive(Debug, Clone, PartialEq)]
pub struct Episode {
    pub start: i64,
    pub end: i64,
    pub ending: Ending,
    pub droplet: Option<u64>,
    pub kind: EpisodeKind,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Ending {
    Seen,
    /// The recording stops before it does.
    Unknown,
    Ongoing,
}

#[derive(Debug, Clone, PartialEq)]
pub enum EpisodeKind {
    Errors { peak: Sample, is_lasting: bool },
    Symptom(Symptom),
    Release(RecordedRelease),
    FailedOperation(&'static OperationKind),
}

impl Episode {
    pub fn symptom(&self) -> Option<&Symptom> {
        if let EpisodeKind::Symptom(symptom) = &self.kind { Some(symptom) } else { None }
    }

    pub fn is_failed_droplet(&self) -> bool {
        matches!(self.symptom(), Some(Symptom::Unhealthy | Symptom::Off))
    }

    pub fn is_limit(&self) -> bool {
        matches!(self.symptom(), Some(Symptom::AtMaximum { .. } | Symptom::AtSpendingLimit))
    }

    /// Returns true if it is an incident by itself. The others are only mentioned with one.
    pub fn is_problem(&self, step_s: i64) -> bool {
        match &self.kind {
            EpisodeKind::Errors { is_lasting, .. } => *is_lasting,
            EpisodeKind::Release(release) => release.result == ReleaseResult::Rejected,
            EpisodeKind::FailedOperation(_) | EpisodeKind::Symptom(Symptom::OutOfMemory) => true,
            EpisodeKind::Symptom(_) if self.is_limit() => self.end - self.start >= MAX_STEPS_APART * step_s,
            EpisodeKind::Symptom(_) => self.is_failed_droplet(),
        }
    }
}

/// Returns all episodes, the earliest first.
pub fn find_episodes(evidence: &Evidence) -> Vec<Episode> {
    let mut all = symptoms(evidence);
    let warnings: Vec<&Episode> = all.iter().filter(|it| it.symptom() == Some(&Symptom::ErrorWarning)).collect();
    let errors = errors(evidence, &warnings);
    all.extend(errors);
    all.extend(evidence.events.iter().filter_map(|event| {
        let failed = event.ended.as_ref().filter(|_| event.level == Level::Error);
        let failed = failed.and_then(|(key, _)| OperationKind::find_any(key)).map(EpisodeKind::FailedOperation);
        let kind = failed.or_else(|| event.symptom.clone().map(EpisodeKind::Symptom))?;
        Some(Episode { start: event.at, end: event.at, ending: Ending::Seen, droplet: event.droplet, kind })
    }));
    all.extend(evidence.recording.releases.values().map(|release| Episode {
        start: release.at,
        end: release.decided_at.unwrap_or(release.at).max(release.at),
        ending: Ending::Seen,
        droplet: None,
        kind: EpisodeKind::Release(release.clone()),
    }));
    all.retain(|episode| episode.symptom() != Some(&Symptom::Unknown));
    all.stable_sort_by_key(|episode| episode.start);
    all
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

fn symptoms(evidence: &Evidence) -> Vec<Episode> {
    let (refreshes, mut all) = (&evidence.recording.refreshes, Vec::<Episode>::new());
    let mut latest = BTreeMap::<Sighting, usize>::new();
    for (refresh, next) in refreshes.values().zip(refreshes.keys().skip(1).map(Some).chain([None])) {
        let (end, ending) = match next {
            Some(next) if *next <= refresh.until => (*next, Ending::Seen),
            None if evidence.now <= refresh.until => (evidence.now.max(refresh.at), Ending::Ongoing),
            _ => (refresh.at, Ending::Unknown),
        };
        for sighting in sightings(refresh) {
            // Two processes notice a change at different times, and neither can see one within a step.
            let same = latest.get(&sighting).map(|index| &mut all[*index]);
            if let Some(episode) = same.filter(|it| refresh.at - it.end < evidence.step_s) {
                (episode.end, episode.ending) = (end, ending);
            } else {
                let (droplet, kind) = (sighting.droplet, EpisodeKind::Symptom(sighting.symptom.clone()));
                latest.insert(sighting, all.len());
                all.push(Episode { start: refresh.at, end, ending, droplet, kind });
            }
        }
    }
    all
}

fn errors(evidence: &Evidence, warnings: &[&Episode]) -> Vec<Episode> {
    let (samples, step_s) = (evidence.samples(Metric::Errors), evidence.step_s);
    let is_high = |sample: &Sample| sample.value > evidence.error_limit();
    let is_next = |a: &Sample, b: &Sample| b.at.as_second() - a.at.as_second() <= MAX_STEPS_APART * step_s;
    let count = |sample: &Sample| {
        let requests = evidence.playback.traffic.get(&Metric::Requests)?.at(sample.at)?;
        Some(requests * step_s as f64 * sample.value / 100.0)
    };
    let (mut all, mut rest) = (Vec::new(), samples);
    for run in samples.chunk_by(|a, b| is_high(a) == is_high(b) && is_next(a, b)) {
        rest = &rest[run.len()..];
        let Some(peak) = run.iter().filter(|it| is_high(it)).max_by(|a, b| a.value.total_cmp(&b.value)) else {
            continue;
        };
        let (start, last) = (run[0].at.as_second(), &run[run.len() - 1]);
        let ending = match rest.first() {
            Some(next) if is_next(last, next) => Ending::Seen,
            None if evidence.now - last.at.as_second() <= evidence.join_s() => Ending::Ongoing,
            _ => Ending::Unknown,
        };
        let end = rest
            .first()
            .filter(|_| ending == Ending::Seen)
            .map_or(last.at.as_second() + step_s, |it| it.at.as_second());
        // The warning comes some samples late.
        let warning = warnings.get(warnings.partition_point(|it| it.end < start));
        let was_reported = warning.is_some_and(|it| it.start <= end + evidence.join_s());
        let are_many = evidence.warn_errors.is_some() && run.iter().filter_map(count).sum::<f64>() >= FEW_ERRORS;
        let is_lasting = run.len() >= LASTING_SAMPLES && (was_reported || are_many);
        all.push(Episode { start, end, ending, droplet: None, kind: EpisodeKind::Errors { peak: *peak, is_lasting } });
    }
    all
}
