//! The released kinds of findings about a cluster or a droplet.

use std::time::Duration;

use jiff::Timestamp;

use super::ReleaseFinding;
use crate::model::cluster::{DropletId, MassFailure, Metric, Problem, StuckDrain};
use crate::model::policy::Limits;

/// A problem of a cluster or droplet.
///
/// This enum is released and cannot grow, because other programs match on all of its variants. A
/// new finding is a `NoticeKind` in `findings::notice`.
#[derive(Debug, Clone, PartialEq)]
pub enum FindingKind {
    /// Something could not be found or read.
    Problem(Problem),
    /// There are more droplets than the maximum.
    TooManyDroplets {
        /// How many there are.
        count: usize,
        max: usize,
        /// How many of them dropscale did not create.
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
        /// How many droplets have it.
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
    /// A scaling marker is dated in the future and ignored.
    FutureMarker { at: Timestamp },
    /// A backoff ends later than any backoff can, and is ignored.
    InvalidBackoff { until: Timestamp },
    /// A user has paused autoscaling.
    Paused {
        /// The rest of the pause.
        remaining: Duration,
    },
    /// A user has set other limits for a while.
    TemporaryLimits {
        limits: Limits,
        /// Their end, in the time zone of the configuration.
        until: String,
    },
    /// No machine scales the cluster any more.
    NobodyScales {
        /// The last one that did.
        host: String,
        /// When it was last seen.
        since: Timestamp,
        /// Whether it has stopped normally.
        has_stopped: bool,
    },
    /// Another machine scales the cluster with other limits.
    OtherLimits {
        host: String,
        /// Its minimum and maximum.
        limits: (usize, usize),
        /// The minimum and maximum of this machine.
        own: (usize, usize),
    },
    /// The fast path gets too few live samples.
    NoLiveSamples {
        /// The reason for one of the droplets.
        error: String,
    },
    /// Something is wrong with a release.
    Release(ReleaseFinding),
    /// A release replaces clones.
    Releasing {
        snapshot: String,
        /// How many clones have been created from it.
        new: usize,
        /// How many clones there are.
        all: usize,
    },
    /// The cluster was scaled more than once within the cooldown.
    ScaledRepeatedly {
        /// The number of times.
        times: usize,
    },
    /// Several controllers want to operate on the cluster.
    SeveralLocks {
        /// How many.
        count: usize,
    },
    /// DigitalOcean is creating the droplet. The rest of its addition waits for that.
    BeingCreated {
        /// For how long.
        since: Duration,
        /// How long that took last time, if known.
        usual: Option<Duration>,
    },
    /// The droplet was only partly created.
    PartlyCreated,
    /// The droplet finishes its jobs, and is removed afterwards.
    Finishing {
        /// For how long.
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
    /// `dropscale detach` has taken the clone out of the load balancer, or a release the base
    /// droplet.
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
        /// For how long, if it has ever sent anything.
        silent_for: Option<Duration>,
    },
    /// The droplet was not created by dropscale.
    Guest,
}

impl FindingKind {
    /// Returns true if its solution is to put the droplet back into service. For a rejected
    /// version, it has no command.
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
