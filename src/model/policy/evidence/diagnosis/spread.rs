//! Compares the droplets with each other. The load balancer gives each the same share of the
//! requests, so the busiest one fails first, whatever the mean says.

use std::collections::BTreeMap;
use std::time::Duration;

use jiff::Timestamp;

use super::steady::{STEADY_SAMPLES, Steady};
use super::visitors::are_visitors_fine;
use super::{Evidence, mean, processor_share};
use crate::model::cluster::{
    DropletId, Health, LoadSample, Member, Metric, Role, ScalingReason, elapsed, last, median,
    quantile,
};
use crate::model::policy::evidence::levels::{
    CROWDED_SHARE, FULL_SHARE, NOTABLE_EXCESS_PERCENT, OVERLOADED_SHARE,
};

/// The age from which a droplet is judged. Before that, it may be warming up or lack connections.
const SETTLING_TIME: Duration = Duration::from_mins(8);

/// How long a droplet has to be busy before a backup or an update is an unlikely cause.
const LASTING_TIME: Duration = Duration::from_mins(15);

/// How long it is remembered that clones were added for one busy droplet. Meanwhile, a full droplet
/// counts as having extra work, so a backup on it removes no clones.
const RELIEF_MEMORY: Duration = Duration::from_hours(6);

/// A difference counts once it shows in this many samples.
const SAMPLES: usize = 3;

/// The usage levels by which droplets are compared, as shares of a droplet's processors.
const NO_WORK_SHARE: f64 = 0.05;
const IDLE_SHARE: f64 = 0.15;
const LITTLE_WORK_SHARE: f64 = 0.3;
const BUSY_BASE_SHARE: f64 = 0.7;
const LEAST_EXCESS: f64 = 0.03;
const HIDDEN_EXCESS: f64 = 0.1;
const NOTABLE_EXCESS: f64 = NOTABLE_EXCESS_PERCENT / 100.0;

/// The busiest droplet's usage that additions aim for, and the most that a removal may cause.
/// Both are below the overload level, so that the droplet count does not flap.
const RELIEVED_SHARE: f64 = CROWDED_SHARE;
const SHARE_AFTER_REMOVAL: f64 = 0.87;

/// A machine is assumed to be at most this many times slower. The rest is other work.
const SLOWEST: f64 = 3.0;

/// Limits the load averages of single droplets for their mean. Unlike CPU usage, they have no
/// maximum: a hanging mount takes one to hundreds, although no processor is busy.
pub(crate) fn cap_load_averages(loads: &mut [f64]) {
    let Some(median) = quantile(loads.iter().copied(), 50) else { return };
    let limit = (median * 2.0).max(1.0);
    for load in loads {
        *load = load.min(limit);
    }
}

#[derive(Debug, Clone)]
pub enum Spread {
    Even,
    Busiest(Busiest),
    Uneven(Uneven),
}

impl Spread {
    pub(super) fn find(evidence: Evidence<'_>, steady: &BTreeMap<Metric, Steady>) -> Self {
        // One long job keeps a single queue worker busy.
        if evidence.observation.load_balancer.is_none() {
            return Self::Even;
        }
        for metric in evidence.policy.processor_metrics() {
            let Some(comparison) = Comparison::new(metric, evidence) else { continue };
            if let Some(uneven) = comparison.uneven() {
                return Self::Uneven(uneven);
            }
            if let Some(busiest) = comparison.busiest(steady.get(&metric)) {
                return Self::Busiest(busiest);
            }
        }
        Self::Even
    }

    /// Returns true if a droplet has more requests than it can serve.
    pub fn has_overloaded_droplet(&self) -> bool {
        match self {
            Self::Even => false,
            Self::Uneven(_) => true,
            Self::Busiest(busiest) => {
                processor_share(busiest.metric, busiest.value) >= OVERLOADED_SHARE
                    && busiest.burden != (Burden::Own { are_others_idle: false })
            }
        }
    }
}

/// Returns true if one droplet is full, and the others are not.
pub(super) fn is_one_full(evidence: Evidence<'_>) -> bool {
    let metrics = evidence.policy.processor_metrics().into_iter();
    let mut comparisons = metrics.filter_map(|metric| Comparison::new(metric, evidence));
    comparisons.any(|all| all.droplets.iter().any(|droplet| all.is_only_full_one(*droplet)))
}

/// Old droplets are full, and newer ones idle.
#[derive(Debug, Clone)]
pub struct Uneven {
    pub metric: Metric,
    pub busy: Vec<String>,
    pub idle: Vec<String>,
    /// The mean of each group.
    pub busy_value: f64,
    pub idle_value: f64,
}

/// What keeps one droplet busier than the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Burden {
    /// A job beside its requests, or a slower machine. More clones relieve it.
    Extra,
    /// Work that no clone can take, such as a backup. Either the droplet is full while visitors are
    /// fine, or the others have so little to do that it does not come through the load balancer.
    Own { are_others_idle: bool },
}

#[derive(Debug, Clone)]
pub struct Busiest {
    pub id: DropletId,
    pub name: String,
    pub role: Role,
    pub burden: Burden,
    pub metric: Metric,
    /// The newest value of the busiest droplet. `others_value` is the median of the others.
    pub value: f64,
    pub others_value: f64,
    pub is_lasting: bool,
    /// Whether the droplet is only reported, and does not affect scaling. In a sampled cluster,
    /// the droplets that were not measured may be just as busy.
    pub is_only_named: bool,
    /// The samples within `scale_down_after`, or those of a steady load. The newest is last.
    loads: Vec<Loads>,
    /// How many of `loads` an addition is based on. A steady load needs more, to rule out chance.
    deciding_samples: usize,
    /// The factor by which a removal overestimates the load, to leave room for noise.
    reserve: f64,
    /// Whether the droplet was busier than the others before it became full, or clones were
    /// recently added for a busy droplet.
    may_hide_extra_work: bool,
}

/// The shares of the busiest droplet and of a usual one, in one sample.
#[derive(Debug, Clone, Copy)]
struct Loads {
    busiest: f64,
    others: f64,
    serving: f64,
}

impl Loads {
    /// Estimates the share of the busiest one among this many droplets. A sample cannot tell other
    /// work from a slower machine, so whichever is worse counts.
    fn busiest_among(self, droplets: usize) -> f64 {
        let change = self.others * (self.serving / droplets.max(1) as f64 - 1.0);
        let slowness = (self.busiest / self.others.max(f64::MIN_POSITIVE)).clamp(1.0, SLOWEST);
        self.busiest + if change > 0.0 { change * slowness } else { change }
    }

    fn mean_among(self, droplets: usize) -> f64 {
        let count = droplets.max(1) as f64;
        let usual = self.others * self.serving / count;
        usual + (self.busiest_among(droplets) - usual) / count
    }
}

impl Busiest {
    pub fn is_base(&self) -> bool {
        self.role == Role::Base
    }

    pub fn is_notable(&self) -> bool {
        processor_share(self.metric, self.value - self.others_value) >= NOTABLE_EXCESS
    }

    /// Returns true if more clones would not take any work from the busiest droplet.
    pub fn is_beyond_help(&self) -> bool {
        self.burden != Burden::Extra && !self.is_only_named
    }

    /// Returns how many droplets, up to `most`, would relieve the busiest one if it is overloaded.
    pub fn droplets_for_relief(&self, current: usize, most: usize) -> Option<usize> {
        let share_among = |droplets| {
            let loads = last(&self.loads, self.deciding_samples).iter();
            mean(&loads.map(|loads| loads.busiest_among(droplets)).collect::<Vec<_>>())
        };
        let is_overloaded = share_among(current) >= OVERLOADED_SHARE
            && self.loads.last()?.busiest_among(current) >= OVERLOADED_SHARE;
        if self.burden != Burden::Extra || self.is_only_named || !is_overloaded || most <= current {
            return None;
        }
        Some(
            (current + 1..most).find(|count| share_among(*count) <= RELIEVED_SHARE).unwrap_or(most),
        )
    }

    /// Returns how many droplets must stay to protect the busiest one. `planned` is the mean
    /// from which the rule adds a droplet.
    pub fn droplets_to_keep(&self, current: usize, planned: Option<f64>) -> usize {
        self.droplets_for(&self.loads, current, planned)
    }

    /// Like [`Self::droplets_to_keep`], but only for the busiest droplet's newest samples.
    pub fn droplets_needed(&self, current: usize) -> usize {
        self.droplets_for(last(&self.loads, self.deciding_samples), current, None)
    }

    fn droplets_for(&self, loads: &[Loads], current: usize, planned: Option<f64>) -> usize {
        let share = processor_share(self.metric, self.value);
        let others_share = processor_share(self.metric, self.others_value);
        let is_full_anyway = self.burden != Burden::Extra && share >= OVERLOADED_SHARE;
        if self.is_only_named {
            return 0;
        }
        if is_full_anyway && self.may_hide_extra_work {
            return current;
        }
        if is_full_anyway || (others_share <= NO_WORK_SHARE && share >= SHARE_AFTER_REMOVAL) {
            // If the busiest droplet were left alone, its usage would add a clone again.
            return current.min(2);
        }

        // The busiest droplet weighs more in a mean of fewer, which must not add a clone again.
        let planned_share = planned.map_or(1.0, |mean| processor_share(self.metric, mean));
        let fits = |loads: &Loads, droplets| {
            loads.busiest_among(droplets) * self.reserve <= SHARE_AFTER_REMOVAL
                && loads.mean_among(droplets) <= planned_share
        };
        (1..current).find(|count| loads.iter().all(|it| fits(it, *count))).unwrap_or(current)
    }
}

/// A serving droplet and its value in the newest sample.
#[derive(Clone, Copy)]
struct Measured<'a> {
    member: &'a Member,
    value: f64,
}

struct Comparison<'a> {
    evidence: Evidence<'a>,
    metric: Metric,
    samples: Vec<&'a LoadSample>,
    /// The droplets that are compared: at least two, the oldest first.
    droplets: Vec<Measured<'a>>,
    newest_at: Timestamp,
}

impl<'a> Comparison<'a> {
    fn new(metric: Metric, evidence: Evidence<'a>) -> Option<Self> {
        let history = evidence.observation.history.iter();
        let samples: Vec<_> =
            history.filter(|sample| sample.values.contains_key(&metric)).collect();
        let newest_at =
            samples.last().map(|sample| sample.at).filter(|at| evidence.is_fresh(*at))?;

        let mut comparison = Self { evidence, metric, samples, droplets: Vec::new(), newest_at };
        for member in evidence.observation.serving().filter(|member| member.is_sampled) {
            if let Some(value) = comparison.value(member, newest_at) {
                comparison.droplets.push(Measured { member, value });
            }
        }
        (comparison.droplets.len() >= 2).then_some(comparison)
    }

    fn value(&self, member: &Member, at: Timestamp) -> Option<f64> {
        self.evidence.value_in_service(member, self.metric, at)
    }

    fn is_settled(&self, member: &Member) -> bool {
        let settling_time = self.evidence.policy.paced(SETTLING_TIME);
        member.health == Health::Healthy
            && self.evidence.age(member, self.evidence.observation.at) >= settling_time
    }

    fn share(&self, value: f64) -> f64 {
        processor_share(self.metric, value)
    }

    /// Returns true if a droplet is settled, and its share meets a condition in the last samples.
    fn stays(&self, member: &Member, condition: impl Fn(f64) -> bool) -> bool {
        let samples = last(&self.samples, SAMPLES);
        let meets = |sample: &&LoadSample| {
            self.value(member, sample.at).is_some_and(|value| condition(self.share(value)))
        };
        self.is_settled(member) && samples.len() == SAMPLES && samples.iter().all(meets)
    }

    fn uneven(&self) -> Option<Uneven> {
        let group = |condition: fn(f64) -> bool| -> Vec<Measured<'_>> {
            let droplets = self.droplets.iter().copied();
            droplets.filter(|droplet| self.stays(droplet.member, condition)).collect()
        };
        let busy = group(|share| share >= CROWDED_SHARE);
        let idle = group(|share| share <= LITTLE_WORK_SHARE);

        // If the newest droplet has work, another one would get some, too.
        let newest = self.droplets.iter().rfind(|droplet| self.is_settled(droplet.member))?;
        if busy.len() < 2 || self.share(newest.value) > LITTLE_WORK_SHARE || idle.is_empty() {
            return None;
        }

        let names = |group: &[Measured<'_>]| {
            group.iter().map(|droplet| droplet.member.droplet.name.clone()).collect()
        };
        let mean_of = |group: &[Measured<'_>]| {
            mean(&group.iter().map(|droplet| droplet.value).collect::<Vec<_>>())
        };
        Some(Uneven {
            metric: self.metric,
            busy: names(&busy),
            idle: names(&idle),
            busy_value: mean_of(&busy),
            idle_value: mean_of(&idle),
        })
    }

    fn busiest(&self, steady: Option<&Steady>) -> Option<Busiest> {
        let settled = self.droplets.iter().filter(|droplet| self.is_settled(droplet.member));
        let top = *settled.max_by(|left, right| left.value.total_cmp(&right.value))?;
        let others_value = self.median_of_others(top.member, self.newest_at)?;
        let loads = self.loads(top.member, steady.is_some());

        let Evidence { observation, policy, .. } = self.evidence;
        let is_busy_since = |sample: &&LoadSample| {
            let value = self.value(top.member, sample.at);
            value.is_some_and(|value| self.share(value) >= BUSY_BASE_SHARE)
        };
        let busy_since = self.samples.iter().rev().copied().take_while(is_busy_since).last();
        Some(Busiest {
            id: top.member.droplet.id,
            name: top.member.droplet.name.clone(),
            role: top.member.role,
            burden: self.classify(top, &loads)?,
            metric: self.metric,
            value: top.value,
            others_value,
            is_lasting: busy_since.is_some_and(|first| {
                elapsed(first.at, self.newest_at) >= policy.paced(LASTING_TIME)
            }),
            is_only_named: observation.serving().any(|member| !member.is_sampled),
            deciding_samples: if steady.is_some() { STEADY_SAMPLES } else { SAMPLES },
            reserve: steady.map_or(1.0, Steady::reserve),
            may_hide_extra_work: self.had_extra_work(top.member),
            loads,
        })
    }

    fn classify(&self, top: Measured<'_>, loads: &[Loads]) -> Option<Burden> {
        let counts_requests = self.evidence.counts_requests();
        let are_others_idle = self.is_busy_beside_idle_ones(top);
        let is_harmless = || counts_requests && are_visitors_fine(self.evidence) == Some(true);
        if are_others_idle || (self.is_only_full_one(top) && is_harmless()) {
            return Some(Burden::Own { are_others_idle });
        }
        if !counts_requests {
            return None;
        }

        let is_always_busier = loads.len() >= SAMPLES
            && last(loads, SAMPLES)
                .iter()
                .all(|loads| loads.busiest >= loads.others + LEAST_EXCESS);
        is_always_busier.then_some(Burden::Extra)
    }

    fn is_only_full_one(&self, droplet: Measured<'_>) -> bool {
        let is_full = |droplet: &Measured<'_>| self.share(droplet.value) >= FULL_SHARE;
        // A backup may have ended late in the step.
        let previous =
            last(&self.samples, 2).first().and_then(|it| self.value(droplet.member, it.at));
        let was_full = previous.is_some_and(|value| self.share(value) >= FULL_SHARE)
            && self.share(droplet.value) >= OVERLOADED_SHARE;
        if !(is_full(&droplet) || was_full) || self.others(droplet.member).any(is_full) {
            return false;
        }
        let others_value = self.median_of_others(droplet.member, self.newest_at);
        others_value.is_some_and(|value| self.share(value) < CROWDED_SHARE)
    }

    fn is_busy_beside_idle_ones(&self, top: Measured<'_>) -> bool {
        let is_base = top.member.role == Role::Base;
        if self.share(top.value) < if is_base { BUSY_BASE_SHARE } else { FULL_SHARE } {
            return false;
        }

        // A droplet with more processors does the same work with a smaller share.
        let vcpus = |droplet: &Measured<'_>| f64::from(droplet.member.droplet.size.vcpus.max(1));
        let is_idle = |other: &Measured<'_>| {
            self.share(other.value) * (vcpus(other) / vcpus(&top)).max(1.0) <= IDLE_SHARE
        };
        let mut settled =
            self.others(top.member).filter(|other| self.is_settled(other.member)).peekable();
        settled.peek().is_some() && settled.all(is_idle)
    }

    /// Returns true if a droplet was busier than the others when it was last not full, or if clones
    /// were added for one in the last hours.
    fn had_extra_work(&self, member: &Member) -> bool {
        let Evidence { observation, policy, past, .. } = self.evidence;
        let was_relieved = past.records.iter().any(|record| {
            record.scaling_reason() == ScalingReason::Busiest
                && elapsed(record.at, observation.at) <= policy.paced(RELIEF_MEMORY)
        });

        let excess = |sample: &&LoadSample| {
            let value = self.value(member, sample.at).filter(|it| self.share(*it) < FULL_SHARE)?;
            Some(self.share(value - self.median_of_others(member, sample.at)?))
        };
        let least = self.samples.iter().rev().filter_map(excess).take(SAMPLES).reduce(f64::min);
        was_relieved || least.is_some_and(|excess| excess >= HIDDEN_EXCESS)
    }

    fn others(&self, member: &Member) -> impl Iterator<Item = &Measured<'a>> {
        let id = member.droplet.id;
        self.droplets.iter().filter(move |other| other.member.droplet.id != id)
    }

    fn median_of_others(&self, member: &Member, at: Timestamp) -> Option<f64> {
        // Of two in the middle, the higher one counts, so that one idle droplet hides no traffic.
        median(self.others(member).filter_map(|other| self.value(other.member, at)))
    }

    fn loads(&self, member: &Member, is_steady: bool) -> Vec<Loads> {
        let patience = self.evidence.policy.stabilization_down;
        let older =
            self.samples.partition_point(|sample| elapsed(sample.at, self.newest_at) > patience);
        let at_least = if is_steady { STEADY_SAMPLES } else { SAMPLES };
        let recent = last(&self.samples, at_least.max(self.samples.len() - older)).iter();
        let loads_of = |sample: &&LoadSample| {
            Some(Loads {
                busiest: self.share(self.value(member, sample.at)?),
                others: self.share(self.median_of_others(member, sample.at)?),
                serving: sample.serving,
            })
        };
        recent.filter_map(loads_of).collect()
    }
}
