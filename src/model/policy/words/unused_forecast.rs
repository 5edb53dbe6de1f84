//! Why a forecast that is configured has no part in a decision. The plain targets decide meanwhile.

use std::fmt;

use crate::model::cluster::{Metric, Observation};
use crate::model::policy::rule::forecast::can_be_forecast;
use crate::model::policy::{Decision, ForecastMode, Policy};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum UnusedForecast {
    /// No metric with a target grows with the requests.
    WithoutTarget,
    UnknownRequests,
    /// The recent samples have no requests, no load, or only full processors.
    UnknownCost,
}

impl UnusedForecast {
    /// Returns why the forecast is not used, or `None` if it is in use or turned off.
    pub fn find(decision: &Decision, observation: &Observation, policy: &Policy) -> Option<Self> {
        if policy.forecast == ForecastMode::Off || decision.any_forecast().is_some() {
            return None;
        }
        if !policy.targets.keys().any(|metric| can_be_forecast(*metric)) {
            return Some(Self::WithoutTarget);
        }
        // The forecast leaves out the newest sample, which can be the only one of a new load balancer.
        let has_responses = observation.cluster_reading(Metric::Errors).is_some();
        if observation.requests.is_empty() && !has_responses {
            return Some(Self::UnknownRequests);
        }
        Some(Self::UnknownCost)
    }
}

impl fmt::Display for UnusedForecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::WithoutTarget => "no target follows the requests",
            Self::UnknownRequests => "no requests were reported",
            Self::UnknownCost => "no sample shows what a request costs",
        })
    }
}
