//! The warnings of a plan that takes droplets out of service.

use std::fmt;

use super::capacity::{format_estimate, format_rate};
use crate::model::cluster::{DropletId, Metric, Observation};
use crate::model::policy::{
    Assessment, CapacityEstimate, CapacitySource, Fit, LoadEstimate, Policy, RemainingLoad, Strain,
    Warning,
};
use crate::util::amount::plural;

impl Assessment {
    /// Warns if the learned limit hardly allows for these droplets to be out of service. Such plans
    /// judge the processors themselves, with [`RemainingLoad`].
    pub fn limit_warning(
        &self,
        absent: &[DropletId],
        observation: &Observation,
    ) -> Option<Warning> {
        let capacity = self.capacity?;
        let staying = count_staying(absent, observation)?;
        if capacity.source(staying) != CapacitySource::LearnedLimit {
            return None;
        }
        capacity.warning(staying)
    }

    /// Warns if the droplets that remain can hardly handle the current load.
    pub fn removal_warning(
        &self,
        leaving: &[DropletId],
        observation: &Observation,
        policy: &Policy,
    ) -> Option<Warning> {
        let staying = count_staying(leaving, observation)?;

        let capacity = self.capacity_without(leaving);
        if let Some(capacity) = capacity
            && capacity.fit(capacity.traffic.rate, staying) == Fit::Overloaded
        {
            return capacity.warning(staying);
        }
        if let Some(load) = LoadEstimate::without(leaving, observation, policy)
            && load.is_overloaded()
        {
            return load.overload_warning();
        }
        if let Some(warning) = capacity.and_then(|capacity| capacity.warning(staying)) {
            return Some(warning);
        }
        RemainingLoad::without(leaving, observation, policy)?.warning()
    }
}

/// Returns how many droplets would still serve, or `None` if that is all of them.
fn count_staying(leaving: &[DropletId], observation: &Observation) -> Option<usize> {
    let staying =
        observation.serving().filter(|member| !leaving.contains(&member.droplet.id)).count();
    if staying < observation.serving().count() { Some(staying) } else { None }
}

impl CapacityEstimate {
    /// Returns the warning for a plan that leaves this many droplets, if they can hardly cope.
    pub fn warning(&self, droplets: usize) -> Option<Warning> {
        let (strain, risk) = match self.fit(self.traffic.rate, droplets) {
            Fit::Proven | Fit::Untested => return None,
            Fit::Doubtful => {
                let claim = "visitors suffer already, and fewer droplets may make that worse";
                return Some(claim.to_owned().into());
            }
            Fit::Tight => (Strain::Tight, "responses may get slow"),
            Fit::Overloaded => (Strain::Overloaded, "the cluster would be overloaded"),
        };
        let figures = format!(
            "requests are at {}, and {} can take about {} ({})",
            format_rate(self.traffic.rate),
            plural(droplets, "droplet"),
            format_estimate(self.total_of(droplets as f64)),
            self.describe_source(droplets)
        );
        Some(Warning::of_load(strain, risk, figures))
    }
}

impl LoadEstimate {
    /// Returns the warning for a plan that overloads the cluster.
    pub fn overload_warning(&self) -> Option<Warning> {
        if !self.is_overloaded() {
            return None;
        }

        let mut figures =
            format!("{} is {} now", self.metric.title(), self.metric.format(self.now));
        if let Some(needed) = self.needed {
            figures = format!("{figures}, and this load needs {}", plural(needed, "droplet"));
        }
        Some(Warning::of_load(Strain::Overloaded, "the cluster would be overloaded", figures))
    }
}

impl RemainingLoad {
    /// Returns the warning for a plan, if the remaining droplets would be too busy.
    pub fn warning(&self) -> Option<Warning> {
        if self.is_overloaded() {
            return Some(Warning::of_load(
                Strain::Overloaded,
                "requests may fail",
                self.to_string(),
            ));
        }
        if self.is_tight() {
            return Some(Warning::of_load(
                Strain::Tight,
                "responses may get slow",
                self.to_string(),
            ));
        }
        None
    }

    /// Describes the remaining load in a clause without a full stop.
    pub fn describe(&self) -> String {
        self.to_string()
    }
}

impl fmt::Display for RemainingLoad {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let now = Metric::Cpu.format(self.now_percent);
        let rest = plural(self.remaining, "droplet");
        let after = Metric::Cpu.format(self.after_percent);
        let has_job = self.job_percent > 0.0 && self.remaining > 1;
        let droplets = if has_job { format!("the busiest of {rest}") } else { rest };
        if self.is_overloaded() {
            write!(f, "CPU is {now} now, and {droplets} would be overloaded")
        } else {
            write!(f, "CPU is {now} now, and would be {after} on {droplets}")
        }
    }
}
