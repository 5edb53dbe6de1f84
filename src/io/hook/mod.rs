//! Runs the commands that users have configured. `process` runs one on this machine, and `clone`
//! has the hooks for a cluster's droplets. `contact` distinguishes temporary connection failures
//! from lasting ones.

mod clone;
mod contact;
mod process;

use std::fmt;
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, select_ok};

pub(crate) use self::clone::WAIT_FOR_CLOUD_INIT;
pub use self::clone::{CloneCall, FailedClone};
pub(crate) use self::contact::Contact;
pub use self::process::Processes;
pub(crate) use self::process::{is_executable, program_name, run_here};
use crate::model::cluster::{ClusterSpec, Droplet, HookCommand, Nonce};
use crate::util::text::clean;

#[derive(Debug, Clone)]
pub struct HookCall {
    /// The program and its arguments.
    pub words: Vec<String>,
    /// The command's environment variables, besides `PATH`, `HOME` and `LANG`.
    pub variables: Vec<(&'static str, String)>,
    /// The timeout, after which the command is killed with its children.
    pub limit: Duration,
    /// Whether the command's output is read. Otherwise it is discarded.
    pub(crate) has_output: bool,
}

/// The reason why a program did not succeed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HookError {
    /// The command was not started, or its shell did not find a program.
    #[error("{0}")]
    CannotRun(String),
    /// The login to the droplet has failed, so the command did not run.
    #[error("cannot log in: {0}")]
    NoLogin(String),
    /// No login was attempted, because an earlier one has failed for this reason.
    #[error("cannot log in: {0}")]
    LoginPaused(String),
    /// The dispatcher on the droplet has refused the request.
    #[error(
        "the key does not allow this command. Compare its line in authorized_keys with the \
         configuration. If they agree, the dispatcher is outdated: install it again as in \
         docs/hooks.md"
    )]
    NotAllowed,
    /// The connection broke after the command had started, so it may still be running.
    #[error("connection lost")]
    ConnectionLost,
    /// The command did not finish before its timeout.
    #[error("it did not end in time")]
    TimedOut,
    /// The command has finished with an error.
    #[error("{text}")]
    Failed {
        /// The exit code, or `None` if a signal killed the command or its result is unknown.
        code: Option<i32>,
        /// The exit status, and the last line of its errors.
        text: String,
        /// Whether the command is known to have printed no error message.
        is_silent: bool,
    },
}

impl HookError {
    /// Returns true for connection failures, which say nothing about the command or the droplet.
    pub(crate) fn is_of_connection(&self) -> bool {
        match self {
            Self::NoLogin(_) | Self::LoginPaused(_) | Self::ConnectionLost => true,
            Self::CannotRun(_) | Self::NotAllowed | Self::TimedOut | Self::Failed { .. } => false,
        }
    }
}

/// How a program has ended, and the end of what it has written.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HookEnd {
    pub result: Result<(), HookError>,
    pub stdout: String,
    pub stderr: String,
}

impl From<Result<String, HookError>> for HookEnd {
    fn from(result: Result<String, HookError>) -> Self {
        Self {
            stdout: result.clone().unwrap_or_default(),
            stderr: String::new(),
            result: result.map(drop),
        }
    }
}

/// Runs hooks. Simulations in virtual time have their own implementation. A cluster's hooks are
/// listed in its `CloneSpec`, so that no implementation can leave one out.
pub trait Hooks: fmt::Debug + Send + Sync {
    /// Returns the standard output of a program that succeeds. Dropping the future kills the
    /// program.
    fn run(&self, call: HookCall) -> BoxFuture<'static, Result<String, HookError>>;

    /// Returns true if [`Self::keep_final_logs`] would store the logs of a failed clone. `records`
    /// is the cluster's setting `record`.
    fn wants_final_logs(&self, records: bool) -> bool {
        records
    }

    /// Keeps the final logs of a clone that is about to be removed.
    fn keep_final_logs(&self, _spec: &ClusterSpec, _clone: FailedClone) -> BoxFuture<'static, ()> {
        async {}.boxed()
    }

    /// Asks a droplet whether a command with this mark is still running there.
    fn is_running(
        &self,
        _droplet: &Droplet,
        _mark: &Nonce,
    ) -> BoxFuture<'static, Result<bool, HookError>> {
        async { Err(HookError::CannotRun("SSH is not set up".to_owned())) }.boxed()
    }

    /// Runs a program for a droplet.
    fn run_for(&self, call: CloneCall) -> BoxFuture<'static, HookEnd> {
        match &call.command {
            HookCommand::Local(words) => self.run(call.here(words)).map(HookEnd::from).boxed(),
            HookCommand::Remote(_) => {
                async { Err(HookError::CannotRun("SSH is not set up".to_owned())).into() }.boxed()
            }
        }
    }
}

/// Runs `clone.check` on these droplets at once, until it passes for one. Returns `None` if there are none.
pub(crate) async fn check_any<'a>(
    hooks: &dyn Hooks,
    command: &HookCommand,
    droplets: impl IntoIterator<Item = &'a Droplet>,
) -> Option<Result<(), HookError>> {
    let mut runs = Vec::new();
    for droplet in droplets {
        runs.push(hooks.run_for(CloneCall::check(command.clone(), droplet)).map(|end| end.result));
    }
    if runs.is_empty() {
        return None;
    }
    Some(select_ok(runs).await.map(drop))
}

/// Describes a failure with the last line of a program's errors.
pub(crate) fn describe_failure(status: &str, stderr: &str) -> String {
    match stderr.lines().rfind(|line| !line.trim().is_empty()) {
        Some(last_line) => format!("{status}: {}", clean(last_line.trim())),
        None => status.to_owned(),
    }
}
