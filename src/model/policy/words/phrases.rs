//! The short phrases about a threshold, a forecast or a surge, from which `explain` builds its sentence.

use std::fmt;

use crate::model::cluster::{Busy, Metric, Scope, format_duration};
use crate::model::policy::rule::stepwise;
use crate::model::policy::{Forecast, Need, Rule, ScalingAction, Surge};
use crate::util::amount::plural;

impl fmt::Display for ScalingAction {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Up => "scale up",
            Self::Down => "scale down",
            Self::NoChange => "no change",
        })
    }
}

/// Whether a value lies beyond its threshold.
#[derive(Clone, Copy)]
enum Crossing {
    Crossed,
    NotCrossed,
}

impl Rule {
    /// Says why a metric cannot be judged. `None` if the cause is droplets without data.
    pub(crate) fn explain_unknown(&self) -> Option<&'static str> {
        if self.known > 0 && self.known >= self.serving {
            Some("waiting for more samples")
        } else {
            (self.metric.scope() == Scope::Own).then_some("no data from its source")
        }
    }

    /// Says that the scale-up threshold is crossed: `CPU 78% is above 70%`.
    pub(crate) fn explain_busy(&self, format: impl Fn(Metric, f64) -> String) -> String {
        let side = if self.metric.busy() == Busy::High { "above" } else { "below" };
        self.compare(self.up, Crossing::Crossed, side, format)
    }

    /// Says that the scale-down threshold is not crossed: `CPU 43% is not below 40%`.
    pub(crate) fn explain_not_calm(&self, format: impl Fn(Metric, f64) -> String) -> String {
        let side = if self.metric.busy() == Busy::High { "below" } else { "above" };
        self.compare(self.down, Crossing::NotCrossed, side, format)
    }

    /// Says that the scale-down threshold is crossed: `CPU 21% is below 40%`.
    pub(super) fn explain_calm(&self, format: impl Fn(Metric, f64) -> String) -> String {
        let side = if self.metric.busy() == Busy::High { "below" } else { "above" };
        self.compare(self.down, Crossing::Crossed, side, format)
    }

    fn compare(
        &self,
        threshold: Option<f64>,
        crossing: Crossing,
        side: &str,
        format: impl Fn(Metric, f64) -> String,
    ) -> String {
        let describe = |number| match number {
            Some(number) => format(self.metric, number),
            None => "unknown".to_owned(),
        };
        let value = describe(self.value);
        let threshold = describe(threshold);

        let qualifier = match crossing {
            Crossing::NotCrossed => "not ",
            // The value and the threshold can look the same after rounding.
            Crossing::Crossed if value == threshold => "just ",
            Crossing::Crossed => "",
        };
        format!("{} {value} is {qualifier}{side} {threshold}", self.metric.title())
    }
}

impl Need {
    /// Says why a metric that is above its target adds no droplet now. `None` if it is not above
    /// its target, or if the number of droplets can be calculated.
    pub(crate) fn explain_patience(&self) -> Option<&'static str> {
        let is_busy = stepwise::applies_to(self.metric) && self.value > self.target;
        if !is_busy {
            return None;
        }
        Some(match self.droplets {
            // Memory also needs 0 droplets while it waits for samples.
            0 if self.metric == Metric::Memory => "more droplets may not help",
            0 => "more droplets did not help",
            _ => "waiting for more samples",
        })
    }
}

impl fmt::Display for Forecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "needs {}", plural(self.droplets, "droplet"))?;
        if let Some(growth) = self.explain_growth() {
            write!(f, ", since {growth}")?;
        }
        Ok(())
    }
}

impl Forecast {
    pub(super) fn explain_growth(&self) -> Option<String> {
        let verb = if self.is_usual { "usually rises" } else { "is unusual and may rise" };
        let percent = self.growth * 100.0;
        let within = format_duration(self.within);
        (percent >= 0.5).then(|| format!("the load {verb} by up to {percent:.0}% within {within}"))
    }
}

impl fmt::Display for Surge {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let limit = if self.is_saturated { ", most droplets are at their limit" } else { "" };
        write!(f, "live CPU {:.0}%{limit}", self.cpu)
    }
}
