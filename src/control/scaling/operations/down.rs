//! Scales down: chooses the clones, and lets them leave one after another. `droplet::leave` has the
//! steps for each one.
//!
//! Without a load balancer, the clones are queue workers. The operation then ends once the clone
//! has its finishing tag, and `clone.drain` runs without the lock. When that command reports the
//! clone idle, a second step adds the draining tag and deletes the clone. A queue worker can be
//! restarted and take jobs again, so the idle report expires after ten minutes, or at once after an
//! action such as a reboot.

use std::borrow::Cow;
use std::fmt::Display;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures::future;
use serde::Serialize;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::Instant;

use crate::control::scaling::droplet::leave::{Removal, RemovalOptions};
use crate::control::scaling::droplet::{ClusterKind, TaggedClone};
use crate::control::scaling::plan::{
    CostChange, PlanContext, PlannedDroplet, PlannedDroplets, format_price, with_lock,
};
use crate::control::scaling::result::{Done, DropletResult, OperationError, Outdated, ResultText};
use crate::control::scaling::run::{DropletWork, Run, lock, records};
use crate::control::scaling::{Change, Plan, PlanLine, PlanText, Selection, resize};
use crate::io::cloud::ApiRequest;
use crate::model::cluster::{
    Cost, Droplet, DropletId, FailureClass, Health, Intake, Member, Observation, REBOOTING_TAG,
    Role, advise,
};
use crate::model::policy::{NotRemovable, Refusal, Warning, WarningKind, Warnings};

/// The operation ended before it worked on the clone.
const UNCHANGED: ResultText = ResultText::unfinished(["was not changed", "were not changed"]);

/// Plans to remove the selected clones, or as many as possible. Refuses if none can be removed.
pub fn plan(selection: &Selection, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
    let PlanContext { observation, spec, options, .. } = *context;
    observation.require_base(spec)?;
    let intake = observation.require_intake(spec)?;
    if !options.force {
        if let Some(refusal) = Refusal::of_drains(observation, spec) {
            return Err(refusal);
        }
        if let Some(failure) = observation.mass_failure()
            && !ends_trial(selection, context)
        {
            return Err(Refusal::MassFailure(failure));
        }
    }
    let Choice { clones, wanted, limit } = choose_all(selection, context)?;
    let ids: Vec<DropletId> = clones.iter().map(|clone| clone.droplet.id).collect();

    let mut warnings = context.check_scaling(&ids)?;
    warnings.extend(removal_warnings(&clones, context).0);
    if let Some(limit) = &limit {
        warnings.push(advise!(
            "only {} of {wanted} clones can be removed: {}",
            clones.len(),
            limit
        ));
    }

    let mut requests = Vec::from(ApiRequest::add_tag("<marker>", "<base>"));
    requests.extend(["<log>", "<work>"].map(ApiRequest::create_tag));
    requests.extend(ids.iter().flat_map(|id| removal_requests(*id, intake)));
    requests.extend([ApiRequest::create_tag("<result>"), ApiRequest::delete_tag("<work>")]);

    let count_after = context.count_staying() - clones.len();
    Ok(Plan {
        change: Change::Down(Selection::Droplets(ids)),
        text: describe(&clones, count_after, context),
        count_after,
        warnings,
        requests: with_lock(requests),
        droplets: PlannedDroplets::Existing {
            clones: clones.into_iter().map(PlannedDroplet::new).collect(),
        },
        limit,
    })
}

/// Returns true if the only selected clone was added to test the health check, and has failed it.
fn ends_trial(selection: &Selection, context: &PlanContext<'_>) -> bool {
    let Selection::Droplets(ids) = selection else { return false };
    let [id] = ids[..] else { return false };
    context.observation.member(id).is_some_and(|clone| clone.is_failing_trial(context.spec))
}

/// The clones to remove, at least one.
struct Choice<'a> {
    clones: Vec<&'a Member>,
    wanted: usize,
    /// The reason why there are fewer than wanted.
    limit: Option<Refusal>,
}

/// Chooses one clone after another, each from the cluster that remains without the previous ones.
fn choose_all<'a>(selection: &Selection, context: &PlanContext<'a>) -> Result<Choice<'a>, Refusal> {
    let observation = context.observation;
    // For a `None`, `choose` picks the clone that is next to be removed.
    let targets: Vec<Option<DropletId>> = match selection {
        Selection::Count(count) => vec![None; *count],
        Selection::Droplets(ids) | Selection::Exceptions(ids) => {
            ids.iter().copied().map(Some).collect()
        }
    };
    let wanted = targets.len();

    let mut remaining = Cow::Borrowed(observation);
    let mut clones: Vec<&Member> = Vec::new();
    for target in targets {
        if let Some(previous) = clones.last() {
            remaining.to_mut().members.retain(|member| member.droplet.id != previous.droplet.id);
        }
        match choose(target, selection, &PlanContext { observation: &remaining, ..*context }) {
            Ok(chosen) => clones.extend(observation.member(chosen.droplet.id)),
            Err(refusal) if clones.is_empty() => return Err(refusal),
            Err(refusal) => return Ok(Choice { clones, wanted, limit: Some(refusal) }),
        }
    }

    if clones.is_empty() {
        return Err(Refusal::NoClone { guests: observation.count_guests() });
    }
    Ok(Choice { clones, wanted, limit: None })
}

fn removal_warnings(clones: &[&Member], context: &PlanContext<'_>) -> Warnings {
    let PlanContext { observation, spec, .. } = *context;
    let mut warnings = Warnings::default();
    if let Some(failure) = observation.mass_failure() {
        warnings.push(Warning::new(WarningKind::MassFailure, failure.to_string()));
    }
    if spec.lacks_drain() && clones.iter().any(|clone| !clone.is_off()) {
        let text = "running jobs will be interrupted, because `clone.drain` is not set";
        warnings.push(Warning::new(WarningKind::NoDrain, text));
    }
    for Member { droplet, .. } in clones {
        if let Some(attachments) = droplet.attachments() {
            warnings.push(format!(
                "{} has {}, which will be left without a droplet, and billed",
                droplet.name,
                attachments.names()
            ));
        }
    }

    let removes_all_current_clones = observation
        .serving()
        .filter(|member| member.role == Role::Clone && !observation.is_outdated(member, spec))
        .all(|member| clones.contains(&member));
    if observation.kept_clone(spec).is_some() && removes_all_current_clones {
        let text =
            "no droplet will run the version in use, because the base droplet runs another one";
        warnings.push(Warning::new(WarningKind::LastOfVersion, text));
    }
    warnings
}

/// Returns this clone, or the one that scaling down would choose.
fn choose<'a>(
    target: Option<DropletId>,
    selection: &Selection,
    context: &PlanContext<'a>,
) -> Result<&'a Member, Refusal> {
    let PlanContext { observation, spec, policy, options } = *context;
    let is_named_by_person = target.is_some() && options.force;
    if !is_named_by_person && let Some(refusal) = Refusal::of_reserved_clone(observation, spec) {
        return Err(refusal);
    }

    let clone = match target {
        Some(id) => find_removable(id, context)?,
        None => observation
            .next_to_remove(spec, options.force)
            .ok_or_else(|| Refusal::NoClone { guests: observation.count_guests() })?,
    };

    if !options.force
        && let Some(why) = why_no_longer_due(clone, selection, context)
    {
        return Err(Refusal::NotRemovable { name: clone.droplet.name.clone(), why });
    }

    if clone.may_serve() && !observation.can_scale_down(clone.droplet.id, policy.min) {
        return Err(Refusal::AtMinimum { min: policy.min });
    }
    if !options.force
        && !clone.is_failing_trial(spec)
        && let Some(failure) = observation.mass_failure_without(clone.droplet.id)
    {
        return Err(Refusal::MassFailure(failure));
    }
    Ok(clone)
}

/// Returns why a clone that autoscaling has picked should no longer be removed, or `None` if the
/// reason for its removal still holds.
fn why_no_longer_due(
    clone: &Member,
    selection: &Selection,
    context: &PlanContext<'_>,
) -> Option<NotRemovable> {
    let is_beyond_maximum = context.policy.is_exceeded_by_retired_base(context.observation);
    let (is_due, why_not) = match selection {
        Selection::Count(_) => return None,
        Selection::Droplets(_) => (clone.health == Health::Unhealthy, NotRemovable::NotFailing),
        Selection::Exceptions(_) => {
            (clone.is_unchecked() || is_beyond_maximum, NotRemovable::NoException)
        }
    };
    if is_due && clone.is_in_rotation() { None } else { Some(why_not) }
}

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

fn describe(clones: &[&Member], count_after: usize, context: &PlanContext<'_>) -> PlanText {
    let mut text = PlanText::default();
    for clone in clones {
        let Droplet { name, id, size, .. } = &clone.droplet;
        let cluster = &context.spec.name;
        let price = format_price(size.price);
        text.push(PlanLine::Droplet {
            action: format!("Remove clone {name} (id {id}, {price}) from cluster {cluster}"),
            course: ClusterKind::of(context.spec).describe_removal(clone, context.spec).to_owned(),
        });
    }

    let prices = Cost::sum(clones.iter().map(|clone| clone.droplet.size.price));
    let total = context.describe_total(count_after, CostChange::Removed(prices));
    if prices.unknown > 0 {
        text.push(total);
    } else {
        text.push(PlanLine::Price(format!("${:.2}/mo less. {total}", prices.monthly)));
    }
    text
}

/// Returns the requests that remove a clone. `id` can be a placeholder for a clone that does not
/// exist yet.
pub fn removal_requests<'a>(
    id: impl Display + Serialize + Copy,
    intake: impl Into<Intake<'a>>,
) -> Vec<ApiRequest> {
    let intake = intake.into();
    let marks = removal_tags(intake).iter().copied().flat_map(|tag| ApiRequest::add_tag(tag, id));
    marks.chain(marked_removal_requests(id, intake)).collect()
}

fn removal_tags(intake: Intake<'_>) -> &'static [&'static str] {
    match intake {
        Intake::Jobs { has_drain: true } => &["<finishing>", "<draining>"],
        _ => &["<draining>"],
    }
}

/// The requests that remove a clone that already has its draining tag.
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
    requests.extend(removal_tags(intake).iter().copied().rev().map(ApiRequest::delete_tag));
    requests
}

/// Locks the cluster, starts the cooldown, and removes the planned clones.
pub async fn execute(run: &Run) -> Result<Vec<DropletResult>, OperationError> {
    let (observation, planned) = lock::acquire(run).await?;
    check_reservation(run, &observation)?;
    records::start_cooldown(run).await?;

    let record = records::scaling_tag(run, &observation, &planned);
    // If this fails, only `history` is incomplete.
    run.attempt(|permit| permit.create_tag(&record)).await;

    let planned = resize::commit_to(run, planned, &observation)?;
    let clones = planned.existing();
    if run.options.is_confirmed && run.spec.has_load_balancer() {
        for clone in clones {
            run.handle.reversible.allow(clone.droplet);
        }
    }
    Box::pin(records::write_removal(run, clones)).await;

    let work = run.work_on(clones.iter().map(|clone| (Some(clone.droplet), clone.name.clone())));
    let departures = clones.iter().map(|clone| Departure::Planned(clone, &observation));
    let removals = work.into_iter().zip(departures).collect();

    let mut results = if run.options.is_confirmed {
        remove_all(run, removals, RemovalOptions::CONFIRMED, Duration::MAX).await
    } else {
        // Start no further removal once the cooldown's length has passed, because the load may have
        // risen since the decision.
        remove_all(run, removals, RemovalOptions::AUTOMATIC, run.policy.scaling_interval).await
    };
    if let Some(limit) = planned.limit {
        results.push(Err(limit.into()));
    }
    Ok(results)
}

/// Refuses an automatic scale-down for low load if the cluster has a reservation by now. A series,
/// such as a rolling reboot, writes one to keep autoscaling from removing droplets.
fn check_reservation(run: &Run, observation: &Observation) -> Result<(), OperationError> {
    if let Some(decision) = run.operation.decision()
        && decision.reason.can_be_low_load()
        && let Some(reservation) = observation.reservation(&run.spec)
    {
        let why = Outdated::Reserved(reservation.describe(observation.at));
        return Err(OperationError::Outdated(why));
    }
    Ok(())
}

/// A clone that waits for its turn to be removed.
pub enum Departure<'a> {
    /// A new removal. Its tag is only built when its turn comes, because the time in the tag is the
    /// start of draining.
    Planned(&'a PlannedDroplet, &'a Observation),
    /// A removal that an earlier operation has started, so the clone already has its tag.
    Resumed(TaggedClone),
}

impl Departure<'_> {
    fn into_tagged(self, work: &DropletWork<'_>) -> TaggedClone {
        match self {
            Self::Planned(clone, observation) => TaggedClone::leaving(work, clone, observation),
            Self::Resumed(clone) => clone,
        }
    }
}

/// Removes clones. They leave the load balancer one after another, until one fails for a reason
/// that applies to the others as well. The clones then drain their connections in parallel. No
/// removal starts once `valid_for` has passed.
pub async fn remove_all(
    run: &Run,
    removals: Vec<(DropletWork<'_>, Departure<'_>)>,
    options: RemovalOptions,
    valid_for: Duration,
) -> Vec<DropletResult> {
    let started_at = Instant::now();
    let turns = &AsyncMutex::new(());
    let needs_clones = &OnceLock::new();
    let is_stopped = &AtomicBool::new(false);

    let tasks = removals.into_iter().map(|(work, departure)| async move {
        let turn = turns.lock().await;
        let clone = departure.into_tagged(&work);
        if is_stopped.load(Ordering::Relaxed) || started_at.elapsed() >= valid_for {
            return Ok(Done::new(&clone.name, UNCHANGED));
        }

        let removal = Removal::new(&work, &clone, options).unless(needs_clones);
        let result = work.end(removal.run(Some(turn)).await);
        run.handle.reversible.end(clone.id);
        match &result {
            Err(OperationError::Refused(refusal)) if refusal.needs_clone() => {
                // If another removal has already stored its refusal, keep that one.
                let _ = needs_clones.set(refusal.clone());
                is_stopped.store(true, Ordering::Relaxed);
            }
            Err(stop) if stop.has_class(FailureClass::Api) => {
                is_stopped.store(true, Ordering::Relaxed);
            }
            _ => {}
        }
        result
    });
    future::join_all(tasks).await
}
