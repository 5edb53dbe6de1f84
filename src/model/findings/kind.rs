//! The facts that a finding can state.

use std::time::Duration;

use jiff::Timestamp;

use super::{FirewallFault, ReleaseFinding};
use crate::model::cluster::{DropletId, MassFailure, Metric, Problem, StuckDrain};
use crate::model::policy::Limits;

/// What is wrong with a droplet or a cluster, with its numbers and without words.
///
/// A new fact is a variant here. `check` or `droplet` finds it, and `text` and `solution` word it.
#[derive(Debug, Clone, PartialEq)]
pub enum FindingKind {
    /// Something could not be found or read.
    Problem(Problem),
    /// There are more droplets than the maximum.
    TooManyDroplets {
        /// The number of droplets in the cluster.
        count: usize,
        max: usize,
        /// The number of unmanaged droplets, which dropscale did not create.
        guests: usize,
    },
    /// More than half of the droplets fail the health check.
    MassFailure(MassFailure),
    /// Many responses are server errors.
    ServerErrors {
        percent: f64,
        /// The version that was released within the last hour, if it can be rolled back.
        released: Option<String>,
    },
    /// The droplet's disk is nearly full.
    DiskFull { percent: f64 },
    /// `reboot` or `run --rolling` was interrupted, so the droplet may be out of service.
    LeftOut,
    /// Several droplets have the same name.
    DuplicateName {
        name: String,
        /// The number of droplets with this name.
        count: usize,
    },
    /// The load balancer has droplets that are not in the cluster.
    DropletsOutsideCluster { droplets: Vec<DropletId> },
    /// A firewall protects the base droplet, but not its clones.
    FirewallGap {
        name: String,
        /// Whether the firewall protects clones until they leave the load balancer.
        protects_serving: bool,
    },
    /// A firewall does not work for clones, although they have one.
    Firewall { name: String, fault: FirewallFault },
    /// There are public clones, and the token may not read the firewalls.
    FirewallsForbidden,
    /// A cooldown tag is dated in the future and ignored.
    FutureCooldownTag { at: Timestamp },
    /// A backoff ends later than any backoff can, and is ignored.
    InvalidBackoff { until: Timestamp },
    /// A user has paused autoscaling.
    Paused {
        /// The time until the pause ends.
        remaining: Duration,
    },
    /// A user has set other limits for a while.
    TemporaryLimits {
        limits: Limits,
        /// When the limits expire, in the time zone of the configuration.
        until: String,
    },
    /// No machine scales the cluster any more.
    NobodyScales {
        /// The machine that scaled the cluster last.
        host: String,
        /// When that machine was last seen scaling the cluster.
        since: Timestamp,
        /// Whether autoscaling on that machine stopped normally, instead of going silent.
        has_stopped: bool,
    },
    /// Another machine scales the cluster with other limits.
    OtherLimits {
        host: String,
        /// The minimum and maximum of the machine that scales the cluster.
        limits: (usize, usize),
        /// The minimum and maximum of this machine.
        own: (usize, usize),
    },
    /// The fast path gets too few live samples.
    NoLiveSamples {
        /// Why one of the droplets cannot be sampled.
        error: String,
    },
    /// Clones have joined without passing `clone.check`, because it failed for all droplets.
    UncheckedClones {
        names: Vec<String>,
        /// Those that keep failing the hook, although another droplet passes it by now.
        failing: Vec<String>,
    },
    /// `clone.check` has never passed for the droplets that serve.
    HookFails { error: String },
    /// Something is wrong with a release.
    Release(ReleaseFinding),
    /// A release replaces clones.
    Releasing {
        snapshot: String,
        /// How many clones run the version that is being released.
        new: usize,
        /// How many clones there are.
        all: usize,
    },
    /// The cluster was scaled more than once within the cooldown.
    ScaledRepeatedly {
        /// How many times the cluster was scaled within the cooldown.
        times: usize,
    },
    /// Several controllers want to operate on the cluster.
    SeveralLocks {
        /// The number of operations that have a live lock on the cluster.
        count: usize,
    },
    /// DigitalOcean is creating the droplet. The rest of its addition waits for that.
    BeingCreated {
        /// How long ago the droplet's creation started.
        since: Duration,
        /// How long the last creation of a clone took, if known.
        usual: Option<Duration>,
    },
    /// The droplet was only partly created.
    PartlyCreated,
    /// The droplet finishes its jobs, and is removed afterwards.
    Finishing {
        /// How long the droplet has been finishing its jobs.
        since: Duration,
    },
    /// The droplet has no jobs left. The next operation removes it.
    Drained,
    /// The droplet did not drain, and its removal is stuck.
    NotDrained(StuckDrain),
    /// The droplet was only partly removed.
    PartlyRemoved,
    /// The droplet has the tag of an operation, but dropscale did not create it.
    ForeignOperationTag { tag: String },
    /// The droplet is powered off.
    Off,
    /// The droplet has not become active in time.
    NeverActive,
    /// The droplet is not behind the load balancer.
    Detached,
    /// The clone is one of several that have left the load balancer without being asked to.
    DetachedTogether,
    /// The droplet is out of the load balancer on purpose: `dropscale detach` has taken it out, or
    /// it is the base droplet and a release has.
    TakenOut,
    /// The clone has an earlier version than the last release.
    Outdated,
    /// The base droplet serves, and runs another version than the one in use.
    BaseNotReplaced,
    /// The load balancer sends requests to the clone, but it has lost the cluster's tag.
    Untagged { tag: String },
    /// The droplet fails the load balancer's health check.
    Unhealthy,
    /// The droplet fails `clone.check`, in a cluster without a load balancer.
    FailsCheck,
    /// The droplet's metrics agent sends nothing.
    NoMetrics {
        /// The time since the agent's last sample, or `None` if no sample is known.
        silent_for: Option<Duration>,
    },
    /// The droplet was not created by dropscale.
    Guest,
}

impl FindingKind {
    /// Returns true if the solution is to put the droplet back into service. Such a finding has no
    /// command if the droplet may run a rejected version.
    pub(crate) fn is_out_of_service(&self) -> bool {
        matches!(self, Self::Off | Self::Detached | Self::TakenOut | Self::Untagged { .. })
    }

    /// The metric whose value is the problem.
    pub(crate) fn metric(&self) -> Option<Metric> {
        match self {
            Self::ServerErrors { .. } => Some(Metric::Errors),
            Self::DiskFull { .. } => Some(Metric::Disk),
            _ => None,
        }
    }
}
