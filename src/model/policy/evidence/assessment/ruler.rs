//! Where the load is between the next removal and the next addition. The scale is the traffic if the
//! capacity is known, and otherwise the metric that decides.
//!
//! A mark assumes that the traffic jumps to it, and that visitors stay fine. A slow rise can go further
//! before it adds a droplet.

use std::time::Duration;

use super::what_if::{WhatIf, follows_requests};
use super::{CapacityEstimate, CapacitySource, Hold, HoldCause, HoldEnd};
use crate::model::cluster::{Busy, Metric};
use crate::model::policy::evidence::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::policy::rule::evaluate::PROJECTION_MARGIN;
use crate::model::policy::rule::forecast::SETTLED_AFTER;
use crate::model::policy::rule::target::LOOKBACK_STEPS;
use crate::model::policy::{Decision, Need, Refusal, Rule, ScalingAction, Vote};

/// The step factor of the search for a mark. A larger one could skip over a learned limit.
const STRIDE: f64 = 1.2;
const MAX_STRIDES: usize = 16;

/// How many times the search for a mark halves its range, which leaves an error of about 1%.
const REFINEMENTS: usize = 4;

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Ruler {
    /// The metric of the scale, or `None` for the requests per second of the whole cluster.
    pub metric: Option<Metric>,
    pub now: f64,
    pub removal: Side,
    pub addition: Side,
}

/// What it takes to change the number of droplets in one direction.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Side {
    /// The value at which the change starts, or `None` if no load would lead to it.
    pub mark: Option<f64>,
    /// For how long the load has to be beyond the mark.
    pub patience: Duration,
    pub hold: Option<Hold>,
    /// The conditions that other metrics must meet before the change can happen.
    pub conditions: Vec<Condition>,
}

/// A metric has to become calmer than a limit.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) struct Condition {
    pub metric: Metric,
    pub limit: f64,
}

impl Condition {
    pub(super) fn calm_value(self) -> f64 {
        if self.metric.busy() == Busy::High { self.limit / STRIDE } else { self.limit * STRIDE }
    }
}

impl Side {
    fn new(hold: Option<Hold>, patience: Duration, evidence: Evidence<'_>) -> Self {
        // Thresholds act on their first mean.
        let patience = if evidence.policy.targets.is_empty() { Duration::ZERO } else { patience };
        Self { mark: None, patience, hold, conditions: Vec::new() }
    }

    fn is_open(&self) -> bool {
        self.hold.as_ref().is_none_or(Hold::only_delays)
    }

    fn close(&mut self, cause: HoldCause) {
        if self.is_open() {
            self.hold = Some(Hold::new(cause, HoldEnd::Open));
        }
    }
}

impl Ruler {
    /// Finds the marks by simulating dozens of decisions, which is too costly for every assessment.
    pub fn new(
        capacity: Option<&CapacityEstimate>,
        decision: &Decision,
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
    ) -> Option<Self> {
        let policy = evidence.policy;
        let rule = deciding_rule(decision)?;
        let mut ruler = Self {
            metric: Some(rule.metric),
            now: value_of(rule, decision)?,
            removal: Side::new(
                Hold::of_removal(decision, diagnosis, evidence),
                policy.stabilization_down,
                evidence,
            ),
            addition: Side::new(
                Hold::of_addition(decision, evidence),
                policy.stabilization_up,
                evidence,
            ),
        };

        if decision.current != decision.serving {
            ruler.removal.close(HoldCause::Changing);
            ruler.addition.close(HoldCause::Growing);
        }
        if diagnosis.has_harm() && !policy.targets.is_empty() && policy.scales_on_errors {
            ruler.addition.close(HoldCause::Visitors);
        }

        match capacity {
            Some(capacity) if follows_requests(rule.metric) => {
                ruler.mark_requests(capacity, decision, evidence);
            }
            _ => ruler.mark_metric(rule, decision),
        }
        for side in [&mut ruler.removal, &mut ruler.addition] {
            if side.mark.is_none() {
                side.close(HoldCause::NotOfLoad);
            }
        }
        Some(ruler)
    }

    fn mark_metric(&mut self, rule: &Rule, decision: &Decision) {
        if self.addition.is_open() {
            self.addition.mark = limit_for_one_more(rule);
        }
        if self.removal.is_open() {
            self.removal.mark = limit_for_one_less(rule, decision);
            self.removal.conditions = unmet_conditions(decision, |metric| metric != rule.metric);
        }
    }

    fn mark_requests(
        &mut self,
        capacity: &CapacityEstimate,
        decision: &Decision,
        evidence: Evidence<'_>,
    ) {
        self.metric = None;
        self.now = capacity.traffic.rate;
        // At night, the traffic can be too far below the marks to start there.
        let start = self.now.max(capacity.total() / 10.0);

        if self.addition.is_open() {
            let steps = steps_to_decide(self.addition.patience, evidence);
            let what_if = WhatIf { evidence, capacity, steps, assumed: &[] };
            let adds = |rate| what_if.decide(rate).is_some_and(|it| it.wanted == ScalingAction::Up);
            self.addition.mark = find_mark(start, STRIDE, adds);

            // Only a confirmed limit adds droplets, so requests would fail long before this mark.
            let is_learned = capacity.source(capacity.serving) == CapacitySource::LearnedLimit;
            if is_learned && self.addition.mark.is_some_and(|mark| mark > capacity.total()) {
                self.addition.mark = None;
                self.addition.close(HoldCause::UnconfirmedLimit);
            }
        }

        if self.removal.is_open() {
            let assumed = unmet_conditions(decision, |metric| !follows_requests(metric));
            let mut wait = self.removal.patience;
            if decision.has_full_forecast() {
                wait = wait.max(SETTLED_AFTER);
            }

            let what_if = WhatIf {
                evidence,
                capacity,
                steps: steps_to_decide(wait, evidence),
                assumed: &assumed,
            };
            let removes = |rate| what_if.decide(rate).as_ref().is_some_and(removes_for_load);
            self.removal.mark = find_mark(start, 1.0 / STRIDE, removes);
            self.removal.conditions = assumed;
        }
    }
}

/// Returns how many steps a decision needs. The first sample only shows a part of a change.
fn steps_to_decide(patience: Duration, evidence: Evidence<'_>) -> u32 {
    let steps = patience.as_millis() / evidence.policy.metrics_step.as_millis().max(1);
    u32::try_from(steps).unwrap_or(u32::MAX).min(LOOKBACK_STEPS) + 2
}

fn removes_for_load(decision: &Decision) -> bool {
    decision.wanted == ScalingAction::Down
        && decision.reason.can_be_low_load()
        && !decision
            .blocked_by
            .iter()
            .any(|refusal| matches!(refusal, Refusal::WouldOverload { .. }))
}

/// Returns the nearest rate at which a change begins. `stride` leads towards that change.
fn find_mark(start: f64, stride: f64, changes: impl Fn(f64) -> bool) -> Option<f64> {
    let is_beyond = changes(start);
    let factor = if is_beyond { 1.0 / stride } else { stride };
    let rates = std::iter::successors(Some(start * factor), |rate| Some(rate * factor));
    let crossed = rates.take(MAX_STRIDES).find(|rate| changes(*rate) != is_beyond)?;

    let mut changing = if is_beyond { crossed / factor } else { crossed };
    let mut steady = changing / stride;
    for _ in 0..REFINEMENTS {
        let middle = changing.midpoint(steady);
        if changes(middle) {
            changing = middle;
        } else {
            steady = middle;
        }
    }
    Some(changing)
}

/// Returns the rule that is closest to adding a droplet. One that can be calculated comes first.
fn deciding_rule(decision: &Decision) -> Option<&Rule> {
    let is_shared = |rule: &Rule| {
        follows_requests(rule.metric) || rule.need.is_some_and(|need| need.is_shared())
    };
    let closeness = |rule: &Rule| {
        let share = value_of(rule, decision)? / limit_for_one_more(rule)?;
        Some(if rule.metric.busy() == Busy::High { share } else { 1.0 / share })
    };

    let rules = decision.rules.iter().filter(|rule| rule.vote != Vote::Ignored);
    rules.filter(|rule| value_of(rule, decision).is_some()).max_by(|left, right| {
        let by_closeness =
            closeness(left).unwrap_or(0.0).total_cmp(&closeness(right).unwrap_or(0.0));
        is_shared(left).cmp(&is_shared(right)).then(by_closeness)
    })
}

fn value_of(rule: &Rule, decision: &Decision) -> Option<f64> {
    match rule.need {
        Some(need) => Some(need.expected(decision).unwrap_or(need.value)),
        None => rule.value,
    }
}

fn unmet_conditions(decision: &Decision, is_other: impl Fn(Metric) -> bool) -> Vec<Condition> {
    let mut conditions = Vec::new();
    for rule in
        decision.rules.iter().filter(|rule| is_other(rule.metric) && rule.vote != Vote::Ignored)
    {
        if let Some(limit) = limit_for_one_less(rule, decision)
            && !value_of(rule, decision).is_some_and(|value| rule.metric.is_calmer(value, limit))
        {
            conditions.push(Condition { metric: rule.metric, limit });
        }
    }
    conditions
}

fn limit_for_one_more(rule: &Rule) -> Option<f64> {
    match rule.need.filter(Need::is_shared) {
        Some(need) => Some(need.ceiling()),
        None => rule.target.or(rule.up),
    }
}

fn limit_for_one_less(rule: &Rule, decision: &Decision) -> Option<f64> {
    // The load has to fit on the droplets that remain.
    let remaining_share = 1.0 - 1.0 / decision.current.max(1) as f64;
    match (rule.need, rule.up) {
        (Some(need), _) if need.is_shared() => Some(need.ceiling() * remaining_share),
        (Some(need), _) => need.calm_below(),
        (None, Some(up)) if rule.projected.is_some() && rule.metric.busy() == Busy::High => {
            Some(rule.down?.min(up * (1.0 - PROJECTION_MARGIN) * remaining_share))
        }
        (None, _) => rule.down,
    }
}
