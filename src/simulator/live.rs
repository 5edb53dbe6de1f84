//! The live samples of simulated droplets: the same shop behind nginx that writes their logs.

use std::sync::Arc;

use fastrand::Rng;
use futures::future::BoxFuture;

use super::logs::{rng_for_second, value_at};
use super::{Droplet, SharedWorld, World};
use crate::io::live::{
    Disk, Gauge, KEPT_S, LiveSample, LiveSink, LiveSource, ProgramUsage, SCAN_INTERVAL_S, Scan,
};
use crate::io::ssh::SshError;
use crate::model::cluster::{self, DropletSeries};

struct Program {
    name: &'static str,
    processes: u32,
    work_share: f64,
    memory_mib: u32,
}

const PROGRAMS: [Program; 9] = [
    Program { name: "shop", processes: 9, work_share: 0.8, memory_mib: 212 },
    Program { name: "nginx", processes: 3, work_share: 0.1, memory_mib: 14 },
    Program { name: "mailer", processes: 1, work_share: 0.04, memory_mib: 48 },
    Program { name: "[kernel]", processes: 71, work_share: 0.03, memory_mib: 0 },
    Program { name: "systemd-journal", processes: 1, work_share: 0.02, memory_mib: 21 },
    Program { name: "do-agent", processes: 1, work_share: 0.0, memory_mib: 16 },
    Program { name: "systemd", processes: 1, work_share: 0.0, memory_mib: 12 },
    Program { name: "sshd", processes: 2, work_share: 0.0, memory_mib: 9 },
    Program { name: "cron", processes: 1, work_share: 0.0, memory_mib: 2 },
];
const RUNAWAY_VCPUS: f64 = 0.68;
const FIRST_PID: u32 = 811;

impl LiveSource for SharedWorld {
    fn sample(&self, droplet: cluster::Droplet, mut sink: LiveSink) -> BoxFuture<'static, ()> {
        let world = self.clone();
        Box::pin(async move {
            let mut probe = Probe { id: droplet.id.0, scan: None };
            // Unlike a real droplet, a simulated one remembers the time before the connection.
            let mut since = sink.second() - KEPT_S;
            loop {
                match world.with(|world| probe.read(world, since, sink.second())) {
                    Some(samples) => {
                        for sample in samples {
                            sink.send(sample);
                        }
                    }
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
        let ready_at_ms = droplet.ready_at_ms?;
        let booted = ready_at_ms / 1000;
        let disks = Arc::new(vec![root_disk(droplet)]);
        let past_load = if since < now {
            world.droplet_series(self.id, DropletSeries::Load1, since, now).pop()
        } else {
            None
        };

        let mut samples = Vec::new();
        for second in since.max(booted)..=now {
            let mut rng = rng_for_second(self.id, second);
            let load = value_at(past_load.as_ref(), second).unwrap_or(droplet.machine.busy_vcpus);
            let busy_vcpus = vary_load(droplet, load, &mut rng);
            if self.scan.is_none() || second % SCAN_INTERVAL_S == 0 {
                self.scan_programs(droplet, second, booted, busy_vcpus);
            }

            let uptime_s = (second - booted) as f64;
            let sample = LiveSample::new(second, uptime_s, self.scan.clone(), Arc::clone(&disks));
            samples.push(with_gauges(sample, droplet, second, busy_vcpus, &mut rng));
        }
        Some(samples)
    }

    fn scan_programs(&mut self, droplet: &Droplet, second: i64, booted: i64, busy_vcpus: f64) {
        let seconds = (second - SCAN_INTERVAL_S, second);
        let cores = f64::from(droplet.size.vcpus);
        let is_complete = true;
        let programs = programs(droplet, second, booted, busy_vcpus);
        let scan = Scan::new(seconds, cores, is_complete, programs, self.scan.as_deref());
        self.scan = Some(Arc::new(scan));
    }
}

fn root_disk(droplet: &Droplet) -> Disk {
    let metrics = droplet.machine.snapshot();
    Disk {
        path: "/".to_owned(),
        used_bytes: metrics.disk_size - metrics.disk_free,
        available_bytes: metrics.disk_free,
        inodes_percent: Some(6.0),
        is_read_only: false,
    }
}

/// Returns the busy vCPUs at this load. They vary by 10%, unless the droplet is saturated.
fn vary_load(droplet: &Droplet, load: f64, rng: &mut Rng) -> f64 {
    let cores = f64::from(droplet.size.vcpus);
    if load >= cores { cores } else { (load * (0.9 + 0.2 * rng.f64())).min(cores) }
}

/// Adds the gauges to a sample. Their factors are only chosen to look plausible.
fn with_gauges(
    sample: LiveSample,
    droplet: &Droplet,
    second: i64,
    busy_vcpus: f64,
    rng: &mut Rng,
) -> LiveSample {
    let metrics = droplet.machine.snapshot();
    let cores = f64::from(droplet.size.vcpus);
    let utilisation = busy_vcpus / cores;
    let has_runaway = runaway_since(droplet, second).is_some();
    let serving_vcpus = if has_runaway { busy_vcpus / 2.0 } else { busy_vcpus };
    let answering_vcpus = serving_vcpus * (1.0 - droplet.machine.conditions.failing_share);

    sample
        .with(Gauge::Cpu, utilisation * 100.0)
        .with(Gauge::Steal, utilisation * 2.0)
        .with(Gauge::IoWait, rng.f64())
        .with(Gauge::Load, metrics.load / cores)
        .with(Gauge::CpuPressure, utilisation.powi(4) * 60.0)
        .with(Gauge::MemoryPressure, 0.0)
        .with(Gauge::IoPressure, rng.f64())
        .with(Gauge::Memory, (1.0 - metrics.memory_available / metrics.memory_total) * 100.0)
        .with(Gauge::FreeMemory, metrics.memory_available / 1e6)
        .with(Gauge::OomKills, 0.0)
        .with(Gauge::Inbound, serving_vcpus * 2.6)
        .with(Gauge::Outbound, answering_vcpus * (13.0 + 6.0 * rng.f64()))
        .with(Gauge::Connections, (serving_vcpus * 90.0).ceil())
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
    let runaway_percent = runaway.as_ref().map_or(0.0, |program| program.cpu_percent);
    let work_percent = (percent(busy_vcpus) - runaway_percent).max(0.0);

    let mut running = Vec::new();
    for (pid, program) in (FIRST_PID..).zip(PROGRAMS) {
        // The mailer exits when it cannot reach the database.
        if droplet.unhealthy && program.name == "mailer" {
            continue;
        }
        running.push(ProgramUsage {
            name: program.name.into(),
            processes: program.processes,
            cpu_percent: work_percent * program.work_share,
            memory_kib: program.memory_mib * 1024,
            counts_shared_once: true,
            started_s: 0,
            pid,
        });
    }
    running.extend(runaway);
    running
}
