//! What happens to a base droplet with another version, if neither flag nor setting says so.
//!
//! It leaves if a clone can take its place, because otherwise a share of the visitors never gets the
//! release, or keeps getting the bad version. `Rollout::must_retire_base` checks that at each step.

use super::{Deployment, ReleaseStart};
use crate::model::cluster::{ClusterSpec, Observation};
use crate::model::policy::Policy;
use crate::model::release::Rollout;

/// The two ways to make a release whose base droplet could leave.
pub(crate) struct RetirementChoice {
    pub retiring: Deployment,
    pub keeping: Deployment,
    /// Whether the base droplet would go on serving a version that is rejected by then.
    pub is_base_bad: bool,
}

impl RetirementChoice {
    pub fn retires_by_default(&self) -> bool {
        self.retiring.prefers_retirement
    }
}

impl Deployment {
    /// Returns the choice about the base droplet, if that is undecided, possible and has an effect.
    pub(crate) fn retirement_choice(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<RetirementChoice> {
        let is_decided = self.retires_base.is_some()
            || policy.release.retires_base.is_some()
            || self.would_retire_base(observation, spec, policy);
        if is_decided {
            return None;
        }

        let preferring = Self { prefers_retirement: true, ..self.clone() };
        let requiring = Self { retires_base: Some(true), ..self.clone() };
        let retiring = if preferring.would_retire_base(observation, spec, policy) {
            preferring
        } else if observation.releasing.is_none()
            && requiring.would_retire_base(observation, spec, policy)
        {
            requiring
        } else {
            return None;
        };

        let after = retiring.after_start(observation, spec, policy)?;
        Some(RetirementChoice {
            retiring,
            keeping: Self { retires_base: Some(false), ..self.clone() },
            is_base_bad: after.rejected_image_of_base().is_some(),
        })
    }

    /// Returns the request with the default choice of whether to retire the base droplet.
    #[must_use]
    pub fn with_default_retirement(
        self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Self {
        match self.retirement_choice(observation, spec, policy) {
            Some(choice) if choice.retires_by_default() => choice.retiring,
            _ => self,
        }
    }

    pub(super) fn would_retire_base(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> bool {
        let Some(after) = self.after_start(observation, spec, policy) else { return false };
        Rollout::running(&after, spec, policy).is_some_and(|rollout| rollout.must_retire_base())
    }

    pub(super) fn after_start(
        &self,
        observation: &Observation,
        spec: &ClusterSpec,
        policy: &Policy,
    ) -> Option<Box<Observation>> {
        match self.check(observation, spec, policy) {
            Ok(ReleaseStart::Write(after)) => Some(after),
            Ok(ReleaseStart::Unneeded | ReleaseStart::Running) | Err(_) => None,
        }
    }
}
