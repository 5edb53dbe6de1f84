//! The most droplets that a new cluster can have, whatever its `max` is.

use super::{Inventory, Proposal, Wanted};
use crate::model::cluster::{MAX_MEMBERS_BY_ID, Membership};

/// The lowest limit outside of the configuration.
#[derive(Debug, Clone, Copy)]
pub struct Ceiling {
    /// How many droplets it allows the cluster, at least one.
    pub droplets: usize,
    pub cause: CeilingCause,
}

#[derive(Debug, Clone, Copy, thiserror::Error)]
pub enum CeilingCause {
    #[error("the account's droplet limit is {0}. Ask DigitalOcean to raise it")]
    Account(usize),
    #[error("the load balancer lists its droplets by ID. Let it select them by tag")]
    LoadBalancer,
}

impl Ceiling {
    /// Finds the ceiling, if there is one. The account's other droplets use up its limit, too.
    pub fn find(
        proposal: &Proposal,
        inventory: &Inventory,
        droplet_limit: Option<u64>,
    ) -> Option<Self> {
        let others = inventory
            .droplets
            .iter()
            .filter(|it| it.id != proposal.base.id && !it.has_tag(&proposal.tag));
        let account =
            droplet_limit.and_then(|limit| usize::try_from(limit).ok()).map(|limit| Self {
                droplets: limit.saturating_sub(others.count()).max(1),
                cause: CeilingCause::Account(limit),
            });
        let is_by_id = matches!(&proposal.load_balancer, Wanted::Found(found) if found.membership == Membership::ById);
        let balancer = is_by_id
            .then_some(Self { droplets: MAX_MEMBERS_BY_ID, cause: CeilingCause::LoadBalancer });
        account.into_iter().chain(balancer).min_by_key(|ceiling| ceiling.droplets)
    }
}
