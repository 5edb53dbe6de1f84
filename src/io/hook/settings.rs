//! The settings that the released `ClusterSpec` and `Policy` have no field for.
//!
//! `CloneSpec` only names an SSH hook. Running the name fails, whereas an empty field would allow
//! deleting a queue worker without draining it.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::CloneHooks;
use crate::model::release::SnapshotRetention;

/// The newer settings of one cluster. This type is not offered to other programs, so it can grow.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterSettings {
    pub hooks: CloneHooks,
    /// `record`: whether dropscale logs in to droplets to record their programs and final logs.
    pub records: bool,
    /// `scale_on_errors = false`: errors and slow responses neither add droplets, nor are they used
    /// to learn how much load a droplet can take.
    pub ignores_errors: bool,
    pub snapshots: SnapshotRetention,
}

/// The current [`ClusterSettings`] of all clusters, shared between all clones of this value. A
/// reload therefore reaches running work, provided that it calls [`Self::of`] at each use.
#[derive(Debug, Clone, Default)]
pub struct SharedSettings(Arc<Mutex<BTreeMap<String, ClusterSettings>>>);

impl SharedSettings {
    /// Starts with these settings, by the name of their cluster.
    pub fn new(clusters: impl IntoIterator<Item = (String, ClusterSettings)>) -> Self {
        Self(Arc::new(Mutex::new(clusters.into_iter().collect())))
    }

    /// Returns the settings of a process that has no configuration, or runs no hooks.
    pub fn none() -> Self {
        Self::new([])
    }

    /// Returns the settings that a cluster has now.
    pub fn of(&self, cluster: &str) -> ClusterSettings {
        self.lock().get(cluster).cloned().unwrap_or_default()
    }

    /// Applies a changed configuration. A cluster that was removed from it keeps its settings,
    /// because it may still be scaled for a while.
    pub fn update(&self, clusters: impl IntoIterator<Item = (String, ClusterSettings)>) {
        self.lock().extend(clusters);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ClusterSettings>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
