//! The words for episodes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::RecordedFacts;
use super::episode::{Ending, Episode, EpisodeKind};
use crate::control::recording::entry::{ReleaseResult, time};
use crate::control::recording::symptom::Symptom;
use crate::model::cluster::format_duration;
use crate::util::amount::plural;
use crate::util::text::{capitalize, clean};

/// The most droplets that a phrase lists by name. For more, it gives only their number.
pub const MAX_NAMES: usize = 3;

/// A part of a sentence.
#[derive(Debug, Clone)]
pub struct Phrase {
    pub text: String,
    /// A name keeps its case at the start of a sentence.
    starts_with_name: bool,
}

impl Phrase {
    pub fn plain(text: String) -> Self {
        Self { text, starts_with_name: false }
    }

    fn named(text: String) -> Self {
        Self { text, starts_with_name: true }
    }

    /// Returns the phrase with a capital first letter, unless it starts with a name.
    pub fn sentence(&self) -> String {
        let text = if self.starts_with_name { self.text.clone() } else { capitalize(&self.text) };
        clean(&text).into_owned()
    }

    pub fn with(self, rest: &str) -> Self {
        Self { text: format!("{} {rest}", self.text), ..self }
    }
}

/// Formats a duration, rounded to minutes from 90 seconds on, because samples are not more exact.
pub fn length(seconds: i64) -> String {
    match usize::try_from(seconds).unwrap_or(0) {
        seconds @ ..90 => plural(seconds.max(1), "second"),
        seconds @ ..7200 => plural((seconds + 30) / 60, "minute"),
        seconds => format_duration(Duration::from_secs(seconds as u64 / 60 * 60)),
    }
}

pub fn total_s(episodes: &[&Episode]) -> i64 {
    episodes.iter().map(|episode| episode.end - episode.start - episode.unmeasured_s()).sum()
}

/// Says how long some episodes lasted together, as far as that is known.
pub fn for_how_long(episodes: &[&Episode]) -> String {
    let is_ongoing = episodes.iter().any(|episode| episode.ending == Ending::Ongoing);
    describe_length(episodes, if is_ongoing { " so far" } else { "" })
}

/// Like [`for_how_long`], without the claim that they go on.
pub fn for_measured_time(episodes: &[&Episode]) -> String {
    describe_length(episodes, "")
}

fn describe_length(episodes: &[&Episode], suffix: &str) -> String {
    let is_exact = episodes.iter().all(|episode| {
        episode.is_start_seen && episode.ending != Ending::Unknown && episode.unmeasured_s() == 0
    });
    let bound = if is_exact { "" } else { "at least " };
    match total_s(episodes) {
        0 if !is_exact => "for an unknown time".to_owned(),
        seconds => format!("for {bound}{}{suffix}", length(seconds)),
    }
}

/// Returns how often something happened. The episodes on both sides of a gap may be one.
pub fn repetitions(episodes: &[&Episode]) -> usize {
    1 + episodes
        .windows(2)
        .filter(|pair| pair[0].ending == Ending::Seen || pair[1].is_start_seen)
        .count()
}

/// Groups episodes of one kind by their droplet, in the order of the first one.
pub fn by_droplet<'a>(episodes: &[&'a Episode]) -> Vec<Vec<&'a Episode>> {
    let mut groups = BTreeMap::<Option<u64>, Vec<&Episode>>::new();
    for episode in episodes {
        let droplet = if episode.is_failed_droplet() { episode.droplet } else { None };
        groups.entry(droplet).or_default().push(episode);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| group[0].start);
    groups
}

pub fn percent(value: f64) -> String {
    if value < 9.95 && (value - value.round()).abs() >= 0.05 {
        format!("{value:.1}%")
    } else {
        format!("{value:.0}%")
    }
}

/// Lists the names of droplets, or gives their number if they are many or share a name.
fn names(names: &[String]) -> Phrase {
    // A new clone can get the name of a deleted one.
    let are_distinct = names.iter().collect::<BTreeSet<_>>().len() == names.len();
    if !are_distinct || names.len() > MAX_NAMES {
        return Phrase::plain(plural(names.len(), "droplet"));
    }
    match names {
        [first, second] => Phrase::named(format!("{first} and {second}")),
        [first, second, third] => Phrase::named(format!("{first}, {second} and {third}")),
        _ => Phrase::named(names.concat()),
    }
}

fn droplets_existing_at(facts: &RecordedFacts, second: i64) -> BTreeSet<u64> {
    let at = time(second);
    facts
        .lanes
        .values()
        .filter(|lane| time(lane.droplet.created_at) <= at)
        .filter(|lane| lane.gone_by.is_none_or(|gone_by| gone_by > at))
        .map(|lane| lane.droplet.id)
        .collect()
}

/// Returns the droplets of some episodes, and their number.
pub fn droplets(facts: &RecordedFacts, episodes: &[&Episode]) -> (Phrase, usize) {
    let ids: BTreeSet<u64> = episodes.iter().filter_map(|episode| episode.droplet).collect();
    let start = episodes.first().map_or(0, |episode| episode.start);
    let phrase = if ids.len() > 2 && ids == droplets_existing_at(facts, start) {
        Phrase::plain(format!("all {} droplets", ids.len()))
    } else {
        names(&ids.iter().map(|id| facts.name(*id)).collect::<Vec<_>>())
    };
    (phrase, ids.len())
}

/// Describes the start of some episodes of one kind.
pub fn what_happened(facts: &RecordedFacts, episodes: &[&Episode]) -> Option<Phrase> {
    let text = match &episodes.first()?.kind {
        EpisodeKind::Harm { .. } => return None,
        EpisodeKind::Symptom(symptom) => return describe_symptom(facts, symptom, episodes),
        EpisodeKind::FailedOperation(kind) => kind.describe_failure(),
        EpisodeKind::Release(release) if release.result == ReleaseResult::RolledBack => {
            format!("the rollback to {} started", release.in_use)
        }
        EpisodeKind::Release(release) => format!("the release of {} started", release.version),
    };
    Some(Phrase::plain(text))
}

fn describe_symptom(
    facts: &RecordedFacts,
    symptom: &Symptom,
    episodes: &[&Episode],
) -> Option<Phrase> {
    let (who, count) = droplets(facts, episodes);
    Some(match symptom {
        Symptom::Unhealthy if count > 1 => who.with("failed their health checks"),
        Symptom::Unhealthy => who.with("failed its health check"),
        Symptom::Off => who.with("went off"),
        Symptom::DiskFull => who.with("had a nearly full disk"),
        Symptom::OutOfMemory => who.with("ran out of memory"),
        Symptom::StolenCpu => who.with("lost CPU time to the host"),
        Symptom::Stall => Phrase::plain(
            "the droplets had CPU to spare, so they may have been waiting for a database"
                .to_owned(),
        ),
        Symptom::UnevenWork => {
            Phrase::plain("old droplets were full while new ones idled".to_owned())
        }
        Symptom::Busiest => who.with("had far more load than the other droplets"),
        Symptom::Runaway { program } => {
            Phrase::named(format!("{program} ran away with the CPU on {}", who.text))
        }
        Symptom::LowMemory { program } => {
            who.with(&format!("ran low on memory, with {program} using the most"))
        }
        Symptom::AtMaximum { droplets } => Phrase::plain(format!(
            "autoscaling hit the maximum of {}",
            plural(*droplets, "droplet")
        )),
        Symptom::AtSpendingLimit => Phrase::plain("autoscaling hit the spending limit".to_owned()),
        Symptom::ErrorWarning | Symptom::Unknown => return None,
    })
}

/// Groups the episodes that one phrase can describe, in the order of the first one.
pub fn by_kind<'a>(episodes: impl IntoIterator<Item = &'a Episode>) -> Vec<Vec<&'a Episode>> {
    let mut groups: Vec<Vec<&Episode>> = Vec::new();
    for episode in episodes {
        if episode.is_harm() {
            continue;
        }
        match groups.iter_mut().find(|group| group[0].kind == episode.kind) {
            Some(group) => group.push(episode),
            None => groups.push(vec![episode]),
        }
    }
    groups
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_of_names_ends_with_and() {
        let all = ["web008", "web001", "web006", "web009"].map(str::to_owned);
        let lists = [1, 2, 3, 4].map(|count| names(&all[..count]).text);
        let three = "web008, web001 and web006";
        assert_eq!(lists, ["web008", "web008 and web001", three, "4 droplets"]);
    }
}
