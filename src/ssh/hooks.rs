//! Runs the programs of the configuration, on this machine or on a droplet.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::FutureExt;
use futures::future::{BoxFuture, pending};

use super::{Captured, RemoteCommand, Ssh, SshError, proof};
use crate::hook::{
    CloneCall, CloneHooks, HookCall, HookCommand, HookEnd, HookError, Hooks, Processes, describe_failure, run_here,
};

/// The programs of all clusters.
#[derive(Debug, Default)]
pub(crate) struct ConfiguredHooks(Mutex<(Ssh, BTreeMap<String, CloneHooks>)>);

impl ConfiguredHooks {
    /// Applies a configuration to the programs that start from now on. A cluster that it lacks may still be scaled for a while.
    pub fn configure(&self, ssh: &Ssh, clusters: &BTreeMap<String, CloneHooks>) {
        let mut settings = self.settings();
        settings.0.clone_from(ssh);
        settings.1.extend(clusters.clone());
    }

    pub fn ssh(&self) -> Ssh {
        self.settings().0.clone()
    }

    fn settings(&self) -> MutexGuard<'_, (Ssh, BTreeMap<String, CloneHooks>)> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hooks for ConfiguredHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Processes.run(call)
    }

    fn of_cluster(&self, name: &str) -> CloneHooks {
        self.settings().1.get(name).cloned().unwrap_or_default()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        match call.command.clone() {
            HookCommand::Local(words) => run_here(call.here(&words)).boxed(),
            HookCommand::Remote(line) => run_there(self.ssh(), line, call).boxed(),
        }
    }
}

async fn run_there(ssh: Ssh, line: String, call: CloneCall) -> HookEnd {
    let process = match ssh.log_in_unless_paused(&call.droplet, proof::request(&line)).await {
        Ok(process) => process,
        Err(error @ (SshError::Start(_) | SshError::NoAddress)) => {
            return Err(HookError::CannotRun(error.to_string())).into();
        }
        Err(error) => return Err(HookError::NoLogin(error.to_string())).into(),
    };
    let end = process.complete(&RemoteCommand { line, input: Arc::default(), limit: call.limit }, pending()).await;
    let keep = |output: &Captured| if call.has_output { output.end() } else { String::new() };
    let (stdout, stderr) = (keep(&end.stdout), keep(&end.stderr));
    let result = match end.exit {
        Ok(0) => Ok(()),
        Ok(code) => {
            Err(HookError::Failed { code: Some(code), text: describe_failure(&format!("exit code {code}"), &stderr) })
        }
        Err(SshError::Unfinished(_)) => Err(HookError::TimedOut),
        Err(error) => Err(HookError::Failed { code: None, text: error.to_string() }),
    };
    HookEnd { result, stdout, stderr }
}
