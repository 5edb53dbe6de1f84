//! Groups the recorded problems that are close in time into incidents. Each incident has a title,
//! the likely cause that the headline showed at the time, and a timeline of steps. No cause is
//! inferred from the order of the steps.
//!
//! `episode` and `harm` find the individual problems, and this file groups them. `explanation`
//! chooses among the recorded causes, and `coverage` knows what was not measured. `phrase`,
//! `title`, `remarks` and `steps` produce the text, `retold` finds events that only repeat a step,
//! and `calm` describes a recording without incidents.

mod calm;
mod coverage;
mod episode;
mod explanation;
mod harm;
mod phrase;
mod remarks;
mod retold;
mod steps;
mod title;

use std::collections::BTreeMap;

use jiff::Timestamp;

pub(crate) use self::calm::describe_calm;
use self::coverage::Coverage;
use self::episode::{Ending, Episode, EpisodeKind, find_episodes};
use self::explanation::Explanation;
use self::retold::Retold;
use self::title::Title;
use super::entry::{RecordedEvent, RecordedRelease, ReleaseResult, time};
use super::{Lane, Playback, RecordedPeriod};
use crate::control::worker::{ClusterState, Event};
use crate::model::cluster::{DropletId, Metric};
use crate::model::findings::Level;
use crate::model::policy::Policy;

/// How many seconds of the recording before an incident are read, to know its start and the usual
/// response time.
pub(crate) const LEAD_UP_S: i64 = 2 * 3600;

// Times are counted in steps of the metrics, which are two minutes at DigitalOcean.

/// Problems belong together if at most this many steps lie between them.
const JOIN_STEPS: i64 = 5;
/// The most steps between two problems of one droplet in an incident. Also the longest that any
/// problem but errors keeps an incident open, because a droplet can be off for a week.
const LONG_STEPS: i64 = 15;
/// How many steps before an incident an anomaly or a release still becomes one of its steps.
const EARLY_SIGN_STEPS: i64 = 8;

#[derive(Debug, Clone, PartialEq)]
pub struct Incident {
    /// The time from the first sign of trouble to the last response to it.
    pub period: [Timestamp; 2],
    /// The time that the title is about. A long problem outlasts `period`.
    pub examined: [Timestamp; 2],
    /// When the first problem started.
    pub at: Timestamp,
    /// The time of the worst sample, or the start of the incident if visitors were not affected.
    pub worst_at: Timestamp,
    /// An error if users were affected, and otherwise a warning.
    pub level: Level,
    /// What users suffered and for how long, or else what failed.
    pub title: String,
    /// Whole sentences about what the title leaves open, such as a part that was not observed.
    pub remarks: String,
    /// The droplets that stood out, the most important first.
    pub droplets: Vec<DropletId>,
    /// What happened, the earliest first.
    pub steps: Vec<IncidentStep>,
    pub is_ongoing: bool,
    explanation: Explanation,
    retold: Retold,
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
    /// Returns the likely cause, as a clause in the past tense. It can name a path or a client.
    pub fn cause(&self) -> Option<&str> {
        self.explanation.cause.as_deref()
    }

    /// Returns the most frequent error of the logs, in its masked form. It can contain secrets.
    pub fn log_message(&self) -> Option<&str> {
        self.explanation.log_message.as_deref()
    }

    /// Returns since when a droplet has failed, if the likely cause blames it.
    pub(crate) fn first_failure_of(&self, droplet: u64) -> Option<Timestamp> {
        let Explanation { blamed, failing_since, .. } = &self.explanation;
        blamed.contains(&droplet).then(|| time(*failing_since))
    }

    /// Returns the title, followed by the likely cause.
    pub fn summary(&self) -> String {
        self.title_with(self.cause())
    }

    /// Returns the remarks, followed by the message of the logs.
    pub(crate) fn details(&self) -> String {
        let Some(message) = self.log_message() else { return self.remarks.clone() };
        format!("{} Most frequent in the logs: {message}", self.remarks).trim_start().to_owned()
    }

    /// Returns the summary and the details. They can quote the logs, so no notification may use them.
    pub fn headline(&self) -> String {
        format!("{}. {}", self.summary(), self.details()).trim_end().to_owned()
    }

    /// Like [`Self::headline`], without any message, path or client of the logs.
    fn public_headline(&self) -> String {
        let summary = self.title_with(self.explanation.public_cause.as_deref());
        format!("{summary}. {}", self.remarks).trim_end().to_owned()
    }

    fn title_with(&self, cause: Option<&str>) -> String {
        match cause {
            Some(cause) => format!("{}: {cause}", self.title),
            None => self.title.clone(),
        }
    }

    /// Returns true if an event only repeats one of the steps.
    pub(crate) fn retells(&self, event: &Event) -> bool {
        self.retold.contains(event)
    }
}

/// Returns the incidents of a recording, the oldest first.
pub fn find_incidents(
    recording: &RecordedPeriod,
    playback: &Playback,
    policy: &Policy,
    now: Timestamp,
) -> Vec<Incident> {
    let is_harm_past = false;
    find(recording, playback, policy, now, is_harm_past)
}

/// Like [`find_incidents`], for a cluster that is being watched. An incident does not claim to go on
/// while the headline tells of its errors in the past tense.
pub fn find_present_incidents(
    recording: &RecordedPeriod,
    playback: &Playback,
    cluster: &ClusterState,
    now: Timestamp,
) -> Vec<Incident> {
    let evaluation = cluster.evaluation.as_ref();
    let is_harm_past = evaluation.is_some_and(|it| it.problems.change_after_harm().is_some());
    find(recording, playback, &cluster.policy, now, is_harm_past)
}

fn find(
    recording: &RecordedPeriod,
    playback: &Playback,
    policy: &Policy,
    now: Timestamp,
    is_harm_past: bool,
) -> Vec<Incident> {
    let coverage = Coverage::new(playback, policy, now.as_second());
    let facts = RecordedFacts {
        coverage,
        recording,
        playback,
        events: recording.events_without(""),
        lanes: playback.lanes.iter().map(|lane| (lane.droplet.id, lane)).collect(),
        warn_errors: policy.warn_errors,
        step_s: coverage.step_s,
        now: now.as_second(),
        is_harm_past,
    };
    let episodes = find_episodes(&facts);

    let mut incidents = Vec::new();
    for group in &group_episodes(&episodes, &facts) {
        incidents.push(describe(&facts, group, incidents.last()));
    }
    incidents
}

/// Returns the headline for the notification that ends the alerts that were open since a moment.
/// They can span several incidents, and a harmless one must not speak for the worst.
pub fn closing_headline(incidents: &[Incident], since: Timestamp) -> Option<String> {
    let errors = |incident: &Incident| incident.error_percent.unwrap_or_default();
    let worst = incidents
        .iter()
        .filter(|incident| incident.period[1].max(incident.examined[1]) >= since)
        .max_by(|left, right| {
            left.level.cmp(&right.level).then(errors(left).total_cmp(&errors(right)))
        })?;

    if worst.is_ongoing || incidents.last()?.is_ongoing {
        return None;
    }
    Some(worst.public_headline())
}

/// Everything that incidents are derived from.
struct RecordedFacts<'a> {
    coverage: Coverage<'a>,
    recording: &'a RecordedPeriod,
    playback: &'a Playback,
    /// The events that all processes recorded, oldest first.
    events: Vec<RecordedEvent>,
    lanes: BTreeMap<u64, &'a Lane>,
    warn_errors: Option<f64>,
    step_s: i64,
    now: i64,
    /// Whether the droplets have changed since the newest sample, which may have ended its harm.
    is_harm_past: bool,
}

impl RecordedFacts<'_> {
    fn join_s(&self) -> i64 {
        JOIN_STEPS * self.step_s
    }

    /// Returns the period in which a process reports what has started at a moment.
    fn time_to_report(&self, at: i64) -> [i64; 2] {
        [at - self.step_s, at + self.join_s()]
    }

    fn name(&self, id: u64) -> String {
        match self.lanes.get(&id) {
            Some(lane) => lane.droplet.name.clone(),
            None => format!("droplet {id}"),
        }
    }
}

struct Group<'a> {
    /// The problem that came first.
    first: &'a Episode,
    /// The problems and the episodes that are mentioned with them, the earliest first.
    episodes: Vec<&'a Episode>,
    /// The end of the last problem, unless that lasted very long.
    end: i64,
    /// The `end` of the previous incident.
    previous_end: i64,
}

impl Group<'_> {
    /// Returns the problems of this incident, without those that started in an earlier incident.
    fn problems(&self, step_s: i64) -> impl Iterator<Item = &Episode> {
        let episodes = self.episodes.iter().copied();
        episodes
            .filter(move |episode| episode.is_problem(step_s) && episode.start >= self.first.start)
    }

    fn symptoms(&self) -> impl Iterator<Item = &Episode> {
        self.episodes.iter().copied().filter(|episode| episode.symptom().is_some())
    }

    /// Returns the start of the first problem, or of an episode shortly before it.
    fn first_sign_at(&self, step_s: i64) -> i64 {
        let earliest = (self.first.start - EARLY_SIGN_STEPS * step_s).max(self.previous_end + 1);
        let mut starts = self.episodes.iter().map(|episode| episode.start);
        starts.find(|start| *start >= earliest).unwrap_or(self.first.start)
    }

    /// Returns the releases that had started by a moment, and were rejected.
    fn rejected_releases_started_by(&self, at: i64) -> impl Iterator<Item = &RecordedRelease> {
        let earlier = self.episodes.iter().filter(move |episode| episode.start <= at);
        earlier.filter_map(|episode| match &episode.kind {
            EpisodeKind::Release(release) if release.result == ReleaseResult::Rejected => {
                Some(release)
            }
            _ => None,
        })
    }
}

fn group_episodes<'a>(episodes: &'a [Episode], facts: &RecordedFacts) -> Vec<Group<'a>> {
    let mut groups = group_problems(episodes, facts);

    // Groups and episodes are sorted by time, so one pass is enough. An episode stays relevant for
    // as long as a later incident may mention it.
    let mut upcoming = episodes.iter().peekable();
    let mut relevant = Vec::new();
    for group in &mut groups {
        while let Some(episode) = upcoming.next_if(|episode| episode.start <= group.end) {
            relevant.push(episode);
        }
        relevant.retain(|episode| {
            let relevant_until = episode.end + relevance_steps(episode) * facts.step_s;
            relevant_until >= group.first.start
        });
        group.episodes.clone_from(&relevant);
    }
    groups
}

/// Returns a group for each series of problems that are close in time, still without its episodes.
/// A release starts a new series if the visitors were fine again by then.
fn group_problems<'a>(episodes: &'a [Episode], facts: &RecordedFacts) -> Vec<Group<'a>> {
    let long_s = LONG_STEPS * facts.step_s;
    let mut groups = Vec::<Group>::new();
    let mut last_end_by_droplet = BTreeMap::<u64, i64>::new();
    let mut harm_end = None;

    for problem in episodes.iter().filter(|episode| episode.is_problem(facts.step_s)) {
        // Only errors keep an incident open for however long they last.
        let is_errors = problem.peak(Metric::Errors).is_some();
        let end = if is_errors { problem.end } else { problem.end.min(problem.start + long_s) };

        let last_end = problem.droplet.and_then(|id| last_end_by_droplet.get(&id));
        let is_recurring = last_end.is_some_and(|last_end| problem.start <= last_end + long_s);
        if let Some(id) = problem.droplet {
            last_end_by_droplet.insert(id, end);
        }

        let mut is_new = true;
        if let Some(group) = groups.last_mut() {
            let calm_since = harm_end.unwrap_or(group.end).max(group.first.start + 1);
            if let Some(release_at) = first_release_within([calm_since, problem.start], facts) {
                group.end = group.end.min(release_at - 1);
            } else if is_recurring || problem.start <= group.end + facts.join_s() {
                group.end = group.end.max(end);
                is_new = false;
            }
        }
        if is_new {
            let previous_end = groups.last().map_or(0, |previous| previous.end);
            groups.push(Group { first: problem, episodes: Vec::new(), end, previous_end });
            harm_end = None;
        }

        if problem.is_harm() {
            // Harm whose end was not seen may still go on.
            let is_over = problem.ending == Ending::Seen;
            let end = if is_over { problem.end } else { problem.end + facts.join_s() };
            harm_end = harm_end.max(Some(end));
        }
    }
    groups
}

/// Returns the start of the first release within a period. Rollbacks are skipped, because they are
/// a reaction to an incident rather than its possible cause.
fn first_release_within([from, to]: [i64; 2], facts: &RecordedFacts) -> Option<i64> {
    let later = facts.recording.releases.range(from..).map(|(_, release)| release);
    let mut within = later.take_while(|release| release.at <= to);
    Some(within.find(|release| release.result != ReleaseResult::RolledBack)?.at)
}

/// Returns for how long after its end an episode is mentioned with an incident.
fn relevance_steps(episode: &Episode) -> i64 {
    if episode.is_problem(0) {
        return 0;
    }
    match episode.kind {
        EpisodeKind::Release(_) => EARLY_SIGN_STEPS,
        EpisodeKind::Symptom(_) if episode.start == episode.end => EARLY_SIGN_STEPS,
        _ => 0,
    }
}

fn describe(facts: &RecordedFacts, group: &Group, previous: Option<&Incident>) -> Incident {
    let title = Title::new(facts, group);
    let suspects = find_suspects(facts, group);

    let start = group.first_sign_at(facts.step_s);
    let mut steps = steps::steps(facts, group, [start, group.end + facts.join_s()]);
    steps.retain(|step| previous.is_none_or(|previous| !previous.steps.contains(step)));
    let end = last_response_at(facts, group, &steps, &suspects);

    let at = time(group.first.start);
    Incident {
        period: [start, end].map(time),
        at,
        examined: title.period.map(time),
        worst_at: title.harm.map_or(at, |harm| harm.peak.at),
        level: if title.harm.is_some() { Level::Error } else { Level::Warning },
        title: title.text.clone(),
        remarks: remarks::describe(facts, &title),
        error_percent: title.peak(Metric::Errors),
        droplets: suspects.into_iter().map(DropletId).collect(),
        steps,
        is_ongoing: group.problems(facts.step_s).any(|problem| problem.ending == Ending::Ongoing),
        explanation: Explanation::find(facts, group, &title),
        retold: Retold::new(facts, group, start),
    }
}

/// Returns each droplet that stood out once, the most important first.
fn find_suspects(facts: &RecordedFacts, group: &Group) -> Vec<u64> {
    let final_logs = &facts.playback.final_logs;
    let first = final_logs.partition_point(|logs| logs.at < group.first.start);
    let with_final_logs = final_logs[first..]
        .iter()
        .take_while(|logs| logs.at <= group.end + facts.join_s())
        .map(|logs| logs.droplet);
    let with_problems = group.problems(facts.step_s).filter_map(|problem| problem.droplet);
    let mentioned = group.episodes.iter().filter_map(|episode| episode.droplet);

    let mut suspects = Vec::new();
    for id in with_final_logs.chain(with_problems).chain(mentioned) {
        if !suspects.contains(&id) {
            suspects.push(id);
        }
    }
    suspects
}

/// Returns the time of the last step, deletion or recovery that belongs to an incident.
fn last_response_at(
    facts: &RecordedFacts,
    group: &Group,
    steps: &[IncidentStep],
    suspects: &[u64],
) -> i64 {
    let mut last_at = group.end;
    for step in steps {
        last_at = last_at.max(step.at.as_second());
    }
    for id in suspects {
        // The deletion of a suspect belongs to the incident even if it comes much later.
        if let Some(gone_by) = facts.lanes.get(id).and_then(|lane| lane.gone_by)
            && gone_by.as_second() <= group.end + LONG_STEPS * facts.step_s
        {
            last_at = last_at.max(gone_by.as_second());
        }
    }
    for symptom in group.symptoms() {
        if symptom.end <= group.end + facts.join_s() {
            last_at = last_at.max(symptom.end);
        }
    }
    last_at
}
