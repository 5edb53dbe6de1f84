//! Runs `clone.check` on a droplet that returns to the load balancer, whose own check may not reach the
//! application. The hook was written for new clones, and this machine may not even reach the droplets.
//! So a failure only counts if the hook has just passed, on the same droplet or on another one.

use super::check::{IfUnrunnable, run_check};
use super::outside;
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::DropletWork;
use crate::io::hook::CloneCall;
use crate::model::cluster::{Droplet, FailureClass, Member, Observation, Role};

/// How long an update gets to take effect after its command has ended, in multiples of `step_poll`.
const SETTLING_POLLS: u32 = 3;

/// Whether a droplet of a series has to pass the hook before it returns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Recheck {
    None,
    /// The hook did not pass before the step, so it can say nothing about the update.
    Pointless,
    Required,
}

impl Recheck {
    /// Runs the hook once, before the droplet leaves.
    pub async fn before_step(work: &DropletWork<'_>, droplet: &Droplet) -> Self {
        if work.run.spec.clone.check.is_empty() {
            Self::None
        } else if passes_now(work, droplet).await {
            Self::Required
        } else {
            Self::Pointless
        }
    }

    /// Fails unless the droplet may return. If the hook keeps failing, the droplet stays outside, as
    /// after a failed command, and loses the `tags` by which a recovery would put it back.
    pub async fn before_return(
        self,
        work: &DropletWork<'_>,
        member: &Member,
        observation: &Observation,
        tags: &[&str],
    ) -> Result<(), OperationError> {
        if self == Self::Pointless {
            work.note("skipping `clone.check`, which did not pass before this step");
        }
        if self != Self::Required {
            return Ok(());
        }

        let droplet = &member.droplet;
        work.wait(work.run.spec.timing.step_poll * SETTLING_POLLS).await?;
        let failure = match run_check(work, droplet, IfUnrunnable::Fail).await {
            Ok(_) => return Ok(()),
            Err(stop) if stop.has_class(FailureClass::Health) => stop,
            Err(stop) => return Err(stop),
        };

        outside::protect_outside(work, member).await?;
        for tag in tags.iter().rev() {
            work.untag(tag, droplet.id).await?;
        }
        work.set_leftover(None);
        let attach = observation.command_for("attach", droplet);
        let name = &droplet.name;
        Err(failure
            .and(&format!("{name} stays outside the load balancer until you run `{attach}`")))
    }
}

/// Checks a clone that is back in service. It only fails if it keeps failing the hook while another
/// droplet passes it, because all of them may be overloaded.
pub async fn after_return(
    work: &DropletWork<'_>,
    clone: &Droplet,
    observation: &Observation,
) -> Result<(), OperationError> {
    if work.run.spec.clone.check.is_empty() || passes_now(work, clone).await {
        return Ok(());
    }
    // The hook may only suit clones.
    let others = observation.serving().filter(|member| member.droplet.id != clone.id);
    let Some(other) = others.max_by_key(|member| member.role == Role::Clone) else { return Ok(()) };

    if passes_now(work, &other.droplet).await {
        let Err(stop) = run_check(work, clone, IfUnrunnable::Pass).await else { return Ok(()) };
        if !stop.has_class(FailureClass::Health) {
            return Err(stop);
        }
        if passes_now(work, &other.droplet).await {
            let detach = observation.command_for("detach", clone);
            let name = &clone.name;
            return Err(
                stop.and(&format!("{name} still gets requests. To take it out, run `{detach}`"))
            );
        }
    }
    work.note(format!("ignoring `clone.check`, which also fails for {}", other.droplet.name));
    Ok(())
}

async fn passes_now(work: &DropletWork<'_>, droplet: &Droplet) -> bool {
    let call = CloneCall::check(&work.run.settings, &work.run.spec, droplet);
    work.run.hooks.run_for(call).await.result.is_ok()
}
