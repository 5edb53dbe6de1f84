//! Ends a release that an hour of overload has kept from being judged. A broken version can hide
//! behind the load, so it is not accepted. It is not blamed either, and can be released again.
//! That also holds for a later batch, if more requests fail than before the release.
//! A canary that helps to carry the overload only leaves once another droplet can take its place.

use crate::model::cluster::{ReleaseFailure, Responses, last};
use crate::model::policy::Refusal;
use crate::model::release::Rollout;
use crate::model::release::rollout::TEMPORARY;
use crate::model::release::verdict::CHECKS;
use crate::model::release::verdict::baseline::Baseline;
use crate::model::release::verdict::evidence::ResponseVerdict;
use crate::model::release::verdict::overload::CanaryLoad;

impl Rollout<'_> {
    /// Returns what the responses have shown, if the release has to be withdrawn now.
    pub fn withdrawal(&self) -> Option<ReleaseFailure> {
        if !self.sorted_samples().is_overload_lasting() {
            return None;
        }
        self.obstacle_to_acceptance()
    }

    /// Returns the limit that leaves no room for a successor, if the cluster needs the canary.
    pub(super) fn limit_that_keeps_canary(&self) -> Option<Refusal> {
        let limit = self.room(TEMPORARY).err()?;
        let trial = self.observation.trial.as_ref()?;
        let baseline = Baseline::new(trial, self);
        let load = CanaryLoad::new(self, &baseline);

        let recent = last(&trial.since, CHECKS);
        let is_needed = recent.iter().any(|it| load.were_crowded(it) || baseline.is_overloaded(it));
        let is_helping =
            !baseline.errors_can_be_share(&Responses::sum(recent)?) && load.do_new_ones_work();
        (self.is_at_canary() && is_needed && is_helping).then_some(limit)
    }

    /// Returns what will withdraw the release if the overload lasts. Responses that are only as bad
    /// as before are no obstacle, so that a fix can be released during an outage.
    pub(super) fn obstacle_to_acceptance(&self) -> Option<ReleaseFailure> {
        let trial = self.observation.trial.as_ref()?;
        let has_passed =
            !self.is_at_canary() && !self.observation.caveats(&self.record).was_overloaded;
        match self.evidence() {
            ResponseVerdict::Against(_) => return None,
            ResponseVerdict::Fine if has_passed => return None,
            ResponseVerdict::Doubt(failure) => return Some(failure),
            ResponseVerdict::Fine => {}
        }

        let baseline = Baseline::new(trial, self);
        let recent = last(&trial.since, CHECKS);
        for samples in [recent, &trial.since] {
            if let Some(failure) = baseline.deterioration(samples) {
                return Some(failure);
            }
        }

        // If the old droplets are full, a working canary would have let more requests succeed.
        let sum = Responses::sum(recent)?;
        let load = CanaryLoad::new(self, &baseline);
        let are_old_full =
            recent.iter().all(|it| load.were_crowded(it)) || load.is_work_unchanged();
        let is_useless =
            are_old_full && recent.iter().all(|it| baseline.may_hide_failing_share(it));
        if self.is_at_canary() && is_useless && self.policy.release.error_rise.is_some() {
            let before = baseline.errors_before().unwrap_or(0.0);
            return Some(ReleaseFailure::Errors { before, since: sum.error_share() });
        }
        None
    }
}
