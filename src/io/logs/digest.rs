//! Turns batches of lines into a summary and its caveats, for the Logs tab and `logs --summary`.

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use super::facts::{BalancerTraits, read_facts};
use super::notices::{Caveat, Notices};
use super::{LogBatch, LogLine, LogNotice, LogOrigin};
use crate::model::cluster::{DropletId, Observation, short_list};
use crate::model::findings::Level;
use crate::model::log_summary::{LineFacts, RowKey, Summary, Suspect, Tally};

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
    /// The second before which a log lacks lines, although the batch can have older ones.
    complete_since_s: Option<i64>,
}

impl ParsedBatch {
    /// Parses a batch in parts, which are small enough to be handled between two keys.
    pub(crate) fn parts(batch: LogBatch, balancer: BalancerTraits) -> impl Iterator<Item = Self> {
        const MAX_LINES: usize = 10_000;

        let LogBatch { lines, mut notices, pending, left_out } = batch;
        let complete_since_s = notices.iter().filter_map(|(_, it)| it.complete_since_s()).max();
        notices.retain(|(_, notice)| notice.complete_since_s().is_none());

        let count = lines.len().div_ceil(MAX_LINES).max(1);
        let parse = move |line| ParsedLine { facts: read_facts(&line, &balancer), line };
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

/// What has been read so far.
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

        for ParsedLine { line, facts } in &batch.lines {
            self.tally.add_droplet(line.origin.id, &line.origin.name);
            self.tally.add(line.origin.id, line.at, facts);
        }
    }

    pub fn summarise(&mut self, since: Timestamp, until: Timestamp, chosen: &[RowKey]) -> Summary {
        self.removed.retain(|id| !self.tally.remove_if_empty(*id));
        self.tally.summarise(since, until, chosen)
    }

    pub fn tally(&self) -> &Tally {
        &self.tally
    }

    /// Names the droplets that were read and should have logged requests, but have not.
    pub fn explain_silence(&self, summary: &Summary, observation: &Observation) -> Option<Caveat> {
        let readable = summary.silent.iter().filter(|id| !self.notices.lacks_lines(**id));
        let mut silent: Vec<_> = readable.filter_map(|id| observation.member(*id)).collect();
        if silent.is_empty() {
            return None;
        }
        if summary.total.requests == 0 {
            let text = "No access log has requests in this period. If yours is elsewhere, name it \
                        in the setting logs.files";
            return Some(Caveat { level: Level::Info, text: text.to_owned() });
        }

        // A new clone only gets requests once it has passed its check.
        silent.retain(|member| member.attached && !member.is_pending());
        silent.retain(|member| member.droplet.created_at < summary.period.until);
        if silent.is_empty() {
            return None;
        }
        let names = short_list(&silent, |member| LogOrigin::new(&member.droplet).name.clone());
        let text = format!("{names}: no requests logged. Check the health and the web server");
        Some(Caveat { level: Level::Warning, text })
    }
}

impl Caveat {
    /// Returns the doubt that sticky sessions cast on a summary.
    pub fn of_sticky_sessions(summary: &Summary) -> Option<Self> {
        let Some(Suspect::Droplets { .. }) = summary.suspect else { return None };
        let text = "Sessions are sticky, so one visitor may be the cause, and not the droplet";
        Some(Self { level: Level::Warning, text: text.to_owned() })
    }
}
