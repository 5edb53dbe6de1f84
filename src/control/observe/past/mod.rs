//! Reads the traffic of past days for a backtest. The load balancer's series describe the whole
//! cluster, so the number of API requests does not depend on the cluster's size.

pub(super) mod imbalance;
pub(super) mod responses;

use std::collections::BTreeMap;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use jiff::Timestamp;

use super::fetch::job::{Job, Span, fetch};
use super::fetch::schedule::FINE_STEPS;
use super::health::HealthChecks;
use super::metrics::convert;
use super::{Imbalance, PARALLEL_REQUESTS};
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{
    ClusterSpec, Droplet, LoadBalancerId, LoadBalancerSeries, Metric, Observation, Sample, Series,
    Source,
};
use crate::model::policy::{CpuLine, CpuPoint};

/// The most requests for one series. For three weeks, the API then returns every sample.
const MAX_WINDOWS: u32 = 38;

/// The number of droplets whose CPU usage is read.
const MEASURED_DROPLETS: usize = 5;

#[derive(Debug, Clone, PartialEq, Default)]
pub struct PastTraffic {
    /// Requests per second at the load balancer.
    pub requests: Series,
    /// The number of healthy droplets behind the load balancer.
    pub healthy: Series,
    /// What a droplet can handle, if that can be measured.
    pub capacity: Option<Capacity>,
}

/// The traffic, and how evenly the droplets have carried it.
#[derive(Debug, Clone, Default)]
pub(crate) struct PastLoad {
    pub traffic: PastTraffic,
    pub imbalance: Imbalance,
}

/// The traffic that one droplet can handle, estimated from its requests and CPU usage.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Capacity {
    /// The requests per second that keep one droplet fully busy.
    pub requests: f64,
    /// The CPU usage in percent at which this was measured. Below 100 it is extrapolated.
    pub measured_at: f64,
}

/// Reads the traffic of this much time before an observation.
pub(crate) async fn read_traffic(
    cloud: &dyn Cloud,
    observation: &Observation,
    spec: &ClusterSpec,
    range: Duration,
) -> Result<PastLoad, CloudError> {
    let Ok(balancer) = observation.require_load_balancer(spec) else {
        return Ok(PastLoad::default());
    };
    if !balancer.forwards_http {
        return Ok(PastLoad::default());
    }
    let windows = windows(observation.at, range, spec.timing.metrics_step);
    let Some(&newest) = windows.last() else { return Ok(PastLoad::default()) };
    let whole = Window { start: windows[0].start, end: newest.end };

    let requests = read_requests(cloud, &balancer.id, &windows).await?;
    // The number of droplets rarely changes, so a few old samples are enough. The newest ones are
    // needed to compare requests and CPU usage.
    let healthy = read_healthy_counts(cloud, &balancer.id, observation, &[whole, newest]).await?;
    let by_droplet = read_cpu(cloud, observation, newest).await?;

    // The capacity is that of a usual droplet.
    let imbalance = Imbalance::find(&by_droplet);
    let mut cpu: BTreeMap<Timestamp, Vec<f64>> = BTreeMap::new();
    for (name, series) in &by_droplet {
        if imbalance.droplet.as_ref() != Some(name) {
            for sample in series.samples() {
                cpu.entry(sample.at).or_default().push(sample.value);
            }
        }
    }
    let capacity =
        estimate_capacity(&requests, &cpu, |at| count_serving(observation, &healthy, at));
    let counts = healthy.into_iter().map(|(at, count)| Sample { at, value: count as f64 });
    let traffic = PastTraffic { requests, healthy: Series::new(counts), capacity };
    Ok(PastLoad { traffic, imbalance })
}

async fn read_requests(
    cloud: &dyn Cloud,
    balancer: &LoadBalancerId,
    windows: &[Window],
) -> Result<Series, CloudError> {
    let jobs: Vec<Job> = windows.iter().map(|window| requests_job(balancer, *window)).collect();
    let fetches = stream::iter(jobs).map(|job| async move { fetch(cloud, &job).await });
    let responses: Vec<_> = fetches.buffered(PARALLEL_REQUESTS).try_collect().await?;

    let samples =
        responses.iter().flat_map(|response| convert::load_balancer(Metric::Requests, response));
    Ok(Series::new(samples))
}

async fn read_healthy_counts(
    cloud: &dyn Cloud,
    balancer: &LoadBalancerId,
    observation: &Observation,
    windows: &[Window],
) -> Result<BTreeMap<Timestamp, usize>, CloudError> {
    let droplets: Vec<&Droplet> =
        observation.members.iter().map(|member| &member.droplet).collect();

    let mut checks = HealthChecks::default();
    for &window in windows {
        let job =
            Job::Health { id: balancer.clone(), window, serving: Vec::new(), span: Span::Past };
        let fetched = fetch(cloud, &job).await?;
        checks.add(fetched.balancer(), &droplets);
    }
    Ok(checks.count_healthy())
}

/// Splits a range into equal windows. They are short enough that the API returns every sample,
/// unless that takes too many requests.
fn windows(now: Timestamp, range: Duration, step: Duration) -> Vec<Window> {
    let step_s = i64::try_from(step.as_secs()).unwrap_or(i64::MAX).max(1);
    let longest_window_s = step_s * i64::from(FINE_STEPS);
    let range_s = i64::try_from(range.as_secs()).unwrap_or(i64::MAX);
    let count = div_ceil(range_s, longest_window_s).clamp(1, MAX_WINDOWS.into());

    // The API may count its steps from the start of the window, so all times are whole steps.
    let length_s = div_ceil(range_s / count, step_s) * step_s;
    let end_s = now.as_second().div_euclid(step_s) * step_s;

    let mut windows = Vec::new();
    for age in (1..=count).rev() {
        let start_s = end_s - age * length_s;
        if let Ok(start) = Timestamp::from_second(start_s)
            && let Ok(end) = Timestamp::from_second(start_s + length_s)
        {
            windows.push(Window { start, end });
        }
    }
    windows
}

fn div_ceil(dividend: i64, divisor: i64) -> i64 {
    (dividend + divisor - 1) / divisor
}

fn requests_job(id: &LoadBalancerId, window: Window) -> Job {
    let series = LoadBalancerSeries::RequestsPerSecond;
    Job::LoadBalancer { id: id.clone(), metric: Metric::Requests, series, window, span: Span::Past }
}

/// Returns the CPU usage of a few serving droplets, by their names.
async fn read_cpu(
    cloud: &dyn Cloud,
    observation: &Observation,
    window: Window,
) -> Result<BTreeMap<String, Series>, CloudError> {
    let Source::Droplet(series) = Metric::Cpu.source() else { return Ok(BTreeMap::new()) };
    let droplets: Vec<Droplet> = observation
        .serving()
        .take(MEASURED_DROPLETS)
        .map(|member| member.droplet.clone())
        .collect();

    let fetches = stream::iter(droplets).map(|droplet| async move {
        let job = Job::Droplet {
            id: droplet.id,
            metrics: vec![Metric::Cpu],
            series,
            window,
            span: Span::Past,
        };
        let fetched = fetch(cloud, &job).await?;
        let usage = Series::new(convert::droplet(Metric::Cpu, &fetched, &droplet.size));
        Ok((droplet.name, usage))
    });
    fetches.buffered(MEASURED_DROPLETS).try_collect().await
}

/// Returns the number of droplets that served at a time. Without health checks, that number is only
/// known for times after the last scaling.
fn count_serving(
    observation: &Observation,
    healthy: &BTreeMap<Timestamp, usize>,
    at: Timestamp,
) -> Option<usize> {
    if let Some(count) = healthy.get(&at) {
        return Some(*count);
    }
    let is_unchanged = observation.last_scaled_at().is_none_or(|scaled_at| scaled_at < at);
    is_unchanged.then(|| observation.serving().count())
}

/// Estimates the rate of requests at which the CPU usage of a droplet would reach 100%.
fn estimate_capacity(
    requests: &Series,
    cpu: &BTreeMap<Timestamp, Vec<f64>>,
    serving: impl Fn(Timestamp) -> Option<usize>,
) -> Option<Capacity> {
    let mut loads = Vec::new();
    for (&at, usages) in cpu {
        if let Some(droplets) = serving(at)
            && droplets > 0
            && let Some(rate) = requests.at(at)
        {
            let mean_cpu = usages.iter().sum::<f64>() / usages.len() as f64;
            loads.push(CpuPoint { load: rate / droplets as f64, percent: mean_cpu });
        }
    }

    let line = CpuLine::fit(loads)?;
    Some(Capacity { requests: line.load_at(100.0), measured_at: line.busy.percent })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_week_is_read_in_13_windows_without_gaps() {
        let days = |days: u64| Duration::from_secs(days * 86_400);
        let now = Timestamp::from_second(1_800_000_007).unwrap();
        let all = windows(now, days(7), Duration::from_secs(120));
        assert_eq!(all.len(), 13);
        assert!(all.windows(2).all(|pair| pair[0].end == pair[1].start));
        assert!(all.iter().all(|window| window.start.as_second() % 120 == 0));
        assert!(all[0].start <= now - days(7));
        assert_eq!(
            windows(now, days(7), Duration::from_secs(3)).len(),
            38,
            "a fast simulation is read more coarsely"
        );
    }

    #[test]
    fn capacity_is_measured_at_the_busiest_times() {
        let at = |minute: i64| Timestamp::from_second(minute * 60).unwrap();
        // An idle droplet uses 2% CPU, and 100 more requests per second another 98%.
        let rates = [10.0, 20.0, 30.0, 160.0];
        let requests = Series::new((0..).zip(rates).map(|(i, value)| Sample { at: at(i), value }));
        let cpu =
            (0..).zip(rates).map(|(i, rate)| (at(i), vec![2.0 + 0.98 * rate / 2.0; 2])).collect();
        let measured = estimate_capacity(&requests, &cpu, |_| Some(2)).unwrap();
        assert!((measured.requests - 100.0).abs() < 0.1, "{measured:?}");
        assert_eq!(estimate_capacity(&requests, &cpu, |_| None), None);
    }
}
