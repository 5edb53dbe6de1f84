//! Keeps the load below the limit at which the application is full. The limit follows from the
//! stored one and from later overloads, and holds until good samples disprove it. If it simply expired,
//! requests would fail in the next rush hour. So it is renewed, and probed off-peak.
//!
//! A limit that was only assumed ends after its first lifetime.

use std::time::Duration;

use super::learning::{ObservedLimit, load_of_failed_removal};
use super::probe::{self, PROBED_SHARE, Probe};
use super::step::{CLEARLY_MORE, NOISE, TrafficStep};
use super::{Evidence, MEMORY, Timeline};
use crate::model::cluster::{Certainty, LearnedLimit, Metric, Observation, elapsed, quantile};
use crate::model::policy::Policy;
use crate::model::policy::evidence::levels::CROWDED_PERCENT;
use crate::model::policy::rule::target::round_up;

/// How long a learned limit lasts: over a day, so it still applies at the same time tomorrow.
const LIFETIME: Duration = Duration::from_hours(25);

/// Shares of the learned limit: the load to plan for, and the load at which droplets are added.
/// The gap between them keeps the droplet count from flapping.
pub(super) const PLANNED_SHARE: f64 = 0.85;
pub(super) const ADDING_SHARE: f64 = 0.92;

/// Two overloads are similar if their limits differ by at most this factor.
const SIMILAR: f64 = 1.25;

/// How many good samples above a learned limit, beyond noise, it takes to disprove the limit.
const ERASING_STEPS: usize = 3;

/// The time by which a renewal extends a limit, and the age at which a limit is probed.
pub(super) const WEEK: Duration = Duration::from_hours(7 * 24);

/// A learned limit, and what it means for the present requests.
#[derive(Debug, Clone)]
pub struct Limit {
    pub learned: LearnedLimit,
    /// The requests per second that droplets are planned for. `None` if they are unknown.
    rate: Option<f64>,
    /// The probe that lets the load exceed the limit a little, to test whether it still holds.
    pub probe: Option<Probe>,
    /// Whether a probe has removed a droplet, which even an unconfirmed limit brings back.
    follows_probe: bool,
    /// The CPU usage that is expected at the limit.
    pub cpu_percent: Option<f64>,
}

impl Limit {
    pub(super) fn new(learned: LearnedLimit, timeline: &Timeline<'_>) -> Self {
        let cpu_percent = cpu_per_request(timeline).map(|percent| percent * learned.load);
        Self {
            probe: Probe::find(&learned, timeline),
            follows_probe: probe::has_removed_before(
                timeline.evidence.observation.at,
                timeline.evidence,
            ),
            learned,
            rate: recent_rate(timeline),
            cpu_percent,
        }
    }

    /// Creates the limit for a backtest, which has no failing requests to learn from. The limit
    /// therefore counts as confirmed, and higher traffic adds droplets step by step.
    pub fn for_backtest(
        learned: &LearnedLimit,
        observation: &Observation,
        policy: &Policy,
    ) -> Self {
        let patience = policy.stabilization_down + policy.metrics_step * 2;
        let newest_first = observation.history.iter().rev();
        let rates = newest_first
            .take_while(|sample| elapsed(sample.at, observation.at) <= patience)
            .filter_map(|sample| {
                Some(sample.values.get(&Metric::Requests)?.value * sample.serving)
            });
        let most_rate = learned.load * observation.count() as f64 * CLEARLY_MORE;

        Self {
            learned: LearnedLimit { certainty: Certainty::Confirmed, ..learned.clone() },
            rate: rates.reduce(f64::max).map(|rate| rate.min(most_rate)),
            probe: None,
            follows_probe: false,
            cpu_percent: None,
        }
    }

    /// Returns true if the application is only full when its processors are. The CPU target then
    /// knows more about it than the requests do.
    pub fn is_of_processors(&self) -> bool {
        self.cpu_percent.is_some_and(|percent| percent >= CROWDED_PERCENT)
    }

    /// Returns the requests per second that each droplet is planned for.
    pub fn planned_load(&self) -> f64 {
        self.learned.load * PLANNED_SHARE
    }

    pub fn droplets_to_keep(&self, current: usize) -> usize {
        let planned = self.planned_droplets(current);
        self.probe.map_or(planned, |probe| probe.fewest_droplets.min(planned))
    }

    /// Returns the droplets to keep without a probe, which is all if the request rate is unknown.
    pub fn planned_droplets(&self, current: usize) -> usize {
        self.rate.map_or(current, |rate| round_up(rate / self.planned_load()))
    }

    /// Returns the droplets that the requests need, if they are about to reach a confirmed limit.
    pub fn droplets_to_reach(&self, current: usize) -> Option<usize> {
        let rate = self.rate?;
        let limit_rate = self.learned.load * current as f64;
        let share = if self.probe.is_some() { PROBED_SHARE } else { ADDING_SHARE };
        let is_near = rate > limit_rate * share;
        // Visitors who are fine far above the limit are about to disprove it.
        let is_far_above = rate > limit_rate * CLEARLY_MORE;
        let adds = (self.learned.is_confirmed() || self.follows_probe) && is_near && !is_far_above;
        adds.then(|| round_up(rate / self.planned_load()))
    }

    pub fn load(&self, droplets: usize) -> Option<f64> {
        Some(self.rate? / droplets.max(1) as f64)
    }
}

/// Returns the highest rate within `scale_down_after`.
pub(super) fn recent_rate(timeline: &Timeline<'_>) -> Option<f64> {
    highest_rate(timeline.evidence.policy.stabilization_down, timeline)
}

/// Returns the highest request rate of a period, ignoring trouble, when retries inflate it.
pub(super) fn highest_rate(period: Duration, timeline: &Timeline<'_>) -> Option<f64> {
    let newest = timeline.newest()?;
    let recent = timeline.steps.iter().rev().take_while(|it| elapsed(it.at, newest.at) <= period);
    recent.filter(|step| !step.is_in_trouble).map(|step| step.rate).reduce(f64::max)
}

/// Extends a limit that is about to expire, if it is still needed and was not just assumed.
fn renew(mut limit: LearnedLimit, timeline: &Timeline<'_>) -> LearnedLimit {
    let Evidence { observation, policy, .. } = timeline.evidence;
    let is_due =
        elapsed(observation.at, limit.until) < policy.paced(LIFETIME.saturating_sub(MEMORY));
    let rate_of_minimum = limit.load * PLANNED_SHARE * policy.min as f64;
    let is_needed = timeline.steps.iter().any(|step| step.rate > rate_of_minimum);
    if is_due && is_needed && limit.certainty != Certainty::Assumed {
        limit.until += policy.paced(WEEK);
    }
    limit
}

/// Estimates CPU usage per request a second. A low percentile leaves out backups and idle work.
pub(super) fn cpu_per_request(timeline: &Timeline<'_>) -> Option<f64> {
    let history = timeline.evidence.observation.history.iter();
    let ratios = history.filter_map(|sample| {
        let percent = sample.values.get(&Metric::Cpu)?.value;
        let index = timeline.steps.binary_search_by_key(&sample.at, |step| step.at).ok()?;
        Some(percent / timeline.steps[index].good_load()?)
    });
    quantile(ratios, 20)
}

/// Returns the limit that follows from the stored one and the periods of trouble since.
pub(super) fn learn(timeline: &Timeline<'_>) -> Option<LearnedLimit> {
    let Evidence { observation, spec, policy, .. } = timeline.evidence;
    let lifetime = policy.paced(LIFETIME);
    let size = observation.size_for_limit(spec)?;

    let stored = observation.learned_limit(spec, policy.paced(LIFETIME + WEEK));
    let fresh_start = timeline.resized_at.max(observation.forgotten_until(spec));
    let known_until = stored.as_ref().map_or(fresh_start, |it| it.at.max(fresh_start));
    let mut limit = stored.filter(|it| it.size == *size && it.at >= timeline.resized_at);

    for trouble in &timeline.troubles {
        let first = &timeline.steps[trouble.first];
        // The timeline does not reach back far enough to show what was usual before old trouble.
        if first.at <= known_until || timeline.age(first) > policy.paced(MEMORY) {
            continue;
        }
        let earlier_steps = &timeline.steps[..trouble.first];
        limit = limit.filter(|limit| !is_disproved(limit, earlier_steps));
        let Some(observed) = ObservedLimit::find(trouble, limit.as_ref(), timeline) else {
            let load = load_of_failed_removal(trouble, timeline);
            if let Some(load) = load
                && limit.as_ref().is_none_or(|limit| load * NOISE < limit.load)
            {
                limit = Some(LearnedLimit::new(first.at, lifetime, load, Certainty::Assumed, size));
            }
            continue;
        };

        let is_similar = |other: &LearnedLimit| {
            other.load.max(observed.load) <= other.load.min(observed.load) * SIMILAR
        };
        let is_repeated = limit.as_ref().is_some_and(is_similar);
        let is_confirmed = is_repeated || trouble.removal.is_some();
        let certainty = if is_confirmed { Certainty::Confirmed } else { observed.certainty };
        let new = LearnedLimit::new(first.at, lifetime, observed.load, certainty, size);
        if observed.is_clear || is_confirmed {
            limit = Some(new);
        }
    }
    limit.filter(|limit| !is_disproved(limit, &timeline.steps)).map(|limit| renew(limit, timeline))
}

pub(super) fn is_stored_one_disproved(timeline: &Timeline<'_>) -> bool {
    let Evidence { observation, spec, policy, .. } = timeline.evidence;
    let stored = observation.learned_limit(spec, policy.paced(LIFETIME + WEEK));
    let is_of_size = |limit: &LearnedLimit| Some(&limit.size) == observation.size_for_limit(spec);
    stored.is_some_and(|limit| is_of_size(&limit) && is_disproved(&limit, &timeline.steps))
}

fn is_disproved(limit: &LearnedLimit, steps: &[TrafficStep]) -> bool {
    let later = steps.iter().filter(|step| step.at > limit.at);
    let above = later.filter_map(TrafficStep::good_load).filter(|load| *load > limit.load * NOISE);
    above.count() >= ERASING_STEPS
}
