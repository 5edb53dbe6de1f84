//! What a droplet does during one second.

use std::sync::Arc;
use std::time::Duration;

use serde::Serialize;
use strum::VariantArray;

use crate::model::cluster::{Metric, Unit};

/// The time between two lists of programs. Listing them costs more than the other metrics, and a
/// list that changes every second is hard to read.
pub const SCAN_INTERVAL_S: i64 = 4;

/// A live metric. Recordings store the values in the order of the variants, so add new ones last.
#[derive(Debug, Clone, Copy, PartialEq, Eq, VariantArray)]
pub enum Gauge {
    Cpu,
    Steal,
    IoWait,
    Load,
    CpuPressure,
    MemoryPressure,
    IoPressure,
    Memory,
    FreeMemory,
    OomKills,
    Inbound,
    Outbound,
    Connections,
    Disk,
}

impl Gauge {
    /// Returns the name of the gauge in JSON documents.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::Cpu => "cpu_percent",
            Self::Steal => "steal_percent",
            Self::IoWait => "iowait_percent",
            Self::Load => "load_per_vcpu",
            Self::CpuPressure => "cpu_pressure_percent",
            Self::MemoryPressure => "memory_pressure_percent",
            Self::IoPressure => "io_pressure_percent",
            Self::Memory => "memory_percent",
            Self::FreeMemory => "free_memory_mb",
            Self::OomKills => "oom_kills",
            Self::Inbound => "inbound_mbps",
            Self::Outbound => "outbound_mbps",
            Self::Connections => "connections",
            Self::Disk => "disk_percent",
        }
    }

    /// Returns the gauge that measures the same as a metric of the API.
    pub(crate) fn of(metric: Metric) -> Option<Self> {
        Some(match metric {
            Metric::Load => Self::Load,
            Metric::Cpu => Self::Cpu,
            Metric::FreeMemory => Self::FreeMemory,
            Metric::Memory => Self::Memory,
            Metric::OutboundBandwidth => Self::Outbound,
            Metric::Disk => Self::Disk,
            Metric::Requests | Metric::ResponseTime | Metric::Errors | Metric::Own(_) => {
                return None;
            }
        })
    }

    pub(crate) fn title(self) -> &'static str {
        match self {
            Self::Cpu => "CPU",
            Self::Steal => "Steal",
            Self::IoWait => "I/O wait",
            Self::Load => "Load",
            Self::CpuPressure => "CPU pressure",
            Self::MemoryPressure => "Memory pressure",
            Self::IoPressure => "I/O pressure",
            Self::Memory => "Memory",
            Self::FreeMemory => "Free memory",
            Self::OomKills => "OOM kills",
            Self::Inbound => "Inbound",
            Self::Outbound => "Outbound",
            Self::Connections => "Connections",
            Self::Disk => "Disk",
        }
    }

    pub(crate) fn is_percent(self) -> bool {
        !matches!(
            self,
            Self::Load
                | Self::FreeMemory
                | Self::OomKills
                | Self::Inbound
                | Self::Outbound
                | Self::Connections
        )
    }

    pub(crate) fn format(self, value: f64) -> String {
        match self {
            Self::OomKills | Self::Connections => format!("{value:.0}"),
            Self::Load => Unit::Plain.format(value),
            Self::FreeMemory => format_bytes(value * 1e6),
            Self::Inbound | Self::Outbound => Unit::MegabitsPerSecond.format(value),
            _ => Unit::Percent.format(value),
        }
    }
}

/// One second of a droplet. Tens of thousands are kept, so it is small and shares what rarely
/// changes.
#[derive(Debug, Clone)]
pub struct LiveSample {
    /// The end of the measured second, in seconds since 1970.
    pub second: i64,
    pub uptime_s: f64,
    /// Whether the droplet got requests. Only then are others compared with it.
    pub is_serving: bool,
    /// The newest list of programs.
    pub scan: Option<Arc<Scan>>,
    pub disks: Arc<Vec<Disk>>,
    /// The value of each gauge, or NaN if it is unknown.
    values: [f32; Gauge::VARIANTS.len()],
}

impl LiveSample {
    /// Creates a sample in which every gauge except the disk usage is unknown.
    pub fn new(second: i64, uptime_s: f64, scan: Option<Arc<Scan>>, disks: Arc<Vec<Disk>>) -> Self {
        let fullest = disks.iter().map(Disk::percent).reduce(f64::max);
        Self {
            second,
            uptime_s,
            is_serving: true,
            scan,
            disks,
            values: [f32::NAN; Gauge::VARIANTS.len()],
        }
        .with(Gauge::Disk, fullest)
    }

    #[must_use]
    #[expect(clippy::cast_possible_truncation, reason = "six digits are enough")]
    pub fn with(mut self, gauge: Gauge, value: impl Into<Option<f64>>) -> Self {
        self.values[gauge as usize] = value.into().map_or(f32::NAN, |value| value as f32);
        self
    }

    pub(crate) fn get(&self, gauge: Gauge) -> Option<f64> {
        let value = f64::from(self.values[gauge as usize]);
        let is_known = value.is_finite() && value >= 0.0;
        is_known.then_some(value)
    }

    /// The programs, the busiest first.
    pub(crate) fn programs(&self) -> impl Iterator<Item = &ProgramUsage> {
        self.scan.iter().flat_map(|scan| &scan.programs).map(Arc::as_ref)
    }

    /// Returns false while updates and cold caches make a new droplet differ from the others.
    pub(super) fn has_booted(&self, boot_time: Duration) -> bool {
        self.uptime_s >= boot_time.as_secs_f64()
    }
}

/// The programs of a droplet during a few seconds.
#[derive(Debug)]
pub struct Scan {
    /// The start and the end of the scan, in seconds since 1970.
    pub(crate) start_s: i64,
    pub(crate) end_s: i64,
    pub(crate) cores: f64,
    /// False if some programs are hidden from the SSH user, or there are too many to list.
    pub(crate) is_complete: bool,
    programs: Box<[Arc<ProgramUsage>]>,
}

impl Scan {
    /// Creates a scan. Most programs are idle, so unchanged entries are shared with `previous`.
    pub fn new(
        seconds: (i64, i64),
        cores: f64,
        is_complete: bool,
        mut programs: Vec<ProgramUsage>,
        previous: Option<&Self>,
    ) -> Self {
        programs.sort_by(|left, right| {
            let busiest_first = right.cpu_percent.total_cmp(&left.cpu_percent);
            busiest_first.then(right.memory_kib.cmp(&left.memory_kib))
        });

        let (start_s, end_s) = seconds;
        let programs = programs.into_iter().map(|program| Self::share(program, previous)).collect();
        Self { start_s, end_s, cores, is_complete, programs }
    }

    fn share(program: ProgramUsage, previous: Option<&Self>) -> Arc<ProgramUsage> {
        match previous.and_then(|scan| scan.find(&program.name)) {
            Some(known) if **known == program => Arc::clone(known),
            Some(known) => Arc::new(ProgramUsage { name: Arc::clone(&known.name), ..program }),
            None => Arc::new(program),
        }
    }

    pub(super) fn find(&self, name: &str) -> Option<&Arc<ProgramUsage>> {
        self.programs.iter().find(|program| *program.name == *name)
    }

    /// Returns how many vCPUs a program keeps busy. Unlike a percentage, this is comparable between
    /// sizes.
    pub(super) fn busy_cores(&self, name: &str) -> f64 {
        self.find(name).map_or(0.0, |program| program.cpu_percent / 100.0 * self.cores)
    }
}

/// All processes of a droplet with the same name.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct ProgramUsage {
    /// The program's name, which is safe to print.
    pub name: Arc<str>,
    pub processes: u32,
    /// The program's share of all vCPUs.
    pub cpu_percent: f64,
    /// Resident memory.
    pub memory_kib: u32,
    /// False if `memory_kib` counts shared pages once for each process. An old probe cannot measure
    /// the sharing, and neither can a user who is not root.
    pub counts_shared_once: bool,
    /// The droplet's uptime when the program's oldest process started.
    pub started_s: u32,
    /// The ID of the program's busiest process.
    pub pid: u32,
}

impl ProgramUsage {
    /// Returns a lower bound of the program's memory, in case its processes share pages.
    pub(super) fn certain_memory_kib(&self) -> u32 {
        if self.counts_shared_once {
            self.memory_kib
        } else {
            self.memory_kib / self.processes.max(1)
        }
    }

    /// Returns the program's name and CPU usage: `puma 41%`.
    pub(crate) fn summary(&self) -> String {
        format!("{} {:.0}%", self.name, self.cpu_percent)
    }
}

/// A local file system.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Disk {
    /// The mount point, which is safe to print.
    pub path: String,
    pub used_bytes: f64,
    /// The free space, without what is reserved for root.
    pub available_bytes: f64,
    pub inodes_percent: Option<f64>,
    /// True if the file system should be writable, but is not.
    pub is_read_only: bool,
}

impl Disk {
    /// Returns the usage in percent, as `df` calculates it.
    pub(crate) fn percent(&self) -> f64 {
        self.used_bytes / (self.used_bytes + self.available_bytes) * 100.0
    }

    pub(crate) fn summary(&self) -> String {
        if self.is_read_only {
            return format!("{} has become read-only", self.path);
        }
        format!(
            "{} is {:.0}% full, {} left",
            self.path,
            self.percent(),
            format_bytes(self.available_bytes)
        )
    }
}

/// Formats an amount in the units of `free -h` and `df -h`: `38 MB`, `1.2 GB`.
pub fn format_bytes(bytes: f64) -> String {
    let mib = bytes / 1_048_576.0;
    if mib < 999.5 { format!("{mib:.0} MB") } else { Unit::Gigabytes.format(mib / 1024.0) }
}
