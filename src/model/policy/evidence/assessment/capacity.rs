//! How many requests a cluster can take: the lowest of what the processors suggest, the learned
//! limit, and a total beyond which more droplets did not help. It is an estimate, so it knows its
//! source, and how much of it the site has shown.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::Serialize;

use super::processors::Processors;
use super::traffic::Traffic;
use crate::model::cluster::DropletId;
use crate::model::policy::evidence::diagnosis::{CLEARLY_MORE, Evidence, LoadDiagnosis};

/// The share of the capacity above which a small rise in traffic makes requests fail.
const TIGHT_SHARE: f64 = 0.92;

/// Traffic that was served well vouches for this multiple of itself, which only allows for noise.
const TESTED_FACTOR: f64 = 1.05;

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum CapacitySource {
    Cpu,
    LearnedLimit,
    SharedBottleneck,
}

/// How some droplets would cope with some traffic.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Fit {
    /// The site has served as much, both in total and on each droplet.
    Proven,
    Untested,
    /// The traffic should fit, but visitors suffer already.
    Doubtful,
    Tight,
    Overloaded,
}

/// How much traffic a cluster can take. A rate is in requests a second, and a load is per droplet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct CapacityEstimate {
    pub traffic: Traffic,
    pub serving: usize,
    /// The highest rate at which visitors were fine.
    tested_rate: Option<f64>,
    tested_load: Option<f64>,
    /// The load at which a droplet is full. Either this or `shared_rate` can be infinite.
    full_load: f64,
    shared_rate: f64,
    load_source: CapacitySource,
    pub do_visitors_suffer: bool,
    /// The start of the trouble that goes on.
    pub troubled_since: Option<Timestamp>,
    pub(super) idle_percent: f64,
    /// The droplet that is full before the others.
    pub(super) busiest: Option<DropletId>,
}

impl CapacityEstimate {
    pub(super) fn estimate(
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
        stolen_percents: &BTreeMap<DropletId, f64>,
        do_visitors_suffer: bool,
    ) -> Option<Self> {
        let visitors = &diagnosis.visitors;
        let traffic = Traffic::read(evidence)?;
        let serving = evidence.observation.serving().count();

        let processors = Processors::measure(diagnosis, evidence, stolen_percents);
        let by_cpu = processors.map_or(f64::INFINITY, |processors| processors.full_load);
        let by_limit = diagnosis.learned_limit().map_or(f64::INFINITY, |limit| limit.load);
        let full_load = by_cpu.min(by_limit);
        // If the site has served clearly more before, this is an outage and no limit.
        let shared_limit = visitors.shared_limit.filter(|limit| {
            visitors.highest_good_rate.is_none_or(|rate| rate <= limit * CLEARLY_MORE)
        });
        // A total from the past says nothing about the droplets that serve now.
        if serving == 0 || (full_load.is_infinite() && visitors.plateau.is_none()) {
            return None;
        }

        let trouble = if diagnosis.has_harm() { visitors.troubled_periods.last() } else { None };
        let capacity = Self {
            traffic,
            serving,
            tested_rate: visitors.highest_good_rate,
            tested_load: visitors.highest_good_load,
            full_load,
            shared_rate: shared_limit.unwrap_or(f64::INFINITY),
            load_source: if by_limit < by_cpu {
                CapacitySource::LearnedLimit
            } else {
                CapacitySource::Cpu
            },
            do_visitors_suffer,
            troubled_since: trouble.map(|period| *period.start()),
            busiest: processors.and_then(|processors| processors.busiest),
            idle_percent: processors.map_or(0.0, |processors| processors.idle_percent),
        };
        capacity.total().is_normal().then_some(capacity)
    }

    /// Returns the rate at which the serving droplets are full.
    pub fn total(&self) -> f64 {
        self.total_of(self.serving as f64)
    }

    pub fn total_of(&self, droplets: f64) -> f64 {
        if droplets > 0.0 { (self.full_load * droplets).min(self.shared_rate) } else { 0.0 }
    }

    /// Returns true if visitors are fine with clearly more traffic than the processors should take.
    /// After a jump of cheap requests, the estimate needs a few samples to follow.
    pub fn is_outdated(&self) -> bool {
        !self.do_visitors_suffer
            && self.source(self.serving) == CapacitySource::Cpu
            && self.traffic.rate > self.total() * CLEARLY_MORE
    }

    /// Returns the total, unless it would promise room while visitors suffer.
    pub fn credible_total(&self) -> Option<f64> {
        let is_refuted = self.do_visitors_suffer && self.total() * TIGHT_SHARE > self.traffic.rate;
        if is_refuted { None } else { Some(self.total()) }
    }

    /// Returns true if people should see the total. Programs also get an outdated one, because their
    /// alerts compare it with the traffic.
    pub fn is_worth_showing(&self) -> bool {
        self.credible_total().is_some() && !self.is_outdated()
    }

    pub fn source(&self, droplets: usize) -> CapacitySource {
        if self.shared_rate < self.full_load * droplets as f64 {
            CapacitySource::SharedBottleneck
        } else {
            self.load_source
        }
    }

    pub fn is_tested(&self, rate: f64, droplets: usize) -> bool {
        self.tested_with(droplets).is_some_and(|tested| rate <= tested * TESTED_FACTOR)
    }

    /// Returns the highest rate that this many droplets are known to serve well.
    pub fn tested_with(&self, droplets: usize) -> Option<f64> {
        let tested = self.tested_rate?.min(self.tested_load? * droplets as f64);
        if droplets >= self.serving && !self.do_visitors_suffer {
            return Some(tested.max(self.traffic.rate.min(self.tested_rate?)));
        }
        Some(tested)
    }

    pub fn fit(&self, rate: f64, droplets: usize) -> Fit {
        let total = self.total_of(droplets as f64);
        if rate >= total {
            Fit::Overloaded
        } else if self.do_visitors_suffer {
            Fit::Doubtful
        } else if rate > total * TIGHT_SHARE {
            Fit::Tight
        } else if self.is_tested(rate, droplets) {
            Fit::Proven
        } else {
            Fit::Untested
        }
    }
}
