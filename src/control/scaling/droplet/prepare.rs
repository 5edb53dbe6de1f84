//! Runs `clone.prepare` on a new clone, before its check and before it gets requests.
//!
//! Any machine may continue an addition, and not every machine has the setting. Three tags
//! therefore record what is still needed. They are written in this order:
//!
//! 1. **`dropscale:prepare:<prefix>:<seconds>` on the base droplet** says that clones need the hook.
//!    A machine with the setting writes it when it starts autoscaling (`demand_preparation`), or at
//!    the latest when an operation has the lock (`lock::acquire`). Machines without the setting, and
//!    versions that cannot read the tag, then change nothing (`observe::resources::preparation`).
//! 2. **`dropscale:unprepared` on the clone** is part of the request that creates it
//!    (`new_clone::first_tags`), so no crash can leave a new clone without it. `attach` refuses such a
//!    clone, and `recover` runs the hook again. If a person has put the clone behind the load
//!    balancer meanwhile, `recover` only removes the tag.
//! 3. **`dropscale-preparing:<time>:<nonce>` on a queue worker** is written before each run over
//!    SSH, because the run may outlive its connection and start jobs later. A worker with this tag
//!    counts as busy for as long as the droplet has a run with that nonce (`jobs::drain`).
//!
//! The tags are removed in the opposite order. The third is deleted when every run is known to have
//! ended. The second is removed when the hook has succeeded, and only then is the clone checked and
//! given requests. The first stays, and its `<seconds>` are the hook's timeout at first. The end of
//! an operation replaces them with the measured time, and writes the new tag before it deletes the
//! old one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::first_login::{NotReady, pause_or_give_up, wait_until_ready};
use super::{ClusterKind, TaggedClone};
use crate::control::scaling::result::OperationError;
use crate::control::scaling::run::{DropletWork, LockMode, Run};
use crate::io::hook::{CloneCall, Contact, HookEnd, HookError};
use crate::model::cluster::{
    Droplet, FailureClass, OperationTag, Preparation, UNPREPARED_TAG, advise, format_duration,
    parse_preparation, preparation_tag,
};
use crate::util::advice::dropscale;

/// The pauses before each repetition of `clone.prepare`. Together they outlast a temporary fault,
/// but a hook that always ends its own connection fails after the last one.
const PAUSES_S: [u64; 5] = [2, 4, 15, 45, 90];

/// What `ssh` prints when it cannot log in, and the advice to give if a hook that runs on this
/// machine has printed that.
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

/// Runs `clone.prepare`. Returns a remark if it had to start before cloud-init had finished.
pub async fn prepare(
    work: &DropletWork<'_>,
    clone: &TaggedClone,
    droplet: &Droplet,
) -> Result<Option<String>, OperationError> {
    let Some(preparation) = &work.run.preparation() else {
        return Err(failed(droplet, "`clone.prepare` is not set on this machine"));
    };
    // The pending tag identifies the hook's runs, because it is the same for every machine that
    // continues this addition. The tag only changes if an operation has ended while DigitalOcean
    // was still creating the clone.
    let addition = OperationTag::parse_pending(&clone.tag)
        .unwrap_or_else(|| work.run.operation_tag(work.index));
    let preparing = Preparing { work, droplet, preparation, addition };

    let started_at = Instant::now();
    let cloud_init_remark = work
        .wait_on(droplet.id, LockMode::KeepLock, Box::pin(preparing.wait_for_droplet()))
        .await?;
    let end = work.wait_on(droplet.id, LockMode::KeepLock, Box::pin(preparing.run())).await?;
    let output = format!("{}\n{}", end.stdout, end.stderr);
    let is_recorded = work.run.progress.record_output(work.index, &output);

    if let Some(why) = explain(&end, preparation) {
        let mut stop = failed(droplet, &why);
        if let Some(cause) = &cloud_init_remark {
            stop = stop.and(cause);
        }
        if is_recorded {
            stop = stop.and(advise!("{} has its output", dropscale("history --details")));
        }
        return Err(stop);
    }

    work.run.shared.add_preparation(started_at.elapsed());
    work.untag(UNPREPARED_TAG, droplet.id).await?;
    Ok(cloud_init_remark)
}

fn failed(droplet: &Droplet, why: &str) -> OperationError {
    OperationError::failed(
        FailureClass::Boot,
        format!("{} could not be prepared: {why}", droplet.name),
    )
}

/// What a droplet says about earlier runs of the hook.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EarlierRun {
    Running,
    NotRunning,
}

/// The preparation of one clone.
struct Preparing<'a> {
    work: &'a DropletWork<'a>,
    droplet: &'a Droplet,
    preparation: &'a Preparation,
    /// The tag of the addition, whose nonce identifies the hook's runs on the droplet.
    addition: OperationTag,
}

impl Preparing<'_> {
    /// Waits for SSH and cloud-init. A late cloud-init only causes a remark: the droplet may work.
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

        // A killed dropscale process may have left the hook running on the droplet. That run may
        // hang, so the first attempt does not wait for it.
        let mut earlier_run = self.ask_for_earlier_run().await?;
        for pause_s in PAUSES_S {
            let deadline = Instant::now() + self.preparation.timeout;
            let end = self.run_marked(earlier_run).await?;
            if !is_worth_repeating(&end, earlier_run) {
                return Ok(end);
            }

            self.work.note("waiting for the end of the last run, to repeat it");
            sleep(Duration::from_secs(pause_s)).await;
            earlier_run = self.wait_for_end(deadline).await?;
            if earlier_run == EarlierRun::Running {
                return Ok(HookEnd { result: Err(HookError::TimedOut), ..end });
            }
        }
        self.run_marked(earlier_run).await
    }

    async fn run_once(&self) -> HookEnd {
        self.work.note(format!("preparing it with {}", self.preparation.command.name()));
        let call = CloneCall::prepare(self.preparation, self.droplet, &self.addition.nonce);
        self.work.run.hooks.run_for(call).await
    }

    /// Runs the hook once. A queue worker gets the preparing tag first, and keeps it until no run
    /// of the hook can be left that could start its jobs.
    async fn run_marked(&self, earlier_run: EarlierRun) -> Result<HookEnd, OperationError> {
        let work = self.work;
        if matches!(ClusterKind::of(&work.run.spec), ClusterKind::Balancer) {
            work.run.lock.check().await?;
            return Ok(self.run_once().await);
        }

        let tag = self.addition.preparing();
        work.tag(&tag, self.droplet.id).await?;
        let end = self.run_once().await;

        let has_ended = matches!(end.result, Ok(()) | Err(HookError::Failed { code: Some(_), .. }));
        if has_ended && earlier_run == EarlierRun::NotRunning {
            work.run.lock.check().await?;
            work.run.attempt(|permit| permit.delete_tag(&tag)).await;
        }
        Ok(end)
    }

    /// Polls [`Self::ask_for_earlier_run`] until the run has ended or the deadline has passed.
    async fn wait_for_end(&self, deadline: Instant) -> Result<EarlierRun, OperationError> {
        loop {
            let is_last = Instant::now() >= deadline;
            let earlier_run = self.ask_for_earlier_run().await?;
            if earlier_run != EarlierRun::Running || is_last {
                return Ok(earlier_run);
            }
            sleep(self.work.run.spec.timing.step_poll * 2).await;
        }
    }

    async fn ask_for_earlier_run(&self) -> Result<EarlierRun, OperationError> {
        let hooks = &self.work.run.hooks;
        let mut contact = Contact::default();
        loop {
            match contact.attempt(hooks.is_running(self.droplet, &self.addition.nonce)).await {
                Ok(true) => return Ok(EarlierRun::Running),
                Ok(false) => return Ok(EarlierRun::NotRunning),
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

fn is_worth_repeating(end: &HookEnd, earlier_run: EarlierRun) -> bool {
    match &end.result {
        Ok(()) => false,
        // The earlier run may have held a lock that the hook needs.
        Err(HookError::Failed { .. }) => earlier_run == EarlierRun::Running,
        Err(error) => error.is_of_connection(),
    }
}

/// Describes a failure without the program's output. That may contain secrets, and this text
/// reaches notifications and CI logs.
fn explain(end: &HookEnd, preparation: &Preparation) -> Option<String> {
    let Err(error) = &end.result else { return None };
    let is_remote = preparation.command.is_remote();

    // Some errors quote what the program has written to stderr. Those get fixed words instead.
    let has_output = !end.stderr.is_empty();
    let why = match error {
        HookError::TimedOut => {
            format!("it did not end within {}", format_duration(preparation.timeout))
        }
        HookError::Failed { code: Some(code), .. } => format!("exit code {code}"),
        HookError::CannotRun(_) if has_output => {
            "a command was not found, or cannot be run".to_owned()
        }
        HookError::Failed { .. } if has_output && !is_remote => {
            "it did not run to its end".to_owned()
        }
        error => error.to_string(),
    };
    let text = format!("{} failed ({why})", preparation.command.name());

    if is_remote && matches!(error, HookError::TimedOut | HookError::ConnectionLost) {
        return Some(format!("{text}. It may still be running"));
    }
    if !is_remote && let Some(cause) = find_cause_in_output(end) {
        return Some(format!("{text}. {cause}"));
    }
    Some(text)
}

fn find_cause_in_output(end: &HookEnd) -> Option<&'static str> {
    for (message, cause) in CAUSES_IN_OUTPUT {
        if end.stdout.contains(message) || end.stderr.contains(message) {
            return Some(cause);
        }
    }
    None
}

fn has_similar_time(preparation_tag: &str, time: Duration) -> bool {
    let Some((_, stored)) = parse_preparation(preparation_tag) else { return false };
    let tolerance = (stored / 4).max(Duration::from_secs(10));
    stored.abs_diff(time) <= tolerance
}

/// Stores how long the preparation has taken, for the plans and forecasts of all machines. If the
/// stored time is similar, it stays.
pub async fn store_preparation_time(run: &Run) {
    let Some(longest) = run.shared.longest_preparation() else { return };
    let Some(base_id) = run.lock.base() else { return };
    let Ok(base) = run.cloud.droplet(base_id).await else { return };

    // Tags hold whole seconds, so this rounds up.
    let time = longest + Duration::from_secs(1);
    let old_tags: Vec<&String> = run.spec.preparation_tags(&base.tags).collect();
    if old_tags.iter().all(|tag| has_similar_time(tag, time)) {
        return;
    }

    let new_tag = preparation_tag(&run.spec.clone_prefix, time);
    if !run.attempt(|permit| permit.add_tag(&new_tag, base.id)).await {
        return;
    }
    for tag in old_tags {
        if *tag != new_tag {
            run.attempt(|permit| permit.delete_tag(tag)).await;
        }
    }
}
