//! Sums the live samples of the serving droplets up in two periods, for the fast path.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use super::{Gauge, LiveSource, LiveUpdate, Sampler};
use crate::io::cloud::Clock;
use crate::model::cluster::{DropletId, LiveCpu, LiveLoad, Observation, Outliers};

const PERIOD_S: i64 = 15;

/// An overloaded droplet answers late, so a period counts with fewer samples than it has seconds.
const MIN_SAMPLES: usize = 5;

/// Until then, a droplet is busy with its own start.
const BOOTED_AFTER_S: f64 = 60.0;

/// A droplet without a sample for this long is reported.
const SILENT_AFTER_S: i64 = 60;

/// For this long after it has started to serve, a droplet is new.
const NEW_FOR_S: i64 = 10 * 60;

/// Reads the serving droplets of a cluster, until it is dropped.
pub(crate) struct LoadWatch {
    sampler: Sampler,
    /// `None` until the first observation.
    droplets: Option<BTreeMap<DropletId, RecentCpu>>,
    second: i64,
}

#[derive(Default)]
struct RecentCpu {
    /// The second in which it was seen to join or to boot.
    joined_at: Option<i64>,
    /// The last second with a sample, or the first one without.
    answered_at: i64,
    /// The first second that counts.
    measured_since: Option<i64>,
    samples: VecDeque<(i64, f64)>,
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
        let joined_at = self.droplets.is_some().then_some(self.second);
        let mut previous = self.droplets.take().unwrap_or_default();
        let ids = observation.serving().map(|member| member.droplet.id);
        let droplets: BTreeMap<DropletId, RecentCpu> = ids
            .map(|id| {
                (
                    id,
                    previous.remove(&id).unwrap_or(RecentCpu {
                        joined_at,
                        answered_at: self.second,
                        ..RecentCpu::default()
                    }),
                )
            })
            .collect();
        let new: Vec<DropletId> =
            droplets.iter().filter(|(_, cpu)| cpu.is_new(self.second)).map(|(id, _)| *id).collect();
        // The sick ones would not be typical of a large cluster.
        self.sampler.set_members(
            observation.serving(),
            &new,
            &Outliers::new(&[], observation.at, Duration::ZERO),
        );
        self.droplets = Some(droplets);
    }

    /// Returns the load after the next second. A call that is cancelled loses nothing.
    pub async fn next(&mut self) -> LiveLoad {
        let batch = self.sampler.next().await;
        self.second = batch.second;
        let serving = self.droplets.as_ref().map_or(0, BTreeMap::len);
        let mut load = LiveLoad { serving, sampled: batch.updates.len(), ..LiveLoad::default() };
        for update in &batch.updates {
            let Some(cpu) =
                self.droplets.as_mut().and_then(|all| all.get_mut(&update.member.droplet.id))
            else {
                continue;
            };
            cpu.add(update, batch.second);
            let is_new = cpu.is_new(batch.second);
            match cpu.periods(batch.second) {
                Some(percent) => load.measured.push(LiveCpu { percent, is_new }),
                None => load.awaits_new |= is_new,
            }
            let is_silent = batch.second - cpu.answered_at > SILENT_AFTER_S;
            if let Some(error) = update
                .error
                .as_ref()
                .map(ToString::to_string)
                .or(is_silent.then(|| "no response".to_owned()))
            {
                load.failing += 1;
                load.is_new_silent |= is_new && is_silent;
                load.error
                    .get_or_insert_with(|| format!("{}: {error}", update.member.droplet.name));
            }
        }
        load
    }
}

impl RecentCpu {
    fn is_new(&self, now: i64) -> bool {
        self.joined_at.is_some_and(|joined_at| now - joined_at < NEW_FOR_S)
    }

    fn add(&mut self, update: &LiveUpdate, now: i64) {
        // A source may also deliver the time before the droplet served.
        let from = (now - 2 * PERIOD_S).max(self.joined_at.unwrap_or(i64::MIN));
        for sample in update.samples.iter().filter(|sample| sample.second > from) {
            if sample.uptime_s < BOOTED_AFTER_S {
                *self = Self { joined_at: self.joined_at.or(Some(from)), ..Self::default() };
            } else if let Some(percent) = sample.get(Gauge::Cpu) {
                self.measured_since.get_or_insert(sample.second);
                self.samples.push_back((sample.second, percent));
            }
        }
        if !update.samples.is_empty() {
            self.answered_at = now;
        }
        self.samples.retain(|(second, _)| now - second < 2 * PERIOD_S);
    }

    /// Returns the means of both periods, once it has been measured for that long.
    fn periods(&self, now: i64) -> Option<[f64; 2]> {
        self.measured_since.filter(|since| now - since + 1 >= 2 * PERIOD_S)?;
        let mean = |is_latest: bool| {
            let samples =
                self.samples.iter().filter(|(second, _)| (now - second < PERIOD_S) == is_latest);
            let (sum, count) =
                samples.fold((0.0, 0), |(sum, count), (_, percent)| (sum + percent, count + 1));
            (count >= MIN_SAMPLES).then(|| sum / count as f64)
        };
        Some([mean(false)?, mean(true)?])
    }
}
