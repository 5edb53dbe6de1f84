//! Lists a whole account. Only the droplets are required: without the rest, they are grouped less
//! well.

use std::fmt;
use std::time::Duration;

use futures::future;
use tokio::time::timeout;

use crate::io::cloud::{CloudError, CloudErrorKind, DropletListing, DynCloud};
use crate::model::cluster::{Observation, Resources};

/// The droplets do not wait longer for the other lists.
const OPTIONAL_TIMEOUT: Duration = Duration::from_secs(10);

/// A part of the account that could not be read.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Gap {
    /// Its name, in the plural.
    pub part: &'static str,
    /// `None` after a timeout.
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
    cloud: &dyn DynCloud,
    previous: &Resources,
) -> Result<(Resources, Vec<Gap>), CloudError> {
    let balancers = optional("Load balancers", cloud.load_balancers());
    let (listing, balancers, pools) = future::join3(
        cloud.readable_droplets(),
        balancers,
        optional("Autoscale Pools", cloud.pools()),
    )
    .await;
    let DropletListing { droplets, gpu_error, hidden_tags, invalid } = listing?;
    let known_gpus = previous
        .droplets
        .values()
        .filter(|it| gpu_error.is_some() && it.size.slug.starts_with("gpu"));
    let droplets =
        known_gpus.cloned().chain(droplets).map(|droplet| (droplet.id, droplet)).collect();
    let gaps =
        [(Gap::GPU_DROPLETS, gpu_error), (Gap::SOME_DROPLETS, invalid), ("Tags", hidden_tags)]
            .into_iter()
            .filter_map(|(part, error)| Some(Gap { part, error: Some(error?) }))
            .chain([balancers.as_ref().err(), pools.as_ref().err()].into_iter().flatten().cloned())
            .collect();
    let resources = Resources {
        at: cloud.clock().now(),
        droplets,
        balancers: balancers.unwrap_or_else(|_| previous.balancers.clone()),
        pools: pools.unwrap_or_else(|_| previous.pools.clone()),
    };
    Ok((resources, gaps))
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
    u32::try_from(pages + resources.balancers.len() / 50 + resources.pools.len() + 3)
        .unwrap_or(u32::MAX)
}
