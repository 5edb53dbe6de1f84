//! Summarises the logs of a cluster: which droplets, paths and clients have requests and failures,
//! and which errors are frequent. The summary is only shown. No decision or verdict reads it,
//! because strangers write much of what is in a log.
//!
//! A line takes this way:
//!
//! 1. `fold` gives similar paths, agents and messages the same name. A [`Tally`] keeps a few bytes for
//!    each line, with the numbers that `names` gives to those names.
//! 2. `counted` chooses the requests that count, without their `copies`, and `paths` finds their rows.
//! 3. `gaps` says what the logs lack, such as a droplet's `silence`.
//! 4. `suspect` explains the failures, with `outliers` to compare droplets and `outage` to date them.
//!    `sites` tells the busiest site from the others. `traffic` finds a busy client, and `slowness` a slow droplet.
//! 5. `rows` counts the tables, and `text` has the words.

mod copies;
mod counted;
pub mod fold;
mod gaps;
mod names;
mod outage;
mod outliers;
mod paths;
mod rows;
mod silence;
mod sites;
mod slowness;
mod suspect;
mod tally;
#[cfg(test)]
mod tests;
mod text;
mod traffic;

use std::time::Duration;

use counted::Counted;
pub use gaps::{BalancerCounts, Expected, Gaps, Shortfall};
use jiff::Timestamp;
pub use paths::is_in_row;
pub use rows::{ErrorRow, Row};
use slowness::SlowDroplets;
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
pub struct RequestFacts {
    pub layer: Layer,
    pub outcome: Outcome,
    pub duration_ms: Option<f32>,
    pub is_in_error_message: bool,
    /// Whether the request looks like a health check, but only because it has no agent.
    pub may_be_check: bool,
    pub kind: LineKind,
    /// Whether the client has forwarded the request for another public address, as proxies do.
    pub is_forwarded: bool,
    /// A hash of the path before folding, which identifies the same request in another log.
    pub path_hash: u16,
}

/// How surely a line is the one that reports a visitor's request. Applications also log their steps
/// and their calls to other services, each with a method and a target.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum LineKind {
    /// A line in a known format, or a record with a known name for its status.
    #[default]
    Named,
    /// Any other record, such as that of Envoy.
    Unnamed,
    /// Such a record with a text, as applications write it.
    Message,
    /// Such a record with a whole URL, which a client needs, but servers rarely log.
    Call,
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

/// Who has logged a request. Only one layer of a droplet counts, since a request passes several.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Layer {
    Proxy,
    /// Apache, which is a layer of its own because it often runs behind nginx.
    Apache,
    /// An unknown program with the format of a web server.
    OtherServer,
    Application,
}

/// How many requests each layer has logged.
#[derive(Default)]
pub struct LayerCounts([u32; 4]);

impl LayerCounts {
    pub fn add(&mut self, layer: Layer) {
        self.0[layer as usize] += 1;
    }

    pub fn get(&self, layer: Layer) -> u32 {
        self.0[layer as usize]
    }

    /// Returns the outermost layer that the traffic passes, skipping any with only stray requests.
    pub fn choose(&self) -> Option<Layer> {
        /// The share of the busiest layer's requests that a layer needs. It is low because an
        /// application can log several calls to other services for each request.
        const MIN_SHARE_OF_BUSIEST: f64 = 0.1;

        let least = f64::from(self.0.into_iter().max()?) * MIN_SHARE_OF_BUSIEST;
        let layers = [Layer::Proxy, Layer::Apache, Layer::OtherServer, Layer::Application];
        layers.into_iter().find(|layer| f64::from(self.get(*layer)) > least)
    }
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

    fn is_bad(self) -> bool {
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

    fn count(&mut self, outcome: Outcome) {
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
    /// What explains the failures of the busiest site, or else a busy client.
    pub suspect: Option<Suspect>,
    other_sites: Vec<OtherSite>,
    busy_client: Option<BusyClient>,
    slow: Option<SlowDroplets>,
    pub gaps: Gaps,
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
            summary.failed_until = failures.ended_at;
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
