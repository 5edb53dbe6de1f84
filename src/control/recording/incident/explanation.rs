//! Chooses the likely cause of an incident among those that were recorded while it lasted.

use std::collections::BTreeMap;

use super::coverage::LAG_STEPS;
use super::episode::{Ending, Episode};
use super::title::Title;
use super::{Group, RecordedFacts, phrase};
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
    /// The droplets that the cause blames.
    pub blamed: Vec<u64>,
    /// The first second at which they are known to have failed.
    pub failing_since: i64,
}

impl Explanation {
    pub fn find(facts: &RecordedFacts, group: &Group, title: &Title) -> Self {
        let causes = causes_during(facts, group, title);
        let log_message = causes.iter().rev().find_map(|it| it.log_message.as_deref());
        Self {
            log_message: log_message.map(printable),
            ..Self::choose(&causes, facts, group, title)
        }
    }

    /// Returns the cause with the best evidence. The last summary of the logs covers the most failures.
    fn choose(
        causes: &[&RecordedCause],
        facts: &RecordedFacts,
        group: &Group,
        title: &Title,
    ) -> Self {
        let last_from = |source| causes.iter().rfind(|it| it.source == source && it.text.is_some());

        if let Some(failures) = last_from(CauseSource::LoggedFailures) {
            return Self::of(failures, title);
        }
        if let Some(text) = describe_rejection(group, title) {
            return Self::default().with_cause(text);
        }
        if let Some(client) = last_from(CauseSource::LoggedClient) {
            return Self::of(client, title);
        }

        let Some(guess) = most_frequent(causes) else { return Self::default() };
        match find_reason(guess, facts, group) {
            Some(reason) => Self::of(guess, title).with_cause(reason),
            None => Self::of(guess, title),
        }
    }

    fn with_cause(self, text: String) -> Self {
        Self { cause: Some(text.clone()), public_cause: Some(text), ..self }
    }

    fn of(cause: &RecordedCause, title: &Title) -> Self {
        Self {
            cause: cause.private_text.as_deref().or(cause.text.as_deref()).map(printable),
            public_cause: cause.text.as_deref().map(printable),
            log_message: None,
            blamed: cause.droplets.clone(),
            failing_since: title.first.start.min(cause.at),
        }
    }
}

/// Says what the live metrics found on a droplet shortly before a guess, if that blames only this
/// droplet, and cannot say why it fails.
fn find_reason(guess: &RecordedCause, facts: &RecordedFacts, group: &Group) -> Option<String> {
    let [suspect] = guess.droplets[..] else { return None };
    if !guess.lacks_reason {
        return None;
    }

    let is_reason = |episode: &&Episode| {
        let can_break_droplet = matches!(
            episode.symptom(),
            Some(Symptom::Runaway { .. } | Symptom::LowMemory { .. } | Symptom::OutOfMemory)
        );
        can_break_droplet && episode.droplet == Some(suspect) && episode.start <= guess.at
    };
    let reason = group.symptoms().find(is_reason)?;
    Some(printable(&phrase::what_happened(facts, &[reason])?.text))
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
        let is_of_droplet = cause.source.is_logs()
            && episode.droplet.is_some_and(|id| cause.droplets.contains(&id));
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
