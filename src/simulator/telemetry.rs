//! Recorded metrics, as the monitoring endpoints return them: samples at multiples of a step, which
//! is longer for long ranges, and no samples where nothing was measured. Old samples are thinned
//! out.

use std::collections::{BTreeMap, HashMap, VecDeque};

use super::balancer::Traffic;
use super::machine::{CPU_MODES, Snapshot};
use crate::model::cluster::{DropletSeries, LoadBalancerSeries};

/// A response has at most about this many samples.
const MAX_SAMPLES: i64 = 400;
/// The share of a size's memory that its droplets report. The kernel reserves the rest.
const REPORTED_MEMORY: f64 = 0.97;
/// One of this many old samples is kept.
const THINNING: i64 = 10;

/// Labels, and samples with their time in seconds since 1970.
pub type LabelledSamples = (BTreeMap<String, String>, Vec<(i64, f64)>);

/// A label besides that of the load balancer.
type Label = Option<(&'static str, String)>;

/// The metrics of a droplet at one moment, and whether its agent reported them.
pub type DropletSample = (Snapshot, bool);
/// The traffic of a load balancer at one moment, and the health of its members.
pub type BalancerSample = (Traffic, Vec<(u64, bool)>);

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

/// Which samples are kept.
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
    /// Later samples have not arrived yet.
    pub arrived_until: i64,
}

impl Telemetry {
    /// Returns an empty record.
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

        let recorded =
            self.droplets.get(&id).into_iter().flat_map(|track| self.select(track, range));
        let samples: Vec<&(i64, DropletSample)> = past.iter().chain(recorded).collect();
        let disk = [("device", "/dev/vda1"), ("fstype", "ext4"), ("mountpoint", "/")];
        let traffic = |interface, direction| [("interface", interface), ("direction", direction)];
        let values = |labels: &[(&str, &str)], value: &dyn Fn(&Snapshot) -> f64| {
            let needs_agent = !labels.iter().any(|(name, _)| *name == "interface");
            let known = samples.iter().filter(|(_, (_, reports))| *reports || !needs_agent);
            let labels =
                labels.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
            let labels = labels.chain([("host_id".to_owned(), id.to_string())]).collect();
            (labels, known.map(|(at, (snapshot, _))| (*at, value(snapshot))).collect())
        };
        let mut all = match series {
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
        };
        all.retain(|(_, samples): &LabelledSamples| !samples.is_empty());
        all
    }

    /// Returns a metric of a load balancer. `past` are the samples before the recorded ones.
    pub fn balancer(
        &self,
        id: &str,
        series: LoadBalancerSeries,
        range: Range,
        past: &[(i64, BalancerSample)],
    ) -> Vec<LabelledSamples> {
        let recorded =
            self.balancers.get(id).into_iter().flat_map(|track| self.select(track, range));
        let samples = past.iter().chain(recorded);
        // Health has a series for each droplet, and responses have one for each class of status
        // codes.
        let mut all: BTreeMap<Label, Vec<(i64, f64)>> = BTreeMap::new();
        for (at, (traffic, health)) in samples {
            match series {
                LoadBalancerSeries::HealthChecks => {
                    for (droplet, healthy) in health {
                        let server = Some(("server", format!("node-{droplet}")));
                        all.entry(server)
                            .or_default()
                            .push((*at, if *healthy { 100.0 } else { 0.0 }));
                    }
                }
                // Without requests there is neither a rate nor a response time.
                LoadBalancerSeries::RequestsPerSecond if traffic.requests_per_second > 0.0 => {
                    all.entry(None).or_default().push((*at, traffic.requests_per_second));
                }
                LoadBalancerSeries::ResponseTimeP95 if traffic.responses_per_second > 0.0 => {
                    all.entry(None).or_default().push((*at, traffic.p95_s));
                }
                LoadBalancerSeries::Responses if traffic.requests_per_second > 0.0 => {
                    let failed = traffic.requests_per_second
                        - traffic.responses_per_second
                        - traffic.client_errors_per_second;
                    let refused = Some(("4xx", traffic.client_errors_per_second))
                        .filter(|(_, rate)| *rate > 0.0);
                    for (code, rate) in
                        [("2xx", traffic.responses_per_second), ("5xx", failed.max(0.0))]
                            .into_iter()
                            .chain(refused)
                    {
                        all.entry(Some(("code", code.to_owned()))).or_default().push((*at, rate));
                    }
                }
                LoadBalancerSeries::RequestsPerSecond
                | LoadBalancerSeries::ResponseTimeP95
                | LoadBalancerSeries::Responses => {}
            }
        }
        let labels = |label: Label| {
            let label = label.map(|(name, value)| (name.to_owned(), value));
            [("lb_id".to_owned(), id.to_owned())].into_iter().chain(label).collect()
        };
        all.into_iter().map(|(label, samples)| (labels(label), samples)).collect()
    }

    /// Returns the step of the response to a range of any length.
    pub fn step(&self, start: i64, end: i64) -> i64 {
        let seconds = end.saturating_sub(start).max(1);
        let step = self.step_s;
        step.saturating_mul((seconds - 1) / MAX_SAMPLES.saturating_mul(step) + 1)
    }

    /// Selects the samples of a range at the step of the response.
    fn select<'a, T>(
        &self,
        track: &'a Track<T>,
        range: Range,
    ) -> impl Iterator<Item = &'a (i64, T)> {
        let step = self.step(range.start, range.end);
        // A droplet that is off gets no new samples that would push out the old ones.
        let start = range.start.max(range.arrived_until.saturating_sub(self.retention.thinned_s));
        let end = range.end.min(range.arrived_until);
        // Thinned out samples are rarely at a multiple of the step, so the first one after it is
        // used.
        let mut last = None;
        let old = between(&track.old, start, end).filter(move |(at, _)| {
            let slot = at.div_euclid(step);
            last.replace(slot) != Some(slot)
        });
        // DigitalOcean returns every sample of the last hours. With shorter steps, at least the
        // newest one is never missing: otherwise a long range would contradict a short one.
        let arrived = track.recent.partition_point(|(at, _)| *at <= range.arrived_until);
        let newest = arrived.checked_sub(1).map(|index| track.recent[index].0);
        let is_returned =
            move |(at, _): &&(i64, T)| at.rem_euclid(step) == 0 || Some(*at) == newest;
        old.chain(between(&track.recent, start, end).filter(is_returned))
    }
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
            telemetry.record_droplet(at, 1, (Snapshot::default(), reports));
            telemetry.record_balancer(at, "lb", (Traffic::default(), vec![(1, true)]));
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
            telemetry.record_droplet(at, 1, (Snapshot::default(), reports));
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
            telemetry.record_droplet(at, 1, (Snapshot::default(), true));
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
            telemetry.record_balancer(at, "lb", (traffic, Vec::new()));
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
