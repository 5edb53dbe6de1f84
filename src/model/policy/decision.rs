//! The result of a decision, with every reason. The screen, `status`, `auto` and the journal all
//! show this value.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use super::refusal::in_seconds;
use super::{Forecast, Refusal, Surge};
use crate::model::cluster::{DropletId, Metric, Problem, RecordedReason};

/// What to do with the number of droplets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum ScalingAction {
    Up,
    Down,
    /// Keep the number of droplets.
    #[serde(rename = "hold")]
    NoChange,
}

/// What the thresholds of one metric ask for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Vote {
    /// The scale-up threshold is crossed.
    Up,
    /// The scale-down threshold is crossed.
    Down,
    /// The value is between the thresholds.
    #[serde(rename = "hold")]
    NoChange,
    /// Too little data. This prevents scaling down.
    Unknown,
    /// Droplets of this size can never satisfy the scale-up threshold, so it is ignored.
    #[serde(rename = "impossible")]
    Ignored,
}

/// A metric compared with its thresholds.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Rule {
    pub metric: Metric,
    /// The mean of the metric over the serving droplets, if known.
    pub value: Option<f64>,
    /// The margin of error of `value`: 0 unless only a sample of the droplets is read.
    pub margin: f64,
    /// The time of the oldest reading in the mean.
    pub at: Option<Timestamp>,
    /// How many serving droplets have a fresh reading.
    pub known: usize,
    /// How many serving droplets should have a reading: all, or those in the sample.
    pub serving: usize,
    /// The target of the metric, if any. A metric with a target has no thresholds.
    pub target: Option<f64>,
    /// How many droplets the target needs, if known.
    pub need: Option<Need>,
    /// The scale-up threshold, if any.
    pub up: Option<f64>,
    /// The scale-down threshold, if any.
    pub down: Option<f64>,
    /// What the thresholds ask for.
    pub vote: Vote,
    /// The expected mean with one droplet less, if it can be calculated.
    pub projected: Option<Projected>,
}

/// The expected mean of a metric with one droplet less.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Projected {
    /// The expected mean.
    pub value: f64,
    /// Whether the mean is so close to the scale-up threshold that the removal would soon be undone.
    pub(crate) too_busy: bool,
}

/// How many droplets a metric needs to stay at its target.
#[derive(Debug, Clone, Copy, PartialEq, Serialize)]
pub struct Need {
    pub(crate) metric: Metric,
    pub target: f64,
    /// The mean of the metric in the newest sample.
    pub value: f64,
    /// The value that peaks are expected to reach, if they need more droplets than the mean.
    pub peak: Option<f64>,
    /// The mean number of droplets that served during the newest sample.
    pub serving: f64,
    /// The time of the newest sample.
    pub at: Timestamp,
    /// The forecast that `droplets` and `recent` are from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub forecast: Option<Forecast>,
    /// The number of droplets needed now. 0 if the metric does not matter for it.
    pub droplets: usize,
    /// The most droplets that were needed recently. Scaling down stops there.
    pub(crate) recent: usize,
    /// The time of the sample that needed `recent` droplets.
    pub(crate) recent_at: Timestamp,
    /// False if droplets did not send their data.
    pub(crate) is_complete: bool,
}

impl Need {
    /// Returns the value below which the metric must stay until a droplet is removed. `None` if the
    /// number of droplets can be calculated instead.
    pub(crate) fn calm_below(&self) -> Option<f64> {
        crate::model::policy::rule::stepwise::calm_below(self.metric, self.target)
    }

    /// Replaces what the target alone needs by a forecast.
    #[must_use]
    pub(super) fn with_forecast(self, forecast: Option<Forecast>, current: usize) -> Self {
        let Some(known) = forecast else { return self };
        // Data from a minority of the droplets is no reason to add any.
        if self.droplets == 0 {
            return self;
        }
        let recent = known.later.unwrap_or_else(|| known.droplets.max(current));
        Self { forecast, droplets: known.droplets, recent, recent_at: self.at, peak: None, ..self }
    }
}

/// Why the cluster should or should not be scaled.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(rename_all = "snake_case", tag = "reason")]
pub enum Reason {
    /// These metrics have crossed their scale-up thresholds.
    Busy {
        metrics: Vec<Metric>,
    },
    /// All metrics have crossed their scale-down thresholds.
    Calm,
    /// No metric has crossed a threshold.
    Between,
    /// Only some metrics have crossed their scale-down thresholds.
    NotAllCalm {
        calm: Vec<Metric>,
        /// The metrics that have not crossed their scale-down thresholds.
        others: Vec<Metric>,
    },
    /// What the most demanding metric needs to stay at its target.
    Target {
        need: Need,
    },
    /// More droplets are usually needed at this time of the week.
    Forecast {
        /// How many droplets are expected to be needed, and when.
        forecast: Forecast,
    },
    /// Live samples show that the CPUs are full.
    Surge {
        /// The live CPU usage, and the number of droplets that it needs.
        surge: Surge,
    },
    /// Fewer droplets are serving than the minimum.
    BelowMinimum {
        min: usize,
    },
    /// There are more droplets than the maximum.
    AboveMaximum {
        max: usize,
    },
    /// A clone has failed its health check for too long.
    Unhealthy {
        droplet: DropletId,
        name: String,
        /// For how long it has failed.
        #[serde(rename = "failing_for_s", serialize_with = "in_seconds")]
        failing_for: Duration,
    },
    /// Clones that have joined unchecked keep failing `clone.check`, which another droplet passes.
    FailsHook {
        droplets: Vec<DropletId>,
        names: Vec<String>,
    },
    /// Requests fail while one more droplet than the maximum runs, because the base droplet is retired.
    HarmfulDroplet {
        droplet: DropletId,
        name: String,
    },
    /// Too few droplets have recent data.
    Unknown {
        /// The metrics without enough data.
        metrics: Vec<Metric>,
        /// The names of the droplets without data.
        droplets: Vec<String>,
    },
    /// The cluster changed a moment ago, and new samples have not arrived yet.
    WaitingForSamples {
        /// The metrics without enough new samples.
        metrics: Vec<Metric>,
        /// When the samples should have arrived at the latest.
        until: Timestamp,
    },
    NoThresholds,
    /// No droplet is serving.
    NoneServing,
    /// Nothing can be decided without the load balancer.
    NoLoadBalancer {
        /// Why the load balancer cannot be used.
        problem: Problem,
    },
}

impl Reason {
    /// Returns true for the reasons with which a low load removes a droplet.
    pub(crate) fn can_be_low_load(&self) -> bool {
        matches!(self, Self::Calm | Self::Target { .. } | Self::Forecast { .. })
    }

    /// Returns the clones that serve by exception, if the reason is that they have to leave.
    pub(crate) fn exceptions(&self) -> &[DropletId] {
        match self {
            Self::FailsHook { droplets, .. } => droplets,
            Self::HarmfulDroplet { droplet, .. } => std::slice::from_ref(droplet),
            _ => &[],
        }
    }
}

/// A decision with every reason.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Decision {
    /// The time of the decision, by the server's clock.
    pub at: Timestamp,
    /// What metrics, health and limits ask for.
    pub wanted: ScalingAction,
    /// What to do now: `wanted`, or no change if something prevents it.
    pub action: ScalingAction,
    /// Why `wanted` is what it is, as far as the metrics and limits tell. Errors or slow responses can have
    /// corrected the number since.
    #[serde(rename = "because")]
    pub reason: Reason,
    /// Everything that prevents the wanted action, the most important first.
    #[serde(rename = "stopped_by")]
    pub blocked_by: Vec<Refusal>,
    /// Each metric that has a target or a threshold, compared with it.
    pub rules: Vec<Rule>,
    /// How many droplets are usually needed soon, if the forecast is on or in advise mode.
    pub forecast: Option<Forecast>,
    /// How many droplets serve or soon will.
    pub current: usize,
    /// What `current` should become with this decision. It respects the limits and the largest
    /// step.
    pub desired: usize,
    /// How many droplets the cluster has.
    pub count: usize,
    /// How many droplets are serving.
    pub serving: usize,
}

impl Decision {
    /// The droplet to remove, or the first of them, if the reason names any.
    pub fn target(&self) -> Option<DropletId> {
        match self.reason {
            Reason::Unhealthy { droplet, .. } => Some(droplet),
            _ => self.reason.exceptions().first().copied(),
        }
    }

    /// Returns true if no clone is added because the last one has failed the health check, too.
    pub(crate) fn is_held_by_health_check(&self) -> bool {
        let is_mass_failure =
            self.blocked_by.iter().any(|refusal| matches!(refusal, Refusal::MassFailure(_)));
        self.wanted == ScalingAction::Up && is_mass_failure
    }

    /// Returns true if a metric asks for more droplets, but the diagnosis holds them back.
    pub(crate) fn is_addition_in_vain(&self) -> bool {
        self.wanted == ScalingAction::NoChange
            && matches!(self.reason, Reason::Busy { .. } | Reason::Target { .. })
            && self.rules.iter().any(|rule| rule.vote == Vote::Up)
    }

    /// How many droplets to add or remove now.
    pub fn change(&self) -> usize {
        // Removing a clone that does not serve changes nothing else.
        if self.action == ScalingAction::NoChange {
            0
        } else {
            self.desired.abs_diff(self.current).max(1)
        }
    }

    /// The reason in a few characters, for a scaling record. If errors or slow responses have decided, the
    /// program records those instead.
    pub fn logged_reason(&self) -> RecordedReason {
        self.scaling_reason(None).into()
    }
}
