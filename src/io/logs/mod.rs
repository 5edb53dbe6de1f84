//! Reads the logs of many droplets, and merges them into one stream.
//!
//! A [`LogReader`] reads one droplet. `remote` does that over SSH: it runs a `script`, and `stream`
//! and `past` limit what that writes. `parse`, `time` and `severity` turn the output into lines,
//! with the tables in `formats`, after `docker` has joined split ones. The [`Collector`] has a
//! reader for each droplet, and `merge` puts their lines in order. A `notice` explains every line
//! that is missing.
//!
//! For the summary, `facts` extracts what a line reports: `request` parses its request, `clients`
//! tells visitors from health checks, and `author` finds the program that wrote it. `digest` adds
//! up the lines, and `caveats` words the notes below the summary.
//!
//! The script exits when its input closes, so nothing stays behind if dropscale is killed. Every
//! queue is bounded: a frozen terminal stops the readers, and excess lines are then skipped and
//! counted.

mod author;
mod caveats;
mod clients;
mod collector;
mod digest;
mod docker;
mod facts;
mod final_logs;
mod formats;
mod long_line;
mod merge;
mod notice;
mod notices;
mod parse;
mod past;
mod remote;
mod request;
mod script;
mod severity;
mod stream;
#[cfg(test)]
pub(crate) mod summary_tests;
mod time;

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

pub use collector::{Collector, LogBatch};
pub(crate) use digest::{Digest, ParsedBatch, ParsedLine};
pub(crate) use docker::SplitLines;
pub(crate) use facts::LineRules;
pub(crate) use final_logs::{FetchedFinalLogs, fetch_final_logs};
use futures::future::BoxFuture;
use jiff::Timestamp;
pub use notice::LogNotice;
pub(crate) use notices::{Caveat, Notices};
pub(crate) use remote::SummaryReader;
pub(crate) use request::{
    METHODS, Request, abridge_request, find_target, find_time_after, read_request,
};
pub use severity::Severity;
pub(crate) use time::{mentions_time, split_time};
use tokio::sync::mpsc;

use crate::model::cluster::{Droplet, DropletId, LogSource};
use crate::model::log_summary::fold;
use crate::util::text::escape;

/// The most droplets that are read at once.
pub(crate) const MAX_DROPLETS: usize = crate::io::ssh::MAX_STREAMS;

/// The most new lines of one droplet in a second.
pub(crate) const MAX_LINES_PER_SECOND: usize = 1000;

/// A description of which lines to read from each droplet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogQuery {
    /// The systemd journal, files or command that the lines come from.
    pub source: LogSource,
    /// The time of the oldest line to read.
    pub since: Timestamp,
    /// The point at which reading stops.
    pub end: LogEnd,
    /// A text in lower case that each line must contain. Empty for all lines.
    pub grep: String,
    /// How many existing lines are read at most. The newest ones are kept.
    pub max_past_lines: usize,
}

impl LogQuery {
    /// Leaves out the lines up to this time, which were read already.
    fn continue_after(&mut self, at: Timestamp) {
        self.since = self.since.max(at.checked_add(Duration::from_nanos(1)).unwrap_or(at));
    }
}

/// The end of the lines to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogEnd {
    /// A time in the past.
    At(Timestamp),
    /// The last line that exists.
    Now,
    /// New lines are followed.
    Never,
}

/// The droplet that a line comes from.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogOrigin {
    /// The droplet's name, safe to print.
    pub name: String,
    pub id: DropletId,
}

impl LogOrigin {
    /// Returns the origin of this droplet's lines.
    pub fn new(droplet: &Droplet) -> Arc<Self> {
        Arc::new(Self { name: escape(&droplet.name).into_owned(), id: droplet.id })
    }
}

/// A line of a log. Its colours are dropped, and other control characters are escaped.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// The line's time stamp, or else the time of its arrival.
    pub at: Timestamp,
    /// The droplet.
    pub origin: Arc<LogOrigin>,
    /// The program or file, if known.
    pub source: String,
    /// Whether the line reports an error, a warning or no problem.
    pub severity: Severity,
    pub text: String,
}

impl LogLine {
    /// Returns the program or the name of the file, also if the source is a whole path.
    pub(crate) fn short_source(&self) -> &str {
        fold::program(&self.source)
    }

    /// Returns true for the servers whose logs are read together with the journal.
    pub(crate) fn is_of_web_server(&self) -> bool {
        fold::WEB_SERVERS.contains(&self.short_source())
    }
}

/// What a reader reports about its droplet.
#[derive(Debug, PartialEq, Eq)]
pub enum LogReport {
    /// The lines that existed at the time of the connection, the oldest first.
    Past(Vec<LogLine>),
    Line(LogLine),
    /// A message about the log itself, such as why lines are missing.
    Notice(LogNotice),
}

/// Receives the reports about one droplet.
#[derive(Debug, Clone)]
pub struct LogSink {
    /// The droplet.
    pub origin: Arc<LogOrigin>,
    reports: mpsc::Sender<(Arc<LogOrigin>, LogReport)>,
    /// The logs that were already reported to have no time stamps, shared by all droplets.
    without_times: Arc<Mutex<BTreeSet<String>>>,
}

impl LogSink {
    /// Sends a report. Waits while too many are unread, for example because the terminal is frozen.
    pub async fn send(&self, report: LogReport) {
        // Without a receiver, this reader is about to be stopped.
        let _ = self.reports.send((Arc::clone(&self.origin), report)).await;
    }

    pub(crate) async fn notify(&self, notice: LogNotice) {
        self.send(LogReport::Notice(notice)).await;
    }

    /// Notes that a source has no times. Returns false if that is already known from any droplet.
    fn note_missing_times(&self, path: &str) -> bool {
        self.without_times.lock().unwrap_or_else(PoisonError::into_inner).insert(path.to_owned())
    }
}

/// Access to the logs of droplets.
pub trait LogReader: Send + Sync {
    /// Reports the lines of a droplet until the end of the query.
    fn read(&self, droplet: Droplet, query: LogQuery, sink: LogSink) -> BoxFuture<'static, ()>;
}
