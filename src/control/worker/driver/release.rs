//! Runs a release from start to end, for a caller that waits for it. The service runs the same
//! steps between its scaling operations.

use std::sync::Arc;

use tokio_util::sync::CancellationToken;

use super::{Driver, DriverError};
use crate::control::next::{BlockReason, Goal};
use crate::control::observe::read_snapshot_uses;
use crate::control::scaling::{ConfirmedRelease, Outcome, Reporter};
use crate::control::worker::controller::Controller;
use crate::io::cloud::CloudError;
use crate::model::cluster::{Advice, Metric, Observation, ToAdvice};
use crate::model::policy::Refusal;
use crate::model::release::{Deployment, ReleaseStart, Rollout, UnneededSnapshot, differences};

/// How many old droplets the load of a new droplet is compared with.
const COMPARED_DROPLETS: usize = 4;

/// Why a caller did not get the version that it asked for.
#[derive(Debug, Clone, PartialEq)]
pub enum ReleaseError {
    /// The release was not started.
    Refused(Refusal),
    /// The release has ended with another version, or another release has replaced it.
    NotInUse,
    /// The release could not continue, for this reason.
    Blocked(Advice),
    /// The token is not accepted.
    Unauthorized(CloudError),
    Stopped,
}

impl From<DriverError> for ReleaseError {
    fn from(error: DriverError) -> Self {
        match error {
            DriverError::Blocked(reason) => match *reason {
                BlockReason::Refused(_, refusal) => Self::Refused(refusal),
                other => Self::Blocked(other.to_advice()),
            },
            DriverError::GaveUp(why) => Self::Blocked(why),
            DriverError::StillLocked(_) => Self::Blocked(error.describe()),
            DriverError::StepFailed(outcome) => Self::Blocked(outcome.text()),
            DriverError::ErrorsRose(message) => Self::Blocked(message.to_advice()),
            DriverError::Unauthorized(error) => Self::Unauthorized(error),
            DriverError::Stopped | DriverError::Interrupted | DriverError::Abandoned => {
                Self::Stopped
            }
        }
    }
}

/// How a release has ended, as reported to its caller.
#[derive(Debug)]
pub struct ReleaseEnd {
    /// `Ok` if the cluster now serves the requested version.
    pub result: Result<(), ReleaseError>,
    /// The cluster as it was last known.
    pub observation: Option<Observation>,
}

impl Controller {
    /// Chooses the snapshots that a release may delete. None are chosen if the account cannot be
    /// read.
    pub async fn plan_deletions(
        &mut self,
        deployment: &Deployment,
        observation: &Observation,
    ) -> ConfirmedRelease {
        let policy = self.policy_in_force(observation);
        let uses = read_snapshot_uses(&*self.cloud).await.unwrap_or_default();
        let deleted = uses.deletable_after(deployment, observation, &self.spec, &policy);
        ConfirmedRelease {
            deployment: deployment.clone(),
            approved_snapshots: UnneededSnapshot::proofs(&deleted),
        }
    }

    /// Starts or continues a release, and runs its steps until it has ended or `stop` is cancelled.
    /// Progress messages go to `say`.
    pub async fn release(
        &mut self,
        confirmed: &ConfirmedRelease,
        say: &(dyn Fn(&Advice) + Sync),
        report: Reporter,
        stop: CancellationToken,
    ) -> ReleaseEnd {
        let mut driver = Driver::new(self, say, report, stop);
        let result = driver.release(confirmed).await;
        ReleaseEnd { result, observation: driver.observation.map(Arc::unwrap_or_clone) }
    }
}

impl Driver<'_> {
    async fn release(&mut self, confirmed: &ConfirmedRelease) -> Result<(), ReleaseError> {
        let deployment = &confirmed.deployment;
        self.start_release(confirmed).await?;

        let (end, _steps) = self.pursue(&Goal::Release(Some(deployment.clone()))).await;
        end?;

        match &self.observation {
            Some(observation) if deployment.is_fulfilled(observation, &self.controller.spec) => {
                Ok(())
            }
            _ => Err(ReleaseError::NotInUse),
        }
    }

    async fn start_release(&mut self, confirmed: &ConfirmedRelease) -> Result<(), ReleaseError> {
        let (end, mut attempts) = self.pursue(&Goal::Deploy(confirmed.clone())).await;
        let outcome = attempts.pop().and_then(|attempt| attempt.outcome);

        let has_started = outcome.as_ref().is_some_and(Outcome::is_done);
        let may_have_started =
            matches!(end, Err(DriverError::Interrupted | DriverError::Abandoned));
        if has_started || may_have_started {
            self.assume_started(&confirmed.deployment);
        }
        end?;

        if let Some(Outcome::Failed(text)) = outcome {
            // Read the cluster again, so that the caller can report what the failure has left
            // behind.
            self.read_droplets().await?;
            return Err(match self.denial() {
                Some(error) => ReleaseError::Unauthorized(error),
                None => ReleaseError::Blocked(text.to_advice()),
            });
        }
        Ok(())
    }

    /// Updates the stored observation as if the release had started, because even an interrupted
    /// start may have taken effect.
    fn assume_started(&mut self, deployment: &Deployment) {
        let Controller { spec, policy, .. } = &*self.controller;
        if let Some(seen) = &self.observation
            && let Ok(ReleaseStart::Write(after)) =
                deployment.check(seen, spec, &policy.in_force(seen))
        {
            // Remember the release's number, so that a stale read from before the start does not
            // make the release seem to have ended.
            self.note_release(&after);
            self.observation = Some(after.into());
        }
    }

    /// Reports the metrics in which the canary is clearly worse than the old droplets.
    pub(super) async fn compare_versions(&mut self, observation: &Observation) {
        let old_members = observation
            .serving()
            .filter(|member| member.replaces.is_none())
            .take(COMPARED_DROPLETS);
        let compared = Observation {
            members: old_members.chain(observation.replacements()).cloned().collect(),
            ..observation.clone()
        };

        let Controller { spec, policy, .. } = &*self.controller;
        let rollout = Rollout::running(observation, spec, policy);
        let is_load_similar = rollout.is_none_or(|rollout| rollout.is_load_similar());

        let metrics = vec![Metric::Cpu, Metric::Load, Metric::Memory];
        let measured = Box::pin(self.controller.observer.measure_once(compared, metrics)).await;
        match measured.map(|observation| differences(&observation, is_load_similar)) {
            Ok(found) if found.is_empty() => {}
            Ok(found) => self.remark(format!("The new version differs: {}", found.join(", "))),
            Err(error) => {
                self.remark(format!("Cannot compare the load of both versions: {error}"));
            }
        }
    }
}
