//! What an account has that a cluster can be made of.

use futures::future;
use jiff::Timestamp;

use crate::io::cloud::{Cloud, Result};
use crate::model::cluster::{
    Droplet, DropletId, Image, LoadBalancer, Membership, SERVING, owning_cluster, power_on_tag,
};

/// The droplets, load balancers and snapshots of an account.
#[derive(Debug, Clone, Default)]
pub struct Inventory {
    /// All droplets, oldest first.
    pub droplets: Vec<Droplet>,
    /// All load balancers with a region. A cluster cannot use a global one.
    pub load_balancers: Vec<LoadBalancer>,
    /// All droplet snapshots, newest first.
    pub snapshots: Vec<Image>,
    pub(crate) pool_members: Vec<DropletId>,
    /// The names of all tags, including those that no droplet has.
    pub(crate) tags: Vec<String>,
    /// When the account was read, by the server's clock.
    pub at: Timestamp,
}

/// The clusters that are configured already.
#[derive(Debug, Clone, Default)]
pub struct Configured {
    pub names: Vec<String>,
    /// The tag of each cluster, in the order of `names`.
    pub tags: Vec<String>,
    pub(crate) prefixes: Vec<String>,
}

impl Inventory {
    pub async fn read(cloud: &dyn Cloud) -> Result<Self> {
        let (inventory, _global) = Self::read_with_global(cloud).await?;
        Ok(inventory)
    }

    /// Reads the inventory, and separately returns the global load balancers that it leaves out.
    pub(crate) async fn read_with_global(cloud: &dyn Cloud) -> Result<(Self, Vec<LoadBalancer>)> {
        let pools = async {
            match cloud.pools().await {
                // The token may lack the permission to read pools.
                Err(error) if !error.is_transient() => Ok(Vec::new()),
                pools => pools,
            }
        };
        let tags = async {
            match cloud.tags().await {
                // The check of the token's scopes says better what is missing.
                Err(error) if !error.is_transient() => Ok(Vec::new()),
                tags => tags,
            }
        };
        let (mut droplets, load_balancers, mut snapshots, pools, tags) = future::try_join5(
            cloud.all_droplets(),
            cloud.load_balancers(),
            cloud.snapshots(),
            pools,
            tags,
        )
        .await?;

        droplets.sort_by_key(|droplet| (droplet.created_at, droplet.id));
        let (global, load_balancers) =
            load_balancers.into_iter().partition(LoadBalancer::is_global);
        snapshots.sort_by_key(|image| std::cmp::Reverse((image.created_at, image.id)));
        let pool_members = pools.into_iter().flat_map(|pool| pool.members.into_keys()).collect();
        let tags = tags.into_iter().map(|tag| tag.name).collect();
        let at = cloud.clock().now();
        Ok((Self { droplets, load_balancers, snapshots, pool_members, tags, at }, global))
    }

    /// Returns a tag as the account spells it. A tag keeps the upper and lower case that it was
    /// created with, and a URL only finds it in that spelling.
    pub(crate) fn spelling_of(&self, tag: &str) -> String {
        let known = self.tags.iter().find(|known| known.eq_ignore_ascii_case(tag));
        known.map_or(tag, String::as_str).to_owned()
    }

    /// Returns the droplets that an interrupted run has powered off.
    pub fn left_off(&self) -> impl Iterator<Item = &Droplet> {
        self.droplets.iter().filter(|droplet| droplet.has_tag(&power_on_tag(droplet.id)))
    }

    /// Returns true if an Autoscale Pool created the droplet, and may destroy it.
    pub(crate) fn is_in_pool(&self, droplet: &Droplet) -> bool {
        self.pool_members.contains(&droplet.id)
    }

    pub fn members(&self, balancer: &LoadBalancer) -> Vec<&Droplet> {
        self.droplets.iter().filter(|droplet| is_member(balancer, droplet)).collect()
    }

    /// Returns the snapshots of a droplet that are available in its region, newest first.
    pub(crate) fn snapshots_of(&self, droplet: &Droplet) -> impl Iterator<Item = &Image> {
        let is_there =
            |image: &&Image| image.regions.is_empty() || image.regions.contains(&droplet.region);
        self.snapshots.iter().filter(|image| image.droplet == Some(droplet.id)).filter(is_there)
    }
}

impl Configured {
    /// Returns the name of the cluster that a droplet belongs to.
    pub(crate) fn cluster_of(&self, droplet: &Droplet) -> Option<&str> {
        self.tags
            .iter()
            .position(|tag| droplet.has_tag(tag))
            .map(|index| self.names[index].as_str())
    }
}

/// Returns true if a droplet belongs to a load balancer, even if the droplet is off or has only
/// lost its cluster's serving tag.
pub fn is_member(balancer: &LoadBalancer, droplet: &Droplet) -> bool {
    match &balancer.membership {
        Membership::ById => balancer.has(droplet.id),
        Membership::ByTag(tag) => {
            droplet.has_tag(tag)
                || tag.strip_prefix(SERVING).is_some_and(|cluster| droplet.has_tag(cluster))
        }
    }
}

/// Returns true if a droplet can be the base of a new cluster: no other program created it.
pub fn is_manual(droplet: &Droplet) -> bool {
    let is_managed =
        |tag: &String| owning_cluster(tag).is_some() || tag == "k8s" || tag.starts_with("k8s:");
    !droplet.tags.iter().any(is_managed)
}
