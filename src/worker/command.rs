//! Commands from the user to the worker.

use std::time::Duration;

use super::ClusterSetup;
use crate::cluster::DropletId;
use crate::scaling::Operation;

/// A command from the user. `cluster` is an index into [`AppState::clusters`](super::AppState).
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Refreshes everything now.
    Refresh {
        /// The cluster.
        cluster: usize,
    },
    /// Turns autoscaling on or off.
    Auto {
        /// The cluster.
        cluster: usize,
        /// On or off.
        on: bool,
    },
    /// Runs an operation. The user has confirmed it.
    Run {
        /// The cluster.
        cluster: usize,
        /// The operation.
        operation: Operation,
    },
    /// Refreshes this cluster at the full rate, and the others less often.
    Focus {
        /// The cluster.
        cluster: usize,
    },
    /// Says what is on the screen while the account or one of its groups has the focus. Only this gets metrics.
    Show {
        /// The droplets.
        droplets: Vec<DropletId>,
        /// The groups, the selected one first.
        groups: Vec<usize>,
    },
    /// Sets how much history is kept.
    Range {
        /// The cluster.
        cluster: usize,
        /// How far back it goes.
        range: Duration,
    },
    /// Fetches details of a droplet until the next such command.
    Inspect {
        /// The cluster.
        cluster: usize,
        /// The droplet, or `None` to stop.
        droplet: Option<DropletId>,
    },
    /// Uses a changed configuration as soon as no operation is running.
    Configure {
        /// The cluster.
        cluster: usize,
        /// Its new configuration. It does not turn autoscaling on or off.
        setup: ClusterSetup,
    },
    /// Reports a problem with a changed configuration.
    ReportConfiguration {
        /// The cluster.
        cluster: usize,
        /// The problem.
        problem: String,
    },
    /// Changes the simulated cloud of the demo.
    Demo(DemoCommand),
}

/// A change to the simulated cloud of the demo.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum DemoCommand {
    /// Multiplies the traffic of the scenario.
    Load(f64),
    /// Powers a droplet off, like a crash.
    KillDroplet(DropletId),
    /// Lets the application on a droplet fail.
    BreakDroplet(DropletId),
    /// Starts or stops a runaway process on a droplet.
    Runaway(DropletId),
    /// Starts or ends an outage of the API.
    Outage(bool),
}
