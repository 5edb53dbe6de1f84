//! Going back is urgent, because requests fail meanwhile: bad clones leave as soon as the others
//! can do without them.

use std::collections::BTreeSet;

use super::{NextStep, Rollout, StepAction};
use crate::model::cluster::{DropletId, MassFailure, Member, ReleaseKind, Role};
use crate::model::policy::Refusal;

/// The CPU usage in percent up to which droplets may take over the requests of others.
const BEARABLE_CPU: f64 = 80.0;

impl Rollout<'_> {
    pub fn is_going_back(&self) -> bool {
        !self.is_judged() && self.record.kind != ReleaseKind::Repair
    }

    /// Returns true if a clone may leave before its successor serves. If most droplets fail
    /// whatever their version, none does.
    fn may_remove_first(&self) -> bool {
        let observation = self.observation;
        let is_bad = |m: &Member| {
            m.role == Role::Clone && observation.image_of(m) == Some(self.release.other.image)
        };
        let among_others = MassFailure::find(
            observation.members.iter().filter(|member| !is_bad(member)),
            observation.load_balancer.as_ref(),
        );
        self.is_going_back() && observation.mass_failure().and(among_others).is_none()
    }

    /// Returns a bad clone whose removal makes room for its successor, unless the minimum needs it.
    pub(super) fn clone_to_make_room(&self) -> Option<DropletId> {
        let clone = self.outdated().into_iter().next().filter(|_| self.may_remove_first())?;
        let (id, mut without) = (clone.droplet.id, self.observation.clone());
        without.members.retain(|member| member.droplet.id != id);
        if let Some(balancer) = &mut without.load_balancer {
            balancer.members.retain(|member| *member != id);
        }
        let has_room = Rollout::running(&without, self.spec, self.policy)?.room(false).is_ok();
        (has_room && (!clone.serves() || self.observation.can_spare(id, self.policy.min)))
            .then_some(id)
    }

    /// Returns the limit that forces a bad worker to leave first. It keeps its place until its last
    /// job has ended, so its removal is a step of its own.
    pub fn must_drain_for_room(&self) -> Option<Refusal> {
        let limit = self.room(false).err().filter(|_| !self.spec.has_load_balancer())?;
        self.clone_to_make_room().map(|_| limit)
    }

    /// The step that adds successors for these droplets, while `needless` ones leave.
    pub(super) fn addition(&self, replaced: Vec<DropletId>, needless: &[DropletId]) -> NextStep {
        let mut leaving: BTreeSet<DropletId> = needless.iter().copied().collect();
        let is_full = self.room(false).is_err();
        let old = self
            .outdated()
            .into_iter()
            .filter(|old| self.may_remove_first() && replaced.contains(&old.droplet.id));
        for Member { droplet, .. } in old {
            leaving.insert(droplet.id);
            if !is_full && !self.can_do_without(&leaving) {
                leaving.remove(&droplet.id);
            }
        }
        NextStep::Do(StepAction::Add {
            version: self.target().clone(),
            replaced,
            leaving: leaving.into_iter().collect(),
        })
    }

    /// Lets all successors start during a removal, if there is room for that.
    pub(super) fn combine_with_addition(&self, step: &NextStep) -> Option<NextStep> {
        let NextStep::Do(StepAction::Remove(needless)) = step else { return None };
        let (replaced, count) = (self.next_replaced().ok()?, self.outdated().len());
        let is_first = self.observation.replacements().all(|new| !self.has_target(new));
        (self.is_going_back() && is_first && count > 0 && self.room(false).ok()? >= count)
            .then(|| self.addition(replaced, needless))
    }

    /// Returns true if the other droplets are known to carry the load, and keep the minimum.
    fn can_do_without(&self, ids: &BTreeSet<DropletId>) -> bool {
        let observation = self.observation;
        let rest = observation.serving().filter(|member| !ids.contains(&member.droplet.id)).count();
        let is_bearable =
            |cpu: f64| cpu * observation.serving().count() as f64 <= BEARABLE_CPU * rest as f64;
        let cpu = observation.trial.as_ref().and_then(|trial| trial.good_cpu);
        // After a failure, it is doubtful that the successors will work.
        cpu.is_some_and(is_bearable)
            && observation.can_spare_all(ids, self.policy.min)
            && observation.release_backoffs.is_empty()
    }
}
