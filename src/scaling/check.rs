//! Runs the user's own check on a new droplet, before that gets requests.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::result::Stop;
use super::work::DropletWork;
use crate::cloud::Cloud;
use crate::cluster::{Droplet, FailureClass, format_duration};
use crate::hook::HookError;
use crate::observe::call_for;

/// The pause between two runs.
const PAUSE: Duration = Duration::from_secs(2);

impl<C: Cloud> DropletWork<'_, C> {
    /// Repeats the check until it succeeds: the application may still be starting. Fails after the time that droplets have for the
    /// load balancer's health check.
    pub async fn run_check(&self, droplet: &Droplet) -> Result<(), Stop> {
        let spec = &self.run.spec;
        let Some(program) = spec.clone.check.first() else { return Ok(()) };
        self.note(format!("running {program}"));
        let deadline = Instant::now() + spec.timing.health;
        loop {
            self.check_lock().await?;
            let Err(error) = self.run.cloud.hooks().run(call_for(droplet, &spec.clone.check)).await else {
                return Ok(());
            };
            // As the health check, it is then unknown. That must not stop scaling, and it blocks a release.
            if matches!(error, HookError::CannotRun(_)) && !spec.has_load_balancer() {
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
}
