//! Incidents: problems that are close in time, told in the order in which they happened. A recording cannot prove a cause, so none
//! is claimed.
//!
//! `episode` finds the single problems, this file groups them, `response` finds what dropscale did meanwhile, and `phrase`,
//! `headline` and `steps` put that into words.

mod episode;
mod headline;
mod phrase;
mod response;
mod steps;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use self::episode::{Ending, Episode, EpisodeKind, find_episodes};
use self::response::{Operations, Response};
use super::entry::{RecordedEvent, time};
use super::{Lane, Playback, RecordedPeriod};
use crate::model::cluster::{DropletId, Metric, Sample, Series};
use crate::model::findings::Level;
use crate::model::policy::Policy;

// Times are counted in steps of the metrics, which are two minutes at DigitalOcean.

/// Problems belong together if at most this many steps lie between them.
const JOIN_STEPS: i64 = 5;
/// The same for one droplet. A problem that lasts longer attracts no others, since a droplet can be off for a week.
const LONG_STEPS: i64 = 15;
/// An anomaly is mentioned if it was found this long before, and a release if it was accepted this long before.
const ANOMALY_STEPS: i64 = 8;
const RELEASE_STEPS: i64 = 30;

/// The share of errors that is worth a mention if `warn_errors` is off.
const USUAL_ERROR_LIMIT: f64 = 5.0;

#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    /// From the first sign to the last response.
    pub period: [Timestamp; 2],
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
        format!("{}. {}", self.title, self.story)
    }

    /// Returns true if a finding of this moment only repeats one of the steps.
    pub fn tells_of(&self, at: Timestamp, droplet: Option<DropletId>) -> bool {
        let (at, id) = (at.as_second(), droplet.map(|id| id.0));
        let mut near = self.changes.range((at - self.tolerance_s, None)..(at + self.tolerance_s + 1, None));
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
    let evidence = Evidence {
        recording,
        playback,
        events: recording.events_without(""),
        lanes: playback.lanes.iter().map(|lane| (lane.droplet.id, lane)).collect(),
        warn_errors: policy.warn_errors,
        step_s: i64::try_from(policy.metrics_step.as_secs()).unwrap_or(0).clamp(1, 86_400),
        now: now.as_second(),
    };
    let (episodes, operations) = (find_episodes(&evidence), Operations::new(&evidence));
    let describe = |group: Group| {
        let response = Response::new(&evidence, &operations, &group);
        describe(&evidence, &group, &response)
    };
    group(&episodes, &evidence).into_iter().map(describe).collect()
}

/// Everything that incidents are derived from.
struct Evidence<'a> {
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

    fn error_limit(&self) -> f64 {
        self.warn_errors.unwrap_or(USUAL_ERROR_LIMIT)
    }

    fn samples(&self, metric: Metric) -> &[Sample] {
        self.playback.traffic.get(&metric).map(Series::samples).unwrap_or_default()
    }

    fn samples_within(&self, metric: Metric, [from, to]: [i64; 2]) -> &[Sample] {
        let all = self.samples(metric);
        let later = &all[all.partition_point(|it| it.at.as_second() < from)..];
        &later[..later.partition_point(|it| it.at.as_second() <= to)]
    }

    fn name(&self, id: u64) -> String {
        self.lanes.get(&id).map_or_else(|| format!("droplet {id}"), |lane| lane.droplet.name.clone())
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

impl<'a> Group<'a> {
    fn errors(&self) -> impl Iterator<Item = (&'a Episode, Sample)> {
        self.episodes.iter().filter_map(|episode| match episode.kind {
            EpisodeKind::Errors { peak, .. } => Some((*episode, peak)),
            _ => None,
        })
    }

    fn worst_errors(&self) -> Option<Sample> {
        self.errors().map(|(_, peak)| peak).max_by(|a, b| a.value.total_cmp(&b.value))
    }

    fn period(&self) -> [i64; 2] {
        [self.first.start, self.end]
    }
}

fn group<'a>(episodes: &'a [Episode], evidence: &Evidence) -> Vec<Group<'a>> {
    let (step_s, long_s) = (evidence.step_s, LONG_STEPS * evidence.step_s);
    let (mut groups, mut last_ends) = (Vec::<Group>::new(), BTreeMap::<u64, i64>::new());
    for problem in episodes.iter().filter(|it| it.is_problem(step_s)) {
        let is_errors = matches!(problem.kind, EpisodeKind::Errors { .. });
        let end = if is_errors { problem.end } else { problem.end.min(problem.start + long_s) };
        let last_end = problem.droplet.and_then(|id| last_ends.insert(id, end));
        let is_again = last_end.is_some_and(|last| problem.start <= last + long_s);
        match groups.last_mut() {
            Some(group) if problem.start <= group.end + evidence.join_s() || is_again => group.end = group.end.max(end),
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

fn describe(evidence: &Evidence, group: &Group, response: &Response) -> Incident {
    let earliest = group.first.start - ANOMALY_STEPS * evidence.step_s;
    let start = group.episodes.iter().map(|it| it.start).find(|at| *at >= earliest).unwrap_or(group.first.start);
    let steps = steps::steps(evidence, group, [start, group.end + evidence.join_s()]);
    let symptoms = || group.episodes.iter().filter(|it| it.symptom().is_some());
    let changes = symptoms().flat_map(|it| [(it.start, it.droplet), (it.end, it.droplet)]);
    let changes = changes.chain(response.deletions()).collect();
    let ends = steps.iter().map(|step| step.at.as_second()).chain(response.deletions().map(|(at, _)| at));
    let ends = ends.chain(symptoms().map(|it| it.end).filter(|at| *at <= group.end + evidence.join_s()));
    let (level, title, story) = headline::headline(evidence, group, response);
    let mut problems =
        group.episodes.iter().filter(|it| it.is_problem(evidence.step_s) && it.start >= group.first.start);
    Incident {
        period: [start, ends.fold(group.end, i64::max)].map(time),
        at: time(group.first.start),
        worst_at: group.worst_errors().map_or(time(group.first.start), |peak| peak.at),
        level,
        title,
        story,
        droplets: response.suspects.iter().copied().map(DropletId).collect(),
        steps,
        is_ongoing: problems.any(|it| it.ending == Ending::Ongoing),
        changes,
        tolerance_s: (evidence.step_s / 8).max(1),
    }
}
