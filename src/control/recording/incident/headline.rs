//! The story below a title: what stood out before and after, what dropscale did, and what is
//! unknown.

use std::collections::BTreeMap;

use super::coverage::LAG_STEPS;
use super::episode::{Episode, EpisodeKind};
use super::harm::NOTICED_MS;
use super::phrase::{self, Phrase, length, percent, repetitions};
use super::response::{Departure, Fate, Response};
use super::title::{self, Title};
use super::{Evidence, Group, rise};
use crate::control::recording::entry::ReleaseResult;
use crate::control::recording::{Lane, Symptom};
use crate::model::cluster::Metric;
use crate::util::sort::Sort;
use crate::util::text::clean;

/// The steps have the rest.
const MAX_CLAUSES: usize = 4;

/// When something started, compared with the subject of the title.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    Before,
    Same,
    After,
    Unknown,
}

struct Clause {
    order: Order,
    at: i64,
    phrase: Phrase,
}

pub struct Story<'a> {
    pub evidence: &'a Evidence<'a>,
    /// Those of the whole recording.
    pub episodes: &'a [Episode],
    pub group: &'a Group<'a>,
    pub title: &'a Title<'a>,
    pub response: &'a Response<'a>,
}

impl Story<'_> {
    pub fn tell(&self) -> String {
        let [start, end] = self.title.period;
        let unrecorded_s =
            self.evidence.playback.unrecorded_s([start, end.min(self.evidence.now).max(start)]);
        let (early, late): (Vec<&Departure>, Vec<&Departure>) =
            self.response.departures.iter().partition(|it| self.came_first(it));

        let clauses = self.clauses(&early);
        let mut sentences = in_order(&clauses);
        if unrecorded_s > 0 && unrecorded_s >= end - start {
            sentences.push("dropscale was not recording at that time".to_owned());
        } else if unrecorded_s > 0 {
            sentences.extend(self.changes(&late));
            sentences.push(format!("Nothing was recorded for {} of it", length(unrecorded_s)));
        } else {
            if clauses.is_empty() && self.title.harm.is_some() {
                sentences.extend(self.ruled_out());
            }
            sentences.extend(self.changes(&late));
            if self.response.is_idle && !self.group.episodes.iter().any(|it| it.is_limit()) {
                sentences.push("Autoscaling changed nothing".to_owned());
            }
        }
        sentences.extend(self.errors());
        sentences.extend(self.response_times());
        let sentences: Vec<String> = sentences.iter().map(|it| format!("{}.", clean(it))).collect();
        sentences.join(" ")
    }

    /// Returns true if a droplet left too early to be a response.
    fn came_first(&self, departure: &Departure) -> bool {
        let is_suspect = self.response.suspects.contains(&departure.lane.droplet.id);
        !is_suspect && departure.at < self.title.first.start + self.evidence.step_s
    }

    /// The order within a step of the metrics is not known, and health results take longer.
    fn order(&self, at: i64, is_start_seen: bool, is_seen_late: bool) -> Order {
        let first = self.title.first;
        let margin_s = |is_late| self.evidence.step_s * if is_late { LAG_STEPS } else { 1 };
        let (order, is_certain) = if at <= first.start - margin_s(first.is_seen_late()) {
            (Order::Before, first.is_start_seen)
        } else if at >= first.start + margin_s(is_seen_late) {
            (Order::After, is_start_seen)
        } else {
            (Order::Same, is_start_seen && first.is_start_seen)
        };
        if is_certain { order } else { Order::Unknown }
    }

    fn clauses(&self, departures: &[&Departure]) -> Vec<Clause> {
        let mut clauses = self.episode_clauses();
        if let Some(rise) = rise::find(self.evidence, self.title.period) {
            clauses.push(Clause {
                order: rise.start.map_or(Order::Unknown, |at| self.order(at, true, false)),
                at: rise.start.unwrap_or_default(),
                phrase: Phrase::plain(format!(
                    "requests rose from {:.0}/s to {:.0}/s",
                    rise.from_per_s, rise.to_per_s
                )),
            });
        }

        let mut alike = BTreeMap::<(Order, Fate), Vec<&Departure>>::new();
        for departure in departures {
            let order = self.order(departure.at, departure.is_time_known, false);
            alike.entry((order, departure.fate)).or_default().push(departure);
        }
        for ((order, fate), all) in alike {
            let lanes: Vec<&Lane> = all.iter().map(|it| it.lane).collect();
            clauses.push(Clause { order, at: all[0].at, phrase: describe_fate(fate, &lanes) });
        }
        clauses.stable_sort_by_key(|clause| (clause.order, clause.at));
        clauses
    }

    fn episode_clauses(&self) -> Vec<Clause> {
        let mut by_order = BTreeMap::<Order, Vec<&Episode>>::new();
        let mut told = Vec::new();
        for episode in self.group.episodes.iter().filter(|it| !self.title.episodes.contains(it)) {
            let subject = (episode.droplet, &episode.kind);
            let is_again = told.contains(&subject);
            if !is_again {
                told.push(subject);
            }
            if !is_again || (is_counted(episode) && episode.is_start_seen) {
                let order =
                    self.order(episode.start, episode.is_start_seen, episode.is_seen_late());
                by_order.entry(order).or_default().push(episode);
            }
        }

        let mut clauses = Vec::new();
        for (order, episodes) in by_order {
            for alike in phrase::by_kind(episodes) {
                if let Some(what) = phrase::what_happened(self.evidence, &alike) {
                    clauses.push(Clause {
                        order,
                        at: alike[0].start,
                        phrase: repeated(what, &alike),
                    });
                }
            }
        }
        clauses
    }

    /// Denies the usual causes, as far as they were examined.
    fn ruled_out(&self) -> Option<String> {
        let evidence = self.evidence;
        let [start, end] = self.title.period;
        let lag_s = LAG_STEPS * evidence.step_s;
        let around = [start - lag_s, evidence.now.min(end + lag_s).max(start)];
        let mut near =
            self.episodes.iter().filter(|it| it.start <= around[1] && it.end >= around[0]);
        let is_unremarkable = |it: &Episode| {
            matches!(
                it.kind,
                EpisodeKind::Harm { .. } | EpisodeKind::Symptom(Symptom::ErrorWarning)
            )
        };
        if !near.all(is_unremarkable) || evidence.playback.unrecorded_s(around) > 0 {
            return None;
        }

        let is_checked = evidence.coverage.unchecked_s(around) == 0;
        // 0.3.0 only recorded the health checks.
        if evidence
            .recording
            .refreshes
            .range(around[0]..=around[1])
            .any(|(_, it)| it.symptoms.is_none())
        {
            return is_checked.then(|| "No droplet failed its health check".to_owned());
        }

        let mut denials = Vec::new();
        if is_checked {
            denials.push("no failed droplet");
        }
        let last_release = evidence.recording.releases.range(..=end).next_back();
        if last_release.is_none_or(|(_, it)| it.result != ReleaseResult::OnTrial) {
            denials.push("no release");
        }
        if rise::is_ruled_out(evidence, self.title.period) {
            denials.push("no rise in traffic");
        }
        let lead =
            if self.response.departures.is_empty() { "Nothing stands out:" } else { "There was" };
        match denials[..] {
            [] => None,
            [first, second, third] => Some(format!("{lead} {first}, {second} and {third}")),
            _ => Some(format!("There was {}", denials.join(" and "))),
        }
    }

    fn changes(&self, departures: &[&Departure]) -> Vec<String> {
        let lanes = |fate| {
            departures.iter().filter(|it| it.fate == fate).map(|it| it.lane).collect::<Vec<_>>()
        };
        let mut actions = Vec::new();
        for release in self.group.rejected_releases() {
            if release.version == release.in_use {
                actions.push("stopped the release".to_owned());
            } else {
                actions.push(format!(
                    "rejected {} and rolled back to {}",
                    release.version, release.in_use
                ));
            }
        }
        if actions.is_empty() {
            for (verb, lanes) in
                [("added", &self.response.added), ("removed", &lanes(Fate::Removed))]
            {
                if !lanes.is_empty() {
                    actions.push(format!("{verb} {}", names(lanes).text));
                }
            }
        }

        let mut sentences = Vec::new();
        if !actions.is_empty() {
            sentences.push(format!("dropscale {}", actions.join(" and ")));
        }
        for fate in [Fate::Deleted, Fate::OutOfService] {
            let lanes = lanes(fate);
            if !lanes.is_empty() {
                sentences.push(describe_fate(fate, &lanes).sentence());
            }
        }
        sentences
    }

    /// Says what the title leaves open about errors.
    fn errors(&self) -> Vec<String> {
        let coverage = self.evidence.coverage;
        if self.evidence.playback.traffic.is_empty() {
            return Vec::new();
        }
        let is_told = self.title.is_about(Metric::Errors);
        let [start, end] = self.title.period;
        // A failure starts before it is seen.
        let period = [start - LAG_STEPS * coverage.step_s, end];
        let Some(peak) = coverage.peak(Metric::Errors, period) else {
            return vec!["Whether users got errors is not known".to_owned()];
        };

        let mut sentences = Vec::new();
        if !is_told && peak > coverage.error_limit {
            sentences.push(format!("Errors reached {}", percent(peak)));
        }
        let unmeasured_s = coverage.unmeasured_s(Metric::Errors, self.title.period);
        if unmeasured_s > 0 {
            sentences.push(format!("Errors were not measured for {} of it", length(unmeasured_s)));
        }
        if !is_told && sentences.is_empty() && coverage.unmeasured_s(Metric::Errors, period) == 0 {
            let until = if coverage.awaits_samples(Metric::Errors, end) {
                " up to the last sample"
            } else {
                ""
            };
            sentences.push(format!("Errors stayed below {}{until}", percent(coverage.error_limit)));
        }
        sentences
    }

    fn response_times(&self) -> Option<String> {
        // They can last much longer than the errors in the title.
        if self.title.is_about(Metric::Errors)
            && self.title.slow.iter().any(|it| it.is_problem(self.evidence.step_s))
        {
            let peak = title::worst(Metric::ResponseTime, &self.title.slow)?;
            return Some(title::harm(Metric::ResponseTime, peak.value, &self.title.slow));
        }

        let peak = self.evidence.coverage.peak(Metric::ResponseTime, self.title.period)?;
        let is_told = self
            .title
            .harm
            .is_some_and(|(metric, told)| metric == Metric::ResponseTime && told.value >= peak);
        if is_told || peak < NOTICED_MS {
            return None;
        }
        Some(format!("Response times reached {}", Metric::ResponseTime.format(peak)))
    }
}

/// The other episodes are found by two sources, or again and again while they last.
fn is_counted(episode: &Episode) -> bool {
    episode.is_failed_droplet() || matches!(episode.kind, EpisodeKind::FailedOperation(_))
}

/// Adds how often it happened, if that is the same for each droplet.
fn repeated(what: Phrase, episodes: &[&Episode]) -> Phrase {
    let counts: Vec<usize> =
        phrase::by_droplet(episodes).iter().map(|it| repetitions(it)).collect();
    if is_counted(episodes[0]) && counts[0] > 1 && counts.iter().all(|count| *count == counts[0]) {
        return what.with(&format!("{} times", counts[0]));
    }
    what
}

fn in_order(clauses: &[Clause]) -> Vec<String> {
    let mut sentences = Vec::new();
    for part in clauses[..clauses.len().min(MAX_CLAUSES)].chunk_by(|a, b| a.order == b.order) {
        let lead = match part[0].order {
            Order::Before => "Before that,",
            Order::Same => "At the same time,",
            Order::After => "Then",
            Order::Unknown => "Also,",
        };
        let texts: Vec<&str> = part.iter().map(|clause| clause.phrase.text.as_str()).collect();
        sentences.push(format!("{lead} {}", texts.join(", and ")));
    }
    sentences
}

fn names(lanes: &[&Lane]) -> Phrase {
    phrase::names(&lanes.iter().map(|it| it.droplet.name.clone()).collect::<Vec<_>>())
}

fn describe_fate(fate: Fate, lanes: &[&Lane]) -> Phrase {
    let who = names(lanes);
    match fate {
        Fate::Removed => Phrase::plain(format!("dropscale removed {}", who.text)),
        Fate::Deleted => who.with(if lanes.len() > 1 { "were deleted" } else { "was deleted" }),
        Fate::OutOfService => who.with("stopped serving"),
    }
}
