//! Makes a droplet one of the cluster's clones, with the ownership tag that clones have.

use crate::io::cloud::{Cloud, CloudError};
use crate::model::cluster::{
    ClusterSpec, Droplet, DropletId, Observation, Remover, Role, Tag, owning_cluster,
};

/// Why a droplet was not adopted.
#[derive(Debug, Clone, thiserror::Error)]
pub enum AdoptError {
    /// The droplet must not be adopted, for this reason.
    #[error("{0}")]
    Refused(&'static str),
    #[error(transparent)]
    Cloud(#[from] CloudError),
}

/// Refuses the base droplet, and droplets that are not in this cluster or that dropscale manages
/// already.
pub fn check_adoptable(
    droplet: &Droplet,
    base: Option<DropletId>,
    spec: &ClusterSpec,
) -> Result<(), &'static str> {
    let is_owned_elsewhere =
        || droplet.tags.iter().filter_map(|tag| owning_cluster(tag)).any(|tag| tag != spec.tag);
    match droplet.role(spec, base) {
        Role::Base => Err("it is the base droplet"),
        Role::Clone => Err("dropscale manages it already"),
        Role::Guest if !droplet.has_tag(&spec.tag) => Err("it is not in the cluster"),
        Role::Guest if is_owned_elsewhere() => Err("it is a clone of another cluster"),
        Role::Guest => Ok(()),
    }
}

/// Returns the tags of unfinished operations. They must not stay on an adopted droplet: dropscale
/// would finish the operation, and might delete the droplet.
pub fn operation_tags(droplet: &Droplet) -> impl Iterator<Item = &String> {
    droplet
        .tags
        .iter()
        .filter(|tag| Tag::parse(tag).is_some_and(|tag| tag.kind.is_removed_by(Remover::Adopt)))
}

/// Removes the tags of unfinished operations, makes sure that they are gone, and only then adds the
/// ownership tag. The ownership tag must already exist in the account.
pub async fn adopt(
    cloud: &dyn Cloud,
    spec: &ClusterSpec,
    observation: &Observation,
    id: DropletId,
) -> Result<(), AdoptError> {
    let droplet = observation.droplet(id).ok_or(AdoptError::Refused("it is not in the cluster"))?;
    check_adoptable(droplet, observation.base, spec).map_err(AdoptError::Refused)?;
    for tag in operation_tags(droplet) {
        cloud.untag_droplet(tag, id).await?;
    }

    let droplet = cloud.droplet(id).await?;
    check_adoptable(&droplet, observation.base, spec).map_err(AdoptError::Refused)?;
    if operation_tags(&droplet).next().is_some() {
        return Err(AdoptError::Refused(
            "it still has the tag of an unfinished operation. Try again",
        ));
    }

    Ok(cloud.tag_droplet(&spec.ownership_tag(), id).await?)
}
