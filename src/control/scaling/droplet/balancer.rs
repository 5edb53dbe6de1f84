//! The form of joining and leaving with a load balancer: attach and wait for its health check,
//! detach and let connections end.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;

use super::TaggedClone;
use super::check::{IfUnrunnable, run_check};
use super::leave::{DetachedClones, FormerPlace, Removal};
use super::proof::wait_for_proof;
use crate::control::observe::health::{Checked, OUTAGE_PATIENCE};
use crate::control::scaling::Phase;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, batch};
use crate::io::cloud::{CloudError, DynCloud};
use crate::model::cluster::{
    Droplet, DropletId, FailureClass, Health, LoadBalancer, LoadBalancerId, Member, Membership,
    Observation, elapsed, format_duration,
};
use crate::model::policy::{NotRemovable, Refusal};

/// After this many responses without any health, the load balancer is assumed not to report it.
const MAX_RESPONSES_WITHOUT_HEALTH: u32 = 3;

/// The operation gives up after detaching a clone this often, because something attaches it
/// repeatedly.
const MAX_REATTACHED: u32 = 3;

/// The results of the health check that count.
#[derive(Debug, Clone, Copy)]
pub enum HealthResults {
    Any,
    /// Something was done to the droplet, so earlier ones say nothing. This also waits through an
    /// outage, since no later operation knows the time.
    FromNow,
    /// Like `FromNow`, but the same is done to other droplets next, so unknown health is a failure.
    Proof,
}

pub async fn join(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    observation: &Observation,
) -> Result<Option<String>, OperationError> {
    let balancer = observation.require_load_balancer(&work.run.spec).map_err(Refusal::from)?;
    run_check(work, droplet, IfUnrunnable::Fail).await?;
    work.enter(Phase::Attach);
    let attached = attach(work, balancer, droplet).await;
    if matches!(attached, Err(OperationError::Failed { class: FailureClass::Attach, .. }))
        && balancer.membership == Membership::ById
    {
        ensure_detached(work, &balancer.id, droplet.id).await?;
    }
    attached?;
    work.enter(Phase::Health);
    wait_for_health(work, balancer, droplet, observation, HealthResults::Any).await
}

/// Detaches a clone that is not listed, but may have joined: a request can succeed in spite of an
/// error, and show late. If this fails too, waits until the next read is sure to tell.
async fn ensure_detached(
    work: &DropletWork<'_>,
    balancer: &LoadBalancerId,
    id: DropletId,
) -> Result<(), OperationError> {
    work.check_lock().await?;
    let Err(error) = work.run.cloud.detach(balancer, &[id]).await else { return Ok(()) };
    work.note(format!("{error}; checking whether it has joined"));
    work.wait(work.run.spec.timing.longest_lag()).await
}

pub async fn resume(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    observation: &Observation,
) -> Result<Option<String>, OperationError> {
    let Some(balancer) =
        observation.load_balancer.as_ref().filter(|balancer| balancer.sends_to(droplet))
    else {
        if observation.member(droplet.id).is_some_and(|member| observation.may_run_rejected(member))
        {
            return Ok(Some("it stays outside the load balancer".to_owned()));
        }
        let attach = observation.command_for("attach", droplet);
        return Ok(Some(format!("to put it behind the load balancer, run `{attach}`")));
    };
    work.enter(Phase::Health);
    wait_for_health(work, balancer, droplet, observation, HealthResults::Any).await
}

/// Detaches a clone unless it is needed.
pub async fn withdraw(removal: &mut Removal<'_>) -> Result<FormerPlace, OperationError> {
    let Removal { work, clone, options, .. } = *removal;
    work.enter(Phase::Detach);
    let observation = removal.read_if_spare().await?;
    let place = FormerPlace::of(removal, &observation);
    let is_intended = match options.detached {
        DetachedClones::None => false,
        DetachedClones::Off => observation.member(clone.id).is_some_and(Member::is_off),
        DetachedClones::All => true,
    };
    if place.had_left && !is_intended {
        return Err(Refusal::NotRemovable {
            name: clone.name.clone(),
            why: NotRemovable::Detached,
        }
        .into());
    }
    if let Some(balancer) = &place.balancer {
        removal.has_detached = !place.had_left;
        detach(work, balancer, clone.id).await?;
    }
    Ok(place)
}

/// Lets the connections of a clone end. Starts again if something attaches it meanwhile.
pub async fn drain(removal: &mut Removal<'_>, place: &FormerPlace) -> Result<(), OperationError> {
    let Removal { work, clone, .. } = *removal;
    let balancer = place.balancer.as_ref();
    work.enter(Phase::Drain);
    // An earlier operation may have detached it, at most `attach` after it was marked.
    let drained = elapsed(clone.since, work.run.cloud.clock().now())
        .saturating_sub(work.run.spec.timing.attach);
    work.wait(drain_time(work, balancer).saturating_sub(if place.had_left {
        drained
    } else {
        Duration::ZERO
    }))
    .await?;
    let mut detached_again = 0;
    while let Some(current) = find_reattached(work, balancer, clone).await? {
        removal.read_if_spare().await?;
        removal.has_detached = true;
        detach(work, &current, clone.id).await?;
        detached_again += 1;
        if detached_again == MAX_REATTACHED {
            let name = &clone.name;
            let text = format!(
                "{name} is repeatedly attached to the load balancer: protect it, or find out what \
                 attaches it"
            );
            return Err(OperationError::failed(FailureClass::Attach, text));
        }
        work.wait(drain_time(work, balancer)).await?;
    }
    Ok(())
}

/// Attaches a clone to the load balancer again. Fails if it had left before this operation: it may
/// have been shut down.
pub async fn take_back(
    removal: &Removal<'_>,
    observation: Observation,
) -> Result<(), OperationError> {
    let (work, id, has_detached) = (removal.work, removal.clone.id, removal.has_detached);
    let Some(balancer) = observation.load_balancer else {
        return Err(OperationError::failed(FailureClass::Attach, "the load balancer is missing"));
    };
    work.check_lock().await?;
    match balancer.membership {
        Membership::ById if balancer.has(id) && (has_detached || removal.options.is_resumed) => {
            ensure_attached(work, &balancer.id, id).await
        }
        Membership::ById if balancer.has(id) => Ok(()),
        _ if !balancer.has(id) && !has_detached => {
            Err(OperationError::failed(FailureClass::Attach, "it had left before"))
        }
        Membership::ById => Ok(work.run.cloud.attach(&balancer.id, &[id]).await?),
        Membership::ByTag(tag) => Ok(work.run.cloud.tag_droplet(&tag, id).await?),
    }
}

/// Attaches a clone that is listed, but may have left: a request can succeed in spite of an error,
/// and show late.
async fn ensure_attached(
    work: &DropletWork<'_>,
    balancer: &LoadBalancerId,
    id: DropletId,
) -> Result<(), OperationError> {
    let Err(error) = work.run.cloud.attach(balancer, &[id]).await else { return Ok(()) };
    work.note(format!("{error}; checking whether it has left"));
    work.wait(work.run.spec.timing.longest_lag()).await?;
    if work.run.cloud.load_balancer(balancer).await?.has(id) { Ok(()) } else { Err(error.into()) }
}

/// Adds a droplet to the load balancer, and waits until it is listed.
pub async fn attach(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    droplet: &Droplet,
) -> Result<(), OperationError> {
    match &balancer.membership {
        // Most clones have had the tag since they were created, but an interrupted removal may have
        // taken it away.
        Membership::ByTag(tag) if droplet.has_tag(tag) => {
            wait_until_listed(work, balancer, droplet.id).await
        }
        _ => attach_again(work, balancer, droplet.id).await,
    }
}

/// Like [`attach`], whatever responses say: they can be older than its detaching by an interrupted
/// operation.
pub async fn attach_again(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    id: DropletId,
) -> Result<(), OperationError> {
    let ids = [id];
    let attached = match &balancer.membership {
        Membership::ById => work.change(|| work.run.cloud.attach(&balancer.id, &ids)).await,
        Membership::ByTag(tag) => work.tag(tag, id).await,
    };
    attached.map_err(|stop| match stop {
        OperationError::Failed { class: FailureClass::Refused, text } => {
            OperationError::failed(FailureClass::Attach, text)
        }
        other => other,
    })?;
    wait_until_listed(work, balancer, id).await
}

async fn wait_until_listed(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    id: DropletId,
) -> Result<(), OperationError> {
    let timeout = work.run.spec.timing.attach;
    let is_listed = |response: Result<LoadBalancer, CloudError>| {
        Ok(Some(response?).filter(|lb| lb.has(id)).map(|_| ()))
    };
    work.poll(timeout, || work.run.cloud.load_balancer(&balancer.id), is_listed).await?.ok_or_else(
        || {
            let text = format!(
                "{} did not list the droplet within {}",
                balancer.name,
                format_duration(timeout)
            );
            OperationError::failed(FailureClass::Attach, text)
        },
    )
}

/// Waits until the clone is healthy. Fails only if it is known to be unhealthy at the deadline.
/// Returns a remark if its health is unknown.
pub async fn wait_for_health(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    droplet: &Droplet,
    observation: &Observation,
    results: HealthResults,
) -> Result<Option<String>, OperationError> {
    let timing = &work.run.spec.timing;
    let others =
        observation.serving().map(|member| &member.droplet).filter(|other| other.id != droplet.id);
    let droplets: Vec<&Droplet> = others.chain([droplet]).collect();
    // If even the serving droplets have no results, none will come. A release needs one, and waits
    // all the same.
    let may_give_up = droplets.len() > 1 && observation.releasing.is_none();
    let mut responses_without_health = 0_u32;
    let (returned_at, timeout) = match results {
        HealthResults::Any => (None, timing.health_known()),
        HealthResults::FromNow | HealthResults::Proof => {
            (Some(work.run.cloud.clock().now()), timing.health_known() + OUTAGE_PATIENCE)
        }
    };
    let deadline = Instant::now() + timing.health_known();
    let interval = timing.step_poll.max(timing.metrics_step / 8);
    let request = || async {
        let is_late = Instant::now() >= deadline;
        Ok((is_late, batch::read_health(work, balancer, &droplets, interval).await?))
    };
    let check = |response: Result<(bool, BTreeMap<DropletId, Checked>), CloudError>| {
        let (is_late, all) = match response {
            Err(error) if !error.is_transient() => return Ok(Some(Err(error))),
            response => response?,
        };
        responses_without_health =
            if may_give_up && all.is_empty() { responses_without_health + 1 } else { 0 };
        let checked = all.get(&droplet.id).filter(|checked| Some(checked.at) > returned_at);
        let health = checked.map_or(Health::Unknown, |checked| checked.health);
        let is_over = is_late || responses_without_health >= MAX_RESPONSES_WITHOUT_HEALTH;
        Ok((is_over || health == Health::Healthy).then_some(Ok(health)))
    };
    let mut health =
        work.poll_every(interval, timeout, request, check).await?.unwrap_or(Ok(Health::Unknown));
    if let (HealthResults::Proof, Some(since), Ok(Health::Unknown) | Err(_)) =
        (results, returned_at, &health)
    {
        health = Ok(Box::pin(wait_for_proof(work, balancer, droplet, since, deadline)).await?);
    }
    match health {
        Ok(Health::Healthy) => Ok(None),
        Ok(Health::Unhealthy) => {
            let wait = format_duration(timing.health_known());
            let text =
                format!("{} was not healthy {wait} after joining {}", droplet.name, balancer.name);
            Err(OperationError::failed(FailureClass::Health, text))
        }
        Ok(Health::Unknown) => {
            Ok(Some("the load balancer has not reported its health yet".to_owned()))
        }
        // The token may not be allowed to read metrics. The droplet is still attached.
        Err(error) => Ok(Some(format!("its health could not be read: {error}"))),
    }
}

/// How long the requests of a droplet may take after it has left the load balancer.
pub fn drain_time(work: &DropletWork<'_>, balancer: Option<&LoadBalancer>) -> Duration {
    let of_balancer = balancer.and_then(|balancer| balancer.request_timeout);
    of_balancer
        .filter(|_| work.run.policy.drains_like_balancer)
        .unwrap_or(work.run.spec.timing.drain)
}

/// Takes a droplet out of the load balancer, and waits until it is out.
pub async fn detach(
    work: &DropletWork<'_>,
    balancer: &LoadBalancer,
    id: DropletId,
) -> Result<(), OperationError> {
    let (timeout, ids) = (work.run.spec.timing.attach, [id]);
    match &balancer.membership {
        Membership::ById if !balancer.has(id) => return Ok(()),
        Membership::ById => work.change(|| work.run.cloud.detach(&balancer.id, &ids)).await?,
        Membership::ByTag(tag) => work.untag(tag, id).await?,
    }
    let has_left = |response: Result<LoadBalancer, CloudError>| match response {
        Ok(lb) => Ok((!lb.has(id)).then_some(())),
        Err(error) if error.is_not_found() => Ok(Some(())),
        Err(error) => Err(error),
    };
    work.poll(timeout, || work.run.cloud.load_balancer(&balancer.id), has_left).await?.ok_or_else(
        || {
            let text = format!(
                "{} still lists the droplet after {}",
                balancer.name,
                format_duration(timeout)
            );
            OperationError::failed(FailureClass::Attach, text)
        },
    )
}

/// Returns the load balancer if the clone is behind it again. `scale.go` attaches the clones that
/// it created, even if they have been detached since.
pub async fn find_reattached(
    work: &DropletWork<'_>,
    balancer: Option<&LoadBalancer>,
    clone: &TaggedClone,
) -> Result<Option<LoadBalancer>, OperationError> {
    let Some(balancer) = balancer else { return Ok(None) };
    let current = work.read(|| work.run.cloud.load_balancer(&balancer.id)).await?;
    let Some(current) = current.filter(|balancer| balancer.has(clone.id)) else { return Ok(None) };
    // To keep the clone, users remove the draining tag or protect it.
    if clone.check_removable(work).await?.is_none() {
        return Ok(None);
    }
    work.note("it was attached to the load balancer again");
    Ok(Some(current))
}
