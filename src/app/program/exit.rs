//! Exit codes and failures.

use std::io;
use std::process::ExitCode;

use crate::config::{ConfigErrors, TokenError};
use crate::io::cloud::CloudError;
use crate::model::cluster::Message;
use crate::model::policy::Refusal;

/// An exit code. The help lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// 0: done.
    Done,
    /// 1: failed.
    Failed,
    /// 2: wrong usage or configuration.
    Usage,
    /// 3: refused, for example because of a limit.
    Refused,
    /// 4: DigitalOcean rejected the token.
    Unauthorized,
    /// 128 plus the number of the signal that ended the terminal interface.
    Signal(u8),
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> Self {
        Self::from(match exit {
            Exit::Done => 0,
            Exit::Failed => 1,
            Exit::Usage => 2,
            Exit::Refused => 3,
            Exit::Unauthorized => 4,
            Exit::Signal(code) => code,
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub exit: Exit,
    /// The cause and what to do. `None` if that was already shown, or if the output is closed.
    pub message: Option<Message>,
}

impl Failure {
    pub fn new(exit: Exit, message: impl Into<Message>) -> Self {
        Self { exit, message: Some(message.into()) }
    }
}

impl From<CloudError> for Failure {
    fn from(error: CloudError) -> Self {
        let exit = if error.is_unauthorized() { Exit::Unauthorized } else { Exit::Failed };
        Self::new(exit, error.explain())
    }
}

impl From<ConfigErrors> for Failure {
    fn from(errors: ConfigErrors) -> Self {
        Self::new(Exit::Usage, &errors)
    }
}

/// Exit code 2: the token is missing or malformed, so DigitalOcean has not seen it.
impl From<TokenError> for Failure {
    fn from(error: TokenError) -> Self {
        Self::new(Exit::Usage, error.to_string())
    }
}

/// Exit code 3, except for mistakes in the configuration (2) and data that could not be read (1).
impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        let exit = match &refusal {
            Refusal::Incomplete { problem } if problem.is_misconfiguration() => Exit::Usage,
            Refusal::Incomplete { .. } => Exit::Failed,
            Refusal::SnapshotElsewhere { .. } => Exit::Usage,
            _ => Exit::Refused,
        };
        Self::new(exit, &refusal)
    }
}

/// Only for errors from writing the output. A closed pipe (`| head`) counts as success.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self { exit: Exit::Done, message: None };
        }
        Self::new(Exit::Failed, format!("cannot write the output: {error}"))
    }
}
