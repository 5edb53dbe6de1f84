//! The notifications of the service, for tests in virtual time.

use jiff::Timestamp;
use serde_json::Value;

use super::alerts::{Alerts, Notification};
use crate::control::worker::{ClusterState, Handle, MetricsOutages};

/// Follows one cluster as the service does, but sends nothing.
#[derive(Default)]
pub struct NotificationFeed {
    alerts: Alerts,
    metrics_outages: MetricsOutages,
}

impl NotificationFeed {
    /// Unlike the default, this also learns of the metrics that a control loop is missing.
    pub fn of(handle: &Handle) -> Self {
        let mut alerts = Alerts::default();
        alerts.set_settings(handle.settings.clone());
        Self { alerts, metrics_outages: handle.metrics_outages.clone() }
    }

    /// Returns what a webhook would get now. Call it every few seconds.
    pub fn update(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Value> {
        self.alerts.set_metrics_outage(self.metrics_outages.of(cluster));
        self.alerts.update(cluster, now).iter().map(Notification::to_json).collect()
    }
}
