//! Clones that the load balancer has not confirmed within the usual time. They stay pending, and count
//! as capacity on its way. No operation works on them meanwhile, so the cluster can grow further.

use jiff::Timestamp;

use super::{Droplet, Health, Member, Observation, OperationTag, Stage};

impl Droplet {
    /// Returns the end of the wait for the load balancer, if an operation has left it to a later one.
    pub(crate) fn unconfirmed_until(&self) -> Option<Timestamp> {
        self.tags
            .iter()
            .filter_map(|tag| OperationTag::parse_unconfirmed(tag))
            .map(|it| it.at)
            .min()
    }
}

impl Observation {
    /// Returns false as soon as a recovery can finish the addition, or has to undo it.
    pub(crate) fn is_unconfirmed(&self, member: &Member) -> bool {
        let Some(balancer) = &self.load_balancer else { return false };
        let is_waiting = member.stage() == Stage::Joining
            && member.droplet.unconfirmed_until().is_some_and(|until| self.at < until);
        if !is_waiting || !member.attached || !member.is_active() || self.may_run_rejected(member) {
            return false;
        }

        let is_health_reported = self.members.iter().any(|it| it.health != Health::Unknown);
        !balancer.has(member.droplet.id) || (is_health_reported && member.health != Health::Healthy)
    }

    pub(crate) fn unconfirmed(&self) -> impl Iterator<Item = &Member> {
        self.members.iter().filter(|member| self.is_unconfirmed(member))
    }

    /// The clones that wait for DigitalOcean, before their creation or after it.
    pub(crate) fn on_their_way(&self) -> impl Iterator<Item = &Member> {
        self.being_created().chain(self.unconfirmed())
    }
}
