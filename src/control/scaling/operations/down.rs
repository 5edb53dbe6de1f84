//! Scales down: chooses the clones, and lets them leave one after another. `droplet::leave` has the
//! steps for each one.

use std::borrow::Cow;
use std::fmt::{Display, Write};
use std::ptr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future;
use serde::Serialize;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

use crate::compat::scaling as released;
use crate::control::scaling::droplet::leave::{Removal, RemovalOptions};
use crate::control::scaling::droplet::{Form, TaggedClone};
use crate::control::scaling::plan::{
    PlanContext, PlannedDroplet, PlannedDroplets, format_price, with_lock,
};
use crate::control::scaling::result::{Done, DropletResult, OperationError, ResultText};
use crate::control::scaling::run::{DropletWork, Run};
use crate::control::scaling::{Change, OperationKind, Phase, Plan, Selection};
use crate::io::cloud::{ApiRequest, DynCloud};
use crate::model::cluster::{
    Cost, DropletId, FailureClass, Health, Intake, Member, REBOOTING_TAG, Role,
};
use crate::model::policy::{NotRemovable, Refusal, ScalingAction};

impl OperationKind {
    pub const DOWN: &'static Self = &Self {
        key: "down",
        name: "Scale-down",
        activity: "Scaling down",
        title: "Scale down",
        button: "remove",
        questions: ["Remove it?", "Remove them?"],
        direction: ScalingAction::Down,
        is_scaling: true,
        phases: &[
            Phase::Lock,
            Phase::Mark,
            Phase::Detach,
            Phase::Drain,
            Phase::Shutdown,
            Phase::Delete,
            Phase::Cleanup,
        ],
        request: |droplet| {
            Some(released::Change::Down(
                droplet.map_or(Selection::Count(1), |droplet| Selection::Droplets(vec![droplet])),
            ))
        },
    };

    pub(crate) const START_DRAINING: &'static Self = &START_DRAINING;
    pub(crate) const REMOVE_IDLE: &'static Self = &REMOVE_IDLE;

    pub(crate) fn only_starts_draining(&self) -> bool {
        ptr::eq(self, Self::START_DRAINING)
    }

    pub(crate) fn removes_idle(&self) -> bool {
        ptr::eq(self, Self::REMOVE_IDLE)
    }
}

/// The first part of scaling down for workers, which leaves them to finish their jobs. Both parts
/// are equal to the whole, since they are one operation for people. They are statics, so that their
/// addresses identify them.
static START_DRAINING: OperationKind =
    OperationKind { phases: &[Phase::Lock, Phase::Mark], ..*OperationKind::DOWN };

/// The second part, after their last jobs.
static REMOVE_IDLE: OperationKind = OperationKind {
    activity: "Removing idle queue workers",
    // The first part has changed the number of droplets that serve.
    direction: ScalingAction::NoChange,
    phases: &[],
    ..*OperationKind::DOWN
};

/// The operation ended before it worked on the clone.
const UNCHANGED: ResultText = ResultText::unfinished(["was not changed", "were not changed"]);

/// Plans to remove the selected clones, or as many as possible. Refuses if none can be removed.
pub fn plan(selection: &Selection, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, options, .. } = *context;
    observation.require_base(spec)?;
    let intake = observation.require_intake(spec)?;
    let of_drains = Refusal::of_drains(observation, spec);
    if let Some(refusal) = of_drains.filter(|_| !options.force) {
        return Err(refusal);
    }
    let failure = observation.mass_failure();
    if let Some(failure) = failure.filter(|_| !options.force) {
        return Err(Refusal::MassFailure(failure));
    }
    let targets: Vec<Option<DropletId>> = match selection {
        Selection::Count(count) => vec![None; *count],
        Selection::Droplets(ids) => ids.iter().copied().map(Some).collect(),
    };
    let (mut rest, mut clones, mut limit) =
        (Cow::Borrowed(observation), Vec::<&Member>::new(), None);
    for target in &targets {
        if let Some(previous) = clones.last() {
            rest.to_mut().members.retain(|member| member.droplet.id != previous.droplet.id);
        }
        match choose(*target, &PlanContext { observation: &rest, ..*context })
            .map(|clone| clone.droplet.id)
        {
            Ok(id) => clones.extend(observation.member(id)),
            Err(refusal) if clones.is_empty() => return Err(refusal),
            Err(refusal) => {
                limit = Some(refusal);
                break;
            }
        }
    }
    if clones.is_empty() {
        return Err(Refusal::NoClone { guests: observation.count_guests() });
    }
    let mut warnings = context.check_scaling()?;
    warnings.extend(failure.map(|failure| failure.to_string()));
    if spec.lacks_drain() && clones.iter().any(|clone| !clone.is_off()) {
        warnings
            .push("running jobs will be interrupted, because `clone.drain` is not set".to_owned());
    }
    let is_current = |m: &&Member| m.role == Role::Clone && !observation.is_outdated(m, spec);
    if observation.kept_clone(spec).is_some()
        && observation.serving().filter(is_current).all(|m| clones.contains(&m))
    {
        warnings.push(
            "no droplet will run the version in use, because the base droplet runs another one"
                .to_owned(),
        );
    }
    let (count, all) = (clones.len(), targets.len());
    warnings.extend(
        limit.as_ref().map(|limit| format!("only {count} of {all} clones can be removed: {limit}")),
    );
    let count_after = context.count_staying() - clones.len();
    let marker = ApiRequest::add_tag("<marker>", "<base>");
    let removals = clones.iter().flat_map(|clone| removal_requests(clone.droplet.id, intake));
    Ok(Plan {
        change: Change::Down(Selection::Droplets(
            clones.iter().map(|clone| clone.droplet.id).collect(),
        )),
        text: describe(&clones, count_after, context),
        count_after,
        warnings,
        requests: with_lock(
            marker.into_iter().chain([ApiRequest::create_tag("<log>")]).chain(removals),
        ),
        droplets: PlannedDroplets::Existing {
            clones: clones.into_iter().map(PlannedDroplet::new).collect(),
        },
        limit,
    })
}

/// Returns this clone, or the one that scaling down would choose.
fn choose<'a>(target: Option<DropletId>, context: &PlanContext<'a>) -> Result<&'a Member, Refusal> {
    let PlanContext { observation, spec, policy, options } = *context;
    let next = || observation.next_to_remove(spec, options.force);
    let none = || Refusal::NoClone { guests: observation.count_guests() };
    let clone = target.map_or_else(|| next().ok_or_else(none), |id| find_removable(id, context))?;
    // Automatic scaling only chooses a clone itself to replace it because it is unhealthy.
    let is_failing = clone.is_in_rotation() && clone.health == Health::Unhealthy;
    if target.is_some() && !options.force && !is_failing {
        return Err(Refusal::NotRemovable {
            name: clone.droplet.name.clone(),
            why: NotRemovable::NotFailing,
        });
    }
    if clone.serves() && !observation.can_scale_down(clone.droplet.id, policy.min) {
        return Err(Refusal::AtMinimum { min: policy.min });
    }
    if !options.force
        && let Some(failure) = observation.mass_failure_without(clone.droplet.id)
    {
        return Err(Refusal::MassFailure(failure));
    }
    Ok(clone)
}

/// Returns the member with this id, if it may be removed.
fn find_removable<'a>(id: DropletId, context: &PlanContext<'a>) -> Result<&'a Member, Refusal> {
    let Some(member) = context.observation.member(id) else {
        return Err(Refusal::NotRemovable {
            name: format!("droplet {id}"),
            why: NotRemovable::Unknown,
        });
    };
    let why = match member.role {
        Role::Base => NotRemovable::Base,
        Role::Guest => NotRemovable::Guest,
        Role::Clone if member.droplet.is_protected(context.spec) => NotRemovable::Protected,
        Role::Clone if member.is_draining() => NotRemovable::Draining,
        Role::Clone if member.droplet.has_tag(REBOOTING_TAG) => {
            return Err(Refusal::Unfinished { droplets: vec![member.droplet.name.clone()] });
        }
        Role::Clone => return Ok(member),
    };
    Err(Refusal::NotRemovable { name: member.droplet.name.clone(), why })
}

fn describe(clones: &[&Member], count_after: usize, context: &PlanContext<'_>) -> String {
    let mut text = String::new();
    for clone in clones {
        let (droplet, cluster) = (&clone.droplet, &context.spec.name);
        let (name, id, price) = (&droplet.name, droplet.id, format_price(droplet.size.price));
        let what = Form::of(context.spec).describe_removal(clone, context.spec);
        let _ =
            writeln!(text, "Remove clone {name} (id {id}, {price}) from cluster {cluster}. {what}");
    }
    let prices = Cost::sum(clones.iter().map(|clone| clone.droplet.size.price));
    text + &context.describe_total(count_after, -1.0, prices)
}

/// The requests that remove a clone, which may not exist yet.
pub fn removal_requests<'a>(
    id: impl Display + Serialize + Copy,
    intake: impl Into<Intake<'a>>,
) -> Vec<ApiRequest> {
    let intake = intake.into();
    let marks = removal_tags(intake).flat_map(|tag| ApiRequest::add_tag(tag, id));
    marks.chain(marked_removal_requests(id, intake)).collect()
}

fn removal_tags(intake: Intake<'_>) -> impl DoubleEndedIterator<Item = &'static str> {
    matches!(intake, Intake::Jobs { has_drain: true })
        .then_some("<finishing>")
        .into_iter()
        .chain(["<draining>"])
}

/// The requests that remove a clone which has the tags for that.
pub fn marked_removal_requests(
    id: impl Display + Serialize + Copy,
    intake: Intake<'_>,
) -> Vec<ApiRequest> {
    let mut requests = Vec::new();
    match intake {
        Intake::ById(balancer) => requests.push(ApiRequest::detach(&balancer.id, &[id])),
        Intake::ByTag(_, tag) => requests.push(ApiRequest::untag_droplet(tag, id)),
        Intake::Jobs { .. } => {}
    }
    requests.extend(ApiRequest::add_tag("<check>", id));
    requests.extend([
        ApiRequest::shut_down(id),
        ApiRequest::delete_droplet(id),
        ApiRequest::delete_tag("<check>"),
    ]);
    requests.extend(removal_tags(intake).rev().map(ApiRequest::delete_tag));
    requests
}

impl Run {
    /// Removes the planned clones.
    pub async fn down(&self) -> Result<Vec<DropletResult>, OperationError> {
        let (observation, planned) = self.lock_cluster().await?;
        self.write_cooldown_tag().await?;
        // Without it, only `history` is incomplete.
        self.attempt(self.cloud.create_tag(self.record_tag(&observation, planned.count_after)))
            .await;
        let work = self.work_on(
            planned.existing().iter().map(|clone| (Some(clone.droplet), clone.name.clone())),
        );
        // Tagged only when it is the clone's turn, because the time says since when it has been
        // draining.
        let observation = &observation;
        let leave =
            |clone| move |work: &DropletWork<'_>| TaggedClone::leaving(work, clone, observation);
        let clones =
            work.into_iter().zip(planned.existing()).map(|(work, clone)| (work, leave(clone)));
        let (options, valid_for) = if self.options.is_confirmed {
            (RemovalOptions::CONFIRMED, Duration::MAX)
        } else {
            // After the cooldown autoscaling decides again, since the load may have risen.
            (RemovalOptions::AUTOMATIC, self.policy.scaling_interval)
        };
        let mut results = self.remove_all(clones, options, valid_for).await;
        results.extend(planned.limit.map(|refusal| Err(refusal.into())));
        Ok(results)
    }

    /// Removes clones. They leave the load balancer one after another, until one fails for a reason
    /// that applies to the others as well. Their connections end at the same time. No removal
    /// starts after `valid_for`.
    pub async fn remove_all<'a, L: FnOnce(&DropletWork<'a>) -> TaggedClone>(
        &self,
        clones: impl Iterator<Item = (DropletWork<'a>, L)>,
        options: RemovalOptions,
        valid_for: Duration,
    ) -> Vec<DropletResult> {
        let (started_at, turns, is_stopped) =
            (Instant::now(), &AsyncMutex::new(()), &AtomicBool::new(false));
        let removals = clones.map(|(work, leave)| async move {
            let turn = turns.lock().await;
            let clone = leave(&work);

            if is_stopped.load(Ordering::Relaxed) || started_at.elapsed() >= valid_for {
                return Ok(Done::new(&clone.name, UNCHANGED));
            }
            let result = work.end(Removal::new(&work, &clone, options).run(Some(turn)).await);
            let affects_others = match &result {
                Err(OperationError::Refused(refusal)) if refusal.needs_clone() => {
                    // Only the first reason counts.
                    let _ = self.needs_clones.set(refusal.clone());
                    true
                }
                Err(OperationError::Failed { class, .. }) => *class == FailureClass::Api,
                _ => false,
            };
            is_stopped.fetch_or(affects_others, Ordering::Relaxed);
            result
        });
        future::join_all(removals).await
    }
}
