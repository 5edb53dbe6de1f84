//! The kinds of operations. Each is a file with a `plan`, which changes nothing and names the
//! price, and an `execute`, which calls the steps in `droplet`. A new kind also needs a variant of
//! [`Change`], its words in `kind`, and a key or a command that requests it.

mod attach;
pub(super) mod deploy;
pub(super) mod detach;
mod down;
mod forget;
mod limit;
mod more_clones;
mod new_clone;
mod pause;
mod power_on;
mod reboot;
mod recover;
mod replace;
mod retry;
mod roll;
mod swap;
mod up;

pub use down::removal_requests;
pub use new_clone::{first_tags, new_droplet};
pub use recover::has_unfinished;
pub(crate) use retry::{Retry, Wish};
pub use roll::RollingTask;

use std::collections::BTreeSet;

use futures::FutureExt;

use self::reboot::ClusterFacts;
use super::droplet::health::HealthResults;
use super::plan::PlanContext;
use super::result::{DropletResult, OperationError};
use super::run::{BackoffScope, Pace, Reads, Run, RunOptions};
use super::{Kind, Operation, Plan, PlanOptions};
use crate::io::cloud::RebootMethod;
use crate::model::cluster::{
    ClusterSpec, DropletId, Member, Observation, Pause, TemporaryLimits, Urgency, Work,
};
use crate::model::policy::{Policy, Refusal};
use crate::model::release::Deployment;

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Change {
    /// Adds this many clones.
    Up(usize),
    /// Removes clones.
    Down(Selection),
    /// Finishes or undoes unfinished operations.
    Recover,
    /// Continues the removal of queue workers that have finished their jobs.
    RemoveIdle,
    /// Takes a droplet out of the load balancer.
    Detach(DropletId),
    /// Puts a droplet back behind the load balancer.
    Attach(DropletId),
    /// Puts back all clones that are outside the load balancer, unless a person has detached them.
    AttachAll,
    PowerOn(DropletId),
    Reboot(DropletId, RebootMethod),
    /// Like `Reboot`, but other droplets are rebooted next, so it fails unless the droplet proves
    /// to be healthy.
    RebootInSeries(DropletId, RebootMethod),
    /// Starts a release, or rolls it back.
    Deploy(Deployment),
    /// Makes the next step of the running release.
    ReleaseStep,
    /// Runs a task on droplets while they are outside the load balancer.
    Roll(RollingTask),
    /// Sets limits for a while, or ends them.
    Limit(Option<TemporaryLimits>),
    /// Erases the limit that autoscaling has learned.
    ForgetLimit,
    /// Pauses autoscaling, or ends the pause.
    Pause(Option<Pause>),
}

/// The clones that scaling down removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// This number of clones: unhealthy ones first, then the newest.
    Count(usize),
    /// The clones with these IDs.
    Droplets(Vec<DropletId>),
    /// The clones with these IDs. Each is only removed if it still has not passed `clone.check`, or
    /// if more droplets than `max` still run when a retired base droplet is counted.
    Exceptions(Vec<DropletId>),
}

impl Change {
    /// Returns the droplet that this change takes out of service without removing it.
    pub(crate) fn absent_droplet(&self) -> Option<DropletId> {
        match self {
            Self::Detach(id) | Self::Reboot(id, _) | Self::RebootInSeries(id, _) => Some(*id),
            _ => None,
        }
    }

    pub(crate) fn urgency(&self) -> Urgency {
        match self {
            Self::Detach(_) | Self::Attach(_) | Self::AttachAll | Self::PowerOn(_) => Urgency::Now,
            _ if self.is_rollback() => Urgency::Rollback,
            _ => Urgency::Next,
        }
    }

    /// Returns true for the changes that can end an outage, such as a detach or a rollback. An
    /// addition by autoscaling ends early to let them run.
    pub(crate) fn is_urgent(&self) -> bool {
        self.urgency() >= Urgency::Now
    }

    /// Returns true if the command for this change waits for the lock, whatever kind of operation
    /// holds it.
    pub(crate) fn waits_for_any_lock(&self) -> bool {
        matches!(self, Self::Detach(_))
    }

    pub(crate) fn is_rollback(&self) -> bool {
        matches!(self, Self::Deploy(deployment) if deployment.is_rollback())
    }

    /// Returns the change that a key or command requests. `droplet` is the selected droplet, if
    /// any. Returns `None` if that is not enough to build a change of this kind.
    pub(crate) fn of_key(kind: Kind, droplet: Option<DropletId>) -> Option<Self> {
        match (kind, droplet) {
            (Kind::Up, _) => Some(Self::Up(1)),
            (Kind::Down, None) => Some(Self::Down(Selection::Count(1))),
            (Kind::Down, Some(id)) => Some(Self::Down(Selection::Droplets(vec![id]))),
            (Kind::Detach, Some(id)) => Some(Self::Detach(id)),
            (Kind::Attach, Some(id)) => Some(Self::Attach(id)),
            (Kind::PowerOn, Some(id)) => Some(Self::PowerOn(id)),
            (Kind::Reboot, Some(id)) => Some(Self::Reboot(id, RebootMethod::Graceful)),
            (Kind::PowerCycle, Some(id)) => Some(Self::Reboot(id, RebootMethod::PowerCycle)),
            _ => None,
        }
    }

    pub fn kind(&self) -> Kind {
        match self {
            Self::Up(_) => Kind::Up,
            Self::Down(_) => Kind::Down,
            Self::Recover => Kind::Recover,
            Self::RemoveIdle => Kind::RemoveIdle,
            Self::Detach(_) => Kind::Detach,
            Self::Attach(_) | Self::AttachAll => Kind::Attach,
            Self::PowerOn(_) => Kind::PowerOn,
            Self::Reboot(_, RebootMethod::Graceful) => Kind::Reboot,
            Self::Reboot(_, RebootMethod::PowerCycle) => Kind::PowerCycle,
            Self::RebootInSeries(id, method) => Self::Reboot(*id, *method).kind(),
            Self::Deploy(_) => Kind::Deploy,
            Self::ReleaseStep => Kind::ReleaseStep,
            Self::Roll(_) => Kind::Roll,
            Self::Limit(_) => Kind::Limit,
            Self::ForgetLimit => Kind::ForgetLimit,
            Self::Pause(Some(_)) => Kind::Pause,
            Self::Pause(None) => Kind::Resume,
        }
    }

    /// Returns the kind of work whose backoff delays this change when autoscaling makes it.
    pub(super) fn work(&self) -> Work {
        match self {
            Self::Up(_) => Work::Addition,
            Self::Down(_) => Work::Removal,
            _ => Work::Recovery,
        }
    }

    /// Returns the title of the dialog that confirms this change.
    pub(crate) fn title(&self) -> String {
        if let Self::Deploy(deployment) = self {
            deployment.title()
        } else {
            self.kind().words().title.to_owned()
        }
    }

    /// Returns what this change would do, or why it is refused. This pure function is called before
    /// the user is asked, and again on fresh data once the cluster is locked.
    pub fn plan(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Plan, Refusal> {
        let plan = self.plan_work(&PlanContext { observation, spec, policy, options })?;
        Ok(self.with_records(plan))
    }

    /// Adds the requests that record this change for other machines.
    fn with_records(&self, mut plan: Plan) -> Plan {
        if self.kind().task().is_some_and(|task| !task.is_scaling()) {
            plan.add_work_record();
        } else if self.kind().needs_no_lock() {
            plan.add_setting_record();
        }
        plan
    }

    /// Plans a [`Self::RebootInSeries`] for each of these droplets. The plans are the same as those
    /// of [`Self::plan`], but the facts about the whole cluster are only calculated once.
    pub(crate) fn plan_reboots(
        droplets: &[DropletId],
        method: RebootMethod,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Vec<Plan>, Refusal> {
        let context = PlanContext { observation, spec, policy, options };
        let facts = ClusterFacts::of(&context);
        let mut plans = Vec::new();
        for id in droplets {
            let plan = reboot::plan_rolling(*id, method, &facts, &context)?;
            plans.push(Self::RebootInSeries(*id, method).with_records(plan));
        }
        Ok(plans)
    }

    fn plan_work(&self, context: &PlanContext<'_>) -> Result<Plan, Refusal> {
        match self {
            Self::Up(count) => up::plan(*count, context),
            Self::Down(selection) => down::plan(selection, context),
            Self::Recover => recover::plan(context),
            Self::RemoveIdle => Ok(Plan { change: Self::RemoveIdle, ..recover::plan(context)? }),
            Self::Detach(id) => detach::plan(*id, context),
            Self::Attach(id) => attach::plan(*id, context),
            Self::AttachAll => attach::plan_all(context),
            Self::PowerOn(id) => power_on::plan(*id, context),
            Self::Reboot(id, method) => {
                reboot::plan(*id, *method, &ClusterFacts::of(context), context)
            }
            Self::RebootInSeries(id, method) => {
                reboot::plan_rolling(*id, *method, &ClusterFacts::of(context), context)
            }
            Self::Deploy(deployment) => deploy::plan(deployment, context),
            Self::ReleaseStep => replace::plan(context),
            Self::Roll(task) => roll::plan(task, context),
            Self::Limit(limits) => limit::plan(*limits, context),
            Self::ForgetLimit => forget::plan(context),
            Self::Pause(pause) => pause::plan(*pause, context),
        }
    }

    /// Returns the droplet that this change applies to, if exactly one was named.
    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Down(Selection::Droplets(ids)) if ids.len() == 1 => ids.first().copied(),
            Self::Detach(id)
            | Self::Attach(id)
            | Self::PowerOn(id)
            | Self::Reboot(id, _)
            | Self::RebootInSeries(id, _) => Some(*id),
            _ => None,
        }
    }

    /// Returns an extra question that a person has to confirm if this change can interrupt a
    /// running job.
    pub(crate) fn question_about_jobs(&self, spec: &ClusterSpec) -> Option<&'static str> {
        let is_reboot = matches!(self, Self::Reboot(..) | Self::RebootInSeries(..));
        if is_reboot && !spec.has_load_balancer() { Some("Interrupt its jobs?") } else { None }
    }
}

/// The droplets that count when a person asks for a number.
pub(crate) struct CountedDroplets {
    serving: BTreeSet<DropletId>,
    /// The clones that are being added.
    coming: BTreeSet<DropletId>,
}

impl CountedDroplets {
    pub fn of(observation: &Observation) -> Self {
        // If most droplets fail the health check, the check itself may be wrong, so every droplet
        // in rotation counts as serving.
        let is_check_wrong = observation.mass_failure().is_some();
        let mut counted = Self { serving: BTreeSet::new(), coming: BTreeSet::new() };
        for member in &observation.members {
            if member.serves() || member.is_returning || (is_check_wrong && member.is_in_rotation())
            {
                counted.serving.insert(member.droplet.id);
            } else if member.is_pending() && !observation.is_stuck_addition(member) {
                counted.coming.insert(member.droplet.id);
            }
        }
        counted
    }

    pub fn len(&self) -> usize {
        self.serving.len() + self.coming.len()
    }

    /// Returns the clones that are being added, if this many droplets cannot serve without them.
    pub fn needed_arrivals(&self, wanted: usize) -> Vec<DropletId> {
        if wanted > self.serving.len() { self.coming.iter().copied().collect() } else { Vec::new() }
    }

    pub fn contains(&self, id: DropletId) -> bool {
        self.serving.contains(&id) || self.coming.contains(&id)
    }
}

/// Returns the change after which `wanted` droplets serve, or `None` if none is needed. Clones that
/// do not serve are removed first. Clones that are still being added count as well, so that they
/// are not added twice.
pub fn change_to_count(
    observation: &Observation,
    spec: &ClusterSpec,
    wanted: usize,
) -> Option<Change> {
    let counted = CountedDroplets::of(observation);
    if wanted > counted.len() {
        return Some(Change::Up(wanted - counted.len()));
    }

    // Remove nothing while `wanted` depends on new clones that the load balancer has not reported
    // as healthy yet, because a removal would pick those clones first.
    if wanted > counted.serving.len() && observation.members.iter().any(Member::lacks_confirmation)
    {
        return None;
    }

    let is_requested = true;
    let removable = observation.removable(spec, is_requested);
    let idle = removable.filter(|member| !counted.serving.contains(&member.droplet.id)).count();
    let surplus = counted.serving.len().saturating_sub(wanted);
    let is_settled = observation.unfinished().all(Member::lacks_confirmation);
    if surplus > 0 || (idle > 0 && is_settled) {
        return Some(Change::Down(Selection::Count(surplus + idle)));
    }
    None
}

impl Operation {
    pub(super) fn options(&self) -> RunOptions {
        let usual = RunOptions {
            is_confirmed: self.is_requested(),
            is_planned: false,
            reads: Reads::Health,
            pace: Pace::AtOnce,
            backoff: BackoffScope::Scaling,
        };
        match self.change {
            Change::Up(_) | Change::Pause(_) | Change::ForgetLimit => {
                RunOptions { reads: Reads::Droplets, ..usual }
            }
            Change::Recover | Change::RemoveIdle => {
                RunOptions { reads: Reads::HealthIfPossible, ..usual }
            }
            Change::Deploy(_) => RunOptions { is_planned: true, reads: Reads::Release, ..usual },
            Change::ReleaseStep => RunOptions {
                is_planned: true,
                reads: Reads::Verdict,
                pace: Pace::Spread,
                backoff: BackoffScope::Release,
                ..usual
            },
            _ => usual,
        }
    }
}

/// Carries out the operation, and returns a result for each droplet.
pub(super) async fn execute(run: &Run) -> Result<Vec<DropletResult>, OperationError> {
    match run.operation.change {
        Change::Up(_) => up::execute(run).await,
        Change::Down(_) => down::execute(run).await,
        Change::Recover | Change::RemoveIdle => recover::execute(run).await,
        Change::Detach(_) => detach::execute(run).await,
        Change::Attach(_) | Change::AttachAll => attach::execute(run).await,
        Change::PowerOn(_) => power_on::execute(run).await,
        // Boxing erases the future's type, which keeps callers within the recursion limit.
        Change::Reboot(_, method) => {
            reboot::execute(run, method, HealthResults::FromNow).boxed().await
        }
        Change::RebootInSeries(_, method) => {
            reboot::execute(run, method, HealthResults::Proof).boxed().await
        }
        Change::Deploy(ref deployment) => deploy::execute(run, deployment).await,
        Change::ReleaseStep => replace::execute(run).await,
        Change::Roll(ref task) => roll::execute(run, task).await,
        Change::Limit(limits) => limit::execute(run, limits).await,
        Change::ForgetLimit => forget::execute(run).await,
        Change::Pause(pause) => pause::execute(run, pause).await,
    }
}
