//! Converts the API's series to metrics. Missing samples stay missing: a sum or a rate only has a
//! sample if all its parts do.

use std::collections::BTreeMap;

use jiff::Timestamp;

use super::form;
use crate::control::observe::fetch::job::Fetched;
use crate::model::cluster::{DropletSeries, LabelledSeries, Metric, Sample, Series, Size};

/// Calculates a metric of a droplet.
pub fn droplet(metric: Metric, fetched: &Fetched, size: &Size) -> Vec<Sample> {
    match metric {
        Metric::Load => {
            let per_cpu = 1.0 / f64::from(size.vcpus.max(1));
            scaled(fetched.droplet(DropletSeries::Load1), per_cpu)
        }
        Metric::Cpu => cpu_percent(fetched.droplet(DropletSeries::Cpu)),
        Metric::FreeMemory => {
            let megabytes_per_byte = 1e-6;
            scaled(fetched.droplet(DropletSeries::MemoryAvailable), megabytes_per_byte)
        }
        Metric::Memory => memory_percent(fetched.droplet(DropletSeries::MemoryAvailable), size),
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
    for sample in fetched.balancer().iter().flat_map(|series| &series.samples) {
        let entry = merged.entry(sample.at);
        if metric == Metric::ResponseTime {
            let time_ms = sample.value * 1000.0;
            entry.and_modify(|longest| *longest = longest.max(time_ms)).or_insert(time_ms);
        } else {
            entry.and_modify(|sum| *sum += sample.value).or_insert(sample.value);
        }
    }
    merged.into_iter().map(|(at, value)| Sample { at, value }).collect()
}

fn memory_percent(available: &[LabelledSeries], size: &Size) -> Vec<Sample> {
    let total = size.memory_mb() * 1e6;
    if total <= 0.0 {
        return Vec::new();
    }
    first_samples(available)
        .iter()
        .map(|free| Sample { at: free.at, value: used_percent(free.value, total) })
        .collect()
}

fn used_percent(unused: f64, total: f64) -> f64 {
    (100.0 * (1.0 - unused / total)).clamp(0.0, 100.0)
}

/// Returns the usage of the fullest file system. Images such as those of snaps are always full, and
/// do not count.
fn disk_percent(free: &[LabelledSeries], sizes: &[LabelledSeries]) -> Vec<Sample> {
    let mut fullest: BTreeMap<Timestamp, f64> = BTreeMap::new();
    for size in sizes.iter().filter(|size| !is_image(size)) {
        let totals = Series::new(size.samples.iter().copied().filter(|sample| sample.value > 0.0));
        let mountpoint = size.labels.get("mountpoint");
        let free_space = free.iter().filter(|series| series.labels.get("mountpoint") == mountpoint);

        for sample in free_space.flat_map(|series| &series.samples) {
            let Some(total) = totals.at(sample.at) else { continue };
            let known = fullest.entry(sample.at).or_default();
            *known = known.max(100.0 * (1.0 - sample.value / total));
        }
    }
    fullest.into_iter().map(|(at, value)| Sample { at, value }).collect()
}

fn is_image(file_system: &LabelledSeries) -> bool {
    let kind = file_system.labels.get("fstype").map(String::as_str);
    matches!(kind, Some("squashfs" | "iso9660" | "erofs"))
}

fn scaled(series: &[LabelledSeries], factor: f64) -> Vec<Sample> {
    first_samples(series)
        .iter()
        .map(|sample| Sample { at: sample.at, value: sample.value * factor })
        .collect()
}

fn first_samples(series: &[LabelledSeries]) -> &[Sample] {
    series.first().map_or_default(|first| first.samples.as_slice())
}

/// The sums of the CPU counters at one time.
#[derive(Default)]
struct CpuSeconds {
    all: f64,
    idle: f64,
    stolen: f64,
    modes: usize,
}

/// Calculates the CPU usage in percent between two samples from the cumulative seconds of each
/// mode. After a reboot the counters start again, and there is no value.
fn cpu_percent(series: &[LabelledSeries]) -> Vec<Sample> {
    if form::idle_time(series).is_none() {
        return Vec::new();
    }

    let totals = cpu_seconds(series);

    let mut usage = Vec::new();
    for (previous, (&at, current)) in totals.values().zip(totals.iter().skip(1)) {
        let all = current.all - previous.all;
        let idle = current.idle - previous.idle;
        if all > 0.0 && idle >= 0.0 {
            usage.push(Sample { at, value: used_percent(idle, all) });
        }
    }
    usage
}

/// Returns the CPU time that a droplet's host has taken, in percent. Of the last two steps the lower
/// one counts, because short peaks are normal.
pub fn stolen_percent(modes: &[LabelledSeries]) -> Option<f64> {
    let totals: Vec<CpuSeconds> = cpu_seconds(modes).into_values().collect();
    let steps = totals.windows(2).rev().take(2).filter(|pair| pair[1].all > pair[0].all);
    let percents =
        steps.map(|pair| 100.0 * (pair[1].stolen - pair[0].stolen) / (pair[1].all - pair[0].all));
    percents.reduce(f64::min)
}

/// Adds up the counters of the modes, for each time at which all of them have a sample.
fn cpu_seconds(modes: &[LabelledSeries]) -> BTreeMap<Timestamp, CpuSeconds> {
    let mut totals: BTreeMap<Timestamp, CpuSeconds> = BTreeMap::new();
    for mode in modes {
        let is_idle =
            matches!(mode.labels.get("mode").map(String::as_str), Some("idle" | "iowait"));
        let is_stolen = mode.labels.get("mode").is_some_and(|name| name == "steal");
        for sample in &mode.samples {
            let total = totals.entry(sample.at).or_default();
            total.modes += 1;
            total.all += sample.value;
            if is_idle {
                total.idle += sample.value;
            }
            if is_stolen {
                total.stolen += sample.value;
            }
        }
    }

    // With a missing mode the counters would seem to go backwards.
    totals.retain(|_, total| total.modes == modes.len());
    totals
}

/// Adds public and private traffic. A droplet without a private interface has no private series.
fn sum(public: &[LabelledSeries], private: &[LabelledSeries]) -> Vec<Sample> {
    let public = first_samples(public);
    let private = first_samples(private);
    if private.is_empty() {
        return public.to_vec();
    }

    let private_series = Series::new(private.iter().copied());
    public
        .iter()
        .filter_map(|sample| {
            let private_value = private_series.at(sample.at)?;
            Some(Sample { at: sample.at, value: sample.value + private_value })
        })
        .collect()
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
