//! The title of an incident: what users suffered and for how long, or else what failed.

use super::episode::{Episode, EpisodeKind};
use super::phrase::{self, MAX_NAMES, Phrase, for_how_long, length, percent, repetitions, total_s};
use super::{Evidence, Group};
use crate::model::cluster::{Metric, Sample};

pub struct Title<'a> {
    pub text: String,
    /// What users suffered, and its worst sample.
    pub harm: Option<(Metric, Sample)>,
    /// The episodes that it describes.
    pub episodes: Vec<&'a Episode>,
    /// The slow responses that started in this incident.
    pub slow: Vec<&'a Episode>,
    pub first: &'a Episode,
    /// Those episodes and the rest of the incident. A denial has to hold for all of it.
    pub period: [i64; 2],
}

impl<'a> Title<'a> {
    pub fn new(evidence: &Evidence, group: &Group<'a>) -> Self {
        // A problem that started earlier has its own incident.
        let own = group
            .episodes
            .iter()
            .copied()
            .filter(|it| it.start >= group.first.start || !it.is_problem(evidence.step_s));
        let errors: Vec<&Episode> =
            own.clone().filter(|it| it.peak(Metric::Errors).is_some()).collect();
        let slow: Vec<&Episode> =
            own.clone().filter(|it| it.peak(Metric::ResponseTime).is_some()).collect();
        let is_serious = |all: &[&Episode]| all.iter().any(|it| it.is_problem(evidence.step_s));

        let is_mainly_slow = errors.is_empty() || (is_serious(&slow) && !is_serious(&errors));
        let (metric, harmful) = if is_mainly_slow {
            (Metric::ResponseTime, slow.clone())
        } else {
            (Metric::Errors, errors)
        };
        let peak = worst(metric, &harmful);
        let episodes = if peak.is_some() {
            harmful
        } else {
            own.filter(|it| it.kind == group.first.kind).collect()
        };
        let text = match peak {
            Some(peak) => harm(metric, peak.value, &episodes),
            None => failure(evidence, &episodes),
        };

        let first = episodes.first().copied().unwrap_or(group.first);
        let end = episodes.iter().map(|it| it.end).fold(group.end, i64::max);
        Self {
            text,
            harm: peak.map(|peak| (metric, peak)),
            episodes,
            slow,
            first,
            period: [first.start.min(group.first.start), end],
        }
    }

    pub fn is_about(&self, metric: Metric) -> bool {
        self.harm.is_some_and(|(own, _)| own == metric)
    }
}

pub fn worst(metric: Metric, episodes: &[&Episode]) -> Option<Sample> {
    episodes.iter().filter_map(|it| it.peak(metric)).max_by(|a, b| a.value.total_cmp(&b.value))
}

pub fn harm(metric: Metric, peak: f64, episodes: &[&Episode]) -> String {
    let how_long = for_how_long(episodes);
    let bursts = match repetitions(episodes) {
        1 => String::new(),
        count => format!(" in {count} bursts"),
    };
    if metric == Metric::Errors {
        return format!("Errors {how_long}{bursts}, up to {}", percent(peak));
    }
    format!("Slow responses {how_long}{bursts}, up to {}", metric.format(peak))
}

fn failure(evidence: &Evidence, episodes: &[&Episode]) -> String {
    let (Some(first), Some(what)) = (episodes.first(), phrase::what_happened(evidence, episodes))
    else {
        return "A problem".to_owned();
    };
    match &first.kind {
        EpisodeKind::Release(release) => {
            Phrase::plain(format!("the release of {} failed", release.version)).sentence()
        }
        EpisodeKind::FailedOperation(_) if episodes.len() > 1 => {
            what.with(&extent(episodes)).sentence()
        }
        _ if first.is_failed_droplet() => failed_droplets(evidence, what, episodes),
        _ if first.is_limit() => what.with(&for_how_long(episodes)).sentence(),
        _ => what.sentence(),
    }
}

/// Gives each droplet its own duration.
fn failed_droplets(evidence: &Evidence, together: Phrase, episodes: &[&Episode]) -> String {
    let droplets = phrase::by_droplet(episodes);
    let first = &droplets[0];
    let first_extent = extent(first);
    if droplets.iter().all(|it| extent(it) == first_extent) {
        return together.with(&first_extent).sentence();
    }

    let describe =
        |own: &[&Episode]| phrase::droplets(evidence, own).0.with(&extent(own)).sentence();
    if droplets.len() > MAX_NAMES {
        let longest = droplets.iter().max_by_key(|it| total_s(it)).unwrap_or(first);
        return format!("{}, among them {}", together.sentence(), describe(longest));
    }
    let what = phrase::what_happened(evidence, first).unwrap_or(together);
    let mut parts = vec![what.with(&first_extent).sentence()];
    parts.extend(droplets[1..].iter().map(|it| describe(it)));
    let last = parts.pop().unwrap_or_default();
    format!("{}, and {last}", parts.join(", "))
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
