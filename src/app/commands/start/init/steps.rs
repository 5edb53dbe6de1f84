//! The steps of `init` on a terminal. Resources that already exist get no step.

use std::time::Duration;

use super::{Built, SetupPlan};
use crate::app::program::screen::{Board, StepEnd};
use crate::control::setup::{BuildStage, SetupStep, Wanted};

const CERTIFICATE: &str = "Certificate";
const BALANCER: &str = "Load balancer";
const SNAPSHOT: &str = "Snapshot";
const HEALTH: &str = "Health check";

const MINUTE: Duration = Duration::from_secs(60);

impl SetupPlan {
    /// Lists the steps, and starts the certificate's step if one has to be ordered.
    pub(super) fn announce_steps(&self, board: &mut Board) {
        let stages = [BuildStage::LoadBalancer, BuildStage::Snapshot, BuildStage::Health];
        let steps = stages.into_iter().filter_map(|stage| self.step_of(stage));
        board.announce(steps.map(|step| step.label).collect());

        if let Some(Wanted::Missing(certificate)) = self.new_certificate() {
            board.begin(CERTIFICATE, certificate.domains.join(", "), Some(MINUTE));
        }
    }

    pub(super) fn begin_step(&self, stage: BuildStage, board: &mut Board) {
        match self.step_of(stage) {
            Some(ShownStep { label, text, expected }) => board.begin(label, text, expected),
            None => board.end_step(StepEnd::Done),
        }
    }

    pub(super) fn end_steps(&self, built: &Built, board: &mut Board) {
        let base = &self.proposal.base.name;
        if !board.is_running(HEALTH) {
            board.end_step(StepEnd::Done);
        } else if built.is_healthy {
            board.conclude_step(StepEnd::Done, format!("{base} is healthy"));
        } else {
            board.conclude_step(StepEnd::Incomplete, format!("{base} is not reported as healthy"));
        }
    }

    fn step_of(&self, stage: BuildStage) -> Option<ShownStep> {
        let base = &self.proposal.base.name;
        let steps = self.steps();
        let joined_balancer = steps.iter().find_map(|step| match step {
            SetupStep::CreateLoadBalancer(new) => Some(format!("{} in {}", new.name, new.region)),
            SetupStep::Attach { balancer, .. } => Some(format!("{base} joins {}", balancer.name)),
            _ => None,
        });

        match stage {
            BuildStage::LoadBalancer => {
                Some(ShownStep { label: BALANCER, text: joined_balancer?, expected: None })
            }
            BuildStage::Snapshot => {
                let Wanted::Missing(name) = &self.proposal.snapshot else { return None };
                let expected =
                    self.used_disk.map(|used_gb| (MINUTE * 2).mul_f64(used_gb.ceil().max(1.0)));
                Some(ShownStep { label: SNAPSHOT, text: format!("{name} of {base}"), expected })
            }
            BuildStage::Health => {
                let is_checked = joined_balancer.is_some() || self.proposal.has_new_load_balancer();
                is_checked.then(|| ShownStep {
                    label: HEALTH,
                    text: base.clone(),
                    expected: Some(MINUTE * 2),
                })
            }
        }
    }
}

/// Shows that the load balancer has failed. It is created during later steps, so it fails late.
pub(super) fn show_failed_balancer(board: &mut Board) {
    board.withdraw_step();
    board.fail_step(BALANCER);
}

struct ShownStep {
    label: &'static str,
    text: String,
    expected: Option<Duration>,
}
