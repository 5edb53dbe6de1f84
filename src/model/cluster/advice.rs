//! Names the droplets of a cluster in the commands that messages suggest.

use super::{Droplet, Observation};
use crate::util::advice;

impl Observation {
    /// Returns the argument that selects this droplet and no other.
    pub(crate) fn argument_for(&self, droplet: &Droplet) -> String {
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
    pub(crate) fn health_check_command(&self, droplet: &Droplet) -> Option<String> {
        let droplets = self.members.iter().map(|member| &member.droplet);
        Some(self.load_balancer.as_ref()?.health_check_command_among(droplet, droplets))
    }

    /// Returns a command for one droplet, such as `dropscale attach web001`.
    pub(crate) fn command_for(&self, command: &str, droplet: &Droplet) -> String {
        advice::command([command, &self.argument_for(droplet)])
    }
}
