//! A broken version makes autoscaling try more clones, until they fill the cluster. Replacing those
//! one by one would take most of an hour. So a rollback gives up as much capacity at once as is
//! failing anyway, which frees the places for several successors.
//!
//! That only begins once a successor serves, because nothing else shows that the old snapshot works
//! and that DigitalOcean creates droplets. After a failed step, it is doubtful again.

use std::collections::BTreeSet;

use crate::model::cluster::{DropletId, Health, Member, Role};
use crate::model::release::rollout::TEMPORARY;
use crate::model::release::{NextStep, Rollout};

impl Rollout<'_> {
    /// Returns true if a later step can remove several serving clones because requests fail.
    pub(crate) fn may_remove_failing_clones_later(&self) -> bool {
        let first_step = self.room_for_successors().unwrap_or(1);
        self.may_remove_for_errors() && self.may_serve_fewer() && self.outdated().len() > first_step
    }

    /// Returns true if the share of failing requests can change the next step, so that it is worth
    /// its requests.
    pub(crate) fn depends_on_errors(&self) -> bool {
        self.may_remove_for_errors()
            && !self.outdated().is_empty()
            && self.new_clones_with_target().next().is_some()
    }

    /// A withdrawal follows an overload, whose errors no version is to blame for.
    fn may_remove_for_errors(&self) -> bool {
        self.spec.has_load_balancer()
            && self.may_remove_first()
            && !self.observation.is_withdrawn(&self.record)
    }

    fn new_clones_with_target(&self) -> impl Iterator<Item = &Member> {
        let clones = self.observation.serving().filter(|member| member.role == Role::Clone);
        clones.filter(|clone| self.is_new(clone) && self.has_target(clone))
    }

    /// Returns the step that removes failing clones before their successors start, if any may leave.
    ///
    /// The clones in `handed_over` have successors that serve. They leave in the same step, because
    /// a step of their own would make a cluster with a free place slower than a full one.
    pub(super) fn replace_failing_clones(&self, handed_over: &[DropletId]) -> Option<NextStep> {
        if !self.is_ready_to_remove_several(handed_over) {
            return None;
        }

        let mut outdated = self.outdated();
        outdated.retain(|clone| !handed_over.contains(&clone.droplet.id));
        let most = self.count_failing_clones(&outdated, handed_over);
        let (mut leaving, room) = self.choose_leaving(&outdated, most, handed_over)?;

        let clones = outdated.iter().map(|clone| clone.droplet.id);
        let replaced = self.affordable(clones.chain(self.base_ready_to_retire()).take(room));
        leaving.retain(|id| replaced.contains(id) || handed_over.contains(id));
        Some(self.addition(replaced, &leaving))
    }

    fn is_ready_to_remove_several(&self, handed_over: &[DropletId]) -> bool {
        let observation = self.observation;
        let has_proof = self.new_clones_with_target().any(|clone| clone.health == Health::Healthy);
        let is_last_step_over = observation.unfinished().next().is_none()
            && observation.on_their_way().next().is_none()
            && observation
                .replacements()
                .all(|clone| clone.replaces.is_some_and(|id| handed_over.contains(&id)));

        self.may_remove_for_errors()
            && has_proof
            && is_last_step_over
            && observation.release_backoffs.is_empty()
            && self.require_image().is_ok()
            && self.clone_to_overspend_for().is_none()
    }

    /// Returns how many droplets' worth of capacity is failing, up to half of the cluster.
    fn count_failing_clones(&self, outdated: &[&Member], handed_over: &[DropletId]) -> usize {
        let observation = self.observation;
        let stays = |member: &&Member| !handed_over.contains(&member.droplet.id);
        let droplets = observation.members.iter().filter(|it| it.is_in_rotation());
        let droplets = droplets.filter(stays).count();
        let serving = observation.serving().filter(stays).count();

        // A clone that fails its health check gets no requests, so the errors do not include it.
        let unhealthy = outdated.iter().filter(|clone| !clone.may_serve()).count();
        let share = observation.trial.as_ref().and_then(|trial| trial.failing_share).unwrap_or(0.0);
        let worth = (share * serving as f64).round();
        let failing = unhealthy + (1..=serving).take_while(|count| *count as f64 <= worth).count();

        // A free place may be that of a clone whose successor an interrupted step has never created,
        // so it counts towards the half that is away.
        let free = self.room_without(handed_over, TEMPORARY).unwrap_or(0);
        failing.min(droplets / 2).min(droplets.saturating_sub(free).div_ceil(2))
    }

    /// Returns `handed_over` with up to `most` further clones, and the room that they leave. The
    /// minimum has to hold, and the limits have to allow a successor for each further clone.
    fn choose_leaving(
        &self,
        outdated: &[&Member],
        most: usize,
        handed_over: &[DropletId],
    ) -> Option<(Vec<DropletId>, usize)> {
        let mut leaving = handed_over.to_vec();
        for clone in outdated.iter().take(most) {
            let id = clone.droplet.id;
            let with_this_clone: BTreeSet<_> = leaving.iter().copied().chain([id]).collect();
            if clone.may_serve()
                && !self.observation.can_spare_all(&with_this_clone, self.policy.min)
            {
                break;
            }
            leaving.push(id);
        }

        while leaving.len() > handed_over.len() {
            let room = self.room_without(&leaving, TEMPORARY).unwrap_or(0);
            if room >= leaving.len() - handed_over.len() {
                return Some((leaving, room));
            }
            leaving.pop();
        }
        None
    }
}
