//! Makes `scale` wait for clones that others have requested. It only succeeds once they serve.

use serde_json::json;

use super::scale::confirm;
use crate::app::commands::operator::Operator;
use crate::app::program::console::{Console, safe};
use crate::app::program::exit::{Exit, Failure};
use crate::app::program::session::Session;
use crate::control::scaling::{CountedDroplets, OperationState, Outcome};
use crate::control::worker::{Controller, Evaluation};
use crate::model::cluster::{Arrival, ClusterSpec, DropletId, Observation, advise};
use crate::model::policy::Refusal;
use crate::model::release::droplet_names;
use crate::util::amount::plural;

/// Returns the new clones without which fewer than `wanted` droplets serve.
pub fn needed_clones(wanted: usize, observation: &Observation) -> Vec<DropletId> {
    let mut clones = CountedDroplets::of(observation).needed_arrivals(wanted);
    clones.retain(|id| observation.arrival(*id) == Arrival::Pending);
    clones
}

/// Confirms the wait for new clones, which deletes any that fail. Returns false in a dry run.
pub fn ask(
    wanted: usize,
    clones: &[DropletId],
    yes: bool,
    observation: &Observation,
    session: &Session,
    console: Console,
) -> Result<bool, Failure> {
    let mut text = format!(
        "The number depends on the addition of {}. A clone that fails will be deleted, and \
         replaced if the number needs it",
        droplet_names(clones, observation)
    );
    // Only `--yes` allows further removals. After an interactive confirmation, they are refused.
    if yes || session.dry_run {
        text += &describe_later_removals(wanted, clones, observation, session.spec());
    }
    if session.dry_run {
        let line = || console.style.wrap(&format!("{}\n", safe(&text, console.style)));
        console.show(|| json!({ "success": true, "msg": text, "dryRun": true }), line)?;
        return Ok(false);
    }
    if session.config.read_only {
        return Err(Refusal::ReadOnly.into());
    }

    console.note(&safe(&text, console.style));
    confirm(yes, "Wait for that?", console)?;
    Ok(true)
}

/// Returns further sentences about the clones that may be deleted once the `new_clones` serve.
fn describe_later_removals(
    wanted: usize,
    new_clones: &[DropletId],
    observation: &Observation,
    spec: &ClusterSpec,
) -> String {
    let counted = CountedDroplets::of(observation);
    let is_requested = true;
    let mut idle: Vec<DropletId> = Vec::new();
    let mut first_to_leave = new_clones.to_vec();
    for clone in observation.removable(spec, is_requested) {
        let id = clone.droplet.id;
        if !counted.contains(id) {
            idle.push(id);
        } else if observation.is_outdated(clone, spec) && !new_clones.contains(&id) {
            first_to_leave.push(id);
        }
    }
    let half_removed = observation.unfinished().filter(|clone| clone.is_draining());
    idle.extend(half_removed.map(|clone| clone.droplet.id));

    let mut text = String::new();
    if counted.len() > wanted {
        text = format!(
            ". If none fails, {} too many will be deleted, out of {}",
            plural(counted.len() - wanted, "clone"),
            droplet_names(&first_to_leave, observation)
        );
    }
    if !idle.is_empty() {
        let names = droplet_names(&idle, observation);
        text = format!("{text}. Clones that do not serve may be deleted too: {names}");
    }
    text
}

/// Waits for the outcome of these clones, and evaluates the cluster again.
pub async fn wait(
    clones: Vec<DropletId>,
    controller: Controller,
    session: &Session,
    console: Console,
) -> Result<(Controller, Evaluation), Failure> {
    let mut operator = Operator::new(controller, session, console)?;
    operator.finish_earlier_additions(clones).await?;
    let evaluation = tokio::select! {
        evaluation = operator.controller.evaluate() => evaluation?,
        () = operator.signals.receive() => {
            return Err(Failure::new(Exit::Failed, "exited before the number was reached"));
        }
    };
    Ok((operator.controller, evaluation))
}

/// Waits for the clones of earlier additions. If one of them fails, our own addition fails too.
pub async fn require(
    clones: &[DropletId],
    state: &mut OperationState,
    operator: &mut Operator<'_>,
) -> Result<(), Failure> {
    operator.finish_earlier_additions(clones.to_vec()).await?;
    if let Some(observation) = operator.observation()
        && clones.iter().any(|id| observation.arrival(*id) != Arrival::Complete)
    {
        let text = advise!("{}, but {}", state.result(), describe_shortfall(&observation));
        state.outcome = Some(Outcome::Failed(text.into()));
    }
    Ok(())
}

pub fn describe_shortfall(observation: &Observation) -> String {
    let serving = plural(observation.serving().count(), "serving droplet");
    format!("an earlier addition has failed, and the cluster has {serving}")
}
