//! Reaches droplets through the user's own OpenSSH, with their configuration, agent and jump hosts.
//!
//! `address` chooses a droplet's address, `client` builds the command line, and `sockets` finds a
//! place for shared connections. `process` runs a command on a droplet, `output` reads a limited
//! amount of its output, `last_state` strips progress bars and colours from that, and `proof`
//! confirms that the command ran to completion. `streams` keeps a long-running command alive on
//! each droplet, and `retry` decides when to reconnect. `hooks` runs the configured commands,
//! `shell` runs those that a user types, and `route` writes an SSH configuration for other tools.

mod address;
mod client;
mod hooks;
mod last_state;
mod output;
mod process;
mod proof;
mod quote;
mod retry;
mod route;
mod shell;
mod sockets;
pub(crate) mod streams;

use std::time::Duration;

pub(crate) use address::{AddressChoice, check_running};
pub(crate) use client::Ssh;
pub(crate) use hooks::ConfiguredHooks;
pub(crate) use output::{Captured, LineReader, MAX_KIB as MAX_LINE_KIB};
pub use process::{RemoteCommand, RemoteResult};
pub(crate) use process::{RemoteProcess, StartError};
pub(crate) use quote::join_for_any_shell;
pub(crate) use retry::{LoginPauses, Purpose, Reconnect, retry_logins};
pub(crate) use route::Routes;
pub(crate) use shell::NoShell;
pub use shell::RemoteShell;
pub(crate) use streams::{MAX_STREAMS, Streams};

use crate::model::cluster::format_duration;

/// The exit code of `ssh` if the connection failed. Others are those of the remote command.
pub(crate) const SSH_FAILED: i32 = 255;

/// Why a command did not run on a droplet, or did not finish.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SshError {
    /// The droplet is powered off.
    #[error("powered off")]
    Off,
    /// The droplet is not ready yet.
    #[error("still being created")]
    New,
    /// The configuration asks for a kind of address that the droplet lacks.
    #[error("no suitable IP address. Check the setting ssh_address")]
    NoAddress,
    /// `ssh` could not be started, usually because OpenSSH is not installed.
    #[error("cannot run ssh: {0}. Check that OpenSSH is installed")]
    Start(String),
    /// One side does not accept the key of the other. Repeated attempts may get this machine
    /// banned.
    #[error("{0}")]
    Refused(String),
    /// The connection failed or broke. Another attempt may work.
    #[error("{0}")]
    Connection(String),
    /// The droplet hangs.
    #[error("no response within {}", format_duration(*.0))]
    NoResponse(Duration),
    /// The command took too long.
    #[error("not finished after {}. It may still be running", format_duration(*.0))]
    Unfinished(Duration),
    /// The user did not wait for the command.
    #[error("interrupted. If the command has started, it may still be running")]
    Interrupted,
}

impl SshError {
    /// Returns the user that a cloud image names when it turns root away, or a placeholder. Its
    /// forced command prints `Please login as the user "ubuntu" rather than the user "root".`
    pub(crate) fn requested_user(&self) -> Option<&str> {
        let Self::Connection(message) = self else { return None };
        let (_, rest) = message.split_once("Please login as the user \"")?;
        let (user, _) = rest.split_once('"')?;
        // cloud-init writes NONE if it has created no user.
        Some(if is_user_name(user) && user != "NONE" { user } else { "NAME" })
    }
}

/// Rejects names that `ssh` would take for an option.
pub(crate) fn is_user_name(text: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "-_.".contains(c);
    text.starts_with(|c: char| c.is_ascii_alphanumeric() || c == '_') && text.chars().all(is_valid)
}
