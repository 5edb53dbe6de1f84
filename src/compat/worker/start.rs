//! The control loop with the commands of 0.2.0.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{mpsc, watch};

use super::{AppState, convert_states};
use crate::compat::scaling::Operation;
use crate::control::worker::{self as program, ClusterSetup, Command as New, DemoCommand, Setup};
use crate::io::cloud::Cloud;
use crate::model::cluster::DropletId;

/// A command from the user. `cluster` is an index into [`AppState::clusters`].
#[derive(Debug, Clone, PartialEq)]
pub enum Command {
    /// Refreshes everything now.
    Refresh { cluster: usize },
    /// Turns autoscaling on or off.
    Auto { cluster: usize, on: bool },
    /// Runs an operation. The user has confirmed it.
    Run { cluster: usize, operation: Operation },
    /// Refreshes this cluster at the full rate, and the others less often.
    Focus { cluster: usize },
    /// Reports what is on the screen while the account or one of its groups has the focus. Metrics
    /// are only fetched for these droplets and groups.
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
    /// Fetches details of a droplet until the next such command.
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
    },
    /// Reports a problem with a changed configuration.
    ReportConfiguration { cluster: usize, problem: String },
    /// Changes the simulated cloud of the demo.
    Demo(DemoCommand),
}

impl From<Command> for New {
    fn from(command: Command) -> Self {
        match command {
            Command::Refresh { cluster } => Self::Refresh { cluster },
            Command::Auto { cluster, on } => Self::Auto { cluster, on },
            Command::Run { cluster, operation } => {
                Self::Run { cluster, operation: operation.into() }
            }
            Command::Focus { cluster } => Self::Focus { cluster },
            Command::Show { droplets, groups } => Self::Show { droplets, groups },
            Command::Range { cluster, range } => Self::Range { cluster, range },
            Command::Inspect { cluster, droplet } => Self::Inspect { cluster, droplet },
            Command::Configure { cluster, setup } => Self::Configure { cluster, setup },
            Command::ReportConfiguration { cluster, problem } => {
                Self::ReportConfiguration { cluster, problem }
            }
            Command::Demo(command) => Self::Demo(command),
        }
    }
}

impl Command {
    /// Converts a command of the interface. One that 0.2.0 lacks becomes its closest equivalent, or
    /// a report that it is not available.
    pub(crate) fn describing(command: New) -> Self {
        match command {
            New::Refresh { cluster }
            | New::Withdraw { cluster }
            | New::Resize { cluster, resize: None } => Self::Refresh { cluster },
            New::Auto { cluster, on } => Self::Auto { cluster, on },
            New::Run { cluster, operation } => {
                let problem =
                    format!("{} is not available here. Nothing was changed", operation.kind().name);
                let run = Operation::describing(operation)
                    .map(|operation| Self::Run { cluster, operation });
                run.unwrap_or(Self::ReportConfiguration { cluster, problem })
            }
            // The released commands cannot queue a resize or keep its count, so it runs at once.
            New::Resize { cluster, resize: Some(resize) } => {
                Self::describing(New::Run { cluster, operation: resize.operation() })
            }
            New::Replace { cluster, .. } => {
                let problem = "Replacing is not available here. Nothing was changed".to_owned();
                Self::ReportConfiguration { cluster, problem }
            }
            New::PutBack { cluster, .. } => {
                let problem = "A removal cannot be taken back here. Nothing was changed".to_owned();
                Self::ReportConfiguration { cluster, problem }
            }
            New::Focus { cluster } => Self::Focus { cluster },
            New::Show { droplets, groups } => Self::Show { droplets, groups },
            New::Range { cluster, range } => Self::Range { cluster, range },
            New::Inspect { cluster, droplet } => Self::Inspect { cluster, droplet },
            New::Configure { cluster, setup } => Self::Configure { cluster, setup },
            New::ReportConfiguration { cluster, problem } => {
                Self::ReportConfiguration { cluster, problem }
            }
            New::Demo(command) => Self::Demo(command),
            New::FailRequests(..) | New::Crawl(_) => {
                let problem = "This simulated cloud has no access logs".to_owned();
                Self::ReportConfiguration { cluster: 0, problem }
            }
            New::StallDatabase(_) => {
                let problem = "This simulated cloud has no database".to_owned();
                Self::ReportConfiguration { cluster: 0, problem }
            }
        }
    }
}

/// A running control loop. It ends when this is dropped.
pub struct Handle {
    pub state: watch::Receiver<Arc<AppState>>,
    pub commands: mpsc::Sender<Command>,
    control_loop: program::Handle,
}

impl Handle {
    /// Ends the control loop, and waits at most `longest` for a running operation to release its
    /// lock.
    pub async fn stop(&self, longest: Duration) {
        self.control_loop.stop(longest).await;

        // The last state still has to be converted.
        let has_ended = self.control_loop.state.has_changed().is_err();
        let mut state = self.state.clone();
        while has_ended && state.changed().await.is_ok() {}
    }
}

/// Starts the control loop on the current runtime.
pub fn start<C: Cloud>(cloud: Arc<C>, setup: Setup) -> Handle {
    let hooks = cloud.hooks();
    let settings = cloud.cluster_settings();
    let control_loop = program::start(cloud, hooks, settings, setup);
    let (commands, received) = mpsc::channel(control_loop.commands.max_capacity());
    tokio::spawn(convert(received, control_loop.commands.clone(), New::from));
    let describe = |state: &program::AppState| AppState::describing(state.clone());
    let (state, conversion) = convert_states(control_loop.state.clone(), describe);
    tokio::spawn(conversion);
    Handle { state, commands, control_loop }
}

/// Passes commands on until either side has ended.
pub(crate) async fn convert<A, B>(
    mut from: mpsc::Receiver<A>,
    to: mpsc::Sender<B>,
    convert: fn(A) -> B,
) {
    let pass = async {
        while let Some(command) = from.recv().await
            && to.send(convert(command)).await.is_ok()
        {}
    };
    tokio::select! {
        biased;
        () = pass => {}
        () = to.closed() => {}
    }
}
