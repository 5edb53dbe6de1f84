//! Checks right before each step of a removal that the cluster can still spare the clone.

use std::collections::BTreeSet;

use crate::cloud::Cloud;
use crate::cluster::{Droplet, DropletId, DropletStatus, Health, Member, Membership, Observation, elapsed};
use crate::policy::Refusal;
use crate::scaling::result::Stop;
use crate::scaling::run::lock;
use crate::scaling::work::{DropletWork, TaggedClone};

impl<C: Cloud> DropletWork<'_, C> {
    /// Refuses if the clone is needed: others may have failed since the plan was made.
    pub(super) fn check_minimum(&self, observation: &Observation, id: DropletId) -> Result<(), Refusal> {
        let Some(member) = observation.member(id) else { return Ok(()) };
        if self.may_serve(observation, member) {
            return self.check_others(observation, id);
        }
        let is_listed = observation.load_balancer.as_ref().is_some_and(|balancer| balancer.has(id));
        if is_listed { self.check_mass_failure(observation) } else { Ok(()) }
    }

    /// Refuses unless enough healthy droplets serve without this one.
    pub(super) fn check_others(&self, observation: &Observation, id: DropletId) -> Result<(), Refusal> {
        let mut leaving = BTreeSet::from([id]);
        if self.run.is_release() {
            // They leave at the same time.
            leaving.extend(lock(&self.run.state).droplets());
        }
        let min = self.run.policy.in_force(observation).min;
        if !observation.can_spare_all(&leaving, min) {
            return Err(Refusal::AtMinimum { min });
        }
        self.check_mass_failure(observation)
    }

    /// While most droplets are failing, only manual operations may remove one, and a release that has replaced it by a healthy one.
    fn check_mass_failure(&self, observation: &Observation) -> Result<(), Refusal> {
        let is_manual = !self.run.is_recovery() && self.run.order.is_requested();
        let is_allowed = is_manual || self.run.is_release();
        observation.mass_failure().filter(|_| !is_allowed).map_or(Ok(()), |failure| Err(Refusal::MassFailure(failure)))
    }

    /// Returns true if a droplet is serving, or may start to at any moment.
    pub(super) fn may_serve(&self, observation: &Observation, member: &Member) -> bool {
        let (droplet, balancer) = (&member.droplet, observation.load_balancer.as_ref());
        // Lists are updated late, so the load balancer's own list counts as well.
        let is_listed = balancer.is_some_and(|balancer| balancer.has(droplet.id));
        let is_young = elapsed(droplet.created_at, observation.at) <= self.run.spec.timing.boot;
        if member.health == Health::Unhealthy || droplet.finishing().is_some() {
            return false;
        }
        match (droplet.status, balancer.map(|balancer| &balancer.membership)) {
            (DropletStatus::Active, _) => member.attached || is_listed,
            (DropletStatus::New, Some(Membership::ByTag(tag))) => is_young && droplet.has_tag(tag),
            (DropletStatus::New, _) => is_young && is_listed,
            _ => false,
        }
    }

    /// Refuses if nothing serves by now, and a clone that an earlier operation has detached still could.
    pub(super) async fn check_last_resort(&self, clone: &TaggedClone, droplet: &Droplet) -> Result<(), Stop> {
        if droplet.status != DropletStatus::Active || droplet.pending().is_some() {
            return Ok(());
        }
        let observation = self.read_cluster().await?;
        if observation.serving().next().is_none() && !self.was_shut_down(clone).await {
            return Err(Refusal::AtMinimum { min: self.run.policy.in_force(&observation).min }.into());
        }
        Ok(())
    }
}
