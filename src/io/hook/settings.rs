//! The settings that reach the engine through [`Hooks`].
//!
//! `CloneSpec` only names an SSH hook. Running the name fails, whereas an empty field would allow
//! deleting a queue worker without draining it.

use super::{CloneHooks, Hooks};
use crate::model::release::SnapshotRetention;

/// The settings of a cluster that the released `ClusterSpec` and `Policy` have no field for.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ClusterSettings {
    pub hooks: CloneHooks,
    /// `record`: whether dropscale logs in to keep programs and final logs.
    pub records: bool,
    pub snapshots: SnapshotRetention,
}

impl dyn Hooks + '_ {
    /// Returns the hooks that a cluster has configured.
    pub(crate) fn of_cluster(&self, name: &str) -> CloneHooks {
        self.cluster_settings(name).hooks
    }
}
