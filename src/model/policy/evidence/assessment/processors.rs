//! How many requests the processors of a droplet can take. All droplets get the same share, so the
//! busiest one sets the limit.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use jiff::Timestamp;

use super::cpu_line::{CpuLine, CpuPoint};
use super::traffic::rate_at;
use crate::model::cluster::{DropletId, LoadSample, Member, Metric, elapsed, last, quantile};
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::policy::evidence::levels::{
    FULL_PERCENT, HIGH_STEAL_PERCENT, IDLE_PERCENT, NEARLY_FULL_PERCENT,
};

/// The fewest requests per second for each droplet that an estimate can be based on.
const LEAST_LOAD: f64 = 1.0;

/// How many recent samples an estimate is based on. With fewer, there is no estimate.
const RECENT_SAMPLES: usize = 3;

/// A droplet may be booting or warming up for this many steps.
const SETTLING_STEPS: u32 = 4;

/// A droplet that was taken out may still be counted for this many steps.
const LINGERING_STEPS: u32 = 3;

/// Requests have become more work if the last samples exceed the line by this factor.
const HEAVIER: f64 = 1.1;

/// The factor by which requests must rise to count as a jump. A step with a jump is left out of the
/// estimate, because its mean load depends on when in the step the jump came.
const JUMP: f64 = 1.3;

/// The smallest difference in CPU usage that counts. Identical droplets differ by less.
const LEAST_EXCESS_PERCENT: f64 = 4.0;

/// Without evidence, a machine is assumed to be at most this many times slower than the others.
const MAX_ASSUMED_SLOWNESS: f64 = 1.5;

#[derive(Debug, Clone, Copy)]
pub(super) struct Processors {
    /// The requests per second for each droplet at which the busiest one is full.
    pub full_load: f64,
    pub idle_percent: f64,
    pub busiest: Option<DropletId>,
}

impl Processors {
    pub fn measure(
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
        stolen_percents: &BTreeMap<DropletId, f64>,
    ) -> Option<Self> {
        let incidents = incident_periods(diagnosis, evidence);
        let history = evidence.observation.history.iter();
        let serving: Vec<&Member> = evidence.observation.serving().collect();
        let usages: Vec<Usage> = history
            .filter(|sample| !incidents.iter().any(|period| period.contains(&sample.at)))
            .filter_map(|sample| Usage::read(sample, &serving, evidence))
            .collect();

        let line = usual_line(&usages)?;
        let mut busiest = None;
        let mut full_percent = FULL_PERCENT;
        for &id in usages.last()?.percents.keys() {
            if let Some(percent) = usual_percent_when_full(id, &usages)
                && percent < full_percent
            {
                busiest = Some(id);
                full_percent = percent;
            }
        }

        // Unlike a backup, a host does not give way to requests. If most droplets lose time, the line
        // includes that already.
        let serving_ids = || serving.iter().map(|member| member.droplet.id);
        let stolen_from = |id| stolen_percents.get(&id).copied().unwrap_or(0.0);
        let usual_steal = quantile(serving_ids().map(stolen_from), 50)?;
        for id in serving_ids() {
            let excess = stolen_from(id) - usual_steal;
            if excess >= HIGH_STEAL_PERCENT && FULL_PERCENT - excess < full_percent {
                busiest = Some(id);
                full_percent = FULL_PERCENT - excess;
            }
        }

        let full_load = line.load_at(full_percent).min(proportional_load(full_percent, &usages));
        let idle_percent = line.percent_at(0.0);
        (full_load >= LEAST_LOAD).then_some(Self { full_load, idle_percent, busiest })
    }
}

/// Returns the periods whose samples don't show the usual work. Requests that fail or wait are less
/// work than those that are served. After a droplet was taken out, its health results linger, so the
/// others seem to need more CPU for the same share.
fn incident_periods(
    diagnosis: &LoadDiagnosis,
    evidence: Evidence<'_>,
) -> Vec<RangeInclusive<Timestamp>> {
    let mut periods = diagnosis.visitors.troubled_periods.clone();
    let lingering_time = evidence.policy.metrics_step * LINGERING_STEPS;
    for detach in evidence.observation.detach_records(evidence.spec) {
        periods.push(detach.at..=detach.at + lingering_time);
    }
    periods
}

/// The CPU usage during one step, as if all droplets had the size of the smallest.
struct Usage {
    usual: CpuPoint,
    percents: BTreeMap<DropletId, f64>,
}

impl Usage {
    fn read(sample: &LoadSample, serving: &[&Member], evidence: Evidence<'_>) -> Option<Self> {
        if sample.values.is_empty() || sample.serving < 1.0 {
            return None;
        }

        // The CPU usage is a mean over the step, so it lags behind requests that rise.
        let rate = rate_at(sample.at, evidence)?;
        let previous_rate =
            rate_at(sample.at - evidence.policy.metrics_step, evidence).unwrap_or(rate);
        if rate > previous_rate * JUMP {
            return None;
        }
        let load = rate.min(rate.midpoint(previous_rate)) / sample.serving;
        let fewest_vcpus = serving.iter().map(|member| member.droplet.size.vcpus).min()?;

        let mut percents = BTreeMap::new();
        for member in serving {
            let droplet = &member.droplet;
            // A droplet that is full while visitors are fine runs a backup, which gives way to them.
            if let Some(percent) =
                evidence.past.series(droplet.id, Metric::Cpu).and_then(|cpu| cpu.at(sample.at))
                && percent < NEARLY_FULL_PERCENT
                && is_settled(member, sample.at, evidence)
            {
                let size = f64::from(droplet.size.vcpus.max(1)) / f64::from(fewest_vcpus.max(1));
                percents.insert(droplet.id, percent * size);
            }
        }

        let percent = quantile(percents.values().copied(), 50)?;
        Some(Self { usual: CpuPoint { load, percent }, percents })
    }
}

/// Returns true if a droplet's sample shows its share of the requests, and not its start.
pub(super) fn is_settled(member: &Member, at: Timestamp, evidence: Evidence<'_>) -> bool {
    let Evidence { observation, policy, .. } = evidence;
    let settling_time = policy.metrics_step * SETTLING_STEPS + observation.preparation_time();
    elapsed(observation.booted_at(member), at) >= settling_time
}

/// Returns the line of a usual droplet, unless the droplets have been too idle to tell.
fn usual_line(usages: &[Usage]) -> Option<CpuLine> {
    let is_telling = |point: &CpuPoint| point.percent >= IDLE_PERCENT && point.load >= LEAST_LOAD;
    let points: Vec<CpuPoint> = usages.iter().map(|usage| usage.usual).collect();
    if points.len() < RECENT_SAMPLES {
        return None;
    }

    let recent = CpuPoint::median(last(&points, RECENT_SAMPLES))?;
    let line = CpuLine::fit(points.clone()).filter(|line| is_telling(&line.busy));
    let is_outdated = line.is_none_or(|line| {
        have_requests_become_heavier(&points, line) || is_beyond_line(recent, line)
    });
    if is_outdated && is_telling(&recent) {
        return Some(CpuLine { busy: recent, idle_percent: None });
    }
    line
}

/// Returns the load at a CPU usage if the usage of the busiest sample were all due to its requests.
/// Cheap requests, such as those of a crawler, flatten the line, which then promises far too much.
fn proportional_load(percent: f64, usages: &[Usage]) -> f64 {
    let points = usages.iter().map(|usage| usage.usual);
    let busiest = points.max_by(|left, right| left.load.total_cmp(&right.load));
    busiest.map_or(f64::INFINITY, |busiest| busiest.load * percent / busiest.percent)
}

/// Returns true if recent CPU usage is above the line. The usage lags behind falling traffic, so
/// the load of the previous step may explain it too.
fn have_requests_become_heavier(points: &[CpuPoint], line: CpuLine) -> bool {
    let pairs = last(points, RECENT_SAMPLES + 1).windows(2);
    let heavier = pairs
        .filter(|pair| pair[1].percent > line.percent_at(pair[0].load.max(pair[1].load)) * HEAVIER);
    heavier.count() > RECENT_SAMPLES / 2
}

/// Returns true if more requests than before need clearly less CPU than the line expects.
fn is_beyond_line(recent: CpuPoint, line: CpuLine) -> bool {
    recent.load > line.busy.load * JUMP && recent.percent * JUMP < line.percent_at(recent.load)
}

/// Returns how busy the others are when this droplet is full, if it is busier than they are.
fn usual_percent_when_full(id: DropletId, usages: &[Usage]) -> Option<f64> {
    // The usage of the others stands for the load here.
    let while_busier = usages.iter().rev().map_while(|usage| {
        let point = CpuPoint { load: usage.usual.percent, percent: *usage.percents.get(&id)? };
        (point.percent - point.load >= LEAST_EXCESS_PERCENT).then_some(point)
    });
    let newest_first: Vec<CpuPoint> = while_busier.collect();
    let now = CpuPoint::median(newest_first.get(..RECENT_SAMPLES)?)?;

    // Only a change of the load tells a job from a slower machine. Until then, it is half of each.
    let line = CpuLine::fit(newest_first)?;
    let slowness = match line.idle_percent {
        Some(_) => line.slope().max(1.0),
        None => line.slope().midpoint(1.0).min(MAX_ASSUMED_SLOWNESS),
    };
    Some(now.load + (FULL_PERCENT - now.percent) / slowness)
}
