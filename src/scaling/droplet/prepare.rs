//! Runs `clone.prepare` on a new clone, before its check and before it gets requests. The clone has a tag until that has succeeded.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cloud::DynCloud;
use crate::cluster::{Droplet, FailureClass, UNPREPARED_TAG, format_duration, parse_preparation, preparation_tag};
use crate::hook::{CloneCall, HookEnd, HookError, Preparation};
use crate::scaling::result::Stop;
use crate::scaling::run::{DropletWork, Run, lock};

/// The pause after a failed login. `sshd` starts some time after the droplet has become active.
const LOGIN_PAUSE: Duration = Duration::from_secs(2);

pub async fn prepare(work: &DropletWork<'_>, droplet: &Droplet) -> Result<(), Stop> {
    let failed = |why: &str| Stop::failed(FailureClass::Boot, format!("{} could not be prepared: {why}", droplet.name));
    let preparation = work.run.preparation().ok_or_else(|| failed("`clone.prepare` is not set on this machine"))?;
    let started_at = Instant::now();
    // Without the lock, another machine may put the clone into service at any moment.
    let end = tokio::select! {
        biased;
        end = run_until_started(work, droplet, &preparation) => end,
        Err(lost) = work.wait(preparation.timeout * 2) => return Err(lost),
    };
    let is_recorded = work.record_output(&format!("{}\n{}", end.stdout, end.stderr));
    if let Some(why) = explain(&end, &preparation) {
        let stop = failed(&why);
        return Err(if is_recorded { stop.and("`dropscale history --details` has its output") } else { stop });
    }
    lock(&work.run.preparation_times).push(started_at.elapsed());
    work.untag(UNPREPARED_TAG, droplet.id).await
}

async fn run_until_started(work: &DropletWork<'_>, droplet: &Droplet, preparation: &Preparation) -> HookEnd {
    let (deadline, name) = (Instant::now() + preparation.timeout, preparation.command.name());
    work.note(format!("preparing it with {name}"));
    loop {
        let limit = deadline.saturating_duration_since(Instant::now());
        let call =
            CloneCall { command: preparation.command.clone(), droplet: droplet.clone(), limit, has_output: true };
        let end = work.run.cloud.hooks().run_for(call).await;
        match &end.result {
            Err(error @ HookError::NoLogin(_)) if Instant::now() + LOGIN_PAUSE < deadline => {
                work.note(format!("preparing it with {name} ({error}; trying again)"));
                sleep(LOGIN_PAUSE).await;
            }
            _ => return end,
        }
    }
}

/// Describes a failure without the program's output. That may contain secrets, and this text reaches notifications and CI logs.
fn explain(end: &HookEnd, preparation: &Preparation) -> Option<String> {
    let why = match end.result.as_ref().err()? {
        HookError::TimedOut => format!("it did not end within {}", format_duration(preparation.timeout)),
        HookError::Failed { code: Some(code), .. } => format!("exit code {code}"),
        HookError::CannotRun(_) if !end.stderr.is_empty() => "a command was not found, or cannot be run".to_owned(),
        HookError::Failed { .. } if !end.stderr.is_empty() => "it did not run to its end".to_owned(),
        error => error.to_string(),
    };
    Some(format!("{} failed ({why})", preparation.command.name()))
}

impl Run {
    /// Returns `clone.prepare`, if this machine has the setting.
    pub fn preparation(&self) -> Option<Preparation> {
        self.cloud.hooks().of_cluster(&self.spec.name).prepare
    }

    /// Stores how long the preparation has taken, for the plans and forecasts of all machines. A similar time is not replaced.
    pub async fn store_preparation_time(&self) {
        let time = lock(&self.preparation_times).iter().max().copied();
        let Some((time, base)) = time.map(|time| time + Duration::from_secs(1)).zip(self.base()) else { return };
        let Ok(base) = self.cloud.droplet(base).await else { return };
        let old: Vec<&String> = self.spec.preparation_tags(&base.tags).collect();
        let is_similar = |tag: &&String| {
            parse_preparation(tag).is_some_and(|(_, old)| old.abs_diff(time) <= (old / 4).max(Duration::from_secs(10)))
        };
        let new = preparation_tag(&self.spec.clone_prefix, time);
        if old.iter().all(is_similar) || !self.attempt(self.cloud.add_tag(&new, base.id)).await {
            return;
        }
        for tag in old.into_iter().filter(|tag| **tag != new) {
            self.attempt(self.cloud.delete_tag(tag)).await;
        }
    }
}
