//! Cloud firewalls. A firewall that lists the base droplet by its id does not protect clones.

use serde::Serialize;

use crate::model::cluster::{ClusterSpec, Droplet, DropletId, LoadBalancer};

/// A cloud firewall. It protects the droplets that it lists, and those with one of its tags.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Firewall {
    pub id: String,
    pub name: String,
    pub droplets: Vec<DropletId>,
    pub tags: Vec<String>,
    /// The tags that its rules allow as sources or destinations.
    #[serde(skip)]
    pub(crate) rule_tags: Vec<String>,
}

impl Firewall {
    /// How many tags DigitalOcean lets a firewall select droplets by.
    pub(crate) const MAX_TAGS: usize = 5;

    /// Returns true if it protects the droplets with this tag.
    pub(crate) fn selects(&self, tag: &str) -> bool {
        self.tags.iter().any(|selected| selected.eq_ignore_ascii_case(tag))
    }

    pub(crate) fn is_full(&self) -> bool {
        self.tags.len() >= Self::MAX_TAGS
    }

    pub fn covers(&self, droplet: &Droplet) -> bool {
        self.droplets.contains(&droplet.id) || self.tags.iter().any(|tag| droplet.has_tag(tag))
    }

    /// Returns true if it protects every clone until the clone is deleted. Clones leave some load
    /// balancers by losing the tag that the load balancer selects.
    pub(crate) fn covers_clones(
        &self,
        spec: &ClusterSpec,
        balancer: Option<&LoadBalancer>,
    ) -> bool {
        let is_lost = |tag: &String| balancer.is_some_and(|balancer| balancer.selects(tag));
        let ownership = spec.ownership_tag();
        let configured = spec.clone.extra_tags.iter().chain([&spec.tag]);
        let mut kept = configured.filter(|tag| !is_lost(tag)).chain([&ownership]);
        kept.any(|tag| self.selects(tag))
    }
}
