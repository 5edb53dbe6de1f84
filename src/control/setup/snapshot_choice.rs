//! Chooses the snapshot of a new cluster. Any snapshot from before the setup may lack a password or
//! an update that the base droplet has, so a fresh one is the default.

use std::time::Duration;

use super::names::{resource_name, unused};
use super::{Inventory, Wanted};
use crate::model::cluster::{Droplet, Image, Release, elapsed, ownership_tag};

/// How long a repeated `init` reuses the snapshot of an interrupted one. A snapshot can take hours,
/// so people may only come back the next morning.
const RESUMABLE_FOR: Duration = Duration::from_hours(24);

/// What is known about the cluster before its snapshot is chosen.
pub(super) struct ClusterParts<'a> {
    pub base: &'a Droplet,
    /// The other droplets behind the load balancer.
    pub others: &'a [Droplet],
    pub tag: &'a str,
    pub clone_prefix: &'a str,
}

/// Returns the snapshot to use, or the name of the one to take. `named` is the user's choice.
pub(super) fn choose_snapshot(
    inventory: &Inventory,
    named: Option<&str>,
    cluster: &ClusterParts<'_>,
) -> Wanted<Image, String> {
    if let Some(name) = named {
        return match find_snapshot(inventory, name) {
            Some(image) => Wanted::Found(image.clone()),
            None => Wanted::Missing(name.to_owned()),
        };
    }
    if let Some(image) = released(inventory, cluster) {
        return Wanted::Found(image.clone());
    }
    if let Some(image) = run_by_clones(inventory, cluster) {
        return Wanted::Found(image.clone());
    }
    if let Some(image) = of_interrupted_setup(inventory, cluster) {
        return Wanted::Found(image.clone());
    }

    let is_taken = |name: &str| find_snapshot(inventory, name).is_some();
    Wanted::Missing(unused(&resource_name(cluster.tag, "snapshot"), is_taken))
}

fn find_snapshot<'a>(inventory: &'a Inventory, name: &str) -> Option<&'a Image> {
    inventory.snapshots.iter().find(|image| image.id.to_string() == name || image.name == name)
}

/// Returns the snapshot of the last release. Clones come from it whatever the configuration says,
/// so a fresh one would only cost money.
fn released<'a>(inventory: &'a Inventory, cluster: &ClusterParts<'_>) -> Option<&'a Image> {
    let tags = cluster.base.tags.iter();
    let releases = tags.filter_map(|tag| Release::parse(cluster.clone_prefix, tag));
    let last = releases.max_by_key(|release| release.number)?;
    inventory.snapshots.iter().find(|image| image.id == last.in_use.image)
}

/// Returns the newest snapshot that a clone runs. A droplet that dropscale does not manage only
/// counts as a clone if it is a copy of the base droplet.
fn run_by_clones<'a>(inventory: &'a Inventory, cluster: &ClusterParts<'_>) -> Option<&'a Image> {
    let ownership = ownership_tag(cluster.tag, cluster.clone_prefix);
    let is_clone_from = |droplet: &Droplet, snapshot: &Image| {
        let is_member = droplet.has_tag(cluster.tag)
            || cluster.others.iter().any(|other| other.id == droplet.id);
        let is_copy = is_member && snapshot.droplet == Some(cluster.base.id);
        // The base droplet itself may have been restored from one of its snapshots.
        droplet.id != cluster.base.id
            && droplet.image.as_ref().is_some_and(|image| image.id == snapshot.id)
            && (is_copy || droplet.has_tag(&ownership))
    };
    let mut snapshots = inventory.snapshots.iter();
    snapshots.find(|image| inventory.droplets.iter().any(|droplet| is_clone_from(droplet, image)))
}

/// Returns a recent snapshot with a name that `init` gives. It tags the base droplet first.
fn of_interrupted_setup<'a>(
    inventory: &'a Inventory,
    cluster: &ClusterParts<'_>,
) -> Option<&'a Image> {
    if !cluster.base.has_tag(cluster.tag) {
        return None;
    }

    let own_name = resource_name(cluster.tag, "snapshot");
    inventory.snapshots_of(cluster.base).find(|image| {
        let has_own_name = match image.name.rsplit_once('-') {
            Some((stem, number)) if number.parse::<u32>().is_ok() => stem == own_name,
            _ => image.name == own_name,
        };
        has_own_name && image.created_at.is_some_and(|at| elapsed(at, inventory.at) < RESUMABLE_FOR)
    })
}
