//! Runs the programs of the configuration, on this machine or on a droplet.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, pending};

use super::proof::{FOUND, find_request, run_request};
use super::{Captured, Purpose, Ssh, SshError, StartError};
use crate::io::hook::{
    CloneCall, HookCall, HookEnd, HookError, Hooks, Processes, describe_failure, run_here,
};
use crate::model::cluster::{Droplet, HookCommand, Nonce};

/// How long a droplet may take to say whether a command is running.
const QUESTION_LIMIT: Duration = Duration::from_secs(30);

/// Runs programs with the current SSH settings.
#[derive(Debug)]
pub(crate) struct ConfiguredHooks(Mutex<Ssh>);

impl ConfiguredHooks {
    pub fn new(ssh: Ssh) -> Self {
        Self(Mutex::new(ssh))
    }

    /// Applies changed SSH settings to the programs that start from now on.
    pub fn set_ssh(&self, ssh: &Ssh) {
        self.lock().clone_from(ssh);
    }

    pub fn ssh(&self) -> Ssh {
        self.lock().clone()
    }

    fn lock(&self) -> MutexGuard<'_, Ssh> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Hooks for ConfiguredHooks {
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>> {
        Processes.run(call)
    }

    fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        let ssh = self.ssh();
        let droplet = droplet.clone();
        let mark = mark.clone();
        async move { ssh.is_running(&droplet, &mark).await }.boxed()
    }

    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        match &call.command {
            HookCommand::Local(words) => run_here(call.here(words)).boxed(),
            HookCommand::Remote(line) => {
                let ssh = self.ssh();
                let request = run_request(line, call.mark.as_ref());
                Box::pin(async move {
                    ssh.run_hook(&call.droplet, request, call.limit, call.has_output).await
                })
            }
        }
    }
}

impl Ssh {
    /// Asks a droplet whether a command with this mark is still running there.
    pub(crate) async fn is_running(
        &self,
        droplet: &Droplet,
        mark: &Nonce,
    ) -> Result<bool, HookError> {
        let request = find_request(mark);
        let has_output = false;
        let end = self.run_hook(droplet, request, QUESTION_LIMIT, has_output).await;

        match end.result {
            Ok(()) => Ok(false),
            Err(HookError::Failed { code: Some(FOUND), .. }) => Ok(true),
            // The search finishes almost instantly, so a timeout means a broken connection.
            Err(HookError::TimedOut) => Err(HookError::ConnectionLost),
            Err(HookError::Failed { code: Some(_), .. }) => {
                Err(HookError::CannotRun("the processes on the droplet cannot be read".to_owned()))
            }
            Err(error) => Err(error),
        }
    }

    async fn run_hook(
        &self,
        droplet: &Droplet,
        request: String,
        limit: Duration,
        has_output: bool,
    ) -> HookEnd {
        let process = match self.log_in_unless_paused(droplet, Purpose::Hook, request).await {
            Ok(process) => process,
            Err(error) => return Err(error.into()).into(),
        };
        let end = process.complete(Arc::default(), limit, pending()).await;

        let keep = |output: &Captured| if has_output { output.end() } else { String::new() };
        let stdout = keep(&end.stdout);
        let stderr = keep(&end.stderr);

        let result = match end.exit {
            Ok(0) => Ok(()),
            Ok(code) => Err(HookError::Failed {
                code: Some(code),
                text: describe_failure(&format!("exit code {code}"), &stderr),
                is_silent: false,
            }),
            Err(SshError::Unfinished(_)) => Err(HookError::TimedOut),
            Err(SshError::Connection(_)) => Err(HookError::ConnectionLost),
            Err(error) => {
                Err(HookError::Failed { code: None, text: error.to_string(), is_silent: false })
            }
        };
        HookEnd { result, stdout, stderr }
    }
}

impl From<StartError> for HookError {
    fn from(error: StartError) -> Self {
        use StartError::{Failed, NotAllowed, Paused};
        match error {
            Failed(error @ (SshError::Start(_) | SshError::NoAddress))
            | Paused(error @ (SshError::Start(_) | SshError::NoAddress)) => {
                Self::CannotRun(error.to_string())
            }
            Failed(error) => Self::NoLogin(error.to_string()),
            Paused(error) => Self::LoginPaused(error.to_string()),
            NotAllowed(_) => Self::NotAllowed,
        }
    }
}
