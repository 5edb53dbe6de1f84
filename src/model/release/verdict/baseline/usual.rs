//! The level and the variation that a value had before a release, apart from incidents and chance.

use jiff::Timestamp;

use crate::model::cluster::{ReleaseKind, ReleaseRecord, Responses, Trial, last, quantile};
use crate::model::release::Rollout;
use crate::model::release::verdict::CHECKS;

/// The level before a release is the median of this many samples.
pub(super) const LEVEL_SAMPLES: usize = 9;

/// How many standard deviations of the usual variation a change must exceed.
pub(crate) const DEVIATIONS: f64 = 4.0;

/// However much the share of server errors has varied, a larger rise is not usual.
pub(super) const MOST_USUAL_RISE: f64 = 0.1;

/// The factors that turn two measures of variation into standard deviations: the median distance
/// from the median, and the 75th percentile of the jumps between neighbouring values.
const SPREAD_TO_DEVIATION: f64 = 1.48;
const JUMP_TO_DEVIATION: f64 = 0.62;

#[derive(Debug, Clone, Copy, Default)]
pub(super) struct UsualValue {
    pub level: f64,
    /// The standard deviation, without what chance explains.
    pub variation: f64,
}

/// The samples that a baseline is made of.
pub(super) struct EarlierSamples {
    /// The samples before the new version served, except those in which a bad version may have.
    pub calm: Vec<Responses>,
    /// The last samples before the new version served.
    pub latest: Vec<Responses>,
    /// The last samples since the new version serves.
    pub now: Vec<Responses>,
    /// The share of the traffic that the old droplets get.
    pub old_share: f64,
}

impl EarlierSamples {
    pub(super) fn new(trial: &Trial, rollout: &Rollout<'_>, old_share: f64) -> Self {
        let mut earlier = [&trial.before[..], &trial.between].concat();
        earlier.dedup_by_key(|step| step.at);
        let latest = last(&earlier, CHECKS).to_vec();

        earlier.retain(|step| {
            !may_bad_version_have_served(step.at, &rollout.observation.release_records)
        });
        Self { calm: earlier, latest, now: last(&trial.since, CHECKS).to_vec(), old_share }
    }

    /// Returns the level and variation of a value before the release. Medians keep a past incident
    /// out of it. An incident that still goes on raises the level, so that the release is not
    /// blamed.
    pub(super) fn usual(
        &self,
        value: fn(&Responses) -> Option<f64>,
        chance: impl Fn(f64) -> f64,
    ) -> Option<UsualValue> {
        let values: Vec<f64> = self.calm.iter().filter_map(value).collect();
        let recent_level = self.recent_level(&values, value)?;

        let median = quantile(values.iter().copied(), 50).unwrap_or(recent_level);
        let variation = variation_beyond_chance(&values, median, chance(median));

        let highest_usual = median + DEVIATIONS * (variation + chance(median));
        let level = match self.incident(last(&values, 2), highest_usual, value) {
            Some(incident_level) => incident_level.max(recent_level),
            None => recent_level,
        };
        Some(UsualValue { level, variation })
    }

    /// Returns the median of the last calm values, or the lowest of the latest if that is higher.
    fn recent_level(
        &self,
        calm_values: &[f64],
        value: fn(&Responses) -> Option<f64>,
    ) -> Option<f64> {
        let calm_median = quantile(last(calm_values, LEVEL_SAMPLES).to_vec(), 50);
        let latest_minimum = quantile(self.latest.iter().filter_map(value), 0);
        match (calm_median, latest_minimum) {
            (Some(median), Some(minimum)) => Some(median.max(minimum)),
            (Some(only), None) | (None, Some(only)) => Some(only),
            (None, None) => None,
        }
    }

    /// Returns the level of an incident that began minutes before the new version served, as long
    /// as the old droplets seem to have it. The first of the two samples may show only a part of
    /// it. One alone does not count: the health check may be reported late.
    fn incident(
        &self,
        values: &[f64],
        usual: f64,
        value: fn(&Responses) -> Option<f64>,
    ) -> Option<f64> {
        let &[first, second] = values else { return None };
        let level = first.max(second);
        let now = quantile(self.now.iter().filter_map(value), 50)?;
        let are_both_unusual = first.min(second) > usual;
        let is_lasting = now >= level * self.old_share / 2.0;
        (are_both_unusual && is_lasting).then_some(level)
    }
}

/// Returns true during an earlier release that failed or was cancelled, a rollback or a repair.
fn may_bad_version_have_served(at: Timestamp, records: &[ReleaseRecord]) -> bool {
    records.iter().zip(records.iter().skip(1)).any(|(record, next)| {
        let is_bad = record.has_failed()
            || record.kind != ReleaseKind::Release
            || next.kind == ReleaseKind::Cancel;
        let ended_at = record.ended_at().unwrap_or(next.at);
        is_bad && (record.at..=ended_at).contains(&at)
    })
}

/// Estimates the standard deviation of values, without what chance explains.
fn variation_beyond_chance(values: &[f64], median: f64, chance: f64) -> f64 {
    // The distances from the median show slow waves.
    let distances = values.iter().map(|value| (value - median).abs());
    let by_spread = quantile(distances, 50).unwrap_or(0.0) * SPREAD_TO_DEVIATION;
    // The jumps between neighbours show frequent bursts.
    let jumps = values.windows(2).map(|pair| (pair[1] - pair[0]).abs());
    let by_jumps = quantile(jumps, 75).unwrap_or(0.0) * JUMP_TO_DEVIATION;

    let variance = by_spread.max(by_jumps).powi(2) - (2.0 * chance).powi(2);
    variance.max(0.0).sqrt()
}

/// The standard deviation of a share among this many requests. One error more or less is always
/// chance.
pub(crate) fn chance(share: f64, requests: f64) -> f64 {
    (share * (1.0 - share) * requests).max(1.0).sqrt() / requests
}

/// Returns the usual share of server errors, if the sample clearly has more than the earlier ones.
pub(crate) fn usual_errors_below(sample: &Responses, earlier: &[Responses]) -> Option<f64> {
    let shares: Vec<f64> = earlier.iter().map(Responses::error_share).collect();
    let level = quantile(last(&shares, LEVEL_SAMPLES).to_vec(), 50)?;
    let by_chance = chance(level, sample.all);
    let variation = variation_beyond_chance(&shares, level, by_chance);

    let usual_rise = DEVIATIONS * by_chance + (DEVIATIONS * variation).min(MOST_USUAL_RISE);
    (sample.error_share() - level > usual_rise).then_some(level)
}
