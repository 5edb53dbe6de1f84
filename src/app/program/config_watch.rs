//! Notices a changed configuration file, and keeps the settings that must not change by themselves.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::config::{Config, ConfigErrors, Environment, Flags, ProgramConfig};
use crate::util::hang::{FILE_LIMIT, unless_hanging};

/// A changed file is read after this time without further changes, because editors and deployments
/// write in several steps.
const CALM: Duration = Duration::from_secs(5);

/// The version of a file: when it was modified, its size and its number.
type FileVersion = (SystemTime, u64, u64);

/// Watches the configuration file, and reads it again. A file that hangs delays neither for more
/// than a few seconds.
pub struct ConfigWatch {
    path: Option<PathBuf>,
    version: Option<FileVersion>,
    changed_at: Option<Instant>,
    is_hanging: bool,
}

impl ConfigWatch {
    /// Watches the file of this configuration. Create it right after reading the configuration.
    pub fn new(config: &Config) -> Self {
        let version = config.file.as_deref().and_then(read_version);
        Self { path: config.file.clone(), version, changed_at: None, is_hanging: false }
    }

    /// Returns true once after each change. Call it every second.
    pub async fn is_changed(&mut self) -> bool {
        let Some(path) = self.path.clone() else { return false };
        let Some(version) = self
            .run(format!("the version of {}", path.display()), move || read_version(&path))
            .await
        else {
            return false;
        };
        if version != self.version {
            (self.version, self.changed_at) = (version, Some(Instant::now()));
        }
        self.changed_at.take_if(|at| at.elapsed() >= CALM).is_some()
    }

    /// Reads the configuration with the files that it names. If one hangs, it counts as changed
    /// again.
    pub async fn load(
        &mut self,
        flags: &Flags,
        environment: &Environment,
    ) -> Option<Result<ProgramConfig, ConfigErrors>> {
        let (flags, environment) = (flags.clone(), environment.clone());
        // Another version may be readable.
        let name = format!("the configuration {:?}", self.version);
        let loaded = self.run(name, move || ProgramConfig::load(&flags, &environment)).await;
        self.is_hanging = loaded.is_none();
        loaded
    }

    async fn run<T: Send + 'static>(
        &mut self,
        name: String,
        call: impl FnOnce() -> T + Send + 'static,
    ) -> Option<T> {
        let error = match unless_hanging(name, FILE_LIMIT, call).await {
            Ok(result) => return Some(result),
            Err(error) => error,
        };
        self.changed_at = Some(Instant::now());
        if !std::mem::replace(&mut self.is_hanging, true) {
            tracing::warn!("Keeping the old configuration, because it cannot be read: {error}");
        }
        None
    }
}

fn read_version(path: &Path) -> Option<FileVersion> {
    let about = std::fs::metadata(path).ok()?;
    Some((about.modified().ok()?, about.len(), about.ino()))
}

/// Restores the settings that decide which account and which droplets are managed: a mistake in
/// them should not take effect by itself. Returns the names of those that differ.
pub fn keep_identity(new: &mut Config, current: &Config) -> Vec<String> {
    let mut kept = Vec::new();
    if new.api_url != current.api_url {
        kept.push("api_url".to_owned());
        new.api_url = current.api_url.clone();
    }
    for cluster in &mut new.clusters {
        let same = current.clusters.iter().find(|other| other.spec.name == cluster.spec.name);
        let (Some(old), spec) =
            (same.map(|cluster| &cluster.spec), Arc::make_mut(&mut cluster.spec))
        else {
            continue;
        };
        for (name, value, old) in [
            ("tag", &mut spec.tag, &old.tag),
            ("clone_prefix", &mut spec.clone_prefix, &old.clone_prefix),
            ("base_droplet", &mut spec.base_droplet, &old.base_droplet),
            ("load_balancer", &mut spec.load_balancer, &old.load_balancer),
        ] {
            if value != old {
                kept.push(format!("clusters.{}.{name}", spec.name));
                value.clone_from(old);
            }
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;
    use crate::config::parse_str;

    const CONFIG: &str = "[clusters.web]\ntag = 'web'\nbase_droplet = 'base'\nsnapshot = \
                          'snap'\nclone_prefix = 'web'\nload_balancer = 'lb'\n";

    #[tokio::test(start_paused = true)]
    async fn a_change_is_reported_when_the_file_has_been_left_alone() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("config.toml");
        std::fs::write(&path, "a").unwrap();
        let mut watch = ConfigWatch::new(&parse_str(CONFIG, path.to_str().unwrap()).unwrap());
        advance(CALM * 2).await;
        assert!(!watch.is_changed().await);
        std::fs::write(&path, "ab").unwrap();
        assert!(!watch.is_changed().await);
        advance(CALM / 2).await;
        std::fs::write(&path, "abc").unwrap();
        assert!(!watch.is_changed().await);
        advance(CALM / 2).await;
        assert!(!watch.is_changed().await, "it changed again");
        advance(CALM).await;
        assert_eq!((watch.is_changed().await, watch.is_changed().await), (true, false));
    }

    #[test]
    fn settings_that_identify_a_cluster_wait() {
        let current = parse_str(CONFIG, "config.toml").unwrap();
        let changed = CONFIG.replace("'web'\nbase", "'other'\nmax = 9\nbase");
        let mut new = parse_str(&changed, "config.toml").unwrap();
        assert_eq!(keep_identity(&mut new, &current), ["clusters.web.tag"]);
        assert_eq!((new.cluster().spec.tag.as_str(), new.cluster().policy.max), ("web", 9));
        assert_eq!(keep_identity(&mut new, &current), [""; 0]);
    }
}
