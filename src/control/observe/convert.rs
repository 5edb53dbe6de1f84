//! Converts the API's series to metrics. Missing samples stay missing: a sum or a rate only has a
//! sample if all its parts do.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::job::Fetched;
use crate::model::cluster::{DropletSeries, LabelledSeries, Metric, Sample, Series, Size};

/// Calculates a metric of a droplet.
pub fn droplet(metric: Metric, fetched: &Fetched, size: &Size) -> Vec<Sample> {
    match metric {
        Metric::Load => {
            scaled(fetched.droplet(DropletSeries::Load1), 1.0 / f64::from(size.vcpus.max(1)))
        }
        Metric::Cpu => cpu_percent(fetched.droplet(DropletSeries::Cpu)),
        Metric::FreeMemory => scaled(fetched.droplet(DropletSeries::MemoryAvailable), 1e-6),
        Metric::Memory => {
            let total = size.memory_mb() * 1e6;
            let free = scaled(fetched.droplet(DropletSeries::MemoryAvailable), 1.0);
            let used = |s: Sample| Sample {
                value: (100.0 * (1.0 - s.value / total)).clamp(0.0, 100.0),
                ..s
            };
            if total > 0.0 { free.into_iter().map(used).collect() } else { Vec::new() }
        }
        Metric::OutboundBandwidth => sum(
            fetched.droplet(DropletSeries::PublicOutbound),
            fetched.droplet(DropletSeries::PrivateOutbound),
        ),
        Metric::Disk => disk_percent(
            fetched.droplet(DropletSeries::FilesystemFree),
            fetched.droplet(DropletSeries::FilesystemSize),
        ),
        Metric::Requests | Metric::ResponseTime | Metric::Errors | Metric::Own(_) => Vec::new(),
    }
}

/// Calculates a metric of the load balancer, which may report several series with different labels.
/// Rates are added up. Of response times, which the API reports in seconds, the longest counts.
pub fn load_balancer(metric: Metric, fetched: &Fetched) -> Vec<Sample> {
    let mut merged: BTreeMap<Timestamp, f64> = BTreeMap::new();
    for sample in fetched.balancer().iter().flat_map(|s| &s.samples) {
        let value =
            if metric == Metric::ResponseTime { sample.value * 1000.0 } else { sample.value };
        let join = |known: &mut f64| {
            if metric == Metric::ResponseTime { *known = known.max(value) } else { *known += value }
        };
        merged.entry(sample.at).and_modify(join).or_insert(value);
    }
    merged.into_iter().map(|(at, value)| Sample { at, value }).collect()
}

/// Returns the usage of the fullest file system. Images such as those of snaps are always full, and
/// do not count.
fn disk_percent(free: &[LabelledSeries], sizes: &[LabelledSeries]) -> Vec<Sample> {
    let is_image = |kind: &String| ["squashfs", "iso9660", "erofs"].contains(&kind.as_str());
    let mut fullest: BTreeMap<Timestamp, f64> = BTreeMap::new();
    for size in sizes.iter().filter(|size| !size.labels.get("fstype").is_some_and(is_image)) {
        let total = Series::new(size.samples.iter().copied().filter(|sample| sample.value > 0.0));
        let free = free
            .iter()
            .filter(|free| free.labels.get("mountpoint") == size.labels.get("mountpoint"));
        for sample in free.flat_map(|free| &free.samples) {
            let Some(total) = total.at(sample.at) else { continue };
            let known = fullest.entry(sample.at).or_default();
            *known = known.max(100.0 * (1.0 - sample.value / total));
        }
    }
    fullest.into_iter().map(|(at, value)| Sample { at, value }).collect()
}

fn scaled(series: &[LabelledSeries], factor: f64) -> Vec<Sample> {
    let samples = series.first().map(|s| s.samples.as_slice()).unwrap_or_default();
    samples.iter().map(|s| Sample { at: s.at, value: s.value * factor }).collect()
}

/// Calculates the CPU usage in percent between two samples from the cumulative seconds of each
/// mode. After a reboot the counters start again, and there is no value.
fn cpu_percent(series: &[LabelledSeries]) -> Vec<Sample> {
    let mut totals: BTreeMap<Timestamp, (f64, f64, usize)> = BTreeMap::new();
    for mode in series {
        let idle = matches!(mode.labels.get("mode").map(String::as_str), Some("idle" | "iowait"));
        for sample in &mode.samples {
            let (all, idle_seconds, modes) = totals.entry(sample.at).or_default();
            *all += sample.value;
            *idle_seconds += if idle { sample.value } else { 0.0 };
            *modes += 1;
        }
    }
    // With a missing mode the counters would seem to go backwards.
    let complete: Vec<_> =
        totals.into_iter().filter(|(_, (_, _, modes))| *modes == series.len()).collect();
    let rate = |pair: &[(Timestamp, (f64, f64, usize))]| {
        let [(_, before), (at, after)] = pair else { return None };
        let (all, idle_seconds) = (after.0 - before.0, after.1 - before.1);
        (all > 0.0 && idle_seconds >= 0.0).then(|| Sample {
            at: *at,
            value: (100.0 * (1.0 - idle_seconds / all)).clamp(0.0, 100.0),
        })
    };
    complete.windows(2).filter_map(rate).collect()
}

/// Adds public and private traffic. A droplet without a private interface has no private series.
fn sum(public: &[LabelledSeries], private: &[LabelledSeries]) -> Vec<Sample> {
    let Some(private) = private.first().filter(|s| !s.samples.is_empty()) else {
        return scaled(public, 1.0);
    };
    let private = Series::new(private.samples.iter().copied());
    let both = |s: &Sample| Some(Sample { at: s.at, value: s.value + private.at(s.at)? });
    public.first().map(|s| s.samples.iter().filter_map(both).collect()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn labelled(label: (&str, &str), samples: &[(i64, f64)]) -> LabelledSeries {
        LabelledSeries {
            labels: BTreeMap::from([(label.0.to_owned(), label.1.to_owned())]),
            samples: samples
                .iter()
                .map(|(at, value)| Sample {
                    at: Timestamp::from_second(*at).unwrap(),
                    value: *value,
                })
                .collect(),
        }
    }

    fn values(samples: &[Sample]) -> Vec<(i64, i64)> {
        #[expect(clippy::cast_possible_truncation, reason = "small test values")]
        samples.iter().map(|s| (s.at.as_second(), (s.value * 100.0).round() as i64)).collect()
    }

    #[test]
    fn cpu_usage_has_no_value_across_a_reboot() {
        let series = [
            labelled(("mode", "idle"), &[(0, 100.0), (120, 190.0), (240, 10.0), (360, 70.0)]),
            labelled(("mode", "user"), &[(0, 10.0), (120, 40.0), (240, 1.0), (360, 61.0)]),
        ];
        assert_eq!(values(&cpu_percent(&series)), [(120, 2500), (360, 5000)]);
    }

    #[test]
    fn cpu_usage_skips_samples_with_a_missing_mode() {
        let series = [
            labelled(("mode", "idle"), &[(0, 0.0), (120, 60.0), (240, 120.0)]),
            labelled(("mode", "user"), &[(0, 0.0), (240, 120.0)]),
        ];
        assert_eq!(values(&cpu_percent(&series)), [(240, 5000)]);
    }

    #[test]
    fn bandwidth_without_a_private_interface_is_the_public_bandwidth() {
        let public = [labelled(("interface", "public"), &[(0, 1.0), (120, 2.0)])];
        let private = [labelled(("interface", "private"), &[(120, 0.5)])];
        assert_eq!(values(&sum(&public, &[])), [(0, 100), (120, 200)]);
        assert_eq!(values(&sum(&public, &private)), [(120, 250)], "a missing part is not zero");
    }
}
