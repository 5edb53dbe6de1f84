//! Runs `clone.prepare` on a new clone, before its check and before it gets requests. The clone has
//! a tag until that has succeeded.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::first_login::{NotReady, pause_or_give_up, supervise, wait_until_ready};
use super::{Form, TaggedClone};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, Run, lock};
use crate::io::cloud::DynCloud;
use crate::io::hook::{CloneCall, Contact, HookEnd, HookError, Preparation};
use crate::model::cluster::{
    Droplet, FailureClass, OperationTag, UNPREPARED_TAG, format_duration, parse_preparation,
    preparation_tag,
};

/// The pauses before a run is repeated. They outlast a passing fault, and a hook that ends its own
/// connection fails after the last one.
const PAUSES_S: [u64; 5] = [2, 4, 15, 45, 90];

/// What `ssh` says when it cannot log in, and what that means for a program on this machine.
const CAUSES_IN_OUTPUT: [(&str, &str); 2] = [
    (
        "Permission denied (publickey",
        "Its SSH key was refused. A key in ssh-agent needs SSH_AUTH_SOCK where dropscale runs",
    ),
    (
        "Host key verification failed",
        "Its ssh does not know the host key, and a hook cannot ask. See docs/recipes.md",
    ),
];

/// Returns a remark if the hook had to run before cloud-init had finished.
pub async fn prepare(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    droplet: &Droplet,
) -> Result<Option<String>, OperationError> {
    let preparation = work.run.preparation();
    let preparation = &preparation
        .ok_or_else(|| failed(droplet, "`clone.prepare` is not set on this machine"))?;
    // The pending tag is the same for every machine that continues this addition.
    let addition = OperationTag::parse_pending(&clone.tag)
        .unwrap_or_else(|| work.run.operation_tag(work.index));
    let (started_at, preparing) =
        (Instant::now(), Preparing { work, droplet, preparation, addition });
    let late_start = supervise(work, droplet, Box::pin(preparing.wait_for_droplet())).await?;
    let end = supervise(work, droplet, Box::pin(preparing.run())).await?;
    let is_recorded = work.record_output(&format!("{}\n{}", end.stdout, end.stderr));
    if let Some(why) = explain(&end, preparation) {
        let mut stop = failed(droplet, &why);
        if let Some(cause) = &late_start {
            stop = stop.and(cause);
        }
        return Err(if is_recorded {
            stop.and("`dropscale history --details` has its output")
        } else {
            stop
        });
    }
    lock(&work.run.preparation_times).push(started_at.elapsed());
    work.untag(UNPREPARED_TAG, droplet.id).await?;
    Ok(late_start)
}

fn failed(droplet: &Droplet, why: &str) -> OperationError {
    OperationError::failed(
        FailureClass::Boot,
        format!("{} could not be prepared: {why}", droplet.name),
    )
}

/// The preparation of one clone.
struct Preparing<'a> {
    work: &'a DropletWork<'a>,
    droplet: &'a Droplet,
    preparation: &'a Preparation,
    /// Its nonce marks the runs on the droplet.
    addition: OperationTag,
}

impl Preparing<'_> {
    /// User data may never end and still work, so a late cloud-init only causes a remark.
    async fn wait_for_droplet(&self) -> Result<Option<String>, OperationError> {
        if !self.preparation.command.is_remote() {
            return Ok(None);
        }
        match wait_until_ready(self.work, self.droplet, self.preparation.timeout).await {
            Ok(()) => Ok(None),
            Err(late @ NotReady::CloudInit(_)) => {
                let warning = format!("{late}, so `clone.prepare` runs beside it");
                tracing::warn!(
                    cluster = self.work.run.spec.name,
                    "{}: {warning}",
                    self.droplet.name
                );
                self.work.note(format!("warning: {warning}"));
                Ok(Some(late.to_string()))
            }
            Err(why) => Err(self.not_ready(&why)),
        }
    }

    async fn run(&self) -> Result<HookEnd, OperationError> {
        if !self.preparation.command.is_remote() {
            return Ok(self.run_once().await);
        }
        // The run of a killed process may hang, so the first one starts beside it.
        let (mut is_running, mut retries) = (self.is_running().await?, PAUSES_S.into_iter());
        loop {
            let deadline = Instant::now() + self.preparation.timeout;
            let end = self.run_marked(is_running).await?;
            let may_pass = match &end.result {
                // The other run may have held a lock.
                Err(HookError::Failed { .. }) => is_running == Some(true),
                result => result.as_ref().is_err_and(HookError::is_of_connection),
            };
            let Some(pause_s) = retries.next().filter(|_| may_pass) else { return Ok(end) };
            self.work.note("waiting for the end of the last run, to repeat it");
            sleep(Duration::from_secs(pause_s)).await;
            is_running = self.wait_for_end(deadline).await?;
            if is_running == Some(true) {
                return Ok(HookEnd { result: Err(HookError::TimedOut), ..end });
            }
        }
    }

    async fn run_once(&self) -> HookEnd {
        self.work.note(format!("preparing it with {}", self.preparation.command.name()));
        self.work
            .run
            .hooks
            .run_for(CloneCall::prepare(self.preparation, self.droplet, &self.addition.nonce))
            .await
    }

    /// A worker has a tag for as long as a run may start it. That is of no use if the droplet
    /// cannot be asked.
    async fn run_marked(
        &self,
        is_another_running: Option<bool>,
    ) -> Result<HookEnd, OperationError> {
        let (work, tag) = (self.work, self.addition.preparing());
        if matches!(Form::of(&work.run.spec), Form::Balancer) || is_another_running.is_none() {
            work.check_lock().await?;
            return Ok(self.run_once().await);
        }
        work.tag(&tag, self.droplet.id).await?;
        let end = self.run_once().await;
        let has_ended = matches!(end.result, Ok(()) | Err(HookError::Failed { code: Some(_), .. }));
        if has_ended && is_another_running == Some(false) {
            work.check_lock().await?;
            work.run.attempt(work.run.cloud.delete_tag(&tag)).await;
        }
        Ok(end)
    }

    /// Returns the last answer of [`Self::is_running`].
    async fn wait_for_end(&self, deadline: Instant) -> Result<Option<bool>, OperationError> {
        loop {
            let is_last = Instant::now() >= deadline;
            let is_running = self.is_running().await?;
            if is_running != Some(true) || is_last {
                return Ok(is_running);
            }
            sleep(self.work.run.spec.timing.step_poll * 2).await;
        }
    }

    /// Asks the droplet whether an earlier run goes on. Returns `None` if its dispatcher does not
    /// know the question.
    async fn is_running(&self) -> Result<Option<bool>, OperationError> {
        let (hooks, mut contact) = (&self.work.run.hooks, Contact::default());
        loop {
            match contact.attempt(hooks.is_running(self.droplet, &self.addition.nonce)).await {
                Ok(is_running) => return Ok(Some(is_running)),
                Err(HookError::NotAllowed) => return Ok(None),
                Err(error) if error.is_of_connection() => {
                    let pause =
                        pause_or_give_up(self.work, &contact, error, self.preparation.timeout);
                    pause.await.map_err(|why| self.not_ready(&why))?;
                }
                Err(error) => return Err(failed(self.droplet, &error.to_string())),
            }
        }
    }

    fn not_ready(&self, why: &NotReady) -> OperationError {
        failed(self.droplet, &why.to_string())
    }
}

/// Describes a failure without the program's output. That may contain secrets, and this text
/// reaches notifications and CI logs.
fn explain(end: &HookEnd, preparation: &Preparation) -> Option<String> {
    let (error, is_remote) = (end.result.as_ref().err()?, preparation.command.is_remote());
    let why = match error {
        HookError::TimedOut => {
            format!("it did not end within {}", format_duration(preparation.timeout))
        }
        HookError::Failed { code: Some(code), .. } => format!("exit code {code}"),
        HookError::CannotRun(_) if !end.stderr.is_empty() => {
            "a command was not found, or cannot be run".to_owned()
        }
        HookError::Failed { .. } if !is_remote && !end.stderr.is_empty() => {
            "it did not run to its end".to_owned()
        }
        error => error.to_string(),
    };
    let remark = if is_remote {
        matches!(error, HookError::TimedOut | HookError::ConnectionLost)
            .then_some("It may still be running")
    } else {
        let is_in_output =
            |(text, _): &(&str, _)| end.stdout.contains(text) || end.stderr.contains(text);
        CAUSES_IN_OUTPUT.into_iter().find(is_in_output).map(|(_, cause)| cause)
    };
    let remark = remark.map(|remark| format!(". {remark}")).unwrap_or_default();
    Some(format!("{} failed ({why}){remark}", preparation.command.name()))
}

impl Run {
    /// Returns `clone.prepare`, if this machine has the setting.
    pub fn preparation(&self) -> Option<Preparation> {
        self.hooks.of_cluster(&self.spec.name).prepare
    }

    /// Stores how long the preparation has taken, for the plans and forecasts of all machines. A
    /// similar time is not replaced.
    pub async fn store_preparation_time(&self) {
        let time = lock(&self.preparation_times).iter().max().copied();
        let Some((time, base)) = time.map(|time| time + Duration::from_secs(1)).zip(self.base())
        else {
            return;
        };
        let Ok(base) = self.cloud.droplet(base).await else { return };
        let old: Vec<&String> = self.spec.preparation_tags(&base.tags).collect();
        let is_similar = |tag: &&String| {
            parse_preparation(tag).is_some_and(|(_, old)| {
                old.abs_diff(time) <= (old / 4).max(Duration::from_secs(10))
            })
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
