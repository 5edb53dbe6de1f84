//! Recorded metrics, as the monitoring endpoints return them: samples at multiples of a step, which
//! is longer for long ranges, and no samples where nothing was measured. Old samples are thinned
//! out.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::access::Access;
use super::balancer::Traffic;
use super::machine::{CPU_MODES, Snapshot};
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};

/// A response has at most about this many samples.
const MAX_SAMPLES: i64 = 400;
/// The share of a size's memory that its droplets report. The kernel reserves the rest.
const REPORTED_MEMORY: f64 = 0.97;
/// The factor by which old samples are thinned out.
pub const THINNING: i64 = 10;

/// Labels, and samples with their time in seconds since 1970.
pub type LabelledSamples = (BTreeMap<String, String>, Vec<(i64, f64)>);

/// A label besides that of the load balancer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Label {
    None,
    Droplet(u64),
    /// The first digit of the status.
    StatusClass(u8),
}

impl Label {
    fn name_and_value(self) -> Option<(String, String)> {
        match self {
            Self::None => None,
            Self::Droplet(id) => Some(("server".to_owned(), format!("node-{id}"))),
            Self::StatusClass(digit) => Some(("code".to_owned(), format!("{digit}xx"))),
        }
    }
}

/// The metrics of a droplet at one moment, and whether its agent reported them.
#[derive(Debug)]
pub struct DropletSample {
    pub metrics: Snapshot,
    pub agent_reports: bool,
}

/// The traffic of a load balancer at one moment, and the health of its members.
#[derive(Debug)]
pub struct BalancerSample {
    pub traffic: Traffic,
    /// Whether requests that fail get a response.
    pub answers_failures: bool,
    /// The ID of each droplet, with its health in percent.
    pub health: Vec<(u64, f64)>,
}

/// The samples of one resource in order of time.
#[derive(Debug)]
struct Track<T> {
    old: VecDeque<(i64, T)>,
    recent: VecDeque<(i64, T)>,
}

impl<T> Default for Track<T> {
    fn default() -> Self {
        Self { old: VecDeque::new(), recent: VecDeque::new() }
    }
}

impl<T> Track<T> {
    fn newest_time_until(&self, end: i64) -> Option<i64> {
        let count = self.recent.partition_point(|(at, _)| *at <= end);
        self.recent.range(..count).next_back().map(|(at, _)| *at)
    }

    fn add(&mut self, at: i64, sample: T, step_s: i64, retention: Retention) {
        // Responses rely on the order.
        if self.recent.back().is_none_or(|(last, _)| *last < at) {
            self.recent.push_back((at, sample));
        }

        let outdated = self.recent.partition_point(|(time, _)| *time < at - retention.all_s);
        let is_kept = |(time, _): &(i64, T)| time.rem_euclid(step_s * THINNING) == 0;
        self.old.extend(self.recent.drain(..outdated).filter(is_kept));

        let outdated = self.old.partition_point(|(time, _)| *time < at - retention.thinned_s);
        self.old.drain(..outdated);
    }
}

#[derive(Debug, Clone, Copy)]
struct Retention {
    /// How long all samples are kept.
    all_s: i64,
    /// How long thinned out samples are kept.
    thinned_s: i64,
}

/// All recorded metrics.
#[derive(Debug)]
pub struct Telemetry {
    step_s: i64,
    retention: Retention,
    droplets: HashMap<u64, Track<DropletSample>>,
    balancers: HashMap<String, Track<BalancerSample>>,
}

/// The time range of a request, in seconds since 1970.
#[derive(Debug, Clone, Copy)]
pub struct Range {
    pub start: i64,
    pub end: i64,
    /// The time up to which samples have arrived.
    pub arrived_until: i64,
}

impl Telemetry {
    pub fn new(step_s: i64, all_s: i64, thinned_s: i64) -> Self {
        let retention = Retention { all_s, thinned_s: thinned_s.max(all_s) };
        Self {
            step_s: step_s.max(1),
            retention,
            droplets: HashMap::new(),
            balancers: HashMap::new(),
        }
    }

    pub fn record_droplet(&mut self, at: i64, id: u64, sample: DropletSample) {
        self.droplets.entry(id).or_default().add(at, sample, self.step_s, self.retention);
    }

    pub fn record_balancer(&mut self, at: i64, id: &str, sample: BalancerSample) {
        self.balancers.entry(id.to_owned()).or_default().add(
            at,
            sample,
            self.step_s,
            self.retention,
        );
    }

    /// Deletes the samples of a droplet.
    pub fn forget(&mut self, droplet: u64) {
        self.droplets.remove(&droplet);
    }

    /// Returns a metric of a droplet. `past` are the samples before the recorded ones. Without a
    /// working agent only bandwidth is known, which the hypervisor measures.
    pub fn droplet(
        &self,
        id: u64,
        series: DropletSeries,
        range: Range,
        past: &[(i64, DropletSample)],
    ) -> Vec<LabelledSamples> {
        use DropletSeries as S;

        let mut samples: Vec<_> = past.iter().collect();
        if let Some(track) = self.droplets.get(&id) {
            samples.extend(self.select(track, range));
        }
        let is_bandwidth = matches!(
            series,
            S::PublicOutbound | S::PublicInbound | S::PrivateOutbound | S::PrivateInbound
        );
        if !is_bandwidth {
            samples.retain(|(_, sample)| sample.agent_reports);
        }
        if samples.is_empty() {
            return Vec::new();
        }

        let disk = [("device", "/dev/vda1"), ("fstype", "ext4"), ("mountpoint", "/")];
        let traffic = |interface, direction| [("interface", interface), ("direction", direction)];
        let values = |labels: &[(&str, &str)], value: &dyn Fn(&Snapshot) -> f64| {
            label_droplet_values(id, labels, &samples, value)
        };
        match series {
            S::Load1 => vec![values(&[], &|s| s.load)],
            S::Cpu => (0..CPU_MODES.len())
                .map(|mode| values(&[("mode", CPU_MODES[mode])], &|s| s.cpu_s[mode]))
                .collect(),
            S::MemoryFree => vec![values(&[], &|s| s.memory_free.round())],
            S::MemoryAvailable => vec![values(&[], &|s| s.memory_available.round())],
            S::MemoryCached => vec![values(&[], &|s| s.memory_cached.round())],
            S::MemoryTotal => vec![values(&[], &|s| (s.memory_total * REPORTED_MEMORY).round())],
            S::FilesystemFree => vec![values(&disk, &|s| s.disk_free)],
            S::FilesystemSize => vec![values(&disk, &|s| s.disk_size)],
            S::PublicOutbound => vec![values(&traffic("public", "outbound"), &|s| s.public_out)],
            S::PublicInbound => vec![values(&traffic("public", "inbound"), &|s| s.public_in)],
            S::PrivateOutbound => vec![values(&traffic("private", "outbound"), &|s| s.private_out)],
            S::PrivateInbound => vec![values(&traffic("private", "inbound"), &|s| s.private_in)],
        }
    }

    /// Returns what a droplet's web server did at the samples between two times.
    pub fn access(&self, id: u64, start: i64, end: i64) -> Vec<(i64, Access)> {
        let Some(track) = self.droplets.get(&id) else { return Vec::new() };
        let samples = between(&track.old, start, end).chain(between(&track.recent, start, end));
        samples.map(|(at, sample)| (*at, sample.metrics.access)).collect()
    }

    /// Returns a metric of a load balancer. `past` are the samples before the recorded ones.
    pub fn balancer(
        &self,
        id: &str,
        series: LoadBalancerSeries,
        range: Range,
        past: &[(i64, BalancerSample)],
    ) -> Vec<LabelledSamples> {
        let mut samples: Vec<_> = past.iter().collect();
        if let Some(track) = self.balancers.get(id) {
            samples.extend(self.select(track, range));
        }

        let mut values_by_label: BTreeMap<Label, Vec<(i64, f64)>> = BTreeMap::new();
        for (at, sample) in samples {
            for (label, value) in balancer_values(sample, series) {
                values_by_label.entry(label).or_default().push((*at, value));
            }
        }

        let mut all = Vec::new();
        for (label, values) in values_by_label {
            let mut labels = BTreeMap::from([("lb_id".to_owned(), id.to_owned())]);
            labels.extend(label.name_and_value());
            all.push((labels, values));
        }
        all
    }

    /// Returns the step of the response to a range of any length.
    pub fn step(&self, start: i64, end: i64) -> i64 {
        let seconds = end.saturating_sub(start).max(1);
        let step = self.step_s;
        step.saturating_mul((seconds - 1) / MAX_SAMPLES.saturating_mul(step) + 1)
    }

    /// Selects the samples of a range at the step of the response.
    fn select<'a, T>(&self, track: &'a Track<T>, range: Range) -> Vec<&'a (i64, T)> {
        let step = self.step(range.start, range.end);
        // A droplet that is off still has expired samples, because no new ones push them out.
        let retained_since = range.arrived_until.saturating_sub(self.retention.thinned_s);
        let start = range.start.max(retained_since);
        let end = range.end.min(range.arrived_until);

        // Old samples are thinned out and rarely fall on a step. Keep the first one in each step.
        let mut selected: Vec<_> = between(&track.old, start, end).collect();
        selected.dedup_by_key(|(at, _)| at.div_euclid(step));

        // Of the recent samples, keep those that fall on a step. Keep the newest one too, so that a
        // long range ends with the same value as a short one, as at DigitalOcean.
        let newest = track.newest_time_until(range.arrived_until);
        let recent = between(&track.recent, start, end);
        selected.extend(recent.filter(|(at, _)| at.rem_euclid(step) == 0 || Some(*at) == newest));
        selected
    }
}

/// Returns one series of a droplet, with `value` of each sample.
fn label_droplet_values(
    id: u64,
    extra_labels: &[(&str, &str)],
    samples: &[&(i64, DropletSample)],
    value: &dyn Fn(&Snapshot) -> f64,
) -> LabelledSamples {
    let mut labels = BTreeMap::from([("host_id".to_owned(), id.to_string())]);
    for &(name, text) in extra_labels {
        labels.insert(name.to_owned(), text.to_owned());
    }
    let values = samples.iter().map(|(at, sample)| (*at, value(&sample.metrics))).collect();
    (labels, values)
}

/// Returns the values of a metric in one sample, each with the label of its series.
fn balancer_values(sample: &BalancerSample, series: LoadBalancerSeries) -> Vec<(Label, f64)> {
    use LoadBalancerSeries as S;

    let traffic = &sample.traffic;
    let has_requests = traffic.requests_per_second > 0.0;
    let has_responses = traffic.responses_per_second > 0.0;
    match series {
        S::HealthChecks => health_by_droplet(&sample.health),
        S::RequestsPerSecond if has_requests => vec![(Label::None, traffic.requests_per_second)],
        S::ResponseTimeP95 if has_responses => vec![(Label::None, traffic.p95_s)],
        S::Responses if has_requests => responses_by_status(sample),
        // Without requests there is neither a rate nor a response time.
        S::RequestsPerSecond | S::ResponseTimeP95 | S::Responses => Vec::new(),
    }
}

fn health_by_droplet(health: &[(u64, f64)]) -> Vec<(Label, f64)> {
    health.iter().map(|&(id, percent)| (Label::Droplet(id), percent)).collect()
}

fn responses_by_status(sample: &BalancerSample) -> Vec<(Label, f64)> {
    let traffic = &sample.traffic;
    let successes = traffic.responses_per_second;
    let client_errors = traffic.client_errors_per_second;
    let failures = (traffic.requests_per_second - successes - client_errors).max(0.0);
    let server_errors = if sample.answers_failures { failures } else { 0.0 };

    let mut rates =
        vec![(Label::StatusClass(2), successes), (Label::StatusClass(5), server_errors)];
    if client_errors > 0.0 {
        rates.push((Label::StatusClass(4), client_errors));
    }
    rates
}

fn between<T>(
    samples: &VecDeque<(i64, T)>,
    start: i64,
    end: i64,
) -> impl Iterator<Item = &(i64, T)> {
    let first = samples.partition_point(|(at, _)| *at < start);
    samples.range(first..).take_while(move |(at, _)| *at <= end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn recorded(step: i64, until: i64, reports: bool) -> Telemetry {
        let mut telemetry = Telemetry::new(step, 1_000_000, 0);
        for at in (0..=until).step_by(usize::try_from(step).unwrap()) {
            telemetry.record_droplet(
                at,
                1,
                DropletSample { metrics: Snapshot::default(), agent_reports: reports },
            );
            telemetry.record_balancer(
                at,
                "lb",
                BalancerSample {
                    traffic: Traffic::default(),
                    answers_failures: true,
                    health: vec![(1, 100.0)],
                },
            );
        }
        telemetry
    }

    fn times(
        telemetry: &Telemetry,
        series: DropletSeries,
        (start, end, arrived_until): (i64, i64, i64),
    ) -> Vec<i64> {
        let all = telemetry.droplet(1, series, Range { start, end, arrived_until }, &[]);
        all.iter().flat_map(|(_, samples)| samples.iter().map(|(at, _)| *at)).collect()
    }

    #[test]
    fn samples_are_at_multiples_of_the_step_and_arrive_late() {
        let telemetry = recorded(120, 1200, true);
        assert_eq!(times(&telemetry, DropletSeries::Load1, (100, 500, 1200)), [120, 240, 360, 480]);
        assert_eq!(times(&telemetry, DropletSeries::Load1, (100, 500, 370)), [120, 240, 360]);
    }

    #[test]
    fn long_ranges_have_a_longer_step() {
        let telemetry = recorded(2, 86_400, true);
        let day = times(&telemetry, DropletSeries::Load1, (0, 86_400, 86_400));
        assert!(day.len() == 401 && day.windows(2).all(|pair| pair[1] - pair[0] == 216));
        assert!(times(&telemetry, DropletSeries::Load1, (i64::MIN, i64::MAX, 86_400)).len() <= 2);
        assert!(times(&telemetry, DropletSeries::Load1, (500, 100, 86_400)).is_empty());
    }

    #[test]
    fn a_long_range_includes_the_newest_sample() {
        let telemetry = recorded(3, 6003, true);
        let [.., before, last] = times(&telemetry, DropletSeries::Load1, (0, 6003, 6003))[..]
        else {
            unreachable!()
        };
        assert_eq!(
            (before, last),
            (5994, 6003),
            "an observer that reads a short range knows it, too"
        );
    }

    #[test]
    fn without_an_agent_only_bandwidth_is_known() {
        let mut telemetry = Telemetry::new(120, 1_000_000, 0);
        for (at, reports) in [(0, true), (120, false), (240, true), (480, true)] {
            telemetry.record_droplet(
                at,
                1,
                DropletSample { metrics: Snapshot::default(), agent_reports: reports },
            );
        }
        assert_eq!(times(&telemetry, DropletSeries::Load1, (0, 600, 600)), [0, 240, 480]);
        assert_eq!(
            times(&telemetry, DropletSeries::PublicOutbound, (0, 600, 600)),
            [0, 120, 240, 480]
        );
        assert!(
            times(&recorded(120, 1200, false), DropletSeries::Load1, (0, 600, 1200)).is_empty()
        );
    }

    #[test]
    fn old_samples_are_thinned_out_and_then_deleted() {
        let mut telemetry = Telemetry::new(2, 100, 500);
        for at in (0..=1000).step_by(2) {
            telemetry.record_droplet(
                at,
                1,
                DropletSample { metrics: Snapshot::default(), agent_reports: true },
            );
        }
        let all = times(&telemetry, DropletSeries::Load1, (500, 1000, 1000));
        assert_eq!((all[0], all[1], all.last()), (500, 520, Some(&1000)), "every tenth");
        assert_eq!(
            all.windows(2).filter(|pair| pair[1] - pair[0] == 2).count(),
            50,
            "then every one"
        );
        assert_eq!(times(&telemetry, DropletSeries::Load1, (0, 1000, 1000))[0], 500);
        telemetry.forget(1);
        assert!(times(&telemetry, DropletSeries::Load1, (500, 1000, 1000)).is_empty());
    }

    #[test]
    fn without_responses_there_is_no_response_time() {
        let mut telemetry = Telemetry::new(120, 1_000_000, 0);
        for (at, responses_per_second) in [(0, 8.0), (120, 0.0)] {
            let traffic = Traffic {
                requests_per_second: 10.0,
                responses_per_second,
                p95_s: 0.2,
                ..Traffic::default()
            };
            telemetry.record_balancer(
                at,
                "lb",
                BalancerSample { traffic, answers_failures: true, health: Vec::new() },
            );
        }
        let range = Range { start: 0, end: 600, arrived_until: 600 };
        assert_eq!(
            telemetry.balancer("lb", LoadBalancerSeries::ResponseTimeP95, range, &[])[0].1,
            [(0, 0.2)]
        );
    }

    #[test]
    fn cpu_time_has_a_series_per_mode_and_health_one_per_droplet() {
        let telemetry = recorded(120, 1200, true);
        let range = Range { start: 0, end: 120, arrived_until: 1200 };
        assert_eq!(telemetry.droplet(1, DropletSeries::Cpu, range, &[]).len(), 8);
        let health = telemetry.balancer("lb", LoadBalancerSeries::HealthChecks, range, &[]);
        assert_eq!(
            (health[0].0["server"].as_str(), &health[0].1[..]),
            ("node-1", &[(0, 100.0), (120, 100.0)][..])
        );
    }
}
