//! Adds one clone: create, boot, prepare, join, clean up. It carries its own pending tag from the
//! create request until it is serving. If a step fails, the addition is undone.

use tokio::time::{sleep, timeout};

use super::leave::{FINISHING, KEPT, REMOVED};
use super::{Form, TaggedClone, balancer, check, creation, deletion, final_logs, prepare};
use crate::control::scaling::Phase;
use crate::control::scaling::result::{
    Done, DropletResult, HOW_TO_FINISH, OperationError, ResultText,
};
use crate::control::scaling::run::{BackoffScope, DropletWork, Leftover};
use crate::io::cloud::{DynCloud, NewDroplet};
use crate::model::cluster::{
    DropletId, FailureClass, Observation, OperationTag, Role, UNPREPARED_TAG,
};
use crate::model::policy::Refusal;

const SERVING: ResultText = ResultText::new(["is serving", "are serving"]);

/// DigitalOcean has not created the clone yet. A later operation brings it into service.
const CREATING: ResultText = ResultText::unfinished([
    "is still being created, and will be put into service later",
    "are still being created, and will be put into service later",
]);

/// Whether a new clone still needs `clone.prepare`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Readiness {
    Unprepared,
    Ready,
}

/// Creates a clone and brings it into service.
pub async fn add(
    work: &DropletWork<'_>,
    mut new: NewDroplet,
    other_sizes: &[String],
    operation: &OperationTag,
    may_lack_cluster_tag: bool,
) -> DropletResult {
    work.enter(Phase::Create);
    let size = new.size.clone();
    let id = creation::create(work, &mut new, other_sizes, &operation.pending()).await?;
    work.set_droplet(id);
    let is_unprepared =
        work.run.preparation().is_some() || new.tags.iter().any(|tag| tag == UNPREPARED_TAG);
    let tag = operation.pending();
    let clone = TaggedClone { id, name: new.name, tag, since: operation.at, may_lack_cluster_tag };
    let done = bring_into_service(
        work,
        &clone,
        if is_unprepared { Readiness::Unprepared } else { Readiness::Ready },
    )
    .await?;
    let is_other_size = new.size != size;
    Ok(done
        .and(is_other_size.then(|| {
            format!("as {}, because {size} is not available in {}", new.size, new.region)
        })))
}

/// Brings a new clone into service, or removes it.
pub async fn bring_into_service(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    readiness: Readiness,
) -> DropletResult {
    match boot_and_join(work, clone, readiness).await {
        Ok(done) => Ok(done),
        Err(OperationError::Failed { class: FailureClass::Health, text })
            if is_mass_failure(work).await =>
        {
            finish_addition(work, clone).await;
            let why = "most droplets are failing and the health check itself may be wrong";
            let kept = Done::new(&clone.name, KEPT).and(Some(format!("{text}, but {why}")));
            // Unless overload explains that, the backoff of this failure has to stop further
            // additions.
            let is_failure = !Form::of(&work.run.spec).fails_from_overload()
                && work.run.options.backoff == BackoffScope::Scaling;
            if is_failure {
                Err(OperationError::failed(FailureClass::Health, kept.text()))
            } else {
                Ok(kept)
            }
        }
        // While the API fails, the state of the droplet is unknown and it cannot be removed.
        Err(stop @ OperationError::Failed { class: FailureClass::Api, .. }) => {
            Err(stop.and(HOW_TO_FINISH))
        }
        Err(stop) => Err(match (stop, undo_addition(work, clone).await) {
            (OperationError::Refused(refusal), Ok(_)) => OperationError::Refused(refusal),
            (stop, Ok(undone)) => stop.and(&undone.text()),
            (stop, Err(rest)) => stop.and(&rest.text()),
        }),
    }
}

async fn is_mass_failure(work: &DropletWork<'_>) -> bool {
    let observation = work.run.reader.lock().await.observer.read_with_health().await;
    observation.is_ok_and(|observation| observation.mass_failure().is_some())
}

async fn boot_and_join(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    readiness: Readiness,
) -> DropletResult {
    work.enter(Phase::Boot);
    let droplet = creation::boot(work, clone).await;
    // Unless the API failed, we have seen the droplet or know that it is gone.
    if !matches!(droplet, Err(OperationError::Failed { class: FailureClass::Api, .. })) {
        work.set_leftover(Some(Leftover::Visible));
    }
    let Some(droplet) = droplet? else {
        clone.require_ours(work).await?;
        creation::hand_over(work, clone).await;
        return Ok(Done::new(&clone.name, CREATING));
    };
    let mut late_start = None;
    if readiness == Readiness::Unprepared {
        // A person may have taken it over during its boot.
        clone.require_ours(work).await?;
        late_start = Box::pin(prepare::prepare(work, clone, &droplet)).await?;
    }
    if late_start.is_none() {
        late_start = Box::pin(check::wait_for_check(work, &droplet)).await?;
    }
    let observation = work.read_cluster().await?;
    check_maximum(work, &observation, clone)?;
    let droplet = clone.require_ours(work).await?.unwrap_or(droplet);
    let intake = observation.require_intake(&work.run.spec).map_err(Refusal::from)?;
    let mut remark = match (
        Box::pin(Form::of(&work.run.spec).join(work, &droplet, &observation)).await,
        &late_start,
    ) {
        (Err(stop @ OperationError::Failed { class: FailureClass::Health, .. }), Some(cause)) => {
            return Err(stop.and(cause));
        }
        (joined, _) => joined?,
    };
    if let Some(project) = intake.project(&work.run.spec)
        && !work.run.attempt(work.run.cloud.assign_to_project(project, clone.id)).await
        && work.run.spec.clone.project.is_some()
    {
        remark.get_or_insert_with(|| "it could not be moved to its project".to_owned());
    }
    finish_addition(work, clone).await;
    Ok(Done::new(&clone.name, SERVING).and(late_start).and(remark))
}

/// Refuses if there are too many clones: two controllers may have created one at the same time. Of
/// the clones that are being added, the newest ones are removed. Guests do not count.
fn check_maximum(
    work: &DropletWork<'_>,
    observation: &Observation,
    clone: &TaggedClone,
) -> Result<(), OperationError> {
    let has_precedence =
        |id: DropletId, is_pending: bool| id != clone.id && !(is_pending && id > clone.id);
    let members = observation.members.iter().filter(|member| member.role != Role::Guest);
    let others =
        members.filter(|member| has_precedence(member.droplet.id, member.is_pending())).count();
    let max = work.run.policy.in_force(observation).max;
    if others >= max + observation.extra_places() {
        return Err(Refusal::AtMaximum { max, off: 0 }.into());
    }
    Ok(())
}

/// Removes the pending tag once DigitalOcean lists the new clone. Until then only this tag leads to
/// it.
async fn finish_addition(work: &DropletWork<'_>, clone: &TaggedClone) {
    work.enter(Phase::Cleanup);
    let was_listed = work
        .run
        .reader
        .lock()
        .await
        .last
        .as_ref()
        .is_some_and(|(_, seen)| seen.member(clone.id).is_some());
    let is_listed = async {
        while !was_listed
            && !work
                .read_cluster()
                .await
                .is_ok_and(|observation| observation.member(clone.id).is_some())
        {
            sleep(work.run.spec.timing.step_poll).await;
        }
    };
    if timeout(Phase::Lock.deadline(&work.run.spec.timing), is_listed).await.is_err() {
        work.note("DigitalOcean does not list the clone yet");
    }
    if work.check_lock().await.is_ok() {
        clone.delete_pending_tag(work).await;
    }
}

/// Removes a clone that is not in service, or fails and says what remains.
pub async fn undo_addition(work: &DropletWork<'_>, clone: &TaggedClone) -> DropletResult {
    let done = match remove_addition(work, clone).await {
        Ok(achievement) => Done::new(&clone.name, achievement),
        Err(OperationError::Refused(refusal)) => {
            // It was protected or changed manually. From now on it is reported like any other
            // clone.
            clone.delete_pending_tag(work).await;
            Done::new(&clone.name, KEPT).and(Some(refusal.to_string()))
        }
        Err(OperationError::Failed { class, text }) => {
            let text =
                format!("{} (droplet {}) could not be removed: {text}", clone.name, clone.id);
            return Err(OperationError::failed(class, text).and(HOW_TO_FINISH));
        }
    };
    work.set_leftover(None);
    Ok(done)
}

/// Keeps the pending tag of a droplet that cannot be found: it may reappear. Unused tags are
/// deleted later.
async fn remove_addition(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
) -> Result<ResultText, OperationError> {
    let Some(droplet) = clone.check_removable(work).await? else { return Ok(REMOVED) };
    if Form::of(&work.run.spec).postpone_undoing(work, &droplet).await? {
        return Ok(FINISHING);
    }
    work.enter(Phase::Detach);
    let observation = work.read_cluster().await?;
    if let Some(balancer) = &observation.load_balancer {
        balancer::detach(work, balancer, clone.id).await?;
    }
    final_logs::keep(work, &droplet).await;
    deletion::with_fresh_reads(
        work,
        clone,
        deletion::delete(work, clone, observation.load_balancer.as_ref()),
    )
    .await?;
    work.enter(Phase::Cleanup);
    clone.delete_pending_tag(work).await;
    Ok(REMOVED)
}
