//! Changes the power state of a droplet that stays.

use std::time::Duration;

use crate::control::scaling::Phase;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::DropletWork;
use crate::io::cloud::{ActionId, ActionStatus, CloudError, DropletAction, DynCloud, RebootMethod};
use crate::model::cluster::{
    Droplet, DropletId, DropletStatus, FailureClass, elapsed, format_duration,
};

/// An action can be dated this long before its request, since the server's clock is only known
/// roughly.
const CLOCK_TOLERANCE: Duration = Duration::from_secs(5);

/// The kinds of actions after which a droplet is meant to be off, and on.
const STOPS: [&str; 2] = ["shutdown", "power_off"];
const STARTS: [&str; 3] = ["power_on", "reboot", "power_cycle"];

/// Powers a droplet on, and returns it as soon as it is active.
pub async fn power_on(
    work: &DropletWork<'_>,
    droplet: &Droplet,
) -> Result<Droplet, OperationError> {
    let (Droplet { id, name, .. }, timing) = (droplet, &work.run.spec.timing);
    work.enter(Phase::Boot);
    // A second request does no harm.
    work.change(async || work.run.cloud.power_on(*id).await.map(|_| ())).await?;
    let is_active = |response: Result<Droplet, CloudError>| {
        response.map(|droplet| (droplet.status == DropletStatus::Active).then_some(droplet))
    };
    work.poll(timing.boot, || work.run.cloud.droplet(*id), is_active).await?.ok_or_else(|| {
        OperationError::failed(
            FailureClass::Boot,
            format!("{name} was not on within {}", format_duration(timing.boot)),
        )
    })
}

/// Powers a droplet on if it is off. Returns `None` if it is gone, or if a person has powered it
/// off.
pub async fn ensure_on(
    work: &DropletWork<'_>,
    id: DropletId,
) -> Result<Option<Droplet>, OperationError> {
    match work.read_droplet(id).await? {
        Some(droplet) if droplet.is_off() => {
            let actions = work.read(|| work.run.cloud.actions(id)).await?.unwrap_or_default();
            // A person may have resized it or taken a snapshot since.
            let mut kinds = actions.iter().map(|action| action.kind.as_str());
            let last = kinds.find(|kind| STOPS.contains(kind) || STARTS.contains(kind));
            if last.is_some_and(|kind| STOPS.contains(&kind)) {
                return Ok(None);
            }
            power_on(work, &droplet).await.map(Some)
        }
        other => Ok(other),
    }
}

/// Reboots a droplet, and waits for the end of the action: its status may never change.
pub async fn reboot(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    method: RebootMethod,
) -> Result<(), OperationError> {
    let (Droplet { id, name, .. }, limit) = (droplet, work.run.spec.timing.boot);
    work.enter(Phase::Boot);
    let action = request_reboot(work, droplet, method).await?;
    let has_ended = |response: Result<DropletAction, CloudError>| match response {
        Ok(action) => Ok(Some(action.status).filter(|status| *status != ActionStatus::InProgress)),
        Err(error) if error.is_not_found() => Ok(None),
        Err(error) => Err(error),
    };
    let text = match work.poll(limit, || work.run.cloud.action(*id, action), has_ended).await? {
        Some(ActionStatus::Completed) => return Ok(()),
        Some(_) => format!("DigitalOcean could not reboot {name}"),
        None => format!(
            "DigitalOcean did not finish the reboot of {name} within {}, and may still do so",
            format_duration(limit)
        ),
    };
    Err(OperationError::failed(FailureClass::Boot, text))
}

/// Repeats the request only if it has certainly had no effect. After a lost response, it searches
/// for the action instead.
async fn request_reboot(
    work: &DropletWork<'_>,
    droplet: &Droplet,
    method: RebootMethod,
) -> Result<ActionId, OperationError> {
    let (cloud, limit, id) = (&work.run.cloud, work.run.spec.timing.attach, droplet.id);
    let since = cloud.clock().now();
    let is_final = |response: Result<ActionId, CloudError>| match response {
        Err(error) if !error.may_have_succeeded() => Err(error),
        response => Ok(Some(response)),
    };
    match work.poll(limit, || cloud.reboot(id, method), is_final).await? {
        Some(Ok(action)) => return Ok(action),
        Some(Err(error)) => work.note(format!("{error}; checking whether the reboot has started")),
        None => {}
    }
    let is_ours = |action: &&DropletAction| {
        action.kind == method.action() && elapsed(action.started_at, since) <= CLOCK_TOLERANCE
    };
    let find = |response: Result<Vec<DropletAction>, CloudError>| {
        Ok(response?.iter().find(is_ours).map(|it| it.id))
    };
    work.poll(limit, || cloud.actions(id), find).await?.ok_or_else(|| {
        let text = format!(
            "DigitalOcean did not confirm the request, and shows no reboot of {}",
            droplet.name
        );
        OperationError::failed(FailureClass::Api, text)
    })
}

/// Waits up to `timing.boot` for a reboot that another operation has started.
pub async fn wait_for_reboot(work: &DropletWork<'_>, id: DropletId) -> Result<(), OperationError> {
    let kinds = [RebootMethod::Graceful, RebootMethod::PowerCycle].map(RebootMethod::action);
    let is_running = |it: &DropletAction| {
        it.status == ActionStatus::InProgress && kinds.contains(&it.kind.as_str())
    };
    let has_ended = |response: Result<Vec<DropletAction>, CloudError>| match response {
        Ok(actions) if actions.iter().any(is_running) => {
            work.note("the reboot is still running");
            Ok(None)
        }
        Err(error) if !error.is_not_found() => Err(error),
        _ => Ok(Some(())),
    };
    work.poll(work.run.spec.timing.boot, || work.run.cloud.actions(id), has_ended).await.map(drop)
}
