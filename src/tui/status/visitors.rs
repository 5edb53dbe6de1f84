//! How the visitors are while no harm is known. "Healthy" is a claim, so it needs evidence: recent
//! responses where the load balancer counts them, and otherwise health checks.

use super::figures::Figures;
use crate::model::cluster::{Health, LoadBalancer, Metric, Observation};
use crate::model::policy::evidence::levels::BUSY_PERCENT;
use crate::model::policy::{CapacityEstimate, CapacitySource};
use crate::tui::view::Context;

#[derive(Clone, Copy)]
pub enum Condition {
    /// Most droplets fail their health check, and there are no responses to go by.
    Failing,
    /// The traffic exceeds this estimate, and the droplets are busy.
    Overloaded(CapacityEstimate),
    Unknown(Gap),
    Healthy,
}

/// Why it is unknown how the visitors are.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Gap {
    Connecting,
    /// The configured load balancer was not found.
    NoBalancer,
    /// A global load balancer only passes requests on to other ones.
    GlobalBalancer,
    /// No droplet serves, which may be on purpose in a group that is only watched.
    NoDroplets,
    /// Most droplets fail their health check, but the responses show no harm.
    DoubtfulChecks,
    NoResponses,
    NoChecks,
}

impl Condition {
    pub fn of(context: &Context) -> Self {
        let Some(observation) = context.cluster.observation() else {
            return Self::Unknown(Gap::Connecting);
        };
        if context.lacks_balancer() {
            return Self::Unknown(Gap::NoBalancer);
        }
        if observation.serving().next().is_none() {
            let is_global = observation.load_balancer.as_ref().is_some_and(LoadBalancer::is_global);
            return Self::Unknown(if is_global { Gap::GlobalBalancer } else { Gap::NoDroplets });
        }

        let do_most_checks_fail = observation.mass_failure().is_some();
        if !observation.counts_responses() {
            return Self::of_checks(observation, do_most_checks_fail);
        }
        if let Some(capacity) = find_exceeded_capacity(context) {
            return Self::Overloaded(capacity);
        }
        if do_most_checks_fail {
            return Self::Unknown(Gap::DoubtfulChecks);
        }
        if has_recent_responses(observation, context) {
            Self::Healthy
        } else {
            Self::Unknown(Gap::NoResponses)
        }
    }

    fn of_checks(observation: &Observation, do_most_fail: bool) -> Self {
        if do_most_fail {
            Self::Failing
        } else if observation.serving().any(|member| member.health == Health::Healthy) {
            Self::Healthy
        } else {
            Self::Unknown(Gap::NoChecks)
        }
    }
}

/// Returns the capacity if the traffic is above it, and more droplets would help. They would not
/// behind a full database, nor while the requests are cheaper than the estimate assumes.
fn find_exceeded_capacity(context: &Context) -> Option<CapacityEstimate> {
    let figures = Figures::now(context);
    let capacity = figures.capacity().filter(|_| figures.is_beyond_capacity())?;
    let is_load_high = match capacity.source(capacity.serving) {
        CapacitySource::Cpu => figures.mean(Metric::Cpu).get()? >= BUSY_PERCENT,
        CapacitySource::LearnedLimit => true,
        CapacitySource::SharedBottleneck => false,
    };
    is_load_high.then_some(capacity)
}

fn has_recent_responses(observation: &Observation, context: &Context) -> bool {
    match observation.recent_responses(&context.cluster.spec.timing) {
        Some(recent) => !recent.is_empty(),
        // The chart can have the share of errors without the counts behind it.
        None => Figures::now(context).mean(Metric::Errors).get().is_some(),
    }
}
