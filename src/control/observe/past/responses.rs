//! Reads the responses that the summary of the logs is compared with.

use std::time::Duration;

use futures::future::try_join;
use jiff::Timestamp;

use crate::control::observe::metrics::counts::Counts;
use crate::control::observe::metrics::form::Defect;
use crate::io::cloud::{Cloud, CloudError, Window};
use crate::model::cluster::{LoadBalancerSeries, Observation, Responses};

/// The longest window to request. For a longer one, the API can return coarser steps.
const MAX_WINDOW: Duration = Duration::from_secs(3600);

/// Returns the load balancer's responses in each `step` since a time, or none if it counts none.
pub(crate) async fn read_recent_responses(
    cloud: &dyn Cloud,
    observation: &Observation,
    since: Timestamp,
    step: Duration,
) -> Result<Vec<Responses>, CloudError> {
    let Some(balancer) = observation.load_balancer.as_ref().filter(|it| it.forwards_http) else {
        return Ok(Vec::new());
    };
    let window = Window { start: since.max(observation.at - MAX_WINDOW), end: observation.at };
    let read = |series| cloud.load_balancer_series(&balancer.id, series, window);
    let (responses, requests) =
        try_join(read(LoadBalancerSeries::Responses), read(LoadBalancerSeries::RequestsPerSecond))
            .await?;

    // Only the requests show whether the responses have the unit that we assume.
    let mut counts = Counts::default();
    counts.add_requests(&requests, step);
    counts.add_responses(&responses, &[], step);
    if counts.defect() == Some(Defect::NoRates) {
        return Ok(Vec::new());
    }
    Ok(Responses::read(&responses, &[], step))
}
