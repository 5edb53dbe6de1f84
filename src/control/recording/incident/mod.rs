//! Incidents: problems that are close in time, told in the order in which they happened. A
//! recording cannot prove a cause, so none is claimed.
//!
//! `episode` and `harm` find the single problems, and this file groups them. `response` and `rise`
//! find what changed meanwhile, and `coverage` what was not measured. `phrase`, `title`, `headline`
//! and `steps` put that into words, and `calm` describes a recording without incidents.

mod calm;
mod coverage;
mod episode;
mod harm;
mod headline;
mod phrase;
mod response;
mod rise;
mod steps;
mod title;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

pub(crate) use self::calm::describe_calm;
use self::coverage::Coverage;
use self::episode::{Ending, Episode, EpisodeKind, find_episodes};
use self::headline::Story;
use self::response::{Operations, Response};
use self::title::Title;
use super::entry::{RecordedEvent, RecordedRelease, ReleaseResult, time};
use super::{Lane, Playback, RecordedPeriod};
use crate::model::cluster::{DropletId, Metric, Sample};
use crate::model::findings::Level;
use crate::model::policy::Policy;
use crate::util::sort::Sort;

/// What came this long before an incident can be a part of its story, and has to be read.
pub(crate) const STORY_BEFORE_S: i64 = 2 * 3600;

// Times are counted in steps of the metrics, which are two minutes at DigitalOcean.

/// Problems belong together if at most this many steps lie between them.
const JOIN_STEPS: i64 = 5;
/// The same for one droplet. A problem that lasts longer attracts no others, since a droplet can be
/// off for a week.
const LONG_STEPS: i64 = 15;
/// An anomaly is mentioned if it was found this long before, and a release if it was accepted this
/// long before.
const ANOMALY_STEPS: i64 = 8;
const RELEASE_STEPS: i64 = 30;

#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    /// From the first sign to the last response.
    pub period: [Timestamp; 2],
    /// The time that the headline is about. A long problem outlasts `period`.
    pub examined: [Timestamp; 2],
    /// When the first problem started.
    pub at: Timestamp,
    /// The moment that shows it best.
    pub worst_at: Timestamp,
    /// An error if users were affected, and otherwise a warning.
    pub level: Level,
    /// What users suffered and for how long, or else what failed.
    pub title: String,
    /// The other sentences of the headline.
    pub story: String,
    /// The droplets that stood out, the most important first.
    pub droplets: Vec<DropletId>,
    /// What happened, the earliest first.
    pub steps: Vec<IncidentStep>,
    pub is_ongoing: bool,
    /// The moments at which a symptom came or went, each with its droplet.
    changes: BTreeSet<(i64, Option<u64>)>,
    tolerance_s: i64,
    /// The highest share of errors that the title names.
    error_percent: Option<f64>,
}

#[derive(Debug, Clone, PartialEq)]
pub struct IncidentStep {
    pub at: Timestamp,
    pub level: Level,
    pub droplet: Option<DropletId>,
    pub text: String,
}

impl Incident {
    /// Returns the title and the story. They quote no log line, since those can contain secrets.
    pub fn headline(&self) -> String {
        format!("{}. {}", self.title, self.story).trim_end().to_owned()
    }

    /// Returns true if a finding of this moment only repeats one of the steps.
    pub fn tells_of(&self, at: Timestamp, droplet: Option<DropletId>) -> bool {
        let (at, id) = (at.as_second(), droplet.map(|id| id.0));
        let mut near =
            self.changes.range((at - self.tolerance_s, None)..(at + self.tolerance_s + 1, None));
        near.any(|(_, other)| id.is_none() || id == *other)
    }
}

/// Returns the incidents of a recording, the oldest first.
pub fn find_incidents(
    recording: &RecordedPeriod,
    playback: &Playback,
    policy: &Policy,
    now: Timestamp,
) -> Vec<Incident> {
    let coverage = Coverage::new(playback, policy, now.as_second());
    let evidence = Evidence {
        coverage,
        recording,
        playback,
        events: recording.events_without(""),
        lanes: playback.lanes.iter().map(|lane| (lane.droplet.id, lane)).collect(),
        warn_errors: policy.warn_errors,
        step_s: coverage.step_s,
        now: now.as_second(),
    };
    let episodes = find_episodes(&evidence);
    let operations = Operations::new(&evidence);
    let mut incidents = Vec::new();
    for group in &group(&episodes, &evidence) {
        let title = Title::new(&evidence, group);
        let response = Response::new(&evidence, &operations, group, title.period);
        incidents.push(describe(&Story {
            evidence: &evidence,
            episodes: &episodes,
            group,
            title: &title,
            response: &response,
        }));
    }
    incidents
}

/// Returns the headline for the end of alerts that were open since a moment. They can span several
/// incidents, and a harmless one must not speak for the worst.
pub fn closing_headline(incidents: &[Incident], since: Timestamp) -> Option<String> {
    let errors = |it: &Incident| it.error_percent.unwrap_or_default();
    let spanned = incidents.iter().filter(|it| it.period[1].max(it.examined[1]) >= since);
    let worst =
        spanned.max_by(|a, b| a.level.cmp(&b.level).then(errors(a).total_cmp(&errors(b))))?;
    if worst.is_ongoing || incidents.last()?.is_ongoing {
        return None;
    }
    Some(worst.headline())
}

fn median(samples: &[Sample]) -> Option<f64> {
    let mut values: Vec<f64> = samples.iter().map(|it| it.value).collect();
    values.stable_sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Everything that incidents are derived from.
struct Evidence<'a> {
    coverage: Coverage<'a>,
    recording: &'a RecordedPeriod,
    playback: &'a Playback,
    /// Those of all processes, the oldest first.
    events: Vec<RecordedEvent>,
    lanes: BTreeMap<u64, &'a Lane>,
    warn_errors: Option<f64>,
    step_s: i64,
    now: i64,
}

impl Evidence<'_> {
    fn join_s(&self) -> i64 {
        JOIN_STEPS * self.step_s
    }

    fn name(&self, id: u64) -> String {
        self.lanes
            .get(&id)
            .map_or_else(|| format!("droplet {id}"), |lane| lane.droplet.name.clone())
    }
}

/// The episodes of one incident.
struct Group<'a> {
    /// The problem that came first.
    first: &'a Episode,
    /// All of them, the earliest first.
    episodes: Vec<&'a Episode>,
    /// The end of the last problem, unless that lasted very long.
    end: i64,
}

impl Group<'_> {
    fn rejected_releases(&self) -> impl Iterator<Item = &RecordedRelease> {
        self.episodes.iter().filter_map(|episode| match &episode.kind {
            EpisodeKind::Release(release) if release.result == ReleaseResult::Rejected => {
                Some(release)
            }
            _ => None,
        })
    }
}

fn group<'a>(episodes: &'a [Episode], evidence: &Evidence) -> Vec<Group<'a>> {
    let (step_s, long_s) = (evidence.step_s, LONG_STEPS * evidence.step_s);
    let (mut groups, mut last_ends) = (Vec::<Group>::new(), BTreeMap::<u64, i64>::new());
    for problem in episodes.iter().filter(|it| it.is_problem(step_s)) {
        let is_errors = problem.peak(Metric::Errors).is_some();
        let end = if is_errors { problem.end } else { problem.end.min(problem.start + long_s) };
        let last_end = problem.droplet.and_then(|id| last_ends.insert(id, end));
        let is_again = last_end.is_some_and(|last| problem.start <= last + long_s);
        match groups.last_mut() {
            Some(group) if problem.start <= group.end + evidence.join_s() || is_again => {
                group.end = group.end.max(end)
            }
            _ => groups.push(Group { first: problem, episodes: Vec::new(), end }),
        }
    }
    // One pass over the episodes, which keeps those that a later incident may still mention.
    let (mut later, mut near) = (episodes, Vec::<&Episode>::new());
    for group in &mut groups {
        let (started, rest) = later.split_at(later.partition_point(|it| it.start <= group.end));
        near.extend(started);
        near.retain(|it| it.end + relevance_steps(it) * step_s >= group.first.start);
        (later, group.episodes) = (rest, near.clone());
    }
    groups
}

/// Returns for how long after its end an episode is mentioned with an incident.
fn relevance_steps(episode: &Episode) -> i64 {
    match episode.kind {
        _ if episode.is_problem(0) => 0,
        EpisodeKind::Release(_) => RELEASE_STEPS,
        EpisodeKind::Symptom(_) if episode.start == episode.end => ANOMALY_STEPS,
        _ => 0,
    }
}

fn describe(story: &Story) -> Incident {
    let Story { evidence, group, title, response, .. } = *story;
    let earliest = group.first.start - ANOMALY_STEPS * evidence.step_s;
    let start = group
        .episodes
        .iter()
        .map(|it| it.start)
        .find(|at| *at >= earliest)
        .unwrap_or(group.first.start);
    let steps = steps::steps(evidence, group, [start, group.end + evidence.join_s()]);
    let symptoms = || group.episodes.iter().filter(|it| it.symptom().is_some());
    let changes = symptoms().flat_map(|it| [(it.start, it.droplet), (it.end, it.droplet)]);
    let changes = changes.chain(response.deletions()).collect();
    let ends =
        steps.iter().map(|step| step.at.as_second()).chain(response.deletions().map(|(at, _)| at));
    let ends =
        ends.chain(symptoms().map(|it| it.end).filter(|at| *at <= group.end + evidence.join_s()));
    let mut problems = group
        .episodes
        .iter()
        .filter(|it| it.is_problem(evidence.step_s) && it.start >= group.first.start);
    Incident {
        period: [start, ends.fold(group.end, i64::max)].map(time),
        at: time(group.first.start),
        examined: title.period.map(time),
        worst_at: title.harm.map_or(time(group.first.start), |(_, peak)| peak.at),
        level: if title.harm.is_some() { Level::Error } else { Level::Warning },
        title: title.text.clone(),
        story: story.tell(),
        error_percent: title
            .harm
            .filter(|(metric, _)| *metric == Metric::Errors)
            .map(|(_, peak)| peak.value),
        droplets: response.suspects.iter().copied().map(DropletId).collect(),
        steps,
        is_ongoing: problems.any(|it| it.ending == Ending::Ongoing),
        changes,
        tolerance_s: (evidence.step_s / 8).max(1),
    }
}
