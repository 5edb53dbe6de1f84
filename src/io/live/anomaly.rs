//! Finds what is odd about a droplet. Each rule needs a lasting difference, so that a healthy
//! cluster has no anomaly.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use super::peers::{Measure, Peers};
use super::{
    Disk, Gauge, KEPT_S, LiveSample, ProgramUsage, SCAN_INTERVAL_S, Scan, Timeline, Track,
    format_bytes,
};
use crate::model::cluster::{DropletId, Role, format_duration};
use crate::util::sort::Sort;

/// A runaway program uses this many vCPUs more than on other droplets.
const RUNAWAY_CORES: f64 = 0.3;
/// It also uses this many times as many, for this many seconds. The second rule finds a stuck
/// worker of the application itself.
const RUNAWAY_RULES: [(f64, u64); 2] = [(2.0, 6), (1.4, 20)];
const SATURATED_PERCENT: f64 = 90.0;
const MEMORY_DISTANCE_PERCENT: f64 = 20.0;
const STOLEN_PERCENT: f64 = 10.0;
const STOLEN_S: i64 = 10;
const OOM_SHOWN_S: i64 = 300;
/// A disk fills if each of three such periods would fill it soon. Copying one large file does not
/// count.
const FILLING_PERIOD_S: i64 = 20;
const FULL_SOON_S: f64 = 1800.0;

/// Something odd about a droplet.
#[derive(Debug, Clone, PartialEq)]
pub enum Anomaly {
    OomKill {
        ago: Duration,
    },
    /// It is full or read-only.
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
    pub fn is_severe(&self) -> bool {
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
                usual_percent.map_or(Ok(()), |usual| write!(f, ", {usual:.0}% on the others"))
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
    // The programs of a droplet that has just started to serve were listed while it was idle.
    let is_peer = |track: &Track, sample: &LiveSample| {
        sample.has_booted(boot_time)
            && track.before(sample.second, 2 * SCAN_INTERVAL_S).all(|it| it.is_serving)
    };
    let droplets: Vec<_> =
        timeline.samples().map(|(track, sample)| (track, sample, is_peer(track, sample))).collect();
    let peers = Peers::new(
        droplets.iter().filter_map(|(_, sample, is_peer)| is_peer.then_some(*sample)).collect(),
    );
    let mut found = Vec::new();
    for (track, sample, is_peer) in droplets {
        let suspect = Suspect { track, sample, is_peer, peers: &peers };
        let mut anomalies = Vec::from_iter(suspect.oom_kill());
        anomalies.extend(sample.disks.iter().filter_map(|disk| check_disk(disk, full_percent)));
        if sample.has_booted(boot_time) {
            let filling = full_percent
                .and_then(|_| sample.disks.iter().find_map(|disk| suspect.filling(disk)));
            let runaway = sample.programs().take(3).find_map(|program| suspect.runaway(program));
            anomalies.extend(
                [filling, runaway, suspect.low_memory(), suspect.stolen_cpu()]
                    .into_iter()
                    .flatten(),
            );
        }
        found.extend(anomalies.into_iter().map(|anomaly| (track.member.droplet.id, anomaly)));
    }
    found.stable_sort_by_key(|(_, anomaly)| !anomaly.is_severe());
    found
}

fn check_disk(disk: &Disk, full_percent: Option<f64>) -> Option<Anomaly> {
    if disk.is_read_only || disk.percent() >= full_percent? {
        return Some(Anomaly::DiskFull(disk.clone()));
    }
    let percent = disk.inodes_percent.filter(|percent| Some(*percent) >= full_percent)?;
    Some(Anomaly::InodesUsed { path: disk.path.clone(), percent })
}

/// A droplet, and those that it is compared with.
struct Suspect<'a, 'p> {
    track: &'a Track,
    sample: &'a LiveSample,
    /// Whether others are compared with it, too.
    is_peer: bool,
    peers: &'p Peers<'a>,
}

impl<'a> Suspect<'a, '_> {
    fn recent(&self, seconds: i64) -> impl Iterator<Item = &LiveSample> {
        self.track.before(self.sample.second, seconds)
    }

    /// Returns the median of the other droplets.
    fn usual(&self, measure: Measure<'a>) -> Option<f64> {
        self.peers.median(measure, self.is_peer.then_some(self.sample))
    }

    fn oom_kill(&self) -> Option<Anomaly> {
        let ago_s = self.sample.second - self.track.last_oom_kill(self.sample.second)?;
        (ago_s < OOM_SHOWN_S)
            .then(|| Anomaly::OomKill { ago: Duration::from_secs(ago_s.unsigned_abs().max(1)) })
    }

    fn filling(&self, disk: &Disk) -> Option<Anomaly> {
        let available = |periods: i64| {
            let sample = self.track.at(self.sample.second - periods * FILLING_PERIOD_S)?;
            Some(sample.disks.iter().find(|earlier| earlier.path == disk.path)?.available_bytes)
        };
        let written = |period| Some(available(period + 1)? - available(period)?);
        let least = written(0).filter(|bytes| *bytes > 0.0)?.min(written(1)?).min(written(2)?);
        let seconds_left = disk.available_bytes / least * FILLING_PERIOD_S as f64;
        (least > 0.0 && seconds_left < FULL_SOON_S).then(|| Anomaly::DiskFills {
            path: disk.path.clone(),
            minutes_left: (seconds_left / 60.0).round().max(1.0),
        })
    }

    fn runaway(&self, program: &'a ProgramUsage) -> Option<Anomaly> {
        let name = &*program.name;
        let scan =
            self.sample.scan.as_ref().filter(|scan| scan.busy_cores(name) >= RUNAWAY_CORES)?;
        let usual = self.usual(Measure::BusyCores(name));
        // A base droplet may have jobs of its own. Like those of a single droplet, they only matter
        // if nothing is left.
        let is_own_job =
            usual.is_none_or(|usual| usual <= 0.0 && self.track.member.role == Role::Base);
        if is_own_job
            && self.recent(3).any(|sample| sample.get(Gauge::Cpu) < Some(SATURATED_PERCENT))
        {
            return None;
        }
        let lasts = |(ratio, least_s): (f64, u64)| {
            let limit =
                usual.map_or(RUNAWAY_CORES, |usual| (usual + RUNAWAY_CORES).max(usual * ratio));
            let is_above = |scan: &&Arc<Scan>| scan.busy_cores(name) >= limit;
            let first = self
                .recent(KEPT_S)
                .map_while(|sample| sample.scan.as_ref().filter(is_above))
                .last()?;
            Some(scan.seconds.1.abs_diff(first.seconds.0)).filter(|seconds| *seconds >= least_s)
        };
        RUNAWAY_RULES.into_iter().filter_map(lasts).max().map(|seconds| Anomaly::Runaway {
            program: program.clone(),
            time: Duration::from_secs(seconds),
            usual_percent: usual.map(|cores| cores / scan.cores * 100.0),
        })
    }

    fn low_memory(&self) -> Option<Anomaly> {
        let percent =
            self.sample.get(Gauge::Memory).filter(|percent| *percent >= SATURATED_PERCENT)?;
        let limit = self.usual(Measure::Memory)? + MEMORY_DISTANCE_PERCENT;
        let largest =
            self.sample.programs().max_by_key(|program| program.certain_memory_kib())?.clone();
        let is_lasting = self.recent(5).all(|sample| sample.get(Gauge::Memory) >= Some(limit));
        is_lasting.then_some(Anomaly::LowMemory { percent, largest })
    }

    fn stolen_cpu(&self) -> Option<Anomaly> {
        let values = self.recent(STOLEN_S).filter_map(|sample| sample.get(Gauge::Steal));
        let high: Vec<f64> = values.filter(|percent| *percent >= STOLEN_PERCENT).collect();
        let count = high.len() as f64;
        (count >= STOLEN_S as f64 * 0.7)
            .then(|| Anomaly::StolenCpu { percent: high.iter().sum::<f64>() / count })
    }
}
