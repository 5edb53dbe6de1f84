//! The catalogue of metrics: name, unit, direction, source, and how removing a droplet affects it.
//! Configuration, policy, screen and JSON output all read it, so a new metric is one entry here.

use serde::{Deserialize, Serialize, Serializer};

use crate::model::cluster::{OwnKind, OwnMetric};

/// A series of a droplet in the API's monitoring endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum DropletSeries {
    /// The 1-minute load average, over all processors.
    Load1,
    /// Cumulative seconds of each CPU mode, over all processors.
    Cpu,
    /// Bytes that are unused, page cache excluded.
    MemoryFree,
    /// Bytes that programs could use, page cache included.
    MemoryAvailable,
    /// Bytes of page cache.
    MemoryCached,
    /// Total bytes.
    MemoryTotal,
    /// Free bytes of each file system.
    FilesystemFree,
    /// Bytes of each file system.
    FilesystemSize,
    /// Megabits per second to the internet. Measured outside of the droplet, so it needs no agent.
    PublicOutbound,
    /// Megabits per second from the internet.
    PublicInbound,
    /// Megabits per second to the VPC.
    PrivateOutbound,
    /// Megabits per second from the VPC.
    PrivateInbound,
}

/// A series of a load balancer in the API's monitoring endpoints.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub enum LoadBalancerSeries {
    /// Above 0 for each droplet that passes its health check, otherwise 0.
    HealthChecks,
    /// Requests per second that reach the load balancer.
    RequestsPerSecond,
    /// The 95th percentile of the droplets' response times, in seconds.
    ResponseTimeP95,
    /// Responses per second, by class of status codes.
    Responses,
}

/// A metric that can be displayed and can have thresholds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Metric {
    /// The 1-minute load average per processor.
    Load,
    /// CPU usage in percent.
    Cpu,
    /// Memory available to programs, in MB of 10^6 bytes. The page cache counts as free.
    FreeMemory,
    /// Memory usage in percent, without page cache.
    Memory,
    /// Outbound traffic in megabits per second, public and private.
    OutboundBandwidth,
    /// Requests per second through the load balancer, per serving droplet.
    Requests,
    /// The 95th percentile of response times, in milliseconds.
    ResponseTime,
    /// The share of responses with a status of 5xx, in percent.
    Errors,
    /// The usage of the fullest file system, in percent.
    Disk,
    /// A metric that the user has defined.
    #[serde(skip)]
    Own(&'static OwnMetric),
}

impl Serialize for Metric {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.key())
    }
}

/// The place where a metric is measured.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Scope {
    /// On each droplet. The value of the cluster is their mean.
    Droplet,
    LoadBalancer,
    /// Outside of DigitalOcean, with one value for the cluster.
    Own,
}

/// The direction in which a metric grows when the cluster is busy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Busy {
    High,
    Low,
}

/// The unit of a metric's values and thresholds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unit {
    Plain,
    Percent,
    /// Megabytes of 10^6 bytes.
    Megabytes,
    /// Gigabytes of 2^30 bytes, as DigitalOcean sells disks.
    Gigabytes,
    MegabitsPerSecond,
    /// A count per second.
    PerSecond,
    Milliseconds,
}

/// The change of the mean when one of n droplets is removed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Projection {
    /// The same work is shared by fewer droplets: multiplied by n / (n - 1).
    Shared,
    /// The used part grows and the rest shrinks: total - (total - free) * n / (n - 1).
    Remaining,
    /// Unknown.
    None,
}

/// The series that a metric is calculated from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// Series of each droplet.
    Droplet(&'static [DropletSeries]),
    LoadBalancer(&'static [LoadBalancerSeries]),
    /// A custom metric, which uses no series of the API.
    Own,
}

impl Metric {
    /// All metrics of DigitalOcean, in display order.
    pub const ALL: [Self; 9] = [
        Self::Load,
        Self::Cpu,
        Self::FreeMemory,
        Self::Memory,
        Self::OutboundBandwidth,
        Self::Requests,
        Self::ResponseTime,
        Self::Errors,
        Self::Disk,
    ];

    /// The metrics that can be a problem, and never a reason to scale.
    pub(crate) const WATCHED: [Self; 3] = [Self::Errors, Self::ResponseTime, Self::Disk];

    /// Its name in configuration files and JSON.
    pub fn key(self) -> &'static str {
        match self {
            Self::Load => "load",
            Self::Cpu => "cpu",
            Self::FreeMemory => "free_memory",
            Self::Memory => "memory",
            Self::OutboundBandwidth => "outbound_bandwidth",
            Self::Requests => "requests",
            Self::ResponseTime => "response_time",
            Self::Errors => "errors",
            Self::Disk => "disk",
            Self::Own(own) => &own.name,
        }
    }

    pub(crate) fn from_key(key: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|metric| metric.key() == key)
    }

    /// Its title, at most 13 columns wide unless it is a user's metric.
    pub fn title(self) -> &'static str {
        match self {
            Self::Load => "Load per vCPU",
            Self::Cpu => "CPU",
            Self::FreeMemory => "Free memory",
            Self::Memory => "Memory used",
            Self::OutboundBandwidth => "Outbound",
            Self::Requests => "Reqs/droplet",
            Self::ResponseTime => "Response p95",
            Self::Errors => "Server errors",
            Self::Disk => "Disk used",
            Self::Own(own) => &own.title,
        }
    }

    /// Its title in tables, at most 5 columns wide.
    pub(crate) fn short_title(self) -> &'static str {
        match self {
            Self::Load => "LOAD",
            Self::Cpu => "CPU",
            Self::FreeMemory => "FREE",
            Self::Memory => "MEM",
            Self::OutboundBandwidth => "OUT",
            Self::Requests => "REQ/S",
            Self::ResponseTime => "P95",
            Self::Errors => "5XX",
            Self::Disk => "DISK",
            Self::Own(_) => "OWN",
        }
    }

    /// Describes it in a few words.
    pub fn describe(self) -> &'static str {
        match self {
            Self::Load => "1-minute load average, divided by the droplet's vCPUs",
            Self::Cpu => "CPU time in all modes except idle and iowait",
            Self::FreeMemory => "memory available to programs, page cache included",
            Self::Memory => "memory in use, page cache excluded",
            Self::OutboundBandwidth => "outbound traffic of a droplet, public and private",
            Self::Requests => "requests through the load balancer, per serving droplet",
            Self::ResponseTime => "time in which droplets answer 95% of the requests",
            Self::Errors => "responses with a status of 5xx",
            Self::Disk => "space in use on the fullest file system",
            Self::Own(own) => match own.kind {
                OwnKind::Total => "your own total, per serving droplet",
                OwnKind::Average => "your own mean over the droplets",
                OwnKind::Latency => "your own latency",
            },
        }
    }

    pub(crate) fn unit(self) -> Unit {
        match self {
            Self::Load | Self::Own(_) => Unit::Plain,
            Self::Cpu | Self::Memory | Self::Errors | Self::Disk => Unit::Percent,
            Self::FreeMemory => Unit::Megabytes,
            Self::OutboundBandwidth => Unit::MegabitsPerSecond,
            Self::Requests => Unit::PerSecond,
            Self::ResponseTime => Unit::Milliseconds,
        }
    }

    /// The direction in which it grows when the cluster is busy.
    pub(crate) fn busy(self) -> Busy {
        if self == Self::FreeMemory { Busy::Low } else { Busy::High }
    }

    /// The place where it is measured.
    pub fn scope(self) -> Scope {
        match self.source() {
            Source::Droplet(_) => Scope::Droplet,
            Source::LoadBalancer(_) => Scope::LoadBalancer,
            Source::Own => Scope::Own,
        }
    }

    /// The series that it is calculated from.
    pub(crate) fn source(self) -> Source {
        match self {
            Self::Load => Source::Droplet(&[DropletSeries::Load1]),
            Self::Cpu => Source::Droplet(&[DropletSeries::Cpu]),
            Self::FreeMemory | Self::Memory => Source::Droplet(&[DropletSeries::MemoryAvailable]),
            Self::OutboundBandwidth => {
                Source::Droplet(&[DropletSeries::PublicOutbound, DropletSeries::PrivateOutbound])
            }
            Self::Requests => Source::LoadBalancer(&[LoadBalancerSeries::RequestsPerSecond]),
            Self::ResponseTime => Source::LoadBalancer(&[LoadBalancerSeries::ResponseTimeP95]),
            Self::Errors => Source::LoadBalancer(&[LoadBalancerSeries::Responses]),
            Self::Disk => {
                Source::Droplet(&[DropletSeries::FilesystemFree, DropletSeries::FilesystemSize])
            }
            Self::Own(_) => Source::Own,
        }
    }

    /// The effect of removing a droplet.
    pub(crate) fn projection(self) -> Projection {
        match self {
            Self::FreeMemory => Projection::Remaining,
            Self::ResponseTime | Self::Errors | Self::Disk => Projection::None,
            Self::Own(own) if own.kind == OwnKind::Latency => Projection::None,
            _ => Projection::Shared,
        }
    }

    pub(crate) fn threshold_range(self) -> (f64, f64) {
        match self {
            Self::Load => (0.01, 200.0),
            Self::Cpu | Self::Memory | Self::Errors | Self::Disk => (0.01, 100.0),
            Self::FreeMemory => (0.01, 50_000.0),
            Self::OutboundBandwidth | Self::Requests => (0.01, 100_000.0),
            Self::ResponseTime => (0.01, 600_000.0),
            Self::Own(_) => (0.01, 1e12),
        }
    }

    /// Returns true if `value` is busier than `threshold`.
    pub(crate) fn is_busier(self, value: f64, threshold: f64) -> bool {
        match self.busy() {
            Busy::High => value > threshold,
            Busy::Low => value < threshold,
        }
    }

    /// Returns true if `value` is calmer than `threshold`.
    pub(crate) fn is_calmer(self, value: f64, threshold: f64) -> bool {
        match self.busy() {
            Busy::High => value < threshold,
            Busy::Low => value > threshold,
        }
    }

    /// A value with its unit, at most 10 columns: `0.42`, `37%`, `812 MB`, `2.4 Mbps`.
    pub fn format(self, value: f64) -> String {
        match self {
            Self::Errors if value < 9.95 => format!("{value:.1}%"),
            Self::Own(_) => self.format_number(value),
            _ => self.unit().format(value),
        }
    }

    /// Formats a mean with its margin of error, if it has one: `41% ± 2%`.
    pub(crate) fn format_mean(self, value: f64, margin: f64) -> String {
        let value = self.format(value);
        if margin > 0.0 { format!("{value} ± {}", self.format_finer(margin, 1)) } else { value }
    }

    /// Formats a value without its unit.
    pub(crate) fn format_number(self, value: f64) -> String {
        match self {
            // The user's numbers can have any size.
            Self::Own(_) if value.abs() >= 1e9 => format!("{value:.2e}"),
            Self::Own(_) if value.abs() >= 1.0 || value == 0.0 => {
                let number = Unit::PerSecond.format_number(value);
                number.strip_suffix(".0").unwrap_or(&number).to_owned()
            }
            _ => self.unit().format_number(value),
        }
    }

    /// Formats a value with more decimals than usual, to tell it from a threshold close to it.
    pub(crate) fn format_finer(self, value: f64, more: usize) -> String {
        let unit = self.unit();
        unit.with_unit(unit.format_finer(value, more))
    }
}

impl Unit {
    pub fn format(self, value: f64) -> String {
        self.with_unit(self.format_number(value))
    }

    fn with_unit(self, number: String) -> String {
        match self {
            Self::Plain => number,
            Self::Percent => format!("{number}%"),
            Self::Megabytes => format!("{number} MB"),
            Self::Gigabytes => format!("{number} GB"),
            Self::MegabitsPerSecond => format!("{number} Mbps"),
            Self::PerSecond => format!("{number}/s"),
            Self::Milliseconds => format!("{number} ms"),
        }
    }

    pub(crate) fn format_number(self, value: f64) -> String {
        self.format_finer(value, 0)
    }

    fn format_finer(self, value: f64, more: usize) -> String {
        let is_small = value.abs() < 100.0;
        let usual_decimals = match self {
            Self::Plain if is_small => 2,
            Self::Gigabytes | Self::MegabitsPerSecond | Self::PerSecond if is_small => 1,
            _ => 0,
        };
        let decimals = usual_decimals + more;
        // Adding zero keeps -0.0 from showing as "-0".
        format!("{:.decimals$}", value + 0.0)
    }
}
