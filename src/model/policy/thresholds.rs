//! Limits, targets and thresholds, as configured.

use std::collections::BTreeMap;
use std::time::Duration;

use serde::Serialize;

use super::Schedule;
use crate::model::cluster::{Group, Metric, MetricOrigin, Timing};

/// The thresholds of metrics. A metric without an entry is ignored.
pub type Thresholds = BTreeMap<Metric, f64>;

/// What autoscaling may do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ScalingMode {
    /// Scale up and down.
    #[default]
    Auto,
    UpOnly,
    /// Only report what autoscaling would do.
    Advise,
}

/// How to use the forecast from earlier days.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum ForecastMode {
    /// Ignore the forecast.
    #[default]
    Off,
    /// Report the forecast, but don't act on it.
    Advise,
    /// Start droplets before they are needed.
    On,
    /// Both add and remove droplets according to the forecast.
    Full,
}

/// When to scale a cluster, how to release to it, and what to keep of it.
#[derive(Debug, Clone, PartialEq)]
#[expect(clippy::struct_excessive_bools, reason = "independent settings")]
pub struct Policy {
    /// The minimum number of serving droplets, at least 1.
    pub min: usize,
    /// The maximum number of droplets.
    pub max: usize,
    /// Other limits at certain days and times.
    pub schedule: Schedule,
    /// The most dollars that the cluster's droplets may cost per month after scaling up.
    pub max_monthly_cost: Option<u32>,
    /// What autoscaling may do.
    pub mode: ScalingMode,
    /// The cooldown: how long automatic scaling waits after an operation.
    pub scaling_interval: Duration,
    /// The mean of each metric that scaling aims for. If there are any, the thresholds are ignored.
    pub targets: Thresholds,
    /// The sources of the user's own metrics. Each of them has a target.
    pub own_metrics: BTreeMap<Metric, MetricOrigin>,
    /// Whether live samples add droplets as soon as the CPUs are full.
    pub fast_path: bool,
    /// Whether errors and slow responses add droplets, and teach how much load a droplet can take.
    pub scales_on_errors: bool,
    /// More droplets must be needed for this long before any are added.
    pub stabilization_up: Duration,
    /// Fewer droplets must be needed for this long before any are removed.
    pub stabilization_down: Duration,
    /// The most droplets to add or remove at once.
    pub max_step: Option<usize>,
    /// How to use the forecast from earlier days.
    pub forecast: ForecastMode,
    /// Scale up if any metric is busier than its threshold.
    pub scale_up: Thresholds,
    /// Scale down if all metrics are calmer than their thresholds.
    pub scale_down: Thresholds,
    /// The time between two samples of the API's metrics.
    pub metrics_step: Duration,
    /// Readings older than this are ignored.
    pub stale_after: Duration,
    /// Replace a clone that has failed its health check for this long. `None` turns this off.
    pub replace_unhealthy_after: Option<Duration>,
    /// How versions are released.
    pub release: ReleasePolicy,
    /// Which snapshots are kept after a release.
    pub snapshots: SnapshotRetention,
    /// Whether dropscale logs in to droplets to record their programs and final logs.
    pub records: bool,
    /// The percentage of server errors that is a problem if it lasts.
    pub warn_errors: Option<f64>,
    /// The percentage from which a disk is nearly full.
    pub warn_disk: Option<f64>,
    /// Whether droplets drain for as long as the load balancer lets a request take, instead of
    /// `Timing::drain`.
    pub drains_like_balancer: bool,
}

/// How versions are released.
#[derive(Debug, Clone, PartialEq)]
pub struct ReleasePolicy {
    /// Whether a base droplet that runs another version leaves the load balancer. `None` means
    /// wherever a clone can take its place.
    pub retires_base: Option<bool>,
    /// By how many percentage points the new droplets' server errors may rise. Like each limit,
    /// `None` if it is off.
    pub error_rise: Option<f64>,
    /// The percentage of server errors at which a version is rejected, unless it halves them.
    pub(crate) max_errors: Option<f64>,
    /// By how many percentage points the new droplets' client errors may rise.
    pub(crate) client_error_rise: Option<f64>,
    /// By which factor response times may rise.
    pub slowdown: Option<f64>,
    /// How many requests the canary must answer for its version to count as checked.
    pub min_requests: Option<f64>,
    /// How many minutes a version may stay suspicious before it is rejected.
    pub doubt_minutes: Option<f64>,
}

impl Default for ReleasePolicy {
    fn default() -> Self {
        Self {
            retires_base: None,
            error_rise: Some(1.0),
            max_errors: Some(20.0),
            client_error_rise: Some(50.0),
            slowdown: Some(3.0),
            min_requests: Some(100.0),
            doubt_minutes: Some(20.0),
        }
    }
}

/// What the configuration says about snapshots.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotRetention {
    /// `release.keep_snapshots`. Without it, nothing is deleted.
    pub keep: Option<usize>,
    /// The snapshot of each configured cluster, by name or ID.
    pub configured: Vec<String>,
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            min: 1,
            max: 5,
            schedule: Schedule::default(),
            max_monthly_cost: None,
            mode: ScalingMode::Auto,
            scaling_interval: Duration::from_secs(120),
            targets: Thresholds::new(),
            own_metrics: BTreeMap::new(),
            fast_path: false,
            scales_on_errors: true,
            stabilization_up: Duration::ZERO,
            stabilization_down: Duration::from_secs(600),
            max_step: None,
            forecast: ForecastMode::Off,
            scale_up: Thresholds::new(),
            scale_down: Thresholds::new(),
            metrics_step: Duration::from_secs(120),
            stale_after: Duration::from_secs(600),
            replace_unhealthy_after: None,
            release: ReleasePolicy::default(),
            snapshots: SnapshotRetention::default(),
            records: false,
            warn_errors: Some(5.0),
            warn_disk: Some(90.0),
            drains_like_balancer: false,
        }
    }
}

impl Policy {
    /// Returns the limits that a watched group is shown with. Only a pool has any.
    pub(crate) fn watched(group: &Group, timing: &Timing) -> Self {
        let (min, max) = group.pool().and_then(|pool| pool.limits).unwrap_or_default();
        let targets = group.pool().map_or_default(|pool| pool.targets.clone());
        // A watched group's metrics are read less often while API requests are scarce, so they may
        // be older before they count as stale.
        Self {
            min,
            max,
            targets,
            metrics_step: timing.metrics_step,
            stale_after: timing.metrics_silent * 2,
            ..Self::default()
        }
    }

    /// Adapts a window of the rule to a cloud with another pace than DigitalOcean's, such as that
    /// of the demo.
    pub(crate) fn paced(&self, window: Duration) -> Duration {
        let step = self.metrics_step.as_millis();
        let usual = Timing::default().metrics_step.as_millis();
        Duration::from_millis(u64::try_from(window.as_millis() * step / usual).unwrap_or(u64::MAX))
    }

    /// The metrics that decisions depend on: those with a target, or else those with a threshold.
    pub(crate) fn metrics(&self) -> impl Iterator<Item = Metric> {
        let has_threshold = |metric: &Metric| {
            self.scale_up.contains_key(metric) || self.scale_down.contains_key(metric)
        };
        Metric::ALL.into_iter().chain(self.own_metrics.keys().copied()).filter(move |metric| {
            if self.targets.is_empty() {
                has_threshold(metric)
            } else {
                self.targets.contains_key(metric)
            }
        })
    }
}
