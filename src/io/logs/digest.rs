//! Turns batches of lines into a summary, for the Logs tab and `logs --summary`.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;

use super::author::split_log;
use super::facts::{AgentNames, LineRules, read_facts};
use super::notices::Notices;
use super::{LogBatch, LogLine, LogNotice, LogOrigin};
use crate::model::cluster::{DropletId, Health, Observation, Responses};
use crate::model::log_summary::{BalancerCounts, Expected, LineFacts, RowKey, Summary, Tally};

/// How long after its boot a new clone may still be waiting for its first request.
const TIME_TO_JOIN: Duration = Duration::from_secs(600);

/// A line, and what it means for the summary.
pub struct ParsedLine {
    pub line: LogLine,
    pub facts: LineFacts,
}

/// A [`LogBatch`] whose lines were parsed.
pub struct ParsedBatch {
    pub lines: Vec<ParsedLine>,
    pub notices: Vec<(Arc<LogOrigin>, LogNotice)>,
    pub pending: usize,
    pub left_out: usize,
    /// The Unix time from which all logs are complete. The batch can have older lines of some logs.
    complete_since_s: Option<i64>,
}

impl ParsedBatch {
    /// Parses a batch in parts that are small enough not to delay the response to a key.
    pub(crate) fn parts(batch: LogBatch, rules: LineRules) -> impl Iterator<Item = Self> {
        const MAX_LINES: usize = 10_000;

        let LogBatch { lines, mut notices, pending, left_out } = batch;
        let mut complete_since_s = None;
        notices.retain(|(_, notice)| {
            let LogNotice::CompleteSince(second) = notice else { return true };
            complete_since_s = complete_since_s.max(Some(*second));
            false
        });

        let count = lines.len().div_ceil(MAX_LINES).max(1);
        let mut agents = AgentNames::default();
        let parse = move |line| ParsedLine { facts: read_facts(&line, &rules, &mut agents), line };
        let mut lines = lines.into_iter().map(parse);
        (0..count).map(move |_| Self {
            lines: lines.by_ref().take(MAX_LINES).collect(),
            notices: std::mem::take(&mut notices),
            pending,
            left_out,
            complete_since_s,
        })
    }
}

/// The requests, errors and notices that were read so far, from which summaries are made.
#[derive(Default)]
pub(crate) struct Digest {
    tally: Tally,
    pub notices: Notices,
    removed: BTreeSet<DropletId>,
}

impl Digest {
    pub fn add(&mut self, batch: &ParsedBatch) {
        self.notices.left_out = batch.left_out;
        if let Some(second) = batch.complete_since_s {
            self.tally.cut_before(second);
        }
        for (origin, notice) in &batch.notices {
            self.tally.add_droplet(origin.id, &origin.name);
            match notice {
                LogNotice::Truncated(_) => self.tally.cut(origin.id),
                LogNotice::Removed => _ = self.removed.insert(origin.id),
                _ => {}
            }
            self.notices.add(Arc::clone(origin), notice.clone());
        }

        let mut previous = None;
        for ParsedLine { line, facts } in &batch.lines {
            if previous != Some(line.origin.id) {
                previous = Some(line.origin.id);
                self.tally.add_droplet(line.origin.id, &line.origin.name);
            }
            self.tally.add(line.origin.id, line.at, split_log(line).0, facts);
        }
    }

    pub fn summarise(
        &mut self,
        since: Timestamp,
        until: Timestamp,
        chosen: &[RowKey],
        expected: &Expected,
    ) -> Summary {
        self.removed.retain(|id| !self.tally.remove_if_empty(*id));
        self.tally.summarise(since, until, chosen, expected)
    }

    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Returns what unfiltered logs should have, given the load balancer's responses in each `step`.
    pub fn expected(
        &self,
        observation: &Observation,
        responses: &[Responses],
        step: Duration,
    ) -> Expected {
        let mut expected = Expected::default();
        let mut unhealthy = BTreeSet::new();
        for member in &observation.members {
            let id = member.droplet.id;
            if self.notices.lacks_lines(id) {
                expected.unread.insert(id);
            }
            if member.health == Health::Unhealthy {
                unhealthy.insert(id);
            }
            if member.attached && !member.is_pending() {
                let booted_at = observation.booted_at(member);
                expected
                    .serving
                    .insert(id, booted_at.checked_add(TIME_TO_JOIN).unwrap_or(booted_at));
            }
        }

        expected.balancer = observation.load_balancer.as_ref().map(|balancer| BalancerCounts {
            droplets: balancer.members.len(),
            unhealthy,
            steps: responses.to_vec(),
            step,
        });
        expected
    }
}
