//! What must hold when nothing is left to do.

use std::collections::BTreeSet;

use dropscale::cluster::PROTECT_TAG;
use dropscale::simulator::World;

use super::always::{OWNERSHIP, REBOOT_TAGS, TAG};

/// The clones that do not serve or that an operation still works on, and droplets that the load
/// balancer should have.
pub fn unsettled_droplets(world: &World, clones: &BTreeSet<u64>) -> Vec<String> {
    let members: BTreeSet<u64> =
        world.balancers().last().unwrap().members.keys().copied().collect();
    let mut left = Vec::new();
    for droplet in world.droplets().filter(|droplet| clones.contains(&droplet.id)) {
        let is_attached = members.contains(&droplet.id);
        let tags = droplet.tags.iter().filter(|tag| !tag.starts_with("dropscale-log:"));
        if !is_attached || droplet.status() != "active" || !tags.eq([OWNERSHIP, TAG]) {
            let (name, status, tags) = (&droplet.name, droplet.status(), &droplet.tags);
            left.push(format!("{name} is {status}, attached: {is_attached}, {tags:?}"));
        }
    }
    let rebooting = world
        .droplets()
        .filter(|droplet| REBOOT_TAGS.iter().any(|tag| droplet.tags.contains(*tag)));
    left.extend(rebooting.map(|droplet| format!("{} has {:?}", droplet.name, droplet.tags)));
    let cluster: BTreeSet<u64> =
        world.droplets().filter(|d| d.tags.contains(TAG)).map(|d| d.id).collect();
    if members != cluster {
        left.push(format!("the load balancer has {members:?}, the cluster {cluster:?}"));
    }
    left
}

/// The tags of operations that are over.
pub fn leftover_tags(world: &World) -> Vec<String> {
    let is_left = |tag: &str| {
        tag.starts_with("dropscale:")
            && ![OWNERSHIP, PROTECT_TAG].contains(&tag)
            && !tag.starts_with("dropscale:backoff:")
    };
    let tags = world.tags().into_iter().filter(|(tag, _)| is_left(tag));
    tags.map(|(tag, _)| format!("the tag {tag} is left")).collect()
}
