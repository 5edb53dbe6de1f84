//! Keeps the requests of the last two weeks for the next command. The forecast needs them, and reading them takes 27 requests to the API.

use std::fs;
use std::io::{BufReader, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::model::cluster::{ClusterSpec, Sample, Series, elapsed};
use crate::util::hang::{FILE_LIMIT, block_unless_hanging};

/// The file is written again after this time. Until then, the newest samples are read from the API, which costs nothing extra.
const MAX_AGE: Duration = Duration::from_secs(30 * 60);

/// A longer file is damaged.
const MAX_BYTES: u64 = 32 << 20;

/// The content of the file.
#[derive(Serialize, Deserialize)]
struct CachedRequests {
    /// What the requests belong to.
    source: String,
    /// The times of the samples, in seconds since 1970, and the requests per second.
    samples: Vec<(i64, f64)>,
}

/// The file of one cluster.
#[derive(Clone)]
pub struct RequestCache {
    path: PathBuf,
    source: String,
}

impl RequestCache {
    /// The cache of a cluster in the state folder.
    pub fn new(folder: &std::path::Path, api_url: &str, spec: &ClusterSpec) -> Self {
        let is_plain = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
        let name: String = spec.name.chars().map(is_plain).collect();
        Self {
            path: folder.join(format!("requests-{name}.json")),
            source: format!("{api_url} {} {}", spec.tag, spec.load_balancer),
        }
    }

    /// Returns the samples. An unreadable file is like none.
    pub fn load(&self) -> Series {
        self.unless_hanging(Self::read).unwrap_or_default()
    }

    /// Writes the samples, unless the file is new enough. Without the file, the next command only sends more requests.
    pub fn save(&self, requests: &Series) {
        let requests = requests.clone();
        self.unless_hanging(move |cache| cache.update(&requests));
    }

    fn unless_hanging<T: Send + 'static>(&self, call: impl FnOnce(&Self) -> T + Send + 'static) -> Option<T> {
        let cache = self.clone();
        block_unless_hanging(self.path.display().to_string(), FILE_LIMIT, move || call(&cache)).ok()
    }

    fn read(&self) -> Series {
        let file = fs::File::open(&self.path).ok().map(|file| BufReader::new(file.take(MAX_BYTES)));
        let cached = file.and_then(|file| serde_json::from_reader::<_, CachedRequests>(file).ok());
        let samples = cached.filter(|cached| cached.source == self.source).map(|cached| cached.samples);
        let sample = |(at, value)| Some(Sample { at: Timestamp::from_second(at).ok()?, value });
        Series::new(samples.into_iter().flatten().filter_map(sample))
    }

    fn update(&self, requests: &Series) {
        let Some(newest) = requests.last() else { return };
        if self.read().last().is_some_and(|known| elapsed(known.at, newest.at) < MAX_AGE) {
            return;
        }
        let samples = requests.samples().iter();
        let samples = samples.map(|sample| (sample.at.as_second(), (sample.value * 100.0).round() / 100.0)).collect();
        let cached = CachedRequests { source: self.source.clone(), samples };
        if let Err(error) = self.write(&cached) {
            tracing::debug!("Cannot write {}: {error}", self.path.display());
        }
    }

    /// Replaces the file at once, so that another process never reads a part of it.
    fn write(&self, cached: &CachedRequests) -> std::io::Result<()> {
        if let Some(folder) = self.path.parent() {
            fs::DirBuilder::new().recursive(true).mode(0o700).create(folder)?;
        }
        let temporary = self.path.with_extension(format!("{}.tmp", std::process::id()));
        let mut file = fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        let written = file.write_all(&serde_json::to_vec(cached)?).and_then(|()| fs::rename(&temporary, &self.path));
        if written.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::tests::spec;

    #[test]
    fn the_cache_of_a_released_version_is_read() {
        let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/released/7f3c787");
        let requests = RequestCache::new(&folder, "https://api", &spec()).load();
        assert_eq!(requests.samples().iter().map(|sample| sample.value).collect::<Vec<_>>(), [80.0, 81.25]);
    }

    #[test]
    fn requests_are_kept_for_the_same_cluster_and_written_rarely() {
        let folder = tempfile::tempdir().unwrap();
        let cache = RequestCache::new(&folder.path().join("new"), "https://api", &spec());
        let series = |minutes: i64| {
            let sample = |minute| Sample { at: Timestamp::from_second(minute * 60).unwrap(), value: 1.25 };
            Series::new((0..minutes).map(sample))
        };
        assert!(cache.load().is_empty());
        cache.save(&series(100));
        cache.save(&series(120));
        assert_eq!(cache.load(), series(100));
        cache.save(&series(140));
        assert_eq!(cache.load(), series(140));
        assert!(RequestCache::new(&folder.path().join("new"), "https://other", &spec()).load().is_empty());
        fs::write(&cache.path, "{\"source\":").unwrap();
        assert!(cache.load().is_empty());
        assert_eq!(fs::read_dir(folder.path().join("new")).unwrap().count(), 1);
    }
}
