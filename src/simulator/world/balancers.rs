//! Load balancers. Their droplets are selected by a tag, or added by id.

use super::droplets::DEFAULT_VPC;
use super::{World, ms};
use crate::io::cloud::NewLoadBalancer;
use crate::model::cluster::MAX_MEMBERS_BY_ID;
use crate::simulator::{ApiError, Balancer};

impl World {
    /// Returns all load balancers. The cluster's is the last one.
    pub fn balancers(&self) -> &[Balancer] {
        &self.balancers
    }

    pub(crate) fn balancer(&self, id: &str) -> Result<&Balancer, ApiError> {
        self.balancers.iter().find(|balancer| balancer.id == id).ok_or_else(ApiError::not_found)
    }

    /// Returns the API's `status` of a load balancer, and its address.
    pub(crate) fn status_of(&self, balancer: &Balancer) -> (&'static str, &'static str) {
        let (status, ip) = balancer.status(self.now_ms);
        let is_of_cluster = self.balancers.last().is_some_and(|last| last.id == balancer.id);
        if is_of_cluster && self.is_balancer_errored() { ("errored", ip) } else { (status, ip) }
    }

    pub(super) fn is_balancer_errored(&self) -> bool {
        let config = &self.scenario.load_balancer;
        let has_come = |time| self.now_ms - self.scenario_start_ms >= ms(time);
        config.errored_from.is_some_and(has_come) && !config.errored_until.is_some_and(has_come)
    }

    /// Selects the members of the load balancers that have a tag.
    pub(super) fn follow_tags(&mut self) {
        let now_ms = self.now_ms;
        let has_started = now_ms > self.simulation_start_ms;
        let delay_ms =
            if has_started { ms(self.scenario.load_balancer.follows_tag_after) } else { 0 };

        let unfollowed = std::mem::take(&mut self.unfollowed_since_ms);
        for balancer in &mut self.balancers {
            let Some(tag) = &balancer.tag else { continue };
            let mut members = Vec::new();
            for droplet in self.droplets.values().filter(|droplet| droplet.is_on()) {
                let was_member = balancer.members.contains_key(&droplet.id);
                let mut is_member = droplet.tags.contains(tag);
                let since_ms = unfollowed.get(&droplet.id).copied().unwrap_or(now_ms);
                if is_member != was_member && now_ms - since_ms < delay_ms {
                    self.unfollowed_since_ms.insert(droplet.id, since_ms);
                    is_member = was_member;
                }
                if is_member {
                    members.push(droplet.id);
                }
            }
            if !balancer.members.keys().eq(&members) {
                balancer.set_members(members);
            }
        }
    }

    /// Creates a load balancer with a tag, and returns its id.
    pub fn create_balancer(&mut self, new: &NewLoadBalancer) -> Result<String, ApiError> {
        self.check_new_balancer(new)?;
        self.require_tag(&new.tag)?;

        self.add_balancer(&new.name, Some(new.tag.clone()));
        let balancer = self.balancers.last_mut().ok_or_else(ApiError::not_found)?;
        balancer.port = new.port;
        balancer.health_port = new.port;
        balancer.health_path.clone_from(&new.health_path);
        balancer.vpc = new.vpc.clone().unwrap_or_else(|| DEFAULT_VPC.to_owned());
        balancer.created_at_ms = self.now_ms;
        balancer.active_at_ms = self.now_ms + ms(self.scenario.load_balancer.starts_in);

        let id = balancer.id.clone();
        self.update_members();
        Ok(id)
    }

    pub fn add_members(&mut self, id: &str, droplets: &[u64]) -> Result<(), ApiError> {
        if let Some(unknown) = droplets.iter().find(|id| !self.droplets.contains_key(id)) {
            return Err(ApiError::unprocessable(format!("Droplet {unknown} does not exist")));
        }
        self.change_balancer(id, |balancer| {
            let mut members: Vec<u64> = balancer.members.keys().copied().collect();
            members.extend(droplets.iter().filter(|id| !balancer.members.contains_key(id)));
            if members.len() > MAX_MEMBERS_BY_ID {
                return Err(ApiError::unprocessable(format!(
                    "a load balancer can have at most {MAX_MEMBERS_BY_ID} droplets by id; use a \
                     tag for more"
                )));
            }
            balancer.set_members(members);
            Ok(())
        })
    }

    pub fn remove_members(&mut self, id: &str, droplets: &[u64]) -> Result<(), ApiError> {
        self.change_balancer(id, |balancer| {
            balancer.members.retain(|id, _| !droplets.contains(id));
            Ok(())
        })
    }

    fn change_balancer(
        &mut self,
        id: &str,
        change: impl FnOnce(&mut Balancer) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        let balancer = self
            .balancers
            .iter_mut()
            .find(|balancer| balancer.id == id)
            .ok_or_else(ApiError::not_found)?;
        if balancer.tag.is_some() {
            return Err(ApiError::unprocessable(
                "this load balancer selects its droplets by tag: they cannot be added or removed \
                 by id",
            ));
        }
        if balancer.busy_until_ms > self.now_ms {
            return Err(ApiError::balancer_busy());
        }

        change(balancer)?;
        balancer.busy_until_ms = self.now_ms + ms(self.scenario.load_balancer.busy);
        self.update_members();
        Ok(())
    }
}
