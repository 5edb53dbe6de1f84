//! Without `--retire-base`, a base droplet only leaves where that finishes the job of a release, and
//! cannot block it.

use crate::model::cluster::{Advice, ClusterSpec, Member, Observation, ToAdvice, advise};
use crate::model::policy::{Policy, Refusal};
use crate::model::release::Rollout;
use crate::model::release::rollout::LASTING;

/// Why no clone can take the place of the base droplet. It is displayed as what follows its name.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum RetirementObstacle {
    NoLoadBalancer,
    SelectedByTag,
    NoRoom(Refusal),
}

impl ToAdvice for RetirementObstacle {
    fn to_advice(&self) -> Advice {
        match self {
            Self::NoLoadBalancer => advise!(
                "cannot be taken out, because the cluster has no load balancer. Update it by hand"
            ),
            Self::SelectedByTag => advise!(
                "cannot leave the load balancer, which selects the cluster's tag. Update it by hand"
            ),
            Self::NoRoom(refusal) => {
                advise!("cannot leave until there is room for one more clone: {}", refusal)
            }
        }
    }
}

impl RetirementObstacle {
    /// Finds the obstacle for the last release, which may have ended.
    pub fn find(observation: &Observation, spec: &ClusterSpec, policy: &Policy) -> Option<Self> {
        let release = observation.release.as_ref()?;
        let record = observation.release_record()?;
        Rollout { observation, spec, policy, release, record }.retirement_obstacle()
    }
}

impl Rollout<'_> {
    /// Returns true if this base droplet, which runs another version, leaves although nobody has asked
    /// for that. A renewal or a rollback brings no new version, so only a bad one is a reason then.
    pub(crate) fn retires_by_default(&self, base: &Member) -> bool {
        if !self.record.prefers_retirement || self.is_renewal() {
            return false;
        }
        if self.is_rolling_back() && !self.observation.runs_rejected(base) {
            return false;
        }
        self.require_image().is_ok() && self.retirement_obstacle().is_none()
    }

    pub(crate) fn retirement_obstacle(&self) -> Option<RetirementObstacle> {
        let observation = self.observation;
        if !self.spec.has_load_balancer() {
            return Some(RetirementObstacle::NoLoadBalancer);
        }
        if observation.leaves_by_tag(self.spec) {
            return Some(RetirementObstacle::SelectedByTag);
        }

        // The places that are only taken while droplets are being replaced will be free again.
        let is_temporary = |member: &&Member| {
            observation.is_extra(member)
                || (member.is_draining() && !observation.is_set_aside(member))
        };
        let temporary = super::ids(observation.members.iter().filter(is_temporary));
        self.room_without(&temporary, LASTING).err().map(RetirementObstacle::NoRoom)
    }
}
