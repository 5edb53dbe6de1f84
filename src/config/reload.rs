//! What a changed configuration means for a cluster that is being scaled.
//!
//! Most settings wait until the cluster's operations have ended, and then restart its task. Those
//! in [`reload_clone_spec`] and [`reload_policy`] also reach running work, and need no restart.
//! Those in [`reload_limits`] apply to all decisions and new operations until the restart.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use super::ClusterConfig;
use super::problem::Origin;
use crate::model::cluster::{CloneSpec, ClusterSpec, HookCommand};
use crate::model::policy::Policy;

/// The names of the settings that [`reload_limits`], [`reload_policy`] and [`reload_clone_spec`]
/// always apply, and of one that only counts at the start.
const NEVER_WAITING: [&str; 11] = [
    "min",
    "max",
    "schedule",
    "time_zone",
    "max_monthly_cost",
    "record",
    "scale_on_errors",
    "release.keep_snapshots",
    "clone.prepare",
    "clone.prepare_timeout",
    "auto",
];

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
            Some(new) => {
                let new = &new.config.policy;
                reload_limits(&reload_policy(policy, new), new)
            }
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

    /// Returns the names of the settings that `new` changes, and that only apply once the running
    /// work has ended.
    pub(crate) fn waiting_settings(&self, new: &Self) -> BTreeSet<String> {
        // A default only changes because of another setting, which is named instead.
        let all = self.settings.iter().chain(&new.settings);
        let written = all.filter(|setting| setting.origin != Origin::Default);
        let mut keys: BTreeSet<&str> = written.map(|setting| setting.key.as_str()).collect();
        keys.retain(|key| self.value_of(key) != new.value_of(key) && !NEVER_WAITING.contains(key));

        // The text of these settings does not tell whether they wait.
        let applied = ClusterSpec {
            clone: reload_clone_spec(&self.spec.clone, &new.spec.clone),
            ..ClusterSpec::clone(&self.spec)
        };
        let wanted = &new.spec;
        for (key, waits) in [
            ("clone.check", applied.clone.check != wanted.clone.check),
            ("clone.drain", applied.clone.drain != wanted.clone.drain),
            ("clone.user_data_file", applied.clone.user_data != wanted.clone.user_data),
            ("tag", applied.tag != wanted.tag),
            ("clone_prefix", applied.clone_prefix != wanted.clone_prefix),
            ("base_droplet", applied.base_droplet != wanted.base_droplet),
            ("load_balancer", applied.load_balancer != wanted.load_balancer),
        ] {
            if waits {
                keys.insert(key);
            } else {
                keys.remove(key);
            }
        }
        keys.into_iter().map(str::to_owned).collect()
    }

    fn value_of(&self, key: &str) -> Option<&str> {
        let setting = self.settings.iter().find(|setting| setting.key == key)?;
        Some(&setting.value)
    }
}

/// Says which changed settings wait for the end of some work, such as "the running operation".
pub(crate) fn describe_waiting_settings(settings: &BTreeSet<String>, work: &str) -> String {
    let names: Vec<String> = settings.iter().map(|key| format!("`{key}`")).collect();
    let verb = if names.len() == 1 { "waits" } else { "wait" };
    format!(
        "The configuration has changed. {} {verb} until {work} has ended, and all other settings \
         apply now",
        names.join(", ")
    )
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

fn reload_limits(old: &Policy, new: &Policy) -> Policy {
    Policy {
        min: new.min,
        max: new.max,
        schedule: new.schedule.clone(),
        max_monthly_cost: new.max_monthly_cost,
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
    fn exactly_the_settings_that_do_not_apply_at_once_are_said_to_wait() {
        let with = |line: &str| {
            let text = format!(
                "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = 'snap'\n\
                 clone_prefix = 'web'\nload_balancer = 'lb'\n{line}"
            );
            parse_str(&text, "config.toml").unwrap().cluster().clone()
        };
        let old = with("");
        for (line, waiting) in [
            ("min = 2\nmax = 9\nmax_monthly_cost = 90", ""),
            ("time_zone = 'Asia/Tokyo'\nschedule = [{ at = 'Mon-Fri 08:00', min = 2 }]", ""),
            ("record = true\nscale_on_errors = false\nrelease.keep_snapshots = 7", ""),
            ("clone.prepare = 'true'\nclone.prepare_timeout = '7m'", ""),
            ("clone.check = { ssh = 'true' }", ""),
            ("clone.check = 'true'", "clone.check"),
            ("max = 9\ntarget.cpu = 41", "target.cpu"),
            ("max_step = 2\nclone.size = 'c-2'", "clone.size max_step"),
        ] {
            let new = with(line);
            assert_eq!(Vec::from_iter(old.waiting_settings(&new)).join(" "), waiting, "{line}");

            let reloaded = ReloadedSettings::default();
            reloaded.update(std::slice::from_ref(&new));
            let is_applied = reloaded.policy(&old.spec, &old.policy) == *new.policy
                && reloaded.clone_spec(&old.spec) == new.spec.clone;
            assert_eq!(is_applied, waiting.is_empty(), "{line}");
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
