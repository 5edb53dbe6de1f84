//! The live samples of simulated droplets: the same shop behind nginx that writes their logs.

use std::sync::Arc;

use fastrand::Rng;
use futures::future::BoxFuture;

use super::logs::value_at;
use super::{Droplet, SharedWorld, World};
use crate::io::live::{
    Disk, Gauge, KEPT_S, LiveSample, LiveSink, LiveSource, ProgramUsage, SCAN_INTERVAL_S, Scan,
};
use crate::io::ssh::SshError;
use crate::model::cluster::{self, DropletSeries};

/// Name, processes, share of the work, and MiB.
const PROGRAMS: [(&str, u32, f64, u32); 9] = [
    ("shop", 9, 0.8, 212),
    ("nginx", 3, 0.1, 14),
    ("mailer", 1, 0.04, 48),
    ("[kernel]", 71, 0.03, 0),
    ("systemd-journal", 1, 0.02, 21),
    ("do-agent", 1, 0.0, 16),
    ("systemd", 1, 0.0, 12),
    ("sshd", 2, 0.0, 9),
    ("cron", 1, 0.0, 2),
];
const RUNAWAY_VCPUS: f64 = 0.68;

impl LiveSource for SharedWorld {
    fn sample(&self, droplet: cluster::Droplet, mut sink: LiveSink) -> BoxFuture<'static, ()> {
        let world = self.clone();
        Box::pin(async move {
            let mut probe = Probe { id: droplet.id.0, scan: None };
            // Unlike a real droplet, it remembers the time before the connection.
            let mut since = sink.second() - KEPT_S;
            loop {
                match world.with(|world| probe.read(world, since, sink.second())) {
                    Some(samples) => samples.into_iter().for_each(|sample| sink.send(sample)),
                    None => sink.fail(SshError::Connection("connection refused".to_owned())),
                }
                since = sink.next_second().await;
            }
        })
    }
}

struct Probe {
    id: u64,
    scan: Option<Arc<Scan>>,
}

impl Probe {
    fn read(&mut self, world: &World, since: i64, now: i64) -> Option<Vec<LiveSample>> {
        let droplet = world.droplet(self.id).ok()?;
        let booted = droplet.ready_at_ms? / 1000;
        let past = (since < now)
            .then(|| world.droplet_series(self.id, DropletSeries::Load1, since, now).pop())
            .flatten();
        let metrics = droplet.machine.snapshot();
        let (used_bytes, available_bytes) =
            (metrics.disk_size - metrics.disk_free, metrics.disk_free);
        let disks = Arc::new(vec![Disk {
            path: "/".to_owned(),
            used_bytes,
            available_bytes,
            inodes_percent: Some(6.0),
            is_read_only: false,
        }]);
        let cores = f64::from(droplet.size.vcpus);
        let sample = |second: i64| {
            let mut rng = Rng::with_seed(Rng::with_seed(self.id).u64(..) ^ second.unsigned_abs());
            let busy = value_at(past.as_ref(), second).unwrap_or(droplet.machine.busy_vcpus);
            let busy =
                if busy >= cores { cores } else { (busy * (0.9 + 0.2 * rng.f64())).min(cores) };
            if self.scan.is_none() || second % SCAN_INTERVAL_S == 0 {
                let (seconds, programs) =
                    ((second - SCAN_INTERVAL_S, second), programs(droplet, second, booted, busy));
                self.scan =
                    Some(Arc::new(Scan::new(seconds, cores, true, programs, self.scan.as_deref())));
            }
            let work = if runaway_since(droplet, second).is_some() { busy / 2.0 } else { busy };
            LiveSample::new(second, (second - booted) as f64, self.scan.clone(), Arc::clone(&disks))
                .with(Gauge::Cpu, busy / cores * 100.0)
                .with(Gauge::Steal, busy / cores * 2.0)
                .with(Gauge::IoWait, rng.f64())
                .with(Gauge::Load, metrics.load / cores)
                .with(Gauge::CpuPressure, (busy / cores).powi(4) * 60.0)
                .with(Gauge::MemoryPressure, 0.0)
                .with(Gauge::IoPressure, rng.f64())
                .with(
                    Gauge::Memory,
                    (1.0 - metrics.memory_available / metrics.memory_total) * 100.0,
                )
                .with(Gauge::FreeMemory, metrics.memory_available / 1e6)
                .with(Gauge::OomKills, 0.0)
                .with(Gauge::Inbound, work * 2.6)
                .with(Gauge::Outbound, work * (13.0 + 6.0 * rng.f64()))
                .with(Gauge::Connections, (work * 90.0).ceil())
        };
        Some((since.max(booted)..=now).map(sample).collect())
    }
}

fn runaway_since(droplet: &Droplet, second: i64) -> Option<i64> {
    droplet.machine.runaway_since_s.filter(|since| *since < second)
}

fn programs(droplet: &Droplet, second: i64, booted: i64, busy_vcpus: f64) -> Vec<ProgramUsage> {
    let percent = |vcpus: f64| vcpus / f64::from(droplet.size.vcpus) * 100.0;
    let runaway = runaway_since(droplet, second).map(|since| ProgramUsage {
        name: "convert".into(),
        processes: 1,
        cpu_percent: percent(RUNAWAY_VCPUS),
        memory_kib: 131 * 1024,
        counts_shared_once: true,
        started_s: u32::try_from(since - booted).unwrap_or(0),
        pid: 48_113,
    });
    let work = (percent(busy_vcpus) - runaway.as_ref().map_or(0.0, |program| program.cpu_percent))
        .max(0.0);
    // The mailer exits when it cannot reach the database.
    let running = PROGRAMS
        .into_iter()
        .zip(811..)
        .filter(|((name, ..), _)| !(droplet.unhealthy && *name == "mailer"));
    let usual = running.map(|((name, processes, share, mib), pid)| ProgramUsage {
        name: name.into(),
        processes,
        cpu_percent: work * share,
        memory_kib: mib * 1024,
        counts_shared_once: true,
        started_s: 0,
        pid,
    });
    usual.chain(runaway).collect()
}
