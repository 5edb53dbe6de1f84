//! Requests a clone, and waits until DigitalOcean has created it. Restoring a large snapshot can
//! take longer than others should wait for the lock. Then the operation hands the clone over to a
//! later one.

use super::TaggedClone;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Leftover};
use crate::io::cloud::{ActionStatus, CloudError, CloudErrorKind, DynCloud, NewDroplet};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, FailureClass, OperationTag, PROTECT_TAG, elapsed,
    format_duration,
};

/// Sends the create request once for each size until one is available. Without a response, looks
/// the droplet up by its pending tag instead of retrying.
pub async fn create(
    work: &DropletWork<'_>,
    new: &mut NewDroplet,
    other_sizes: &[String],
    pending_tag: &str,
) -> Result<DropletId, OperationError> {
    let mut other_sizes = other_sizes.iter();
    let error = loop {
        work.check_lock().await?;
        // If the operation is interrupted from here on, others may not see the droplet yet.
        work.set_leftover(Some(Leftover::Requested));
        match work.run.cloud.create_droplet(new).await {
            Ok(droplet) => {
                work.set_leftover(Some(Leftover::Created(droplet.id)));
                return Ok(droplet.id);
            }
            Err(error) if error.may_have_succeeded() => break error,
            Err(error) => {
                work.set_leftover(None);
                let is_unavailable = error.kind == CloudErrorKind::SizeUnavailable;
                let Some(size) = other_sizes.next().filter(|_| is_unavailable) else {
                    return Err(error.into());
                };
                work.note(format!("{} is not available; trying {size}", new.size));
                new.size.clone_from(size);
            }
        }
    };
    work.note(format!("{error}; checking whether the droplet was created"));
    // Other errors don't end the search: the droplet may exist and cost money.
    let found = |response: Result<Vec<Droplet>, CloudError>| match response {
        Err(error) if error.is_unauthorized() => Err(error),
        response => Ok(response.ok().filter(|droplets| !droplets.is_empty())),
    };
    let found = work
        .poll(work.run.spec.timing.create, || work.run.cloud.droplets(pending_tag), found)
        .await?;
    work.set_leftover(Some(Leftover::Visible));
    // One request can create two droplets. Recovery finds the second one by its tag.
    let oldest =
        found.and_then(|droplets| droplets.into_iter().min_by_key(|d| (d.created_at, d.id)));
    oldest.inspect(|droplet| work.run.cloud.remember(droplet)).map(|droplet| droplet.id).ok_or_else(
        || {
            let text = format!(
                "{error}. No droplet was found. If it appears later, dropscale will finish or \
                 remove it"
            );
            OperationError::failed(FailureClass::Api, text)
        },
    )
}

/// Waits until DigitalOcean has created the droplet, and then until it is active, unlocked and has
/// an address. Returns `None` if the creation takes longer than `timing.boot`.
pub async fn boot(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
) -> Result<Option<Droplet>, OperationError> {
    let (timeout, mut was_seen) = (work.run.spec.timing.boot, false);
    let age = elapsed(clone.since, work.run.cloud.clock().now());
    let request = || work.run.cloud.droplet(clone.id);
    let is_created = |response: Result<Droplet, CloudError>| match response {
        Ok(droplet) => {
            was_seen = true;
            Ok((droplet.status != DropletStatus::New).then_some(Some(droplet)))
        }
        // A new droplet can be missing for minutes. One that was seen before has been deleted.
        Err(error) if error.is_not_found() => Ok(was_seen.then_some(None)),
        Err(error) => Err(error),
    };
    let is_ready =
        |d: &Droplet| d.status == DropletStatus::Active && !d.locked && !d.addresses.is_empty();
    let is_booted = |response: Result<Droplet, CloudError>| match response {
        Ok(d) if is_ready(&d) => Ok(Some(Some(d))),
        Ok(_) => Ok(None),
        Err(error) if error.is_not_found() => Ok(Some(None)),
        Err(error) => Err(error),
    };
    let limit = format_duration(timeout);
    let booted = match work.poll(timeout.saturating_sub(age), request, is_created).await? {
        Some(Some(droplet)) if !is_ready(&droplet) => {
            work.poll(timeout, request, is_booted).await?
        }
        Some(created) => Some(created),
        None if was_seen && !has_creation_failed(work, clone.id).await => return Ok(None),
        None if was_seen => None,
        // It may still appear, so its pending tag must stay.
        None => {
            let text =
                format!("{} was requested, but could not be found within {limit}", clone.name);
            return Err(OperationError::failed(FailureClass::Api, text));
        }
    };
    let text = match booted {
        Some(Some(droplet)) => return Ok(Some(droplet)),
        Some(None) => "disappeared: its creation failed, or it was deleted manually".to_owned(),
        None => format!("was not active within {limit}"),
    };
    Err(OperationError::failed(FailureClass::Boot, format!("{} {text}", clone.name)))
}

async fn has_creation_failed(work: &DropletWork<'_>, id: DropletId) -> bool {
    let actions = work.run.cloud.actions(id).await.unwrap_or_default();
    actions.iter().any(|action| action.kind == "create" && action.status == ActionStatus::Errored)
}

/// Marks a clone that is still being created, so that no release removes it or adds another one
/// instead. If this fails, its pending tag has the same effect for this release. The clone is
/// protected last, so that its protection is always known to be ours.
pub async fn hand_over(work: &DropletWork<'_>, clone: &TaggedClone) {
    let adding =
        OperationTag { at: clone.since, nonce: work.run.nonce.for_clone(work.index) }.adding();
    for tag in [&adding, PROTECT_TAG] {
        if work.tag(tag, clone.id).await.is_err() {
            return;
        }
    }
    clone.delete_pending_tag(work).await;
}

/// Continues with a clone that was handed over. From now on, `dropscale:protect` is a person's wish
/// again.
pub async fn take_over(
    work: &DropletWork<'_>,
    clone: TaggedClone,
) -> Result<TaggedClone, OperationError> {
    // Lists are updated late, so that another controller may have finished it already.
    clone.require_ours(work).await?;
    let operation = work.run.operation_tag(work.index);
    work.tag(&operation.pending(), clone.id).await?;
    work.untag(PROTECT_TAG, clone.id).await?;
    clone.delete_pending_tag(work).await;
    Ok(TaggedClone { tag: operation.pending(), since: operation.at, ..clone })
}
