//! Chooses the likely cause of an incident among those that were recorded while it lasted.

use std::collections::BTreeMap;

use super::coverage::LAG_STEPS;
use super::episode::{Ending, Episode};
use super::title::Title;
use super::{Group, RecordedFacts};
use crate::control::recording::{CauseSource, RecordedCause, Symptom};
use crate::util::text::clean;

#[derive(Debug, Clone, Default, PartialEq)]
pub struct Explanation {
    /// The likely cause, which can name a path or a client.
    pub cause: Option<String>,
    /// The likely cause without anything from the logs' lines, so that a notification may quote it.
    pub public_cause: Option<String>,
    /// The most frequent error of the logs, in its masked form.
    pub log_message: Option<String>,
}

impl Explanation {
    pub fn find(facts: &RecordedFacts, group: &Group, title: &Title) -> Self {
        let causes = causes_during(facts, group, title);
        let log_message = causes.iter().rev().find_map(|it| it.log_message.as_deref());
        Self { log_message: log_message.map(printable), ..Self::choose(&causes, group, title) }
    }

    /// Returns the cause with the best evidence. The last summary of the logs covers the most failures.
    fn choose(causes: &[&RecordedCause], group: &Group, title: &Title) -> Self {
        let last_from = |source| causes.iter().rfind(|it| it.source == source && it.text.is_some());

        if let Some(failures) = last_from(CauseSource::LoggedFailures) {
            return Self::of(failures);
        }
        if let Some(text) = describe_rejection(group, title) {
            return Self { cause: Some(text.clone()), public_cause: Some(text), log_message: None };
        }
        if let Some(client) = last_from(CauseSource::LoggedClient) {
            return Self::of(client);
        }
        most_frequent(causes).map_or_default(Self::of)
    }

    fn of(cause: &RecordedCause) -> Self {
        Self {
            cause: cause.private_text.as_deref().or(cause.text.as_deref()).map(printable),
            public_cause: cause.text.as_deref().map(printable),
            log_message: None,
        }
    }
}

fn printable(text: &str) -> String {
    clean(text).into_owned()
}

/// Returns the recorded causes that are about the subject of the title, the earliest first.
fn causes_during<'a>(
    facts: &RecordedFacts<'a>,
    group: &Group,
    title: &Title,
) -> Vec<&'a RecordedCause> {
    let [start, end] = title.period;
    let lag_s = LAG_STEPS * facts.step_s;
    let from = (start - lag_s).max(group.previous_end + 1);
    let later = facts.recording.causes.range(from..);
    let nearby = later.take_while(|(at, _)| **at <= end + lag_s).flat_map(|(_, causes)| causes);

    let mut causes = Vec::new();
    for cause in nearby {
        let is_about = |episode: &&Episode| {
            was_named_during(cause, episode, lag_s) && can_explain(cause, episode)
        };
        if title.episodes.iter().any(is_about) && !blames_later_release(cause, facts, title) {
            causes.push(cause);
        }
    }
    causes
}

/// The metrics arrive late, so the logs show a problem before they do, and a guess outlasts it.
fn was_named_during(cause: &RecordedCause, episode: &Episode, lag_s: i64) -> bool {
    let period = if !cause.source.is_logs() {
        episode.start..=episode.end + lag_s
    } else if episode.ending == Ending::Seen {
        episode.start - lag_s..=episode.end
    } else {
        episode.start - lag_s..=episode.end + lag_s
    };
    period.contains(&cause.at)
}

/// A cause explains what visitors suffer, but not why a droplet went off or an operation failed.
fn can_explain(cause: &RecordedCause, episode: &Episode) -> bool {
    if episode.symptom() == Some(&Symptom::Unhealthy) {
        let is_of_droplet = episode.droplet.is_some_and(|id| cause.droplets.contains(&id));
        return cause.explains_checks || is_of_droplet;
    }
    episode.is_harm()
}

/// Returns true if a guess blames a release that only started during the incident, such as a hotfix.
fn blames_later_release(cause: &RecordedCause, facts: &RecordedFacts, title: &Title) -> bool {
    let last_release = facts.recording.releases.range(..=cause.at).next_back();
    cause.source == CauseSource::Release
        && last_release.is_some_and(|(started_at, _)| *started_at > title.first.start)
}

/// Names a rejected release, unless it started after the visitors began to suffer.
fn describe_rejection(group: &Group, title: &Title) -> Option<String> {
    title.harm?;
    let release = group.rejected_releases_started_by(title.first.start).last()?;
    Some(format!("{} was rejected", clean(&release.version)))
}

/// Returns the guess that the headline has named for longest, or the later one of two.
fn most_frequent<'a>(causes: &[&'a RecordedCause]) -> Option<&'a RecordedCause> {
    let mut counts = BTreeMap::<&str, usize>::new();
    for text in causes.iter().filter_map(|cause| cause.text.as_deref()) {
        *counts.entry(text).or_default() += 1;
    }
    let count = |cause: &&RecordedCause| counts.get(cause.text.as_deref()?);
    causes.iter().copied().max_by_key(count)
}
