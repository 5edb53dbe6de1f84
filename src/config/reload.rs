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
pub struct ReloadedSettings(Arc<Mutex<BTreeMap<String, ReloadedCluster>>>);

#[derive(Debug)]
struct ReloadedCluster {
    config: ClusterConfig,
    /// The newest hooks that any reload has brought, even if a later one has removed them.
    last_check: Option<HookCommand>,
    last_drain: Option<HookCommand>,
}

impl ReloadedSettings {
    /// Applies a changed configuration. A cluster that was removed from it keeps its settings,
    /// because it may still be scaled for a while.
    pub fn update(&self, clusters: &[ClusterConfig]) {
        let mut known = self.lock();
        for config in clusters {
            let CloneSpec { check, drain, .. } = config.spec.clone.clone();
            let previous = known.get(&config.spec.name);
            let cluster = ReloadedCluster {
                config: config.clone(),
                last_check: check.or_else(|| previous?.last_check.clone()),
                last_drain: drain.or_else(|| previous?.last_drain.clone()),
            };
            known.insert(config.spec.name.clone(), cluster);
        }
    }

    /// Returns `spec.clone` with the hooks that apply now.
    pub(crate) fn clone_spec(&self, spec: &ClusterSpec) -> CloneSpec {
        let known = self.lock();
        let Some(cluster) = known.get(&spec.name) else { return spec.clone.clone() };

        // Running work keeps a hook that was removed. That must be the newest one, because the
        // command with which the work has started may no longer notice a running job.
        let mut new = cluster.config.spec.clone.clone();
        if spec.clone.check.is_some() {
            new.check.clone_from(&cluster.last_check);
        }
        if spec.clone.drain.is_some() {
            new.drain.clone_from(&cluster.last_drain);
        }
        reload_clone_spec(&spec.clone, &new)
    }

    /// Returns a cluster's policy with the settings that apply now.
    pub fn policy(&self, spec: &ClusterSpec, policy: &Policy) -> Policy {
        match self.lock().get(&spec.name) {
            Some(new) => reload_policy(policy, &new.config.policy),
            None => policy.clone(),
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, ReloadedCluster>> {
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

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::config::parse_str;

    /// Returns a cluster whose hooks run this version of a script over SSH, or one without hooks.
    fn cluster(version: Option<u8>) -> ClusterConfig {
        let mut text = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\n\
                        clone_prefix = 'web'\nload_balancer = false\n"
            .to_owned();
        if let Some(version) = version {
            for hook in ["check", "drain"] {
                text.extend([format!("clone.{hook} = {{ ssh = '{hook} {version}' }}\n")]);
            }
        }
        parse_str(&text, "config.toml").unwrap().cluster().clone()
    }

    proptest! {
        #[test]
        #[ignore = "slow: .ci/run runs it"]
        fn running_work_never_returns_to_an_earlier_hook(
            reloads in prop::collection::vec(prop::option::of(1..4_u8), 1..5),
        ) {
            let started_with = cluster(Some(0));
            let reloaded = ReloadedSettings::default();
            let mut newest = Some(0);
            for version in reloads {
                reloaded.update(&[cluster(version)]);
                newest = version.or(newest);
                prop_assert_eq!(&reloaded.clone_spec(&started_with.spec), &cluster(newest).spec.clone);
            }
        }
    }

    #[test]
    fn work_that_starts_after_the_removal_of_a_hook_has_none() {
        let reloaded = ReloadedSettings::default();
        reloaded.update(&[cluster(Some(1))]);
        reloaded.update(&[cluster(None)]);

        let clone = reloaded.clone_spec(&cluster(None).spec);
        assert_eq!((clone.check, clone.drain), (None, None));
    }
}
