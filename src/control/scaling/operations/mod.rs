//! The kinds of operations, one file for each: its words, its plan with the price, and the steps of `droplet` that it is composed
//! of. A new kind is a file here, a variant of [`Intent`], and a key or a command that requests it.

mod attach;
pub(super) mod deploy;
mod detach;
mod down;
mod limit;
pub(super) mod pause;
mod power_on;
pub(super) mod reboot;
mod recover;
mod replace;
mod roll;
mod up;

pub use down::removal_requests;
pub use recover::{has_unfinished, unfinished_clones};
pub use roll::RollingTask;
pub use up::{first_tags, new_droplet};

use futures::FutureExt;

use super::plan::PlanContext;
use super::result::{DropletResult, Stop};
use super::run::{BackoffScope, Pace, Reads, Run, Terms};
use super::{Intent, OperationKind, Order, Plan, PlanOptions};
use crate::model::cluster::{ClusterSpec, DropletId, Member, Observation, TemporaryLimits};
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
    /// Takes a droplet out of the load balancer.
    Detach(DropletId),
    /// Puts a droplet back behind the load balancer.
    Attach(DropletId),
    /// Puts all clones back that no person has taken out.
    AttachAll,
    PowerOn(DropletId),
    /// Starts a release, or takes it back.
    Deploy(Deployment),
    /// Makes the next step of the running release.
    Replace,
    /// Runs a task on droplets while they are outside the load balancer.
    Roll(RollingTask),
    /// Sets limits for a while, or ends them.
    Limit(Option<TemporaryLimits>),
}

/// The clones that scaling down removes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Selection {
    /// This many: unhealthy ones first, then the newest.
    Count(usize),
    /// These ones.
    Droplets(Vec<DropletId>),
}

impl OperationKind {
    /// All kinds that a [`Change`] can have.
    pub const ALL: [&'static Self; 10] = [
        Self::UP,
        Self::DOWN,
        Self::RECOVER,
        Self::DETACH,
        Self::ATTACH,
        Self::POWER_ON,
        Self::DEPLOY,
        Self::REPLACE,
        Self::LIMIT,
        Self::ROLL,
    ];

    pub fn find(key: &str) -> Option<&'static Self> {
        Self::ALL.into_iter().find(|kind| kind.key == key)
    }
}

impl Change {
    /// The kind of operation that makes it.
    pub fn kind(&self) -> &'static OperationKind {
        match self {
            Self::Up(_) => OperationKind::UP,
            Self::Down(_) => OperationKind::DOWN,
            Self::Recover => OperationKind::RECOVER,
            Self::Detach(_) => OperationKind::DETACH,
            Self::Attach(_) | Self::AttachAll => OperationKind::ATTACH,
            Self::PowerOn(_) => OperationKind::POWER_ON,
            Self::Deploy(_) => OperationKind::DEPLOY,
            Self::Replace => OperationKind::REPLACE,
            Self::Roll(_) => OperationKind::ROLL,
            Self::Limit(_) => OperationKind::LIMIT,
        }
    }

    /// Plans it: what it would do, or why it is refused. A pure function, called before asking the user, and again with the lock on
    /// fresh data.
    pub fn plan(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
        options: PlanOptions<'_>,
    ) -> Result<Plan, Refusal> {
        let context = &PlanContext { observation, spec, policy, options };
        match self {
            Self::Up(count) => up::plan(*count, context),
            Self::Down(selection) => down::plan(selection, context),
            Self::Recover => recover::plan(context),
            Self::Detach(id) => detach::plan(*id, context),
            Self::Attach(id) => attach::plan(*id, context),
            Self::AttachAll => attach::plan_all(context),
            Self::PowerOn(id) => power_on::plan(*id, context),
            Self::Deploy(deployment) => deploy::plan(deployment, context),
            Self::Replace => replace::plan(context),
            Self::Roll(task) => roll::plan(task, context),
            Self::Limit(limits) => limit::plan(*limits, context),
        }
    }

    /// The droplet that it is about, if exactly one was named.
    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Down(Selection::Droplets(ids)) if ids.len() == 1 => ids.first().copied(),
            Self::Detach(id) | Self::Attach(id) | Self::PowerOn(id) => Some(*id),
            _ => None,
        }
    }
}

/// Returns the change after which this many droplets serve, or `None` if they do already. Clones that do not serve are
/// removed before any other. Those of unfinished operations may serve soon or not, and must not cause one change too many.
pub fn change_to_count(observation: &Observation, spec: &ClusterSpec, wanted: usize) -> Option<Change> {
    // If most droplets fail the health check, the check itself may be wrong.
    let is_check_wrong = observation.mass_failure().is_some();
    let serves = |member: &&Member| if is_check_wrong { member.is_in_rotation() } else { member.serves() };
    let serving = observation.members.iter().filter(serves).count();
    let pending = observation.members.iter().filter(|member| member.is_pending()).count();
    if wanted > serving + pending {
        return Some(Change::Up(wanted - serving - pending));
    }
    let idle = observation.removable(spec, true).filter(|member| !serves(member)).count();
    let surplus = serving.saturating_sub(wanted);
    let is_due = surplus > 0 || (idle > 0 && observation.unfinished().next().is_none());
    is_due.then_some(Change::Down(Selection::Count(surplus + idle)))
}

impl Order {
    pub(super) fn terms(&self) -> Terms {
        let usual = Terms {
            is_confirmed: self.is_requested(),
            is_planned: false,
            reads: Reads::Health,
            pace: Pace::AtOnce,
            backoff: BackoffScope::Scaling,
        };
        match self.intent {
            Intent::Change(Change::Up(_)) | Intent::Pause(_) => Terms { reads: Reads::Droplets, ..usual },
            Intent::Change(Change::Deploy(_)) => Terms { is_planned: true, reads: Reads::Release, ..usual },
            Intent::Change(Change::Replace) => {
                let (reads, pace) = (Reads::Verdict, Pace::Spread);
                Terms { is_planned: true, reads, pace, backoff: BackoffScope::Release, ..usual }
            }
            _ => usual,
        }
    }
}

impl Run {
    /// Makes the change.
    pub(super) async fn work(&self) -> Result<Vec<DropletResult>, Stop> {
        let change = match &self.order.intent {
            Intent::Change(change) => change,
            Intent::RemoveIdle => return self.recover().await,
            Intent::Pause(pause) => return self.pause(*pause).await,
            // With its type erased, callers stay within the compiler's recursion limit.
            Intent::Reboot(_, method) => return self.reboot(*method).boxed().await,
        };
        match *change {
            Change::Up(_) => self.up().await,
            Change::Down(_) => self.down().await,
            Change::Recover => self.recover().await,
            Change::Detach(_) => self.detach().await,
            Change::Attach(_) | Change::AttachAll => self.attach().await,
            Change::PowerOn(_) => self.power_on().await,
            Change::Deploy(ref deployment) => self.deploy(deployment).await,
            Change::Replace => self.replace().await,
            Change::Roll(ref task) => self.roll(task).await,
            Change::Limit(limits) => self.limit(limits).await,
        }
    }
}
