//! How much busier one droplet has been than the others, for a backtest.

use std::collections::BTreeMap;

use crate::model::cluster::{Series, quantile};
use crate::model::policy::evidence::levels::FULL_SHARE;

/// The share of its CPU by which a droplet must exceed the others to count as busier.
const LEAST_EXCESS: f64 = 0.1;

/// The others' load has to vary this much to tell a slower machine from other work.
const LEAST_RANGE: f64 = 0.1;

/// How the busiest droplet's load follows from that of the others. By default, they are equal.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Imbalance {
    /// `None` if no droplet stands out.
    pub droplet: Option<String>,
    /// The share of the busiest droplet's CPU that is in use without any requests.
    pub other_work: f64,
    /// The CPU time of a request on the busiest droplet, relative to the other droplets.
    pub slowness: f64,
}

impl Default for Imbalance {
    fn default() -> Self {
        Self { droplet: None, other_work: 0.0, slowness: 1.0 }
    }
}

/// The CPU share of one droplet and the median of the others, at the same time.
#[derive(Clone, Copy)]
struct Pair {
    own: f64,
    others: f64,
}

impl Imbalance {
    /// Finds the droplet that is clearly busier than the others. `cpu` is keyed by droplet name.
    pub fn find(cpu: &BTreeMap<String, Series>) -> Self {
        let candidates = cpu.keys().filter_map(|name| {
            let pairs = pairs(name, cpu);
            // A backup now and then does not move the median.
            let excess = quantile(pairs.iter().map(|pair| pair.own - pair.others), 50)?;
            Some((excess, name, pairs))
        });
        match candidates.max_by(|left, right| left.0.total_cmp(&right.0)) {
            Some((excess, name, pairs)) if excess >= LEAST_EXCESS => Self::fit(name, &pairs),
            _ => Self::default(),
        }
    }

    /// Draws a line through the medians of the quieter and the busier half.
    fn fit(name: &str, all: &[Pair]) -> Self {
        let mut pairs: Vec<Pair> =
            all.iter().copied().filter(|pair| pair.own < FULL_SHARE).collect();
        if pairs.len() < 2 {
            pairs = all.to_vec();
        }
        pairs.sort_by(|left, right| left.others.total_cmp(&right.others));
        let (quiet, busy) = pairs.split_at(pairs.len() / 2);
        let quiet = median(quiet);
        let busy = median(busy);

        let range = busy.others - quiet.others;
        let slope = if range >= LEAST_RANGE { (busy.own - quiet.own) / range } else { 1.0 };
        let slowness = slope.min(busy.own / busy.others.max(f64::MIN_POSITIVE)).max(1.0);
        let other_work = (busy.own - busy.others * slowness).max(0.0);
        Self { droplet: Some(name.to_owned()), other_work, slowness }
    }

    /// Returns the share of its processors that the busiest droplet needs.
    pub fn busiest_share(&self, usual_share: f64) -> f64 {
        self.other_work + usual_share * self.slowness
    }
}

fn pairs(name: &str, cpu: &BTreeMap<String, Series>) -> Vec<Pair> {
    let mut pairs = Vec::new();
    for sample in cpu.get(name).map_or_default(Series::samples) {
        let others = cpu.iter().filter(|(other, _)| *other != name);
        if let Some(usual) = quantile(others.filter_map(|(_, series)| series.at(sample.at)), 50) {
            pairs.push(Pair { own: sample.value / 100.0, others: usual / 100.0 });
        }
    }
    pairs
}

fn median(pairs: &[Pair]) -> Pair {
    let of = |value: fn(&Pair) -> f64| quantile(pairs.iter().map(value), 50).unwrap_or(0.0);
    Pair { own: of(|pair| pair.own), others: of(|pair| pair.others) }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::model::cluster::Sample;

    /// The others rise from 10% to 59%.
    fn find(base: fn(f64) -> f64) -> Imbalance {
        let series = |usage: fn(f64) -> f64| {
            Series::new((10..60).map(|step: i32| Sample {
                at: Timestamp::from_second(step.into()).unwrap(),
                value: usage(step.into()).min(100.0),
            }))
        };
        Imbalance::find(
            &[("base".to_owned(), series(base)), ("web001".to_owned(), series(|usage| usage))]
                .into(),
        )
    }

    #[test]
    fn other_work_and_a_slower_machine_are_told_apart() {
        let percentages = |found: Imbalance| {
            format!("{:.0} {:.0}", found.other_work * 100.0, found.slowness * 100.0)
        };
        assert_eq!(percentages(find(|usage| usage + 30.0)), "30 100");
        assert_eq!(percentages(find(|usage| usage * 1.5)), "0 150");
    }

    #[test]
    fn small_differences_and_a_short_backup_do_not_count() {
        assert_eq!(find(|usage| usage * 1.1), Imbalance::default());
        assert_eq!(find(|usage| if usage < 20.0 { 100.0 } else { usage }), Imbalance::default());
    }
}
