//! The title of an incident: what users suffered and for how long, or else what failed.

use super::episode::{Episode, EpisodeKind};
use super::phrase::{self, MAX_NAMES, Phrase, for_how_long, length, percent, repetitions, total_s};
use super::{Group, RecordedFacts};
use crate::model::cluster::{Metric, Sample};

pub struct Title<'a> {
    pub text: String,
    pub harm: Option<WorstSample>,
    /// The episodes that the title describes.
    pub episodes: Vec<&'a Episode>,
    /// The slow responses that started in this incident.
    pub slow: Vec<&'a Episode>,
    pub first: &'a Episode,
    /// The time span of the whole incident.
    pub period: [i64; 2],
}

/// What users suffered, and its worst sample.
#[derive(Clone, Copy)]
pub struct WorstSample {
    pub metric: Metric,
    pub peak: Sample,
}

impl<'a> Title<'a> {
    pub fn new(facts: &RecordedFacts, group: &Group<'a>) -> Self {
        // A problem that started earlier has its own incident.
        let is_earlier_problem = |episode: &Episode| {
            episode.start < group.first.start && episode.is_problem(facts.step_s)
        };
        let candidates: Vec<&Episode> =
            group.episodes.iter().copied().filter(|episode| !is_earlier_problem(episode)).collect();
        let slow = about(Metric::ResponseTime, &candidates);
        let harm = main_harm(facts, &candidates);

        let (text, episodes) = if let Some(WorstSample { metric, peak }) = harm {
            let harmful = about(metric, &candidates);
            (describe_harm(facts, metric, peak.value, &harmful), harmful)
        } else {
            let failures: Vec<&Episode> =
                candidates.into_iter().filter(|episode| episode.kind == group.first.kind).collect();
            (describe_failure(facts, &failures), failures)
        };

        let first = episodes.first().copied().unwrap_or(group.first);
        let start = first.start.min(group.first.start);
        let end = episodes.iter().map(|episode| episode.end).fold(group.end, i64::max);
        Self { text, harm, episodes, slow, first, period: [start, end] }
    }

    /// Returns the value that the title names, if it is about this metric.
    pub fn peak(&self, metric: Metric) -> Option<f64> {
        let harm = self.harm?;
        (harm.metric == metric).then_some(harm.peak.value)
    }
}

fn about<'a>(metric: Metric, episodes: &[&'a Episode]) -> Vec<&'a Episode> {
    episodes.iter().copied().filter(|episode| episode.peak(metric).is_some()).collect()
}

/// Chooses the harm for the title: errors, unless only the slow responses are serious.
fn main_harm(facts: &RecordedFacts, episodes: &[&Episode]) -> Option<WorstSample> {
    let errors = about(Metric::Errors, episodes);
    let slow = about(Metric::ResponseTime, episodes);
    let is_serious = |all: &[&Episode]| all.iter().any(|episode| episode.is_problem(facts.step_s));

    let is_mainly_slow = errors.is_empty() || (is_serious(&slow) && !is_serious(&errors));
    let metric = if is_mainly_slow { Metric::ResponseTime } else { Metric::Errors };
    Some(WorstSample { metric, peak: worst(metric, episodes)? })
}

pub fn worst(metric: Metric, episodes: &[&Episode]) -> Option<Sample> {
    episodes
        .iter()
        .filter_map(|episode| episode.peak(metric))
        .max_by(|left, right| left.value.total_cmp(&right.value))
}

pub fn describe_harm(
    facts: &RecordedFacts,
    metric: Metric,
    peak: f64,
    episodes: &[&Episode],
) -> String {
    let how_long = if facts.is_harm_past {
        phrase::for_measured_time(episodes)
    } else {
        for_how_long(episodes)
    };
    let bursts = match repetitions(episodes) {
        1 => String::new(),
        count => format!(" in {count} bursts"),
    };
    if metric == Metric::Errors {
        return format!("Errors {how_long}{bursts}, up to {}", percent(peak));
    }
    format!("Slow responses {how_long}{bursts}, up to {}", metric.format(peak))
}

fn describe_failure(facts: &RecordedFacts, episodes: &[&Episode]) -> String {
    let Some(what) = phrase::what_happened(facts, episodes) else {
        return "A problem".to_owned();
    };

    let first = episodes[0];
    match &first.kind {
        EpisodeKind::Release(release) => {
            Phrase::plain(format!("the release of {} failed", release.version)).sentence()
        }
        EpisodeKind::FailedOperation(_) if episodes.len() > 1 => {
            what.with(&extent(episodes)).sentence()
        }
        _ if first.is_failed_droplet() => failed_droplets(facts, what, episodes),
        _ if first.is_limit() => what.with(&for_how_long(episodes)).sentence(),
        _ => what.sentence(),
    }
}

/// Describes failed droplets, each with its own duration if the durations differ.
fn failed_droplets(facts: &RecordedFacts, together: Phrase, episodes: &[&Episode]) -> String {
    let per_droplet = phrase::by_droplet(episodes);
    let first = &per_droplet[0];
    let first_extent = extent(first);
    if per_droplet.iter().all(|failures| extent(failures) == first_extent) {
        return together.with(&first_extent).sentence();
    }

    if per_droplet.len() > MAX_NAMES {
        let longest = per_droplet.iter().max_by_key(|failures| total_s(failures)).unwrap_or(first);
        return format!("{}, among them {}", together.sentence(), name_with_extent(facts, longest));
    }

    // Only the part about the first droplet says what happened.
    let what = phrase::what_happened(facts, first).unwrap_or(together);
    let mut parts = vec![what.with(&first_extent).sentence()];
    parts.extend(per_droplet[1..].iter().map(|failures| name_with_extent(facts, failures)));
    let last = parts.pop().unwrap_or_default();
    format!("{}, and {last}", parts.join(", "))
}

fn name_with_extent(facts: &RecordedFacts, failures: &[&Episode]) -> String {
    let (who, _) = phrase::droplets(facts, failures);
    who.with(&extent(failures)).sentence()
}

/// Says how long or how often one thing failed.
fn extent(episodes: &[&Episode]) -> String {
    match (episodes, repetitions(episodes)) {
        ([first, .., last], count @ 2..) => {
            format!("{count} times in {}", length(last.end - first.start))
        }
        _ => for_how_long(episodes),
    }
}
