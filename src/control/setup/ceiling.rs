//! The most droplets that a new cluster can have, whatever its `max` is.

use super::{Inventory, Proposal, Wanted};
use crate::model::cluster::{MAX_MEMBERS_BY_ID, Membership};

/// The tightest limit that DigitalOcean puts on the size of a cluster.
#[derive(Debug, Clone, Copy)]
pub struct Ceiling {
    /// How many droplets the cluster can have, which is at least one.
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
        let mut ceilings = Vec::new();
        if let Some(limit) = droplet_limit
            && let Ok(limit) = usize::try_from(limit)
        {
            let others = inventory
                .droplets
                .iter()
                .filter(|droplet| droplet.id != proposal.base.id && !droplet.has_tag(&proposal.tag))
                .count();
            let droplets = limit.saturating_sub(others).max(1);
            ceilings.push(Self { droplets, cause: CeilingCause::Account(limit) });
        }
        if let Wanted::Found(balancer) = &proposal.load_balancer
            && balancer.membership == Membership::ById
        {
            ceilings.push(Self { droplets: MAX_MEMBERS_BY_ID, cause: CeilingCause::LoadBalancer });
        }

        ceilings.into_iter().min_by_key(|ceiling| ceiling.droplets)
    }
}
