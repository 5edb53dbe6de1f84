//! `--yes` only answers the ordinary question. It does not give up a version that may be good,
//! unless the command line names it or what takes its place.

use crate::app::program::exit::{Exit, Failure};
use crate::model::cluster::{Advice, Observation, ToAdvice, advise};
use crate::model::release::{Deployment, deploy_command, lasting_rollback_command};
use crate::util::advice::dropscale;

/// Refuses a release or a plain rollback that only a person who reads its plan may confirm.
pub fn refuse(deployment: &Deployment, observation: &Observation) -> Result<(), Failure> {
    let reason = explain_second_step_back(deployment, observation)
        .or_else(|| explain_resize_to_other_version(deployment, observation))
        .or_else(|| explain_return_to_base_version(deployment, observation));
    match reason {
        Some(text) => Err(Failure::new(Exit::Refused, text)),
        None => Ok(()),
    }
}

/// After `deploy --yes || rollback --yes`, the rejected version is gone before the rollback starts.
fn explain_second_step_back(deployment: &Deployment, observation: &Observation) -> Option<Advice> {
    let warning = deployment.warn_of_earlier_rollback(observation)?;
    let command = lasting_rollback_command(observation)
        .unwrap_or_else(|| deploy_command(deployment.version().image, observation));
    Some(advise!(
        "{warning}. Nothing was changed, because --yes does not confirm that. In a script, name \
         the version that has failed with --from. To go back further, run {}",
        command
    ))
}

/// `deploy --size` looks like a mere resize, but also releases whatever the base droplet runs.
fn explain_resize_to_other_version(
    deployment: &Deployment,
    observation: &Observation,
) -> Option<Advice> {
    let in_use = &deployment.release.in_use;
    let size = &deployment.version().size;
    let of_base = observation.base_image()?;
    if !deployment.lacks_snapshot() || *size == in_use.size || of_base == in_use.image {
        return None;
    }

    let text = advise!(
        "this would also replace {} by a new snapshot of the base droplet, which last ran {}. \
         Nothing was changed, because --yes does not confirm that. To change only the size, run {}",
        observation.image_label(in_use.image),
        observation.image_label(of_base),
        deploy_command(in_use.image, observation).and(format!("--size {size}"))
    );
    if observation.is_built_elsewhere() {
        return Some(text);
    }
    Some(advise!(
        "{}. To release the base droplet's version, first run {}",
        text,
        dropscale("deploy")
    ))
}

/// The base droplet keeps an older version while versions are built elsewhere. That of queue workers
/// cannot be retired and goes on taking jobs, so people update it with each release.
fn explain_return_to_base_version(
    deployment: &Deployment,
    observation: &Observation,
) -> Option<Advice> {
    observation.load_balancer.as_ref()?;
    let warning = deployment.warn_of_replaced_build(observation)?;
    Some(advise!(
        "{}. Nothing was changed, because --yes does not confirm that. Confirm it in a terminal, \
         or name a snapshot with {}",
        warning.to_advice(),
        dropscale("deploy NAME")
    ))
}
