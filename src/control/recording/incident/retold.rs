//! The events that only repeat a step of an incident.

use std::collections::BTreeSet;

use super::episode::{Ending, Episode, EpisodeKind};
use super::steps::recovered_at;
use super::{Group, RecordedFacts};
use crate::control::recording::Symptom;
use crate::control::worker::{Event, EventKind, EventSource, Topic};
use crate::model::cluster::Metric;
use crate::model::findings::Level;

/// The moments at which the steps of an incident tell what a finding has reported.
#[derive(Debug, Clone, PartialEq)]
pub struct Retold {
    /// The starts of problems, each with its droplet.
    bad_news: BTreeSet<(i64, Option<u64>)>,
    good_news: BTreeSet<(i64, Option<u64>)>,
    tolerance_s: i64,
}

impl Retold {
    /// `start` is the time of the incident's first step.
    pub fn new(facts: &RecordedFacts, group: &Group, start: i64) -> Self {
        let mut retold = Self {
            bad_news: BTreeSet::new(),
            good_news: BTreeSet::new(),
            tolerance_s: (facts.step_s / 8).max(1),
        };
        for episode in &group.episodes {
            if episode.symptom().is_some() {
                retold.add_symptom(facts, episode);
            }
            if episode.start >= start {
                retold.add_reports(facts, episode, start);
            }
        }
        retold
    }

    /// The refresh that records a symptom also reports it.
    fn add_symptom(&mut self, facts: &RecordedFacts, episode: &Episode) {
        self.bad_news.insert((episode.start, episode.droplet));
        if let Some(at) = recovered_at(facts, episode) {
            self.good_news.insert((at, episode.droplet));
        }
        // The events of versions before 0.12.0 have no topic.
        if episode.symptom() == Some(&Symptom::ErrorWarning) && episode.ending == Ending::Seen {
            self.good_news.insert((episode.end, None));
        }
    }

    /// Errors, and the release of another process, are reported some time after they start. A stall is
    /// suspected before it is recorded, but not before the `start` of its incident.
    fn add_reports(&mut self, facts: &RecordedFacts, episode: &Episode, start: i64) {
        let (topic, [from, to]) = match episode.kind {
            EpisodeKind::Harm { metric: Metric::Errors, .. } => {
                (Topic::Errors, [episode.start, episode.end + facts.join_s()])
            }
            EpisodeKind::Release(_) => (Topic::ReleaseStart, facts.time_to_report(episode.start)),
            EpisodeKind::Symptom(Symptom::Stall) => (Topic::Stall, [start, episode.end]),
            _ => return,
        };

        for (_, event) in &facts.recording.events {
            let is_of_episode = event.topic == Some(topic) && (from..=to).contains(&event.at);
            if !is_of_episode || event.source == Some(EventSource::Actor) {
                continue;
            }
            if event.level != Level::Done {
                self.bad_news.insert((event.at, None));
            } else if episode.ending == Ending::Seen {
                self.good_news.insert((event.at, None));
            }
        }
    }

    pub fn contains(&self, event: &Event) -> bool {
        let is_finding = matches!(
            event.kind,
            EventKind::Finding { .. }
                | EventKind::FindingResolved { .. }
                | EventKind::Recommendation { .. }
        );
        let news = if event.level() == Level::Done { &self.good_news } else { &self.bad_news };
        let id = event.kind.droplet().map(|id| id.0);
        is_finding && self.is_near(news, event.at.as_second(), id)
    }

    fn is_near(&self, news: &BTreeSet<(i64, Option<u64>)>, at: i64, id: Option<u64>) -> bool {
        let mut near = news.range((at - self.tolerance_s, None)..(at + self.tolerance_s + 1, None));
        // An event without a droplet can be about several.
        near.any(|(_, other)| id.is_none() || id == *other)
    }
}
