//! Sums programs over droplets, and finds those that only some of them run.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use super::{LiveSample, ProgramUsage, Timeline};
use crate::model::cluster::{Member, Role, short_list};
use crate::util::sort::Sort;

/// A program that has run for less may be a short job.
const MIN_EXTRA_AGE_S: f64 = 5.0;
/// A program is only missed once the others have run it for this long.
const MIN_MISSED_AGE_S: f64 = 60.0;
/// Smaller programs that differ, such as someone's shell, are not moved to the top.
const NOTABLE_CPU_PERCENT: f64 = 2.0;
const NOTABLE_BYTES: f64 = 30e6;

pub struct ProgramTotal<'a> {
    pub name: &'a str,
    /// The names of the droplets that run it.
    pub droplets: Vec<&'a str>,
    /// The mean of these droplets.
    pub cpu_percent: f64,
    pub memory_bytes: f64,
    pub processes: u64,
    pub difference: Option<Difference<'a>>,
}

/// The droplets that differ from most.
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
    let mut by_name: BTreeMap<&str, Vec<Option<&ProgramUsage>>> = BTreeMap::new();
    for (index, (_, sample)) in droplets.iter().enumerate() {
        for program in sample.programs() {
            by_name.entry(&program.name).or_insert_with(|| vec![None; droplets.len()])[index] =
                Some(program);
        }
    }
    let mut totals = Vec::new();
    for (name, programs) in by_name {
        let running = || programs.iter().flatten();
        let hosts = droplets.iter().zip(&programs).filter(|(_, program)| program.is_some());
        totals.push(ProgramTotal {
            name,
            droplets: hosts.map(|((member, _), _)| member.droplet.name.as_str()).collect(),
            cpu_percent: running().map(|it| it.cpu_percent).sum::<f64>() / running().count() as f64,
            memory_bytes: running().map(|it| f64::from(it.memory_kib) * 1024.0).sum(),
            processes: running().map(|it| u64::from(it.processes)).sum(),
            difference: compare(&droplets, &programs, boot_time),
        });
    }
    totals.stable_sort_by(|a, b| {
        b.rank().partial_cmp(&a.rank()).unwrap_or(std::cmp::Ordering::Equal)
    });
    totals
}

impl ProgramTotal<'_> {
    fn rank(&self) -> (bool, f64, f64) {
        let is_notable = self.cpu_percent >= NOTABLE_CPU_PERCENT
            || self.memory_bytes / self.droplets.len() as f64 >= NOTABLE_BYTES;
        (
            is_notable && self.difference.is_some(),
            self.cpu_percent.round_ties_even(),
            self.memory_bytes,
        )
    }
}

/// `programs` has the same program for each droplet.
fn compare<'a>(
    droplets: &[(&'a Member, &LiveSample)],
    programs: &[Option<&ProgramUsage>],
    boot_time: Duration,
) -> Option<Difference<'a>> {
    let (mut extra, mut missing, mut running, mut established) = (Vec::new(), Vec::new(), 0, 0);
    for ((member, sample), program) in
        droplets.iter().zip(programs).filter(|((_, it), _)| it.has_booted(boot_time))
    {
        let (name, Some(scan)) = (member.droplet.name.as_str(), &sample.scan) else { continue };
        let Some(program) = program else {
            missing.extend(scan.is_complete.then_some(name));
            continue;
        };
        if program.processes == 0 {
            return None;
        }
        let age_s = sample.uptime_s
            - (sample.second - scan.seconds.1) as f64
            - f64::from(program.started_s);
        running += 1;
        established += usize::from(age_s >= MIN_MISSED_AGE_S);
        extra.extend((age_s >= MIN_EXTRA_AGE_S).then_some((name, member.role)));
    }
    if established > missing.len() {
        return (!missing.is_empty()).then_some(Difference::NotOn(missing));
    }
    let is_extra = running <= missing.len() && extra.iter().any(|(_, role)| *role != Role::Base);
    is_extra.then(|| Difference::OnlyOn(extra.into_iter().map(|(name, _)| name).collect()))
}
