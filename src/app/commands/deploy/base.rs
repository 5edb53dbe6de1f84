//! The base droplet after a release that should have put it back. The release has succeeded without
//! it, but a person has to look after it.

use crate::app::program::screen::StepEnd;
use crate::model::cluster::{Health, LoadBalancer, Observation};

/// A base droplet that is not known to serve again.
pub struct MissingBase {
    pub step_end: StepEnd,
    pub problem: String,
    remedy: String,
}

impl MissingBase {
    /// Returns `None` if the base droplet serves, or if the last release was not to put it back.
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
        let name = &base.droplet.name;
        let command = |command| format!("`{}`", observation.command_for(command, &base.droplet));
        let failed = |problem, remedy| Some(Self { step_end: StepEnd::Failed, problem, remedy });

        if base.is_off() {
            let mut remedy = format!("To put it back, run {}", command("power-on"));
            if !base.attached {
                remedy = format!("{remedy}, and then {}", command("attach"));
            }
            return failed(format!("{name} is off"), remedy);
        }
        if !base.is_in_rotation() {
            let remedy = format!("To put it back, run {}", command("attach"));
            return failed(format!("{name} is not behind the load balancer"), remedy);
        }

        let check = observation.health_check_command(&base.droplet)?;
        match base.health {
            Health::Healthy => None,
            Health::Unhealthy => failed(
                format!("{name} fails the health check"),
                format!(
                    "It gets requests as soon as it passes. To see why it fails, run `{check}`, \
                     which must succeed. {}",
                    LoadBalancer::FIREWALL_ADVICE
                ),
            ),
            Health::Unknown => Some(Self {
                step_end: StepEnd::Incomplete,
                problem: format!("{name} is not reported as healthy yet"),
                remedy: format!("To check it, run `{check}`"),
            }),
        }
    }

    pub fn describe(&self) -> String {
        format!("The base droplet {}. {}", self.problem, self.remedy)
    }
}
