//! Where a person's commands run. It is passed in, so that nothing logs in to a simulated droplet.

use futures::FutureExt;
use futures::future::BoxFuture;

use super::{ConfiguredHooks, RemoteCommand, RemoteResult, Ssh, SshError};
use crate::model::cluster::Droplet;

pub trait RemoteShell: Send + Sync {
    /// Runs a command on a droplet. If `stop` resolves first, returns what it has written so far.
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        command: &'a RemoteCommand,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult>;
}

impl RemoteShell for Ssh {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        command: &'a RemoteCommand,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        self.run_until(droplet, command, stop).boxed()
    }
}

impl RemoteShell for ConfiguredHooks {
    fn run<'a>(
        &'a self,
        droplet: &'a Droplet,
        command: &'a RemoteCommand,
        stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        async move { self.ssh().run_until(droplet, command, stop).await }.boxed()
    }
}

/// The shell of a process that logs in nowhere.
pub(crate) struct NoShell;

impl RemoteShell for NoShell {
    fn run<'a>(
        &'a self,
        _droplet: &'a Droplet,
        _command: &'a RemoteCommand,
        _stop: BoxFuture<'a, ()>,
    ) -> BoxFuture<'a, RemoteResult> {
        async { SshError::Connection("this process runs no commands".to_owned()).into() }.boxed()
    }
}
