//! A base droplet that a release has taken out of the load balancer is idle, so it leaves its place
//! below `max` to a clone. The spending limit and the account's limit still count it.

use super::{Member, Observation, RETIRED_TAG};

impl Observation {
    /// Returns the base droplet if a release has taken it out of the load balancer.
    pub(crate) fn retired_base(&self) -> Option<&Member> {
        self.base_member().filter(|base| !base.attached && base.droplet.has_tag(RETIRED_TAG))
    }
}
