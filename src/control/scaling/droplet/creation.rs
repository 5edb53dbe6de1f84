//! Requests a clone, and waits until DigitalOcean has created it. Restoring a large snapshot can
//! take longer than others should wait for the lock. In that case the operation ends early, and a
//! later operation finishes adding the clone.

use super::{ExpectedNetwork, TaggedClone};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Leftover, LockMode};
use crate::io::cloud::{ActionStatus, CloudError, CloudErrorKind, NewDroplet};
use crate::model::cluster::{
    CloneSpec, Droplet, DropletId, DropletStatus, FailureClass, Message, OperationTag, PROTECT_TAG,
    elapsed, format_duration,
};

/// A field of the create request that a clone can do without.
struct OptionalField {
    name: &'static str,
    /// What the clone lacks. That is only true once a request without the field has succeeded.
    warning: &'static str,
}

const AGENT: OptionalField = OptionalField {
    name: "the metrics agent",
    warning: "DigitalOcean refused to install the metrics agent, so clones need it in their \
              snapshot",
};
const SUBNET: OptionalField = OptionalField {
    name: "the base droplet's subnet",
    warning: "DigitalOcean refused the base droplet's subnet, so the clone is in the VPC's default \
              subnet",
};

/// A droplet that DigitalOcean has accepted.
pub struct Created {
    pub id: DropletId,
    /// What the droplet lacks, because DigitalOcean has refused that.
    pub warnings: Vec<&'static str>,
}

/// Sends the create request, and after a clear refusal repeats it with the next size, or without a
/// field that the clone can do without. After any other failure the droplet may exist, so this looks
/// it up by its pending tag instead.
pub async fn create(
    work: &DropletWork<'_>,
    request: &mut NewDroplet,
    other_sizes: &[String],
    pending_tag: &str,
) -> Result<Created, OperationError> {
    let mut other_sizes = other_sizes.iter();
    let mut warnings = Vec::new();
    loop {
        let permit = work.permit().await?;
        // If the operation is interrupted from here on, others may not see the droplet yet.
        work.set_leftover(Some(Leftover::Requested));
        let error = match permit.create_droplet(request).await {
            Ok(droplet) => {
                work.set_leftover(Some(Leftover::Created(droplet.id)));
                return Ok(Created { id: droplet.id, warnings });
            }
            Err(error) => error,
        };
        if error.may_have_succeeded() {
            let id = find_created(work, pending_tag, &error).await?;
            return Ok(Created { id, warnings });
        }

        work.set_leftover(None);
        if let Some(field) = drop_refused_field(request, &error, &work.run.spec.clone) {
            work.note(format!("the request was refused; trying without {}", field.name));
            warnings.push(field.warning);
        } else if error.kind == CloudErrorKind::SizeUnavailable
            && let Some(size) = other_sizes.next()
        {
            work.note(format!("{} is not available; trying {size}", request.size));
            request.size.clone_from(size);
        } else {
            return Err(error.into());
        }
    }
}

/// Takes the field out of the request that DigitalOcean has refused, if a clone can do without it.
fn drop_refused_field(
    request: &mut NewDroplet,
    error: &CloudError,
    settings: &CloneSpec,
) -> Option<OptionalField> {
    if request.monitoring && !settings.requires_monitoring && error.refuses_monitoring() {
        request.monitoring = false;
        return Some(AGENT);
    }
    if request.subnet.is_some() && error.may_refuse_subnet() {
        request.subnet = None;
        return Some(SUBNET);
    }
    None
}

/// Searches for the droplet of a create request that may have succeeded in spite of this error.
async fn find_created(
    work: &DropletWork<'_>,
    pending_tag: &str,
    error: &CloudError,
) -> Result<DropletId, OperationError> {
    work.note(format!("{error}; checking whether the droplet was created"));
    let list_tagged = || work.run.cloud.droplets(pending_tag);
    let found = work.poll(work.run.spec.timing.create, list_tagged, accept_oldest).await?;
    work.set_leftover(Some(Leftover::Visible));

    let Some(droplet) = found else {
        let text = Message::new(error.to_string())
            .and("No droplet was found. If it appears later, dropscale will finish or remove it");
        let cause = Some(Box::new(error.clone()));
        return Err(OperationError::Failed { class: FailureClass::Api, text, cause });
    };
    work.run.cloud.remember(&droplet);
    Ok(droplet.id)
}

fn accept_oldest(
    response: Result<Vec<Droplet>, CloudError>,
) -> Result<Option<Droplet>, CloudError> {
    match response {
        // One request can create two droplets. Recovery finds the second one by its tag.
        Ok(droplets) => {
            Ok(droplets.into_iter().min_by_key(|droplet| (droplet.created_at, droplet.id)))
        }
        Err(error) if error.is_unauthorized() => Err(error),
        // Other errors don't end the search: the droplet may exist and cost money.
        Err(_) => Ok(None),
    }
}

enum BootState {
    Reached(Box<Droplet>),
    Disappeared,
    TimedOut,
    /// The droplet is active, but the API does not list its address.
    NoAddress,
    NeverSeen,
}

/// Waits until DigitalOcean has created the droplet, and then until it is active, unlocked and has
/// its address. Returns `None` if the creation takes longer than `timing.boot`.
pub async fn boot(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    network: &ExpectedNetwork,
) -> Result<Option<Droplet>, OperationError> {
    let creation = wait_until_created(work, clone);
    let created = match work.wait_on(clone.id, LockMode::HandOver, creation).await {
        Err(stop) if stop.is_preempted() => return Ok(None),
        created => created?,
    };
    let state = match created {
        BootState::Reached(droplet) if !is_running(&droplet) || !network.has_address(&droplet) => {
            work.set_leftover(Some(Leftover::Visible));
            let ready = wait_until_ready(work, clone, network);
            work.wait_on(clone.id, LockMode::KeepLock, ready).await?
        }
        BootState::TimedOut => {
            if !has_creation_failed(work, clone.id).await {
                // DigitalOcean is only slow, and is still creating the droplet.
                return Ok(None);
            }
            BootState::TimedOut
        }
        other => other,
    };

    let name = &clone.name;
    let limit = format_duration(work.run.spec.timing.boot);
    match state {
        BootState::Reached(droplet) => Ok(Some(*droplet)),
        BootState::Disappeared => {
            let text =
                format!("{name} disappeared: its creation failed, or it was deleted manually");
            Err(OperationError::failed(FailureClass::Boot, text))
        }
        BootState::TimedOut => {
            let text = format!("{name} was not active within {limit}");
            Err(OperationError::timed_out(FailureClass::Boot, text, "boot"))
        }
        BootState::NoAddress => {
            let text = format!("{name} is active, but did not get its address within {limit}");
            Err(OperationError::timed_out(FailureClass::Boot, text, "boot"))
        }
        // The droplet may still appear. Report a failure of the API, because that class of failure
        // leaves the pending tag in place, so a recovery can find the droplet.
        BootState::NeverSeen => {
            let text = format!("{name} was requested, but could not be found within {limit}");
            Err(OperationError::failed(FailureClass::Api, text))
        }
    }
}

async fn wait_until_created(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
) -> Result<BootState, OperationError> {
    let age = elapsed(clone.since, work.run.cloud.clock().now());
    let time_left = work.run.spec.timing.boot.saturating_sub(age);

    let mut was_seen = false;
    let accept_created = |response: Result<Droplet, CloudError>| match response {
        Ok(droplet) if droplet.status == DropletStatus::New => {
            was_seen = true;
            Ok(None)
        }
        Ok(droplet) => Ok(Some(BootState::Reached(Box::new(droplet)))),
        Err(error) if error.is_not_found() && was_seen => Ok(Some(BootState::Disappeared)),
        // A new droplet can be missing for minutes.
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    };

    match work.poll(time_left, || work.run.cloud.droplet(clone.id), accept_created).await? {
        Some(state) => Ok(state),
        None if was_seen => Ok(BootState::TimedOut),
        None => Ok(BootState::NeverSeen),
    }
}

async fn wait_until_ready(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    network: &ExpectedNetwork,
) -> Result<BootState, OperationError> {
    let mut state_at_timeout = BootState::TimedOut;
    let request = || work.run.cloud.droplet(clone.id);
    let accept_ready = |response: Result<Droplet, CloudError>| match response {
        Ok(droplet) if is_running(&droplet) => {
            state_at_timeout = BootState::NoAddress;
            Ok(network.has_address(&droplet).then(|| BootState::Reached(Box::new(droplet))))
        }
        Err(error) if !error.is_not_found() => Err(error),
        Ok(_) | Err(_) => Ok(None),
    };
    let state = work.poll(work.run.spec.timing.boot, request, accept_ready).await?;
    Ok(state.unwrap_or(state_at_timeout))
}

fn is_running(droplet: &Droplet) -> bool {
    droplet.status == DropletStatus::Active && !droplet.locked
}

async fn has_creation_failed(work: &DropletWork<'_>, id: DropletId) -> bool {
    let actions = work.run.cloud.actions(id).await.unwrap_or_default();
    actions.iter().any(|action| action.kind == "create" && action.status == ActionStatus::Errored)
}

/// Leaves a clone that is still being created to a later operation. The adding and protect tags
/// keep every version of dropscale from removing or replacing the clone. If tagging fails, the
/// pending tag stays and does the same for this version. The protect tag is added last, so that it
/// is never mistaken for one that a person has set.
pub async fn hand_over(work: &DropletWork<'_>, clone: &TaggedClone) {
    let adding = OperationTag { at: clone.since, ..work.run.operation_tag(work.index) }.adding();
    for tag in [&adding, PROTECT_TAG] {
        if work.tag(tag, clone.id).await.is_err() {
            return;
        }
    }
    clone.delete_pending_tag(work).await;
}

/// Undoes `hand_over` when an operation continues the addition: the clone gets a pending tag again,
/// and loses its temporary protection. From now on, `dropscale:protect` on the clone means that a
/// person has set it.
pub async fn take_over(
    work: &DropletWork<'_>,
    clone: TaggedClone,
) -> Result<TaggedClone, OperationError> {
    if !clone.was_left_to_cloud() {
        return Ok(clone);
    }

    let operation = work.run.operation_tag(work.index);
    let swap_tags = async {
        // Lists are updated late, so another controller may have finished the addition already.
        clone.require_ours(work).await?;
        work.tag(&operation.pending(), clone.id).await?;
        work.untag(PROTECT_TAG, clone.id).await?;
        clone.delete_pending_tag(work).await;
        Ok(())
    };
    work.wait_on(clone.id, LockMode::KeepLock, swap_tags).await?;
    Ok(TaggedClone { tag: operation.pending(), since: operation.at, ..clone })
}
