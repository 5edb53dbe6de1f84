//! Sums programs over droplets, and finds those that only some of them run.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::{LiveSample, ProgramUsage, Timeline};
use crate::model::cluster::{Member, Role, short_list};

/// How long a program must run before it counts as extra. A younger one may be a short job.
const MIN_EXTRA_AGE_S: f64 = 5.0;
/// How long other droplets must have run a program before it counts as missing on one.
const MIN_MISSED_AGE_S: f64 = 60.0;
/// The usage from which a differing program is listed first. Someone's shell stays below it.
const NOTABLE_CPU_PERCENT: f64 = 2.0;
const NOTABLE_BYTES: f64 = 30e6;

pub struct ProgramTotal<'a> {
    pub name: &'a str,
    /// The names of the droplets that run the program.
    pub droplets: Vec<&'a str>,
    /// The program's mean CPU usage on the droplets that run it.
    pub cpu_percent: f64,
    pub memory_bytes: f64,
    pub processes: u64,
    pub difference: Option<Difference<'a>>,
}

/// The droplets that differ from the majority in whether they run a program.
pub enum Difference<'a> {
    OnlyOn(Vec<&'a str>),
    NotOn(Vec<&'a str>),
}

impl fmt::Display for Difference<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OnlyOn(names) => write!(f, "only on {}", short_list(names, |name| *name)),
            Self::NotOn(names) => write!(f, "not on {}", short_list(names, |name| *name)),
        }
    }
}

/// Returns all programs: notable differences first, then the busiest, then the largest.
pub fn sum_programs(timeline: &Timeline, boot_time: Duration) -> Vec<ProgramTotal<'_>> {
    let droplets: Vec<(&Member, &LiveSample)> =
        timeline.samples().map(|(track, sample)| (&*track.member, sample)).collect();

    // Each program has one slot for each droplet, which stays empty if it does not run there.
    let mut by_name: BTreeMap<&str, Vec<Option<&ProgramUsage>>> = BTreeMap::new();
    for (index, (_, sample)) in droplets.iter().enumerate() {
        for program in sample.programs() {
            let slots = by_name.entry(&program.name).or_insert_with(|| vec![None; droplets.len()]);
            slots[index] = Some(program);
        }
    }

    let mut totals = Vec::new();
    for (name, slots) in by_name {
        let hosts: Vec<ProgramHost> = droplets
            .iter()
            .zip(slots)
            .map(|(&(member, sample), usage)| ProgramHost { member, sample, usage })
            .collect();
        totals.push(ProgramTotal::new(name, &hosts, boot_time));
    }
    totals.sort_by(|left, right| right.compare_rank(left));
    totals
}

/// A droplet, and what one program uses there.
struct ProgramHost<'a> {
    member: &'a Member,
    sample: &'a LiveSample,
    /// `None` if the droplet does not list the program.
    usage: Option<&'a ProgramUsage>,
}

impl<'a> ProgramHost<'a> {
    fn name(&self) -> &'a str {
        &self.member.droplet.name
    }
}

impl<'a> ProgramTotal<'a> {
    fn new(name: &'a str, hosts: &[ProgramHost<'a>], boot_time: Duration) -> Self {
        let usages: Vec<&ProgramUsage> = hosts.iter().filter_map(|host| host.usage).collect();
        let total_cpu_percent: f64 = usages.iter().map(|usage| usage.cpu_percent).sum();
        Self {
            name,
            droplets: hosts
                .iter()
                .filter(|host| host.usage.is_some())
                .map(ProgramHost::name)
                .collect(),
            cpu_percent: total_cpu_percent / usages.len() as f64,
            memory_bytes: usages.iter().map(|usage| f64::from(usage.memory_kib) * 1024.0).sum(),
            processes: usages.iter().map(|usage| u64::from(usage.processes)).sum(),
            difference: compare(hosts, boot_time),
        }
    }

    fn compare_rank(&self, other: &Self) -> Ordering {
        let by_difference = self.differs_notably().cmp(&other.differs_notably());
        let by_cpu =
            self.cpu_percent.round_ties_even().total_cmp(&other.cpu_percent.round_ties_even());
        by_difference.then(by_cpu).then(self.memory_bytes.total_cmp(&other.memory_bytes))
    }

    fn differs_notably(&self) -> bool {
        let is_notable = self.cpu_percent >= NOTABLE_CPU_PERCENT
            || self.memory_bytes / self.droplets.len() as f64 >= NOTABLE_BYTES;
        is_notable && self.difference.is_some()
    }
}

/// Returns the droplets that differ from most in whether they run a program.
fn compare<'a>(hosts: &[ProgramHost<'a>], boot_time: Duration) -> Option<Difference<'a>> {
    let mut running = Vec::new();
    let mut missing = Vec::new();

    for host in hosts.iter().filter(|host| host.sample.has_booted(boot_time)) {
        let Some(scan) = &host.sample.scan else { continue };
        match host.usage {
            // An entry without processes is not a program, but the sum of all unlisted ones.
            Some(usage) if usage.processes == 0 => return None,
            Some(usage) => {
                let since_scan_s = (host.sample.second - scan.end_s) as f64;
                let uptime_at_scan_s = host.sample.uptime_s - since_scan_s;
                let age_s = uptime_at_scan_s - f64::from(usage.started_s);
                running.push(ProgramRun { droplet: host.name(), role: host.member.role, age_s });
            }
            None if scan.is_complete => missing.push(host.name()),
            None => {}
        }
    }
    find_minority(&running, missing)
}

/// A droplet that runs a program, and for how long it has.
struct ProgramRun<'a> {
    droplet: &'a str,
    role: Role,
    age_s: f64,
}

fn find_minority<'a>(running: &[ProgramRun<'a>], missing: Vec<&'a str>) -> Option<Difference<'a>> {
    if missing.is_empty() {
        return None;
    }

    let established = running.iter().filter(|run| run.age_s >= MIN_MISSED_AGE_S).count();
    if established > missing.len() {
        return Some(Difference::NotOn(missing));
    }
    // Most droplets run it, but only since recently, so the others may still start it.
    if running.len() > missing.len() {
        return None;
    }

    // Short jobs are no difference, and neither are jobs that only the base droplet has.
    let lasting: Vec<_> = running.iter().filter(|run| run.age_s >= MIN_EXTRA_AGE_S).collect();
    let runs_beyond_base = lasting.iter().any(|run| run.role != Role::Base);
    if !runs_beyond_base {
        return None;
    }
    Some(Difference::OnlyOn(lasting.iter().map(|run| run.droplet).collect()))
}
