//! Whether a dead clone still needs a substitute. Autoscaling adds one by itself if the load asks for
//! it, and a replacement would then buy a second one.

use super::expected::ExpectedCluster;
use super::state::ClusterState;
use crate::control::scaling::Change;
use crate::model::cluster::{Advice, DropletId, Observation, Remedy};
use crate::model::policy::{LoadEstimate, ScalingAction};

impl ClusterState {
    /// Returns advice that offers no needless replacement: a removal takes its place if the other
    /// droplets are enough, and nothing while new ones are on their way.
    pub(crate) fn without_second_substitute(&self, advice: &Advice) -> Advice {
        if let Some((rest, &Remedy::Replace(id))) = advice.split_alternative()
            && let Some(observation) = self.observation()
            && observation.member(id).is_some_and(|it| it.is_in_rotation() && !it.serves())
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
        // A forecast or a learned limit can ask for more than the present load does.
        let lacks_droplets = self.decision().is_none_or(|it| it.wanted == ScalingAction::Up);
        observation.can_spare(id, self.policy.min)
            && load.is_some_and(|load| load.is_fine())
            && !lacks_droplets
    }

    /// Returns true if a scale-down by one droplet is possible, and would choose this one.
    fn would_remove(&self, id: DropletId, expected: &ExpectedCluster) -> bool {
        // Even a reboot changes which droplets serve: it may revive this one, or take another out.
        if self.waiting_operations().next().is_some() {
            return false;
        }
        let Ok(plan) = expected.plan_removal(1, &[]) else { return false };
        plan.existing().iter().all(|clone| clone.droplet == id)
    }

    /// The new droplets of a release only take the place of their predecessors, and don't count.
    fn is_adding(&self, observation: &Observation, expected: &ExpectedCluster) -> bool {
        let is_substitute =
            |id: DropletId| observation.member(id).is_none_or(|clone| clone.replaces.is_none());
        let handed_over = observation.members.iter().filter(|it| observation.is_expected(it));
        let mut coming = handed_over.map(|it| it.droplet.id).chain(expected.starting.clone());
        coming.any(is_substitute) || matches!(self.waiting_resize(), Some(Change::Up(_)))
    }
}
