//! Reads everything in the account that can refer to a snapshot. An incomplete list is an error,
//! because a missing droplet may use any snapshot.

use futures::future;

use crate::io::cloud::{Cloud, CloudError, DropletListing};
use crate::model::cluster::{ClusterSpec, Image, Observation};
use crate::model::policy::SnapshotRetention;
use crate::model::release::{SnapshotUses, UnneededSnapshot};

/// Why it is unknown which snapshots are in use.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(crate) enum SnapshotUsesError {
    #[error(transparent)]
    Cloud(#[from] CloudError),
    #[error("DigitalOcean does not say which image {0} runs")]
    UnknownImage(String),
}

pub(crate) async fn read_snapshot_uses(
    cloud: &dyn Cloud,
) -> Result<SnapshotUses, SnapshotUsesError> {
    let (snapshots, tags, listing, pool_images) = future::try_join4(
        cloud.snapshots(),
        cloud.tags(),
        cloud.readable_droplets(),
        cloud.pool_images(),
    )
    .await?;
    let DropletListing { droplets, gpu_error, hidden_tags: _, invalid } = listing;
    if let Some(error) = gpu_error.or(invalid) {
        return Err(error.into());
    }

    let droplets = droplets
        .into_iter()
        .map(|droplet| match droplet.image {
            Some(image) => Ok((droplet.id, image.id)),
            None => Err(SnapshotUsesError::UnknownImage(droplet.name)),
        })
        .collect::<Result<_, _>>()?;
    let tags = tags.into_iter().map(|tag| tag.name).collect();
    Ok(SnapshotUses { snapshots, tags, droplets, pool_images })
}

/// Returns the snapshots that a cluster no longer needs. It sends no request if there is only the
/// one in use.
pub(crate) async fn read_unneeded_snapshots(
    cloud: &dyn Cloud,
    observation: &Observation,
    spec: &ClusterSpec,
    retention: &SnapshotRetention,
) -> Result<Vec<UnneededSnapshot>, SnapshotUsesError> {
    // The observation's snapshots are cached, and one may have lost its protection since.
    let unprotected = |image: &Image| Image { is_protected: false, ..image.clone() };
    let snapshots = observation.snapshots.iter().map(unprotected).collect();
    let known = SnapshotUses { snapshots, ..SnapshotUses::default() };
    if known.unneeded(observation, spec, retention).is_empty() {
        return Ok(Vec::new());
    }
    Ok(read_snapshot_uses(cloud).await?.unneeded(observation, spec, retention))
}
