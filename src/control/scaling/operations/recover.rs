//! Finishes or undoes operations whose controller died, or gave up because the API failed. The tags
//! on a clone say what was intended. A clone that was being added is brought into service if there
//! is still time and room, and removed otherwise. A clone that was being removed is removed, and a
//! droplet that was out for a command or a reboot is put back. Clones without such a tag are left
//! alone, whatever their state. This includes the operations of version `2f7c62e`, and additions
//! that had to wait until DigitalOcean created the clone.

use std::time::Duration;

use futures::{FutureExt, future};

use super::down::marked_removal_requests;
use super::replace::is_broken;
use crate::compat::scaling as released;
use crate::control::scaling::droplet::balancer::HealthResults;
use crate::control::scaling::droplet::join::Readiness;
use crate::control::scaling::droplet::leave::{FINISHING, REMOVED, RemovalOptions};
use crate::control::scaling::droplet::{TaggedClone, creation, join, outside, rebooting};
use crate::control::scaling::plan::{PlanContext, PlannedDroplet, PlannedDroplets, with_lock};
use crate::control::scaling::result::{DropletResult, OperationError};
use crate::control::scaling::run::{DropletWork, Leftover, Run};
use crate::control::scaling::{Change, OperationKind, Plan};
use crate::io::cloud::DynCloud;
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, FailureClass, Member, Observation, OperationTag,
    REBOOTING_TAG, Release, Stage, UNPREPARED_TAG, elapsed, legacy, parse_replaces,
};
use crate::model::policy::{Refusal, ScalingAction};
use crate::model::release::Rollout;

impl OperationKind {
    /// Finishes or undoes unfinished operations.
    pub const RECOVER: &'static Self = &Self {
        key: "recover",
        name: "Recovery",
        activity: "Resuming an earlier operation",
        title: "Finish interrupted operations",
        button: "finish",
        questions: ["Finish it?", "Finish them?"],
        direction: ScalingAction::NoChange,
        is_scaling: true,
        phases: &[],
        request: |_| Some(released::Change::Recover),
    };
}

/// Returns the clones with an unfinished operation, or none while a controller works on the
/// cluster.
pub fn unfinished_clones(observation: &Observation) -> Vec<DropletId> {
    let is_locked = observation.require_known_tags().is_err() || observation.lock().is_some();
    observation.unfinished().filter(|_| !is_locked).map(|member| member.droplet.id).collect()
}

/// Returns true if there is an operation to finish.
pub fn has_unfinished(observation: &Observation) -> bool {
    !unfinished_clones(observation).is_empty()
}

/// Plans to finish or undo all unfinished operations.
pub fn plan(context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, .. } = context;
    let clones: Vec<PlannedDroplet> = observation.unfinished().map(PlannedDroplet::new).collect();
    if clones.is_empty() {
        return Err(Refusal::NothingToFinish);
    }
    context.check_unlocked()?;
    // Without the load balancer it is unknown which clones are serving.
    let intake = observation.require_intake(spec)?;
    let leaving = observation
        .unfinished()
        .filter(|clone| clone.is_draining() && !clone.droplet.is_protected(spec));
    let removals = leaving.flat_map(|clone| marked_removal_requests(clone.droplet.id, intake));
    let names: Vec<&str> = clones.iter().map(|clone| clone.name.as_str()).collect();
    Ok(Plan {
        change: Change::Recover,
        text: format!("Finish or undo the operations on {}.", names.join(", ")),
        count_after: observation.count(),
        warnings: Vec::new(),
        // What an addition needs is only known step by step.
        requests: with_lock(removals),
        droplets: PlannedDroplets::Existing { clones },
        limit: None,
    })
}

impl Run {
    /// Finishes or undoes all unfinished operations.
    pub async fn recover(&self) -> Result<Vec<DropletResult>, OperationError> {
        let (observation, planned) = self.lock_cluster().await?;
        let clones =
            planned.existing().iter().filter_map(|clone| observation.droplet(clone.droplet));
        let clones: Vec<Droplet> = clones.cloned().collect();
        for clone in clones.iter().filter(|clone| legacy::is_marked(clone)) {
            self.add_missing_tags(clone.id).await?;
        }
        let work = self.work_on_planned(&planned, &observation);
        let (mut additions, mut removals, mut rolling) = (Vec::new(), Vec::new(), Vec::new());
        let rollout = Rollout::running(&observation, &self.spec, &self.policy);
        let is_wanted =
            |new: &&Member| rollout.as_ref().is_some_and(|rollout| rollout.has_target(new));
        let released: Vec<DropletId> =
            observation.replacements().filter(is_wanted).map(|new| new.droplet.id).collect();
        for (work, member) in work {
            match (member.stage(), self.tagged(&member.droplet, &observation)) {
                (Stage::Creating | Stage::Joining, Some(clone)) => additions.push((work, clone)),
                (Stage::Leaving | Stage::Abandoned, Some(clone)) => removals.push((work, clone)),
                (Stage::InService | Stage::Out(_) | Stage::Off | Stage::Finishing, _)
                | (_, None) => {
                    rolling.push((work, member));
                }
            }
        }
        let observation = &observation;
        let are_released: Vec<bool> =
            additions.iter().map(|(_, clone)| released.contains(&clone.id)).collect();
        let additions = additions.into_iter().map(|(work, clone)| async move {
            work.end(recover_addition(&work, observation, clone).await)
        });
        let rolling = rolling.into_iter().map(|(work, member)| async move {
            work.end(if member.droplet.has_tag(REBOOTING_TAG) {
                rebooting::recover(&work, member).boxed().await
            } else {
                outside::end_rolling(&work, member, HealthResults::Any).await
            })
        });
        let (mut results, returned) =
            future::join(future::join_all(additions), future::join_all(rolling)).await;
        results.extend(returned);
        let any_released = |is: fn(&DropletResult) -> bool| {
            results.iter().zip(&are_released).any(|(r, of)| *of && is(r))
        };
        if let Some(rollout) = rollout.as_ref().filter(|_| any_released(is_broken)) {
            results.extend(self.handle_broken(rollout).await);
        } else if any_released(|result| {
            result.as_ref().is_ok_and(|done| done.is(REMOVED) || done.is(FINISHING))
        }) {
            self.set_release_result(Some(FailureClass::Boot));
        }
        let removals =
            removals.into_iter().map(|(work, clone)| (work, |_: &DropletWork<'_>| clone));
        results.extend(self.remove_all(removals, RemovalOptions::RESUMED, Duration::MAX).await);
        self.delete_leaving_tag(&clones).await;
        Ok(results)
    }

    /// Returns a clone with the tag of its unfinished operation. If it has both, its addition was
    /// being undone, and the removal continues.
    fn tagged(&self, droplet: &Droplet, observation: &Observation) -> Option<TaggedClone> {
        let draining = droplet.draining().map(|operation| (operation.draining(), operation.at));
        let (tag, since) =
            draining.or_else(|| Some((droplet.pending_tag()?.clone(), droplet.pending()?.at)))?;
        let may_lack_cluster_tag =
            observation.leaves_by_tag(&self.spec) || legacy::is_marked(droplet);
        Some(TaggedClone {
            id: droplet.id,
            name: droplet.name.clone(),
            tag,
            since,
            may_lack_cluster_tag,
        })
    }

    /// Completes the tags of a clone of version `2f7c62e`, so that it is one of ours from now on.
    async fn add_missing_tags(&self, id: DropletId) -> Result<(), OperationError> {
        let start = self.start();
        let Some(droplet) = start.read_droplet(id).await? else { return Ok(()) };
        for tag in legacy::missing_tags(&droplet, &self.spec) {
            start.tag(&tag, id).await?;
        }
        Ok(())
    }

    /// Deletes the tag that version `2f7c62e` puts on clones that lose the cluster's tag, unless
    /// another one still needs it.
    async fn delete_leaving_tag(&self, clones: &[Droplet]) {
        let tag = legacy::leaving_tag(&self.spec.tag);
        if !clones.iter().any(|clone| clone.has_tag(&tag)) {
            return;
        }
        let is_unused =
            |droplets: Vec<Droplet>| droplets.iter().all(|droplet| droplet.has_tag(&self.spec.tag));
        if self.cloud.droplets(&tag).await.is_ok_and(is_unused)
            && self.start().check_lock().await.is_ok()
        {
            self.attempt(self.cloud.delete_tag(&tag)).await;
        }
    }
}

async fn recover_addition(
    work: &DropletWork<'_>,
    observation: &Observation,
    mut clone: TaggedClone,
) -> DropletResult {
    work.set_leftover(Some(Leftover::Visible));
    let member = observation.member(clone.id);
    let operation = OperationTag::parse_pending(&clone.tag);
    let was_left_to_cloud = OperationTag::parse_adding(&clone.tag).is_some();
    let is_twin = |other: &Droplet| other.id < clone.id && other.pending() == operation;
    let why = if observation.members.iter().any(|member| is_twin(&member.droplet)) {
        Some("it was created twice")
    } else if member.is_some_and(|member| member.droplet.status == DropletStatus::New) {
        Some("its creation did not end")
    } else if member.is_some_and(|member| is_taken_back(work, member, observation)) {
        Some("its version was rolled back")
    } else if !was_left_to_cloud
        && member.is_none_or(|m| !m.attached)
        && is_late(work, &clone).await
    {
        Some("it did not become ready in time")
    } else {
        None
    };
    let readiness = find_readiness(work, member).await?;
    if was_left_to_cloud {
        clone = creation::take_over(work, clone).await?;
    }
    match why {
        Some(why) => Ok(join::undo_addition(work, &clone).await?.and(Some(why.to_owned()))),
        None => join::bring_into_service(work, &clone, readiness).await,
    }
}

/// A person may have attached an unprepared clone. It is not prepared while it serves, and loses
/// its tag.
async fn find_readiness(
    work: &DropletWork<'_>,
    clone: Option<&Member>,
) -> Result<Readiness, OperationError> {
    match clone.filter(|clone| clone.droplet.has_tag(UNPREPARED_TAG)) {
        Some(clone) if clone.attached && work.run.spec.has_load_balancer() => {
            work.untag(UNPREPARED_TAG, clone.droplet.id).await.map(|()| Readiness::Ready)
        }
        Some(_) => Ok(Readiness::Unprepared),
        None => Ok(Readiness::Ready),
    }
}

/// Returns true if the version of a clone is rejected, or a release created it and wants another
/// version by now.
fn is_taken_back(work: &DropletWork<'_>, clone: &Member, observation: &Observation) -> bool {
    let is_other =
        |release: &Release| release.target().is_of(&clone.droplet, &work.run.spec) == Some(false);
    let is_of_release = clone.droplet.tags.iter().any(|tag| parse_replaces(tag).is_some());
    observation.may_run_rejected(clone)
        || (is_of_release && observation.release.as_ref().is_some_and(is_other))
}

/// Returns true if there was time for a complete operation, and for another one that tried to
/// finish it. The time starts when DigitalOcean has created the clone.
async fn is_late(work: &DropletWork<'_>, clone: &TaggedClone) -> bool {
    let preparation =
        work.run.preparation().map(|preparation| preparation.timeout).unwrap_or_default();
    let limit = (work.run.spec.timing.longest_operation() + preparation) * 2;
    let is_late = |since| elapsed(since, work.run.cloud.clock().now()) > limit;
    if !is_late(clone.since) {
        return false;
    }
    let Ok(actions) = work.run.cloud.actions(clone.id).await else { return false };
    let creation = actions.iter().find(|action| action.kind == "create");
    creation.and_then(|action| action.completed_at).is_none_or(is_late)
}
