//! Stands in for the shell of simulated droplets, which have no SSH server.

use std::time::Duration;

use futures::FutureExt;
use futures::future::BoxFuture;
use tokio::time::timeout;

use crate::io::ssh::{RemoteCommand, RemoteResult, RemoteShell, SshError, check_running};
use crate::model::cluster::Droplet;

const COMMAND_TIME: Duration = Duration::from_secs(2);

/// Lets every command succeed after a moment, and says that nothing has run.
pub(crate) struct SimulatedShell;

impl RemoteShell for SimulatedShell {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        _command: &'a RemoteCommand,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        async move {
            if let Err(error) = check_running(droplet) {
                return error.into();
            }
            match timeout(COMMAND_TIME, stop).await {
                Ok(()) => SshError::Interrupted.into(),
                Err(_) => {
                    RemoteResult::ended(0, "a simulated droplet only pretends to run commands")
                }
            }
        }
        .boxed()
    }
}
