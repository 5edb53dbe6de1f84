//! Keeps metrics for the next command: two weeks of requests for the forecast, which take 27
//! requests to the API, and the displayed metrics of the current step.

use std::fs;
use std::io::{BufReader, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::control::observe::{CachedMetrics, CachedSeries};
use crate::model::cluster::{ClusterSpec, DropletId, Metric, Sample, Series, elapsed};
use crate::util::hang::{FILE_LIMIT, block_unless_hanging};

/// The file is written again after this time. Until then, the newest samples are read from the API,
/// which costs nothing extra.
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
    /// Missing if some periods were not read.
    complete_until: Option<Timestamp>,
    #[serde(default)]
    shown: Vec<StoredSeries>,
}

#[derive(Serialize, Deserialize)]
struct StoredSeries {
    droplet: DropletId,
    metric: String,
    fetched_at: Timestamp,
    samples: Vec<(i64, f64)>,
}

impl StoredSeries {
    fn new(cached: &CachedSeries) -> Self {
        Self {
            droplet: cached.droplet,
            metric: cached.metric.key().to_owned(),
            fetched_at: cached.fetched_at,
            samples: cached
                .series
                .samples()
                .iter()
                .map(|sample| (sample.at.as_second(), sample.value))
                .collect(),
        }
    }

    fn restore(self) -> Option<CachedSeries> {
        Some(CachedSeries {
            droplet: self.droplet,
            metric: Metric::ALL.into_iter().find(|metric| metric.key() == self.metric)?,
            fetched_at: self.fetched_at,
            series: to_series(self.samples),
        })
    }
}

fn to_series(samples: Vec<(i64, f64)>) -> Series {
    let sample = |(at, value)| Some(Sample { at: Timestamp::from_second(at).ok()?, value });
    Series::new(samples.into_iter().filter_map(sample))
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
        let to_plain = |c: char| if c.is_ascii_alphanumeric() || c == '-' { c } else { '_' };
        let name: String = spec.name.chars().map(to_plain).collect();
        Self {
            path: folder.join(format!("requests-{name}.json")),
            source: format!("{api_url} {} {}", spec.tag, spec.load_balancer),
        }
    }

    /// Returns the samples. An unreadable file is like none.
    pub fn load(&self) -> CachedMetrics {
        self.unless_hanging(Self::read).flatten().unwrap_or_default()
    }

    /// Writes the samples, unless the file is new enough. Without the file, the next command only
    /// sends more requests.
    pub fn save(&self, metrics: CachedMetrics) {
        self.unless_hanging(move |cache| cache.update(&metrics));
    }

    fn unless_hanging<T: Send + 'static>(
        &self,
        call: impl FnOnce(&Self) -> T + Send + 'static,
    ) -> Option<T> {
        let cache = self.clone();
        block_unless_hanging(self.path.display().to_string(), FILE_LIMIT, move || call(&cache)).ok()
    }

    fn read(&self) -> Option<CachedMetrics> {
        let file = fs::File::open(&self.path).ok()?;
        let cached: CachedRequests =
            serde_json::from_reader(BufReader::new(file.take(MAX_BYTES))).ok()?;
        if cached.source != self.source {
            return None;
        }
        Some(CachedMetrics {
            requests: Arc::new(to_series(cached.samples)),
            complete_until: cached.complete_until,
            shown: cached.shown.into_iter().filter_map(StoredSeries::restore).collect(),
        })
    }

    fn update(&self, metrics: &CachedMetrics) {
        if !is_worth_writing(metrics, &self.read().unwrap_or_default()) {
            return;
        }

        let round =
            |sample: &Sample| (sample.at.as_second(), (sample.value * 100.0).round() / 100.0);
        let cached = CachedRequests {
            source: self.source.clone(),
            samples: metrics.requests.samples().iter().map(round).collect(),
            complete_until: metrics.complete_until,
            shown: metrics.shown.iter().map(StoredSeries::new).collect(),
        };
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
        let mut file =
            fs::OpenOptions::new().write(true).create_new(true).mode(0o600).open(&temporary)?;
        let content = serde_json::to_vec(cached)?;
        let written = file.write_all(&content).and_then(|()| fs::rename(&temporary, &self.path));
        if written.is_err() {
            let _ = fs::remove_file(&temporary);
        }
        written
    }
}

fn is_worth_writing(fetched: &CachedMetrics, stored: &CachedMetrics) -> bool {
    match (fetched.complete_until, stored.complete_until) {
        (Some(fetched_until), Some(stored_until)) => {
            has_newer_shown_metrics(fetched, stored)
                || elapsed(stored_until, fetched_until) >= MAX_AGE
        }
        // Complete requests replace those with gaps, and never the other way round.
        (Some(_), None) => true,
        (None, Some(_)) => false,
        (None, None) => {
            let Some(newest) = fetched.requests.last() else { return false };
            stored.requests.last().is_none_or(|last| elapsed(last.at, newest.at) >= MAX_AGE)
        }
    }
}

fn has_newer_shown_metrics(fetched: &CachedMetrics, stored: &CachedMetrics) -> bool {
    let last_fetch =
        |metrics: &CachedMetrics| metrics.shown.iter().map(|series| series.fetched_at).max();
    let Some(fetched_at) = last_fetch(fetched) else { return false };
    last_fetch(stored).is_none_or(|stored_at| fetched_at > stored_at)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::control::scaling::tests::spec;

    #[test]
    fn the_cache_of_a_released_version_is_read() {
        let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/released/7f3c787");
        let requests = RequestCache::new(&folder, "https://api", &spec()).load().requests;
        assert_eq!(
            requests.samples().iter().map(|sample| sample.value).collect::<Vec<_>>(),
            [80.0, 81.25]
        );
    }

    #[test]
    fn requests_are_kept_for_the_same_cluster_and_written_rarely() {
        let folder = tempfile::tempdir().unwrap();
        let cache = RequestCache::new(&folder.path().join("new"), "https://api", &spec());
        let series = |minutes: i64| {
            let sample =
                |minute| Sample { at: Timestamp::from_second(minute * 60).unwrap(), value: 1.25 };
            CachedMetrics {
                requests: Arc::new(Series::new((0..minutes).map(sample))),
                ..CachedMetrics::default()
            }
        };
        assert!(cache.load().requests.is_empty());
        cache.save(series(100));
        cache.save(series(120));
        assert_eq!(cache.load(), series(100));
        cache.save(series(140));
        assert_eq!(cache.load(), series(140));
        assert!(
            RequestCache::new(&folder.path().join("new"), "https://other", &spec())
                .load()
                .requests
                .is_empty()
        );
        fs::write(&cache.path, "{\"source\":").unwrap();
        assert!(cache.load().requests.is_empty());
        assert_eq!(fs::read_dir(folder.path().join("new")).unwrap().count(), 1);
    }
}
