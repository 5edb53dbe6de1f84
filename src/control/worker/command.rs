//! Commands from the user to the control loop.

use std::collections::BTreeSet;
use std::time::Duration;

use super::control_loop::start::ClusterSetup;
use super::series::{RollingWork, SeriesDroplet};
use crate::control::scaling::{
    Change, Deployment, Kind, Operation, Origin, ReplacementPlan, Resize, Selection, Verb,
};
use crate::model::cluster::{Advice, Droplet, DropletId, Observation, Urgency, short_list};
use crate::util::amount::plural;

/// A command from the user. `cluster` is an index into
/// [`AppState::clusters`](super::control_loop::state::AppState).
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Refreshes everything now.
    Refresh { cluster: usize },
    /// Refreshes a cluster if another machine has locked it or worked on it since the last refresh.
    ReadLock { cluster: usize },
    /// Turns autoscaling on or off.
    Auto { cluster: usize, on: bool },
    /// Runs an operation. The user has confirmed it.
    Run { cluster: usize, operation: Operation },
    /// Changes the number of droplets as soon as possible. The resize replaces an earlier resize
    /// that has not started. `None` only withdraws the earlier resize.
    Resize { cluster: usize, resize: Option<Resize> },
    /// Withdraws the waiting change, such as a reboot. A waiting resize is withdrawn with `Resize`
    /// instead, and a waiting detach with `WithdrawDetach`.
    Withdraw { cluster: usize },
    /// Withdraws the waiting detach of this droplet.
    WithdrawDetach { cluster: usize, droplet: DropletId },
    /// Replaces a clone. The user has confirmed it.
    Replace { cluster: usize, confirmed: ConfirmedReplacement },
    /// Starts a series of reboots or commands. The user has confirmed it.
    Series { cluster: usize, confirmed: ConfirmedSeries },
    /// Ends the running series after its present step.
    StopSeries { cluster: usize },
    /// Cancels the removal of these clones, which a [`Self::Resize`] has asked for. If that resize
    /// has not started, the whole resize is withdrawn, even if it also removes other clones.
    PutBack { cluster: usize, droplets: Vec<DropletId> },
    /// Refreshes this cluster at the full rate, and the others less often.
    Focus { cluster: usize },
    /// Reports which rows are on the screen while the account or one of its groups has the focus,
    /// so that their metrics are fetched.
    Show {
        droplets: Vec<DropletId>,
        /// The groups, the selected one first.
        groups: Vec<usize>,
    },
    /// Sets how much history is kept.
    Range {
        cluster: usize,
        /// How far back the history goes.
        range: Duration,
    },
    /// Keeps fetching the details of a droplet, until the next `Inspect` command.
    Inspect {
        cluster: usize,
        /// The droplet, or `None` to stop.
        droplet: Option<DropletId>,
    },
    /// Uses a changed configuration as soon as no operation is running.
    Configure {
        cluster: usize,
        /// The cluster's new configuration. It does not turn autoscaling on or off.
        setup: ClusterSetup,
        /// The names of the changed settings that [`ReloadedSettings`](crate::config::ReloadedSettings)
        /// does not apply in the meantime.
        waiting: BTreeSet<String>,
    },
    /// Reports a problem with a changed configuration.
    ReportConfiguration { cluster: usize, problem: Advice },
    /// Changes the simulated cloud. The demo intercepts this command, so it never reaches the
    /// control loop.
    Demo(DemoCommand),
}

impl Command {
    /// Returns true if the control loop still runs this command while it is stopping. Other changes
    /// are dropped, because they need the lock, and the stop would interrupt them while they
    /// acquire it.
    pub(crate) fn outlasts_stop(&self) -> bool {
        match self {
            Self::Run { operation, .. } => operation.kind().needs_no_lock(),
            Self::PutBack { .. } => true,
            _ => false,
        }
    }
}

/// A series of reboots or commands, as the user has confirmed it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConfirmedSeries {
    pub work: RollingWork,
    /// The droplets, in the order in which the series works on them.
    pub droplets: Vec<SeriesDroplet>,
    /// The clones to add first.
    pub extra_clones: usize,
}

/// The replacement of a clone, as the user has confirmed it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ConfirmedReplacement {
    pub droplet: DropletId,
    /// Whether the confirmed plan removes the old clone before the new one is added.
    pub may_remove_first: bool,
    /// Whether the clone may be deleted although `detach` has protected it.
    pub may_end_protection: bool,
    /// Whether the confirmed plan adds no clone.
    pub only_deletes: bool,
}

impl ConfirmedReplacement {
    /// Returns the usual replacement, which adds the new clone first, and does not delete a clone
    /// that `detach` has protected.
    pub fn of(droplet: DropletId) -> Self {
        Self { droplet, may_remove_first: false, may_end_protection: false, only_deletes: false }
    }

    pub(crate) fn verb(self) -> Verb {
        if self.only_deletes { Verb::DELETE } else { Verb::REPLACE }
    }

    /// Describes how a newer plan differs from the one that the user has confirmed.
    pub(crate) fn difference_to(self, plan: &ReplacementPlan) -> Option<&'static str> {
        if self.may_end_protection && !plan.ends_protection {
            return Some("the clone is no longer out");
        }
        match (self.only_deletes, plan.only_deletes()) {
            (true, false) => Some("the cluster may need another clone in its place"),
            (false, true) => Some("the cluster no longer needs a clone in its place"),
            _ => None,
        }
    }
}

/// A confirmed change that can wait for another operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum WaitingChange {
    Operation(Box<Operation>),
    Replacement(ConfirmedReplacement),
}

impl From<Operation> for WaitingChange {
    fn from(operation: Operation) -> Self {
        Self::Operation(Box::new(operation))
    }
}

impl WaitingChange {
    pub fn operation(&self) -> Option<&Operation> {
        if let Self::Operation(operation) = self { Some(operation) } else { None }
    }

    pub fn resize(&self) -> Option<&Resize> {
        if let Origin::Resize(resize) = &self.operation()?.origin { Some(resize) } else { None }
    }

    /// Returns the droplet that this change detaches from the load balancer, if it is a detach.
    pub fn taken_out(&self) -> Option<DropletId> {
        if let Change::Detach(id) = self.operation()?.change { Some(id) } else { None }
    }

    /// Returns the release that this change starts, if the release's snapshot has not been taken
    /// yet.
    pub fn awaited_snapshot(&self) -> Option<&Deployment> {
        match &self.operation()?.change {
            Change::Deploy(deployment) if deployment.lacks_snapshot() => Some(deployment),
            _ => None,
        }
    }

    /// Returns false for changes that are refused instead of queued while the cluster is busy, such
    /// as a scaling that was requested through the service's URL. A resize also returns false, but
    /// has its own rules for waiting.
    pub fn may_wait(&self) -> bool {
        let kind = self.operation().map(Operation::kind);
        !matches!(
            kind,
            Some(Kind::Up | Kind::Down | Kind::Recover | Kind::Limit | Kind::ForgetLimit)
        )
    }

    /// Returns the kind of operation under which this change is reported and recorded if it never
    /// starts.
    pub fn kind(&self) -> Kind {
        match self {
            Self::Operation(it) if it.change.is_rollback() => Kind::StartRollback,
            Self::Operation(operation) => operation.kind(),
            Self::Replacement(confirmed) if confirmed.only_deletes => Kind::Deletion,
            Self::Replacement(_) => Kind::Replacement,
        }
    }

    pub fn droplet(&self) -> Option<DropletId> {
        match self {
            Self::Operation(operation) => operation.change.droplet(),
            Self::Replacement(confirmed) => Some(confirmed.droplet),
        }
    }

    /// Returns the verb of the change, and what it applies to.
    pub fn action(&self, observation: Option<&Observation>) -> (Verb, String) {
        let names = |ids: &[DropletId]| {
            let droplets: Vec<&Droplet> =
                ids.iter().filter_map(|id| observation?.droplet(*id)).collect();
            if droplets.len() < ids.len() {
                return plural(ids.len(), "droplet");
            }
            short_list(&droplets, |droplet| droplet.name.clone())
        };
        let change = match self {
            Self::Operation(operation) => &operation.change,
            Self::Replacement(confirmed) => return (confirmed.verb(), names(&[confirmed.droplet])),
        };

        let object = match change {
            Change::Deploy(it) if it.is_rollback() => {
                return (Verb::ROLL_BACK, it.snapshot.clone());
            }
            Change::Deploy(it) if it.is_renewal() => return (Verb::RENEW, "all clones".to_owned()),
            Change::Deploy(it) => return (Verb::RELEASE, it.snapshot.clone()),
            Change::Up(count) | Change::Down(Selection::Count(count)) => plural(*count, "droplet"),
            Change::Down(Selection::Droplets(ids) | Selection::Exceptions(ids)) => names(ids),
            Change::AttachAll => "the clones".to_owned(),
            other => names(other.droplet().as_slice()),
        };
        match change.kind().verb() {
            Some(verb) => (verb, object),
            None => (Verb::RUN, "an operation".to_owned()),
        }
    }

    pub fn urgency(&self) -> Urgency {
        match self {
            Self::Operation(operation) => operation.change.urgency(),
            Self::Replacement(_) => Urgency::Next,
        }
    }

    pub fn is_urgent(&self) -> bool {
        self.urgency() >= Urgency::Now
    }
}

/// A change to the simulated cloud of the demo.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum DemoCommand {
    /// Multiplies the traffic of the scenario.
    Load(f64),
    /// Powers a droplet off, like a crash.
    KillDroplet(DropletId),
    /// Makes the application on a droplet fail.
    BreakDroplet(DropletId),
    /// Starts or stops a runaway process on a droplet.
    Runaway(DropletId),
    /// Starts or ends an outage of the API.
    Outage(bool),
    /// Starts or ends a stall of the database.
    StallDatabase(bool),
    /// Starts or ends a fault in which a droplet fails its requests but passes its health check.
    FailRequests(DropletId, bool),
    /// Starts or stops a crawler.
    Crawl(bool),
}
