//! The recorded form of a sample. It uses tuples instead of named fields, to save space.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use strum::VariantArray;

use super::{Disk, Gauge, LiveSample, ProgramUsage, Scan};
use crate::util::text::clean;

/// How many programs are stored: the busiest by CPU, and then the largest of the others.
const BUSIEST: usize = 4;
const LARGEST: usize = 2;

/// Second, uptime in seconds, whether it served, the gauges in hundredths, and what has changed
/// since the second before.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct StoredSample(
    i64,
    u32,
    u8,
    Vec<Option<u32>>,
    Option<Vec<StoredDisk>>,
    Option<StoredScan>,
);

/// Path, used and available MiB, percent of the inodes, and whether it is read-only.
type StoredDisk = (String, u32, u32, Option<u32>, u8);

/// A scan's length in seconds, its age at the time of the sample, the vCPUs, and the programs.
type StoredScan = (u32, u32, u32, Vec<StoredProgram>);

/// Name, processes, CPU in tenths of a percent, MiB, whether shared pages count once, uptime at its
/// start, and PID.
type StoredProgram = (String, u32, u32, u32, u8, u32, u32);

const MIB: f64 = 1_048_576.0;

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "the cast saturates")]
fn whole(value: f64) -> u32 {
    value.round() as u32
}

impl StoredSample {
    /// Compacts a sample. Disks and programs are left out if they are unchanged since `previous`,
    /// the stored sample of the second before.
    pub(crate) fn of(sample: &LiveSample, previous: Option<&LiveSample>) -> Self {
        let gauges = Gauge::VARIANTS
            .iter()
            .map(|gauge| sample.get(*gauge).map(|value| whole(value * 100.0)))
            .collect();

        let has_same_disks =
            previous.is_some_and(|previous| Arc::ptr_eq(&previous.disks, &sample.disks));
        let disks =
            if has_same_disks { None } else { Some(sample.disks.iter().map(store_disk).collect()) };

        let previous_scan = previous.and_then(|previous| previous.scan.as_ref());
        let scan = match (&sample.scan, previous_scan) {
            (Some(scan), Some(previous_scan)) if Arc::ptr_eq(scan, previous_scan) => None,
            (Some(scan), _) => Some(store_scan(scan, sample)),
            (None, _) => None,
        };

        Self(sample.second, whole(sample.uptime_s), sample.is_serving.into(), gauges, disks, scan)
    }

    pub(crate) fn second(&self) -> i64 {
        self.0
    }

    pub(crate) fn at(mut self, second: i64) -> Self {
        self.0 = second;
        self
    }

    /// Rebuilds the sample, and takes omitted parts from the droplet's `previous` sample.
    pub(crate) fn restore(self, previous: Option<&LiveSample>) -> LiveSample {
        let Self(second, uptime_s, is_serving, gauges, disks, scan) = self;

        // Disks and programs are left out if they are the same as in the second before.
        let previous = previous.filter(|previous| previous.second + 1 == second);
        let disks = match disks {
            Some(stored) => Arc::new(stored.into_iter().map(restore_disk).collect()),
            None => previous.map_or_default(|previous| Arc::clone(&previous.disks)),
        };
        let scan = match scan {
            Some(stored) => Some(Arc::new(restore_scan(stored, second))),
            None => previous.and_then(|previous| previous.scan.clone()),
        };

        let mut sample = LiveSample::new(second, uptime_s.into(), scan, disks);
        sample.is_serving = is_serving > 0;
        for (&gauge, hundredths) in Gauge::VARIANTS.iter().zip(gauges) {
            sample = sample.with(gauge, hundredths.map(|value| f64::from(value) / 100.0));
        }
        sample
    }
}

fn store_disk(disk: &Disk) -> StoredDisk {
    (
        disk.path.clone(),
        whole(disk.used_bytes / MIB),
        whole(disk.available_bytes / MIB),
        disk.inodes_percent.map(whole),
        disk.is_read_only.into(),
    )
}

fn restore_disk((path, used_mib, available_mib, inodes, is_read_only): StoredDisk) -> Disk {
    Disk {
        path: clean(&path).into_owned(),
        used_bytes: f64::from(used_mib) * MIB,
        available_bytes: f64::from(available_mib) * MIB,
        inodes_percent: inodes.map(f64::from),
        is_read_only: is_read_only > 0,
    }
}

fn store_scan(scan: &Scan, sample: &LiveSample) -> StoredScan {
    let length_s = u32::try_from(scan.end_s - scan.start_s).unwrap_or(0);
    let age_s = u32::try_from(sample.second - scan.end_s).unwrap_or(0);
    (length_s, age_s, whole(scan.cores), store_programs(sample))
}

fn restore_scan((length_s, age_s, cores, programs): StoredScan, second: i64) -> Scan {
    let end_s = second - i64::from(age_s);
    let start_s = end_s - i64::from(length_s);
    let programs = programs.into_iter().map(restore_program).collect();
    // Only a few programs are stored.
    let is_complete = false;
    Scan::new((start_s, end_s), cores.into(), is_complete, programs, None)
}

fn store_programs(sample: &LiveSample) -> Vec<StoredProgram> {
    let mut programs: Vec<&ProgramUsage> = sample.programs().collect();
    if let Some(others) = programs.get_mut(BUSIEST..) {
        others.sort_by_key(|program| std::cmp::Reverse(program.certain_memory_kib()));
    }
    programs.into_iter().take(BUSIEST + LARGEST).map(store_program).collect()
}

fn store_program(program: &ProgramUsage) -> StoredProgram {
    (
        program.name.to_string(),
        program.processes,
        whole(program.cpu_percent * 10.0),
        program.memory_kib.div_ceil(1024),
        program.counts_shared_once.into(),
        program.started_s,
        program.pid,
    )
}

fn restore_program(
    (name, processes, cpu, mib, is_exact, started_s, pid): StoredProgram,
) -> ProgramUsage {
    ProgramUsage {
        name: clean(&name).into(),
        processes,
        cpu_percent: f64::from(cpu) / 10.0,
        memory_kib: mib.saturating_mul(1024),
        counts_shared_once: is_exact > 0,
        started_s,
        pid,
    }
}
