//! Finds anomalies in a droplet's live metrics. Each rule needs a lasting difference, so that a
//! healthy cluster has no anomaly.

use std::fmt;
use std::time::Duration;

use super::peers::{Measure, Peers};
use super::{
    Disk, Gauge, KEPT_S, LiveSample, ProgramUsage, SCAN_INTERVAL_S, Timeline, Track, format_bytes,
};
use crate::model::cluster::{DropletId, Role, format_duration};
use crate::model::policy::evidence::levels::OVERLOADED_PERCENT;

/// A runaway program uses this many vCPUs more than on other droplets.
const RUNAWAY_CORES: f64 = 0.3;
/// A runaway program must also meet one of these rules for its usage and how long that has lasted.
/// The second rule accepts a lower usage for a longer time, to find a stuck application process.
const RUNAWAY_RULES: [RunawayRule; 2] = [
    RunawayRule { times_usual: 2.0, min_seconds: 6 },
    RunawayRule { times_usual: 1.4, min_seconds: 20 },
];
/// How many of a droplet's busiest programs are checked for running away.
const RUNAWAY_CANDIDATES: usize = 3;
const SATURATED_S: i64 = 3;
const LOW_MEMORY_S: i64 = 5;
const FULL_MEMORY_PERCENT: f64 = 90.0;
/// Full memory is only an anomaly if it is this many percentage points above the other droplets'.
const MEMORY_DISTANCE_PERCENT: f64 = 20.0;
/// Stolen CPU time is an anomaly if it has reached this level in most of the last seconds.
const STOLEN_PERCENT: f64 = 10.0;
const STOLEN_S: i64 = 10;
const STOLEN_SHARE_OF_SAMPLES: f64 = 0.7;
const OOM_SHOWN_S: i64 = 300;
/// The length of the periods over which a disk's growth is measured. The disk must grow quickly in
/// each of them, so that copying one large file does not count.
const FILLING_PERIOD_S: i64 = 20;
const FILLING_PERIODS: i64 = 3;
const FULL_SOON_S: f64 = 1800.0;

struct RunawayRule {
    times_usual: f64,
    min_seconds: u64,
}

/// Something unusual in the live metrics of a droplet.
#[derive(Debug, Clone, PartialEq)]
pub enum Anomaly {
    OomKill {
        ago: Duration,
    },
    /// A disk is full or read-only.
    DiskFull(Disk),
    InodesUsed {
        path: String,
        percent: f64,
    },
    DiskFills {
        path: String,
        minutes_left: f64,
    },
    Runaway {
        program: ProgramUsage,
        time: Duration,
        usual_percent: Option<f64>,
    },
    LowMemory {
        percent: f64,
        largest: ProgramUsage,
    },
    StolenCpu {
        percent: f64,
    },
}

impl Anomaly {
    /// Returns true if something has failed or is about to, instead of being slow.
    pub(crate) fn is_severe(&self) -> bool {
        matches!(self, Self::OomKill { .. } | Self::DiskFull(_) | Self::InodesUsed { .. })
    }
}

impl fmt::Display for Anomaly {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OomKill { ago } => {
                write!(f, "out of memory: a process was killed {} ago", format_duration(*ago))
            }
            Self::DiskFull(disk) => f.write_str(&disk.summary()),
            Self::InodesUsed { path, percent } => {
                write!(f, "{path} has used {percent:.0}% of its inodes")
            }
            Self::DiskFills { path, minutes_left } => {
                write!(f, "{path} will be full in about {minutes_left:.0}m")
            }
            Self::Runaway { program, time, usual_percent } => {
                write!(f, "{} CPU for {}", program.summary(), format_duration(*time))?;
                if let Some(usual) = usual_percent {
                    write!(f, ", {usual:.0}% on the others")?;
                }
                Ok(())
            }
            Self::LowMemory { percent, largest } => {
                let size = format_bytes(f64::from(largest.certain_memory_kib()) * 1024.0);
                let at_least = if largest.certain_memory_kib() < largest.memory_kib {
                    "at least "
                } else {
                    ""
                };
                write!(f, "memory is {percent:.0}% full: {} has {at_least}{size}", largest.name)
            }
            Self::StolenCpu { percent } => {
                write!(f, "{percent:.0}% of its CPU is stolen by the host")
            }
        }
    }
}

/// Returns the anomalies of the shown second, the severe ones first.
pub fn find_anomalies(
    timeline: &Timeline,
    boot_time: Duration,
    full_percent: Option<f64>,
) -> Vec<(DropletId, Anomaly)> {
    let peer_samples = timeline
        .samples()
        .filter(|(track, sample)| is_peer(track, sample, boot_time))
        .map(|(_, sample)| sample);
    let peers = Peers::new(peer_samples.collect());

    let mut found = Vec::new();
    for (track, sample) in timeline.samples() {
        let is_peer = is_peer(track, sample, boot_time);
        let suspect = Suspect { track, sample, is_peer, peers: &peers };
        for anomaly in suspect.anomalies(boot_time, full_percent) {
            found.push((track.member.droplet.id, anomaly));
        }
    }
    found.sort_by_key(|(_, anomaly)| !anomaly.is_severe());
    found
}

/// Returns true if other droplets can be compared with this one.
fn is_peer(track: &Track, sample: &LiveSample, boot_time: Duration) -> bool {
    // The programs of a droplet that has just started to serve were listed while it was idle.
    let mut recent = track.before(sample.second, 2 * SCAN_INTERVAL_S);
    sample.has_booted(boot_time) && recent.all(|sample| sample.is_serving)
}

fn check_disk(disk: &Disk, full_percent: Option<f64>) -> Option<Anomaly> {
    let is_full = |percent: f64| full_percent.is_some_and(|full| percent >= full);
    if disk.is_read_only || is_full(disk.percent()) {
        return Some(Anomaly::DiskFull(disk.clone()));
    }
    if let Some(percent) = disk.inodes_percent
        && is_full(percent)
    {
        return Some(Anomaly::InodesUsed { path: disk.path.clone(), percent });
    }
    None
}

/// A droplet, and those that it is compared with.
struct Suspect<'a, 'p> {
    track: &'a Track,
    sample: &'a LiveSample,
    /// Whether this droplet is among `peers`, and so must be left out of their median.
    is_peer: bool,
    peers: &'p Peers<'a>,
}

impl<'a> Suspect<'a, '_> {
    fn anomalies(&self, boot_time: Duration, full_percent: Option<f64>) -> Vec<Anomaly> {
        let disks = &self.sample.disks;
        let mut anomalies = Vec::new();
        anomalies.extend(self.oom_kill());
        anomalies.extend(disks.iter().filter_map(|disk| check_disk(disk, full_percent)));
        if !self.sample.has_booted(boot_time) {
            return anomalies;
        }

        let warns_of_full_disks = full_percent.is_some();
        if warns_of_full_disks {
            anomalies.extend(disks.iter().find_map(|disk| self.filling(disk)));
        }
        let mut busiest = self.sample.programs().take(RUNAWAY_CANDIDATES);
        anomalies.extend(busiest.find_map(|program| self.runaway(program)));
        anomalies.extend(self.low_memory());
        anomalies.extend(self.stolen_cpu());
        anomalies
    }

    /// Returns true if a gauge has reached a limit in each sample of the last seconds.
    fn has_stayed_at(&self, gauge: Gauge, limit: f64, seconds: i64) -> bool {
        self.recent(seconds).all(|sample| sample.get(gauge).is_some_and(|value| value >= limit))
    }

    fn recent(&self, seconds: i64) -> impl Iterator<Item = &LiveSample> {
        self.track.before(self.sample.second, seconds)
    }

    /// Returns the median of the other droplets.
    fn usual(&self, measure: Measure<'a>) -> Option<f64> {
        self.peers.median(measure, self.is_peer.then_some(self.sample))
    }

    fn oom_kill(&self) -> Option<Anomaly> {
        let ago_s = self.sample.second - self.track.last_oom_kill(self.sample.second)?;
        if ago_s >= OOM_SHOWN_S {
            return None;
        }
        Some(Anomaly::OomKill { ago: Duration::from_secs(ago_s.unsigned_abs().max(1)) })
    }

    fn filling(&self, disk: &Disk) -> Option<Anomaly> {
        // The disk must have filled in each period, and the slowest one gives the forecast.
        let mut least_written = f64::INFINITY;
        for periods_ago in 0..FILLING_PERIODS {
            let end = self.sample.second - periods_ago * FILLING_PERIOD_S;
            let start = end - FILLING_PERIOD_S;
            let available_before = self.available_bytes(disk, start)?;
            let available_after = self.available_bytes(disk, end)?;
            let written = available_before - available_after;
            if written <= 0.0 {
                return None;
            }
            least_written = least_written.min(written);
        }

        let periods_left = disk.available_bytes / least_written;
        let seconds_left = periods_left * FILLING_PERIOD_S as f64;
        if seconds_left >= FULL_SOON_S {
            return None;
        }
        let minutes_left = (seconds_left / 60.0).round().max(1.0);
        Some(Anomaly::DiskFills { path: disk.path.clone(), minutes_left })
    }

    fn available_bytes(&self, disk: &Disk, second: i64) -> Option<f64> {
        let disks = &self.track.at(second)?.disks;
        Some(disks.iter().find(|earlier| earlier.path == disk.path)?.available_bytes)
    }

    fn runaway(&self, program: &'a ProgramUsage) -> Option<Anomaly> {
        let name = &*program.name;
        let scan = self.sample.scan.as_ref()?;
        if scan.busy_cores(name) < RUNAWAY_CORES {
            return None;
        }

        let usual_cores = self.usual(Measure::BusyCores(name));
        let has_no_peers = usual_cores.is_none();
        let is_idle_on_peers = usual_cores.is_some_and(|cores| cores <= 0.0);
        let is_job_of_base = is_idle_on_peers && self.track.member.role == Role::Base;

        // A job that may be intended only matters if no CPU is left.
        let may_be_intended = has_no_peers || is_job_of_base;
        if may_be_intended && !self.has_stayed_at(Gauge::Cpu, OVERLOADED_PERCENT, SATURATED_S) {
            return None;
        }

        let seconds = RUNAWAY_RULES
            .iter()
            .filter_map(|rule| self.runaway_seconds(name, rule, usual_cores.unwrap_or(0.0)))
            .max()?;
        Some(Anomaly::Runaway {
            program: program.clone(),
            time: Duration::from_secs(seconds),
            usual_percent: usual_cores.map(|cores| cores / scan.cores * 100.0),
        })
    }

    /// Returns for how long a program has been above the limit of a rule, if that is long enough.
    fn runaway_seconds(&self, name: &str, rule: &RunawayRule, usual_cores: f64) -> Option<u64> {
        let limit = (usual_cores + RUNAWAY_CORES).max(usual_cores * rule.times_usual);
        let newest_first = self.recent(KEPT_S).map_while(|sample| sample.scan.as_ref());
        let oldest_above = newest_first.take_while(|scan| scan.busy_cores(name) >= limit).last()?;

        let seconds = self.sample.scan.as_ref()?.end_s.abs_diff(oldest_above.start_s);
        (seconds >= rule.min_seconds).then_some(seconds)
    }

    fn low_memory(&self) -> Option<Anomaly> {
        let percent = self.sample.get(Gauge::Memory)?;
        if percent < FULL_MEMORY_PERCENT {
            return None;
        }
        let limit = self.usual(Measure::Memory)? + MEMORY_DISTANCE_PERCENT;
        if !self.has_stayed_at(Gauge::Memory, limit, LOW_MEMORY_S) {
            return None;
        }

        let largest = self.sample.programs().max_by_key(|program| program.certain_memory_kib())?;
        Some(Anomaly::LowMemory { percent, largest: largest.clone() })
    }

    fn stolen_cpu(&self) -> Option<Anomaly> {
        let values = self.recent(STOLEN_S).filter_map(|sample| sample.get(Gauge::Steal));
        let high: Vec<f64> = values.filter(|percent| *percent >= STOLEN_PERCENT).collect();
        let count = high.len() as f64;
        if count < STOLEN_S as f64 * STOLEN_SHARE_OF_SAMPLES {
            return None;
        }
        Some(Anomaly::StolenCpu { percent: high.iter().sum::<f64>() / count })
    }
}
