//! Keeps a reader running for each droplet while droplets come and go, and returns their lines in
//! batches.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::sync::{Arc, Mutex};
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

/// How many reports can be queued before the readers have to wait.
const MAX_REPORTS: usize = 1024;

/// New lines and notices.
#[derive(Debug, Default)]
pub struct LogBatch {
    /// The lines, the oldest first. Those of a slow droplet can be older than the last batch.
    pub lines: Vec<LogLine>,
    pub notices: Vec<(Arc<LogOrigin>, LogNotice)>,
    /// The number of droplets that have not sent their existing lines yet.
    pub pending: usize,
    /// The number of droplets beyond `MAX_DROPLETS`.
    pub left_out: usize,
}

#[derive(Clone, Copy, PartialEq, Eq)]
struct BatchCounts {
    pending: usize,
    left_out: usize,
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

    /// Returns true if a notice differs from the previous one, or counts further skipped lines.
    fn is_news(&self, notice: &LogNotice) -> bool {
        self.last_notice.as_ref() != Some(notice) || matches!(notice, LogNotice::Skipped(_))
    }

    fn apply(&mut self, notice: LogNotice) {
        match notice {
            LogNotice::Connected => self.is_connected = true,
            LogNotice::Unreachable(_) => self.is_pending = false,
            _ => {}
        }
        self.last_notice = Some(notice);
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
    /// The logs that were already reported to have no time stamps, shared by all droplets.
    without_times: Arc<Mutex<BTreeSet<String>>>,
    left_out: usize,
    /// When a droplet most recently delivered its existing lines.
    last_past_at: Instant,
    /// True until lines were returned, or all droplets have sent their past.
    is_first_batch: bool,
    reported_counts: Option<BatchCounts>,
    ticks: Interval,
    is_finished: bool,
}

impl Collector {
    /// Creates a collector without droplets. The query's limit of past lines is split among them.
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
            without_times: Arc::default(),
            left_out: 0,
            last_past_at: Instant::now(),
            is_first_batch: true,
            reported_counts: None,
            ticks,
            is_finished: false,
        }
    }

    /// Reads these droplets from now on, or the first ones if there are too many. All others count
    /// as removed.
    pub fn set_droplets(&mut self, droplets: &[&Droplet]) {
        self.remove_all_except(droplets);
        self.report_powered_off(droplets);
        self.start_readers(droplets);

        // No past will come from a droplet that has no reader.
        for (id, log) in &mut self.droplets {
            if !self.readers.contains(*id) {
                log.is_pending = false;
            }
        }
    }

    fn remove_all_except(&mut self, droplets: &[&Droplet]) {
        let ids: BTreeSet<DropletId> = droplets.iter().map(|droplet| droplet.id).collect();
        for (id, log) in &self.droplets {
            if !ids.contains(id) {
                self.notices.push((Arc::clone(&log.origin), LogNotice::Removed));
            }
        }
        self.droplets.retain(|id, _| ids.contains(id));
    }

    fn report_powered_off(&mut self, droplets: &[&Droplet]) {
        for droplet in droplets {
            if let Err(error) = check_running(droplet)
                && error != SshError::New
            {
                self.droplets.entry(droplet.id).or_insert_with(|| DropletLog::new(droplet));
                self.handle_report(droplet.id, LogReport::Notice(LogNotice::Unreachable(error)));
            }
        }
    }

    fn start_readers(&mut self, droplets: &[&Droplet]) {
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
            let sink = LogSink {
                origin: Arc::clone(&log.origin),
                reports: self.sender.clone(),
                without_times: Arc::clone(&self.without_times),
            };
            self.reader.read(droplet.clone(), query, sink)
        });
    }

    /// Returns the next batch, or `None` at the end of the query. A call that is cancelled loses
    /// nothing.
    pub async fn next(&mut self) -> Option<LogBatch> {
        if self.is_finished {
            return None;
        }

        loop {
            let has_end = self.query.end != LogEnd::Never;
            if has_end && self.readers.are_finished() && self.reports.is_empty() {
                self.is_finished = true;
                return Some(self.take_batch());
            }

            tokio::select! {
                biased;
                _ = self.ticks.tick() => {
                    if let Some(batch) = self.take_batch_with_news() {
                        return Some(batch);
                    }
                }
                Some((origin, report)) = self.reports.recv() => {
                    self.handle_report(origin.id, report);
                }
                Some(()) = self.readers.next_end() => {}
            }
        }
    }

    fn handle_report(&mut self, id: DropletId, report: LogReport) {
        let Some(log) = self.droplets.get_mut(&id) else { return };
        let lines = match report {
            LogReport::Line(line) => vec![line],
            LogReport::Past(lines) => {
                if log.is_pending {
                    self.last_past_at = Instant::now();
                }
                log.is_pending = false;
                lines
            }
            LogReport::Notice(notice) => {
                if log.is_news(&notice) {
                    self.notices.push((Arc::clone(&log.origin), notice.clone()));
                }
                log.apply(notice);
                return;
            }
        };

        log.newest = log.newest.max(lines.iter().map(|line| line.at).max());
        self.merger.add(lines);
    }

    fn take_batch_with_news(&mut self) -> Option<LogBatch> {
        let batch = self.take_batch();
        let counts = BatchCounts { pending: batch.pending, left_out: batch.left_out };
        let has_new_counts = self.reported_counts != Some(counts);
        self.reported_counts = Some(counts);

        let has_news = has_new_counts || !batch.lines.is_empty() || !batch.notices.is_empty();
        has_news.then_some(batch)
    }

    fn take_batch(&mut self) -> LogBatch {
        let pending = self.droplets.values().filter(|log| log.is_pending).count();
        let lines = if pending > 0 && self.should_wait_for_past() {
            Vec::new()
        } else if self.is_first_batch || self.is_finished {
            // No earlier lines are expected, so none are held back for sorting.
            self.merger.take(Duration::ZERO)
        } else {
            self.merger.take(MERGE_DELAY)
        };

        let is_past_complete = pending == 0 && !self.droplets.is_empty();
        if is_past_complete || !lines.is_empty() {
            self.is_first_batch = false;
        }
        LogBatch { lines, notices: mem::take(&mut self.notices), pending, left_out: self.left_out }
    }

    /// Returns true while the first batch waits for more droplets, so that it can be sorted.
    fn should_wait_for_past(&self) -> bool {
        if !self.is_first_batch {
            return false;
        }

        let has_end = self.query.end != LogEnd::Never;
        let is_any_sending = self.droplets.values().any(|log| log.is_pending && log.is_connected);
        (has_end && is_any_sending) || self.last_past_at.elapsed() < MERGE_DELAY
    }
}
