//! Runs the user's own check on a new droplet, before that gets requests.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cloud::DynCloud;
use crate::cluster::{Droplet, FailureClass, format_duration};
use crate::hook::{CloneCall, HookError};
use crate::scaling::result::Stop;
use crate::scaling::run::DropletWork;

/// The pause between two runs.
const PAUSE: Duration = Duration::from_secs(2);

/// What follows if the check cannot be started on this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IfUnrunnable {
    Pass,
    Fail,
}

/// Repeats the check until it succeeds: the application may still be starting. Fails after the time that droplets have for the
/// load balancer's health check.
pub async fn run_check(work: &DropletWork<'_>, droplet: &Droplet, if_unrunnable: IfUnrunnable) -> Result<(), Stop> {
    let spec = &work.run.spec;
    let Some(program) = spec.clone.check.first() else { return Ok(()) };
    work.note(format!("running {program}"));
    let (deadline, hooks) = (Instant::now() + spec.timing.health, work.run.cloud.hooks());
    loop {
        work.check_lock().await?;
        let Err(error) = hooks.run_for(CloneCall::check(&*hooks, spec, droplet)).await.result else {
            return Ok(());
        };
        if matches!(error, HookError::CannotRun(_)) && if_unrunnable == IfUnrunnable::Pass {
            return Ok(());
        }
        if Instant::now() + PAUSE >= deadline {
            let (name, time) = (&droplet.name, format_duration(spec.timing.health));
            let text = format!("{name} did not pass {program} within {time} ({error})");
            return Err(Stop::failed(FailureClass::Health, text));
        }
        sleep(PAUSE).await;
    }
}
