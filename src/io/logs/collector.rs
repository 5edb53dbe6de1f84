//! Keeps a reader running for each droplet while droplets come and go, and returns their lines in
//! batches.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use tokio::sync::mpsc;
use tokio::time::{Instant, Interval, MissedTickBehavior, interval};

use super::merge::{MERGE_DELAY, Merger};
use super::{LogEnd, LogLine, LogNotice, LogOrigin, LogQuery, LogReader, LogReport, LogSink};
use crate::io::ssh::{SshError, Streams, check_running};
use crate::model::cluster::{Droplet, DropletId};

/// The time between two batches. Each one can redraw a whole screen.
const BATCH_INTERVAL: Duration = Duration::from_millis(250);

/// Readers block when this many reports are queued.
const MAX_REPORTS: usize = 1024;

/// New lines and notices.
#[derive(Debug, Default)]
pub struct LogBatch {
    /// The lines, the oldest first. Those of a slow droplet can be older than the last batch.
    pub lines: Vec<LogLine>,
    pub notices: Vec<(Arc<LogOrigin>, LogNotice)>,
    /// The number of droplets whose past is still missing.
    pub pending: usize,
    /// The number of droplets beyond [`super::MAX_DROPLETS`].
    pub left_out: usize,
}

struct DropletLog {
    origin: Arc<LogOrigin>,
    is_pending: bool,
    is_connected: bool,
    newest: Option<Timestamp>,
    last_notice: Option<LogNotice>,
}

impl DropletLog {
    fn new(droplet: &Droplet) -> Self {
        Self {
            origin: LogOrigin::new(droplet),
            is_pending: false,
            is_connected: false,
            newest: None,
            last_notice: None,
        }
    }
}

/// Reads the logs of many droplets, until it is dropped.
pub struct Collector {
    reader: Arc<dyn LogReader>,
    query: LogQuery,
    droplets: BTreeMap<DropletId, DropletLog>,
    readers: Streams,
    sender: mpsc::Sender<(Arc<LogOrigin>, LogReport)>,
    reports: mpsc::Receiver<(Arc<LogOrigin>, LogReport)>,
    merger: Merger,
    notices: Vec<(Arc<LogOrigin>, LogNotice)>,
    left_out: usize,
    /// When a droplet last sent its past. `None` once the first lines were returned.
    last_past: Option<Instant>,
    /// `pending` and `left_out` of the last batch.
    reported_counts: Option<(usize, usize)>,
    ticks: Interval,
    is_finished: bool,
}

impl Collector {
    /// Starts without any droplet. All droplets share the query's lines from the past.
    pub fn new(reader: Arc<dyn LogReader>, query: LogQuery) -> Self {
        let (sender, reports) = mpsc::channel(MAX_REPORTS);
        let mut ticks = interval(BATCH_INTERVAL);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        Self {
            reader,
            query,
            droplets: BTreeMap::new(),
            readers: Streams::default(),
            sender,
            reports,
            merger: Merger::default(),
            notices: Vec::new(),
            left_out: 0,
            last_past: Some(Instant::now()),
            reported_counts: None,
            ticks,
            is_finished: false,
        }
    }

    /// Reads these droplets from now on, or the first ones if there are too many. All others count
    /// as removed.
    pub fn set_droplets(&mut self, droplets: &[&Droplet]) {
        let ids: BTreeSet<DropletId> = droplets.iter().map(|droplet| droplet.id).collect();
        self.droplets.retain(|id, log| {
            if !ids.contains(id) {
                self.notices.push((Arc::clone(&log.origin), LogNotice::Removed));
            }
            ids.contains(id)
        });
        for droplet in droplets {
            if let Some(error) =
                check_running(droplet).err().filter(|error| *error != SshError::New)
            {
                self.droplets.entry(droplet.id).or_insert_with(|| DropletLog::new(droplet));
                self.handle_report(droplet.id, LogReport::Notice(LogNotice::Unreachable(error)));
            }
        }
        self.left_out = self.readers.set(droplets.iter().copied(), |droplet, count| {
            let log = self.droplets.entry(droplet.id).or_insert_with(|| DropletLog::new(droplet));
            let mut query = LogQuery {
                max_past_lines: self.query.max_past_lines / count,
                ..self.query.clone()
            };
            if let Some(newest) = log.newest {
                query.continue_after(newest);
            }
            log.is_pending = true;
            let sink = LogSink { origin: Arc::clone(&log.origin), reports: self.sender.clone() };
            self.reader.read(droplet.clone(), query, sink)
        });
        for (id, log) in &mut self.droplets {
            log.is_pending &= self.readers.contains(*id);
        }
    }

    /// Returns the next batch, or `None` at the end of the query. A call that is cancelled loses
    /// nothing.
    pub async fn next(&mut self) -> Option<LogBatch> {
        while !self.is_finished {
            self.is_finished = self.query.end != LogEnd::Never
                && self.readers.are_finished()
                && self.reports.is_empty();
            if self.is_finished {
                return Some(self.take_batch());
            }
            tokio::select! {
                biased;
                _ = self.ticks.tick() => {
                    let batch = self.take_batch();
                    let counts = (batch.pending, batch.left_out);
                    let has_new_counts = self.reported_counts.replace(counts) != Some(counts);
                    if has_new_counts || !batch.lines.is_empty() || !batch.notices.is_empty() {
                        return Some(batch);
                    }
                }
                Some((origin, report)) = self.reports.recv() => self.handle_report(origin.id, report),
                Some(()) = self.readers.next_end() => {}
            }
        }
        None
    }

    fn handle_report(&mut self, id: DropletId, report: LogReport) {
        let Some(log) = self.droplets.get_mut(&id) else { return };
        let lines = match report {
            LogReport::Line(line) => vec![line],
            LogReport::Past(lines) => {
                if mem::take(&mut log.is_pending) {
                    self.last_past = self.last_past.map(|_| Instant::now());
                }
                lines
            }
            LogReport::Notice(notice) => {
                log.is_connected |= notice == LogNotice::Connected;
                log.is_pending &= !matches!(notice, LogNotice::Unreachable(_));
                let is_repeated = log.last_notice.replace(notice.clone()).as_ref() == Some(&notice);
                if !is_repeated || matches!(notice, LogNotice::Skipped(_)) {
                    self.notices.push((Arc::clone(&log.origin), notice));
                }
                return;
            }
        };
        for line in lines {
            log.newest = log.newest.max(Some(line.at));
            self.merger.add(line);
        }
    }

    fn take_batch(&mut self) -> LogBatch {
        let pending = || self.droplets.values().filter(|log| log.is_pending);
        let is_sending = self.query.end != LogEnd::Never && pending().any(|log| log.is_connected);
        let pending = pending().count();
        let lines = match self.last_past {
            // Droplets connect a few at a time. The first batch waits for them, so that it is
            // sorted.
            Some(at) if pending > 0 && (is_sending || at.elapsed() < MERGE_DELAY) => Vec::new(),
            None if !self.is_finished => self.merger.take(MERGE_DELAY),
            _ => self.merger.take(Duration::ZERO),
        };
        if !lines.is_empty() || pending == 0 && !self.droplets.is_empty() {
            self.last_past = None;
        }
        LogBatch { lines, notices: mem::take(&mut self.notices), pending, left_out: self.left_out }
    }
}
