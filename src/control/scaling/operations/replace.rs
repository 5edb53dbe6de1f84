//! Carries out the step that `release` has chosen.

use futures::future;

use super::down::removal_requests;
use super::up::{addition_requests, droplet_from};
use crate::control::scaling::droplet::balancer::HealthResults;
use crate::control::scaling::droplet::leave::{Removal, RemovalOptions};
use crate::control::scaling::droplet::{TaggedClone, outside};
use crate::control::scaling::old_snapshots::delete_old_snapshots;
use crate::control::scaling::plan::{PlanContext, PlannedDroplet, PlannedDroplets, with_lock};
use crate::control::scaling::result::{Done, DropletResult, OperationError};
use crate::control::scaling::run::{DropletWork, Run, batch};
use crate::control::scaling::{Change, OperationKind, Phase, Plan, release_tags};
use crate::io::cloud::NewDroplet;
use crate::model::cluster::{
    DropletId, FailureClass, Observation, OperationTag, RETIRED_TAG, ReleaseFailure, ReleaseRecord,
    Verdict, free_clone_names, replaces_tag,
};
use crate::model::policy::{NotReleased, Refusal, ScalingAction};
use crate::model::release::{
    NextStep, Rollout, StepAction, Waiting, describe_end, droplet_names, next_step, remark_on_times,
};
use crate::util::text::capitalize;

impl OperationKind {
    /// Makes the next step of a release.
    pub const REPLACE: &'static Self = &Self {
        key: "replace",
        name: "Release step",
        activity: "Releasing a new version",
        title: "Continue the release",
        button: "continue",
        questions: ["Continue?"; 2],
        direction: ScalingAction::NoChange,
        is_scaling: true,
        phases: &[],
        request: |_| None,
    };

    pub(crate) const GO_BACK: &'static Self = &GO_BACK;

    pub(crate) fn is_going_back(&self) -> bool {
        std::ptr::eq(self, Self::GO_BACK)
    }
}

/// A step after the new version has failed. It is equal to any other step.
static GO_BACK: OperationKind =
    OperationKind { direction: ScalingAction::Down, ..*OperationKind::REPLACE };

/// Returns the step to make now, or why there is none.
fn next_action(
    PlanContext { observation, spec, policy, options }: &PlanContext<'_>,
) -> Result<StepAction, Refusal> {
    Err(match next_step(observation, spec, policy, options.own) {
        NextStep::Do(StepAction::Recover) => Refusal::Unfinished {
            droplets: observation.unfinished().map(|m| m.droplet.name.clone()).collect(),
        },
        NextStep::Do(action) => return Ok(action),
        NextStep::Wait(Waiting::Pause(remaining)) => Refusal::Paused { remaining },
        NextStep::Wait(Waiting::Lock(refusal)) => refusal,
        NextStep::Wait(_) => NotReleased::Waiting.into(),
        NextStep::Blocked(blockage) => blockage.into(),
        NextStep::Ended => NotReleased::NotRunning.into(),
    })
}

/// Plans the next step.
pub fn plan(context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, policy, .. } = *context;
    let action = next_action(context)?;
    let (base, intake) = (observation.require_base(spec)?, observation.require_intake(spec)?);
    let text = NextStep::Do(action.clone()).describe(observation, spec);
    let mut plan = context.plan_one(Change::Replace, base, text, Vec::new());
    match (action, Rollout::running(observation, spec, policy)) {
        (StepAction::Add { version, replaced, leaving }, Some(rollout)) => {
            let new =
                successors(&replaced, &rollout, |_| OperationTag::placeholder(observation.at))?;
            let removals = leaving.iter().flat_map(|id| removal_requests(*id, intake));
            let additions = new.iter().flat_map(|(new, _)| addition_requests(new, intake, spec));
            plan.requests = with_lock(removals.chain(additions));
            plan.droplets = PlannedDroplets::New {
                region: new[0].0.region.clone(),
                names: new.into_iter().map(|(new, _)| new.name).collect(),
                image: observation.image_name(version.image),
                size: version.size,
                price: rollout.price(),
            };
        }
        (StepAction::Remove(ids) | StepAction::Discard(ids), _) => {
            plan.requests = with_lock(ids.iter().flat_map(|id| removal_requests(*id, intake)));
            let clones = ids
                .iter()
                .filter_map(|id| observation.member(*id))
                .map(PlannedDroplet::new)
                .collect();
            plan.droplets = PlannedDroplets::Existing { clones };
        }
        _ => {}
    }
    Ok(plan)
}

/// Returns a new droplet for each old one.
fn successors(
    replaced: &[DropletId],
    rollout: &Rollout<'_>,
    operation_tag: impl Fn(usize) -> OperationTag,
) -> Result<Vec<(NewDroplet, OperationTag)>, Refusal> {
    let Rollout { observation, spec, .. } = *rollout;
    let (base, image) = (&observation.require_base(spec)?.droplet, rollout.require_image()?);
    let taken = observation
        .members
        .iter()
        .map(|m| m.droplet.name.as_str())
        .chain([spec.base_droplet.as_str()]);
    let new = free_clone_names(&spec.clone_prefix, taken).zip(replaced).enumerate().map(
        |(index, (name, old))| {
            let operation = operation_tag(index);
            let mut new = droplet_from(image, observation, spec, base, &name, &operation)?;
            new.size.clone_from(&rollout.target().size);
            new.tags.push(replaces_tag(*old, observation.at));
            Ok((new, operation))
        },
    );
    new.collect()
}

impl Run {
    /// Makes the next step.
    pub async fn replace(&self) -> Result<Vec<DropletResult>, OperationError> {
        let (start, spec) = (self.start(), &*self.spec);
        let (observation, planned) = self.lock_cluster().await?;
        let (observation, policy) = (&*observation, &self.policy.in_force(&observation));
        let action =
            next_action(&PlanContext { observation, spec, policy, options: self.plan_options() })?;
        let base = observation.require_base(spec).map_err(Refusal::from)?;
        let done = |text: String| vec![Ok(Done::sentence(text))];
        Ok(match (action, Rollout::running(observation, spec, policy)) {
            // Every operation does that as soon as it has the lock.
            (StepAction::Restore, _) => {
                done(format!("{} has the tags of the release again", base.droplet.name))
            }
            (StepAction::Finish, rollout) => {
                vec![Ok(self.finish(rollout.as_ref(), base.droplet.id, observation).await?)]
            }
            (StepAction::Recover, _) | (_, None) => {
                return Err(Refusal::from(NotReleased::NotRunning).into());
            }
            (StepAction::Add { replaced, leaving, .. }, Some(rollout)) => {
                self.add_successors(&replaced, &leaving, &rollout).await?
            }
            (StepAction::Judge(verdict), Some(rollout)) => {
                start.enter(Phase::Mark);
                vec![self.store_verdict(verdict, &rollout).await]
            }
            (StepAction::Remove(_), _) => {
                let results = self.remove_planned(&planned, observation).await;
                if results.iter().all(Result::is_ok) {
                    self.set_release_result(None);
                }
                results
            }
            (StepAction::Discard(_), _) => {
                self.set_release_result(Some(FailureClass::Health));
                self.remove_planned(&planned, observation).await
            }
            (StepAction::Keep(ids), _) => {
                release_tags::unpair(&start, observation, |new, _| ids.contains(&new)).await?;
                done(format!("{} stays as an additional clone", droplet_names(&ids, observation)))
            }
            (StepAction::RetireBase, _) => {
                start.tag(RETIRED_TAG, base.droplet.id).await?;
                let done = outside::take_out(&start, base).await?;
                release_tags::unpair(&start, observation, |_, old| old == base.droplet.id).await?;
                vec![Ok(done)]
            }
            (StepAction::ReturnBase, _) => {
                vec![outside::put_back(&start, observation, base, HealthResults::Any).await]
            }
        })
    }

    /// The tag of the running release goes last, so that whoever continues it also deletes the rest
    /// of the snapshots.
    async fn finish(
        &self,
        rollout: Option<&Rollout<'_>>,
        base: DropletId,
        observation: &Observation,
    ) -> DropletResult {
        let (start, mut snapshots) = (self.start(), None);
        start.enter(Phase::Cleanup);
        if let Some(rollout) = rollout {
            release_tags::record_end(&start, &rollout.record, base).await?;
            snapshots = Box::pin(delete_old_snapshots(&start, observation)).await;
        }
        if let Err(error) = release_tags::end_release(&start, observation).await {
            return Err(match &snapshots {
                Some(report) => error.and(&capitalize(report)),
                None => error,
            });
        }
        let end = rollout.map_or_else(
            || "its start was interrupted".to_owned(),
            |_| describe_end(observation, &self.spec),
        );
        Ok(Done::sentence(format!("Release finished: {end}")).and(snapshots))
    }

    /// Adds successors while other clones leave. Without room, those leave first.
    async fn add_successors(
        &self,
        replaced: &[DropletId],
        leaving: &[DropletId],
        rollout: &Rollout<'_>,
    ) -> Result<Vec<DropletResult>, OperationError> {
        let (observation, sizes) = (rollout.observation, rollout.fallback_sizes());
        let new = || successors(replaced, rollout, |index| self.operation_tag(index));
        let old: Vec<PlannedDroplet> = leaving
            .iter()
            .filter_map(|id| observation.member(*id))
            .map(PlannedDroplet::new)
            .collect();
        let names = new()?.into_iter().map(|(new, _)| (None, new.name));
        let mut additions = self.work_on(
            names.chain(old.iter().map(|clone| (Some(clone.droplet), clone.name.clone()))),
        );
        let removal = Self::remove_together(additions.split_off(replaced.len()), &old, observation);
        let (results, mut removed) = if rollout.room(false).is_ok() {
            future::join(self.add_all(additions, new()?, sizes, observation), removal).await
        } else {
            let removed = removal.await;
            if !removed.iter().all(Result::is_ok) {
                return Ok(removed);
            }
            let seen = self
                .start()
                .read_cluster_until(|seen| leaving.iter().all(|id| seen.member(*id).is_none()))
                .await?;
            Rollout {
                observation: &seen,
                policy: &self.policy.in_force(&seen),
                record: rollout.record.clone(),
                ..*rollout
            }
            .room(false)?;
            (self.add_all(additions, new()?, sizes, &seen).await, removed)
        };
        let version = rollout.observation.version_name(rollout.target());
        let mut results: Vec<DropletResult> =
            results.into_iter().map(|result| Ok(result?.of(&version))).collect();
        if results.iter().any(is_broken) {
            results.extend(self.handle_broken(rollout).await);
        }
        results.append(&mut removed);
        Ok(results)
    }

    /// Draws the consequence from a new droplet that did not get into service: rejects its version
    /// if that is new.
    pub async fn handle_broken(&self, rollout: &Rollout<'_>) -> Option<DropletResult> {
        let verdict = rollout.is_judged().then_some(Verdict::Fails(ReleaseFailure::NotStarted));
        let result =
            future::OptionFuture::from(verdict.map(|verdict| self.store_verdict(verdict, rollout)))
                .await;
        self.set_release_result(Some(FailureClass::Health));
        result
    }

    async fn store_verdict(&self, verdict: Verdict, rollout: &Rollout<'_>) -> DropletResult {
        let remark = remark_on_times(rollout.observation);
        let (version, why) =
            (rollout.observation.version_name(rollout.target()), verdict.reason() + &remark);
        let accepted = match verdict {
            // The plan and the end of the release say why.
            Verdict::NotChecked(_) => {
                format!("{version} passes the health check, and is in use now{remark}")
            }
            _ => format!("{version} is in use now, and {verdict}{remark}"),
        };
        let record = ReleaseRecord { verdict: Some(verdict), ..rollout.record.clone() };
        let release = if record.has_failed() {
            rollout.release.rejected()
        } else {
            rollout.release.accepted()
        };
        release_tags::write_release(&self.start(), &release, &record, rollout.observation).await?;
        self.set_release_result(None);
        if record.has_failed() {
            let text = if rollout.is_renewal() {
                format!("the renewal has stopped, and {version} stays in use: {why}")
            } else {
                NotReleased::Rejected { version, why }.to_string()
            };
            return Err(OperationError::failed(FailureClass::Health, text));
        }
        Ok(Done::sentence(accepted))
    }

    async fn remove_planned(&self, plan: &Plan, observation: &Observation) -> Vec<DropletResult> {
        let work = self
            .work_on(plan.existing().iter().map(|clone| (Some(clone.droplet), clone.name.clone())));
        Self::remove_together(work, plan.existing(), observation).await
    }

    /// Removes droplets in parallel.
    async fn remove_together(
        work: Vec<DropletWork<'_>>,
        old: &[PlannedDroplet],
        observation: &Observation,
    ) -> Vec<DropletResult> {
        let removals = work.into_iter().zip(old).map(|(work, clone)| async move {
            batch::wait_for_turn(&work, observation).await;
            let clone = TaggedClone::leaving(&work, clone, observation);
            let done =
                work.end(Removal::new(&work, &clone, RemovalOptions::REPLACED).run(None).await)?;
            release_tags::unpair(&work, observation, |new, old| [new, old].contains(&clone.id))
                .await?;
            let image =
                observation.member(clone.id).and_then(|member| observation.image_of(member));
            Ok(image.into_iter().fold(done, |done, image| done.of(&observation.image_name(image))))
        });
        future::join_all(removals).await
    }
}

/// Returns true if a new droplet itself has failed, and not the API.
pub fn is_broken(result: &DropletResult) -> bool {
    matches!(
        result,
        Err(OperationError::Failed { class: FailureClass::Boot | FailureClass::Health, .. })
    )
}
