//! The assessment of a cluster's health and capacity. Every output reads this one value, so that
//! they cannot contradict each other. It is derived from the diagnosis, costs no API request, and
//! changes no decision.
//!
//! `harm` and `errors` say whether visitors get errors or slow responses, and `droplets` finds the
//! droplets that differ from the others. `capacity` estimates how much traffic the cluster can
//! take, from `traffic`, `processors` and `cpu_line`, and `removal` applies that estimate to a plan
//! that takes droplets out. `ruler` finds the loads at which autoscaling would next add or remove a
//! droplet, with the help of `what_if` and `hold`.

mod capacity;
mod cpu_line;
mod droplets;
mod errors;
mod harm;
mod hold;
mod processors;
mod removal;
mod ruler;
mod traffic;
mod what_if;

use std::collections::BTreeMap;

pub(crate) use capacity::{CapacityEstimate, CapacitySource, Fit};
pub(crate) use cpu_line::{CpuLine, CpuPoint};
pub(crate) use errors::{
    ErrorLevel, ErrorReport, LASTING_SAMPLES, NEWS_INTERVAL, Recurrence, RecurringErrors,
};
pub(crate) use harm::Harm;
pub(crate) use hold::{Hold, HoldCause, HoldEnd};
pub(crate) use ruler::{Ruler, Side};

use super::diagnosis::{Evidence, LoadDiagnosis};
use crate::model::cluster::{DropletId, Metric, Outliers};

#[derive(Debug)]
pub(crate) struct Assessment {
    /// The worst that visitors are known to suffer.
    pub harm: Option<Harm>,
    /// Whether most of the present errors are requests that got no response.
    pub are_errors_unanswered: bool,
    /// Whether the errors are only within `warn_errors` because added droplets share the requests.
    pub are_errors_diluted: bool,
    pub outliers: Outliers,
    /// `None` without request counts, or if the droplets have been too idle to tell.
    pub capacity: Option<CapacityEstimate>,
    harm_of_responses: Option<Harm>,
    /// Whether the cluster has a load balancer. Without one, full processors are normal.
    has_visitors: bool,
}

impl Assessment {
    /// The metrics that an assessment needs, whatever the policy scales by.
    pub const METRICS: [Metric; 4] =
        [Metric::Cpu, Metric::Requests, Metric::Errors, Metric::ResponseTime];

    /// The metrics that can single out a failing droplet. Reading them takes three requests for each
    /// droplet, so they are only read while visitors suffer.
    pub const METRICS_OF_SUSPECTS: [Metric; 2] = [Metric::Memory, Metric::OutboundBandwidth];

    pub fn new(
        diagnosis: &LoadDiagnosis,
        evidence: Evidence<'_>,
        stolen_percents: &BTreeMap<DropletId, f64>,
    ) -> Self {
        let Evidence { observation, policy, .. } = evidence;
        let has_visitors = observation.load_balancer.is_some();
        let overload = if has_visitors { Harm::of_processors(observation, policy) } else { None };
        let harm_of_responses = Harm::of_responses(diagnosis, evidence);
        let harm = Harm::worst(harm_of_responses, overload);

        let outliers = Outliers::of(observation, policy).with_busiest(diagnosis);
        let capacity =
            CapacityEstimate::estimate(diagnosis, evidence, stolen_percents, harm.is_some());
        let are_errors_unanswered = evidence.are_errors_unanswered();
        Self {
            harm,
            are_errors_unanswered,
            are_errors_diluted: errors::are_diluted(diagnosis, evidence),
            outliers,
            capacity,
            harm_of_responses,
            has_visitors,
        }
    }

    /// Returns true if [`Self::METRICS_OF_SUSPECTS`] could show the cause.
    pub fn needs_suspects(&self) -> bool {
        self.has_visitors && self.harm_of_responses.is_some_and(|harm| harm != Harm::Down)
    }

    /// Returns the harm by live metrics, which are minutes ahead of the API's.
    pub fn harm_with_live_cpu(&self, percent: f64) -> Option<Harm> {
        if self.has_visitors {
            Harm::worst(self.harm_of_responses, Harm::of_cpu_usage(percent, false))
        } else {
            self.harm
        }
    }
}
