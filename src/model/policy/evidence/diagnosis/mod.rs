//! Checks whether the number of droplets that the targets ask for would help the visitors.
//!
//! A CPU target assumes that busy processors mean traffic, and that idle ones mean spare droplets.
//! Both can be wrong. A backup fills a processor without any visitor, and an application with too
//! few workers fails requests while its processors are half idle. So the diagnosis also reads
//! errors and response times, compares the droplets with each other, and corrects the count.
//!
//! For example, three droplets have served 45 requests a second each all morning. At noon each gets
//! 62, a fifth of the requests time out, and the CPU stays at 50%, so the target asks for nothing.
//!
//! 1. The errors are far above the usual ones. While they last, no droplet is removed.
//! 2. No droplet has served 62 before, so the cluster grows to five.
//! 3. The errors end. Each droplet had served 50 requests a second while they lasted, which is
//!    stored as the limit. That limit keeps the five droplets, although the CPU target alone would
//!    return to three.
//!
//! If the errors begin at the usual 45, a database is as likely a cause as the workers. One clone
//! is then tried, and more follow only if more requests succeed.
//!
//! The code uses four terms. The *load* is the requests a second for each droplet, which the manual
//! calls the rate. *Trouble* means unusual errors or slow responses. A *trial* is an addition that
//! may not help, and is judged afterwards. The *limit* is the load at which the application is
//! full.
//!
//! `visitors` has the rules of the example. `spread` compares the droplets, and `only_droplet`
//! handles a cluster that has just one. `steady` tells noise from change, and `outage` notices
//! vanished traffic. `health_trial` and `metric_trial` try a clone for failing checks and for
//! memory. `adjust` has the priorities of all these, and `concern` says which of them a person
//! should know.
//!
//! The diagnosis depends only on what the API returns now, so a single run from a timer makes the
//! same decision as the service. Too few droplets can make requests fail, but so can too many, so
//! each conclusion applies only for as long as its evidence does.

mod adjust;
mod concern;
mod health_trial;
mod metric_trial;
mod only_droplet;
mod outage;
mod retry;
mod spread;
mod steady;
mod visitors;

use std::collections::BTreeMap;
use std::time::Duration;

pub(crate) use adjust::{Adjustment, Basis};
pub(crate) use concern::{Concern, Floor, Topic};
pub(crate) use health_trial::HealthTrial;
use jiff::Timestamp;
pub(crate) use metric_trial::MetricTrial;
pub(crate) use only_droplet::OnlyDroplet;
pub(crate) use outage::{LostTraffic, Outage};
pub(crate) use retry::FIRST_WAIT;
pub(crate) use retry::TrialStep;
use serde::Serialize;
pub(crate) use spread::{Burden, Busiest, Spread, Uneven, cap_load_averages};
use steady::Steady;
use visitors::Visitors;
pub(crate) use visitors::{
    BeyondMaximum, CLEARLY_MORE, ErrorsAfterScaleUp, HARMLESS_ERROR_SHARE, Halt, Limit, NOISE,
    Plateau, RESPONSE_STEPS, RecentTrouble, TroubleSign, VisitorTrial,
    fails_more_than_on_good_days, is_far_slower, is_mostly_served, known_good_load,
};

use crate::model::cluster::{
    ClusterSpec, DropletId, LearnedLimit, LoadBalancer, Member, Metric, Observation, Price,
    Reservation, Sample, ScalingRecord, Series, elapsed,
};
use crate::model::policy::{Decision, Policy, ScalingAction};

/// What is known about the past from earlier refreshes, while an [`Observation`] is one refresh.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Past<'a> {
    pub droplets: &'a BTreeMap<DropletId, BTreeMap<Metric, Series>>,
    /// The scaling records, the newest last.
    pub records: &'a [ScalingRecord],
    /// The share of each step's server errors that are unanswered requests.
    pub unanswered_shares: &'a [Sample],
    /// The first health result of each droplet that has returned to the load balancer.
    pub returns: &'a BTreeMap<DropletId, Timestamp>,
}

impl Past<'_> {
    pub const UNKNOWN: Past<'static> = Past {
        droplets: &BTreeMap::new(),
        records: &[],
        unanswered_shares: &[],
        returns: &BTreeMap::new(),
    };

    pub(crate) fn series(&self, id: DropletId, metric: Metric) -> Option<&Series> {
        self.droplets.get(&id)?.get(&metric)
    }

    /// Returns true if most errors of a step are requests that got no response.
    pub(super) fn is_mostly_unanswered(&self, at: Timestamp) -> bool {
        self.unanswered_share(at) > 0.5
    }

    /// Returns the share of errors that got no response, from the last known step up to `at`.
    pub(super) fn unanswered_share(&self, at: Timestamp) -> f64 {
        let known = self.unanswered_shares.partition_point(|share| share.at <= at);
        self.unanswered_shares[..known].last().map_or(0.0, |share| share.value)
    }
}

/// The main cause of the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum LoadSource {
    Traffic,
    OneDroplet,
    UnevenWork,
    /// Something that all droplets depend on, such as a database or the health check.
    Shared,
    Unknown,
}

/// All that the evidence shows. Several things can be wrong at once.
#[derive(Debug, Clone)]
pub(crate) struct LoadDiagnosis {
    pub at: Timestamp,
    min_droplets: usize,
    pub clone_price: Option<Price>,
    pub balancer_address: String,
    /// Whether the responses were read, and the load has a recent sample.
    is_measured: bool,
    has_full_droplet: bool,
    /// By this factor, the forecast lets known traffic exceed a target for requests.
    pub requests_allowance: f64,
    pub visitors: Visitors,
    pub only_droplet: Option<OnlyDroplet>,
    pub spread: Spread,
    /// The steady load of each metric that only varies by noise.
    steady: BTreeMap<Metric, Steady>,
    pub outage: Option<Outage>,
    pub lost_traffic: Option<LostTraffic>,
    pub errored_balancer: Option<LoadBalancer>,
    pub health_trial: Option<HealthTrial>,
    pub metric_trials: Vec<MetricTrial>,
    /// The hold of a running series, during which a low load does not mean that a droplet is spare.
    pub reservation: Option<Reservation>,
}

/// The inputs of a diagnosis.
#[derive(Clone, Copy)]
pub(crate) struct Evidence<'a> {
    pub observation: &'a Observation,
    pub spec: &'a ClusterSpec,
    pub policy: &'a Policy,
    pub past: Past<'a>,
}

impl Evidence<'_> {
    pub fn diagnose(self) -> LoadDiagnosis {
        diagnose(self.observation, self.spec, self.policy, self.past)
    }

    pub(super) fn counts_requests(&self) -> bool {
        self.observation.counts_responses()
    }

    /// Returns true if most errors of the newest sample are requests that got no response.
    pub(super) fn are_errors_unanswered(&self) -> bool {
        self.past.is_mostly_unanswered(self.observation.at)
    }

    pub fn is_fresh(&self, at: Timestamp) -> bool {
        elapsed(at, self.observation.at) <= self.policy.stale_after
    }

    /// Returns a droplet's value in a sample, unless it may have booted or been out during that step.
    fn value_in_service(&self, member: &Member, metric: Metric, at: Timestamp) -> Option<f64> {
        let step = self.policy.metrics_step;
        if self.age(member, at) < step * 2 || self.observation.was_worked_on(member, at, step) {
            return None;
        }
        self.past.series(member.droplet.id, metric)?.at(at)
    }

    /// Returns how long before `at` a droplet had booted and been prepared.
    fn age(&self, member: &Member, at: Timestamp) -> Duration {
        let observation = self.observation;
        elapsed(observation.booted_at(member), at).saturating_sub(observation.preparation_time())
    }
}

pub(crate) fn diagnose(
    observation: &Observation,
    spec: &ClusterSpec,
    policy: &Policy,
    past: Past<'_>,
) -> LoadDiagnosis {
    let evidence = Evidence { observation, spec, policy, past };
    let has_sample = observation.history.last().is_some_and(|last| evidence.is_fresh(last.at));
    let balancer = observation.load_balancer.as_ref();
    let steady = Steady::find_all(evidence);
    let spread = Spread::find(evidence, &steady);
    let mut visitors = Visitors::find(evidence);
    if matches!(spread, Spread::Uneven(_)) {
        // New droplets are idle already, so another one has nothing to show.
        visitors.trial = None;
    }
    // Overload explains failing checks better than a broken check does.
    let health_trial = if visitors.show_overload() { None } else { HealthTrial::find(evidence) };
    let outage = Outage::find(evidence);
    LoadDiagnosis {
        at: observation.at,
        min_droplets: policy.min,
        clone_price: observation.clone_price(spec),
        balancer_address: balancer.map_or_default(|it| it.ip.as_ref().unwrap_or(&it.name).clone()),
        is_measured: evidence.counts_requests() && has_sample && observation.responses.is_some(),
        has_full_droplet: spread::is_one_full(evidence),
        requests_allowance: concern::requests_allowance(policy),
        only_droplet: OnlyDroplet::find(evidence, &visitors),
        visitors,
        spread,
        steady,
        outage,
        lost_traffic: outage.and_then(|outage| LostTraffic::find(outage, evidence)),
        errored_balancer: observation.errored_balancer().cloned(),
        health_trial,
        metric_trials: MetricTrial::find_all(evidence),
        reservation: observation.reservation(spec),
    }
}

impl LoadDiagnosis {
    /// Returns true if errors and response times could change this decision by thresholds. With
    /// targets, they can change any.
    pub fn depends_on_responses(&self, decision: &Decision) -> bool {
        match decision.action {
            ScalingAction::Down => decision.target().is_none(),
            ScalingAction::Up => self.has_full_droplet,
            ScalingAction::NoChange => false,
        }
    }

    /// Returns false if trouble may only be hidden by a gap in the metrics.
    pub fn is_measured(&self) -> bool {
        self.is_measured
    }

    /// Returns true if visitors suffer while the droplets seem to wait for something.
    pub fn is_stall(&self) -> bool {
        // An overloaded droplet explains the harm better.
        let harm = self.visitors.harm.as_ref();
        harm.is_some_and(|harm| harm.is_stall) && !self.has_overloaded_droplet()
    }

    /// Returns true if visitors suffer, or did a moment ago.
    pub fn has_harm(&self) -> bool {
        self.visitors.harm.is_some()
    }

    pub fn troubled_since(&self) -> Option<Timestamp> {
        self.visitors.harm.as_ref().map(|harm| harm.started_at)
    }

    /// Returns true if the present trouble began during a test of the learned limit.
    pub fn has_probe_failed(&self) -> bool {
        self.visitors.has_probe_failed
    }

    pub fn learned_limit(&self) -> Option<&LearnedLimit> {
        self.visitors.limit.as_ref().map(|limit| &limit.learned)
    }

    /// Lets a backtest follow a limit, although it has no responses to learn from.
    pub fn assume_limit(
        &mut self,
        learned: &LearnedLimit,
        observation: &Observation,
        policy: &Policy,
    ) {
        self.visitors.limit = Some(Limit::for_backtest(learned, observation, policy));
    }

    /// Returns true if a stored limit has ended, or was replaced or disproved.
    pub fn has_dropped(&self, stored: &LearnedLimit) -> bool {
        if stored.until <= self.at {
            return true;
        }
        match self.learned_limit() {
            Some(learned) => learned != stored,
            // The tag of another size keeps its trouble from being learned again.
            None => self.visitors.has_disproved_limit,
        }
    }

    /// Returns true if a droplet has more requests than it can serve, while others have room.
    pub fn has_overloaded_droplet(&self) -> bool {
        self.spread.has_overloaded_droplet()
    }

    /// Returns true if requests fail although droplets were added, or since then.
    fn has_bottleneck(&self) -> bool {
        self.visitors.errors_after_scale_up.is_some() || self.visitors.plateau.is_some()
    }

    /// Returns true if requests keep failing or a target stays missed, and the last clone did not help.
    pub fn has_failed_trial(&self) -> bool {
        let is_serious = self.visitors.harm.as_ref().is_some_and(RecentTrouble::is_serious);
        let is_halted = matches!(self.visitors.trial, Some(VisitorTrial::Halted { .. }));
        let has_failed = |trial: &MetricTrial| !matches!(trial.step, TrialStep::Running { .. });
        (is_serious && is_halted)
            || self.has_bottleneck()
            || self.metric_trials.iter().any(has_failed)
    }

    /// Returns true if the only droplet is busy while its visitors are fine.
    pub fn suspects_backup(&self) -> bool {
        self.only_droplet.is_some()
    }

    pub fn busiest(&self) -> Option<&Busiest> {
        if let Spread::Busiest(busiest) = &self.spread { Some(busiest) } else { None }
    }
}

impl Policy {
    /// Returns the metrics of this policy that show how busy a droplet's processors are.
    pub(crate) fn processor_metrics(&self) -> Vec<Metric> {
        self.metrics().filter(|metric| is_of_processors(*metric)).collect()
    }
}

fn is_of_processors(metric: Metric) -> bool {
    matches!(metric, Metric::Cpu | Metric::Load)
}

/// Turns CPU usage or a load average into a share of the processors, where 1 is full.
fn processor_share(metric: Metric, value: f64) -> f64 {
    if metric == Metric::Cpu { value / 100.0 } else { value }
}

fn mean(values: &[f64]) -> f64 {
    values.iter().sum::<f64>() / values.len().max(1) as f64
}
