//! The base droplet after a release that should have put it back. The release has succeeded without
//! it, but a person has to look after it.

use crate::model::cluster::{LoadBalancer, Observation};
use crate::model::release::BaseProblem;

/// A base droplet that is not known to serve again.
pub struct MissingBase {
    problem: String,
    remedy: String,
}

impl MissingBase {
    /// Finds a base droplet that the last release should have put back, but that does not serve.
    pub fn find(observation: &Observation) -> Option<Self> {
        let record = observation.release_record()?;
        if !record.returns_base || record.has_failed() {
            return None;
        }
        // A base droplet that was rebuilt meanwhile stays out on purpose.
        if observation.base_image() != Some(record.version.image) {
            return None;
        }

        let base = observation.base_member()?;
        let problem = BaseProblem::of(base)?;
        let command = |command| format!("`{}`", observation.command_for(command, &base.droplet));
        let check = observation.health_check_command(&base.droplet);

        let remedy = match problem {
            BaseProblem::Off if base.attached => {
                format!("To put it back, run {}", command("power-on"))
            }
            BaseProblem::Off => format!(
                "To put it back, run {}, and then {}",
                command("power-on"),
                command("attach")
            ),
            BaseProblem::Outside => format!("To put it back, run {}", command("attach")),
            BaseProblem::Unhealthy => format!(
                "It gets requests as soon as it passes. To see why it fails, run `{}`, which must \
                 succeed. {}",
                check?,
                LoadBalancer::FIREWALL_ADVICE
            ),
            BaseProblem::HealthUnknown => format!("To check it, run `{}`", check?),
        };
        Some(Self { problem: problem.describe(&base.droplet.name), remedy })
    }

    pub fn describe(&self) -> String {
        format!("The base droplet {}. {}", self.problem, self.remedy)
    }
}
