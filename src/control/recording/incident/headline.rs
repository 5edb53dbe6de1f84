//! The headline of an incident: what users suffered, what stood out before and after that, and what dropscale did.

use std::collections::BTreeMap;

use super::episode::{Ending, Episode, EpisodeKind};
use super::phrase::{self, Phrase, for_how_long, length, percent};
use super::response::Response;
use super::{Evidence, Group, RELEASE_STEPS};
use crate::control::recording::Lane;
use crate::control::recording::entry::ReleaseResult;
use crate::model::cluster::{Metric, Sample};
use crate::model::findings::Level;
use crate::util::sort::Sort;
use crate::util::text::clean;

/// Requests have risen if they are this many times as many as before.
const RISE: f64 = 1.5;

/// Responses are slow if they take this many times as long as before, and at least this long.
const SLOWDOWN: f64 = 3.0;
const SLOW_MS: f64 = 500.0;

/// The steps have the rest.
const MAX_CLAUSES: usize = 4;

/// Returns the level, the title and the story.
pub fn headline(evidence: &Evidence, group: &Group, response: &Response) -> (Level, String, String) {
    let mut kinds = phrase::by_kind(group.episodes.iter().copied());
    let (level, (at, title)) = if let Some(harm) = errors(group).or_else(|| slowness(evidence, group)) {
        (Level::Error, harm)
    } else {
        let first = kinds.iter().position(|all| all[0].kind == group.first.kind).map(|index| kinds.remove(index));
        (Level::Warning, (group.first.start, failure(evidence, &first.unwrap_or_default())))
    };
    let clause = |all: &Vec<&Episode>| Some((all[0].start, repeated(phrase::what_happened(evidence, all)?, all)));
    let mut clauses: Vec<(i64, Phrase)> = kinds.iter().filter_map(clause).chain(rise(evidence, group)).collect();
    clauses.stable_sort_by_key(|(at, _)| *at);
    let unrecorded_s = evidence.playback.unrecorded_s(group.period());
    let mut sentences = in_order(&clauses, at, evidence.step_s);
    if unrecorded_s > 0 && unrecorded_s >= group.end - group.first.start {
        sentences.push("dropscale was not recording at that time".to_owned());
    } else {
        let is_known = unrecorded_s < evidence.step_s;
        if clauses.is_empty() && level == Level::Error && is_known {
            sentences.push(nothing_stands_out(evidence, group));
        }
        sentences.extend(what_was_done(group, response, is_known));
        sentences.extend((!is_known).then(|| format!("Nothing was recorded for {} of it", length(unrecorded_s))));
    }
    sentences.extend((level == Level::Warning).then(|| harmless(evidence, group)).flatten());
    (level, title, clean(&(sentences.join(". ") + ".")).into_owned())
}

/// Returns when users first got errors, and how many.
fn errors(group: &Group) -> Option<(i64, String)> {
    let (peak, (first, _)) = (group.worst_errors()?, group.errors().next()?);
    let seconds = group.errors().map(|(it, _)| it.end - it.start).sum();
    let how_long = for_how_long(seconds, group.errors().map(|(it, _)| it.ending).max()?);
    let periods = match group.errors().count() {
        1 => String::new(),
        count => format!(" in {count} bursts"),
    };
    Some((first.start, format!("Errors {how_long}{periods}, up to {}", percent(peak.value))))
}

fn slowness(evidence: &Evidence, group: &Group) -> Option<(i64, String)> {
    let usual = median(before(evidence, Metric::ResponseTime, group.first.start, RELEASE_STEPS))?;
    let samples = evidence.samples_within(Metric::ResponseTime, group.period());
    let slow: Vec<&Sample> = samples.iter().filter(|it| it.value >= SLOW_MS.max(usual * SLOWDOWN)).collect();
    let peak = Metric::ResponseTime.format(slow.iter().map(|it| it.value).reduce(f64::max)?);
    let is_ongoing = slow.last().copied() == evidence.samples(Metric::ResponseTime).last();
    let seconds = i64::try_from(slow.len()).ok()? * evidence.step_s;
    let how_long = for_how_long(seconds, if is_ongoing { Ending::Unknown } else { Ending::Seen });
    Some((slow[0].at.as_second(), format!("Slow responses {how_long}, up to {peak}")))
}

/// Returns the title of an incident that users did not notice.
fn failure(evidence: &Evidence, episodes: &[&Episode]) -> String {
    let (Some(first), Some(what)) = (episodes.first(), phrase::what_happened(evidence, episodes)) else {
        return "A problem".to_owned();
    };
    let seconds = episodes.iter().map(|it| it.end).fold(first.end, i64::max) - first.start;
    let ending = episodes.iter().map(|it| it.ending).fold(first.ending, Ending::max);
    match &first.kind {
        EpisodeKind::Release(release) => Phrase::plain(format!("the release of {} failed", release.version)),
        _ if repetitions(episodes) > 1 => repeated(what, episodes).with(&format!("in {}", length(seconds))),
        _ if seconds == 0 => what,
        _ => what.with(&for_how_long(seconds, ending)),
    }
    .sentence()
}

/// Returns how often the same happened to one droplet.
fn repetitions(episodes: &[&Episode]) -> usize {
    let mut counts = BTreeMap::<Option<u64>, usize>::new();
    // The others are found by two sources, or again and again while they last.
    let is_counted = |it: &&&Episode| it.is_failed_droplet() || matches!(it.kind, EpisodeKind::FailedOperation(_));
    for episode in episodes.iter().filter(is_counted) {
        *counts.entry(episode.droplet.filter(|_| episode.is_failed_droplet())).or_default() += 1;
    }
    counts.into_values().min().unwrap_or(1)
}

fn repeated(what: Phrase, episodes: &[&Episode]) -> Phrase {
    match repetitions(episodes) {
        1 => what,
        count => what.with(&format!("{count} times")),
    }
}

fn before<'a>(evidence: &'a Evidence, metric: Metric, at: i64, steps: i64) -> &'a [Sample] {
    evidence.samples_within(metric, [at - steps * evidence.step_s, at - 1])
}

fn median(samples: &[Sample]) -> Option<f64> {
    let mut values: Vec<f64> = samples.iter().map(|it| it.value).collect();
    values.stable_sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}

/// Returns a clear rise of the requests, with its start. A cluster only reaches its limit after it has followed them for a while.
fn rise(evidence: &Evidence, group: &Group) -> Option<(i64, Phrase)> {
    let steps = if group.episodes.iter().any(|it| it.is_limit()) { RELEASE_STEPS } else { super::JOIN_STEPS };
    let earlier = before(evidence, Metric::Requests, group.first.start, steps);
    let usual = median(&earlier[..earlier.len().div_ceil(2)])?;
    let during = evidence.samples_within(Metric::Requests, group.period());
    let peak = during.iter().map(|it| it.value).reduce(f64::max).filter(|peak| *peak >= usual.max(1.0) * RISE)?;
    let first = earlier.iter().chain(during).find(|it| it.value >= usual * RISE)?;
    Some((first.at.as_second(), Phrase::plain(format!("requests rose from {usual:.0}/s to {peak:.0}/s"))))
}

/// Tells what came before a moment, and what after it. The order within a step of the metrics is not known.
fn in_order(clauses: &[(i64, Phrase)], at: i64, step_s: i64) -> Vec<String> {
    let clauses = &clauses[..clauses.len().min(MAX_CLAUSES)];
    let lead = |start: i64| match start - at {
        distance if distance <= -step_s => "Before that,",
        distance if distance < step_s => "At the same time,",
        _ => "Then",
    };
    let sentence = |part: &[(i64, Phrase)]| {
        let texts: Vec<&str> = part.iter().map(|(_, phrase)| phrase.text.as_str()).collect();
        format!("{} {}", lead(part[0].0), texts.join(", and "))
    };
    clauses.chunk_by(|a, b| lead(a.0) == lead(b.0)).map(sentence).collect()
}

fn nothing_stands_out(evidence: &Evidence, group: &Group) -> String {
    let knows_traffic = !before(evidence, Metric::Requests, group.first.start, super::JOIN_STEPS).is_empty();
    let rest = if knows_traffic { ", no release and no rise in traffic" } else { " and no release" };
    let mut refreshes = evidence.recording.refreshes.range(group.first.start..=group.end);
    // Earlier versions only recorded the health checks.
    if refreshes.any(|(_, refresh)| refresh.symptoms.is_none()) {
        "No droplet failed its health check".to_owned()
    } else {
        format!("Nothing stands out: no failed droplet{rest}")
    }
}

fn what_was_done(group: &Group, response: &Response, is_known: bool) -> Vec<String> {
    let names = |lanes: &[&Lane]| phrase::names(&lanes.iter().map(|it| it.droplet.name.clone()).collect::<Vec<_>>());
    let mut actions = Vec::new();
    for episode in &group.episodes {
        if let EpisodeKind::Release(release) = &episode.kind
            && release.result == ReleaseResult::Rejected
        {
            let is_renewal = release.version == release.in_use;
            let back = format!("rejected {} and rolled back to {}", release.version, release.in_use);
            actions.push(if is_renewal { "stopped the release".to_owned() } else { back });
        }
    }
    if actions.is_empty() {
        actions.extend((!response.added.is_empty()).then(|| format!("added {}", names(&response.added).text)));
        actions.extend((!response.removed.is_empty()).then(|| format!("removed {}", names(&response.removed).text)));
    }
    // Commands do not record their operations, so a person may still have done something.
    let is_idle = is_known && !response.has_scaled && response.gone.is_empty();
    let is_limited = group.episodes.iter().any(|it| it.is_limit());
    let own = match &actions[..] {
        [] => (is_idle && !is_limited).then(|| "Autoscaling changed nothing".to_owned()),
        _ => Some(format!("dropscale {}", actions.join(" and "))),
    };
    let verb = if response.gone.len() > 1 { "were deleted" } else { "was deleted" };
    own.into_iter().chain((!response.gone.is_empty()).then(|| names(&response.gone).with(verb).sentence())).collect()
}

/// Says that users got no errors, if that is known.
fn harmless(evidence: &Evidence, group: &Group) -> Option<String> {
    let [start, end] = group.period();
    let has_traffic = !evidence.playback.traffic.is_empty();
    let samples = evidence.samples_within(Metric::Errors, [start, end + evidence.step_s]);
    match samples {
        [] => has_traffic.then(|| "Whether users got errors is not known".to_owned()),
        _ => Some(format!("Errors stayed below {}", percent(evidence.error_limit()))),
    }
}
