//! Finds the droplets that differ from the others, so that a list of hundreds can show them first.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use jiff::Timestamp;

use crate::model::cluster::{DropletId, Health, Member, Metric, elapsed, format_duration, median};

/// The fewest droplets with a value that are needed to tell what is usual for a metric.
const MIN_DROPLETS: usize = 5;

/// How far an outlier must be from the median: in points, and as a multiple of the usual distance.
const MIN_DISTANCE: f64 = 20.0;
const MIN_RATIO: f64 = 4.0;

/// The metrics that are compared. All are in percent.
const METRICS: [Metric; 2] = [Metric::Cpu, Metric::Memory];

/// The droplets that differ from the others.
#[derive(Debug, Clone)]
pub struct Outliers {
    kinds: BTreeMap<DropletId, OutlierKind>,
    only_busiest: BTreeSet<DropletId>,
}

/// Why a droplet stands out.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum OutlierKind {
    /// It has stopped sending metrics for this time, or has never sent any.
    Silent(Option<Duration>),
    /// A metric is far from the median. The fields are the metric, its value and the median.
    Far(Metric, f64, f64),
}

/// What is wrong with a droplet.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Symptom {
    /// It fails its health check.
    Unhealthy,
    /// It differs from the others.
    Odd(OutlierKind),
    /// It gets no requests.
    Detached,
}

impl fmt::Display for Symptom {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unhealthy => f.write_str("it fails its health check"),
            Self::Odd(kind) => f.write_str(&kind.text()),
            Self::Detached => f.write_str("it is not behind the load balancer"),
        }
    }
}

impl Outliers {
    /// Compares the droplets at this time.
    pub fn new(members: &[Member], at: Timestamp, stale_after: Duration) -> Self {
        Self::find_all(members, at, stale_after, &|member| member.droplet.created_at, &|_| true)
    }

    /// Adds the busiest droplet, unless it already stands out for another reason.
    pub(crate) fn add_busiest(&mut self, id: DropletId, kind: OutlierKind) {
        if let Entry::Vacant(entry) = self.kinds.entry(id) {
            entry.insert(kind);
            self.only_busiest.insert(id);
        }
    }

    /// Returns true if a droplet stands out by more than being the busiest one.
    pub(crate) fn is_extreme(&self, id: DropletId) -> bool {
        self.kinds.contains_key(&id) && !self.only_busiest.contains(&id)
    }

    /// Finds the outliers. A droplet that has never sent metrics counts as silent since
    /// `started_at`. A low value only counts once the droplet `is_settled`.
    pub(crate) fn find_all(
        members: &[Member],
        at: Timestamp,
        stale_after: Duration,
        started_at: &dyn Fn(&Member) -> Timestamp,
        is_settled: &dyn Fn(&Member) -> bool,
    ) -> Self {
        let usual: Vec<Usual> =
            METRICS.into_iter().filter_map(|metric| Usual::new(members, metric)).collect();

        let mut kinds = BTreeMap::new();
        // The first samples of a droplet that is starting mean nothing.
        for member in members.iter().filter(|member| member.serves()) {
            let is_polled = member.is_sampled && member.metrics_fetched_at.is_some();
            let silent_since = member.last_sample.unwrap_or_else(|| started_at(member));
            if is_polled && elapsed(silent_since, at) > stale_after {
                let silence = member.last_sample.map(|last| elapsed(last, at));
                kinds.insert(member.droplet.id, OutlierKind::Silent(silence));
            } else if let Some(kind) =
                usual.iter().find_map(|usual| usual.compare(member, is_settled(member)))
            {
                kinds.insert(member.droplet.id, kind);
            }
        }
        Self { kinds, only_busiest: BTreeSet::new() }
    }

    /// Returns why this droplet stands out, if it does.
    pub fn find(&self, member: &Member) -> Option<OutlierKind> {
        self.kinds.get(&member.droplet.id).copied()
    }

    /// Returns the worst that is known about a droplet.
    pub fn symptom(&self, member: &Member) -> Option<Symptom> {
        if member.is_unfinished() {
            None
        } else if !member.attached {
            Some(Symptom::Detached)
        } else if member.health == Health::Unhealthy {
            Some(Symptom::Unhealthy)
        } else {
            self.find(member).map(Symptom::Odd)
        }
    }

    /// Sorts droplets by their symptoms. Those without any keep their order, so that a choice of
    /// them rarely changes.
    pub fn sickest_first<'a>(&self, members: &'a [Member]) -> Vec<&'a Member> {
        let mut members: Vec<&Member> = members.iter().collect();
        members.sort_by_cached_key(|member| self.rank(member));
        members
    }

    /// Returns the lowest number for the worst symptom.
    pub(crate) fn rank(&self, member: &Member) -> u8 {
        match self.symptom(member) {
            Some(Symptom::Unhealthy) => 0,
            Some(Symptom::Odd(OutlierKind::Far(_, value, median))) if value > median => 1,
            Some(Symptom::Odd(_)) => 2,
            Some(Symptom::Detached) => 3,
            None => 4,
        }
    }
}

/// What is usual for a metric.
struct Usual {
    metric: Metric,
    median: f64,
    /// The distance from the median beyond which a value is unusual.
    distance: f64,
}

impl Usual {
    fn new(members: &[Member], metric: Metric) -> Option<Self> {
        // Droplets that get no requests are idle, and would make all others stand out.
        let serving = members.iter().filter(|member| member.serves());
        let values: Vec<f64> =
            serving.filter_map(|member| Some(member.readings.get(&metric)?.value)).collect();
        if values.len() < MIN_DROPLETS {
            return None;
        }

        let middle = median(values.iter().copied())?;
        let deviations = values.iter().map(|value| (value - middle).abs());
        let distance = (median(deviations)? * MIN_RATIO).max(MIN_DISTANCE);
        Some(Self { metric, median: middle, distance })
    }

    fn compare(&self, member: &Member, is_settled: bool) -> Option<OutlierKind> {
        let value = member.readings.get(&self.metric)?.value;
        let is_far =
            (value - self.median).abs() > self.distance && (is_settled || value > self.median);
        is_far.then_some(OutlierKind::Far(self.metric, value, self.median))
    }
}

impl OutlierKind {
    /// Describes it in a few words.
    pub fn text(self) -> String {
        match self {
            Self::Silent(Some(time)) => format!("no metrics for {}", format_duration(time)),
            Self::Silent(None) => "no metrics".to_owned(),
            Self::Far(metric, value, median) => {
                format!(
                    "{} {}, others {}",
                    metric.title(),
                    metric.format(value),
                    metric.format(median)
                )
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::cluster::{Droplet, Health, Reading, Role};

    const STALE_AFTER: Duration = Duration::from_secs(600);

    fn members(cpu: &[f64]) -> Vec<Member> {
        let member = |(id, value): (u64, &f64)| {
            let mut member = Member::new(Droplet::example(id, "web"), Role::Clone, true);
            member.health = Health::Healthy;
            member.last_sample = Some(Timestamp::UNIX_EPOCH);
            member.metrics_fetched_at = member.last_sample;
            member
                .readings
                .insert(Metric::Cpu, Reading { value: *value, at: Timestamp::UNIX_EPOCH });
            member
        };
        (0..).zip(cpu).map(member).collect()
    }

    fn odd(members: &[Member]) -> Vec<Option<String>> {
        let outliers = Outliers::new(members, Timestamp::UNIX_EPOCH, STALE_AFTER);
        members.iter().map(|member| outliers.find(member).map(OutlierKind::text)).collect()
    }

    #[test]
    fn a_droplet_far_from_the_median_stands_out() {
        let found = odd(&members(&[45.0, 50.0, 97.0, 48.0, 52.0, 9.0]));
        let expected = [None, None, Some("CPU 97%, others 50%".to_owned()), None, None];
        assert_eq!((&found[..5], found[5].as_deref()), (&expected[..], Some("CPU 9%, others 50%")));
        assert_eq!(
            odd(&members(&[45.0, 50.0, 97.0])),
            [None, None, None],
            "three droplets have no usual value"
        );
        assert_eq!(
            odd(&members(&[10.0, 30.0, 50.0, 70.0, 90.0])),
            vec![None; 5],
            "all of them differ"
        );
    }

    #[test]
    fn idle_droplets_that_were_taken_out_make_no_other_stand_out() {
        let mut members = members(&[2.0, 2.0, 2.0, 28.0, 28.0]);
        for member in &mut members[..3] {
            member.attached = false;
        }
        assert_eq!(odd(&members), vec![None; 5]);
    }

    #[test]
    fn the_sickest_droplet_comes_first() {
        let mut members = members(&[45.0, 50.0, 9.0, 97.0, 48.0, 52.0, 49.0]);
        members[1].attached = false;
        members[5].health = Health::Unhealthy;
        let sorted =
            Outliers::new(&members, Timestamp::UNIX_EPOCH, STALE_AFTER).sickest_first(&members);
        assert_eq!(
            sorted.iter().map(|member| member.droplet.id.0).collect::<Vec<_>>(),
            [5, 3, 2, 1, 0, 4, 6]
        );
    }

    #[test]
    fn a_silent_droplet_stands_out() {
        let mut members = members(&[50.0, 50.0, 50.0]);
        members[1].last_sample = None;
        members[2].last_sample = None;
        members[2].metrics_fetched_at = None;
        let outliers = Outliers::new(&members, Timestamp::from_second(780).unwrap(), STALE_AFTER);
        let found: Vec<_> =
            members.iter().map(|member| outliers.find(member).map(OutlierKind::text)).collect();
        assert_eq!(
            found,
            [Some("no metrics for 13m".to_owned()), Some("no metrics".to_owned()), None]
        );
    }
}
