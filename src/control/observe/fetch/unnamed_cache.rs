//! Checks the cached requests of a version before 0.8.0. That cache does not name its cluster, and
//! may be from another team with the same names.

use std::time::Duration;

use super::job::Fetched;
use super::schedule::before;
use crate::control::observe::metrics::convert;
use crate::io::cloud::{Cloud, Window};
use crate::model::cluster::{LoadBalancerSeries, Metric, Observation, Sample, Series};

const COMPARED_TIME: Duration = Duration::from_secs(3600);

/// The cache rounds its values, and the API may have corrected the newest one since.
const TOLERATED_SHARE: f64 = 0.02;

/// Returns true if the API has the same requests for the last hour of the cache.
pub(super) async fn is_confirmed(
    cached: &Series,
    cloud: &dyn Cloud,
    observation: &Observation,
) -> bool {
    let Some(balancer) = &observation.load_balancer else { return false };
    let Some(newest) = cached.last() else { return false };

    let window = Window { start: before(newest.at, COMPARED_TIME), end: newest.at };
    let series = LoadBalancerSeries::RequestsPerSecond;
    // The refresh asks for this series again, and reports a failure that lasts.
    let Ok(response) = cloud.load_balancer_series(&balancer.id, series, window).await else {
        return false;
    };
    let fresh = convert::load_balancer(Metric::Requests, &Fetched::of_balancer(response));
    agrees(cached.after(window.start), &Series::new(fresh))
}

/// An hour without requests never agrees, because it looks the same on every site.
fn agrees(cached: &[Sample], fresh: &Series) -> bool {
    let mut total = 0.0;
    let mut unconfirmed = 0.0;
    for sample in cached {
        total += sample.value;
        unconfirmed += match fresh.at(sample.at) {
            Some(value) => (sample.value - value).abs(),
            None => sample.value,
        };
    }
    unconfirmed < total * TOLERATED_SHARE
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;

    fn series(values: &[f64]) -> Series {
        let times = (0..).map(|step| Timestamp::from_second(step * 120).unwrap());
        Series::new(values.iter().zip(times).map(|(&value, at)| Sample { at, value }))
    }

    #[test]
    fn only_the_same_requests_at_the_same_times_agree() {
        let cached = series(&[10.0, 20.0, 0.0]);
        assert!(agrees(cached.samples(), &series(&[10.004, 19.996])));
        for other in [&[20.0, 10.0, 0.0][..], &[11.0, 22.0, 0.0], &[10.0], &[]] {
            assert!(!agrees(cached.samples(), &series(other)), "{other:?}");
        }

        let idle = series(&[0.0; 3]);
        assert!(!agrees(idle.samples(), &idle));
    }
}
