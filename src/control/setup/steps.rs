//! The steps that are missing between an account and a cluster, with their effects and prices.

use super::inventory::is_member;
use super::proposal::{Proposal, Wanted};
use crate::io::cloud::{ApiRequest, NewLoadBalancer};
use crate::model::cluster::{Droplet, LoadBalancer, Membership, RETIRED_TAG, SERVING};

/// The price of a regional load balancer with one node, in dollars per month. The API does not
/// report it.
const BALANCER_MONTHLY: f64 = 12.0;

/// The price of a snapshot, in dollars per GB and month.
pub const SNAPSHOT_MONTHLY_PER_GB: f64 = 0.06;

/// A step that changes something in the account.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum SetupStep<'a> {
    /// Tag the base droplet.
    Tag {
        droplet: &'a Droplet,
        /// The tag of the cluster, or of its new load balancer.
        tag: &'a str,
    },
    CreateLoadBalancer(&'a NewLoadBalancer),
    /// Add the base droplet to an existing load balancer.
    Attach {
        droplet: &'a Droplet,
        balancer: &'a LoadBalancer,
    },
    /// Take a snapshot of the base droplet.
    TakeSnapshot {
        droplet: &'a Droplet,
        name: &'a str,
        /// Whether the droplet is powered off meanwhile.
        power_off: bool,
    },
}

impl Proposal {
    /// Returns true if the base droplet must be added to the load balancer. That is unnecessary if
    /// the load balancer selects the cluster's tag.
    pub(super) fn must_attach_to(&self, balancer: &LoadBalancer) -> bool {
        !is_member(balancer, &self.base)
            && !balancer.selects(&self.tag)
            && !self.base.has_tag(RETIRED_TAG)
    }

    /// Returns true if the load balancer is missing, or looks as an interrupted run leaves it.
    pub(crate) fn has_new_load_balancer(&self) -> bool {
        let Wanted::Found(balancer) = &self.load_balancer else {
            return self.needs_load_balancer;
        };
        balancer.selects(&format!("{SERVING}{}", self.tag))
            && balancer.sends_to(&self.base)
            && self.others.is_empty()
    }

    /// Returns what has to be done, the longest step last.
    pub fn steps(&self, power_off: bool) -> Vec<SetupStep<'_>> {
        let base = &self.base;
        let mut steps = Vec::new();
        if !base.has_tag(&self.tag) {
            steps.push(SetupStep::Tag { droplet: base, tag: &self.tag });
        }

        if self.needs_load_balancer {
            match &self.load_balancer {
                Wanted::Missing(balancer) => {
                    if !base.has_tag(&balancer.tag) {
                        steps.push(SetupStep::Tag { droplet: base, tag: &balancer.tag });
                    }
                    steps.push(SetupStep::CreateLoadBalancer(balancer));
                }
                Wanted::Found(balancer) if self.must_attach_to(balancer) => {
                    steps.push(SetupStep::Attach { droplet: base, balancer });
                }
                Wanted::Found(_) => {}
            }
        }

        if let Wanted::Missing(name) = &self.snapshot {
            steps.push(SetupStep::TakeSnapshot { droplet: base, name, power_off });
        }
        steps
    }
}

impl SetupStep<'_> {
    pub fn describe(&self) -> String {
        match self {
            Self::Tag { droplet, tag } => format!("Tag {} with {tag}", droplet.name),
            Self::CreateLoadBalancer(NewLoadBalancer {
                name, region, port, health_path, ..
            }) => format!(
                "Create load balancer {name} in {region}. It sends requests to port {port} of \
                 droplets that answer GET {health_path}"
            ),
            Self::Attach { droplet, balancer } => {
                format!("Add {} to load balancer {}", droplet.name, balancer.name)
            }
            Self::TakeSnapshot { droplet, name, power_off: false } => {
                format!("Take snapshot {name} of {} while it runs", droplet.name)
            }
            Self::TakeSnapshot { droplet, name, power_off: true } => {
                format!("Shut {0} down, take snapshot {name}, and power {0} on again", droplet.name)
            }
        }
    }

    /// Returns the most that this step adds to the bill, in dollars per month.
    pub fn monthly(&self) -> f64 {
        match self {
            Self::Tag { .. } | Self::Attach { .. } => 0.0,
            Self::CreateLoadBalancer(_) => BALANCER_MONTHLY,
            Self::TakeSnapshot { droplet, .. } => {
                droplet.size.disk_gib as f64 * SNAPSHOT_MONTHLY_PER_GB
            }
        }
    }

    /// Returns the scope that only this step needs, if any.
    pub fn scope(&self) -> Option<&'static str> {
        match self {
            Self::Tag { .. } | Self::Attach { .. } => None,
            Self::CreateLoadBalancer(_) => Some("load_balancer:create"),
            Self::TakeSnapshot { .. } => Some("image:create"),
        }
    }

    /// Returns the requests that change something.
    pub fn requests(&self) -> Vec<ApiRequest> {
        match self {
            Self::Tag { droplet, tag } => ApiRequest::add_tag(tag, droplet.id).to_vec(),
            Self::CreateLoadBalancer(new) => vec![ApiRequest::create_load_balancer(new)],
            Self::Attach { droplet, balancer } => match &balancer.membership {
                Membership::ById => vec![ApiRequest::attach(&balancer.id, &[droplet.id])],
                Membership::ByTag(tag) => vec![ApiRequest::tag_droplet(tag, droplet.id)],
            },
            Self::TakeSnapshot { droplet, name, power_off } => {
                let snapshot = ApiRequest::take_snapshot(droplet.id, name);
                if *power_off {
                    vec![
                        ApiRequest::shut_down(droplet.id),
                        snapshot,
                        ApiRequest::power_on(droplet.id),
                    ]
                } else {
                    vec![snapshot]
                }
            }
        }
    }
}
