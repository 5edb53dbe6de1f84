//! Names the droplets of a cluster in the commands that messages suggest.

use super::{Droplet, Observation, Role};
use crate::util::advice::{self, ShellCommand};

impl Observation {
    /// Returns the argument that selects this droplet and no other, also an hour later. A clone
    /// needs its ID, because the next clone gets the name of one that was removed.
    pub(crate) fn argument_for(&self, droplet: &Droplet) -> String {
        let is_clone = self.member(droplet.id).is_none_or(|member| member.role == Role::Clone);
        if is_clone {
            return droplet.id.to_string();
        }
        droplet.argument_among(self.members.iter().map(|member| &member.droplet))
    }

    /// Returns the name of a droplet for a message, with its ID if another one has the same name.
    pub(crate) fn distinct_name(&self, droplet: &Droplet) -> String {
        if droplet.shares_name(self.members.iter().map(|member| &member.droplet)) {
            return format!("{} (ID {})", droplet.name, droplet.id);
        }
        droplet.name.clone()
    }

    /// Returns the command that makes the load balancer's health check on a droplet.
    pub(crate) fn health_check_command(&self, droplet: &Droplet) -> Option<ShellCommand> {
        let droplets = self.members.iter().map(|member| &member.droplet);
        Some(self.load_balancer.as_ref()?.health_check_command(droplet, droplets))
    }

    /// Returns a command for one droplet, such as `dropscale attach 3164003`.
    pub(crate) fn command_for(&self, command: &str, droplet: &Droplet) -> ShellCommand {
        advice::command([command, &self.argument_for(droplet)])
    }
}
