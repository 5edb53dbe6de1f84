//! Averages the live CPU usage of each serving droplet over two periods, for the fast path.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Gauge, LiveSource, LiveUpdate, Sampler};
use crate::io::cloud::Clock;
use crate::model::cluster::{DropletId, LiveCpu, LiveLoad, Observation, Outliers};

const PERIOD_S: i64 = 15;

/// The samples that a period needs. An overloaded droplet responds late, so some may be missing.
const MIN_SAMPLES: usize = 5;

/// The uptime from which samples count. Before that, a droplet is busy booting.
const BOOTED_AFTER_S: f64 = 60.0;

/// A droplet without a sample for this long is reported.
const SILENT_AFTER_S: i64 = 60;

/// For this long after it has started to serve, a droplet is new.
const NEW_FOR_S: i64 = 10 * 60;

/// Reads the serving droplets of a cluster, until it is dropped.
pub(crate) struct LoadWatch {
    sampler: Sampler,
    /// The recent CPU usage of each serving droplet, or `None` until the first observation.
    droplets: Option<BTreeMap<DropletId, RecentCpu>>,
    second: i64,
}

#[derive(Default)]
struct RecentCpu {
    /// The second in which the droplet was seen to join or to boot.
    joined_at: Option<i64>,
    /// The last second with a sample, or the second in which sampling started.
    answered_at: i64,
    /// The second of the first sample that counts for the periods.
    measured_since: Option<i64>,
    samples: VecDeque<CpuReading>,
}

struct CpuReading {
    second: i64,
    percent: f64,
}

impl LoadWatch {
    pub fn new(source: Arc<dyn LiveSource>, clock: Arc<dyn Clock>) -> Self {
        Self {
            second: clock.now().as_second(),
            sampler: Sampler::new(source, clock),
            droplets: None,
        }
    }

    /// Follows the droplets that serve now.
    pub fn set_cluster(&mut self, observation: &Observation) {
        // The droplets of the first observation have joined at an unknown time.
        let is_first_observation = self.droplets.is_none();
        let joined_at = if is_first_observation { None } else { Some(self.second) };
        let mut previous = self.droplets.take().unwrap_or_default();

        let mut droplets = BTreeMap::new();
        for member in observation.serving() {
            let id = member.droplet.id;
            let unmeasured =
                RecentCpu { joined_at, answered_at: self.second, ..RecentCpu::default() };
            droplets.insert(id, previous.remove(&id).unwrap_or(unmeasured));
        }

        let new_ids: Vec<DropletId> =
            droplets.iter().filter(|(_, cpu)| cpu.is_new(self.second)).map(|(id, _)| *id).collect();
        // Outliers get no priority, because they would not be typical of a large cluster.
        let no_outliers = Outliers::new(&[], observation.at, Duration::ZERO);
        self.sampler.set_members(observation.serving(), &new_ids, &no_outliers);
        self.droplets = Some(droplets);
    }

    /// Returns the load after the next second. A call that is cancelled loses nothing.
    pub async fn next(&mut self) -> LiveLoad {
        let batch = self.sampler.next().await;
        self.second = batch.second;

        let serving = self.droplets.as_ref().map_or(0, BTreeMap::len);
        let mut load = LiveLoad { serving, sampled: batch.updates.len(), ..LiveLoad::default() };
        for update in &batch.updates {
            if let Some(droplets) = &mut self.droplets
                && let Some(cpu) = droplets.get_mut(&update.member.droplet.id)
            {
                cpu.add(update, batch.second);
                cpu.report_to(&mut load, update, batch.second);
            }
        }
        load
    }
}

impl RecentCpu {
    /// Adds this droplet's usage, and any failure to read it, to the load of the cluster.
    fn report_to(&self, load: &mut LiveLoad, update: &LiveUpdate, now: i64) {
        let is_new = self.is_new(now);
        match self.periods(now) {
            Some(percent) => load.measured.push(LiveCpu { percent, is_new }),
            None => load.awaits_new |= is_new,
        }

        let is_silent = now - self.answered_at > SILENT_AFTER_S;
        let error = match &update.error {
            Some(error) => error.to_string(),
            None if is_silent => "no response".to_owned(),
            None => return,
        };
        load.failing += 1;
        load.is_new_silent |= is_new && is_silent;
        if load.error.is_none() {
            load.error = Some(format!("{}: {error}", update.member.droplet.name));
        }
    }

    fn is_new(&self, now: i64) -> bool {
        self.joined_at.is_some_and(|joined_at| now - joined_at < NEW_FOR_S)
    }

    fn add(&mut self, update: &LiveUpdate, now: i64) {
        let window_start = now - 2 * PERIOD_S;
        // Samples from before the droplet served do not count.
        let counts_after = match self.joined_at {
            Some(joined_at) => window_start.max(joined_at),
            None => window_start,
        };

        for sample in update.samples.iter().filter(|sample| sample.second > counts_after) {
            if sample.uptime_s < BOOTED_AFTER_S {
                // The droplet is booting, so its measurement starts over.
                let joined_at = self.joined_at.unwrap_or(window_start);
                *self = Self { joined_at: Some(joined_at), ..Self::default() };
            } else if let Some(percent) = sample.get(Gauge::Cpu) {
                if self.measured_since.is_none() {
                    self.measured_since = Some(sample.second);
                }
                self.samples.push_back(CpuReading { second: sample.second, percent });
            }
        }

        if !update.samples.is_empty() {
            self.answered_at = now;
        }
        self.samples.retain(|reading| reading.second > window_start);
    }

    /// Returns the mean CPU usage of the earlier and the latest period, once both are measured.
    fn periods(&self, now: i64) -> Option<[f64; 2]> {
        let measured_s = now - self.measured_since? + 1;
        if measured_s < 2 * PERIOD_S {
            return None;
        }

        let (latest, earlier): (Vec<_>, Vec<_>) =
            self.samples.iter().partition(|reading| now - reading.second < PERIOD_S);
        Some([mean_percent(&earlier)?, mean_percent(&latest)?])
    }
}

fn mean_percent(readings: &[&CpuReading]) -> Option<f64> {
    if readings.len() < MIN_SAMPLES {
        return None;
    }
    let sum: f64 = readings.iter().map(|reading| reading.percent).sum();
    Some(sum / readings.len() as f64)
}
