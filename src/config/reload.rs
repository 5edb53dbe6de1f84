//! What a changed configuration means for a cluster that is being scaled.
//!
//! Most settings wait until the cluster's operations have ended, and then restart its task. Those
//! in [`reload_clone_spec`] and [`reload_policy`] also reach running work, and need no restart.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ClusterConfig;
use crate::model::cluster::{CloneSpec, ClusterSpec, HookCommand};
use crate::model::policy::Policy;

/// The clusters as they were last reloaded, shared between all clones of this value. Running work
/// asks it at each use of a setting that applies at once.
#[derive(Debug, Clone, Default)]
pub struct ReloadedSettings(Arc<Mutex<BTreeMap<String, ClusterConfig>>>);

impl ReloadedSettings {
    /// Applies a changed configuration. A cluster that was removed from it keeps its settings,
    /// because it may still be scaled for a while.
    pub fn update(&self, clusters: &[ClusterConfig]) {
        let by_name = clusters.iter().map(|cluster| (cluster.spec.name.clone(), cluster.clone()));
        self.lock().extend(by_name);
    }

    /// Returns `spec.clone` with the hooks that apply now.
    pub(crate) fn clone_spec(&self, spec: &ClusterSpec) -> CloneSpec {
        match self.lock().get(&spec.name) {
            Some(new) => reload_clone_spec(&spec.clone, &new.spec.clone),
            None => spec.clone.clone(),
        }
    }

    /// Returns a cluster's policy with the settings that apply now.
    pub fn policy(&self, spec: &ClusterSpec, policy: &Policy) -> Policy {
        match self.lock().get(&spec.name) {
            Some(new) => reload_policy(policy, &new.policy),
            None => policy.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ClusterConfig>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ClusterConfig {
    /// Returns true if `new` changes more than [`ReloadedSettings`] can give to a running task.
    pub(crate) fn needs_restart_for(&self, new: &Self) -> bool {
        let old_clone = &self.spec.clone;
        let new_clone = &new.spec.clone;
        let clone = reload_clone_spec(old_clone, new_clone);
        let spec = ClusterSpec { clone, ..ClusterSpec::clone(&self.spec) };

        // A task keeps whether it has a hook, and the name by which its messages call the check.
        let programs = |clone: &CloneSpec| {
            [&clone.check, &clone.drain].map(|hook| hook.as_ref().map(HookCommand::program))
        };
        spec != *new.spec
            || reload_policy(&self.policy, &new.policy) != *new.policy
            || programs(old_clone) != programs(new_clone)
    }
}

fn reload_clone_spec(old: &CloneSpec, new: &CloneSpec) -> CloneSpec {
    CloneSpec {
        prepare: new.prepare.clone(),
        check: reload_hook(old.check.as_ref(), new.check.as_ref()).cloned(),
        drain: reload_hook(old.drain.as_ref(), new.drain.as_ref()).cloned(),
        ..old.clone()
    }
}

/// A change to or from a command over SSH applies at once. A hook that was removed stays, because
/// running work relies on it.
fn reload_hook<'a>(
    old: Option<&'a HookCommand>,
    new: Option<&'a HookCommand>,
) -> Option<&'a HookCommand> {
    let is_over_ssh = old.into_iter().chain(new).any(HookCommand::is_remote);
    if is_over_ssh && new.is_some() { new } else { old }
}

fn reload_policy(old: &Policy, new: &Policy) -> Policy {
    Policy {
        records: new.records,
        scales_on_errors: new.scales_on_errors,
        snapshots: new.snapshots.clone(),
        ..old.clone()
    }
}
