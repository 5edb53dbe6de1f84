//! The notifications of the service, for tests in virtual time.

use jiff::Timestamp;
use serde_json::Value;

use super::alerts::Alerts;
use super::notification::Notification;
use crate::control::worker::ClusterState;

/// Follows one cluster as the service does, but sends nothing.
#[derive(Default)]
pub struct NotificationFeed {
    alerts: Alerts,
}

impl NotificationFeed {
    /// Returns what a webhook would get now. Call it every few seconds.
    pub fn update(&mut self, cluster: &ClusterState, now: Timestamp) -> Vec<Value> {
        self.alerts.update(cluster, now).iter().map(Notification::to_json).collect()
    }
}
