//! The one judgement of a cluster that every output reads, so that none contradicts another. It
//! follows from the diagnosis, costs no API request, and changes no decision.
//!
//! `harm` and `errors` say how the visitors are, and `droplets` which droplet differs.
//! `capacity` says how much the cluster can take, from `traffic`, `processors` and `cpu_line`.
//! `removal` applies that to a plan. `ruler` finds the next change, with `what_if` and `hold`.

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

pub(crate) use capacity::{Capacity, CapacitySource, Fit};
pub(crate) use cpu_line::{CpuLine, CpuPoint};
pub(crate) use errors::{ErrorLevel, LASTING_SAMPLES};
pub(crate) use harm::Harm;
pub(crate) use hold::{Hold, HoldEnd};
pub(crate) use ruler::{Ruler, Side};
pub(crate) use traffic::{format_estimate, format_rate};

use super::diagnosis::{Diagnosis, Evidence};
use crate::model::cluster::Outliers;

#[derive(Debug)]
pub(crate) struct Assessment {
    /// The worst that visitors are known to suffer.
    pub harm: Option<Harm>,
    pub outliers: Outliers,
    /// `None` without request counts, or if the droplets have been too idle to tell.
    pub capacity: Option<Capacity>,
    harm_of_responses: Option<Harm>,
    /// For queue workers, full processors are normal.
    has_visitors: bool,
}

impl Assessment {
    pub fn new(diagnosis: &Diagnosis, evidence: Evidence<'_>) -> Self {
        let Evidence { observation, policy, .. } = evidence;
        let has_visitors = observation.load_balancer.is_some();
        let overload = if has_visitors { Harm::of_processors(observation, policy) } else { None };
        let harm_of_responses = Harm::of_responses(diagnosis, evidence);
        let harm = Harm::worst(harm_of_responses, overload);

        let outliers = Outliers::of(observation, policy).with_busiest(diagnosis);
        let capacity = Capacity::estimate(diagnosis, evidence, harm.is_some());
        Self { harm, outliers, capacity, harm_of_responses, has_visitors }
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
