//! The story below a title: what stood out before and after, what dropscale did, and what is
//! unknown.

use std::collections::{BTreeMap, BTreeSet};

use super::coverage::LAG_STEPS;
use super::episode::{Ending, Episode, EpisodeKind};
use super::harm::NOTICED_MS;
use super::phrase::{self, Phrase, length, percent, repetitions};
use super::response::{self, Departure, Fate, Response};
use super::title::{self, Title};
use super::{Group, RecordedFacts, rise};
use crate::control::recording::entry::{RecordedRelease, ReleaseResult};
use crate::control::recording::{Lane, Symptom};
use crate::model::cluster::Metric;
use crate::util::text::clean;

/// The most clauses about other events that a headline has. The incident's steps list the rest.
const MAX_CLAUSES: usize = 4;

/// How quickly a sign of trouble is reported. Results of health checks arrive later than others.
#[derive(Clone, Copy)]
enum Arrival {
    Prompt,
    Late,
}

impl Arrival {
    fn of(episode: &Episode) -> Self {
        if episode.is_seen_late() { Self::Late } else { Self::Prompt }
    }

    /// Returns how many metric steps must lie between two events for their order to be certain.
    fn margin_steps(self) -> i64 {
        match self {
            Self::Prompt => 1,
            Self::Late => LAG_STEPS,
        }
    }
}

/// When something started, compared with the subject of the title.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Order {
    Before,
    Same,
    After,
    Unknown,
    /// After the visitors were fine again, so it cannot be a cause.
    Later,
}

struct Clause {
    order: Order,
    at: i64,
    phrase: Phrase,
}

pub struct Story<'a> {
    pub facts: &'a RecordedFacts<'a>,
    /// The episodes of the whole recording, not only of this incident.
    pub episodes: &'a [Episode],
    pub group: &'a Group<'a>,
    pub title: &'a Title<'a>,
    pub response: &'a Response<'a>,
}

impl Story<'_> {
    pub fn tell(&self) -> String {
        let [start, end] = self.title.period;
        let end_so_far = end.min(self.facts.now).max(start);
        let unrecorded_s = self.facts.playback.unrecorded_s([start, end_so_far]);
        let (mut early_departures, mut late_departures): (Vec<&Departure>, Vec<&Departure>) =
            self.response.departures.iter().partition(|departure| self.came_first(departure));
        late_departures.retain(|departure| !self.is_rolled_back(departure));
        if self.has_known_cause() {
            early_departures.retain(|departure| !self.is_bystander(departure));
        }

        let clauses = self.clauses(&early_departures);
        let mut sentences = in_order(&clauses);
        let has_gap = unrecorded_s > 0;
        let is_all_unrecorded = has_gap && unrecorded_s >= end - start;
        if is_all_unrecorded {
            sentences.push("dropscale was not recording at that time".to_owned());
        } else if has_gap {
            sentences.extend(self.changes(&late_departures));
            sentences.push(format!("Nothing was recorded for {} of it", length(unrecorded_s)));
        } else {
            let taken_out = self.taken_out_at_end();
            if self.is_only_change(&taken_out) {
                let were = if taken_out.len() > 1 { "were" } else { "was" };
                let who = self.names(&taken_out, "the").text;
                sentences.push(format!("The errors ended after {who} {were} taken out"));
                late_departures.retain(|departure| {
                    let is_named =
                        taken_out.iter().any(|it| it.droplet.id == departure.lane.droplet.id);
                    !is_named || departure.fate != Fate::OutOfService
                });
            } else if taken_out.is_empty() && clauses.is_empty() && self.title.harm.is_some() {
                // Only a complete recording can show that something did not happen.
                sentences.extend(self.ruled_out());
            }
            sentences.extend(self.changes(&late_departures));
            let was_at_limit = self.group.episodes.iter().any(|episode| episode.is_limit());
            if self.response.is_idle && !was_at_limit {
                sentences.push("Autoscaling changed nothing".to_owned());
            }
        }
        sentences.extend(self.errors());
        sentences.extend(self.response_times());

        let sentences: Vec<String> =
            sentences.iter().map(|text| format!("{}.", clean(text))).collect();
        sentences.join(" ")
    }

    fn taken_out_at_end(&self) -> Vec<&Lane> {
        match self.title.episodes.last() {
            Some(errors) if self.title.is_about(Metric::Errors) => {
                response::taken_out_at_end(self.facts, self.group, errors)
            }
            _ => Vec::new(),
        }
    }

    /// Returns true if nothing but the departure of these droplets can have ended the errors.
    fn is_only_change(&self, taken_out: &[&Lane]) -> bool {
        let Some(errors) = self.title.episodes.last() else { return false };
        let is_named = |lane: &Lane| taken_out.iter().any(|it| it.droplet.id == lane.droplet.id);
        // The arrival of a clone is a change of its own, even if the same clone leaves again.
        let is_departure = |lane: &Lane| is_named(lane) && lane.droplet.created_at < errors.start;
        !taken_out.is_empty() && response::changed_during(self.facts, errors).all(is_departure)
    }

    /// Returns true if a droplet left too early to be a response.
    fn came_first(&self, departure: &Departure) -> bool {
        let is_suspect = self.response.suspects.contains(&departure.lane.droplet.id);
        !is_suspect && departure.at < self.title.first.start + self.facts.step_s
    }

    /// Returns true if something explains the incident that too few droplets would not cause.
    fn has_known_cause(&self) -> bool {
        let mut unhealthy = BTreeSet::new();
        for episode in &self.group.episodes {
            let order = self.order(episode.start, episode.is_start_seen, Arrival::of(episode));
            match episode.symptom() {
                _ if order == Order::Later => {}
                // A stall takes several samples to diagnose.
                Some(Symptom::Stall) => return true,
                Some(Symptom::Unhealthy) if order != Order::After => {
                    unhealthy.insert(episode.droplet);
                }
                Some(Symptom::Off | Symptom::Runaway { .. }) if order != Order::After => {
                    return true;
                }
                _ => {}
            }
        }

        // An overload makes several droplets fail their check.
        unhealthy.len() == 1
            || self.group.rejected_releases().next().is_some()
            || !self.taken_out_at_end().is_empty()
    }

    /// Returns true for a droplet of a rejected version, whose end the rollback implies.
    fn is_rolled_back(&self, departure: &Departure) -> bool {
        let version = departure.lane.droplet.version.as_ref();
        let mut rejected = self.group.rejected_releases();
        rejected
            .any(|release| release.version != release.in_use && version == Some(&release.version))
    }

    /// Returns true for an earlier removal, and for a droplet that left during the previous incident.
    fn is_bystander(&self, departure: &Departure) -> bool {
        let is_earlier_removal =
            departure.fate == Fate::Removed && departure.at < self.title.first.start;
        is_earlier_removal || departure.at <= self.group.previous_end + self.facts.step_s
    }

    /// Compares a moment with the start of what the title is about.
    fn order(&self, at: i64, is_start_seen: bool, arrival: Arrival) -> Order {
        let first = self.title.first;
        let step_s = self.facts.step_s;
        let surely_before = first.start - Arrival::of(first).margin_steps() * step_s;
        let surely_after = first.start + arrival.margin_steps() * step_s;

        // A start that was not seen may have been earlier, which can reverse the order.
        let (order, is_certain) = if at <= surely_before {
            (Order::Before, first.is_start_seen)
        } else if at >= surely_after {
            (Order::After, is_start_seen)
        } else {
            (Order::Same, is_start_seen && first.is_start_seen)
        };
        match self.harm_end() {
            Some(end) if at >= end + arrival.margin_steps() * step_s && is_start_seen => {
                Order::Later
            }
            Some(end) if at >= end && order == Order::After => Order::Unknown,
            _ if is_certain => order,
            _ => Order::Unknown,
        }
    }

    /// Returns when the errors or slow responses of the title were seen to end.
    fn harm_end(&self) -> Option<i64> {
        self.title.harm?;
        let last = self.title.episodes.last()?;
        if last.ending == Ending::Seen { Some(last.end) } else { None }
    }

    fn clauses(&self, departures: &[&Departure]) -> Vec<Clause> {
        let mut clauses = self.episode_clauses();
        clauses.extend(self.rise_clause());
        clauses.extend(self.departure_clauses(departures));
        clauses.sort_by_key(|clause| (clause.order, clause.at));
        clauses
    }

    fn rise_clause(&self) -> Option<Clause> {
        let rise = rise::find(self.facts, self.title.period)?;
        let order = match rise.start {
            Some(start) => {
                let is_start_seen = true;
                self.order(start, is_start_seen, Arrival::Prompt)
            }
            None => Order::Unknown,
        };
        let text = format!("requests rose from {:.0}/s to {:.0}/s", rise.from_per_s, rise.to_per_s);
        Some(Clause { order, at: rise.start.unwrap_or_default(), phrase: Phrase::plain(text) })
    }

    fn departure_clauses(&self, departures: &[&Departure]) -> Vec<Clause> {
        let mut groups = BTreeMap::<(Order, Fate), Vec<&Departure>>::new();
        for departure in departures {
            let order = self.order(departure.at, departure.is_time_known, Arrival::Prompt);
            groups.entry((order, departure.fate)).or_default().push(departure);
        }

        let mut clauses = Vec::new();
        for ((order, fate), group) in groups {
            let lanes: Vec<&Lane> = group.iter().map(|departure| departure.lane).collect();
            clauses.push(Clause {
                order,
                at: group[0].at,
                phrase: self.describe_fate(fate, &lanes),
            });
        }
        clauses
    }

    fn episode_clauses(&self) -> Vec<Clause> {
        let mut by_order = BTreeMap::<Order, Vec<&Episode>>::new();
        for episode in self.episodes_to_mention() {
            let order = self.order(episode.start, episode.is_start_seen, Arrival::of(episode));
            by_order.entry(order).or_default().push(episode);
        }

        let mut clauses = Vec::new();
        for (order, episodes) in by_order {
            for same_kind in phrase::by_kind(episodes) {
                let Some(what) = phrase::what_happened(self.facts, &same_kind) else { continue };
                let phrase = repeated(what, &same_kind);
                clauses.push(Clause { order, at: same_kind[0].start, phrase });
            }
        }
        clauses
    }

    /// Returns the episodes that the title leaves out. A repetition is only included if it can be
    /// counted.
    fn episodes_to_mention(&self) -> Vec<&Episode> {
        let mut episodes = Vec::new();
        let mut subjects = Vec::new();
        for &episode in &self.group.episodes {
            if self.title.episodes.contains(&episode) {
                continue;
            }

            let subject = (episode.droplet, &episode.kind);
            if !subjects.contains(&subject) {
                subjects.push(subject);
                episodes.push(episode);
            } else if is_counted(episode) && episode.is_start_seen {
                episodes.push(episode);
            }
        }
        episodes
    }

    /// Lists the usual causes that the recording rules out, such as a release or a failed droplet.
    fn ruled_out(&self) -> Option<String> {
        let facts = self.facts;
        let [start, end] = self.title.period;
        let lag_s = LAG_STEPS * facts.step_s;
        let from = start - lag_s;
        let to = facts.now.min(end + lag_s).max(start);
        if self.has_possible_cause([from, to]) || facts.playback.unrecorded_s([from, to]) > 0 {
            return None;
        }

        let is_health_known = facts.coverage.unchecked_s([from, to]) == 0;
        // 0.3.0 only recorded the health checks.
        let mut refreshes = facts.recording.refreshes.range(from..=to);
        if refreshes.any(|(_, refresh)| refresh.symptoms.is_none()) {
            return is_health_known.then(|| "No droplet failed its health check".to_owned());
        }

        let mut denials = Vec::new();
        if is_health_known {
            denials.push("no failed droplet");
        }
        let last_release = facts.recording.releases.range(..=end).next_back();
        if last_release.is_none_or(|(_, release)| release.result != ReleaseResult::OnTrial) {
            denials.push("no release");
        }
        if rise::is_ruled_out(facts, self.title.period) {
            denials.push("no rise in traffic");
        }
        self.join_denials(&denials)
    }

    /// Returns true if a period has any episode besides the harm itself.
    fn has_possible_cause(&self, [from, to]: [i64; 2]) -> bool {
        self.episodes.iter().any(|episode| {
            let is_harm = matches!(
                episode.kind,
                EpisodeKind::Harm { .. } | EpisodeKind::Symptom(Symptom::ErrorWarning)
            );
            !is_harm && episode.start <= to && episode.end >= from
        })
    }

    fn join_denials(&self, denials: &[&str]) -> Option<String> {
        let lead =
            if self.response.departures.is_empty() { "Nothing stands out:" } else { "There was" };
        match denials {
            [] => None,
            [first, second, third] => Some(format!("{lead} {first}, {second} and {third}")),
            _ => Some(format!("There was {}", denials.join(" and "))),
        }
    }

    fn changes(&self, departures: &[&Departure]) -> Vec<String> {
        let mut sentences = Vec::new();
        let actions = self.actions(departures);
        if !actions.is_empty() {
            sentences.push(format!("dropscale {}", actions.join(" and ")));
        }

        for fate in [Fate::Deleted, Fate::OutOfService] {
            let lanes = lanes_with_fate(departures, fate);
            if !lanes.is_empty() {
                sentences.push(self.describe_fate(fate, &lanes).sentence());
            }
        }
        sentences
    }

    /// Says what dropscale did. A rollback is reported in place of its additions and removals.
    fn actions(&self, departures: &[&Departure]) -> Vec<String> {
        let rollbacks: Vec<_> = self.group.rejected_releases().map(describe_rollback).collect();
        if !rollbacks.is_empty() {
            return rollbacks;
        }

        let mut actions = Vec::new();
        if !self.response.added.is_empty() {
            actions.push(format!("added {}", self.names(&self.response.added, "a").text));
        }
        let removed = lanes_with_fate(departures, Fate::Removed);
        if !removed.is_empty() {
            actions.push(format!("removed {}", self.names(&removed, "the").text));
        }
        actions
    }

    /// Lists the names of droplets. A droplet that reuses the name of an earlier one in the story
    /// is called "a new web002" or "the new web002", depending on `article`.
    fn names(&self, lanes: &[&Lane], article: &str) -> Phrase {
        // The plain names come first, because "a new" could seem to apply to those that follow it.
        let (reused, plain): (Vec<&Lane>, Vec<&Lane>) =
            lanes.iter().partition(|lane| self.has_predecessor(lane));
        let mut names: Vec<String> = plain.iter().map(|lane| lane.droplet.name.clone()).collect();
        names.extend(reused.iter().map(|lane| format!("{article} new {}", lane.droplet.name)));

        let phrase = phrase::names(&names);
        if plain.is_empty() { Phrase::plain(phrase.text) } else { phrase }
    }

    /// Returns true if the story tells of an older droplet with the same name.
    fn has_predecessor(&self, lane: &Lane) -> bool {
        self.response.departures.iter().any(|departure| {
            let other = &departure.lane.droplet;
            other.name == lane.droplet.name && other.created_at < lane.droplet.created_at
        })
    }

    fn describe_fate(&self, fate: Fate, lanes: &[&Lane]) -> Phrase {
        let is_added =
            |lane: &&Lane| self.response.added.iter().any(|it| it.droplet.id == lane.droplet.id);
        let who = self.names(lanes, if lanes.iter().any(is_added) { "the" } else { "a" });
        match fate {
            Fate::Removed => Phrase::plain(format!("dropscale removed {}", who.text)),
            Fate::Deleted => who.with(if lanes.len() > 1 { "were deleted" } else { "was deleted" }),
            Fate::OutOfService => who.with("stopped serving"),
        }
    }

    /// Says what the title leaves open about errors.
    fn errors(&self) -> Vec<String> {
        let coverage = self.facts.coverage;
        if self.facts.playback.traffic.is_empty() {
            return Vec::new();
        }

        let is_in_title = self.title.is_about(Metric::Errors);
        let [start, end] = self.title.period;
        // A failure starts before it is seen.
        let with_lead_up = [start - LAG_STEPS * coverage.step_s, end];
        let Some(peak) = coverage.peak(Metric::Errors, with_lead_up) else {
            return vec!["Whether users got errors is not known".to_owned()];
        };

        let mut sentences = Vec::new();
        let is_above_limit = peak > coverage.error_limit;
        if is_above_limit && !is_in_title {
            sentences.push(format!("Errors reached {}", percent(peak)));
        }
        let unmeasured_s = coverage.unmeasured_s(Metric::Errors, self.title.period);
        if unmeasured_s > 0 {
            sentences.push(format!("Errors were not measured for {} of it", length(unmeasured_s)));
        }
        let may_have_had_errors = is_in_title || is_above_limit || unmeasured_s > 0;
        if !may_have_had_errors {
            sentences.extend(self.deny_errors(with_lead_up));
        }
        sentences
    }

    /// Says that errors stayed below the limit, unless a sample of the period is missing.
    fn deny_errors(&self, [start, end]: [i64; 2]) -> Option<String> {
        let coverage = self.facts.coverage;
        if coverage.unmeasured_s(Metric::Errors, [start, end]) != 0 {
            return None;
        }

        let until = if coverage.awaits_samples(Metric::Errors, end) {
            " up to the last sample"
        } else {
            ""
        };
        Some(format!("Errors stayed below {}{until}", percent(coverage.error_limit)))
    }

    fn response_times(&self) -> Option<String> {
        // Slow responses can last much longer than the errors in the title.
        let slow = &self.title.slow;
        let is_seriously_slow = slow.iter().any(|episode| episode.is_problem(self.facts.step_s));
        if self.title.is_about(Metric::Errors) && is_seriously_slow {
            let peak = title::worst(Metric::ResponseTime, slow)?;
            return Some(title::describe_harm(Metric::ResponseTime, peak.value, slow));
        }

        let peak = self.facts.coverage.peak(Metric::ResponseTime, self.title.period)?;
        let is_in_title = self.title.peak(Metric::ResponseTime).is_some_and(|named| named >= peak);
        if is_in_title || peak < NOTICED_MS {
            return None;
        }
        Some(format!("Response times reached {}", Metric::ResponseTime.format(peak)))
    }
}

fn lanes_with_fate<'a>(departures: &[&Departure<'a>], fate: Fate) -> Vec<&'a Lane> {
    let matching = departures.iter().filter(|departure| departure.fate == fate);
    matching.map(|departure| departure.lane).collect()
}

fn describe_rollback(release: &RecordedRelease) -> String {
    if release.version == release.in_use {
        return "stopped the release".to_owned();
    }
    format!("rejected {} and rolled back to {}", release.version, release.in_use)
}

/// Returns true if each episode of this kind is a separate failure that can be counted. Other kinds
/// are reported by two sources, or repeatedly while they last.
fn is_counted(episode: &Episode) -> bool {
    episode.is_failed_droplet() || matches!(episode.kind, EpisodeKind::FailedOperation(_))
}

/// Appends a count such as "3 times" if every droplet has failed equally often.
fn repeated(what: Phrase, episodes: &[&Episode]) -> Phrase {
    let counts: Vec<usize> =
        phrase::by_droplet(episodes).iter().map(|group| repetitions(group)).collect();
    if is_counted(episodes[0]) && counts[0] > 1 && counts.iter().all(|count| *count == counts[0]) {
        return what.with(&format!("{} times", counts[0]));
    }
    what
}

fn in_order(clauses: &[Clause]) -> Vec<String> {
    let mut sentences = Vec::new();
    let shown = &clauses[..clauses.len().min(MAX_CLAUSES)];
    for part in shown.chunk_by(|left, right| left.order == right.order) {
        let lead = match part[0].order {
            Order::Before => "Before that,",
            Order::Same => "At the same time,",
            Order::After => "Then",
            Order::Unknown => "Also,",
            Order::Later => "After that had ended,",
        };
        let texts: Vec<&str> = part.iter().map(|clause| clause.phrase.text.as_str()).collect();
        sentences.push(format!("{lead} {}", texts.join(", and ")));
    }
    sentences
}
