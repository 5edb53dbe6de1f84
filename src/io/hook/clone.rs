//! The hooks for a cluster's droplets. Each runs on this machine or on the droplet.

use std::time::Duration;

use jiff::Timestamp;

use super::{HookCall, program_name};
use crate::model::cluster::{Droplet, DropletId, HookCommand, Nonce, Preparation};

/// How long one run of `clone.check` may take.
const CHECK_LIMIT: Duration = Duration::from_secs(30);

/// Lets a program on this machine log in with the keys in `ssh-agent`.
const AGENT_VARIABLE: &str = "SSH_AUTH_SOCK";

/// The command that waits until a new droplet has run its user data and installed its agents.
/// `assets/dispatch.sh` allows it for every key.
pub(crate) const WAIT_FOR_CLOUD_INIT: &str = "cloud-init status --wait";

/// A clone whose final logs are read. Clusters of different accounts can have the same name, so it
/// names its account.
#[derive(Debug, Clone)]
pub struct FailedClone {
    pub droplet: Droplet,
    /// The ID of the clone's account, if the token may read it.
    pub account: Option<String>,
    /// The base droplet of its cluster.
    pub base: Option<DropletId>,
    /// The current time, by the API server's clock.
    pub at: Timestamp,
}

impl HookCommand {
    /// Returns the command's name without its arguments, which may contain a secret.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Local(words) => program_name(words),
            Self::Remote(_) => self.program(),
        }
    }
}

/// One run of a hook for a droplet.
#[derive(Debug, Clone)]
pub struct CloneCall {
    pub command: HookCommand,
    pub droplet: Droplet,
    /// How long to wait for the command.
    pub limit: Duration,
    /// Whether the command's output is kept.
    pub(crate) has_output: bool,
    /// A mark by which [`super::Hooks::is_running`] can find the command on the droplet.
    pub mark: Option<Nonce>,
}

impl CloneCall {
    pub(crate) fn check(command: HookCommand, droplet: &Droplet) -> Self {
        Self {
            command,
            droplet: droplet.clone(),
            limit: CHECK_LIMIT,
            has_output: false,
            mark: None,
        }
    }

    pub(crate) fn drain(command: HookCommand, droplet: &Droplet, limit: Duration) -> Self {
        Self { command, droplet: droplet.clone(), limit, has_output: true, mark: None }
    }

    pub(crate) fn prepare(preparation: &Preparation, droplet: &Droplet, mark: &Nonce) -> Self {
        Self {
            command: preparation.command.clone(),
            droplet: droplet.clone(),
            limit: preparation.timeout,
            has_output: true,
            mark: Some(mark.clone()),
        }
    }

    pub(crate) fn wait_for_cloud_init(droplet: &Droplet, limit: Duration) -> Self {
        let command = HookCommand::Remote(WAIT_FOR_CLOUD_INIT.to_owned());
        Self { command, droplet: droplet.clone(), limit, has_output: false, mark: None }
    }

    /// Builds the call of a local command, with environment variables that describe the droplet.
    pub(crate) fn here(&self, words: &[String]) -> HookCall {
        let droplet = &self.droplet;
        let public = droplet.addresses.iter().find(|address| address.public);
        let private = droplet.addresses.iter().find(|address| !address.public);
        let image = droplet.image.as_ref().map_or_default(|image| image.name.clone());

        let mut variables = vec![
            ("DROPSCALE_DROPLET", droplet.name.clone()),
            ("DROPSCALE_DROPLET_ID", droplet.id.to_string()),
            ("DROPSCALE_PUBLIC_IP", public.map_or_default(|address| address.ip.clone())),
            ("DROPSCALE_PRIVATE_IP", private.map_or_default(|address| address.ip.clone())),
            ("DROPSCALE_SNAPSHOT", image),
        ];
        if let Ok(socket) = std::env::var(AGENT_VARIABLE) {
            variables.push((AGENT_VARIABLE, socket));
        }

        HookCall {
            words: words.to_vec(),
            variables,
            limit: self.limit,
            has_output: self.has_output,
        }
    }
}
