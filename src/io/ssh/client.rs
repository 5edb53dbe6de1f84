//! Builds the command line of `ssh`. It only adds what the user's configuration leaves open.

use std::net::IpAddr;
use std::process::{Command, Stdio};

use super::address::{AddressChoice, check_running, local_addresses};
use super::{SshError, sockets};
use crate::io::cloud::TOKEN_VARIABLES;
use crate::model::cluster::Droplet;

/// The settings for all connections.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ssh {
    pub user: String,
    /// Which of a droplet's addresses is used.
    pub address: AddressChoice,
    /// The value of `XDG_RUNTIME_DIR`.
    pub(crate) runtime_folder: Option<String>,
}

impl Default for Ssh {
    fn default() -> Self {
        Self { user: "root".to_owned(), address: AddressChoice::Auto, runtime_folder: None }
    }
}

impl Ssh {
    /// Returns the command that opens a shell. Blocks while `ssh` reads its configuration.
    pub(crate) fn shell(&self, droplet: &Droplet) -> Result<Command, SshError> {
        check_running(droplet)?;
        let address = self.address_of(droplet)?;
        let folder = sockets::private_folder(self.runtime_folder.as_deref());

        let mut command = program();
        command.arg(format!("{}@{address}", self.user));
        for option in options(droplet, &self.read_configuration(address)?, folder.as_deref()) {
            command.args(["-o", &option]);
        }
        Ok(command)
    }

    pub(crate) fn address_of(&self, droplet: &Droplet) -> Result<IpAddr, SshError> {
        self.address.choose(droplet, &local_addresses()).ok_or(SshError::NoAddress)
    }

    /// Returns the options with which another program accepts the same host keys.
    pub(crate) fn host_key_options(&self, droplet: &Droplet) -> Result<Vec<String>, SshError> {
        Ok(host_key_options(droplet, &self.read_configuration(self.address_of(droplet)?)?))
    }

    fn read_configuration(&self, address: IpAddr) -> Result<String, SshError> {
        print_configuration(&[&format!("{}@{address}", self.user)])
    }

    /// Returns the command that runs a script and never asks the user anything.
    pub(super) fn batch(&self, droplet: &Droplet, script: &str) -> Result<Command, SshError> {
        let mut command = self.shell(droplet)?;
        // Banners and notes about new host keys would make equal outputs differ.
        for option in
            ["BatchMode=yes", "LogLevel=ERROR", "RemoteCommand=none", "ClearAllForwardings=yes"]
        {
            command.args(["-o", option]);
        }

        // The connection to a jump host does not inherit `BatchMode`, and would ask on the
        // terminal.
        command.env("SSH_ASKPASS", "false").env("SSH_ASKPASS_REQUIRE", "force");
        command.args(["-T", "--", script]);
        Ok(command)
    }
}

fn program() -> Command {
    let mut command = Command::new("ssh");
    for name in TOKEN_VARIABLES {
        command.env_remove(name);
    }
    command
}

/// Returns the output of `ssh -G`. It is empty if the user's configuration is invalid, in which
/// case the connection itself will report the mistake.
pub(super) fn print_configuration(arguments: &[&str]) -> Result<String, SshError> {
    let output = program()
        .args(arguments)
        .arg("-G")
        .stdin(Stdio::null())
        .output()
        .map_err(|error| SshError::Start(error.to_string()))?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

/// Returns the options for a droplet. `configured` is the output of `ssh -G`.
fn options(droplet: &Droplet, configured: &str, socket_folder: Option<&str>) -> Vec<String> {
    let has = |setting| configured.lines().any(|line| line == setting);

    let mut options = host_key_options(droplet, configured);
    if has("connecttimeout none") {
        options.push("ConnectTimeout=10".to_owned());
    }
    if has("serveraliveinterval 0") {
        // A deleted droplet does not close its connections.
        options.push("ServerAliveInterval=15".to_owned());
    }
    if let Some(folder) = socket_folder {
        options.push(format!("ControlPath={folder}/{}-%r", droplet.id));
        options.extend(["ControlMaster=auto", "ControlPersist=60"].map(str::to_owned));
    }
    options
}

pub(super) fn host_key_options(droplet: &Droplet, configured: &str) -> Vec<String> {
    if !configured.lines().any(|line| line == "stricthostkeychecking ask") {
        return Vec::new();
    }

    // Addresses are reused, and a rebuilt droplet has a new key.
    let image_id = droplet.image.as_ref().map_or(0, |image| image.id);
    let alias = format!("HostKeyAlias={}-{image_id}", droplet.id);
    [&alias, "StrictHostKeyChecking=accept-new", "CheckHostIP=no"].map(str::to_owned).into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_user_has_configured_is_not_overridden() {
        let droplet = Droplet::example(7, "web");
        for checking in ["true", "false", "accept-new"] {
            let configured = format!(
                "stricthostkeychecking {checking}\nconnecttimeout 3\nserveraliveinterval 60\n"
            );
            assert_eq!(options(&droplet, &configured, None), [""; 0]);
        }
        assert_eq!(options(&droplet, "", None), [""; 0]);
    }
}
