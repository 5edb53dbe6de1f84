//! Decides whether advice should still suggest replacing a failed clone. If the load needs a clone,
//! autoscaling adds one anyway, and a replacement would add a second.

use super::expected::ExpectedCluster;
use super::state::ClusterState;
use crate::control::scaling::Change;
use crate::model::cluster::{Advice, DropletId, Observation, Remedy};
use crate::model::policy::{LoadEstimate, ScalingAction};

impl ClusterState {
    /// Returns the advice without its suggestion to replace a failed clone, if no replacement is
    /// needed. If the other droplets are enough, the advice suggests removing the clone instead. If
    /// new clones are already being added, it suggests neither.
    pub(crate) fn without_second_substitute(&self, advice: &Advice) -> Advice {
        if let Some((rest, &Remedy::Replace(id))) = advice.split_alternative()
            && let Some(observation) = self.observation()
            && observation.member(id).is_some_and(|it| it.is_in_rotation() && !it.may_serve())
            && let Some(expected) = ExpectedCluster::of(self)
        {
            if self.are_others_enough(id, observation) && self.would_remove(id, &expected) {
                return rest.or("remove", Remedy::Remove(id));
            }
            if self.is_adding(observation, &expected) {
                return rest;
            }
        }
        advice.clone()
    }

    fn are_others_enough(&self, id: DropletId, observation: &Observation) -> bool {
        let load = LoadEstimate::of(observation, &self.policy, observation.serving().count());
        // Check the decision too, because a forecast or a learned limit can require more droplets
        // than the current load does.
        let lacks_droplets = self.decision().is_none_or(|it| it.wanted == ScalingAction::Up);
        observation.can_spare(id, self.policy.min)
            && load.is_some_and(|load| load.is_fine())
            && !lacks_droplets
    }

    /// Returns true if a scale-down by one droplet is possible, and would choose this one.
    fn would_remove(&self, id: DropletId, expected: &ExpectedCluster) -> bool {
        // Any waiting operation can change the choice. Even a reboot may revive this droplet, or
        // take another out of service.
        if self.waiting_operations().next().is_some() {
            return false;
        }
        let Ok(plan) = expected.plan_removal(1, &[]) else { return false };
        plan.existing().iter().all(|clone| clone.droplet == id)
    }

    /// Returns true if clones are being added, or an addition is waiting. The new droplets of a
    /// release do not count, because they only replace old ones.
    fn is_adding(&self, observation: &Observation, expected: &ExpectedCluster) -> bool {
        let is_substitute =
            |id: DropletId| observation.member(id).is_none_or(|clone| clone.replaces.is_none());
        let handed_over = observation.members.iter().filter(|it| observation.is_expected(it));
        let mut coming = handed_over.map(|it| it.droplet.id).chain(expected.starting.clone());
        coming.any(is_substitute) || matches!(self.waiting_resize(), Some(Change::Up(_)))
    }
}
