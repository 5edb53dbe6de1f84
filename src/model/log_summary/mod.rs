//! Summarises the logs of a cluster: which droplets, paths and clients have requests and failures,
//! and which errors are frequent. The summary is only shown. No decision or verdict reads it,
//! because strangers write much of what is in a log.
//!
//! `fold` gives similar paths, agents and messages the same name. A [`Tally`] keeps a few bytes for
//! each line, with the numbers that `names` gives to those names. `rows` counts them for a period,
//! `suspect` finds what stands out, and `text` has the words.

pub mod fold;
mod names;
mod rows;
mod suspect;
mod tally;
#[cfg(test)]
mod tests;
mod text;

use std::time::Duration;

use jiff::Timestamp;
pub use rows::{ErrorRow, Row};
pub use suspect::Suspect;
pub use tally::Tally;
pub use text::format_share;

use super::cluster::{DropletId, elapsed};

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
    /// Apache often runs behind nginx.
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

    /// Returns the first layer that the traffic passes. A server beside it only has stray requests.
    pub fn choose(&self) -> Option<Layer> {
        /// For each request, an application can also log several calls to other services.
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

    /// Returns the share that this many requests are, or `None` if no status is known.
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

    /// Returns true if a line of this droplet belongs to the row.
    pub fn matches(&self, droplet: DropletId, facts: &LineFacts) -> bool {
        match self {
            Self::Droplet(id) => *id == droplet,
            Self::Path(name) => facts.path.as_ref() == Some(name),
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
    /// Whether it starts later than requested, because only the end of a log was read.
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
}

/// The logs of a period. Only the tables are narrowed, and the rest describes all droplets.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Summary {
    pub period: Period,
    pub total: Counts,
    pub suspect: Option<Suspect>,
    /// The time of the suspect's last failure, if the next one is long overdue.
    pub failed_until: Option<Timestamp>,
    /// The droplets that have logged no request.
    pub silent: Vec<DropletId>,
    pub droplets: Vec<Row>,
    pub paths: Vec<Row>,
    pub clients: Vec<Row>,
    pub errors: Vec<ErrorRow>,
}
