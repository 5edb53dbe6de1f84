//! Lets a clone finish its jobs before it is removed. `cluster::finishing` explains the tags.

use std::time::Duration;

use jiff::Timestamp;

use super::Phase;
use super::result::{Achievement, Done, Stop};
use super::run::Remains;
use super::work::{DropletWork, TaggedClone};
use crate::cloud::{Cloud, CloudError};
use crate::cluster::{
    ClusterSpec, DRAIN_FAILED_TAG, Droplet, DropletStatus, FailureClass, Member, Observation, OperationTag, elapsed,
};
use crate::hook::{HookCall, HookError};
use crate::observe::call_for;

/// A later operation removes the clone.
pub const FINISHING: Achievement =
    Achievement::unfinished(["will be removed after its last job", "will be removed after their last jobs"]);

/// The exit code by which the drain command says that jobs are still running: `EX_TEMPFAIL`.
const BUSY: i32 = 75;

/// The drain command may run this long, even if `clone.drain_timeout` is shorter.
const SHORTEST_LIMIT: Duration = Duration::from_secs(60);

impl<C: Cloud> DropletWork<'_, C> {
    /// Returns true if deleting this droplet could interrupt a job.
    pub fn may_have_jobs(&self, droplet: &Droplet) -> bool {
        let has_run = droplet.status != DropletStatus::New && !droplet.is_off();
        !self.run.spec.has_load_balancer() && has_run && !droplet.is_reported_idle(self.run.cloud.clock().now())
    }

    /// Returns true if the drain command has to report this droplet idle first. Without one, only a person can have asked for its removal.
    fn must_drain(&self, droplet: &Droplet) -> bool {
        self.may_have_jobs(droplet) && (!self.run.spec.lacks_drain() || droplet.finishing().is_some())
    }

    /// Fails if stopping this droplet could interrupt a job. Without a drain command, only a requested removal may do that.
    pub fn require_idle(&self, clone: &TaggedClone, droplet: &Droplet) -> Result<(), Stop> {
        // It could take a job between this check and the request. One that is overdue is not waited for.
        let age = elapsed(clone.since.min(droplet.created_at), self.run.cloud.clock().now());
        let is_booting = droplet.status == DropletStatus::New && age < self.run.spec.timing.boot;
        if is_booting && !self.run.spec.has_load_balancer() {
            let text = format!("{} is still booting, and can take jobs at any moment", droplet.name);
            return Err(Stop::failed(FailureClass::Changed, text));
        }
        let is_undone = droplet.pending().is_some() && droplet.draining().is_none();
        if self.must_drain(droplet) || (is_undone && self.may_have_jobs(droplet)) {
            return Err(Stop::failed(FailureClass::Changed, format!("{} may have jobs by now", droplet.name)));
        }
        Ok(())
    }

    /// Returns true if a droplet may have booted since it was reported idle. Its workers then run again.
    async fn was_restarted(&self, droplet: &Droplet) -> Result<bool, Stop> {
        let report = droplet.draining().filter(|_| droplet.finishing().is_some() && !droplet.is_off());
        let Some(report) = report else { return Ok(false) };
        let actions = self.read(|| self.run.cloud.actions(droplet.id)).await?.unwrap_or_default();
        Ok(actions.iter().any(|action| action.started_at >= report.at && action.kind != "shutdown"))
    }

    /// Marks a clone as finishing instead of removing it. Returns `None` if the removal can go on now.
    pub async fn postpone_removal(&self, clone: &TaggedClone) -> Result<Option<Done>, Stop> {
        if self.run.spec.has_load_balancer() {
            return Ok(None);
        }
        let Some(droplet) = self.read(|| self.run.cloud.droplet(clone.id)).await? else { return Ok(None) };
        let is_marked = droplet.finishing().is_some();
        // The undoing of an addition can be interrupted while the clone has both tags.
        let is_postponed = self.must_drain(&droplet)
            || (is_marked && droplet.draining().is_none())
            || self.was_restarted(&droplet).await?;
        if !is_postponed {
            return Ok(None);
        }
        match self.require_removable(&droplet, clone) {
            // The rest of the removal takes its tag away.
            Err(_) if self.run.is_recovery() && !is_marked => return Ok(None),
            Err(refusal) if !is_marked => return Err(refusal.into()),
            _ if self.run.is_recovery() => {}
            _ => self.check_minimum(&*self.read_cluster().await?, clone.id)?,
        }
        self.mark_finishing(&droplet).await?;
        Ok(Some(Done::new(&clone.name, FINISHING)))
    }

    /// Gives a clone the finishing tag, in place of those of other operations. Waits until lists show that, because the next removal
    /// must not count on this clone.
    pub async fn mark_finishing(&self, droplet: &Droplet) -> Result<(), Stop> {
        self.enter(Phase::Mark);
        if droplet.finishing().is_none() {
            // It is left from a removal that a person has ended.
            if droplet.has_tag(DRAIN_FAILED_TAG) {
                self.change(|| self.run.cloud.untag_droplet(DRAIN_FAILED_TAG, droplet.id)).await?;
            }
            self.tag(&self.run.operation_tag(self.index).finishing(), droplet.id).await?;
        }
        self.set_remains(Some(Remains::Visible));
        let is_other = |tag: &&String| OperationTag::is_unfinished(tag) && OperationTag::parse_finishing(tag).is_none();
        for tag in droplet.tags.iter().filter(is_other) {
            self.change(|| self.run.cloud.untag_droplet(tag, droplet.id)).await?;
        }
        let is_listed = |seen: &Observation| seen.member(droplet.id).is_none_or(Member::is_finishing);
        self.read_cluster_until(|seen| {
            is_listed(seen) || seen.droplet(droplet.id).is_some_and(|it| it.is_reported_idle(seen.at))
        })
        .await
        .map(drop)
    }
}

/// What the drain command says about a clone.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DrainAnswer {
    /// It can be removed.
    Idle,
    /// It has to be asked again.
    Busy,
    Failed(HookError),
}

/// Runs the drain command for a finishing clone once, and stores its answer as a tag. This needs no lock: the removal checks everything
/// again.
pub async fn ask_if_idle(cloud: &impl Cloud, spec: &ClusterSpec, droplet: &Droplet) -> Result<DrainAnswer, CloudError> {
    let limit = spec.clone.drain_timeout.max(SHORTEST_LIMIT);
    let call = HookCall { limit, has_output: true, ..call_for(droplet, &spec.clone.drain) };
    // Powering it off is how a person gives its jobs up.
    let answer = if droplet.is_off() { Ok(String::new()) } else { cloud.hooks().run(call).await };
    let had_failed = droplet.has_tag(DRAIN_FAILED_TAG);
    match answer {
        Ok(_) => report_idle(cloud, spec, droplet).await,
        Err(HookError::Failed { code: Some(BUSY), .. }) if had_failed => {
            cloud.untag_droplet(DRAIN_FAILED_TAG, droplet.id).await?;
            Ok(DrainAnswer::Busy)
        }
        // The time in the finishing tag shows a timeout.
        Err(HookError::Failed { code: Some(BUSY), .. } | HookError::TimedOut) => Ok(DrainAnswer::Busy),
        Err(error) => {
            if !had_failed {
                cloud.add_tag(DRAIN_FAILED_TAG, droplet.id).await?;
            }
            Ok(DrainAnswer::Failed(error))
        }
    }
}

async fn report_idle(cloud: &impl Cloud, spec: &ClusterSpec, asked: &Droplet) -> Result<DrainAnswer, CloudError> {
    // The command may have run for hours.
    let droplet = cloud.droplet(asked.id).await?;
    let is_unchanged =
        droplet.finishing() == asked.finishing() && (droplet.is_off() || !asked.is_off()) && !droplet.is_kept(spec);
    let Some(operation) = droplet.finishing().filter(|_| is_unchanged) else { return Ok(DrainAnswer::Busy) };
    if droplet.draining().is_none() {
        // A droplet that is off takes jobs again if it is powered on, so its report is dated as expired.
        let at = if droplet.is_off() { Timestamp::UNIX_EPOCH } else { cloud.clock().now() };
        cloud.add_tag(&OperationTag { at, ..operation }.draining(), droplet.id).await?;
    }
    Ok(DrainAnswer::Idle)
}
