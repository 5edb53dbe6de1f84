//! Summarises the logs of a cluster: which droplets, paths and clients have requests and failures,
//! and which errors are frequent. The summary is only shown. No decision or verdict reads it,
//! because strangers write much of what is in a log.
//!
//! Each line goes through these stages:
//!
//! 1. `fold` gives similar paths, agents and messages the same name. A [`Tally`] keeps a few bytes
//!    for each line, in which `names` replaces each name with a number.
//! 2. `counted` collects the requests that `choice` has selected, without their `starts` and the
//!    `copies` that `pairing` finds. `left_out` accounts for the failures in all other lines, whose
//!    `partners` it looks for. `durations` checks the unit of time, and `paths` groups similar paths into rows.
//! 3. `gaps` says what the logs lack, such as a droplet's `silence`.
//! 4. `suspect` explains the failures, with `outliers` to compare droplets, `outage` to date the
//!    failures and `extent` to count them. `sites` tells the busiest site from the others. `traffic`
//!    finds a busy client, and `slowness` a slow droplet.
//! 5. `rows` calculates the rows of the tables, and `text` words the summary.

mod choice;
mod copies;
mod counted;
mod durations;
mod extent;
pub mod fold;
mod gaps;
mod left_out;
mod line;
mod names;
mod outage;
mod outliers;
mod pairing;
mod partners;
mod paths;
mod rows;
mod silence;
mod sites;
mod slowness;
mod starts;
mod suspect;
mod tally;
#[cfg(test)]
mod tests;
mod text;
mod traffic;

use std::time::Duration;

pub use choice::{Calls, GroupLines, LineGroup, StatusGuesses, choose_requests};
use counted::Counted;
pub use gaps::{BalancerCounts, Expected, Gaps, Shortfall, Surplus};
use jiff::Timestamp;
pub use left_out::{CountedLines, SiteRoutes};
pub use line::{LineFormat, PathHash, RequestLine};
pub use pairing::find_copied_formats;
pub use paths::is_in_row;
pub use rows::{ErrorRow, Row};
use slowness::SlowDroplets;
pub use starts::find_starts;
use suspect::OtherSite;
pub use suspect::Suspect;
use tally::Record;
pub use tally::Tally;
pub use text::{Sentence, Topic, format_share};
use traffic::BusyClient;

use super::cluster::{DropletId, elapsed};

/// The fewest failures that are more than stray errors. They must also reach `MIN_FAILING_SHARE`.
const MIN_FAILURES: usize = 10;
const MIN_FAILING_SHARE: f64 = 0.05;

/// How many times as often as the others a suspect fails.
const MIN_RATIO: f64 = 5.0;

fn is_notable(failures: usize, requests: usize) -> bool {
    failures >= MIN_FAILURES && failures as f64 >= MIN_FAILING_SHARE * requests as f64
}

/// What the summary needs to know about a line. All names are folded.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct LineFacts {
    pub request: Option<RequestFacts>,
    pub path: Option<String>,
    pub agent: Option<String>,
    /// The client's address, if it is public.
    pub address: Option<String>,
    pub error: Option<ErrorMessage>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "each is read from the line on its own")]
pub struct RequestFacts {
    pub layer: Layer,
    pub outcome: Outcome,
    pub duration_ms: Option<f32>,
    /// Whether the line has a plain number for its duration, which was taken for milliseconds.
    pub is_unit_assumed: bool,
    pub is_in_error_message: bool,
    /// Whether an application has logged it as a warning or an error, which few of its requests are.
    pub is_in_warning: bool,
    /// Whether the line has the path of its request, and not a whole URL.
    pub has_path: bool,
    pub has_whole_url: bool,
    /// A hash of the host in a whole URL.
    pub host: u16,
    /// Whether more than a whole URL shows that the line is a call, such as the message "upstream call".
    pub is_surely_call: bool,
    /// Whether the line has the address or the agent of a client.
    pub has_client: bool,
    /// Whether the line has the status 500, with which applications report their own failures, and names no
    /// inner host.
    pub may_be_own_failure: bool,
    /// Whether the line says that there is no response, which is also true at the start of a request.
    pub may_be_start: bool,
    /// Whether the request looks like a health check, but only because it has no agent.
    pub may_be_check: bool,
    pub kind: LineKind,
    pub direction: Direction,
    /// Whether the client has forwarded the request for another public address, as proxies do.
    pub is_forwarded: bool,
    /// Identifies the same request in another line.
    pub path: Option<PathHash>,
    /// A hash of the line's layout, which tells apart the programs that share a log.
    pub shape: u16,
}

impl RequestFacts {
    /// Returns true if the line says that its request has failed or got no answer.
    pub fn reports_failure(self) -> bool {
        self.outcome.is_bad() && self.kind != LineKind::Guessed
    }
}

/// How surely a line is the one that reports a visitor's request. Applications also log their steps
/// and their calls to other services, each with a method and a target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum LineKind {
    /// A text in the format of a web server, or in one that looks like a custom format of nginx.
    Access,
    /// A text in another known format, or a record with a known name for its status.
    #[default]
    Named,
    /// Any other record, such as that of Envoy.
    Unnamed,
    /// Such a record with a text, as applications write it.
    Message,
    /// A line with a number that may be its status, or else something like a size or an ID.
    Guessed,
}

/// Whether a line is about a request that the program has served, or one that it has sent.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Direction {
    #[default]
    Incoming,
    /// The line has a whole URL, no path at all, or one in an unusual field. HTTP clients write such lines,
    /// but so do some servers and error handlers.
    Unclear,
    /// Such a line with a further sign of a call, such as the message "upstream call".
    Outgoing,
}

impl LineFacts {
    pub fn is_unanswered(&self) -> bool {
        self.request.is_some_and(|request| request.outcome == Outcome::Unanswered)
    }
}

#[derive(Debug, Clone, PartialEq)]
pub struct ErrorMessage {
    pub pattern: String,
    pub example: String,
}

/// Who has logged a request, the outermost first. Only one layer of a droplet counts, since a request
/// passes several.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    Proxy,
    /// Apache, which is a layer of its own because it often runs behind nginx.
    Apache,
    /// An unknown program with the format of a web server.
    OtherServer,
    #[default]
    Application,
    /// An application's message that starts with a request but lacks its outcome, as in `INFO GET /cart`.
    Mention,
    /// A line that may be about anything with a status, such as a job. The summary reads all sorts of logs
    /// and only accounts for its failure. `backtest` gets a file of traffic, and counts it if there is hardly anything else.
    Remark,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    Answered,
    Failed,
    /// The client gave up. If an application hangs, that client is the load balancer.
    Unanswered,
    /// The log has no status.
    Unknown,
}

impl Outcome {
    pub fn of_status(status: Option<u16>) -> Self {
        match status {
            None => Self::Unknown,
            Some(0 | 499) => Self::Unanswered,
            Some(500..) => Self::Failed,
            Some(_) => Self::Answered,
        }
    }

    pub fn is_bad(self) -> bool {
        matches!(self, Self::Failed | Self::Unanswered)
    }
}

/// A number of requests, and how they ended.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub requests: usize,
    pub with_status: usize,
    pub failed: usize,
    pub unanswered: usize,
}

impl Counts {
    fn of<'a>(requests: impl Iterator<Item = (&'a Record, RequestFacts)>) -> Self {
        let mut counts = Self::default();
        for (_, request) in requests {
            counts.count(request.outcome);
        }
        counts
    }

    /// Returns how many requests are unanswered, or else how many have failed.
    fn with(self, outcome: Outcome) -> usize {
        if outcome == Outcome::Unanswered { self.unanswered } else { self.failed }
    }

    /// Returns true if `failures` are too many among these requests to be stray errors.
    pub fn is_notable(self, failures: usize) -> bool {
        is_notable(failures, self.with_status)
    }

    fn has_success(self) -> bool {
        self.with_status > self.failed + self.unanswered
    }

    pub fn count(&mut self, outcome: Outcome) {
        self.requests += 1;
        match outcome {
            Outcome::Unknown => return,
            Outcome::Answered => {}
            Outcome::Failed => self.failed += 1,
            Outcome::Unanswered => self.unanswered += 1,
        }
        self.with_status += 1;
    }

    fn include(&mut self, other: Self) {
        self.requests += other.requests;
        self.with_status += other.with_status;
        self.failed += other.failed;
        self.unanswered += other.unanswered;
    }

    fn sum(all: impl IntoIterator<Item = Self>) -> Self {
        let mut sum = Self::default();
        for counts in all {
            sum.include(counts);
        }
        sum
    }

    /// Returns `part` as a share of the requests with a status, or `None` if there are none.
    pub fn share(self, part: usize) -> Option<f64> {
        (self.with_status > 0).then(|| part as f64 / self.with_status as f64)
    }
}

/// What a row stands for.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum RowKey {
    Droplet(DropletId),
    Path(String),
    Agent(String),
    Address(String),
    Error(String),
}

/// A table of the summary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Table {
    Droplets,
    Paths,
    Clients,
    Errors,
}

impl RowKey {
    pub fn table(&self) -> Table {
        match self {
            Self::Droplet(_) => Table::Droplets,
            Self::Path(_) => Table::Paths,
            Self::Agent(_) | Self::Address(_) => Table::Clients,
            Self::Error(_) => Table::Errors,
        }
    }

    /// Returns true if a line of this droplet belongs to the row. A path with `*` also has the lines of
    /// the paths that [`Summary::paths_inside`] returns.
    pub fn matches(&self, droplet: DropletId, facts: &LineFacts) -> bool {
        match self {
            Self::Droplet(id) => *id == droplet,
            Self::Path(name) => facts.path.as_ref().is_some_and(|path| is_in_row(path, name)),
            Self::Agent(name) => facts.agent.as_ref() == Some(name),
            Self::Address(name) => facts.address.as_ref() == Some(name),
            Self::Error(name) => facts.error.as_ref().is_some_and(|error| error.pattern == *name),
        }
    }
}

/// The time that is compared on all droplets.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Period {
    pub since: Timestamp,
    pub until: Timestamp,
    /// Whether the period starts later than requested, because only the end of a log was read.
    pub is_shortened: bool,
}

impl Period {
    pub fn length(self) -> Duration {
        Duration::from_secs(elapsed(self.since, self.until).as_secs().max(1))
    }

    pub fn per_second(self, count: usize) -> f64 {
        count as f64 / self.length().as_secs_f64()
    }
}

/// The droplets on which something occurs.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Place {
    pub names: Vec<String>,
    /// The number of all droplets, including those that could not be read.
    out_of: usize,
    /// How many of the droplets that are not in `names` have no log of the time in question.
    without_logs: usize,
}

/// The summary of a period's logs. Chosen rows only narrow the tables, and not the other fields.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Summary {
    pub period: Period,
    pub total: Counts,
    pub calls: Calls,
    /// The failures in lines that look like requests, but neither count nor repeat a line that does.
    pub uncounted_failures: usize,
    /// What explains the failures of the busiest site, or else a busy client.
    pub suspect: Option<Suspect>,
    other_sites: Vec<OtherSite>,
    busy_client: Option<BusyClient>,
    slow: Option<SlowDroplets>,
    pub gaps: Gaps,
    /// The time of the suspect's first failure, if its requests have worked before.
    failed_since: Option<Timestamp>,
    /// The time of the suspect's last failure, if the next one is long overdue.
    pub failed_until: Option<Timestamp>,
    /// The droplets that have logged no request.
    pub silent: Vec<DropletId>,
    pub droplets: Vec<Row>,
    pub paths: Vec<Row>,
    pub clients: Vec<Row>,
    pub errors: Vec<ErrorRow>,
}

impl Summary {
    fn of(counted: &Counted, chosen: &[RowKey], expected: &Expected) -> Self {
        let silent = counted.droplets.iter().filter(|droplet| !droplet.has_requests());
        let mut summary = Self {
            period: counted.period,
            total: Counts::of(counted.requests()),
            calls: counted.calls,
            uncounted_failures: counted.uncounted_failures,
            gaps: Gaps::find(counted, expected),
            silent: silent.map(|droplet| droplet.id).collect(),
            ..Self::default()
        };

        // The few requests of a wrong log say nothing about the site's traffic.
        if !summary.gaps.lacks_requests() {
            summary.busy_client = traffic::find_busy_client(counted);
        }
        let explanation = suspect::explain_failures(counted, summary.total, &expected.unread);
        summary.other_sites = explanation.other_sites;
        if let Some(failures) = explanation.main {
            summary.suspect = Some(failures.suspect);
            summary.failed_since = failures.dates.started_at;
            summary.failed_until = failures.dates.ended_at;
        } else if let Some(client) = &summary.busy_client
            && !client.forwards
        {
            summary.suspect = Some(Suspect::Client(client.clone()));
        }

        let failing = match &summary.suspect {
            Some(Suspect::Droplets { ids, .. }) => ids.as_slice(),
            _ => &[],
        };
        summary.slow = slowness::find_slow_droplets(counted, failing);
        rows::fill_tables(&mut summary, counted, chosen);
        summary
    }

    /// Returns the paths that fit the name of a chosen row, but have rows of their own.
    pub fn paths_inside(&self, chosen: &[RowKey]) -> Vec<String> {
        let mut names = Vec::new();
        for key in chosen {
            let RowKey::Path(outer) = key else { continue };
            let inside =
                self.paths.iter().filter(|row| row.name != *outer && is_in_row(&row.name, outer));
            names.extend(inside.map(|row| row.name.clone()));
        }
        names
    }
}
