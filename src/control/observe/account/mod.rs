//! Lists a whole account. Only the list of droplets is required. If other resources cannot be read,
//! the droplets are just grouped less accurately.
//!
//! `watched` reads the metrics of its groups, and `allowance` limits the requests of both.

pub(super) mod allowance;
pub(super) mod watched;

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use futures::future;
use tokio::time::timeout;

use crate::io::cloud::{Cloud, CloudError, CloudErrorKind, DropletListing};
use crate::model::cluster::{Observation, Pool, PoolStatus, Resources};

/// The timeout for the optional lists, so that they cannot delay the list of droplets for long.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// The lists of GPU droplets, load balancers and pools take at least one request each.
const OTHER_LISTS: usize = 3;

const BALANCERS_PER_REQUEST: usize = 50;
const POOL_EVENTS_PER_REQUEST: usize = 200;

/// A part of the account that could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    /// The name of the part, in the plural, such as "GPU droplets".
    pub(crate) part: &'static str,
    /// The error of the request, or `None` after a timeout.
    pub error: Option<CloudError>,
}

impl Gap {
    pub(crate) const METRICS: &str = "Metrics";

    const GPU_DROPLETS: &str = "GPU droplets";
    const SOME_DROPLETS: &str = "Some droplets";

    pub(crate) fn hides_droplets(&self) -> bool {
        [Self::GPU_DROPLETS, Self::SOME_DROPLETS].contains(&self.part)
    }

    pub(crate) fn is_forbidden(&self) -> bool {
        self.error
            .as_ref()
            .is_some_and(|error| matches!(error.kind, CloudErrorKind::MissingScope { .. }))
    }
}

impl fmt::Display for Gap {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.error {
            Some(CloudError { kind: CloudErrorKind::MissingScope { scope }, .. }) => {
                write!(f, "{} are hidden: the token lacks the scope {scope}", self.part)
            }
            Some(error) => write!(f, "{} cannot be read: {error}", self.part),
            None => write!(f, "{} cannot be read: no response in time", self.part),
        }
    }
}

/// Lists the account. A part that fails stays as it is in `previous`.
pub async fn read_account(
    cloud: &dyn Cloud,
    previous: &Resources,
) -> Result<(Resources, Vec<Gap>), CloudError> {
    let (listing, balancers, pools) = future::join3(
        cloud.readable_droplets(),
        optional("Load balancers", cloud.load_balancers()),
        optional("Autoscale Pools", cloud.pools()),
    )
    .await;
    let DropletListing { droplets: listed, gpu_error, hidden_tags, invalid } = listing?;

    let mut droplets = Vec::new();
    let mut gaps = Vec::new();
    if let Some(error) = gpu_error {
        let known = previous.droplets.values();
        droplets.extend(known.filter(|droplet| droplet.size.slug.starts_with("gpu")).cloned());
        gaps.push(Gap { part: Gap::GPU_DROPLETS, error: Some(error) });
    }
    droplets.extend(listed);

    if let Some(error) = invalid {
        gaps.push(Gap { part: Gap::SOME_DROPLETS, error: Some(error) });
    }
    if let Some(error) = hidden_tags {
        gaps.push(Gap { part: "Tags", error: Some(error) });
    }
    if let Err(gap) = &balancers {
        gaps.push(gap.clone());
    }
    if let Err(gap) = &pools {
        gaps.push(gap.clone());
    }

    let mut pools = pools.unwrap_or_else(|_| previous.pools.clone());
    if let Err(gap) = optional("Histories of pools", read_failures(cloud, &mut pools)).await {
        gaps.push(gap);
    }

    let resources = Resources {
        at: cloud.clock().now(),
        droplets: droplets.into_iter().map(|droplet| (droplet.id, droplet)).collect(),
        balancers: balancers.unwrap_or_else(|_| previous.balancers.clone()),
        pools,
    };
    Ok((resources, gaps))
}

/// Adds the history of each pool that reports an error, because only that has the reason.
async fn read_failures(cloud: &dyn Cloud, pools: &mut [Pool]) -> Result<(), CloudError> {
    let failed = pools.iter_mut().filter(|pool| pool.status == PoolStatus::Error);
    let by_id: BTreeMap<_, _> = failed.map(|pool| (&pool.id, &mut pool.history)).collect();
    for (id, history) in by_id {
        *history = Some(cloud.pool_history(id).await?);
    }
    Ok(())
}

async fn optional<T>(
    part: &'static str,
    list: impl Future<Output = Result<T, CloudError>>,
) -> Result<T, Gap> {
    let response = timeout(OPTIONAL_TIMEOUT, list).await.map_err(|_| Gap { part, error: None })?;
    response.map_err(|error| Gap { part, error: Some(error) })
}

/// Returns how many requests it takes to list these resources.
pub fn listing_requests(resources: &Resources) -> u32 {
    let pages = resources.droplets.len().div_ceil(Observation::DROPLETS_PER_REQUEST).max(1);
    let more_balancer_pages = resources.balancers.len() / BALANCERS_PER_REQUEST;
    let mut requests = pages + OTHER_LISTS + more_balancer_pages + resources.pools.len();
    for pool in resources.pools.iter().filter(|pool| pool.status == PoolStatus::Error) {
        let events = pool.history.as_ref().map_or(0, Vec::len);
        requests += events.div_ceil(POOL_EVENTS_PER_REQUEST).max(1);
    }
    u32::try_from(requests).unwrap_or(u32::MAX)
}
