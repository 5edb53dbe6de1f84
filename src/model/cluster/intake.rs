//! How the droplets of a cluster get their work.

use super::{ClusterSpec, LoadBalancer, Membership, Observation, Problem};

/// How a droplet joins a cluster, leaves it, and is known to be healthy.
#[derive(Debug, Clone, Copy)]
pub enum Intake<'a> {
    /// The load balancer lists its droplets, and checks them.
    ById(&'a LoadBalancer),
    /// The load balancer selects its droplets by this tag, and checks them.
    ByTag(&'a LoadBalancer, &'a str),
    /// Droplets fetch jobs as soon as they have booted. `clone.check` checks them, and
    /// `clone.drain` lets them leave.
    Jobs {
        /// Whether `clone.drain` is set.
        has_drain: bool,
    },
}

impl<'a> From<&'a LoadBalancer> for Intake<'a> {
    fn from(balancer: &'a LoadBalancer) -> Self {
        match &balancer.membership {
            Membership::ById => Self::ById(balancer),
            Membership::ByTag(tag) => Self::ByTag(balancer, tag),
        }
    }
}

impl<'a> Intake<'a> {
    pub(crate) fn load_balancer(self) -> Option<&'a LoadBalancer> {
        match self {
            Self::ById(balancer) | Self::ByTag(balancer, _) => Some(balancer),
            Self::Jobs { .. } => None,
        }
    }

    /// The project that new clones are moved to.
    pub(crate) fn project(self, spec: &'a ClusterSpec) -> Option<&'a String> {
        spec.clone.project.as_ref().or_else(|| self.load_balancer()?.project.as_ref())
    }
}

impl Observation {
    /// Returns how the droplets get their work. Fails if the configured load balancer is missing.
    pub(crate) fn require_intake(&self, spec: &ClusterSpec) -> Result<Intake<'_>, Problem> {
        if spec.has_load_balancer() {
            self.require_load_balancer(spec).map(Intake::from)
        } else {
            Ok(Intake::Jobs { has_drain: !spec.lacks_drain() })
        }
    }
}
