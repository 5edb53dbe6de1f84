//! A sample as it is recorded. There are many, so its parts have places instead of names.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::{Disk, Gauge, LiveSample, ProgramUsage, Scan};
use crate::util::sort::Sort;
use crate::util::text::clean;

/// The programs that use the most CPU are kept, and the largest of the others.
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

/// Its length in seconds, how long before the sample it has ended, the vCPUs, and the programs.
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
    /// `previous` is the sample of the second before, if that is stored.
    pub(crate) fn of(sample: &LiveSample, previous: Option<&LiveSample>) -> Self {
        let gauges = Gauge::ALL
            .iter()
            .map(|(gauge, _)| sample.get(*gauge).map(|value| whole(value * 100.0)))
            .collect();
        let store = |it: &Disk| {
            let [used, available] =
                [it.used_bytes, it.available_bytes].map(|bytes| whole(bytes / MIB));
            (it.path.clone(), used, available, it.inodes_percent.map(whole), it.is_read_only.into())
        };
        let has_new_disks =
            previous.is_none_or(|previous| !Arc::ptr_eq(&previous.disks, &sample.disks));
        let disks = has_new_disks.then(|| sample.disks.iter().map(store).collect());
        let known = previous.and_then(|previous| previous.scan.as_ref());
        let scan = sample
            .scan
            .as_ref()
            .filter(|scan| known.is_none_or(|known| !Arc::ptr_eq(known, scan)))
            .map(|scan| {
                let [length, age] =
                    [scan.seconds.1 - scan.seconds.0, sample.second - scan.seconds.1]
                        .map(|it| u32::try_from(it).unwrap_or(0));
                (length, age, whole(scan.cores), store_programs(sample))
            });
        Self(sample.second, whole(sample.uptime_s), sample.is_serving.into(), gauges, disks, scan)
    }

    pub(crate) fn second(&self) -> i64 {
        self.0
    }

    pub(crate) fn at(mut self, second: i64) -> Self {
        self.0 = second;
        self
    }

    /// `previous` is the last sample of the same droplet before it.
    pub(crate) fn restore(self, previous: Option<&LiveSample>) -> LiveSample {
        let Self(second, uptime_s, is_serving, gauges, disks, scan) = self;
        let previous = previous.filter(|previous| previous.second + 1 == second);
        let disk = |(path, used, available, inodes, is_read_only): StoredDisk| Disk {
            path: clean(&path).into_owned(),
            used_bytes: f64::from(used) * MIB,
            available_bytes: f64::from(available) * MIB,
            inodes_percent: inodes.map(f64::from),
            is_read_only: is_read_only > 0,
        };
        let disks = disks.map(|disks| Arc::new(disks.into_iter().map(disk).collect()));
        let disks = disks.or_else(|| Some(Arc::clone(&previous?.disks))).unwrap_or_default();
        let scan = scan.map(|(length, age, cores, programs)| {
            let end = second - i64::from(age);
            Arc::new(Scan::new(
                (end - i64::from(length), end),
                cores.into(),
                false,
                programs.into_iter().map(restore_program).collect(),
                None,
            ))
        });
        let mut sample = LiveSample::new(
            second,
            uptime_s.into(),
            scan.or_else(|| previous?.scan.clone()),
            disks,
        );
        sample.is_serving = is_serving > 0;
        let gauges = Gauge::ALL.into_iter().zip(gauges);
        gauges.fold(sample, |sample, ((gauge, _), value)| {
            sample.with(gauge, value.map(|it| f64::from(it) / 100.0))
        })
    }
}

fn store_programs(sample: &LiveSample) -> Vec<StoredProgram> {
    let mut programs: Vec<&ProgramUsage> = sample.programs().collect();
    if let Some(others) = programs.get_mut(BUSIEST..) {
        others.stable_sort_by_key(|program| std::cmp::Reverse(program.certain_memory_kib()));
    }
    let store = |it: &&ProgramUsage| {
        let (cpu, mib) = (whole(it.cpu_percent * 10.0), it.memory_kib.div_ceil(1024));
        (
            it.name.to_string(),
            it.processes,
            cpu,
            mib,
            it.counts_shared_once.into(),
            it.started_s,
            it.pid,
        )
    };
    programs.iter().take(BUSIEST + LARGEST).map(store).collect()
}

fn restore_program(
    (name, processes, cpu, mib, is_exact, started_s, pid): StoredProgram,
) -> ProgramUsage {
    let (name, cpu_percent, memory_kib) =
        (clean(&name).into(), f64::from(cpu) / 10.0, mib.saturating_mul(1024));
    ProgramUsage {
        name,
        processes,
        cpu_percent,
        memory_kib,
        counts_shared_once: is_exact > 0,
        started_s,
        pid,
    }
}
