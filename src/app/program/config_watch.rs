//! Notices a changed configuration file, and keeps the settings that must not change by themselves.

use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tokio::time::Instant;

use crate::config::{self, Config, ConfigErrors, Environment, Flags};
use crate::model::cluster::ClusterSpec;
use crate::util::hang::{FILE_LIMIT, unless_hanging};

/// How long a changed file must stay the same before it is read, because editors and deployments
/// write in several steps.
const CALM: Duration = Duration::from_secs(5);

#[derive(Debug, PartialEq)]
struct FileVersion {
    modified: SystemTime,
    bytes: u64,
    inode: u64,
}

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
        let name = format!("the version of {}", path.display());
        let Some(version) = self.run(name, move || read_version(&path)).await else { return false };
        if version != self.version {
            self.version = version;
            self.changed_at = Some(Instant::now());
        }

        let is_ready = self.changed_at.is_some_and(|at| at.elapsed() >= CALM);
        if is_ready {
            self.changed_at = None;
        }
        is_ready
    }

    /// Reads the configuration and the files that it names. If one hangs, returns `None` and treats
    /// the configuration as changed, so that it is tried again.
    pub async fn load(
        &mut self,
        flags: &Flags,
        environment: &Environment,
    ) -> Option<Result<Config, ConfigErrors>> {
        let flags = flags.clone();
        let environment = environment.clone();
        // The name has the version, so that a read that hangs does not block that of the next one.
        let name = format!("the configuration {:?}", self.version);
        let loaded = self.run(name, move || config::load(&flags, &environment)).await;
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

        // Counting the file as changed leads to another attempt.
        self.changed_at = Some(Instant::now());
        if !self.is_hanging {
            self.is_hanging = true;
            tracing::warn!("Keeping the old configuration, because it cannot be read: {error}");
        }
        None
    }
}

fn read_version(path: &Path) -> Option<FileVersion> {
    let metadata = std::fs::metadata(path).ok()?;
    Some(FileVersion {
        modified: metadata.modified().ok()?,
        bytes: metadata.len(),
        inode: metadata.ino(),
    })
}

/// Restores the settings that decide which account and which droplets are managed: a mistake in
/// them should not take effect by itself. Returns the names of those that differ.
pub fn keep_identity(loaded: &mut Config, current: &Config) -> Vec<String> {
    let mut kept = Vec::new();
    if loaded.api_url != current.api_url {
        kept.push("api_url".to_owned());
        loaded.api_url = current.api_url.clone();
    }

    for cluster in &mut loaded.clusters {
        let same = current.clusters.iter().find(|other| other.spec.name == cluster.spec.name);
        if let Some(same) = same {
            kept.extend(keep_cluster_identity(Arc::make_mut(&mut cluster.spec), &same.spec));
        }
    }
    kept
}

fn keep_cluster_identity(loaded: &mut ClusterSpec, current: &ClusterSpec) -> Vec<String> {
    let settings = [
        ("tag", &mut loaded.tag, &current.tag),
        ("clone_prefix", &mut loaded.clone_prefix, &current.clone_prefix),
        ("base_droplet", &mut loaded.base_droplet, &current.base_droplet),
        ("load_balancer", &mut loaded.load_balancer, &current.load_balancer),
    ];

    let mut kept = Vec::new();
    for (name, loaded_value, current_value) in settings {
        if loaded_value != current_value {
            kept.push(format!("clusters.{}.{name}", loaded.name));
            loaded_value.clone_from(current_value);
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
